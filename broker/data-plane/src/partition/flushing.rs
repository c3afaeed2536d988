//! Where a partition's records are on their way from the page cache to the disk.

use std::cell::Cell;

use super::Partition;

/// The state that the shard keeps for a partition's fsyncs.
#[derive(Debug, Default)]
pub(crate) struct FlushState {
    /// Whether the flusher will check if an fsync is due.
    pub(crate) awaits_flusher: Cell<bool>,
    /// Whether a due fsync waits for those of other partitions.
    pub(crate) awaits_start: Cell<bool>,
    /// Whether a background thread is starting a writeback.
    pub(crate) is_writing_back: Cell<bool>,
}

impl Partition {
    /// Whether another thread is writing the log's pages to the disk.
    pub(crate) fn is_flushing(&self) -> bool {
        self.flushing.is_writing_back.get() || self.driver().log().is_syncing()
    }
}
