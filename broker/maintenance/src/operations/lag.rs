//! The lag of the consumer groups that this broker coordinates, for metrics.

pub mod positions;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_control_plane::coordinator::{Coordinators, topic_ids};
use klamm_coordinator::GroupOffsets;
use klamm_model::{Instant, Offset, PartitionIndex, Timestamp};
use klamm_operations::PartitionKey;

use self::positions::{GroupPositions, Position, PositionFacts};
use super::{Operations, reports};

/// How far a group is behind in a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupLag {
    /// The group's id.
    pub group: String,
    /// The topic's name.
    pub topic: String,
    /// The lag over all of the topic's partitions.
    pub lag: Lag,
}

/// The lag in one partition, or in several.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lag {
    /// The unread records that still exist.
    pub records: u64,
    /// The same in the partition that has the most.
    pub partition_records_max: u64,
    /// The records that were deleted before the group has read them.
    pub missed_records: u64,
    /// The age of the oldest unread record; `None` unless it is known in all partitions.
    pub seconds: Option<u64>,
}

/// The lag of each group in each of its topics.
pub type GroupLags = Vec<GroupLag>;

/// The last result of [`of_groups`].
pub(super) struct LagCache {
    computed_at: Instant,
    lags: GroupLags,
}

/// The end offset of each partition whose leader has reported it.
pub type EndOffsets = BTreeMap<PartitionKey, i64>;

/// How long a result is reused, so that frequent scrapes do not keep all brokers busy.
const CACHE_LIFETIME: Duration = Duration::from_secs(5);
/// How long leaders may take to report their end offsets. A scrape waits half a second in total.
const TIMEOUT: Duration = Duration::from_millis(250);
/// The maximum number of metric series. The smallest lags are combined in one more, with [`OTHERS`] as
/// group and topic.
const SERIES_MAX: usize = 500;
const OTHERS: &str = "(others)";

/// Compares committed offsets with the ends of their partitions. A topic is left out for a group
/// while one of its partitions has no leader: a partial sum would look like progress.
pub fn of_groups<'a>(
    operations: &'a Rc<Operations>,
    coordinators: &'a Coordinators,
) -> LocalBoxFuture<'a, GroupLags> {
    Box::pin(async move {
        let now = operations.shard.clock.now();
        if let Some(cache) = &*operations.lag_cache.borrow()
            && now.since(cache.computed_at) < CACHE_LIFETIME
        {
            return cache.lags.clone();
        }
        let committed = coordinators.committed_offsets().await;
        if committed.is_empty() {
            return Vec::new();
        }
        let ends = end_offsets(operations, TIMEOUT).await;
        let is_behind = |position: &Position| {
            let end = ends.get(&position.partition);
            end.is_some_and(|end| position.offset.get() < *end)
        };
        let mut behind = GroupPositions::new();
        for offsets in &committed {
            let positions = positions_of(operations, offsets).into_iter();
            let of_group = behind.entry(offsets.group.clone()).or_default();
            of_group.extend(positions.filter(is_behind));
        }
        positions::refresh(operations, behind).await;

        let wall = operations.shard.clock.wall();
        let lags = committed.iter().filter_map(|offsets| {
            let mut lag = Lag::NONE;
            for position in positions_of(operations, offsets) {
                let end = *ends.get(&position.partition)?;
                let facts = operations.positions.facts(&offsets.group, position);
                lag = lag.plus(Lag::of_partition(position.offset.get(), end, facts, wall));
            }
            Some(GroupLag {
                group: offsets.group.clone(),
                topic: offsets.topic.clone(),
                lag,
            })
        });
        let lags = limit_series(lags.collect());
        operations.lag_cache.replace(Some(LagCache {
            computed_at: now,
            lags: lags.clone(),
        }));
        lags
    })
}

/// Leaves out negative offsets, which mean that the group has no position.
fn positions_of(operations: &Operations, committed: &GroupOffsets) -> Vec<Position> {
    let topic_id = topic_ids(&operations.shard)(&committed.topic);
    let positions = committed.offsets.iter().filter_map(|(index, offset)| {
        Some(Position {
            partition: (topic_id, PartitionIndex(*index)),
            offset: Offset::checked(*offset)?,
        })
    });
    positions.collect()
}

impl Lag {
    const NONE: Self = Self {
        records: 0,
        partition_records_max: 0,
        missed_records: 0,
        seconds: Some(0),
    };

    fn of_partition(
        committed: i64,
        end: i64,
        facts: Option<PositionFacts>,
        now: Timestamp,
    ) -> Self {
        let count = |difference: i64| u64::try_from(difference).unwrap_or(0);
        let start = facts.map_or(0, |facts| facts.log_start.get());
        let records = count(end - committed.max(start));
        let age_ms = facts.and_then(|facts| facts.next_record.age_ms(now));
        Self {
            records,
            partition_records_max: records,
            missed_records: count(start - committed),
            seconds: match records {
                0 => Some(0),
                _ => age_ms.map(|millis| count(millis) / 1_000),
            },
        }
    }

    fn plus(self, other: Self) -> Self {
        Self {
            records: self.records.saturating_add(other.records),
            partition_records_max: self.partition_records_max.max(other.partition_records_max),
            missed_records: self.missed_records.saturating_add(other.missed_records),
            seconds: self
                .seconds
                .zip(other.seconds)
                .map(|(own, other)| own.max(other)),
        }
    }
}

/// The end offsets of all partitions whose leaders report them in time.
pub fn end_offsets(
    operations: &Rc<Operations>,
    timeout: Duration,
) -> LocalBoxFuture<'_, EndOffsets> {
    Box::pin(async move {
        let reports = reports::collect(operations, timeout).await;
        let replicas = reports.values().flat_map(|report| &report.replicas);
        replicas
            .filter_map(|replica| Some((replica.key, replica.end_offset?.get())))
            .collect()
    })
}

fn limit_series(mut lags: GroupLags) -> GroupLags {
    if lags.len() > SERIES_MAX {
        lags.sort_by_key(|series| Reverse(series.lag.records));
        let smallest = Vec::from_iter(lags.drain(SERIES_MAX..).map(|series| series.lag));
        let lag = Lag {
            // One unknown age must not hide those of hundreds of other groups.
            seconds: smallest.iter().filter_map(|lag| lag.seconds).max(),
            ..smallest.iter().copied().fold(Lag::NONE, Lag::plus)
        };
        lags.push(GroupLag {
            group: OTHERS.to_owned(),
            topic: OTHERS.to_owned(),
            lag,
        });
    }
    lags
}

#[cfg(test)]
mod tests {
    use super::positions::NextRecord;
    use super::*;

    const NOW: Timestamp = Timestamp(60_000);

    #[test]
    fn the_largest_lags_have_their_own_series() {
        let all = (1..=503).map(|end| GroupLag {
            group: format!("g{end}"),
            topic: "t".to_owned(),
            lag: Lag::of_partition(0, end, None, NOW),
        });
        let lags = limit_series(all.collect());
        assert_eq!(lags.len(), SERIES_MAX + 1);
        assert_eq!((lags[0].group.as_str(), lags[0].lag.records), ("g503", 503));
        let others = &lags[SERIES_MAX];
        assert_eq!(others.group, OTHERS);
        assert_eq!(
            (others.lag.records, others.lag.partition_records_max),
            (6, 3)
        );
    }

    #[test]
    fn deleted_records_count_as_missed() {
        let facts = PositionFacts {
            log_start: Offset::new(990),
            next_record: NextRecord::At(Timestamp(10_000)),
        };
        let expected = Lag {
            records: 10,
            partition_records_max: 10,
            missed_records: 990,
            seconds: Some(50),
        };
        assert_eq!(Lag::of_partition(0, 1_000, Some(facts), NOW), expected);
    }
}
