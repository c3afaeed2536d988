//! Records in the metadata that the cluster has an archive, and of which generation.
//!
//! A single broker raises the generation once after each start: first in the metadata, then in the
//! archive's mark. So a mark with a higher generation than the metadata's was written by a later run, or
//! by a copy of the disks.
//!
//! Any controller also raises it before it changes the archive's list of topics, and writes it into that
//! list. So the controller of a whole cluster that is a backup or a copy leaves a later list alone, instead
//! of taking the topics that it lacks for deleted ones.

use std::rc::Rc;
use std::sync::Arc;

use klamm_admin_api::recovery::ArchiveLocation;
use klamm_archive::opening::{described, start_archive};
use klamm_archive::{OpenArchive, location};
use klamm_data_plane::shard::lost_cluster::{Obstacle, has_begun, obstacle};
use klamm_metadata::{Decision, MetadataRecord, SNAPSHOTS_LEVEL};
use klamm_model::TopicId;
use klamm_tiering::{ObjectStore, layout, raise_generation};
use serde_json::Value;

use super::{Recovery, RecoveryError, old_disks, snapshot};
use crate::controller;

/// Writes the claim if this is the controller, and the claim is missing or due to be renewed.
pub(super) async fn renew(recovery: &Rc<Recovery>, archive: &OpenArchive) {
    let (shard, image) = (&recovery.shard, recovery.shard.image());
    let is_due = image.archive_generation().is_none()
        || shard.peers.is_alone() && !recovery.has_claimed.get();
    if !is_due || !shard.is_controller() || image.level() < SNAPSHOTS_LEVEL {
        return;
    }
    let renewing = async {
        location::check_mark(shard, recovery.archiver.read_mark(&archive.store).await?)?;
        raise(recovery, &archive.store, 0, Disks::Unconfirmed).await
    };
    match renewing.await {
        Ok(()) => recovery.has_claimed.set(true),
        Err(error) => tracing::debug!(%error, "the claim of the archive is written later"),
    }
}

/// Checks that the archive's list of topics is not from a later run or a copy. Returns the generation for
/// the list that replaces it; `None` before level 11.
pub(super) async fn succeed_list(
    recovery: &Rc<Recovery>,
    archive: &OpenArchive,
    list: &Value,
    is_changed: bool,
) -> Result<Option<u64>, RecoveryError> {
    let shard = &recovery.shard;
    let known = || shard.image().archive_generation();
    let listed = generation_of(recovery, list);
    if listed > known() {
        // A new controller may not have read its predecessor's claim yet.
        let nothing = controller::change(&recovery.controller, |_| Decision {
            records: Vec::new(),
            reply: (),
        });
        nothing.await.map_err(RecoveryError::Metadata)?;
    }
    recovery.archiver.is_list_newer.set(listed > known());
    if listed > known() {
        return Err(RecoveryError::NewerList);
    }
    if let Some(known) = known().filter(|_| is_changed) {
        raise(recovery, &archive.store, known + 1, Disks::Unconfirmed).await?;
    }
    Ok(known())
}

/// The generation of a list of topics that this cluster, or a copy of it, has written.
fn generation_of(recovery: &Recovery, list: &Value) -> Option<u64> {
    let is_own = list["cluster_id"] == recovery.shard.cluster_id();
    list["generation"].as_u64().filter(|_| is_own)
}

/// The number of partitions in a list of topics that the metadata lacks.
fn count_unknown(recovery: &Recovery, list: &Value) -> usize {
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
pub(super) async fn catch_up(
    recovery: &Rc<Recovery>,
    store: &Arc<dyn ObjectStore>,
) -> Result<(), RecoveryError> {
    match recovery.shard.image().level() >= SNAPSHOTS_LEVEL {
        true => raise(recovery, store, 0, Disks::Unconfirmed).await,
        false => Ok(()),
    }
}

/// The state of the disks in a claim: `Kept` after `klamm recover --keep-disks`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Disks {
    Unconfirmed,
    Kept { accepts_loss: bool },
}

/// Claims a generation of `least` or more.
async fn raise(
    recovery: &Rc<Recovery>,
    store: &Arc<dyn ObjectStore>,
    least: u64,
    disks: Disks,
) -> Result<(), RecoveryError> {
    let (shard, archiver) = (&recovery.shard, &recovery.archiver);
    let mark = archiver.read_mark(store).await?;
    let marked = mark.map_or(0, |mark| mark.generation);
    let known = shard.image().archive_generation().unwrap_or(0);
    let is_alone = shard.peers.is_alone();
    let generation = least.max(marked.max(known) + u64::from(is_alone));
    let claimed = controller::change(&recovery.controller, |_| Decision {
        records: vec![MetadataRecord::ArchiveClaim {
            generation,
            keeps_disks: disks != Disks::Unconfirmed,
            accepts_loss: disks == Disks::Kept { accepts_loss: true },
        }],
        reply: (),
    });
    claimed.await.map_err(RecoveryError::Metadata)?;
    // Other brokers would take a new generation in the mark for a copy's until they have read the claim.
    if !is_alone {
        return Ok(());
    }
    let (store, cluster_id) = (store.clone(), shard.cluster_id());
    let raising = async move { raise_generation(&*store, &cluster_id, generation).await };
    Ok(archiver.run(raising).await?)
}

/// Makes the location in the settings the cluster's archive, and lets it follow the disks.
pub(super) async fn keep_disks(
    recovery: &Rc<Recovery>,
    accepts_loss: bool,
) -> Result<ArchiveLocation, RecoveryError> {
    let (shard, archiver) = (&recovery.shard, &recovery.archiver);
    let place = archiver.place.as_ref().ok_or(RecoveryError::NoArchive)?;
    let image = shard.image();
    if !has_begun(&image) {
        return Err(RecoveryError::NoDisks);
    }
    if let (Some(Obstacle::NewerArchive(behind @ 1..)), false) = (obstacle(shard), accepts_loss) {
        return Err(RecoveryError::WouldLose(behind));
    }
    // Other brokers learn of the order only from the metadata.
    let level = image.require_level(SNAPSHOTS_LEVEL, "Keeping the disks");
    if !shard.is_only_broker() {
        level.clone()?;
    }
    let (store, _) = start_archive(archiver, place).await?;
    let list = snapshot::written_before(archiver, &store, layout::topics_key()).await?;
    let listed = generation_of(recovery, &list).unwrap_or(0);
    if Some(listed) > image.archive_generation()
        && !accepts_loss
        && let unknown @ 1.. = count_unknown(recovery, &list)
    {
        return Err(RecoveryError::WouldLose(unknown));
    }
    match level {
        Ok(()) => raise(recovery, &store, listed, Disks::Kept { accepts_loss }).await?,
        Err(_) => archiver.keep_disks(accepts_loss),
    }
    if old_disks::are_awaited(recovery) {
        old_disks::release(recovery, 0).await?;
    }
    tracing::warn!(
        accepts_loss,
        "the archive follows the disks wherever they differ, as ordered"
    );
    let archive = Some(described(place));
    Ok(ArchiveLocation { archive })
}
