//! Keeps a rebuild from giving up rows without the operator's consent.

use std::sync::Arc;

use roaring::RoaringTreemap;

use super::records::{self, RecordSet};
use super::{Rebuild, UNFINISHED};
use crate::error::LakeError;

impl Rebuild {
    /// Fails if a loss was noted that the operator has not accepted. A dry run only reports its losses.
    pub(super) fn check_losses(&self) -> Result<(), LakeError> {
        let may_continue = self.options.accepts_loss || self.options.is_dry_run;
        match self.outcome.losses.first() {
            Some(loss) if !may_continue => Err(LakeError::LossNotAccepted(loss.clone())),
            _ => Ok(()),
        }
    }

    /// Counts it as a loss if a rolled back table lacks rows from before the start of the archive. Unused files may have
    /// their only copy, and those are deleted once a rebuild of all days has declared the table complete.
    pub(super) async fn check_missing_rows(
        &mut self,
        rebuilt: &Arc<RecordSet>,
    ) -> Result<(), LakeError> {
        if self.options.days.is_some() || !self.may_lack_rows().await? {
            return Ok(());
        }
        let mut kept = RecordSet::default();
        for side in &self.readable {
            kept.extend(self.survey(*side, rebuilt).await?.kept);
        }
        for (partition, end) in &self.ends {
            let archive_start = rebuilt
                .of(*partition)
                .min()
                .unwrap_or(end.get().unsigned_abs());
            let mut expired = RoaringTreemap::new();
            expired.insert_range(0..archive_start);
            // This is an upper bound: nothing tells any more which of these offsets were transaction markers or erased.
            let missing = records::summary(&(expired - kept.of(*partition)));
            if let Some(offsets) = missing.range {
                self.outcome.losses.push(format!(
                    "up to {} rows of partition {}, with offsets {} to {}, are in neither the table nor the \
                     archive; unused files that may still have them are deleted after the rebuild",
                    missing.count, partition.0, offsets.start(), offsets.end()
                ));
            }
        }
        self.check_losses()
    }

    /// Whether a table is incomplete for another reason than an interrupted rebuild.
    async fn may_lack_rows(&self) -> Result<bool, LakeError> {
        for side in &self.readable {
            let version = self.lake.table(*side).current().await?;
            if let Some(LakeError::Incomplete(reason)) = version.incompleteness()
                && !reason.starts_with(UNFINISHED)
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
