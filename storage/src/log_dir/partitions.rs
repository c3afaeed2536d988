//! Finding, creating, opening and deleting the partitions of a log directory.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use klamm_model::{Offset, Timestamp, TopicId, TopicPartition};
use parking_lot::{Mutex, MutexGuard};

use super::{BootKind, LogDir, LogDirError, moving};
use crate::checkpoint;
use crate::disk::{self, Disk, DiskError};
use crate::journal::{GroupId, Journal};
use crate::log::{AppendError, Log, LogConfig, LogLocation, OpenLog, OpenLogError};

const METADATA_FILE: &str = "partition.metadata";
const METADATA_BYTES_MAX: usize = 4096;

/// Suffix of the directory of a deleted partition, as in Kafka.
pub(super) const DELETE_SUFFIX: &str = "-delete";

/// Suffix of the directory of a copy that is being received.
pub(super) const COPY_SUFFIX: &str = "-copy";

/// A partition found on disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundPartition {
    /// The topic and the partition's number.
    pub topic_partition: TopicPartition,
    /// The id of the topic.
    pub topic_id: TopicId,
}

/// An existing partition directory.
#[derive(Clone, Copy, Debug)]
pub(super) struct KnownDirectory {
    pub(super) topic_id: TopicId,
    /// Whether this broker wrote the records, so that the journal has the group. Otherwise someone
    /// copied the directory here.
    pub(super) is_ours: bool,
    /// Whether the partition was opened since the start.
    is_used: bool,
}

/// The existing partitions. Shared by the threads that open logs.
#[derive(Debug)]
pub(super) struct Partitions {
    by_name: Mutex<BTreeMap<TopicPartition, KnownDirectory>>,
    /// Partitions with records but without a valid topic id. The directory's name contains the
    /// topic's name, and whoever opens the partition knows the id.
    nameless: Vec<TopicPartition>,
    /// Partitions that were moving here from another log directory when the broker ended.
    interrupted_moves: Vec<TopicPartition>,
    /// Directories of deleted partitions that still existed when the log directory was opened.
    leftovers: Mutex<Vec<PathBuf>>,
    /// The groups of those directories.
    deleted: BTreeSet<GroupId>,
}

impl Partitions {
    /// Lists the partitions, and removes unfinished copies. Unfinished deletions are only listed,
    /// because there may be thousands. If less than `needed_bytes` are free on the disk, they are
    /// removed immediately: the start needs their space. Directories with other names are left
    /// alone.
    pub(super) fn find(
        disk: &dyn Disk,
        root: &Path,
        journal: &Journal,
        needed_bytes: u64,
    ) -> Result<Self, LogDirError> {
        let mut by_name = BTreeMap::new();
        let mut nameless = Vec::new();
        let mut interrupted_moves = Vec::new();
        let mut leftovers = Vec::new();
        let mut deleted = BTreeSet::new();
        let is_full = disk.space(root)?.available_bytes < needed_bytes;
        let groups: BTreeSet<_> = journal.groups().into_iter().collect();
        for entry in disk.list(root)?.into_iter().filter(|entry| entry.is_dir) {
            let path = root.join(&entry.name);
            if let Some(group) = group_of_leftover(&entry.name) {
                // A directory with a number is that of a log which a copy has replaced.
                let stem = entry.name.strip_suffix(DELETE_SUFFIX);
                if stem.is_some_and(|stem| without_number(stem) == stem) {
                    deleted.insert(group);
                }
                // Another copy of the partition will get the same name.
                if !is_full && !entry.name.ends_with(COPY_SUFFIX) {
                    leftovers.push(path);
                    continue;
                }
                tracing::info!(path = %path.display(),
                    "removing the remaining files of a deleted partition or an unfinished copy");
                if entry.name.ends_with(COPY_SUFFIX) {
                    let origin = moving::read_origin(disk, &path)?;
                    interrupted_moves.extend(origin.map(|(_, topic_partition)| topic_partition));
                }
                disk.remove_dir_all(&path)?;
                continue;
            }
            let Some(topic_partition) = TopicPartition::parse(&entry.name) else {
                continue;
            };
            let found = match read_metadata(disk, &path) {
                // A desktop's trash folder, whose name looks like that of a partition.
                Err(LogDirError::Disk(error))
                    if is_denied(&error) && entry.name.starts_with(".Trash-") =>
                {
                    continue;
                }
                found => found?,
            };
            let is_garbled =
                |topic_id: &TopicId| is_garbled(group_of(&topic_partition, *topic_id), &groups);
            match found.filter(|topic_id| !is_garbled(topic_id)) {
                Some(topic_id) => {
                    let is_known = groups.contains(&group_of(&topic_partition, topic_id));
                    let known = KnownDirectory {
                        topic_id,
                        is_ours: is_known || !has_records(disk, &path)?,
                        is_used: false,
                    };
                    by_name.insert(topic_partition, known);
                }
                // An interrupted creation, or not the directory of a partition.
                None if !has_records(disk, &path)? => {}
                None => {
                    tracing::error!(path = %path.join(METADATA_FILE).display(),
                        "the file is missing or damaged; it is written again if the topic exists");
                    nameless.push(topic_partition);
                }
            }
        }
        Ok(Self {
            by_name: Mutex::new(by_name),
            nameless,
            interrupted_moves,
            leftovers: Mutex::new(leftovers),
            deleted,
        })
    }

    /// The groups of all partitions whose topic id is known.
    pub(super) fn groups(&self) -> BTreeSet<GroupId> {
        let by_name = self.lock();
        let groups = by_name
            .iter()
            .map(|(name, known)| group_of(name, known.topic_id));
        groups.collect()
    }

    /// Whether the topic id of some partition is unknown.
    pub(super) fn has_nameless(&self) -> bool {
        !self.nameless.is_empty()
    }

    /// Whether the previous process had begun to delete a partition.
    pub(super) fn was_deleted(&self, group: GroupId) -> bool {
        self.deleted.contains(&group)
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, BTreeMap<TopicPartition, KnownDirectory>> {
        self.by_name.lock()
    }

    /// Adds a partition whose log this broker writes.
    pub(super) fn insert(&self, topic_partition: &TopicPartition, topic_id: TopicId) {
        let known = KnownDirectory {
            topic_id,
            is_ours: true,
            is_used: true,
        };
        self.lock().insert(topic_partition.clone(), known);
    }

    /// The partitions whose groups match.
    pub(super) fn of_groups(&self, wanted: impl Fn(GroupId) -> bool) -> Vec<TopicPartition> {
        let by_name = self.lock();
        let of = by_name
            .iter()
            .filter(|(name, known)| wanted(group_of(name, known.topic_id)));
        of.map(|(name, _)| name.clone()).collect()
    }

    /// The id of another topic whose partition has this name. It is being deleted.
    pub(super) fn other_topic(
        &self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
    ) -> Option<TopicId> {
        let known = self.lock().get(topic_partition).copied()?;
        (known.is_used && known.topic_id != topic_id).then_some(known.topic_id)
    }

    /// The topic ID of a partition whose records were written in this directory.
    pub(super) fn own(&self, topic_partition: &TopicPartition) -> Option<TopicId> {
        let known = self.lock().get(topic_partition).copied()?;
        known.is_ours.then_some(known.topic_id)
    }

    /// See [`LogDir::interrupted_moves`].
    pub(super) fn interrupted_moves(&self) -> &[TopicPartition] {
        &self.interrupted_moves
    }

    /// The Raft group of an existing partition.
    pub(super) fn group(&self, topic_partition: &TopicPartition) -> Option<GroupId> {
        let known = self.lock().get(topic_partition).copied()?;
        Some(group_of(topic_partition, known.topic_id))
    }
}

pub(super) fn group_of(topic_partition: &TopicPartition, topic_id: TopicId) -> GroupId {
    GroupId {
        topic_id,
        partition: topic_partition.partition,
    }
}

/// Whether a directory contains more than [`METADATA_FILE`], which is written first, or its
/// temporary file.
pub(super) fn is_in_use(disk: &dyn Disk, directory: &Path) -> Result<bool, DiskError> {
    let entries = disk::if_exists(disk.list(directory))?.unwrap_or_default();
    Ok(entries
        .iter()
        .any(|entry| !entry.name.starts_with(METADATA_FILE)))
}

/// Whether a directory contains records.
fn has_records(disk: &dyn Disk, directory: &Path) -> Result<bool, DiskError> {
    let entries = disk.list(directory)?;
    Ok(entries
        .iter()
        .any(|entry| entry.length > 0 && entry.name.ends_with(".log")))
}

fn is_denied(error: &DiskError) -> bool {
    let denied = std::io::ErrorKind::PermissionDenied;
    matches!(error, DiskError::Io { source, .. } if source.kind() == denied)
}

/// Reads the topic id of a partition's directory; `None` if the file is missing or malformed.
pub(super) fn read_metadata(
    disk: &dyn Disk,
    directory: &Path,
) -> Result<Option<TopicId>, LogDirError> {
    let path = directory.join(METADATA_FILE);
    let Some(bytes) = disk::if_exists(disk::read_small(disk, &path, METADATA_BYTES_MAX))? else {
        return Ok(None);
    };
    let text = String::from_utf8_lossy(&bytes);
    match checkpoint::decode_partition_metadata(&text) {
        Ok(topic_id) => Ok(Some(topic_id)),
        Err(reason) => {
            tracing::error!(path = %path.display(), reason, "malformed file");
            Ok(None)
        }
    }
}

impl LogDir {
    /// The existing partitions: those found when the directory was opened and those created since.
    pub fn partitions(&self) -> Vec<FoundPartition> {
        let by_name = self.partitions.lock();
        let found = |(name, known): (&TopicPartition, &KnownDirectory)| FoundPartition {
            topic_partition: name.clone(),
            topic_id: known.topic_id,
        };
        by_name.iter().map(found).collect()
    }

    /// The topic id of an existing partition.
    pub fn topic_id_of(&self, topic_partition: &TopicPartition) -> Option<TopicId> {
        let group = self.partitions.group(topic_partition)?;
        Some(group.topic_id)
    }

    /// Whether a partition's records were written in this directory, and not copied to it.
    pub fn has_written(&self, topic_partition: &TopicPartition) -> bool {
        self.partitions.own(topic_partition).is_some()
    }

    /// Partitions with records whose topic id is missing or malformed.
    pub fn nameless(&self) -> &[TopicPartition] {
        &self.partitions.nameless
    }

    /// Opens a partition's log, and recovers it if necessary. Creates it if it does not exist. If a
    /// foreign directory is in its place, it is renamed. Different partitions can be opened on
    /// several threads at once.
    pub fn open_log(
        &self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
        config: LogConfig,
        now: Timestamp,
    ) -> Result<Log, OpenLogError> {
        let directory = self.path.join(topic_partition.to_string());
        if let Some(other) = self.partitions.other_topic(topic_partition, topic_id) {
            return Err(OpenLogError::ForeignTopic {
                path: directory,
                found: other.to_string(),
                expected: topic_id.to_string(),
            });
        }
        let is_there = self.set_strays_aside(topic_partition, topic_id)?;
        let group = group_of(topic_partition, topic_id);
        // A directory without a group is that of a new log whose journal records a power loss has taken.
        if !is_there || !self.journal.knows(group) {
            self.disown_checkpoints(topic_partition, group)
                .map_err(journal_or_disk)?;
        }
        match is_there {
            true => self.partitions.insert(topic_partition, topic_id),
            false => self.create(&directory, topic_partition, topic_id)?,
        }
        // The next start deletes the old log.
        let _old = self
            .place_copy(topic_partition, group)
            .map_err(journal_or_disk)?;
        self.checkpoints().accept_reports(topic_partition);
        let checkpoint = self.checkpoint(topic_partition);
        let open = OpenLog {
            place: LogLocation {
                disk: self.fences.disk_for(topic_partition, &self.disk),
                calls: Arc::clone(&self.calls),
                directory_id: self.identity.directory_id,
                directory: directory.into(),
                group,
                journal: Arc::clone(&self.journal),
                incomplete: Arc::clone(&self.incomplete),
                mappings: Arc::clone(&self.mappings),
                appended: self.appended.clone(),
            },
            topic_partition: topic_partition.clone(),
            config,
            boot: self.boot().kind,
            recovery_point: checkpoint.map_or(Offset::ZERO, |checkpoint| checkpoint.recovery_point),
            log_start: checkpoint.map_or(Offset::ZERO, |checkpoint| checkpoint.log_start_offset),
            cleaned_to: checkpoint
                .and_then(|checkpoint| checkpoint.cleaned_to)
                .unwrap_or(Offset::ZERO),
            now,
        };
        let high_watermark = checkpoint.map_or(Offset::ZERO, |known| known.high_watermark);
        let written_end = self.written_end(group, high_watermark);
        let mut log = open.open()?;
        if log.log_end_offset() < written_end {
            self.incomplete.add(&[group])?;
        }
        log.set_history(self.incomplete.contains(group), high_watermark);
        Ok(log)
    }

    /// An offset that the files of a log must reach, according to the journal and the checkpoint.
    /// Recovery itself takes a missing end for a write that did not finish.
    fn written_end(&self, group: GroupId, high_watermark: Offset) -> Offset {
        // Unsynced records may be missing for good reason, and no replica votes anyway.
        if self.boot().kind == BootKind::Lossy {
            return Offset::ZERO;
        }
        let state = self.journal.group(group);
        // An entry without records is journaled after the batches before it are written.
        let last_meta = state.metas.last();
        let journaled = last_meta.map_or(Offset::ZERO, |meta| meta.at_offset);
        match state.cut_to {
            Some(_) => journaled,
            None => journaled.max(high_watermark),
        }
    }

    fn create(
        &self,
        directory: &Path,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
    ) -> Result<(), DiskError> {
        create_directory(&*self.disk, directory, topic_id)?;
        self.partitions.insert(topic_partition, topic_id);
        Ok(())
    }

    /// Deletes a partition: renames its directory and removes its group from the journal. The
    /// ticket then deletes the files. Succeeds if the partition does not exist. Records that this
    /// broker did not write are kept. Blocks on the disk.
    pub fn delete_log(
        &self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
    ) -> Result<DeleteLogTicket, OpenLogError> {
        let mut deleted = self.delete_logs(&[(topic_partition.clone(), topic_id)]);
        deleted.pop().expect("each partition has a result")
    }

    /// Deletes partitions like [`delete_log`](Self::delete_log), but with one fsync for all of
    /// them. Returns one result for each, in the same order.
    pub fn delete_logs(
        &self,
        partitions: &[(TopicPartition, TopicId)],
    ) -> Vec<Result<DeleteLogTicket, OpenLogError>> {
        let renamed = partitions
            .iter()
            .map(|(topic_partition, topic_id)| self.rename_own(topic_partition, *topic_id));
        let renamed: Vec<_> = renamed.collect();
        let synced = match renamed.iter().any(|path| matches!(path, Ok(Some(_)))) {
            true => self.disk.sync_dir(&self.path),
            false => Ok(()),
        };
        let finish = |((topic_partition, topic_id), renamed): (&(_, TopicId), _)| {
            let path: Option<PathBuf> = renamed?;
            if path.is_some() {
                synced.clone()?;
                self.forget(topic_partition);
                // Needs no sync: the next start drops a group without a directory.
                self.journal
                    .drop_group(group_of(topic_partition, *topic_id))?;
            }
            Ok(DeleteLogTicket::new(Arc::clone(&self.disk), path))
        };
        partitions.iter().zip(renamed).map(finish).collect()
    }

    /// Renames the directory of a partition that this broker wrote. Returns `None` if there is
    /// none.
    fn rename_own(
        &self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
    ) -> Result<Option<PathBuf>, OpenLogError> {
        if self.partitions.own(topic_partition) != Some(topic_id) {
            return Ok(None);
        }
        // A copy must not be renamed to the partition's directory after the partition was deleted.
        let _old = self
            .place_copy(topic_partition, group_of(topic_partition, topic_id))
            .map_err(journal_or_disk)?;
        Ok(Some(self.rename_away(topic_partition, topic_id)?))
    }

    /// Tickets that delete the remaining files of partitions whose deletion was interrupted by the
    /// end of the previous process. Returns each ticket once.
    pub fn leftovers(&self) -> Vec<DeleteLogTicket> {
        let leftovers = std::mem::take(&mut *self.partitions.leftovers.lock());
        let ticket = |path| DeleteLogTicket::new(Arc::clone(&self.disk), Some(path));
        leftovers.into_iter().map(ticket).collect()
    }
}

impl LogDir {
    /// Renames the directory of a partition durably, so that it can be deleted. The journal keeps
    /// the group.
    pub(super) fn take_away(
        &self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
    ) -> Result<DeleteLogTicket, DiskError> {
        let path = self.rename_away(topic_partition, topic_id)?;
        self.disk.sync_dir(&self.path)?;
        self.forget(topic_partition);
        Ok(DeleteLogTicket::new(Arc::clone(&self.disk), Some(path)))
    }

    /// Renames the directory of a partition. Returns the new path.
    fn rename_away(
        &self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
    ) -> Result<PathBuf, DiskError> {
        let directory = self.path.join(topic_partition.to_string());
        let deleted = self.deletion_path(topic_partition, topic_id)?;
        self.fences.close(topic_partition);
        disk::if_exists(self.disk.rename(&directory, &deleted))?;
        Ok(deleted)
    }

    /// Forgets a deleted partition. Another topic may get the same name.
    pub(super) fn forget(&self, topic_partition: &TopicPartition) {
        self.partitions.lock().remove(topic_partition);
        let mut checkpoints = self.checkpoints();
        checkpoints.forget(topic_partition);
        checkpoints.accept_reports(topic_partition);
    }

    /// The new name for the directory of a deleted partition. If the topic was deleted and restored
    /// before, a directory of its earlier log may still exist.
    fn deletion_path(
        &self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
    ) -> Result<PathBuf, DiskError> {
        let path = |suffix: &str| {
            let name = set_aside_name(topic_partition, topic_id, suffix);
            self.path.join(name)
        };
        if disk::if_exists(self.disk.list(&path(DELETE_SUFFIX)))?.is_none() {
            return Ok(path(DELETE_SUFFIX));
        }
        let number = self.copies_placed.fetch_add(1, Ordering::Relaxed);
        Ok(path(&format!(".{number}{DELETE_SUFFIX}")))
    }
}

/// Creates a partition's directory and makes it durable before anything relies on it: the journal
/// must not have a group whose directory a power loss can remove.
pub(super) fn create_directory(
    disk: &dyn Disk,
    directory: &Path,
    topic_id: TopicId,
) -> Result<(), DiskError> {
    disk.create_dir_all(directory)?;
    write_metadata(disk, directory, topic_id)?;
    match directory.parent() {
        Some(root) => disk.sync_dir(root),
        None => Ok(()),
    }
}

/// Writes the topic id into a partition's directory, durably.
pub(crate) fn write_metadata(
    disk: &dyn Disk,
    directory: &Path,
    topic_id: TopicId,
) -> Result<(), DiskError> {
    let text = checkpoint::encode_partition_metadata(topic_id);
    disk::replace_small(disk, &directory.join(METADATA_FILE), text.as_bytes())
}

/// The new name of a renamed directory, as in Kafka's `logDeleteDirName`: unique, and short enough
/// for a file system.
pub(super) fn set_aside_name(
    topic_partition: &TopicPartition,
    topic_id: TopicId,
    suffix: &str,
) -> String {
    const NAME_BYTES_MAX: usize = 255;
    let id = u128::from_be_bytes(*topic_id.as_bytes());
    let partition = topic_partition.partition.0;
    let suffix = format!("-{partition}.{id:032x}{suffix}");
    let topic = topic_partition.topic.as_str();
    let kept = topic.len().min(NAME_BYTES_MAX - suffix.len());
    format!("{}{suffix}", &topic[..kept])
}

/// Whether a topic id is unknown, but differs from one in the journal by no more than a character of its
/// text. Ids are random, so that is damage, and not another topic.
fn is_garbled(found: GroupId, known: &BTreeSet<GroupId>) -> bool {
    const CHARACTER_BITS: u32 = 6;
    let number = |group: &GroupId| u128::from_be_bytes(*group.topic_id.as_bytes());
    let is_similar = |group: &GroupId| {
        let difference = number(group) ^ number(&found);
        let span = u128::BITS - difference.leading_zeros() - difference.trailing_zeros();
        group.partition == found.partition && span <= CHARACTER_BITS
    };
    !known.contains(&found)
        && known
            .iter()
            .filter(|group| group.topic_id != found.topic_id)
            .any(is_similar)
}

/// The group of a directory with a name that [`set_aside_name`] creates for directories to be removed;
/// `None` for other names.
fn group_of_leftover(name: &str) -> Option<GroupId> {
    let deleted = name.strip_suffix(DELETE_SUFFIX).map(without_number);
    let stem = deleted.or_else(|| name.strip_suffix(COPY_SUFFIX))?;
    let (partition, id) = stem.rsplit_once('.')?;
    let is_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    if id.len() != 32 || !id.bytes().all(is_digit) {
        return None;
    }
    let topic_id = TopicId::from_bytes(u128::from_str_radix(id, 16).ok()?.to_be_bytes());
    Some(group_of(&TopicPartition::parse(partition)?, topic_id))
}

/// Removes the number from the name of an old log that a copy has replaced.
fn without_number(stem: &str) -> &str {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    match stem.rsplit_once('.') {
        // A topic id may consist of digits only, but has 32 of them.
        Some((rest, number)) if is_number(number) && number.len() < 32 => rest,
        _ => stem,
    }
}

/// The disk error behind a failed journal operation.
pub(super) fn journal_or_disk(error: AppendError) -> DiskError {
    match error {
        AppendError::NoSpace(cause) => cause,
        AppendError::Offline(offline) => offline.cause,
    }
}

/// Deletes the files of a deleted partition, or of a log that a copy has replaced, on any thread.
#[derive(Debug)]
#[must_use = "the files stay until the ticket runs"]
pub struct DeleteLogTicket {
    disk: Arc<dyn Disk>,
    path: Option<PathBuf>,
}

impl DeleteLogTicket {
    pub(super) fn new(disk: Arc<dyn Disk>, path: Option<PathBuf>) -> Self {
        Self { disk, path }
    }

    /// Deletes the files.
    pub fn run(self) -> Result<(), DiskError> {
        match self.path {
            None => Ok(()),
            Some(path) => disk::if_exists(self.disk.remove_dir_all(&path)).map(drop),
        }
    }
}
