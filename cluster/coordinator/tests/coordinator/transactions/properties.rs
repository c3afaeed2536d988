//! Tests that these promises hold for any order of requests, lost appends, markers, deadlines,
//! failovers and power failures:
//! - Every request is answered exactly once.
//! - A reply or marker is sent only after its record is visible or synced, whichever it needs.
//! - No two producers receive the same producer id and epoch.
//! - A transaction has one result: the one in its markers, and in the replies about it.
//! - It is complete only when all of its partitions are marked.
//! - The state is the same as after a replay of the log.
//! - Every transaction ends.

use std::collections::BTreeMap;
use std::time::Duration;

use klamm_coordinator::record::transaction::{TransactionRecord, transaction_record};
use klamm_coordinator::transactions::{
    Config, End, Enlist, Init, Markers, Producer, Reply, Request, Transaction, TransactionResult,
    TransactionState, TransactionVersion,
};
use klamm_coordinator::{AppendError, Token};
use klamm_model::{ProducerEpoch, ProducerId, TopicPartition};
use proptest::prelude::*;

use super::world::{News, Observation, World};

const IDS: [&str; 2] = ["t", "u"];
const TIMEOUT_MS: i32 = 3_000;

#[derive(Clone, Debug)]
enum Step {
    /// `producer` counts back from the latest one.
    Init {
        id: usize,
        producer: Option<usize>,
    },
    Enlist {
        id: usize,
        producer: usize,
        partition: i32,
        verify_only: bool,
        version: TransactionVersion,
    },
    End {
        id: usize,
        producer: usize,
        result: TransactionResult,
        version: TransactionVersion,
    },
    Advance {
        millis: u64,
    },
    ChangeClock {
        millis: i64,
    },
    HoldAppends,
    HoldMarkers,
    HoldProducerIds,
    Write {
        fails: bool,
    },
    Sync,
    Mark,
    DeliverProducerIds,
    Release,
    FailOver {
        kept: usize,
    },
    LoseInvisible,
    LosePower,
    Resign,
}

fn step() -> impl Strategy<Value = Step> {
    let id = 0..IDS.len();
    // Mostly the latest producer, sometimes one that was fenced.
    let producer = prop_oneof![8 => Just(0usize), 2 => 1..3usize];
    let version = prop_oneof![
        1 => Just(TransactionVersion::V1),
        3 => Just(TransactionVersion::V2),
    ];
    let result = prop_oneof![
        Just(TransactionResult::Commit),
        Just(TransactionResult::Abort)
    ];
    prop_oneof![
        6 => (id.clone(), proptest::option::of(producer.clone()))
            .prop_map(|(id, producer)| Step::Init { id, producer }),
        14 => (id.clone(), producer.clone(), 0..4, proptest::bool::weighted(0.2), version.clone())
            .prop_map(|(id, producer, partition, verify_only, version)| {
                Step::Enlist { id, producer, partition, verify_only, version }
            }),
        12 => (id, producer, result, version)
            .prop_map(|(id, producer, result, version)| Step::End { id, producer, result, version }),
        4 => (0..500u64).prop_map(|millis| Step::Advance { millis }),
        1 => (0..10_000u64).prop_map(|millis| Step::Advance { millis }),
        1 => (-5_000..5_000i64).prop_map(|millis| Step::ChangeClock { millis }),
        3 => Just(Step::HoldAppends),
        3 => Just(Step::HoldMarkers),
        1 => Just(Step::HoldProducerIds),
        8 => proptest::bool::weighted(0.2).prop_map(|fails| Step::Write { fails }),
        4 => Just(Step::Sync),
        5 => Just(Step::Mark),
        1 => Just(Step::DeliverProducerIds),
        2 => Just(Step::Release),
        2 => (0..4usize).prop_map(|kept| Step::FailOver { kept }),
        1 => Just(Step::LoseInvisible),
        1 => Just(Step::LosePower),
        1 => Just(Step::Resign),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1_000, failure_persistence: None, ..ProptestConfig::default() })]
    #[test]
    fn random_schedules_preserve_the_invariants(steps in proptest::collection::vec(step(), 1..150)) {
        let mut clients = Clients::new();
        for step in steps {
            clients.step(step);
            clients.check_news();
            clients.check_marking();
            clients.check_replay();
        }
        clients.check_end();
    }
}

struct Clients {
    world: World,
    /// The producers of each id, in the order of their replies.
    producers: [Vec<Producer>; IDS.len()],
    asked: BTreeMap<Token, Request>,
    /// What each producer that was handed out was exchanged for.
    exchanged: Vec<(Producer, Option<Producer>)>,
    /// The results of transactions of version 2, by the producer id and epoch of their markers.
    results: BTreeMap<(i64, i16), TransactionResult>,
    latest_wall_offset: i64,
}

impl Clients {
    fn new() -> Self {
        let config = Config {
            id_expiration: Duration::from_secs(30),
            ..Config::default()
        };
        let mut clients = Self {
            world: World::new(config),
            producers: Default::default(),
            asked: BTreeMap::new(),
            exchanged: Vec::new(),
            results: BTreeMap::new(),
            latest_wall_offset: 0,
        };
        clients.begin_with_high_epoch();
        clients
    }

    /// The epochs of the first id are nearly used up.
    fn begin_with_high_epoch(&mut self) {
        let producer = Producer {
            id: ProducerId(7),
            epoch: ProducerEpoch(32_763),
        };
        let transaction = Transaction {
            producer_id: producer.id,
            epoch: producer.epoch,
            previous_producer_id: Some(producer.id),
            next_producer_id: None,
            renewed: false,
            timeout_ms: TIMEOUT_MS,
            state: TransactionState::Empty,
            partitions: Default::default(),
            changed: self.world.now().wall,
            started: None,
            version: TransactionVersion::V1,
        };
        let record = transaction_record(IDS[0], Some(&transaction));
        self.world.log.push(record);
        self.world.visible = 1;
        self.world.synced = 1;
        self.world.fail_over(0);
        self.producers[0].push(producer);
        self.exchanged.push((producer, None));
    }

    fn step(&mut self, step: Step) {
        match step {
            Step::Init { id, producer } => {
                let producer = match producer {
                    None => Some(Producer::NONE),
                    Some(back) => self.producer(id, back),
                };
                if let Some(producer) = producer {
                    self.ask(Request::Init(Init {
                        transactional_id: IDS[id].to_owned(),
                        timeout_ms: TIMEOUT_MS,
                        producer,
                    }));
                }
            }
            Step::Enlist {
                id,
                producer,
                partition,
                verify_only,
                version,
            } => {
                if let Some(producer) = self.producer(id, producer) {
                    let partition = format!("p-{partition}");
                    self.ask(Request::Enlist(Enlist {
                        transactional_id: IDS[id].to_owned(),
                        producer,
                        partitions: vec![TopicPartition::parse(&partition).unwrap()],
                        verify_only,
                        version,
                    }));
                }
            }
            Step::End {
                id,
                producer,
                result,
                version,
            } => {
                if let Some(producer) = self.producer(id, producer) {
                    self.ask(Request::End(End {
                        transactional_id: IDS[id].to_owned(),
                        producer,
                        result,
                        version,
                    }));
                }
            }
            Step::Advance { millis } => self.world.advance(Duration::from_millis(millis)),
            Step::ChangeClock { millis } => {
                self.world.wall_offset += millis;
                self.latest_wall_offset = self.latest_wall_offset.max(self.world.wall_offset);
            }
            Step::HoldAppends => self.world.holds_appends = true,
            Step::HoldMarkers => self.world.holds_markers = true,
            Step::HoldProducerIds => self.world.holds_producer_ids = true,
            Step::Write { fails } => {
                let result = if fails {
                    Err(AppendError::NotAvailable)
                } else {
                    Ok(())
                };
                self.world.write_next(result);
            }
            Step::Sync => self.world.sync(),
            Step::Mark => {
                self.world.mark_next(1);
            }
            Step::DeliverProducerIds => self.world.deliver_producer_ids(),
            Step::Release => self.world.release(),
            Step::FailOver { kept } => self.world.fail_over(kept),
            Step::LoseInvisible => self.world.lose_invisible(),
            Step::LosePower => self.world.lose_power(),
            Step::Resign => {
                self.world.resign();
                self.check_news();
                self.world.fail_over(0);
            }
        }
    }

    fn producer(&self, id: usize, back: usize) -> Option<Producer> {
        let producers = &self.producers[id];
        producers
            .get(producers.len().checked_sub(1 + back)?)
            .copied()
    }

    fn ask(&mut self, request: Request) {
        // The reply can come at once, so the token is not known yet.
        let token = self.world.request(request.clone());
        self.asked.insert(token, request);
    }

    fn check_news(&mut self) {
        for seen in std::mem::take(&mut self.world.seen) {
            match seen.news.clone() {
                News::Markers(markers) => self.check_markers(&seen, &markers),
                News::Reply(token, reply) => {
                    let request = self.asked.remove(&token).expect("it was asked");
                    self.check_reply(&seen, &request, &reply);
                }
            }
        }
    }

    fn check_reply(&mut self, seen: &Observation, request: &Request, reply: &Reply) {
        let id = request.transactional_id();
        match (request, reply) {
            (Request::Init(init), Reply::Init(Ok(producer))) => {
                let states = self.states(id, seen.synced);
                let is_it = |state: &Transaction| {
                    state.state == TransactionState::Empty && producer_of(state) == *producer
                };
                assert!(states.iter().any(is_it), "the epoch is synced");
                let before = (init.producer != Producer::NONE).then_some(init.producer);
                self.hand_out(id, *producer, before);
            }
            (Request::Enlist(enlist), Reply::Enlist(partitions)) => {
                let states = self.states(id, seen.visible);
                for (partition, _) in partitions.iter().filter(|(_, error)| error.is_none()) {
                    let has_it = |state: &Transaction| {
                        state.state == TransactionState::Ongoing
                            && producer_of(state) == enlist.producer
                            && state.partitions.contains(partition)
                    };
                    // The reply may have waited for an fsync. Meanwhile, the transaction may have ended.
                    assert!(states.iter().any(has_it), "it is visible");
                }
            }
            (Request::End(end), Reply::End(Ok(producer))) => {
                let states = self.states(id, seen.synced);
                let state = states.last().expect("the id exists");
                assert_eq!(result_of(state), Some(end.result), "the result is synced");
                assert_eq!(producer_of(state), *producer);
                if end.version == TransactionVersion::V2 {
                    let Producer { id: number, epoch } = end.producer;
                    self.check_result(number, ProducerEpoch(epoch.0 + 1), end.result);
                    self.hand_out(id, *producer, Some(end.producer));
                }
            }
            (Request::Init(_), Reply::Init(Err(_))) | (Request::End(_), Reply::End(Err(_))) => {}
            (request, reply) => panic!("{reply:?} is no reply to {request:?}"),
        }
    }

    fn check_markers(&mut self, seen: &Observation, markers: &Markers) {
        let is_it = |state: &Transaction| {
            result_of(state) == Some(markers.result)
                && state.producer_id == markers.producer.id
                && state.epoch == markers.producer.epoch
                && state.partitions.iter().eq(&markers.partitions)
        };
        let is_synced = |id: &&str| self.states(id, seen.synced).last().is_some_and(is_it);
        assert!(IDS.iter().any(is_synced), "the result is synced");
        if markers.version == TransactionVersion::V2 {
            let Producer { id, epoch } = markers.producer;
            self.check_result(id, epoch, markers.result);
        }
    }

    fn check_result(&mut self, id: ProducerId, epoch: ProducerEpoch, result: TransactionResult) {
        let before = self.results.insert((id.0, epoch.0), result);
        assert!(before.is_none_or(|before| before == result), "one result");
    }

    /// Checks that a producer is new, or was received in exchange for the same one before.
    fn hand_out(&mut self, id: &str, producer: Producer, before: Option<Producer>) {
        assert!(
            producer.epoch.0 < i16::MAX,
            "the highest epoch is for markers"
        );
        match self.exchanged.iter().find(|(other, _)| *other == producer) {
            Some((_, earlier)) => {
                assert!(before.is_some(), "a new producer has a new epoch");
                assert_eq!(*earlier, before, "a producer has one successor");
            }
            None => self.exchanged.push((producer, before)),
        }
        let index = IDS.iter().position(|other| *other == id).unwrap();
        self.producers[index].retain(|other| *other != producer);
        self.producers[index].push(producer);
    }

    /// The states of an id since it was last deleted, up to a position in the log.
    fn states(&self, id: &str, end: usize) -> Vec<Transaction> {
        let mut states = Vec::new();
        for record in &self.world.log[..end] {
            let record = TransactionRecord::decode(&record.key, record.value.as_deref());
            let record = record.expect("we wrote it").expect("it is a transaction");
            if record.transactional_id == id {
                match record.value {
                    Some(state) => states.push(state),
                    None => states.clear(),
                }
            }
        }
        states
    }

    /// Checks that a transaction is not complete while partitions have no marker.
    fn check_marking(&self) {
        for markers in &self.world.unmarked {
            let is_ending = |id: &&str| {
                let description = self.world.coordinator.describe(id);
                description.is_some_and(|description| {
                    let Producer { id, epoch } = markers.producer;
                    let is_it = description.producer_id == id && description.epoch == epoch;
                    is_it && description.state.as_str().starts_with("Prepare")
                })
            };
            assert!(IDS.iter().any(is_ending), "the transaction is ending");
        }
    }

    /// Checks that a new coordinator has the same state, except that it sends all markers again.
    fn check_replay(&self) {
        if !self.world.is_quiet() || self.world.visible != self.world.log.len() {
            return;
        }
        let live = &self.world.coordinator;
        let reloaded = self.world.reloaded();
        assert!(live.list().eq(reloaded.list()));
        for id in IDS {
            let [live, reloaded] = [live, &reloaded].map(|coordinator| {
                let mut description = coordinator.describe(id)?;
                if description.state != TransactionState::Ongoing {
                    description.partitions.clear();
                }
                Some(description)
            });
            assert_eq!(live, reloaded);
        }
    }

    /// Checks that requests and transactions come to an end when nothing fails any more.
    fn check_end(&mut self) {
        self.world.release();
        self.world.advance(Duration::from_secs(2));
        assert_eq!(self.world.waiting(), 0, "everyone is answered");
        self.check_news();
        self.world.wall_offset = self.latest_wall_offset;
        self.world.fail_over(0);
        self.world.advance(Duration::from_secs(10));
        self.check_news();
        for listing in self.world.coordinator.list() {
            let is_open = matches!(
                listing.state,
                TransactionState::Ongoing
                    | TransactionState::PrepareCommit
                    | TransactionState::PrepareAbort
            );
            assert!(!is_open, "{listing:?}");
        }
    }
}

/// The producer id and epoch that clients may use.
fn producer_of(state: &Transaction) -> Producer {
    let (id, epoch) = match state.next_producer_id {
        Some(id) => (id, ProducerEpoch(0)),
        None => (state.producer_id, state.epoch),
    };
    Producer { id, epoch }
}

fn result_of(state: &Transaction) -> Option<TransactionResult> {
    match state.state {
        TransactionState::Empty | TransactionState::Ongoing => None,
        TransactionState::PrepareCommit | TransactionState::CompleteCommit => {
            Some(TransactionResult::Commit)
        }
        TransactionState::PrepareAbort | TransactionState::CompleteAbort => {
            Some(TransactionResult::Abort)
        }
    }
}
