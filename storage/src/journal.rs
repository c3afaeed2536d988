//! The Raft journal: one per log directory, for all partitions in it.
//!
//! It holds what Raft needs and Kafka's files have no place for: hard states, entries without
//! records, the first log index of each segment, and the start of each log. It stores no record
//! bytes and therefore stays small. When most of it is outdated, it is [rewritten](rewrite).
//!
//! Appending changes the state in memory and writes to the page cache. The change is durable after
//! [`sync`](Journal::sync), or after running a [`JournalSyncTicket`] on another thread. Several
//! threads can use one journal: each call holds the lock at most for a write, never for an fsync.

mod frame;
mod group;
mod record;
mod rewrite;
mod sync;

use std::collections::BTreeMap;
use std::io::IoSlice;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use klamm_model::raft::{HardState, MetaEntry};
use klamm_model::{Limit, LogIndex, Offset, PartitionIndex, TopicId};
use parking_lot::Mutex;

use crate::disk::{Disk, DiskError, DiskFile, OpenMode};
pub(crate) use frame::PAYLOAD_BYTES_MAX;
use frame::Scan;
pub use group::{Anchor, CompactedPart, CopiedLog, CopyState, GroupState};
pub(crate) use record::{
    Record, put_metas, put_sized_anchor, take_all, take_index, take_metas, take_offset,
    take_sized_anchor, take_term,
};
use rewrite::Successor;
pub use sync::{JournalSyncDone, JournalSyncTicket};

/// Calls `each` for every record up to the first damaged one, and returns the position of the
/// damage in bytes, if any. Fails with a reason if the bytes are not a journal.
pub(crate) fn scan_records(
    bytes: &[u8],
    mut each: impl FnMut(&Record),
) -> Result<Option<u64>, &'static str> {
    let scan = frame::scan(bytes, |payload| match Record::decode(payload) {
        Some(record) => {
            each(&record);
            true
        }
        None => false,
    });
    match scan {
        Scan::Empty | Scan::Whole => Ok(None),
        Scan::Damaged { position, .. } => Ok(Some(position)),
        Scan::Foreign => Err("not a journal, or one of another version"),
    }
}

/// Identifies a Raft group: a partition of a topic. Topic ids are never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct GroupId {
    /// The topic's id.
    pub topic_id: TopicId,
    /// The partition's number within it.
    pub partition: PartitionIndex,
}

/// Why a journal operation failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum JournalError {
    /// The disk is full, or no file descriptor is left. Nothing was written; try again later.
    #[error("no space for the journal path={}", path.display())]
    NoSpace {
        /// The journal file.
        path: PathBuf,
    },
    /// A write or an fsync failed. The log directory must stay offline until it is reopened.
    #[error("the journal is offline: {cause}")]
    Offline {
        /// The first failure.
        cause: DiskError,
    },
    /// Durable bytes are damaged. Nothing is changed, because truncating them could undo a vote.
    #[error("the journal is damaged: records after the damage exist position={position} path={}", path.display())]
    Corrupt {
        /// The journal file.
        path: PathBuf,
        /// The earliest position at which a byte can be damaged.
        position: u64,
    },
    /// The file is not a journal, or has another version.
    #[error("not a Klamm journal, or a version that this program does not support path={}", path.display())]
    Foreign {
        /// The file.
        path: PathBuf,
    },
}

/// The file of Raft's state for all partitions of a log directory.
#[derive(Debug)]
pub struct Journal {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    file: Arc<dyn DiskFile>,
    /// Number of rewrites. A sync of an older file does not cover the current one.
    generation: u64,
    length: u64,
    synced: u64,
    allocated: u64,
    /// Whether the file's name is durable.
    is_named: bool,
    /// The length from which a rewrite is worth its fsync.
    rewrite_at: u64,
    /// The file that will replace this one, while it is written.
    successor: Option<Successor>,
    /// Shared with a rewrite, which encodes them without holding the lock.
    groups: BTreeMap<GroupId, Arc<GroupState>>,
    offline: Option<DiskError>,
    buffer: Vec<u8>,
}

/// A smaller journal is not rewritten, however much of it is outdated.
const REWRITE_BYTES_MIN: Limit<u64> = Limit::new(256 << 10, 2 << 10);

/// Disk space allocated in advance: votes must be possible on a disk that records have filled.
const ALLOCATE_STEP_BYTES: u64 = 64 << 10;

impl Journal {
    /// Opens or creates the journal at `path`. If the page cache was lost since the last write
    /// (`page_cache_lost`), bytes that were never synced may be torn and are truncated. Otherwise
    /// only an unfinished last write is truncated.
    pub fn open(
        disk: Arc<dyn Disk>,
        path: &Path,
        page_cache_lost: bool,
    ) -> Result<Self, JournalError> {
        let mut journal = Self {
            state: Mutex::new(State::empty(Arc::new(frame::NoFile))),
            path: path.to_owned(),
            disk,
        };
        let opened = match journal.disk.open(path, OpenMode::Existing) {
            Ok(file) => journal.load(file, page_cache_lost)?,
            Err(DiskError::NotFound { .. }) => None,
            Err(error) => return Err(journal.failed(error)),
        };
        // All of it is made durable before anyone relies on it.
        match opened {
            Some(mut state) => {
                let synced = state.file.sync_data();
                synced.map_err(|error| journal.failed(error))?;
                state.synced = state.length;
                journal.state = Mutex::new(state);
            }
            None => journal.rewrite()?,
        }
        Ok(journal)
    }

    /// Loads the state from the file; `None` if the file was created but never written.
    fn load(
        &self,
        file: Arc<dyn DiskFile>,
        page_cache_lost: bool,
    ) -> Result<Option<State>, JournalError> {
        let length = file.length().map_err(|error| self.failed(error))?;
        let read = |bytes: u64| {
            let mut bytes = vec![0; bytes as usize];
            let read = file.read_at(&mut bytes, 0);
            bytes.truncate(read.map_err(|error| self.failed(error))?);
            Ok(bytes)
        };
        // Another program's file may be larger than the memory.
        if frame::is_foreign(&read(length.min(frame::FILE_HEADER_BYTES as u64))?) {
            return Err(self.foreign());
        }
        let bytes = read(length)?;
        let mut state = State::empty(file);
        let scan = frame::scan(&bytes, |payload| match Record::decode(payload) {
            Some(record) => {
                state.apply(&record);
                true
            }
            None => false,
        });
        let valid = match scan {
            Scan::Empty => return Ok(None),
            Scan::Foreign => return Err(self.foreign()),
            Scan::Whole => length,
            Scan::Damaged {
                position,
                durable,
                unfinished,
            } => {
                if position < durable || !(page_cache_lost || unfinished) {
                    return Err(JournalError::Corrupt {
                        path: self.path.clone(),
                        position,
                    });
                }
                state
                    .file
                    .truncate(position)
                    .map_err(|error| self.failed(error))?;
                position
            }
        };
        state.length = valid;
        state.allocated = valid;
        state.rewrite_at = REWRITE_BYTES_MIN.get().max(valid);
        Ok(Some(state))
    }

    fn failed(&self, cause: DiskError) -> JournalError {
        match cause {
            cause if cause.is_refusal() => JournalError::NoSpace {
                path: self.path.clone(),
            },
            cause => JournalError::Offline { cause },
        }
    }

    fn foreign(&self) -> JournalError {
        JournalError::Foreign {
            path: self.path.clone(),
        }
    }

    /// The state of a group; empty for a new one.
    pub fn group(&self, group: GroupId) -> GroupState {
        // Copied after the lock is released, because it can be large.
        let found = self.state.lock().groups.get(&group).cloned();
        found.map(Arc::unwrap_or_clone).unwrap_or_default()
    }

    /// Whether the journal can forget a truncation or an installed copy once the log's recovery
    /// point is checkpointed.
    pub(crate) fn awaits_checkpoint(&self, group: GroupId, recovery_point: Offset) -> bool {
        let journal = self.state.lock();
        let state = journal.groups.get(&group);
        state.is_some_and(|state| match state.cut_to {
            Some((end, _)) => recovery_point >= end,
            None => state.copy.is_some(),
        })
    }

    /// Whether the journal has a record of the group.
    pub(crate) fn knows(&self, group: GroupId) -> bool {
        self.state.lock().groups.contains_key(&group)
    }

    /// The ids of all groups in the journal.
    pub fn groups(&self) -> Vec<GroupId> {
        self.state.lock().groups.keys().copied().collect()
    }

    /// Length of the file in bytes.
    pub fn length_bytes(&self) -> u64 {
        self.state.lock().length
    }

    /// Records term and vote. Must be synced before any message that depends on them is sent.
    pub fn save_hard_state(
        &self,
        group: GroupId,
        hard_state: HardState,
    ) -> Result<(), JournalError> {
        self.append(Record::HardState { group, hard_state })
    }

    /// Appends an entry without records. Must be synced before the first batch of its term is
    /// written.
    pub fn append_meta(&self, group: GroupId, entry: &MetaEntry) -> Result<(), JournalError> {
        self.append(Record::Meta {
            group,
            entry: entry.clone(),
        })
    }

    /// Removes the entries without records, and the segments, from `index` on; the log then ends at
    /// `end_offset`. Must be synced before anything is appended at `index`.
    pub fn truncate_from(
        &self,
        group: GroupId,
        index: LogIndex,
        end_offset: Offset,
    ) -> Result<(), JournalError> {
        self.append(Record::TruncateFrom {
            group,
            index,
            end_offset,
        })
    }

    /// Records that a recovery point was checkpointed after the last truncation.
    pub fn checkpointed(&self, group: GroupId) -> Result<(), JournalError> {
        self.append(Record::Checkpointed { group })
    }

    /// Records the first log index of a segment. This needs no sync of its own: until it is
    /// durable, the index can be computed from the segment before.
    pub fn segment(
        &self,
        group: GroupId,
        base_offset: Offset,
        base_index: LogIndex,
    ) -> Result<(), JournalError> {
        self.append(Record::Segment {
            group,
            base_offset,
            base_index,
        })
    }

    /// Records the start of the log. Must be synced before older files are deleted.
    pub fn anchor(&self, group: GroupId, anchor: &Anchor) -> Result<(), JournalError> {
        self.append(Record::Anchor {
            group,
            anchor: anchor.clone(),
        })
    }

    /// Records the end of the log at a clean close.
    pub fn closed_at(
        &self,
        group: GroupId,
        end_offset: Offset,
        next_index: LogIndex,
    ) -> Result<(), JournalError> {
        self.append(Record::ClosedAt {
            group,
            end_offset,
            next_index,
        })
    }

    /// Records that a copy becomes the group's log. Replaces the group's state, except for its
    /// vote. Must be synced before the copy's directory is renamed to that of the partition.
    pub fn copied(&self, group: GroupId, copied: CopiedLog) -> Result<(), JournalError> {
        let copied = Box::new(copied);
        self.append(Record::Copied { group, copied })
    }

    /// Records that the copy's directory has been renamed.
    pub fn copy_placed(&self, group: GroupId) -> Result<(), JournalError> {
        self.append(Record::CopyPlaced { group })
    }

    /// The remaining steps of installing a copy, if the group's log is one.
    pub fn copy_state(&self, group: GroupId) -> Option<CopyState> {
        let state = self.state.lock();
        state
            .groups
            .get(&group)
            .and_then(|state| state.copy.clone())
    }

    /// Writes a group's state from the journal of another log directory. The caller must sync it
    /// before it creates the group's directory here, and must drop the group after an error.
    pub(crate) fn adopt(&self, group: GroupId, state: &GroupState) -> Result<(), JournalError> {
        self.drop_group(group)?;
        let mut records = state.records(group);
        records.try_for_each(|record| self.append(record))
    }

    /// Removes a group whose partition was deleted.
    pub fn drop_group(&self, group: GroupId) -> Result<(), JournalError> {
        self.append(Record::DropGroup { group })
    }

    fn append(&self, record: Record) -> Result<(), JournalError> {
        let mut state = self.state.lock();
        let state = &mut *state;
        if let Some(cause) = &state.offline {
            return Err(JournalError::Offline {
                cause: cause.clone(),
            });
        }
        state.buffer.clear();
        frame::encode(&mut state.buffer, state.synced, |bytes| {
            record.encode(bytes);
        });
        let end = state.length + state.buffer.len() as u64;
        let written = state.make_room(end).and_then(|()| {
            let slices = &mut [IoSlice::new(&state.buffer)];
            state.file.write_at(slices, state.length)
        });
        if let Err(error) = written {
            return Err(self.write_failed(state, error));
        }
        state.length = end;
        if let Some(successor) = &mut state.successor
            && let Err(error) = successor.append(&record)
        {
            tracing::warn!(%error, "a rewrite of the journal was given up; it is tried again later");
            *successor = Successor::Incomplete;
        }
        state.apply(&record);
        Ok(())
    }

    /// Handles a failed write. If the disk is full, truncates the file to its old length; if that
    /// fails too, the journal goes offline.
    fn write_failed(&self, state: &mut State, error: DiskError) -> JournalError {
        let cause = if error.is_no_space() {
            match state.file.truncate(state.length) {
                Ok(()) => {
                    state.allocated = state.length;
                    return self.failed(error);
                }
                Err(worse) => worse,
            }
        } else {
            error
        };
        state.offline = Some(cause.clone());
        JournalError::Offline { cause }
    }
}

impl State {
    fn empty(file: Arc<dyn DiskFile>) -> Self {
        Self {
            file,
            generation: 0,
            length: 0,
            synced: 0,
            allocated: 0,
            is_named: true,
            successor: None,
            rewrite_at: REWRITE_BYTES_MIN.get(),
            groups: BTreeMap::new(),
            offline: None,
            buffer: Vec::new(),
        }
    }

    fn make_room(&mut self, end: u64) -> Result<(), DiskError> {
        if end > self.allocated {
            let length = (end - self.length).max(ALLOCATE_STEP_BYTES);
            self.file.allocate(self.length, length)?;
            self.allocated = self.length + length;
        }
        Ok(())
    }

    fn apply(&mut self, record: &Record) {
        let group = record.group();
        if matches!(record, Record::DropGroup { .. }) {
            self.groups.remove(&group);
        } else {
            Arc::make_mut(self.groups.entry(group).or_default()).apply(record);
        }
    }
}

#[cfg(test)]
mod tests;
