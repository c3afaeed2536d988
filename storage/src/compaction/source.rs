//! Reads a segment that is being compacted.

use klamm_model::{Offset, RecordBatch};

use super::CompactionError;
use crate::DiskError;
use crate::disk::OpenMode;
use crate::log::{Damage, LogLocation};
use crate::segment::file_name;
use crate::segment::residency::{TryLoadError, WaitPolicy};
use crate::segment::walk::WrittenBytes;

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
        let written = self.open(place)?;
        let (mut position, mut expected) = (0, self.base_offset);
        while position < self.length {
            let batch = self
                .batch(&written, position, expected)
                .map_err(load_failed)?;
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
        written: &WrittenBytes,
        position: u64,
        expected: Offset,
    ) -> Result<Option<RecordBatch>, TryLoadError> {
        match written.header(position, expected)? {
            Some(header) => written.batch(position, &header),
            None => Ok(None),
        }
    }

    fn open(&self, place: &LogLocation) -> Result<WrittenBytes, CompactionError> {
        let path = place.directory.join(file_name(self.base_offset, "log"));
        let mapping = place.disk.open(&path, OpenMode::Existing).and_then(|file| {
            match file.length()? < self.length {
                // A new segment with the same name has replaced it.
                true => Err(DiskError::NotFound { path: path.clone() }),
                false => file.map_read_only(self.length as usize),
            }
        });
        let mapping = mapping.map_err(unreadable)?;
        let at = (place.directory.clone(), self.base_offset);
        let written = WrittenBytes::new(mapping, self.length, self.length, WaitPolicy::Here, at);
        Ok(match self.is_sparse {
            true => written.sparse(self.end_offset),
            false => written,
        })
    }
}

fn load_failed(error: TryLoadError) -> CompactionError {
    unreadable(DiskError::from(error))
}

fn unreadable(error: DiskError) -> CompactionError {
    match error.is_not_found() {
        true => CompactionError::Gone,
        false => CompactionError::Unreadable(error),
    }
}
