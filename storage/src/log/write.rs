//! The writing step of an append: creates new segments' files, then writes the batches. Can run on
//! any thread.

use std::io::IoSlice;
use std::ops::Range;
use std::sync::Arc;

use klamm_model::raft::DataEntry;
use klamm_model::{Offset, Timestamp};

use super::LogLocation;
use super::plan::Run;
use crate::disk::{DiskError, DiskFile};
use crate::segment::{Segment, Spare};

/// Writes entries to the end of the log.
#[derive(Debug)]
#[must_use = "the log waits for the result"]
pub struct AppendTicket {
    pub(super) entries: Vec<DataEntry>,
    pub(super) runs: Vec<Run>,
    pub(super) active: ActiveEnd,
    /// `None` unless a run begins a new segment.
    pub(super) rolling: Option<RollState>,
}

/// The end of the active segment.
#[derive(Debug)]
pub(super) struct ActiveEnd {
    pub(super) file: Arc<dyn DiskFile>,
    pub(super) position: u64,
    /// Space that later appends will need. Allocating it now spares [`Log::reserve`](super::Log::reserve)
    /// the wait.
    pub(super) space_ahead: Option<Range<u64>>,
}

/// State for creating new segments.
#[derive(Debug)]
pub(super) struct RollState {
    pub(super) place: LogLocation,
    pub(super) spare: Option<Spare>,
    pub(super) segment_bytes: u64,
    pub(super) preallocate: bool,
    pub(super) now: Timestamp,
}

/// The result of an [`AppendTicket`], to be passed to
/// [`Log::append_done`](super::Log::append_done).
#[derive(Debug)]
#[must_use = "pass it to Log::append_done"]
pub struct AppendDone {
    pub(super) entries: Vec<DataEntry>,
    pub(super) runs: Vec<Run>,
    /// The new segments: one for each run that rolls, unless there was an error.
    pub(super) new_segments: Vec<Segment>,
    pub(super) result: Result<(), DiskError>,
    /// The end of the space that was allocated for later appends; `None` if that was not tried.
    pub(super) allocated_ahead: Option<Result<u64, DiskError>>,
}

impl AppendTicket {
    /// Whether the ticket creates files or allocates space. The file system may have to read the disk for
    /// that, while a plain append only copies into the page cache.
    pub fn changes_file_system(&self) -> bool {
        self.rolling.is_some() || self.active.space_ahead.is_some()
    }

    /// Writes the entries. Blocks on the disk.
    pub fn run(mut self) -> AppendDone {
        let mut new_segments = Vec::new();
        let result = self.write(&mut new_segments);
        let space_ahead = self.active.space_ahead.filter(|_| result.is_ok());
        let allocated_ahead = space_ahead.map(|space| {
            let file = &self.active.file;
            let allocated = file.allocate(space.start, space.end - space.start);
            allocated.map(|()| space.end)
        });
        AppendDone {
            allocated_ahead,
            entries: self.entries,
            runs: self.runs,
            new_segments,
            result,
        }
    }

    /// Creates all files before writing the first batch. A full disk is then mostly noticed before
    /// there is anything to undo.
    fn write(&mut self, new_segments: &mut Vec<Segment>) -> Result<(), DiskError> {
        if let Some(rolling) = &mut self.rolling {
            for run in self.runs.iter().filter(|run| run.rolls) {
                let base_offset = self.entries[run.entries.start].batch.base_offset();
                new_segments.push(rolling.create(base_offset, run.bytes)?);
            }
        }
        let mut fresh = new_segments.iter_mut();
        for run in &self.runs {
            let (file, position) = match (run.rolls, &self.rolling) {
                (true, Some(rolling)) => {
                    let segment = fresh.next().expect("created for this run");
                    (segment.file(&*rolling.place.disk)?, segment.length())
                }
                _ => (Arc::clone(&self.active.file), self.active.position),
            };
            write_entries(&*file, &self.entries[run.entries.clone()], position)?;
        }
        Ok(())
    }
}

fn write_entries(
    file: &dyn DiskFile,
    entries: &[DataEntry],
    position: u64,
) -> Result<(), DiskError> {
    // Most appends have one batch, which needs no allocation.
    if let [entry] = entries {
        return file.write_at(&mut entry.batch.as_slices().map(IoSlice::new), position);
    }
    let slices = entries.iter().flat_map(|entry| entry.batch.as_slices());
    let mut all = Vec::with_capacity(entries.len() * 2);
    all.extend(slices.map(IoSlice::new));
    file.write_at(&mut all, position)
}

impl RollState {
    /// Creates a segment and allocates `bytes` for it.
    pub(super) fn create(&mut self, base_offset: Offset, bytes: u64) -> Result<Segment, DiskError> {
        let spare = self.spare.take();
        let disk = &*self.place.disk;
        let directory = &self.place.directory;
        let mappings = &self.place.mappings;
        Segment::create(disk, directory, base_offset, spare, mappings, self.now)
            .and_then(|mut segment| {
                let end = segment.length() + bytes;
                segment.allocate(disk, end, self.segment_bytes, self.preallocate)?;
                Ok(segment)
            })
            .inspect_err(|_| {
                // If this fails too, an empty file is left, which the next start removes.
                let _ = Segment::remove_files(disk, directory, base_offset);
            })
    }
}
