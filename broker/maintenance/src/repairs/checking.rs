//! Reads logs to find damage while other copies still exist: slowly in the background, and at full speed on
//! an operator's order or after a failed read.

use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_data_plane::partition::{Partition, WHOLE_LOG};
use klamm_data_plane::shard::Shard;
use klamm_data_plane::{entropy, tasks};
use klamm_model::Offset;
use klamm_storage::LogCheck;

use super::Repairs;

/// The delay before the first round. A broker that has just started needs its disks to catch up.
const FIRST_ROUND_AFTER: Duration = Duration::from_secs(600);
/// The shortest time from the beginning of one round to that of the next.
const ROUND_INTERVAL: Duration = Duration::from_secs(24 * 3600);
/// The pause after a step that could not open its file, or found its segment being compacted.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// How fast a check reads.
#[derive(Clone, Copy, Debug)]
pub(super) enum Pace {
    Full,
    BytesPerSecond(u64),
}

/// Checks all logs again and again, until the runtime ends.
pub fn in_background(shard: Rc<Shard>) -> LocalBoxFuture<'static, ()> {
    Box::pin(async move {
        let Some(rate) = shard.config().log.check_bytes_per_second else {
            return;
        };
        tokio::time::sleep(FIRST_ROUND_AFTER).await;
        loop {
            let next_round = tokio::time::Instant::now() + ROUND_INTERVAL;
            // Hold ids instead of partitions: a round can take weeks, and must not keep deleted logs open.
            let mut groups: Vec<_> = shard
                .all_partitions()
                .iter()
                .map(|partition| partition.group())
                .collect();
            // Start at a random log. A broker that restarts often would otherwise never reach its last logs.
            let first = entropy::seed() as usize % groups.len();
            groups.rotate_left(first);
            for partition in groups.into_iter().filter_map(|group| shard.hosted(group)) {
                check(&shard, &partition, WHOLE_LOG, Pace::BytesPerSecond(rate)).await;
            }
            tokio::time::sleep_until(next_round).await;
        }
    })
}

impl Repairs {
    /// Starts to check all logs at full speed, unless that is in progress.
    pub fn check_all(self: &Rc<Self>) {
        if self.unchecked.get().is_some() {
            return;
        }
        let partitions = self.shard.all_partitions();
        let mut groups: Vec<_> = partitions
            .iter()
            .map(|partition| partition.group())
            .collect();
        self.unchecked.set(Some(groups.len()));
        let repairs = self.clone();
        tasks::spawn(async move {
            let shard = &repairs.shard;
            while let Some(group) = groups.pop() {
                if let Some(partition) = shard.hosted(group) {
                    check(shard, &partition, WHOLE_LOG, Pace::Full).await;
                }
                repairs.unchecked.set(Some(groups.len()));
            }
            repairs.unchecked.set(None);
            tracing::info!("all logs have been checked for damage");
        });
    }

    /// The number of logs that [`check_all`](Self::check_all) has not finished, if it is in progress.
    pub(crate) fn unchecked_logs(&self) -> Option<usize> {
        self.unchecked.get()
    }
}

/// The offsets of a partition that have to be checked because a read has failed, if there are any.
pub(super) fn take_suspected_offsets(partition: &Partition) -> Option<Range<Offset>> {
    let has_failed_read = partition.driver_mut().log_mut().take_failed_read();
    let suspected = partition.take_suspected_damage();
    has_failed_read.then_some(WHOLE_LOG).or(suspected)
}

/// Checks the committed part of `offsets`, which can no longer be truncated. The log records any damage.
pub(super) async fn check(
    shard: &Shard,
    partition: &Rc<Partition>,
    offsets: Range<Offset>,
    pace: Pace,
) {
    let end = {
        let mut driver = partition.driver_mut();
        if offsets == WHOLE_LOG {
            driver.log_mut().forget_unreadable();
        }
        driver.known_committed_offset()
    };
    let mut check = LogCheck::of(offsets.start..offsets.end.min(end));
    while !partition.is_deleted() {
        let Some(ticket) = partition.driver().log().next_check(&check) else {
            return;
        };
        let done = partition.run_in_background(move || ticket.run()).await;
        let size_bytes = done.size_bytes();
        shard.counters().checked_bytes.add(size_bytes);
        if partition.is_deleted() {
            return;
        }
        let has_advanced = partition.driver_mut().log_mut().checked(&mut check, done);
        if !has_advanced {
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        if let Pace::BytesPerSecond(rate) = pace {
            tokio::time::sleep(Duration::from_secs_f64(size_bytes as f64 / rate as f64)).await;
        }
    }
}
