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
use klamm_model::{ProducerEpoch, ProducerId};
use tokio::time::sleep;

use super::super::clients::{Client, error, text};
use super::workload::{Leader, WRITE_TIMEOUT, append_records, locate, produce_request};

/// The first versions in which a write adds its partition to the transaction, and each transaction has its own epoch.
const PRODUCE_VERSION: i16 = 12;
const END_VERSION: i16 = 5;
/// After this time, the coordinator aborts a transaction.
const TIMEOUT_MS: i32 = 8_000;

struct Transactor<'a> {
    client: Client,
    topic: &'a str,
    numbers: RangeFrom<u64>,
}

/// Commits and aborts transactions until the clients end.
pub(super) async fn write(client: Client, topic: &str, numbers: RangeFrom<u64>) {
    let world = client.world.clone();
    let pause_ms = 50 + world.below(500);
    let mut transactor = Transactor {
        client,
        topic,
        numbers,
    };
    let mut producer = None;
    while !transactor.client.is_ending() {
        producer = match producer {
            None => transactor.initialize().await,
            Some(producer) => transactor.run_transaction(producer, pause_ms).await,
        };
        if producer.is_none() {
            transactor.client.back_off().await;
        }
    }
}

impl Transactor<'_> {
    fn id(&self) -> TransactionalId {
        TransactionalId(text(&format!("transactor {}", self.topic)))
    }

    /// Asks for a new epoch, which aborts an open transaction.
    async fn initialize(&mut self) -> Option<Producer> {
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

    /// Returns the producer of the next transaction; `None` after a failure.
    async fn run_transaction(&mut self, producer: Producer, pause_ms: u64) -> Option<Producer> {
        let world = self.client.world.clone();
        sleep(world.millis(1, pause_ms)).await;
        let leaders = locate(&mut self.client, self.topic).await;
        if leaders.is_empty() {
            return Some(producer);
        }
        let mut sequences = BTreeMap::new();
        for _ in 0..=world.below(3) {
            let leader = world.any_of(&leaders);
            let sequence = sequences.entry(leader.group.partition).or_default();
            *sequence += self.produce(leader, producer, *sequence).await?;
            sleep(world.millis(1, pause_ms)).await;
        }
        self.end(producer, !world.one_in(3)).await
    }

    /// Returns the number of records in the batch.
    async fn produce(&mut self, leader: Leader, producer: Producer, sequence: i32) -> Option<i32> {
        let batch = BatchBuilder::new().producer(producer.id, producer.epoch, sequence);
        let mut batch = batch.transactional();
        let world = &self.client.world;
        let records = append_records(world, &mut batch, &mut self.numbers, world.wall());
        let request = produce_request(self.topic, leader, batch.build().to_bytes())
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
            "{}-{} in epoch {}: {} at {}",
            self.topic,
            result.index,
            producer.epoch.0,
            error.name(),
            result.base_offset
        ));
        error.is_none().then_some(records.len() as i32)
    }

    async fn end(&mut self, producer: Producer, commits: bool) -> Option<Producer> {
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
