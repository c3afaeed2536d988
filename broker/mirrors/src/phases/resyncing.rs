//! The end of a `resync`, after which a diverged topic follows its source.
//!
//! 1. The command records the phase `Saving`, in which the topic takes no writes.
//! 2. The leaders find the first difference, and save the records from there on in `TOPIC.unmirrored`: see `exporting::saving`.
//! 3. Once all of them are saved, the controller checks that no group reads them, and that the source keeps the others.
//!    Until then, nothing is lost if the command ends.
//! 4. The idle groups that read the topic on both sides give up their progress in it. Unless they have progress in other
//!    topics, they get the source as their home.
//! 5. If all leaders can keep the shared records, the logs are cut: see [`cutting`](super::cutting).
//! 6. Otherwise the topic is deleted. The next round of [`copying`](crate::copying) finds it missing, and creates it again.

use std::collections::BTreeSet;
use std::slice;

use futures_util::future::join_all;
use klamm_coordinator::OFFSETS_TOPIC;
use klamm_metadata::controller::{Decision, DeletionRights, TopicRef};
use klamm_metadata::{
    CommandOutcome, Configs, Controller as Decider, LOG_CUTS_LEVEL, LinkNote, MetadataImage,
    MirrorPhase, Refusal, ResourceKind,
};
use klamm_mirror::copying::SourceSettings;
use klamm_mirror::fence::{BACKUP_SETTING, with_backup};
use klamm_mirror::first_names;
use klamm_mirror::handover::{OffsetKind, is_of_promoted_copy};
use klamm_mirror::promotion::{StepError, check_fully_exported, leader_reports};
use klamm_mirror::report::{ExaminedGroups, PartitionReport, Question, ReportKind, Reports};
use klamm_mirror_client::Source;
use klamm_push::GROUP_PREFIX;
use klamm_supervisor::replays;

use super::group_offsets::offsets_in_topics;
use super::{SOURCE_TIMEOUT, Step};
use crate::{LinkedTopic, Mirror, fences, reports};

impl Step<'_> {
    pub(super) async fn finish_saving(&self) -> Result<(), StepError> {
        assert_eq!(self.link.phase, MirrorPhase::Saving);
        let reports = self.reports(ReportKind::FinalEnds).await;
        let mut saved = self.topics.to_vec();
        saved.retain(|linked| check_fully_exported(&linked.topic, &reports).is_ok());
        if saved.is_empty() {
            return Err(StepError::Retry("records are being saved".to_owned()));
        }
        let finishing = saved.iter().map(async |linked| {
            let result = self.give_up_own_records(linked, &reports).await;
            self.note_obstacle(linked, result).await
        });
        join_all(finishing).await.into_iter().collect()
    }

    /// Steps 3 to 6.
    async fn give_up_own_records(
        &self,
        linked: &LinkedTopic,
        reports: &Reports,
    ) -> Result<(), StepError> {
        let leaders = leader_reports(&linked.topic, reports)?;
        let has_diverged = leaders.iter().any(|leader| leader.has_diverged());
        self.check_no_readers(linked, has_diverged).await?;
        // The source may have begun a resync of its own since the command checked it. Each side asks only after all its
        // replicas show its resync. So at least one sees that of the other, and they cannot both give up their records.
        let settings = self
            .at_source(async |source| self.check_source_keeps(source, linked).await)
            .await?;
        let can_keep_topic = self.can_keep_topic(linked, &leaders, &settings);
        if !can_keep_topic {
            self.check_no_share_members(linked).await?;
        }
        // If a copy that was following stays as it is, the resync undoes nothing, and the groups' progress is real.
        let was_following = linked
            .link
            .partitions
            .iter()
            .all(|partition| partition.end.is_none());
        let stays_unchanged = was_following && can_keep_topic && !has_diverged;
        // Brokers of earlier levels do not know the question.
        if !stays_unchanged && self.mirror.shard().image().level() >= LOG_CUTS_LEVEL {
            let question = Question::ReturnGroups(linked.name());
            let active_groups = self.ask_coordinators(&question).await?;
            // A member of a drill counts until its session ends. Its group would keep the drill's progress.
            if is_of_promoted_copy(&linked.link) {
                check_none_active(active_groups)?;
            }
        }
        if can_keep_topic {
            return self.cut_logs(linked, &leaders, &settings).await;
        }
        let context = &self.mirror.context;
        context
            .change(|decider| decide_deletion(self.mirror, decider, linked))
            .await?;
        self.with_topics(slice::from_ref(linked))
            .log("topics are deleted, to be copied again");
        Ok(())
    }

    fn can_keep_topic(
        &self,
        linked: &LinkedTopic,
        leaders: &[&PartitionReport],
        settings: &SourceSettings,
    ) -> bool {
        let image = self.mirror.shard().image();
        // Subscriptions and producer ids rely on the origin of a topic. Only a Klamm source can show that both have the same.
        let at_source = settings.identity(linked.link.source_id);
        let has_identity = at_source == Some(image.identity_of(linked.topic.id));
        image.level() >= LOG_CUTS_LEVEL
            && has_identity
            && leaders.iter().all(|leader| leader.can_keep_log)
    }

    /// Checks that no group has a member that reads a diverged topic. It would keep its position, and skip the source's
    /// records before that. An empty group with offsets stays empty: see [`groups`](crate::groups). A member of a new group
    /// can still join, so a cut checks this again before it ends.
    ///
    /// Subscriptions stop by themselves, and have to be empty in any topic. A member from before a crash counts until its
    /// session ends. The group would keep its old offsets then, and repeat all that the source has delivered since.
    async fn check_no_readers(
        &self,
        linked: &LinkedTopic,
        has_diverged: bool,
    ) -> Result<(), StepError> {
        if !has_diverged && self.mirror.shard().image().pushes().next().is_none() {
            return Ok(());
        }
        let groups = offsets_in_topics(self.mirror, &[linked.name()]).await;
        let groups = groups.map_err(|error| StepError::Abort(error.to_string()))?;
        let active = groups.into_iter().filter(|group| group.has_members);
        let (subscriptions, others): (Vec<_>, Vec<_>) = active
            .map(|group| group.group)
            .partition(|group| group.starts_with(GROUP_PREFIX));
        if has_diverged {
            check_none_active(others)?;
        }
        match subscriptions.first() {
            None => Ok(()),
            Some(group) => Err(StepError::Retry(format!("{group} still has members"))),
        }
    }

    /// Checks that no share group has members in a topic that is to be deleted. Their position is stored with the topic's
    /// id, so they would begin the new copy at its end.
    async fn check_no_share_members(&self, linked: &LinkedTopic) -> Result<(), StepError> {
        let groups = offsets_in_topics(self.mirror, &[linked.name()]).await;
        let groups = groups.map_err(|error| StepError::Abort(error.to_string()))?;
        let active = groups
            .into_iter()
            .filter(|group| group.has_members && group.kind == OffsetKind::ShareStart);
        check_none_active(active.map(|group| group.group).collect())
    }

    /// Fails unless the coordinator of each partition of the offsets topic has done its part. Returns the groups that were
    /// left alone, because they have members.
    pub(super) async fn ask_coordinators(
        &self,
        question: &Question,
    ) -> Result<Vec<String>, StepError> {
        let answers =
            reports::ask_all::<ExaminedGroups>(self.mirror, question, SOURCE_TIMEOUT).await;
        let mut partitions = BTreeSet::new();
        let mut active_groups = Vec::new();
        for examined in answers.into_iter().filter_map(|(_, answer)| answer.ok()) {
            partitions.extend(examined.partitions);
            active_groups.extend(examined.active_groups);
        }
        let image = self.mirror.shard().image();
        let partition_count = image
            .topic(OFFSETS_TOPIC)
            .map_or(0, |topic| topic.partitions.len());
        match partitions.len() >= partition_count {
            true => Ok(active_groups),
            false => Err(StepError::Abort(
                "not all coordinators of groups answer".to_owned(),
            )),
        }
    }

    /// Checks that the source still has the topic that the leaders have compared, and is not giving it up. Returns its settings.
    async fn check_source_keeps(
        &self,
        source: &Source,
        linked: &LinkedTopic,
    ) -> Result<SourceSettings, StepError> {
        let name = linked.name();
        let metadata = source.metadata(Some(slice::from_ref(&name))).await;
        let mut metadata = metadata.map_err(|error| fences::step_error(&error))?;
        let at_source = metadata.topics.remove(&name).and_then(Result::ok);
        if at_source.is_none_or(|topic| !linked.is_copy_of(topic.id)) {
            return Err(cancellable("the source has deleted the topic"));
        }
        let mut at_leaders = fences::settings_at_leaders(source, slice::from_ref(linked)).await?;
        for settings in &at_leaders {
            if settings.is_being_resynced() {
                return Err(cancellable("the source is being resynced, too"));
            }
            if settings.follows(&self.mirror.shard().cluster_id()) {
                return Err(cancellable("the source follows this cluster"));
            }
        }
        let settings = at_leaders.pop();
        settings.ok_or_else(|| StepError::Retry("the source lists no partitions".to_owned()))
    }

    /// Passes the result of an attempt on, and tells the operator about an obstacle that may last. The resync goes on by
    /// itself if that ends.
    pub(super) async fn note_obstacle(
        &self,
        linked: &LinkedTopic,
        result: Result<(), StepError>,
    ) -> Result<(), StepError> {
        let Err(StepError::Abort(obstacle)) = &result else {
            return result;
        };
        let advice = format!("the resync waits, because {obstacle}");
        let note = LinkNote::from(CommandOutcome::Advice(advice));
        if linked.link.note != note {
            tracing::warn!(
                mirror = self.mirror.name,
                topic = linked.name(),
                obstacle,
                "a resync waits"
            );
            let step = self.with_topics(slice::from_ref(linked));
            step.update_links(|_, link| link.note.clone_from(&note))
                .await?;
        }
        result
    }
}

/// Fails if there are groups with members.
pub(super) fn check_none_active(groups: Vec<String>) -> Result<(), StepError> {
    match groups.is_empty() {
        true => Ok(()),
        false => Err(StepError::Abort(format!(
            "these groups would skip records: stop their members, or move them to the source: {}",
            first_names(groups)
        ))),
    }
}

/// An obstacle, with the way out. The default fence would close the source, which may be the primary.
fn cancellable(obstacle: &str) -> StepError {
    StepError::Abort(format!(
        "{obstacle}: `promote --force --fence none` cancels the resync, and keeps the topic here"
    ))
}

/// Deletes a topic, and in the same change stores its settings for the new copy.
fn decide_deletion(
    mirror: &Mirror,
    decider: &mut Decider<'_>,
    linked: &LinkedTopic,
) -> Result<Decision<()>, Refusal> {
    // This is only a check. It fails if a later command, such as `promote --force`, has changed the link.
    decider
        .replace_links(&[linked.link_change(|_| ())])
        .map(drop)?;

    let settings = settings_to_keep(decider.image, &linked.name());
    let topic = TopicRef {
        name: None,
        id: linked.topic.id,
    };
    let deletion = replays::delete_topics(&mirror.context.replays, decider, &[topic], &|_| {
        DeletionRights::ALL
    });
    for deleted in deletion.reply {
        deleted.outcome?;
    }
    let mut decision = mirror.decide_edit(decider, |definition| {
        definition.resynced.insert(linked.name(), settings);
    })?;
    decision.records.splice(..0, deletion.records);
    Ok(decision)
}

/// A topic's settings, without the backup that the other cluster's fence has left. That fence ends with the topic.
fn settings_to_keep(image: &MetadataImage, topic: &str) -> Configs {
    let mut settings = image.configs(ResourceKind::Topic, topic).clone();
    if let Some(list) = settings.remove(BACKUP_SETTING)
        && let Some(other_entries) = with_backup(&list, None)
    {
        settings.insert(BACKUP_SETTING.to_owned(), other_entries);
    }
    settings
}
