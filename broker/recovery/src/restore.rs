//! Creates the topics whose records are in the archive.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use klamm_control_plane::controller;
use klamm_control_plane::controller::requests::await_leaders;
use klamm_data_plane::tasks;
use klamm_metadata::controller::NewPartitions;
use klamm_metadata::{MetadataRecord, NewTopic};
use klamm_model::archive::ArchiveState;
use klamm_model::{PartitionIndex, ProducerId, Term, TopicId, TopicName, TopicPartition};
use klamm_storage::{GroupId, LogManifest};
use klamm_tiering::tasks::spawn_in;
use klamm_tiering::{ObjectStore, StoreError};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use super::survey::{CONCURRENT_LOOKUPS_MAX, SurveyedPartition, SurveyedTopic};
use super::{Recovery, RecoveryError, replicas};

/// Leader epochs that a restored partition skips. The old leaders may have had later epochs than
/// the archive shows, and clients that are still running ignore lower ones.
const EPOCHS_SKIPPED: i32 = 1_000;

/// Leader epochs to skip for partitions whose epochs are not in the archive.
const EPOCHS_SKIPPED_UNKNOWN: i32 = 1_000_000;

/// A topic that could not be created.
pub(super) struct RefusedTopic {
    pub(super) name: String,
    pub(super) reason: String,
}

/// The extent of a recovery.
#[derive(Clone, Copy)]
pub(super) enum Scope {
    /// Some topics of a running cluster.
    Topics,
    /// A whole cluster.
    Cluster {
        /// New producer ids start at this one or above.
        next_producer_id: ProducerId,
        /// The generation that the archive's mark expects of a finished recovery.
        generation: u64,
    },
}

/// Creates the topics with their ids and settings, with each partition's first replica on this
/// broker.
pub(super) async fn restore_topics(
    recovery: &Rc<Recovery>,
    store: &Arc<dyn ObjectStore>,
    topics: &[SurveyedTopic],
    scope: Scope,
) -> Result<Vec<RefusedTopic>, RecoveryError> {
    let names = || {
        topics
            .iter()
            .map(|topic| (topic.id, topic.name.clone()))
            .collect()
    };
    // 1. Create the logs before the topics. A partition that is opened without a log starts at offset 0.
    if let Err(error) = create_logs(recovery, store, topics).await {
        remove_logs(recovery, &names()).await?;
        return Err(error);
    }
    // 2. Create the topics. After an error the outcome is unknown: the next controller may still commit the
    //    change. So the logs have to stay.
    let refused = create_in_metadata(recovery, topics, scope).await?;
    // 3. A refusal is final, so the logs of refused topics can go.
    if !refused.is_empty() {
        remove_logs(recovery, &names()).await?;
    }
    Ok(refused)
}

/// Creates, on this broker, the partitions that were added to existing topics after the disks were copied.
pub(super) async fn add_partitions(
    recovery: &Rc<Recovery>,
    store: &Arc<dyn ObjectStore>,
    topics: &[SurveyedTopic],
) -> Result<(), RecoveryError> {
    let grown = topics.iter().filter_map(|topic| {
        let added = topic
            .partitions
            .len()
            .saturating_sub(existing_partition_count(recovery, topic));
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
    create_logs(recovery, store, topics).await?;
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
pub(super) fn existing_partition_count(recovery: &Recovery, topic: &SurveyedTopic) -> usize {
    let image = recovery.shard.image();
    image
        .topic_by_id(topic.id)
        .map_or(0, |known| known.partitions.len())
}

/// Creates an empty log for each new partition, which starts at the partition's next offset.
async fn create_logs(
    recovery: &Rc<Recovery>,
    store: &Arc<dyn ObjectStore>,
    topics: &[SurveyedTopic],
) -> Result<(), RecoveryError> {
    let partitions = topics.iter().flat_map(|topic| {
        let partitions = (0..).map(PartitionIndex).zip(&topic.partitions);
        let partitions = partitions.skip(existing_partition_count(recovery, topic));
        partitions.map(move |(index, surveyed)| (topic, index, surveyed))
    });
    let partitions: Vec<_> = partitions.collect();
    let groups = partitions.iter().map(|&(topic, partition, surveyed)| {
        let topic_id = topic.id;
        let group = GroupId {
            topic_id,
            partition,
        };
        (group, surveyed.clone())
    });
    let preparation = prepare_archives(store.clone(), groups.collect());
    let states = tasks::run_on(&recovery.archiver.runtime, preparation).await?;
    let mut creations = Vec::new();
    for ((topic, index, surveyed), state) in partitions.into_iter().zip(states) {
        let partition = TopicPartition::new(topic.name.clone(), index);
        let dir = recovery.shard.log_dirs.place(&partition);
        let topic_id = topic.id;
        let linked = topic.link.as_ref().and_then(|link| link.partition(index));
        let above_source = linked.map_or(Term::ZERO, |linked| {
            Term::new(linked.term.get() + EPOCHS_SKIPPED as u64)
        });
        let manifest = LogManifest::continuing_at(
            surveyed.next_offset,
            last_term(surveyed).max(above_source),
            state,
        );
        let begin = move || dir.begin_log(&partition, topic_id, &manifest);
        creations.push(recovery.shard.background.start_work(begin));
    }
    for creation in creations {
        creation.await?;
    }
    Ok(())
}

/// Runs [`prepare_archive`] for all partitions concurrently. The results are in the order of `partitions`.
async fn prepare_archives(
    store: Arc<dyn ObjectStore>,
    partitions: Vec<(GroupId, SurveyedPartition)>,
) -> Result<Vec<Option<ArchiveState>>, StoreError> {
    let mut states = vec![None; partitions.len()];
    let permits = Arc::new(Semaphore::new(CONCURRENT_LOOKUPS_MAX));
    let mut tasks = JoinSet::new();
    for (number, (group, surveyed)) in partitions.into_iter().enumerate() {
        let store = store.clone();
        let permits = permits.clone();
        spawn_in(&mut tasks, async move {
            let _permit = permits.acquire().await;
            (number, prepare_archive(&*store, group, surveyed).await)
        });
    }
    while let Some(joined) = tasks.join_next().await {
        let (number, state) = joined.expect("nothing there panics");
        states[number] = state?;
    }
    Ok(states)
}

/// Returns the archive state with which the replicas start; `None` if nothing was archived.
///
/// If the log skips the offsets of lost records, this writes a placeholder object for them, so that no gap
/// lies between the archive and the log.
async fn prepare_archive(
    store: &dyn ObjectStore,
    group: GroupId,
    surveyed: SurveyedPartition,
) -> Result<Option<ArchiveState>, StoreError> {
    let state = match surveyed.records {
        // All archived records have expired, so the archive can simply begin where the log does.
        Some(records) if records.range.is_empty() => {
            ArchiveState::recovered(surveyed.next_offset, surveyed.next_offset, records.plans)
        }
        Some(mut records) => {
            records
                .extend_to(store, group, surveyed.next_offset)
                .await?;
            ArchiveState::recovered(records.range.start, records.range.end, records.plans)
        }
        None if surveyed.rows.is_none() => return Ok(None),
        None => ArchiveState::beginning_at(surveyed.next_offset),
    };
    Ok(Some(match surveyed.rows {
        Some(rows) => state.with_rows(rows.end.max(state.start()), rows.plans),
        None => state,
    }))
}

/// Returns a term that is at least as high as that of any old leader.
fn last_term(surveyed: &SurveyedPartition) -> Term {
    let archive_epoch = surveyed.records.as_ref().map(|records| records.epoch);
    let table_epoch = surveyed.rows.map(|rows| rows.epoch);
    let last = match archive_epoch.max(table_epoch) {
        Some(epoch) => epoch.0.saturating_add(EPOCHS_SKIPPED),
        None => EPOCHS_SKIPPED_UNKNOWN,
    };
    Term::new(u64::try_from(last).unwrap_or(0))
}

/// Prepares a partition's archive, and returns the manifest of an empty log that continues it.
pub(super) async fn manifest(
    recovery: &Recovery,
    store: &Arc<dyn ObjectStore>,
    group: GroupId,
    surveyed: SurveyedPartition,
) -> Result<LogManifest, StoreError> {
    let store = store.clone();
    let next_offset = surveyed.next_offset;
    let term = last_term(&surveyed);
    let state = recovery
        .archiver
        .run(async move { prepare_archive(&*store, group, surveyed).await });
    Ok(LogManifest::continuing_at(next_offset, term, state.await?))
}

/// Creates the topics with their reassignments and mirror links, all in one metadata change, and waits for
/// their leaders.
async fn create_in_metadata(
    recovery: &Rc<Recovery>,
    topics: &[SurveyedTopic],
    scope: Scope,
) -> Result<Vec<RefusedTopic>, RecoveryError> {
    let here = vec![recovery.shard.node_id];
    let new_topics = topics.iter().map(|topic| {
        let partitions = (0..).zip(&topic.partitions);
        let configs = topic.configs.iter();
        let new_topic = NewTopic {
            name: topic.name.as_str().to_owned(),
            num_partitions: -1,
            replication_factor: -1,
            assignments: partitions.map(|(index, _)| (index, here.clone())).collect(),
            configs: configs
                .map(|(key, value)| (key.clone(), Some(value.clone())))
                .collect(),
            is_needed: true,
        };
        (topic.id, new_topic)
    });
    let new_topics: Vec<_> = new_topics.collect();
    let created = controller::change(&recovery.controller, |decider| {
        let mut decision = decider.restore_topics(&new_topics);
        let mut targets: Vec<_> = topics.iter().map(replicas::ReplicationTarget::of).collect();
        if let Scope::Cluster {
            next_producer_id,
            generation,
        } = scope
        {
            if decider.image.archive_generation().unwrap_or(0) < generation {
                decision.records.push(MetadataRecord::ArchiveClaim {
                    generation,
                    keeps_disks: false,
                    accepts_loss: false,
                });
            }
            decision
                .records
                .extend(decider.skip_producer_ids(next_producer_id));
            targets.push(replicas::ReplicationTarget::of_offsets_topic(recovery));
        }
        replicas::add_reassignments(decider, &mut decision.records, &targets);
        let restored = topics
            .iter()
            .zip(&decision.reply)
            .filter(|(_, (_, outcome))| outcome.is_ok());
        for (topic, _) in restored {
            let link = super::mirrors::link_record(decider, topic, recovery.shard.clock.wall());
            let identity = topic
                .identity
                .and_then(|identity| decider.image.identity_record(topic.id, identity));
            decision.records.extend(link.into_iter().chain(identity));
        }
        decision
    });
    let created = created.await.map_err(RecoveryError::Metadata)?;
    let names: Vec<_> = created.iter().map(|(name, _)| name.clone()).collect();
    await_leaders(&recovery.controller, &names).await;
    let refused = created.into_iter().filter_map(|(name, outcome)| {
        let reason = outcome.err()?.to_string();
        Some(RefusedTopic { name, reason })
    });
    Ok(refused.collect())
}

/// Removes the logs of topics that were not created, because other topics may get their names.
pub(super) async fn remove_logs(
    recovery: &Rc<Recovery>,
    topics: &BTreeMap<TopicId, TopicName>,
) -> Result<(), RecoveryError> {
    // Hold the lock so that no partition is opened meanwhile.
    let _hosting_lock = recovery.shard.hosting.lock().await;
    let image = recovery.shard.image();
    let mut leftovers = recovery.shard.log_dirs.partitions();
    // An operator's copy of a partition directory has the same topic id under another name. Keep it.
    leftovers.retain(|(partition, topic_id)| {
        let has_same_name = topics.get(topic_id) == Some(&partition.topic);
        has_same_name && image.topic_by_id(*topic_id).is_none()
    });
    let shard = &recovery.shard;
    let deleted = shard.log_dirs.delete_logs(&shard.background, leftovers);
    let deleted = deleted.await.into_iter().map(|deletion| deletion.result);
    let files = deleted.collect::<Result<_, _>>()?;
    shard.remove_files(Duration::ZERO, files);
    Ok(())
}
