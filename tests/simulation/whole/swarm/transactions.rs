//! Transactions on the topics that come and go, where they meet compaction, retention and deletion.
//!
//! The producer repeats nothing: after any failure, it asks for a new epoch. The [model](super::model) learns from the
//! markers in the log how each transaction has ended.

use std::collections::BTreeMap;
use std::ops::RangeFrom;

use kafka_protocol::messages::{
    EndTxnRequest, InitProducerIdRequest, ProduceRequest, TransactionalId,
};
use klamm_coordinator::transactions::{Producer, TRANSACTIONS_TOPIC};
use klamm_model::record_batch::BatchBuilder;
use klamm_model::{ProducerEpoch, ProducerId, RecordBatch};
use tokio::time::sleep;

use super::super::clients::{Client, error, text};
use super::workload::{Leader, WRITE_TIMEOUT, append_records, locate, produce_request};

/// The first versions in which a write adds its partition to the transaction, and each transaction has its own epoch.
const PRODUCE_VERSION: i16 = 12;
const END_VERSION: i16 = 5;
/// After this time, the coordinator aborts a transaction.
const TIMEOUT_MS: i32 = 8_000;

/// A client with a transactional id.
pub(super) struct Transactor {
    pub(super) client: Client,
    id: String,
}

/// Writes to one topic.
struct Writer<'a> {
    transactor: Transactor,
    topic: &'a str,
    numbers: RangeFrom<u64>,
}

/// Commits and aborts transactions until the clients end.
pub(super) async fn write(client: Client, topic: &str, numbers: RangeFrom<u64>) {
    let world = client.world.clone();
    let pause_ms = 50 + world.below(500);
    let mut writer = Writer {
        transactor: Transactor::new(client, &format!("transactor {topic}")),
        topic,
        numbers,
    };
    let mut producer = None;
    while !writer.transactor.client.is_ending() {
        producer = match producer {
            None => writer.transactor.initialize().await,
            Some(producer) => writer.run_transaction(producer, pause_ms).await,
        };
        if producer.is_none() {
            writer.transactor.client.back_off().await;
        }
    }
}

impl Writer<'_> {
    /// Returns the producer of the next transaction; `None` after a failure.
    async fn run_transaction(&mut self, producer: Producer, pause_ms: u64) -> Option<Producer> {
        let transactor = &mut self.transactor;
        let world = transactor.client.world.clone();
        sleep(world.millis(1, pause_ms)).await;
        let leaders = locate(&mut transactor.client, self.topic).await;
        if leaders.is_empty() {
            return Some(producer);
        }
        let mut sequences = BTreeMap::new();
        for _ in 0..=world.below(3) {
            let leader = world.any_of(&leaders);
            let sequence = sequences.entry(leader.group.partition).or_default();
            let batch = BatchBuilder::new().producer(producer.id, producer.epoch, *sequence);
            let mut batch = batch.transactional();
            let records = append_records(&world, &mut batch, &mut self.numbers, world.wall());
            transactor
                .produce(self.topic, leader, &batch.build())
                .await?;
            *sequence += records.len() as i32;
            sleep(world.millis(1, pause_ms)).await;
        }
        transactor.end(producer, !world.one_in(3)).await
    }
}

impl Transactor {
    pub(super) fn new(client: Client, id: &str) -> Self {
        Self {
            client,
            id: id.to_owned(),
        }
    }

    fn id(&self) -> TransactionalId {
        TransactionalId(text(&self.id))
    }

    /// Asks for a new epoch, which aborts an open transaction.
    pub(super) async fn initialize(&mut self) -> Option<Producer> {
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(self.id()))
            .with_transaction_timeout_ms(TIMEOUT_MS);
        let place = self.client.coordinator(TRANSACTIONS_TOPIC).await?;
        let response = self.client.call(place, 4, &request).await?;
        (response.error_code == 0).then_some(Producer {
            id: ProducerId(response.producer_id.0),
            epoch: ProducerEpoch(response.producer_epoch),
        })
    }

    /// Returns the offset of the batch.
    pub(super) async fn produce(
        &mut self,
        topic: &str,
        leader: Leader,
        batch: &RecordBatch,
    ) -> Option<i64> {
        let request = produce_request(topic, leader, batch.to_bytes())
            .with_transactional_id(Some(self.id()))
            .with_timeout_ms(WRITE_TIMEOUT.as_millis() as i32);
        let client = &mut self.client;
        client.send(leader.place, PRODUCE_VERSION, &request);
        let response =
            client.receive::<ProduceRequest>(leader.place, PRODUCE_VERSION, WRITE_TIMEOUT);
        let response = response.await?;
        let result = &response.responses[0].partition_responses[0];
        let error = error(result.error_code);
        client.note(format!(
            "{topic}-{} in epoch {}: {} at {}",
            result.index,
            batch.header().producer_epoch().0,
            error.name(),
            result.base_offset
        ));
        error.is_none().then_some(result.base_offset)
    }

    /// Returns the producer of the next transaction.
    pub(super) async fn end(&mut self, producer: Producer, commits: bool) -> Option<Producer> {
        let request = EndTxnRequest::default()
            .with_transactional_id(self.id())
            .with_producer_id(producer.id.0.into())
            .with_producer_epoch(producer.epoch.0)
            .with_committed(commits);
        let place = self.client.coordinator(TRANSACTIONS_TOPIC).await?;
        let response = self.client.call(place, END_VERSION, &request).await?;
        let error = error(response.error_code);
        let end = if commits { "commit" } else { "abort" };
        self.client.note(format!("{end}: {}", error.name()));
        error.is_none().then_some(Producer {
            id: ProducerId(response.producer_id.0),
            epoch: ProducerEpoch(response.producer_epoch),
        })
    }
}
