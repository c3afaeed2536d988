//! Finding records by timestamp, and the transactions that were aborted among them.

use std::ops::Range;

use klamm_model::{Offset, Timestamp};

use super::populate::TryReadError;
use super::read::{Content, LocatedBatch};
use super::{Attempt, Log, ReadError, TimestampOffset};
use crate::producer_state::AbortedTransaction;
use crate::segment::TimeMark;
use crate::segment::residency::{TryLoadError, WaitPolicy};
use crate::segment::walk::WrittenBytes;

/// Largest batch that is decompressed to read the timestamps of its records.
const INFLATED_BYTES_MAX: usize = 256 << 20;

impl Log {
    /// The first record before `upper` whose timestamp is at least `timestamp` (ListOffsets).
    /// Blocks on the disk if records are not in memory.
    pub fn offset_for_timestamp(
        &mut self,
        timestamp: Timestamp,
        upper: Offset,
    ) -> Result<Option<TimestampOffset>, ReadError> {
        Ok(self.search_time(timestamp, upper, WaitPolicy::Here)?)
    }

    /// Like [`offset_for_timestamp`](Self::offset_for_timestamp), but does not block on the disk.
    pub fn try_offset_for_timestamp(
        &mut self,
        timestamp: Timestamp,
        upper: Offset,
    ) -> Result<Attempt<Option<TimestampOffset>>, ReadError> {
        let result = self.search_time(timestamp, upper, WaitPolicy::Elsewhere);
        self.attempt(result)
    }

    fn search_time(
        &mut self,
        timestamp: Timestamp,
        upper: Offset,
        waiting: WaitPolicy,
    ) -> Result<Option<TimestampOffset>, TryReadError> {
        self.check_readable(self.log_start)?;
        for at in 0..self.segments.len() {
            if self.segments[at].base_offset() >= upper {
                break;
            }
            if self.segments[at].max_time().timestamp < timestamp {
                continue;
            }
            let disk = self.disk();
            let segment = self.indexed(at);
            let start = segment.offset_before_timestamp(&*disk, timestamp, waiting);
            let start = start.map_err(|error| self.index_error(error))?;
            let start = start.max(self.log_start);
            let written = self.written(at, waiting)?;
            if let Some(found) = self.search_segment(at, &written, timestamp, start..upper)? {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    fn search_segment(
        &mut self,
        at: usize,
        written: &WrittenBytes,
        timestamp: Timestamp,
        offsets: Range<Offset>,
    ) -> Result<Option<TimestampOffset>, TryReadError> {
        let mut next = self.first_from(at, written, offsets.start)?;
        while let Some(found) = next {
            if found.header.base_offset() >= offsets.end {
                break;
            }
            if found.header.max_timestamp() >= timestamp {
                let wanted = |time: Timestamp, offset: Offset| {
                    time >= timestamp && offsets.contains(&offset)
                };
                if let Some(record) = first_record(written, &found, wanted)? {
                    return Ok(Some(record));
                }
            }
            next = self.next_batch(at, written, found)?;
        }
        Ok(None)
    }

    /// The first record with the largest timestamp before `upper` (ListOffsets -3). Blocks on the
    /// disk if records are not in memory.
    pub fn max_timestamp(&mut self, upper: Offset) -> Result<Option<TimestampOffset>, ReadError> {
        Ok(self.search_max_time(upper, WaitPolicy::Here)?)
    }

    /// Like [`max_timestamp`](Self::max_timestamp), but does not block on the disk.
    pub fn try_max_timestamp(
        &mut self,
        upper: Offset,
    ) -> Result<Attempt<Option<TimestampOffset>>, ReadError> {
        let result = self.search_max_time(upper, WaitPolicy::Elsewhere);
        self.attempt(result)
    }

    fn search_max_time(
        &mut self,
        upper: Offset,
        waiting: WaitPolicy,
    ) -> Result<Option<TimestampOffset>, TryReadError> {
        self.check_readable(self.log_start)?;
        let mut newest: Option<(usize, TimeMark)> = None;
        for at in 0..self.segments.len() {
            if self.segments[at].base_offset() >= upper {
                break;
            }
            let mark = self.max_time_within(at, self.log_start..upper, waiting)?;
            let later = newest.is_none_or(|(_, best)| mark.timestamp > best.timestamp);
            if mark.timestamp.millis() >= 0 && later {
                newest = Some((at, mark));
            }
        }
        let Some((at, mark)) = newest else {
            return Ok(None);
        };
        let written = self.written(at, waiting)?;
        let Some(found) = self.first_from(at, &written, mark.offset.max(self.log_start))? else {
            return Ok(None);
        };
        Ok(first_record(&written, &found, |time, _| {
            time >= mark.timestamp
        })?)
    }

    /// The largest timestamp of those batches of a segment that end within a range of offsets.
    fn max_time_within(
        &mut self,
        at: usize,
        offsets: Range<Offset>,
        waiting: WaitPolicy,
    ) -> Result<TimeMark, TryReadError> {
        let mark = self.segments[at].max_time();
        if mark.timestamp == Timestamp::NONE || offsets.contains(&mark.offset) {
            return Ok(mark);
        }
        // The segment's newest record is not visible yet, or deleted. The index leads close to the
        // newest of the other records.
        let disk = self.disk();
        let mark = self
            .indexed(at)
            .max_time_before(&*disk, offsets.end, waiting);
        let mark = mark.map_err(|error| self.index_error(error))?;
        let mut newest = match offsets.contains(&mark.offset) {
            true => mark,
            false => TimeMark {
                timestamp: Timestamp::NONE,
                offset: offsets.start,
            },
        };
        let written = self.written(at, waiting)?;
        let mut next = self.first_from(at, &written, newest.offset)?;
        while let Some(found) = next {
            let header = &found.header;
            if header.last_offset() >= offsets.end {
                break;
            }
            if header.max_timestamp() > newest.timestamp && header.record_count() > 0 {
                newest = TimeMark {
                    timestamp: header.max_timestamp(),
                    offset: header.last_offset(),
                };
            }
            next = self.next_batch(at, &written, found)?;
        }
        Ok(newest)
    }

    /// The batch that contains `start`, or the first readable batch after it in the segment.
    fn first_from(
        &mut self,
        at: usize,
        written: &WrittenBytes,
        start: Offset,
    ) -> Result<Option<LocatedBatch>, TryReadError> {
        let mut start = start.max(self.segments[at].base_offset());
        loop {
            match self.seek(at, written, start) {
                Err(TryReadError::Failed(ReadError::Corrupt(damage))) => start = damage.next_offset,
                other => return other,
            }
        }
    }

    /// The next readable batch of the segment.
    pub(super) fn next_batch(
        &mut self,
        at: usize,
        written: &WrittenBytes,
        found: LocatedBatch,
    ) -> Result<Option<LocatedBatch>, TryLoadError> {
        let mut position = found.end_position();
        let mut expected = found.next_offset();
        loop {
            match self.content_at(at, written, position, expected)? {
                Content::Batch(found) => return Ok(Some(found)),
                Content::Hole(hole) => (position, expected) = (hole.end_position, hole.next_offset),
                Content::End => return Ok(None),
            }
        }
    }

    /// The aborted transactions that a reader of committed records needs for `from..upper`, by
    /// first offset (Kafka's `collectAbortedTxns`).
    pub fn aborted_transactions(
        &mut self,
        from: Offset,
        upper: Offset,
    ) -> Result<Vec<AbortedTransaction>, ReadError> {
        let disk = self.disk();
        let mut aborted = Vec::new();
        'segments: for at in self.segment_of(from)..self.segments.len() {
            let entries = match self.segments[at].transactions().entries(&*disk) {
                Ok(entries) => entries,
                Err(error) => return Err(self.unreadable(error).into()),
            };
            for entry in entries {
                if entry.last_offset >= from && entry.first_offset < upper {
                    aborted.push(*entry);
                }
                if entry.last_stable_offset >= upper {
                    break 'segments;
                }
            }
        }
        aborted.sort_by_key(|entry| entry.first_offset);
        Ok(aborted)
    }
}

/// The first record of a batch that `wanted` selects by timestamp and offset. A batch that cannot
/// be decompressed counts as a single record.
fn first_record(
    written: &WrittenBytes,
    found: &LocatedBatch,
    wanted: impl Fn(Timestamp, Offset) -> bool,
) -> Result<Option<TimestampOffset>, TryLoadError> {
    let leader_epoch = found.header.leader_epoch();
    let whole = TimestampOffset {
        timestamp: found.header.max_timestamp(),
        offset: found.header.base_offset(),
        leader_epoch,
    };
    let Some(batch) = written.batch(found.position, &found.header)? else {
        return Ok(None);
    };
    let Ok(records) = batch.records(INFLATED_BYTES_MAX) else {
        return Ok(Some(whole));
    };
    for record in records {
        let Ok(record) = record else {
            return Ok(Some(whole));
        };
        if wanted(record.timestamp, record.offset) {
            return Ok(Some(TimestampOffset {
                timestamp: record.timestamp,
                offset: record.offset,
                leader_epoch,
            }));
        }
    }
    Ok(None)
}
