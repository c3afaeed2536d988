//! Requests for transactions. The producer id does not exist, so that the answers do not depend on
//! what other users have done before.

use serde_json::{Value, json};

use super::{GROUPS, RequestCase, TOPICS, ask, each_topic, id};

const ID: &str = "pay";
const UNKNOWN_PRODUCER: i64 = 1 << 50;
const PARTITION: i32 = 0;
const NO_PARTITION: i32 = 9;

pub(super) fn all() -> Vec<RequestCase> {
    let add = |topics: Value| {
        let transaction = json!({
            "transactionalId": ID,
            "producerId": UNKNOWN_PRODUCER,
            "producerEpoch": 0,
            "verifyOnly": false,
            "topics": topics,
        });
        json!({
            "transactions": [transaction],
            "v3AndBelowTransactionalId": ID,
            "v3AndBelowProducerId": UNKNOWN_PRODUCER,
            "v3AndBelowProducerEpoch": 0,
            "v3AndBelowTopics": topics,
        })
    };
    let topic = |name: &str| json!({"name": name, "partitions": [PARTITION]});
    let of_producer = |more: Value| {
        let mut body = json!({
            "transactionalId": ID,
            "producerId": UNKNOWN_PRODUCER,
            "producerEpoch": 0,
        });
        let fields = body.as_object_mut().expect("an object");
        fields.extend(more.as_object().expect("an object").clone());
        body
    };
    let offset = json!([{"partitionIndex": PARTITION, "committedOffset": 1}]);
    let marked = each_topic(|name| json!({"name": name, "partitionIndexes": [NO_PARTITION]}));
    vec![
        ask("AddPartitionsToTxn", add(each_topic(topic))),
        ask("AddPartitionsToTxn", add(json!([topic(TOPICS[0])]))),
        ask(
            "AddOffsetsToTxn",
            of_producer(json!({"groupId": GROUPS[0]})),
        ),
        ask("EndTxn", of_producer(json!({"committed": true}))),
        ask(
            "TxnOffsetCommit",
            of_producer(json!({
                "groupId": GROUPS[0],
                "topics": each_topic(
                    |name| json!({"name": name, "topicId": id(name), "partitions": offset}),
                ),
            })),
        ),
        ask(
            "WriteTxnMarkers",
            json!({"markers": [{
                "producerId": UNKNOWN_PRODUCER,
                "producerEpoch": 0,
                "transactionResult": false,
                "topics": marked,
            }]}),
        ),
        ask(
            "DescribeTransactions",
            json!({"transactionalIds": ["nothing"]}),
        ),
        ask("ListTransactions", json!({"stateFilters": ["Ongoing"]})),
    ]
}
