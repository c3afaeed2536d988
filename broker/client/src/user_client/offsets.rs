//! Positions in partitions, and their offsets.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use klamm_model::{BrokerId, SeekPosition};
use klamm_protocol::OffsetSpec;
use klamm_protocol::messages::list_offsets_request::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};

use super::{
    GATHER_TIMEOUT, Isolation, Partition, PartitionId, REQUEST_TIMEOUT, UserClient, topic_name,
};
use crate::ClientError;

/// The offsets that can be read in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// The first offset.
    pub begin: i64,
    /// The offset after the last readable record. Never less than `begin`.
    pub end: i64,
}

impl UserClient {
    /// The bounds of those partitions whose leaders respond.
    pub async fn bounds(
        &self,
        partitions: &[&Partition],
        isolation: Isolation,
    ) -> BTreeMap<PartitionId, Bounds> {
        // Both offsets grow. Read the start first, so that it cannot overtake the end between the two requests.
        let begins = self.look_up_offsets(partitions, OffsetSpec::LogStart).await;
        let ends = self.look_up_offsets(partitions, isolation.end()).await;
        let bounds = begins.into_iter().filter_map(|(id, begin)| {
            let end = begin.max(*ends.get(&id)?);
            Some((id, Bounds { begin, end }))
        });
        bounds.collect()
    }

    /// Converts positions to offsets, clamped to the partitions' bounds. Partitions whose lookup fails are left out.
    pub async fn resolve(
        &self,
        positions: &[(&Partition, SeekPosition)],
        bounds: &BTreeMap<PartitionId, Bounds>,
    ) -> BTreeMap<PartitionId, i64> {
        let times = positions.iter();
        let times = times.filter_map(|(partition, position)| {
            Some((*partition, OffsetSpec::Time(position.time()?)))
        });
        // A time may have to be looked up in the archive.
        let at_times = self.list_offsets(REQUEST_TIMEOUT, times).await;
        let offsets = positions.iter().filter_map(|(partition, position)| {
            let Bounds { begin, end } = *bounds.get(&partition.id)?;
            let offset = match *position {
                SeekPosition::Beginning => begin,
                SeekPosition::End => end,
                SeekPosition::Offset(offset) => offset,
                SeekPosition::BeforeEnd(count) => end - count,
                SeekPosition::Time(_) => match *at_times.get(&partition.id)? {
                    ..0 => end,
                    offset => offset,
                },
            };
            Some((partition.id.clone(), offset.clamp(begin, end)))
        });
        offsets.collect()
    }

    /// Looks up one kind of offset in all partitions. Partitions whose lookup fails are left out.
    pub async fn look_up_offsets(
        &self,
        partitions: &[&Partition],
        lookup: OffsetSpec,
    ) -> BTreeMap<PartitionId, i64> {
        let lookups = partitions.iter().map(|partition| (*partition, lookup));
        self.list_offsets(GATHER_TIMEOUT, lookups).await
    }

    /// Explains why a lookup has left out a partition.
    pub fn missing_offset_error(&self, partition: &Partition) -> ClientError {
        match partition.leader().map(|leader| self.failure_of(leader)) {
            Err(error) => error,
            Ok(Some(failure)) => failure.into(),
            Ok(None) => ClientError::OffsetsUnavailable {
                partition: partition.name(),
            },
        }
    }

    async fn list_offsets(
        &self,
        time: Duration,
        lookups: impl Iterator<Item = (&Partition, OffsetSpec)>,
    ) -> BTreeMap<PartitionId, i64> {
        let mut requests: BTreeMap<BrokerId, ListOffsetsRequest> = BTreeMap::new();
        for (partition, lookup) in lookups {
            if let Some(leader) = partition.leader {
                add_to_request(requests.entry(leader).or_default(), partition, lookup);
            }
        }
        let mut offsets = BTreeMap::new();
        for (_, response) in self.gather(time, requests).await {
            for topic in response.topics {
                let name: Rc<str> = topic.name.as_str().into();
                let found = topic
                    .partitions
                    .iter()
                    .filter(|partition| partition.error_code == 0);
                offsets.extend(found.map(|partition| {
                    (
                        PartitionId::new(name.clone(), partition.partition_index),
                        partition.offset,
                    )
                }));
            }
        }
        offsets
    }
}

fn add_to_request(request: &mut ListOffsetsRequest, partition: &Partition, lookup: OffsetSpec) {
    request.replica_id = lookup.replica_id().into();
    if lookup == OffsetSpec::LastStable {
        request.isolation_level = Isolation::Committed as i8;
    }
    let wanted = ListOffsetsPartition::default()
        .with_partition_index(partition.number())
        .with_timestamp(lookup.timestamp());
    match request.topics.last_mut() {
        Some(topic) if topic.name.as_str() == &*partition.id.topic => topic.partitions.push(wanted),
        _ => request.topics.push(
            ListOffsetsTopic::default()
                .with_name(topic_name(&partition.id.topic))
                .with_partitions(vec![wanted]),
        ),
    }
}
