//! Compacts the archive of a compacted topic, by the rules of the log cleaner.
//!
//! The archive gets every record, and is compacted on its own. It cannot follow the disks: their replicas
//! differ, and after a recovery they lack the older records that a tombstone applies to.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use klamm_data_plane::entropy;
use klamm_data_plane::shard::confirmation::confirm_metadata;
use klamm_model::{Offset, RecordBatch, Timestamp};
use klamm_storage::{BatchCompaction, CleanerConfig};
use klamm_tiering::{
    ArchivedObject, BatchFilter, DeletionReason, PartitionArchive, Revision, RewriteError,
    SegmentIndex,
};

use super::removing;
use super::revising::{Reviser, RevisionError};
use crate::state::local_state::LastCompaction;
use crate::state::table_progress::has_table;
use crate::state::task_runner::start_task;
use crate::state::task_status::TaskStatus;
use crate::state::{ArchivedPartition, Archiver, OpenArchive};

/// New objects that cause a compaction whatever their size: a quiet topic would collect small ones.
const DIRTY_OBJECTS_MAX: usize = 100;

fn compaction_task(partition: &ArchivedPartition) -> &TaskStatus {
    &partition.local().compaction
}

fn last(partition: &ArchivedPartition) -> Option<LastCompaction> {
    partition
        .local()
        .compacted
        .get()
        .filter(|last| last.epoch == partition.driver().leader_epoch())
}

/// The offset below which records are archived, and also rows if the topic has a table.
fn compactable_end(partition: &ArchivedPartition) -> Option<Offset> {
    let state = partition
        .driver()
        .archive()
        .filter(|state| !state.is_empty())?;
    Some(if has_table(partition) {
        state.end().min(state.table_end())
    } else {
        state.end()
    })
}

/// Checks whether the archive of a partition that is led here needs a compaction, if it is time for that.
pub(crate) fn start_when_due(
    archiver: &Rc<Archiver>,
    archive: &Rc<OpenArchive>,
    partition: &Rc<ArchivedPartition>,
) {
    let config = partition.config();
    if !config.cleanup_policy.compact || !config.remote.is_enabled {
        return compaction_task(partition).forget_failure();
    }
    let now = archiver.shard.clock.now();
    let settings = archiver.shard.config();
    let is_due = compactable_end(partition).is_some_and(|compactable_end| {
        last(partition).is_none_or(|last| {
            let is_time = now.since(last.checked_at) >= settings.log.retention_check_interval;
            compactable_end > last.end && (is_time || last.goal.is_some())
        })
    });
    if is_due && settings.cleaner.enabled {
        start_task(archiver, archive, partition, compaction_task, compact);
    }
}

async fn compact(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
) -> Result<(), RevisionError> {
    let _permit = archiver.compaction_permits.acquire().await;
    let now = archiver.shard.clock.now();
    let epoch = partition.driver().leader_epoch();
    let compactable_end = compactable_end(partition);
    let reviser = Reviser::begin(archiver, archive, partition).await?;
    let (Some(compactable_end), Some(reviser)) = (compactable_end, reviser) else {
        return Ok(());
    };
    let before = last(partition).unwrap_or(LastCompaction {
        epoch,
        end: Offset::ZERO,
        at: now,
        checked_at: now,
        goal: None,
    });
    let config = partition.config();
    let cleaner = archiver.shard.config().cleaner.clone();
    let signed = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
    let wall = archiver.shard.checked_wall();
    let objects = &reviser.revision.objects;
    let count = objects.partition_point(|object| object.end() <= compactable_end);
    let is_overdue = now.since(before.at) >= Duration::from_millis(config.max_compaction_lag_ms);
    let mut after = LastCompaction {
        checked_at: now,
        ..before
    };
    if is_overdue
        || before.goal.is_some()
        || is_dirty(
            &objects[..count],
            before.end,
            config.min_cleanable_dirty_ratio,
        )
    {
        let work = Compaction {
            archive: reviser.objects.clone(),
            revision: reviser.revision.clone(),
            count,
            first_dirty: before.end,
            object_bytes: archiver.memory().rewritten_object_bytes() as u64,
            config: CleanerConfig {
                dedupe_buffer_bytes: cleaner.archive_dedupe_buffer_bytes,
                load_factor: cleaner.load_factor,
                io_buffer_bytes: cleaner.io_buffer_bytes,
                hash_seed: u128::from_le_bytes(entropy::random_bytes()),
            },
            newest: (config.min_compaction_lag_ms > 0)
                .then(|| wall.plus_millis(-signed(config.min_compaction_lag_ms))),
            now: wall,
            delete_retention_ms: signed(config.delete_retention_ms),
        };
        let Pass {
            end,
            written,
            is_map_full,
        } = archive.run(work.run()).await?;
        // The new objects replace the old ones for good. If they are not used, they are deleted as left behind.
        if !confirm_metadata(&archiver.shard).await || !partition.config().compacts_like(&config) {
            partition.local().compacted.set(Some(after));
            return Ok(());
        }
        tracing::debug!(partition = %partition.id(), %end, objects = written.len(), "archive compacted");
        let unused = reviser.finish(written).await?;
        removing::delete_later(archiver, partition, unused, DeletionReason::Replaced);
        after.end = end;
        after.at = now;
        let goal = before.goal.unwrap_or(compactable_end);
        after.goal = (is_map_full && end < goal).then_some(goal);
    }
    partition.local().compacted.set(Some(after));
    Ok(())
}

/// Whether enough of these objects lie after `clean_end`.
fn is_dirty(objects: &[ArchivedObject], clean_end: Offset, ratio_min: f64) -> bool {
    let dirty = &objects[objects.partition_point(|object| object.end() <= clean_end)..];
    let bytes =
        |objects: &[ArchivedObject]| objects.iter().map(|object| object.bytes).sum::<u64>() as f64;
    dirty.len() >= DIRTY_OBJECTS_MAX || bytes(dirty) > ratio_min * bytes(objects)
}

/// One compaction of the first `count` objects.
struct Compaction {
    archive: Arc<PartitionArchive>,
    revision: Arc<Revision>,
    count: usize,
    first_dirty: Offset,
    /// The size of new objects. Each is in memory while it is written.
    object_bytes: u64,
    config: CleanerConfig,
    /// The compaction ends before the first object that has a later record (`min.compaction.lag.ms`).
    newest: Option<Timestamp>,
    now: Timestamp,
    delete_retention_ms: i64,
}

/// The result of a [`Compaction`].
struct Pass {
    /// The end of the compacted part.
    end: Offset,
    /// The new objects.
    written: Vec<ArchivedObject>,
    /// Whether the pass ended early, because no more keys fit into memory.
    is_map_full: bool,
}

struct Filter(BatchCompaction);

impl BatchFilter for Filter {
    const REMOVES_ABORTED: bool = true;

    fn filter(&mut self, batch: RecordBatch, is_last: bool) -> Option<RecordBatch> {
        self.0.filter(batch, is_last)
    }
}

impl Compaction {
    async fn run(self) -> Result<Pass, RewriteError> {
        // 1. Take the objects that are old enough, with their aborted transactions.
        let mut objects = &self.revision.objects[..0];
        let mut aborted = Vec::new();
        for object in &self.revision.objects[..self.count] {
            let index = self.archive.index(object).await?;
            if self
                .newest
                .is_some_and(|newest| index.facts().max_timestamp > newest)
            {
                break;
            }
            objects = &self.revision.objects[..=objects.len()];
            aborted.extend_from_slice(index.all_aborted());
        }

        // 2. Map each key in the dirty objects to its latest offset, until the map is full.
        let mut compaction = BatchCompaction::new(
            &self.config,
            self.first_dirty,
            SegmentIndex::each_once(aborted),
            (self.now, self.delete_retention_ms),
        );
        let mut is_map_full = false;
        'objects: for object in objects
            .iter()
            .filter(|object| object.end() > self.first_dirty)
        {
            let mut input = self.archive.batches(object.name, object.bytes);
            while let Some(mut batches) = input.next().await? {
                batches.retain(|batch| batch.next_offset() > self.first_dirty);
                let mapped = klamm_tiering::tasks::run_blocking(move || {
                    (
                        batches.iter().all(|batch| compaction.map(batch)),
                        compaction,
                    )
                });
                let has_room;
                (has_room, compaction) = mapped.await.expect("mapping does not panic");
                if !has_room {
                    is_map_full = true;
                    break 'objects;
                }
            }
        }

        // 3. Rewrite all objects up to there. A new record also replaces those in objects that were compacted before.
        let end = compaction.end();
        let mapped = &objects[..objects.partition_point(|object| object.base() < end)];
        let written = self.rewrite(mapped, Filter(compaction)).await?;
        Ok(Pass {
            end: end.max(self.first_dirty),
            written,
            is_map_full,
        })
    }

    /// Filters objects, and joins neighbours that together are no larger than a new object may be.
    async fn rewrite(
        &self,
        mut objects: &[ArchivedObject],
        mut filter: Filter,
    ) -> Result<Vec<ArchivedObject>, RewriteError> {
        let mut written = Vec::new();
        while !objects.is_empty() {
            let sums = objects.iter().scan(0, |sum, object| {
                *sum += object.bytes;
                Some(*sum)
            });
            let fitting = sums.take_while(|sum| *sum <= self.object_bytes).count();
            let (run, rest) = objects.split_at(fitting.max(1));
            let new;
            (filter, new) = self
                .archive
                .rewrite(&self.revision, run, self.object_bytes, filter)
                .await?;
            written.extend(new);
            objects = rest;
        }
        Ok(written)
    }
}
