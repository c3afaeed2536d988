//! The unfinished records, in their lanes. A lane is in one of three states:
//!
//! - *Ready* for a call, and listed in `ready`.
//! - *Delayed* until its next retry, and listed in `delayed`.
//! - *Busy* with a call or a dead letter. It is in neither list, so no second call can take its records.
//!
//! The ready lane with the oldest record comes first. That keeps the finished records close to the
//! committed offset, so a crash repeats few.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use klamm_model::Instant;

use super::{AssignedPartition, CALL_BYTES_MAX, CallId, IncomingRecord, SourcePartition};
use crate::Progress;
use crate::pacer::Track;

/// The number of lanes for a partition's keys. A record without a key needs no order, and gets a lane of its own.
const LANES: u32 = 4_096;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LaneId {
    pub(super) source: SourcePartition,
    number: u64,
}

/// The order in which ready lanes fill a batch, by the age of their first records.
#[derive(Clone, Copy)]
pub(super) enum LaneOrder {
    OldestFirst,
    NewestFirst,
}

pub(super) struct Lanes<T> {
    partitions: BTreeMap<SourcePartition, Partition>,
    /// Only a busy lane can be empty.
    lanes: BTreeMap<LaneId, VecDeque<QueuedRecord<T>>>,
    /// For each [`Track`]: the ready lanes, by the sequence of their first record.
    ready: [BTreeMap<u64, LaneId>; 2],
    delayed: BTreeSet<(Instant, LaneId)>,
    last_sequence: u64,
}

struct Partition {
    progress: Progress,
    bytes: usize,
    is_stopped: bool,
}

struct QueuedRecord<T> {
    record: T,
    /// Numbers the records of all partitions in the order in which they were read.
    sequence: u64,
    offset: i64,
    bytes: usize,
    arrived: Instant,
    history: FailureHistory,
}

/// The failed calls of one record. The history is not committed, so it starts again after a handover.
#[derive(Clone, Copy)]
pub(super) struct FailureHistory {
    /// The limit for the number of records in the next call with this record. Only records with the same limit
    /// share a call, so new records do not get mixed into a batch that is being halved.
    pub(super) batch_max: usize,
    /// The first call whose success proves that the endpoint has worked since the record's first failure.
    proof_from: Option<CallId>,
    pub(super) track: Track,
    /// The failures that are no attempts: the endpoint was unavailable, or a whole batch has failed.
    pub(super) postponements: u32,
    /// How often the record was rejected or unanswered in a call of its own, or was named in a partial failure.
    pub(super) own_failures: u32,
    pub(super) first_own_failure_at: Option<Instant>,
    /// The own failures that count: the first, and those while the endpoint was known to work.
    pub(super) attempts: u32,
}

/// The records for a call.
pub(super) struct Batch {
    /// Each lane, with the number of its records.
    parts: Vec<(LaneId, usize)>,
    /// When the first record of the first lane arrived.
    pub(super) oldest: Instant,
    /// Whether waiting would not make the batch larger.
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

    /// Notes a failure. Only the first one counts for [`Self::has_failed_before`].
    pub(super) fn note_failure(&mut self, proof_from: CallId) {
        self.proof_from.get_or_insert(proof_from);
    }

    /// Whether the record first failed before the call `last_success` began, or in that call. If so, the endpoint
    /// has worked since the failure.
    pub(super) fn has_failed_before(&self, last_success: Option<CallId>) -> bool {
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
            last_sequence: 0,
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

    /// Keeps all lanes of a partition from becoming ready, and ignores its further records.
    pub(super) fn stop(&mut self, source: SourcePartition) {
        if let Some(partition) = self
            .partitions
            .get_mut(&source)
            .filter(|partition| !partition.is_stopped)
        {
            partition.is_stopped = true;
            for ready in &mut self.ready {
                ready.retain(|_, lane| lane.source != source);
            }
            self.delayed.retain(|(_, lane)| lane.source != source);
        }
    }

    pub(super) fn remove(&mut self, source: SourcePartition) {
        self.stop(source);
        if self.partitions.remove(&source).is_some() {
            self.lanes.retain(|lane, _| lane.source != source);
        }
    }

    pub(super) fn sources(&self) -> impl Iterator<Item = AssignedPartition<'_>> {
        self.partitions
            .iter()
            .map(|(source, partition)| AssignedPartition {
                source: *source,
                progress: &partition.progress,
                unfinished_bytes: partition.bytes,
            })
    }

    pub(super) fn first_records(&self) -> impl Iterator<Item = &T> {
        self.lanes
            .values()
            .filter_map(|queue| Some(&queue.front()?.record))
    }

    pub(super) fn advance_to(&mut self, source: SourcePartition, position: i64) {
        if let Some(partition) = self
            .partitions
            .get_mut(&source)
            .filter(|partition| !partition.is_stopped)
        {
            partition.progress.advance_to(position);
        }
    }

    pub(super) fn push(&mut self, arrived: Instant, incoming: IncomingRecord<T>) {
        let IncomingRecord {
            source,
            offset,
            key_hash,
            bytes,
            record,
        } = incoming;
        let Some(partition) = self
            .partitions
            .get_mut(&source)
            .filter(|partition| !partition.is_stopped)
        else {
            return;
        };
        if !partition.progress.begin(offset) {
            return;
        }
        partition.bytes += bytes;
        self.last_sequence += 1;
        let sequence = self.last_sequence;
        let number = key_hash.map_or(u64::from(LANES) + sequence, |hash| (hash % LANES).into());
        let lane = LaneId { source, number };
        // An existing lane keeps its state, so the record waits behind a running call or a retry of its key.
        let queue = self.lanes.entry(lane).or_insert_with(|| {
            self.ready[Track::Ordinary as usize].insert(sequence, lane);
            VecDeque::with_capacity(1)
        });
        queue.push_back(QueuedRecord {
            record,
            sequence,
            offset,
            bytes,
            arrived,
            history: FailureHistory::NONE,
        });
    }

    /// Makes the lanes ready whose delay is over. Returns when the next delay ends.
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

    /// When the oldest record of the track's ready lanes arrived.
    pub(super) fn oldest_arrival(&self, track: Track) -> Option<Instant> {
        let (_, lane) = self.ready[track as usize].first_key_value()?;
        Some(self.lanes[lane][0].arrived)
    }

    /// Chooses the next batch. Nothing changes until the batch is [taken](Self::take).
    pub(super) fn choose(
        &self,
        track: Track,
        records_max: usize,
        order: LaneOrder,
    ) -> Option<Batch> {
        let mut ready = self.ready[track as usize].values();
        let mut ready = std::iter::from_fn(|| match order {
            LaneOrder::OldestFirst => ready.next(),
            LaneOrder::NewestFirst => ready.next_back(),
        })
        .peekable();
        let first = &self.lanes[ready.peek()?][0];
        let batch_max = first.history.batch_max;
        let mut records = 0;
        let mut bytes = 0;
        let mut batch = Batch {
            parts: Vec::new(),
            oldest: first.arrived,
            is_full: batch_max != usize::MAX,
        };
        for lane in ready {
            let mut count = 0;
            for queued in &self.lanes[lane] {
                let has_room =
                    records < records_max.min(batch_max) && bytes + queued.bytes <= CALL_BYTES_MAX;
                // The first record always fits, or an oversized one would never be sent.
                let fits = records == 0 || has_room && queued.history.batch_max == batch_max;
                if !fits {
                    break;
                }
                count += 1;
                records += 1;
                bytes += queued.bytes;
            }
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
            let queue = &self.lanes[&lane];
            let was_ready = self.ready[queue[0].history.track as usize].remove(&queue[0].sequence);
            assert_eq!(was_ready, Some(lane), "a call takes only ready lanes");
            records.extend(
                queue
                    .iter()
                    .take(count)
                    .map(|queued| (queued.sequence, lane, queued.record.clone())),
            );
        }
        records.sort_unstable_by_key(|(sequence, ..)| *sequence);
        records.into_iter().map(|(_, lane, record)| (lane, record))
    }

    pub(super) fn first(&self, lane: LaneId) -> &T {
        &self.lanes[&lane][0].record
    }

    /// The histories of the first `count` records of a busy lane.
    pub(super) fn histories(
        &mut self,
        lane: LaneId,
        count: usize,
    ) -> impl Iterator<Item = &mut FailureHistory> {
        let queue = self.lanes.get_mut(&lane).expect("a busy lane stays");
        queue
            .iter_mut()
            .take(count)
            .map(|queued| &mut queued.history)
    }

    pub(super) fn first_history(&mut self, lane: LaneId) -> &mut FailureHistory {
        self.histories(lane, 1)
            .next()
            .expect("the record was in a call")
    }

    /// Removes the first record of a busy lane, and adds it to the progress that is committed.
    pub(super) fn finish(&mut self, lane: LaneId) -> T {
        let queued = self.lanes.get_mut(&lane).and_then(VecDeque::pop_front);
        let queued = queued.expect("the record was in a call");
        let partition = self.partitions.get_mut(&lane.source).expect("it has lanes");
        partition.progress.finish(queued.offset);
        partition.bytes -= queued.bytes;
        queued.record
    }

    /// Makes a busy lane ready, or delays it if there is an `until`. The lane's first record decides its track.
    pub(super) fn release(&mut self, lane: LaneId, until: Option<Instant>) {
        match (self.lanes[&lane].front(), until) {
            (None, _) => drop(self.lanes.remove(&lane)),
            _ if self.partitions[&lane.source].is_stopped => {}
            (Some(_), Some(until)) => drop(self.delayed.insert((until, lane))),
            (Some(first), None) => {
                self.ready[first.history.track as usize].insert(first.sequence, lane);
            }
        }
    }
}
