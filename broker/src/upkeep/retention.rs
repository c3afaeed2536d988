//! Applies `retention.ms` and `retention.bytes` to the logs on the disks. Only leaders decide, and only under settings
//! that the cluster has confirmed.

use std::rc::Rc;

use klamm_archive::Archiver;
use klamm_data_plane::partition::Partition;
use klamm_data_plane::shard::confirmation::confirm_metadata;
use klamm_data_plane::shard::log_starts;
use klamm_model::{Offset, Timestamp};
use tokio::time::MissedTickBehavior;

/// A partition with expired records.
struct Expiry {
    partition: Rc<Partition>,
    /// The first offset that stays.
    start: Offset,
}

/// Checks all partitions regularly, until the runtime ends.
pub(super) async fn repeat(archiver: Rc<Archiver>) {
    let config = archiver.shard.config();
    tokio::time::sleep(config.log.initial_task_delay).await;
    let mut ticks = tokio::time::interval(config.log.retention_check_interval);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        apply(&archiver).await;
    }
}

async fn apply(archiver: &Rc<Archiver>) {
    let shard = &archiver.shard;
    let wall = shard.checked_wall();
    let mut expiries = Vec::new();
    for partition in shard.partitions() {
        if let Err(error) = partition.driver_mut().forget_old_entries() {
            tracing::error!(partition = %partition.id(), %error, "retention cannot be applied");
            continue;
        }
        // A restart or a compaction may have come between a deletion and the removal of its segments.
        log_starts::drop_deleted_segments(shard, &partition);
        if let Some(start) = new_start(archiver, &partition, wall) {
            expiries.push(Expiry { partition, start });
        }
    }
    if expiries.is_empty() || !confirm_metadata(shard).await {
        return;
    }
    // A setting may change again right after the confirmation. Records that have expired only since then must stay.
    for Expiry { partition, start } in expiries {
        if let Some(confirmed) = new_start(archiver, &partition, wall) {
            log_starts::expire_before(shard, &partition, start.min(confirmed));
        }
    }
}

/// The log start offset that retention asks for; `None` if this broker has nothing to delete.
fn new_start(archiver: &Archiver, partition: &Rc<Partition>, wall: Timestamp) -> Option<Offset> {
    let may_delete = partition.driver().is_leader()
        && !partition.is_deleted()
        && !partition.keeps_records()
        && archiver.may_delete_locally(partition);
    let driver = partition.driver();
    let start = may_delete.then(|| driver.start_after_retention(wall))?;
    // A replica that was short of space has dropped records early. Its followers do the same only now that it leads,
    // and has found them in the archive. Otherwise they would keep all records for as long as it is short of space.
    let is_archived = driver
        .archive()
        .is_some_and(|archive| start <= archive.end());
    let is_ahead =
        driver.proposed_log_start() > Offset::ZERO && start > driver.proposed_log_start();
    (start > driver.log_start_offset() || is_ahead && is_archived).then_some(start)
}
