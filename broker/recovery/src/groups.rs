//! Restores the committed offsets of consumer groups.
//!
//! Offsets are committed before the topics exist and clients are served. A consumer that connected
//! earlier would start at another offset, and its active group would refuse offsets from the
//! recovery.

use std::rc::Rc;
use std::time::Duration;

use klamm_control_plane::controller;
use klamm_control_plane::controller::internal_topics::{self, Extent};
use klamm_control_plane::controller::requests::await_leaders;
use klamm_coordinator::OFFSETS_TOPIC;
use klamm_coordinator::request::{CommitPartition, CommitTopic, OffsetCommit};
use klamm_coordinator::{GroupError, Reply, Request};
use klamm_metadata::{Decision, MetadataRecord, NewTopic, PartitionImage};
use serde_json::Value;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::Recovery;
use super::RecoveryError;
use super::offsets;
use super::survey::{Survey, SurveyedTopic};

/// How long a coordinator may take to load its log, which is new, or to sync it.
const COORDINATOR_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Commits the offsets that the groups had committed. Returns the groups for which this succeeded.
pub(super) async fn restore(
    recovery: &Rc<Recovery>,
    survey: &Survey,
) -> Result<Vec<String>, RecoveryError> {
    // 1. Offsets are committed to this broker's coordinators, so it has to lead the whole offsets topic.
    remove_foreign_offsets_topic(recovery).await?;
    if survey.groups.is_empty() {
        return Ok(Vec::new());
    }
    create_offsets_topic(recovery).await?;

    // 2. Commit. A retriable error fails the recovery while it can still be repeated. Any other error only
    //    loses the offsets of one group.
    let mut restored = Vec::new();
    for (group, offsets) in &survey.groups {
        let topics = commit_topics(&survey.topics, offsets);
        let result = if topics.is_empty() {
            Ok(())
        } else {
            commit(recovery, commit_request(survey, group, topics)).await
        };
        match result {
            Ok(()) => restored.push(group.clone()),
            Err(error) if is_retriable(error) => return Err(RecoveryError::Offsets(error)),
            Err(error) => tracing::warn!(group, %error, "committed offsets could not be restored"),
        }
    }

    // 3. Sync. The offsets have only one replica so far. If a power failure lost them after the topics were
    //    created, the recovery could not be repeated.
    sync_offsets(recovery).await?;
    Ok(restored)
}

fn is_retriable(error: GroupError) -> bool {
    matches!(
        error,
        GroupError::CoordinatorLoadInProgress
            | GroupError::CoordinatorNotAvailable
            | GroupError::NotCoordinator
    )
}

/// Deletes an offsets topic that an interrupted recovery has left on another broker, where this broker
/// cannot commit. No client has offsets in it, because the cluster has no topics.
async fn remove_foreign_offsets_topic(recovery: &Rc<Recovery>) -> Result<(), RecoveryError> {
    let this_broker = recovery.shard.node_id;
    let is_only_here = |partition: &PartitionImage| partition.broker_ids().eq([this_broker]);
    let removed = controller::change(&recovery.controller, |decider| {
        let image = decider.image;
        let has_no_topics = image.topics().all(|topic| topic.name.is_internal());
        let topic = image.topic(OFFSETS_TOPIC);
        let foreign =
            topic.filter(|topic| has_no_topics && !topic.partitions.iter().all(is_only_here));
        Decision {
            records: Vec::from_iter(
                foreign.map(|topic| MetadataRecord::RemoveTopic { id: topic.id }),
            ),
            reply: (),
        }
    });
    removed.await.map_err(RecoveryError::Metadata)
}

/// Fsyncs all partitions of the offsets topic, and waits until their records are committed.
async fn sync_offsets(recovery: &Recovery) -> Result<(), RecoveryError> {
    let mut partitions = recovery.shard.partitions();
    partitions.retain(|partition| partition.id().topic.as_str() == OFFSETS_TOPIC);
    for partition in &partitions {
        partition.driver_mut().sync_now();
        recovery.shard.handle_pending(partition);
    }
    let deadline = Instant::now() + COORDINATOR_TIMEOUT;
    for partition in &partitions {
        let end = partition.driver().log_end_offset();
        while partition.driver().committed_offset() < end {
            if Instant::now() > deadline {
                return Err(RecoveryError::Offsets(GroupError::CoordinatorNotAvailable));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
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

/// Arranges a group's saved offsets by topic. Offsets of partitions that are not restored are left out.
fn commit_topics(topics: &[SurveyedTopic], saved_offsets: &Value) -> Vec<CommitTopic> {
    let entries: Vec<_> = offsets::parse(saved_offsets).collect();
    let topics = topics.iter().map(|topic| {
        let topic_entries = entries
            .iter()
            .filter(|entry| entry.topic == topic.name.as_str());
        let partitions = topic_entries.filter_map(|entry| {
            let partition = topic
                .partitions
                .get(usize::try_from(entry.partition).ok()?)?;
            // An offset beyond the log end would skip new records. In a mirror topic it stays valid, because the lost
            // records are copied again with the same offsets.
            let offset = if topic.link.is_some() {
                entry.offset
            } else {
                entry.offset.min(partition.next_offset.get())
            };
            Some(CommitPartition {
                partition: i32::try_from(entry.partition).ok()?,
                offset,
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

fn commit_request(survey: &Survey, group: &str, topics: Vec<CommitTopic>) -> Request {
    let commit = OffsetCommit::anonymous(group, topics);
    if survey.share_groups.contains(group) {
        commit.for_share_group()
    } else {
        Request::OffsetCommit(commit)
    }
}

/// Sends a commit to the group's coordinator on this broker. Retries while the coordinator is loading.
async fn commit(recovery: &Recovery, request: Request) -> Result<(), GroupError> {
    let deadline = Instant::now() + COORDINATOR_TIMEOUT;
    loop {
        let (sender, answer) = oneshot::channel();
        recovery
            .coordinators
            .request_always(request.clone(), move |reply| {
                #[expect(
                    clippy::unused_result_ok,
                    reason = "the caller may have stopped waiting"
                )]
                sender.send(reply).ok();
            });
        let committed = match answer.await {
            Ok(Reply::OffsetCommit(committed)) => committed,
            Ok(Reply::Share(result)) => result.map(|_| Vec::new()),
            _ => Err(GroupError::UnknownServerError),
        };
        match committed {
            Err(error) if is_retriable(error) && Instant::now() < deadline => {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            Err(error) => return Err(error),
            Ok(topics) => {
                let mut partitions = topics.iter().flat_map(|topic| &topic.partitions);
                return partitions.find_map(|(_, error)| *error).map_or(Ok(()), Err);
            }
        }
    }
}
