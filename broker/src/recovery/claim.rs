//! Records in the metadata that the cluster has an archive, and of which generation.
//!
//! A single broker raises the generation once after each start: first in the metadata, then in the
//! archive's mark. So a mark with a higher generation than the metadata's was written by a later run, or
//! by a copy of the disks. In a cluster, the other brokers notice copies.

use std::rc::Rc;
use std::sync::Arc;

use klamm_archive::opening::{described, start_archive};
use klamm_archive::{Opened, location};
use klamm_data_plane::shard::lost_cluster::has_begun;
use klamm_metadata::{Decision, MetadataRecord, SNAPSHOTS_LEVEL};
use klamm_tiering::{ObjectStore, raise_generation};
use serde_json::{Value, json};

use super::{Recovery, RecoveryError, old_disks};
use crate::controller;

/// Writes the claim if this is the controller, and the claim is missing or due to be renewed.
pub(super) async fn renew(recovery: &Rc<Recovery>, archive: &Opened) {
    let (shard, image) = (&recovery.shard, recovery.shard.image());
    let is_due = image.archive_generation().is_none()
        || shard.peers.is_alone() && !recovery.has_claimed.get();
    if !is_due || !shard.is_controller() || image.level() < SNAPSHOTS_LEVEL {
        return;
    }
    let renewing = async {
        location::check_mark(shard, recovery.archiver.read_mark(&archive.store).await?)?;
        raise(recovery, &archive.store, false).await
    };
    match renewing.await {
        Ok(()) => recovery.has_claimed.set(true),
        Err(error) => tracing::debug!(%error, "the claim of the archive is written later"),
    }
}

/// Takes the archive back from a later run or a copy.
pub(super) async fn catch_up(
    recovery: &Rc<Recovery>,
    store: &Arc<dyn ObjectStore>,
) -> Result<(), RecoveryError> {
    match recovery.shard.image().level() >= SNAPSHOTS_LEVEL {
        true => raise(recovery, store, false).await,
        false => Ok(()),
    }
}

async fn raise(
    recovery: &Rc<Recovery>,
    store: &Arc<dyn ObjectStore>,
    keeps_disks: bool,
) -> Result<(), RecoveryError> {
    let (shard, archiver) = (&recovery.shard, &recovery.archiver);
    let mark = archiver.read_mark(store).await?;
    let marked = mark.map_or(0, |mark| mark.generation);
    let known = shard.image().archive_generation().unwrap_or(0);
    // Other brokers would take a new generation in the mark for a copy's until they have read the claim.
    let generation = marked.max(known) + u64::from(shard.peers.is_alone());
    let claimed = controller::change(&recovery.controller, |_| Decision {
        records: vec![MetadataRecord::ArchiveClaim {
            generation,
            keeps_disks,
        }],
        reply: (),
    });
    claimed.await.map_err(RecoveryError::Metadata)?;
    let (store, cluster_id) = (store.clone(), shard.cluster_id());
    let raising = async move { raise_generation(&*store, &cluster_id, generation).await };
    Ok(archiver.run(raising).await?)
}

/// Makes the location in the settings the cluster's archive, and lets it follow the disks.
pub(super) async fn keep_disks(recovery: &Rc<Recovery>) -> Result<Value, RecoveryError> {
    let (shard, archiver) = (&recovery.shard, &recovery.archiver);
    let place = archiver.place.as_ref().ok_or(RecoveryError::NoArchive)?;
    let image = shard.image();
    if !has_begun(&image) {
        return Err(RecoveryError::NoDisks);
    }
    // Other brokers learn of the order only from the metadata.
    let level = image.require_level(SNAPSHOTS_LEVEL, "Keeping the disks");
    if !shard.is_only_broker() {
        level.clone()?;
    }
    let (store, _) = start_archive(archiver, place).await?;
    match level {
        Ok(()) => raise(recovery, &store, true).await?,
        Err(_) => archiver.keep_disks(),
    }
    if old_disks::are_awaited(recovery) {
        old_disks::release(recovery, 0).await?;
    }
    tracing::warn!("the archive follows the disks wherever they differ, as ordered");
    Ok(json!({ "archive": described(place) }))
}
