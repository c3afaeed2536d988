//! Counts that the data plane takes at each scrape, such as the number of partitions, groups and
//! connections.
//!
//! Partitions are counted in small steps, so that a broker with many of them does not delay its
//! clients.

mod archive;
mod cluster;
mod transactions;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use klamm_admin_api::push::PushProgress;
use klamm_coordinator::{GroupState, GroupType};
use klamm_data_plane::partition::Partition;
use klamm_data_plane::process;
use klamm_maintenance::operations::CertificateState;
use klamm_maintenance::operations::lag::{self, GroupLags};
use klamm_metadata::PushPause;
use klamm_mirror_service::MirrorSurvey;
use klamm_storage::Space;

use self::archive::ArchiveSurvey;
use self::cluster::ClusterSurvey;
use self::transactions::TransactionSurvey;
use crate::broker::Broker;
use crate::refused_clients::RefusedClient;

/// The gauges of one scrape.
#[derive(Clone, Debug, Default)]
pub(crate) struct Survey {
    pub(crate) topics: u64,
    pub(crate) partitions_online: u64,
    /// Partitions that were taken offline, or never opened.
    pub(crate) partitions_offline: u64,
    /// Idle replicas, whose next deadline is minutes away.
    pub(crate) asleep: u64,
    pub(crate) segments: u64,
    /// Partitions that compaction has given up on.
    pub(crate) uncleanable: u64,
    pub(crate) log_dirs: Vec<LogDirSurvey>,
    pub(crate) connections: u64,
    pub(crate) connections_max: u64,
    pub(crate) refused_clients: Vec<RefusedClient>,
    pub(crate) memory_budget_bytes: u64,
    pub(crate) request_bytes: u64,
    pub(crate) request_bytes_max: u64,
    pub(crate) unread_bytes: u64,
    pub(crate) unread_bytes_max: u64,
    pub(crate) delayed_requests: u64,
    pub(crate) muted_connections: u64,
    pub(crate) quota_sensors: u64,
    pub(crate) certificates: Vec<CertificateState>,
    pub(crate) certificates_to_renew: u64,
    pub(crate) cluster: ClusterSurvey,
    pub(crate) archive: ArchiveSurvey,
    /// Number of groups of each type in each state.
    pub(crate) groups: BTreeMap<(GroupType, GroupState), u64>,
    pub(crate) group_lags: GroupLags,
    pub(crate) share_sessions: u64,
    pub(crate) share_acquired: u64,
    pub(crate) transactions: TransactionSurvey,
    /// Each subscription, whether it is paused, and its progress on this broker.
    pub(crate) pushes: Vec<(String, bool, PushProgress)>,
    pub(crate) mirrors: Vec<MirrorSurvey>,
    /// CPU time that the data plane's thread has used.
    pub(crate) cpu: Duration,
}

/// One of `log.dirs`.
#[derive(Clone, Debug, Default)]
pub(crate) struct LogDirSurvey {
    pub(crate) path: String,
    pub(crate) partitions: u64,
    pub(crate) bytes: u64,
    /// Whether a write or an fsync has failed there.
    pub(crate) is_offline: bool,
    /// Space on its disk; `None` if it is not known.
    pub(crate) space: Option<Space>,
    /// Whether its own thread writes, because writes are slow or because of the broker's settings.
    pub(crate) is_offloading: bool,
}

/// Partitions that are counted before other tasks may run: this takes about ten microseconds.
const STEP: usize = 256;

/// Takes a survey.
pub(crate) async fn take(broker: &Broker) -> Survey {
    let shard = &broker.shard;
    let now = shard.clock.now();
    let net = &shard.net;
    let certificates = broker.operations.certificates.borrow().clone();
    let alarms = certificates
        .iter()
        .filter_map(|status| status.alarm(shard.clock.wall()));
    let mut survey = Survey {
        connections: net.quota.total() as u64,
        connections_max: net.quota.total_max() as u64,
        refused_clients: broker.refused_clients.list(now),
        memory_budget_bytes: shard.config().memory.total_bytes() as u64,
        request_bytes: net.budget.used_bytes() as u64,
        request_bytes_max: net.budget.limit_bytes() as u64,
        unread_bytes: net.unread.held_bytes() as u64,
        unread_bytes_max: net.unread.limit_bytes() as u64,
        delayed_requests: shard.purgatory.waiting() as u64,
        muted_connections: net.muted() as u64,
        quota_sensors: broker.quotas.sensor_count() as u64,
        certificates_to_renew: alarms.count() as u64,
        certificates,
        cluster: ClusterSurvey::take(broker).await,
        archive: ArchiveSurvey::of(&broker.archiver),
        ..Survey::default()
    };
    let writers = shard.log_dirs.writers();
    for (number, (dir, writer)) in shard.log_dirs.iter().zip(writers).enumerate() {
        survey.log_dirs.push(LogDirSurvey {
            path: dir.path().display().to_string(),
            is_offloading: writer.is_offloading(now),
            is_offline: shard.disks.has_failed(number),
            space: shard.disks.space(number),
            ..LogDirSurvey::default()
        });
    }
    let partitions = shard.all_partitions();
    for step in partitions.chunks(STEP) {
        step.iter()
            .for_each(|partition| survey.add(broker, partition));
        tokio::task::yield_now().await;
    }
    let image = shard.image();
    survey.topics = image.topic_count() as u64;
    let all = image.topics().flat_map(|topic| &topic.partitions);
    let wanted = all
        .filter(|partition| partition.replica_on(shard.node_id).is_some())
        .count();
    let unopened = (wanted + 1).saturating_sub(partitions.len());
    survey.partitions_offline += unopened as u64;
    for counted in broker.coordinators.count_groups() {
        for (kind, count) in counted {
            *survey.groups.entry(kind).or_default() += count as u64;
        }
        tokio::task::yield_now().await;
    }
    survey.share_sessions = broker.sharing.session_count() as u64;
    survey.share_acquired = broker.sharing.acquired_count().unsigned_abs();
    survey.group_lags = lag::of_groups(&broker.operations, &broker.coordinators).await;
    survey.transactions.count(broker).await;
    let mut reports = broker.pushes.reports();
    survey.pushes.extend(image.pushes().map(|(name, push)| {
        let mut progress = reports.remove(name).unwrap_or_default();
        // Nobody has decided on such a pause, so it has to raise an alert.
        progress.is_failing |= push.pause == Some(PushPause::EndpointGone);
        (name.to_owned(), push.pause.is_some(), progress)
    }));
    survey.mirrors = broker.mirrors.survey();
    survey.cpu = process::thread_cpu_time();
    survey
}

impl Survey {
    fn add(&mut self, broker: &Broker, partition: &Rc<Partition>) {
        let shard = &broker.shard;
        let lost = partition.take_losses();
        shard.counters().acknowledged_losses.add(lost);
        self.cluster.add(shard, partition);
        self.archive.add(&broker.archiver, partition);
        self.transactions.add(shard, partition);
        let driver = partition.driver();
        match driver.offline() {
            None => self.partitions_online += 1,
            Some(_) => self.partitions_offline += 1,
        }
        self.asleep += u64::from(driver.is_asleep());
        self.segments += driver.log().segment_count() as u64;
        self.uncleanable += u64::from(driver.log().is_uncleanable());
        let number = shard.log_dirs.written_by(partition.writer());
        let dir = number.and_then(|number| self.log_dirs.get_mut(number));
        if let Some(dir) = dir {
            dir.partitions += 1;
            dir.bytes += driver.log().size_bytes();
        }
    }
}
