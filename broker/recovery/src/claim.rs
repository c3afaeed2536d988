//! The *claim* is a metadata record which says that the cluster has an archive, and of which generation.
//!
//! A backup or a copy of the disks has the same cluster id as the original, so the id cannot show that the
//! disks are out of date. The generation can. It is always raised in the metadata first, and then written
//! to the archive. So a higher generation in the archive comes from a later run, or from a copy.
//!
//! - A single broker raises the generation once after each start, and writes it into the archive's mark.
//! - Any controller raises it before it changes the topic list, and writes it into that list. The
//!   controller of a restored or copied cluster therefore leaves a newer list alone. Otherwise it would
//!   treat the topics that it lacks as deleted.

use std::rc::Rc;
use std::sync::Arc;

use klamm_admin_api::recovery::ArchiveLocation;
use klamm_archive::location::WrongLocation;
use klamm_archive::opening::{OpenError, described, start_archive};
use klamm_archive::{ListTrouble, OpenArchive, location};
use klamm_control_plane::controller;
use klamm_data_plane::shard::lost_cluster::{Obstacle, has_begun, obstacle};
use klamm_metadata::{Decision, MetadataRecord, SNAPSHOTS_LEVEL};
use klamm_model::TopicId;
use klamm_tiering::{Document, ObjectStore, raise_generation};
use serde_json::Value;

use super::owner::{self, IfOwnerRuns};
use super::{Recovery, RecoveryError, documents, foreign_state, old_disks};

/// Writes the claim if this is the controller, and the claim is missing or due to be renewed.
pub(super) async fn renew(recovery: &Rc<Recovery>, archive: &OpenArchive) {
    let shard = &recovery.shard;
    let image = recovery.shard.image();
    let is_due = image.archive_generation().is_none()
        || shard.peers.is_alone() && !recovery.has_claimed.get();
    if !is_due || !shard.is_controller() || image.level() < SNAPSHOTS_LEVEL {
        return;
    }
    let renewing = async {
        location::check_mark(shard, recovery.archiver.read_mark(&archive.store).await?)?;
        raise(recovery, &archive.store, 0, ConflictPolicy::Undecided).await
    };
    match renewing.await {
        Ok(()) => recovery.has_claimed.set(true),
        Err(error) => tracing::debug!(%error, "the claim of the archive is written later"),
    }
}

/// Checks that the archive's topic list was not written by a later run or a copy, and so may be replaced.
pub(super) async fn check_list_not_newer(
    recovery: &Rc<Recovery>,
    list: &Value,
) -> Result<(), RecoveryError> {
    let list_generation = generation_of(recovery, list);
    let is_list_newer = || list_generation > recovery.shard.image().archive_generation();
    if is_list_newer() {
        // A new controller may not have applied its predecessor's claim yet. An empty change waits for that.
        let barrier = controller::change(&recovery.controller, |_| Decision {
            records: Vec::new(),
            reply: (),
        });
        barrier.await.map_err(RecoveryError::Metadata)?;
    }
    let trouble = is_list_newer().then_some(ListTrouble::Newer);
    recovery.archiver.list_trouble.set(trouble);
    trouble.map_or(Ok(()), |trouble| Err(trouble.into()))
}

/// Raises the generation before a changed topic list is written. Does nothing without a claim, which
/// needs [`SNAPSHOTS_LEVEL`].
pub(super) async fn raise_for_changed_list(
    recovery: &Rc<Recovery>,
    archive: &OpenArchive,
) -> Result<(), RecoveryError> {
    let Some(generation) = recovery.shard.image().archive_generation() else {
        return Ok(());
    };
    raise(
        recovery,
        &archive.store,
        generation + 1,
        ConflictPolicy::Undecided,
    )
    .await
}

/// The generation of a topic list; `None` if it has none, or was written under another cluster id.
fn generation_of(recovery: &Recovery, list: &Value) -> Option<u64> {
    let is_own = list["cluster_id"] == recovery.shard.cluster_id();
    list["generation"].as_u64().filter(|_| is_own)
}

/// The number of partitions in a list of topics that the metadata lacks.
fn count_unknown_partitions(recovery: &Recovery, list: &Value) -> usize {
    let image = recovery.shard.image();
    let topics = list["topics"].as_array().into_iter().flatten();
    let unknown = topics.filter_map(|topic| {
        let known = image.topic_by_id(TopicId::parse(topic["id"].as_str()?)?);
        let listed = usize::try_from(topic["partitions"].as_u64()?).ok()?;
        listed.checked_sub(known.map_or(0, |known| known.partitions.len()))
    });
    unknown.sum()
}

/// Takes the archive back from a later run or a copy.
pub(super) async fn reclaim(
    recovery: &Rc<Recovery>,
    store: &Arc<dyn ObjectStore>,
) -> Result<(), RecoveryError> {
    match recovery.shard.image().level() >= SNAPSHOTS_LEVEL {
        true => raise(recovery, store, 0, ConflictPolicy::Undecided).await,
        false => Ok(()),
    }
}

/// The operator's decision about differences between the disks and the archive.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ConflictPolicy {
    /// The claim carries no decision.
    Undecided,
    /// `klamm recover --keep-disks`. With `accepts_loss`, the disks win even where that gives up records.
    KeepDisks { accepts_loss: bool },
}

/// Writes a claim whose generation is at least `generation_min`, and not below the mark's or the
/// metadata's. A single broker also raises the mark.
async fn raise(
    recovery: &Rc<Recovery>,
    store: &Arc<dyn ObjectStore>,
    generation_min: u64,
    policy: ConflictPolicy,
) -> Result<(), RecoveryError> {
    let shard = &recovery.shard;
    let archiver = &recovery.archiver;
    let mark = archiver.read_mark(store).await?;
    let in_mark = mark.map_or(0, |mark| mark.generation);
    let is_alone = shard.peers.is_alone();

    // 1. The metadata comes first. In the other order, a crash between the steps would leave a mark that
    //    makes these disks look like a backup.
    let claimed = controller::change(&recovery.controller, |_| {
        // Only now, because another claim may have been under way. A lower generation than that one's would make
        // this cluster's own topic list look newer than its disks.
        let in_metadata = shard.image().archive_generation().unwrap_or(0);
        let generation = generation_min.max(in_mark.max(in_metadata) + u64::from(is_alone));
        Decision {
            records: vec![MetadataRecord::ArchiveClaim {
                generation,
                keeps_disks: policy != ConflictPolicy::Undecided,
                accepts_loss: policy == ConflictPolicy::KeepDisks { accepts_loss: true },
            }],
            reply: generation,
        }
    });
    let generation = claimed.await.map_err(RecoveryError::Metadata)?;

    // 2. Only a single broker raises the mark. In a cluster, a broker that has not applied the claim yet
    //    would conclude that a copy of the cluster has written the mark.
    if !is_alone {
        return Ok(());
    }
    let store = store.clone();
    let cluster_id = shard.cluster_id();
    let raising = async move { raise_generation(&*store, &cluster_id, generation).await };
    Ok(archiver.run(raising).await?)
}

/// `klamm recover --keep-disks`: makes the configured location the cluster's archive, and declares the
/// disks right wherever the two differ. That also undoes a takeover by another cluster.
pub(super) async fn keep_disks(
    recovery: &Rc<Recovery>,
    accepts_loss: bool,
    if_owner_runs: IfOwnerRuns,
) -> Result<ArchiveLocation, RecoveryError> {
    let shard = &recovery.shard;
    let archiver = &recovery.archiver;
    let place = archiver.place.as_ref().ok_or(RecoveryError::NoArchive)?;
    let image = shard.image();
    if !has_begun(&image) {
        return Err(RecoveryError::NoDisks);
    }
    // 1. Records that only the archive has are given up only if the operator accepts that.
    if !accepts_loss && let Some(Obstacle::NewerArchive(behind @ 1..)) = obstacle(shard) {
        return Err(RecoveryError::WouldLose(behind));
    }
    // Other brokers learn of the order only from the claim, so a cluster needs the level that has claims.
    let level_check = image.require_level(SNAPSHOTS_LEVEL, "Keeping the disks");
    if !shard.is_only_broker() {
        level_check.clone()?;
    }

    // 2. The archive has to be this cluster's, or has to have been.
    let store = owner::open_any_archive(recovery).await?;
    let policy = ConflictPolicy::KeepDisks { accepts_loss };
    let mark = archiver.read_mark(&store).await?;
    // This stays true after the archive was taken back, so an interrupted order can be repeated.
    let has_had_other_owner = mark
        .as_ref()
        .is_some_and(|mark| mark.taken_from_at(&shard.cluster_id()).is_some());
    match mark {
        Some(mark) if location::has_unfinished_recovery(shard, &mark) => {
            return Err(OpenError::from(WrongLocation::UnfinishedRecovery).into());
        }
        Some(mark) if mark.was_taken_from(&shard.cluster_id()) => {
            if !accepts_loss {
                return Err(RecoveryError::TakenOver(mark.cluster_id));
            }
            level_check.clone()?;
            owner::await_silence(recovery, &store, if_owner_runs).await?;
            // This comes first, because this cluster's brokers read the saved offsets, and replace the topic list, as soon
            // as they have the archive.
            let added = foreign_state::additions(recovery, &store).await?;
            foreign_state::remove(recovery, &store, &added).await?;
            // The leaders need the order before they can open the archive. Otherwise they could archive past the other
            // cluster's objects, and these would stay.
            raise(recovery, &store, 0, policy).await?;
            owner::take_back(recovery, &store).await?;
            // After an order with `--force`, the other cluster may have written again until now.
            foreign_state::remove(recovery, &store, &added).await?;
        }
        _ => drop(start_archive(archiver, place).await?),
    }

    // 3. The operator must also accept the loss of partitions that only a newer topic list has.
    let reading = documents::read_topic_list(store.clone());
    let list = match archiver.run(reading).await? {
        Document::Found(list) => list,
        Document::Absent => Value::Null,
        // Replacing it deletes no topic, because it names none.
        Document::Damaged => {
            recovery.snapshots.replaces_damaged_list.set(true);
            Value::Null
        }
    };
    let list_generation = generation_of(recovery, &list).unwrap_or(0);
    if Some(list_generation) > image.archive_generation()
        && !accepts_loss
        && let unknown @ 1.. = count_unknown_partitions(recovery, &list)
    {
        return Err(RecoveryError::WouldLose(unknown));
    }

    // 4. Record the decision. The claim reaches the list's generation, so that the list may be replaced. A
    //    single broker that cannot write claims tells its archiver directly.
    match level_check {
        Ok(()) => raise(recovery, &store, list_generation, policy).await?,
        Err(_) => archiver.keep_disks(accepts_loss),
    }

    // The order has made this broker open the archive again.
    if has_had_other_owner && accepts_loss {
        foreign_state::remove_iceberg_rows(recovery).await;
    }

    // 5. Let clients in, if they were waiting for this decision.
    if old_disks::is_awaiting_order(recovery) {
        old_disks::admit_clients(recovery, 0).await?;
    }
    tracing::warn!(
        accepts_loss,
        "the archive follows the disks wherever they differ, as ordered"
    );
    let archive = Some(described(place));
    Ok(ArchiveLocation { archive })
}
