//! Installing copies of other replicas' logs.
//!
//! 1. A [`LogCopy`] is complete, verified and durable, in a directory whose name ends with `-copy`.
//!    If the process ends now, the next start removes it.
//! 2. One journal record ([`CopiedLog`](crate::CopiedLog)) replaces the state of the group, except its
//!    vote, by that of the copy. It is synced. From here on the copy is the log; if a start finds
//!    it under its old name, it continues with step 3.
//! 3. The old log's directory, if there is one, is renamed to a name that ends with `-delete`, and
//!    the copy's directory to that of the partition. Both names are synced.
//! 4. The journal records that the copy has its name, and is synced.
//! 5. The returned ticket deletes the old log.
//!
//! After a crash, the old log is in use if the record of step 2 was not durable, and the copy
//! otherwise. Their files are never mixed. The checkpoint files may still describe the old log, so
//! they are ignored for this partition until a checkpoint of the new log is written. If the log is
//! opened before that, it is read from its start and its indexes are rebuilt.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use klamm_model::{TopicId, TopicPartition};

use super::partitions::{COPY_SUFFIX, DeleteLogTicket, group_of, journal_or_disk, set_aside_name};
use super::unsynced::Mark;
use super::{LogDir, LogDirError};
use crate::copy::{CopyError, LogCopy, LogManifest, disk_failed, sync_failed};
use crate::disk::{self, Disk, DiskError};
use crate::journal::{CopyState, GroupId, Journal};
use crate::log::AppendError;

impl LogDir {
    /// Begins to receive a copy of a partition's log, whether the partition exists and is open or
    /// not. Only one copy of a partition can be in progress. Removes what is left of an earlier
    /// one. If a foreign directory is in the partition's place, it is renamed. Blocks on the disk.
    pub fn begin_copy(
        &self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
        manifest: &LogManifest,
    ) -> Result<LogCopy, CopyError> {
        if let Some(found) = self.partitions.other_topic(topic_partition, topic_id) {
            return Err(CopyError::ForeignTopic {
                path: self.path.join(topic_partition.to_string()),
                found,
                expected: topic_id,
            });
        }
        let Some(turn) = self.copies.take(topic_partition) else {
            return Err(CopyError::InProgress(topic_partition.clone()));
        };
        // An earlier copy that already is the log must not be removed as a leftover.
        self.place_copy(topic_partition, group_of(topic_partition, topic_id))?;
        // The copy replaces only the partition's own log.
        self.set_strays_aside(topic_partition, topic_id)
            .map_err(disk_failed)?;
        let name = set_aside_name(topic_partition, topic_id, COPY_SUFFIX);
        let directory = self.path.join(name);
        let partition = (topic_partition, topic_id);
        let copy = LogCopy::create(&self.disk, directory, partition, manifest, turn);
        Ok(copy.map_err(disk_failed)?)
    }

    /// Atomically replaces the partition's log, if there is one, by a finished copy. The partition
    /// can then be opened as after a restart; the returned ticket deletes the old log. Blocks on
    /// the disk. After a refusal the call can be repeated, or the partition be opened.
    ///
    /// The old log must be closed or [retired](crate::Log::retire), and none of its tickets may
    /// still run, because they refer to files by name. If a [checkpoint](Self::write_checkpoints)
    /// that includes it is being written, it must not be reported as written.
    ///
    /// The group keeps its term and vote. If the copy has entries of a later term, the group moves
    /// to that term, in which it has not voted.
    pub fn install_copy(&self, copy: &mut LogCopy) -> Result<DeleteLogTicket, CopyError> {
        assert!(copy.is_finished(), "the copy is finished");
        let topic_partition = copy.topic_partition().clone();
        let group = group_of(&topic_partition, copy.topic_id());
        if !matches!(self.journal.copy_state(group), Some(CopyState::Unplaced(_))) {
            let copied = copy.manifest().copied(topic_partition.topic.clone());
            let journaled = self.journal.copied(group, copied);
            journaled.map_err(AppendError::from)?;
        }
        self.partitions.insert(&topic_partition, copy.topic_id());
        self.checkpoints().log_replaced(&topic_partition);
        let path = self.place_copy(&topic_partition, group)?;
        Ok(DeleteLogTicket::new(Arc::clone(&self.disk), path))
    }

    /// Creates the empty log that `manifest` describes, for a partition that has none. Blocks on the disk.
    pub fn begin_log(
        &self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
        manifest: &LogManifest,
    ) -> Result<(), CopyError> {
        let mut log = self.begin_copy(topic_partition, topic_id, manifest)?;
        log.finish()?;
        // There is no old log whose files would have to be deleted.
        drop(self.install_copy(&mut log)?);
        Ok(())
    }

    /// Does steps 3 and 4 of the [module](self), if they are not done yet. Returns the new path of
    /// the old log, if there is one.
    pub(super) fn place_copy(
        &self,
        topic_partition: &TopicPartition,
        group: GroupId,
    ) -> Result<Option<PathBuf>, AppendError> {
        if !matches!(self.journal.copy_state(group), Some(CopyState::Unplaced(_))) {
            return Ok(None);
        }
        let number = self.copies_placed.fetch_add(1, Ordering::Relaxed);
        let place = CopyInstaller {
            disk: &*self.disk,
            root: &self.path,
            journal: &self.journal,
            mark: &self.mark,
        };
        place.place(topic_partition, group, number).map(Some)
    }
}

/// Completes the installations that a crash has interrupted.
pub(super) fn place_all(
    disk: &dyn Disk,
    root: &Path,
    journal: &Journal,
    mark: &Mark,
) -> Result<(), LogDirError> {
    let placing = CopyInstaller {
        disk,
        root,
        journal,
        mark,
    };
    let unplaced = |group: GroupId| match journal.copy_state(group) {
        Some(CopyState::Unplaced(topic)) => Some((group, topic)),
        _ => None,
    };
    let unplaced: Vec<_> = journal.groups().into_iter().filter_map(unplaced).collect();
    if !unplaced.is_empty() {
        // An earlier fsync may have failed, in which case a repeated one would succeed even though
        // data is lost. Writing a new journal avoids that.
        journal.rewrite()?;
    }
    for (group, topic) in unplaced {
        let topic_partition = TopicPartition::new(topic, group.partition);
        tracing::info!(%topic_partition, "replacing a log by a copy of another replica's");
        let placed = placing.place(&topic_partition, group, 0);
        placed.map_err(journal_or_disk)?;
    }
    Ok(())
}

struct CopyInstaller<'a> {
    disk: &'a dyn Disk,
    root: &'a Path,
    journal: &'a Journal,
    mark: &'a Mark,
}

impl CopyInstaller<'_> {
    /// `number` makes the old log's new name unique, because delete tickets for earlier ones may
    /// not have run yet.
    fn place(
        &self,
        topic_partition: &TopicPartition,
        group: GroupId,
        number: u64,
    ) -> Result<PathBuf, AppendError> {
        self.journal.sync()?;
        let name = |suffix: &str| {
            let name = set_aside_name(topic_partition, group.topic_id, suffix);
            self.root.join(name)
        };
        let old = name(&format!(".{number}-delete"));
        let renamed = self.rename(&name(COPY_SUFFIX), topic_partition, &old);
        renamed.map_err(disk_failed)?;
        self.disk.sync_dir(self.root).map_err(sync_failed)?;
        if self.mark.has_failed() {
            // After a failed fsync, names do not count as durable even if this sync succeeded.
            let source = std::io::Error::other("an fsync has failed before");
            return Err(sync_failed(DiskError::new("sync", self.root, source)));
        }
        // Synced before another copy can get the name that this one had.
        self.journal.copy_placed(group)?;
        self.journal.sync()?;
        Ok(old)
    }

    fn rename(
        &self,
        copy: &Path,
        topic_partition: &TopicPartition,
        old: &Path,
    ) -> Result<(), DiskError> {
        if disk::if_exists(self.disk.list(copy))?.is_none() {
            // The copy has already been renamed.
            return Ok(());
        }
        let directory = self.root.join(topic_partition.to_string());
        disk::if_exists(self.disk.remove_dir_all(old))?;
        disk::if_exists(self.disk.rename(&directory, old))?;
        self.disk.rename(copy, &directory)
    }
}
