//! Handles disks that fill up, for topics that are archived.
//!
//! Records stay on the disk until they are archived, so the disk fills up if the store is
//! unavailable for long enough. The reaction has three stages:
//! 1. Archived records are deleted from the disk, whatever local retention says.
//! 2. Producers are slowed down.
//! 3. Shortly before the disk is full, producers are refused with an error that they retry.
//!
//! Topics that are not archived continue until the disk is full.

use std::rc::Rc;

use klamm_data_plane::partition::Partition;
use klamm_data_plane::shard::confirmation::confirm_metadata;
use klamm_data_plane::shard::log_starts::{self, DeletedOn};
use klamm_data_plane::tasks;

use crate::state::Archiver;
pub use crate::state::disk_pressure::Pressure;

/// The highest pressure on any log directory.
pub(crate) fn highest(archiver: &Archiver) -> Pressure {
    archiver.pressures.highest.get()
}

/// The pressure that applies to a partition's producers.
pub fn on(archiver: &Archiver, partition: &Partition) -> Pressure {
    if !archiver.pressures.is_any() || !partition.config().remote.is_enabled {
        return Pressure::None;
    }
    let Some(directory) = archiver.shard.log_dirs.find(partition.id()) else {
        tracing::debug!(partition = %partition.id(), "a partition has left this broker while its disk was freed");
        return Pressure::None;
    };
    let known = archiver.pressures.by_directory.borrow();
    known.get(directory).copied().unwrap_or_default()
}

/// Checks how full the disks were when they were last measured, and makes room where it is needed.
pub(crate) fn review(archiver: &Rc<Archiver>) {
    if archiver.pressures.is_under_review.replace(true) {
        return;
    }
    let archiver = archiver.clone();
    tasks::spawn(async move {
        update_pressures(&archiver);
        free_space(&archiver).await;
        archiver.pressures.is_under_review.set(false);
    });
}

fn update_pressures(archiver: &Archiver) {
    let limits = archiver.shard.config().archive.disk;
    // A disk whose free space is unknown has other problems, which are handled elsewhere.
    let found = archiver.shard.disks.spaces().map(|space| {
        let pressure = space.map(|space| Pressure::of(space, &limits));
        pressure.unwrap_or_default()
    });
    let found: Vec<_> = found.collect();
    let highest = found.iter().copied().max().unwrap_or_default();
    let pressures = &archiver.pressures;
    pressures.by_directory.replace(found);
    let before = pressures.highest.replace(highest);
    if before.level() == highest.level() {
        return;
    }
    match highest {
        Pressure::None => tracing::info!("disks have enough space for archived topics again"),
        Pressure::Tight => {
            tracing::warn!("a disk is filling up: archived records are deleted from it early")
        }
        Pressure::Slow(_) => {
            tracing::warn!("a disk is filling up: producers to archived topics are slowed down");
        }
        Pressure::Full => {
            tracing::error!("a disk is nearly full: writes to archived topics are rejected");
        }
    }
    archiver.apply_disk_pressure(&archiver.shard.config().archive);
}

async fn free_space(archiver: &Rc<Archiver>) {
    let is_pressed = |partition: &Rc<Partition>| on(archiver, partition) != Pressure::None;
    if !archiver.pressures.is_any() || !archiver.shard.partitions().iter().any(is_pressed) {
        return;
    }
    // An operator may have switched the archive off meanwhile, so that the disks have the only copies.
    if !confirm_metadata(&archiver.shard).await {
        return;
    }
    for partition in archiver.shard.partitions() {
        let pressure = on(archiver, &partition);
        if pressure == Pressure::None {
            continue;
        }
        let deletion = match archiver
            .partition(&partition)
            .local()
            .differs_from_disks
            .get()
        {
            true => Ok(None),
            false => partition.driver_mut().leave_to_archive(),
        };
        match deletion {
            Ok(None) if pressure == Pressure::Full => drop_oldest(archiver, &partition).await,
            Ok(None) => {}
            Ok(Some(ticket)) => {
                if let Err(error) = archiver.shard.drop_segments(&partition, ticket).await {
                    tracing::error!(partition = %partition.id(), %error, "archived segments cannot be deleted from the disk");
                }
            }
            Err(error) => {
                tracing::error!(partition = %partition.id(), %error, "archived segments cannot be deleted from the disk");
            }
        }
    }
}

/// Deletes the oldest segment although it is not archived, if the topic prefers that to refusing
/// new records. The archive keeps what it has. While uploads succeed, they soon make room, so this
/// waits until the disk is really about to fill up.
async fn drop_oldest(archiver: &Rc<Archiver>, partition: &Rc<Partition>) {
    if !partition.config().remote.drops_oldest || !partition.driver().is_leader() {
        return;
    }
    let is_archiving =
        archiver.opened().is_some() && !archiver.partition(partition).local().log.is_failing();
    if is_archiving && !is_about_to_fill_up(archiver, partition) {
        return;
    }
    let (start, oldest) = {
        let driver = partition.driver();
        let start = driver.log_start_offset();
        let committed = driver.committed_offset();
        (start, driver.log().closed_segment_end(start, committed))
    };
    let Some(end) = oldest else { return };
    let deleting = log_starts::delete_before(&archiver.shard, partition, end, DeletedOn::Leaders);
    if deleting.await.is_ok() {
        let count = u64::try_from(end.since(start)).unwrap_or(0);
        archiver.shard.counters().archive_dropped_records.add(count);
        tracing::error!(partition = %partition.id(), from = %start, to = %end,
            "deleted records that were not archived yet: the disk is nearly full, and the topic is set to drop-oldest");
    }
}

/// Whether half of the space above `klamm.archive.disk.full.percent` is used.
fn is_about_to_fill_up(archiver: &Archiver, partition: &Partition) -> bool {
    let full = f64::from(archiver.shard.config().archive.disk.full);
    let directory = archiver.shard.log_dirs.find(partition.id());
    let space = directory.and_then(|directory| archiver.shard.disks.space(directory));
    space.is_some_and(|space| space.used_percent() >= f64::midpoint(full, 100.0))
}
