//! The files of a log, listed for a move to another log directory
//! ([`log_dir::moving`](crate::log_dir)).

use std::collections::BTreeSet;

use klamm_model::Offset;

use super::{Log, LogLocation, OfflineError};
use crate::segment::Segment;

/// The files of a log at one moment. The log can change afterwards; a later list shows how.
#[derive(Clone, Debug)]
pub struct LogFiles {
    pub(crate) place: LogLocation,
    /// In order; at least one.
    pub(crate) segments: Vec<SegmentFiles>,
    pub(crate) snapshots: BTreeSet<Offset>,
}

/// The files of one segment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SegmentFiles {
    pub(crate) base_offset: Offset,
    pub(crate) end_offset: Offset,
    /// Identifies the content. As long as it is the same, the written bytes have not changed.
    pub(crate) generation: u64,
    /// Length of the `.log` file, without allocated space that is not used yet.
    pub(crate) log_bytes: u64,
    /// Whether the segment is closed, so that no more batches are appended.
    pub(crate) is_closed: bool,
    /// Whether the index files on the disk reach the last batch, or nearly.
    pub(crate) has_indexes: bool,
}

impl Log {
    /// Lists the files.
    pub fn files(&self) -> Result<LogFiles, OfflineError> {
        self.online()?;
        let last = self.segments.len() - 1;
        let files = |(at, segment): (usize, &Segment)| SegmentFiles {
            base_offset: segment.base_offset(),
            end_offset: segment.end_offset(),
            generation: segment.generation(),
            log_bytes: segment.length(),
            is_closed: at < last,
            has_indexes: !segment.is_unsynced(),
        };
        Ok(LogFiles {
            place: self.place.clone(),
            segments: self.segments.iter().enumerate().map(files).collect(),
            snapshots: self.snapshots.clone(),
        })
    }
}

impl LogFiles {
    /// Total size of all batches.
    pub fn size_bytes(&self) -> u64 {
        self.segments.iter().map(|segment| segment.log_bytes).sum()
    }

    /// The offset after the last record.
    pub fn end_offset(&self) -> Offset {
        let last = self.segments.last().expect("a log has a segment");
        last.end_offset
    }
}
