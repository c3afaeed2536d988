//! Fetches records, and passes them on as Kafka's consumers do.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use kafka_protocol::messages::FetchRequest;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::{AbortedTransaction, PartitionData};
use klamm_model::RecordBatch;
use klamm_model::record_batch::Marker;
use klamm_protocol::ErrorCode;
use klamm_simulation::history::event::{Event, Partition, Value};
use klamm_simulation::history::payload;

use super::{Client, error, topic_name};

/// The last version that only leaders answer.
const VERSION: i16 = 10;

/// The records that a consumer wants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in super::super) enum Isolation {
    Uncommitted,
    Committed,
}

/// The result of a fetch.
pub(super) struct PollResult {
    pub(super) values: Vec<Value>,
    /// The end of the records that the consumer may read, if the leader knows it.
    pub(super) end: Option<i64>,
}

impl Client {
    /// Fetches from `position`, records what the application gets, and advances the position. `None` if
    /// the request has failed.
    pub(super) async fn poll(
        &mut self,
        partition: &Partition,
        position: &mut i64,
        isolation: Isolation,
    ) -> Option<PollResult> {
        let leader = self.leader(partition).await?;
        let wanted = FetchPartition::default()
            .with_partition(partition.index)
            .with_current_leader_epoch(leader.epoch)
            .with_fetch_offset(*position)
            .with_partition_max_bytes(self.world.any_of(&[500, 1 << 20]));
        let topic = FetchTopic::default()
            .with_topic(topic_name(&partition.topic))
            .with_partitions(vec![wanted]);
        let request = FetchRequest::default()
            .with_isolation_level(i8::from(isolation == Isolation::Committed))
            .with_min_bytes(1)
            .with_max_wait_ms(self.world.any_of(&[0, 50]))
            .with_max_bytes(1 << 20)
            .with_topics(vec![topic]);
        let mut response = self.call(leader.place, VERSION, &request).await?;
        let found = response.responses.remove(0).partitions.remove(0);
        let error = error(found.error_code);
        if !error.is_none() {
            self.note(format!("{partition} from {position}: {}", error.name()));
            assert!(
                error != ErrorCode::OffsetOutOfRange,
                "records that were read are lost"
            );
            return None;
        }
        let end = match isolation {
            Isolation::Uncommitted => found.high_watermark,
            Isolation::Committed => found.last_stable_offset,
        };
        Some(PollResult {
            end: (end >= *position).then_some(end),
            values: self.deliver(partition, position, found),
        })
    }

    fn deliver(
        &self,
        partition: &Partition,
        position: &mut i64,
        found: PartitionData,
    ) -> Vec<Value> {
        let mut aborted = AbortedTransactions::new(found.aborted_transactions.unwrap_or_default());
        let mut bytes = found.records.unwrap_or_default();
        let mut values = Vec::new();
        while !bytes.is_empty() {
            let batch = RecordBatch::parse(&mut bytes).expect("a whole batch");
            let from = std::mem::replace(position, batch.next_offset().get());
            if batch.header().is_control() {
                self.world.record(Event::Marker {
                    partition: partition.clone(),
                    offset: batch.base_offset().get(),
                });
            }
            if aborted.skips(&batch) {
                continue;
            }
            let records = batch.records(1 << 20).expect("sound records");
            let records = records.map(|record| record.expect("a sound record"));
            for record in records.filter(|record| record.offset.get() >= from) {
                let value = payload::value(partition, &record.value.unwrap_or_default());
                values.extend(value);
                self.world.record(Event::Polled {
                    consumer: self.name.clone(),
                    partition: partition.clone(),
                    offset: record.offset.get(),
                    value,
                    leader_epoch: Some(batch.header().leader_epoch().0),
                });
            }
        }
        values
    }
}

/// The aborted transactions in a response.
pub(in super::super) struct AbortedTransactions {
    /// The transactions that have not begun yet, the next one last.
    later: Vec<AbortedTransaction>,
    /// The producers whose records belong to an aborted transaction.
    producers: BTreeSet<i64>,
}

impl AbortedTransactions {
    pub(in super::super) fn new(mut later: Vec<AbortedTransaction>) -> Self {
        later.sort_by_key(|transaction| Reverse(transaction.first_offset));
        Self {
            later,
            producers: BTreeSet::new(),
        }
    }

    /// Whether the application must not see the next batch.
    pub(in super::super) fn skips(&mut self, batch: &RecordBatch) -> bool {
        let last = batch.last_offset().get();
        while let Some(begun) = self.later.pop_if(|next| next.first_offset <= last) {
            self.producers.insert(begun.producer_id.0);
        }
        let header = batch.header();
        if header.is_control() {
            if Marker::read(batch).is_some_and(|marker| marker.aborts) {
                self.producers.remove(&header.producer_id().0);
            }
            return true;
        }
        header.is_transactional() && self.producers.contains(&header.producer_id().0)
    }
}
