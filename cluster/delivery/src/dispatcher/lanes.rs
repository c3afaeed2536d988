//! The unfinished records, in their lanes. A lane is ready, resting, or busy with a call.
//!
//! The ready lane with the oldest record comes first. That keeps the finished records close to the
//! committed offset, so a crash repeats few.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use klamm_model::Instant;

use super::{CallId, SourcePartition};
use crate::Progress;
use crate::pacer::Track;

/// The lanes of a partition for records with keys. Each record without one has its own.
const LANES: u32 = 4_096;

pub(super) type LaneId = (SourcePartition, u64);

pub(super) struct Lanes<T> {
    partitions: BTreeMap<SourcePartition, Partition>,
    /// None is empty, unless it is busy.
    lanes: BTreeMap<LaneId, VecDeque<QueuedRecord<T>>>,
    /// By the track and the number of their first record.
    ready: [BTreeMap<u64, LaneId>; 2],
    delayed: BTreeSet<(Instant, LaneId)>,
    records: u64,
}

struct Partition {
    progress: Progress,
    bytes: usize,
    is_stopped: bool,
}

struct QueuedRecord<T> {
    record: T,
    number: u64,
    offset: i64,
    bytes: usize,
    arrived: Instant,
    history: FailureHistory,
}

/// What the failed calls with a record say about it.
#[derive(Clone, Copy)]
pub(super) struct FailureHistory {
    /// The most records in its next call. Only records with the same limit share a call, so each
    /// rejection halves the suspects.
    pub(super) batch_max: usize,
    proof_from: Option<CallId>,
    pub(super) track: Track,
    /// The failures that count as no attempt.
    pub(super) postponements: u32,
    /// How often it was refused or left unanswered by itself, and when first.
    pub(super) own_failures: u32,
    pub(super) first_own_failure_at: Option<Instant>,
    /// The refusals that count: the first, and those while the endpoint was known to work.
    pub(super) attempts: u32,
}

/// The records for a call.
pub(super) struct Batch {
    /// Each lane, with the number of its records.
    parts: Vec<(LaneId, usize)>,
    pub(super) oldest: Instant,
    /// Whether waiting would not make it larger.
    pub(super) is_full: bool,
}

impl FailureHistory {
    const NONE: Self = Self {
        batch_max: usize::MAX,
        proof_from: None,
        track: Track::Ordinary,
        postponements: 0,
        own_failures: 0,
        first_own_failure_at: None,
        attempts: 0,
    };

    /// Notes a failure. Only the first one counts for [`is_proven`](Self::is_proven).
    pub(super) fn note(&mut self, proof_from: CallId) {
        self.proof_from.get_or_insert(proof_from);
    }

    /// Whether a call that began after the record's first failure has succeeded.
    pub(super) fn is_proven(&self, last_success: Option<CallId>) -> bool {
        self.proof_from.is_some() && last_success >= self.proof_from
    }
}

impl<T> Default for Lanes<T> {
    fn default() -> Self {
        Self {
            partitions: BTreeMap::new(),
            lanes: BTreeMap::new(),
            ready: Default::default(),
            delayed: BTreeSet::new(),
            records: 0,
        }
    }
}

impl<T: Clone> Lanes<T> {
    pub(super) fn assign(&mut self, source: SourcePartition, progress: Progress) {
        self.partitions.insert(
            source,
            Partition {
                progress,
                bytes: 0,
                is_stopped: false,
            },
        );
    }

    /// No lane of the partition becomes ready any more.
    pub(super) fn stop(&mut self, source: SourcePartition) {
        if let Some(partition) = self
            .partitions
            .get_mut(&source)
            .filter(|one| !one.is_stopped)
        {
            partition.is_stopped = true;
            for ready in &mut self.ready {
                ready.retain(|_, lane| lane.0 != source);
            }
            self.delayed.retain(|(_, lane)| lane.0 != source);
        }
    }

    pub(super) fn remove(&mut self, source: SourcePartition) {
        self.stop(source);
        if self.partitions.remove(&source).is_some() {
            self.lanes.retain(|lane, _| lane.0 != source);
        }
    }

    pub(super) fn sources(&self) -> impl Iterator<Item = (SourcePartition, &Progress, usize)> {
        self.partitions
            .iter()
            .map(|(source, one)| (*source, &one.progress, one.bytes))
    }

    pub(super) fn first_records(&self) -> impl Iterator<Item = &T> {
        self.lanes
            .values()
            .filter_map(|items| Some(&items.front()?.record))
    }

    pub(super) fn advance_to(&mut self, source: SourcePartition, position: i64) {
        if let Some(partition) = self
            .partitions
            .get_mut(&source)
            .filter(|one| !one.is_stopped)
        {
            partition.progress.advance_to(position);
        }
    }

    pub(super) fn push(
        &mut self,
        arrived: Instant,
        (source, offset): (SourcePartition, i64),
        key: Option<u32>,
        bytes: usize,
        record: T,
    ) {
        let Some(partition) = self
            .partitions
            .get_mut(&source)
            .filter(|one| !one.is_stopped)
        else {
            return;
        };
        if !partition.progress.begin(offset) {
            return;
        }
        partition.bytes += bytes;
        self.records += 1;
        let number = self.records;
        let lane = (
            source,
            key.map_or(u64::from(LANES) + number, |hash| (hash % LANES).into()),
        );
        let items = self.lanes.entry(lane).or_insert_with(|| {
            self.ready[Track::Ordinary as usize].insert(number, lane);
            VecDeque::with_capacity(1)
        });
        items.push_back(QueuedRecord {
            record,
            number,
            offset,
            bytes,
            arrived,
            history: FailureHistory::NONE,
        });
    }

    /// Makes the lanes ready whose rest is over. Returns when that of the next one is.
    pub(super) fn wake(&mut self, now: Instant) -> Option<Instant> {
        loop {
            let &(until, lane) = self.delayed.first()?;
            if now < until {
                return Some(until);
            }
            self.delayed.pop_first();
            self.release(lane, None);
        }
    }

    /// When the record arrived that has been ready longest.
    pub(super) fn oldest_arrival(&self, track: Track) -> Option<Instant> {
        let (_, lane) = self.ready[track as usize].first_key_value()?;
        Some(self.lanes[lane][0].arrived)
    }

    /// The next batch, within a number of records and of bytes. Nothing changes until it is taken.
    pub(super) fn choose(
        &self,
        track: Track,
        (records_max, bytes_max): (usize, usize),
        newest_first: bool,
    ) -> Option<Batch> {
        let mut ready = self.ready[track as usize].values();
        let mut ready = std::iter::from_fn(|| {
            if newest_first {
                ready.next_back()
            } else {
                ready.next()
            }
        })
        .peekable();
        let first = &self.lanes[ready.peek()?][0];
        let batch_max = first.history.batch_max;
        let (mut records, mut bytes) = (0, 0);
        let mut batch = Batch {
            parts: Vec::new(),
            oldest: first.arrived,
            is_full: batch_max != usize::MAX,
        };
        for lane in ready {
            let fitting = self.lanes[lane].iter().take_while(|item| {
                let has_room =
                    records < records_max.min(batch_max) && bytes + item.bytes <= bytes_max;
                let fits = records == 0 || has_room && item.history.batch_max == batch_max;
                (records, bytes) = if fits {
                    (records + 1, bytes + item.bytes)
                } else {
                    (records, bytes)
                };
                fits
            });
            let count = fitting.count();
            batch.parts.extend((count > 0).then_some((*lane, count)));
            batch.is_full |= count < self.lanes[lane].len() || records == records_max;
            if count == 0 || records == records_max {
                break;
            }
        }
        Some(batch)
    }

    /// Makes the lanes of a batch busy, and returns its records in the order in which they were read.
    pub(super) fn take(&mut self, batch: Batch) -> impl Iterator<Item = (LaneId, T)> + use<T> {
        let mut records = Vec::new();
        for (lane, count) in batch.parts {
            let items = &self.lanes[&lane];
            self.ready[items[0].history.track as usize].remove(&items[0].number);
            records.extend(
                items
                    .iter()
                    .take(count)
                    .map(|item| (item.number, lane, item.record.clone())),
            );
        }
        records.sort_unstable_by_key(|(number, ..)| *number);
        records.into_iter().map(|(_, lane, record)| (lane, record))
    }

    pub(super) fn first(&self, lane: LaneId) -> &T {
        &self.lanes[&lane][0].record
    }

    /// Those of the first `count` records of a busy lane.
    pub(super) fn histories(
        &mut self,
        lane: LaneId,
        count: usize,
    ) -> impl Iterator<Item = &mut FailureHistory> {
        let items = self.lanes.get_mut(&lane).expect("a busy lane stays");
        items.iter_mut().take(count).map(|item| &mut item.history)
    }

    pub(super) fn first_history(&mut self, lane: LaneId) -> &mut FailureHistory {
        self.histories(lane, 1)
            .next()
            .expect("the record was in a call")
    }

    /// Removes the first record of a busy lane.
    pub(super) fn finish(&mut self, lane: LaneId) -> T {
        let item = self.lanes.get_mut(&lane).and_then(VecDeque::pop_front);
        let item = item.expect("the record was in a call");
        let partition = self.partitions.get_mut(&lane.0).expect("it has lanes");
        partition.progress.finish(item.offset);
        partition.bytes -= item.bytes;
        item.record
    }

    /// Makes a busy lane ready, at once or at `until`.
    pub(super) fn release(&mut self, lane: LaneId, until: Option<Instant>) {
        match (self.lanes[&lane].front(), until) {
            (None, _) => drop(self.lanes.remove(&lane)),
            _ if self.partitions[&lane.0].is_stopped => {}
            (Some(_), Some(until)) => drop(self.delayed.insert((until, lane))),
            (Some(first), None) => {
                self.ready[first.history.track as usize].insert(first.number, lane);
            }
        }
    }
}
