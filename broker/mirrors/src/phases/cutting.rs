//! The end of a [`resync`](super::resyncing) that keeps the records which both sides have.
//!
//! 1. The leader of each diverged partition proposes what remains of its log and its archive.
//! 2. One change of the metadata orders all cuts, lifts the other cluster's fence, and records the phase `Cutting`.
//!    The resync cannot be cancelled until step 5 is done.
//! 3. The replicas cut their logs as they apply that change: see `klamm_partition::cut`.
//! 4. The coordinators delete all groups' offsets in the topic, which may lie beyond the cut.
//! 5. When all partitions have leaders again, the cuts are marked as done.
//! 6. When the archive has lost the same records, the topic follows the source. That also copies the offsets again.
//!
//! A topic without a diverged partition follows at once, and its groups keep their offsets.

use std::collections::BTreeSet;
use std::slice;

use futures_util::future::{join_all, try_join_all};
use klamm_data_plane::peer::Group;
use klamm_metadata::controller::{CutProposal, complete_cuts};
use klamm_metadata::{LinkNote, MetadataImage, MirrorPhase, ResourceKind};
use klamm_mirror::copying::SourceSettings;
use klamm_mirror::fence::{BACKUP_SETTING, SIZE_SETTING, is_size_fence, with_backup};
use klamm_mirror::promotion::{StepError, leader_reports};
use klamm_mirror::report::{PartitionReport, Question, ReportKind, Reports};
use klamm_mirror::resync::ProposedCut;
use klamm_model::PartitionIndex;
use klamm_supervisor::replays;

use super::resyncing::check_none_active;
use super::{SOURCE_TIMEOUT, Step, become_copy};
use crate::{LinkedTopic, reports};

/// Why a replay of the topic fails.
const TOPIC_CUT: &str = "a resync has removed records from its topic: start a new replay";

/// The cut of one partition.
struct PartitionCut {
    index: PartitionIndex,
    proposal: CutProposal,
}

impl Step<'_> {
    /// Steps 1 and 2. `settings` are those of the topic at the source.
    pub(super) async fn cut_logs(
        &self,
        linked: &LinkedTopic,
        leaders: &[&PartitionReport],
        settings: &SourceSettings,
    ) -> Result<(), StepError> {
        let diverged = leaders.iter().filter(|leader| leader.has_diverged());
        let cuts = try_join_all(diverged.map(|leader| self.ask_for_cut(linked, leader))).await?;
        let compiled = self.mirror.compiled();
        let link_change = linked.link_change(|link| {
            let phase = match cuts.is_empty() {
                true => MirrorPhase::Following,
                false => MirrorPhase::Cutting,
            };
            become_copy(link, phase);
            link.origin = settings.origin(&compiled.definition.cluster_id);
            link.note = LinkNote::default();
        });
        let defaults = self.mirror.shard().config().topic_defaults.clone();
        let ordered = self.mirror.context.change(|decider| {
            let name = linked.name();
            let mut decision = decider.replace_links(slice::from_ref(&link_change))?;
            let records = &mut decision.records;
            for cut in &cuts {
                records.push(decider.cut_log(linked.topic.id, cut.index, &cut.proposal)?);
            }
            if !cuts.is_empty() {
                let topics = BTreeSet::from([linked.topic.id]);
                let replays = &self.mirror.context.replays;
                records.extend(replays::fail_unfinished(
                    replays, decider, &topics, TOPIC_CUT,
                ));
            }
            // The size fence would refuse the producers whose batches the mirror forwards.
            let mut changes = without_fence(decider.image, &name);
            let level = decider.image.level();
            changes.extend(settings.changes(&defaults, &compiled.definition.settings, level));
            records.extend(decider.configure_mirror_topic(&name, &linked.link, &changes)?);
            records.push(linked.switch_request_removal());
            Ok(decision)
        });
        ordered.await?;
        tracing::info!(
            mirror = self.mirror.name,
            topic = linked.name(),
            diverged_partitions = cuts.len(),
            "a resync keeps the records that the source has too"
        );
        Ok(())
    }

    async fn ask_for_cut(
        &self,
        linked: &LinkedTopic,
        report: &PartitionReport,
    ) -> Result<PartitionCut, StepError> {
        let index = PartitionIndex(report.partition);
        let group = Group {
            topic_id: linked.topic.id,
            partition: index,
        };
        let has_changed =
            || StepError::Retry("a partition has changed since its report".to_owned());
        let leader = self
            .mirror
            .shard()
            .peers
            .leader(group)
            .ok_or_else(has_changed)?;
        let question = Question::Cut(linked.name(), index.0);
        let answer =
            reports::ask::<ProposedCut>(self.mirror, leader.broker, question, SOURCE_TIMEOUT).await;
        // The archive may be unreachable for long, so the operator is told.
        let answer = answer.map_err(|reason| {
            StepError::Abort(format!("partition {} cannot be cut: {reason}", index.0))
        })?;
        // The checks so far are about the leader that has reported, and the records that it had.
        let proposal = answer.parse().filter(|proposal| {
            proposal.log_end.term.leader_epoch().0 == report.epoch
                && proposal.log_end.offset.get() == report.end
        });
        let proposal = proposal.ok_or_else(has_changed)?;
        Ok(PartitionCut { index, proposal })
    }

    /// Steps 4 to 6.
    pub(super) async fn finish_cutting(&self) -> Result<(), StepError> {
        assert_eq!(self.link.phase, MirrorPhase::Cutting);
        let reports = self.reports(ReportKind::Current).await;
        let finishing = self.topics.iter().map(async |linked| {
            let result = self.follow_after_cut(linked, &reports).await;
            self.note_obstacle(linked, result).await
        });
        join_all(finishing).await.into_iter().collect()
    }

    async fn follow_after_cut(
        &self,
        linked: &LinkedTopic,
        reports: &Reports,
    ) -> Result<(), StepError> {
        let leaders = leader_reports(&linked.topic, reports)?;
        for (partition, leader) in linked.topic.partitions.iter().zip(&leaders) {
            let election = partition.unclean_election;
            if election.is_some_and(|election| leader.epoch < election.leader_epoch.0) {
                return Err(StepError::Retry("a log is being cut".to_owned()));
            }
        }
        // This is repeated until the end, because an operator's unclean election can replace a cut before it is done.
        let active_groups = self
            .ask_coordinators(&Question::DeleteOffsets(linked.name()))
            .await?;
        check_none_active(active_groups)?;
        if linked.has_unfinished_cut() {
            let completing = self.mirror.context.change(|decider| {
                let mut decision = decider.replace_links(&[linked.link_change(|_| ())])?;
                let topic = decider.image.topic_by_id(linked.topic.id);
                decision
                    .records
                    .extend(topic.into_iter().flat_map(|topic| complete_cuts(topic)));
                Ok(decision)
            });
            return Ok(completing.await?);
        }
        // A recovery from the archive would otherwise restore a mirror that continues after the cut records.
        if leaders.iter().any(|leader| leader.has_cut_objects) {
            return Err(StepError::Retry("the archive is being cut".to_owned()));
        }
        let step = self.with_topics(slice::from_ref(linked));
        let following = step.update_links(|_, link| {
            link.phase = MirrorPhase::Following;
            link.note = LinkNote::default();
        });
        following.await?;
        step.log("topics are cut, and follow the source");
        Ok(())
    }
}

impl LinkedTopic {
    /// Whether steps 3 to 5 have yet to end.
    pub(crate) fn has_unfinished_cut(&self) -> bool {
        let mut cuts = self
            .topic
            .partitions
            .iter()
            .filter_map(|partition| partition.unclean_election?.cut);
        cuts.any(|cut| !cut.is_done)
    }
}

/// The changes that remove the other cluster's size fence from a topic here.
fn without_fence(image: &MetadataImage, topic: &str) -> Vec<(String, Option<String>)> {
    let settings = image.configs(ResourceKind::Topic, topic);
    let mut changes = Vec::new();
    if let Some(list) = settings.get(BACKUP_SETTING) {
        changes.push((BACKUP_SETTING.to_owned(), with_backup(list, None)));
    }
    if settings
        .get(SIZE_SETTING)
        .is_some_and(|limit| is_size_fence(limit))
    {
        changes.push((SIZE_SETTING.to_owned(), None));
    }
    changes
}
