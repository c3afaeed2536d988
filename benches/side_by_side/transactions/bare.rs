//! A transactional producer that sends plain requests over TCP, one after the other. Without a
//! library, which waits between the steps, this measures only the broker and the kernel.

use std::io::{Error, Result};
use std::time::{Duration, Instant};

use kafka_protocol::messages::end_txn_request::EndTxnRequest;
use kafka_protocol::messages::init_producer_id_request::InitProducerIdRequest;
use kafka_protocol::messages::produce_request::{
    PartitionProduceData, ProduceRequest, TopicProduceData,
};
use kafka_protocol::messages::{TopicName, TransactionalId};
use kafka_protocol::protocol::{Request, StrBytes};
use klamm_model::record_batch::BatchBuilder;
use klamm_model::{ProducerEpoch, ProducerId, Timestamp};

use super::{PATIENCE, VALUE};
use crate::connection::Connection;

// The versions that Kafka's own clients use since transaction.version 2.
const INIT_PRODUCER_ID: i16 = 5;
const PRODUCE: i16 = 12;
const END_TXN: i16 = 5;
/// The previous transaction of this producer is still ending.
const CONCURRENT_TRANSACTIONS: i16 = 51;
const COORDINATOR_LOAD_IN_PROGRESS: i16 = 14;
const COORDINATOR_NOT_AVAILABLE: i16 = 15;
const NOT_COORDINATOR: i16 = 16;
/// How long to wait before a request is repeated.
const PAUSE: Duration = Duration::from_millis(1);

/// A transactional producer with its own connection.
pub(super) struct Producer {
    connection: Connection,
    transactional_id: StrBytes,
    id: ProducerId,
    epoch: ProducerEpoch,
    topic: StrBytes,
    /// The partitions to which each transaction writes one record.
    partitions: Vec<i32>,
}

impl Producer {
    pub(super) fn start(
        address: &str,
        transactional_id: String,
        topic: &str,
        partitions: Vec<i32>,
    ) -> Result<Self> {
        let mut producer = Self {
            connection: Connection::open(address)?,
            transactional_id: StrBytes::from_string(transactional_id),
            id: ProducerId(-1),
            epoch: ProducerEpoch(-1),
            topic: StrBytes::from_string(topic.to_owned()),
            partitions,
        };
        let init = InitProducerIdRequest::default()
            .with_transactional_id(Some(TransactionalId(producer.transactional_id.clone())))
            .with_transaction_timeout_ms(60_000);
        let started = producer.repeat(INIT_PRODUCER_ID, &init, |answer| answer.error_code)?;
        producer.id = ProducerId(started.producer_id.0);
        producer.epoch = ProducerEpoch(started.producer_epoch);
        Ok(producer)
    }

    /// Writes the records and commits them. Returns how long the commit took.
    pub(super) fn transact(&mut self) -> Result<Duration> {
        let mut batch = BatchBuilder::new()
            .producer(self.id, self.epoch, 0)
            .transactional();
        batch.append(Timestamp(0), None, Some(&VALUE), &[]);
        let batch = batch.build().to_bytes();
        let partitions = self.partitions.iter().map(|partition| {
            PartitionProduceData::default()
                .with_index(*partition)
                .with_records(Some(batch.clone()))
        });
        let topic = TopicProduceData::default()
            .with_name(TopicName(self.topic.clone()))
            .with_partition_data(partitions.collect());
        let produce = ProduceRequest::default()
            .with_transactional_id(Some(TransactionalId(self.transactional_id.clone())))
            .with_acks(-1)
            .with_timeout_ms(30_000)
            .with_topic_data(vec![topic]);
        self.repeat(PRODUCE, &produce, |answer| {
            let partitions = answer
                .responses
                .iter()
                .flat_map(|topic| &topic.partition_responses);
            let errors = partitions.map(|partition| partition.error_code);
            errors.max().unwrap_or_default()
        })?;
        let end = EndTxnRequest::default()
            .with_transactional_id(TransactionalId(self.transactional_id.clone()))
            .with_producer_id(self.id.0.into())
            .with_producer_epoch(self.epoch.0)
            .with_committed(true);
        let begun = Instant::now();
        let ended = self.repeat(END_TXN, &end, |answer| answer.error_code)?;
        let took = begun.elapsed();
        // The next transaction has a new epoch, and sequence numbers begin again.
        self.id = ProducerId(ended.producer_id.0);
        self.epoch = ProducerEpoch(ended.producer_epoch);
        Ok(took)
    }

    /// Sends a request until there is an answer that is not temporary.
    fn repeat<R: Request>(
        &mut self,
        version: i16,
        request: &R,
        error_of: impl Fn(&R::Response) -> i16,
    ) -> Result<R::Response> {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let answer = self.connection.call(version, request)?;
            match error_of(&answer) {
                0 => return Ok(answer),
                CONCURRENT_TRANSACTIONS
                | COORDINATOR_LOAD_IN_PROGRESS
                | COORDINATOR_NOT_AVAILABLE
                | NOT_COORDINATOR
                    if Instant::now() < deadline =>
                {
                    std::thread::sleep(PAUSE);
                }
                error => return Err(Error::other(format!("API {}: error {error}", R::KEY))),
            }
        }
    }
}
