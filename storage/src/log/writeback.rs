//! Writes a log to the disk in small steps between its syncs. A sync that has to write megabytes at
//! once keeps a processor and the disk busy for milliseconds.

use std::ops::Range;
use std::sync::Arc;

use super::Log;
use crate::disk::DiskFile;

/// Starts the writeback of appended bytes, on any thread. It has no result, because only a sync makes
/// records durable.
#[derive(Debug)]
#[must_use = "nothing is written until the ticket runs"]
pub struct WritebackTicket {
    file: Arc<dyn DiskFile>,
    range: Range<u64>,
}

impl Log {
    /// Returns a ticket if enough bytes were appended since the last one, or since the last sync.
    pub fn begin_writeback(&mut self) -> Option<WritebackTicket> {
        if self.offline.is_some() || self.is_syncing() {
            return None;
        }
        let (file, range) = self.active_mut().take_writeback()?;
        Some(WritebackTicket { file, range })
    }
}

impl WritebackTicket {
    /// Starts the writeback. Blocks if the disk's queue is full.
    pub fn run(self) {
        self.file.start_writeback(self.range);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::LogConfig;
    use crate::testing::*;

    #[test]
    fn writeback_begins_after_the_last_sync_leaves_out_the_last_pages_and_makes_nothing_durable() {
        let mut log = World::new(LogConfig::default()).log;
        let value = "x".repeat(100_000);
        let range_after_append = |log: &mut Log| {
            append(log, vec![batch(1, &[&value])]).unwrap();
            log.begin_writeback().map(|ticket| ticket.range)
        };
        assert_eq!(range_after_append(&mut log), None);
        assert_eq!(range_after_append(&mut log), None);
        assert_eq!(range_after_append(&mut log), Some(0..256 << 10));
        assert_eq!(range_after_append(&mut log), None);
        assert_eq!(log.recovery_point().get(), 0);
        log.sync().unwrap();
        let synced_bytes = log.size_bytes();
        assert_eq!(range_after_append(&mut log), None);
        assert_eq!(range_after_append(&mut log), None);
        assert_eq!(range_after_append(&mut log), None);
        assert_eq!(range_after_append(&mut log), Some(synced_bytes..768 << 10));
    }
}
