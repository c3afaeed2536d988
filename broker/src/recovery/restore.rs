//! Creates the topics whose records are in the archive.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use klamm_data_plane::tasks;
use klamm_metadata::NewTopic;
use klamm_metadata::controller::NewPartitions;
use klamm_model::archive::ArchiveState;
use klamm_model::{PartitionIndex, ProducerId, Term, TopicId, TopicName, TopicPartition};
use klamm_storage::{GroupId, LogManifest};
use klamm_tiering::{ObjectStore, StoreError};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use super::survey::{AT_ONCE, FoundPartition, FoundTopic};
use super::{Recovery, RecoveryError, replicas};
use crate::controller;
use crate::controller::requests::await_leaders;

/// Leader epochs that a restored partition skips. The old leaders may have had later epochs than
/// the archive shows, and clients that are still running ignore lower ones.
const EPOCHS_SKIPPED: i32 = 1_000;

/// Leader epochs to skip for partitions whose epochs are not in the archive.
const EPOCHS_SKIPPED_UNKNOWN: i32 = 1_000_000;

/// Topics that were not created, and why.
pub(super) type RefusedTopics = Vec<(String, String)>;

/// What is being restored.
#[derive(Clone, Copy)]
pub(super) enum Scope {
    /// Some topics of a running cluster.
    Topics,
    /// A whole cluster, whose new producer ids start at this one or above.
    Cluster { next_producer_id: ProducerId },
}

/// Creates the topics with their ids and settings, with each partition's first replica on this
/// broker.
pub(super) async fn bring_back(
    recovery: &Rc<Recovery>,
    store: &Arc<dyn ObjectStore>,
    topics: &[FoundTopic],
    scope: Scope,
) -> Result<RefusedTopics, RecoveryError> {
    let names = || {
        topics
            .iter()
            .map(|topic| (topic.id, topic.name.clone()))
            .collect()
    };
    if let Err(error) = begin_logs(recovery, store, topics).await {
        remove_logs(recovery, &names()).await?;
        return Err(error);
    }
    // The logs must stay if this fails: the next controller may still commit the change, and without
    // them the partitions would start at offset 0.
    let refused = create(recovery, topics, scope).await?;
    if !refused.is_empty() {
        remove_logs(recovery, &names()).await?;
    }
    Ok(refused)
}

/// Adds the partitions that existing topics have got after the disks were copied, on this broker.
pub(super) async fn add_partitions(
    recovery: &Rc<Recovery>,
    store: &Arc<dyn ObjectStore>,
    topics: &[FoundTopic],
) -> Result<(), RecoveryError> {
    let grown = topics.iter().filter_map(|topic| {
        let added = topic
            .partitions
            .len()
            .saturating_sub(count_known(recovery, topic));
        (added > 0).then(|| NewPartitions {
            topic: topic.name.as_str().to_owned(),
            count: i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX),
            assignments: Some(vec![vec![recovery.shard.node_id]; added]),
        })
    });
    let grown: Vec<_> = grown.collect();
    if grown.is_empty() {
        return Ok(());
    }
    begin_logs(recovery, store, topics).await?;
    let added = controller::change(&recovery.controller, |decider| {
        decider.create_partitions(&grown, false)
    });
    for (name, outcome) in added.await.map_err(RecoveryError::Metadata)? {
        outcome?;
        await_leaders(&recovery.controller, &[name]).await;
    }
    Ok(())
}

/// The number of a topic's partitions that the metadata has already.
pub(super) fn count_known(recovery: &Recovery, topic: &FoundTopic) -> usize {
    let image = recovery.shard.image();
    image
        .topic_by_id(topic.id)
        .map_or(0, |known| known.partitions.len())
}

/// Creates an empty log for each new partition, which starts at the partition's next offset.
async fn begin_logs(
    recovery: &Rc<Recovery>,
    store: &Arc<dyn ObjectStore>,
    topics: &[FoundTopic],
) -> Result<(), RecoveryError> {
    let partitions = topics.iter().flat_map(|topic| {
        let partitions = (0..).map(PartitionIndex).zip(&topic.partitions);
        let partitions = partitions.skip(count_known(recovery, topic));
        partitions.map(move |(index, found)| (topic, index, found))
    });
    let partitions: Vec<_> = partitions.collect();
    let groups = partitions.iter().map(|&(topic, partition, found)| {
        let topic_id = topic.id;
        let group = GroupId {
            topic_id,
            partition,
        };
        (group, found.clone())
    });
    let agreeing = archive_states(store.clone(), groups.collect());
    let states = tasks::run_on(&recovery.archiver.runtime, agreeing).await?;
    let mut beginning = Vec::new();
    for ((topic, index, found), state) in partitions.into_iter().zip(states) {
        let partition = TopicPartition::new(topic.name.clone(), index);
        let (dir, topic_id) = (recovery.shard.log_dirs.place(&partition), topic.id);
        let linked = topic.link.as_ref().and_then(|link| link.partition(index));
        let above_source = linked.map_or(Term::ZERO, |linked| {
            Term::new(linked.term.get() + EPOCHS_SKIPPED as u64)
        });
        let manifest =
            LogManifest::continuing_at(found.next, last_term(found).max(above_source), state);
        let begin = move || dir.begin_log(&partition, topic_id, &manifest);
        beginning.push(recovery.shard.background.start_work(begin));
    }
    for begun in beginning {
        begun.await?;
    }
    Ok(())
}

/// Returns the [`archive_state`] of each partition, in order.
async fn archive_states(
    store: Arc<dyn ObjectStore>,
    partitions: Vec<(GroupId, FoundPartition)>,
) -> Result<Vec<Option<ArchiveState>>, StoreError> {
    let mut states = vec![None; partitions.len()];
    let turns = Arc::new(Semaphore::new(AT_ONCE));
    let mut writing = JoinSet::new();
    for (number, (group, found)) in partitions.into_iter().enumerate() {
        let (store, turns) = (store.clone(), turns.clone());
        writing.spawn(async move {
            let _turn = turns.acquire().await;
            (number, archive_state(&*store, group, found).await)
        });
    }
    while let Some(written) = writing.join_next().await {
        let (number, state) = written.expect("nothing there panics");
        states[number] = state?;
    }
    Ok(states)
}

/// Returns the archive state with which the replicas start; `None` if nothing was archived.
async fn archive_state(
    store: &dyn ObjectStore,
    group: GroupId,
    found: FoundPartition,
) -> Result<Option<ArchiveState>, StoreError> {
    let state = match found.records {
        Some(records) if records.range.is_empty() => {
            ArchiveState::recovered(found.next, found.next, records.plans)
        }
        Some(mut records) => {
            records.extend_to(store, group, found.next).await?;
            ArchiveState::recovered(records.range.start, records.range.end, records.plans)
        }
        None if found.rows.is_none() => return Ok(None),
        None => ArchiveState::beginning_at(found.next),
    };
    Ok(Some(match found.rows {
        Some(rows) => state.with_rows(rows.end.max(state.start()), rows.plans),
        None => state,
    }))
}

/// Returns a term that is at least as high as that of any old leader.
fn last_term(found: &FoundPartition) -> Term {
    let of_records = found.records.as_ref().map(|records| records.epoch);
    let of_rows = found.rows.map(|rows| rows.epoch);
    let last = match of_records.max(of_rows) {
        Some(epoch) => epoch.0.saturating_add(EPOCHS_SKIPPED),
        None => EPOCHS_SKIPPED_UNKNOWN,
    };
    Term::new(u64::try_from(last).unwrap_or(0))
}

/// The manifest of an empty log that continues a partition's archive.
pub(super) async fn manifest(
    recovery: &Recovery,
    store: &Arc<dyn ObjectStore>,
    group: GroupId,
    found: FoundPartition,
) -> Result<LogManifest, StoreError> {
    let (store, next, term) = (store.clone(), found.next, last_term(&found));
    let state = recovery
        .archiver
        .run(async move { archive_state(&*store, group, found).await });
    Ok(LogManifest::continuing_at(next, term, state.await?))
}

async fn create(
    recovery: &Rc<Recovery>,
    topics: &[FoundTopic],
    scope: Scope,
) -> Result<RefusedTopics, RecoveryError> {
    let here = vec![recovery.shard.node_id];
    let new = topics.iter().map(|topic| {
        let partitions = (0..).zip(&topic.partitions);
        let configs = topic.configs.iter();
        let topic_new = NewTopic {
            name: topic.name.as_str().to_owned(),
            num_partitions: -1,
            replication_factor: -1,
            assignments: partitions.map(|(index, _)| (index, here.clone())).collect(),
            configs: configs
                .map(|(key, value)| (key.clone(), Some(value.clone())))
                .collect(),
            is_needed: true,
        };
        (topic.id, topic_new)
    });
    let new: Vec<_> = new.collect();
    let created = controller::change(&recovery.controller, |decider| {
        let mut decision = decider.restore_topics(&new);
        let mut wanted: Vec<_> = topics.iter().map(replicas::ReplicationTarget::of).collect();
        if let Scope::Cluster { next_producer_id } = scope {
            decision
                .records
                .extend(decider.skip_producer_ids(next_producer_id));
            wanted.push(replicas::ReplicationTarget::of_offsets_topic(recovery));
        }
        replicas::add_reassignments(decider, &mut decision.records, &wanted);
        let restored = topics
            .iter()
            .zip(&decision.reply)
            .filter(|(_, (_, outcome))| outcome.is_ok());
        let links = restored.filter_map(|(topic, _)| {
            super::mirrors::link_record(decider, topic, recovery.shard.clock.wall())
        });
        decision.records.extend(links);
        decision
    });
    let created = created.await.map_err(RecoveryError::Metadata)?;
    let names: Vec<_> = created.iter().map(|(name, _)| name.clone()).collect();
    await_leaders(&recovery.controller, &names).await;
    let refused = created
        .into_iter()
        .filter_map(|(name, outcome)| Some((name, outcome.err()?.to_string())));
    Ok(refused.collect())
}

/// Removes the logs of topics that were not created, because other topics may get their names.
pub(super) async fn remove_logs(
    recovery: &Rc<Recovery>,
    topics: &BTreeMap<TopicId, TopicName>,
) -> Result<(), RecoveryError> {
    // Hold the lock so that no partition is opened meanwhile.
    let _opening = recovery.shard.hosting.lock().await;
    let image = recovery.shard.image();
    let mut left_over = recovery.shard.log_dirs.partitions();
    // A copy that somebody made under another name has the same id, and is not ours to delete.
    left_over.retain(|(partition, topic_id)| {
        let is_named = topics.get(topic_id) == Some(&partition.topic);
        is_named && image.topic_by_id(*topic_id).is_none()
    });
    let shard = &recovery.shard;
    let deleted = shard.log_dirs.delete_logs(&shard.background, left_over);
    let deleted = deleted.await.into_iter().map(|(_, files)| files);
    let files = deleted.collect::<Result<_, _>>()?;
    shard.remove_files(Duration::ZERO, files);
    Ok(())
}
