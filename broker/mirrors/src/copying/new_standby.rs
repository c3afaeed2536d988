//! Notices that the old primary has become the standby, after a promotion and its `resync`.
//!
//! The two logs are then the same beyond the promotion, as after a switch. Until the link says so, the offsets that groups
//! commit on the standby are not copied, and such a group would read records again when it returns.

use std::slice;

use futures_util::future::join_all;
use klamm_data_plane::peer::Group;
use klamm_metadata::{Fence, FenceState, GroupHome, LinkNote, MirrorPhase};
use klamm_mirror::following::is_same_batch;
use klamm_mirror::report::{Question, SourceCopy};
use klamm_model::{Offset, PartitionIndex};
use klamm_protocol::OffsetSpec;

use super::{Round, SOURCE_TIMEOUT, SourceTopics};
use crate::leading::LedPartition;
use crate::phases::offsets_in_topics;
use crate::reading::{Isolation, ReadError, Reader, Side};
use crate::{LinkedTopic, Mirror, MirrorError, fences, reports};

impl Round<'_> {
    pub(super) async fn note_new_standbys(
        &self,
        at_source: &SourceTopics,
    ) -> Result<(), MirrorError> {
        let mut topics = self.mirror.topics(&self.mirror.shard().image());
        topics.retain(|linked| {
            linked.link.phase == MirrorPhase::Promoted
                && linked.link.fence != Fence::Switch
                && self.mirror.copier.is_topic_followed(&linked.name())
        });
        // The old primary's resync removes the fence, but it takes no writes afterwards.
        let mut unfenced = topics.clone();
        unfenced.retain(|linked| linked.link.note.has_removed_fence());
        if !unfenced.is_empty() {
            let context = &self.mirror.context;
            return context
                .update_links(&unfenced, |_, link| link.note.forget_removed_fence())
                .await;
        }
        let checks = join_all(topics.iter().map(|linked| self.is_copied(linked))).await;
        for (linked, _) in topics
            .iter()
            .zip(checks)
            .filter(|(_, is_copied)| *is_copied)
        {
            let Some(topic) = at_source.get(&linked.name()) else {
                continue;
            };
            if self.has_offsets_to_lower(linked).await {
                continue;
            }
            let _fence_lock =
                fences::lift_forgotten_acls(self.mirror, self.source, slice::from_ref(linked))
                    .await
                    .map_err(|error| MirrorError::Source(error.to_string()))?;
            let noting = self
                .mirror
                .context
                .update_links(slice::from_ref(linked), |_, link| {
                    link.source_id = topic.id;
                    link.fence = Fence::Switch;
                    link.fence_state = FenceState::Set;
                    link.size_before = None;
                    link.is_forced = false;
                    link.note = LinkNote::default();
                });
            noting.await?;
            tracing::info!(
                mirror = self.mirror.name,
                topic = linked.name(),
                "the source follows a promoted topic again"
            );
        }
        Ok(())
    }

    /// Whether the source copies the topic. Its settings do not prove that: a primary that has yielded in an abandoned
    /// switch may have records of its own, and one that is being cut still has its old offsets.
    async fn is_copied(&self, linked: &LinkedTopic) -> bool {
        let asking = linked.topic.partition_indexes().map(async |index| {
            let group = Group {
                topic_id: linked.topic.id,
                partition: index,
            };
            let leader = self.mirror.shard().peers.leader(group)?;
            let question = Question::SourceCopy(linked.name(), index.0);
            reports::ask(self.mirror, leader.broker, question, SOURCE_TIMEOUT)
                .await
                .ok()
        });
        let answers: Option<Vec<SourceCopy>> = join_all(asking).await.into_iter().collect();
        answers.is_some_and(|answers| {
            answers.contains(&SourceCopy::Current) && !answers.contains(&SourceCopy::Diverged)
        })
    }

    /// Whether a group may still have copied offsets beyond a forced promotion. Only a forced link has them lowered.
    async fn has_offsets_to_lower(&self, linked: &LinkedTopic) -> bool {
        let name = linked.name();
        let Ok(groups) = offsets_in_topics(self.mirror, slice::from_ref(&name)).await else {
            return true;
        };
        let image = self.mirror.shard().image();
        let is_beyond_promotion = |index: i32, offset: i64| {
            let partition = linked.link.partition(PartitionIndex(index));
            partition
                .and_then(|partition| partition.end)
                .is_some_and(|end| offset > end.get())
        };
        groups.iter().any(|group| {
            let mut offsets = group.offsets.get(&name).into_iter().flatten();
            image.home_of(&self.mirror.name, &group.group) == Some(GroupHome::Source)
                && offsets.any(|(index, (offset, _))| is_beyond_promotion(*index, *offset))
        })
    }
}

/// Compares the source's last batch with the one that a promoted partition has at that offset.
pub(crate) async fn compare_source_copy(
    mirror: &Mirror,
    led: &LedPartition,
) -> Result<SourceCopy, MirrorError> {
    let source = mirror.source()?;
    let partition = &led.partition;
    let linked = partition
        .link()
        .and_then(|link| link.partition(partition.id().partition).copied());
    let promotion = linked.and_then(|linked| linked.end).unwrap_or_default();
    let end = source.offset(&led.key, OffsetSpec::HighWatermark).await?;
    if end > partition.driver().high_watermark() {
        return Ok(SourceCopy::Diverged);
    }
    if end <= promotion.max(partition.driver().earliest_offset()) {
        return Ok(SourceCopy::Old);
    }
    let last_batch = async |side| {
        let offsets = Offset::new(end.get() - 1)..end;
        let batch = Reader::new(side, offsets, Isolation::ReadUncommitted)
            .next()
            .await;
        batch.map_err(|error: ReadError| MirrorError::Source(error.to_string()))
    };
    let ours = last_batch(Side::Here(&mirror.context, partition)).await?;
    let theirs = last_batch(Side::Source(&source, &led.key)).await?;
    let is_compacted = partition.config().cleanup_policy.compact;
    Ok(match ours.zip(theirs) {
        Some((ours, theirs)) if is_same_batch(ours.header(), theirs.header(), is_compacted) => {
            SourceCopy::Current
        }
        Some(_) => SourceCopy::Diverged,
        // Compaction has removed the batch on one side.
        None => SourceCopy::Old,
    })
}
