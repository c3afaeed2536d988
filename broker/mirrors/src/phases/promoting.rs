//! A planned promotion: makes mirror topics writable without losing a record of the source.
//!
//! The command `promote` has checked that the topics are ready, and has recorded the phase `Promoting`. In that
//! phase, leaders keep fetching, but new writes wait instead of being forwarded. The source is fenced before this
//! cluster becomes writable, so that only one of them accepts writes. There are two exceptions: [`Fence::None`]
//! leaves the source open, and a size fence at Kafka lets tiny batches pass. Records that reach the source after
//! the promotion are not copied.
//!
//! If the deadline passes or a check aborts, the topics return to `Following`, and their fence is lifted.

use std::collections::BTreeMap;
use std::time::Duration;

use klamm_metadata::{Fence, FenceState, MirrorLink, MirrorPhase};
use klamm_mirror::promotion::{
    StepError, check_no_forwarded_writes, check_no_tiny_batches, end_offsets_if_caught_up,
};
use klamm_mirror::report::ReportKind;
use klamm_model::Offset;

use super::{Step, StepProgress};
use crate::{fences, rules};

/// The time allowed for a source broker to append a batch that it accepted before it learned of the fence. The
/// source does not guarantee this limit.
const APPEND_TIME: Duration = Duration::from_millis(100);

impl Step<'_> {
    pub(super) async fn promote(&self, progress: &mut StepProgress) -> Result<(), StepError> {
        assert_eq!(self.link.phase, MirrorPhase::Promoting);
        // An expired promotion must not set its fence again: an operator may have lifted it while this cluster was
        // down. After the deadline, `handle_error` cancels the promotion on any error, even a `Retry`.
        if self.is_past_deadline() {
            let expired = || StepError::Retry("producers may wait no longer (--hold)".to_owned());
            return Err(progress.last_error.take().unwrap_or_else(expired));
        }

        // 1. Record the fence before setting it, so that any later controller knows to lift it. This changes the
        //    links, so the next attempt continues with step 2.
        if self.link.fence != Fence::None && self.link.fence_state == FenceState::Absent {
            return self.record_fence().await;
        }

        // Steps 2 to 5 are slow, and are not repeated while step 6 waits for the copy.
        if !progress.is_fencing_done {
            self.close_source().await?;
            progress.is_fencing_done = true;
            if self.is_past_deadline() {
                return Err(StepError::Retry(
                    "the fence has taken longer than producers may wait".to_owned(),
                ));
            }
        }

        // 6. The fence, if there is one, has stopped ordinary writes. Wait until each copy has reached the source's
        //    log end, which includes records written with `acks=1`, and until a majority has synced it. After the
        //    promotion, nothing would fetch a lost record again.
        let end_offsets = self.final_end_offsets().await?;

        // 7. Those ends are final only if nobody has lifted the fence or added a partition in the meantime.
        self.confirm_fence_and_partitions().await?;

        // 8. Promote all topics in one change of the metadata. The waiting producers then append here.
        let now = self.mirror.shard().clock.wall();
        let fence_state = match self.link.fence {
            Fence::None => FenceState::Absent,
            Fence::Size | Fence::Acl | Fence::Switch => FenceState::Set,
        };
        self.update_links(|linked, link| {
            mark_promoted(link, &end_offsets[&linked.name()]);
            // Step 6 has shown that the copy has all of the source's records at this time.
            link.complete_at = now;
            link.fence_state = fence_state;
        })
        .await?;
        self.log("topics are promoted");
        Ok(())
    }

    /// Waits for forwarded writes, and then sets the requested fence, if any, at the source.
    async fn close_source(&self) -> Result<(), StepError> {
        // 2. Wait for the writes that are still being forwarded, because the fence would refuse them. No new ones
        //    follow: a leader that has reported knows the phase.
        let reports = self.reports(ReportKind::Current).await;
        for linked in self.topics {
            check_no_forwarded_writes(&linked.topic, &reports)?;
        }

        // 3. Set the fence. The source's brokers apply it some time after the response, so each leader has to show it.
        self.set_fence().await?;
        self.confirm_fence_and_partitions().await?;

        // 4. A leader may still append a batch that it accepted before the fence, so wait before reading the log
        //    ends. The wait is not a proof: `copying::watching` reports records that arrive even later.
        tokio::time::sleep(APPEND_TIME).await;

        // 5. A switch reverses the roles: the old source will copy this cluster's ACLs. It may have revoked a
        //    permission since the command copied them, so copy them again. Otherwise this cluster's stale ACL would
        //    restore that permission there.
        if self.link.fence == Fence::Switch {
            rules::copy_now(self.mirror)
                .await
                .map_err(StepError::Retry)?;
        }
        Ok(())
    }

    /// Checks that both sides have the same partitions, and that all their leaders at the source show the fence.
    async fn confirm_fence_and_partitions(&self) -> Result<(), StepError> {
        let cluster_id = self.mirror.shard().cluster_id();
        self.at_source(async |source| {
            fences::confirm_at_leaders(source, &cluster_id, self.topics, FenceState::Set).await
        })
        .await
    }

    /// The partitions' end offsets by topic, once every copy is complete and synced.
    async fn final_end_offsets(&self) -> Result<BTreeMap<String, Vec<Offset>>, StepError> {
        // This request also makes the brokers start to sync their replicas.
        let reports = self.reports(ReportKind::FinalEnds).await;
        let mut end_offsets = BTreeMap::new();
        for linked in self.topics {
            if self.link.fence == Fence::Size {
                let elapsed = self.mirror.shard().clock.now().since(self.started_at);
                check_no_tiny_batches(&linked.topic, elapsed, &reports)?;
            }
            let ends = end_offsets_if_caught_up(&linked.topic, self.link.fence, &reports)?;
            end_offsets.insert(linked.name(), ends);
        }
        Ok(end_offsets)
    }
}

/// Makes a topic writable, and records where the source's records end. A revert starts at those offsets, and the
/// copied offsets of groups must not exceed them.
pub(super) fn mark_promoted(link: &mut MirrorLink, end_offsets: &[Offset]) {
    link.phase = MirrorPhase::Promoted;
    for (partition, end) in link.partitions.iter_mut().zip(end_offsets) {
        partition.end = Some(*end);
    }
}
