//! The lag of the consumer groups that this broker coordinates, for metrics.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_control_plane::coordinator::{Coordinators, topic_ids};
use klamm_coordinator::GroupOffsets;
use klamm_model::{Instant, PartitionIndex};
use klamm_operations::PartitionKey;

use super::{Operations, reports};

/// The number of records that a group has yet to read in a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupLag {
    /// The group's id.
    pub group: String,
    /// The topic's name.
    pub topic: String,
    /// The sum over the topic's partitions.
    pub lag: u64,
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
/// The maximum number of metric series. The smallest lags are summed up in one more, with [`OTHERS`] as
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
        let id_of = topic_ids(&operations.shard);
        let lags = committed.into_iter().filter_map(|committed| {
            let GroupOffsets {
                group,
                topic,
                offsets,
            } = committed;
            let id = id_of(&topic);
            let lag = |(partition, offset): (i32, i64)| {
                let end = ends.get(&(id, PartitionIndex(partition)))?;
                // A negative offset means that the group has no position.
                let lag = if offset < 0 { 0 } else { end - offset };
                Some(u64::try_from(lag).unwrap_or(0))
            };
            let lag = offsets.into_iter().map(lag).sum::<Option<u64>>()?;
            Some(GroupLag { group, topic, lag })
        });
        let lags = limit_series(lags.collect());
        operations.lag_cache.replace(Some(LagCache {
            computed_at: now,
            lags: lags.clone(),
        }));
        lags
    })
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
        lags.sort_by_key(|series| Reverse(series.lag));
        let lag = lags.drain(SERIES_MAX..).map(|series| series.lag).sum();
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
    use super::*;

    #[test]
    fn the_largest_lags_have_their_own_series() {
        let series = |group: &str, topic: &str, lag| GroupLag {
            group: group.to_owned(),
            topic: topic.to_owned(),
            lag,
        };
        let all = (1..=503).map(|lag| series(&format!("g{lag}"), "t", lag));
        let lags = limit_series(all.collect());
        assert_eq!(lags.len(), SERIES_MAX + 1);
        assert_eq!(lags[0], series("g503", "t", 503));
        assert_eq!(lags[SERIES_MAX], series(OTHERS, OTHERS, 6));
    }
}
