//! Merges small files. `maintenance/merging.rs` chooses them.

use super::reading::{rewriter_for, run_blocking};
use super::{Deletes, Effect, Replacement, Table};
use crate::error::LakeError;
use crate::version::{LiveFile, Version};

/// Bytes of files that are read together, and become one row group.
const ROW_GROUP_BYTES: u64 = 16 << 20;

/// The result of a merge.
#[derive(Default)]
pub(crate) struct MergeOutcome {
    /// The files that were replaced; none if one of them has changed meanwhile.
    pub(crate) merged: Vec<LiveFile>,
    /// The files that were left as they are, because their columns cannot be converted exactly.
    pub(crate) inconvertible: Vec<LiveFile>,
}

impl Table {
    /// Makes one file of each bin, in one commit.
    pub(crate) async fn merge(
        &self,
        version: &Version,
        deletes: &Deletes,
        bins: &[Vec<LiveFile>],
    ) -> Result<MergeOutcome, LakeError> {
        let mut replacement =
            Replacement::new(self, version, deletes).with_effect(Effect::Rearrangement);
        let mut outcome = MergeOutcome::default();
        for bin in bins {
            let first = self.key_of(&bin[0])?;
            let mut rewriter = rewriter_for(&version.metadata.columns)?;
            let mut sources = Vec::new();
            // 1. Copy the rows, except those that engines have deleted by position. Such deletes name the old
            //    files, and would not apply to the new one.
            for files in row_groups(bin) {
                let mut accepted = Vec::new();
                for (input, file) in self
                    .open(version, deletes, files)
                    .await?
                    .into_iter()
                    .zip(files)
                {
                    if rewriter.accepts(&input) {
                        accepted.push(input);
                        sources.push(file.clone());
                    } else {
                        outcome.inconvertible.push(file.clone());
                    }
                }
                rewriter = run_blocking(&first, move || rewriter.add(&accepted).map(|()| rewriter))
                    .await?;
            }
            // 2. Write the merged file. No query sees it yet.
            if sources.len() > 1 || sources.iter().any(|file| !deletes.only_of(file).is_empty()) {
                let damaged = LakeError::damaged(&first);
                let content =
                    run_blocking(&first, move || rewriter.finish().map_err(damaged)).await?;
                replacement.replace(sources, content).await?;
            }
        }
        // 3. Remove the old files and add the new ones in one commit, so that every snapshot has each row once. The
        //    commit is rejected if one of the old files has changed meanwhile.
        let merged = replacement.removed().to_vec();
        if !merged.is_empty() && replacement.commit(|_| true).await? {
            outcome.merged = merged;
        }
        Ok(outcome)
    }
}

/// Splits files into runs of about [`ROW_GROUP_BYTES`].
pub(crate) fn row_groups(files: &[LiveFile]) -> Vec<&[LiveFile]> {
    let mut bytes = 0;
    let is_last = |file: &LiveFile| {
        bytes += file.file().bytes;
        let is_full = bytes >= ROW_GROUP_BYTES;
        if is_full {
            bytes = 0;
        }
        is_full
    };
    files.split_inclusive(is_last).collect()
}
