//! Moves a partition's log to another log directory of the same broker (KIP-113). After a crash,
//! exactly one of the two directories has the partition.
//!
//! 1. [`LogDir::begin_move`] creates a directory whose name ends with `-copy` in the new log
//!    directory. Its file `klamm.moved` names the partition and its old log directory.
//!    [`LogMove::copy`] copies the log while it is in use.
//! 2. The replica stops. From here on, nothing is written to the log, and no vote to the journal.
//! 3. The rest of the log is copied. Every file is synced, and then the `-copy` directory.
//! 4. The group's state in the old journal is copied to the new one, which is synced: term, vote,
//!    members and entries without records.
//! 5. The `-copy` directory is renamed to the partition's name, and the new log directory is
//!    synced. **From here on, the partition is in the new log directory.**
//! 6. The old partition directory is renamed to a name that ends with `-delete`, and the old log
//!    directory is synced. The group is removed from the old journal.
//! 7. The partition is opened in the new log directory.
//!
//! [`LogDir::take_over`] performs steps 3 to 6. After a crash, the next start finds one of these
//! states:
//!
//! - Step 5 is not durable: the partition is in the old log directory. The `-copy` directory is
//!   removed, and so is the group in the new journal, because it has no directory.
//! - Step 5 is durable and step 6 is not: both log directories have the partition. They are equal,
//!   because neither was written to since step 2. [`LogDir::finish_move`] performs step 6.
//!   `klamm.moved` distinguishes this state from a copy that someone made by hand.
//! - Step 6 is durable: only the new log directory has the partition.
//!
//! If the disk fails in step 5 or 6, it is unknown which names are durable. The partition must then
//! stay closed until the next start, because only one of two equal directories may be used.

mod copying;

use std::sync::Arc;

use klamm_model::{LogIndex, Offset, TopicId, TopicPartition};

pub use copying::{LogMove, MoveError, MoveProgress};

use super::partitions::{COPY_SUFFIX, DeleteLogTicket, group_of, set_aside_name, write_metadata};
use super::{LogCheckpoint, LogDir, LogDirError};
use crate::disk::{self, DiskError};
use crate::journal::{CopyState, GroupState};
use crate::log::{Log, LogFiles, OfflineError};

/// File in the new directory of a moved partition, and in an unfinished copy. Names the old log
/// directory and the partition.
const ORIGIN_FILE: &str = "klamm.moved";
const ORIGIN_BYTES_MAX: usize = 4096;

/// The final state of a stopped log, which the new log directory has to reproduce.
#[derive(Clone, Debug)]
pub struct LeftLog {
    files: LogFiles,
    checkpoint: LogCheckpoint,
    next_index: LogIndex,
}

impl LeftLog {
    /// Captures the state of a log. The caller must [retire](Log::retire) the log before it
    /// changes.
    pub fn new(log: &Log, high_watermark: Offset) -> Result<Self, OfflineError> {
        let files = log.files()?;
        Ok(Self {
            checkpoint: LogCheckpoint {
                // The copy is durable as a whole.
                recovery_point: files.end_offset(),
                high_watermark,
                log_start_offset: log.log_start_offset(),
                cleaned_to: log.cleaned_to(),
            },
            next_index: log.last_index().next(),
            files,
        })
    }
}

/// Why a log was not moved.
#[derive(Debug, thiserror::Error)]
pub enum TakeOverError {
    /// The partition is still in its old log directory.
    #[error(transparent)]
    StaysThere(#[from] MoveError),
    /// It is unknown which log directory has the partition after a crash, so the partition must not
    /// be opened before the next start.
    #[error("the next start determines which log directory has the partition: {0}")]
    Undecided(DiskError),
}

impl LogDir {
    /// Performs step 1 of the [module](self). Blocks on the disk.
    pub fn begin_move(
        &self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
        from: &Self,
    ) -> Result<LogMove, MoveError> {
        let Some(turn) = self.copies.take(topic_partition) else {
            return Err(MoveError::InProgress(topic_partition.clone()));
        };
        let name = set_aside_name(topic_partition, topic_id, COPY_SUFFIX);
        let directory = self.path.join(name);
        let disk = Arc::clone(&self.disk);
        let moved = LogMove::create(disk, directory, (topic_partition, topic_id), turn)?;
        let origin = format!("{} {topic_partition}\n", from.identity.directory_id);
        let path = moved.directory().join(ORIGIN_FILE);
        disk::replace_small(&*self.disk, &path, origin.as_bytes()).map_err(MoveError::Target)?;
        Ok(moved)
    }

    /// Performs steps 3 to 6 of the [module](self). Returns a ticket that deletes the old files.
    /// Blocks on the disk.
    ///
    /// No checkpoints of either log directory may be written meanwhile.
    pub fn take_over(
        &self,
        mut moved: LogMove,
        left: &LeftLog,
        from: &Self,
    ) -> Result<DeleteLogTicket, TakeOverError> {
        if let Err(error) = self.prepare(&mut moved, left, from) {
            self.give_up(moved);
            return Err(error.into());
        }
        let topic_partition = moved.topic_partition().clone();
        let topic_id = moved.topic_id();
        let directory = self.path.join(topic_partition.to_string());
        match self.disk.rename(moved.directory(), &directory) {
            // The directory was certainly not renamed.
            Err(error) if error.is_refusal() => {
                self.give_up(moved);
                return Err(MoveError::Target(error).into());
            }
            result => result.map_err(TakeOverError::Undecided)?,
        }
        let synced = self.disk.sync_dir(&self.path);
        synced.map_err(TakeOverError::Undecided)?;
        self.partitions.insert(&topic_partition, topic_id);
        self.checkpoints().note(&topic_partition, &left.checkpoint);
        let removal = from.leave(&topic_partition, topic_id);
        removal.map_err(TakeOverError::Undecided)
    }

    /// Performs steps 3 and 4.
    fn prepare(&self, moved: &mut LogMove, left: &LeftLog, from: &Self) -> Result<(), MoveError> {
        moved.copy_rest(&left.files)?;
        let topic_partition = moved.topic_partition();
        let topic_id = moved.topic_id();
        write_metadata(&*self.disk, moved.directory(), topic_id).map_err(MoveError::Target)?;
        // Make the entry of the copy itself durable, because it is about to be renamed.
        self.disk.sync_dir(&self.path).map_err(MoveError::Target)?;
        self.make_way(topic_partition, topic_id)
            .map_err(MoveError::Target)?;
        let group = group_of(topic_partition, topic_id);
        // The vote bar moves with the log. An interrupted move may have left one here.
        let marked = match from.is_incomplete(group) {
            true => self.mark_incomplete(&[group]),
            false => self.mark_complete(&[group]),
        };
        marked.map_err(MoveError::Target)?;
        let state = GroupState {
            closed_at: Some((left.files.end_offset(), left.next_index)),
            cut_to: None,
            // The checkpoints in this directory may belong to an earlier log of the partition.
            copy: Some(CopyState::Placed),
            ..from.journal.group(group)
        };
        self.journal.adopt(group, &state)?;
        Ok(self.journal.sync()?)
    }

    /// Removes the copy. The partition stays in its old log directory.
    fn give_up(&self, moved: LogMove) {
        let group = group_of(moved.topic_partition(), moved.topic_id());
        if self.journal.knows(group)
            && let Err(error) = self.journal.drop_group(group)
        {
            tracing::warn!(%error, "the journal keeps a removed partition until the next start");
        }
        moved.discard();
    }

    /// Performs step 6.
    fn leave(
        &self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
    ) -> Result<DeleteLogTicket, DiskError> {
        let removal = match self.take_away(topic_partition, topic_id) {
            // The disk may be full, which is a common reason to move a log. The ballast makes room.
            Err(error) if error.is_no_space() && self.drop_ballast()? => {
                self.take_away(topic_partition, topic_id)?
            }
            result => result?,
        };
        let group = group_of(topic_partition, topic_id);
        if let Err(error) = self.journal.drop_group(group) {
            tracing::warn!(%error, "the journal keeps a removed partition until the next start");
        }
        Ok(removal)
    }

    /// Completes a move that a crash has interrupted between steps 5 and 6. Returns `false` if both
    /// log directories have the partition for another reason, or if one does not have it. Blocks on
    /// the disk.
    pub fn finish_move(
        &self,
        topic_partition: &TopicPartition,
        from: &Self,
    ) -> Result<bool, LogDirError> {
        let found = (
            self.partitions.own(topic_partition),
            from.partitions.own(topic_partition),
        );
        let (Some(topic_id), Some(old_id)) = found else {
            return Ok(false);
        };
        let directory = self.path.join(topic_partition.to_string());
        let origin = read_origin(&*self.disk, &directory)?;
        let is_from_there = origin.is_some_and(|(origin, _)| origin == from.identity.directory_id);
        if topic_id != old_id || !is_from_there {
            return Ok(false);
        }
        tracing::info!(%topic_partition, from = %from.path.display(), to = %self.path.display(),
            "finishing the move of a partition to another log directory");
        self.disk.sync_dir(&self.path)?;
        from.leave(topic_partition, topic_id)?.run()?;
        Ok(true)
    }

    /// The partitions that were moving to this log directory when the broker ended. Their
    /// unfinished copies have been removed.
    pub fn interrupted_moves(&self) -> &[TopicPartition] {
        self.partitions.interrupted_moves()
    }
}

/// Reads [`ORIGIN_FILE`]: the id of the old log directory, and the partition. `None` if the
/// directory has no such file, or an invalid one.
pub(super) fn read_origin(
    disk: &dyn disk::Disk,
    directory: &std::path::Path,
) -> Result<Option<(TopicId, TopicPartition)>, DiskError> {
    let path = directory.join(ORIGIN_FILE);
    let Some(bytes) = disk::if_exists(disk::read_small(disk, &path, ORIGIN_BYTES_MAX))? else {
        return Ok(None);
    };
    let text = String::from_utf8_lossy(&bytes);
    let parsed = text.trim_end().split_once(' ');
    Ok(parsed.and_then(|(id, name)| Some((TopicId::parse(id)?, TopicPartition::parse(name)?))))
}

#[cfg(test)]
mod tests;
