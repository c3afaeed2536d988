//! Positions in partitions, and their offsets.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use klamm_model::BrokerId;
use klamm_protocol::messages::list_offsets_request::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};

use super::{CALL_TIME, Isolation, Kafka, PART_TIME, Partition, PartitionId, topic_name};
use crate::error::ApiError;
use crate::input::malformed;

/// A position that a user has named.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Position {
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
pub(crate) enum Lookup {
    Begin,
    /// Earlier records are only in the archive.
    LocalBegin,
    End(Isolation),
    /// The result is -1 if all records are older.
    Time(i64),
}

/// The first offset of a partition, and the one after its last record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Bounds {
    pub(crate) begin: i64,
    pub(crate) end: i64,
}

impl Position {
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
        let end_of = |one: &&Partition| bounds.get(&one.id).map_or(i64::MAX, |bounds| bounds.end);
        if let Self::Offset(offset) = self
            && partitions.iter().all(|one| end_of(one) < offset)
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

impl Kafka {
    /// The bounds of those partitions whose leaders respond.
    pub(crate) async fn bounds(
        &self,
        partitions: &[&Partition],
        isolation: Isolation,
    ) -> BTreeMap<PartitionId, Bounds> {
        // In this order, so that no begin is beyond its end.
        let begins = self.look_up(partitions, Lookup::Begin).await;
        let ends = self.look_up(partitions, Lookup::End(isolation)).await;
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
        positions: &[(&Partition, Position)],
        bounds: &BTreeMap<PartitionId, Bounds>,
    ) -> BTreeMap<PartitionId, i64> {
        let times = positions.iter();
        let times = times.filter_map(|(one, at)| Some((*one, Lookup::Time(at.time()?))));
        // A time may have to be looked up in the archive.
        let at_times = self.list_offsets(CALL_TIME, times).await;
        let offsets = positions.iter().filter_map(|(partition, position)| {
            let Bounds { begin, end } = *bounds.get(&partition.id)?;
            let offset = match *position {
                Position::Beginning => begin,
                Position::End => end,
                Position::Offset(offset) => offset,
                Position::BeforeEnd(count) => end - count,
                Position::Time(_) => match *at_times.get(&partition.id)? {
                    ..0 => end,
                    offset => offset,
                },
            };
            Some((partition.id.clone(), offset.clamp(begin, end)))
        });
        offsets.collect()
    }

    /// The same kind of offset of those partitions whose leaders respond.
    pub(crate) async fn look_up(
        &self,
        partitions: &[&Partition],
        lookup: Lookup,
    ) -> BTreeMap<PartitionId, i64> {
        let lookups = partitions.iter().map(|one| (*one, lookup));
        self.list_offsets(PART_TIME, lookups).await
    }

    /// Why an offset of a partition was not found.
    pub(crate) fn no_offset(&self, partition: &Partition) -> ApiError {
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
        lookups: impl Iterator<Item = (&Partition, Lookup)>,
    ) -> BTreeMap<PartitionId, i64> {
        let mut requests: BTreeMap<BrokerId, ListOffsetsRequest> = BTreeMap::new();
        for (partition, lookup) in lookups {
            if let Some(leader) = partition.leader {
                add(requests.entry(leader).or_default(), partition, lookup);
            }
        }
        let mut offsets = BTreeMap::new();
        for (_, response) in self.gather(time, requests).await {
            for topic in response.topics {
                let name: Rc<str> = topic.name.as_str().into();
                let found = topic.partitions.iter().filter(|one| one.error_code == 0);
                offsets.extend(found.map(|one| ((name.clone(), one.partition_index), one.offset)));
            }
        }
        offsets
    }
}

fn add(request: &mut ListOffsetsRequest, partition: &Partition, lookup: Lookup) {
    const CONSUMER: i32 = -1;
    request.replica_id = CONSUMER.into();
    let timestamp = match lookup {
        Lookup::Begin => -2,
        Lookup::LocalBegin => -4,
        Lookup::End(isolation) => {
            request.isolation_level = isolation as i8;
            -1
        }
        Lookup::Time(time) => time,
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
