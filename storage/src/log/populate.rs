//! Reads that do not block on the disk. If bytes are not in memory, or not
//! [verified](super::verify), the caller gets a ticket that loads them.

use std::sync::Arc;

use super::verify::{Verification, VerifiedBatches};
use super::{Log, OfflineError, ReadError};
use crate::disk::{DiskCalls, DiskError};
use crate::segment::residency::{ColdRange, TryLoadError};

/// The result of a read that does not block on the disk.
#[derive(Clone, Debug)]
#[must_use = "the read may have to be repeated"]
pub enum Attempt<T> {
    /// The read has succeeded.
    Done(T),
    /// Some of the bytes are not in memory, or not verified. Run the ticket, pass the result to
    /// [`Log::populated`], then repeat the read. It may return `Cold` again, for other bytes or because
    /// the system has evicted them.
    Cold(PopulateTicket),
}

/// Loads bytes into memory, on any thread.
#[derive(Clone, Debug)]
#[must_use = "nothing is loaded until the ticket runs"]
pub struct PopulateTicket {
    work: Work,
    calls: Arc<DiskCalls>,
    truncations: u64,
}

#[derive(Clone, Debug)]
enum Work {
    Load(ColdRange),
    LoadAndVerify(Box<Verification>),
}

/// The result of a [`PopulateTicket`], to be passed to [`Log::populated`].
#[derive(Debug)]
#[must_use = "pass it to Log::populated"]
pub struct PopulateDone {
    result: Result<Option<VerifiedBatches>, DiskError>,
    truncations: u64,
}

impl PopulateTicket {
    /// Largest number of bytes that the ticket loads: the bytes to return and to search, or an
    /// index file.
    pub fn size_bytes(&self) -> usize {
        match &self.work {
            Work::Load(cold) => cold.size_bytes(),
            Work::LoadAndVerify(verification) => verification.size_bytes(),
        }
    }

    /// Loads the bytes. Blocks on the disk.
    pub fn run(self) -> PopulateDone {
        let _call = self.calls.begin_short();
        let result = match self.work {
            Work::Load(cold) => cold.populate().map(|()| None),
            Work::LoadAndVerify(verification) => verification.run().map(Some),
        };
        PopulateDone {
            result,
            truncations: self.truncations,
        }
    }
}

/// Why a read or a search could not be completed.
#[derive(Debug)]
pub(super) enum TryReadError {
    /// Some bytes are not in memory. Only for readers that do not
    /// [wait](crate::segment::residency::WaitPolicy).
    Cold(ColdRange),
    /// Batches have to be loaded or verified. Only for the same readers.
    Unverified(Box<Verification>),
    Failed(ReadError),
}

impl From<TryLoadError> for TryReadError {
    fn from(error: TryLoadError) -> Self {
        match error {
            TryLoadError::Cold(cold) => Self::Cold(cold),
            TryLoadError::Failed(error) => Self::Failed(ReadError::Unreadable(error)),
        }
    }
}

impl From<ReadError> for TryReadError {
    fn from(error: ReadError) -> Self {
        Self::Failed(error)
    }
}

impl From<OfflineError> for TryReadError {
    fn from(offline: OfflineError) -> Self {
        Self::Failed(offline.into())
    }
}

/// For readers that wait for the disk. They never see [`TryReadError::Cold`].
impl From<TryReadError> for ReadError {
    fn from(error: TryReadError) -> Self {
        match error {
            TryReadError::Failed(error) => error,
            TryReadError::Cold(cold) => Self::Unreadable(TryLoadError::Cold(cold).into()),
            TryReadError::Unverified(_) => unreachable!("these readers verify batches themselves"),
        }
    }
}

impl Log {
    /// Processes the result of a ticket.
    ///
    /// # Errors
    /// [`ReadError::Unreadable`] if the disk fails to read the bytes; repeating the read is
    /// useless. The log stays online, as it does with damaged records, because nothing in memory
    /// differs from the disk: other records can still be read, and new ones appended.
    pub fn populated(&mut self, populated: PopulateDone) -> Result<(), ReadError> {
        match populated.result {
            // The log was truncated meanwhile, so the bytes may no longer exist. The repeated read
            // decides.
            _ if populated.truncations != self.truncations => {}
            Ok(None) => {}
            Ok(Some(verified)) => self.note_verified(verified),
            Err(error) => {
                self.known_damage.has_failed_read = true;
                return Err(ReadError::Unreadable(error));
            }
        }
        Ok(())
    }

    /// Converts the result of a search into that of a read that does not block.
    pub(super) fn attempt<T>(
        &mut self,
        result: Result<T, TryReadError>,
    ) -> Result<Attempt<T>, ReadError> {
        let work = match result {
            Ok(done) => return Ok(Attempt::Done(done)),
            Err(TryReadError::Failed(error)) => return Err(error),
            Err(TryReadError::Unverified(verification)) => Work::LoadAndVerify(verification),
            Err(TryReadError::Cold(cold)) => {
                if let Some(base_offset) = cold.segment() {
                    let at = self.segment_of(base_offset);
                    self.segments[at].forget_verified();
                }
                Work::Load(cold)
            }
        };
        Ok(Attempt::Cold(PopulateTicket {
            work,
            calls: Arc::clone(&self.place.calls),
            truncations: self.truncations,
        }))
    }
}
