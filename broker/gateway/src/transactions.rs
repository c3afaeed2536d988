//! Finds the open transactions of partitions, with their names and ages.
//!
//! The partitions are asked first, and the coordinators only for the names. So a transaction is
//! found even if its coordinator is down or has forgotten it, or the user may not describe it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use klamm_client::{GATHER_TIMEOUT, Isolation, Partition, PartitionId, topic_name};
use klamm_metadata::acl::{Operation, Resource};
use klamm_protocol::messages::ProducerId;
use klamm_protocol::messages::describe_producers_request::{
    DescribeProducersRequest, TopicRequest,
};
use klamm_protocol::messages::describe_transactions_request::DescribeTransactionsRequest;
use klamm_protocol::messages::describe_transactions_response::TransactionState;
use klamm_protocol::messages::list_transactions_request::ListTransactionsRequest;
use klamm_view::search::OpenTransaction;

use crate::caller::Caller;

/// The offsets of each partition from its oldest open transaction to its end. Consumers with
/// `read_committed` do not get them yet.
pub(crate) type UnstableOffsets = BTreeMap<PartitionId, Range<i64>>;

/// The unstable offsets of those partitions whose leaders respond.
pub(crate) async fn unstable(caller: &Caller, partitions: &[&Partition]) -> UnstableOffsets {
    let ends = |isolation: Isolation| caller.kafka.look_up_offsets(partitions, isolation.end());
    // Read the high watermarks first. Otherwise records that arrive between the two requests would look like an
    // open transaction.
    let high_watermarks = ends(Isolation::Uncommitted).await;
    let stable = ends(Isolation::Committed).await.into_iter();
    let ranges =
        stable.filter_map(|(id, stable)| Some((id.clone(), stable..*high_watermarks.get(&id)?)));
    ranges.collect()
}

/// Each open transaction in each partition with unstable offsets.
pub(crate) async fn describe(
    caller: &Caller,
    partitions: &[&Partition],
    unstable: &UnstableOffsets,
) -> Vec<OpenTransaction> {
    let held = partitions.iter();
    let held = held.filter_map(|partition| Some((*partition, unstable.get(&partition.id)?)));
    let held: Vec<_> = held.filter(|(_, range)| !range.is_empty()).collect();
    let starts = transaction_starts(caller, held.iter().map(|(partition, _)| *partition)).await;
    let producers = starts.values().flatten().map(|(_, producer)| *producer);
    let states = coordinator_states(caller, producers.collect()).await;
    let now = caller.gateway().clock.wall().millis();
    let mut rows = Vec::new();
    for (partition, range) in held {
        let open = match starts.get(&partition.id) {
            Some(starts) => starts
                .iter()
                .map(|(offset, producer)| (*offset, Some(*producer)))
                .collect(),
            // The producers are unknown, but the last stable offset shows where the oldest transaction starts.
            None => vec![(range.start, None)],
        };
        for (first_offset, producer) in open.into_iter().filter(|(offset, _)| *offset < range.end) {
            let state = producer.and_then(|producer| states.get(&producer));
            let started = state.and_then(|state| start_time(state, &partition.id));
            rows.push(OpenTransaction {
                topic: partition.id.topic.to_string(),
                partition: partition.number(),
                first_offset,
                end: range.end,
                producer_id: producer,
                transactional_id: state.map(|state| state.transactional_id.to_string()),
                seconds: started.map(|started| (now - started).max(0) / 1_000),
                timeout_seconds: state.map(|state| state.transaction_timeout_ms / 1_000),
            });
        }
    }
    rows
}

/// When a transaction began. Returns `None` if the producer's current transaction does not include this partition.
fn start_time(
    state: &TransactionState,
    PartitionId { topic, number }: &PartitionId,
) -> Option<i64> {
    let mut topics = state.topics.iter();
    let is_same =
        topics.any(|entry| entry.topic.as_str() == &**topic && entry.partitions.contains(number));
    Some(state.transaction_start_time_ms).filter(|time| is_same && *time >= 0)
}

/// The first offset and the producer of each open transaction, in the partitions that the caller
/// may read.
async fn transaction_starts(
    caller: &Caller,
    partitions: impl Iterator<Item = &Partition>,
) -> BTreeMap<PartitionId, BTreeSet<(i64, i64)>> {
    let mut requests: BTreeMap<_, DescribeProducersRequest> = BTreeMap::new();
    for partition in partitions
        .filter(|partition| caller.may(Operation::Read, Resource::topic(&partition.id.topic)))
    {
        if let Some(leader) = partition.leader {
            let topic = TopicRequest::default()
                .with_name(topic_name(&partition.id.topic))
                .with_partition_indexes(vec![partition.number()]);
            requests.entry(leader).or_default().topics.push(topic);
        }
    }
    let responses = caller.kafka.gather(GATHER_TIMEOUT, requests).await;
    let mut starts = BTreeMap::new();
    for topic in responses
        .into_iter()
        .flat_map(|(_, response)| response.topics)
    {
        for partition in topic
            .partitions
            .iter()
            .filter(|partition| partition.error_code == 0)
        {
            let producers = partition.active_producers.iter();
            let open = producers
                .map(|producer| (producer.current_txn_start_offset, producer.producer_id.0));
            let id = PartitionId::new(topic.name.as_str().into(), partition.partition_index);
            starts.insert(id, open.filter(|(start, _)| *start >= 0).collect());
        }
    }
    starts
}

/// The transaction state of each of these producers that the caller may describe.
async fn coordinator_states(
    caller: &Caller,
    producers: BTreeSet<i64>,
) -> BTreeMap<i64, TransactionState> {
    if producers.is_empty() {
        return BTreeMap::new();
    }
    let producers = producers.into_iter().map(ProducerId).collect();
    let request = ListTransactionsRequest::default().with_producer_id_filters(producers);
    let brokers = caller.brokers().into_iter();
    let requests = brokers.map(|broker| (broker, request.clone()));
    let mut listed = caller.kafka.gather(GATHER_TIMEOUT, requests).await;
    listed.retain(|(_, list)| !list.transaction_states.is_empty());
    let requests = listed.into_iter().map(|(broker, list)| {
        let ids = list.transaction_states.into_iter();
        let ids = ids.map(|state| state.transactional_id).collect();
        (
            broker,
            DescribeTransactionsRequest::default().with_transactional_ids(ids),
        )
    });
    let described = caller
        .kafka
        .gather(GATHER_TIMEOUT, requests)
        .await
        .into_iter();
    let states = described.flat_map(|(_, response)| response.transaction_states);
    let states = states.filter(|state| state.error_code == 0);
    states.map(|state| (state.producer_id.0, state)).collect()
}
