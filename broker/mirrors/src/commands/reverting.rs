//! The command `revert`: checks that topics can return to their source, and begins to copy them back.
//! `phases::reverting` has the remaining steps.

use futures_util::future::join_all;
use klamm_metadata::{LinkedPartition, MirrorPhase};
use klamm_mirror::first_names;
use klamm_mirror::promotion::check_all_replicas_answer;
use klamm_mirror::report::ReportKind;
use klamm_model::{Offset, Term};

use super::{CommandHandler, SOURCE_TIMEOUT, busy_error, conflict};
use crate::phases::revert_group;
use crate::{LinkedTopic, MirrorError, fences, reports, topic_names, with_timeout};

impl CommandHandler<'_> {
    pub(super) async fn revert(&mut self) -> Result<(), MirrorError> {
        if !self.command.groups.is_empty() {
            return self.revert_groups().await;
        }
        let topics = self.topics_to_revert()?;
        if topics.is_empty() {
            return Ok(());
        }
        self.check_revert(&topics).await?;
        let translates = self.command.translate;
        // All records of a partition that was added after the promotion go back.
        let added = LinkedPartition {
            start: Offset::ZERO,
            term: Term::ZERO,
            end: Some(Offset::ZERO),
        };
        self.start_operation_per_topic(&topics, |linked, link| {
            link.phase = MirrorPhase::CopyingBack;
            link.translates = translates;
            link.partitions.resize(linked.topic.partitions.len(), added);
        })
        .await
    }

    async fn revert_groups(&self) -> Result<(), MirrorError> {
        if !self.command.topics.is_empty() || self.command.dry_run {
            return Err(MirrorError::Request(
                "revert topics first, and groups with a command of their own, which has \
                    no dry run"
                    .to_owned(),
            ));
        }
        let reverts = self
            .command
            .groups
            .iter()
            .map(|group| revert_group(self.mirror, group));
        for result in join_all(reverts).await {
            result.map_err(|error| MirrorError::Conflict(error.to_string()))?;
        }
        Ok(())
    }

    /// The command's promoted topics. The reply also lists those whose revert is running already.
    fn topics_to_revert(&mut self) -> Result<Vec<LinkedTopic>, MirrorError> {
        let mut topics = self.topics()?;
        let mirrors: Vec<_> = topics
            .extract_if(.., |linked| {
                matches!(
                    linked.link.phase,
                    MirrorPhase::Following | MirrorPhase::Stopped
                )
            })
            .collect();
        if !mirrors.is_empty() {
            self.reply.notes.push(format!(
                "there is nothing to revert in topics that are not promoted: {}",
                first_names(topic_names(&mirrors))
            ));
        }
        self.reply.topics = topic_names(&topics);
        let is_revertible = |phase| {
            matches!(
                phase,
                MirrorPhase::Promoted | MirrorPhase::CopyingBack | MirrorPhase::Reverting
            )
        };
        if let Some(busy) = topics
            .iter()
            .find(|linked| !is_revertible(linked.link.phase))
        {
            return Err(busy_error(busy));
        }
        topics.retain(|linked| linked.link.phase == MirrorPhase::Promoted);
        Ok(topics)
    }

    /// Refuses a revert that could not finish, before it lifts the fence.
    async fn check_revert(&self, topics: &[LinkedTopic]) -> Result<(), MirrorError> {
        let source = self.mirror.source()?;
        let checking = async {
            fences::check_partitions(&source, topics)
                .await
                .and(fences::settings(&source, None, topics).await)
        };
        let settings = with_timeout(SOURCE_TIMEOUT * 2, checking).await?;
        if let Some(switched) = topics
            .iter()
            .find(|linked| settings[&linked.name()].follows(&self.mirror.shard().cluster_id()))
        {
            return Err(conflict(
                switched,
                "the source follows this cluster: promote the topic there, with --fence switch",
            ));
        }
        if let Some(resynced) = topics
            .iter()
            .find(|linked| settings[&linked.name()].is_being_resynced())
        {
            return Err(conflict(
                resynced,
                "the source is being resynced, and will follow this cluster",
            ));
        }
        if let Some(never_promoted) = topics.iter().find(|linked| {
            linked
                .link
                .partitions
                .iter()
                .any(|partition| partition.end.is_none())
        }) {
            return Err(conflict(never_promoted, "the topic was not promoted here"));
        }
        let reports = reports::gather(self.mirror, &self.reply.topics, ReportKind::Current).await;
        for linked in topics {
            check_all_replicas_answer(&linked.topic, &reports)
                .map_err(|error| MirrorError::Conflict(error.to_string()))?;
        }
        Ok(())
    }
}
