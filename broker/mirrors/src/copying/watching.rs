//! Watches both sides: records when topics were complete, and finds records that reach the source after a promotion.

use std::collections::BTreeMap;

use klamm_data_plane::opening::topic_config;
use klamm_metadata::{Fence, MirrorPhase};
use klamm_mirror::promotion::leader_reports;
use klamm_mirror::report::ReportKind;
use klamm_mirror_client::{PartitionKey, Source};
use klamm_model::{Offset, PartitionIndex, Timestamp};
use klamm_protocol::OffsetSpec;

use super::{Round, SourceTopics};
use crate::reading::first_record_at_source;
use crate::{LinkedTopic, MirrorError, reports};

/// The longest time after which the metadata learns that a topic was complete.
const COMPLETE_MS_MAX: u64 = 10 * 60 * 1_000;

/// The part of a source's partition that was written after the promotion.
#[derive(Clone, Copy)]
pub(super) struct SourceTail {
    promoted: Offset,
    /// The tail is known to have only markers and aborted records before this offset.
    markers_end: Offset,
    /// Whether a committed record follows them.
    has_records: bool,
}

impl SourceTail {
    async fn read_up_to(&mut self, source: &Source, key: &PartitionKey, stable_end: Offset) {
        if self.has_records || stable_end <= self.markers_end {
            return;
        }
        // Offsets that cannot be read count as records.
        if let Ok(first) = first_record_at_source(source, key, self.markers_end..stable_end).await {
            self.markers_end = first.unwrap_or(stable_end);
            self.has_records = first.is_some();
        }
    }
}

impl Round<'_> {
    /// Counts the records that the source has got after a promotion, despite the fence or without one.
    pub(super) async fn count_late_records(
        &self,
        topics: &[LinkedTopic],
        at_source: &SourceTopics,
    ) {
        let (keys, ends): (Vec<_>, Vec<_>) =
            promotion_offsets(topics, at_source).into_iter().unzip();
        let mut late = BTreeMap::<_, i64>::new();
        let stable_ends = self.source.offsets(&keys, OffsetSpec::LastStable).await;
        let known = self.mirror.copier.source_tails.take();
        let mut tails = BTreeMap::new();
        for ((key, promoted), stable_end) in keys.into_iter().zip(ends).zip(stable_ends) {
            let mut tail = known
                .get(&key)
                .copied()
                .filter(|tail| tail.promoted == promoted)
                .unwrap_or(SourceTail {
                    promoted,
                    markers_end: promoted,
                    has_records: false,
                });
            if let Ok(Some(stable_end)) = stable_end {
                tail.read_up_to(self.source, &key, stable_end).await;
                let sum = late.entry(key.0.clone()).or_default();
                *sum = sum.saturating_add(stable_end.since(tail.markers_end).max(0));
            }
            tails.insert(key, tail);
        }
        self.mirror.copier.source_tails.replace(tails);
        self.publish_late_records(late);
    }

    /// Stores the counts for the status, and logs the topics that have late records for the first time.
    fn publish_late_records(&self, late: BTreeMap<String, i64>) {
        let mut published = self.mirror.copier.late_records.borrow_mut();
        for (topic, records) in &late {
            if *records > 0 && published.get(topic).is_none_or(|known| *known == 0) {
                tracing::error!(
                    mirror = self.mirror.name,
                    topic,
                    records,
                    "the source has records after the promotion, which this cluster lacks"
                );
            }
        }
        *published = late;
    }

    /// Records when topics were complete, so that new leaders know whether compaction may have overtaken them.
    pub(super) async fn record_complete_times(&self) -> Result<(), MirrorError> {
        let shard = self.mirror.shard();
        let image = shard.image();
        let config = shard.config();
        let now = shard.clock.wall().millis();
        let is_due = |linked: &LinkedTopic, complete_at: i64| {
            let topic = topic_config(&config, &image, linked.topic.name.as_str());
            let limit = if topic.cleanup_policy.compact {
                COMPLETE_MS_MAX.min(topic.delete_retention_ms / 4)
            } else {
                COMPLETE_MS_MAX
            };
            u64::try_from(complete_at - linked.link.complete_at.millis())
                .is_ok_and(|gained| gained > limit || linked.link.accepts_gap)
        };
        let mut topics = self.mirror.topics(&image);
        topics.retain(|linked| linked.link.phase == MirrorPhase::Following && is_due(linked, now));
        if topics.is_empty() {
            return Ok(());
        }
        let reports = reports::gather(
            self.mirror,
            &Vec::from_iter(topics.iter().map(LinkedTopic::name)),
            ReportKind::Current,
        )
        .await;
        let complete_at = |linked: &LinkedTopic| {
            let leaders = leader_reports(&linked.topic, &reports).ok()?;
            let oldest = leaders
                .iter()
                .map(|report| report.complete_at.filter(|_| report.problem.is_none()))
                .min()?;
            // A gap is accepted until the topic has caught up.
            oldest.filter(|at| !linked.link.accepts_gap || *at > linked.link.deadline.millis())
        };
        topics.retain(|linked| complete_at(linked).is_some_and(|at| is_due(linked, at)));
        let noted = self.mirror.context.update_links(&topics, |linked, link| {
            link.complete_at = complete_at(linked).map_or(link.complete_at, Timestamp);
            link.accepts_gap = false;
        });
        noted.await
    }
}

/// The source's partitions that should not grow any more, each with the offset of its promotion.
fn promotion_offsets(
    topics: &[LinkedTopic],
    at_source: &SourceTopics,
) -> Vec<(PartitionKey, Offset)> {
    let mut offsets = Vec::new();
    for linked in topics {
        let link = &linked.link;
        // After a switch or a failed revert, the source's newer records come from this cluster.
        if link.phase != MirrorPhase::Promoted
            || link.note.has_failed_revert()
            || link.fence == Fence::Switch
        {
            continue;
        }
        let topic = &at_source[linked.topic.name.as_str()];
        for index in (0..).take(topic.leaders.len()) {
            let promoted = match link.partition(PartitionIndex(index)) {
                Some(partition) if linked.is_copy_of(topic.id) => partition.end,
                // The partition was never copied, so all its records are left behind.
                _ => Some(Offset::ZERO),
            };
            offsets.extend(promoted.map(|offset| ((linked.name(), index), offset)));
        }
    }
    offsets
}
