//! Hands out the records of one partition to the members of a share group (KIP-932). This runs on the
//! partition's leader; the group's coordinator only stores the [`SharePartitionState`].
//!
//! ```text
//!                acquire                accept, or no record
//!  available ───────────▶ acquired ─────────────────────────▶ finished
//!      ▲                   │    │                                ▲
//!      └───────────────────┘    │ reject, or the last delivery   │ copied, or no such topic
//!   release, timeout,           └──────────▶ dead letter ────────┘
//!   end of the session
//! ```
//!
//! Records below `start` are finished, and records from `end` on were never delivered. Those in between
//! are kept as runs with the same state, so a thousand records of one fetch cost as much as one.
//!
//! Locks are not stored: after a failover, acquired records are available again.

mod acquire;

use std::ops::Range;
use std::time::Duration;

use klamm_model::{Instant, LeaderEpoch, Offset};

pub use acquire::{AcquireRequest, AcquiredRange, BatchSpan};

use crate::MemberId;

/// What the coordinator stores of a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SharePartitionState {
    /// Rises whenever a leader loads the state, or an administrator replaces it.
    pub generation: i64,
    /// Numbers the states of one generation.
    pub sequence: i64,
    /// The epoch of the last leader that has loaded the state.
    pub leader_epoch: Option<LeaderEpoch>,
    /// The first unfinished record; `None` until a leader has applied `share.auto.offset.reset`.
    pub start: Option<Offset>,
    /// The records from `start` on, without gaps.
    pub runs: Vec<StoredRun>,
}

/// Consecutive records with the same stored state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredRun {
    /// The offset after the last record.
    pub end: Offset,
    /// What has become of the records.
    pub state: RecordState,
    /// The number of deliveries that have ended.
    pub delivery_count: i16,
}

/// What has become of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordState {
    /// It has to be delivered, or a member has it.
    Open,
    /// It is never delivered again.
    Finished,
    /// A member has rejected it, and it waits for its dead letter.
    Rejected,
    /// Its last delivery has failed, and it waits for its dead letter.
    Exhausted,
}

impl SharePartitionState {
    /// The offset that the group would have reached if it had finished its records in order.
    pub fn progress(&self) -> Option<Offset> {
        let (mut first, mut progress) = (self.start?.get(), self.start?.get());
        for run in &self.runs {
            let length = run.end.get() - std::mem::replace(&mut first, run.end.get());
            progress += if run.state == RecordState::Finished {
                length
            } else {
                0
            };
        }
        Some(Offset::new(progress))
    }
}

/// The settings of a group that concern its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShareRules {
    /// `share.record.lock.duration.ms`.
    pub lock_duration: Duration,
    /// `share.delivery.count.limit`.
    pub delivery_count_max: i16,
    /// `share.partition.max.record.locks`: the limit for delivered records that are not finished.
    pub unfinished_max: i64,
    /// Whether the group has a dead-letter topic.
    pub has_dead_letters: bool,
}

/// What a member says about records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcknowledgeType {
    /// They are processed, or do not exist.
    Accept,
    /// Somebody should try again.
    Release,
    /// They cannot be processed.
    Reject,
    /// The member needs more time.
    Renew,
}

/// Why an acknowledgement is refused. None of its records have changed then.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AcknowledgeError {
    /// The member does not have the record.
    #[error(
        "the member does not have the record at offset {0}: its lock has expired, or it was acknowledged before; if records take longer, renew their locks or raise share.record.lock.duration.ms"
    )]
    NotAcquired(Offset),
    /// This leader has not delivered the last of the records.
    #[error(
        "the records from offset {0} on were not delivered by this leader: acknowledge only fetched records"
    )]
    BeyondEnd(Offset),
}

/// Records that wait for their dead letters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingDeadLetters {
    /// Their offsets.
    pub offsets: Range<Offset>,
    /// [`RecordState::Rejected`] or [`RecordState::Exhausted`].
    pub state: RecordState,
    /// How often they were delivered.
    pub delivery_count: i16,
}

/// The records of one partition, for one share group.
#[derive(Debug)]
pub struct SharePartition {
    start: i64,
    runs: Vec<Run>,
    /// Rises with each change that has to be stored.
    version: i64,
}

/// Consecutive records with the same state.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Run {
    offsets: Range<i64>,
    state: RecordState,
    /// The number of deliveries, including one that goes on; 0 for finished records.
    delivery_count: i16,
    /// The member that has the records, and until when.
    lock: Option<(MemberId, Instant)>,
}

impl SharePartition {
    /// Continues with a stored state. If it has no start, `default_start` applies, and has to be stored.
    pub fn new(state: &SharePartitionState, default_start: Offset) -> Self {
        let start = state.start.unwrap_or(default_start).get();
        let mut first = start;
        let runs = state.runs.iter().map(|run| Run {
            offsets: std::mem::replace(&mut first, run.end.get())..run.end.get(),
            state: run.state,
            delivery_count: run.delivery_count,
            lock: None,
        });
        Self {
            start,
            runs: runs.collect(),
            version: state.start.is_none().into(),
        }
    }

    /// The [sequence](SharePartitionState::sequence) of the state that has all changes so far.
    pub fn version(&self) -> i64 {
        self.version
    }

    /// The state to store, for the generation of the `loaded` one.
    pub fn snapshot(&self, loaded: &SharePartitionState) -> SharePartitionState {
        let mut runs: Vec<StoredRun> = Vec::with_capacity(self.runs.len());
        for run in &self.runs {
            let stored = StoredRun {
                end: Offset::new(run.offsets.end),
                state: run.state,
                delivery_count: run.delivery_count - i16::from(run.lock.is_some()),
            };
            runs.pop_if(|last| {
                (last.state, last.delivery_count) == (stored.state, stored.delivery_count)
            });
            runs.push(stored);
        }
        // These are the same as records that were never delivered.
        runs.pop_if(|last| (last.state, last.delivery_count) == (RecordState::Open, 0));
        SharePartitionState {
            sequence: self.version,
            start: Some(Offset::new(self.start)),
            runs,
            ..*loaded
        }
    }

    /// Applies the verdicts of a member, which are sorted and do not overlap.
    pub fn acknowledge(
        &mut self,
        member: &MemberId,
        acknowledgements: &[(Range<Offset>, AcknowledgeType)],
        (rules, now): (&ShareRules, Instant),
    ) -> Result<(), AcknowledgeError> {
        // Records below the start are finished, so a verdict about them changes nothing.
        let start = self.start;
        let acknowledgements = acknowledgements.iter().map(|(offsets, ack_type)| {
            (offsets.start.get().max(start)..offsets.end.get(), *ack_type)
        });
        let acknowledgements = acknowledgements.filter(|(offsets, _)| !offsets.is_empty());
        for (offsets, _) in acknowledgements.clone() {
            self.check_acquired_by(member, &offsets)?;
        }
        for (offsets, ack_type) in acknowledgements {
            self.version += i64::from(ack_type != AcknowledgeType::Renew);
            for run in self.split_out(offsets) {
                match ack_type {
                    AcknowledgeType::Accept => run.end_as(RecordState::Finished, rules),
                    AcknowledgeType::Reject => run.end_as(RecordState::Rejected, rules),
                    AcknowledgeType::Release => run.release(rules),
                    AcknowledgeType::Renew => {
                        run.lock = Some((member.clone(), now + rules.lock_duration))
                    }
                }
            }
        }
        self.normalize();
        Ok(())
    }

    /// Releases the records of a member whose session has ended.
    pub fn release_member(&mut self, member: &MemberId, rules: &ShareRules) {
        self.release_if(rules, |(holder, _)| holder == member);
    }

    /// Releases the records whose locks have expired. Returns their number.
    pub fn expire(&mut self, now: Instant, rules: &ShareRules) -> i64 {
        self.release_if(rules, |(_, until)| *until <= now)
    }

    /// When the next lock expires.
    pub fn next_deadline(&self) -> Option<Instant> {
        let locks = self.runs.iter().filter_map(|run| run.lock.as_ref());
        locks.map(|(_, until)| *until).min()
    }

    /// The number of records that members have.
    pub fn acquired(&self) -> i64 {
        let runs = self.runs.iter().filter(|run| run.lock.is_some());
        runs.map(Run::len).sum()
    }

    /// The first records that wait for their dead letters.
    pub fn next_dead_letters(&self) -> Option<PendingDeadLetters> {
        let run = self.runs.iter().find(|run| run.awaits_dead_letter())?;
        Some(PendingDeadLetters {
            offsets: Offset::new(run.offsets.start)..Offset::new(run.offsets.end),
            state: run.state,
            delivery_count: run.delivery_count,
        })
    }

    /// Finishes records whose dead letters are written.
    pub fn dead_letters_written(&mut self, offsets: Range<Offset>) {
        self.finish_if(
            offsets.start.get()..offsets.end.get(),
            Run::awaits_dead_letter,
        );
    }

    /// Finishes the available records that retention has deleted.
    pub fn skip_to(&mut self, log_start: Offset) {
        if log_start.get() > self.start {
            self.extend_to(log_start.get());
            self.finish_if(self.start..log_start.get(), Run::is_available);
        }
    }

    /// The offset after the last record that was delivered.
    fn end(&self) -> i64 {
        self.runs.last().map_or(self.start, |run| run.offsets.end)
    }

    fn check_acquired_by(
        &self,
        member: &MemberId,
        offsets: &Range<i64>,
    ) -> Result<(), AcknowledgeError> {
        let first = self
            .runs
            .partition_point(|run| run.offsets.end <= offsets.start);
        let runs = self.runs[first..].iter();
        let mut runs = runs.take_while(|run| run.offsets.start < offsets.end);
        let is_foreign = |run: &&Run| run.lock.as_ref().is_none_or(|(holder, _)| holder != member);
        let missing = runs.find(is_foreign).map(|run| run.offsets.start);
        match missing.or(self.runs.is_empty().then_some(offsets.start)) {
            Some(at) => Err(AcknowledgeError::NotAcquired(Offset::new(
                at.max(offsets.start),
            ))),
            None if offsets.end > self.end() => {
                Err(AcknowledgeError::BeyondEnd(Offset::new(self.end())))
            }
            None => Ok(()),
        }
    }

    fn release_if(
        &mut self,
        rules: &ShareRules,
        ends: impl Fn(&(MemberId, Instant)) -> bool,
    ) -> i64 {
        let mut released = 0;
        for run in self
            .runs
            .iter_mut()
            .filter(|run| run.lock.as_ref().is_some_and(&ends))
        {
            released += run.len();
            run.release(rules);
        }
        self.version += i64::from(released > 0);
        self.normalize();
        released
    }

    fn finish_if(&mut self, offsets: Range<i64>, is_due: impl Fn(&Run) -> bool) {
        let mut has_changed = false;
        for run in self.split_out(offsets).iter_mut().filter(|run| is_due(run)) {
            (run.state, run.delivery_count, has_changed) = (RecordState::Finished, 0, true);
        }
        self.version += i64::from(has_changed);
        self.normalize();
    }

    /// Adds the records up to `end` as available ones.
    fn extend_to(&mut self, end: i64) {
        if end > self.end() {
            self.runs.push(Run {
                offsets: self.end()..end,
                state: RecordState::Open,
                delivery_count: 0,
                lock: None,
            });
        }
    }

    /// Splits the runs at both ends of a range, and returns those within it.
    fn split_out(&mut self, offsets: Range<i64>) -> &mut [Run] {
        let [first, end] = [offsets.start, offsets.end].map(|at| {
            let place = self.runs.partition_point(|run| run.offsets.end <= at);
            let Some(run) = self
                .runs
                .get_mut(place)
                .filter(|run| run.offsets.start < at)
            else {
                return place;
            };
            let mut rest = run.clone();
            (run.offsets.end, rest.offsets.start) = (at, at);
            self.runs.insert(place + 1, rest);
            place + 1
        });
        &mut self.runs[first..end]
    }

    /// Joins equal neighbours, and drops the finished records at the start.
    fn normalize(&mut self) {
        self.runs.dedup_by(|next, run| {
            let is_equal = (run.state, run.delivery_count, &run.lock)
                == (next.state, next.delivery_count, &next.lock);
            if is_equal {
                run.offsets.end = next.offsets.end;
            }
            is_equal
        });
        if self
            .runs
            .first()
            .is_some_and(|run| run.state == RecordState::Finished)
        {
            self.start = self.runs.remove(0).offsets.end;
        }
    }
}

impl Run {
    fn len(&self) -> i64 {
        self.offsets.end - self.offsets.start
    }

    fn is_available(&self) -> bool {
        self.state == RecordState::Open && self.lock.is_none()
    }

    fn awaits_dead_letter(&self) -> bool {
        matches!(self.state, RecordState::Rejected | RecordState::Exhausted)
    }

    fn release(&mut self, rules: &ShareRules) {
        self.lock = None;
        if self.delivery_count >= rules.delivery_count_max {
            self.end_as(RecordState::Exhausted, rules);
        }
    }

    fn end_as(&mut self, state: RecordState, rules: &ShareRules) {
        (self.state, self.lock) = (state, None);
        if state == RecordState::Finished || !rules.has_dead_letters {
            (self.state, self.delivery_count) = (RecordState::Finished, 0);
        }
    }
}
