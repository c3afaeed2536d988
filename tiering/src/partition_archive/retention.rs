//! Determines which objects exceed the retention limits, and removes them from the archive.

use std::ops::Range;

use klamm_model::{Offset, Timestamp};
use klamm_storage::GroupId;

use super::requests::list_of;
use super::{ArchiveError, PartitionArchive};
use crate::archived_object::ArchivedObject;
use crate::layout::{self, ArchiveKey, ObjectName};
use crate::listing::list_keys;
use crate::manifest::SealedRange;
use crate::object_store::ObjectKey;

/// The retention limits of a partition (`retention.ms`, `retention.bytes`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RetentionLimits {
    /// Objects whose records are all earlier than this expire; `None` means no limit.
    pub oldest: Option<Timestamp>,
    /// The maximum size of the whole partition in bytes, whether archived or not; `None` means no
    /// limit.
    pub bytes_max: Option<u64>,
    /// Size of the records that are not archived yet, in bytes.
    pub bytes_beyond: u64,
}

/// The oldest objects that exceed the retention limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExpiredObjects {
    /// Number of objects.
    pub objects: u64,
    /// Total size of their batches in bytes.
    pub bytes: u64,
    /// The start of the archive without these objects.
    pub start: Offset,
}

/// Objects and lists that no longer belong to an archive. They may be deleted when no reader uses
/// them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RemovedObjects {
    /// The objects completely below the new start.
    pub objects: Vec<ObjectName>,
    /// The ranges of the sealed lists completely below the new start.
    pub lists: Vec<Range<Offset>>,
}

impl RemovedObjects {
    /// The keys to delete, in a safe order: batches last, since everything else can be rebuilt from
    /// them.
    pub fn keys(&self, group: GroupId) -> Vec<ObjectKey> {
        let lists = self
            .lists
            .iter()
            .map(|range| layout::sealed_key(group, range));
        let objects = self.objects.iter();
        let objects =
            objects.flat_map(|name| [layout::index_key(group, name), layout::log_key(group, name)]);
        lists.chain(objects).collect()
    }
}

impl PartitionArchive {
    /// Moves the start of the archive after the group has committed it, and returns what is
    /// completely below it. Each object is returned only once. If the process ends before deleting
    /// it, only a listing finds it again. A start that is not higher than the current one has no
    /// effect, and one above the end counts as the end.
    ///
    /// # Errors
    /// A list that starts below the new start cannot be read. Nothing has changed in this case.
    pub async fn remove_below(&self, start: Offset) -> Result<RemovedObjects, ArchiveError> {
        let before = self.range();
        let start = start.min(before.end);
        let mut removed = RemovedObjects::default();
        if start <= before.start {
            return Ok(removed);
        }
        let is_removed = |end: Offset| before.start < end && end <= start;
        let (sealed, recent) = self.parts();
        for list in sealed.iter().filter(|list| list.range.start < start) {
            let objects = list_of(&*self.store, &self.owner, list).await?;
            let objects = objects.iter().filter(|object| is_removed(object.end()));
            removed.objects.extend(objects.map(|object| object.name));
        }
        let recent = recent.iter().filter(|object| is_removed(object.end()));
        removed.objects.extend(recent.map(|object| object.name));
        let lists = sealed.iter().map(|list| list.range.clone());
        removed
            .lists
            .extend(lists.filter(|range| is_removed(range.end)));
        self.view.lock().forget_below(start);
        Ok(removed)
    }

    /// The keys completely below the start that still exist, because the process that should have
    /// deleted them has ended. They are in the order of [`RemovedObjects::keys`].
    ///
    /// # Errors
    /// The store cannot be listed.
    pub async fn left_behind(&self) -> Result<Vec<ObjectKey>, ArchiveError> {
        let group = self.group();
        let start = self.range().start;
        let mut keys = Vec::new();
        for prefix in [
            layout::manifest_prefix(group),
            layout::objects_prefix(group),
        ] {
            let is_below = |key: &ObjectKey| match ArchiveKey::parse(key) {
                Some(ArchiveKey::SealedList(_, range)) => range.end <= start,
                Some(ArchiveKey::Log(_, name) | ArchiveKey::Index(_, name)) => name.end() <= start,
                Some(ArchiveKey::Head(_) | ArchiveKey::Mark) | None => false,
            };
            keys.extend(list_keys(&*self.store, &prefix, is_below).await?);
        }
        Ok(keys)
    }

    /// Total size of the objects that contain `offset` or later ones, in bytes.
    ///
    /// # Errors
    /// The list that contains `offset` cannot be read.
    pub async fn bytes_from(&self, offset: Offset) -> Result<u64, ArchiveError> {
        let (sealed, recent) = self.parts();
        let mut bytes = bytes_above(&recent, offset);
        for list in sealed.iter().filter(|list| list.range.end > offset) {
            bytes += match list.range.start >= offset {
                true => list.bytes,
                false => bytes_above(&list_of(&*self.store, &self.owner, list).await?, offset),
            };
        }
        Ok(bytes)
    }

    /// The oldest objects that exceed the limits, by Kafka's rule for segments: starting with the
    /// oldest, an object expires if all its records are too old, or if the partition is still at
    /// least as large as the limit without it.
    ///
    /// # Errors
    /// As for [`find_time`](Self::find_time).
    pub async fn expired(&self, limits: RetentionLimits) -> Result<ExpiredObjects, ArchiveError> {
        let Range { start, end } = self.range();
        let total = self.bytes_from(start).await? + limits.bytes_beyond;
        let mut excess = limits.bytes_max.map_or(0, |max| total.saturating_sub(max));
        let mut expired = ExpiredObjects {
            objects: 0,
            bytes: 0,
            start,
        };
        while expired.start < end {
            let Some(object) = self.find(expired.start).await? else {
                break;
            };
            let is_too_much = excess >= object.bytes && excess > 0;
            if !is_too_much && !self.is_too_old(&object, limits.oldest).await? {
                break;
            }
            excess = excess.saturating_sub(object.bytes);
            expired.objects += 1;
            expired.bytes += object.bytes;
            expired.start = object.end();
        }
        Ok(expired)
    }

    /// Whether all records of an object are too old. Without timestamps, it never is.
    async fn is_too_old(
        &self,
        object: &ArchivedObject,
        oldest: Option<Timestamp>,
    ) -> Result<bool, ArchiveError> {
        let Some(oldest) = oldest else {
            return Ok(false);
        };
        let latest = self.details(object).await?.max_timestamp;
        Ok(latest.millis() >= 0 && latest < oldest)
    }

    pub(super) fn parts(&self) -> (Vec<SealedRange>, Vec<ArchivedObject>) {
        let view = self.view.lock();
        (view.sealed.clone(), view.recent.clone())
    }
}

fn bytes_above(objects: &[ArchivedObject], offset: Offset) -> u64 {
    let above = objects.iter().filter(|object| object.end() > offset);
    above.map(|object| object.bytes).sum()
}
