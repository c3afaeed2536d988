//! Keeps a rebuild from giving up rows without the operator's consent.

use std::sync::Arc;

use klamm_model::{Offset, PartitionIndex};
use roaring::RoaringTreemap;

use super::Rebuild;
use crate::error::LakeError;
use crate::record_set::{self, RecordSet};

impl Rebuild {
    /// Fails if a loss was noted that the operator has not accepted. A dry run only reports its losses.
    pub(super) fn check_losses(&self) -> Result<(), LakeError> {
        let may_continue = self.options.accepts_loss || self.options.is_dry_run;
        match self.outcome.losses.first() {
            Some(loss) if !may_continue => Err(LakeError::LossNotAccepted(loss.clone())),
            _ => Ok(()),
        }
    }

    /// Fails if rows would be given up that a rollback has removed, unless the operator accepts that.
    pub(super) async fn check_missing_rows(
        &mut self,
        rebuilt: &Arc<RecordSet>,
    ) -> Result<(), LakeError> {
        // Reading the tables takes long, and is needless if the archive has all records.
        let lacks_records = self
            .ends
            .iter()
            .any(|(partition, end)| !self.not_archived(*partition, *end, rebuilt).is_empty());
        if !self.may_give_up_rows() || !lacks_records {
            return Ok(());
        }
        let mut kept = RecordSet::default();
        for side in &self.readable {
            kept.extend(self.survey(*side, rebuilt).await?.kept);
        }
        self.note_missing_rows(rebuilt, &kept);
        self.check_losses()
    }

    /// Notes a loss if a marked table lacks rows whose records are not in the archive either. `kept` are the
    /// records that were not rebuilt, but still have rows.
    pub(super) fn note_missing_rows(&mut self, rebuilt: &RecordSet, kept: &RecordSet) {
        if !self.may_give_up_rows() {
            return;
        }
        for (partition, end) in &self.ends {
            // This is an upper bound: nothing tells any more which of these offsets were transaction markers or erased.
            let missing = self.not_archived(*partition, *end, rebuilt) - kept.of(*partition);
            let missing = record_set::summary(&missing);
            if let Some(offsets) = missing.range {
                self.outcome.losses.push(format!(
                    "up to {} rows of partition {}, with offsets {} to {}, are in neither the table nor the \
                     archive; unused files that may still have them are deleted after the rebuild",
                    missing.count, partition.0, offsets.start(), offsets.end()
                ));
            }
        }
    }

    /// Whether this rebuild is going to remove a mark that protects unused files.
    fn may_give_up_rows(&self) -> bool {
        self.options.days.is_none() && self.marks.may_lack_rows()
    }

    /// The offsets below `end` whose records may have left the archive by retention or compaction.
    fn not_archived(
        &self,
        partition: PartitionIndex,
        end: Offset,
        rebuilt: &RecordSet,
    ) -> RoaringTreemap {
        let archived = rebuilt.of(partition);
        let end = end.get().unsigned_abs();
        // Without compaction, the gaps between archived records are transaction markers, aborted or erased.
        let limit = match archived.min() {
            Some(first) if !self.options.is_compacted => first,
            _ => end,
        };
        let mut offsets = RoaringTreemap::new();
        offsets.insert_range(0..limit);
        offsets - archived
    }
}
