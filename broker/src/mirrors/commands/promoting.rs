//! The command `promote`: checks whether topics are ready, and begins their promotion.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::join;
use futures_util::stream::FuturesUnordered;
use klamm_metadata::{Fence, FenceState, MirrorLink, MirrorPhase};
use klamm_mirror::forcing::ForcedTopic;
use klamm_mirror::promotion::{Conditions, QUIET_TIME_DEFAULT, unread_before_start};
use klamm_mirror::report::ReportKind;
use klamm_mirror::some_of;
use klamm_mirror::status::{FENCES, StatusInputs};
use klamm_source::{Landmark, PartitionKey};

use super::{CommandHandler, SOURCE_TIME, conflict};
use crate::mirrors::phases::{HOLD_MS_MAX, REVERT};
use crate::mirrors::{LinkedTopic, MirrorError, fences, reports, rules, topic_names, with_timeout};

/// How long a promotion may hold producers back, by default.
const HOLD_MS: u64 = 10_000;
/// The most reasons in one refusal.
const LINES_MAX: usize = 50;

impl CommandHandler<'_> {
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
        if !self.command.force && !self.command.dry_run {
            // Afterwards, a setting that was changed in the last seconds would never arrive. This may change links.
            let following = self.topics_where(|link| link.phase == MirrorPhase::Following)?;
            self.mirror
                .copier
                .refresh(topic_names(&following), SOURCE_TIME)
                .await;
        }
        let mut topics = self.topics()?;
        if topics.is_empty() {
            return Err(MirrorError::Conflict(format!(
                "the mirror {} has no topics; promote them in the cluster that follows",
                self.mirror.name
            )));
        }
        self.change.topics = topic_names(&topics);
        let reverting: Vec<_> = topics
            .extract_if(.., |one| one.link.phase == MirrorPhase::CopyingBack)
            .collect();
        self.begin(&reverting, |link| {
            (link.phase, link.note) = (MirrorPhase::Promoted, format!("{REVERT} was given up"))
        })
        .await?;
        if self.command.force
            && self.command.fence.is_some()
            && matches!(fence, Fence::Size | Fence::Acl)
        {
            // This is the order to fence a source again.
            let open = self.topics_where(|link| {
                link.phase == MirrorPhase::Promoted && link.fence_state == FenceState::Absent
            })?;
            self.begin(&open, |link| link.fence = fence).await?;
        }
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
            if !self.command.dry_run {
                let copied = rules::copy_now(self.mirror).await;
                copied.map_err(|reason| {
                    MirrorError::Source(format!("nothing was promoted: {reason}"))
                })?;
            }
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
        let reports =
            reports::gather(self.mirror, &topic_names(topics), ReportKind::FreshGroups).await;
        let (shard, compiled) = (self.mirror.shard(), self.mirror.compiled());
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
        let obstacles = topics.iter().flat_map(|one| {
            inputs
                .topic(&one.topic, &one.link)
                .obstacles
                .into_iter()
                .map(|obstacle| format!("\n  {}: {obstacle}", one.topic.name))
        });
        let obstacles: String = obstacles.take(LINES_MAX).collect();
        if !obstacles.is_empty() {
            return Err(MirrorError::Conflict(format!(
                "nothing was promoted:{obstacles}"
            )));
        }
        let source = self.mirror.source().map_err(MirrorError::Conflict)?;
        with_timeout(SOURCE_TIME, fences::prepare(&source, fence, topics))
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
        // A `resync` deletes nothing until its last step, and would wait for a lost source forever.
        if let Some(busy) = topics.iter().find(|linked| {
            !linked.link.phase.is_mirror() && linked.link.phase != MirrorPhase::Saving
        }) {
            return Err(conflict(
                busy,
                "another command is at work: see `klamm mirror status`",
            ));
        }
        if !topics.is_empty() {
            self.check_force(topics).await?;
        }
        if fence != Fence::None && self.mirror.compiled().definition.is_paused {
            self.change.notes.push(
                "the mirror is paused, so the source is fenced only after `resume`".to_owned(),
            );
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

    /// Names the missing records in a dry run, and refuses to fence a source in use without an explicit order.
    async fn check_force(&mut self, topics: &[LinkedTopic]) -> Result<(), MirrorError> {
        let (source_ends, uncopied) = join(self.source_ends(topics), self.uncopied_topics()).await;
        let reports = reports::gather(self.mirror, &topic_names(topics), ReportKind::Current).await;
        let now = self.mirror.shard().clock.wall();
        let mut missing = Vec::from_iter(
            uncopied
                .iter()
                .map(|topic| format!("{topic} exists only at the source")),
        );
        let mut in_use = Vec::new();
        for linked in topics {
            let forced = ForcedTopic {
                topic: &linked.topic,
                reports: &reports,
                source_ends: &source_ends,
            };
            missing.extend(forced.missing_records(now));
            let unread = unread_before_start(&linked.topic, &linked.link, &reports);
            missing.extend(unread.map(|groups| format!("{}: {groups}", linked.topic.name)));
            if forced.is_source_in_use() {
                in_use.push(linked.name());
            }
        }
        if !in_use.is_empty() && self.command.fence.is_none() {
            let missing: String = missing
                .iter()
                .take(LINES_MAX)
                .map(|line| format!("\n  {line}"))
                .collect();
            return Err(MirrorError::Conflict(format!(
                "nothing was promoted, because the source answers and is in use: {}; add `--fence size` to lock \
                its producers out, or `--fence none` to let both sides take writes{missing}",
                some_of(in_use)
            )));
        }
        if self.command.dry_run {
            self.change.notes = missing;
        } else if !source_ends.is_empty() {
            // The source answers, so its last changes of ACLs and offsets need not be lost. A failure stops nothing.
            let (_rules, _groups) = join(
                rules::copy_now(self.mirror),
                reports::gather(self.mirror, &topic_names(topics), ReportKind::FreshGroups),
            )
            .await;
        }
        Ok(())
    }

    /// The source's topics that a command for all topics would leave out, if the source answers soon.
    async fn uncopied_topics(&self) -> Vec<String> {
        let source = self
            .mirror
            .source_even_if_paused()
            .ok()
            .filter(|_| self.command.topics.is_empty());
        let Some(source) = source else {
            return Vec::new();
        };
        let all = with_timeout(SOURCE_TIME, source.metadata(None))
            .await
            .map(|metadata| metadata.topics)
            .unwrap_or_default();
        let image = self.mirror.shard().image();
        let compiled = self.mirror.compiled();
        all.into_keys()
            .filter(|name| compiled.selector.has_topic(name) && image.topic(name).is_none())
            .collect()
    }

    /// The ends of those partitions for which the source answers soon.
    async fn source_ends(&self, topics: &[LinkedTopic]) -> BTreeMap<PartitionKey, i64> {
        let Ok(source) = self.mirror.source_even_if_paused() else {
            return BTreeMap::new();
        };
        let mut ends = BTreeMap::new();
        let asking = async {
            let metadata = source.metadata(Some(&topic_names(topics))).await.ok()?;
            let mut by_leader = BTreeMap::<_, Vec<_>>::new();
            for linked in topics {
                let Some(Ok(found)) = metadata.topics.get(&linked.name()) else {
                    continue;
                };
                // A topic that was created again is never fenced.
                if linked.link.source_id.is_zero() || linked.link.source_id == found.id {
                    for (index, route) in (0..).zip(&found.leaders) {
                        by_leader
                            .entry(route.as_ref().map(|route| &route.address))
                            .or_default()
                            .push((linked.name(), index));
                    }
                }
            }
            // Each leader by itself, so that a silent one does not hide those that work.
            let lookups = by_leader
                .values()
                .map(async |keys| (keys, source.offsets(keys, Landmark::End).await));
            let mut lookups = FuturesUnordered::from_iter(lookups);
            while let Some((keys, found)) = lookups.next().await {
                ends.extend(
                    keys.iter()
                        .zip(found)
                        .filter_map(|(key, end)| Some((key.clone(), end.ok()??.get()))),
                );
            }
            Some(())
        };
        tokio::time::timeout(SOURCE_TIME, asking).await.ok();
        ends
    }
}
