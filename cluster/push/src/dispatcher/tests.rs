//! Dispatchers in virtual time, with an endpoint that knows the order of each key.

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

use super::*;
use crate::{Commit, Format, Order};

const CALL_TIME: Duration = Duration::from_millis(20);
const DOWN: CallOutcome = CallOutcome::Unavailable {
    retry_after: None,
    is_throttled: false,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Record {
    partition: i32,
    key: u32,
    offset: i64,
}

enum Completion {
    Call(Call<Record>),
    DeadLetter(DeadLetter<Record>),
}

/// One process, with the logs, the committed offsets and the endpoint.
struct World {
    options: Options,
    dispatcher: Dispatcher<Record>,
    now: Instant,
    logs: Vec<Vec<Record>>,
    commits: Vec<Commit>,
    running: BTreeMap<(Instant, CallId), Completion>,
    /// The records that were delivered or written as dead letters, in that order.
    finished: Vec<Record>,
    dead: Vec<Record>,
    calls: usize,
    in_flight_max: usize,
    random: ChaCha8Rng,
}

fn source(partition: usize) -> SourcePartition {
    SourcePartition {
        is_redrive: false,
        partition: partition as i32,
    }
}

fn incoming(record: Record) -> IncomingRecord<Record> {
    IncomingRecord {
        source: source(record.partition as usize),
        offset: record.offset,
        key_hash: Some(record.key),
        bytes: 100,
        record,
    }
}

fn options(batch: u32, concurrency: u32) -> Options {
    Options {
        batch: Some(batch),
        concurrency,
        dead_letters: Some("dead".to_owned()),
        retry_pauses_ms: Some(vec![100, 200, 400, 800, 60_000]),
        ..Options::default()
    }
}

impl World {
    fn new(options: Options, partitions: usize, seed: u64) -> Self {
        let mut world = Self {
            dispatcher: Dispatcher::new(options.clone(), partitions),
            options,
            now: Instant::START,
            logs: vec![Vec::new(); partitions],
            commits: vec![Progress::at(0).commit(1, 0); partitions],
            running: BTreeMap::new(),
            finished: Vec::new(),
            dead: Vec::new(),
            calls: 0,
            in_flight_max: 0,
            random: ChaCha8Rng::seed_from_u64(seed),
        };
        (0..partitions).for_each(|partition| world.assign(partition));
        world
    }

    fn assign(&mut self, partition: usize) {
        let commit = &self.commits[partition];
        self.dispatcher
            .assign(source(partition), Progress::resume(commit));
        for record in &self.logs[partition][commit.offset as usize..] {
            self.dispatcher.push(self.now, incoming(*record));
        }
    }

    fn append(&mut self, count: usize, keys: u32) {
        for _ in 0..count {
            let key = self.random.next_u32() % keys;
            let partition = key as usize % self.logs.len();
            let record = Record {
                partition: partition as i32,
                key,
                offset: self.logs[partition].len() as i64,
            };
            self.logs[partition].push(record);
            self.dispatcher.push(self.now, incoming(record));
        }
    }

    fn commit(&mut self) {
        for AssignedPartition {
            source, progress, ..
        } in self.dispatcher.sources()
        {
            self.commits[source.partition as usize] = progress.commit(1, 0);
        }
    }

    fn is_done(&self) -> bool {
        self.dispatcher.first_records().next().is_none()
    }

    /// Runs for `time`, and wakes the dispatcher only when it has asked for that.
    fn run(&mut self, time: Duration, mut endpoint: impl FnMut(&[Record]) -> CallOutcome) {
        let end = self.now + time;
        loop {
            let wake_at = self.begin_calls();
            let next = self.running.keys().next().map(|(at, _)| *at);
            match next
                .into_iter()
                .chain(wake_at)
                .min()
                .filter(|at| *at <= end)
            {
                Some(at) => self.now = at,
                None => break self.now = end,
            }
            if next == Some(self.now) {
                let (_, completion) = self.running.pop_first().unwrap();
                self.complete(completion, &mut endpoint);
            }
        }
    }

    fn begin_calls(&mut self) -> Option<Instant> {
        loop {
            let call = match self.dispatcher.poll(self.now) {
                NextCall::Ready(call) => call,
                NextCall::Wait { until } => return until.inspect(|at| assert!(*at > self.now)),
            };
            assert!(call.records.len() <= self.options.batch.unwrap() as usize);
            let time = CALL_TIME + Duration::from_micros((self.random.next_u32() % 1_000).into());
            self.running
                .insert((self.now + time, call.id), Completion::Call(call));
            self.calls += 1;
            self.in_flight_max = self.in_flight_max.max(self.dispatcher.in_flight());
        }
    }

    fn complete(
        &mut self,
        completion: Completion,
        endpoint: &mut impl FnMut(&[Record]) -> CallOutcome,
    ) {
        match completion {
            Completion::Call(call) => {
                let CallEffects {
                    delivered: finished,
                    dead_letters,
                } = self
                    .dispatcher
                    .call_ended(self.now, call.id, &endpoint(&call.records));
                assert!(finished.iter().all(|record| call.records.contains(record)));
                self.finished.extend(finished);
                for dead_letter in dead_letters {
                    self.running.insert(
                        (self.now + CALL_TIME, dead_letter.id),
                        Completion::DeadLetter(dead_letter),
                    );
                }
            }
            Completion::DeadLetter(dead_letter) => {
                let is_written = !self.random.next_u32().is_multiple_of(20);
                if is_written {
                    self.dispatcher.dead_letter_written(dead_letter.id);
                } else {
                    self.dispatcher.dead_letter_failed(self.now, dead_letter.id);
                }
                self.finished
                    .extend(is_written.then_some(dead_letter.record));
                self.dead.extend(is_written.then_some(dead_letter.record));
            }
        }
    }

    /// Checks that each key's records were finished in order: one may be repeated, but none skipped,
    /// and the last one is last. Returns the number of repetitions.
    fn check_order(&self) -> usize {
        assert!(self.is_done());
        let mut by_key: BTreeMap<u32, (Vec<i64>, usize)> = BTreeMap::new();
        for record in self.logs.iter().flatten() {
            by_key.entry(record.key).or_default().0.push(record.offset);
        }
        for record in &self.finished {
            let (offsets, next) = by_key.get_mut(&record.key).unwrap();
            let index = offsets.binary_search(&record.offset).unwrap();
            assert!(index <= *next, "{record:?} has overtaken another");
            *next = index + 1;
        }
        assert!(
            by_key
                .values()
                .all(|(offsets, next)| offsets.len() == *next)
        );
        self.finished.len() - self.logs.iter().flatten().count()
    }
}

fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn accept(_: &[Record]) -> CallOutcome {
    CallOutcome::Delivered
}

fn reject(is_bad: impl Fn(&Record) -> bool) -> impl Fn(&[Record]) -> CallOutcome {
    move |records| {
        if records.iter().any(&is_bad) {
            CallOutcome::Rejected
        } else {
            CallOutcome::Delivered
        }
    }
}

#[test]
fn calls_outnumber_partitions_and_keys_stay_in_order() {
    let mut world = World::new(options(1, 200), 10, 0);
    world.append(9_000, 5_000);
    world.run(seconds(1), accept);
    assert_eq!((world.check_order(), world.in_flight_max), (0, 200));
}

#[test]
fn a_process_gets_the_part_of_the_limits_that_it_has_of_the_partitions() {
    let mut world = World::new(
        Options {
            rate: Some(300),
            ..options(1, 30)
        },
        3,
        0,
    );
    world.dispatcher.remove(source(2));
    world.append(10_000, 1_000);
    world.run(seconds(10), accept);
    assert!((1_995..=2_005).contains(&world.calls), "{}", world.calls);
}

#[test]
fn a_batch_waits_until_it_is_full_or_old() {
    let mut world = World::new(
        Options {
            wait_ms: 2_000,
            ..options(10, 5)
        },
        1,
        0,
    );
    world.append(25, 1_000);
    world.run(seconds(1), accept);
    assert_eq!((world.calls, world.finished.len()), (2, 20));
    world.run(seconds(2), accept);
    assert_eq!((world.calls, world.check_order()), (3, 0));
}

#[test]
fn bisection_finds_one_bad_record_in_a_thousand_with_few_calls() {
    let mut world = World::new(options(1_000, 4), 1, 0);
    world.append(1_000, 300);
    world.run(seconds(60), reject(|record| record.offset == 617));
    assert_eq!(
        (world.check_order(), world.dead.len(), world.dead[0].offset),
        (0, 1, 617)
    );
    assert!(world.calls <= 35, "{}", world.calls);
}

#[test]
fn a_partial_failure_repeats_only_the_named_record_and_the_rest_of_its_key() {
    let mut world = World::new(options(100, 1), 1, 0);
    world.append(100, 10);
    let bad = world.logs[0][50];
    let mut sent = Vec::new();
    world.run(seconds(60), |records| {
        sent.extend_from_slice(records);
        let failed = records.iter().position(|record| *record == bad);
        failed.map_or(CallOutcome::Delivered, |index| {
            CallOutcome::Partial(BTreeSet::from([index]))
        })
    });
    assert_eq!((world.check_order(), &world.dead[..]), (0, &[bad][..]));
    assert!(
        sent[100..]
            .iter()
            .all(|record| record.key == bad.key && record.offset >= 50)
    );
    assert_eq!(sent.iter().filter(|record| **record == bad).count(), 5);
}

#[test]
fn an_endpoint_that_fails_for_ten_minutes_causes_no_dead_letters_and_few_calls() {
    for (failure, calls_max) in [
        (DOWN, 60),
        (CallOutcome::Unanswered, 60),
        (CallOutcome::Rejected, 9_000),
    ] {
        let mut world = World::new(options(10, 16), 4, 0);
        world.append(1_000, 500);
        world.run(CALL_TIME * 3, accept);
        let before = world.calls;
        for _ in 0..600 {
            world.append(50, 500);
            world.run(seconds(1), |_| failure.clone());
        }
        assert!(
            world.dispatcher.is_failing() && world.calls - before <= calls_max,
            "{}",
            world.calls - before
        );
        world.run(seconds(150), accept);
        assert_eq!((world.check_order(), world.dead.len()), (0, 0));
    }
}

#[test]
fn while_nothing_succeeds_one_record_is_given_up_for_each_patience() {
    let mut world = World::new(
        Options {
            patience_ms: 600_000,
            ..options(1, 4)
        },
        1,
        0,
    );
    world.append(20, 20);
    world.run(seconds(599), |_| CallOutcome::Rejected);
    assert_eq!(world.dead.len(), 0);
    world.run(seconds(1_100), |_| CallOutcome::Rejected);
    assert_eq!(world.dead.len(), 2);
}

#[test]
fn a_lone_key_loses_its_bad_record_after_its_attempts_but_only_one_record_in_an_outage() {
    for batch in [1, 10] {
        let mut world = World::new(options(batch, 4), 1, 0);
        world.append(40, 1);
        world.run(seconds(20), reject(|record| record.offset % 15 == 14));
        assert_eq!((world.check_order(), world.dead.len()), (0, 2));

        world.append(40, 1);
        world.run(seconds(3_000), |_| CallOutcome::Rejected);
        assert_eq!(world.dead.len(), 3);
    }
}

#[test]
fn without_dead_letters_a_bad_record_holds_up_only_its_key() {
    let mut world = World::new(
        Options {
            dead_letters: None,
            ..options(10, 4)
        },
        1,
        0,
    );
    world.append(2_000, 50);
    let bad = world.logs[0][7];
    world.run(seconds(7_200), reject(|record| *record == bad));
    let is_held = |record: &&Record| record.key == bad.key && record.offset >= 7;
    assert_eq!(
        world.finished.len(),
        2_000 - world.logs[0].iter().filter(is_held).count()
    );
    world.run(seconds(70), accept);
    assert_eq!((world.check_order(), world.dead.len()), (0, 0));
}

#[test]
fn a_record_for_which_the_endpoint_is_unavailable_is_never_given_up() {
    let mut world = World::new(options(16, 1), 1, 0);
    world.append(1, 1);
    for _ in 0..900 {
        world.append(20, 4_000);
        world.run(seconds(1), |records| {
            if records[0].offset == 0 {
                DOWN
            } else {
                CallOutcome::Delivered
            }
        });
    }
    assert!(
        world
            .dispatcher
            .first_records()
            .all(|record| record.key == 0)
    );
    assert!(world.dead.is_empty());
}

#[test]
fn throttling_lowers_the_concurrency_and_retry_after_is_obeyed() {
    let mut world = World::new(options(1, 64), 1, 0);
    world.append(5_000, 4_000);
    let retry_after = Some(seconds(5));
    world.run(seconds(5), |_| CallOutcome::Unavailable {
        retry_after,
        is_throttled: true,
    });
    assert_eq!(world.calls, 64);
    world.in_flight_max = 0;
    world.run(Duration::from_millis(90), accept);
    assert!(
        (32..48).contains(&world.in_flight_max),
        "{}",
        world.in_flight_max
    );
    world.run(seconds(5), accept);
    assert_eq!((world.check_order(), world.in_flight_max), (0, 64));
}

#[test]
fn keys_stay_in_order_through_failures_handovers_and_crashes() {
    let mut repetitions = 0;
    for seed in 0..60 {
        println!("seed {seed}");
        let has_crashes = seed % 2 == 1;
        let mut dice = ChaCha8Rng::seed_from_u64(seed);
        let mut world = World::new(options([1, 7, 50][seed as usize % 3], 8), 3, seed);
        let is_bad = |record: &Record| record.offset % 97 == 13;
        let mut faults = ChaCha8Rng::seed_from_u64(!seed);
        let mut endpoint = |records: &[Record]| {
            let bad: BTreeSet<_> = (0..records.len())
                .filter(|index| is_bad(&records[*index]))
                .collect();
            match faults.next_u32() % 10 {
                0 => DOWN,
                _ if bad.is_empty() => CallOutcome::Delivered,
                1..5 => CallOutcome::Partial(bad),
                _ => CallOutcome::Rejected,
            }
        };
        for _ in 0..100 {
            world.append(15, 40);
            world.run(
                Duration::from_millis((dice.next_u32() % 150).into()),
                &mut endpoint,
            );
            let partition = dice.next_u32() as usize % 3;
            match dice.next_u32() % 12 {
                0..3 => world.commit(),
                3 => {
                    world.dispatcher.stop(source(partition));
                    while world.dispatcher.is_busy(source(partition)) {
                        world.run(Duration::from_millis(5), &mut endpoint);
                    }
                    world.commit();
                    world.assign(partition);
                }
                4 if has_crashes => {
                    world.running.clear();
                    world.dispatcher = Dispatcher::new(world.options.clone(), 3);
                    (0..3).for_each(|partition| world.assign(partition));
                }
                _ => {}
            }
        }
        world.run(seconds(100_000), &mut endpoint);
        let repeated = world.check_order();
        assert!(has_crashes || repeated == 0);
        assert!(!world.dead.is_empty() && world.dead.iter().all(is_bad));
        repetitions += repeated;
    }
    assert!(repetitions > 0);
}

#[test]
fn the_calls_of_a_lost_partition_do_not_finish_the_records_of_its_next_assignment() {
    let mut world = World::new(options(5, 1), 1, 0);
    world.append(5, 1);
    world.begin_calls();
    world.assign(0);
    world.run(seconds(1), accept);
    assert_eq!((world.calls, world.check_order()), (2, 0));
}

#[test]
fn the_success_of_another_member_counts_if_it_follows_the_refusal() {
    let mut world = World::new(options(1, 4), 1, 0);
    world.append(1, 1);
    world.dispatcher.note_success_elsewhere(world.now);
    world.run(seconds(300), |_| CallOutcome::Rejected);
    assert!(world.dead.is_empty() && world.dispatcher.is_awaiting_proof());
    world.dispatcher.note_success_elsewhere(world.now);
    world.run(seconds(90), |_| CallOutcome::Rejected);
    assert!(world.dead.len() == 1 && !world.dispatcher.is_awaiting_proof());
}

#[test]
fn by_default_the_attempts_of_a_record_span_minutes() {
    let mut world = World::new(
        Options {
            retry_pauses_ms: None,
            ..options(1, 4)
        },
        1,
        0,
    );
    for second in 0..200 {
        assert!(world.dead.is_empty() || second > 140, "{second}");
        world.append(5, 1_000);
        world.run(seconds(1), reject(|record| record.offset == 0));
    }
    assert_eq!(world.dead.len(), 1);
}

#[test]
fn however_a_record_fails_other_keys_wait_less_than_a_second() {
    let throttled = CallOutcome::Unavailable {
        retry_after: None,
        is_throttled: true,
    };
    for failure in [
        CallOutcome::Rejected,
        CallOutcome::Unanswered,
        DOWN,
        throttled,
    ] {
        for (batch, neighbours) in [(1, 0), (1, 40), (100, 0), (100, 40)] {
            let mut world = World::new(
                Options {
                    dead_letters: None,
                    ..options(batch, 16)
                },
                1,
                0,
            );
            let endpoint =
                |records: &[Record]| match records.iter().any(|record| record.offset == 0) {
                    true => failure.clone(),
                    false => CallOutcome::Delivered,
                };
            world.append(1 + neighbours, 4_000);
            for quiet in [45, 600, 0, 7] {
                world.run(seconds(1), endpoint);
                let waiting = world.dispatcher.first_records().count();
                assert_eq!(
                    waiting, 1,
                    "{failure:?}, batches of {batch}, {neighbours} neighbours"
                );
                world.run(seconds(quiet), endpoint);
                world.append(1, 4_000);
            }
        }
    }
}

#[test]
fn bad_records_on_a_quiet_topic_do_not_add_up_to_an_outage() {
    let mut world = World::new(options(1, 16), 1, 0);
    for _ in 0..20 {
        world.run(seconds(10), |_| CallOutcome::Unanswered);
        world.append(1, 4_000);
    }
    world.run(seconds(1), |records| {
        if records[0].offset == 19 {
            CallOutcome::Delivered
        } else {
            CallOutcome::Unanswered
        }
    });
    assert!(world.finished.contains(&world.logs[0][19]));
}

#[test]
fn a_record_that_always_times_out_becomes_a_dead_letter() {
    let endpoint = |records: &[Record]| {
        if records[0].offset == 0 {
            CallOutcome::Unanswered
        } else {
            CallOutcome::Delivered
        }
    };
    // With one key, no success shows that the endpoint works.
    for (keys, time) in [(1_000, seconds(10)), (1, seconds(3_700))] {
        let mut world = World::new(options(10, 4), 1, 0);
        world.append(100, keys);
        world.run(time, endpoint);
        assert_eq!(world.check_order(), 0);
        assert_eq!(world.dead, world.logs[0][..1]);
    }
}

/// Returns how many jobs a service with one worker does for 150 records. It also does those whose calls have timed out.
fn jobs_done_by_slow_service(job_time: Duration) -> usize {
    let options = Options {
        timeout_ms: 3_000,
        retry_pauses_ms: Some(vec![100, 1_000, 6_000, 12_000]),
        ..options(1, 16)
    };
    let timeout = options.timeout();
    let mut world = World::new(options, 1, 0);
    world.append(150, 4_000);
    let mut idle_at = world.now;
    let mut endings = BTreeMap::new();
    let mut jobs = 0;
    while !world.is_done() {
        let wake_at = match world.dispatcher.poll(world.now) {
            NextCall::Wait { until } => until,
            NextCall::Ready(call) => {
                jobs += 1;
                idle_at = idle_at.max(world.now) + job_time;
                let outcome = match idle_at <= world.now + timeout {
                    true => CallOutcome::Delivered,
                    false => CallOutcome::Unanswered,
                };
                endings.insert((idle_at.min(world.now + timeout), call.id), outcome);
                continue;
            }
        };
        let next_ending = endings.keys().next().map(|(at, _)| *at);
        world.now = next_ending.into_iter().chain(wake_at).min().unwrap();
        if next_ending == Some(world.now) {
            let ((_, id), outcome) = endings.pop_first().unwrap();
            let effects = world.dispatcher.call_ended(world.now, id, &outcome);
            assert!(effects.dead_letters.is_empty());
        }
    }
    jobs
}

#[test]
fn timeouts_lower_the_concurrency_so_that_a_slow_service_repeats_few_jobs() {
    let jobs = [100, 200, 300, 500].map(|ms| jobs_done_by_slow_service(Duration::from_millis(ms)));
    assert!(
        jobs[0] == 150 && jobs[1..3].iter().all(|jobs| *jobs <= 180),
        "{jobs:?}"
    );
    assert!(jobs[3] <= 200, "{jobs:?}");
}

#[test]
fn a_partition_stays_in_order_across_retries_if_its_options_say_so() {
    for (order, has_keys, is_in_order) in [
        (Some(Order::Partition), true, true),
        (Some(Order::Partition), false, true),
        (Some(Order::Key), false, false),
        (None, true, false),
        (None, false, true),
    ] {
        let options = Options {
            order,
            format: Some(Format::Lambda),
            ..options(10, 16)
        };
        let mut world = World::new(options, 1, 0);
        for offset in 0..500 {
            let record = Record {
                partition: 0,
                key: offset as u32,
                offset,
            };
            let incoming = IncomingRecord {
                key_hash: has_keys.then_some(record.key),
                ..incoming(record)
            };
            world.dispatcher.push(world.now, incoming);
        }
        let mut calls = 0;
        world.run(seconds(60), |_| {
            calls += 1;
            match calls % 7 {
                0 => CallOutcome::Partial(BTreeSet::from([0])),
                _ => CallOutcome::Delivered,
            }
        });
        assert_eq!(world.finished.len(), 500);
        assert_eq!(world.finished.is_sorted(), is_in_order, "{order:?}");
    }
}
