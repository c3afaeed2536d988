//! Brings the fences at the source in line with the links.
//!
//! A link's `fence_state` changes in this order, so that the source never has a fence that no controller would lift:
//!
//! ```text
//! Absent ── record ──> Unknown ── set, and confirm ──> Set
//! Absent <── lift ──── Unknown <── a revert begins ─── Set
//! ```

use klamm_metadata::{Fence, FenceState};
use klamm_mirror::promotion::StepError;
use klamm_mirror_client::Source;

use super::{SOURCE_TIMEOUT, Step, retry_after};
use crate::{LinkedTopic, fences, topic_names};

/// While a fence cannot be changed, the reason in the note is updated once in this many failures.
const FAILURES_PER_NOTE: u32 = 6;

/// Promoted topics, by their current state at the source.
struct FenceCandidates {
    /// The source still has the topic that was mirrored.
    unchanged: Vec<LinkedTopic>,
    /// The source's topic was created again, or has been a mirror of this cluster since. It must not be fenced.
    replaced: Vec<LinkedTopic>,
    /// Why the source has not described the remaining topics.
    error: StepError,
}

impl Step<'_> {
    /// Records that the source may have the fence from here on, and the size limits that lifting it has to restore.
    pub(super) async fn record_fence(&self) -> Result<(), StepError> {
        // The topics of one revert may have been promoted with different fences. Each attempt records one kind.
        let fence = self.topics[0].link.fence;
        let topics = self.topics_where(|link| link.fence == fence);
        let mut size_limits = self
            .at_source(async |source| fences::check_and_read_limits(source, fence, &topics).await)
            .await?;
        self.with_topics(&topics)
            .update_links(|linked, link| {
                link.fence_state = FenceState::Unknown;
                link.size_before = size_limits.remove(&linked.name()).flatten();
            })
            .await
    }

    /// Closes the source to its producers.
    pub(super) async fn set_fence(&self) -> Result<(), StepError> {
        // Only a fence that the metadata knows is lifted after a crash.
        assert!(
            self.topics
                .iter()
                .all(|linked| linked.link.fence == Fence::None
                    || linked.link.fence_state != FenceState::Absent)
        );
        self.at_source(async |source| {
            let _fence_lock = fences::lock(self.mirror, self.topics).await?;
            fences::set(source, &self.mirror.shard().cluster_id(), self.topics).await
        })
        .await
    }

    /// Opens the source to its producers. The links forget the fence only afterwards, so a crash in between repeats
    /// the request.
    pub(super) async fn lift_fence(&self) -> Result<(), StepError> {
        let source = self.mirror.source_even_if_paused()?;
        let lifting = async {
            let _fence_lock = fences::lock(self.mirror, self.topics).await?;
            fences::lift(&source, &self.mirror.shard().cluster_id(), self.topics).await
        };
        retry_after(SOURCE_TIMEOUT, lifting).await?;
        self.update_links(|_, link| link.set_fence_state(FenceState::Absent))
            .await
    }

    /// Tells the operator why the fence cannot be set or lifted.
    pub(super) async fn note_fence_problem(&self, error: &StepError, failures: u32) {
        let reason = error.to_string();
        // The reason may name another broker each time, and must not fill the metadata's log.
        let noted = self.link.note.fence_problem.as_ref();
        let is_update_due = failures.is_multiple_of(FAILURES_PER_NOTE);
        if noted.is_none_or(|noted| is_update_due && *noted != reason) {
            self.update_links(|_, link| link.note.fence_problem = Some(reason.clone()))
                .await
                .ok();
        }
    }

    /// Fences the source of topics that are promoted already, such as after a failover or a failed revert.
    pub(super) async fn fence_after_promotion(&self) -> Result<(), StepError> {
        // The source may have been unreachable for long, and a topic of the same name may be a different one.
        let candidates = self.fence_candidates().await?;
        if !candidates.replaced.is_empty() {
            let _fence_lock = self
                .at_source(async |source| {
                    fences::lift_forgotten_acls(self.mirror, source, &candidates.replaced).await
                })
                .await?;
            return self
                .with_topics(&candidates.replaced)
                .update_links(|_, link| {
                    link.fence = Fence::None;
                    link.set_fence_state(FenceState::Absent);
                })
                .await;
        }
        // One deleted topic must not keep the others open, so its error only counts once they are fenced.
        if candidates.unchanged.is_empty() {
            return Err(candidates.error);
        }
        self.with_topics(&candidates.unchanged)
            .record_or_set_fences()
            .await
    }

    async fn fence_candidates(&self) -> Result<FenceCandidates, StepError> {
        let names = topic_names(self.topics);
        let describe = async |source: &Source| {
            let settings = source
                .settings(None, &names)
                .await
                .map_err(|error| fences::step_error(&error))?;
            let metadata = source
                .metadata(Some(&names))
                .await
                .map_err(|error| fences::step_error(&error))?;
            Ok((settings, metadata))
        };
        let (mut settings, mut metadata) = self.at_source(describe).await?;
        let cluster_id = self.mirror.shard().cluster_id();
        let mut candidates = FenceCandidates {
            unchanged: Vec::new(),
            replaced: Vec::new(),
            error: StepError::Retry("the source does not list the topic".to_owned()),
        };
        for linked in self.topics {
            let name = linked.name();
            match settings.remove(&name).zip(metadata.topics.remove(&name)) {
                Some((Ok(settings), Ok(topic))) => {
                    // After the alarm, the operator asks to fence whichever topic has this name.
                    let is_meant =
                        linked.is_copy_of(topic.id) || linked.link.note.has_removed_fence();
                    let is_replaced = settings.follows(&cluster_id)
                        || !is_meant
                        || settings.is_klamm() && self.has_source_taken_over(linked).await?;
                    if is_replaced {
                        candidates.replaced.push(linked.clone());
                    } else {
                        candidates.unchanged.push(linked.clone());
                    }
                }
                Some((Err(error), _) | (_, Err(error))) => {
                    candidates.error = fences::step_error(&error)
                }
                None => {}
            }
        }
        Ok(candidates)
    }

    /// Whether the source has copied records from after the promotion here, and has then been promoted itself.
    async fn has_source_taken_over(&self, linked: &LinkedTopic) -> Result<bool, StepError> {
        let topics = std::slice::from_ref(linked);
        let promotions = self
            .at_source(async |source| fences::promotions(source, None, topics).await)
            .await?;
        let mut partitions = (0..).zip(&linked.link.partitions);
        Ok(partitions.any(|(index, partition)| {
            let at_source = promotions.get(&(linked.name(), index));
            at_source
                .zip(partition.end)
                .is_some_and(|(at_source, here)| *at_source > here)
        }))
    }

    /// Sets the fences that are recorded. If there are none, records the others for the next attempt.
    async fn record_or_set_fences(&self) -> Result<(), StepError> {
        // Recorded fences come first, because the source may refuse one of the others permanently.
        let recorded = self.topics_where(|link| link.fence_state == FenceState::Unknown);
        if !recorded.is_empty() {
            return self.with_topics(&recorded).set_and_confirm_fence().await;
        }
        if self.link.note.has_failed_revert() && self.leave_open_if_used().await? {
            return Ok(());
        }
        let mut result = self.record_fence().await;
        if matches!(result, Err(StepError::Abort(_))) && self.topics.len() > 1 {
            // The refusal may concern a single topic, so each is tried alone.
            for single in self.topics.chunks(1) {
                result = result.or(self.with_topics(single).record_fence().await);
            }
        }
        result
    }

    async fn set_and_confirm_fence(&self) -> Result<(), StepError> {
        let cluster_id = self.mirror.shard().cluster_id();
        self.set_fence().await?;
        self.at_source(async |source| {
            fences::confirm_at_all_brokers(source, &cluster_id, self.topics, FenceState::Set).await
        })
        .await?;
        self.update_links(|_, link| {
            link.set_fence_state(FenceState::Set);
            link.note.forget_removed_fence();
        })
        .await?;
        self.log("the source is fenced");
        Ok(())
    }
}
