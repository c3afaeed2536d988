//! Checks a log for damage before a reader meets it, and again after a reader has verified it.
//!
//! A [`LogCheck`] walks over a range of offsets in steps of a few megabytes. Each step is a ticket for
//! another thread, with a mapping of its own. What it finds counts only if the log still has the same
//! segment afterwards.

use std::ops::Range;

use klamm_model::record_batch::BatchHeader;
use klamm_model::{Limit, Offset};

use super::read::{damage, find_hole, has_expected_epoch};
use super::{Damage, Log, LogLocation};
use crate::LeaderEpochs;
use crate::disk::{DiskError, OpenMode};
use crate::segment::residency::{TryLoadError, WaitPolicy};
use crate::segment::walk::WrittenBytes;
use crate::segment::{Hole, Segment, file_name};

/// A step ends with the first batch beyond this size.
const STEP_BYTES: Limit<u64> = Limit::new(4 << 20, 500);

/// The progress of a check.
#[derive(Debug)]
pub struct LogCheck {
    /// The offsets that are left.
    offsets: Range<Offset>,
    /// The generation of the segment that has the first of them, and its position there. Without it,
    /// the check starts at the beginning of that segment.
    resume_at: Option<ResumePoint>,
}

#[derive(Clone, Copy, Debug)]
struct ResumePoint {
    generation: u64,
    position: u64,
    offsets_sum: Option<u64>,
}

impl LogCheck {
    /// A check of these offsets. They must not be truncated meanwhile: touching the mapped end of a
    /// truncated file ends the process.
    pub fn of(offsets: Range<Offset>) -> Self {
        Self {
            offsets,
            resume_at: None,
        }
    }
}

/// One step of a check, on any thread.
#[derive(Debug)]
#[must_use = "nothing is checked until the ticket runs"]
pub struct CheckTicket {
    place: LogLocation,
    generation: u64,
    /// The offsets of the segment.
    segment: Range<Offset>,
    length: u64,
    is_sparse: bool,
    epochs: LeaderEpochs,
    log_start: Offset,
    /// Where the step begins, and the offset of the batch there.
    position: u64,
    expected: Offset,
    /// The sum of the base offsets of the segment's batches before that position; `None` after a hole.
    offsets_sum: Option<u64>,
    until: Offset,
}

/// The result of a [`CheckTicket`], to be passed to [`Log::checked`].
#[derive(Debug)]
#[must_use = "pass it to Log::checked"]
pub struct CheckDone {
    /// With the position and offset after the last intact batch.
    ticket: CheckTicket,
    size_bytes: u64,
    result: Result<Option<Hole>, DiskError>,
}

impl CheckDone {
    /// The size of the intact batches that were read.
    pub fn size_bytes(&self) -> u64 {
        self.size_bytes
    }
}

impl Log {
    /// Returns the next step of a check; `None` if the check is finished, or the log is offline.
    pub fn next_check(&self, check: &LogCheck) -> Option<CheckTicket> {
        let next = check.offsets.start.max(self.log_start);
        let until = check.offsets.end.min(self.log_end_offset());
        if next >= until || self.offline.is_some() || self.closed {
            return None;
        }
        let segment = &self.segments[self.segment_of(next)];
        let resume_at = check.resume_at.filter(|point| {
            point.generation == segment.generation() && next == check.offsets.start
        });
        Some(CheckTicket {
            place: self.place.clone(),
            generation: segment.generation(),
            segment: segment.base_offset()..segment.end_offset(),
            length: segment.length(),
            is_sparse: segment.is_sparse(),
            epochs: self.epochs.clone(),
            log_start: self.log_start,
            position: resume_at.map_or(0, |point| point.position),
            expected: resume_at.map_or(segment.base_offset(), |_| next),
            offsets_sum: resume_at.map_or(Some(0), |point| point.offsets_sum),
            until,
        })
    }

    /// Records the damage that a step has found, and advances the check. Returns `false` if the step has to be
    /// repeated: the segment has changed, or no file descriptor was left.
    #[must_use = "a step that is repeated at once may fail again at once"]
    pub fn checked(&mut self, check: &mut LogCheck, done: CheckDone) -> bool {
        let CheckDone { ticket, result, .. } = done;
        let Some(at) = self.unchanged_segment(ticket.segment.start, ticket.generation) else {
            // The ticket may have opened another file of the same name.
            check.resume_at = None;
            return false;
        };
        let mut position = ticket.position;
        let mut next = ticket.expected;
        let mut offsets_sum = ticket.offsets_sum;
        match result {
            Ok(None) => {
                if let Some(sum) = offsets_sum.filter(|_| next == ticket.segment.end) {
                    self.compare_offsets_sum(at, sum);
                }
            }
            Ok(Some(hole)) => {
                // The rest of this check cannot add up the segment, even if the hole is patched meanwhile.
                offsets_sum = None;
                position = hole.end_position;
                next = hole.next_offset;
                if self.segments[at].hole_of(hole.first_offset).is_none() {
                    self.note_hole(at, hole);
                }
            }
            Err(error) if error.is_refusal() => return false,
            Err(error) => {
                let unreadable = damage(&self.segments[at], &ticket.rest_of_segment());
                self.note_unreadable(unreadable, &error);
                next = ticket.segment.end;
            }
        }
        check.offsets.start = next;
        let generation = ticket.generation;
        check.resume_at = Some(ResumePoint {
            generation,
            position,
            offsets_sum,
        });
        true
    }

    /// Notes the whole segment as damaged if a base offset has changed, because the sum does not tell which.
    fn compare_offsets_sum(&mut self, at: usize, found: u64) {
        let segment = &self.segments[at];
        if segment
            .offsets_sum()
            .is_some_and(|written| written != found)
        {
            let whole = Damage {
                file: segment.path(),
                position: 0,
                first_offset: segment.base_offset(),
                next_offset: segment.end_offset(),
            };
            self.note_unreadable(whole, &"the offset of a batch has changed");
        }
    }

    /// The place of a segment in the list, unless it has been deleted, truncated or compacted, or is
    /// being replaced.
    pub(super) fn unchanged_segment(&self, base: Offset, generation: u64) -> Option<usize> {
        if self.offline.is_some() || self.is_being_replaced(base) {
            return None;
        }
        let at = self
            .segments
            .binary_search_by_key(&base, Segment::base_offset)
            .ok()?;
        (self.segments[at].generation() == generation).then_some(at)
    }
}

impl CheckTicket {
    /// Reads and checks batches, up to the first damage. Blocks on the disk.
    pub fn run(mut self) -> CheckDone {
        let start = self.position;
        let result = match self.open() {
            Ok(Some(written)) => self.walk(&written).map_err(DiskError::from),
            Ok(None) | Err(DiskError::NotFound { .. }) => Ok(Some(self.rest_of_segment())),
            Err(error) => Err(error),
        };
        CheckDone {
            size_bytes: self.position - start,
            ticket: self,
            result,
        }
    }

    /// Maps what the file has of the segment; `None` if it ends before this step begins.
    fn open(&self) -> Result<Option<WrittenBytes>, DiskError> {
        let directory = &self.place.directory;
        let path = directory.join(file_name(self.segment.start, "log"));
        let file = self.place.disk.open(&path, OpenMode::Existing)?;
        let length = file.length()?.min(self.length);
        if length <= self.position {
            return Ok(None);
        }
        let mapping = file.map_read_only(length as usize)?;
        let name = (directory.clone(), self.segment.start);
        let written = WrittenBytes::new(mapping, length, length, WaitPolicy::Here, name);
        Ok(Some(match self.is_sparse {
            true => written.sparse(self.segment.end),
            false => written,
        }))
    }

    fn walk(&mut self, written: &WrittenBytes) -> Result<Option<Hole>, TryLoadError> {
        let _call = self.place.calls.begin_long();
        let has_epoch =
            |header: &BatchHeader| has_expected_epoch(&self.epochs, self.log_start, header);
        let limit = self.position + STEP_BYTES.get();
        let end = self.segment.end;
        while self.expected < self.until.min(end) && self.position < limit {
            let header = written
                .header(self.position, self.expected)?
                .filter(has_epoch);
            let batch = match header {
                Some(header) => written.batch(self.position, &header)?,
                None => None,
            };
            let Some(batch) = batch else {
                return find_hole(written, self.position, self.expected..end, has_epoch).map(Some);
            };
            self.position += batch.size_bytes() as u64;
            self.expected = batch.next_offset();
            if let Some(sum) = &mut self.offsets_sum {
                *sum = sum.wrapping_add_signed(batch.base_offset().get());
            }
        }
        Ok(None)
    }

    fn rest_of_segment(&self) -> Hole {
        Hole {
            position: self.position,
            end_position: self.length,
            first_offset: self.expected,
            next_offset: self.segment.end,
        }
    }
}
