//! Replaces the journal's file by a shorter one, while others append to the journal and sync it.
//!
//! 1. The state is copied, and encoded and synced in a new file. Records that are appended meanwhile
//!    are kept in memory, too.
//! 2. The new file gets these records. From here on, every record is written to both files, and
//!    every sync covers both.
//! 3. The new file is synced once more. Now everything that is durable in the old file is so in the
//!    new one, and the new one gets its name.
//! 4. The first sync after that also makes the name durable. If the power fails before, the old file
//!    may be back, which has all records that were reported as durable.
//!
//! The lock is held only for short writes and the renaming, never for an fsync.

use std::collections::BTreeMap;
use std::io::IoSlice;
use std::sync::Arc;

use super::{GroupId, GroupState, Journal, JournalError, REWRITE_BYTES_MIN, Record, frame};
use crate::disk::{self, DiskError, DiskFile, OpenMode};

/// The file that will replace the journal's.
#[derive(Debug)]
pub(super) enum Successor {
    /// Frames of the records that were appended while the file is written.
    Behind(Vec<u8>),
    /// The file has all records.
    Complete {
        file: Arc<dyn DiskFile>,
        length: u64,
    },
    /// A record could not be written to it, so the rewrite will fail.
    Incomplete,
}

impl Successor {
    /// Adds a record that was appended to the journal.
    pub(super) fn append(&mut self, record: &Record) -> Result<(), DiskError> {
        match self {
            Self::Behind(frames) => put(frames, 0, record),
            Self::Complete { file, length } => {
                let mut frame = Vec::new();
                put(&mut frame, 0, record);
                file.write_at(&mut [IoSlice::new(&frame)], *length)?;
                *length += frame.len() as u64;
            }
            Self::Incomplete => {}
        }
        Ok(())
    }

    /// The file, if it has all records.
    pub(super) fn file(&self) -> Option<Arc<dyn DiskFile>> {
        match self {
            Self::Behind(_) | Self::Incomplete => None,
            Self::Complete { file, .. } => Some(Arc::clone(file)),
        }
    }
}

fn put(frames: &mut Vec<u8>, durable: u64, record: &Record) {
    frame::encode(frames, durable, |bytes| record.encode(bytes));
}

/// The bytes of a journal with this state. `durable` is how many of them will be synced when anyone
/// reads them.
fn encode(groups: &BTreeMap<GroupId, Arc<GroupState>>, durable: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    frame::put_file_header(&mut bytes);
    for (group, state) in groups {
        for record in state.records(*group) {
            put(&mut bytes, durable, &record);
        }
    }
    bytes
}

impl Journal {
    /// Whether so much of the file is outdated that [`rewrite`](Self::rewrite) is worth it.
    pub fn wants_rewrite(&self) -> bool {
        let state = self.state.lock();
        state.offline.is_none() && state.length > state.rewrite_at
    }

    /// Writes the current state to a new file that replaces the old one, unless that is under way.
    /// Blocks on the disk. After a refusal, such as for lack of space, the old file stays in use.
    pub fn rewrite(&self) -> Result<(), JournalError> {
        let Some(groups) = self.begin_rewrite()? else {
            return Ok(());
        };
        let written = self.write_state(&groups);
        drop(groups);
        let replaced = written
            .and_then(|(file, length)| self.catch_up(file, length))
            .and_then(|synced| self.replace(synced));
        if let Err(error) = replaced {
            self.state.lock().successor = None;
            // It takes space that votes may need.
            if let JournalError::NoSpace { .. } = error {
                let _ = self.disk.remove_file(&disk::temporary_name(&self.path));
            }
            return Err(error);
        }
        self.sync()
    }

    /// Copies the state, and collects further records. `None` if another rewrite is under way.
    fn begin_rewrite(&self) -> Result<Option<BTreeMap<GroupId, Arc<GroupState>>>, JournalError> {
        let mut state = self.state.lock();
        if let Some(cause) = &state.offline {
            return Err(JournalError::Offline {
                cause: cause.clone(),
            });
        }
        if state.successor.is_some() {
            return Ok(None);
        }
        state.successor = Some(Successor::Behind(Vec::new()));
        Ok(Some(state.groups.clone()))
    }

    /// Writes and syncs a new file with this state. Returns it with its length.
    fn write_state(
        &self,
        groups: &BTreeMap<GroupId, Arc<GroupState>>,
    ) -> Result<(Arc<dyn DiskFile>, u64), JournalError> {
        let length = encode(groups, 0).len() as u64;
        let bytes = encode(groups, length);
        let write = || {
            let beside = disk::temporary_name(&self.path);
            let file = self.disk.open(&beside, OpenMode::Truncate)?;
            file.write_at(&mut [IoSlice::new(&bytes)], 0)?;
            file.sync_data()?;
            Ok(file)
        };
        let file = write().map_err(|error| self.failed(error))?;
        Ok((file, length))
    }

    /// Adds the records that were appended since. From then on the new file gets every record.
    /// Returns how many of its bytes are durable.
    fn catch_up(&self, file: Arc<dyn DiskFile>, length: u64) -> Result<u64, JournalError> {
        let complete = {
            let mut state = self.state.lock();
            let Some(Successor::Behind(frames)) = state.successor.take() else {
                unreachable!("only this rewrite changes it until the file is complete");
            };
            let written = file.write_at(&mut [IoSlice::new(&frames)], length);
            written.map_err(|error| self.failed(error))?;
            let length = length + frames.len() as u64;
            let file = Arc::clone(&file);
            state.successor = Some(Successor::Complete { file, length });
            length
        };
        let synced = file.sync_data();
        synced.map_err(|error| self.failed(error))?;
        Ok(complete)
    }

    /// Renames the new file and uses it from now on.
    fn replace(&self, synced: u64) -> Result<(), JournalError> {
        let mut state = self.state.lock();
        let Some(Successor::Complete { file, length }) = state.successor.take() else {
            return Err(JournalError::NoSpace {
                path: self.path.clone(),
            });
        };
        let beside = disk::temporary_name(&self.path);
        if let Err(error) = self.disk.rename(&beside, &self.path) {
            // It is unknown which of the two files now has the name.
            state.offline = Some(error.clone());
            return Err(JournalError::Offline { cause: error });
        }
        state.file = file;
        state.generation += 1;
        state.length = length;
        state.synced = synced;
        state.allocated = length;
        state.is_named = false;
        state.rewrite_at = REWRITE_BYTES_MIN.get().max(2 * length);
        Ok(())
    }
}

#[cfg(test)]
mod tests;
