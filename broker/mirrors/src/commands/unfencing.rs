//! The command `unfence`: opens the source to its producers, whatever the topics' phases are.

use std::collections::BTreeMap;

use klamm_metadata::{CommandOutcome, Fence, FenceState, MirrorLink, MirrorPhase};
use klamm_mirror::acls::AclEntry;
use klamm_mirror::fence::RecordedFence;
use klamm_mirror::first_names;
use klamm_mirror::promotion::StepError;
use klamm_mirror_client::{SizeLimits, Source, SourceError};
use tokio::sync::MutexGuard;

use super::{CommandHandler, SOURCE_TIMEOUT};
use crate::{LinkedTopic, MirrorError, fences, with_timeout};

impl CommandHandler<'_> {
    pub(super) async fn unfence(&mut self) -> Result<(), MirrorError> {
        let topics = self.topics()?;
        self.describe_unfencing(&topics);
        let unlinked = self.fences_without_link();
        self.reply.topics.extend(unlinked.keys().cloned());
        self.reply.topics.sort();
        self.reply.topics.dedup();
        if self.command.dry_run {
            return Ok(());
        }

        // 1. Cancel everything that would set a fence later. This works even if the source is unreachable.
        self.cancel_pending_fences().await?;

        // 2. Lift the fences. The lock is held until step 3 is done. Before that, the step of a promoted topic
        //    would set its fence again.
        self.lift_late_size_fences().await?;
        let _fence_lock = self.lock_and_lift(&unlinked).await?;

        // 3. Forget the fences only after they are lifted, so that the command can be repeated after a failure.
        //    Topics that follow are left to `phases`, which cleans up after their failed promotion.
        let lifted =
            self.topics_where(|link| wants_fence(link) || link.note.has_removed_fence())?;
        self.mirror
            .context
            .update_links(&lifted, |_, link| drop_fence(link))
            .await?;
        self.mirror
            .edit(|definition| {
                definition
                    .fences
                    .retain(|topic, _| !unlinked.contains_key(topic))
            })
            .await
    }

    /// Cancels running promotions, and the fences that are waiting for the source to answer.
    async fn cancel_pending_fences(&self) -> Result<(), MirrorError> {
        let pending =
            self.topics_where(|link| link.phase == MirrorPhase::Promoting || is_pending(link))?;
        self.mirror
            .context
            .update_links(&pending, |_, link| {
                if link.phase == MirrorPhase::Promoting {
                    link.phase = MirrorPhase::Following;
                    let reason = "`unfence` has cancelled it".to_owned();
                    link.note = CommandOutcome::PromotionFailed(reason).into();
                } else {
                    drop_fence(link);
                }
            })
            .await
    }

    /// Lifts the fences at the source, and returns the guard of [`fences::lock`].
    async fn lock_and_lift(
        &self,
        unlinked: &BTreeMap<String, RecordedFence>,
    ) -> Result<MutexGuard<'_, ()>, MirrorError> {
        let source = self.mirror.source_even_if_paused()?;
        let lifting = async {
            let fence_lock = fences::lock(self.mirror, &[]).await?;
            let fenced = self.topics_where(|link| {
                link.fence_state != FenceState::Absent && !is_switched(link)
            })?;
            fences::lift(&source, &self.mirror.shard().cluster_id(), &fenced).await?;
            lift_where_present(&source, unlinked)
                .await
                .map_err(|error| fences::step_error(&error))?;
            Ok::<_, StepError>(fence_lock)
        };
        with_timeout(SOURCE_TIMEOUT * 3, lifting)
            .await
            .map_err(|reason| {
                MirrorError::Source(format!(
                    "the source may still be fenced, so run the command again: {reason}"
                ))
            })
    }

    /// Lifts untracked size fences from the source of promoted topics. A delayed request can set a fence after an
    /// earlier `unfence` has finished, and `resync` refuses a fenced source.
    async fn lift_late_size_fences(&mut self) -> Result<(), MirrorError> {
        let topics = self.topics_where(|link| {
            link.phase == MirrorPhase::Promoted && link.fence == Fence::None
        })?;
        if topics.is_empty() {
            return Ok(());
        }
        let fences = BTreeMap::from_iter(topics.iter().map(|linked| {
            let fence = RecordedFence::Size(linked.link.size_before.clone());
            (linked.name(), fence)
        }));
        let source = self.mirror.source_even_if_paused()?;
        let lifting = async {
            // With the lock, no new promotion can set a fence that would be taken for a late one.
            let _fence_lock = fences::lock(self.mirror, &topics).await?;
            let lifted = lift_where_present(&source, &fences).await;
            lifted.map_err(|error| fences::step_error(&error))
        };
        // A failure is no error, because cancelling a pending fence has to work while the source is unreachable.
        if let Err(reason) = with_timeout(SOURCE_TIMEOUT, lifting).await {
            self.reply.notes.push(format!(
                "no fence is known, but the source could not be checked: {reason}"
            ));
        }
        Ok(())
    }

    /// The fences of topics that were deleted here since, or that another mirror has taken over.
    fn fences_without_link(&self) -> BTreeMap<String, RecordedFence> {
        let image = self.mirror.shard().image();
        let named = &self.command.topics;
        let mut fences = self.mirror.compiled().definition.fences.clone();
        fences.retain(|topic, _| {
            let link = image
                .link_of(topic)
                .filter(|link| link.mirror == self.mirror.name);
            (named.is_empty() || named.contains(topic))
                && link.is_none_or(|link| RecordedFence::of(link).is_none())
        });
        fences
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
        self.reply.topics = names(|link| !is_switched(link));
        let switched = names(is_switched);
        if !switched.is_empty() {
            self.reply.notes.push(format!(
                "the source follows this cluster, until `promote --fence switch` there: {}",
                first_names(switched)
            ));
        }
        let promoted = names(|link| link.phase == MirrorPhase::Promoted && !is_switched(link));
        if !promoted.is_empty() {
            self.reply.notes.push(format!(
                "both sides take writes, and nothing is copied, until `revert` or `resync`: {}",
                first_names(promoted)
            ));
        }
    }
}

async fn lift_where_present(
    source: &Source,
    fences: &BTreeMap<String, RecordedFence>,
) -> Result<(), SourceError> {
    let settings = source
        .existing_settings(&Vec::from_iter(fences.keys().cloned()))
        .await?;
    let mut limits = SizeLimits::new();
    let mut acls = Vec::new();
    for (topic, fence) in fences {
        match fence {
            RecordedFence::Acl => acls.push(AclEntry::fence(topic)),
            RecordedFence::Size(recorded) => {
                // Nothing notices if somebody else lifts such a fence. A limit that was set since must not be
                // overwritten.
                if let Some(settings) = settings.get(topic)
                    && settings.has_size_fence()
                {
                    let limit = settings.size_without_fence(recorded.as_deref());
                    limits.insert(topic.clone(), limit.map(str::to_owned));
                }
            }
        }
    }
    source.lift_size_fences(&limits).await?;
    source.remove_acls(&acls).await
}

/// Whether the source has become a mirror of this topic.
fn is_switched(link: &MirrorLink) -> bool {
    link.fence == Fence::Switch && !link.phase.is_mirror()
}

/// Whether the link asks for a fence at the source: at present, after its failover, or if its revert fails.
fn wants_fence(link: &MirrorLink) -> bool {
    matches!(link.fence, Fence::Size | Fence::Acl)
        && (!link.phase.is_mirror() || link.phase == MirrorPhase::Forcing)
}

fn is_pending(link: &MirrorLink) -> bool {
    wants_fence(link) && link.fence_state == FenceState::Absent
}

fn drop_fence(link: &mut MirrorLink) {
    link.fence = Fence::None;
    link.set_fence_state(FenceState::Absent);
    link.note.forget_removed_fence();
}
