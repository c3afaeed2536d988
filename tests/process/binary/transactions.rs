//! Transactions of librdkafka, across crashes of the broker.

use rdkafka::consumer::Consumer;
use rdkafka::producer::{BaseRecord, Producer};
use rdkafka::types::RDKafkaErrorCode;
use rdkafka::{Offset, TopicPartitionList};

use crate::binary::compaction::{COMPACTED, EAGER, keyed, value};
use crate::broker::Broker;
use crate::support::{Draw, TempDir, eventually};
use crate::transactional::{LIMIT, TOPICS, committed, consumer, producer, send, values};

#[test]
fn only_committed_transactions_are_visible_to_readers_of_committed_records() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[]);
    for topic in TOPICS {
        broker.client().create_topic(topic, &[]);
    }
    let producer = producer(&[broker.port()], "p");
    send(&producer, "1").expect("it is sent");
    assert_eq!(
        committed(&[broker.port()]),
        [""; 0],
        "the transaction is open"
    );
    producer.commit_transaction(LIMIT).expect("it is committed");
    send(&producer, "2").expect("it is sent");
    producer.abort_transaction(LIMIT).expect("it is aborted");
    send(&producer, "3").expect("it is sent");
    producer.commit_transaction(LIMIT).expect("it is committed");
    assert_eq!(committed(&[broker.port()]), ["1", "3"]);
    assert_eq!(
        values(&[broker.port()], "a", "read_uncommitted"),
        ["1", "2", "3"]
    );
    broker.assert_no_errors();
}

#[test]
fn a_new_producer_with_the_same_id_ends_the_transaction_of_the_old_one() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[]);
    for topic in TOPICS {
        broker.client().create_topic(topic, &[]);
    }
    let old = producer(&[broker.port()], "p");
    send(&old, "old").expect("it is sent");
    let new = producer(&[broker.port()], "p");
    send(&new, "new").expect("it is sent");
    new.commit_transaction(LIMIT).expect("it is committed");
    assert_eq!(committed(&[broker.port()]), ["new"]);
    let fenced = old.commit_transaction(LIMIT).expect_err("it is fenced");
    assert_eq!(fenced.rdkafka_error_code(), Some(RDKafkaErrorCode::Fenced));
}

#[test]
fn transactions_survive_a_crash_of_the_broker() {
    let dir = TempDir::new();
    {
        let broker = Broker::start(&dir, &[]);
        for topic in TOPICS {
            broker.client().create_topic(topic, &[]);
        }
        let producer = producer(&[broker.port()], "p");
        send(&producer, "1").expect("it is sent");
        producer.commit_transaction(LIMIT).expect("it is committed");
        send(&producer, "2").expect("it is sent");
        broker.kill();
    }
    let broker = Broker::start(&dir, &[]);
    let producer = producer(&[broker.port()], "p");
    send(&producer, "3").expect("it is sent");
    producer.commit_transaction(LIMIT).expect("it is committed");
    assert_eq!(committed(&[broker.port()]), ["1", "3"]);
    broker.assert_no_errors();
}

/// An aborted record must not replace a committed one with the same key.
#[test]
fn compaction_waits_for_the_result_of_a_transaction() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &EAGER);
    let mut client = broker.client();
    // Both get the same records, but only the first one has a transaction.
    let topics = ["open", "without"];
    for topic in topics {
        client.create_topic(topic, &COMPACTED);
    }
    let mut write = |key: &str, value: &[u8]| {
        for topic in topics {
            let batch = keyed(&[(key, Some(value))]);
            client.produce(topic, &batch).expect("it is appended");
        }
    };
    write("key", b"committed");
    let producer = producer(&[broker.port()], "p");
    producer.begin_transaction().expect("it begins");
    let record = BaseRecord::to(topics[0]).key("key").payload("aborted");
    producer.send(record).expect("it is queued");
    producer.flush(LIMIT).expect("it is sent");
    let mut draw = Draw(1);
    // Only closed segments are compacted.
    (0..400).for_each(|_| write("filling", &value(&mut draw)));
    let mut client = broker.client();
    eventually("the topic without a transaction is compacted", || {
        (client.read_all(topics[1], 0).len() < 300).then_some(())
    });
    producer.abort_transaction(LIMIT).expect("it is aborted");
    let left = values(&[broker.port()], topics[0], "read_committed");
    assert!(left.iter().any(|value| value == "committed"));
    broker.assert_no_errors();
}

#[test]
fn offsets_are_committed_with_the_transaction_or_not_at_all() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[]);
    let ports = [broker.port()];
    for topic in TOPICS {
        broker.client().create_topic(topic, &[]);
    }
    let producer = producer(&ports, "p");
    let consumer = consumer(&ports, "g");
    let group = consumer.group_metadata().expect("it has a group");
    let commit = |offset: i64| {
        let mut offsets = TopicPartitionList::new();
        offsets
            .add_partition_offset(TOPICS[0], 0, Offset::Offset(offset))
            .expect("the offset is valid");
        send(&producer, &offset.to_string()).expect("it is sent");
        producer
            .send_offsets_to_transaction(&offsets, &group, LIMIT)
            .expect("they are sent");
    };
    let committed = || {
        let mut asked = TopicPartitionList::new();
        asked.add_partition(TOPICS[0], 0);
        let found = consumer.committed_offsets(asked, LIMIT);
        let found = found.expect("the transaction has ended");
        found.elements()[0].offset()
    };
    commit(5);
    producer.commit_transaction(LIMIT).expect("it is committed");
    assert_eq!(committed(), Offset::Offset(5));
    commit(7);
    producer.abort_transaction(LIMIT).expect("it is aborted");
    assert_eq!(committed(), Offset::Offset(5));
    commit(9);
    producer.commit_transaction(LIMIT).expect("it is committed");
    assert_eq!(committed(), Offset::Offset(9));
    broker.assert_no_errors();
}
