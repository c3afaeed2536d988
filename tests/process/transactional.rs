//! Clients that write the same value to two topics in each transaction.

use std::time::{Duration, Instant};

use rdkafka::ClientConfig;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::{KafkaError, KafkaResult};
use rdkafka::message::Message;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use rdkafka::{Offset, TopicPartitionList};

/// The topics with one partition each.
pub(crate) const TOPICS: [&str; 2] = ["a", "b"];
pub(crate) const LIMIT: Duration = Duration::from_secs(30);

fn config(ports: &[u16]) -> ClientConfig {
    let mut config = ClientConfig::new();
    let brokers: Vec<_> = ports
        .iter()
        .map(|port| format!("127.0.0.1:{port}"))
        .collect();
    config.set("bootstrap.servers", brokers.join(","));
    config.set_log_level(RDKafkaLogLevel::Error);
    config
}

pub(crate) fn producer(ports: &[u16], id: &str) -> BaseProducer {
    let mut config = config(ports);
    config.set("transactional.id", id);
    let producer: BaseProducer = config.create().expect("the settings are valid");
    producer.init_transactions(LIMIT).expect("it starts");
    producer
}

/// A consumer that commits nothing itself.
pub(crate) fn consumer(ports: &[u16], group: &str) -> BaseConsumer {
    let mut config = config(ports);
    config.set("group.id", group);
    config.set("enable.auto.commit", "false");
    config.create().expect("the settings are valid")
}

/// Sends a value to both topics in one transaction, which stays open.
pub(crate) fn send(producer: &BaseProducer, value: &str) -> KafkaResult<()> {
    producer.begin_transaction()?;
    for topic in TOPICS {
        let record = BaseRecord::<(), str>::to(topic).payload(value).partition(0);
        producer.send(record).map_err(|(error, _)| error)?;
    }
    producer.flush(LIMIT)
}

/// The values of a topic, up to its current end.
pub(crate) fn values(ports: &[u16], topic: &str, isolation: &str) -> Vec<String> {
    let mut config = config(ports);
    config
        .set("group.id", "unused")
        .set("enable.partition.eof", "true")
        .set("isolation.level", isolation);
    let consumer: BaseConsumer = config.create().expect("the settings are valid");
    let mut from = TopicPartitionList::new();
    from.add_partition_offset(topic, 0, Offset::Beginning)
        .expect("the offset is valid");
    consumer.assign(&from).expect("the partition exists");
    let mut values = Vec::new();
    let deadline = Instant::now() + LIMIT;
    while Instant::now() < deadline {
        match consumer.poll(Duration::from_millis(100)) {
            Some(Ok(message)) => {
                let value = message.payload().expect("all have a value");
                values.push(String::from_utf8_lossy(value).into_owned());
            }
            Some(Err(KafkaError::PartitionEOF(_))) => return values,
            Some(Err(error)) => panic!("{error}"),
            None => {}
        }
    }
    panic!("the end was not reached after {values:?}");
}

/// The values for readers of committed records, which are the same in both topics.
pub(crate) fn committed(ports: &[u16]) -> Vec<String> {
    let [a, b] = TOPICS.map(|topic| values(ports, topic, "read_committed"));
    assert_eq!(
        a, b,
        "a transaction is visible in all of its partitions, or in none"
    );
    a
}
