//! Formats replies, markers and records as short texts.

use klamm_coordinator::LogRecord;
use klamm_coordinator::record::transaction::TransactionRecord;
use klamm_coordinator::transactions::{
    Description, Listing, Markers, Producer, Reply, Transaction, TransactionError,
    TransactionResult, TransactionVersion,
};
use klamm_model::{Timestamp, TopicPartition};

use super::world::EPOCH_MS;

pub(super) fn reply(reply: &Reply) -> String {
    match reply {
        Reply::Init(result) => format!("init: {}", outcome(*result)),
        Reply::End(result) => format!("end: {}", outcome(*result)),
        Reply::Settle(Ok(())) => "settle: ok".to_owned(),
        Reply::Settle(Err(error)) => format!("settle: {error:?}"),
        Reply::Enlist(results) => {
            let results = results.iter().map(|(partition, error)| match error {
                None => format!(" {partition}=ok"),
                Some(error) => format!(" {partition}={error:?}"),
            });
            format!("enlist:{}", results.collect::<String>())
        }
    }
}

fn outcome(result: Result<Producer, TransactionError>) -> String {
    match result {
        Ok(producer) => self::producer(producer),
        Err(error) => format!("{error:?}"),
    }
}

fn producer(producer: Producer) -> String {
    format!("{}/{}", producer.id.0, producer.epoch.0)
}

pub(super) fn markers(markers: &Markers) -> String {
    format!(
        "markers: {} {} {} coordinator={} {}",
        match markers.result {
            TransactionResult::Commit => "commit",
            TransactionResult::Abort => "abort",
        },
        producer(markers.producer),
        partitions(&markers.partitions),
        markers.coordinator_epoch,
        version(markers.version),
    )
}

pub(super) fn record(record: &LogRecord) -> String {
    let record = TransactionRecord::decode(&record.key, record.value.as_deref());
    let record = record.expect("we wrote it").expect("it is a transaction");
    let value = match &record.value {
        Some(transaction) => self::transaction(transaction),
        None => "deleted".to_owned(),
    };
    format!("log: {} {value}", record.transactional_id)
}

fn transaction(transaction: &Transaction) -> String {
    let mut text = format!(
        "{} {}/{}",
        transaction.state, transaction.producer_id.0, transaction.epoch.0
    );
    if let Some(id) = transaction.next_producer_id {
        text += &format!(" next={}", id.0);
    }
    if let Some(id) = transaction.previous_producer_id
        && id != transaction.producer_id
    {
        text += &format!(" previous={}", id.0);
    }
    if transaction.renewed {
        text += " renewed";
    }
    if !transaction.partitions.is_empty() {
        let all: Vec<TopicPartition> = transaction.partitions.iter().cloned().collect();
        text += &format!(" {}", partitions(&all));
    }
    text
}

pub(super) fn described(description: Option<&Description>) -> String {
    let Some(description) = description else {
        return "(unknown)".to_owned();
    };
    format!(
        "{} {}/{} timeout={} started={} {}",
        description.state,
        description.producer_id.0,
        description.epoch.0,
        description.timeout_ms,
        since_start(description.started),
        partitions(&description.partitions),
    )
}

pub(super) fn listed(listing: &Listing) -> String {
    format!(
        "{} {} {} started={}",
        listing.transactional_id,
        listing.state,
        listing.producer_id.0,
        since_start(listing.started),
    )
}

fn since_start(time: Option<Timestamp>) -> String {
    time.map_or("-".to_owned(), |time| {
        (time.millis() - EPOCH_MS).to_string()
    })
}

fn partitions(partitions: &[TopicPartition]) -> String {
    let partitions: Vec<String> = partitions.iter().map(ToString::to_string).collect();
    format!("[{}]", partitions.join(" "))
}

fn version(version: TransactionVersion) -> &'static str {
    match version {
        TransactionVersion::V1 => "v1",
        TransactionVersion::V2 => "v2",
    }
}
