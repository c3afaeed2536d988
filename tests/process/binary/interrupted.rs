//! Transactions whose broker is killed at each step of a commit.

use std::io;

use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    EndTxnRequest, InitProducerIdRequest, ProduceRequest, TopicName, TransactionalId,
};
use klamm_model::record_batch::BatchBuilder;
use klamm_model::{ProducerEpoch, ProducerId};

use crate::binary::strace;
use crate::broker::{Broker, STOP_LIMIT};
use crate::client::Client;
use crate::requests::{now, text};
use crate::support::{TempDir, eventually};
use crate::transactional::{TOPICS, committed, producer};

const ID: &str = "p";

/// The system calls of a commit, in their order: the result is written, synced and answered, and then
/// both partitions get their markers, and the transaction is complete.
const STEPS: [(&str, u32); 6] = [
    ("pwritev", 1),
    ("fdatasync", 1),
    ("sendto", 1),
    ("pwritev", 2),
    ("pwritev", 3),
    ("pwritev", 4),
];

/// On a busy machine, another thread would take over some writes, and strace counts the calls of each thread. A periodic
/// sync could also come before that of the commit.
const ONLY_CALLS_OF_THE_COMMIT: [(&str, &str); 2] = [
    ("klamm.log.writer", "inline"),
    ("log.flush.interval.ms", "3600000"),
];

#[test]
fn a_commit_is_whole_or_absent_wherever_a_crash_interrupts_it() {
    let dir = TempDir::new();
    let mut answered = Vec::new();
    for (step, (call, nth)) in STEPS.into_iter().enumerate() {
        let mut broker = Broker::start(&dir, &ONLY_CALLS_OF_THE_COMMIT);
        let mut client = broker.client();
        if step == 0 {
            for topic in TOPICS {
                client.create_topic(topic, &[]);
            }
            // The first producer that looks for its coordinator creates the coordinators' topic.
            producer(&[broker.port()], ID);
        }
        let writer = begin(&mut client);
        write(&mut client, writer, &step.to_string());
        let kill = format!("inject={call}:signal=SIGKILL:when={nth}");
        let mut tracer = strace::attach(broker.process.id(), &["-e", &kill]);
        if commit(&mut client, writer).is_ok() {
            answered.push(step.to_string());
        }
        broker.process.wait(STOP_LIMIT);
        tracer.wait().expect("it ends with the broker");
    }
    let broker = Broker::start(&dir, &[]);
    let ports = [broker.port()];
    // A new producer ends the last transaction.
    producer(&ports, ID);
    let committed = committed(&ports);
    assert!(committed.is_sorted_by(|a, b| a < b), "once: {committed:?}");
    assert!(
        answered.iter().all(|value| committed.contains(value)),
        "{answered:?} of {committed:?}"
    );
    // The result of the first one was never written, and that of the last one was.
    assert_eq!(committed.first().map(String::as_str), Some("1"));
    assert_eq!(committed.last().map(String::as_str), Some("5"));
    broker.assert_no_errors();
}

fn begin(client: &mut Client) -> (ProducerId, ProducerEpoch) {
    let request = InitProducerIdRequest::default()
        .with_transactional_id(Some(TransactionalId(text(ID))))
        .with_transaction_timeout_ms(60_000);
    // At first, the coordinator is loaded, or the previous transaction still ends.
    eventually("the producer begins", || {
        let answer = client.call(5, &request);
        let producer = (answer.producer_id.0, answer.producer_epoch);
        (answer.error_code == 0).then_some((ProducerId(producer.0), ProducerEpoch(producer.1)))
    })
}

/// Writes the value to both topics.
fn write(client: &mut Client, (id, epoch): (ProducerId, ProducerEpoch), value: &str) {
    let mut batch = BatchBuilder::new().producer(id, epoch, 0).transactional();
    batch.append(now(), None, Some(value.as_bytes()), &[]);
    let batch = batch.build().to_bytes();
    let topics = TOPICS.iter().map(|topic| {
        let partition = PartitionProduceData::default().with_records(Some(batch.clone()));
        TopicProduceData::default()
            .with_name(TopicName(text(topic)))
            .with_partition_data(vec![partition])
    });
    let request = ProduceRequest::default()
        .with_transactional_id(Some(TransactionalId(text(ID))))
        .with_acks(-1)
        .with_timeout_ms(20_000)
        .with_topic_data(topics.collect());
    let answer = client.call(12, &request);
    let partitions = answer
        .responses
        .iter()
        .flat_map(|topic| &topic.partition_responses);
    assert!(
        partitions
            .into_iter()
            .all(|partition| partition.error_code == 0)
    );
}

fn commit(client: &mut Client, (id, epoch): (ProducerId, ProducerEpoch)) -> io::Result<()> {
    let request = EndTxnRequest::default()
        .with_transactional_id(TransactionalId(text(ID)))
        .with_producer_id(id.0.into())
        .with_producer_epoch(epoch.0)
        .with_committed(true);
    let answer = client.try_call(5, &request)?;
    assert_eq!(answer.error_code, 0);
    Ok(())
}
