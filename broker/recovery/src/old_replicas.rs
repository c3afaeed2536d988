//! Moves replicas that are older than their archive to the archive's end, in a running cluster. There are
//! two cases:
//!
//! - The only replica of a partition, on a broker that was restored from a backup. It is withheld from
//!   clients until an operator decides, while the broker serves its other partitions.
//! - The replica that survives a forced election.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_admin_api::recovery::RecoveryReport;
use klamm_data_plane::partition::Partition;
use klamm_data_plane::peer::{Answer, Group, Request};
use klamm_data_plane::shard::{Shard, hosting};
use klamm_data_plane::tasks;
use klamm_metadata::MetadataImage;
use klamm_model::BrokerId;
use klamm_protocol::ErrorCode;
use klamm_tiering::{ArchiveError, ObjectStore, StoreError, layout};

use super::report::report;
use super::survey::{Survey, SurveyedTopic};
use super::{Recovery, RecoveryError, connect_store, restore};

/// How long a broker may take to say whether it has a replica.
const REPORT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long it may take to continue its replicas at the end of their archives, which it has to read first.
const SKIP_TIMEOUT: Duration = Duration::from_secs(60 * 60);

/// Takes these partitions out of service: new records would get the offsets of archived ones.
pub(super) async fn withhold(recovery: &Recovery, partitions: Vec<Rc<Partition>>) {
    let shard = &recovery.shard;
    for partition in partitions {
        tracing::error!(partition = %partition.id(),
            "the archive has later records than this disk, so the partition waits for `klamm recover`");
        hosting::close(shard, &partition).await;
        shard.lost_cluster.withheld.borrow_mut().push(partition);
    }
}

/// Serves the withheld partitions as they are, because an operator has accepted the loss.
pub fn release_withheld(shard: &Rc<Shard>) {
    for partition in shard.lost_cluster.withheld.take() {
        let shard = shard.clone();
        tasks::spawn(async move {
            hosting::reopen(&shard, partition.id(), partition.topic_id()).await;
        });
    }
}

/// `klamm recover` in a running cluster: lets the withheld partitions of all brokers continue.
pub(super) async fn recover_withheld(
    recovery: &Rc<Recovery>,
    dry_run: bool,
) -> Result<RecoveryReport, RecoveryError> {
    let image = recovery.shard.image();
    let mut survey = survey_topics(recovery, &connect_store(recovery).await?).await?;
    let withheld = find_withheld(recovery, &image, &survey).await;
    if withheld.is_empty() {
        return Err(RecoveryError::OwnArchive);
    }
    let topic_ids: BTreeSet<_> = withheld
        .values()
        .flatten()
        .map(|group| group.topic_id)
        .collect();
    survey.topics.retain(|topic| topic_ids.contains(&topic.id));
    if !dry_run {
        for (broker, groups) in withheld {
            order_skip(recovery, broker, groups)
                .await
                .map_err(|reason| RecoveryError::SkipFailed { broker, reason })?;
        }
    }
    Ok(report(&survey, &[], &[]))
}

/// Finds the archived partitions whose only replica is out of service, by broker.
async fn find_withheld(
    recovery: &Recovery,
    image: &MetadataImage,
    survey: &Survey,
) -> BTreeMap<BrokerId, Vec<Group>> {
    let mut withheld: BTreeMap<BrokerId, Vec<Group>> = BTreeMap::new();
    let archived = survey.topics.iter().filter(|topic| topic.is_archived);
    for topic in archived.filter_map(|topic| image.topic_by_id(topic.id)) {
        for (partition, replicas) in topic.partition_indexes().zip(&topic.partitions) {
            let topic_id = topic.id;
            let group = Group {
                topic_id,
                partition,
            };
            if let [broker] = replicas.broker_ids().collect::<Vec<_>>()[..]
                && is_closed(recovery, broker, group).await
            {
                withheld.entry(broker).or_default().push(group);
            }
        }
    }
    withheld
}

/// Whether a broker answers that its replica is not in service.
async fn is_closed(recovery: &Recovery, broker: BrokerId, group: Group) -> bool {
    let shard = &recovery.shard;
    if broker == shard.node_id {
        return shard.hosted(group).is_none();
    }
    let answer = shard
        .peers
        .ask(broker, &Request::ReportLog(group), REPORT_TIMEOUT)
        .await;
    matches!(answer, Ok(Answer::Refused { .. }))
}

/// Asks a broker, which may be this one, to run [`skip_to_archive_end`]. The error is that broker's text.
pub fn order_skip(
    recovery: &Rc<Recovery>,
    broker: BrokerId,
    groups: Vec<Group>,
) -> LocalBoxFuture<'_, Result<(), String>> {
    Box::pin(async move {
        let shard = &recovery.shard;
        let answer = match broker == shard.node_id {
            true => Ok(skip_to_archive_end(recovery, &groups).await),
            false => {
                shard
                    .peers
                    .ask(broker, &Request::SkipToArchiveEnd(groups), SKIP_TIMEOUT)
                    .await
            }
        };
        match answer {
            Ok(Answer::Done) => Ok(()),
            Ok(Answer::Refused { reason, .. }) => Err(reason),
            _ => Err("it does not answer".to_owned()),
        }
    })
}

/// Moves this broker's replicas of `groups` to the end of their archive, if it has records that they lack.
///
/// The caller must know that these groups have no majority on other brokers, and never will. The new logs
/// have much higher terms, so they would win an election against that majority.
pub fn skip_to_archive_end<'a>(
    recovery: &'a Rc<Recovery>,
    groups: &'a [Group],
) -> LocalBoxFuture<'a, Answer> {
    Box::pin(async move {
        match skip_all(recovery, groups).await {
            Ok(()) => Answer::Done,
            // Without a topic list there is nothing to skip to. Any other missing object is an error: the
            // replica would otherwise lead with its shorter log, and give up archived records.
            Err(RecoveryError::Archive(ArchiveError::Store(StoreError::NotFound(key))))
                if key == layout::topics_key() =>
            {
                Answer::Done
            }
            Err(error) => Answer::Refused {
                code: ErrorCode::KafkaStorageError.code(),
                reason: error.to_string(),
            },
        }
    })
}

async fn skip_all(recovery: &Rc<Recovery>, groups: &[Group]) -> Result<(), RecoveryError> {
    let shard = &recovery.shard;
    let archiver = &recovery.archiver;
    let store = connect_store(recovery).await?;
    let survey = survey_topics(recovery, &store).await?;
    for &group in groups {
        let Some(topic) = survey
            .topics
            .iter()
            .find(|topic| topic.id == group.topic_id)
        else {
            continue;
        };
        let archived = topic
            .partitions
            .get(group.partition.0.unsigned_abs() as usize);
        let Some(archived) = archived.and_then(|partition| partition.records.as_ref()) else {
            continue;
        };
        let is_older = |partition: &Rc<Partition>| {
            let driver = partition.driver();
            !driver.is_leader() && driver.log_end_offset() < archived.range.end
        };
        let withheld = {
            let partitions = shard.lost_cluster.withheld.borrow();
            partitions
                .iter()
                .find(|partition| partition.group() == group)
                .cloned()
        };
        let Some(partition) = withheld.or_else(|| shard.hosted(group).filter(is_older)) else {
            continue;
        };
        let unfinished = topic.unfinished.of_partition(group);
        let task_store = store.clone();
        archiver
            .run(async move { unfinished.clean_up(&*task_store).await })
            .await?;
        replace_log(recovery, &store, topic, &partition).await?;
        tracing::warn!(partition = %partition.id(), offset = %archived.range.end,
            "the replica continues at the end of the archive, which has records that it lacks");
    }
    Ok(())
}

/// Surveys the archive's topics, and drops its group offsets. Groups keep the older offsets on the disks,
/// so they skip no records.
pub(super) async fn survey_topics(
    recovery: &Recovery,
    store: &Arc<dyn ObjectStore>,
) -> Result<Survey, RecoveryError> {
    let mut survey = super::survey_cluster(recovery, store).await?;
    super::gaps::refuse_missing_ends(&survey.topics)?;
    survey.groups.clear();
    survey.positions.clear();
    Ok(survey)
}

/// Replaces a log by an empty one at the end of its archive. The old log is kept under another name: it may
/// have records that the archive lacks.
pub(super) async fn replace_log(
    recovery: &Rc<Recovery>,
    store: &Arc<dyn ObjectStore>,
    topic: &SurveyedTopic,
    partition: &Rc<Partition>,
) -> Result<(), RecoveryError> {
    let shard = &recovery.shard;
    let id = partition.id();
    // 1. Prepare the new log first. If the archive cannot be reached, the partition stays as it is.
    let found = topic.partitions[id.partition.0.unsigned_abs() as usize].clone();
    let manifest = restore::manifest(recovery, store, partition.group(), found).await?;

    // 2. Take the partition out of service, unless another order has replaced it during step 1.
    let is_same = |other: &Rc<Partition>| Rc::ptr_eq(other, partition);
    let withheld = &shard.lost_cluster.withheld;
    if withheld.borrow().iter().any(is_same) {
        withheld.borrow_mut().retain(|other| !is_same(other));
    } else if shard
        .hosted(partition.group())
        .as_ref()
        .is_some_and(is_same)
    {
        hosting::close(shard, partition).await;
    } else {
        return Ok(());
    }

    // 3. Swap the logs. Reopen the partition even if that fails, because no other task would.
    let replace = || {
        shard.log_dirs.set_aside(id, topic.id)?;
        let dir = shard.log_dirs.place(id);
        Ok(dir.begin_log(id, topic.id, &manifest)?)
    };
    let replaced = replace();
    hosting::reopen(shard, id, topic.id).await;
    replaced
}
