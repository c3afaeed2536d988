//! How far groups are behind, in records and in seconds.
//!
//! The lag in seconds is the age of the oldest record that a group has not consumed. It is read
//! from that record, so it is exact, and needs no history of offsets.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use klamm_client::{Bounds, Isolation, Partition, PartitionId, Topic};
use klamm_metadata::acl::{Operation, Resource};
use klamm_view::lag::{Backlog, Total};
use tokio::time::{Instant, timeout_at};

use super::Group;
use crate::caller::Caller;
use crate::error::ApiError;
use crate::transactions::UnstableOffsets;

/// How long one response may spend on reading records. Ages that are not read by then stay unknown.
const READING_TIME: Duration = Duration::from_secs(3);
/// The limit on concurrent reads.
const READS_MAX: usize = 4;

/// The offsets and record ages from which the lags of groups are computed.
pub(super) struct Lags {
    topics: BTreeMap<Rc<str>, Topic>,
    bounds: BTreeMap<PartitionId, Bounds>,
    /// The age in seconds of the first record from each of these offsets on.
    ages: BTreeMap<(PartitionId, i64), i64>,
}

/// The lag of a group in one partition.
pub(super) struct Lag<'a> {
    pub(super) id: &'a PartitionId,
    pub(super) committed: Option<i64>,
    pub(super) bounds: Option<Bounds>,
    pub(super) seconds: Option<i64>,
}

impl Lags {
    pub(super) async fn measure(caller: &Caller, groups: &[Group]) -> Result<Self, ApiError> {
        let wanted: BTreeSet<_> = groups.iter().flat_map(Group::topics).collect();
        let mut topics = caller.kafka.topics().await?;
        topics.retain(|name, _| wanted.contains(&**name));
        let partitions: Vec<_> = topics
            .values()
            .flat_map(|topic| &topic.partitions)
            .collect();
        let bounds = caller.kafka.bounds(&partitions, Isolation::Uncommitted);
        let mut lags = Self {
            bounds: bounds.await,
            topics,
            ages: BTreeMap::new(),
        };
        let oldest = groups.iter().flat_map(|group| &group.oldest);
        let deadline = Instant::now() + READING_TIME;
        let ages = stream::iter(oldest.collect::<BTreeSet<_>>())
            .map(async |(id, offset)| {
                let age = lags.age(caller, id, *offset, deadline).await;
                Some(((id.clone(), *offset), age?))
            })
            .buffer_unordered(READS_MAX);
        let ages: Vec<_> = ages.collect().await;
        lags.ages = ages.into_iter().flatten().collect();
        Ok(lags)
    }

    /// The age in seconds of the first record at or after `oldest`. Returns 0 if there is no such record, and
    /// `None` if the age is unknown.
    async fn age(
        &self,
        caller: &Caller,
        id: &PartitionId,
        oldest: i64,
        deadline: Instant,
    ) -> Option<i64> {
        let Bounds { begin, end } = *self.bounds.get(id)?;
        let next = oldest.max(begin);
        if next >= end {
            return Some(0);
        }
        if Instant::now() >= deadline || !caller.may(Operation::Read, Resource::topic(&id.topic)) {
            return None;
        }
        let partition = self.topics.get(&id.topic)?.partition(id.number).ok()?;
        let record = caller
            .kafka
            .first_record(partition, next, Isolation::Uncommitted);
        let record = timeout_at(deadline, record).await;
        let Some(record) = record.ok()?.ok()? else {
            return Some(0);
        };
        // A record without a timestamp has -1.
        let written = Some(record.timestamp.millis()).filter(|millis| *millis >= 0)?;
        Some((caller.gateway().clock.wall().millis() - written).max(0) / 1_000)
    }

    /// All partitions of the groups' topics.
    pub(super) fn partitions(&self) -> Vec<&Partition> {
        let topics = self.topics.values();
        topics.flat_map(|topic| &topic.partitions).collect()
    }

    /// The partitions in which a group has consumed every record before an open transaction, and
    /// none from there on. Markers and aborted records may lie in between.
    pub(super) async fn blocked_by_transactions(
        &self,
        caller: &Caller,
        group: &Group,
        unstable: &UnstableOffsets,
    ) -> BTreeSet<PartitionId> {
        let deadline = Instant::now() + READING_TIME;
        let mut waiting = BTreeSet::new();
        for partition in self.partitions() {
            let id = &partition.id;
            let held = unstable.get(id).filter(|range| !range.is_empty());
            let Some((held, bounds)) = held.zip(self.bounds.get(id)) else {
                continue;
            };
            let next = group
                .committed
                .get(id)
                .map_or(0, |offset| *offset)
                .max(bounds.begin);
            let may_read = || caller.may(Operation::Read, Resource::topic(&id.topic));
            let has_reached = if next < held.start && may_read() {
                let record = caller
                    .kafka
                    .first_record(partition, next, Isolation::Committed);
                matches!(timeout_at(deadline, record).await, Ok(Ok(None)))
            } else {
                next == held.start
            };
            waiting.extend(has_reached.then(|| id.clone()));
        }
        waiting
    }

    /// The lags of a group in all partitions of its topics.
    pub(super) fn for_group(&self, group: &Group) -> Vec<Lag<'_>> {
        let topics = group.topics().into_iter();
        let topics = topics.filter_map(|name| self.topics.get(name));
        let lags = topics.flat_map(|topic| &topic.partitions).map(|partition| {
            let id = &partition.id;
            let committed = group.committed.get(id).copied();
            let oldest = group.oldest.get(id);
            let age = oldest.and_then(|offset| self.ages.get(&(id.clone(), *offset)));
            Lag {
                id,
                committed,
                bounds: self.bounds.get(id).copied(),
                seconds: age.copied(),
            }
        });
        lags.collect()
    }
}

impl Lag<'_> {
    pub(super) fn records(&self) -> Option<i64> {
        self.backlog().map(|backlog| backlog.lag)
    }

    pub(super) fn backlog(&self) -> Option<Backlog> {
        let Bounds { begin, end } = self.bounds?;
        Some(Backlog::of(self.committed?, begin..end))
    }

    /// An empty partition adds no lag, even without a committed offset.
    fn zero_if_empty(&self) -> Option<i64> {
        self.bounds
            .filter(|bounds| bounds.begin == bounds.end)
            .map(|_| 0)
    }
}

/// The lag of a whole group.
pub(super) struct GroupLag {
    /// The sum over all partitions.
    pub(super) records: Total,
    /// The maximum over all partitions.
    pub(super) seconds: Total,
}

/// Combines the lags of a group's partitions. If the group has topics that the caller cannot see, the result is
/// only a lower bound.
pub(super) fn total(lags: &[Lag<'_>], has_hidden_topics: bool) -> GroupLag {
    if lags.iter().all(|lag| lag.committed.is_none()) {
        return GroupLag {
            records: Total::UNKNOWN,
            seconds: Total::UNKNOWN,
        };
    }
    let total = |amount: fn(&Lag<'_>) -> Option<i64>, combine| {
        let parts = lags.iter().map(|lag| amount(lag).or(lag.zero_if_empty()));
        Total::of(parts.chain(has_hidden_topics.then_some(None)), combine)
    };
    GroupLag {
        records: total(|lag| lag.records(), i64::saturating_add),
        seconds: total(|lag| lag.seconds, i64::max),
    }
}
