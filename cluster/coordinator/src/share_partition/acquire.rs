//! Chooses the records for a member among those that were read from the log.

use std::ops::Range;

use klamm_model::{Instant, Offset};

use super::{AcquisitionLock, RecordState, Run, SharePartition, ShareRules};
use crate::MemberId;

/// How many runs a partition may have for each record that may be unfinished. Beyond that, only
/// records that were delivered before are handed out.
const RUNS_PER_RECORD_MAX: i64 = 4;

/// A member's request for records.
#[derive(Clone, Copy, Debug)]
pub struct AcquireRequest<'a> {
    /// The member.
    pub member: &'a MemberId,
    /// The number of records.
    pub records: i64,
    /// Whether that number is exact (KIP-1206). Otherwise the last batch is completed.
    pub is_strict: bool,
}

/// A batch of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BatchSpan {
    /// Its offsets.
    pub offsets: Range<Offset>,
    /// Whether members should get the batch. Markers, aborted records and empty batches are skipped.
    pub is_deliverable: bool,
}

/// Records that a member has received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcquiredRange {
    /// Their offsets.
    pub offsets: Range<Offset>,
    /// How often they have been delivered, including this time.
    pub delivery_count: i16,
}

impl SharePartition {
    /// The offset from which to read for the next member; `None` if too many records are unfinished.
    ///
    /// Kafka counts all records from the first unfinished one, so one slow record stops the partition.
    pub fn next_offset(&self, rules: &ShareRules) -> Option<Offset> {
        let available = self.runs.iter().find(|run| run.is_available());
        let undelivered = || (self.room(rules) > 0).then(|| self.end());
        available
            .map(|run| run.offsets.start)
            .or_else(undelivered)
            .map(Offset::new)
    }

    /// Locks records for a member. `batches` are all that the log has in `read`, in order.
    pub fn acquire(
        &mut self,
        mut request: AcquireRequest<'_>,
        read: Range<Offset>,
        batches: &[BatchSpan],
        rules: &ShareRules,
        now: Instant,
    ) -> Vec<AcquiredRange> {
        let mut acquisition = Acquisition {
            acquired: Vec::new(),
            room: self.room(rules),
            rules,
            now,
        };
        let mut next = read.start.get().min(self.end());
        let deliverable = batches.iter().filter(|batch| batch.is_deliverable);
        let deliverable =
            deliverable.map(|batch| batch.offsets.start.get()..batch.offsets.end.get());
        // Offsets between deliverable batches are finished at once. An empty batch at the end does the same for
        // the offsets after the last one.
        for batch in deliverable.chain(std::iter::once(read.end.get()..read.end.get())) {
            // A read that begins after the last run says nothing about the offsets in between.
            if read.start.get() > next {
                break;
            }
            if batch.start > next {
                self.extend_to(batch.start);
                self.finish_if(next..batch.start, Run::is_available);
            }
            let rest = batch.start.max(next)..batch.end.max(next);
            next = rest.end;
            if !self.acquire_batch(&mut request, rest, &mut acquisition) {
                break;
            }
        }
        self.normalize();
        acquisition.acquired
    }

    /// Locks the available records of one batch. Returns whether to continue with the next batch.
    fn acquire_batch(
        &mut self,
        request: &mut AcquireRequest<'_>,
        batch: Range<i64>,
        acquisition: &mut Acquisition<'_>,
    ) -> bool {
        let undelivered = batch.end - self.end().max(batch.start);
        if undelivered > 0 && acquisition.room > 0 {
            let count = if request.is_strict {
                undelivered.min(acquisition.room).min(request.records)
            } else {
                undelivered
            };
            self.extend_to(self.end() + count);
            acquisition.room -= count;
        }
        let runs = self
            .split_out(batch.clone())
            .iter()
            .filter(|run| run.is_available());
        let runs: Vec<_> = runs
            .map(|run| (run.offsets.clone(), run.delivery_count))
            .collect();
        for (offsets, delivery_count) in runs {
            let redelivery_limit = redelivery_limit(
                offsets.end - offsets.start,
                delivery_count,
                acquisition.rules,
            );
            // Records that have failed often get a response of their own, so that they take no others with them.
            if redelivery_limit.is_some() && !acquisition.acquired.is_empty() {
                return false;
            }
            let limit = redelivery_limit
                .into_iter()
                .chain(request.is_strict.then_some(request.records))
                .min();
            let end = limit.map_or(offsets.end, |limit| offsets.end.min(offsets.start + limit));
            for run in self.split_out(offsets.start..end) {
                run.delivery_count = run.delivery_count.saturating_add(1);
                run.lock = Some(AcquisitionLock::new(
                    request.member,
                    acquisition.rules,
                    acquisition.now,
                ));
                request.records -= run.len();
                acquisition.add(run);
            }
            if redelivery_limit.is_some() || (request.is_strict && request.records <= 0) {
                return false;
            }
        }
        request.records > 0 && self.end() >= batch.end
    }

    /// How many records that were never delivered may be handed out.
    fn room(&self, rules: &ShareRules) -> i64 {
        let unfinished = self
            .runs
            .iter()
            .filter(|run| run.state != RecordState::Finished);
        match self.runs.len() as i64 >= rules.unfinished_max * RUNS_PER_RECORD_MAX {
            true => 0,
            false => rules.unfinished_max - unfinished.map(Run::len).sum::<i64>(),
        }
    }
}

/// The progress of one acquisition.
struct Acquisition<'a> {
    acquired: Vec<AcquiredRange>,
    room: i64,
    rules: &'a ShareRules,
    now: Instant,
}

impl Acquisition<'_> {
    fn add(&mut self, run: &Run) {
        let offsets = Offset::new(run.offsets.start)..Offset::new(run.offsets.end);
        match self.acquired.last_mut() {
            Some(last)
                if (last.offsets.end, last.delivery_count)
                    == (offsets.start, run.delivery_count) =>
            {
                last.offsets.end = offsets.end;
            }
            _ => self.acquired.push(AcquiredRange {
                offsets,
                delivery_count: run.delivery_count,
            }),
        }
    }
}

/// How many of `count` records a member gets at once if they have failed often; otherwise `None`.
///
/// One of them may crash its consumer. So the number halves with each delivery, and the last delivery has a
/// single record. That lets the good records through before they reach the limit.
fn redelivery_limit(count: i64, delivery_count: i16, rules: &ShareRules) -> Option<i64> {
    let limit = rules.delivery_count_max;
    let halvings = delivery_count - (limit / 2 + limit % 2).max(2) + 1;
    (limit > 2 && halvings > 0).then(|| match delivery_count >= limit - 1 {
        true => 1,
        false => (count >> halvings.min(32)).max(1),
    })
}
