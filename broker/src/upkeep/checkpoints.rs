//! Writes checkpoints of each partition's progress, so that the next start has less to do.
//!
//! Each log directory has four files, and each file needs two fsyncs, so a background thread writes
//! them. By then their content is some milliseconds old; code for which that matters checks it.

use std::rc::Rc;
use std::time::Duration;

use klamm_data_plane::partition::Partition;
use klamm_data_plane::partition::holders::METADATA_GROUP;
use klamm_data_plane::shard::{Shard, incomplete};
use klamm_model::TopicPartition;
use klamm_storage::log_dir::LogCheckpoint;

/// Writes the checkpoints at this interval, until the runtime ends.
pub(super) async fn repeat(shard: Rc<Shard>, interval: Duration) {
    // A broker starts without a controller only if its checkpoint covers its own registration.
    if shard.config().cluster.is_some() {
        write(&shard).await;
    }
    loop {
        tokio::time::sleep(interval).await;
        write(&shard).await;
    }
}

async fn write(shard: &Rc<Shard>) {
    let dirs = &shard.log_dirs;
    let _turn = dirs.checkpointing().await;
    let mut partitions = shard.all_partitions();
    let checkpoints = of_all(shard, &partitions);
    let written = dirs
        .write_checkpoints(&shard.background, &checkpoints)
        .await;
    // A new log may have taken the name of a deleted one meanwhile. The files do not describe it yet.
    partitions.retain(|partition| !partition.is_deleted());
    dirs.checkpoints_written(written, &of_all(shard, &partitions));
    incomplete::unmark_complete(shard).await;
    write_epochs(shard).await;
}

/// Writes the files of the leader epochs that have changed.
async fn write_epochs(shard: &Shard) {
    for partition in shard.all_partitions() {
        if partition.is_deleted() {
            continue;
        }
        let Some(ticket) = partition.driver_mut().log_mut().begin_writing_epochs() else {
            continue;
        };
        let _work = partition.begin_work();
        // The file is written again when the log is closed. Other writes report a bad disk.
        if let Err(error) = shard.background.run(move || ticket.run()).await {
            tracing::debug!(partition = %partition.id(), %error, "the leader epochs cannot be written");
        }
    }
}

/// The checkpoints of these partitions.
fn of_all(shard: &Shard, partitions: &[Rc<Partition>]) -> Vec<(TopicPartition, LogCheckpoint)> {
    partitions
        .iter()
        .map(|partition| (partition.id().clone(), of(shard, partition)))
        .collect()
}

/// The checkpoint of one partition.
pub(crate) fn of(shard: &Shard, partition: &Partition) -> LogCheckpoint {
    let driver = partition.driver();
    LogCheckpoint {
        recovery_point: driver.log().recovery_point(),
        high_watermark: match partition.group() {
            METADATA_GROUP => shard.metadata_end(),
            // After a start, the replica knows no high watermark until a leader tells it.
            _ => (driver.log().checkpointed_high_watermark()).max(driver.high_watermark()),
        },
        log_start_offset: driver.log_start_offset(),
        cleaned_to: driver.log().cleaned_to(),
    }
}
