//! A revert: writes the records since a promotion to the source, and makes the topics mirrors again.
//!
//! A revert has two phases, so that producers wait only briefly. In `CopyingBack`, they keep writing here while the
//! leaders export the backlog: see `exporting::reverting`. In `Reverting`, they wait while the last records are
//! exported.
//!
//! If a revert fails, the topics return to `Promoted`. The source keeps the exported records, and is fenced again
//! unless producers have returned to it.

use std::collections::BTreeSet;
use std::time::Duration;

use klamm_metadata::{CommandOutcome, Fence, FenceState, LinkNote, MirrorPhase, OpenSource};
use klamm_mirror::copying::SourceSettings;
use klamm_mirror::first_names;
use klamm_mirror::promotion::{
    QUIET_TIME_DEFAULT, StepError, check_fully_exported, offsets_left_to_export,
};
use klamm_mirror::report::{ReportKind, Reports};
use klamm_mirror_client::Source;
use klamm_protocol::OffsetSpec;

use super::group_offsets::RefusedGroup;
use super::{Step, become_copy};
use crate::{LinkedTopic, fences};

/// Producers are held back only when at most this many offsets are left to export.
const REMAINING_OFFSETS_MAX: i64 = 5_000;
/// The time within which the remaining offsets have to be exported, before producers are held back.
const CATCH_UP_TIME: Duration = Duration::from_secs(1);
/// How long producers may be held back before the revert fails.
const HOLD_MS: i64 = 10_000;
/// How long leaders may go on writing to the source after a revert has failed.
const EXPORT_END_TIME: Duration = Duration::from_secs(2);

impl Step<'_> {
    pub(super) async fn copy_back(&self) -> Result<(), StepError> {
        assert_eq!(self.link.phase, MirrorPhase::CopyingBack);

        // 1. Record that the fence may be gone before lifting it. If the revert failed while the links said `Set`,
        //    no step would fence the source again.
        let fenced = self.topics_where(|link| link.fence_state == FenceState::Set);
        if !fenced.is_empty() {
            return self
                .with_topics(&fenced)
                .update_links(|_, link| link.fence_state = FenceState::Unknown)
                .await;
        }

        // 2. Lift the fence. The leaders export as ordinary producers, so they start only when the links say `Absent`.
        let maybe_fenced = self.topics_where(|link| link.fence_state == FenceState::Unknown);
        if !maybe_fenced.is_empty() {
            return self.with_topics(&maybe_fenced).lift_fence().await;
        }

        // 3. Wait until the rest can be exported well within the time that producers may be held back.
        let reports = self.reports(ReportKind::Current).await;
        let remaining = self.remaining_offsets(&reports)?;
        if remaining > REMAINING_OFFSETS_MAX
            || (remaining > 0 && !self.is_exported_soon(&reports).await)
        {
            return Err(StepError::Retry("records are being copied".to_owned()));
        }

        // 4. Hold producers back, so that the logs stop growing. `finish_revert` continues.
        let deadline = self.mirror.shard().clock.wall().plus_millis(HOLD_MS);
        self.update_links(|_, link| {
            link.phase = MirrorPhase::Reverting;
            link.deadline = deadline;
        })
        .await
    }

    pub(super) async fn finish_revert(&self) -> Result<(), StepError> {
        assert_eq!(self.link.phase, MirrorPhase::Reverting);

        // 5. Wait until no replica can accept another write, and the source has every record. A record that stayed
        //    behind would make the mirror diverge from its source.
        let reports = self.reports(ReportKind::FinalEnds).await;
        for linked in self.topics {
            check_fully_exported(&linked.topic, &reports)?;
        }

        self.check_source_stays().await?;

        // 6. Copy the groups' offsets. This follows step 5, because the source needs the records that they point
        //    to. It precedes step 7, after which a new controller would not repeat it. A group that the source
        //    refuses does not fail the revert.
        let refused = self.copy_offsets_back().await?;
        let note = self.final_note(&refused);

        // 7. Make the topics mirrors again. Translated records have other offsets at the source, so such a topic
        //    cannot follow it.
        let now = self.mirror.shard().clock.wall();
        self.update_links(|_, link| {
            let phase = if link.translates {
                MirrorPhase::Stopped
            } else {
                MirrorPhase::Following
            };
            become_copy(link, phase);
            link.note.clone_from(&note);
            link.is_forced = false;
            link.complete_at = now;
        })
        .await?;
        self.log("topics are reverted");
        Ok(())
    }

    /// Fails if the source has begun a resync since the command. Each side would follow the other.
    async fn check_source_stays(&self) -> Result<(), StepError> {
        let settings = self
            .at_source(async |source| fences::settings_at_leaders(source, self.topics).await)
            .await?;
        if settings.iter().any(SourceSettings::is_being_resynced) {
            tracing::debug!("a revert is given up, because the source is being resynced");
            return Err(StepError::Abort("the source is being resynced".to_owned()));
        }
        Ok(())
    }

    /// The number of offsets that the leaders have yet to export.
    fn remaining_offsets(&self, reports: &Reports) -> Result<i64, StepError> {
        let mut by_topic: Vec<_> = self
            .topics
            .iter()
            .map(|linked| offsets_left_to_export(&linked.topic, reports))
            .collect();
        // The sum ends at the first error, and a `Retry` must not hide an `Abort`.
        by_topic.sort_by_key(|remaining| !matches!(remaining, Err(StepError::Abort(_))));
        by_topic.into_iter().sum()
    }

    /// Whether the records in these reports reach the source in a small part of the time that producers may wait.
    /// Their number says little: they may be large, or the source may have a quota.
    async fn is_exported_soon(&self, earlier: &Reports) -> bool {
        tokio::time::sleep(CATCH_UP_TIME).await;
        let later = self.reports(ReportKind::Current).await;
        self.topics
            .iter()
            .flat_map(LinkedTopic::partition_keys)
            .all(|(topic, index)| {
                later
                    .leader(&topic, index)
                    .and_then(|leader| leader.exported)
                    >= earlier.leader(&topic, index).map(|leader| leader.end)
            })
    }

    /// The note for the operator after a revert; empty if nothing needs attention.
    fn final_note(&self, refused: &[RefusedGroup]) -> LinkNote {
        match refused.first() {
            Some(first) => LinkNote::from(CommandOutcome::OffsetsRefused {
                is_translated: self.link.translates,
                groups: first_names(refused.iter().map(|group| &group.id)),
                reason: first.error.to_string(),
            }),
            None if self.link.translates => CommandOutcome::Translated.into(),
            None => LinkNote::default(),
        }
    }

    /// After a failed revert, drops the fences of topics to which producers have returned: the operator's last
    /// order was to open the source. Returns whether there was such a topic.
    pub(super) async fn leave_open_if_used(&self) -> Result<bool, StepError> {
        let written = self.topics_written_at_source().await?;
        let mut used = self.topics_where(|link| link.fence_state == FenceState::Absent);
        used.retain(|linked| written.contains(&linked.name()));
        let opened = self.mirror.context.update_links(&used, |_, link| {
            link.fence = Fence::None;
            link.note.open_source = Some(OpenSource::HasProducers);
        });
        opened.await?;
        Ok(!used.is_empty())
    }

    /// Watches the source for a while, and returns the topics to which other producers have written.
    async fn topics_written_at_source(&self) -> Result<BTreeSet<String>, StepError> {
        let reports = self.reports(ReportKind::Current).await;
        let keys: Vec<_> = self
            .topics
            .iter()
            .flat_map(LinkedTopic::partition_keys)
            .collect();
        let read_ends = async |source: &Source| {
            let found = source
                .offsets(&keys, OffsetSpec::HighWatermark)
                .await
                .into_iter();
            found
                .collect::<Result<Vec<_>, _>>()
                .map_err(|error| fences::step_error(&error))
        };
        // The revert's own last batches may still be on their way.
        tokio::time::sleep(EXPORT_END_TIME).await;
        let ends_before = self.at_source(read_ends).await?;
        tokio::time::sleep(QUIET_TIME_DEFAULT).await;
        let ends_after = self.at_source(read_ends).await?;
        let mut written = BTreeSet::new();
        for (position, (topic, index)) in keys.iter().enumerate() {
            let leader = reports.leader(topic, *index);
            if ends_before[position] != ends_after[position]
                || leader.is_some_and(|report| report.has_met_foreign_writes)
            {
                written.insert(topic.clone());
            }
        }
        Ok(written)
    }
}
