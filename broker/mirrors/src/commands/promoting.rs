//! The command `promote`: checks whether topics are ready, and begins their promotion. `phases::promoting` has the
//! remaining steps.
//!
//! The command can be repeated: it skips topics that are promoted or being promoted. With `--force`, however, it
//! takes over a planned promotion, and an explicit `--fence` also applies to promoted topics that have no fence.

use std::time::Duration;

use klamm_metadata::{CommandOutcome, Fence, FenceState, MirrorPhase};
use klamm_mirror::promotion::{Conditions, QUIET_TIME_DEFAULT};
use klamm_mirror::report::ReportKind;
use klamm_mirror::status::{FENCES, StatusInputs};

use super::{CommandHandler, LINES_MAX, SOURCE_TIMEOUT, busy_error, conflict};
use crate::phases::HOLD_MS_MAX;
use crate::{LinkedTopic, MirrorError, fences, reports, rules, topic_names, with_timeout};

/// How long a promotion may hold producers back, by default.
const HOLD_MS_DEFAULT: u64 = 10_000;

/// How to go on if a topic will never be ready.
const LEAVING_OUT: &str = "to leave topics out, name the others in the command; \
    if the source has deleted a topic, delete its copy with `klamm topic delete`";

impl CommandHandler<'_> {
    pub(super) async fn promote(&mut self) -> Result<(), MirrorError> {
        let fence = self.requested_fence()?;
        if !self.command.force && !self.command.dry_run {
            // Settings and partitions are copied only while a topic follows, so copy the latest changes first. That
            // may change links, so the topics are read afterwards.
            let following = self.topics_where(|link| link.phase == MirrorPhase::Following)?;
            self.mirror
                .copier
                .refresh(topic_names(&following), SOURCE_TIMEOUT)
                .await;
        }
        let mut topics = self.topics()?;
        if topics.is_empty() {
            return Err(MirrorError::Conflict(format!(
                "the mirror {} has no topics; promote them in the cluster that follows",
                self.mirror.name
            )));
        }
        self.reply.topics = topic_names(&topics);

        let reverting: Vec<_> = topics
            .extract_if(.., |linked| linked.link.phase == MirrorPhase::CopyingBack)
            .collect();
        self.cancel_revert(&reverting).await?;
        topics.retain(|linked| {
            !matches!(
                linked.link.phase,
                MirrorPhase::Promoted | MirrorPhase::Forcing
            )
        });
        if self.command.force {
            self.fence_again_if_requested(fence).await?;
            return self.force(&topics, fence).await;
        }
        topics.retain(|linked| linked.link.phase != MirrorPhase::Promoting);
        self.start_planned_promotion(&topics, fence).await
    }

    fn requested_fence(&self) -> Result<Fence, MirrorError> {
        let Some(requested) = &self.command.fence else {
            return Ok(Fence::Size);
        };
        match FENCES.iter().find(|(name, _)| name == requested) {
            Some((_, fence)) => Ok(*fence),
            None => Err(MirrorError::Request(
                "the fence must be size, acl, switch or none".to_owned(),
            )),
        }
    }

    /// Cancels a revert that is still copying its backlog. Its topics have stayed writable, so they need no promotion.
    async fn cancel_revert(&mut self, topics: &[LinkedTopic]) -> Result<(), MirrorError> {
        self.start_operation(topics, |link| {
            link.phase = MirrorPhase::Promoted;
            link.note_unfinished_revert(CommandOutcome::RevertGivenUp);
        })
        .await
    }

    /// With an explicit `--fence`, a forced promotion also fences promoted topics whose source is open.
    async fn fence_again_if_requested(&mut self, fence: Fence) -> Result<(), MirrorError> {
        if self.command.fence.is_none() || !matches!(fence, Fence::Size | Fence::Acl) {
            return Ok(());
        }
        let unfenced = self.topics_where(|link| {
            link.phase == MirrorPhase::Promoted && link.fence_state == FenceState::Absent
        })?;
        self.start_operation_per_topic(&unfenced, |before, link| {
            link.fence = fence;
            // The alarm lasts until the fence is set.
            if before.link.note.has_removed_fence() {
                link.note = CommandOutcome::FenceRemoved.into();
            }
        })
        .await
    }

    /// Does all slow work first, because producers wait from the moment that the phase is recorded.
    async fn start_planned_promotion(
        &mut self,
        topics: &[LinkedTopic],
        fence: Fence,
    ) -> Result<(), MirrorError> {
        let hold_ms = self.command.hold_ms.unwrap_or(HOLD_MS_DEFAULT);
        if !(1..=HOLD_MS_MAX).contains(&hold_ms) {
            return Err(MirrorError::Request(format!(
                "producers can be held back for at most {} s",
                HOLD_MS_MAX / 1_000
            )));
        }
        if !topics.is_empty() {
            topics.iter().try_for_each(check_phase)?;
            self.check_no_obstacles(topics, fence).await?;
            self.check_fence_is_possible(topics, fence).await?;
            if !self.command.dry_run {
                // Copy the ACLs, quotas and group settings once more. A topic's ACLs are not copied after its
                // promotion, so a permission that the source has just revoked would otherwise stay here.
                rules::copy_now(self.mirror).await.map_err(|reason| {
                    MirrorError::Source(format!("nothing was promoted: {reason}"))
                })?;
            }
        }
        let deadline = self.time_after_ms(hold_ms);
        self.start_operation(topics, |link| {
            link.phase = MirrorPhase::Promoting;
            link.fence = fence;
            link.deadline = deadline;
        })
        .await
    }

    /// Checks that the copies have caught up, and that the clients have left the source.
    async fn check_no_obstacles(
        &self,
        topics: &[LinkedTopic],
        fence: Fence,
    ) -> Result<(), MirrorError> {
        let reports =
            reports::gather(self.mirror, &topic_names(topics), ReportKind::FreshGroups).await;
        let shard = self.mirror.shard();
        let compiled = self.mirror.compiled();
        let conditions = Conditions {
            quiet: self
                .command
                .quiet_ms
                .map_or(QUIET_TIME_DEFAULT, Duration::from_millis),
            fence,
            now: shard.clock.wall(),
        };
        let inputs = StatusInputs {
            name: &self.mirror.name,
            definition: &compiled.definition,
            image: &shard.image(),
            reports: &reports,
            conditions,
        };
        let obstacles = topics.iter().flat_map(|linked| {
            inputs
                .topic(&linked.topic, &linked.link)
                .obstacles
                .into_iter()
                .map(|obstacle| format!("\n  {}: {obstacle}", linked.topic.name))
        });
        let obstacles: String = obstacles.take(LINES_MAX).collect();
        if !obstacles.is_empty() {
            return Err(MirrorError::Conflict(format!(
                "nothing was promoted:{obstacles}\n{LEAVING_OUT}"
            )));
        }
        Ok(())
    }

    async fn check_fence_is_possible(
        &self,
        topics: &[LinkedTopic],
        fence: Fence,
    ) -> Result<(), MirrorError> {
        let source = self.mirror.source()?;
        let checking = fences::check_and_read_limits(&source, fence, topics);
        with_timeout(SOURCE_TIMEOUT, checking).await?;
        Ok(())
    }
}

fn check_phase(linked: &LinkedTopic) -> Result<(), MirrorError> {
    match linked.link.phase {
        MirrorPhase::Following if linked.link.fence_state != FenceState::Absent => Err(conflict(
            linked,
            "the fence of the last attempt is not lifted yet",
        )),
        // A stopped topic is refused later, with its note as the obstacle.
        MirrorPhase::Following | MirrorPhase::Stopped => Ok(()),
        _ => Err(busy_error(linked)),
    }
}
