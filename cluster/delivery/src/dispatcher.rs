//! Decides which records of a subscription are sent next, and what a failure means.
//!
//! The key of a record selects one of the *lanes* of its partition. A call takes the first records of
//! idle lanes, so calls outnumber partitions, and a slow key holds up only its lane.
//!
//! Invariants:
//! - At most one call has records of a lane, and a record leaves its lane only after those before it.
//! - A record is given up only if the endpoint has taken others since it first refused this one, or
//!   when the patience has run out. A redriven record needs neither: it only returns to where it was.

mod failures;
mod lanes;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use klamm_model::Instant;

use self::lanes::{LaneId, Lanes};
use crate::pacer::{Pacer, Track};
use crate::{Options, Progress};

/// The largest body of a call with several records. Lambda takes 6 MB.
pub const CALL_BYTES_MAX: usize = 5_000_000;

/// A partition of the topic, or of the dead-letter topic during a redrive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SourcePartition {
    /// Whether it belongs to the dead-letter topic.
    pub is_redrive: bool,
    /// Its number.
    pub partition: i32,
}

/// Numbers calls and burials in the order in which they begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CallId(pub(crate) u64);

/// Records that the caller has to send. It reports the result to [`Dispatcher::call_ended`].
#[derive(Debug)]
pub struct Call<T> {
    /// Identifies the call.
    pub id: CallId,
    /// In their order in each partition.
    pub records: Vec<T>,
}

/// A record that the caller has to write as a dead letter. It reports to [`Dispatcher::buried`].
#[derive(Debug)]
pub struct DeadLetter<T> {
    /// Identifies the burial.
    pub id: CallId,
    /// The record.
    pub record: T,
    /// How often the endpoint has refused it.
    pub attempts: u32,
}

/// The result of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallOutcome {
    /// The endpoint has taken all records.
    Delivered,
    /// It has taken all but those with these indexes.
    Partial(BTreeSet<usize>),
    /// It has refused the call, perhaps because of one record.
    Rejected,
    /// It has got the call, and then crashed or taken too long. Either it is failing, or a record causes that.
    Unanswered,
    /// It is down or overloaded. No record is ever given up for that.
    Unavailable {
        /// From the header `Retry-After`.
        retry_after: Option<Duration>,
        /// Whether it has asked for fewer calls.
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
    dead_letters: BTreeMap<CallId, LaneId>,
    next_id: CallId,
    /// When a record was last given up for lack of patience.
    patience_ended_at: Instant,
    /// When the last successful call of another member began.
    success_elsewhere: Instant,
    is_awaiting_proof: bool,
}

struct RunningCall {
    track: Track,
    /// The lane of each record; `None` once its partition is lost.
    lanes: Vec<Option<LaneId>>,
    /// The newest success when the call began.
    preceding_success: Option<CallId>,
    /// The same of other members.
    success_elsewhere: Instant,
}

/// What follows from the result of a call: the records that are finished, and new dead letters.
type Consequences<T> = (Vec<T>, Vec<DeadLetter<T>>);

impl<T: Clone> Dispatcher<T> {
    /// A dispatcher without partitions, for a topic that has this many.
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
        }
    }

    /// Takes over a partition.
    pub fn assign(&mut self, source: SourcePartition, progress: Progress) {
        self.remove(source);
        self.lanes.assign(source, progress);
        self.divide_limits();
    }

    /// Begins no further call for a partition. Returns whether none is running either.
    pub fn drain(&mut self, source: SourcePartition) -> bool {
        self.lanes.stop(source);
        let calls = self
            .calls
            .values()
            .flat_map(|call| call.lanes.iter().flatten());
        !calls
            .chain(self.dead_letters.values())
            .any(|lane| lane.0 == source)
    }

    /// Gives up a partition with its records. The results of its running calls are ignored.
    pub fn remove(&mut self, source: SourcePartition) {
        self.lanes.remove(source);
        for lane in self.calls.values_mut().flat_map(|call| &mut call.lanes) {
            lane.take_if(|lane| lane.0 == source);
        }
        self.dead_letters.retain(|_, lane| lane.0 != source);
        self.divide_limits();
    }

    /// Gives this process the part of concurrency and rate that it has of the partitions.
    fn divide_limits(&mut self) {
        let own = self
            .lanes
            .sources()
            .filter(|(source, ..)| !source.is_redrive)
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

    /// Adds the next record of a partition. `key` is a hash of its key, and `bytes` its size in a call.
    pub fn push(
        &mut self,
        now: Instant,
        (source, offset): (SourcePartition, i64),
        key: Option<u32>,
        bytes: usize,
        record: T,
    ) {
        self.lanes.push(now, (source, offset), key, bytes, record);
    }

    /// Notes that a partition has nothing more to deliver below `position`.
    pub fn advance_to(&mut self, source: SourcePartition, position: i64) {
        self.lanes.advance_to(source, position);
    }

    /// Each partition, with its progress and the size of its unfinished records.
    pub fn sources(&self) -> impl Iterator<Item = (SourcePartition, &Progress, usize)> {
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

    /// Whether the endpoint is only probed.
    pub fn is_failing(&self) -> bool {
        self.pacer.is_failing()
    }

    /// Whether a record has used up its attempts, but may not be the one to blame.
    pub fn is_awaiting_proof(&self) -> bool {
        self.is_awaiting_proof
    }

    /// Notes when a successful call of another member began.
    pub fn note_success_elsewhere(&mut self, at: Instant) {
        self.success_elsewhere = self.success_elsewhere.max(at);
    }

    /// The next call. If there is none yet, the error says when to ask again at the latest.
    pub fn poll(&mut self, now: Instant) -> Result<Call<T>, Option<Instant>> {
        let mut wake_at = self.lanes.wake(now);
        if let Some(arrived) = self.lanes.oldest_arrival(Track::Ordinary) {
            self.pacer
                .breaker(Track::Ordinary)
                .note_oldest_record(arrived);
        }
        // Retries first, because their records are older.
        for track in [Track::Retry, Track::Ordinary] {
            match self.poll_track(now, track) {
                Ok(call) => return Ok(call),
                Err(due_at) => wake_at = wake_at.into_iter().chain(due_at).min(),
            }
        }
        Err(wake_at)
    }

    fn poll_track(&mut self, now: Instant, track: Track) -> Result<Call<T>, Option<Instant>> {
        let begins_at = self.pacer.next_call(track).ok_or(None)?;
        if now < begins_at {
            return Err(Some(begins_at));
        }
        let limits = (self.options.batch.unwrap_or(1) as usize, CALL_BYTES_MAX);
        let batch = self
            .lanes
            .choose(track, limits, self.pacer.breaker(track).prefers_newest())
            .ok_or(None)?;
        let full_at = batch.oldest + Duration::from_millis(self.options.wait_ms.into());
        if !batch.is_full && now < full_at {
            return Err(Some(full_at));
        }
        let (lanes, records) = self
            .lanes
            .take(batch)
            .map(|(lane, record)| (Some(lane), record))
            .unzip();
        let (id, preceding_success) = (self.new_id(), self.pacer.last_success);
        self.calls.insert(
            id,
            RunningCall {
                track,
                lanes,
                preceding_success,
                success_elsewhere: self.success_elsewhere,
            },
        );
        self.pacer.call_began(now, track, id);
        Ok(Call { id, records })
    }

    fn new_id(&mut self) -> CallId {
        let next = CallId(self.next_id.0 + 1);
        std::mem::replace(&mut self.next_id, next)
    }

    /// Takes the result of a burial. A record that was not written is sent to the endpoint again.
    pub fn buried(&mut self, now: Instant, id: CallId, is_written: bool) {
        const PAUSE: Duration = Duration::from_secs(5);
        if let Some(lane) = self.dead_letters.remove(&id) {
            if is_written {
                self.lanes.finish(lane);
            }
            self.lanes
                .release(lane, (!is_written).then_some(now + PAUSE));
        }
    }
}
