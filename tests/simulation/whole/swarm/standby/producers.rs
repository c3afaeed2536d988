//! The producers of the mirrored topics. Each talks only to its own region, whether that is the primary or the standby.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use klamm_coordinator::transactions::Producer;
use klamm_model::RecordBatch;
use klamm_model::record_batch::BatchBuilder;
use klamm_protocol::ErrorCode;
use tokio::time::{Instant, sleep};

use super::super::super::clients::{Client, producer};
use super::super::super::regions::Region;
use super::super::Swarm;
use super::super::plan::Step;
use super::super::transactions::Transactor;
use super::super::workload::{WRITE_TIMEOUT, await_result, locate, send_batch};
use super::ledger::{Location, PlacedRecord};
use super::{CLICKS, ORDERS, PARTITIONS, PAUSE, Standby, TOPICS};

/// How long a batch is repeated.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(20);

/// A batch that has no offsets yet.
struct Batch {
    topic: &'static str,
    partition: i32,
    numbers: Vec<u64>,
    records: RecordBatch,
}

impl Batch {
    fn placed_at(&self, base_offset: i64) -> Vec<PlacedRecord> {
        let records = self.numbers.iter().zip(base_offset..);
        let placed = records.map(|(number, offset)| PlacedRecord {
            number: *number,
            location: Location {
                topic: self.topic,
                partition: self.partition,
                offset,
            },
        });
        placed.collect()
    }
}

/// The next sequence numbers of one producer id and epoch, by topic and partition.
type Sequences = BTreeMap<(&'static str, i32), i32>;

impl Swarm {
    pub(in super::super) async fn move_producers(&self, step: &Step) {
        let is_named = |region: &Region| step.text("to").contains(region.name());
        let regions = Region::BOTH.into_iter().filter(is_named);
        self.standby().producing.replace(regions.collect());
    }
}

impl Standby {
    /// Runs an idempotent producer. It takes a new id whenever it has given up a batch.
    pub(super) async fn produce_orders(self: Rc<Self>, region: Region) {
        let world = self.world(region);
        let mut client = Client::new(&world, "producer of orders");
        let pause_ms = 100 + world.below(600);
        loop {
            let producer = producer::initialize(&mut client).await;
            let mut sequences = Sequences::new();
            loop {
                sleep(world.millis(1, pause_ms)).await;
                self.await_turn(region).await;
                let batch = self.next_batch(BatchBuilder::new(), producer, ORDERS, &mut sequences);
                if !self.deliver(&mut client, &batch).await {
                    break;
                }
            }
        }
    }

    /// Runs a producer without an id, which repeats nothing. All its batches have the same size.
    pub(super) async fn produce_clicks(self: Rc<Self>, region: Region) {
        let world = self.world(region);
        let mut client = Client::new(&world, "producer of clicks");
        let pause_ms = 100 + world.below(600);
        loop {
            sleep(world.millis(1, pause_ms)).await;
            self.await_turn(region).await;
            let mut builder = BatchBuilder::new();
            let number = self
                .ledger
                .borrow_mut()
                .append_record(&mut builder, world.wall());
            let batch = Batch {
                topic: CLICKS,
                partition: world.below(PARTITIONS as u64) as i32,
                numbers: vec![number],
                records: builder.build(),
            };
            self.send(&mut client, &batch).await;
        }
    }

    pub(super) async fn await_turn(&self, region: Region) {
        while !self.producing.borrow().contains(&region) {
            sleep(PAUSE).await;
        }
    }

    fn next_batch(
        &self,
        builder: BatchBuilder,
        producer: Producer,
        topic: &'static str,
        sequences: &mut Sequences,
    ) -> Batch {
        let world = &self.east.world;
        let partition = world.below(PARTITIONS as u64) as i32;
        let sequence = sequences.entry((topic, partition)).or_default();
        let mut builder = builder.producer(producer.id, producer.epoch, *sequence);
        let mut ledger = self.ledger.borrow_mut();
        let count = 1 + world.below(2) as i32;
        let numbers = (0..count).map(|_| ledger.append_record(&mut builder, world.wall()));
        let numbers = Vec::from_iter(numbers);
        *sequence += count;
        Batch {
            topic,
            partition,
            numbers,
            records: builder.build(),
        }
    }

    /// Repeats a batch until it is acknowledged. Returns `false` if the producer gives up.
    async fn deliver(&self, client: &mut Client, batch: &Batch) -> bool {
        let deadline = Instant::now() + DELIVERY_TIMEOUT;
        while Instant::now() < deadline {
            match self.send(client, batch).await {
                Some(ErrorCode::None) => return true,
                Some(error) if !error.is_retriable() => return false,
                _ => sleep(PAUSE).await,
            }
        }
        false
    }

    /// Sends a batch once, and notes its acknowledgement. `None` if there is no leader, or no response.
    async fn send(&self, client: &mut Client, batch: &Batch) -> Option<ErrorCode> {
        let mut leaders = locate(client, batch.topic).await.into_iter();
        let leader = leaders.find(|leader| leader.group.partition.0 == batch.partition)?;
        let bytes = batch.records.to_bytes();
        send_batch(client, batch.topic, leader, bytes, WRITE_TIMEOUT);
        match await_result(client, batch.topic, leader, WRITE_TIMEOUT).await? {
            Ok(offset) => {
                let records = batch.placed_at(offset);
                client.note(format!("{records:?}"));
                self.ledger.borrow_mut().acknowledge(&records);
                Some(ErrorCode::None)
            }
            Err(error) => {
                self.check_refusal(error);
                Some(error)
            }
        }
    }

    /// Planned switches must only delay a producer.
    fn check_refusal(&self, error: ErrorCode) {
        let ledger = self.ledger.borrow();
        let has_reason = match error {
            ErrorCode::MessageTooLarge => ledger.has_size_fence,
            ErrorCode::TopicAuthorizationFailed => ledger.has_acl_fence,
            // The region that takes over may lack the producer's last batches.
            ErrorCode::OutOfOrderSequenceNumber => ledger.has_override,
            error => error.is_retriable(),
        };
        assert!(
            has_reason,
            "a producer of a mirrored topic is refused for good: {}",
            error.name()
        );
    }

    /// Runs transactions over both topics. After any failure, the producer asks for a new epoch.
    pub(super) async fn run_transactions(self: Rc<Self>, region: Region) {
        let world = self.world(region);
        let mut transactor = Transactor::new(Client::new(&world, "payments"), "payments");
        let mut producer = None;
        loop {
            sleep(world.millis(1, 1_000)).await;
            // Transactions are not forwarded, so their producer follows the primary, but not at once.
            let has_topic = TOPICS.iter().any(|topic| self.takes_writes(region, topic));
            if !has_topic && !world.one_in(8) {
                continue;
            }
            producer = match producer {
                None => transactor.initialize().await,
                Some(producer) => self.run_transaction(&mut transactor, producer).await,
            };
        }
    }

    /// Returns the producer of the next transaction; `None` after a failure.
    async fn run_transaction(
        &self,
        transactor: &mut Transactor,
        producer: Producer,
    ) -> Option<Producer> {
        let world = transactor.client.world.clone();
        let mut sequences = Sequences::new();
        let mut records = Vec::new();
        for _ in 0..=world.below(3) {
            let builder = BatchBuilder::new().transactional();
            let batch = self.next_batch(builder, producer, world.any_of(&TOPICS), &mut sequences);
            let mut leaders = locate(&mut transactor.client, batch.topic)
                .await
                .into_iter();
            let leader = leaders.find(|leader| leader.group.partition.0 == batch.partition)?;
            let offset = transactor
                .produce(batch.topic, leader, &batch.records)
                .await?;
            records.extend(batch.placed_at(offset));
            sleep(world.millis(1, 800)).await;
        }
        let commits = !world.one_in(4);
        let next = transactor.end(producer, commits).await?;
        transactor.client.note(format!("{records:?}"));
        match commits {
            true => self.ledger.borrow_mut().acknowledge(&records),
            false => self.ledger.borrow_mut().abort(&records),
        }
        Some(next)
    }
}
