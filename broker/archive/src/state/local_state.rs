//! This broker's local state of one partition's archive, in addition to what the partition's group
//! has agreed on.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::{Deref, Range};
use std::rc::Rc;
use std::sync::Arc;

use klamm_admin_api::archive::UnreadableRecord;
use klamm_data_plane::partition::Partition;
use klamm_model::{Instant, LeaderEpoch, Offset};
use klamm_table::TableSchema;
use klamm_tiering::{ArchiveError, ArchiveOwner, PartitionArchive};

use super::completeness::Moments;
use super::open_archive::OpenArchive;
use super::table_state::{CountsCache, LakeState, OwnPlan, RestFieldCounts};
use super::task_status::TaskStatus;

/// The state of one partition's archive that only this broker knows.
#[derive(Debug, Default)]
pub struct LocalState {
    /// Objects of the archive, loaded on first use.
    objects: RefCell<Option<LoadedObjects>>,
    /// Held while objects are loaded, so that concurrent callers load them only once.
    loading: tokio::sync::Mutex<()>,
    /// The leader epoch in which this broker found that the archive has what the group agreed on.
    pub(crate) reconciled_in: Cell<Option<LeaderEpoch>>,
    /// Whether the last comparison found that the archive differs from the group's state.
    pub(crate) differs_from_disks: Cell<bool>,
    /// The end of the last order to keep the disks for which foreign objects were deleted.
    pub(crate) discarded_for: Cell<Option<Instant>>,
    /// The same for the files of a table in folders.
    pub(crate) orphans_removed_for: Cell<Option<Instant>>,
    /// Whether the objects that the last cut of the log has given up are known to be deleted.
    pub(crate) are_cut_objects_deleted: Cell<bool>,
    /// The same for the files of a table in folders.
    pub(crate) are_cut_rows_removed: Cell<bool>,
    /// Status of archiving the log.
    pub log: TaskStatus,
    /// Status of compacting the archive.
    pub(crate) compaction: TaskStatus,
    /// The last compaction by this broker.
    pub(crate) compacted: Cell<Option<LastCompaction>>,
    /// Held while objects are replaced.
    pub(crate) revising: tokio::sync::Mutex<()>,
    /// Records below this offset are archived and become rows without waiting for others.
    pub(crate) flush_until: Cell<Option<Offset>>,
    /// Log end offsets at some earlier times.
    pub moments: Moments,
    /// Status of writing the table.
    pub table: TaskStatus,
    /// Status of merging and registering the topic's table, if this is its partition 0.
    pub(crate) maintenance: TaskStatus,
    /// The Iceberg tables of the topic.
    pub lake: LakeState,
    /// The numbers of rows and errors in the table.
    pub(crate) counts: CountsCache,
    /// The fields of JSON values that have no column.
    pub rest_fields: RestFieldCounts,
    /// Columns for typed values, as far as this broker knows them.
    pub(crate) columns: RefCell<Option<Rc<TableSchema>>>,
    /// Prefixes for rows and errors that are recorded in the archive.
    pub(crate) prefixes: RefCell<[String; 2]>,
    /// Prefixes for rows and errors that were checked to have no files of another topic.
    pub(crate) checked_prefixes: RefCell<Option<[String; 2]>>,
    /// The last plan for the table that this broker has made.
    pub(crate) table_plan: RefCell<Option<OwnPlan>>,
    /// The last manifest that this broker wrote.
    pub(crate) published: Cell<Option<PublishedManifest>>,
    /// When we last searched for expired and unreferenced objects.
    pub(crate) reviewed: Cell<Option<Instant>>,
    reviews: Cell<u32>,
    /// Consecutive failed reads by consumers.
    pub(crate) reads_failed: FailedReads,
    /// The last records found that can never be read.
    unreadable: RefCell<Option<UnreadableRange>>,
}

#[derive(Clone, Debug)]
struct LoadedObjects {
    /// The leader epoch in which the objects were loaded.
    epoch: LeaderEpoch,
    objects: Arc<PartitionArchive>,
}

/// Records that are damaged or missing in the archive.
#[derive(Debug)]
struct UnreadableRange {
    offset: Offset,
    reason: String,
}

/// Time and offsets of a manifest that this broker wrote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PublishedManifest {
    pub(crate) at: Instant,
    pub(crate) epoch: LeaderEpoch,
    pub(crate) start: Offset,
    pub(crate) end: Offset,
}

impl LocalState {
    /// Why records are not archived, or the archive is not compacted.
    pub fn log_failure(&self) -> Option<String> {
        self.log.failure().or_else(|| self.compaction.failure())
    }

    /// Why the table gets no rows, or is not merged or registered.
    pub fn table_failure(&self) -> Option<String> {
        self.table.failure().or_else(|| self.maintenance.failure())
    }

    /// Forgets what was read from the archive.
    pub(crate) fn unload(&self) {
        self.objects.take();
        self.published.take();
        self.reconciled_in.take();
    }

    /// Forgets the objects, which the leader may have replaced.
    pub(crate) fn forget_objects(&self) {
        self.objects.take();
    }

    /// Call this after a manifest was published through `objects`. If the objects were loaded again meanwhile, that
    /// copy is dropped, because it would take the manifest for another leader's. Returns whether `objects` are
    /// still the loaded ones.
    pub(crate) async fn keep_only(&self, objects: &Arc<PartitionArchive>) -> bool {
        let _guard = self.loading.lock().await;
        let mut current = self.objects.borrow_mut();
        current.take_if(|loaded| !Arc::ptr_eq(&loaded.objects, objects));
        current.is_some()
    }

    /// Counts a review, and returns how many there were before.
    pub(crate) fn count_review(&self) -> u32 {
        self.reviews.replace(self.reviews.get().wrapping_add(1))
    }

    /// Remembers that records cannot be read, for the status page.
    pub(crate) fn note_unreadable(&self, offset: Offset, reason: String) {
        self.unreadable
            .replace(Some(UnreadableRange { offset, reason }));
    }

    /// Clears the unreadable record if a reader received these offsets.
    pub(crate) fn note_read(&self, offsets: &Range<Offset>) {
        let mut unreadable = self.unreadable.borrow_mut();
        unreadable.take_if(|known| offsets.contains(&known.offset));
    }

    /// The last unreadable record at or above `start`, the start of the archive, and the reason.
    pub(crate) fn unreadable(&self, start: Offset) -> Option<UnreadableRecord> {
        let unreadable = self.unreadable.borrow();
        let known = unreadable.as_ref().filter(|known| known.offset >= start)?;
        Some(UnreadableRecord {
            offset: known.offset.get(),
            trouble: known.reason.clone(),
        })
    }

    /// First offset of the loaded objects.
    pub(crate) fn first_offset(&self) -> Option<Offset> {
        self.loaded().map(|loaded| loaded.objects.range().start)
    }

    /// The start of the loaded objects, if the group does not know that earlier ones were removed.
    pub(crate) fn shortened_to(&self) -> Option<Offset> {
        self.loaded()
            .and_then(|loaded| loaded.objects.shortened_to())
    }

    fn loaded(&self) -> Option<LoadedObjects> {
        self.objects.borrow().clone()
    }
}

/// A partition with this broker's local state of its archive.
pub struct ArchivedPartition {
    partition: Rc<Partition>,
    local: LocalState,
}

impl Deref for ArchivedPartition {
    type Target = Rc<Partition>;

    fn deref(&self) -> &Rc<Partition> {
        &self.partition
    }
}

impl ArchivedPartition {
    pub(crate) fn new(partition: Rc<Partition>) -> Self {
        Self {
            partition,
            local: LocalState::default(),
        }
    }

    /// Whether this is the state of `partition` itself, and not of an earlier or later partition
    /// object of the same group.
    pub(crate) fn is_of(&self, partition: &Rc<Partition>) -> bool {
        Rc::ptr_eq(&self.partition, partition)
    }

    pub fn local(&self) -> &LocalState {
        &self.local
    }

    /// The names that the partition's manifest has.
    pub(crate) fn owner(&self, archive: &OpenArchive) -> ArchiveOwner {
        ArchiveOwner {
            cluster_id: archive.founder.clone(),
            topic: self.id().topic.clone(),
            group: self.group(),
        }
    }

    /// Returns the archive's objects, at least up to `through`, which must not exceed the agreed
    /// end.
    ///
    /// # Errors
    ///
    /// If the store cannot list them.
    pub(crate) async fn archived_objects(
        &self,
        archive: &OpenArchive,
        through: Offset,
    ) -> Result<Arc<PartitionArchive>, ArchiveError> {
        let local = &self.local;
        let _guard = local.loading.lock().await;
        let state = self.driver().archive();
        let range = state.map_or(through..through, |state| state.start()..state.end());
        // Objects beyond the agreed end belong to a history that was given up. An unclean election
        // can also undo the decision to remove objects, which only their manifest shows.
        let epoch = self.driver().leader_epoch();
        let fits = |loaded: &LoadedObjects| {
            let end = loaded.objects.range().end;
            loaded.epoch == epoch && end >= through.min(range.end) && end <= range.end
        };
        if let Some(loaded) = local.loaded().filter(fits) {
            return Ok(loaded.objects);
        }
        let loading = PartitionArchive::load(archive.store.clone(), self.owner(archive), range);
        let objects = Arc::new(archive.run(loading).await?);
        // A new leader may not know yet what is archived.
        if state.is_some() {
            local.objects.replace(Some(LoadedObjects {
                epoch,
                objects: objects.clone(),
            }));
        }
        Ok(objects)
    }
}

/// A leader's last compaction. Its successor starts with all keys again.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LastCompaction {
    pub(crate) epoch: LeaderEpoch,
    /// The archive is compacted up to this offset.
    pub(crate) end: Offset,
    /// When the compaction ran.
    pub(crate) at: Instant,
    /// When we last checked whether another compaction is needed.
    pub(crate) checked_at: Instant,
    /// The offset that further passes have to reach, if the keys did not fit into memory.
    pub(crate) goal: Option<Offset>,
}

/// Offsets to remember. When there are more, all are forgotten.
const FAILED_OFFSETS_MAX: usize = 1_000;

/// How often reads have failed, by their first offset: others may succeed elsewhere meanwhile.
#[derive(Debug, Default)]
pub(crate) struct FailedReads(RefCell<BTreeMap<Offset, u32>>);

impl FailedReads {
    /// Counts a failed read, and returns how many there were at this offset.
    pub(crate) fn count(&self, from: Offset) -> u32 {
        let mut failed = self.0.borrow_mut();
        if failed.len() >= FAILED_OFFSETS_MAX {
            failed.clear();
        }
        let times = failed.entry(from).or_default();
        *times = times.saturating_add(1);
        *times
    }

    /// Forgets failures at offsets that were read.
    pub(crate) fn forget(&self, read: &Range<Offset>) {
        self.0.borrow_mut().retain(|from, _| !read.contains(from));
    }
}
