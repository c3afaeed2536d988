//! Reads a coordinator's state from the log of its partition.

use bytes::Bytes;
use klamm_data_plane::background::POPULATE_ROUNDS_MAX;
use klamm_data_plane::partition::Partition;
use klamm_model::record_batch::{BatchError, RecordError};
use klamm_model::{Offset, RecordBatch};
use klamm_storage::{Attempt, PopulateTicket, ReadError, ReadResult};

/// How many bytes are read at once. Other tasks run in between.
const READ_BYTES: usize = 1 << 20;
/// Larger than any decompressed batch of a coordinator; this broker does not compress them.
pub(super) const INFLATED_BYTES_MAX: usize = 256 << 20;

/// Builds a coordinator's state from its records.
pub(super) trait Replay: Default + 'static {
    /// Adds the next batch of the log.
    fn replay(&mut self, batch: &RecordBatch) -> Result<(), LoadError>;
}

/// The progress of reading the partition's log.
pub(super) struct Progress<L> {
    loader: L,
    next: Offset,
    end: Offset,
    /// How many tickets were returned since the last successful read.
    rounds: usize,
}

impl<L: Replay> Progress<L> {
    /// Starts at the beginning of the log. [`extend_to`](Self::extend_to) sets the end.
    pub(super) fn start(partition: &Partition) -> Self {
        let start = partition.driver().log_start_offset();
        Self {
            loader: L::default(),
            next: start,
            end: start,
            rounds: 0,
        }
    }

    /// Sets the offset up to which the log has to be read. It never moves back.
    pub(super) fn extend_to(&mut self, end: Offset) {
        self.end = self.end.max(end);
    }

    /// Returns the loader with everything that was read.
    pub(super) fn into_loader(self) -> L {
        self.loader
    }

    pub(super) fn is_done(&self) -> bool {
        self.next >= self.end
    }

    /// Reads the next piece. Damaged records without an intact copy are logged and skipped: a group
    /// that continues from an older offset reads some records twice, but a group without a coordinator
    /// reads none. If a ticket is returned, nothing was read: run the ticket, then call again.
    ///
    /// # Errors
    /// The log is offline, its records cannot be read from disk, or they are being repaired.
    pub(super) fn advance(
        &mut self,
        partition: &Partition,
    ) -> Result<Option<PopulateTicket>, ReadError> {
        match self.read(partition) {
            Ok(Attempt::Cold(ticket)) => {
                self.rounds += 1;
                return Ok(Some(ticket));
            }
            Ok(Attempt::Done(read)) => {
                self.replay(partition, read.records);
                self.next = read.next_offset;
            }
            Err(ReadError::Corrupt(damage)) if !partition.is_open_damage(&damage) => {
                tracing::error!(partition = %partition.id(), first_offset = %damage.first_offset,
                    next_offset = %damage.next_offset,
                    "skipped damaged records while loading a coordinator");
                self.next = damage.next_offset;
            }
            // The log start offset has moved in the meantime.
            Err(ReadError::OffsetOutOfRange { log_start, .. }) if log_start > self.next => {
                self.next = log_start;
            }
            Err(error) => return Err(error),
        }
        self.rounds = 0;
        Ok(None)
    }

    fn read(&self, partition: &Partition) -> Result<Attempt<ReadResult>, ReadError> {
        let mut driver = partition.driver_mut();
        let log = driver.log_mut();
        if self.rounds < POPULATE_ROUNDS_MAX {
            log.try_read(self.next, self.end, READ_BYTES, true)
        } else {
            let read = log.read(self.next, self.end, READ_BYTES, true);
            read.map(Attempt::Done)
        }
    }

    fn replay(&mut self, partition: &Partition, mut bytes: Bytes) {
        while !bytes.is_empty() {
            let replayed = RecordBatch::parse(&mut bytes)
                .map_err(LoadError::Batch)
                .and_then(|batch| self.loader.replay(&batch));
            if let Err(error) = replayed {
                tracing::error!(partition = %partition.id(), %error,
                    "skipped records while loading a coordinator");
                if matches!(error, LoadError::Batch(_)) {
                    return; // Where the next one begins is not known.
                }
            }
        }
    }
}

/// Why a batch is skipped.
#[derive(Debug, thiserror::Error)]
pub(super) enum LoadError {
    #[error(transparent)]
    Batch(BatchError),
    #[error(transparent)]
    Records(#[from] RecordError),
    #[error(transparent)]
    Record(#[from] klamm_coordinator::record::RecordError),
}
