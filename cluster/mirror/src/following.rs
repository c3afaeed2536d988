//! Decides which of a source's batches continue a log.
//!
//! The end of the log is the only record of progress. Whenever the source may have been truncated, the last
//! batch is fetched again and compared, which needs neither leader epochs nor topic ids.

use std::ops::Range;

use bytes::Bytes;
use klamm_model::record_batch::{BatchError, BatchHeader, LegacyError, Marker, TimestampType};
use klamm_model::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, RecordBatch, Term, Timestamp};

/// The largest gap between two batches, in offsets. A larger one counts as damage.
const GAP_MAX: i64 = 1 << 40;
/// The most offsets that one empty placeholder batch covers.
const PLACEHOLDER_OFFSETS: i64 = 1 << 30;
/// The largest offset. Sums of offsets cannot overflow below it.
pub const OFFSET_MAX: i64 = 1 << 61;
/// The largest decompressed size of a batch whose records are read.
pub const INFLATED_BYTES_MAX: usize = 64 << 20;
/// The bytes of old formats that are converted at once.
const LEGACY_BYTES_MAX: usize = 1 << 20;
/// The distance between the source's leader epoch and the first term here.
const EPOCHS_SKIPPED: i32 = 1 << 20;

/// The term with which a mirror partition begins. Clients ignore leaders with lower epochs than they have
/// seen, so it is far above the source's. `None` if too few epochs would be left.
pub fn first_term(source: LeaderEpoch) -> Option<Term> {
    let epoch = source.0.max(0).checked_add(EPOCHS_SKIPPED)?;
    LeaderEpoch(epoch)
        .term()
        .filter(|_| epoch <= i32::MAX - (1 << 24))
}

/// The batches of one partition in a response.
#[derive(Debug, Default)]
pub struct SourceBatches {
    /// The batches before any damage. Their checksums are right.
    pub batches: Vec<RecordBatch>,
    /// How many of them had format 0 or 1.
    pub converted: u64,
    /// The defect of the first batch that could not be parsed, if any.
    pub damage: Option<String>,
}

impl SourceBatches {
    /// Checks the batches of a response. A partial one at its end is normal.
    pub fn parse(mut bytes: Bytes) -> Self {
        let mut found = Self::default();
        let length = bytes.len();
        while !bytes.is_empty() && (found.converted == 0 || length - bytes.len() < LEGACY_BYTES_MAX)
        {
            let is_legacy = RecordBatch::is_legacy(&bytes);
            let parsed = match is_legacy {
                true => match RecordBatch::parse_legacy(&mut bytes, INFLATED_BYTES_MAX) {
                    Err(LegacyError::Truncated) => break,
                    parsed => parsed.map_err(|error| error.to_string()),
                },
                false => match RecordBatch::parse(&mut bytes) {
                    Err(BatchError::Truncated { .. }) => break,
                    parsed => parsed.map_err(|error| error.to_string()),
                },
            };
            match parsed.and_then(check_header) {
                Ok(batch) => found.batches.push(batch),
                Err(damage) => {
                    return Self {
                        damage: Some(damage),
                        ..found
                    };
                }
            }
            found.converted += u64::from(is_legacy);
        }
        found
    }
}

fn check_header(batch: RecordBatch) -> Result<RecordBatch, String> {
    let header = batch.header();
    let counts = 0..=i64::from(header.last_offset_delta()) + 1;
    let is_plausible = counts.contains(&header.record_count().into())
        && header.compression().is_some()
        && header.last_offset_delta() < i32::MAX
        && header.last_offset().get() < OFFSET_MAX;
    match is_plausible {
        true => Ok(batch),
        false => Err(format!(
            "a batch has an impossible header offset={}",
            header.base_offset()
        )),
    }
}

/// Whether two batches are the same one. Compaction may have removed records from either, and a broker may
/// have stamped its own time.
pub fn is_same_batch(ours: &BatchHeader, theirs: &BatchHeader, is_compacted: bool) -> bool {
    let identity = |header: &BatchHeader| {
        let producer = (
            header.producer_id(),
            header.producer_epoch(),
            header.base_sequence(),
        );
        (
            header.base_offset(),
            header.last_offset(),
            producer,
            header.is_control(),
        )
    };
    let both = [ours, theirs];
    let was_cleaned = ours.record_count() != theirs.record_count()
        || both.iter().any(|header| header.delete_horizon().is_some());
    let have_broker_times = both
        .iter()
        .all(|header| header.timestamp_type() == TimestampType::LogAppendTime);
    let is_sparse = i64::from(ours.record_count()) <= i64::from(ours.last_offset_delta());
    identity(ours) == identity(theirs)
        && (ours.checksum() == theirs.checksum()
            || is_compacted && (was_cleaned || is_sparse)
            || have_broker_times && ours.size_bytes() == theirs.size_bytes())
}

/// A transaction without a marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenTransaction {
    /// The id of its producer.
    pub producer_id: ProducerId,
    /// The epoch of its producer.
    pub producer_epoch: ProducerEpoch,
    /// The epoch of the coordinator that ended the producer's last transaction.
    pub coordinator_epoch: i32,
    /// Its first offset.
    pub first: Offset,
}

impl OpenTransaction {
    /// The marker that aborts it at an offset.
    pub fn abort_marker(&self, offset: Offset, now: Timestamp) -> RecordBatch {
        let marker = Marker {
            aborts: true,
            coordinator_epoch: self.coordinator_epoch,
        };
        let mut batch = marker.batch(self.producer_id, self.producer_epoch, now);
        batch.stamp(offset, LeaderEpoch::UNKNOWN);
        batch
    }
}

/// The state of a mirror partition's log when a fetch is sent.
#[derive(Clone, Debug, Default)]
pub struct Tail {
    /// The offset of the next record.
    pub end: Offset,
    /// The log's last batch, if it has to be fetched again to confirm that the source has not diverged.
    pub unconfirmed: Option<BatchHeader>,
    /// The source's log start, if that is beyond `end`.
    pub source_start: Option<Offset>,
    /// The open transactions. Needed only with `source_start`.
    pub open: Vec<OpenTransaction>,
    /// Whether the topic is compacted.
    pub is_compacted: bool,
    /// Whether records that the source has deleted before they were copied stop the partition.
    pub needs_all_records: bool,
    /// Whether the source may have removed tombstones and markers that were not copied.
    pub is_overdue: bool,
}

/// Why a partition is not copied any further.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StopReason {
    /// The source was truncated, or its topic was created again.
    #[error(
        "diverged: the source no longer has the records before offset {0} that were \
            copied; keep them with `promote --force --fence none`, or copy the topic again with `resync`"
    )]
    Diverged(Offset),
    /// Records were deleted before they were copied.
    #[error("the source has deleted the offsets {} to {} before they were copied; continue \
        without them with `resume --accept-gap`", .0.start, .0.end.get() - 1)]
    Gap(Range<Offset>),
    /// Compaction has overtaken the copy.
    #[error(
        "the copy is older than delete.retention.ms, so deleted keys and aborted records could survive here; \
            copy the topic again with `resync`, or continue with `resume --accept-gap`"
    )]
    Overdue,
    /// The source sends batches that no valid log can contain.
    #[error("the source sends impossible data, `resume` tries again: {0}")]
    Damage(String),
}

/// The batches to append to a log, and the facts that were learned from the response.
#[derive(Debug, Default)]
pub struct Continuation {
    /// Batches without gaps, from the end of the log on.
    pub batches: Vec<RecordBatch>,
    /// Whether this log is known to be a prefix of the source's.
    pub is_confirmed: bool,
    /// The number of offsets that the source had deleted before they were copied.
    pub skipped: u64,
    /// The transactions that are aborted here, because their markers may have been among the deleted offsets.
    pub aborted: Vec<OpenTransaction>,
}

impl Tail {
    /// The offset to fetch.
    pub fn fetch_offset(&self) -> Offset {
        self.source_start
            .or(self.unconfirmed.map(|last| last.base_offset()))
            .unwrap_or(self.end)
    }

    /// Continues the log with the batches that the source has sent for [`fetch_offset`](Self::fetch_offset).
    pub fn continuation(
        &self,
        fetched: Vec<RecordBatch>,
        high_watermark: i64,
        now: Timestamp,
    ) -> Result<Continuation, StopReason> {
        let mut unconfirmed = self.unconfirmed.filter(|_| self.source_start.is_none());
        let mut continuation = Continuation::default();
        let mut end = self.end;

        // 1. Skip the offsets that the source has deleted before they were copied.
        if let Some(start) = self.source_start {
            // A log can start within a batch, whose first offset is only known once it has arrived.
            let first = fetched.first().map(|batch| batch.base_offset().min(start));
            let Some(first) = first.or((high_watermark == start.get()).then_some(start)) else {
                return Ok(continuation);
            };
            end = self.skip_deleted(first.max(end), now, &mut continuation)?;
        }
        for batch in fetched {
            let header = *batch.header();

            // 2. The source must still have the last copied batch, unless compaction has removed it. Otherwise the
            //    following batches would continue a different log.
            if let Some(last) =
                unconfirmed.take_if(|last| header.last_offset() >= last.base_offset())
            {
                let is_removed = self.is_compacted && header.base_offset() >= end;
                if !is_removed && !is_same_batch(&last, &header, self.is_compacted) {
                    return Err(StopReason::Diverged(end));
                }
            }

            // 3. Skip batches that are copied already. They can only be at the start of a response.
            if batch.next_offset() <= end {
                match continuation.batches.is_empty() {
                    true => continue,
                    false => return Err(StopReason::Damage(format!("offsets go back at {end}"))),
                }
            }

            // 4. Append the batch.
            self.push_batch(batch, end, &mut continuation)?;
            end = header.last_offset().plus(1);
        }
        continuation.is_confirmed = unconfirmed.is_none();
        Ok(continuation)
    }

    /// Adds a batch that reaches beyond `end`, after placeholders for any gap before it.
    fn push_batch(
        &self,
        batch: RecordBatch,
        end: Offset,
        continuation: &mut Continuation,
    ) -> Result<(), StopReason> {
        assert!(batch.next_offset() > end, "copied batches are skipped");
        let header = *batch.header();
        // Only where records are missing can compaction have removed a tombstone or a marker.
        let is_sparse =
            batch.base_offset() > end || header.record_count() <= header.last_offset_delta();
        if self.is_overdue && is_sparse {
            return Err(StopReason::Overdue);
        }
        if batch.base_offset() >= end {
            fill_gap(
                end..batch.base_offset(),
                header.max_timestamp(),
                continuation,
            )?;
            continuation.batches.push(batch);
            Ok(())
        } else if header.record_count() == 0 {
            // A Klamm source fills gaps with empty batches, too, and their bounds may differ from those here.
            fill_gap(
                end..batch.next_offset(),
                header.max_timestamp(),
                continuation,
            )
        } else {
            Err(StopReason::Diverged(end))
        }
    }

    /// Fills the deleted offsets before `first`, and returns the new end. The first of them get abort markers for
    /// the open transactions, whose real markers may be deleted, too.
    fn skip_deleted(
        &self,
        first: Offset,
        now: Timestamp,
        continuation: &mut Continuation,
    ) -> Result<Offset, StopReason> {
        if first > self.end && self.needs_all_records {
            return Err(StopReason::Gap(self.end..first));
        }
        let mut end = self.end;
        for transaction in self
            .open
            .iter()
            .take(usize::try_from(first.since(end)).unwrap_or(0))
        {
            continuation
                .batches
                .push(transaction.abort_marker(end, now));
            continuation.aborted.push(*transaction);
            end = end.plus(1);
        }
        fill_gap(end..first, now, continuation)?;
        continuation.skipped = first.since(self.end).unsigned_abs();
        Ok(first)
    }
}

/// Fills a gap with empty batches. A log must have contiguous offsets, because nothing else would reveal a damaged
/// base offset.
fn fill_gap(
    gap: Range<Offset>,
    time: Timestamp,
    continuation: &mut Continuation,
) -> Result<(), StopReason> {
    if gap.end.since(gap.start) > GAP_MAX {
        return Err(StopReason::Damage(format!(
            "offsets jump from {} to {}",
            gap.start, gap.end
        )));
    }
    for start in (gap.start.get()..gap.end.get())
        .step_by(PLACEHOLDER_OFFSETS as usize)
        .map(Offset::new)
    {
        let offsets = start..start.plus(PLACEHOLDER_OFFSETS).min(gap.end);
        continuation.batches.push(RecordBatch::placeholder(
            offsets,
            LeaderEpoch::UNKNOWN,
            time,
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests;
