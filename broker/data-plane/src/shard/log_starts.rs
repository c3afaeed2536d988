//! Raises log start offsets: the one way in which a leader deletes the oldest records of all replicas.
//!
//! The leader appends the new offset to the Raft log, and each replica applies it once it is committed. In two cases,
//! the leader also [tells](tell_all) followers with a request:
//!
//! - A follower with a full disk cannot write the records before the entry, so it would never reach the entry that
//!   makes room. If most disks are full, the entry would never be committed either.
//! - Until an upgrade is finalized, the log must not have such entries. The leader then deletes on its own.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_metadata::LOG_STARTS_LEVEL;
use klamm_model::{BrokerId, Offset};
use klamm_protocol::ErrorCode;
use klamm_storage::{AppendError, DeleteTicket};

use crate::partition::Partition;
use crate::peer::{Answer, Group, Request};
use crate::shard::Shard;
use crate::tasks;

/// Maximum number of partitions that are announced to a broker at a time. After an election, all of
/// them could be due.
const PARTITIONS_AT_ONCE_MAX: usize = 200;
/// How often a deletion checks its progress.
const PAUSE: Duration = Duration::from_millis(20);
/// How long a deletion may take. Longer than the highest `klamm.relay.timeout.ms`.
const DELETION_TIME_MAX: Duration = Duration::from_secs(15);
/// How long to wait for a follower that is told an offset. It may be told again.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a committed deletion waits for followers from which consumers may be reading.
const READERS_TIME_MAX: Duration = Duration::from_secs(2);

/// The replicas that have to apply a deletion before it succeeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeletedOn {
    /// Every replica that can become the leader. A slow follower applies it when it has caught up.
    Leaders,
    /// Also all followers that are reachable and in sync.
    AllInSync,
}

/// Deletes the records before an offset from the disks of a partition that is led here. After an error, that may
/// still happen.
pub fn delete_before<'a>(
    shard: &'a Rc<Shard>,
    partition: &'a Rc<Partition>,
    before: Offset,
    deleted_on: DeletedOn,
) -> LocalBoxFuture<'a, Result<(), ErrorCode>> {
    Box::pin(async move {
        let deadline = shard.clock.now() + DELETION_TIME_MAX;
        let check = || {
            if partition.is_deleted() || !partition.driver().is_leader() {
                return Err(ErrorCode::NotLeaderOrFollower);
            }
            match shard.clock.now() < deadline {
                true => Ok(()),
                false => Err(ErrorCode::RequestTimedOut),
            }
        };
        // The caller may have waited since it chose the offset, and another leader may have truncated the log.
        check()?;
        if before > partition.driver().log_end_offset() {
            return Err(ErrorCode::NotLeaderOrFollower);
        }

        // 1. Decide.
        let is_logged = is_logged(shard, partition);
        if is_logged {
            while partition.driver().agreed_log_start() < before {
                check()?;
                propose(shard, partition, before);
                partition.linger(PAUSE).await;
            }
        } else {
            let deleted = partition
                .driver_mut()
                .delete_records(before, shard.clock.wall());
            make_durable(shard, partition, deleted).await?;
        }

        // 2. Wait for the followers. Without an entry, one that became the leader now would serve the records again.
        let is_optional = is_logged && deleted_on == DeletedOn::Leaders;
        let patient_until = shard.clock.now() + READERS_TIME_MAX;
        loop {
            let mut awaited = uninformed(shard, partition);
            awaited.retain(|broker| partition.is_in_sync(*broker));
            let checked = check();
            if is_optional && (checked.is_err() || shard.clock.now() >= patient_until) {
                return Ok(());
            }
            checked?;
            if awaited.is_empty() {
                return Ok(());
            }
            // Followers delete only what they know to be committed, or below the high watermark.
            let now = shard.clock.now();
            partition.drive(|driver, outcomes| driver.announce(now, outcomes));
            shard.handle_pending(partition);
            shard.peers.flush();
            if !is_logged {
                for broker in awaited {
                    tell(shard, partition, broker).await;
                }
            }
            tokio::time::sleep(PAUSE).await;
        }
    })
}

/// Starts to delete the records before an offset that retention has chosen, in a partition that is led here.
pub fn expire_before(shard: &Rc<Shard>, partition: &Rc<Partition>, before: Offset) {
    if is_logged(shard, partition) {
        return propose(shard, partition, before);
    }
    let deleted = partition
        .driver_mut()
        .delete_records(before, shard.clock.wall());
    remove_files(shard, partition, deleted);
}

/// Frees the space of the segments that have only deleted records.
pub fn drop_deleted_segments(shard: &Rc<Shard>, partition: &Rc<Partition>) {
    if !partition.is_deleted() {
        let dropped = partition
            .driver_mut()
            .drop_deleted_segments(shard.clock.wall());
        remove_files(shard, partition, dropped);
    }
}

/// Whether new offsets go through the partition's log. An entry shows that the upgrade is finalized, even if this
/// broker has not heard of it.
fn is_logged(shard: &Shard, partition: &Partition) -> bool {
    shard.image().level() >= LOG_STARTS_LEVEL
        || partition.driver().proposed_log_start() > Offset::ZERO
}

fn propose(shard: &Rc<Shard>, partition: &Rc<Partition>, before: Offset) {
    let now = shard.clock.now();
    let wall = shard.clock.wall();
    partition.drive(|driver, outcomes| driver.propose_log_start(now, wall, before, outcomes));
    shard.handle_pending(partition);
    shard.peers.flush();
}

type Deletion = Result<Option<DeleteTicket>, AppendError>;

fn remove_files(shard: &Rc<Shard>, partition: &Rc<Partition>, deletion: Deletion) {
    if matches!(deletion, Ok(None)) {
        return;
    }
    let shard = shard.clone();
    // The files must not be moved or replaced before the task has started.
    let work = partition.begin_work();
    tasks::spawn(async move {
        // Retention tries again after an error.
        let _ = make_durable(&shard, work.partition(), deletion).await;
    });
}

async fn make_durable(
    shard: &Rc<Shard>,
    partition: &Rc<Partition>,
    deletion: Deletion,
) -> Result<(), ErrorCode> {
    let durable = match deletion {
        Ok(None) => Ok(()),
        Ok(Some(ticket)) => shard.drop_segments(partition, ticket).await,
        Err(error) => Err(error),
    };
    durable.map_err(|error| {
        tracing::error!(partition = %partition.id(), %error, "records cannot be deleted");
        ErrorCode::KafkaStorageError
    })
}

// ---- Followers that cannot learn it from the log ----

/// Brings the log start offsets of the partitions led here to the followers that lack them.
pub fn tell_all(shard: &Rc<Shard>) {
    let mut news: BTreeMap<BrokerId, Vec<Rc<Partition>>> = BTreeMap::new();
    for partition in shard.partitions() {
        let is_logged = is_logged(shard, &partition);
        if is_logged {
            log_earlier_deletion(shard, &partition);
        }
        let is_changing =
            partition.driver().proposed_log_start() > partition.driver().agreed_log_start();
        let mut brokers = match is_changing {
            true => followers(shard, &partition),
            false => uninformed(shard, &partition),
        };
        brokers.retain(|broker| {
            let may_be_full = || shard.peers.unfit(*broker, partition.group()).is_some();
            partition.start_told(*broker) < start_to_tell(&partition)
                && (!is_logged || may_be_full())
        });
        for broker in brokers {
            let partitions = news.entry(broker).or_default();
            if partitions.len() < PARTITIONS_AT_ONCE_MAX {
                partitions.push(partition.clone());
            }
        }
    }
    for (broker, partitions) in news {
        let shard = shard.clone();
        tasks::spawn(async move {
            for partition in partitions {
                // Otherwise the tasks of several rounds would pile up behind a disk that hangs.
                if !tell(&shard, &partition, broker).await {
                    return;
                }
            }
        });
    }
}

/// Appends an entry for records that were deleted before the upgrade was finalized, or a new replica would get them
/// back. Later, an archived partition can only be ahead of its entries because its own disk was short of space.
/// Retention passes that on once it has checked the archive.
fn log_earlier_deletion(shard: &Rc<Shard>, partition: &Rc<Partition>) {
    let start = partition.driver().log_start_offset();
    let proposed = partition.driver().proposed_log_start();
    let is_own = proposed > Offset::ZERO && partition.config().remote.is_enabled;
    if start > proposed && !is_own && partition.driver().is_leader() {
        propose(shard, partition, start);
    }
}

/// The reachable brokers with another replica. Empty unless the replica here is elected.
fn followers(shard: &Shard, partition: &Partition) -> Vec<BrokerId> {
    let driver = partition.driver();
    if !driver.is_elected() || partition.is_deleted() {
        return Vec::new();
    }
    let brokers = driver
        .followers()
        .filter_map(|(replica, _)| partition.broker_of(replica));
    brokers
        .filter(|broker| shard.peers.is_alive(*broker))
        .collect()
}

/// The [`followers`] that may not know the log start offset.
fn uninformed(shard: &Shard, partition: &Partition) -> Vec<BrokerId> {
    if partition.driver().log_start_offset() == Offset::ZERO {
        return Vec::new();
    }
    let is_logged = is_logged(shard, partition);
    let knows = |broker: BrokerId| match is_logged {
        true => partition
            .replica_on(broker)
            .is_some_and(|replica| partition.driver().knows_log_start(replica)),
        false => partition.start_told(broker) >= start_to_tell(partition),
    };
    let mut brokers = followers(shard, partition);
    brokers.retain(|broker| !knows(*broker));
    brokers
}

/// The last offset in the log, or else the replica's own.
fn start_to_tell(partition: &Partition) -> Offset {
    let driver = partition.driver();
    match driver.proposed_log_start() {
        Offset::ZERO => driver.log_start_offset(),
        proposed => proposed,
    }
}

/// Returns whether the broker has answered.
async fn tell(shard: &Shard, partition: &Partition, broker: BrokerId) -> bool {
    let group = partition.group();
    let offset = start_to_tell(partition);
    let request = Request::SetLogStart { group, offset };
    let answer = shard.peers.ask(broker, &request, ANSWER_TIMEOUT).await;
    if answer == Ok(Answer::Done) {
        partition.note_start_told(broker, offset);
    }
    answer.is_ok()
}

/// Moves the log start offset of a replica here towards its leader's, as far as the high watermark. Returns whether
/// it has reached it.
pub fn follow(shard: &Rc<Shard>, group: Group, offset: Offset) -> LocalBoxFuture<'_, bool> {
    Box::pin(async move {
        let Some(partition) = shard.hosted(group) else {
            return false;
        };
        // The entry may not be committed. Only a lack of room justifies acting before it is.
        if is_logged(shard, &partition) && !partition.driver().awaits_room() {
            return partition.driver().log_start_offset() >= offset;
        }
        // After a start, a replica with a full disk may never hear of a higher high watermark than its checkpoint.
        let known = partition
            .driver()
            .high_watermark()
            .max(partition.driver().known_committed_offset());
        let before = offset.min(known);
        let deleted = partition
            .driver_mut()
            .delete_records(before, shard.clock.wall());
        make_durable(shard, &partition, deleted).await.is_ok() && before == offset
    })
}
