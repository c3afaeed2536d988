//! The batches of an idempotent or transactional producer. Several of them are in flight for each
//! partition, from the first one on, as with Kafka's producers.

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{ProduceRequest, TransactionalId};
use klamm_coordinator::transactions::{Producer, TransactionVersion};
use klamm_model::RecordBatch;
use klamm_model::record_batch::BatchBuilder;
use klamm_protocol::ErrorCode;
use klamm_simulation::history::event::{Event, Partition, Value};
use klamm_simulation::history::payload::payload;
use tokio::time::{Instant, sleep};

use super::super::rules::Sabotage;
use super::super::world::World;
use super::connection::repeat_late;
use super::{CALL_TIMEOUT, Client, error, text, topic_name};

/// The batches of one producer id and epoch.
pub(super) struct Writer {
    pub(super) producer: Producer,
    /// The transactional id, and the protocol.
    transaction: Option<(&'static str, TransactionVersion)>,
    sequences: BTreeMap<Partition, i32>,
    unacknowledged: Vec<Batch>,
}

struct Batch {
    partition: Partition,
    values: Vec<Value>,
    records: RecordBatch,
}

impl Batch {
    /// Whether this is the producer's first batch for a partition, and `other` a later one.
    fn is_first_before(&self, other: &Self) -> bool {
        let sequence = |batch: &Self| batch.records.header().base_sequence();
        self.partition == other.partition && sequence(self) == 0 && sequence(other) > 0
    }
}

/// Whether an error ends a transaction for good.
pub(super) fn is_final(error: ErrorCode) -> bool {
    matches!(
        error,
        ErrorCode::InvalidProducerEpoch
            | ErrorCode::InvalidProducerIdMapping
            | ErrorCode::InvalidTxnState
            | ErrorCode::ProducerFenced
            | ErrorCode::TransactionAbortable
    )
}

impl Writer {
    pub(super) fn new(
        producer: Producer,
        transaction: Option<(&'static str, TransactionVersion)>,
    ) -> Self {
        Self {
            producer,
            transaction,
            sequences: BTreeMap::new(),
            unacknowledged: Vec::new(),
        }
    }

    /// Adds a batch, whose first value is `next`.
    pub(super) fn add(&mut self, world: &World, partition: &Partition, next: &mut Value) {
        let sequence = self.sequences.entry(partition.clone()).or_default();
        let mut batch =
            BatchBuilder::new().producer(self.producer.id, self.producer.epoch, *sequence);
        if self.transaction.is_some() {
            batch = batch.transactional();
        }
        let mut values = Vec::new();
        for _ in 0..=world.below(2) {
            let value = *next;
            let partition = partition.clone();
            next.number += 1;
            *sequence += 1;
            let bytes = payload(&partition, value, world.below(120) as usize);
            batch.append(world.epoch.get(), None, Some(&bytes), &[]);
            world.record(Event::Send { value, partition });
            values.push(value);
        }
        self.unacknowledged.push(Batch {
            partition: partition.clone(),
            values,
            records: batch.build(),
        });
    }

    /// Sends the batches until all are acknowledged. Returns `false` if they are given up, because one is
    /// refused for good or the deadline has passed. Their result is unknown then.
    pub(super) async fn flush(&mut self, client: &mut Client, deadline: Instant) -> bool {
        while self.attempt(client).await && Instant::now() < deadline {
            if self.unacknowledged.is_empty() {
                return true;
            }
            client.back_off().await;
        }
        let is_done = self.unacknowledged.is_empty();
        for value in self.unacknowledged.drain(..).flat_map(|batch| batch.values) {
            client.world.record(Event::Unknown { value });
        }
        is_done
    }

    /// Sends all batches, and then reads the responses. Returns `false` if one is refused for good.
    async fn attempt(&mut self, client: &mut Client) -> bool {
        let mut leaders = BTreeMap::new();
        for partition in self.sequences.keys() {
            leaders.insert(partition.clone(), client.leader(partition).await);
        }
        let version = match self.transaction {
            Some((_, TransactionVersion::V1)) => 9,
            Some((_, TransactionVersion::V2)) | None => 12,
        };
        let world = client.world.clone();
        let batches = std::mem::take(&mut self.unacknowledged);
        for batch in &batches {
            if let Some(leader) = leaders[&batch.partition] {
                let request = self.request(&world, batch);
                client.send(leader.place, version, &request);
                // A repetition must not overtake the producer's first batch, or a partition would begin with it.
                let could_overtake = batches.iter().any(|other| other.is_first_before(batch));
                if self.transaction.is_some() && !could_overtake {
                    repeat_late(&world, leader.place, version, &request);
                }
                // Some requests arrive together, others while the earlier ones are in progress.
                if world.one_in(3) {
                    sleep(world.millis(1, 5)).await;
                }
            }
        }
        let mut failed = BTreeSet::new();
        let mut goes_on = true;
        for batch in batches {
            let mut response = None;
            if let Some(leader) = leaders[&batch.partition] {
                response = client
                    .receive::<ProduceRequest>(leader.place, version, CALL_TIMEOUT)
                    .await;
            }
            let response =
                response.map(|mut all| all.responses.remove(0).partition_responses.remove(0));
            let (error, base_offset) = response
                .map_or((ErrorCode::RequestTimedOut, -1), |response| {
                    (error(response.error_code), response.base_offset)
                });
            let Producer { id, epoch } = self.producer;
            let sequence = batch.records.header().base_sequence();
            let what = format!("{} {}:{}:{sequence}", batch.partition, id.0, epoch.0);
            client.note(format!("{what}: {} at {base_offset}", error.name()));
            match error {
                ErrorCode::None => {
                    for (offset, value) in (base_offset..).map(Some).zip(batch.values) {
                        world.record(Event::Acknowledged { value, offset });
                    }
                    continue;
                }
                ErrorCode::OutOfOrderSequenceNumber => assert!(
                    failed.contains(&batch.partition),
                    "{what} is out of order, although all earlier batches are acknowledged"
                ),
                error if is_final(error) && self.transaction.is_some() => goes_on = false,
                error => assert!(error.is_retriable(), "{what}: {}", error.name()),
            }
            failed.insert(batch.partition.clone());
            self.unacknowledged.push(batch);
        }
        goes_on
    }

    fn request(&self, world: &World, batch: &Batch) -> ProduceRequest {
        let partition = PartitionProduceData::default()
            .with_index(batch.partition.index)
            .with_records(Some(batch.records.to_bytes()));
        let topic = TopicProduceData::default()
            .with_name(topic_name(&batch.partition.topic))
            .with_partition_data(vec![partition]);
        let is_careless = world.rules.sabotage == Some(Sabotage::AckByLeaderAlone);
        ProduceRequest::default()
            .with_transactional_id(self.transaction.map(|(id, _)| TransactionalId(text(id))))
            .with_acks(if is_careless { 1 } else { -1 })
            .with_timeout_ms(1_000)
            .with_topic_data(vec![topic])
    }
}
