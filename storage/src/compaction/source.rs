//! Reads a segment that is being compacted.

use std::sync::Arc;

use klamm_model::{Offset, RecordBatch};

use super::CompactionError;
use crate::disk::{DiskError, DiskFile, OpenMode};
use crate::log::{Damage, LogLocation};
use crate::segment::buffered::BufferedSegment;
use crate::segment::file_name;
use crate::segment::walk::Extent;

/// A segment as it was when the compaction began.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Source {
    pub(crate) base_offset: Offset,
    pub(crate) end_offset: Offset,
    pub(crate) length: u64,
    /// Size of its largest index file.
    pub(crate) index_bytes: u64,
    pub(crate) is_sparse: bool,
    /// Whether it has a `.txnindex` file.
    pub(crate) has_transactions: bool,
}

impl Source {
    /// Calls `each` for every batch, after verifying its checksum. Blocks on the disk.
    pub(super) fn walk(
        &self,
        place: &LogLocation,
        mut each: impl FnMut(&RecordBatch) -> Result<(), CompactionError>,
    ) -> Result<(), CompactionError> {
        let file = self.open(place).map_err(unreadable)?;
        let mut written = BufferedSegment::new(&*file, self.length);
        let mut position = 0;
        let mut expected = self.base_offset;
        while position < self.length {
            let batch = self
                .batch(&mut written, position, expected)
                .map_err(unreadable)?;
            let Some(batch) = batch else {
                return Err(CompactionError::Damaged(Damage {
                    file: place.directory.join(file_name(self.base_offset, "log")),
                    position,
                    first_offset: expected,
                    next_offset: self.end_offset,
                }));
            };
            position += batch.size_bytes() as u64;
            expected = batch.next_offset();
            each(&batch)?;
        }
        Ok(())
    }

    fn batch(
        &self,
        written: &mut BufferedSegment<'_>,
        position: u64,
        expected: Offset,
    ) -> Result<Option<RecordBatch>, DiskError> {
        let extent = Extent {
            base_offset: self.base_offset,
            length: self.length,
            sparse_end: self.is_sparse.then_some(self.end_offset),
        };
        match written.header(position)? {
            Some(header) if extent.continues(position, expected, &header) => {
                written.batch(position, &header)
            }
            _ => Ok(None),
        }
    }

    fn open(&self, place: &LogLocation) -> Result<Arc<dyn DiskFile>, DiskError> {
        let path = place.directory.join(file_name(self.base_offset, "log"));
        let file = place.disk.open(&path, OpenMode::Existing)?;
        match file.length()? < self.length {
            // A new segment with the same name has replaced it.
            true => Err(DiskError::NotFound { path }),
            false => Ok(file),
        }
    }
}

fn unreadable(error: DiskError) -> CompactionError {
    match error.is_not_found() {
        true => CompactionError::Gone,
        false => CompactionError::Unreadable(error),
    }
}
