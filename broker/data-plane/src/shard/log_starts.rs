//! Log start offsets: followers adopt their leader's, as in Kafka. Otherwise, deleted records would
//! reappear after an election.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_model::{BrokerId, Offset};
use klamm_protocol::ErrorCode;

use crate::partition::Partition;
use crate::peer::{Answer, Group, Request};
use crate::shard::Shard;
use crate::tasks;

/// Maximum number of partitions that are announced to a broker at a time. After an election, all of
/// them could be due.
const PARTITIONS_AT_ONCE_MAX: usize = 200;
/// The pause before a follower that has refused the offset is told again.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// How long followers may keep refusing. Longer than the highest `klamm.relay.timeout.ms`.
const REFUSAL_TIME_MAX: Duration = Duration::from_secs(15);

/// Tells the other brokers the log start offsets of partitions led here, unless they know them
/// already.
pub fn tell_all(shard: &Rc<Shard>) {
    let mut news: BTreeMap<BrokerId, Vec<Rc<Partition>>> = BTreeMap::new();
    for partition in shard.partitions() {
        for broker in uninformed(shard, &partition) {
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
                tell(&shard, &partition, broker).await;
            }
        });
    }
}

/// Tells the log start offset to all reachable brokers with a replica, and waits for their answers.
pub fn tell_followers<'a>(
    shard: &'a Rc<Shard>,
    partition: &'a Rc<Partition>,
) -> LocalBoxFuture<'a, ()> {
    Box::pin(async move {
        let uninformed = uninformed(shard, partition);
        if uninformed.is_empty() {
            return;
        }
        // Followers delete only what they know to be below the high watermark, so tell them that first.
        let now = shard.clock.now();
        partition.drive(|driver, outcomes| driver.announce(now, outcomes));
        shard.handle_pending(partition);
        for broker in uninformed {
            tell(shard, partition, broker).await;
        }
    })
}

/// Repeats [`tell_followers`] until all reachable followers that are in sync have deleted the records before `offset`.
///
/// A follower refuses an offset that it has not reached, and a relayed one is always a little behind. If it became the
/// leader in that state, the deleted records would return for good.
pub fn await_followers<'a>(
    shard: &'a Rc<Shard>,
    partition: &'a Rc<Partition>,
    offset: Offset,
) -> LocalBoxFuture<'a, Result<(), ErrorCode>> {
    Box::pin(async move {
        let deadline = shard.clock.now() + REFUSAL_TIME_MAX;
        let is_awaited =
            |broker| partition.is_in_sync(broker) && partition.start_told(broker) < offset;
        loop {
            if partition.is_deleted() || !partition.driver().is_leader() {
                return Err(ErrorCode::NotLeaderOrFollower);
            }
            if !uninformed(shard, partition).into_iter().any(is_awaited) {
                return Ok(());
            }
            if shard.clock.now() >= deadline {
                return Err(ErrorCode::RequestTimedOut);
            }
            tokio::time::sleep(RETRY_PAUSE).await;
            tell_followers(shard, partition).await;
        }
    })
}

/// The reachable brokers with a replica that may not know the log start offset. Empty if the
/// partition is not led here.
fn uninformed(shard: &Shard, partition: &Partition) -> Vec<BrokerId> {
    let driver = partition.driver();
    let start = driver.log_start_offset();
    if start == Offset::ZERO || !driver.is_leader() || partition.is_deleted() {
        return Vec::new();
    }
    let followers = driver.followers();
    let brokers = followers.filter_map(|(replica, _)| partition.broker_of(replica));
    let uninformed = brokers
        .filter(|broker| shard.peers.is_alive(*broker) && partition.start_told(*broker) < start);
    uninformed.collect()
}

async fn tell(shard: &Rc<Shard>, partition: &Rc<Partition>, broker: BrokerId) {
    let group = partition.group();
    let offset = partition.driver().log_start_offset();
    let request = Request::SetLogStart { group, offset };
    if shard.peers.ask(broker, &request, REFUSAL_TIME_MAX).await == Ok(Answer::Done) {
        partition.note_start_told(broker, offset);
    }
}

/// Moves the log start offset of a replica here to its leader's. Returns `false` if the replica's
/// high watermark is still below that offset, if there is no replica here, or if the deletion
/// failed.
pub fn follow(shard: &Rc<Shard>, group: Group, offset: Offset) -> LocalBoxFuture<'_, bool> {
    Box::pin(async move {
        let Some(partition) = shard.hosted(group) else {
            return false;
        };
        let deleted = {
            let mut driver = partition.driver_mut();
            if offset > driver.high_watermark() {
                return false;
            }
            driver.delete_records(offset, shard.clock.wall())
        };
        let durable = match deleted {
            Ok(None) => Ok(()),
            Ok(Some(ticket)) => shard.drop_segments(&partition, ticket).await,
            Err(error) => Err(error),
        };
        if let Err(error) = &durable {
            tracing::error!(partition = %partition.id(), %error, "records cannot be deleted");
        }
        durable.is_ok()
    })
}
