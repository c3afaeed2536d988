//! Lets all partitions of an Iceberg table begin their plans at the same moment, so that they can share a commit.
//!
//! The moments are multiples of the flush interval on the wall clock. They are shifted by the topic's id, so that
//! the tables of a cluster do not all work at once.

use std::rc::Rc;
use std::time::Duration;

use klamm_data_plane::tasks;
use klamm_model::{Timestamp, TopicId};

use crate::state::table_progress::has_backlog;
use crate::state::task_runner::{self, start_task};
use crate::state::{ArchivedPartition, Archiver, OpenArchive};
use crate::table::error::TableError;
use crate::table::writing::{table_task, write_rows};

/// Rounds get a timer this long before they begin, so that a late check misses none. Records whose partition was
/// busy when their round began wait this much longer than the flush interval.
pub(in crate::table) const LEAD_TIME: Duration = task_runner::INTERVAL.saturating_mul(2);
/// The longest time for which a commit waits for a slow partition, if the flush interval is not shorter.
const COMMIT_WAIT_MAX: Duration = Duration::from_secs(10);

/// Sets timers for the rounds of a partition that begin soon.
pub(in crate::table) fn schedule(archiver: &Rc<Archiver>, partition: &Rc<ArchivedPartition>) {
    let now = archiver.shard.clock.wall();
    let until = now.plus_millis(LEAD_TIME.as_millis() as i64);
    let scheduled = partition.local().lake.scheduled_until.replace(Some(until));
    // The clock may have been set back.
    let after = scheduled
        .filter(|scheduled| (now..=until).contains(scheduled))
        .unwrap_or(now);
    let moments = moments(
        partition.topic_id(),
        partition.config().table.flush_ms,
        after,
    );
    for moment in moments.take_while(|moment| *moment <= until) {
        let delay = Duration::from_millis(moment.millis().abs_diff(now.millis()));
        tasks::spawn(begin_after(delay, archiver.clone(), partition.clone()));
    }
}

/// The starts of a table's rounds after a time.
fn moments(topic_id: TopicId, flush_ms: u64, after: Timestamp) -> impl Iterator<Item = Timestamp> {
    let interval = i64::try_from(flush_ms).unwrap_or(i64::MAX).max(1);
    let shift = u128::from_be_bytes(*topic_id.as_bytes()) as u32;
    let elapsed = (after.millis() - i64::from(shift)).rem_euclid(interval);
    let first = after.millis().checked_add(interval - elapsed);
    std::iter::successors(first, move |moment| moment.checked_add(interval)).map(Timestamp)
}

async fn begin_after(delay: Duration, archiver: Rc<Archiver>, partition: Rc<ArchivedPartition>) {
    tokio::time::sleep(delay).await;
    let is_due =
        !partition.is_deleted() && partition.driver().is_leader() && has_backlog(&partition);
    if let Some(archive) = archiver.opened().filter(|_| is_due) {
        start_task(&archiver, &archive, &partition, table_task, join_round);
    }
}

async fn join_round(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
) -> Result<(), TableError> {
    let lake = archiver.lake_of(archive, partition)?;
    let index = partition.id().partition;
    let wait_max = Duration::from_millis(partition.config().table.flush_ms).min(COMMIT_WAIT_MAX);
    // Announce the files before building them, so that the committer waits for this partition.
    archive
        .run(async move { lake.rows.announce(index, wait_max).await })
        .await;
    write_rows(archiver, archive, partition).await
}

#[test]
fn brokers_that_look_at_different_times_find_the_same_moments() {
    let topic_id = TopicId::from_bytes(1234_u128.to_be_bytes());
    let next = |after| {
        Vec::from_iter(
            moments(topic_id, 1000, Timestamp(after))
                .take(2)
                .map(Timestamp::millis),
        )
    };
    assert_eq!(next(5234), [6234, 7234]);
    assert_eq!(next(6233), [6234, 7234]);
}
