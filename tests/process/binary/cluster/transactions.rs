//! Transactions across several brokers, while these are killed.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use rdkafka::error::{KafkaError, KafkaResult};
use rdkafka::producer::{BaseProducer, Producer};

use super::Cluster;
use crate::support::eventually;
use crate::transactional::{LIMIT, TOPICS, committed, producer, send};

/// Commits the open transaction, and repeats this as long as librdkafka allows it.
fn commit(producer: &BaseProducer) -> KafkaResult<()> {
    loop {
        match producer.commit_transaction(LIMIT) {
            Err(KafkaError::Transaction(error)) if error.is_retriable() => {}
            result => return result,
        }
    }
}

/// Transactions with the numbers from 0 on, and how they ended.
#[derive(Debug, Default)]
struct SentTransactions {
    committed: Vec<u64>,
    aborted: Vec<u64>,
}

/// Writes transactions until `is_over`, and counts those `committed`. Every third one is aborted.
fn write(ports: &[u16], committed: &AtomicUsize, is_over: &AtomicBool) -> SentTransactions {
    let mut sent = SentTransactions::default();
    let mut client = producer(ports, "writer");
    for number in 0.. {
        if is_over.load(Ordering::Relaxed) {
            break;
        }
        let result = send(&client, &number.to_string()).and_then(|()| match number % 3 {
            2 => client.abort_transaction(LIMIT),
            _ => commit(&client),
        });
        match result {
            Ok(()) if number % 3 != 2 => sent.committed.push(number),
            Ok(()) => sent.aborted.push(number),
            // The outcome is unknown, so this number may appear or not.
            Err(KafkaError::Transaction(error)) if error.txn_requires_abort() => {
                if client.abort_transaction(LIMIT).is_ok() {
                    sent.aborted.push(number);
                } else {
                    client = producer(ports, "writer");
                }
            }
            Err(_) => client = producer(ports, "writer"),
        }
        committed.store(sent.committed.len(), Ordering::Relaxed);
    }
    sent
}

#[test]
fn transactions_are_complete_although_brokers_are_killed() {
    let mut cluster = Cluster::start();
    TOPICS
        .iter()
        .for_each(|topic| cluster.create_topic(topic, 1));
    let ports: Vec<_> = cluster.slots.iter().map(|slot| slot.client_port).collect();
    let done = AtomicUsize::new(0);
    let is_over = AtomicBool::new(false);
    let sent = std::thread::scope(|scope| {
        let writer = scope.spawn(|| write(&ports, &done, &is_over));
        for round in 0..6 {
            let at = match round % 2 {
                0 => cluster.leader(TOPICS[0], 0),
                _ => round % 3,
            };
            let progress = || {
                let before = done.load(Ordering::Relaxed);
                eventually("transactions are committed", || {
                    (done.load(Ordering::Relaxed) > before + 3).then_some(())
                });
            };
            cluster.kill(at);
            progress();
            cluster.start_one(at);
            progress();
        }
        is_over.store(true, Ordering::Relaxed);
        writer.join().expect("it ends")
    });
    let read = committed(&ports);
    let read: Vec<u64> = read
        .iter()
        .map(|value| value.parse().expect("a number"))
        .collect();
    assert!(
        read.is_sorted_by(|a, b| a < b),
        "once and in order: {read:?}"
    );
    assert!(sent.committed.len() > 10, "{sent:?}");
    for number in &sent.committed {
        assert!(read.contains(number), "{number} was lost: {read:?}");
    }
    for number in &sent.aborted {
        assert!(!read.contains(number), "{number} was aborted: {read:?}");
    }
}
