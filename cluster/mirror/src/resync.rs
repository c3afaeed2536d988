//! Decides whether a `resync` can keep the records that both sides have, and where its comparison begins.
//!
//! A kept log is cut at the first difference. If one partition cannot be kept, the topic is deleted and copied again.

use std::ops::Range;

use klamm_metadata::controller::CutProposal;
use klamm_metadata::image::PROMOTION_SETTING_PREFIX;
use klamm_metadata::{LogCut, LogEnd};
use klamm_model::archive::ArchiveState;
use klamm_model::{LogIndex, Offset, Term, TopicId};
use serde::{Deserialize, Serialize};

use crate::shared_prefix::SharedPrefix;

/// Each attempt to find a shared batch goes back this many times further than the last.
const STEP_FACTOR: i64 = 16;

/// The offsets from which a comparison tries to begin, until it finds a shared batch there. The last one is `lowest`.
///
/// Below the offset of a `promotion`, one log was copied from the other, so one shared batch there proves all earlier ones.
/// The last batches may differ nevertheless: a failover appends markers, and the old primary may have lost its end.
/// Beyond the promotion, equal batches prove nothing, because producers repeat their last ones on the new primary.
pub fn comparison_starts(lowest: Offset, promotion: Offset) -> Vec<Offset> {
    let distances =
        std::iter::successors(Some(1_i64), |distance| distance.checked_mul(STEP_FACTOR));
    let distances = distances.take_while(|distance| *distance < promotion.since(lowest));
    let starts = distances.map(|distance| Offset::new(promotion.get() - distance));
    starts.chain([lowest]).collect()
}

/// The name of the setting in which a source tells the promotion of a partition.
pub fn promotion_setting(partition: i32) -> String {
    format!("{PROMOTION_SETTING_PREFIX}{partition}")
}

/// The offset in a value of the [`promotion_setting`], if the source has copied the topic with the id `own`.
pub fn parse_promotion(value: &str, own: TopicId) -> Option<Offset> {
    let (copied, offset) = value.split_once(' ')?;
    let offset = Offset::checked(offset.parse().ok()?)?;
    (TopicId::parse(copied)? == own).then_some(offset)
}

/// One partition on both sides.
#[derive(Clone, Debug)]
pub struct ComparedLogs {
    /// The offsets here, including those in the archive.
    pub here: Range<Offset>,
    /// The offsets at the source.
    pub source: Range<Offset>,
    /// The offset at which the copy here has begun. With `--since`, it leaves out older records.
    pub copy_start: Offset,
    /// The offset below which one log was copied from the other; zero if unknown.
    pub promotion: Offset,
    /// Whether either side compacts the topic.
    pub is_compacted: bool,
}

impl ComparedLogs {
    /// The offset at which the log is cut, if it has diverged. `None` if the source's records cannot continue it.
    pub fn kept_end(&self, shared: &SharedPrefix) -> Option<Offset> {
        // Compaction may have removed a shared value in favour of a record that is cut, or a tombstone at the source.
        if self.is_compacted || self.copy_start > self.source.start {
            return None;
        }
        if shared.end > self.here.start {
            // The archive and the table have the outcome of each transaction, so undecided ones are cut whole.
            let end = shared.first_undecided().unwrap_or(shared.end);
            return (end >= self.here.start).then_some(end);
        }
        // No batch is shared. So the expired records may have been the first difference, and may have rows in a table.
        let has_never_expired = self.here.start == Offset::ZERO;
        let is_empty_copy = self.here.is_empty() && self.here.start <= self.promotion;
        let continues = (self.source.start..=self.source.end).contains(&self.here.start);
        (continues && (has_never_expired || is_empty_copy)).then_some(self.here.start)
    }
}

/// A [`CutProposal`] on its way from a leader to the controller.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ProposedCut {
    replica: u64,
    unclean_elections: u64,
    last_term: u64,
    last_index: u64,
    log_end: i64,
    kept_end: i64,
    archive: Option<Vec<u8>>,
}

impl From<CutProposal> for ProposedCut {
    fn from(proposal: CutProposal) -> Self {
        Self {
            replica: proposal.replica,
            unclean_elections: proposal.unclean_elections,
            last_term: proposal.log_end.term.get(),
            last_index: proposal.log_end.index.0,
            log_end: proposal.log_end.offset.get(),
            kept_end: proposal.cut.end.get(),
            archive: proposal.cut.archive.map(|state| state.encode().to_vec()),
        }
    }
}

impl ProposedCut {
    /// `None` if a number is impossible.
    pub fn parse(&self) -> Option<CutProposal> {
        let archive = self.archive.as_deref().map(ArchiveState::decode);
        Some(CutProposal {
            replica: self.replica,
            unclean_elections: self.unclean_elections,
            log_end: LogEnd {
                term: Term::new(self.last_term),
                index: LogIndex(self.last_index),
                offset: Offset::checked(self.log_end)?,
            },
            cut: LogCut {
                end: Offset::checked(self.kept_end)?,
                archive: archive.transpose().ok()?,
                is_done: false,
            },
        })
    }
}

#[cfg(test)]
mod tests {
    use klamm_model::RecordBatch;

    use super::*;
    use crate::testing::{batch, of_transaction};

    fn logs(here: Range<i64>, source: Range<i64>) -> ComparedLogs {
        let offsets = |range: Range<i64>| Offset::new(range.start)..Offset::new(range.end);
        ComparedLogs {
            here: offsets(here),
            source: offsets(source),
            copy_start: Offset::ZERO,
            promotion: Offset::ZERO,
            is_compacted: false,
        }
    }

    fn kept_end(logs: &ComparedLogs, shared_batches: &[RecordBatch]) -> Option<i64> {
        let mut shared = SharedPrefix::new(logs.here.start, false);
        for batch in shared_batches {
            assert!(shared.add(Some(batch), Some(batch)).is_continue());
        }
        logs.kept_end(&shared).map(Offset::get)
    }

    #[test]
    fn a_comparison_goes_back_from_the_promotion_in_growing_steps() {
        let starts = |lowest, promotion| {
            let starts = comparison_starts(Offset::new(lowest), Offset::new(promotion));
            Vec::from_iter(starts.into_iter().map(Offset::get))
        };
        assert_eq!(starts(10, 1_000), [999, 984, 744, 10]);
        assert_eq!(starts(10, 11), [10]);
        assert_eq!(starts(10, 0), [10]);
        assert_eq!(starts(0, i64::MAX).len(), 17);
    }

    #[test]
    fn a_promotion_counts_only_for_the_topic_that_was_copied() {
        let own = TopicId::from_bytes([1; 16]);
        let other = TopicId::from_bytes([2; 16]);
        let value = format!("{own} 17");
        assert_eq!(parse_promotion(&value, own), Some(Offset::new(17)));
        assert_eq!(parse_promotion(&value, other), None);
        assert_eq!(parse_promotion(&format!("{own} -1"), own), None);
    }

    #[test]
    fn a_log_is_cut_at_the_first_difference_or_before_an_undecided_transaction() {
        let logs = logs(0..9, 0..20);
        assert_eq!(kept_end(&logs, &[batch(3..5, 1)]), Some(5));
        let with_transaction = [of_transaction(2, 7), batch(3..5, 1)];
        assert_eq!(kept_end(&logs, &with_transaction), Some(2));
    }

    #[test]
    fn a_log_that_lacks_records_of_the_source_is_not_kept() {
        let shared = [batch(5..6, 1)];
        let compacted = ComparedLogs {
            is_compacted: true,
            ..logs(0..9, 0..20)
        };
        assert_eq!(kept_end(&compacted, &shared), None);
        let since = ComparedLogs {
            copy_start: Offset::new(4),
            ..logs(4..9, 0..20)
        };
        assert_eq!(kept_end(&since, &shared), None);
    }

    #[test]
    fn without_a_shared_batch_only_logs_without_an_unknown_past_are_kept() {
        assert_eq!(kept_end(&logs(0..3, 0..20), &[]), Some(0));
        assert_eq!(kept_end(&logs(0..3, 5..20), &[]), None);
        assert_eq!(kept_end(&logs(4..9, 0..20), &[]), None);
        assert_eq!(kept_end(&logs(9..9, 9..20), &[]), None);
        let expired = ComparedLogs {
            promotion: Offset::new(9),
            ..logs(9..9, 9..20)
        };
        assert_eq!(kept_end(&expired, &[]), Some(9));
    }
}
