//! Shows the records of `__transaction_state` as fields.

use std::path::Path;

use klamm_coordinator::record::transaction::TransactionRecord;
use klamm_coordinator::transactions::TRANSACTIONS_TOPIC;
use klamm_model::TopicPartition;
use klamm_model::record_batch::Record;
use serde_json::{Value, json};

/// The transaction in a record; `None` if the file belongs to another topic.
pub(super) fn read(path: &Path, record: &Record) -> Option<Value> {
    let folder = path.parent()?.file_name()?.to_str()?;
    let partition = TopicPartition::parse(folder)?;
    if partition.topic.as_str() != TRANSACTIONS_TOPIC {
        return None;
    }
    let decoded = TransactionRecord::decode(record.key.as_deref()?, record.value.as_deref());
    let read = match decoded {
        Ok(decoded) => decoded?,
        Err(error) => return Some(Value::from(error.to_string())),
    };
    let Some(transaction) = read.value else {
        return Some(json!({"transactionalId": read.transactional_id, "deleted": true}));
    };
    let partitions = transaction.partitions.iter();
    Some(json!({
        "transactionalId": read.transactional_id,
        "state": transaction.state.as_str(),
        "producerId": transaction.producer_id.0,
        "producerEpoch": transaction.epoch.0,
        "partitions": partitions.map(ToString::to_string).collect::<Vec<_>>(),
        "timeoutMs": transaction.timeout_ms,
    }))
}

#[cfg(test)]
mod tests {
    use klamm_coordinator::record::transaction::transaction_record;
    use klamm_model::{Offset, Timestamp};

    use super::*;

    #[test]
    fn only_records_of_the_topic_for_transactions_are_decoded() {
        let deleted = transaction_record("payments", None);
        let record = Record {
            offset: Offset::ZERO,
            timestamp: Timestamp(0),
            key: Some(deleted.key),
            value: deleted.value,
            headers: Vec::new(),
        };
        let read = |folder: &str| read(&Path::new(folder).join("0.log"), &record);
        let expected = json!({"transactionalId": "payments", "deleted": true});
        assert_eq!(read("/data/__transaction_state-7"), Some(expected));
        assert_eq!(read("/data/orders-7"), None);
    }
}
