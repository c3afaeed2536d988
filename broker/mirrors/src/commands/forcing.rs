//! The command `promote --force`: checks the source as far as it answers, and begins a failover. `phases::forcing`
//! has the remaining steps.

use std::collections::BTreeMap;

use futures_util::StreamExt;
use futures_util::future::join;
use futures_util::stream::FuturesUnordered;
use klamm_metadata::{Fence, FenceState, MirrorLink, MirrorPhase};
use klamm_mirror::first_names;
use klamm_mirror::forcing::ForcedTopic;
use klamm_mirror::promotion::unread_before_start;
use klamm_mirror::report::ReportKind;
use klamm_mirror_client::PartitionKey;
use klamm_model::TopicId;
use klamm_protocol::OffsetSpec;

use super::{CommandHandler, LINES_MAX, SOURCE_TIMEOUT, busy_error};
use crate::{LinkedTopic, MirrorError, reports, rules, topic_names, with_timeout};

struct FailoverImpact {
    /// A sentence about each set of records that this cluster lacks, or may lack.
    missing: Vec<String>,
    /// The topics whose source answers, and has producers or uncopied records.
    in_use: Vec<String>,
}

impl CommandHandler<'_> {
    pub(super) async fn force(
        &mut self,
        topics: &[LinkedTopic],
        fence: Fence,
    ) -> Result<(), MirrorError> {
        if fence == Fence::Switch {
            return Err(MirrorError::Request(
                "a switch needs the source, so it cannot be forced".to_owned(),
            ));
        }
        // A topic in `Saving` may be forced: a `resync` deletes nothing until its last step, and would wait for a
        // lost source forever. An unfinished cut needs no source, and has yet to delete offsets that would skip records.
        let is_busy = |linked: &&LinkedTopic| match linked.link.phase {
            MirrorPhase::Saving => false,
            MirrorPhase::Cutting => linked.has_unfinished_cut(),
            phase => !phase.is_mirror(),
        };
        if let Some(busy) = topics.iter().find(is_busy) {
            return Err(busy_error(busy));
        }
        if !topics.is_empty() {
            self.check_force(topics).await?;
        }
        if fence != Fence::None && self.mirror.compiled().definition.is_paused {
            self.reply.notes.push(
                "the mirror is paused, so the source is fenced only after `resume`".to_owned(),
            );
        }
        let forcing = |link: &mut MirrorLink| {
            // Such a log has records of its own, so it is no copy up to the offset of this promotion. A later resync
            // would rely on that.
            if matches!(link.phase, MirrorPhase::Saving | MirrorPhase::Stopped) {
                link.source_id = TopicId::ZERO;
            }
            link.phase = MirrorPhase::Forcing;
            link.is_forced = true;
            link.translates = false;
            // If an earlier promotion may have set a fence, the link keeps that kind, so that it can be lifted
            // later. An unfinished switch is abandoned.
            if link.fence_state == FenceState::Absent || link.fence == Fence::Switch {
                link.fence = fence;
                link.fence_state = FenceState::Absent;
            }
        };
        self.start_operation(topics, forcing).await
    }

    /// Refuses to lock producers out of a working source, unless the operator has chosen a fence explicitly. A dry
    /// run also lists the missing records.
    async fn check_force(&mut self, topics: &[LinkedTopic]) -> Result<(), MirrorError> {
        let (source_ends, uncopied) = join(self.source_ends(topics), self.uncopied_topics()).await;
        let FailoverImpact { missing, in_use } =
            self.failover_impact(topics, &source_ends, &uncopied).await;
        if !in_use.is_empty() && self.command.fence.is_none() {
            let missing: String = missing
                .iter()
                .take(LINES_MAX)
                .map(|line| format!("\n  {line}"))
                .collect();
            return Err(MirrorError::Conflict(format!(
                "nothing was promoted, because the source answers and is in use: {}; add `--fence size` to lock \
                its producers out, or `--fence none` to let both sides take writes{missing}",
                first_names(in_use)
            )));
        }
        if self.command.dry_run {
            self.reply.notes = missing;
        } else if !source_ends.is_empty() {
            // The source answers, so copy its latest ACLs and offsets while the topics are still mirrors. Errors
            // are ignored, because a failover must not depend on the source.
            let (_rules, _groups) = join(
                rules::copy_now(self.mirror),
                reports::gather(self.mirror, &topic_names(topics), ReportKind::FreshGroups),
            )
            .await;
        }
        Ok(())
    }

    /// Compares the source's ends with the copies. The leaders are asked after the source, so that records that
    /// have been copied in between do not count as missing.
    async fn failover_impact(
        &self,
        topics: &[LinkedTopic],
        source_ends: &BTreeMap<PartitionKey, i64>,
        uncopied: &[String],
    ) -> FailoverImpact {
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
                source_ends,
            };
            missing.extend(forced.missing_records(now));
            let unread = unread_before_start(&linked.topic, &linked.link, &reports);
            missing.extend(unread.map(|groups| format!("{}: {groups}", linked.topic.name)));
            if forced.is_source_in_use() {
                in_use.push(linked.name());
            }
        }
        FailoverImpact { missing, in_use }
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
        let at_source = with_timeout(SOURCE_TIMEOUT, source.metadata(None))
            .await
            .map(|metadata| metadata.topics)
            .unwrap_or_default();
        let image = self.mirror.shard().image();
        let compiled = self.mirror.compiled();
        at_source
            .into_keys()
            .filter(|name| compiled.selector.has_topic(name) && image.topic(name).is_none())
            .collect()
    }

    /// The source's high watermarks, for the partitions whose leaders answer in time.
    async fn source_ends(&self, topics: &[LinkedTopic]) -> BTreeMap<PartitionKey, i64> {
        let Ok(source) = self.mirror.source_even_if_paused() else {
            return BTreeMap::new();
        };
        let mut ends = BTreeMap::new();
        let collect_ends = async {
            let metadata = source.metadata(Some(&topic_names(topics))).await.ok()?;
            let mut by_leader = BTreeMap::<_, Vec<_>>::new();
            for linked in topics {
                let Some(Ok(found)) = metadata.topics.get(&linked.name()) else {
                    continue;
                };
                // A topic that was created again is never fenced.
                if linked.is_copy_of(found.id) {
                    for (index, route) in (0..).zip(&found.leaders) {
                        by_leader
                            .entry(route.as_ref().map(|route| &route.address))
                            .or_default()
                            .push((linked.name(), index));
                    }
                }
            }
            // Each leader is asked separately, so that an unresponsive one does not hide the answers of the others.
            let lookups = by_leader
                .values()
                .map(async |keys| (keys, source.offsets(keys, OffsetSpec::HighWatermark).await));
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
        tokio::time::timeout(SOURCE_TIMEOUT, collect_ends)
            .await
            .ok();
        ends
    }
}
