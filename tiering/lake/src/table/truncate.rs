//! Takes a partition's rows back to an earlier offset, after its disks were restored from a backup.

use std::collections::BTreeSet;
use std::ops::Range;

use bytes::Bytes;
use klamm_model::{Offset, PartitionIndex};
use klamm_tiering::layout;

use super::{Replacement, Table};
use crate::error::LakeError;
use crate::progress::Progress;
use crate::rewrite::Input;
use crate::version::{LiveFile, Version};

/// The two parts of a file.
struct SplitFile {
    lost: Bytes,
    kept: Option<Bytes>,
}

impl Table {
    /// Removes a partition's rows at or after `end`, while the partition is at the position `position`. They are
    /// kept under `lost/`, because their records may exist nowhere else. Returns `false` if the partition
    /// has moved.
    ///
    /// # Errors
    /// The rows cannot be removed now. Some may be gone.
    pub(crate) async fn truncate(
        &self,
        partition: PartitionIndex,
        position: Progress,
        end: Offset,
    ) -> Result<bool, LakeError> {
        let is_unmoved = |version: &Version| version.progress(partition) == Some(position);
        // Files that were read and have no such rows. If a file has several partitions, its bounds may keep
        // selecting it.
        let mut checked = BTreeSet::new();
        loop {
            let version = self.current().await?;
            let is_candidate = |live: &LiveFile| {
                !live.lacks_records
                    && live.file().may_have(partition, end)
                    && !checked.contains(&live.file().path)
            };
            let candidates = self.select(&version, is_candidate).await?;
            if candidates.is_empty() || !is_unmoved(&version) {
                return Ok(is_unmoved(&version));
            }
            let deletes = self.deletes(&version).await?;
            for file in candidates {
                let parts = self.with_input(&version, &deletes, &file, move |input| {
                    split(input, partition, end..position.end)
                });
                let Some(SplitFile { lost, kept }) = parts.await? else {
                    checked.insert(file.entry.file.path);
                    continue;
                };
                let key =
                    self.files
                        .folder
                        .rewritten_key(file.file().day(), 0, self.files.host.random());
                let key = layout::lost_key(&key).expect("the key is short");
                // The copy is written before the commit, so that a crash between the two loses nothing.
                self.files.put(&key, lost).await?;
                let mut replacement = Replacement::new(self, &version, &deletes);
                replacement.replace(vec![file], kept).await?;
                replacement.commit(is_unmoved).await?;
                tracing::warn!(moved_to = %key,
                    "moved rows out of their table, because the disks are older: their offsets become rows again");
            }
        }
    }
}

/// Separates the rows of some offsets from the others; `None` if there are none.
fn split(
    mut input: Input,
    partition: PartitionIndex,
    offsets: Range<Offset>,
) -> Result<Option<SplitFile>, LakeError> {
    let mut without_lost = input.dropped.clone();
    let mut without_kept = input.dropped.clone();
    input.scan(|row| {
        match row
            .record
            .is_some_and(|record| record.partition == partition && offsets.contains(&record.offset))
        {
            true => without_lost.insert(row.position),
            false => without_kept.insert(row.position),
        };
    })?;
    input.dropped = without_kept;
    let Some(lost) = input.remaining_rows()? else {
        return Ok(None);
    };
    input.dropped = without_lost;
    Ok(Some(SplitFile {
        lost,
        kept: input.remaining_rows()?,
    }))
}
