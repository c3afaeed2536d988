//! Requests for records.

use klamm_model::record_batch::BatchBuilder;
use klamm_model::{ProducerEpoch, ProducerId, Timestamp};
use serde_json::{Value, json};

use super::super::schema::hexadecimal;
use super::{RequestCase, ask, each_topic, id};

/// The partitions that Fetch reads never change. The others are written.
const READ: i32 = 0;
const WRITTEN: i32 = 1;
const NO_PARTITION: i32 = 9;

/// Who fetches: a consumer, or a broker that does not exist.
const CONSUMER: i32 = -1;
const FOLLOWER: i32 = 2;

pub(super) fn all() -> Vec<RequestCase> {
    let epochs = json!([
        {"partition": READ, "leaderEpoch": 0},
        {"partition": NO_PARTITION, "leaderEpoch": 0},
    ]);
    let fetch = |replica, session: Value, epoch| {
        let fetched = json!([
            {"partition": READ, "fetchOffset": 0, "partitionMaxBytes": 1 << 20},
            {"partition": NO_PARTITION, "fetchOffset": 0, "partitionMaxBytes": 1 << 20},
        ]);
        let topic = |name: &str| json!({"topic": name, "topicId": id(name), "partitions": fetched});
        let topics = if epoch > 0 {
            json!([])
        } else {
            each_topic(topic)
        };
        json!({
            "replicaId": replica,
            "replicaState": {"replicaId": replica},
            "sessionId": session,
            "sessionEpoch": epoch,
            "topics": topics,
        })
    };
    let produce = |transactional_id: Value, batch: &str, partitions: &[i32]| {
        let data = |partition: &i32| json!({"index": partition, "records": batch});
        let data: Value = partitions.iter().map(data).collect();
        let topic = |name: &str| json!({"name": name, "topicId": id(name), "partitionData": data});
        json!({
            "transactionalId": transactional_id,
            "acks": -1,
            "timeoutMs": 5_000,
            "topicData": each_topic(topic),
        })
    };
    let begin = json!([
        {"partitionIndex": READ, "offset": 0},
        {"partitionIndex": NO_PARTITION, "offset": 0},
    ]);
    let latest = json!([
        {"partitionIndex": READ, "timestamp": -1},
        {"partitionIndex": NO_PARTITION, "timestamp": -1},
    ]);
    vec![
        ask(
            "Produce",
            produce(Value::Null, &batch(), &[WRITTEN, NO_PARTITION]),
        ),
        ask(
            "Produce",
            produce(json!("pay"), &transactional_batch(), &[NO_PARTITION]),
        ),
        ask("Fetch", fetch(CONSUMER, json!(0), -1)),
        ask("Fetch", fetch(FOLLOWER, json!(0), -1)),
        // A fetch session: the second request continues the first one.
        ask("Fetch", fetch(CONSUMER, json!(0), 0)).since(7),
        ask("Fetch", fetch(CONSUMER, json!("$sessionId"), 1)).since(7),
        ask(
            "ListOffsets",
            json!({
                "replicaId": -1,
                "topics": each_topic(|name| json!({"name": name, "partitions": latest})),
            }),
        ),
        ask(
            "OffsetForLeaderEpoch",
            json!({"topics": each_topic(|name| json!({"topic": name, "partitions": epochs}))}),
        ),
        ask(
            "DeleteRecords",
            json!({
                "timeoutMs": 5_000,
                "topics": each_topic(|name| json!({"name": name, "partitions": begin})),
            }),
        ),
        ask(
            "DescribeProducers",
            json!({"topics": each_topic(
                |name| json!({"name": name, "partitionIndexes": [READ, NO_PARTITION]}),
            )}),
        ),
        ask(
            "InitProducerId",
            json!({"transactionalId": null, "transactionTimeoutMs": 60_000}),
        ),
        ask(
            "InitProducerId",
            json!({"transactionalId": "pay", "transactionTimeoutMs": 60_000}),
        ),
    ]
}

/// A batch with one record. Its timestamp is fixed, so that both brokers return the same bytes.
pub(in super::super) fn batch() -> String {
    filled(BatchBuilder::new())
}

fn transactional_batch() -> String {
    let builder = BatchBuilder::new().producer(ProducerId(1), ProducerEpoch(0), 0);
    filled(builder.transactional())
}

fn filled(mut builder: BatchBuilder) -> String {
    builder.append(Timestamp(1_700_000_000_000), None, Some(b"a book"), &[]);
    format!("0x{}", hexadecimal(&builder.build().to_bytes()))
}
