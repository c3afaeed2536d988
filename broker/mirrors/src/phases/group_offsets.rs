//! Copies the offsets of groups back to the source: for all readers of reverted topics, or for `revert --group`.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use klamm_coordinator::OFFSETS_TOPIC;
use klamm_data_plane::peer::Group;
use klamm_metadata::{CommandOutcome, GroupHome, LinkNote, MirrorPhase};
use klamm_mirror::promotion::StepError;
use klamm_mirror::report::{GroupOffsets, Question};
use klamm_mirror_client::{Source, SourceError};
use klamm_model::{BrokerId, PartitionIndex};
use klamm_protocol::ErrorCode;

use super::{RETRY_PAUSE, SOURCE_TIMEOUT, Step};
use crate::reports::AskError;
use crate::source::RequestError;
use crate::{LinkedTopic, Mirror, fences, groups, reports, topic_names, with_timeout};

/// How long a coordinator may take to list the offsets of its groups.
const OFFSETS_TIMEOUT: Duration = Duration::from_secs(2);

/// A group whose offsets the source has not accepted, for example because it has members there.
pub(super) struct RefusedGroup {
    pub(super) id: String,
    pub(super) error: SourceError,
}

/// Why the offsets of groups cannot be read here, or cannot go back to the source.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OffsetsError {
    #[error("{0} has members here: stop them first")]
    HasMembers(String),
    #[error("{group} reads {topic}, which does not follow the source: revert the topic first")]
    NotFollowing { group: String, topic: String },
    #[error("{group} reads {topic}; check its offsets at the source, because {note}")]
    NotTranslated {
        group: String,
        topic: String,
        note: Box<LinkNote>,
    },
    #[error("{0} has no offsets in the topics of this mirror")]
    NoOffsets(String),
    #[error("the group has no coordinator at the moment")]
    NoCoordinator,
    #[error("a partition has no leader")]
    NoLeader,
    #[error("broker {} does not name its groups: {error}", broker.0)]
    SilentCoordinator { broker: BrokerId, error: AskError },
    #[error(transparent)]
    Broker(#[from] AskError),
    #[error(transparent)]
    Source(#[from] RequestError),
}

impl From<OffsetsError> for StepError {
    fn from(error: OffsetsError) -> Self {
        Self::Retry(error.to_string())
    }
}

impl Step<'_> {
    /// Commits the offsets that groups have in the step's topics at the source.
    pub(super) async fn copy_offsets_back(&self) -> Result<Vec<RefusedGroup>, StepError> {
        let mut groups = offsets_in_topics(self.mirror, &topic_names(self.topics)).await?;
        groups.retain(|group| !group.offsets.is_empty());
        // A group that has never moved has its newest offsets at the source.
        let image = self.mirror.shard().image();
        groups.retain(|offsets| {
            image.home_of(&self.mirror.name, &offsets.group) != Some(GroupHome::Source)
        });
        // A group that the mirror does not select may share only its name with one at the source.
        groups.retain(|offsets| self.mirror.compiled().selector.has_group(&offsets.group));
        if self.link.translates {
            for linked in self.topics {
                translate_offsets(self.mirror, linked, &mut groups).await?;
            }
        }
        self.at_source(async |source| Ok(commit_all(source, &groups).await))
            .await
    }
}

/// Moves a stopped group back to the source.
pub(crate) async fn revert_group(mirror: &Rc<Mirror>, group: &str) -> Result<(), OffsetsError> {
    let image = mirror.shard().image();
    let topics = mirror.topics(&image);

    // 1. Read the group's offsets. They are final only if it has no members.
    let mut offsets = offsets_of_group(mirror, group, &topics).await?;
    if offsets.has_members {
        return Err(OffsetsError::HasMembers(group.to_owned()));
    }
    if image.home_of(&mirror.name, group) == Some(GroupHome::Source) {
        // The offsets here are a copy, and may be older than those at the source.
        return Ok(());
    }

    // 2. Commit the offsets that refer to the same records at the source.
    for linked in &topics {
        keep_if_valid_at_source(&mut offsets, linked)?;
    }
    let source = mirror.source().map_err(RequestError::from)?;
    with_timeout(SOURCE_TIMEOUT / 2, commit(&source, &offsets)).await?;

    // 3. Change the home last. From then on, the source's offsets overwrite those here, so they have to be current.
    Ok(reports::record_home(mirror, group, Some(GroupHome::Source)).await?)
}

/// Keeps a group's offsets in a topic that follows the source, and removes those in a translated one. Fails if the
/// group cannot continue in that topic at the source.
fn keep_if_valid_at_source(
    offsets: &mut GroupOffsets,
    linked: &LinkedTopic,
) -> Result<(), OffsetsError> {
    let group = &offsets.group;
    let topic = linked.name();
    let link = &linked.link;
    if link.phase == MirrorPhase::Following || !offsets.offsets.contains_key(&topic) {
        return Ok(());
    }
    let is_translated = link.phase == MirrorPhase::Stopped && link.translates;
    if !is_translated {
        return Err(OffsetsError::NotFollowing {
            group: group.clone(),
            topic,
        });
    }
    if let Some(CommandOutcome::OffsetsRefused { .. }) = link.note.outcome {
        return Err(OffsetsError::NotTranslated {
            group: group.clone(),
            topic,
            note: link.note.clone().into(),
        });
    }
    // The revert has committed the translated offsets. Those here would skip records there.
    offsets.offsets.remove(&topic);
    Ok(())
}

async fn offsets_of_group(
    mirror: &Rc<Mirror>,
    group: &str,
    topics: &[LinkedTopic],
) -> Result<GroupOffsets, OffsetsError> {
    let coordinator =
        groups::coordinator(mirror.shard(), group).ok_or(OffsetsError::NoCoordinator)?;
    let question = Question::Offsets(topic_names(topics));
    let readers: Vec<GroupOffsets> =
        reports::ask(mirror, coordinator, question, OFFSETS_TIMEOUT).await?;
    readers
        .into_iter()
        .find(|offsets| offsets.group == group)
        .ok_or_else(|| OffsetsError::NoOffsets(group.to_owned()))
}

/// The offsets of all groups in these topics. Fails unless every broker answers that may be a coordinator.
pub(crate) async fn offsets_in_topics(
    mirror: &Rc<Mirror>,
    topics: &[String],
) -> Result<Vec<GroupOffsets>, OffsetsError> {
    let question = Question::Offsets(topics.to_vec());
    let answers = reports::ask_all::<Vec<GroupOffsets>>(mirror, &question, OFFSETS_TIMEOUT).await;
    let mut groups = Vec::new();
    let image = mirror.shard().image();
    let may_coordinate = |broker| {
        let mut partitions = image
            .topic(OFFSETS_TOPIC)
            .into_iter()
            .flat_map(|topic| &topic.partitions);
        partitions.any(|partition| partition.replica_on(broker).is_some())
    };
    for (broker, answer) in answers
        .into_iter()
        .filter(|(broker, _)| may_coordinate(*broker))
    {
        groups.extend(answer.map_err(|error| OffsetsError::SilentCoordinator { broker, error })?);
    }
    Ok(groups)
}

/// Replaces the groups' offsets in a topic with those that the same records have at the source. Only the leader
/// that has exported a partition knows them.
async fn translate_offsets(
    mirror: &Rc<Mirror>,
    linked: &LinkedTopic,
    groups: &mut [GroupOffsets],
) -> Result<(), OffsetsError> {
    let mut by_partition = BTreeMap::<i32, Vec<&mut i64>>::new();
    for group in groups {
        let partitions = group.offsets.get_mut(linked.topic.name.as_str());
        for (index, (offset, _)) in partitions.into_iter().flatten() {
            by_partition.entry(*index).or_default().push(offset);
        }
    }
    for (index, offsets) in by_partition {
        let partition = Group {
            topic_id: linked.topic.id,
            partition: PartitionIndex(index),
        };
        let leader = mirror
            .shard()
            .peers
            .leader(partition)
            .ok_or(OffsetsError::NoLeader)?;
        let originals = offsets.iter().map(|offset| **offset).collect();
        let question = Question::Translate(linked.name(), index, originals);
        let translated: Vec<i64> =
            reports::ask(mirror, leader.broker, question, SOURCE_TIMEOUT).await?;
        for (offset, translated) in offsets.into_iter().zip(translated) {
            *offset = translated;
        }
    }
    Ok(())
}

async fn commit_all(source: &Source, groups: &[GroupOffsets]) -> Vec<RefusedGroup> {
    let commits = groups.iter().map(async |offsets| {
        let error = commit(source, offsets).await.err()?;
        Some(RefusedGroup {
            id: offsets.group.clone(),
            error,
        })
    });
    let refused: Vec<_> = stream::iter(commits)
        .buffered(groups::CONCURRENT_GROUPS_MAX)
        .collect()
        .await;
    refused.into_iter().flatten().collect()
}

/// Commits at the source, and retries temporary errors such as a missing coordinator. The caller limits the time.
async fn commit(source: &Source, offsets: &GroupOffsets) -> Result<(), SourceError> {
    let is_temporary = |error: &SourceError| {
        matches!(fences::step_error(error), StepError::Retry(_))
            && error.code() != Some(ErrorCode::UnknownTopicOrPartition)
    };
    loop {
        match source
            .commit(&offsets.group, offsets.kind, &offsets.offsets)
            .await
        {
            Err(error) if is_temporary(&error) => tokio::time::sleep(RETRY_PAUSE).await,
            result => return result,
        }
    }
}
