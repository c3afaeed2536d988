//! The steps that make a topic a mirror again: `revert` and `resync`.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use klamm_data_plane::peer::Group;
use klamm_metadata::controller::{DeletionRights, TopicRef};
use klamm_metadata::{Fence, FenceState, GroupHome, MirrorPhase, ResourceKind};
use klamm_mirror::fence::{BACKUP_SETTING, with_backup};
use klamm_mirror::promotion::{
    QUIET_TIME_DEFAULT, StepError, check_fully_exported, offsets_left_to_export,
};
use klamm_mirror::report::{GroupOffsets, Question, ReportKind, Reports};
use klamm_mirror::some_of;
use klamm_model::{PartitionIndex, Timestamp};
use klamm_protocol::ErrorCode;
use klamm_source::{Landmark, Source, SourceError};

use super::{RETRY_PAUSE, SOURCE_TIMEOUT, Step};
use crate::mirrors::notes::OFFSETS_NOT_COPIED;
use crate::mirrors::{LinkedTopic, Mirror, fences, groups, reports, topic_names};

/// Producers are held back once so few offsets are left to copy.
const LEFT_MAX: i64 = 5_000;
/// And once those take no longer than this.
const CATCH_UP_TIME: Duration = Duration::from_secs(1);
/// How long they may be held back then.
const HOLD_MS: i64 = 10_000;
/// How long leaders may go on writing to the source after a revert has failed.
const EXPORT_END_TIME: Duration = Duration::from_secs(2);

impl Step<'_> {
    pub(super) async fn copy_back(&self) -> Result<(), StepError> {
        // If the command fails from here on, the fence has to be set again.
        let fenced = self.topics_where(|link| link.fence_state == FenceState::Set);
        if !fenced.is_empty() {
            let noted = self
                .mirror
                .context
                .update_links(&fenced, |_, link| link.fence_state = FenceState::Unknown);
            return Ok(noted.await?);
        }
        let topics = &self.topics_where(|link| link.fence_state == FenceState::Unknown);
        if !topics.is_empty() {
            return self.with_topics(topics).lift_fence().await;
        }
        let reports = self.reports(ReportKind::Current).await;
        let mut left: Vec<_> = self
            .topics
            .iter()
            .map(|linked| offsets_left_to_export(&linked.topic, &reports))
            .collect();
        left.sort_by_key(|left| !matches!(left, Err(StepError::Abort(_))));
        let left = left.into_iter().sum::<Result<i64, _>>()?;
        if left > LEFT_MAX || left > 0 && !self.is_exported_soon(&reports).await {
            return Err(StepError::Retry("records are being copied".to_owned()));
        }
        let deadline = Timestamp(self.mirror.shard().clock.wall().millis() + HOLD_MS);
        self.update_links(|_, link| {
            (link.phase, link.deadline) = (MirrorPhase::Reverting, deadline)
        })
        .await
    }

    /// Whether the records in these reports reach the source in a small part of the time that producers may wait.
    /// Their number says little: they may be large, or the source may have a quota.
    async fn is_exported_soon(&self, earlier: &Reports) -> bool {
        tokio::time::sleep(CATCH_UP_TIME).await;
        let later = self.reports(ReportKind::Current).await;
        self.topics
            .iter()
            .flat_map(LinkedTopic::partition_keys)
            .all(|(topic, index)| {
                later
                    .leader(&topic, index)
                    .and_then(|leader| leader.exported)
                    >= earlier.leader(&topic, index).map(|leader| leader.end)
            })
    }

    pub(super) async fn revert(&self) -> Result<(), StepError> {
        let reports = self.reports(ReportKind::FinalEnds).await;
        self.topics
            .iter()
            .try_for_each(|linked| check_fully_exported(&linked.topic, &reports))?;
        let mut groups = groups_of(self.mirror, &topic_names(self.topics))
            .await
            .map_err(StepError::Retry)?;
        // Those that have never moved have their newest offsets at the source.
        let image = self.mirror.shard().image();
        groups.retain(|linked| {
            image.home_of(&self.mirror.name, &linked.group) != Some(GroupHome::Source)
        });
        // A group that the mirror leaves out may have only its name in common with one at the source.
        groups.retain(|offsets| self.mirror.compiled().selector.has_group(&offsets.group));
        if self.link.translates {
            for linked in self.topics {
                self.translate(linked, &mut groups)
                    .await
                    .map_err(StepError::Retry)?;
            }
        }
        let failed = self
            .at_source(async |source| Ok(commit_all(source, &groups).await))
            .await?;
        let mut note = match failed.first() {
            Some((_, reason)) => format!(
                "the offsets of {} {OFFSETS_NOT_COPIED}: {reason}",
                some_of(failed.iter().map(|(group, _)| group))
            ),
            None => String::new(),
        };
        if self.link.translates {
            note.insert_str(
                0,
                if note.is_empty() {
                    TRANSLATED
                } else {
                    TRANSLATED_AND
                },
            );
        }
        let now = self.mirror.shard().clock.wall();
        self.update_links(|_, link| {
            link.phase = if link.translates {
                MirrorPhase::Stopped
            } else {
                MirrorPhase::Following
            };
            (link.note, link.is_forced, link.complete_at) = (note.clone(), false, now);
            link.partitions
                .iter_mut()
                .for_each(|partition| partition.end = None);
        })
        .await?;
        self.log("topics are reverted");
        Ok(())
    }

    /// After a failed revert, drops the fences of topics to which producers have returned: the operator's last
    /// order was to open the source. Returns whether there was such a topic.
    pub(super) async fn leave_open_if_used(&self) -> Result<bool, StepError> {
        let reports = self.reports(ReportKind::Current).await;
        let keys: Vec<_> = self
            .topics
            .iter()
            .flat_map(LinkedTopic::partition_keys)
            .collect();
        let ends = async |source: &Source| {
            let found = source.offsets(&keys, Landmark::End).await.into_iter();
            found
                .collect::<Result<Vec<_>, _>>()
                .map_err(|error| fences::step_error(&error))
        };
        // The revert's own last batches may still be on their way.
        tokio::time::sleep(EXPORT_END_TIME).await;
        let ends_before = self.at_source(ends).await?;
        tokio::time::sleep(QUIET_TIME_DEFAULT).await;
        let ends_after = self.at_source(ends).await?;
        let mut used = BTreeSet::new();
        for (at, (topic, index)) in keys.iter().enumerate() {
            let leader = reports.leader(topic, *index);
            if ends_before[at] != ends_after[at]
                || leader.is_some_and(|report| report.has_met_foreign_writes)
            {
                used.insert(topic);
            }
        }
        let used = Vec::from_iter(
            self.topics
                .iter()
                .filter(|linked| {
                    linked.link.fence_state == FenceState::Absent && used.contains(&linked.name())
                })
                .cloned(),
        );
        let opened = self.mirror.context.update_links(&used, |_, link| {
            link.fence = Fence::None;
            link.note
                .push_str("; the source has producers, and stays open");
        });
        opened.await?;
        Ok(!used.is_empty())
    }

    /// Replaces the groups' offsets in a topic by those that the records have at the source.
    async fn translate(
        &self,
        linked: &LinkedTopic,
        groups: &mut [GroupOffsets],
    ) -> Result<(), String> {
        let mut by_partition = BTreeMap::<i32, Vec<&mut i64>>::new();
        for (index, (offset, _)) in groups
            .iter_mut()
            .filter_map(|group| group.offsets.get_mut(linked.topic.name.as_str()))
            .flatten()
        {
            by_partition.entry(*index).or_default().push(offset);
        }
        for (index, offsets) in by_partition {
            let leader = self.mirror.shard().peers.leader(Group {
                topic_id: linked.topic.id,
                partition: PartitionIndex(index),
            });
            let subject = Question::Translate(
                linked.name(),
                index,
                offsets.iter().map(|offset| **offset).collect(),
            );
            let translated: Vec<i64> = reports::ask(
                self.mirror,
                leader.ok_or("a partition has no leader")?.broker,
                subject,
                SOURCE_TIMEOUT,
            )
            .await?;
            offsets
                .into_iter()
                .zip(translated)
                .for_each(|(offset, translated)| *offset = translated);
        }
        Ok(())
    }

    /// Deletes the topics whose own records are saved. The mirror then creates them again.
    pub(super) async fn replace(&self) -> Result<(), StepError> {
        let reports = self.reports(ReportKind::FinalEnds).await;
        let saved: Vec<_> = self
            .topics
            .iter()
            .filter(|linked| check_fully_exported(&linked.topic, &reports).is_ok())
            .cloned()
            .collect();
        if saved.is_empty() {
            return Err(StepError::Retry("records are being saved".to_owned()));
        }
        let deleted = self.mirror.context.change(|decider| {
            let image = decider.image;
            decider
                .replace_links(&Vec::from_iter(
                    saved.iter().map(|linked| linked.link_change(|_| ())),
                ))
                .map(drop)?;
            let topics: Vec<_> = saved
                .iter()
                .map(|linked| TopicRef {
                    name: None,
                    id: linked.topic.id,
                })
                .collect();
            let deletion = decider.delete_topics(&topics, |_| DeletionRights::ALL);
            deletion
                .reply
                .into_iter()
                .try_for_each(|deleted| deleted.outcome)?;
            let settings = saved.iter().map(|linked| {
                let mut kept = image
                    .configs(ResourceKind::Topic, linked.topic.name.as_str())
                    .clone();
                // A fence of the other cluster ends with the topic.
                let list = kept
                    .remove(BACKUP_SETTING)
                    .and_then(|list| with_backup(&list, None));
                kept.extend(list.map(|list| (BACKUP_SETTING.to_owned(), list)));
                (linked.name(), kept)
            });
            let mut decision = self
                .mirror
                .decide_edit(decider, |definition| definition.resynced.extend(settings))?;
            decision.records.splice(..0, deletion.records);
            Ok(decision)
        });
        deleted.await?;
        self.with_topics(&saved)
            .log("topics are deleted, to be copied again");
        Ok(())
    }
}

const TRANSLATED: &str = "the records have other offsets at the source now: restart the clients there, and delete \
    or `resync` this topic";
const TRANSLATED_AND: &str = "the records have other offsets at the source now, and ";

/// The groups that have offsets in these topics.
async fn groups_of(mirror: &Rc<Mirror>, topics: &[String]) -> Result<Vec<GroupOffsets>, String> {
    let answers = reports::ask_all::<Vec<GroupOffsets>>(
        mirror,
        &Question::Offsets(topics.to_vec()),
        Duration::from_secs(2),
    )
    .await;
    let each = answers.into_iter().map(|(broker, answer)| {
        answer.map_err(|reason| format!("broker {} does not name its groups: {reason}", broker.0))
    });
    Ok(each
        .collect::<Result<Vec<_>, _>>()?
        .into_iter()
        .flatten()
        .collect())
}

/// Returns the groups that the source has refused, with the reasons.
async fn commit_all(source: &Source, groups: &[GroupOffsets]) -> Vec<(String, String)> {
    let each = groups.iter().map(async |linked| {
        Some((
            linked.group.clone(),
            commit(source, linked).await.err()?.to_string(),
        ))
    });
    let refused: Vec<_> = stream::iter(each).buffered(groups::AT_ONCE).collect().await;
    refused.into_iter().flatten().collect()
}

/// Tries until the source has a coordinator for the group. The caller limits the time.
async fn commit(source: &Source, offsets: &GroupOffsets) -> Result<(), SourceError> {
    loop {
        match source
            .commit(&offsets.group, offsets.kind, &offsets.offsets)
            .await
        {
            Err(error)
                if matches!(fences::step_error(&error), StepError::Retry(_))
                    && error.code() != Some(ErrorCode::UnknownTopicOrPartition) =>
            {
                tokio::time::sleep(RETRY_PAUSE).await
            }
            committed => return committed,
        }
    }
}

/// Commits the offsets of a stopped group at the source, so that it can continue there.
pub(in crate::mirrors) async fn revert_group(
    mirror: &Rc<Mirror>,
    group: &str,
) -> Result<(), String> {
    let shard = mirror.shard();
    let (image, topics) = (shard.image(), mirror.topics(&shard.image()));
    let coordinator =
        groups::coordinator(shard, group).ok_or("the group has no coordinator at the moment")?;
    let all: Vec<GroupOffsets> = reports::ask(
        mirror,
        coordinator,
        Question::Offsets(topic_names(&topics)),
        Duration::from_secs(2),
    )
    .await?;
    let mut found = all
        .into_iter()
        .find(|linked| linked.group == group)
        .ok_or_else(|| format!("{group} has no offsets in the topics of this mirror"))?;
    if found.has_members {
        return Err(format!("{group} has members here: stop them first"));
    }
    // Its offsets here are a copy, and may be older than those at the source.
    if image.home_of(&mirror.name, group) == Some(GroupHome::Source) {
        return Ok(());
    }
    for linked in topics {
        let topic = linked.name();
        let is_translated = linked.link.phase == MirrorPhase::Stopped && linked.link.translates;
        if linked.link.phase == MirrorPhase::Following || !found.offsets.contains_key(&topic) {
            continue;
        }
        if !is_translated {
            return Err(format!(
                "{group} reads {topic}, which does not follow the source: revert the topic first"
            ));
        }
        if linked.link.note.contains(OFFSETS_NOT_COPIED) {
            return Err(format!(
                "{group} reads {topic}; check its offsets at the source, because {}",
                linked.link.note
            ));
        }
        // The revert has committed the translated offsets. Those here would skip records there.
        found.offsets.remove(&topic);
    }
    crate::mirrors::with_timeout(SOURCE_TIMEOUT / 2, commit(&*mirror.source()?, &found)).await?;
    reports::record_home(mirror, group, Some(GroupHome::Source)).await
}
