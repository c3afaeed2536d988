//! The steps that compaction and erasure share when they replace archived objects.

use std::rc::Rc;
use std::sync::Arc;

use klamm_model::LeaderEpoch;
use klamm_tiering::{ArchivedObject, ObjectKey, PartitionArchive, Revision, RewriteError};
use tokio::sync::MutexGuard;

use super::agreement::agree;
use super::reconciling::matching_objects;
use super::step_error::StepError;
use crate::state::{ArchivedPartition, Archiver, OpenArchive};
use crate::store::open_error::OpenError;
use crate::store::opening::confirm_location;

/// Why objects were not replaced. The archive is still complete, and the next attempt continues.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RevisionError {
    #[error("the partition has another leader now")]
    NotLeader,
    #[error(transparent)]
    Step(#[from] StepError),
    #[error(transparent)]
    Location(#[from] OpenError),
    #[error(transparent)]
    Rewrite(#[from] RewriteError),
}

/// The right to replace the objects of a partition that is led here.
pub(crate) struct Reviser<'a> {
    archiver: &'a Rc<Archiver>,
    archive: &'a OpenArchive,
    partition: &'a Rc<ArchivedPartition>,
    epoch: LeaderEpoch,
    pub(crate) objects: Arc<PartitionArchive>,
    pub(crate) revision: Arc<Revision>,
    _guard: MutexGuard<'a, ()>,
}

impl<'a> Reviser<'a> {
    /// Waits for any other revision of the partition, and lists the objects; `None` if nothing was ever archived.
    pub(crate) async fn begin(
        archiver: &'a Rc<Archiver>,
        archive: &'a OpenArchive,
        partition: &'a Rc<ArchivedPartition>,
    ) -> Result<Option<Self>, RevisionError> {
        let guard = partition.local().revising.lock().await;
        let epoch = partition.driver().leader_epoch();
        let state = partition.driver().archive();
        if !partition.driver().is_leader() {
            return Err(RevisionError::NotLeader);
        }
        let Some(state) = state else {
            return Ok(None);
        };
        confirm_location(archiver, archive).await?;
        let objects = matching_objects(archiver, archive, partition, state)
            .await?
            .ok_or(RevisionError::NotLeader)?;
        let listed = objects.clone();
        let revision = archive
            .run(async move { listed.survey(epoch).await })
            .await
            .map_err(StepError::from)?;
        let revision = Arc::new(revision);
        Ok(Some(Self {
            archiver,
            archive,
            partition,
            epoch,
            objects,
            revision,
            _guard: guard,
        }))
    }

    /// Makes the new objects part of the manifest, and returns the keys that can be deleted.
    pub(crate) async fn finish(
        self,
        written: Vec<ArchivedObject>,
    ) -> Result<Vec<ObjectKey>, RevisionError> {
        let Self {
            archiver,
            archive,
            partition,
            epoch,
            ..
        } = self;
        let state = partition
            .driver()
            .archive()
            .ok_or(RevisionError::NotLeader)?;
        // 1. Publish a manifest with the new objects. The list of objects may have been loaded again since `begin`.
        let objects = matching_objects(archiver, archive, partition, state).await?;
        let objects = objects.ok_or(RevisionError::NotLeader)?;
        let adopting = objects.clone();
        let adopted = archive
            .run(async move { adopting.adopt(epoch, written).await })
            .await;
        if !partition.local().keep_only(&objects).await {
            // The next revision deletes the unused objects.
            return Err(RevisionError::NotLeader);
        }
        let unused = adopted.map_err(StepError::from)?;

        // 2. Have the group confirm that this broker still leads, before any old object is deleted. Otherwise a
        //    later leader could have loaded the previous manifest, and still use these objects.
        let is_confirmed = unused.is_empty()
            || agree(archiver, partition, |driver, now, outcomes| {
                driver.confirm_archive(now, outcomes)
            })
            .await;
        let is_still_leader =
            partition.driver().is_leader() && partition.driver().leader_epoch() == epoch;
        (is_confirmed && is_still_leader)
            .then_some(unused)
            .ok_or(RevisionError::NotLeader)
    }
}
