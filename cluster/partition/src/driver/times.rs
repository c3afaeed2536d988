//! Finds visible records by timestamp, for ListOffsets.

use klamm_model::{Offset, Timestamp};
use klamm_storage::{Attempt, ReadError, TimestampOffset};

use super::PartitionDriver;

/// The record to find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ByTime {
    /// The first record with this timestamp or a later one.
    From(Timestamp),
    /// The first record with the largest timestamp.
    Newest,
}

/// Why the record cannot be determined.
#[derive(Debug, thiserror::Error)]
pub enum LookupError {
    /// A new leader does not know the high watermark yet. The previous leader may have shown
    /// consumers more records.
    #[error("the high watermark is not known yet")]
    NotKnownYet,
    /// The log cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
}

impl PartitionDriver {
    /// Finds a record below `upper`, which is at most the high watermark; `None` if there is none.
    /// To be called on the leader. Blocks on the disk if `waits` is set.
    pub fn look_up(
        &mut self,
        wanted: ByTime,
        upper: Offset,
        waits: bool,
    ) -> Result<Attempt<Option<TimestampOffset>>, LookupError> {
        let is_behind = self.is_high_watermark_behind();
        let log = &mut self.log;
        let found = match wanted {
            // A newer record may be visible already.
            ByTime::Newest if is_behind => return Err(LookupError::NotKnownYet),
            ByTime::Newest if waits => log.max_timestamp(upper).map(Attempt::Done),
            ByTime::Newest => log.try_max_timestamp(upper),
            ByTime::From(time) if waits => log.offset_for_timestamp(time, upper).map(Attempt::Done),
            ByTime::From(time) => log.try_offset_for_timestamp(time, upper),
        };
        match found? {
            Attempt::Done(None) if is_behind => Err(LookupError::NotKnownYet),
            found => Ok(found),
        }
    }
}
