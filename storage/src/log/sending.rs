//! Passes on batches that were read, and keeps them out of the resident memory: the kernel sends them from
//! their file, or the reader copies them and releases their pages.

use std::sync::{Arc, Weak};

use klamm_model::Offset;

use super::Log;
use crate::disk::DiskFile;
use crate::segment::residency::WaitPolicy;

/// The place of some bytes in a segment's file.
#[derive(Clone, Debug)]
pub struct FileRange {
    /// The file, while the log keeps it open. A client that does not read its responses must not use up
    /// the file descriptors; it gets the bytes from the mapping instead.
    pub file: Weak<dyn DiskFile>,
    /// The position of the first byte.
    pub position: u64,
}

impl Log {
    /// The place of `batches`, which a read from `offset` has just returned. `None` if their file is not
    /// available.
    pub fn file_range_of(&mut self, offset: Offset, batches: &[u8]) -> Option<FileRange> {
        let at = self.segment_of(offset);
        let written = self.written(at, WaitPolicy::Elsewhere).ok()?;
        let position = written.position_of(batches)?;
        let file = Arc::downgrade(&self.open_for_reading(at)?);
        Some(FileRange { file, position })
    }

    /// Removes `batches`, which a read from `offset` has just returned, from the resident memory. They
    /// stay valid, and in the page cache.
    pub fn release_pages_of(&mut self, offset: Offset, batches: &[u8]) {
        let at = self.segment_of(offset);
        if let Ok(written) = self.written(at, WaitPolicy::Elsewhere) {
            written.release(batches);
        }
    }
}
