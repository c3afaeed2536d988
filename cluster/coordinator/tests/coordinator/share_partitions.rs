//! Members fetch, acknowledge, leave and time out, while leaders change and retention deletes records.
//! A share partition has to agree with a model that keeps one entry for each record.

use std::time::Duration;

use klamm_coordinator::MemberId;
use klamm_coordinator::share_partition::{
    AcknowledgeType, Acknowledgement, AcquireRequest, BatchSpan, RecordState, SharePartition,
    SharePartitionState, ShareRules,
};
use klamm_model::{Instant, Offset};
use proptest::prelude::*;

const BATCH: i64 = 4;
const RECORDS: i64 = 15 * BATCH;
const LOCK: Duration = Duration::from_secs(3);

#[derive(Clone, Debug)]
enum Step {
    Fetch {
        member: usize,
        records: i64,
        is_strict: bool,
    },
    /// An acknowledgement of some records from the member's `nth` one on, which it may not all have.
    Acknowledge {
        member: usize,
        nth: usize,
        count: i64,
        ack_type: AcknowledgeType,
    },
    Leave(usize),
    Tick,
    WriteDeadLetters,
    Delete(i64),
    FailOver,
}

fn step() -> impl Strategy<Value = Step> {
    let ack_types = [
        AcknowledgeType::Accept,
        AcknowledgeType::Release,
        AcknowledgeType::Release,
        AcknowledgeType::Reject,
        AcknowledgeType::Renew,
    ];
    prop_oneof![
        8 => (0..3usize, 1..10i64, any::<bool>()).prop_map(|(member, records, is_strict)| Step::Fetch { member, records, is_strict }),
        12 => (0..3usize, 0..8usize, 1..5i64, proptest::sample::select(ack_types.to_vec()))
            .prop_map(|(member, nth, count, ack_type)| Step::Acknowledge { member, nth, count, ack_type }),
        1 => (0..3usize).prop_map(Step::Leave),
        3 => Just(Step::Tick),
        2 => Just(Step::WriteDeadLetters),
        1 => (0..RECORDS / BATCH / 2).prop_map(|batch| Step::Delete(batch * BATCH)),
        1 => Just(Step::FailOver),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]
    #[test]
    fn each_record_ends_once_and_has_one_member_at_a_time(
        steps in proptest::collection::vec(step(), 1..200),
        has_dead_letters: bool,
    ) {
        let mut scene = Scene::new(has_dead_letters);
        for step in steps {
            scene.perform(step);
            scene.check();
        }
        scene.drain();
    }
}

#[derive(Clone, Copy, Debug)]
struct Record {
    state: RecordState,
    delivery_count: i16,
    lock: Option<(usize, Instant)>,
}

struct Scene {
    partition: SharePartition,
    model: Vec<Record>,
    rules: ShareRules,
    now: Instant,
    log_start: i64,
}

/// Each fourth batch is aborted, or was removed by compaction.
fn is_deliverable(offset: i64) -> bool {
    offset / BATCH % 4 != 2
}

fn member_id(member: usize) -> MemberId {
    MemberId::new(&member.to_string())
}

impl Scene {
    fn new(has_dead_letters: bool) -> Self {
        let record = Record {
            state: RecordState::Open,
            delivery_count: 0,
            lock: None,
        };
        Self {
            partition: SharePartition::new(&SharePartitionState::default(), Offset::ZERO),
            model: vec![record; RECORDS as usize],
            rules: ShareRules {
                lock_duration: LOCK,
                delivery_count_max: 4,
                unfinished_max: 20,
                has_dead_letters,
            },
            now: Instant::START,
            log_start: 0,
        }
    }

    fn perform(&mut self, step: Step) {
        match step {
            Step::Fetch {
                member,
                records,
                is_strict,
            } => self.fetch(member, records, is_strict),
            Step::Acknowledge {
                member,
                nth,
                count,
                ack_type,
            } => self.acknowledge(member, (nth, count), ack_type),
            Step::Leave(member) => {
                self.partition
                    .release_member(&member_id(member), &self.rules);
                self.release_if(|(holder, _)| holder == member);
            }
            Step::Tick => {
                self.now = self.now + Duration::from_secs(1);
                self.partition.expire(self.now, &self.rules);
                let now = self.now;
                self.release_if(|(_, until)| until <= now);
            }
            Step::WriteDeadLetters => {
                let Some(pending) = self.partition.next_dead_letters() else {
                    return;
                };
                for record in &mut self.model
                    [pending.offsets.start.get() as usize..pending.offsets.end.get() as usize]
                {
                    assert_eq!(
                        (record.state, record.delivery_count),
                        (pending.state, pending.delivery_count)
                    );
                    record.state = RecordState::Finished;
                }
                self.partition.dead_letters_written(pending.offsets);
            }
            Step::Delete(below) => self.log_start = self.log_start.max(below),
            Step::FailOver => {
                let stored = self
                    .partition
                    .snapshot(&SharePartitionState::default())
                    .encode();
                self.partition = SharePartition::new(
                    &SharePartitionState::decode(&stored).unwrap(),
                    Offset::ZERO,
                );
                for record in &mut self.model {
                    record.delivery_count -= i16::from(record.lock.take().is_some());
                }
            }
        }
    }

    fn fetch(&mut self, member: usize, records: i64, is_strict: bool) {
        self.partition.skip_to(Offset::new(self.log_start));
        for record in &mut self.model[..self.log_start as usize] {
            if (record.state, record.lock) == (RecordState::Open, None) {
                record.state = RecordState::Finished;
            }
        }
        let Some(from) = self
            .partition
            .next_offset(&self.rules)
            .filter(|from| from.get() < RECORDS)
        else {
            return;
        };
        let end = RECORDS.min((from.get() / BATCH + 3) * BATCH);
        let batches = (from.get() / BATCH * BATCH..end)
            .step_by(BATCH as usize)
            .map(|base| BatchSpan {
                offsets: Offset::new(base)..Offset::new(base + BATCH),
                is_deliverable: is_deliverable(base),
            });
        let id = member_id(member);
        let batches = Vec::from_iter(batches);
        let request = AcquireRequest {
            member: &id,
            records,
            is_strict,
        };
        let acquired = self.partition.acquire(
            request,
            from..Offset::new(end),
            &batches,
            &self.rules,
            self.now,
        );
        let mut count = 0;
        for range in acquired {
            for offset in range.offsets.start.get()..range.offsets.end.get() {
                let record = &mut self.model[offset as usize];
                assert!(
                    is_deliverable(offset)
                        && (record.state, record.lock) == (RecordState::Open, None),
                    "{offset}"
                );
                record.delivery_count += 1;
                record.lock = Some((member, self.now + LOCK));
                assert_eq!(record.delivery_count, range.delivery_count);
                count += 1;
            }
        }
        assert!(count <= records + if is_strict { 0 } else { BATCH - 1 });
        assert!(
            count > 0 || !is_deliverable(from.get()),
            "{from} is available"
        );
    }

    fn acknowledge(
        &mut self,
        member: usize,
        (nth, count): (usize, i64),
        ack_type: AcknowledgeType,
    ) {
        let holds = |record: &Record| record.lock.is_some_and(|(holder, _)| holder == member);
        let held = Vec::from_iter((0..RECORDS).filter(|at| holds(&self.model[*at as usize])));
        let Some(first) = nth.checked_rem(held.len()).map(|nth| held[nth]) else {
            return;
        };
        let end = RECORDS.min(first + count);
        let acknowledgements = [Acknowledgement {
            offsets: Offset::new(first)..Offset::new(end),
            ack_type,
        }];
        let result = self.partition.acknowledge(
            &member_id(member),
            &acknowledgements,
            &self.rules,
            self.now,
        );
        let records = &mut self.model[first as usize..end as usize];
        assert_eq!(result.is_ok(), records.iter().all(holds));
        for record in records.iter_mut().filter(|_| result.is_ok()) {
            match ack_type {
                AcknowledgeType::Accept => record.end_as(RecordState::Finished, &self.rules),
                AcknowledgeType::Reject => record.end_as(RecordState::Rejected, &self.rules),
                AcknowledgeType::Release => record.release(&self.rules),
                AcknowledgeType::Renew => record.lock = Some((member, self.now + LOCK)),
            }
        }
    }

    fn release_if(&mut self, ends: impl Fn((usize, Instant)) -> bool) {
        let records = self
            .model
            .iter_mut()
            .filter(|record| record.lock.is_some_and(&ends));
        records.for_each(|record| record.release(&self.rules));
    }

    /// Compares the state that would be stored.
    fn check(&self) {
        let state = self.partition.snapshot(&SharePartitionState::default());
        for (offset, record) in (0..)
            .zip(&self.model)
            .filter(|(offset, _)| is_deliverable(*offset))
        {
            let stored = match state.runs.iter().find(|run| offset < run.end.get()) {
                _ if Some(Offset::new(offset)) < state.start => (RecordState::Finished, 0),
                Some(run) => (run.state, run.delivery_count),
                None => (RecordState::Open, 0),
            };
            let ended = record.delivery_count - i16::from(record.lock.is_some());
            assert_eq!(
                stored,
                (
                    record.state,
                    if record.state == RecordState::Finished {
                        0
                    } else {
                        ended
                    }
                ),
                "{offset}"
            );
        }
        let locks = self.model.iter().filter_map(|record| record.lock);
        assert_eq!(self.partition.acquired(), locks.clone().count() as i64);
        assert_eq!(
            self.partition.next_deadline(),
            locks.map(|(_, until)| until).min()
        );
        assert!(self.partition.acquired() < self.rules.unfinished_max + BATCH);
    }

    /// One member accepts the rest.
    fn drain(mut self) {
        (0..3).for_each(|member| self.perform(Step::Leave(member)));
        for _ in 0..2 * RECORDS {
            self.fetch(0, 1, true);
            self.acknowledge(0, (0, 1), AcknowledgeType::Accept);
            self.perform(Step::WriteDeadLetters);
        }
        let state = self.partition.snapshot(&SharePartitionState::default());
        assert_eq!(
            (state.start, state.runs),
            (Some(Offset::new(RECORDS)), Vec::new())
        );
    }
}

impl Record {
    fn release(&mut self, rules: &ShareRules) {
        self.lock = None;
        if self.delivery_count >= rules.delivery_count_max {
            self.end_as(RecordState::Exhausted, rules);
        }
    }

    fn end_as(&mut self, state: RecordState, rules: &ShareRules) {
        self.state = if rules.has_dead_letters {
            state
        } else {
            RecordState::Finished
        };
        self.lock = None;
    }
}
