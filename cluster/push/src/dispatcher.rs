//! Decides which records of a subscription are sent next, and when they are retried.
//!
//! Each partition has queues called *lanes*, and a record's key selects its lane. A *call* is one request to
//! the endpoint, with the first records of some idle lanes. So there can be more calls than partitions, and a
//! slow key blocks only its lane.
//!
//! The caller takes each record through these steps:
//!
//! 1. [`Dispatcher::push`] appends the record to its lane.
//! 2. [`Dispatcher::poll`] puts a copy into a call. The record stays in its lane, which is busy until the call ends.
//! 3. [`Dispatcher::call_ended`] removes a delivered record. A failed record stays ahead of the later records
//!    of its key, and returns to step 2 after a pause. The module `failures` has the rules.
//! 4. A record that has used up its attempts is returned as a [`DeadLetter`]. Its lane stays busy until
//!    [`Dispatcher::dead_letter_written`] removes it.
//!
//! A record is *finished* when it leaves its lane. Only then does the partition's [`Progress`] include it, so a
//! crash can repeat a record, but cannot lose it.
//!
//! Invariants:
//! - At most one call has records of a lane, and a record leaves its lane only after those before it.
//! - A record becomes a dead letter only if another record has succeeded since its first failure, or after
//!   `patience_ms`, or if it is the only one that was rejected since the last success. A redriven record needs none of
//!   these, because it only returns to the dead-letter topic.

mod failures;
mod lanes;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use klamm_model::Instant;

use self::lanes::{LaneId, LaneOrder, Lanes};
use crate::pacer::{Pacer, Track};
use crate::{Options, Progress};

/// The largest body of a call with several records. Lambda takes 6 MB.
pub const CALL_BYTES_MAX: usize = 5_000_000;

/// A partition of the topic, or of the dead-letter topic during a redrive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SourcePartition {
    /// Whether the partition belongs to the dead-letter topic.
    pub is_redrive: bool,
    /// The partition's number.
    pub partition: i32,
}

/// A partition that is assigned to this process.
#[derive(Clone, Copy, Debug)]
pub struct AssignedPartition<'a> {
    /// Identifies the partition.
    pub source: SourcePartition,
    /// The state to commit.
    pub progress: &'a Progress,
    /// The size of the records in the partition's lanes.
    pub unfinished_bytes: usize,
}

/// A record that the consumer has read.
#[derive(Debug)]
pub struct IncomingRecord<T> {
    /// The partition that the record was read from.
    pub source: SourcePartition,
    /// The record's offset in `source`.
    pub offset: i64,
    /// Selects the lane; `None` if the record has no key.
    pub key_hash: Option<u32>,
    /// The record's size in a call.
    pub bytes: usize,
    /// The contents, which the dispatcher does not read.
    pub record: T,
}

/// The result of [`Dispatcher::poll`].
#[derive(Debug)]
pub enum NextCall<T> {
    /// The caller has to begin this call.
    Ready(Call<T>),
    /// No call is due. The caller polls again after its next input to the dispatcher.
    Wait {
        /// When to poll again even without input.
        until: Option<Instant>,
    },
}

/// Numbers calls and writes of dead letters in the order in which they begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CallId(pub(crate) u64);

/// Records to send in one request. The caller reports the outcome to [`Dispatcher::call_ended`].
#[derive(Debug)]
pub struct Call<T> {
    /// Identifies the call.
    pub id: CallId,
    /// The records, in the order in which they were read.
    pub records: Vec<T>,
}

/// A record to write to the dead-letter topic. The caller reports the result to
/// [`Dispatcher::dead_letter_written`] or [`Dispatcher::dead_letter_failed`].
#[derive(Debug)]
pub struct DeadLetter<T> {
    /// Identifies the write.
    pub id: CallId,
    /// The record.
    pub record: T,
    /// How often the record has failed by itself.
    pub attempts: u32,
}

/// The result of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallOutcome {
    /// The endpoint has accepted all records.
    Delivered,
    /// The endpoint has accepted all records except those at these indexes of the call.
    Partial(BTreeSet<usize>),
    /// The endpoint has refused the whole call, perhaps because of one record.
    Rejected,
    /// The call may have reached the endpoint, but the endpoint has not answered. The cause may be an outage or a
    /// record.
    Unanswered,
    /// The endpoint is down or overloaded. This never counts as an attempt.
    Unavailable {
        /// From the header `Retry-After`.
        retry_after: Option<Duration>,
        /// Whether the endpoint has asked for fewer calls (status 429).
        is_throttled: bool,
    },
}

/// The records of one subscription in one process. `T` is a record that is cheap to clone.
pub struct Dispatcher<T> {
    options: Options,
    /// The number of the topic's partitions.
    partitions: usize,
    lanes: Lanes<T>,
    pacer: Pacer,
    calls: BTreeMap<CallId, RunningCall>,
    /// The dead letters that are being written. Each is the first record of its lane.
    dead_letters: BTreeMap<CallId, LaneId>,
    next_id: CallId,
    /// When a record last became a dead letter only because `patience_ms` had passed.
    patience_ended_at: Instant,
    /// When the latest successful call began, according to the commits of all members, including this one.
    success_elsewhere: Instant,
    is_awaiting_proof: bool,
    since_success: FailuresSinceSuccess,
}

/// What has failed since the endpoint last accepted a record of this member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FailuresSinceSuccess {
    None,
    /// The endpoint has rejected only this lane, and none of its records was given up.
    OneLane(LaneId),
    /// Anything else, which may be an outage. This is also the state before the first success.
    Other,
}

struct RunningCall {
    track: Track,
    began_at: Instant,
    /// The lane of each record; `None` once its partition is lost.
    lanes: Vec<Option<LaneId>>,
    /// The newest call of this member that had succeeded when this call began.
    preceding_success: Option<CallId>,
    /// The dispatcher's `success_elsewhere` when this call began.
    success_elsewhere: Instant,
}

/// The records that need no further call after a call has ended.
#[derive(Debug)]
pub struct CallEffects<T> {
    /// The records that are finished.
    pub delivered: Vec<T>,
    /// The records that the caller has to write to the dead-letter topic.
    pub dead_letters: Vec<DeadLetter<T>>,
}

impl<T: Clone> Dispatcher<T> {
    /// A dispatcher with no partition assigned yet. `partitions` is the number of the topic's partitions.
    pub fn new(options: Options, partitions: usize) -> Self {
        Self {
            options,
            partitions,
            lanes: Lanes::default(),
            pacer: Pacer::new(),
            calls: BTreeMap::new(),
            dead_letters: BTreeMap::new(),
            next_id: CallId(0),
            patience_ended_at: Instant::START,
            success_elsewhere: Instant::START,
            is_awaiting_proof: false,
            since_success: FailuresSinceSuccess::Other,
        }
    }

    /// Takes over a partition.
    pub fn assign(&mut self, source: SourcePartition, progress: Progress) {
        self.remove(source);
        self.lanes.assign(source, progress);
        self.divide_limits();
    }

    /// Begins no further call for a partition, to prepare its handover. Running calls still finish records.
    pub fn stop(&mut self, source: SourcePartition) {
        self.lanes.stop(source);
    }

    /// Whether a record of this partition is in a running call, or is being written as a dead letter.
    pub fn is_busy(&self, source: SourcePartition) -> bool {
        let in_calls = self
            .calls
            .values()
            .flat_map(|call| call.lanes.iter().flatten());
        in_calls
            .chain(self.dead_letters.values())
            .any(|lane| lane.source == source)
    }

    /// Drops a partition and its records. The outcomes of its running calls are ignored, so that they cannot
    /// finish the records of a later assignment of the same partition.
    pub fn remove(&mut self, source: SourcePartition) {
        self.lanes.remove(source);
        for lane in self.calls.values_mut().flat_map(|call| &mut call.lanes) {
            lane.take_if(|lane| lane.source == source);
        }
        self.dead_letters.retain(|_, lane| lane.source != source);
        self.divide_limits();
    }

    /// Scales concurrency and rate by the fraction of the topic's partitions that this process has.
    fn divide_limits(&mut self) {
        let own = self
            .lanes
            .sources()
            .filter(|partition| !partition.source.is_redrive)
            .count()
            .max(1);
        let all = self.partitions.max(own);
        let interval = self.options.rate.map(|rate| Duration::from_secs(1) / rate);
        let interval = interval
            .unwrap_or_default()
            .mul_f64(all as f64 / own as f64);
        self.pacer
            .set_limits(self.options.concurrency as usize * own / all, interval);
    }

    /// Adds the next record of a partition.
    pub fn push(&mut self, now: Instant, mut record: IncomingRecord<T>) {
        record.key_hash = self.options.ordering_key(record.key_hash);
        self.lanes.push(now, record);
    }

    /// Notes that a partition has nothing more to deliver below `position`.
    pub fn advance_to(&mut self, source: SourcePartition, position: i64) {
        self.lanes.advance_to(source, position);
    }

    /// The partitions of this process.
    pub fn sources(&self) -> impl Iterator<Item = AssignedPartition<'_>> {
        self.lanes.sources()
    }

    /// The first unfinished record of each lane.
    pub fn first_records(&self) -> impl Iterator<Item = &T> {
        self.lanes.first_records()
    }

    /// The number of running calls.
    pub fn in_flight(&self) -> usize {
        self.calls.len()
    }

    /// Whether a circuit breaker is open.
    pub fn is_failing(&self) -> bool {
        self.pacer.is_failing()
    }

    /// Whether a record has failed often enough for a dead letter, but no success has proven that the endpoint
    /// works. The caller then looks for [successes of other members](Self::note_success_elsewhere).
    pub fn is_awaiting_proof(&self) -> bool {
        self.is_awaiting_proof
    }

    /// Notes when a successful call of another member began.
    pub fn note_success_elsewhere(&mut self, at: Instant) {
        self.success_elsewhere = self.success_elsewhere.max(at);
    }

    /// Begins the next call, if one is due.
    pub fn poll(&mut self, now: Instant) -> NextCall<T> {
        let mut wake_at = self.lanes.wake(now);
        if let Some(arrived) = self.lanes.oldest_arrival(Track::Ordinary) {
            self.pacer
                .breaker(Track::Ordinary)
                .note_oldest_record(arrived);
        }
        // Retries first, because their records are older.
        for track in [Track::Retry, Track::Ordinary] {
            match self.poll_track(now, track) {
                NextCall::Ready(call) => return NextCall::Ready(call),
                NextCall::Wait { until } => wake_at = wake_at.into_iter().chain(until).min(),
            }
        }
        NextCall::Wait { until: wake_at }
    }

    fn poll_track(&mut self, now: Instant, track: Track) -> NextCall<T> {
        let allowed_at = self.pacer.next_call(track);
        if allowed_at.is_none_or(|allowed_at| now < allowed_at) {
            return NextCall::Wait { until: allowed_at };
        }
        let records_max = self.options.batch.unwrap_or(1) as usize;
        let order = if self.pacer.breaker(track).prefers_newest() {
            LaneOrder::NewestFirst
        } else {
            LaneOrder::OldestFirst
        };
        let Some(batch) = self.lanes.choose(track, records_max, order) else {
            return NextCall::Wait { until: None };
        };
        let due_at = batch.oldest + Duration::from_millis(self.options.wait_ms.into());
        if !batch.is_full && now < due_at {
            return NextCall::Wait {
                until: Some(due_at),
            };
        }

        let (lanes, records) = self
            .lanes
            .take(batch)
            .map(|(lane, record)| (Some(lane), record))
            .unzip();
        let id = self.new_id();
        // Only successes from before this call count against its records. A later one could be the end of the
        // outage that has made this call fail.
        let running = RunningCall {
            track,
            began_at: now,
            lanes,
            preceding_success: self.pacer.last_success,
            success_elsewhere: self.success_elsewhere,
        };
        self.calls.insert(id, running);
        self.pacer.call_began(now, track, id);
        NextCall::Ready(Call { id, records })
    }

    fn new_id(&mut self) -> CallId {
        let next = CallId(self.next_id.0 + 1);
        std::mem::replace(&mut self.next_id, next)
    }

    /// Finishes a record whose dead letter is written, and lets the rest of its lane continue.
    pub fn dead_letter_written(&mut self, id: CallId) {
        if let Some(lane) = self.dead_letters.remove(&id) {
            self.lanes.finish(lane);
            self.lanes.release(lane, None);
        }
    }

    /// Keeps a record whose dead letter could not be written, since finishing it would lose it. After a pause,
    /// the record is sent to the endpoint again.
    pub fn dead_letter_failed(&mut self, now: Instant, id: CallId) {
        const PAUSE: Duration = Duration::from_secs(5);
        if let Some(lane) = self.dead_letters.remove(&id) {
            self.lanes.release(lane, Some(now + PAUSE));
        }
    }
}
