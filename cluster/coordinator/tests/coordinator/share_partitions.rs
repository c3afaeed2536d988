//! Members fetch, acknowledge, leave and time out, while leaders change and retention deletes records.
//! A share partition has to agree with a model that keeps one entry for each record.

use std::time::Duration;

use klamm_coordinator::MemberId;
use klamm_coordinator::share_partition::{
    BatchSpan, Demand, Fate, SharePartition, SharePartitionState, ShareRules, Verdict,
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
    /// A verdict about some records from the member's `nth` one on, which it may not all have.
    Acknowledge {
        member: usize,
        nth: usize,
        count: i64,
        verdict: Verdict,
    },
    Leave(usize),
    Tick,
    Bury,
    Delete(i64),
    FailOver,
}

fn step() -> impl Strategy<Value = Step> {
    let verdicts = [
        Verdict::Accept,
        Verdict::Release,
        Verdict::Release,
        Verdict::Reject,
        Verdict::Renew,
    ];
    prop_oneof![
        8 => (0..3usize, 1..10i64, any::<bool>()).prop_map(|(member, records, is_strict)| Step::Fetch { member, records, is_strict }),
        12 => (0..3usize, 0..8usize, 1..5i64, proptest::sample::select(verdicts.to_vec()))
            .prop_map(|(member, nth, count, verdict)| Step::Acknowledge { member, nth, count, verdict }),
        1 => (0..3usize).prop_map(Step::Leave),
        3 => Just(Step::Tick),
        2 => Just(Step::Bury),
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
    fate: Fate,
    deliveries: i16,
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
fn is_wanted(offset: i64) -> bool {
    offset / BATCH % 4 != 2
}

fn member_id(member: usize) -> MemberId {
    MemberId::new(&member.to_string())
}

impl Scene {
    fn new(has_dead_letters: bool) -> Self {
        let record = Record {
            fate: Fate::Open,
            deliveries: 0,
            lock: None,
        };
        Self {
            partition: SharePartition::new(&SharePartitionState::default(), Offset::ZERO),
            model: vec![record; RECORDS as usize],
            rules: ShareRules {
                lock: LOCK,
                deliveries_max: 4,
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
                verdict,
            } => self.acknowledge(member, (nth, count), verdict),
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
            Step::Bury => {
                let Some(dead) = self.partition.next_dead() else {
                    return;
                };
                for record in &mut self.model
                    [dead.offsets.start.get() as usize..dead.offsets.end.get() as usize]
                {
                    assert_eq!(
                        (record.fate, record.deliveries),
                        (dead.fate, dead.deliveries)
                    );
                    record.fate = Fate::Finished;
                }
                self.partition.buried(dead.offsets);
            }
            Step::Delete(below) => self.log_start = self.log_start.max(below),
            Step::FailOver => {
                let stored = self
                    .partition
                    .state(&SharePartitionState::default())
                    .encode();
                self.partition = SharePartition::new(
                    &SharePartitionState::decode(&stored).unwrap(),
                    Offset::ZERO,
                );
                for record in &mut self.model {
                    record.deliveries -= i16::from(record.lock.take().is_some());
                }
            }
        }
    }

    fn fetch(&mut self, member: usize, records: i64, is_strict: bool) {
        self.partition.skip_to(Offset::new(self.log_start));
        for record in &mut self.model[..self.log_start as usize] {
            if (record.fate, record.lock) == (Fate::Open, None) {
                record.fate = Fate::Finished;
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
                is_wanted: is_wanted(base),
            });
        let (id, batches) = (member_id(member), Vec::from_iter(batches));
        let demand = Demand {
            member: &id,
            records,
            is_strict,
        };
        let acquired = self.partition.acquire(
            demand,
            (from..Offset::new(end), &batches),
            (&self.rules, self.now),
        );
        let mut count = 0;
        for range in acquired {
            for offset in range.offsets.start.get()..range.offsets.end.get() {
                let record = &mut self.model[offset as usize];
                assert!(
                    is_wanted(offset) && (record.fate, record.lock) == (Fate::Open, None),
                    "{offset}"
                );
                (record.deliveries, record.lock) =
                    (record.deliveries + 1, Some((member, self.now + LOCK)));
                assert_eq!(record.deliveries, range.deliveries);
                count += 1;
            }
        }
        assert!(count <= records + if is_strict { 0 } else { BATCH - 1 });
        assert!(count > 0 || !is_wanted(from.get()), "{from} is available");
    }

    fn acknowledge(&mut self, member: usize, (nth, count): (usize, i64), verdict: Verdict) {
        let holds = |record: &Record| record.lock.is_some_and(|(holder, _)| holder == member);
        let held = Vec::from_iter((0..RECORDS).filter(|at| holds(&self.model[*at as usize])));
        let Some(first) = nth.checked_rem(held.len()).map(|nth| held[nth]) else {
            return;
        };
        let end = RECORDS.min(first + count);
        let verdicts = [(Offset::new(first)..Offset::new(end), verdict)];
        let result =
            self.partition
                .acknowledge(&member_id(member), &verdicts, (&self.rules, self.now));
        let records = &mut self.model[first as usize..end as usize];
        assert_eq!(result.is_ok(), records.iter().all(holds));
        for record in records.iter_mut().filter(|_| result.is_ok()) {
            match verdict {
                Verdict::Accept => record.end_as(Fate::Finished, &self.rules),
                Verdict::Reject => record.end_as(Fate::Rejected, &self.rules),
                Verdict::Release => record.release(&self.rules),
                Verdict::Renew => record.lock = Some((member, self.now + LOCK)),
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
        let state = self.partition.state(&SharePartitionState::default());
        for (offset, record) in (0..)
            .zip(&self.model)
            .filter(|(offset, _)| is_wanted(*offset))
        {
            let stored = match state.runs.iter().find(|run| offset < run.end.get()) {
                _ if Some(Offset::new(offset)) < state.start => (Fate::Finished, 0),
                Some(run) => (run.fate, run.deliveries),
                None => (Fate::Open, 0),
            };
            let ended = record.deliveries - i16::from(record.lock.is_some());
            assert_eq!(
                stored,
                (
                    record.fate,
                    if record.fate == Fate::Finished {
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
            self.acknowledge(0, (0, 1), Verdict::Accept);
            self.perform(Step::Bury);
        }
        let state = self.partition.state(&SharePartitionState::default());
        assert_eq!(
            (state.start, state.runs),
            (Some(Offset::new(RECORDS)), Vec::new())
        );
    }
}

impl Record {
    fn release(&mut self, rules: &ShareRules) {
        self.lock = None;
        if self.deliveries >= rules.deliveries_max {
            self.end_as(Fate::Exhausted, rules);
        }
    }

    fn end_as(&mut self, fate: Fate, rules: &ShareRules) {
        (self.fate, self.lock) = (
            if rules.has_dead_letters {
                fate
            } else {
                Fate::Finished
            },
            None,
        );
    }
}
