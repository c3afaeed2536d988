//! Syncing the journal.

use std::path::PathBuf;
use std::sync::Arc;

use super::rewrite::Successor;
use super::{Journal, JournalError};
use crate::disk::{Disk, DiskError, DiskFile};

impl Journal {
    /// Makes everything appended so far durable. Blocks on the disk.
    pub fn sync(&self) -> Result<(), JournalError> {
        match self.begin_sync()? {
            Some(ticket) => self.sync_done(ticket.run()),
            None => Ok(()),
        }
    }

    /// A sync that can run on any thread; `None` if everything is durable.
    pub fn begin_sync(&self) -> Result<Option<JournalSyncTicket>, JournalError> {
        let state = self.state.lock();
        if let Some(cause) = &state.offline {
            return Err(JournalError::Offline {
                cause: cause.clone(),
            });
        }
        let unnamed = self.path.parent().filter(|_| !state.is_named);
        let is_due = state.synced < state.length || unnamed.is_some();
        Ok(is_due.then(|| JournalSyncTicket {
            file: Arc::clone(&state.file),
            successor: state.successor.as_ref().and_then(Successor::file),
            unnamed: unnamed.map(|directory| (Arc::clone(&self.disk), directory.to_owned())),
            generation: state.generation,
            through: state.length,
        }))
    }

    /// Processes the result of a sync. After a failure the journal is offline.
    pub fn sync_done(&self, done: JournalSyncDone) -> Result<(), JournalError> {
        let mut state = self.state.lock();
        match done.result {
            Ok(()) => {
                // After a sync of the previous file, these bytes are durable in both.
                if done.generation == state.generation {
                    state.synced = state.synced.max(done.through);
                    state.is_named = true;
                }
                Ok(())
            }
            Err(cause) => {
                state.offline = Some(cause.clone());
                Err(JournalError::Offline { cause })
            }
        }
    }
}

/// An fsync of the journal that has yet to run.
#[derive(Debug)]
pub struct JournalSyncTicket {
    file: Arc<dyn DiskFile>,
    /// The file that will replace it, if it gets the same records already.
    successor: Option<Arc<dyn DiskFile>>,
    /// The directory, if the file's name in it is not durable yet.
    unnamed: Option<(Arc<dyn Disk>, PathBuf)>,
    generation: u64,
    through: u64,
}

/// The result of an fsync of the journal, to be passed to [`Journal::sync_done`].
#[derive(Debug)]
#[must_use = "pass it to Journal::sync_done"]
pub struct JournalSyncDone {
    generation: u64,
    through: u64,
    result: Result<(), DiskError>,
}

impl JournalSyncTicket {
    /// Syncs the journal. Blocks on the disk.
    pub fn run(self) -> JournalSyncDone {
        let result = self.file.sync_data().and_then(|()| {
            if let Some(successor) = &self.successor {
                successor.sync_data()?;
            }
            match &self.unnamed {
                Some((disk, directory)) => disk.sync_dir(directory),
                None => Ok(()),
            }
        });
        JournalSyncDone {
            generation: self.generation,
            through: self.through,
            result,
        }
    }
}
