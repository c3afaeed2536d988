//! The steps of a promotion.

use std::time::Duration;

use klamm_metadata::{Fence, FenceState, MirrorLink, MirrorPhase};
use klamm_mirror::promotion::{
    StepError, check_no_forwarded_writes, check_no_tiny_batches, end_offsets_if_caught_up,
    end_offsets_if_no_open_transactions, leader_reports,
};
use klamm_mirror::report::ReportKind;
use klamm_model::{Offset, Timestamp};

use super::Step;
use crate::mirrors::notes::{has_failed_revert, set_fence_state};
use crate::mirrors::{LinkedTopic, fences, rules, topic_names};

/// How long a broker may take to append a batch that it has accepted before it knew the fence.
const APPEND_TIME: Duration = Duration::from_millis(100);

fn promote(link: &mut MirrorLink, ends: &[Offset]) {
    link.phase = MirrorPhase::Promoted;
    link.partitions
        .iter_mut()
        .zip(ends)
        .for_each(|(partition, end)| partition.end = Some(*end));
}

impl Step<'_> {
    /// `is_fenced` says whether this controller has seen the fence at all of the source's leaders.
    pub(super) async fn promote(&self, is_fenced: &mut bool) -> Result<(), StepError> {
        let fence = self.link.fence;
        let shard = self.mirror.shard();
        // 1. Record the fence before it is set, so that any later controller can lift it.
        if fence != Fence::None && self.link.fence_state == FenceState::Absent {
            return self.record_fence(self.topics).await;
        }
        if !*is_fenced {
            // 2. Forwarded writes would be refused by the fence. Wait for them, then set it.
            let reports = self.reports(ReportKind::Current).await;
            for linked in self.topics {
                check_no_forwarded_writes(&linked.topic, &reports)?;
            }
            self.set_fence().await?;
            self.at_source(async |source| {
                fences::confirm_at_leaders(
                    source,
                    &shard.cluster_id(),
                    self.topics,
                    FenceState::Set,
                )
                .await
            })
            .await?;
            // 3. A broker may still append a batch that it has accepted before the fence.
            tokio::time::sleep(APPEND_TIME).await;
            if fence == Fence::Switch {
                // The source will copy this cluster's ACLs, and with them any that it has revoked meanwhile.
                rules::copy_now(self.mirror)
                    .await
                    .map_err(StepError::Retry)?;
            }
            *is_fenced = true;
            if self.time_left() == Some(Duration::ZERO) {
                return Err(StepError::Retry(
                    "the fence has taken longer than producers may wait".to_owned(),
                ));
            }
        }
        // 4. Each log has to reach the source's end, on the disks of a majority.
        let reports = self.reports(ReportKind::FinalEnds).await;
        let mut ends = Vec::new();
        for linked in self.topics {
            if fence == Fence::Size {
                check_no_tiny_batches(
                    &linked.topic,
                    shard.clock.now().since(self.begun),
                    &reports,
                )?;
            }
            ends.push(end_offsets_if_caught_up(&linked.topic, fence, &reports)?);
        }
        // 5. Meanwhile, somebody may have added a partition or lifted the fence.
        let confirmed = self.at_source(async |source| {
            fences::confirm_at_leaders(source, &shard.cluster_id(), self.topics, FenceState::Set)
                .await
        });
        confirmed.await?;
        let mut ends = ends.iter();
        let now = shard.clock.wall();
        self.update_links(|_, link| {
            promote(link, ends.next().expect("each topic has its ends"));
            link.complete_at = now;
            link.fence_state = if fence == Fence::None {
                FenceState::Absent
            } else {
                FenceState::Set
            };
        })
        .await?;
        self.log("topics are promoted");
        Ok(())
    }

    /// Records that the source may have the fence from now on, and how it is lifted.
    async fn record_fence(&self, topics: &[LinkedTopic]) -> Result<(), StepError> {
        // The topics of one revert may have been promoted with different fences.
        let fence = topics[0].link.fence;
        let topics = &Vec::from_iter(
            topics
                .iter()
                .filter(|linked| linked.link.fence == fence)
                .cloned(),
        );
        let mut sizes = self
            .at_source(async |source| fences::prepare(source, fence, topics).await)
            .await?;
        let recorded = self.mirror.context.update_links(topics, |one, link| {
            link.fence_state = FenceState::Unknown;
            link.size_before = sizes.remove(&one.name()).flatten();
        });
        Ok(recorded.await?)
    }

    /// Promotes those topics that are ready. One without a leader must not hold up the others.
    pub(super) async fn force(&self) -> Result<(), StepError> {
        let reports = self.reports(ReportKind::FinalEnds).await;
        let ready: Vec<_> = self
            .topics
            .iter()
            .filter(|one| end_offsets_if_no_open_transactions(&one.topic, &reports).is_ok())
            .cloned()
            .collect();
        let promoted = self.mirror.context.update_links(&ready, |one, link| {
            promote(
                link,
                &end_offsets_if_no_open_transactions(&one.topic, &reports).unwrap_or_default(),
            );
            let known = leader_reports(&one.topic, &reports)
                .unwrap_or_default()
                .into_iter()
                .map(|report| report.complete_at)
                .min()
                .flatten();
            link.complete_at = known.map_or(link.complete_at, Timestamp);
        });
        promoted.await?;
        if !ready.is_empty() {
            Step {
                topics: &ready,
                ..*self
            }
            .log("topics are promoted by force");
        }
        self.topics
            .iter()
            .try_for_each(|one| end_offsets_if_no_open_transactions(&one.topic, &reports).map(drop))
    }

    /// Fences a source that could not be asked at the promotion.
    pub(super) async fn fence_later(&self) -> Result<(), StepError> {
        let names = topic_names(self.topics);
        let (mut settings, mut metadata) = self
            .at_source(async |source| {
                let both = async {
                    Ok((
                        source.settings(None, &names).await?,
                        source.metadata(Some(&names)).await?,
                    ))
                };
                both.await.map_err(|error| fences::step_error(&error))
            })
            .await?;
        let cluster_id = self.mirror.shard().cluster_id();
        let mut present = Vec::new();
        let mut others = Vec::new();
        let mut problem = StepError::Retry("the source does not list the topic".to_owned());
        for linked in self.topics {
            let known_id = linked.link.source_id;
            match settings
                .remove(&linked.name())
                .zip(metadata.topics.remove(&linked.name()))
            {
                // A topic of the same name may be another one by now.
                Some((Ok(settings), Ok(topic)))
                    if settings.follows(&cluster_id)
                        || !known_id.is_zero() && topic.id != known_id =>
                {
                    others.push(linked.clone())
                }
                Some((Ok(_), Ok(_))) => present.push(linked.clone()),
                // One deleted topic must not keep the others open. It is tried again once they are fenced.
                Some((Err(error), _) | (_, Err(error))) => problem = fences::step_error(&error),
                None => {}
            }
        }
        if !others.is_empty() {
            let forgotten = self.mirror.context.update_links(&others, |_, link| {
                link.fence = Fence::None;
                set_fence_state(link, FenceState::Absent);
            });
            return Ok(forgotten.await?);
        }
        if present.is_empty() {
            return Err(problem);
        }
        Step {
            topics: &present,
            ..*self
        }
        .fence_present()
        .await
    }

    async fn fence_present(&self) -> Result<(), StepError> {
        let cluster_id = self.mirror.shard().cluster_id();
        // Recorded fences first, because the source may refuse one of the others for good.
        let topics = &self.topics_where(|link| link.fence_state == FenceState::Unknown);
        if !topics.is_empty() {
            let recorded = Step { topics, ..*self };
            recorded.set_fence().await?;
            recorded
                .at_source(async |source| {
                    fences::confirm_at_all_brokers(source, &cluster_id, topics, FenceState::Set)
                        .await
                })
                .await?;
            recorded
                .update_links(|_, link| set_fence_state(link, FenceState::Set))
                .await?;
            recorded.log("the source is fenced");
            return Ok(());
        }
        if has_failed_revert(self.link) && self.leave_open_if_used().await? {
            return Ok(());
        }
        let mut recorded = self.record_fence(self.topics).await;
        if matches!(recorded, Err(StepError::Abort(_))) && self.topics.len() > 1 {
            for alone in self.topics.chunks(1) {
                recorded = recorded.or(self.record_fence(alone).await);
            }
        }
        recorded
    }
}
