//! Restores the committed offsets of consumer groups.
//!
//! Offsets are committed before the topics exist and clients are served. A consumer that connected
//! earlier would start at another offset, and its active group would refuse offsets from the
//! recovery.

use std::rc::Rc;
use std::time::Duration;

use klamm_coordinator::OFFSETS_TOPIC;
use klamm_coordinator::request::{CommitPartition, CommitTopic, OffsetCommit};
use klamm_coordinator::{GroupError, Reply, Request};
use klamm_metadata::{Decision, MetadataRecord, NewTopic, PartitionImage};
use serde_json::Value;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::Recovery;
use super::RecoveryError;
use super::survey::{FoundTopic, Survey};
use crate::controller;
use crate::controller::internal_topics::{self, Extent};
use crate::controller::requests::await_leaders;

/// How long a coordinator may take to load its log, which is new, or to sync it.
const LOADING_TIME: Duration = Duration::from_secs(10);
const LOADING_PAUSE: Duration = Duration::from_millis(20);

/// Commits the offsets that the groups had committed. Returns the groups for which this succeeded.
pub(super) async fn restore(
    recovery: &Rc<Recovery>,
    found: &Survey,
) -> Result<Vec<String>, RecoveryError> {
    remove_foreign_offsets_topic(recovery).await?;
    if found.groups.is_empty() {
        return Ok(Vec::new());
    }
    create_offsets_topic(recovery).await?;
    let mut restored = Vec::new();
    for (group, offsets) in &found.groups {
        let topics = topics(&found.topics, offsets);
        match commit(
            recovery,
            (group, found.share_groups.contains(group)),
            topics,
        )
        .await
        {
            Ok(()) => restored.push(group.clone()),
            Err(error) if is_temporary(error) => return Err(RecoveryError::Offsets(error)),
            Err(error) => tracing::warn!(group, %error, "committed offsets could not be restored"),
        }
    }
    sync_offsets(recovery).await?;
    Ok(restored)
}

fn is_temporary(error: GroupError) -> bool {
    matches!(
        error,
        GroupError::CoordinatorLoadInProgress
            | GroupError::CoordinatorNotAvailable
            | GroupError::NotCoordinator
    )
}

/// Deletes an offsets topic that an interrupted recovery has left on another broker. This one could not
/// commit to it. No client has offsets in it, because the cluster has no topics.
async fn remove_foreign_offsets_topic(recovery: &Rc<Recovery>) -> Result<(), RecoveryError> {
    let here = recovery.shard.node_id;
    let is_here = |partition: &PartitionImage| partition.broker_ids().eq([here]);
    let removed = controller::change(&recovery.controller, |decider| {
        let image = decider.image;
        let has_no_topics = image.topics().all(|topic| topic.name.is_internal());
        let topic = image.topic(OFFSETS_TOPIC);
        let foreign = topic.filter(|topic| has_no_topics && !topic.partitions.iter().all(is_here));
        Decision {
            records: Vec::from_iter(
                foreign.map(|topic| MetadataRecord::RemoveTopic { id: topic.id }),
            ),
            reply: (),
        }
    });
    removed.await.map_err(RecoveryError::Metadata)
}

/// Makes the offsets durable. They have one replica so far, and once the topics exist, the recovery cannot
/// be repeated after a power failure.
async fn sync_offsets(recovery: &Recovery) -> Result<(), RecoveryError> {
    let mut partitions = recovery.shard.partitions();
    partitions.retain(|partition| partition.id().topic.as_str() == OFFSETS_TOPIC);
    for partition in &partitions {
        partition.driver_mut().sync_now();
        recovery.shard.handle_pending(partition);
    }
    let deadline = Instant::now() + LOADING_TIME;
    for partition in &partitions {
        let end = partition.driver().log_end_offset();
        while partition.driver().committed_offset() < end {
            if Instant::now() > deadline {
                return Err(RecoveryError::Offsets(GroupError::CoordinatorNotAvailable));
            }
            tokio::time::sleep(LOADING_PAUSE).await;
        }
    }
    Ok(())
}

/// Creates the offsets topic with all partitions on this broker, which commits to them.
async fn create_offsets_topic(recovery: &Rc<Recovery>) -> Result<(), RecoveryError> {
    if recovery.shard.image().topic(OFFSETS_TOPIC).is_some() {
        return Ok(());
    }
    let shard = &recovery.shard;
    let extent = Extent {
        brokers: 1,
        partitions_affordable: shard.partitions_affordable,
    };
    let topic = internal_topics::offsets_topic(&shard.config().offsets, extent);
    let assignments = (0..topic.num_partitions).map(|index| (index, vec![recovery.shard.node_id]));
    let topic = NewTopic {
        assignments: assignments.collect(),
        num_partitions: -1,
        replication_factor: -1,
        ..topic
    };
    let created = controller::change(&recovery.controller, |decider| {
        decider.create_topics(&[topic], false)
    });
    for (_, outcome) in created.await.map_err(RecoveryError::Metadata)? {
        outcome?;
    }
    await_leaders(&recovery.controller, &[OFFSETS_TOPIC.to_owned()]).await;
    Ok(())
}

/// Converts committed offsets to a commit request. `offsets` is a list of topic, partition and
/// offset.
fn topics(found: &[FoundTopic], offsets: &Value) -> Vec<CommitTopic> {
    let committed = offsets.as_array().into_iter().flatten();
    let committed: Vec<_> = committed
        .filter_map(|entry| {
            let partition = i32::try_from(entry[1].as_i64()?).ok()?;
            Some((entry[0].as_str()?, partition, entry[2].as_i64()?))
        })
        .collect();
    let topics = found.iter().map(|topic| {
        let of_topic = committed
            .iter()
            .filter(|(name, ..)| *name == topic.name.as_str());
        let partitions = of_topic.filter_map(|(_, partition, offset)| {
            let found = topic.partitions.get(usize::try_from(*partition).ok()?)?;
            Some(CommitPartition {
                partition: *partition,
                // A mirror gets the later records again.
                offset: if topic.link.is_some() {
                    *offset
                } else {
                    (*offset).min(found.next.get())
                },
                leader_epoch: -1,
                metadata: None,
            })
        });
        CommitTopic {
            name: topic.name.as_str().to_owned(),
            topic_id: topic.id,
            partitions: partitions.collect(),
        }
    });
    topics
        .filter(|topic| !topic.partitions.is_empty())
        .collect()
}

async fn commit(
    recovery: &Recovery,
    (group, is_shared): (&str, bool),
    topics: Vec<CommitTopic>,
) -> Result<(), GroupError> {
    if topics.is_empty() {
        return Ok(());
    }
    let mut request = Request::OffsetCommit(OffsetCommit::anonymous(group, topics));
    if let (Request::OffsetCommit(commit), true) = (&request, is_shared) {
        request = commit.for_share_group();
    }
    let deadline = Instant::now() + LOADING_TIME;
    loop {
        let (sender, answer) = oneshot::channel();
        recovery
            .coordinators
            .request_always(request.clone(), move |reply| {
                // The receiver may have stopped waiting.
                sender.send(reply).ok();
            });
        let committed = match answer.await {
            Ok(Reply::OffsetCommit(committed)) => committed,
            Ok(Reply::Share(moved)) => moved.map(|_| Vec::new()),
            _ => Err(GroupError::UnknownServerError),
        };
        match committed {
            Err(error) if is_temporary(error) && Instant::now() < deadline => {
                tokio::time::sleep(LOADING_PAUSE).await;
            }
            Err(error) => return Err(error),
            Ok(topics) => {
                let mut partitions = topics.iter().flat_map(|topic| &topic.partitions);
                return partitions.find_map(|(_, error)| *error).map_or(Ok(()), Err);
            }
        }
    }
}
