//! The accumulator against logs that check sequences as a broker does, with lost requests, lost
//! responses, outages and invalid records.

use std::collections::BTreeSet;

use klamm_model::record_batch::RecordBatch;
use klamm_model::{Offset, Timestamp};
use klamm_protocol::ErrorCode;
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

use super::*;
use crate::Position;

const PARTITIONS: usize = 3;
const TIMEOUT: Duration = Duration::from_secs(1);
/// The logs' `max.message.bytes`: a few records.
const BATCH_BYTES_MAX: usize = 400;

/// A record's value is its number. These are refused by name, and for their size.
fn is_invalid(number: u32) -> bool {
    number % 50 == 7
}

fn is_too_large(number: u32) -> bool {
    number % 70 == 9
}

#[derive(Default)]
struct Log {
    numbers: Vec<u32>,
    /// Of each producer id: its epoch, and the first sequence, count and offset of its last batch.
    producers: BTreeMap<ProducerId, (i16, i32, usize, usize)>,
}

impl Log {
    fn append(&mut self, mut bytes: Bytes) -> Result<Append, Rejection> {
        if bytes.len() > BATCH_BYTES_MAX {
            return Err(rejection(ErrorCode::MessageTooLarge));
        }
        let batch = RecordBatch::parse(&mut bytes).unwrap();
        let records = batch.records(usize::MAX).unwrap();
        let values = records.map(|record| record.unwrap().value.unwrap());
        let numbers: Vec<_> = values
            .map(|value| u32::from_be_bytes(value[..4].try_into().unwrap()))
            .collect();
        if let Some(index) = numbers.iter().position(|number| is_invalid(*number)) {
            let invalid_records = BTreeMap::from([(index, "invalid".to_owned())]);
            return Err(Rejection {
                invalid_records,
                ..rejection(ErrorCode::InvalidRecord)
            });
        }
        let header = batch.header();
        let new = (
            header.producer_epoch().0,
            header.base_sequence(),
            numbers.len(),
        );
        let at = |offset: usize| Append {
            base_offset: Offset::new(offset as i64),
            time: None,
        };
        if let Some(&(epoch, sequence, count, offset)) = self.producers.get(&header.producer_id()) {
            if (epoch, sequence, count) == new {
                return Ok(at(offset));
            }
            let expected = if new.0 > epoch {
                0
            } else {
                sequence + count as i32
            };
            assert!(
                new.0 >= epoch && new.1 == expected,
                "{new:?} after {epoch} {sequence}"
            );
        }
        let offset = self.numbers.len();
        self.producers
            .insert(header.producer_id(), (new.0, new.1, new.2, offset));
        self.numbers.extend(numbers);
        Ok(at(offset))
    }
}

fn rejection(code: ErrorCode) -> Rejection {
    Rejection {
        error: ProduceError::new(code, None),
        invalid_records: BTreeMap::new(),
    }
}

struct World {
    accumulator: Accumulator<u32>,
    topic: TopicName,
    logs: [Log; PARTITIONS],
    requests: Vec<Request>,
    random: ChaCha8Rng,
    now: Instant,
    /// Of a hundred requests, this many are lost, and as many responses.
    losses: u32,
    ids: i64,
}

impl World {
    fn new(seed: u64) -> Self {
        Self {
            accumulator: Accumulator::new(TIMEOUT),
            topic: TopicName::new("t").unwrap(),
            logs: Default::default(),
            requests: Vec::new(),
            random: ChaCha8Rng::seed_from_u64(seed),
            now: Instant::START,
            losses: 0,
            ids: 0,
        }
    }

    fn below(&mut self, bound: u32) -> u32 {
        self.random.next_u32() % bound
    }

    fn push(&mut self, number: u32) {
        let mut value = number.to_be_bytes().to_vec();
        value.resize(if is_too_large(number) { 500 } else { 40 }, 0);
        let record = Record {
            timestamp: Timestamp(1),
            key: None,
            value: Some(value.into()),
            headers: Vec::new(),
        };
        let partition = self
            .accumulator
            .keyless_partition(self.now, &self.topic, PARTITIONS);
        self.accumulator
            .push(self.now, &self.topic, partition, record, number);
    }

    fn step(&mut self) {
        self.now = self.now + Duration::from_millis(2);
        self.requests.extend(self.accumulator.poll(self.now));
        for request in std::mem::take(&mut self.requests) {
            match self.below(3) {
                0 => self.requests.push(request),
                _ => self.answer(request),
            }
        }
    }

    fn answer(&mut self, request: Request) {
        let arrives = self.below(100) >= self.losses;
        let returns = self.below(100) >= self.losses;
        match request {
            Request::ProducerId => {
                self.ids += 1;
                self.accumulator
                    .on_producer_id(self.now, returns.then_some(ProducerId(self.ids)));
            }
            Request::Leaders(topic) => {
                let leaders = (0..PARTITIONS).map(|_| Some(BrokerId(self.below(2) as i32)));
                let leaders = leaders.filter(|_| returns).collect();
                self.accumulator.on_leaders(self.now, &topic, Ok(leaders));
            }
            Request::Produce(destination, batches) => {
                let results = batches.into_iter().map(|batch| {
                    let log = &mut self.logs[batch.partition.0 as usize];
                    let result = arrives.then(|| log.append(batch.bytes));
                    let lost = Err(rejection(ErrorCode::NetworkException));
                    BatchResult {
                        topic: batch.topic,
                        partition: batch.partition,
                        result: result.filter(|_| returns).unwrap_or(lost),
                    }
                });
                self.accumulator
                    .on_produce_response(self.now, destination, results);
            }
        }
    }

    /// Runs until each record has its outcome, and compares those with the logs.
    fn finish(mut self, count: u32) -> BTreeMap<u32, Result<Position, ProduceError>> {
        let deadline = self.now + 2 * TIMEOUT;
        while self.accumulator.has_records() {
            assert!(self.now < deadline);
            self.step();
        }
        assert_eq!(self.accumulator.outcomes.len(), count as usize);
        let outcomes: BTreeMap<_, _> = self.accumulator.outcomes.into_iter().collect();
        assert_eq!(outcomes.len(), count as usize);
        let mut written = BTreeSet::new();
        for log in &self.logs {
            assert!(log.numbers.is_sorted());
            assert!(log.numbers.iter().all(|number| written.insert(*number)));
        }
        for (number, outcome) in &outcomes {
            match outcome {
                Ok(at) => {
                    let log = &self.logs[at.partition.0 as usize];
                    assert_eq!(log.numbers[at.offset.get() as usize], *number);
                }
                Err(error) => assert!(error.may_be_written || !written.contains(number)),
            }
        }
        outcomes
    }
}

#[test]
fn acknowledged_records_are_written_once_and_in_order_whatever_is_lost() {
    let mut doubtful = 0;
    for seed in 0..40 {
        println!("seed {seed}");
        let mut world = World::new(seed);
        for number in 0..2_000 {
            if number % 700 == 0 {
                world.losses = [0, 10, 60, 100][world.below(4) as usize];
            }
            world.push(number);
            world.step();
        }
        let outcomes = world.finish(2_000).into_values();
        doubtful += outcomes
            .filter(|outcome| outcome.as_ref().is_err_and(|error| error.may_be_written))
            .count();
    }
    assert!(doubtful > 0);
}

#[test]
fn new_batches_take_another_producer_id_once_theirs_is_given_up() {
    let mut world = World::new(1);
    for number in 0..6 {
        if number == 3 {
            world.accumulator.give_up_ids_below(ProducerId(2));
        }
        for partition in 0..PARTITIONS {
            let record = Record {
                timestamp: Timestamp(1),
                key: None,
                value: Some(vec![0; 4].into()),
                headers: Vec::new(),
            };
            let partition = PartitionIndex(partition as i32);
            world
                .accumulator
                .push(world.now, &world.topic, partition, record, number);
        }
        while world.accumulator.has_records() {
            world.step();
        }
    }
    for log in &world.logs {
        let ids = Vec::from_iter(log.producers.keys().map(|id| id.0));
        assert_eq!((ids, log.numbers.len()), (vec![1, 2], 6));
    }
}

#[test]
fn a_bad_record_fails_alone() {
    let mut world = World::new(1);
    for number in 0..300 {
        world.push(number);
        if number % 3 == 0 {
            world.step();
        }
    }
    for (number, outcome) in world.finish(300) {
        let expected = if is_too_large(number) {
            Some(ErrorCode::MessageTooLarge)
        } else {
            is_invalid(number).then_some(ErrorCode::InvalidRecord)
        };
        assert_eq!(outcome.err().map(|error| error.code), expected, "{number}");
    }
}

/// Writes record 0 to one partition, and a new invalid record before each attempt. The first attempts get no
/// response, and the leader refuses invalid records with `code`. Returns the errors of records 0 and 7.
fn errors_beside_invalid_records(lost_attempts: u32, code: ErrorCode) -> [Option<ErrorCode>; 2] {
    let mut world = World::new(4);
    let leaders = || Ok(vec![Some(BrokerId(0)), None, None]);
    world
        .accumulator
        .on_producer_id(world.now, Some(ProducerId(1)));
    world
        .accumulator
        .on_leaders(world.now, &world.topic, leaders());
    world.push(0);
    for attempt in 0..3 {
        world
            .accumulator
            .on_leaders(world.now, &world.topic, leaders());
        world.push(attempt * 50 + 7);
        world.now = world.now + RETRY_PAUSE;
        let Some(Request::Produce(destination, mut batches)) =
            world.accumulator.poll(world.now).pop()
        else {
            panic!("a batch is due");
        };
        let PartitionBatch {
            topic,
            partition,
            bytes,
        } = batches.remove(0);
        let result = match attempt < lost_attempts {
            true => Err(rejection(ErrorCode::NetworkException)),
            false => world.logs[0].append(bytes).map_err(|refusal| Rejection {
                error: ProduceError::new(code, None),
                ..refusal
            }),
        };
        let result = BatchResult {
            topic,
            partition,
            result,
        };
        world
            .accumulator
            .on_produce_response(world.now, destination, [result]);
    }
    let outcomes = BTreeMap::from_iter(world.accumulator.outcomes);
    [0, 7].map(|number| outcomes[&number].as_ref().err().map(|error| error.code))
}

#[test]
fn a_stream_of_invalid_or_unchecked_records_does_not_starve_the_others() {
    for code in [ErrorCode::InvalidRecord, ErrorCode::NotEnoughReplicas] {
        assert_eq!(errors_beside_invalid_records(0, code), [None, Some(code)]);
    }
}

#[test]
fn after_a_lost_response_only_the_invalid_record_gets_a_permanent_error() {
    let errors = errors_beside_invalid_records(1, ErrorCode::InvalidRecord);
    assert_eq!(
        errors,
        [ErrorCode::NetworkException, ErrorCode::InvalidRecord].map(Some)
    );
}

#[test]
fn a_producer_id_is_replaced_when_its_epochs_are_used_up() {
    let mut world = World::new(2);
    let mut count = 0;
    while world.ids < 2 {
        // Each invalid record costs an epoch.
        world.push(count * 50 + 7);
        count += 1;
        while world.accumulator.has_records() {
            world.step();
        }
        assert!(count < 33_000);
    }
    let last = count * 350;
    world.push(last);
    assert!(world.finish(count + 1)[&last].is_ok());
}

#[test]
fn records_without_a_key_use_all_partitions_that_have_a_leader() {
    let mut world = World::new(3);
    let leaders = vec![Some(BrokerId(0)), None, Some(BrokerId(0))];
    world
        .accumulator
        .on_leaders(world.now, &world.topic, Ok(leaders));
    world
        .accumulator
        .on_producer_id(world.now, Some(ProducerId(1)));
    for number in 0..6 {
        world.push(number);
        for request in world.accumulator.poll(world.now) {
            world.answer(request);
        }
    }
    assert_eq!(world.logs.map(|log| log.numbers.len()), [3, 0, 3]);
}

#[test]
fn a_topic_that_waits_for_the_relay_shares_neither_requests_nor_their_limit() {
    let now = Instant::START;
    let [fast, slow] = ["fast", "slow"].map(|name| TopicName::new(name).unwrap());
    let mut accumulator = Accumulator::new(TIMEOUT);
    accumulator.relayed_topics.insert(slow.clone());
    accumulator.on_producer_id(now, Some(ProducerId(1)));
    // Returns the number of batches in each request. None is ever answered.
    let mut send = |topics: &[&TopicName], partition: usize| {
        for topic in topics {
            accumulator.on_leaders(now, topic, Ok(vec![Some(BrokerId(1)); partition + 1]));
            let record = Record {
                timestamp: Timestamp(0),
                key: None,
                value: None,
                headers: Vec::new(),
            };
            accumulator.push(now, topic, PartitionIndex(partition as i32), record, ());
        }
        let sizes = accumulator
            .poll(now)
            .into_iter()
            .map(|request| match request {
                Request::Produce(_, batches) => batches.len(),
                other => panic!("{other:?}"),
            });
        sizes.collect::<Vec<_>>()
    };
    assert_eq!(send(&[&fast, &slow], 0), [1, 1]);
    for partition in 1..IN_FLIGHT_MAX {
        assert_eq!(send(&[&slow], partition), [1]);
    }
    assert_eq!(send(&[&slow], IN_FLIGHT_MAX), [0; 0]);
    assert_eq!(send(&[&fast], 1), [1]);
}
