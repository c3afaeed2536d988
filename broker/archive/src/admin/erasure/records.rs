//! Finds and erases the records of one partition on the disks and in the archive.
//!
//! Segments on the disks are not rewritten, because they are the log of Raft. They are archived and deleted.

use std::collections::BTreeSet;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use klamm_data_plane::shard::log_starts::{self, DeletedOn};
use klamm_metadata::TopicConfig;
use klamm_model::{Offset, PartitionIndex, RecordBatch, Timestamp};
use klamm_tiering::{
    ArchivedObject, BatchFilter, DeletionReason, ObjectName, PartitionArchive, RewriteError,
    StoreError,
};

use super::error::ErasureError;
use super::selection::{FilteredBatch, Selection};
use crate::objects::removing;
use crate::objects::revising::{Reviser, RevisionError};
use crate::state::table_progress::has_table;
use crate::state::{ArchivedPartition, Archiver, OpenArchive};

/// How long a replica may take to close its segment, and records to reach the archive and the table.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(120);

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The search in a partition that is led here.
pub(super) struct RecordSearch<'a> {
    archiver: &'a Rc<Archiver>,
    archive: &'a OpenArchive,
    partition: &'a Rc<ArchivedPartition>,
    selection: Arc<Selection>,
    searched: BTreeSet<ObjectName>,
    /// The selected records.
    pub(super) offsets: BTreeSet<Offset>,
    /// The objects that have them, including those that the archive no longer uses.
    pub(super) objects: BTreeSet<ObjectName>,
    /// Messages about the batches and objects that could not be searched.
    pub(super) damages: Vec<String>,
}

/// Removes the selected records from batches, and collects their offsets. A search discards the filtered batches.
struct RecordFilter {
    selection: Arc<Selection>,
    partition: PartitionIndex,
    offsets: Vec<Offset>,
    /// The first batch that cannot be decompressed.
    unreadable: Option<Offset>,
}

impl BatchFilter for RecordFilter {
    const REMOVES_ABORTED: bool = false;

    fn filter(&mut self, batch: RecordBatch, _: bool) -> Option<RecordBatch> {
        let Some(FilteredBatch { offsets, rest }) = self.selection.split(self.partition, &batch)
        else {
            self.unreadable.get_or_insert(batch.base_offset());
            return Some(batch);
        };
        self.offsets.extend(offsets);
        Some(rest.unwrap_or(batch))
    }
}

impl<'a> RecordSearch<'a> {
    pub(super) fn new(
        archiver: &'a Rc<Archiver>,
        archive: &'a OpenArchive,
        partition: &'a Rc<ArchivedPartition>,
        selection: Arc<Selection>,
    ) -> Self {
        Self {
            archiver,
            archive,
            partition,
            selection,
            searched: BTreeSet::new(),
            offsets: BTreeSet::new(),
            objects: BTreeSet::new(),
            damages: Vec::new(),
        }
    }

    /// Searches the log and then the archive. Records move in that direction, so none is missed if it moves meanwhile.
    pub(super) async fn search(&mut self) -> Result<(), ErasureError> {
        self.search_below_log_start().await?;
        self.search_log(self.log_range_to_search()).await?;
        if let Some(reviser) = Reviser::begin(self.archiver, self.archive, self.partition).await? {
            self.search_objects(&reviser).await?;
        }
        Ok(())
    }

    /// The part of the log that the search of the archive does not cover.
    fn log_range_to_search(&self) -> Range<Offset> {
        let driver = self.partition.driver();
        // The archive has the same records as the log, unless it is compacted.
        let archived = driver
            .archive()
            .filter(|_| !self.partition.config().cleanup_policy.compact);
        let log_start = driver.log_start_offset();
        let start = match archived {
            Some(state) if state.start() <= log_start => state.end().max(log_start),
            _ => log_start,
        };
        start..driver.committed_offset()
    }

    /// Reads the oldest segment if it has records below the log start offset, which the archive may lack.
    async fn search_below_log_start(&mut self) -> Result<(), ErasureError> {
        let stored_from = self.partition.driver().log().stored_from();
        let log_start = self.partition.driver().log_start_offset();
        let committed = self.partition.driver().committed_offset();
        let end = self
            .partition
            .driver()
            .log()
            .closed_segment_end(stored_from, committed)
            .unwrap_or(committed);
        if stored_from < log_start {
            self.search_log(stored_from..end).await?;
        }
        Ok(())
    }

    /// Whether a segment has a selected record below the log start offset, or below `end`. This also works on a
    /// follower.
    pub(super) async fn finds_any_below(mut self, end: Offset) -> Result<bool, ErasureError> {
        let stored_from = self.partition.driver().log().stored_from();
        let committed = self.partition.driver().committed_offset();
        match stored_from < end {
            // A follower that is behind cannot search these records, so it has to assume that it has them.
            true if committed < end => return Ok(true),
            true => self.search_log(stored_from..committed).await?,
            false => self.search_below_log_start().await?,
        }
        Ok(self
            .offsets
            .first()
            .is_some_and(|first| *first < end.max(self.partition.driver().log_start_offset())))
    }

    async fn search_log(&mut self, offsets: Range<Offset>) -> Result<(), ErasureError> {
        if offsets.is_empty()
            || !self.selection.may_select_in(
                self.partition.id().partition,
                offsets.start,
                offsets.end,
            )
        {
            return Ok(());
        }
        let log = self.archive.export(self.partition, offsets).await?;
        let mut record_filter = self.record_filter();
        let read = self.archive.run_blocking(move || {
            log.run(|batch| drop(record_filter.filter(batch, false)))
                .map(|_| record_filter)
        });
        self.note(read.await?);
        Ok(())
    }

    async fn search_objects(&mut self, reviser: &Reviser<'_>) -> Result<(), ErasureError> {
        let used = reviser
            .revision
            .objects
            .iter()
            .map(|object| (object.name, object.bytes));
        let unused = reviser
            .revision
            .unused
            .iter()
            .filter_map(|(name, bytes)| Some((*name, (*bytes)?)));
        for (name, bytes) in used.chain(unused) {
            if !self.searched.insert(name)
                || !self.selection.may_select_in(
                    self.partition.id().partition,
                    name.base(),
                    name.end(),
                )
            {
                continue;
            }
            match self
                .archive
                .run(read(
                    reviser.objects.clone(),
                    name,
                    bytes,
                    self.record_filter(),
                ))
                .await
            {
                Ok(record_filter) => {
                    self.objects
                        .extend((!record_filter.offsets.is_empty()).then_some(name));
                    self.note(record_filter);
                }
                Err(damage @ RewriteError::Damaged(_)) => self.damages.push(damage.to_string()),
                // An unused object may have been deleted meanwhile.
                Err(RewriteError::Archive(klamm_tiering::ArchiveError::Store(
                    StoreError::NotFound(_),
                ))) => {}
                Err(error) => return Err(RevisionError::from(error).into()),
            }
        }
        Ok(())
    }

    /// Erases the records that [`search`](Self::search) has found from the disks and the archive.
    pub(super) async fn erase(&mut self) -> Result<(), ErasureError> {
        self.share_log_start().await?;
        let Some(&last) = self.offsets.last() else {
            return Ok(());
        };
        // 1. Close the active segment, because only whole segments can be deleted. The step `roll` has closed one
        //    already, but this step's search may have found records that were written since.
        let is_on_disk = self.partition.driver().log().stored_from() <= last;
        let end = match is_on_disk {
            true => roll(self.archiver, self.partition).await?,
            false => last.plus(1),
        };

        // 2. Wait until the archive has these segments, because step 3 deletes their other records, too. Also wait
        //    until the table is past the selected records. Otherwise a plan that has already read them could add
        //    their rows after the table was searched.
        self.await_archived(end, last.plus(1)).await?;

        // 3. Delete the segments on all replicas. As long as they exist, the records could be archived again.
        if is_on_disk {
            self.check_only_expired_records_are_lost().await?;
            log_starts::delete_before(
                &self.archiver.shard,
                self.partition,
                end,
                DeletedOn::AllInSync,
            )
            .await
            .map_err(ErasureError::Disks)?;
        }

        // 4. Rewrite the archived objects. They are searched again, because step 2 may have added some.
        let reviser = Reviser::begin(self.archiver, self.archive, self.partition)
            .await?
            .ok_or(RevisionError::NotLeader)?;
        self.search_objects(&reviser).await?;
        let written = self.rewrite_objects(&reviser).await?;

        // 5. Publish the new objects before deleting the old ones, so that the archive is always complete. Unlike
        //    compaction, an erasure does not wait for the delete delay.
        let unused = reviser.finish(written).await?;
        Ok(removing::delete(self.archive, unused, DeletionReason::Erased).await?)
    }

    /// Makes the followers delete what this replica has dropped alone, because its disk was short of space or damaged.
    /// Their disks are not searched, so they must not have more records than this one.
    async fn share_log_start(&self) -> Result<(), ErasureError> {
        let start = self.partition.driver().log_start_offset();
        if start <= self.partition.driver().agreed_log_start() {
            return Ok(());
        }
        let shard = &self.archiver.shard;
        let deleted = log_starts::delete_before(shard, self.partition, start, DeletedOn::AllInSync);
        deleted.await.map_err(ErasureError::Disks)
    }

    /// Fails if the log has records from before the start of the archive that the topic's retention still keeps.
    /// Deleting the segments would lose them.
    ///
    /// Expired ones are normal: retention removes the archive's small objects long before a whole segment has expired.
    async fn check_only_expired_records_are_lost(&self) -> Result<(), ErasureError> {
        let partition = self.partition;
        let log_start = partition.driver().log_start_offset();
        let archive_start = partition.driver().archive().map(|state| state.start());
        let Some(archive_start) = archive_start.filter(|start| *start > log_start) else {
            return Ok(());
        };
        let config = partition.config();
        let are_expired = config.cleanup_policy.delete
            && self
                .exceed_retention(log_start..archive_start, &config)
                .await?
            && removing::still_applies(self.archiver, partition, &config).await;
        match are_expired {
            true => Ok(()),
            false => Err(ErasureError::OnlyOnDisks(
                partition.id().to_string(),
                archive_start,
            )),
        }
    }

    /// Whether the oldest records of the log are beyond one of the retention limits.
    async fn exceed_retention(
        &self,
        oldest: Range<Offset>,
        config: &TopicConfig,
    ) -> Result<bool, ErasureError> {
        let limits = removing::limits(config, self.archiver.shard.checked_wall(), 0);
        let log_bytes = self.partition.driver().log().size_bytes();
        if limits
            .bytes_max
            .is_some_and(|bytes_max| log_bytes > bytes_max)
        {
            return Ok(true);
        }
        let Some(kept_since) = limits.oldest else {
            return Ok(false);
        };
        let log = self.archive.export(self.partition, oldest).await?;
        let read = self.archive.run_blocking(move || {
            let mut newest = Timestamp::NONE;
            let read = log.run(|batch| newest = newest.max(batch.header().max_timestamp()));
            read.map(|_| newest)
        });
        Ok(read.await? < kept_since)
    }

    /// Writes a copy without the selected records of each object that has any, and returns the copies.
    async fn rewrite_objects(
        &self,
        reviser: &Reviser<'_>,
    ) -> Result<Vec<ArchivedObject>, RevisionError> {
        let mut written = Vec::new();
        for object in reviser
            .revision
            .objects
            .iter()
            .filter(|object| self.objects.contains(&object.name))
        {
            let objects = reviser.objects.clone();
            let revision = reviser.revision.clone();
            let old = [object.clone()];
            let record_filter = self.record_filter();
            let object_bytes = self.archiver.memory().rewritten_object_bytes() as u64;
            let rewritten = self.archive.run(async move {
                objects
                    .rewrite(&revision, &old, object_bytes, record_filter)
                    .await
            });
            let (_, copies) = rewritten.await?;
            written.extend(copies);
        }
        Ok(written)
    }

    /// Makes the archive and the table flush early, and waits until they reach `end` and `table_end`.
    async fn await_archived(&self, end: Offset, table_end: Offset) -> Result<(), ErasureError> {
        let partition = self.partition;
        let clock = self.archiver.shard.clock;
        partition.local().flush_until.set(Some(end));
        let deadline = clock.now() + WAIT_MAX;
        loop {
            if !partition.driver().is_leader() {
                return Err(RevisionError::NotLeader.into());
            }
            let state = partition.driver().archive();
            let is_table_ready =
                !has_table(partition) || state.is_some_and(|state| state.table_end() >= table_end);
            if is_table_ready && state.is_some_and(|state| state.end() >= end) {
                return Ok(());
            }
            if clock.now() >= deadline {
                return Err(ErasureError::Behind(partition.id().to_string()));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    fn record_filter(&self) -> RecordFilter {
        RecordFilter {
            selection: self.selection.clone(),
            partition: self.partition.id().partition,
            offsets: Vec::new(),
            unreadable: None,
        }
    }

    fn note(&mut self, record_filter: RecordFilter) {
        self.offsets.extend(record_filter.offsets);
        let unreadable = record_filter.unreadable.map(|offset| {
            format!(
                "a batch of {} cannot be decompressed offset={offset}",
                self.partition.id()
            )
        });
        self.damages.extend(unreadable);
    }
}

async fn read(
    objects: Arc<PartitionArchive>,
    name: ObjectName,
    bytes: u64,
    mut record_filter: RecordFilter,
) -> Result<RecordFilter, RewriteError> {
    let mut input = objects.batches(name, bytes);
    while let Some(batches) = input.next().await? {
        let searched = klamm_tiering::tasks::run_blocking(move || {
            batches
                .into_iter()
                .for_each(|batch| drop(record_filter.filter(batch, false)));
            record_filter
        });
        record_filter = searched.await.expect("searching does not panic");
    }
    Ok(record_filter)
}

/// Closes the active segment of a replica, and returns its end.
pub(super) async fn roll(
    archiver: &Archiver,
    replica: &ArchivedPartition,
) -> Result<Offset, ErasureError> {
    let clock = archiver.shard.clock;
    let deadline = clock.now() + WAIT_MAX;
    while clock.now() < deadline {
        // The segment cannot be closed while entries wait to be written.
        if replica.driver_mut().end_segment(clock.wall())? {
            return Ok(replica.driver().log_end_offset());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Err(ErasureError::Behind(replica.id().to_string()))
}
