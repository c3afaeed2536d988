//! Hanging transactions (KIP-664): open in a partition, but unknown to the coordinator, so no timeout ends them.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Args;
use klamm_coordinator::transactions::TRANSACTIONS_TOPIC;
use klamm_protocol::ErrorCode;
use klamm_protocol::foreign::write_txn_markers_request::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};
use klamm_protocol::messages::describe_producers_request::{
    DescribeProducersRequest, TopicRequest,
};
use klamm_protocol::messages::describe_transactions_request::DescribeTransactionsRequest;
use klamm_protocol::messages::{ProducerId, TopicName, TransactionalId, text_of};
use rdkafka::metadata::MetadataPartition;
use serde::Serialize;
use serde_json::json;

use super::{OpenTransaction, check_coordinators_are_online, coordinated_by, seconds_since};
use crate::connection::duration;
use crate::error::CliError;
use crate::output::{Printer, TypedColumn, cell, printable, quoted};
use crate::wire::{WireClient, check, only};

#[derive(Debug, Args)]
pub(super) struct Find {
    /// Check only these topics
    topics: Vec<String>,
    /// Report only transactions whose last record is at least this old. Use the brokers' transaction.max.timeout.ms
    #[arg(long, value_name = "TIME", default_value = "15m", value_parser = duration)]
    older_than: Duration,
}

#[derive(Debug, Args)]
pub(super) struct Abort {
    /// The topic
    topic: String,
    /// The partition
    #[arg(long)]
    partition: i32,
    /// The offset of the transaction's first record
    #[arg(long, value_name = "OFFSET")]
    start_offset: i64,
    /// Refuse unless the transaction's last record is at least this old
    #[arg(long, value_name = "TIME", default_value = "15m", value_parser = duration)]
    older_than: Duration,
}

/// An open transaction as one partition knows it.
#[derive(Serialize)]
struct PartitionTransaction {
    topic: String,
    partition: i32,
    start_offset: i64,
    producer_id: i64,
    producer_epoch: i32,
    coordinator_epoch: i32,
    /// The age of the last record.
    idle_seconds: i64,
}

const COLUMNS: &[TypedColumn<PartitionTransaction>] = &[
    ("TOPIC", |open| cell(&open.topic)),
    ("PARTITION", |open| cell(open.partition)),
    ("START OFFSET", |open| cell(open.start_offset)),
    ("PRODUCER", |open| cell(open.producer_id)),
    ("IDLE (S)", |open| cell(open.idle_seconds)),
];

impl Find {
    pub(super) fn run(
        mut self,
        client: &mut WireClient<'_>,
        printer: &mut Printer,
    ) -> Result<(), CliError> {
        if self.topics.is_empty() {
            // No transaction writes to the coordinators' own topic, and looking there would need Read on it.
            let names = client.cluster.topics().map(|topic| topic.name().to_owned());
            self.topics
                .extend(names.filter(|name| name != TRANSACTIONS_TOPIC));
        }
        // The partitions are asked before and after the coordinators. Otherwise a transaction that begins or ends
        // between two requests would look as if it hung.
        let before = self.open_in_topics(client)?;
        let coordinated = all_coordinated(client)?;
        let mut hanging = self.open_in_topics(client)?;
        hanging.retain(|open| {
            open.is_idle_for(self.older_than)
                && open.find_in(&coordinated).is_none()
                && before.iter().any(|earlier| earlier.is_same(open))
        });
        printer.rows(COLUMNS, &hanging, "no hanging transaction was found")
    }

    fn open_in_topics(
        &self,
        client: &mut WireClient<'_>,
    ) -> Result<Vec<PartitionTransaction>, CliError> {
        let mut open = Vec::new();
        for topic in &self.topics {
            let mut by_leader = BTreeMap::<i32, Vec<i32>>::new();
            for partition in client.cluster.topic(topic)?.partitions() {
                by_leader
                    .entry(leader_of(topic, partition)?)
                    .or_default()
                    .push(partition.id());
            }
            for (leader, partitions) in by_leader {
                open.extend(open_in_partitions(client, leader, topic, partitions)?);
            }
        }
        Ok(open)
    }
}

impl Abort {
    pub(super) fn run(
        self,
        client: &mut WireClient<'_>,
        printer: &mut Printer,
    ) -> Result<(), CliError> {
        let subject = format!("{}-{}", self.topic, self.partition);
        let leader = leader_of(
            &self.topic,
            client.cluster.partition(&self.topic, self.partition)?,
        )?;
        let open = self.look_up(client, leader)?;
        // Aborting one partition of a live transaction would let its producer commit only the rest.
        if let Some(live) = open.find_in(&all_coordinated(client)?) {
            let id = printable(&quoted(&live.transactional_id));
            return Err(CliError::Refused {
                what: subject,
                why: format!("this transaction does not hang: use `klamm transaction abort {id}`"),
            });
        }
        // An ACL for a single id can still hide a live transaction. The age catches most of those, but is no proof,
        // because producers choose the timestamps.
        if !open.is_idle_for(self.older_than) {
            return Err(CliError::Refused {
                what: subject,
                why: format!(
                    "the transaction may still be running, since its last record is only {} s old: see --older-than",
                    open.idle_seconds
                ),
            });
        }
        // If the transaction has ended meanwhile, the marker would abort the producer's next one.
        let open = self.look_up(client, leader)?;
        let response = client.call(leader, &open.abort_marker())?;
        let topic = only(&subject, only(&subject, response.markers)?.topics)?;
        check(&subject, only(&subject, topic.partitions)?.error_code, None)?;
        // A mirror topic acknowledges the marker without writing it.
        if open_in_partitions(client, leader, &self.topic, vec![self.partition])?
            .iter()
            .any(|remaining| remaining.is_same(&open))
        {
            return Err(CliError::Refused {
                what: subject,
                why:
                    "the transaction is still open; if this is a mirror topic, end it at the source"
                        .to_owned(),
            });
        }
        printer.say(
            &json!(open),
            &format!(
                "{subject}: aborted the transaction at offset {}",
                self.start_offset
            ),
        )
    }

    fn look_up(
        &self,
        client: &mut WireClient<'_>,
        leader: i32,
    ) -> Result<PartitionTransaction, CliError> {
        let all = open_in_partitions(client, leader, &self.topic, vec![self.partition])?;
        let found = all
            .into_iter()
            .find(|open| open.start_offset == self.start_offset);
        found.ok_or_else(|| CliError::Refused {
            what: format!("{}-{}", self.topic, self.partition),
            why: format!("no open transaction starts at offset {}", self.start_offset),
        })
    }
}

impl PartitionTransaction {
    fn is_idle_for(&self, time: Duration) -> bool {
        self.idle_seconds.unsigned_abs() >= time.as_secs()
    }

    fn is_same(&self, other: &Self) -> bool {
        self.start_offset == other.start_offset
            && self.partition == other.partition
            && self.topic == other.topic
    }

    fn find_in<'a>(
        &self,
        coordinated: &'a BTreeMap<i64, OpenTransaction>,
    ) -> Option<&'a OpenTransaction> {
        let transaction = coordinated.get(&self.producer_id)?;
        transaction
            .topics
            .get(&self.topic)?
            .contains(&self.partition)
            .then_some(transaction)
    }

    fn abort_marker(&self) -> WriteTxnMarkersRequest {
        let topic = WritableTxnMarkerTopic::default()
            .with_name(TopicName(text_of(&self.topic)))
            .with_partition_indexes(vec![self.partition]);
        let marker = WritableTxnMarker::default()
            .with_producer_id(ProducerId(self.producer_id))
            .with_producer_epoch(i16::try_from(self.producer_epoch).unwrap_or(-1))
            // The epoch is -1 until the partition has had a marker for this producer.
            .with_coordinator_epoch(self.coordinator_epoch.max(0))
            .with_transaction_result(false)
            .with_topics(vec![topic]);
        WriteTxnMarkersRequest::default().with_markers(vec![marker])
    }
}

/// The open transactions by producer id. Fails unless all coordinators answer, since any of them may know a transaction.
fn all_coordinated(
    client: &mut WireClient<'_>,
) -> Result<BTreeMap<i64, OpenTransaction>, CliError> {
    check_coordinators_are_online(client)?;
    check_may_see_all_ids(client)?;
    let mut all = BTreeMap::new();
    for broker in client.broker_ids() {
        all.extend(
            coordinated_by(client, broker)?
                .into_iter()
                .map(|open| (open.producer_id, open)),
        );
    }
    Ok(all)
}

/// Coordinators silently leave out the ids that the user may not describe. Asking for an unused id shows whether the
/// user has that permission in general.
fn check_may_see_all_ids(client: &mut WireClient<'_>) -> Result<(), CliError> {
    let unused = TransactionalId(text_of("~klamm-permission-check"));
    let response = client
        .call_any(&DescribeTransactionsRequest::default().with_transactional_ids(vec![unused]))?;
    if only("transactions", response.transaction_states)?.error_code
        == ErrorCode::TransactionalIdAuthorizationFailed.code()
    {
        return Err(CliError::Refused {
            what: "cannot tell hanging transactions from live ones".to_owned(),
            why: "that needs Describe on all transactional ids".to_owned(),
        });
    }
    Ok(())
}

fn open_in_partitions(
    client: &mut WireClient<'_>,
    leader: i32,
    topic: &str,
    partitions: Vec<i32>,
) -> Result<Vec<PartitionTransaction>, CliError> {
    let asked = TopicRequest::default()
        .with_name(TopicName(text_of(topic)))
        .with_partition_indexes(partitions);
    let response = client.call(
        leader,
        &DescribeProducersRequest::default().with_topics(vec![asked]),
    )?;
    let mut open = Vec::new();
    for result in only(topic, response.topics)?.partitions {
        let partition = result.partition_index;
        check(
            &format!("{topic}-{partition}"),
            result.error_code,
            result.error_message.as_deref(),
        )?;
        let producers = result
            .active_producers
            .iter()
            .filter(|producer| producer.current_txn_start_offset >= 0);
        open.extend(producers.map(|producer| PartitionTransaction {
            topic: topic.to_owned(),
            partition,
            start_offset: producer.current_txn_start_offset,
            producer_id: producer.producer_id.0,
            producer_epoch: producer.producer_epoch,
            coordinator_epoch: producer.coordinator_epoch,
            idle_seconds: seconds_since(producer.last_timestamp),
        }));
    }
    Ok(open)
}

fn leader_of(topic: &str, partition: &MetadataPartition) -> Result<i32, CliError> {
    match partition.leader() {
        leader @ 0.. => Ok(leader),
        _ => Err(CliError::Refused {
            what: format!("{topic}-{}", partition.id()),
            why: "the partition has no leader".to_owned(),
        }),
    }
}
