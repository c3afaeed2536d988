//! The end of a `resync`, which replaces a diverged topic with a new copy.
//!
//! 1. The command records the phase `Saving`, in which the topic takes no writes.
//! 2. The leaders save the records that the source lacks in `TOPIC.unmirrored`: see `exporting::saving`.
//! 3. Once all of them are saved, the controller checks that no group reads them, and that the source keeps the others.
//! 4. It deletes the topic. Until then, nothing is lost if the command ends.
//! 5. The next round of [`copying`](crate::copying) finds the topic missing, and creates it again.

use std::slice;

use futures_util::future::join_all;
use klamm_metadata::controller::{Decision, DeletionRights, TopicRef};
use klamm_metadata::{
    CommandOutcome, Configs, Controller as Decider, LinkNote, MetadataImage, MirrorPhase, Refusal,
    ResourceKind,
};
use klamm_mirror::fence::{BACKUP_SETTING, with_backup};
use klamm_mirror::first_names;
use klamm_mirror::promotion::{StepError, check_fully_exported, leader_reports};
use klamm_mirror::report::{PartitionReport, ReportKind, Reports};
use klamm_mirror_client::Source;
use klamm_supervisor::replays;

use super::Step;
use super::group_offsets::offsets_in_topics;
use crate::{LinkedTopic, Mirror, fences};

impl Step<'_> {
    pub(super) async fn delete_saved_topics(&self) -> Result<(), StepError> {
        assert_eq!(self.link.phase, MirrorPhase::Saving);
        let reports = self.reports(ReportKind::FinalEnds).await;
        let mut saved = self.topics.to_vec();
        saved.retain(|linked| check_fully_exported(&linked.topic, &reports).is_ok());
        if saved.is_empty() {
            return Err(StepError::Retry("records are being saved".to_owned()));
        }

        // The source may have begun a resync of its own since the command checked it. Each side asks only after all its
        // replicas show its resync. So at least one sees that of the other, and they cannot both delete the topic.
        let checks = saved.iter().map(async |linked| {
            self.check_no_readers(linked, &reports).await?;
            self.at_source(async |source| self.check_source_keeps(source, linked).await)
                .await
        });
        let mut deletable = Vec::new();
        let mut first_error = None;
        for (linked, check) in saved.iter().zip(join_all(checks).await) {
            match check {
                Ok(()) => deletable.push(linked.clone()),
                Err(error) => {
                    self.note_obstacle(linked, &error).await?;
                    first_error.get_or_insert(error);
                }
            }
        }

        if !deletable.is_empty() {
            self.mirror
                .context
                .change(|decider| decide_deletion(self.mirror, decider, &deletable))
                .await?;
            self.with_topics(&deletable)
                .log("topics are deleted, to be copied again");
        }
        first_error.map_or(Ok(()), Err)
    }

    /// Checks that no group with offsets in a diverged topic has a member. It would keep its position in the new copy, and
    /// skip the source's records before that. An empty group stays empty: see [`groups`](crate::groups).
    async fn check_no_readers(
        &self,
        linked: &LinkedTopic,
        reports: &Reports,
    ) -> Result<(), StepError> {
        let leaders = leader_reports(&linked.topic, reports)?;
        let has_diverged = |leader: &&PartitionReport| {
            leader
                .shared_end
                .is_some_and(|shared_end| shared_end < leader.end)
        };
        if !leaders.iter().any(has_diverged) {
            return Ok(());
        }
        let groups = offsets_in_topics(self.mirror, &[linked.name()]).await;
        let groups = groups.map_err(StepError::Abort)?.into_iter();
        let active = Vec::from_iter(
            groups
                .filter(|group| group.has_members)
                .map(|group| group.group),
        );
        match active.is_empty() {
            true => Ok(()),
            false => Err(StepError::Abort(format!(
                "these groups would skip records: stop their members or pause their subscriptions, or move them to the source: {}",
                first_names(active)
            ))),
        }
    }

    /// Checks that the source still has the topic that the leaders have compared, and is not giving it up.
    async fn check_source_keeps(
        &self,
        source: &Source,
        linked: &LinkedTopic,
    ) -> Result<(), StepError> {
        let name = linked.name();
        let metadata = source.metadata(Some(slice::from_ref(&name))).await;
        let mut metadata = metadata.map_err(|error| fences::step_error(&error))?;
        let at_source = metadata.topics.remove(&name).and_then(Result::ok);
        if at_source.is_none_or(|topic| !linked.is_copy_of(topic.id)) {
            return Err(cancellable("the source has deleted the topic"));
        }
        for settings in fences::settings_at_leaders(source, slice::from_ref(linked)).await? {
            if settings.is_being_resynced() {
                return Err(cancellable("the source is being resynced, too"));
            }
            if settings.follows(&self.mirror.shard().cluster_id()) {
                return Err(cancellable("the source follows this cluster"));
            }
        }
        Ok(())
    }

    /// Tells the operator about an obstacle that may last. The resync goes on by itself if it ends.
    async fn note_obstacle(
        &self,
        linked: &LinkedTopic,
        error: &StepError,
    ) -> Result<(), StepError> {
        let StepError::Abort(obstacle) = error else {
            return Ok(());
        };
        let advice = format!("the resync waits, because {obstacle}");
        let note = LinkNote::from(CommandOutcome::Advice(advice));
        if linked.link.note == note {
            return Ok(());
        }
        tracing::warn!(
            mirror = self.mirror.name,
            topic = linked.name(),
            obstacle,
            "a resync waits"
        );
        let step = self.with_topics(slice::from_ref(linked));
        step.update_links(|_, link| link.note.clone_from(&note))
            .await
    }
}

/// An obstacle, with the way out. The default fence would close the source, which may be the primary.
fn cancellable(obstacle: &str) -> StepError {
    StepError::Abort(format!(
        "{obstacle}: `promote --force --fence none` cancels the resync, and keeps the topic here"
    ))
}

/// Deletes topics, and in the same change stores their settings for the new copies.
fn decide_deletion(
    mirror: &Mirror,
    decider: &mut Decider<'_>,
    topics: &[LinkedTopic],
) -> Result<Decision<()>, Refusal> {
    let image = decider.image;
    // This is only a check. It fails if a later command, such as `promote --force`, has changed a link.
    let unchanged: Vec<_> = topics
        .iter()
        .map(|linked| linked.link_change(|_| ()))
        .collect();
    decider.replace_links(&unchanged).map(drop)?;

    let ids: Vec<_> = topics
        .iter()
        .map(|linked| TopicRef {
            name: None,
            id: linked.topic.id,
        })
        .collect();
    let deletion = replays::delete_topics(&mirror.context.replays, decider, &ids, &|_| {
        DeletionRights::ALL
    });
    for deleted in deletion.reply {
        deleted.outcome?;
    }
    let settings = topics
        .iter()
        .map(|linked| (linked.name(), settings_to_keep(image, &linked.name())));
    let mut decision =
        mirror.decide_edit(decider, |definition| definition.resynced.extend(settings))?;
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
