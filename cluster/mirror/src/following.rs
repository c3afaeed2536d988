//! Decides which of a source's batches continue a log.
//!
//! The end of the log is the only record of progress. Whenever the source may have been truncated, the last
//! batch is fetched again and compared, which needs neither leader epochs nor topic ids.

use std::ops::Range;

use bytes::Bytes;
use klamm_model::record_batch::{BatchError, BatchHeader, LegacyError, Marker, TimestampType};
use klamm_model::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, RecordBatch, Term, Timestamp};

/// The largest distance between two batches.
const GAP_MAX: i64 = 1 << 40;
/// The offsets of one placeholder.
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
    /// What is wrong with the next one.
    pub damage: Option<String>,
}

impl SourceBatches {
    /// Checks the batches of a response. A partial one at its end is normal.
    pub fn parse(mut bytes: Bytes) -> Self {
        let (mut found, length) = (Self::default(), bytes.len());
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
            match parsed.and_then(plausible) {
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

fn plausible(batch: RecordBatch) -> Result<RecordBatch, String> {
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
pub fn is_same_batch(one: &BatchHeader, other: &BatchHeader, is_compacted: bool) -> bool {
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
    let both = [one, other];
    let is_cleaned = one.record_count() != other.record_count()
        || both.iter().any(|one| one.delete_horizon().is_some());
    let is_stamped = both
        .iter()
        .all(|one| one.timestamp_type() == TimestampType::LogAppendTime);
    let is_sparse = i64::from(one.record_count()) <= i64::from(one.last_offset_delta());
    identity(one) == identity(other)
        && (one.checksum() == other.checksum()
            || is_compacted && (is_cleaned || is_sparse)
            || is_stamped && one.size_bytes() == other.size_bytes())
}

/// A transaction without a marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenTransaction {
    /// The id and the epoch of its producer.
    pub producer: (ProducerId, ProducerEpoch),
    /// The epoch of the coordinator that ended the producer's last transaction.
    pub coordinator_epoch: i32,
    /// Its first offset.
    pub first: Offset,
}

impl OpenTransaction {
    /// The marker that aborts it at an offset.
    pub fn abort(&self, at: Offset, now: Timestamp) -> RecordBatch {
        let marker = Marker {
            aborts: true,
            coordinator_epoch: self.coordinator_epoch,
        };
        let mut batch = marker.batch(self.producer.0, self.producer.1, now);
        batch.stamp(at, LeaderEpoch::UNKNOWN);
        batch
    }
}

/// The end of a mirror partition.
#[derive(Clone, Debug, Default)]
pub struct Tail {
    /// The offset of the next record.
    pub end: Offset,
    /// The last batch, if the source has to show it again.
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
    /// The source sends what no log contains.
    #[error("the source sends impossible data, `resume` tries again: {0}")]
    Damage(String),
}

/// What to append to a log.
#[derive(Debug, Default)]
pub struct Continuation {
    /// Batches without gaps, from the end of the log on.
    pub batches: Vec<RecordBatch>,
    /// Whether the source's log is known to begin with this one.
    pub is_confirmed: bool,
    /// The offsets that the source had deleted.
    pub skipped: u64,
    /// The transactions whose markers may have been among those.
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
        let mut next = Continuation::default();
        let mut end = self.end;
        if let Some(start) = self.source_start {
            // A log can start within a batch, whose first offset is only known once it has arrived.
            let first = fetched.first().map(|batch| batch.base_offset().min(start));
            let Some(first) = first.or((high_watermark == start.get()).then_some(start)) else {
                return Ok(next);
            };
            end = self.skip_deleted(first.max(end), now, &mut next)?;
        }
        for batch in fetched {
            let header = *batch.header();
            if let Some(last) =
                unconfirmed.take_if(|last| header.last_offset() >= last.base_offset())
            {
                let is_removed = self.is_compacted && header.base_offset() >= end;
                if !is_removed && !is_same_batch(&last, &header, self.is_compacted) {
                    return Err(StopReason::Diverged(end));
                }
            }
            if batch.next_offset() <= end {
                match next.batches.is_empty() {
                    true => continue,
                    false => return Err(StopReason::Damage(format!("offsets go back at {end}"))),
                }
            }
            let is_sparse =
                batch.base_offset() > end || header.record_count() <= header.last_offset_delta();
            if self.is_overdue && is_sparse {
                return Err(StopReason::Overdue);
            }
            match batch.base_offset() < end {
                // Klamm fills gaps with empty batches, whose bounds differ between clusters.
                true if header.record_count() == 0 => {
                    fill(end..batch.next_offset(), header.max_timestamp(), &mut next)?
                }
                true => return Err(StopReason::Diverged(end)),
                false => {
                    fill(end..batch.base_offset(), header.max_timestamp(), &mut next)?;
                    next.batches.push(batch);
                }
            }
            end = header.last_offset().plus(1);
        }
        next.is_confirmed = unconfirmed.is_none();
        Ok(next)
    }

    /// Fills the offsets up to `first`, and returns the new end.
    fn skip_deleted(
        &self,
        first: Offset,
        now: Timestamp,
        next: &mut Continuation,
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
            next.batches.push(transaction.abort(end, now));
            next.aborted.push(*transaction);
            end = end.plus(1);
        }
        fill(end..first, now, next)?;
        next.skipped = first.since(self.end).unsigned_abs();
        Ok(first)
    }
}

/// Logs have no gaps, because nothing else would reveal a damaged base offset.
fn fill(gap: Range<Offset>, time: Timestamp, next: &mut Continuation) -> Result<(), StopReason> {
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
        next.batches.push(RecordBatch::placeholder(
            offsets,
            LeaderEpoch::UNKNOWN,
            time,
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests;
