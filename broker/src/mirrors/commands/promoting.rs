//! The command `promote`: checks whether topics are ready, and begins their promotion.

use std::time::Duration;

use klamm_metadata::{Fence, FenceState, MirrorLink, MirrorPhase};
use klamm_mirror::promotion::{Conditions, QUIET};
use klamm_mirror::report::Depth;
use klamm_mirror::status::{FENCES, Inputs};

use super::{Order, SOURCE_TIME, conflict};
use crate::mirrors::phases::{HOLD_MS_MAX, REVERT};
use crate::mirrors::{LinkedTopic, MirrorError, fences, reports, within};

/// How long a promotion may hold producers back, by default.
const HOLD_MS: u64 = 10_000;

impl Order<'_> {
    pub(super) async fn promote(&mut self) -> Result<(), MirrorError> {
        let fence = match &self.command.fence {
            None => Some(Fence::Size),
            Some(name) => FENCES
                .iter()
                .find(|(known, _)| known == name)
                .map(|(_, fence)| *fence),
        };
        let fence = fence.ok_or_else(|| {
            MirrorError::Request("the fence must be size, acl, switch or none".to_owned())
        })?;
        let mut topics = self.topics()?;
        if topics.is_empty() {
            return Err(MirrorError::Conflict(format!(
                "the mirror {} has no topics; promote them in the cluster that follows",
                self.mirror.name
            )));
        }
        self.change.topics = fences::names(&topics);
        let reverting: Vec<_> = topics
            .extract_if(.., |one| one.link.phase == MirrorPhase::CopyingBack)
            .collect();
        self.begin(&reverting, |link| {
            (link.phase, link.note) = (MirrorPhase::Promoted, format!("{REVERT} was given up"))
        })
        .await?;
        topics
            .retain(|one| !matches!(one.link.phase, MirrorPhase::Promoted | MirrorPhase::Forcing));
        if self.command.force {
            return self.force(&topics, fence).await;
        }
        topics.retain(|one| one.link.phase != MirrorPhase::Promoting);
        let hold_ms = self.command.hold_ms.unwrap_or(HOLD_MS);
        if !(1..=HOLD_MS_MAX).contains(&hold_ms) {
            return Err(MirrorError::Request(format!(
                "producers can be held back for at most {} s",
                HOLD_MS_MAX / 1_000
            )));
        }
        if !topics.is_empty() {
            self.check_promotion(&topics, fence).await?;
        }
        let deadline = self.in_ms(hold_ms);
        self.begin(&topics, |link| {
            (link.phase, link.fence, link.deadline) = (MirrorPhase::Promoting, fence, deadline)
        })
        .await
    }

    async fn check_promotion(
        &self,
        topics: &[LinkedTopic],
        fence: Fence,
    ) -> Result<(), MirrorError> {
        for one in topics {
            match one.link.phase {
                MirrorPhase::Following if one.link.fence_state != FenceState::Absent => {
                    return Err(conflict(
                        one,
                        "the fence of the last attempt is not lifted yet",
                    ));
                }
                MirrorPhase::Following | MirrorPhase::Stopped => {}
                _ => {
                    return Err(conflict(
                        one,
                        "another command is at work: see `klamm mirror status`",
                    ));
                }
            }
        }
        let reports = reports::gather(
            self.mirror,
            &fences::names(topics),
            if fence == Fence::Switch {
                Depth::Known
            } else {
                Depth::Groups
            },
        )
        .await;
        let (shard, plan) = (self.mirror.shard(), self.mirror.plan());
        let conditions = Conditions {
            quiet: self.command.quiet_ms.map_or(QUIET, Duration::from_millis),
            fence,
            now: shard.clock.wall(),
        };
        let inputs = Inputs {
            name: &self.mirror.name,
            definition: &plan.definition,
            image: &shard.image(),
            reports: &reports,
            conditions,
        };
        let obstacles = topics.iter().flat_map(|one| {
            inputs
                .topic(&one.topic, &one.link)
                .obstacles
                .into_iter()
                .map(|obstacle| format!("\n  {}: {obstacle}", one.topic.name))
        });
        let obstacles: String = obstacles.take(50).collect();
        if !obstacles.is_empty() {
            return Err(MirrorError::Conflict(format!(
                "nothing was promoted:{obstacles}"
            )));
        }
        let source = self.mirror.source().map_err(MirrorError::Conflict)?;
        within(SOURCE_TIME, fences::prepare(&source, fence, topics))
            .await
            .map(drop)
            .map_err(MirrorError::Source)
    }

    async fn force(&mut self, topics: &[LinkedTopic], fence: Fence) -> Result<(), MirrorError> {
        if fence == Fence::Switch {
            return Err(MirrorError::Request(
                "a switch needs the source, so it cannot be forced".to_owned(),
            ));
        }
        if let Some(busy) = topics.iter().find(|one| !one.link.phase.is_mirror()) {
            return Err(conflict(
                busy,
                "another command is at work: see `klamm mirror status`",
            ));
        }
        let forcing = |link: &mut MirrorLink| {
            (link.phase, link.is_forced, link.translates) = (MirrorPhase::Forcing, true, false);
            // A fence that may be set has to be lifted in the same way later. A switch is over.
            if link.fence_state == FenceState::Absent || link.fence == Fence::Switch {
                (link.fence, link.fence_state) = (fence, FenceState::Absent);
            }
        };
        self.begin(topics, forcing).await
    }
}
