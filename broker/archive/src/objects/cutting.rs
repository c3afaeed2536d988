//! The archive's part in a cut of the log.
//!
//! The archive and the table end with the last object that lies wholly before the cut. The order of the cut contains that
//! state. The next leader then deletes the later objects and rows, and archives their offsets again.

use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use klamm_data_plane::partition::Partition;
use klamm_model::archive::ArchiveState;
use klamm_model::{LeaderEpoch, Offset};
use klamm_tiering::ArchiveError;

use super::agreement::wait_until_settled;
use super::step_error::StepError;
use crate::state::{ArchivedPartition, Archiver, OpenArchive};

/// Why the state of the archive after a cut is not known. A later attempt may succeed.
#[derive(Debug, thiserror::Error)]
pub enum CutError {
    /// The group has not agreed on its last change yet, or this broker no longer leads it.
    #[error("the state of the archive is changing")]
    Unsettled,
    /// The archive has not been opened yet.
    #[error("the archive is not open")]
    NotOpen,
    /// The store fails.
    #[error(transparent)]
    Archive(#[from] ArchiveError),
}

/// The state of a led partition's archive, if its log is cut at `end`. `None` if it has no archive.
///
/// # Errors
/// The object with this offset cannot be found at the moment.
pub fn state_after_cut<'a>(
    archiver: &'a Rc<Archiver>,
    partition: &'a Rc<Partition>,
    end: Offset,
) -> LocalBoxFuture<'a, Result<Option<ArchiveState>, CutError>> {
    Box::pin(async move {
        // A new leader may not know yet what is archived.
        if !wait_until_settled(partition).await {
            return Err(CutError::Unsettled);
        }
        let Some(state) = partition.driver().archive() else {
            return Ok(None);
        };
        let archive_end = match state.contains(end) {
            true => start_of_object(archiver, partition, end).await?,
            false => end,
        };
        let state = state.ending_at(archive_end);
        if state.table_plan_number() == 0 {
            return Ok(Some(state));
        }
        // The table must not reach beyond the archive, because a replica may have to continue with an empty log.
        let table_end = state.table_end().min(state.end());
        Ok(Some(state.with_rows(table_end, state.table_plan_number())))
    })
}

/// The first offset of the object that contains `offset`.
async fn start_of_object(
    archiver: &Rc<Archiver>,
    partition: &Rc<Partition>,
    offset: Offset,
) -> Result<Offset, CutError> {
    archiver.open_when_needed();
    let archive = archiver.opened().ok_or(CutError::NotOpen)?;
    let archived = archiver.partition(partition);
    let objects = archived.archived_objects(&archive, offset.plus(1)).await?;
    let found = archive
        .run(async move { objects.find(offset).await })
        .await?;
    Ok(found.ok_or(CutError::Unsettled)?.base())
}

/// Whether the store may still have objects that the last cut of a led partition has given up.
pub fn has_cut_objects(archiver: &Archiver, partition: &Rc<Partition>) -> bool {
    // Until the state of the cut is agreed on, the leader knows an older one.
    partition.config().remote.is_enabled
        && GivenUp::of(archiver, partition).is_some()
        && (!partition.driver().can_change_archive()
            || GivenUp::objects(archiver, &archiver.partition(partition)).is_some())
}

/// What the last cut of a partition's log has given up.
#[derive(Clone, Copy)]
pub(crate) struct GivenUp {
    /// The end of the archive after the cut.
    from: Offset,
    /// The end of the log before the cut.
    to: Offset,
    /// The first epoch after the cut.
    epoch: LeaderEpoch,
}

impl GivenUp {
    /// `None` unless the partition had an archive, and its last unclean election was a cut.
    fn of(archiver: &Archiver, partition: &Partition) -> Option<Self> {
        if partition.driver().members().unclean_elections == 0 {
            return None;
        }
        let image = archiver.shard.image();
        let topic = image.topic_by_id(partition.topic_id())?;
        let election = topic
            .partition(partition.id().partition)?
            .unclean_election?;
        let has_cut_log = partition.driver().leader_epoch() >= election.leader_epoch;
        has_cut_log.then_some(Self {
            from: election.cut?.archive?.end(),
            to: election.log_end.offset,
            epoch: election.leader_epoch,
        })
    }

    /// The objects that this broker has yet to delete. No leader archives anything before it has done that, so an archive
    /// that has grown since the cut has none.
    pub(crate) fn objects(archiver: &Archiver, partition: &ArchivedPartition) -> Option<Self> {
        let given_up = Self::of(archiver, partition)?;
        let has_grown = partition.driver().archive()?.end() > given_up.from;
        let are_deleted = has_grown || partition.local().are_cut_objects_deleted.get();
        (!are_deleted).then_some(given_up)
    }

    /// Whether a table in folders may still have rows that a cut has given up.
    pub(crate) fn may_have_rows(archiver: &Archiver, partition: &ArchivedPartition) -> bool {
        let Some(given_up) = Self::of(archiver, partition) else {
            return false;
        };
        let is_within_old_log =
            |state: ArchiveState| state.table_plan().is_none() && state.table_end() < given_up.to;
        !partition.config().table.is_iceberg
            && !partition.local().are_cut_rows_removed.get()
            && partition.driver().archive().is_some_and(is_within_old_log)
    }

    /// Deletes the objects. The manifest must not name them any more.
    pub(crate) async fn delete_objects(
        self,
        archive: &OpenArchive,
        partition: &ArchivedPartition,
    ) -> Result<(), StepError> {
        let objects = partition.archived_objects(archive, self.from).await?;
        let deleting = async move { objects.delete_cut_objects(self.from, self.epoch).await };
        let count = archive.run(deleting).await?;
        if count > 0 {
            tracing::info!(partition = %partition.id(), from = %self.from, objects = count,
                "deleted the objects that a resync has cut from the log");
        }
        partition.local().are_cut_objects_deleted.set(true);
        Ok(())
    }
}
