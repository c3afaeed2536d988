//! Reads a log for the broker's own tasks.

use std::ops::Range;

use klamm_model::Offset;
use klamm_storage::{Attempt, ReadError, ReadResult};

use super::Shard;
use crate::background::POPULATE_ROUNDS_MAX;
use crate::partition::Partition;

impl Shard {
    /// Reads the first batches of `offsets`: up to `bytes`, and at least one. Another thread loads what is
    /// not in memory. `None` if the partition was closed meanwhile.
    ///
    /// # Errors
    /// The log does not have the offsets, or cannot be read.
    pub async fn read_log(
        &self,
        partition: &Partition,
        Range { start, end }: Range<Offset>,
        bytes: usize,
    ) -> Result<Option<ReadResult>, ReadError> {
        for _ in 0..POPULATE_ROUNDS_MAX {
            let attempt = partition
                .driver_mut()
                .log_mut()
                .try_read(start, end, bytes, true)?;
            let populated = match attempt {
                Attempt::Done(read) => return Ok(Some(read)),
                Attempt::Cold(ticket) => self.background.populate(ticket).await,
            };
            if partition.is_deleted() {
                return Ok(None);
            }
            partition.driver_mut().log_mut().populated(populated)?;
        }
        partition
            .driver_mut()
            .log_mut()
            .read(start, end, bytes, true)
            .map(Some)
    }
}
