//! Hands out the records of one partition to the members of a share group (KIP-932). This runs on the
//! partition's leader; the group's coordinator only stores the [`SharePartitionState`].
//!
//! ```text
//!                acquire                accept, or no record
//!  available ───────────▶ acquired ─────────────────────────▶ finished
//!      ▲                   │    │                                ▲
//!      └───────────────────┘    │ reject, or the last delivery   │ written, or no dead-letter topic
//!   release, timeout,           └──────────▶ dead letter ────────┘
//!   end of the session
//! ```
//!
//! Records below `start` are finished, and records from `end` on were never delivered. Those in between
//! are kept as runs with the same state, so a thousand records of one fetch cost as much as one.
//!
//! Locks are not stored, so handing out records needs no write. After a failover, acquired records are
//! available again, and acknowledgements for them are refused.

mod acquire;

use std::ops::Range;
use std::time::Duration;

use klamm_model::{Instant, LeaderEpoch, Offset};

pub use acquire::{AcquireRequest, AcquiredRange, BatchSpan};

use crate::MemberId;

/// The state of a share partition that the coordinator stores. Each one replaces the previous one entirely.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SharePartitionState {
    /// Fences old writers. Rises whenever a leader loads the state, or an administrator replaces it.
    pub generation: i64,
    /// Orders the states of one generation, so that a delayed one cannot replace a newer one.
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
    /// The state of the records.
    pub state: RecordState,
    /// The number of deliveries that have ended.
    pub delivery_count: i16,
}

/// The state of a record, apart from its lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordState {
    /// The record is available, or acquired if it has a lock.
    Open,
    /// The record is never delivered again.
    Finished,
    /// A member has rejected the record, which waits for its dead letter.
    Rejected,
    /// The record has reached the limit of deliveries, and waits for its dead letter.
    Exhausted,
}

impl SharePartitionState {
    /// The offset that the group would have reached if it had finished its records in order.
    pub fn progress(&self) -> Option<Offset> {
        let mut run_start = self.start?.get();
        let mut progress = run_start;
        for run in &self.runs {
            if run.state == RecordState::Finished {
                progress += run.end.get() - run_start;
            }
            run_start = run.end.get();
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

/// A member's acknowledgement of consecutive records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acknowledgement {
    /// The offsets of the records.
    pub offsets: Range<Offset>,
    /// The result for all of these records.
    pub ack_type: AcknowledgeType,
}

/// The result that a member reports for records. The broker's counters depend on the order of the variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcknowledgeType {
    /// The records are processed, or do not exist.
    Accept,
    /// The records should be delivered again, to any member.
    Release,
    /// The records cannot be processed, and are not delivered again.
    Reject,
    /// The member needs more time, so the lock's duration starts again.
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
    /// The records from `start` on, in order and without gaps.
    runs: Vec<Run>,
    /// Rises with each change that has to be stored.
    version: i64,
}

/// Consecutive records with the same state.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Run {
    offsets: Range<i64>,
    state: RecordState,
    /// The number of deliveries, including the current one; 0 for finished records.
    delivery_count: i16,
    /// `Some` while the records are acquired.
    lock: Option<AcquisitionLock>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct AcquisitionLock {
    member: MemberId,
    expires_at: Instant,
}

impl AcquisitionLock {
    fn new(member: &MemberId, rules: &ShareRules, now: Instant) -> Self {
        Self {
            member: member.clone(),
            expires_at: now + rules.lock_duration,
        }
    }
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

    /// Counts the changes that have to be stored. A snapshot stores this counter as its
    /// [`sequence`](SharePartitionState::sequence).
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
                // Acquired records are stored as available, with the count from before this delivery.
                delivery_count: run.delivery_count - i16::from(run.lock.is_some()),
            };
            runs.pop_if(|last| {
                (last.state, last.delivery_count) == (stored.state, stored.delivery_count)
            });
            runs.push(stored);
        }
        // Such a run at the end means the same as no run: no delivery of its records has ended.
        runs.pop_if(|last| (last.state, last.delivery_count) == (RecordState::Open, 0));
        SharePartitionState {
            sequence: self.version,
            start: Some(Offset::new(self.start)),
            runs,
            ..*loaded
        }
    }

    /// Applies all acknowledgements of a member, or none. They must be sorted, and must not overlap.
    ///
    /// This changes only memory. The caller has to store a [snapshot](Self::snapshot) before it confirms them.
    pub fn acknowledge(
        &mut self,
        member: &MemberId,
        acknowledgements: &[Acknowledgement],
        rules: &ShareRules,
        now: Instant,
    ) -> Result<(), AcknowledgeError> {
        // 1. Ignore the records below the start, which are finished. A repeated acknowledgement therefore succeeds
        //    below the start, but fails with `NotAcquired` from the start on.
        let start = self.start;
        let ranges = acknowledgements
            .iter()
            .filter_map(|Acknowledgement { offsets, ack_type }| {
                let offsets = offsets.start.get().max(start)..offsets.end.get();
                (!offsets.is_empty()).then_some((offsets, *ack_type))
            });

        // 2. Check that the member has all locks: after an expiry, another member may be processing the record.
        //    Check everything before the first change, because the response has one error for the whole
        //    partition.
        for (offsets, _) in ranges.clone() {
            self.check_acquired_by(member, &offsets)?;
        }

        // 3. Change the records. A renewal makes no new version, because locks are not stored.
        for (offsets, ack_type) in ranges {
            self.version += i64::from(ack_type != AcknowledgeType::Renew);
            for run in self.split_out(offsets) {
                match ack_type {
                    AcknowledgeType::Accept => run.finish(),
                    AcknowledgeType::Reject => run.give_up(RecordState::Rejected, rules),
                    AcknowledgeType::Release => run.release(rules),
                    AcknowledgeType::Renew => {
                        run.lock = Some(AcquisitionLock::new(member, rules, now))
                    }
                }
            }
        }

        // 4. Advance the start over finished records, which keeps the stored state small.
        self.normalize();
        Ok(())
    }

    /// Releases the records of a member whose session has ended.
    pub fn release_member(&mut self, member: &MemberId, rules: &ShareRules) {
        self.release_if(rules, |lock| lock.member == *member);
    }

    /// Releases the records whose locks have expired. Returns their number.
    pub fn expire(&mut self, now: Instant, rules: &ShareRules) -> i64 {
        self.release_if(rules, |lock| lock.expires_at <= now)
    }

    /// When the next lock expires.
    pub fn next_deadline(&self) -> Option<Instant> {
        let locks = self.runs.iter().filter_map(|run| run.lock.as_ref());
        locks.map(|lock| lock.expires_at).min()
    }

    /// The number of acquired records.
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

    /// Checks who holds the locks, but not their deadlines. A lock stays valid until the caller expires it, and no
    /// other member can acquire its records before that.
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
        let missing = runs
            .find(|run| !run.is_acquired_by(member))
            .map(|run| run.offsets.start);
        // Without any runs, as can happen after a failover, the error is `NotAcquired` instead of `BeyondEnd`.
        match missing.or(self.runs.is_empty().then_some(offsets.start)) {
            Some(offset) => Err(AcknowledgeError::NotAcquired(Offset::new(
                offset.max(offsets.start),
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
        should_release: impl Fn(&AcquisitionLock) -> bool,
    ) -> i64 {
        let mut released = 0;
        for run in self
            .runs
            .iter_mut()
            .filter(|run| run.lock.as_ref().is_some_and(&should_release))
        {
            released += run.len();
            run.release(rules);
        }
        self.version += i64::from(released > 0);
        self.normalize();
        released
    }

    fn finish_if(&mut self, offsets: Range<i64>, should_finish: impl Fn(&Run) -> bool) {
        let mut has_changed = false;
        for run in self
            .split_out(offsets)
            .iter_mut()
            .filter(|run| should_finish(run))
        {
            run.finish();
            has_changed = true;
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
        let first = self.split_at(offsets.start);
        let end = self.split_at(offsets.end);
        &mut self.runs[first..end]
    }

    /// Splits the run that contains `offset`. Returns the index of the first run at or after `offset`.
    fn split_at(&mut self, offset: i64) -> usize {
        let index = self.runs.partition_point(|run| run.offsets.end <= offset);
        let Some(run) = self
            .runs
            .get_mut(index)
            .filter(|run| run.offsets.start < offset)
        else {
            return index;
        };
        let mut rest = run.clone();
        run.offsets.end = offset;
        rest.offsets.start = offset;
        self.runs.insert(index + 1, rest);
        index + 1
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

    fn is_acquired_by(&self, member: &MemberId) -> bool {
        self.lock
            .as_ref()
            .is_some_and(|lock| lock.member == *member)
    }

    fn awaits_dead_letter(&self) -> bool {
        matches!(self.state, RecordState::Rejected | RecordState::Exhausted)
    }

    /// Makes the records available again, unless this was their last delivery.
    fn release(&mut self, rules: &ShareRules) {
        self.lock = None;
        if self.delivery_count >= rules.delivery_count_max {
            self.give_up(RecordState::Exhausted, rules);
        }
    }

    /// Ends the deliveries of failed records. With a dead-letter topic, they stay unfinished in `state` until
    /// their dead letters are written. That state is stored, so a new leader writes the missing ones.
    fn give_up(&mut self, state: RecordState, rules: &ShareRules) {
        if rules.has_dead_letters {
            self.state = state;
            self.lock = None;
        } else {
            self.finish();
        }
    }

    fn finish(&mut self) {
        self.state = RecordState::Finished;
        self.lock = None;
        // With equal counts, adjacent finished runs merge.
        self.delivery_count = 0;
    }
}
