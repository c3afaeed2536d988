//! Reads the batches of one partition for a consumer, from memory, the log or the archive.
//!
//! Compaction leaves batches without records, and the archive has one in place of lost records. They
//! are left out: KafkaJS stops at a response that has no others, and kafka-go loses its position. Only
//! if no record follows is one sent, because other clients wait until their position is the end offset.

use std::ops::Range;

use bytes::Bytes;
use klamm_archive::reading::ArchiveFetch;
use klamm_data_plane::channel::Piece;
use klamm_model::Offset;
use klamm_model::record_batch::without_empty_batches;
use klamm_partition::PartitionDriver;
use klamm_protocol::ErrorCode;
use klamm_storage::{Attempt, PopulateTicket, ReadError, ReadResult};

use super::plan::{Plan, PlannedPartition};
use crate::handler::call::FileSlice;

/// Limits for reading one partition.
#[derive(Clone, Copy)]
pub(super) struct Limits {
    pub(super) bytes: usize,
    /// The first batch is returned even if it is larger than `bytes`.
    pub(super) at_least_one: bool,
    /// Records that are not in memory are read from disk at once, which blocks this thread.
    pub(super) waits: bool,
}

/// Why a partition has no records to return.
pub(super) enum ReadObstacle {
    Refused(ErrorCode),
    Cold(PopulateTicket),
    Archived(ArchiveFetch),
}

impl From<ErrorCode> for ReadObstacle {
    fn from(error: ErrorCode) -> Self {
        Self::Refused(error)
    }
}

/// The batches for one partition of a response.
pub(super) struct Batches {
    pub(super) pieces: Vec<Bytes>,
    /// Number of offsets in the batches.
    pub(super) records: u64,
    /// The offset at which the read has stopped.
    pub(super) next_offset: Offset,
    pub(super) source: Source,
}

/// Where batches were found.
pub(super) enum Source {
    /// Among the copies of the latest entries.
    Recent,
    /// In the log. Large reads have their place in the segment's file.
    Log(Option<Box<FileSlice>>),
    Archive,
}

/// Reads the first batches of `offsets` that are in one segment, or in one object of the archive.
pub(super) fn read(
    plan: &Plan,
    planned: &PlannedPartition,
    driver: &mut PartitionDriver,
    offsets: Range<Offset>,
    limits: Limits,
) -> Result<Batches, ReadObstacle> {
    if let Some(recent) = read_recent(planned, driver, offsets.clone(), limits) {
        return Ok(recent);
    }
    let mut from = offsets.start;
    loop {
        let is_archived = driver.needs_archive(from);
        let read = if from >= offsets.end || limits.bytes == 0 && !limits.at_least_one {
            nothing(from)
        } else if is_archived {
            read_archived(plan, planned, from, limits)?
        } else {
            read_log(planned, driver, from..offsets.end, limits)?
        };
        let mut pieces = Vec::new();
        if !read.records.is_empty()
            && (is_archived || may_have_empty_batches(planned, driver, from))
        {
            pieces = without_empty_batches(&read.records);
            let next = driver.after_gap(read.next_offset);
            if pieces.is_empty() && (driver.log_start_offset()..offsets.end).contains(&next) {
                from = next;
                continue;
            }
        }
        let mut file = None;
        if pieces.is_empty() && !read.records.is_empty() {
            file = locate(driver, from, &read.records);
            pieces.push(read.records);
        }
        return Ok(Batches {
            pieces,
            records: u64::try_from(read.next_offset.since(read.base_offset)).unwrap_or(0),
            next_offset: read.next_offset,
            source: match is_archived {
                true => Source::Archive,
                false => Source::Log(file),
            },
        });
    }
}

/// The batches at the end of the log, if the partition still has them in memory.
fn read_recent(
    planned: &PlannedPartition,
    driver: &PartitionDriver,
    offsets: Range<Offset>,
    limits: Limits,
) -> Option<Batches> {
    let from = offsets.start;
    if offsets.is_empty()
        || driver.needs_archive(from)
        || may_have_empty_batches(planned, driver, from)
    {
        return None;
    }
    let recent = driver.read_recent(offsets, limits.bytes, limits.at_least_one)?;
    Some(Batches {
        pieces: recent.batches,
        records: recent
            .offsets
            .end
            .since(recent.offsets.start)
            .unsigned_abs(),
        next_offset: recent.offsets.end,
        source: Source::Recent,
    })
}

/// The place of batches in their file, if they are large enough to be sent from there.
fn locate(driver: &mut PartitionDriver, from: Offset, batches: &Bytes) -> Option<Box<FileSlice>> {
    if batches.len() < Piece::FILE_BYTES_MIN || driver.needs_archive(from) {
        return None;
    }
    let range = driver.log_mut().file_range_of(from, batches)?;
    let batches = batches.clone();
    Some(Box::new(FileSlice { batches, range }))
}

/// A mirror fills the gaps of its source, also in the active segment.
fn may_have_empty_batches(
    planned: &PlannedPartition,
    driver: &PartitionDriver,
    from: Offset,
) -> bool {
    driver.log().is_compacted_at(from)
        || planned
            .partition
            .as_ref()
            .is_ok_and(|partition| partition.is_copied_at(from))
}

fn nothing(at: Offset) -> ReadResult {
    ReadResult {
        records: Bytes::new(),
        base_offset: at,
        next_offset: at,
    }
}

fn read_log(
    planned: &PlannedPartition,
    driver: &mut PartitionDriver,
    Range { start, end }: Range<Offset>,
    limits: Limits,
) -> Result<ReadResult, ReadObstacle> {
    let log = driver.log_mut();
    let attempt = if limits.waits {
        log.read(start, end, limits.bytes, limits.at_least_one)
            .map(Attempt::Done)
    } else {
        log.try_read(start, end, limits.bytes, limits.at_least_one)
    };
    match attempt {
        Ok(Attempt::Done(read)) => Ok(read),
        Ok(Attempt::Cold(ticket)) => Err(ReadObstacle::Cold(ticket)),
        Err(error) => Err(of_read(planned, &error).into()),
    }
}

/// The records that the archive has returned; if it was not asked yet, a request for them.
fn read_archived(
    plan: &Plan,
    planned: &PlannedPartition,
    from: Offset,
    limits: Limits,
) -> Result<ReadResult, ReadObstacle> {
    match &*planned.archived.borrow() {
        Some(Ok(Some(archived))) => Ok(ReadResult {
            records: archived.records.records.clone(),
            base_offset: archived.records.base_offset,
            next_offset: archived.records.next_offset,
        }),
        Some(Ok(None)) => Ok(nothing(from)),
        Some(Err(error)) => Err((*error).into()),
        None => Err(ReadObstacle::Archived(ArchiveFetch {
            from,
            bytes_max: limits.bytes,
            read_committed: plan.read_committed,
            wants_records: true,
        })),
    }
}

/// The error code for a failed read.
pub(super) fn of_read(planned: &PlannedPartition, error: &ReadError) -> ErrorCode {
    let partition = match &planned.partition {
        Ok(partition) => partition,
        Err(code) => return *code,
    };
    // The log reports the damage once. Consumers retry without a pause.
    if let ReadError::Corrupt(_) | ReadError::Unreadable(_) = error {
        tracing::debug!(partition = %partition.id(), %error,
            "a consumer requested records that cannot be read");
    }
    partition.code_of_read(error)
}
