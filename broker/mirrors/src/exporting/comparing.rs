//! A leader's first step in a `resync`: finds the first difference between its log and the source's.

use std::collections::BTreeMap;
use std::ops::Range;

use klamm_archive::cutting::state_after_cut;
use klamm_metadata::{LOG_CUTS_LEVEL, LinkedPartition};
use klamm_mirror::copying::SourceSettings;
use klamm_mirror::resync::{ComparedLogs, comparison_starts};
use klamm_mirror::shared_prefix::SharedPrefix;
use klamm_model::Offset;
use klamm_protocol::OffsetSpec;

use super::Export;
use crate::leading::CopyError;
use crate::reading::{Isolation, Reader, Side};

/// The result of comparing a partition with the source's.
pub(super) struct Comparison {
    /// The batches that both sides have, before any on which they disagree.
    pub(super) shared: SharedPrefix,
    /// Where the log would be cut; `None` if it cannot be kept.
    pub(super) kept_end: Option<Offset>,
}

impl Export<'_> {
    pub(super) async fn compare(&self) -> Result<Comparison, CopyError> {
        if self.is_missing_at_source().await? {
            let earliest = self.led.partition.driver().earliest_offset();
            return Ok(Comparison {
                shared: SharedPrefix::new(earliest, false),
                kept_end: None,
            });
        }
        let logs = self.compared_logs().await?;
        let shared = self.shared_prefix(&logs).await?;
        let kept_end = match logs.kept_end(&shared) {
            Some(end) if self.keeps_shared_records(&logs, end).await? => Some(end),
            _ => None,
        };
        Ok(Comparison { shared, kept_end })
    }

    /// Whether all shared records survive a cut at `end`. A leader that cannot truncate its log begins an empty one, and the
    /// source may no longer have the records to fill it. A deleted topic can at least be restored from its archive.
    async fn keeps_shared_records(
        &self,
        logs: &ComparedLogs,
        end: Offset,
    ) -> Result<bool, CopyError> {
        let partition = &self.led.partition;
        if logs.here.start >= logs.source.start || end == logs.here.end {
            return Ok(true);
        }
        let archive = state_after_cut(&self.mirror.context.archiver, partition, end).await;
        let archive = archive.map_err(CopyError::local)?;
        let archive_end = archive.map(|state| state.end());
        if archive_end.unwrap_or(logs.copy_start) >= logs.source.start {
            return Ok(true);
        }
        let first_needed = archive
            .filter(|state| !state.is_empty())
            .map_or(end, |state| state.end());
        let driver = partition.driver();
        let log = driver.log();
        let first_entry = log.manifest_of_start().end().offset;
        Ok(
            log.damages().is_empty()
                && log.log_start_offset() <= first_needed
                && first_entry <= end,
        )
    }

    async fn compared_logs(&self) -> Result<ComparedLogs, CopyError> {
        let key = &self.led.key;
        let partition = &self.led.partition;
        // Batches that became visible only after the comparison would be saved, although the source may have them.
        let own_end = partition.driver().staged_offset();
        if partition.driver().high_watermark() < own_end {
            tracing::debug!("a resync waits until the last batches are replicated");
            return Err(CopyError::local("the last records are not replicated yet"));
        }
        let is_compacted = self.is_compacted_on_a_side().await?;
        let promotion = self.promotion().await?;
        let start = self.source.offset(key, OffsetSpec::LogStart).await?;
        let end = self.source.offset(key, OffsetSpec::HighWatermark).await?;
        Ok(ComparedLogs {
            here: partition.driver().earliest_offset()..own_end,
            source: start..end,
            copy_start: self.linked().map_or(Offset::ZERO, |linked| linked.start),
            promotion,
            is_compacted,
        })
    }

    fn linked(&self) -> Option<&LinkedPartition> {
        self.link.partition(self.led.partition.id().partition)
    }

    /// The offset of the later promotion, of this side or of the source.
    ///
    /// It is zero for a topic that was following. An operator resyncs such a copy to repair it, so all of it is compared.
    async fn promotion(&self) -> Result<Offset, CopyError> {
        let own = self.linked().and_then(|linked| linked.end);
        // Below this level the topic is always deleted, and its source may not tell its promotion.
        let Some(own) = own.filter(|_| self.mirror.shard().image().level() >= LOG_CUTS_LEVEL)
        else {
            return Ok(Offset::ZERO);
        };
        let partition = BTreeMap::from([(self.led.key.clone(), self.led.partition.topic_id())]);
        let at_source = self.source.promotions(None, &partition).await?;
        Ok(at_source.into_values().fold(own, Offset::max))
    }

    async fn shared_prefix(&self, logs: &ComparedLogs) -> Result<SharedPrefix, CopyError> {
        let lowest = logs.source.start.max(logs.here.start);
        let end = logs.source.end.min(logs.here.end);
        // A comparison has to see the whole of each transaction whose outcome may differ: those that are open on a side, and
        // those that a side has aborted.
        let stable_at_source = self
            .source
            .offset(&self.led.key, OffsetSpec::LastStable)
            .await?;
        let stable_here = self.led.partition.driver().last_stable_offset();
        let promotion = match logs.is_compacted {
            true => Offset::ZERO,
            false => logs
                .promotion
                .min(stable_at_source)
                .min(stable_here)
                .min(end),
        };
        for start in comparison_starts(lowest, promotion) {
            if start == lowest {
                break;
            }
            let start = self.start_of_aborted(start).await?.max(lowest);
            let shared = self.compare_range(logs, start..end).await?;
            if shared.end > logs.here.start {
                tracing::debug!(%start, "a resync has found a shared batch before the promotion");
                return Ok(shared);
            }
        }
        self.compare_range(logs, lowest..end).await
    }

    fn sides(&self) -> [Side<'_>; 2] {
        [
            Side::Here(&self.mirror.context, &self.led.partition),
            Side::Source(self.source, &self.led.key),
        ]
    }

    /// The first offset of the transactions that are open at `offset`, and that either side has aborted.
    async fn start_of_aborted(&self, offset: Offset) -> Result<Offset, CopyError> {
        let mut start = offset;
        for side in self.sides() {
            let of_side = Reader::start_of_aborted(side, offset).await;
            start = start.min(of_side?);
        }
        Ok(start)
    }

    /// Compares up to the first difference. The records before `offsets` count as shared only if the first batches agree.
    async fn compare_range(
        &self,
        logs: &ComparedLogs,
        offsets: Range<Offset>,
    ) -> Result<SharedPrefix, CopyError> {
        let reader = |side| Reader::new(side, offsets.clone(), Isolation::ReadUncommitted);
        let [mut here, mut at_source] = self.sides().map(reader);
        let mut shared = SharedPrefix::new(logs.here.start, logs.is_compacted);
        while let Some([ours, theirs]) = here.next_pair(&mut at_source).await? {
            if shared.add(ours.as_ref(), theirs.as_ref()).is_break() {
                break;
            }
        }
        Ok(shared)
    }

    /// A topic that is being resynced no longer takes the source's settings, so the two policies may differ.
    async fn is_compacted_on_a_side(&self) -> Result<bool, CopyError> {
        if self.led.partition.config().cleanup_policy.compact {
            return Ok(true);
        }
        let names = [self.led.topic().to_owned()];
        let settings = self.source.existing_settings(&names).await?;
        let is_compacted = settings.values().any(SourceSettings::is_compacted);
        if is_compacted {
            tracing::debug!("a resync compares a topic that only the source compacts");
        }
        Ok(is_compacted)
    }

    /// Whether the source's topic has too few partitions to contain this one.
    async fn is_missing_at_source(&self) -> Result<bool, CopyError> {
        let name = self.led.topic();
        let metadata = self.source.metadata(Some(&[name.to_owned()])).await?;
        let Some(Ok(topic)) = metadata.topics.get(name) else {
            return Ok(false);
        };
        Ok(usize::try_from(self.led.index()).is_ok_and(|index| index >= topic.leaders.len()))
    }
}
