//! Opens partitions from their files: recovers the log, and starts the replica on it.

use std::collections::btree_map::{BTreeMap, Entry};
use std::rc::Rc;
use std::sync::Arc;

use futures_util::future::LocalBoxFuture;
use klamm_metadata::controller::METADATA_TOPIC;
use klamm_metadata::{
    LogCut, LogEnd, MetadataImage, MirrorLink, PartitionImage, ResourceKind, TopicConfig,
    TopicImage,
};
use klamm_model::{BrokerId, Offset, PartitionIndex, Term, Timestamp, TopicId, TopicPartition};
use klamm_partition::assignment::first_members;
use klamm_partition::cut::{CutAftermath, CutOrder};
use klamm_partition::unclean::{self, ElectionAftermath};
use klamm_partition::{CacheBudget, CopyFrom, DriverParams, OpenError, PartitionDriver};
use klamm_replication::{EntryId, Members, ReplicaId, UncleanElection};
use klamm_settings::BrokerConfig;
use klamm_storage::{CopyError, Log, LogConfig, LogManifest, OfflineError, OpenLogError};

use crate::background::Background;
use crate::clock::Clock;
use crate::counters::Counters;
use crate::entropy;
use crate::log_dirs::{LogDirs, OpeningLog};
use crate::partition::Partition;
use crate::partition::holders::Holders;
use crate::partition::load::Load;

/// Why a partition cannot be opened. Other partitions are not affected.
#[derive(Debug, thiserror::Error)]
pub enum OpenPartitionError {
    /// The log cannot be opened.
    #[error(transparent)]
    Log(#[from] OpenLogError),
    /// The replica cannot be restored from the log.
    #[error(transparent)]
    Driver(#[from] OpenError),
    /// The log cannot be synced.
    #[error(transparent)]
    Offline(#[from] OfflineError),
    /// A copy cannot take the log's place.
    #[error(transparent)]
    Copy(#[from] CopyError),
}

/// A partition that should be opened.
pub struct PartitionToOpen {
    /// The name of the partition's topic, and its number.
    pub id: TopicPartition,
    /// Distinguishes the topic from earlier ones with the same name.
    pub topic_id: TopicId,
    /// The current settings of the topic.
    pub config: Rc<TopicConfig>,
    /// The replica on this broker.
    pub replica: ReplicaId,
    /// The brokers that have the partition's replicas.
    pub holders: Holders,
    /// The group's initial members, for a new log. Empty if this replica joins an existing group,
    /// whose members will tell it.
    pub members: Members,
    /// Whether this replica is the preferred leader.
    pub is_preferred: bool,
    /// The last unclean election of the group, if there was one.
    pub unclean_election: Option<UncleanElection>,
    /// The cut that this election has ordered, if any.
    pub cut: Option<LogCut>,
    /// The link of the topic, if it is or was a mirror.
    pub link: Option<Arc<MirrorLink>>,
}

impl PartitionToOpen {
    /// The replica id and its last unclean election. If either changes, the replica needs another
    /// log.
    pub(crate) fn identity(&self) -> (ReplicaId, Option<UncleanElection>) {
        (self.replica, self.unclean_election)
    }

    fn cut_order(&self) -> Option<CutOrder> {
        let linked = self
            .link
            .as_ref()
            .and_then(|link| link.partition(self.id.partition));
        Some(CutOrder {
            replica: self.replica,
            election: self.unclean_election?,
            cut: self.cut?,
            start: linked.map_or(Offset::ZERO, |linked| linked.start),
        })
    }

    /// The log with which the founders of a mirror partition begin. Later replicas copy theirs.
    fn first_log(&self) -> Option<LogManifest> {
        let linked = self.link.as_ref()?.partition(self.id.partition)?;
        let is_needed = linked.term > Term::ZERO && !self.members.voters.is_empty();
        is_needed.then(|| LogManifest::continuing_at(linked.start, linked.term, None))
    }
}

/// Everything that is needed to open partitions.
pub struct Opener<'a> {
    /// Where the logs are, or will be created.
    pub dirs: &'a LogDirs,
    /// The threads that open and recover the logs.
    pub background: &'a Background,
    /// The clock of the shard.
    pub clock: Clock,
    /// The time by which idle producers expire: see [`Shard::checked_wall`](crate::shard::Shard::checked_wall).
    pub wall: Timestamp,
    /// The broker's settings, which complete those of the topics.
    pub config: &'a BrokerConfig,
    /// Where lost records and the traffic of the partitions are counted.
    pub counters: &'a Counters,
}

impl Opener<'_> {
    /// Opens partitions and starts their elections. Logs are opened, recovered and synced in
    /// parallel in the background, where the filesystem merges their fsyncs. The elections share
    /// one fsync of each journal.
    pub fn open(&self, wanted: Vec<PartitionToOpen>) -> LocalBoxFuture<'_, Vec<Rc<Partition>>> {
        Box::pin(async move {
            let opening: Vec<_> = wanted
                .into_iter()
                .map(|wanted| {
                    let config = log_config(&wanted.config, self.config);
                    let open = self.dirs.opening(&wanted.id, wanted.topic_id, config);
                    let first = wanted.first_log();
                    let now = self.wall;
                    let work = move || begin_and_open(open, first, now);
                    (wanted, self.background.start_work(work))
                })
                .collect();
            let mut opened = Vec::with_capacity(opening.len());
            for (wanted, log) in opening {
                let id = wanted.id.clone();
                let settled = match log.await {
                    Ok(log) => self.apply_unclean_election(&wanted, log).await,
                    Err(error) => Err(error),
                };
                match settled.and_then(|log| self.start(wanted, log)) {
                    Ok(partition) => opened.push(Rc::new(partition)),
                    Err(error) => {
                        tracing::error!(partition = %id, %error, "partition cannot be opened");
                    }
                }
            }
            self.sync_journals(&opened).await;
            opened
        })
    }

    /// Returns the log with which a replica continues after the last unclean election of its group:
    /// the existing one, or a new one in its place.
    async fn apply_unclean_election(
        &self,
        wanted: &PartitionToOpen,
        mut log: Log,
    ) -> Result<Log, OpenPartitionError> {
        if let Some(order) = wanted.cut_order() {
            return self.apply_cut(wanted, order, log).await;
        }
        let Some(election) = &wanted.unclean_election else {
            return Ok(log);
        };
        match unclean::settle(&mut log, wanted.replica, election)? {
            ElectionAftermath::GoesOn => Ok(log),
            ElectionAftermath::GoesOnAlone => {
                tracing::error!(partition = %wanted.id, offset = %log.log_end_offset(),
                    "unclean election: this replica continues alone with the log that it has; \
                     records that only others had from this offset on are lost");
                Ok(log)
            }
            ElectionAftermath::IsGivenUp { lost_from } => {
                self.report_given_up(&wanted.id, &log, lost_from);
                self.replace_log(wanted, log, None).await
            }
        }
    }

    /// Returns the log with which a replica continues after a cut: the existing one, or a new one in its place.
    async fn apply_cut(
        &self,
        wanted: &PartitionToOpen,
        order: CutOrder,
        mut log: Log,
    ) -> Result<Log, OpenPartitionError> {
        loop {
            let cutting = move || order.apply(&mut log).map(|aftermath| (log, aftermath));
            let (old, aftermath) = self.background.run(cutting).await?;
            let replacement = match aftermath {
                CutAftermath::GoesOn => return Ok(old),
                CutAftermath::IsGivenUp => None,
                CutAftermath::IsReplacedWith(manifest) => Some(*manifest),
            };
            tracing::info!(partition = %wanted.id, offset = %order.cut.end,
                "the log cannot be cut at this offset, so its records are copied again");
            log = self.replace_log(wanted, old, replacement).await?;
        }
    }

    fn report_given_up(&self, partition: &TopicPartition, log: &Log, lost_from: Offset) {
        let end = log.log_end_offset();
        if lost_from < end {
            self.counters.acknowledged_losses.add(1);
            tracing::error!(%partition, from = %lost_from, %end,
                "an unclean election discarded this replica's log: acknowledged records are lost");
        } else {
            tracing::warn!(%partition, "an unclean election discarded this replica's log; no records were lost with it");
        }
    }

    /// Replaces a discarded log with an empty one, which begins at offset 0 unless there is a manifest.
    async fn replace_log(
        &self,
        wanted: &PartitionToOpen,
        mut old: Log,
        manifest: Option<LogManifest>,
    ) -> Result<Log, OpenPartitionError> {
        old.retire();
        drop(old);
        let discarded = vec![(wanted.id.clone(), wanted.topic_id)];
        for deletion in self.dirs.delete_logs(self.background, discarded).await {
            let files = deletion.result?;
            let removed = self.background.run(move || files.run()).await;
            removed.map_err(OpenLogError::from)?;
        }
        let config = log_config(&wanted.config, self.config);
        let open = self.dirs.opening(&wanted.id, wanted.topic_id, config);
        let now = self.wall;
        self.background
            .run(move || begin_and_open(open, manifest, now))
            .await
    }

    fn start(&self, wanted: PartitionToOpen, log: Log) -> Result<Partition, OpenPartitionError> {
        for damage in log.damages() {
            tracing::error!(partition = %wanted.id, file = %damage.file.display(),
                position = damage.position, first_offset = %damage.first_offset,
                next_offset = %damage.next_offset,
                "records are damaged; they are repaired if an intact copy exists");
        }
        if log.is_incomplete() {
            tracing::warn!(partition = %wanted.id, end = %log.log_end_offset(),
                "records of this replica may be missing, because its files were deleted, shortened or replaced; \
                 it does not vote until it has caught up with the other replicas, if there are any");
        }
        let params = DriverParams {
            members: wanted.members,
            preferred: wanted.is_preferred,
            recovering: self.dirs.is_recovering(&wanted.id),
            ..driver_params(&wanted.id, wanted.replica)
        };
        let mut driver = PartitionDriver::open(params, log)?;
        driver.set_cache_budget(CacheBudget {
            used_bytes: self.counters.recent_entry_bytes.clone(),
            bytes_max: self.config.memory.recent_entry_bytes(),
        });
        let mut outcomes = Vec::new();
        driver.start(self.clock.now(), &mut outcomes);
        match driver.is_recovering() {
            true => self.dirs.note_recovering(&wanted.id),
            // This log may be a copy that has replaced one that was recovering.
            false => self.dirs.note_recovered(&wanted.id),
        }
        let writer = self.dirs.writer_of(&wanted.id);
        let traffic = self.counters.traffic.of(&wanted.id.topic);
        let partition = Partition::new(
            wanted.id,
            wanted.topic_id,
            wanted.holders,
            driver,
            wanted.config,
            writer,
            (traffic, Load::new(self.clock.now())),
        );
        partition.set_link(wanted.link);
        partition.take_in(&mut outcomes);
        Ok(partition)
    }

    /// Syncs the journals until no partition waits for them.
    pub(crate) async fn sync_journals(&self, partitions: &[Rc<Partition>]) {
        loop {
            let waiting: Vec<_> = partitions
                .iter()
                .filter(|partition| partition.driver().awaits_journal())
                .collect();
            if waiting.is_empty() {
                return;
            }
            let mut results = BTreeMap::new();
            // Only the journals that are needed, because the disk of another one may hang.
            for partition in &waiting {
                let number = self.dirs.number_of(partition.id());
                if let Entry::Vacant(result) = results.entry(number) {
                    let journal = self.dirs.dir(number).journal().clone();
                    result.insert(self.background.run(move || journal.sync()).await);
                }
            }
            let mut outcomes = Vec::new();
            for partition in waiting {
                let result = &results[&self.dirs.number_of(partition.id())];
                partition
                    .driver_mut()
                    .journal_synced(self.clock.now(), result, &mut outcomes);
                partition.take_in(&mut outcomes);
            }
        }
    }
}

/// The parameters for a replica whose log names its members.
pub(crate) fn driver_params(id: &TopicPartition, replica: ReplicaId) -> DriverParams {
    DriverParams {
        replica,
        members: Members::default(),
        preferred: false,
        seed: entropy::seed(),
        life: entropy::seed(),
        recovering: false,
        message_bytes: PartitionDriver::MESSAGE_BYTES,
        copy_from: copy_from(id),
    }
}

/// Minimum log size at which a new replica starts with a copy of the log. The metadata's log is
/// always sent as entries, because it has to stay open.
fn copy_from(id: &TopicPartition) -> CopyFrom {
    match id.topic.as_str() {
        METADATA_TOPIC => CopyFrom::NEVER,
        _ => CopyFrom::USUAL,
    }
}

/// Opens a log. If there is none, it begins as `first` describes.
fn begin_and_open(
    open: OpeningLog,
    first: Option<LogManifest>,
    now: Timestamp,
) -> Result<Log, OpenPartitionError> {
    if let Some(first) = first {
        open.begin_if_missing(&first)?;
    }
    open_log(open, now)
}

/// Opens a log in the background. Recovered entries that are only in the page cache are synced
/// here, not on the data plane.
pub(crate) fn open_log(open: OpeningLog, now: Timestamp) -> Result<Log, OpenPartitionError> {
    let mut log = open.run(now)?;
    if log.synced_index() < log.last_index() {
        log.sync()?;
    }
    Ok(log)
}

/// Closes the logs of partitions cleanly and in parallel. Returns `false` if any of them failed.
pub fn close_all(partitions: &[Rc<Partition>]) -> bool {
    let mut drivers: Vec<_> = partitions
        .iter()
        .map(|partition| (partition.id(), partition.driver_mut()))
        .collect();
    let mut logs: Vec<_> = drivers
        .iter_mut()
        .map(|(id, driver)| (*id, driver.log_mut()))
        .collect();
    let share = logs.len().div_ceil(CLOSING_THREADS).max(1);
    std::thread::scope(|scope| {
        let closing: Vec<_> = logs
            .chunks_mut(share)
            .map(|logs| scope.spawn(|| close_share(logs)))
            .collect();
        closing
            .into_iter()
            .all(|thread| thread.join().unwrap_or(false))
    })
}

/// Number of concurrent fsyncs while closing; the filesystem merges them.
const CLOSING_THREADS: usize = 8;

fn close_share(logs: &mut [(&TopicPartition, &mut Log)]) -> bool {
    let mut in_order = true;
    for (id, log) in logs {
        if let Err(error) = log.close() {
            tracing::error!(partition = %id, %error, "log cannot be closed");
            in_order = false;
        }
    }
    in_order
}

/// The current settings of a topic.
pub fn topic_config(config: &BrokerConfig, image: &MetadataImage, topic: &str) -> Rc<TopicConfig> {
    let overrides = image.configs(ResourceKind::Topic, topic);
    Rc::new(config.topic_defaults.with(overrides))
}

/// Describes a partition to be opened; `None` if this broker has no replica of it.
pub(crate) fn wanted(
    image: &MetadataImage,
    topic: &TopicImage,
    index: PartitionIndex,
    broker: BrokerId,
    config: &Rc<TopicConfig>,
) -> Option<PartitionToOpen> {
    let partition = topic.partition(index)?;
    let replica = ReplicaId::new(partition.replica_on(broker)?)?;
    Some(PartitionToOpen {
        id: TopicPartition::new(topic.name.clone(), index),
        topic_id: topic.id,
        config: config.clone(),
        replica,
        holders: holders(partition),
        members: first_members(partition, replica),
        is_preferred: partition.preferred_leader() == Some(broker),
        unclean_election: partition.unclean_election.and_then(unclean_election),
        cut: partition.unclean_election.and_then(|election| election.cut),
        link: image.link(topic.id).cloned(),
    })
}

/// Converts an unclean election to the type that replicas use.
fn unclean_election(decided: klamm_metadata::UncleanElection) -> Option<UncleanElection> {
    let LogEnd {
        term,
        index,
        offset,
    } = decided.log_end;
    Some(UncleanElection {
        number: decided.number,
        survivor: ReplicaId::new(decided.survivor)?,
        last: EntryId { index, term },
        end_offset: offset,
        term: decided.leader_epoch.term()?,
    })
}

/// The brokers that have the replicas of a partition.
pub(crate) fn holders(partition: &PartitionImage) -> Holders {
    let listed = partition.replicas.iter();
    let listed = listed.filter_map(|replica| Some((ReplicaId::new(replica.id)?, replica.broker)));
    Holders::Listed(listed.collect())
}

/// Derives the log's configuration from the topic's and the broker's settings.
pub(crate) fn log_config(topic: &TopicConfig, broker: &BrokerConfig) -> LogConfig {
    let signed = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
    let or_unlimited = |number: Option<u64>| number.map_or(-1, signed);
    // Only closed segments are compacted (`LogConfig.maxSegmentMs`).
    let segment_ms = match topic.cleanup_policy.compact {
        true => topic.segment_ms.min(topic.max_compaction_lag_ms),
        false => topic.segment_ms,
    };
    let keeps_until_archived = topic.remote.is_enabled && !topic.remote.copy_disabled;
    LogConfig {
        segment_bytes: topic.segment_bytes,
        segment_ms: signed(segment_ms),
        segment_jitter_ms: signed(topic.segment_jitter_ms),
        segment_index_bytes: topic.segment_index_bytes,
        index_interval_bytes: topic.index_interval_bytes,
        retention_ms: or_unlimited(topic.local_retention_ms()),
        retention_bytes: or_unlimited(topic.local_retention_bytes()),
        keeps_until_archived,
        is_compacted_with_archive: topic.cleanup_policy.compact && topic.remote.is_enabled,
        delete_old_segments: topic.cleanup_policy.delete || keeps_until_archived,
        flush_messages: topic.flush_messages.map_or(i64::MAX, signed),
        flush_ms: topic.flush_ms.map_or(i64::MAX, signed),
        flush_bytes: broker.log.flush_bytes,
        preallocate: topic.preallocate,
        producer_id_expiration_ms: i64::try_from(broker.producers.id_expiration.as_millis())
            .unwrap_or(i64::MAX),
        ..LogConfig::default()
    }
}

#[test]
fn the_metadata_log_is_never_copied_however_large() {
    let partition = |topic: &str| {
        let topic = klamm_model::TopicName::new(topic).expect("a legal name");
        TopicPartition::new(topic, PartitionIndex(0))
    };
    assert_eq!(copy_from(&partition(METADATA_TOPIC)), CopyFrom::NEVER);
    assert_eq!(copy_from(&partition("t")), CopyFrom::USUAL);
}
