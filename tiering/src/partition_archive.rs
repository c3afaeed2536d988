//! One broker's knowledge of the archive of a partition.
//!
//! The partition's group decides which range is archived, and reports changes here
//! ([`load`](PartitionArchive::load), [`add`](PartitionArchive::add),
//! [`remove_below`](PartitionArchive::remove_below)). The objects of that range are found in the
//! manifest or, if that is missing, damaged or outdated, with a listing. The leader
//! [publishes](PartitionArchive::publish) a new head regularly.
//!
//! Methods take `&self` and may run concurrently. No lock is held during requests to the store.

mod cut;
mod foreign;
mod load;
mod publish;
mod recovery;
mod requests;
mod retention;
mod revision;
mod rewriting;

use std::ops::Range;
use std::sync::Arc;

use klamm_model::{LeaderEpoch, Offset, Timestamp};
use klamm_storage::{EpochEntry, GroupId};
use parking_lot::Mutex;

use crate::archive_view::{ArchiveView, OffsetLocation};
use crate::archived_object::{ArchivedObject, ObjectDetails};
use crate::chain::RECOVERED_EPOCH_DISTANCE_MIN;
use crate::layout;
use crate::manifest::{ArchiveOwner, ManifestError};
use crate::object_store::{ObjectKey, ObjectStore, StoreError};
use crate::segment_index::{SegmentIndex, SegmentIndexError};

pub use foreign::ForeignObjects;
pub use publish::PublishError;
use publish::PublishedHead;
pub use recovery::Survivor;
use requests::list_of;
pub(crate) use requests::{create, index_of};
pub use retention::{ExpiredObjects, RemovedObjects, RetentionLimits};
pub use revision::Revision;
pub use rewriting::{BatchFilter, ObjectBatches, RewriteError};

/// The archive of one partition.
#[derive(Debug)]
pub struct PartitionArchive {
    store: Arc<dyn ObjectStore>,
    owner: ArchiveOwner,
    /// The start of the archive according to its manifest, if that is later than the group's.
    shortened_to: Option<Offset>,
    /// The end of the archive according to its manifest, if that is later than the group's, and the
    /// epoch of the leader that published it.
    extended_to: Option<(Offset, LeaderEpoch)>,
    /// The epoch of the leader that published the manifest that was loaded.
    manifest_epoch: Option<LeaderEpoch>,
    view: Mutex<ArchiveView>,
    /// Ensures that only one head is published at a time.
    published: tokio::sync::Mutex<PublishedHead>,
}

/// The reason why the contents of an archive cannot be determined.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ArchiveError {
    /// The store reported an error, whose documentation says how to react.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// Objects that should exist are missing. An operator must investigate; the part above the gap
    /// can be loaded as a separate range.
    #[error("the archive has a gap from={from} to={to}{}", describe_half(half.as_ref()))]
    Hole {
        /// The archive can be read up to here.
        from: Offset,
        /// The archive continues here.
        to: Offset,
        /// The existing file of an object whose other file is missing.
        half: Option<ObjectKey>,
    },
    /// The manifest belongs to another cluster or has a newer version, and must not be ignored.
    #[error("{error} key={key}")]
    Manifest {
        /// The key of the manifest.
        key: ObjectKey,
        /// The problem with the manifest.
        error: ManifestError,
    },
    /// An index cannot be read. If it is damaged, it can be rebuilt from the batches.
    #[error("{error} key={key}")]
    Index {
        /// The key of the index.
        key: ObjectKey,
        /// The problem with the index.
        error: SegmentIndexError,
    },
}

fn describe_half(half: Option<&ObjectKey>) -> String {
    half.map_or_else(String::new, |key| format!(" only_half={key}"))
}

/// The object does not start at the end of the archive, and so cannot be added.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the object does not follow the archive end={end} base={base}")]
pub struct SequenceError {
    /// The end of the archive.
    pub end: Offset,
    /// The start of the object.
    pub base: Offset,
}

impl PartitionArchive {
    fn new(store: Arc<dyn ObjectStore>, owner: ArchiveOwner, view: ArchiveView) -> Self {
        Self {
            store,
            owner,
            shortened_to: None,
            extended_to: None,
            manifest_epoch: None,
            view: Mutex::new(view),
            published: tokio::sync::Mutex::default(),
        }
    }

    /// An archive that is known to be empty, and starts at `start`. Sends no request to the store.
    pub fn empty(store: Arc<dyn ObjectStore>, owner: ArchiveOwner, start: Offset) -> Self {
        let view = ArchiveView::of_objects(start..start, Vec::new());
        Self::new(store, owner, view)
    }

    /// The topic id and partition.
    pub fn group(&self) -> GroupId {
        self.owner.group
    }

    /// The start of the archive, if the group does not know that earlier objects were removed: an
    /// unclean election can undo that decision, but not bring back the objects.
    pub fn shortened_to(&self) -> Option<Offset> {
        self.shortened_to
    }

    /// The end of the archive according to its manifest, if that is later than the range that was
    /// loaded, and the epoch of the leader that published it.
    pub fn extended_to(&self) -> Option<(Offset, LeaderEpoch)> {
        self.extended_to
    }

    /// Whether the manifest that was loaded is from a cluster that was recovered from the archive of a leader with this
    /// epoch.
    pub fn has_manifest_of_recovered_cluster(&self, epoch: LeaderEpoch) -> bool {
        self.manifest_epoch
            .is_some_and(|published| published.0 - epoch.0 >= RECOVERED_EPOCH_DISTANCE_MIN)
    }

    /// The offsets that can be read from the archive.
    pub fn range(&self) -> Range<Offset> {
        let view = self.view.lock();
        view.start..view.end
    }

    /// The known leader epochs of the records, each with its first offset. They are complete,
    /// unless objects were found with a listing and their indexes were not read yet.
    pub fn epochs(&self) -> Vec<EpochEntry> {
        self.view.lock().epochs()
    }

    /// Adds an object that the group has committed. `epochs` are those of its index.
    ///
    /// # Errors
    /// The object does not start at the end of the archive. Nothing has changed in this case.
    pub fn add(&self, object: ArchivedObject, epochs: &[EpochEntry]) -> Result<(), SequenceError> {
        let mut view = self.view.lock();
        let error = SequenceError {
            end: view.end,
            base: object.base(),
        };
        if !view.add(object) {
            return Err(error);
        }
        view.note_epochs(epochs);
        Ok(())
    }

    /// The object that contains `offset`, if it is known without a request to the store. `None` does not
    /// prove that the offset is not archived: its sealed list may not be cached.
    pub fn find_now(&self, offset: Offset) -> Option<ArchivedObject> {
        match self.view.lock().find(offset) {
            OffsetLocation::Object(object) => Some(object),
            OffsetLocation::List(_) | OffsetLocation::Nowhere => None,
        }
    }

    /// The object that contains `offset`; `None` if the offset is not archived.
    ///
    /// # Errors
    /// The required list cannot be read, and a listing cannot replace it.
    pub async fn find(&self, offset: Offset) -> Result<Option<ArchivedObject>, ArchiveError> {
        let summary = match self.view.lock().find(offset) {
            OffsetLocation::Object(object) => return Ok(Some(object)),
            OffsetLocation::Nowhere => return Ok(None),
            OffsetLocation::List(summary) => summary,
        };
        let list = list_of(&*self.store, &self.owner, &summary).await?;
        let found = crate::archive_view::find_in(&list, offset).cloned();
        self.view.lock().cache_list(list);
        Ok(found)
    }

    /// The first object with a batch whose latest timestamp is `timestamp` or later, if there is
    /// one.
    ///
    /// # Errors
    /// As for [`find`](Self::find); also if the index of an object is needed, but cannot be read.
    pub async fn find_time(
        &self,
        timestamp: Timestamp,
    ) -> Result<Option<ArchivedObject>, ArchiveError> {
        let Range { mut start, end } = self.range();
        while start < end {
            if let Some(passed) = self.end_of_older_list(start, timestamp) {
                start = passed;
                continue;
            }
            let Some(object) = self.find(start).await? else {
                break;
            };
            let details = self.details(&object).await?;
            if details.max_timestamp >= timestamp {
                let details = Some(details);
                return Ok(Some(ArchivedObject { details, ..object }));
            }
            start = object.end();
        }
        Ok(None)
    }

    /// The earliest first timestamp of all batches in the objects from `from` on; `None` if there
    /// is none.
    ///
    /// # Errors
    /// As for [`find_time`](Self::find_time).
    pub async fn earliest_time(&self, from: Offset) -> Result<Option<Timestamp>, ArchiveError> {
        let Range { start, end } = self.range();
        let mut next = start.max(from);
        let mut earliest = None;
        while next < end {
            let Some(object) = self.find(next).await? else {
                break;
            };
            let time = self.details(&object).await?.min_timestamp;
            if time != Timestamp::NONE {
                earliest = Some(earliest.map_or(time, |known: Timestamp| known.min(time)));
            }
            next = object.end();
        }
        Ok(earliest)
    }

    /// The latest timestamp of all batches in the objects that begin before `before`; [`Timestamp::NONE`] if there is
    /// none.
    ///
    /// # Errors
    /// As for [`find_time`](Self::find_time).
    pub async fn latest_time(&self, before: Offset) -> Result<Timestamp, ArchiveError> {
        let Range { mut start, end } = self.range();
        let mut latest = Timestamp::NONE;
        while start < end.min(before) {
            let list = self.view.lock().list_of(start).cloned();
            if let Some(list) = list.filter(|list| list.range.end <= before)
                && let Some(max_timestamp) = list.max_timestamp
            {
                latest = latest.max(max_timestamp);
                start = list.range.end;
                continue;
            }
            let Some(object) = self.find(start).await? else {
                break;
            };
            latest = latest.max(self.details(&object).await?.max_timestamp);
            start = object.end();
        }
        Ok(latest)
    }

    /// The end of the list that contains this offset, if all its records are earlier than
    /// `timestamp`.
    fn end_of_older_list(&self, offset: Offset, timestamp: Timestamp) -> Option<Offset> {
        let view = self.view.lock();
        let list = view.list_of(offset)?;
        let latest = list.max_timestamp?;
        (latest < timestamp).then_some(list.range.end)
    }

    /// The summary of an object. It is read from the index if it is not known.
    ///
    /// # Errors
    /// The index cannot be read.
    pub async fn details(&self, object: &ArchivedObject) -> Result<ObjectDetails, ArchiveError> {
        if let Some(details) = &object.details {
            return Ok(details.clone());
        }
        let index = self.index(object).await?;
        let details = ObjectDetails::of(&index, None);
        let mut view = self.view.lock();
        view.set_details(&object.name, &details);
        view.note_epochs(index.epochs());
        Ok(details)
    }

    /// Reads the index of an object from the store. [`ArchiveReader`](crate::ArchiveReader) has a
    /// version that caches indexes.
    ///
    /// # Errors
    /// The index cannot be read.
    pub async fn index(&self, object: &ArchivedObject) -> Result<SegmentIndex, ArchiveError> {
        index_of(&*self.store, self.owner.group, &object.name).await
    }

    fn head_key(&self) -> ObjectKey {
        layout::head_key(self.owner.group)
    }
}
