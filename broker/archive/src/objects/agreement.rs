//! Changes what a partition's group has agreed on about the partition's archive.

use std::rc::Rc;
use std::time::Duration;

use klamm_data_plane::partition::Partition;
use klamm_model::{Instant, Offset};
use klamm_partition::{Outcome, PartitionDriver};

use crate::state::Archiver;

/// How often to check whether the group has agreed, in case no notification arrives.
const AGREEMENT_PAUSE: Duration = Duration::from_millis(500);

/// Moves the start of a partition's archive, if it has one, up to an offset. The archive worker
/// then deletes the objects below. Returns `false` if this replica is no longer the leader.
pub(crate) async fn delete_records(
    archiver: &Rc<Archiver>,
    partition: &Rc<Partition>,
    before: Offset,
) -> bool {
    // A new leader may not know of the archive yet. If it deleted only its own records, those in the
    // archive would stay readable.
    if partition.config().remote.is_enabled && !wait_until_settled(partition).await {
        return false;
    }
    loop {
        let state = partition.driver().archive();
        if state.is_none_or(|state| state.start() >= before) {
            return partition.driver().is_leader();
        }
        if !partition.driver().is_leader() || partition.is_deleted() {
            return false;
        }
        agree_on_start(archiver, partition, before).await;
    }
}

/// Has the group agree that nothing below an offset can be read from the archive.
pub(crate) async fn agree_on_start(
    archiver: &Rc<Archiver>,
    partition: &Rc<Partition>,
    before: Offset,
) -> bool {
    agree(archiver, partition, |driver, now, outcomes| {
        driver.shorten_archive(now, before, outcomes);
    })
    .await
}

fn is_still_leader(partition: &Partition) -> bool {
    partition.driver().is_leader() && !partition.is_deleted()
}

/// Waits until the last agreed archive state is applied and no change is pending. Returns `false`
/// if this replica is no longer the leader.
pub(crate) async fn wait_until_settled(partition: &Rc<Partition>) -> bool {
    while !partition.driver().can_change_archive() {
        if !is_still_leader(partition) {
            return false;
        }
        partition.linger(AGREEMENT_PAUSE).await;
    }
    true
}

/// Proposes a change to the group and waits until it is agreed on. Returns `false` if the change
/// was dropped or this replica is no longer the leader.
pub(crate) async fn agree(
    archiver: &Rc<Archiver>,
    partition: &Rc<Partition>,
    propose: impl FnOnce(&mut PartitionDriver, Instant, &mut Vec<Outcome>),
) -> bool {
    if !wait_until_settled(partition).await {
        return false;
    }
    let before = partition.driver().archive();
    let now = archiver.shard.clock.now();
    partition.drive(|driver, outcomes| propose(driver, now, outcomes));
    archiver.shard.handle_pending(partition);
    archiver.shard.peers.flush();
    // A dropped change leaves the state as it was, and no change is pending.
    let is_decided = || {
        let driver = partition.driver();
        driver.archive() != before || driver.can_change_archive()
    };
    while !is_decided() {
        if !is_still_leader(partition) {
            return false;
        }
        partition.linger(AGREEMENT_PAUSE).await;
    }
    partition.driver().archive() != before
}
