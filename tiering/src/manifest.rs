//! The manifest lists the objects of an archive. It is written beside them, for people, for
//! recovery, and for a quick start of new leaders.
//!
//! A [`ManifestHead`] lists recent objects individually, and older ones by the [`SealedList`] that
//! contains them. Both are JSON (module `json`), so that anybody can inspect an archive with `jq`
//! or a query engine. Lists are written once, and the head is replaced.
//!
//! Invariants of a manifest that was read:
//! - The lists and then the recent objects are adjacent, without gaps or overlaps.
//! - Unless the archive is empty, the first one contains `start`, and the last one ends at `end`.

mod json;

use std::ops::Range;

use klamm_model::{LeaderEpoch, Limit, Offset, Timestamp, TopicName};
use klamm_storage::{EpochEntry, GroupId};

use crate::archived_object::ArchivedObject;

/// Number of objects in a sealed list. When there are this many recent objects, they become a list.
pub const SEAL_OBJECTS: usize = 1_000;

/// Size of a sealed list as JSON, in bytes. Objects that reach it also become a list.
pub const SEAL_BYTES: Limit<usize> = Limit::new(256 << 10, 500);

/// Size limit for reading a head or list. It allows for far more than a million lists in a head.
pub const MANIFEST_BYTES_MAX: u64 = 256 << 20;

/// The owner of an archive, which is named in every object of a manifest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchiveOwner {
    /// The id of the cluster.
    pub cluster_id: String,
    /// The name of the topic at the time of writing, only for information.
    pub topic: TopicName,
    /// The topic id and partition.
    pub group: GroupId,
}

/// The part of a manifest that changes: the recent objects, and the sealed lists of older ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ManifestHead {
    /// The owner of the archive.
    pub owner: ArchiveOwner,
    /// The leader epoch in which the head was written. A head is never replaced by one with an
    /// earlier epoch.
    pub leader_epoch: LeaderEpoch,
    /// Increases with every head.
    pub sequence: u64,
    /// The first offset that can be read. It may be within the first object.
    pub start: Offset,
    /// The offset after the last archived one.
    pub end: Offset,
    /// The leader epochs of the records, each with its first offset, both in ascending order.
    pub epochs: Vec<EpochEntry>,
    /// The older objects, in order.
    pub sealed: Vec<SealedRange>,
    /// The newer objects, in order.
    pub recent: Vec<ArchivedObject>,
}

/// The summary of a sealed list in the head.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SealedRange {
    /// The offsets of its objects.
    pub range: Range<Offset>,
    /// Number of objects.
    pub objects: u64,
    /// Total size of their batches in bytes.
    pub bytes: u64,
    /// The latest timestamp of any batch; `None` if it is not known for all objects.
    pub max_timestamp: Option<Timestamp>,
}

/// A list of older objects, which is written once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SealedList {
    /// The owner of the archive.
    pub owner: ArchiveOwner,
    /// The objects in order; at least one.
    pub objects: Vec<ArchivedObject>,
}

/// The reason why a manifest cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ManifestError {
    /// The manifest was written by a newer version of Klamm, and must not be replaced.
    #[error(
        "the manifest has a newer version version={version} known={}",
        crate::layout::LAYOUT_VERSION
    )]
    Newer {
        /// The version of the manifest.
        version: u64,
    },
    /// The manifest is not valid JSON, or a field is missing or invalid.
    #[error("the manifest is damaged: {0}")]
    Damaged(String),
    /// There are gaps or overlaps between the ranges.
    #[error("the manifest has a gap or an overlap at={at}")]
    Ranges {
        /// The offset at which the next range should start, or the last one should end.
        at: Offset,
    },
    /// The manifest belongs to another partition or cluster.
    #[error("the manifest belongs to another partition or cluster")]
    Foreign,
}

impl ManifestHead {
    /// Checks that there are no gaps and no overlaps.
    pub fn check(&self) -> Result<(), ManifestError> {
        let sealed = self.sealed.iter().map(|list| list.range.clone());
        let recent = self.recent.iter().map(|object| object.base()..object.end());
        check_ranges(sealed.chain(recent), self.start..self.end)
    }

    /// Checks that the head belongs to this partition and cluster.
    pub(crate) fn check_owner(&self, owner: &ArchiveOwner) -> Result<(), ManifestError> {
        check_owner(&self.owner, owner)
    }
}

impl SealedList {
    /// The summary for the head.
    pub fn summary(&self) -> SealedRange {
        SealedRange::of(&self.objects)
    }

    /// Checks that this is the list that a head refers to.
    pub(crate) fn check(
        &self,
        owner: &ArchiveOwner,
        expected: &SealedRange,
    ) -> Result<(), ManifestError> {
        check_owner(&self.owner, owner)?;
        let summary = self.summary();
        let matches_summary =
            (summary.objects, summary.bytes) == (expected.objects, expected.bytes);
        if !matches_summary {
            let reason = "a sealed list does not match its summary in the head";
            return Err(ManifestError::Damaged(reason.to_owned()));
        }
        check_ranges(ranges(&self.objects), expected.range.clone())
    }
}

impl SealedRange {
    /// # Panics
    /// There must be at least one object.
    pub(crate) fn of(objects: &[ArchivedObject]) -> Self {
        let first = objects.first().expect("a list has at least one object");
        let last = objects.last().expect("a list has at least one object");
        let times: Option<Vec<_>> = objects.iter().map(ArchivedObject::max_timestamp).collect();
        Self {
            range: first.base()..last.end(),
            objects: objects.len() as u64,
            bytes: objects.iter().map(|object| object.bytes).sum(),
            max_timestamp: times.and_then(|times| times.into_iter().max()),
        }
    }
}

pub(crate) fn ranges(objects: &[ArchivedObject]) -> impl Iterator<Item = Range<Offset>> {
    objects.iter().map(|object| object.base()..object.end())
}

/// Checks that the ranges are adjacent and cover `whole`. The first one may start earlier.
fn check_ranges(
    ranges: impl Iterator<Item = Range<Offset>>,
    whole: Range<Offset>,
) -> Result<(), ManifestError> {
    let mut end = None;
    for range in ranges {
        let is_next = match end {
            None => range.start <= whole.start && whole.start < range.end,
            Some(end) => end == range.start,
        };
        if !is_next || range.start >= range.end {
            let at = end.unwrap_or(whole.start);
            return Err(ManifestError::Ranges { at });
        }
        end = Some(range.end);
    }
    match end.unwrap_or(whole.start) == whole.end {
        true => Ok(()),
        false => Err(ManifestError::Ranges { at: whole.end }),
    }
}

fn check_owner(found: &ArchiveOwner, expected: &ArchiveOwner) -> Result<(), ManifestError> {
    // The name is not compared, since topics may be renamed.
    let is_same = found.group == expected.group && found.cluster_id == expected.cluster_id;
    is_same.then_some(()).ok_or(ManifestError::Foreign)
}

/// Number of objects that should become a list now; 0 if there are too few.
pub(crate) fn sealable(objects: &[ArchivedObject]) -> usize {
    let mut bytes = 0;
    for (nth, object) in objects.iter().enumerate() {
        bytes += json::object_bytes(object);
        if nth + 1 == SEAL_OBJECTS || bytes >= SEAL_BYTES.get() {
            return nth + 1;
        }
    }
    0
}

#[cfg(test)]
mod tests;
