//! Finds the offsets that a search has to read, and what reading them costs.

use std::collections::BTreeMap;

use klamm_client::{Bounds, Isolation, Partition, PartitionId, Topic, UserClient};
use klamm_model::SeekPosition;
use klamm_model::record_batch::BatchHeader;
use klamm_protocol::OffsetSpec;
use klamm_view::partitioner;
use klamm_view::search::{Estimate, Event};
use klamm_view::time::Window;

use super::cursor::{Cursor, Span};
use super::slice::Slice;
use crate::caller::Caller;
use crate::error::ApiError;
use crate::selection::check_not_a_timestamp;
use crate::transactions::UnstableOffsets;

/// The archive is read in pieces of this size, with one request each.
const ARCHIVE_CHUNK_BYTES: u64 = 8 << 20;
/// The requests for a partition's manifest and for an object's index.
const ARCHIVE_LOOKUPS: u64 = 2;

/// The offsets that a search still has to read, and those that it cannot.
pub(super) struct Plan {
    pub(super) topic: Topic,
    pub(super) isolation: Isolation,
    pub(super) window: Window,
    /// The remaining range of each partition.
    pub(super) ranges: BTreeMap<i32, Range>,
    /// The slice of each range that is being read; empty unless the newest records come first.
    pub(super) slices: BTreeMap<i32, Slice>,
    /// The partitions that could not be read, with their unread spans.
    pub(super) skipped: BTreeMap<i32, Span>,
    /// The offsets that were asked for, but are not in the ranges because of open transactions.
    pub(super) held: UnstableOffsets,
    /// The number of offsets that were asked for, but had been deleted before they could be read.
    pub(super) deleted: u64,
    /// The reasons for skipped partitions that have not been reported yet.
    pub(super) problems: Vec<PartitionProblem>,
}

pub(super) struct PartitionProblem {
    pub(super) partition: i32,
    pub(super) error: ApiError,
}

/// The remaining offsets of one partition.
#[derive(Clone, Copy, Debug)]
pub(super) struct Range {
    /// The first offset that is left.
    pub(super) begin: i64,
    /// The offset to fetch next. Equals `begin`, except in a newest-first search, where it is in the current slice.
    pub(super) next: i64,
    /// `None` to continue with new records.
    pub(super) until: Option<i64>,
    /// The end of the partition when the search began, or `until`.
    pub(super) planned_end: i64,
    /// Earlier records are only in the archive.
    pub(super) local_begin: i64,
    /// Whether the usual partitioners choose this partition for the searched key. Other partitions are searched
    /// too, but later: a producer may choose any partition, and the number of partitions may have grown.
    pub(super) is_likely_for_key: bool,
}

impl Plan {
    pub(super) async fn make(
        caller: &Caller,
        topic: Topic,
        cursor: Cursor,
        isolation: Isolation,
        key: Option<&[u8]>,
    ) -> Result<Self, ApiError> {
        let kafka = &caller.kafka;
        let spans = cursor.spans.into_iter();
        let spans = spans.map(|(number, span)| Ok((topic.partition(number)?, span)));
        let spans = spans.collect::<Result<Vec<(&Partition, Span)>, ApiError>>()?;
        let partitions: Vec<_> = spans.iter().map(|(partition, _)| *partition).collect();
        // Read the high watermarks before the bounds. Otherwise records that arrive between the two requests would
        // look like an open transaction.
        let high_watermarks = kafka
            .look_up_offsets(&partitions, OffsetSpec::HighWatermark)
            .await;
        let bounds = kafka.bounds(&partitions, isolation).await;
        let held = held_offsets(kafka, &spans, &bounds, &high_watermarks).await;
        let local_begins = kafka
            .look_up_offsets(&partitions, OffsetSpec::LocalLogStart)
            .await;
        let resolve = async |position: fn(&Span) -> SeekPosition| {
            let positions: Vec<_> = spans
                .iter()
                .map(|(partition, span)| (*partition, position(span)))
                .collect();
            // Users name one position for all partitions.
            if let Some((_, first)) = positions.first() {
                check_not_a_timestamp(*first, &partitions, &bounds)?;
            }
            Ok::<_, ApiError>(kafka.resolve(&positions, &bounds).await)
        };
        let starts = resolve(|span| span.from).await?;
        let ends = resolve(|span| span.until.unwrap_or(SeekPosition::End)).await?;
        let likely = key.map(|key| likely_partitions(key, &topic));
        let mut ranges = BTreeMap::new();
        let mut skipped = BTreeMap::new();
        let mut problems = Vec::new();
        let mut deleted = 0;
        for (partition, span) in spans {
            let id = &partition.id;
            let number = partition.number();
            let found = (starts.get(id), ends.get(id), local_begins.get(id));
            let (Some(&next), Some(&end), Some(&local_begin)) = found else {
                skipped.insert(number, span);
                problems.push(PartitionProblem {
                    partition: number,
                    error: kafka.missing_offset_error(partition).into(),
                });
                continue;
            };
            deleted += deleted_offsets(span, next);
            let range = Range {
                begin: next,
                next,
                until: span.until.map(|_| end),
                planned_end: end,
                local_begin,
                is_likely_for_key: likely.is_some_and(|likely| likely.contains(&number)),
            };
            if !range.is_done() {
                ranges.insert(number, range);
            }
        }
        Ok(Self {
            topic,
            isolation,
            window: cursor.window,
            ranges,
            slices: BTreeMap::new(),
            skipped,
            held,
            deleted,
            problems,
        })
    }

    /// Switches to newest-first order.
    pub(super) fn reverse(&mut self) {
        for (number, range) in &mut self.ranges {
            let slice = Slice::first(range.begin, range.planned_end);
            range.next = slice.start();
            self.slices.insert(*number, slice);
        }
    }

    /// The number of offsets that are left, without those of records that were written later.
    pub(super) fn offsets_left(&self) -> u64 {
        let ranges = self.ranges.values();
        ranges
            .map(|range| range.offsets_before(range.planned_end))
            .sum()
    }

    /// The cursor for the remaining ranges; `None` if there are none.
    pub(super) fn cursor(&self) -> Option<String> {
        let mut spans = self.skipped.clone();
        let window = self.window;
        let ranges = self.ranges.iter();
        spans.extend(ranges.map(|(number, range)| (*number, range.span())));
        (!spans.is_empty()).then(|| Cursor { spans, window }.to_string())
    }

    /// Whether the search continues with new records.
    pub(super) fn follows(&self) -> bool {
        self.ranges.values().any(|range| range.until.is_none())
    }

    /// The partitions with these numbers.
    pub(super) fn partitions(&self, numbers: impl Iterator<Item = i32>) -> Vec<&Partition> {
        numbers
            .flat_map(|number| self.topic.partition(number))
            .collect()
    }

    /// Stops reading a partition. Its unread offsets stay in the cursor.
    pub(super) fn skip(&mut self, partition: i32, reason: ApiError) {
        if let Some(range) = self.ranges.remove(&partition) {
            self.skipped.insert(partition, range.span());
            self.problems.push(PartitionProblem {
                partition,
                error: reason,
            });
        }
    }

    /// The first event of a search, with an estimate of its cost.
    pub(super) async fn plan_event(&self, caller: &Caller) -> Event {
        let archived = self.ranges.values().map(Range::archived);
        let archived: Vec<_> = archived.filter(|count| *count > 0).collect();
        let record_bytes = self.sample_record_bytes(caller).await.unwrap_or(0);
        let chunks = |count: &u64| count.saturating_mul(record_bytes) / ARCHIVE_CHUNK_BYTES + 1;
        let requests = archived.iter().map(|count| chunks(count) + ARCHIVE_LOOKUPS);
        Event::Plan(Estimate {
            total: self.offsets_left(),
            partitions: self.ranges.len() + self.skipped.len(),
            archived: archived.iter().sum(),
            archive_requests: requests.sum(),
            cursor: self.cursor(),
        })
    }

    /// The stored size of an average record, from the first batch on a disk, or else from the first
    /// batch that the search needs anyway. `None` if the search needs nothing from the archive.
    async fn sample_record_bytes(&self, caller: &Caller) -> Option<u64> {
        let (number, range) = self.ranges.iter().find(|(_, range)| range.archived() > 0)?;
        let leader = self.topic.partition(*number).ok()?.leader?;
        for offset in [range.local_begin, range.begin] {
            let wanted = [(*number, offset)];
            let fetching = caller
                .kafka
                .fetch(leader, &self.topic.name, &wanted, self.isolation);
            if let Ok(header) = BatchHeader::peek(&fetching.await.ok()?.pop()?.batches) {
                let records = u64::try_from(header.record_count()).ok()?;
                return (header.size_bytes() as u64).checked_div(records);
            }
        }
        None
    }
}

/// How many of the offsets that `span` names are deleted, given the first offset that can be read.
fn deleted_offsets(span: Span, first_readable: i64) -> u64 {
    let SeekPosition::Offset(from) = span.from else {
        return 0;
    };
    let until = match span.until {
        Some(SeekPosition::Offset(until)) => until.min(first_readable),
        _ => first_readable,
    };
    u64::try_from(until - from).unwrap_or(0)
}

/// The parts of the spans that lie between the end of `bounds` and the high watermark.
async fn held_offsets(
    kafka: &UserClient,
    spans: &[(&Partition, Span)],
    bounds: &BTreeMap<PartitionId, Bounds>,
    high_watermarks: &BTreeMap<PartitionId, i64>,
) -> UnstableOffsets {
    let unstable = bounds.iter().filter_map(|(id, stable)| {
        let begin = stable.end;
        let end = *high_watermarks.get(id)?;
        (begin < end).then(|| (id.clone(), Bounds { begin, end }))
    });
    let unstable: BTreeMap<_, _> = unstable.collect();
    let spans = spans
        .iter()
        .filter(|(partition, _)| unstable.contains_key(&partition.id));
    let (froms, untils): (Vec<_>, Vec<_>) = spans
        .map(|(partition, span)| {
            (
                (*partition, span.from),
                (*partition, span.until.unwrap_or(SeekPosition::End)),
            )
        })
        .unzip();
    let starts = kafka.resolve(&froms, &unstable).await;
    let ends = kafka.resolve(&untils, &unstable).await;
    let ranges = unstable.into_iter().map(|(id, bounds)| {
        let start = starts.get(&id).copied().unwrap_or(bounds.begin);
        let end = ends.get(&id).copied().unwrap_or(bounds.end);
        (id, start..end)
    });
    ranges.filter(|(_, range)| !range.is_empty()).collect()
}

/// The partitions that Java's client and librdkafka choose for a key.
fn likely_partitions(key: &[u8], topic: &Topic) -> [i32; 2] {
    let count = topic.partition_count();
    [
        partitioner::murmur2(key, count),
        partitioner::crc32(key, count),
    ]
}

impl Range {
    pub(super) fn is_done(&self) -> bool {
        self.until.is_some_and(|until| self.begin >= until)
    }

    /// The number of offsets that are left before this one.
    pub(super) fn offsets_before(&self, offset: i64) -> u64 {
        u64::try_from(offset - self.begin).unwrap_or(0)
    }

    fn archived(&self) -> u64 {
        self.offsets_before(self.local_begin.min(self.planned_end))
    }

    fn span(&self) -> Span {
        Span {
            from: SeekPosition::Offset(self.begin),
            until: self.until.map(SeekPosition::Offset),
        }
    }
}
