//! A transactional producer that processes inputs exactly once. In each transaction it writes to
//! several partitions at the same time, reads what others have written, and commits the offset of the
//! next input. Requests are repeated until they succeed or are refused for good, as real clients do.
//! The inputs are only numbers: what matters is that offsets and results are committed together.
//!
//! Another producer may take over the transactional id. This one does not know, and goes on until
//! it is refused. Then it starts again as a new producer, which in turn replaces the other one.
//! Sometimes it does so in the middle of a transaction, as after a crash.

mod requests;

use std::time::Duration;

use klamm_coordinator::transactions::{Producer, TransactionVersion};
use klamm_simulation::history::event::{Event, Partition, Value};
use tokio::time::{Instant, sleep};

use super::super::rules::data;
use super::Client;
use super::reading::Isolation;
use super::writing::Writer;

/// How long a producer tries to write the records and offsets of a transaction.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(4);
/// How long a producer is gone at most after it was replaced or has crashed.
const GONE_MS: u64 = 1_000;
const IN_FLIGHT_MAX: u64 = 3;

struct TransactionalProducer {
    client: Client,
    id: &'static str,
    version: TransactionVersion,
    writer: Writer,
    /// The next record. Its producer number is that of the transaction.
    next: Value,
    /// How far the producer has read each partition.
    positions: Vec<(Partition, i64)>,
}

/// The producer has crashed, or was replaced by another one.
struct ProducerLoss;

/// A part of a transaction has failed. It may still take effect later.
struct StepFailure;

/// Runs transactions until the clients end. `nth` makes their numbers in the history unique.
pub(in super::super) async fn run(
    client: Client,
    nth: u32,
    id: &'static str,
    version: TransactionVersion,
) {
    let world = client.world.clone();
    let consumer = client.name.clone();
    world.record(Event::ReadsCommitted { consumer });
    let mut producer = TransactionalProducer {
        client,
        id,
        version,
        writer: Writer::new(Producer::NONE, Some((id, version))),
        next: Value {
            producer: nth * 1_000_000,
            number: 0,
        },
        positions: data().into_iter().map(|partition| (partition, 0)).collect(),
    };
    while producer.process().await.is_err() {
        sleep(world.millis(0, GONE_MS)).await;
    }
}

impl TransactionalProducer {
    /// Starts as a new producer, which ends the transaction that an earlier one has left.
    async fn process(&mut self) -> Result<(), ProducerLoss> {
        let world = self.client.world.clone();
        let pause_ms = 50 + world.below(300);
        self.initialize(Producer::NONE).await?;
        let mut input = self.resume().await;
        while !self.client.is_ending() {
            let inputs = input..input + 1 + world.below(4) as i64;
            let transaction = self.begin();
            let worked = self.work(inputs.end).await?;
            if worked.is_ok() {
                let inputs = inputs.clone();
                world.record(Event::Processed {
                    transaction,
                    inputs,
                });
                if world.one_in(20) {
                    return Err(ProducerLoss);
                }
            }
            let commits = worked.is_ok() && !world.one_in(5);
            world.record(Event::EndRequested {
                transaction,
                commits,
            });
            let producer = self.end(commits).await?;
            world.record(Event::Ended { transaction });
            if commits {
                input = inputs.end;
            }
            match self.version {
                TransactionVersion::V2 => self.take_over(producer),
                // With the same epoch, late records could become part of the next transaction.
                TransactionVersion::V1 if worked.is_err() => {
                    self.initialize(self.writer.producer).await?;
                    input = self.resume().await;
                }
                TransactionVersion::V1 => {}
            }
            sleep(world.millis(0, 2 * pause_ms)).await;
        }
        Ok(())
    }

    fn take_over(&mut self, producer: Producer) {
        if self.writer.producer != producer {
            self.writer = Writer::new(producer, Some((self.id, self.version)));
        }
    }

    /// Returns the number of the new transaction.
    fn begin(&mut self) -> u32 {
        let transaction = self.next.producer + 1;
        let Producer { id, epoch } = self.writer.producer;
        self.next = Value {
            producer: transaction,
            number: 0,
        };
        self.client.world.record(Event::Began {
            transaction,
            transactional_id: self.id.to_owned(),
            producer: (id.0, epoch.0),
        });
        transaction
    }

    /// Writes, reads, and commits the offset of the next input.
    async fn work(&mut self, next_input: i64) -> Result<Result<(), StepFailure>, ProducerLoss> {
        let world = self.client.world.clone();
        let deadline = Instant::now() + DELIVERY_TIMEOUT;
        let mut partitions = data();
        if world.one_in(3) {
            partitions = vec![world.any_of(&partitions)];
        }
        if self.version == TransactionVersion::V1 {
            self.add_partitions(&partitions).await?;
        }
        for partition in &partitions {
            for _ in 0..=world.below(IN_FLIGHT_MAX) {
                self.writer.add(&world, partition, &mut self.next);
            }
        }
        if !self.writer.flush(&mut self.client, deadline).await {
            return Ok(Err(StepFailure));
        }
        self.read().await;
        Ok(self.commit_offset(next_input, deadline).await)
    }

    /// Reads after writing, so that two transactions could see each other if a broker showed uncommitted
    /// records.
    async fn read(&mut self) {
        let world = self.client.world.clone();
        let transaction = self.next.producer;
        let turn = transaction as usize % self.positions.len();
        let (partition, position) = &mut self.positions[turn];
        let polled = self
            .client
            .poll(partition, position, Isolation::Committed)
            .await;
        for value in polled.into_iter().flat_map(|polled| polled.values) {
            world.record(Event::ReadFor { transaction, value });
        }
    }
}
