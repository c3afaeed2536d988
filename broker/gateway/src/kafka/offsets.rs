//! Positions in partitions, and their offsets.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use klamm_model::BrokerId;
use klamm_protocol::messages::list_offsets_request::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};

use super::{
    GATHER_TIMEOUT, Isolation, Partition, PartitionId, REQUEST_TIMEOUT, UserClient, topic_name,
};
use crate::error::ApiError;
use crate::input::malformed;

/// A position that a user has named.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SeekPosition {
    Beginning,
    End,
    Offset(i64),
    /// This many offsets before the end.
    BeforeEnd(i64),
    /// The first record with at least this timestamp.
    Time(i64),
}

/// An offset that leaders can look up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OffsetSpec {
    Earliest,
    /// Earlier records are only in the archive.
    EarliestLocal,
    Latest(Isolation),
    /// The result is -1 if all records are older.
    Time(i64),
}

/// The first offset of a partition, and the one after its last record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Bounds {
    pub(crate) begin: i64,
    pub(crate) end: i64,
}

impl SeekPosition {
    pub(crate) fn parse(name: &str, text: &str) -> Result<Self, ApiError> {
        Ok(match (text, text.parse::<i64>()) {
            ("beginning", _) => Self::Beginning,
            ("end", _) => Self::End,
            (_, Ok(offset @ 0..)) => Self::Offset(offset),
            (_, Ok(negative)) => Self::BeforeEnd(negative.saturating_neg()),
            (_, Err(_)) => Self::Time(klamm_view::time::parse(text).map_err(|error| {
                malformed(format!(
                    "{name} is not beginning, end, an offset or a time: {error}"
                ))
            })?),
        })
    }

    pub(crate) fn time(self) -> Option<i64> {
        match self {
            Self::Time(millis) => Some(millis),
            _ => None,
        }
    }

    /// Refuses an offset that was obviously meant as a time. Other offsets beyond the end of all
    /// partitions mean the end.
    pub(crate) fn check_within(
        self,
        partitions: &[&Partition],
        bounds: &BTreeMap<PartitionId, Bounds>,
    ) -> Result<(), ApiError> {
        let end_of = |partition: &&Partition| {
            bounds
                .get(&partition.id)
                .map_or(i64::MAX, |bounds| bounds.end)
        };
        if let Self::Offset(offset) = self
            && partitions
                .iter()
                .all(|partition| end_of(partition) < offset)
            && let Some(time) = klamm_view::time::likely(offset)
        {
            let time = klamm_view::time::format(time);
            let text =
                format!("no partition reaches offset {offset}; did you mean the time {time}?");
            return Err(malformed(text));
        }
        Ok(())
    }
}

impl UserClient {
    /// The bounds of those partitions whose leaders respond.
    pub(crate) async fn bounds(
        &self,
        partitions: &[&Partition],
        isolation: Isolation,
    ) -> BTreeMap<PartitionId, Bounds> {
        // In this order, so that no begin is beyond its end.
        let begins = self.look_up_offsets(partitions, OffsetSpec::Earliest).await;
        let ends = self
            .look_up_offsets(partitions, OffsetSpec::Latest(isolation))
            .await;
        let bounds = begins.into_iter().filter_map(|(id, begin)| {
            let end = begin.max(*ends.get(&id)?);
            Some((id, Bounds { begin, end }))
        });
        bounds.collect()
    }

    /// The offsets of positions, within the bounds of their partitions. Those that cannot be found
    /// are left out.
    pub(crate) async fn resolve(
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

    /// The same kind of offset of those partitions whose leaders respond.
    pub(crate) async fn look_up_offsets(
        &self,
        partitions: &[&Partition],
        lookup: OffsetSpec,
    ) -> BTreeMap<PartitionId, i64> {
        let lookups = partitions.iter().map(|partition| (*partition, lookup));
        self.list_offsets(GATHER_TIMEOUT, lookups).await
    }

    /// Why an offset of a partition was not found.
    pub(crate) fn missing_offset_error(&self, partition: &Partition) -> ApiError {
        match partition.leader().map(|leader| self.failure_of(leader)) {
            Err(error) => error,
            Ok(Some(failure)) => failure.into(),
            Ok(None) => ApiError::Unavailable(format!(
                "the offsets of {} are unavailable at the moment",
                partition.name()
            )),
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
                    ((name.clone(), partition.partition_index), partition.offset)
                }));
            }
        }
        offsets
    }
}

fn add_to_request(request: &mut ListOffsetsRequest, partition: &Partition, lookup: OffsetSpec) {
    const CONSUMER: i32 = -1;
    request.replica_id = CONSUMER.into();
    let timestamp = match lookup {
        OffsetSpec::Earliest => -2,
        OffsetSpec::EarliestLocal => -4,
        OffsetSpec::Latest(isolation) => {
            request.isolation_level = isolation as i8;
            -1
        }
        OffsetSpec::Time(time) => time,
    };
    let wanted = ListOffsetsPartition::default()
        .with_partition_index(partition.number())
        .with_timestamp(timestamp);
    match request.topics.last_mut() {
        Some(topic) if topic.name.as_str() == &*partition.id.0 => topic.partitions.push(wanted),
        _ => request.topics.push(
            ListOffsetsTopic::default()
                .with_name(topic_name(&partition.id.0))
                .with_partitions(vec![wanted]),
        ),
    }
}
