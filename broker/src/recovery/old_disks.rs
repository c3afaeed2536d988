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

use klamm_admin_api::recovery::RecoveryReport;
use klamm_archive::location::{self, WrongLocation};
use klamm_archive::opening::OpenError;
use klamm_archive::reconciling::is_given_up;
use klamm_data_plane::partition::Partition;
use klamm_data_plane::shard::lost_cluster::{Obstacle, obstacle};
use klamm_metadata::Decision;
use klamm_model::ProducerId;
use klamm_model::archive::ArchiveState;
use klamm_tiering::{ArchiveOwner, ObjectStore, PartitionArchive, Survivor};
use tokio::task::JoinSet;

use super::report::report;
use super::rows::UnfinishedFiles;
use super::survey::{AT_ONCE, FoundTopic};
use super::{Recovery, RecoveryError, claim, old_replicas, restore, store};
use crate::controller::{self, PRODUCER_IDS_SKIPPED};

/// How long the start waits for the archive's first response. Producers must not depend on the archive.
const FIRST_RESPONSE: Duration = Duration::from_secs(3);
/// How long it may take to compare all partitions.
const COMPARISON_TIME: Duration = Duration::from_secs(60);
/// How often to check whether the order has been carried out.
const PAUSE: Duration = Duration::from_millis(100);

/// Compares the disks with the archive, and makes clients wait if the archive is newer.
pub(crate) async fn check(recovery: &Rc<Recovery>) {
    let (shard, archiver) = (&recovery.shard, &recovery.archiver);
    let mut partitions = shard.partitions();
    partitions.retain(|one| one.holder_count() == 1 && one.config().remote.is_enabled);
    let has_generations = shard.peers.is_alone() && shard.image().archive_generation().is_some();
    if partitions.is_empty() && !has_generations {
        return;
    }
    let connecting = async {
        let store = archiver.connect().await.ok()??;
        let mark = archiver.read_mark(&store).await.ok()??;
        Some((store, mark))
    };
    // The archiver reports why it cannot use the location.
    let Ok(Some((store, mark))) = tokio::time::timeout(FIRST_RESPONSE, connecting).await else {
        return;
    };
    let founder = mark.founder.clone();
    let is_newer = match location::check_mark(shard, Some(mark)) {
        Ok(_) => false,
        Err(OpenError::Location(WrongLocation::Newer)) => true,
        Err(_) => return,
    };
    let mut behind = Vec::new();
    let comparing = async {
        for some in partitions.chunks(AT_ONCE) {
            behind.extend(find_behind(recovery, &store, &founder, some).await);
        }
    };
    tokio::time::timeout(COMPARISON_TIME, comparing).await.ok();
    if !is_newer && !shard.is_only_broker() {
        old_replicas::withhold(recovery, behind).await;
    } else if is_newer || !behind.is_empty() {
        let obstacle = Obstacle::NewerArchive(behind.len());
        shard.lost_cluster.set_obstacle(Some(obstacle));
    }
}

async fn find_behind(
    recovery: &Rc<Recovery>,
    store: &Arc<dyn ObjectStore>,
    founder: &str,
    partitions: &[Rc<Partition>],
) -> Vec<Rc<Partition>> {
    let mut looking = JoinSet::new();
    for partition in partitions {
        let owner = ArchiveOwner {
            cluster_id: founder.to_owned(),
            topic: partition.id().topic.clone(),
            group: partition.group(),
        };
        let (archiver, store, partition) =
            (recovery.archiver.clone(), store.clone(), partition.clone());
        looking.spawn_local(async move {
            let found =
                archiver.run(async move { PartitionArchive::survivor(&*store, &owner).await });
            let found = found.await.ok()??;
            is_behind(&partition, &found).then_some(partition)
        });
    }
    looking.join_all().await.into_iter().flatten().collect()
}

/// Objects are planned in the log before they are written, so it knows all that are its own.
fn is_behind(partition: &Partition, found: &Survivor) -> bool {
    let driver = partition.driver();
    let is_later =
        |state: ArchiveState| found.range.end > state.end() && found.plans > state.plan_number();
    driver.archive().is_none_or(is_later) && !is_given_up(&driver, found.epoch)
}

/// Whether clients wait because of [`check`].
pub(super) fn are_awaited(recovery: &Recovery) -> bool {
    matches!(obstacle(&recovery.shard), Some(Obstacle::NewerArchive(_)))
}

/// Waits until an order has ended the waiting. Calls `report` if there is any.
pub(crate) async fn await_order(recovery: &Recovery, report: impl Fn(&Obstacle)) {
    if are_awaited(recovery) {
        obstacle(&recovery.shard).inspect(report);
    }
    while are_awaited(recovery) {
        tokio::time::sleep(PAUSE).await;
    }
}

/// Lets the partitions that are behind continue at the end of their archive, and restores the topics that
/// were created later.
pub(super) async fn continue_from_archive(
    recovery: &Rc<Recovery>,
    dry_run: bool,
) -> Result<RecoveryReport, RecoveryError> {
    let (shard, archiver) = (&recovery.shard, &recovery.archiver);
    let store = store(recovery).await?;
    let mut found = old_replicas::survey_topics(recovery, &store).await?;
    let image = shard.image();
    found.topics.retain(|topic| {
        restore::count_known(recovery, topic) < topic.partitions.len()
            || !behind(recovery, topic).is_empty()
    });
    // Known topics first, then those to restore, then those whose name an earlier topic has.
    let rank = |topic: &FoundTopic| match image.topic(topic.name.as_str()) {
        Some(known) if known.id == topic.id => 0,
        None => 1,
        Some(_) => 2,
    };
    found.topics.sort_by_key(rank);
    let (known, rest) = found
        .topics
        .split_at(found.topics.partition_point(|one| rank(one) == 0));
    let (later, blocked) = rest.split_at(rest.partition_point(|one| rank(one) == 1));
    let blocked = blocked.iter().map(|FoundTopic { name, id, .. }| {
        let advice = format!(
            "the disks have an earlier topic of this name: delete it, and run `klamm undelete {name} --id {id}`"
        );
        (name.as_str().to_owned(), advice)
    });
    let mut refused: Vec<_> = blocked.collect();
    if dry_run {
        return Ok(report(&found, &refused, &[]));
    }
    let (unfinished, settled) = (UnfinishedFiles::of(&found.topics), store.clone());
    archiver
        .run(async move { unfinished.settle(&*settled).await })
        .await?;
    for topic in known {
        for partition in behind(recovery, topic) {
            old_replicas::replace_log(recovery, &store, topic, &partition).await?;
        }
    }
    restore::add_partitions(recovery, &store, known).await?;
    refused.extend(restore::bring_back(recovery, &store, later, restore::Scope::Topics).await?);
    claim::catch_up(recovery, &store).await?;
    release(recovery, found.next_producer_id).await?;
    tracing::info!(
        topics = found.topics.len(),
        "the broker continues with its archive"
    );
    Ok(report(&found, &refused, &[]))
}

/// The partitions of a topic that are only on this broker, and behind their archive.
fn behind(recovery: &Recovery, topic: &FoundTopic) -> Vec<Rc<Partition>> {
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

/// Lets clients in. Their producer ids lie above those that the later run can have assigned.
pub(super) async fn release(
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
