//! Raises log start offsets: the one way in which a leader deletes the oldest records of all replicas.
//!
//! The leader appends the new offset to the Raft log, and each replica applies it once it is committed. In three cases,
//! the leader also [tells](tell_all) followers with a request:
//!
//! - A follower that is behind may never reach the entry: it has no room for the records before it, or for a copy of
//!   the log, until it has deleted its own.
//! - If most disks are full, the entry would never be committed.
//! - Until an upgrade is finalized, the log must not have such entries. The leader then deletes on its own.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_metadata::LOG_STARTS_LEVEL;
use klamm_model::{BrokerId, Instant, Offset};
use klamm_protocol::ErrorCode;
use klamm_storage::{AppendError, DeleteTicket};

use crate::entropy;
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
        let deletion = RunningDeletion {
            shard,
            partition,
            deadline: shard.clock.now() + DELETION_TIME_MAX,
        };
        // The caller may have waited since it chose the offset, and another leader may have truncated the log.
        deletion.check()?;
        if before > partition.driver().log_end_offset() {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        match is_logged(shard, partition) {
            true => deletion.run_with_entry(before, deleted_on).await,
            false => deletion.run_without_entry(before).await,
        }
    })
}

/// A call of [`delete_before`].
struct RunningDeletion<'a> {
    shard: &'a Rc<Shard>,
    partition: &'a Rc<Partition>,
    deadline: Instant,
}

impl RunningDeletion<'_> {
    async fn run_with_entry(&self, before: Offset, deleted_on: DeletedOn) -> Result<(), ErrorCode> {
        while self.partition.driver().agreed_log_start() < before {
            self.check()?;
            propose(self.shard, self.partition, before);
            self.partition.linger(PAUSE).await;
        }
        let informing = async {
            while !self.announce_to_lagging()?.is_empty() {
                tokio::time::sleep(PAUSE).await;
            }
            Ok(())
        };
        match deleted_on {
            DeletedOn::AllInSync => informing.await,
            DeletedOn::Leaders => {
                // The entry is committed, so the deletion has succeeded however this ends.
                let _ = tokio::time::timeout(READERS_TIME_MAX, informing).await;
                Ok(())
            }
        }
    }

    async fn run_without_entry(&self, before: Offset) -> Result<(), ErrorCode> {
        let wall = self.shard.clock.wall();
        let deleted = self.partition.driver_mut().delete_records(before, wall);
        make_durable(self.shard, self.partition, deleted).await?;
        // A follower that became the leader now would serve the records again.
        loop {
            let lagging = self.announce_to_lagging()?;
            if lagging.is_empty() {
                return Ok(());
            }
            for broker in lagging {
                tell(self.shard, self.partition, broker).await;
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Returns the followers in sync that may not know the new offset. They delete only what they know to be committed,
    /// or below the high watermark, so they are told both.
    fn announce_to_lagging(&self) -> Result<Vec<BrokerId>, ErrorCode> {
        let Self {
            shard, partition, ..
        } = self;
        self.check()?;
        let mut lagging = uninformed(shard, partition);
        lagging.retain(|broker| partition.is_in_sync(*broker));
        if !lagging.is_empty() {
            let now = shard.clock.now();
            partition.drive(|driver, outcomes| driver.announce(now, outcomes));
            shard.handle_pending(partition);
            shard.peers.flush();
        }
        Ok(lagging)
    }

    fn check(&self) -> Result<(), ErrorCode> {
        if self.partition.is_deleted() || !self.partition.driver().is_leader() {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        match self.shard.clock.now() < self.deadline {
            true => Ok(()),
            false => Err(ErrorCode::RequestTimedOut),
        }
    }
}

/// Starts to delete the records before an offset that retention has chosen, in a partition that is led here.
pub fn expire_before(shard: &Rc<Shard>, partition: &Rc<Partition>, before: Offset) {
    if is_logged(shard, partition) {
        return propose(shard, partition, before);
    }
    // Without an entry, nothing ensures that the records above the high watermark stay in the log.
    let before = before.min(partition.driver().high_watermark());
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
        if is_logged(shard, &partition) {
            log_earlier_deletion(shard, &partition);
        }
        let has_deletions = partition.driver().log_start_offset() > Offset::ZERO
            || partition.driver().proposed_log_start() > Offset::ZERO;
        if !has_deletions {
            continue;
        }
        for broker in followers(shard, &partition) {
            if news_for(shard, &partition, broker).is_some() {
                news.entry(broker).or_default().push(partition.clone());
            }
        }
    }
    for (broker, mut partitions) in news {
        if partitions.len() > PARTITIONS_AT_ONCE_MAX {
            // A replica that is behind is told again and again, and must not keep the others waiting.
            let first = entropy::seed() as usize % partitions.len();
            partitions.rotate_left(first);
            partitions.truncate(PARTITIONS_AT_ONCE_MAX);
        }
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
    let mut brokers = followers(shard, partition);
    brokers.retain(|broker| !knows_start(shard, partition, *broker));
    brokers
}

fn knows_start(shard: &Shard, partition: &Partition, broker: BrokerId) -> bool {
    let has_entry = |replica| partition.driver().knows_log_start(replica);
    partition.start_told(broker) >= decided_start(shard, partition)
        || is_logged(shard, partition) && partition.replica_on(broker).is_some_and(has_entry)
}

/// The log start offset that no later leader can lower.
fn decided_start(shard: &Shard, partition: &Partition) -> Offset {
    match is_logged(shard, partition) {
        true => partition.driver().agreed_log_start(),
        false => partition.driver().log_start_offset(),
    }
}

/// An offset that a follower has to be told.
#[derive(Clone, Copy)]
enum News {
    Decided(Offset),
    Proposed(Offset),
}

fn news_for(shard: &Shard, partition: &Partition, broker: BrokerId) -> Option<News> {
    let decided = decided_start(shard, partition);
    let proposed = partition.driver().proposed_log_start();
    let may_be_full = shard.peers.unfit(broker, partition.group()).is_some();
    if may_be_full && proposed > decided.max(partition.start_told(broker)) {
        return Some(News::Proposed(proposed));
    }
    (!knows_start(shard, partition, broker)).then_some(News::Decided(decided))
}

/// Returns `false` if the broker has not answered.
async fn tell(shard: &Shard, partition: &Partition, broker: BrokerId) -> bool {
    let Some(news) = news_for(shard, partition, broker) else {
        return true;
    };
    let group = partition.group();
    let request = match news {
        News::Decided(offset) => Request::SetLogStart { group, offset },
        News::Proposed(offset) => Request::MakeRoom { group, offset },
    };
    let answer = shard.peers.ask(broker, &request, ANSWER_TIMEOUT).await;
    if answer == Ok(Answer::Done) {
        let (News::Decided(offset) | News::Proposed(offset)) = news;
        partition.note_start_told(broker, offset);
    }
    answer.is_ok()
}

/// Like [`follow`], for an offset that is not committed. Only a full disk justifies acting before it is.
pub fn make_room(shard: &Rc<Shard>, group: Group, offset: Offset) -> LocalBoxFuture<'_, bool> {
    Box::pin(async move {
        let lacks_room = shard.hosted(group).is_some_and(|partition| {
            let directory = shard.log_dirs.find(partition.id());
            let is_full = directory.is_some_and(|directory| shard.disks.is_full(directory));
            is_full || partition.driver().awaits_room()
        });
        lacks_room && follow(shard, group, offset).await
    })
}

/// Moves the log start offset of a replica here towards its leader's, as far as the high watermark. Returns whether
/// it has reached it.
pub fn follow(shard: &Rc<Shard>, group: Group, offset: Offset) -> LocalBoxFuture<'_, bool> {
    Box::pin(async move {
        let Some(partition) = shard.hosted(group) else {
            return false;
        };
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
