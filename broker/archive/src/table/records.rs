//! Reads the records of a plan: from the log as far as it has them, otherwise from the archive.

use std::collections::VecDeque;
use std::ops::{ControlFlow, Range};
use std::rc::Rc;

use bytes::Bytes;
use klamm_data_plane::background::POPULATE_ROUNDS_MAX;
use klamm_data_plane::partition::Partition;
use klamm_model::{Offset, RecordBatch, Timestamp};
use klamm_partition::PartitionDriver;
use klamm_storage::{AbortedTransaction, Attempt, ExportReader, ReadError};

use super::error::TableError;
use crate::objects::reading::{self, ArchiveFetch, ArchivedBatches};
use crate::state::{ArchivedPartition, Archiver, OpenArchive};

/// Bytes to read from the archive at once, if the memory allows it.
const ARCHIVED_BYTES: usize = 16 << 20;
/// The most archived objects in one plan. They are read one after the other.
const PLAN_OBJECTS_MAX: usize = 256;
const HOUR_MS: i64 = 3_600_000;

/// Whole batches in order, and the aborted transactions among them.
#[derive(Debug, Default)]
pub(super) struct Records {
    /// Batches from the archive.
    archived: VecDeque<Bytes>,
    /// The following batches, which are in the log. They are read one by one.
    logged: Option<ExportReader>,
    pub(super) aborted: Vec<AbortedTransaction>,
}

/// The records of a plan, as far as the group has to agree on them.
#[derive(Clone, Copy)]
pub(super) struct Extent {
    pub(super) end: Offset,
    /// The time under which the rows are stored: now or, for records that are only in the archive, approximately when
    /// they were written.
    pub(super) at: Timestamp,
}

/// Chooses the records of a plan that begins at `from`.
pub(super) async fn extent_from(
    archiver: &Rc<Archiver>,
    partition: &Rc<ArchivedPartition>,
    from: Offset,
) -> Result<Extent, TableError> {
    let bytes_max = plan_bytes(archiver, partition);
    if partition.driver().needs_archive(from) {
        let bytes_max = usize::try_from(bytes_max).unwrap_or(usize::MAX);
        return extent_in_archive(archiver, partition, from, bytes_max).await;
    }
    let committed = partition.driver().decided_offset();
    Ok(Extent {
        end: end_in_log(archiver, partition, from..committed, bytes_max).await?,
        at: archiver.shard.clock.wall(),
    })
}

/// Combines small objects of the same hour, whose rows belong in the same folder. With a plan for each object, a table
/// would never catch up if its commits took longer than `klamm.archive.interval.ms`.
async fn extent_in_archive(
    archiver: &Rc<Archiver>,
    partition: &Rc<ArchivedPartition>,
    from: Offset,
    mut bytes_left: usize,
) -> Result<Extent, TableError> {
    let hour = |extent: Extent| extent.at.millis() / HOUR_MS;
    let mut extent = next_piece(archiver, partition, from, &mut bytes_left).await?;
    for _ in 1..PLAN_OBJECTS_MAX {
        if bytes_left == 0 || !partition.driver().needs_archive(extent.end) {
            break;
        }
        match next_piece(archiver, partition, extent.end, &mut bytes_left).await {
            Ok(next) if hour(next) == hour(extent) => extent = next,
            // A damaged object must not hold up those before it. The next plan reports it.
            Ok(_) | Err(_) => break,
        }
    }
    Ok(extent)
}

/// Reads at least one batch from one object, and subtracts the size from `bytes_left`.
async fn next_piece(
    archiver: &Rc<Archiver>,
    partition: &Rc<ArchivedPartition>,
    from: Offset,
    bytes_left: &mut usize,
) -> Result<Extent, TableError> {
    let archived = read_archived(archiver, partition, from, *bytes_left).await?;
    *bytes_left = bytes_left.saturating_sub(archived.records.records.len());
    let batches = batches(archived.records.records, from)?;
    let end = batches
        .last()
        .ok_or(TableError::Damaged(from))?
        .next_offset();
    let now = archiver.shard.clock.wall();
    let times = batches.iter().map(|batch| batch.header().max_timestamp());
    let at = match end > partition.driver().log_start_offset() {
        true => now,
        false => latest_plausible(times, now),
    };
    Ok(Extent { end, at })
}

/// The latest time that has passed. The time of any single batch may come from a wrong clock, and would then put the
/// rows of all others into its folder.
fn latest_plausible(times: impl Iterator<Item = Timestamp>, now: Timestamp) -> Timestamp {
    times
        .filter(|time| (Timestamp(0)..=now).contains(time))
        .max()
        .unwrap_or(now)
}

async fn end_in_log(
    archiver: &Rc<Archiver>,
    partition: &Rc<ArchivedPartition>,
    range: Range<Offset>,
    bytes_max: u64,
) -> Result<Offset, ReadError> {
    for _ in 0..POPULATE_ROUNDS_MAX {
        let attempt = {
            let mut driver = partition.driver_mut();
            let log = driver.log_mut();
            log.try_export_end(range.start, range.end, bytes_max)?
        };
        match attempt {
            Attempt::Done(end) => return Ok(end),
            Attempt::Cold(ticket) => {
                let populated = archiver.shard.background.populate(ticket).await;
                partition.driver_mut().log_mut().populated(populated)?;
            }
        }
    }
    Ok(range.end)
}

/// Reads all records of a range.
pub(super) async fn read(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
    range: Range<Offset>,
) -> Result<Records, TableError> {
    let mut records = Records::default();
    let piece_bytes = ARCHIVED_BYTES.min(archiver.memory().table_plan_bytes());
    // The first records may have been deleted since the plan was made.
    let mut next = range.start.max(partition.driver().earliest_offset());
    while next < range.end {
        if !is_read_from_archive(&partition.driver(), next) {
            let logged = archive.export(partition, next..range.end).await?;
            records.aborted.extend_from_slice(logged.aborted());
            records.logged = Some(logged);
            break;
        }
        let archived = read_archived(archiver, partition, next, piece_bytes).await?;
        next = archived.records.next_offset;
        records.archived.push_back(archived.records.records);
        records.aborted.extend(archived.aborted);
    }
    Ok(records)
}

/// A log that was compacted before the topic got its table may lack records that the archive still has. These need rows,
/// too.
fn is_read_from_archive(driver: &PartitionDriver, offset: Offset) -> bool {
    // Not the cleaner's checkpoint, which a copy of a log does not have.
    let is_compacted_in_log = offset < driver.log().whole_from();
    let is_archived = driver
        .archive()
        .is_some_and(|archive| archive.contains(offset));
    driver.needs_archive(offset) || is_compacted_in_log && is_archived
}

async fn read_archived(
    archiver: &Rc<Archiver>,
    partition: &Rc<ArchivedPartition>,
    from: Offset,
    bytes_max: usize,
) -> Result<ArchivedBatches, TableError> {
    let wanted = ArchiveFetch {
        from,
        bytes_max,
        read_committed: true,
        wants_records: false,
    };
    let read = reading::read(archiver, partition, wanted).await;
    read.map_err(TableError::Archived)?
        .ok_or(TableError::ArchiveUnavailable)
}

/// Splits bytes into batches. Their checksums were verified when they were read.
pub(crate) fn batches(mut bytes: Bytes, from: Offset) -> Result<Vec<RecordBatch>, TableError> {
    let mut batches = Vec::new();
    while !bytes.is_empty() {
        let batch = RecordBatch::parse_trusted(&mut bytes);
        batches.push(batch.map_err(|_| TableError::Damaged(from))?);
    }
    Ok(batches)
}

impl Records {
    /// Passes the batches in order to `each`, until it breaks. The next call continues with that batch.
    /// `from` is only used in errors. Blocks on the disk.
    pub(super) fn read_on<B>(
        &mut self,
        from: Offset,
        mut each: impl FnMut(RecordBatch) -> ControlFlow<B>,
    ) -> Result<ControlFlow<B>, TableError> {
        while let Some(piece) = self.archived.front_mut() {
            while !piece.is_empty() {
                let mut rest = piece.clone();
                let batch = RecordBatch::parse_trusted(&mut rest);
                let flow = each(batch.map_err(|_| TableError::Damaged(from))?);
                if flow.is_break() {
                    return Ok(flow);
                }
                *piece = rest;
            }
            self.archived.pop_front();
        }
        match &mut self.logged {
            Some(logged) => Ok(logged.read_on(each)?),
            None => Ok(ControlFlow::Continue(())),
        }
    }
}

#[test]
fn one_wrong_clock_does_not_decide_the_time_of_a_plan() {
    let time = |times: &[i64]| {
        latest_plausible(times.iter().copied().map(Timestamp), Timestamp(1000)).millis()
    };
    assert_eq!(time(&[800, 801, 5]), 801);
    assert_eq!(time(&[800, 9999]), 800);
    assert_eq!(time(&[-1]), 1000);
}

/// The size of the records in one plan: `klamm.table.flush.bytes`, if the memory allows it.
pub(super) fn plan_bytes(archiver: &Archiver, partition: &Partition) -> u64 {
    let affordable = archiver.memory().table_plan_bytes() as u64;
    partition.config().table.flush_bytes.min(affordable)
}
