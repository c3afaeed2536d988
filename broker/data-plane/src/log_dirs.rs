//! The log directories of this broker (`log.dirs`), and the partitions in each of them.

pub mod moving;
mod placed;
pub mod room;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;

use futures_util::future::LocalBoxFuture;
use klamm_metadata::controller::METADATA_TOPIC;
use klamm_model::{
    BrokerId, Offset, PartitionIndex, Timestamp, TopicId, TopicName, TopicPartition,
};
use klamm_storage::log_dir::{DeleteLogTicket, LogCheckpoint};
use klamm_storage::{
    CopyError, Disk, DiskError, FirstLog, FoundPartition, GroupId, Log, LogConfig, LogDir,
    LogDirError, LogDirIdentity, LogDirOptions, LogManifest, OpenLogError, Sibling,
};
use tokio::sync::RwLock;

use crate::background::Background;
use crate::entropy;
use crate::writer::Writer;
use moving::Moves;
use placed::Placements;

/// Disk space reserved on each disk, so that the broker can still write its own metadata when the
/// disk is full.
const BALLAST_BYTES: u64 = 16 << 20;
/// Maximum number of closed segments that stay mapped on each disk.
pub const MAPPINGS_MAX: usize = 4096;

/// All log directories of this broker.
#[derive(Debug)]
pub struct LogDirs {
    dirs: Vec<Arc<LogDir>>,
    /// One writer for each directory.
    writers: Vec<Rc<Writer>>,
    placed: RefCell<Placements>,
    /// Partitions that may lack acknowledged records after the machine lost power.
    recovering: RefCell<BTreeSet<TopicPartition>>,
    checkpointing: tokio::sync::Mutex<()>,
    /// Locked for reading by each deletion that runs in the background.
    deleting: Arc<RwLock<()>>,
    moves: Moves,
}

/// Checkpoints of the logs in one directory.
type Checkpoints = Vec<(TopicPartition, LogCheckpoint)>;

/// Identity of the broker, which new log directories record.
pub struct Owner {
    /// Id of the cluster that the broker belongs to.
    pub cluster_id: String,
    /// Id of the broker (`node.id`).
    pub node_id: BrokerId,
}

/// Checks that no log directory of an earlier run is missing. Runs before anything is written.
fn check_complete(disk: &dyn Disk, paths: &[PathBuf]) -> Result<(), LogDirError> {
    let mut present = Vec::with_capacity(paths.len());
    for path in paths {
        present.extend(LogDir::identity_of(disk, path)?.map(|identity| identity.directory_id));
    }
    for path in paths {
        let siblings = LogDir::siblings_of(disk, path)?;
        let missing = siblings
            .into_iter()
            .find(|sibling| !present.contains(&sibling.directory_id));
        if let Some(missing) = missing {
            return Err(LogDirError::Missing {
                path: path.clone(),
                missing: missing.path,
            });
        }
    }
    Ok(())
}

fn remember_siblings(dirs: &[Arc<LogDir>]) -> Result<(), LogDirError> {
    let siblings: Vec<_> = dirs
        .iter()
        .map(|dir| Sibling {
            directory_id: dir.identity().directory_id,
            path: dir.path().to_owned(),
        })
        .collect();
    dirs.iter()
        .try_for_each(|dir| dir.remember_siblings(&siblings))
}

/// The outcome of [`LogDirs::delete_logs`] for one partition.
#[derive(Debug)]
pub struct LogDeletion {
    /// The partition.
    pub partition: TopicPartition,
    /// The topic to which its log belongs.
    pub topic_id: TopicId,
    /// The ticket that deletes the files.
    pub result: Result<DeleteLogTicket, OpenLogError>,
}

impl LogDirs {
    /// Returns the identity of the first directory that is not new; `None` if all are new.
    pub fn owner_of(
        disk: &dyn Disk,
        paths: &[PathBuf],
    ) -> Result<Option<LogDirIdentity>, LogDirError> {
        for path in paths {
            if let Some(identity) = LogDir::identity_of(disk, path)? {
                return Ok(Some(identity));
            }
        }
        Ok(None)
    }

    /// Opens all directories, and creates new ones. Fails if a directory that was used together
    /// with them is missing. If all are new, `first_log` is created with the first of them.
    pub fn open(
        disk: &Arc<dyn Disk>,
        paths: &[PathBuf],
        owner: &Owner,
        writers: Vec<Rc<Writer>>,
        first_log: Option<&FirstLog>,
    ) -> Result<Self, LogDirError> {
        assert_eq!(writers.len(), paths.len(), "a writer for each directory");
        check_complete(disk.as_ref(), paths)?;
        let mut first_log = match Self::owner_of(disk.as_ref(), paths)? {
            Some(_) => None,
            None => first_log,
        };
        let mut dirs: Vec<Arc<LogDir>> = Vec::with_capacity(paths.len());
        let mut placed = Placements::new(paths.len());
        for (number, path) in paths.iter().enumerate() {
            let identity = LogDirIdentity {
                cluster_id: owner.cluster_id.clone(),
                node_id: owner.node_id,
                directory_id: entropy::uuid(),
            };
            let options = LogDirOptions {
                identity,
                ballast_bytes: BALLAST_BYTES,
                mappings_max: MAPPINGS_MAX,
            };
            let dir = LogDir::open_with(disk.clone(), path, options, first_log.take())?;
            let named = dir.partitions().into_iter();
            let found = named.map(
                |FoundPartition {
                     topic_partition, ..
                 }| topic_partition,
            );
            for topic_partition in found.chain(dir.nameless().iter().cloned()) {
                let Some(other) = placed.insert(topic_partition.clone(), number) else {
                    continue;
                };
                let other_dir: &LogDir = &dirs[other];
                if dir.finish_move(&topic_partition, other_dir)? {
                    continue;
                }
                if !other_dir.finish_move(&topic_partition, &dir)? {
                    return Err(LogDirError::Twice {
                        partition: topic_partition,
                        path: path.clone(),
                        other: paths[other].clone(),
                    });
                }
                placed.insert(topic_partition, other);
            }
            dirs.push(Arc::new(dir));
        }
        remember_siblings(&dirs)?;
        Ok(Self {
            dirs,
            writers,
            placed: RefCell::new(placed),
            recovering: RefCell::default(),
            checkpointing: tokio::sync::Mutex::default(),
            deleting: Arc::default(),
            moves: Moves::default(),
        })
    }

    /// The directories, in the order of `log.dirs`.
    pub fn iter(&self) -> impl Iterator<Item = &LogDir> {
        self.dirs.iter().map(Arc::as_ref)
    }

    /// The directory with this number, in the order of [`iter`](Self::iter).
    pub fn dir(&self, number: usize) -> &LogDir {
        &self.dirs[number]
    }

    /// All directories, for use on other threads.
    pub fn shared(&self) -> Vec<Arc<LogDir>> {
        self.dirs.clone()
    }

    /// Number of the directory that this writer writes to.
    pub fn written_by(&self, writer: &Rc<Writer>) -> Option<usize> {
        let mut writers = self.writers.iter();
        writers.position(|other| Rc::ptr_eq(other, writer))
    }

    /// The writers of the directories, in the order of [`iter`](Self::iter).
    pub fn writers(&self) -> impl Iterator<Item = &Rc<Writer>> {
        self.writers.iter()
    }

    /// The threads for work on the disk of the directory with this number.
    pub(crate) fn background(&self, number: usize) -> &Background {
        self.writers[number].background()
    }

    /// Tells for each directory whether its disk hangs. New partitions avoid those that do, because
    /// later changes of the metadata wait until they are open.
    pub(crate) fn set_hanging(&self, hanging: Vec<bool>) {
        self.placed.borrow_mut().set_hanging(hanging);
    }

    /// The directory that contains the cluster's metadata.
    pub(crate) fn metadata(&self) -> &LogDir {
        let placed = self.placed.borrow();
        let metadata = placed
            .by_partition()
            .iter()
            .find(|(partition, _)| partition.topic.as_str() == METADATA_TOPIC);
        let (_, number) = metadata.expect("the metadata is opened first");
        &self.dirs[*number]
    }

    /// Whether the partition is in this directory.
    pub(crate) fn holds(&self, dir: &LogDir, partition: &TopicPartition) -> bool {
        self.dir_of(partition)
            .is_some_and(|found| std::ptr::eq(found, dir))
    }

    fn dir_of(&self, partition: &TopicPartition) -> Option<&LogDir> {
        self.find(partition).map(|number| &*self.dirs[number])
    }

    /// The directory that contains an open partition, for use on other threads.
    pub fn shared_dir_of(&self, partition: &TopicPartition) -> Arc<LogDir> {
        self.dirs[self.number_of(partition)].clone()
    }

    /// All partitions that have files in any directory.
    pub fn partitions(&self) -> Vec<(TopicPartition, TopicId)> {
        let found = self.iter().flat_map(LogDir::partitions);
        found
            .map(|partition| (partition.topic_partition, partition.topic_id))
            .collect()
    }

    /// The partitions of one topic that have files in any directory.
    pub fn partitions_of(&self, topic: &TopicName, id: TopicId) -> Vec<TopicPartition> {
        let placed = self.placed.borrow();
        let first = TopicPartition::new(topic.clone(), PartitionIndex(0));
        let named = placed.by_partition().range(first..);
        let named = named.take_while(|(partition, _)| partition.topic == *topic);
        let found = named
            .filter(|(partition, number)| self.dirs[**number].topic_id_of(partition) == Some(id));
        found.map(|(partition, _)| partition.clone()).collect()
    }

    /// Returns the directory of a partition. Assigns a new partition to the directory with the
    /// fewest partitions.
    pub fn place(&self, partition: &TopicPartition) -> Arc<LogDir> {
        let mut placed = self.placed.borrow_mut();
        let number = match placed.by_partition().get(partition) {
            Some(number) => *number,
            None => match self.moves.take_chosen_dir(partition) {
                Some(chosen) => chosen,
                None => placed.emptiest(),
            },
        };
        placed.insert(partition.clone(), number);
        self.dirs[number].clone()
    }

    /// Prepares to open a partition's log in the directory that [`place`](Self::place) returns.
    pub(crate) fn opening(
        &self,
        partition: &TopicPartition,
        topic_id: TopicId,
        config: LogConfig,
    ) -> OpeningLog {
        self.keep_lost_log_in_place(partition, topic_id);
        OpeningLog {
            dir: self.place(partition),
            partition: partition.clone(),
            topic_id,
            config,
        }
    }

    /// Assigns a partition whose files are lost to the directory that had them. Only that one has its
    /// vote, and knows of the loss.
    fn keep_lost_log_in_place(&self, partition: &TopicPartition, topic_id: TopicId) {
        let group = GroupId {
            topic_id,
            partition: partition.partition,
        };
        if self.find(partition).is_none()
            && let Some(number) = self.iter().position(|dir| dir.is_incomplete(group))
        {
            self.set_place(partition, number);
        }
    }

    /// Number of the directory that contains an open partition, in the order of
    /// [`iter`](Self::iter).
    pub fn number_of(&self, partition: &TopicPartition) -> usize {
        self.find(partition)
            .expect("an open partition is in a directory")
    }

    /// Like [`number_of`](Self::number_of), for a partition that may have been deleted.
    pub fn find(&self, partition: &TopicPartition) -> Option<usize> {
        let placed = self.placed.borrow();
        placed.by_partition().get(partition).copied()
    }

    // ---- Moving partitions ----

    /// Partitions that are moving to another directory, or that will be created in a chosen one.
    pub fn moves(&self) -> &Moves {
        &self.moves
    }

    /// Number of the directory with this absolute path, which is how clients name it.
    pub fn number_at(&self, path: &str) -> Option<usize> {
        self.iter().position(|dir| {
            let own = std::path::absolute(dir.path());
            own.is_ok_and(|own| own == Path::new(path))
        })
    }

    /// Whether a partition can move to another directory now. After a loss of power it cannot,
    /// because only its old directory records that acknowledged records may be missing.
    pub fn can_change(&self, partition: &TopicPartition, to: usize) -> bool {
        !self.recovering.borrow().contains(partition) && !self.dirs[to].boot().recovering
    }

    /// Called when a partition has moved to another directory.
    pub fn set_place(&self, partition: &TopicPartition, number: usize) {
        self.placed.borrow_mut().insert(partition.clone(), number);
    }

    // ---- After a loss of power ----

    /// Whether acknowledged records may be missing from an open partition.
    pub(crate) fn is_recovering(&self, partition: &TopicPartition) -> bool {
        self.dirs[self.number_of(partition)].boot().recovering
    }

    /// Marks a partition as recovering: it takes no part in elections until it has caught up.
    pub(crate) fn note_recovering(&self, partition: &TopicPartition) {
        self.recovering.borrow_mut().insert(partition.clone());
    }

    /// Called when a partition has caught up, or no longer needs to.
    pub(crate) fn note_recovered(&self, partition: &TopicPartition) {
        self.recovering.borrow_mut().remove(partition);
    }

    /// Directories that are still marked as recovering, although all their partitions have caught
    /// up.
    pub fn recovered(&self) -> Vec<Arc<LogDir>> {
        let recovering = self.recovering.borrow();
        let waits = |dir: &LogDir| {
            recovering
                .iter()
                .any(|partition| self.holds(dir, partition))
        };
        let dirs = self.dirs.iter();
        dirs.filter(|dir| dir.boot().recovering && !waits(dir))
            .cloned()
            .collect()
    }

    /// The writer for the directory that contains an open partition.
    pub(crate) fn writer_of(&self, partition: &TopicPartition) -> Rc<Writer> {
        self.writers[self.number_of(partition)].clone()
    }

    /// Moves the files of partitions out of the way, in the background. Running the tickets deletes
    /// them. Partitions that are in no directory are left out. The caller prevents others from
    /// opening the partitions meanwhile.
    pub async fn delete_logs(
        &self,
        background: &Background,
        partitions: Vec<(TopicPartition, TopicId)>,
    ) -> Vec<LogDeletion> {
        let mut by_dir = vec![Vec::new(); self.dirs.len()];
        for (partition, topic_id) in partitions {
            if let Some(number) = self.forget(&partition) {
                by_dir[number].push((partition, topic_id));
            }
        }
        // Shared with the threads, because the caller may be cancelled.
        let running = Arc::new(self.deleting.clone().read_owned().await);
        let delete = |(dir, partitions): (&Arc<LogDir>, Vec<_>)| {
            let dir = Arc::clone(dir);
            let running = Arc::clone(&running);
            background.start_work(move || {
                let _running = running;
                let results = dir.delete_logs(&partitions);
                let deletion = |((partition, topic_id), result)| LogDeletion {
                    partition,
                    topic_id,
                    result,
                };
                Vec::from_iter(partitions.into_iter().zip(results).map(deletion))
            })
        };
        // The disk of another directory may hang.
        let affected = self.dirs.iter().zip(by_dir);
        let affected = affected.filter(|(_, partitions)| !partitions.is_empty());
        let deleting: Vec<_> = affected.map(delete).collect();
        let mut deleted = Vec::new();
        for deletion in deleting {
            deleted.extend(deletion.await);
        }
        // A directory that is left keeps its name taken, or another disk could get a second one with that name.
        for failed in deleted.iter().filter(|deletion| deletion.result.is_err()) {
            let has_it = |dir: &LogDir| dir.topic_id_of(&failed.partition) == Some(failed.topic_id);
            if let Some(number) = self.iter().position(has_it) {
                self.set_place(&failed.partition, number);
            }
        }
        deleted
    }

    /// Renames the directory of a partition that the cluster does not have, unless this broker did not
    /// write it.
    pub fn set_aside(&self, stray: &TopicPartition, topic_id: TopicId) -> Result<(), DiskError> {
        let dir = self.dir_of(stray);
        if let Some(dir) = dir.filter(|dir| dir.has_written(stray)) {
            dir.set_aside(stray, topic_id)?;
            self.forget(stray);
        }
        Ok(())
    }

    /// Waits until no partition is being deleted. Needed before [`close`](Self::close), after which
    /// the journals must not change.
    pub fn finish_deletions(&self) -> LocalBoxFuture<'_, ()> {
        Box::pin(async move {
            drop(self.deleting.write().await);
        })
    }

    /// Forgets a partition that is being deleted. Returns the number of its directory.
    fn forget(&self, partition: &TopicPartition) -> Option<usize> {
        // The partition no longer has to catch up, and neither does a later one with the same name.
        self.note_recovered(partition);
        self.placed.borrow_mut().remove(partition)
    }

    /// Groups the checkpoints by directory.
    fn by_dir(&self, checkpoints: &[(TopicPartition, LogCheckpoint)]) -> Vec<Checkpoints> {
        let mut sorted = vec![Vec::new(); self.dirs.len()];
        let placed = self.placed.borrow();
        for (partition, checkpoint) in checkpoints {
            if let Some(number) = placed.by_partition().get(partition) {
                sorted[*number].push((partition.clone(), *checkpoint));
            }
        }
        sorted
    }

    /// Locks the writing of checkpoints, so that an older write cannot overwrite a newer one.
    pub async fn checkpointing(&self) -> impl Drop + '_ {
        self.checkpointing.lock().await
    }

    /// Writes the checkpoints of all directories, and restores their ballast where it was released
    /// and there is room again. Returns the checkpoints that were written. Failures are only
    /// logged, since checkpoints merely save time.
    pub fn write_checkpoints<'a>(
        &'a self,
        background: &'a Background,
        checkpoints: &'a [(TopicPartition, LogCheckpoint)],
    ) -> LocalBoxFuture<'a, Vec<Checkpoints>> {
        Box::pin(async move {
            let sorted = self.by_dir(checkpoints);
            let writing: Vec<_> = self
                .dirs
                .iter()
                .zip(sorted)
                .map(|(dir, checkpoints)| {
                    let dir = Arc::clone(dir);
                    background.start_work(move || restore_and_checkpoint(&dir, checkpoints))
                })
                .collect();
            let mut written = Vec::with_capacity(writing.len());
            for write in writing {
                written.push(write.await);
            }
            written
        })
    }

    /// Records that checkpoints are durable, except those of logs that were truncated in the
    /// meantime. `now` contains the current checkpoints.
    pub fn checkpoints_written(
        &self,
        mut written: Vec<Checkpoints>,
        now: &[(TopicPartition, LogCheckpoint)],
    ) {
        let now = recovery_points(now);
        for (dir, written) in self.dirs.iter().zip(&mut written) {
            drop_truncated(written, &now);
            dir.checkpoints_written(written);
        }
    }

    /// Releases the ballast in the directory of the metadata. Returns `false` if there is none.
    pub fn drop_ballast(&self) -> bool {
        self.metadata().drop_ballast().unwrap_or_else(|error| {
            tracing::error!(%error, "the ballast cannot be released");
            false
        })
    }

    /// Marks the directories as cleanly closed. All logs must be closed before.
    pub fn close(
        &self,
        checkpoints: &[(TopicPartition, LogCheckpoint)],
    ) -> Result<(), LogDirError> {
        let sorted = self.by_dir(checkpoints);
        for (dir, checkpoints) in self.dirs.iter().zip(sorted) {
            dir.close(&checkpoints)?;
        }
        Ok(())
    }
}

/// A log that is about to be opened, on any thread.
pub(crate) struct OpeningLog {
    dir: Arc<LogDir>,
    partition: TopicPartition,
    topic_id: TopicId,
    config: LogConfig,
}

impl OpeningLog {
    /// Creates the log that `manifest` describes, unless the partition has one.
    pub(crate) fn begin_if_missing(&self, manifest: &LogManifest) -> Result<(), CopyError> {
        match self.dir.topic_id_of(&self.partition) {
            Some(_) => Ok(()),
            None => self.dir.begin_log(&self.partition, self.topic_id, manifest),
        }
    }

    /// Opens the log, and recovers or creates it if necessary.
    pub(crate) fn run(self, now: Timestamp) -> Result<Log, OpenLogError> {
        self.dir
            .open_log(&self.partition, self.topic_id, self.config, now)
    }
}

fn recovery_points(
    checkpoints: &[(TopicPartition, LogCheckpoint)],
) -> BTreeMap<&TopicPartition, Offset> {
    let rows = checkpoints.iter();
    rows.map(|(partition, checkpoint)| (partition, checkpoint.recovery_point))
        .collect()
}

/// Removes the checkpoints of logs that were truncated after the checkpoint was taken: their
/// recovery point is lower now. If a log has been synced up to the old point again, its checkpoint
/// is correct.
fn drop_truncated(written: &mut Checkpoints, now: &BTreeMap<&TopicPartition, Offset>) {
    written.retain(|(partition, written)| {
        now.get(partition)
            .is_some_and(|now| *now >= written.recovery_point)
    });
}

/// Restores the ballast, shortens the journal, and writes checkpoints. Blocks on the disk. Returns
/// the checkpoints that were written.
fn restore_and_checkpoint(dir: &LogDir, checkpoints: Checkpoints) -> Checkpoints {
    if let Err(error) = dir.restore_ballast() {
        tracing::error!(%error, "the ballast cannot be reserved");
    }
    if dir.journal().wants_rewrite()
        && let Err(error) = dir.journal().rewrite()
    {
        tracing::warn!(%error, "the journal cannot be rewritten, and keeps growing");
    }
    match dir.write_checkpoint_files(&checkpoints) {
        Ok(()) => checkpoints,
        // A full disk is reported elsewhere.
        Err(error) if error.is_no_space() => Vec::new(),
        Err(error) => {
            tracing::error!(%error, "checkpoints cannot be written");
            Vec::new()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checkpoint(partition: i32, recovery_point: i64) -> (TopicPartition, LogCheckpoint) {
        let topic = TopicName::new("t").unwrap();
        let checkpoint = LogCheckpoint {
            recovery_point: Offset::new(recovery_point),
            high_watermark: Offset::ZERO,
            log_start_offset: Offset::ZERO,
            cleaned_to: None,
        };
        let partition = TopicPartition::new(topic, PartitionIndex(partition));
        (partition, checkpoint)
    }

    #[test]
    fn a_deleted_partition_is_no_longer_recovering() {
        let dirs = LogDirs {
            dirs: Vec::new(),
            writers: Vec::new(),
            placed: RefCell::default(),
            recovering: RefCell::default(),
            checkpointing: tokio::sync::Mutex::default(),
            deleting: Arc::default(),
            moves: Moves::default(),
        };
        let (partition, _) = checkpoint(0, 0);
        dirs.note_recovering(&partition);
        assert_eq!(dirs.forget(&partition), None, "no files are there");
        assert!(dirs.recovering.borrow().is_empty());
    }

    #[test]
    fn checkpoints_taken_before_a_truncation_are_dropped() {
        let mut written = vec![
            checkpoint(0, 100),
            checkpoint(1, 100),
            checkpoint(2, 100),
            checkpoint(3, 100),
        ];
        // Truncated; unchanged; synced further; deleted.
        let now = [checkpoint(0, 50), checkpoint(1, 100), checkpoint(2, 150)];
        drop_truncated(&mut written, &recovery_points(&now));
        assert_eq!(written, [checkpoint(1, 100), checkpoint(2, 100)]);
    }
}
