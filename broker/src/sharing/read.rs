//! Reads a queue's partition, from the log or from the archive.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use klamm_archive::lookup;
use klamm_archive::reading::{self, ArchiveFetch};
use klamm_coordinator::share_partition::BatchSpan;
use klamm_data_plane::background::POPULATE_ROUNDS_MAX;
use klamm_metadata::group_config::OffsetReset;
use klamm_model::record_batch::BatchHeader;
use klamm_model::{Offset, Timestamp};
use klamm_partition::{ByTime, LookupError, PartitionDriver};
use klamm_protocol::ErrorCode;
use klamm_storage::{AbortedTransaction, Attempt, PopulateTicket, ReadError, ReadResult};

use super::Queue;

/// Limit for one read. Most members take a few hundred records, and all bytes have to be in memory.
const BYTES_MAX: usize = 4 << 20;
/// The pause while a new leader does not know the end of its partition.
const PAUSE: Duration = Duration::from_millis(10);

/// A batch with its bytes.
pub(super) struct Batch {
    pub(super) span: BatchSpan,
    pub(super) bytes: Bytes,
}

/// The result of a read.
pub(super) struct FoundBatches {
    pub(super) batches: Vec<Batch>,
    /// The partition has no other batches before this offset.
    pub(super) end: Offset,
    pub(super) is_archived: bool,
}

/// The offset below which members may read.
pub(super) fn end_of(driver: &PartitionDriver, reads_committed: bool) -> Offset {
    match reads_committed {
        true => driver.last_stable_offset(),
        false => driver.high_watermark(),
    }
}

/// Reads the first batches that contain `offsets`: at least one, if there is one at the moment.
pub(super) async fn batches(
    queue: &Queue,
    (offsets, bytes): (Range<Offset>, usize),
    reads_committed: bool,
) -> Result<FoundBatches, ErrorCode> {
    let (partition, bytes) = (&queue.partition, bytes.min(BYTES_MAX));
    let from = partition.driver().after_gap(offsets.start);
    let is_archived = from < partition.driver().log_start_offset();
    let mut found = FoundBatches {
        batches: Vec::new(),
        end: from,
        is_archived,
    };
    if is_archived {
        let wanted = ArchiveFetch {
            from,
            bytes_max: bytes.min(BYTES_MAX / 4),
            read_committed: reads_committed,
            wants_records: false,
        };
        let reading = reading::read(&queue.sharing.archiver, partition, wanted);
        let max_wait = queue.sharing.shard.config().archive.fetch_wait;
        // What arrives later is cached for the next request.
        if let Some(read) = tokio::time::timeout(max_wait, reading)
            .await
            .unwrap_or(Ok(None))?
        {
            found.add(
                read.records.records,
                read.records.next_offset,
                read.aborted,
                (queue, reads_committed),
            )?;
        }
        return Ok(found);
    }
    let end = end_of(&partition.driver(), reads_committed);
    let whole = read_log(queue, from..end.min(offsets.end), bytes).await?;
    let (left, next) = (bytes.saturating_sub(whole.records.len()), whole.next_offset);
    found.add(whole.records, next, Vec::new(), (queue, reads_committed))?;
    // The last batch goes on beyond the wanted offsets.
    if next < end.min(offsets.end) && left > 0 || next == from {
        let last = read_log(queue, next..end, 0).await?;
        if last.records.len() <= left || next == from {
            found.add(
                last.records,
                last.next_offset,
                Vec::new(),
                (queue, reads_committed),
            )?;
        }
    }
    Ok(found)
}

impl FoundBatches {
    /// Appends batches. `aborted` are the transactions that the log no longer knows.
    fn add(
        &mut self,
        mut bytes: Bytes,
        end: Offset,
        mut aborted: Vec<AbortedTransaction>,
        (queue, reads_committed): (&Queue, bool),
    ) -> Result<(), ErrorCode> {
        if reads_committed && end > self.end {
            let here = queue
                .partition
                .driver_mut()
                .log_mut()
                .aborted_transactions(self.end, end);
            aborted.extend(here.map_err(|error| failed(queue, &error))?);
        }
        while !bytes.is_empty() {
            let header = BatchHeader::peek(&bytes)
                .ok()
                .filter(|header| header.size_bytes() <= bytes.len());
            let header = header.ok_or(ErrorCode::CorruptMessage)?;
            let is_aborted = header.is_transactional()
                && aborted.iter().any(|one| {
                    one.producer_id == header.producer_id()
                        && (one.first_offset..=one.last_offset).contains(&header.base_offset())
                });
            let span = BatchSpan {
                offsets: header.base_offset()..header.last_offset().plus(1),
                is_deliverable: !header.is_control() && header.record_count() > 0 && !is_aborted,
            };
            let bytes = bytes.split_to(header.size_bytes());
            self.batches.push(Batch { span, bytes });
        }
        self.end = self.end.max(end);
        Ok(())
    }
}

async fn read_log(
    queue: &Queue,
    offsets: Range<Offset>,
    bytes: usize,
) -> Result<ReadResult, ErrorCode> {
    let read = queue
        .sharing
        .shard
        .read_log(&queue.partition, offsets, bytes)
        .await;
    queue.check()?;
    read.map_err(|error| failed(queue, &error))?
        .ok_or(ErrorCode::NotLeaderOrFollower)
}

async fn populate(queue: &Queue, ticket: PopulateTicket) -> Result<(), ErrorCode> {
    let populated = queue.sharing.shard.background.populate(ticket).await;
    queue.check()?;
    let error_fields = queue.partition.driver_mut().log_mut().populated(populated);
    error_fields.map_err(|error| failed(queue, &error))
}

fn failed(queue: &Queue, error: &ReadError) -> ErrorCode {
    match queue.partition.code_of_read(error) {
        // Retention has just passed the offset. Share consumers do not know that error, but retry this one.
        ErrorCode::OffsetOutOfRange => ErrorCode::OffsetNotAvailable,
        code => {
            tracing::error!(partition = %queue.partition.id(), %error, "a share group requested records that cannot be read");
            code
        }
    }
}

/// Where a group begins that has no state yet (`share.auto.offset.reset`).
pub(super) async fn first_offset(queue: &Queue) -> Result<Offset, ErrorCode> {
    let (sharing, partition) = (&queue.sharing, &queue.partition);
    while partition.driver().is_high_watermark_behind() {
        tokio::time::sleep(PAUSE).await;
        queue.check()?;
    }
    let end = partition.driver().high_watermark();
    let since = match sharing.with_group_config(&queue.group, |settings| settings.offset_reset()) {
        OffsetReset::Latest => return Ok(end),
        OffsetReset::Earliest => return Ok(partition.driver().earliest_offset()),
        OffsetReset::ByDuration(age) => {
            let age = i64::try_from(age.as_millis()).unwrap_or(i64::MAX);
            Timestamp(
                sharing
                    .shard
                    .clock
                    .wall()
                    .millis()
                    .saturating_sub(age)
                    .max(0),
            )
        }
    };
    if lookup::is_needed(partition)
        && let Some(found) =
            lookup::offset_for_timestamp(&sharing.archiver, partition, since).await?
    {
        return Ok(found.offset);
    }
    for round in 0.. {
        let found =
            partition
                .driver_mut()
                .look_up(ByTime::From(since), end, round >= POPULATE_ROUNDS_MAX);
        match found {
            Ok(Attempt::Done(Some(found))) => return Ok(found.offset),
            Ok(Attempt::Done(None)) => break,
            Ok(Attempt::Cold(ticket)) => populate(queue, ticket).await?,
            Err(LookupError::NotKnownYet) => return Err(ErrorCode::OffsetNotAvailable),
            Err(LookupError::Read(error)) => return Err(failed(queue, &error)),
        }
    }
    Ok(end)
}
