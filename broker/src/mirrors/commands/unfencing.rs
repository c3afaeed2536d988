//! The command `unfence`: opens the source to its producers, whatever the topics' phases are.

use klamm_metadata::{Fence, FenceState, MirrorLink, MirrorPhase};
use klamm_mirror::promotion::Delay;
use klamm_mirror::some_of;
use klamm_source::{Source, SourceError};

use super::{Order, SOURCE_TIME};
use crate::mirrors::phases::settle_fence;
use crate::mirrors::{LinkedTopic, MirrorError, fences, within};

impl Order<'_> {
    pub(super) async fn unfence(&mut self) -> Result<(), MirrorError> {
        let topics = self.topics()?;
        self.describe_unfencing(&topics);
        if self.command.dry_run {
            return Ok(());
        }
        let context = &self.mirror.context;
        // 1. Without the source: give up promotions, and cancel the fences that wait for it to answer.
        let pending =
            self.topics_where(|link| link.phase == MirrorPhase::Promoting || is_pending(link))?;
        let cancelled = context.relink(&pending, |_, link| {
            if link.phase == MirrorPhase::Promoting {
                link.phase = MirrorPhase::Following;
                link.note = "promote has failed: `unfence` has cancelled it".to_owned();
            } else {
                drop_fence(link);
            }
        });
        cancelled.await?;
        // 2. The lock is held until the metadata says so, because a promoted topic would be fenced again.
        let source = self
            .mirror
            .source_even_if_paused()
            .map_err(MirrorError::Conflict)?;
        let lifting = async {
            let changing = fences::lock(self.mirror, &[]).await?;
            let fenced = self.topics_where(|link| {
                link.fence_state != FenceState::Absent && !is_switched(link)
            })?;
            fences::lift(&source, &context.shard.cluster_id(), &fenced).await?;
            Ok::<_, Delay>(changing)
        };
        let _changing = within(SOURCE_TIME * 3, lifting).await.map_err(|reason| {
            MirrorError::Source(format!(
                "the source may still be fenced, so run the command again: {reason}"
            ))
        })?;
        // 3. The links of topics that follow are left to the step that lifts a failed promotion's fence.
        let lifted = self.topics_where(wants_fence)?;
        context.relink(&lifted, |_, link| drop_fence(link)).await?;
        // 4. A topic that was deleted here has no link any more, but its fence has stayed.
        if self.command.topics.is_empty()
            && let Err(reason) = within(SOURCE_TIME, self.unfence_deleted(&source)).await
        {
            self.change.notes.push(format!(
                "the fences of topics that were deleted here are not checked: {reason}"
            ));
        }
        Ok(())
    }

    async fn unfence_deleted(&mut self, source: &Source) -> Result<(), SourceError> {
        let plan = self.mirror.plan();
        let image = self.mirror.shard().image();
        let all = source.layout(None).await?.topics.into_keys();
        let unlinked = Vec::from_iter(
            all.filter(|name| plan.selector.has_topic(name) && image.link_of(name).is_none()),
        );
        let mut fenced = source.existing_settings(&unlinked).await?;
        fenced.retain(|_, settings| settings.has_current_size_fence());
        let limits = fenced.iter().map(|(name, settings)| {
            (
                name.clone(),
                settings.size_without_fence(None).map(str::to_owned),
            )
        });
        source.lift_size_fences(&limits.collect()).await?;
        self.change.topics.extend(fenced.into_keys());
        Ok(())
    }

    fn describe_unfencing(&mut self, topics: &[LinkedTopic]) {
        let names = |condition: fn(&MirrorLink) -> bool| {
            Vec::from_iter(
                topics
                    .iter()
                    .filter(|linked| condition(&linked.link))
                    .map(LinkedTopic::name),
            )
        };
        self.change.topics = names(|link| !is_switched(link));
        let switched = names(is_switched);
        if !switched.is_empty() {
            self.change.notes.push(format!(
                "the source follows this cluster, until `promote --fence switch` there: {}",
                some_of(switched)
            ));
        }
        let promoted = names(|link| link.phase == MirrorPhase::Promoted && !is_switched(link));
        if !promoted.is_empty() {
            self.change.notes.push(format!(
                "both sides take writes, and nothing is copied, until `revert` or `resync`: {}",
                some_of(promoted)
            ));
        }
    }
}

/// Whether the source has become a mirror of this topic.
fn is_switched(link: &MirrorLink) -> bool {
    link.fence == Fence::Switch && !link.phase.is_mirror()
}

/// Whether the source is fenced once the topic is promoted, or its revert has failed.
fn wants_fence(link: &MirrorLink) -> bool {
    matches!(link.fence, Fence::Size | Fence::Acl)
        && (!link.phase.is_mirror() || link.phase == MirrorPhase::Forcing)
}

fn is_pending(link: &MirrorLink) -> bool {
    wants_fence(link) && link.fence_state == FenceState::Absent
}

fn drop_fence(link: &mut MirrorLink) {
    link.fence = Fence::None;
    settle_fence(link, FenceState::Absent);
}
