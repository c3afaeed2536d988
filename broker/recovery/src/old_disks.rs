//! Notices at the start that the disks are older than the archive: they are a backup, or a copy of a
//! broker that has run since. New records would get the offsets of archived ones, so clients have to
//! wait for an operator's order.
//!
//! Only partitions with one replica are compared. The others catch up from their leaders, and a leader
//! [stops archiving](klamm_archive::reconciling) if its whole group is behind. In a cluster, only the
//! partitions that are behind have to wait: see [`old_replicas`].

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_admin_api::recovery::RecoveryReport;
use klamm_archive::location::{self, WrongLocation};
use klamm_archive::opening::OpenError;
use klamm_archive::reconciling::is_given_up;
use klamm_control_plane::controller::{self, PRODUCER_IDS_SKIPPED};
use klamm_data_plane::partition::Partition;
use klamm_data_plane::shard::lost_cluster::{Obstacle, obstacle};
use klamm_metadata::Decision;
use klamm_model::ProducerId;
use klamm_model::archive::ArchiveState;
use klamm_tiering::{ArchiveOwner, ObjectStore, PartitionArchive, Survivor};
use tokio::task::JoinSet;

use super::report::report;
use super::restore::RefusedTopic;
use super::rows::UnfinishedFiles;
use super::survey::{CONCURRENT_LOOKUPS_MAX, SurveyedTopic};
use super::{Recovery, RecoveryError, claim, connect_store, old_replicas, restore};

/// How long the start waits for the archive's first response. Producers must not depend on the archive.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// How long it may take to compare all partitions.
const COMPARISON_TIMEOUT: Duration = Duration::from_secs(60);
/// How often to check whether the order has been carried out.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Compares the disks with the archive, and makes clients wait if the archive is newer.
pub fn check(recovery: &Rc<Recovery>) -> LocalBoxFuture<'_, ()> {
    Box::pin(async move {
        let shard = &recovery.shard;
        let archiver = &recovery.archiver;
        let mut partitions = shard.partitions();
        partitions.retain(|partition| {
            partition.holder_count() == 1 && partition.config().remote.is_enabled
        });
        let has_generations =
            shard.peers.is_alone() && shard.image().archive_generation().is_some();
        if partitions.is_empty() && !has_generations {
            return;
        }

        // 1. Read the mark. A higher generation in it shows a later run, even if no partition is behind.
        let connecting = async {
            let store = archiver.connect().await.ok()??;
            let mark = archiver.read_mark(&store).await.ok()??;
            Some((store, mark))
        };
        // The archiver reports why it cannot use the location.
        let Ok(Some((store, mark))) = tokio::time::timeout(CONNECT_TIMEOUT, connecting).await
        else {
            return;
        };
        let founder = mark.founder.clone();
        let is_mark_newer = match location::check_mark(shard, Some(mark)) {
            Ok(_) => false,
            Err(OpenError::Location(WrongLocation::Newer)) => true,
            Err(_) => return,
        };

        // 2. Compare the partitions. After a timeout, the results so far still count.
        let mut behind = Vec::new();
        let comparing = async {
            for chunk in partitions.chunks(CONCURRENT_LOOKUPS_MAX) {
                behind.extend(find_behind(recovery, &store, &founder, chunk).await);
            }
        };
        #[expect(
            clippy::unused_result_ok,
            reason = "leaders compare again before they archive"
        )]
        tokio::time::timeout(COMPARISON_TIMEOUT, comparing)
            .await
            .ok();

        // 3. In a cluster, only the partitions that are behind wait. A broker that refused all clients would
        //    still lead its other partitions, and make them unavailable.
        if !is_mark_newer && !shard.is_only_broker() {
            old_replicas::withhold(recovery, behind).await;
        } else if is_mark_newer || !behind.is_empty() {
            let obstacle = Obstacle::NewerArchive(behind.len());
            shard.lost_cluster.set_obstacle(Some(obstacle));
        }
    })
}

/// Returns the partitions that are behind their archive. Skips those whose archive cannot be read.
async fn find_behind(
    recovery: &Rc<Recovery>,
    store: &Arc<dyn ObjectStore>,
    founder: &str,
    partitions: &[Rc<Partition>],
) -> Vec<Rc<Partition>> {
    let mut lookups = JoinSet::new();
    for partition in partitions {
        let owner = ArchiveOwner {
            cluster_id: founder.to_owned(),
            topic: partition.id().topic.clone(),
            group: partition.group(),
        };
        let archiver = recovery.archiver.clone();
        let store = store.clone();
        let partition = partition.clone();
        lookups.spawn_local(async move {
            let lookup =
                archiver.run(async move { PartitionArchive::survivor(&*store, &owner).await });
            let archived = lookup.await.ok()??;
            is_behind(&partition, &archived).then_some(partition)
        });
    }
    lookups.join_all().await.into_iter().flatten().collect()
}

/// Whether the archive has objects that this replica's log does not know.
///
/// Every object is planned in the log before it is written, so an object with a higher plan number comes
/// from a later run. Objects that an unclean election has given up do not count.
fn is_behind(partition: &Partition, archived: &Survivor) -> bool {
    let driver = partition.driver();
    let is_later = |state: ArchiveState| {
        archived.range.end > state.end() && archived.plans > state.plan_number()
    };
    driver.archive().is_none_or(is_later) && !is_given_up(&driver, archived.epoch)
}

/// Whether clients wait because of [`check`].
pub(super) fn is_awaiting_order(recovery: &Recovery) -> bool {
    matches!(obstacle(&recovery.shard), Some(Obstacle::NewerArchive(_)))
}

/// Waits until an operator has resolved the conflict that [`check`] found. Calls `report` once if there is
/// such a conflict.
pub fn await_order<'a>(
    recovery: &'a Recovery,
    report: &'a dyn Fn(&Obstacle),
) -> LocalBoxFuture<'a, ()> {
    Box::pin(async move {
        if is_awaiting_order(recovery) {
            obstacle(&recovery.shard).inspect(report);
        }
        while is_awaiting_order(recovery) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    })
}

/// Lets the partitions that are behind continue at the end of their archive, and restores the topics that
/// were created later.
pub(super) async fn continue_from_archive(
    recovery: &Rc<Recovery>,
    dry_run: bool,
) -> Result<RecoveryReport, RecoveryError> {
    // 1. Find the topics for which the archive has more partitions or records than the disks.
    let shard = &recovery.shard;
    let store = connect_store(recovery).await?;
    let mut survey = old_replicas::survey_topics(recovery, &store).await?;
    let image = shard.image();
    survey.topics.retain(|topic| {
        restore::existing_partition_count(recovery, topic) < topic.partitions.len()
            || !partitions_behind(recovery, topic).is_empty()
    });
    let status = |topic: &SurveyedTopic| match image.topic(topic.name.as_str()) {
        Some(known) if known.id == topic.id => TopicStatus::Known,
        None => TopicStatus::Missing,
        Some(_) => TopicStatus::NameTaken,
    };
    survey.topics.sort_by_key(status);
    let topics_with = |wanted: TopicStatus| {
        let start = survey
            .topics
            .partition_point(|topic| status(topic) < wanted);
        let end = survey
            .topics
            .partition_point(|topic| status(topic) <= wanted);
        &survey.topics[start..end]
    };
    let known = topics_with(TopicStatus::Known);
    let missing = topics_with(TopicStatus::Missing);
    let mut refused: Vec<_> = topics_with(TopicStatus::NameTaken)
        .iter()
        .map(refuse_taken_name)
        .collect();
    if dry_run {
        return Ok(report(&survey, &refused, &[]));
    }

    // 2. Clean up the table files of interrupted plans, before new leaders write their rows again.
    let unfinished = UnfinishedFiles::of(&survey.topics);
    let task_store = store.clone();
    recovery
        .archiver
        .run(async move { unfinished.clean_up(&*task_store).await })
        .await?;

    // 3. Replace the outdated logs, and create the partitions and topics that the disks lack.
    for topic in known {
        for partition in partitions_behind(recovery, topic) {
            old_replicas::replace_log(recovery, &store, topic, &partition).await?;
        }
    }
    restore::add_partitions(recovery, &store, known).await?;
    refused
        .extend(restore::restore_topics(recovery, &store, missing, restore::Scope::Topics).await?);

    // 4. Claim the archive only after step 3. If the broker restarts before this point, the newer mark
    //    makes it wait again, and the command can be repeated.
    claim::reclaim(recovery, &store).await?;
    admit_clients(recovery, survey.next_producer_id).await?;
    tracing::info!(
        topics = survey.topics.len(),
        "the broker continues with its archive"
    );
    Ok(report(&survey, &refused, &[]))
}

/// How an archived topic relates to the metadata on the disks. The report lists topics in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum TopicStatus {
    Known,
    /// The topic was created after the backup.
    Missing,
    /// The disks have an earlier topic with the same name and another id.
    NameTaken,
}

fn refuse_taken_name(topic: &SurveyedTopic) -> RefusedTopic {
    let SurveyedTopic { name, id, .. } = topic;
    let reason = format!(
        "the disks have an earlier topic of this name: delete it, and run `klamm undelete {name} --id {id}`"
    );
    RefusedTopic {
        name: name.as_str().to_owned(),
        reason,
    }
}

/// The partitions of a topic that are only on this broker, and behind their archive.
fn partitions_behind(recovery: &Recovery, topic: &SurveyedTopic) -> Vec<Rc<Partition>> {
    let topics = recovery.shard.topics.borrow();
    let hosted = topics.by_id(topic.id);
    let partitions = (0..).zip(&topic.partitions).filter_map(|(index, found)| {
        let partition = hosted?.partition(index)?;
        let is_behind =
            partition.holder_count() == 1 && is_behind(partition, found.records.as_ref()?);
        is_behind.then(|| partition.clone())
    });
    partitions.collect()
}

/// Skips the producer ids that the later run may have assigned, and then lets clients in. If two producers
/// shared an id, the records of one would be dropped as duplicates.
///
/// `next_producer_id` is the value in the archive's topic list, or 0 if it is unknown.
pub(super) async fn admit_clients(
    recovery: &Rc<Recovery>,
    next_producer_id: i64,
) -> Result<(), RecoveryError> {
    let skipped = controller::change(&recovery.controller, |decider| {
        let next = decider.image.next_producer_id().0.max(next_producer_id);
        let next = ProducerId(next.saturating_add(PRODUCER_IDS_SKIPPED));
        Decision {
            records: Vec::from_iter(decider.skip_producer_ids(next)),
            reply: (),
        }
    });
    skipped.await.map_err(RecoveryError::Metadata)?;
    recovery.shard.lost_cluster.set_obstacle(None);
    Ok(())
}
