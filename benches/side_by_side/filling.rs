//! Produces records at full speed, to create large logs.

use std::time::Duration;

use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};

use crate::cluster::Brokers;

/// Time limit for the last records.
const PATIENCE: Duration = Duration::from_secs(60);
const BATCH_BYTES: usize = 64 << 10;

/// Appends `records` records of `record_bytes` bytes. With `keys`, they get this number of
/// different keys in turn.
pub(crate) fn fill(
    brokers: &dyn Brokers,
    topic: &str,
    records: u64,
    record_bytes: usize,
    keys: Option<u64>,
) -> Result<(), String> {
    let keys = (0..records).map(|sequence| (None, keys.map(|keys| sequence % keys)));
    send(brokers, topic, (record_bytes, BATCH_BYTES), keys)
}

/// Like [`fill`], in batches of librdkafka's default size.
pub(crate) fn fill_large(
    brokers: &dyn Brokers,
    topic: &str,
    records: u64,
    record_bytes: usize,
) -> Result<(), String> {
    let records = (0..records).map(|_| (None, None));
    send(brokers, topic, (record_bytes, 1_000_000), records)
}

/// Appends to each partition its number of records, which have `record_bytes` bytes.
pub(crate) fn fill_partitions(
    brokers: &dyn Brokers,
    topic: &str,
    records: impl Iterator<Item = u64>,
    record_bytes: usize,
) -> Result<(), String> {
    let counts = (0..).zip(records);
    let all =
        counts.flat_map(|(partition, count)| (0..count).map(move |_| (Some(partition), None)));
    send(brokers, topic, (record_bytes, BATCH_BYTES), all)
}

/// Sends a record for each pair of a partition and a key.
fn send(
    brokers: &dyn Brokers,
    topic: &str,
    (record_bytes, batch_bytes): (usize, usize),
    records: impl Iterator<Item = (Option<i32>, Option<u64>)>,
) -> Result<(), String> {
    let producer: BaseProducer = brokers
        .client()
        .set("queue.buffering.max.kbytes", "65536")
        .set("linger.ms", "5")
        .set("batch.size", batch_bytes.to_string())
        .create()
        .map_err(|error| error.to_string())?;
    let payload = vec![b'k'; record_bytes];
    for (partition, key) in records {
        let key = key.map(u64::to_be_bytes);
        loop {
            let mut record = BaseRecord::<[u8], [u8]>::to(topic).payload(&payload);
            record.partition = partition;
            if let Some(key) = &key {
                record = record.key(key);
            }
            match producer.send(record) {
                Ok(()) => break,
                Err((KafkaError::MessageProduction(RDKafkaErrorCode::QueueFull), _)) => {
                    producer.poll(Duration::from_millis(1));
                }
                Err((error, _)) => return Err(format!("{topic}: {error}")),
            }
        }
    }
    producer
        .flush(PATIENCE)
        .map_err(|error| format!("{topic}: {error}"))
}
