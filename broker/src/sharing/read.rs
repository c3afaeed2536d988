//! Reads a queue's partition, from the log or from the archive.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use klamm_archive::lookup::{self, TimeQuery};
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
const HIGH_WATERMARK_PAUSE: Duration = Duration::from_millis(10);

/// A batch with its bytes.
pub(super) struct Batch {
    pub(super) span: BatchSpan,
    pub(super) bytes: Bytes,
}

/// The records that a read should return.
pub(super) struct ReadRequest {
    pub(super) offsets: Range<Offset>,
    /// The first batch is returned even if it is larger.
    pub(super) bytes_max: usize,
    /// Whether to stop at the last stable offset, and to mark aborted batches.
    pub(super) reads_committed: bool,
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

/// Reads the first batches that contain the requested offsets: at least one, if any can be read at the moment.
pub(super) async fn batches(
    queue: &Queue,
    mut request: ReadRequest,
) -> Result<FoundBatches, ErrorCode> {
    request.bytes_max = request.bytes_max.min(BYTES_MAX);
    let from = queue.partition.driver().after_gap(request.offsets.start);
    let is_archived = queue.partition.driver().needs_archive(from);
    let mut found = FoundBatches {
        batches: Vec::new(),
        end: from,
        is_archived,
    };
    if is_archived {
        found.read_from_archive(queue, &request).await?;
    } else {
        found.read_from_log(queue, &request).await?;
    }
    Ok(found)
}

impl FoundBatches {
    async fn read_from_archive(
        &mut self,
        queue: &Queue,
        request: &ReadRequest,
    ) -> Result<(), ErrorCode> {
        let fetch = ArchiveFetch {
            from: self.end,
            bytes_max: request.bytes_max.min(BYTES_MAX / 4),
            read_committed: request.reads_committed,
            wants_records: false,
        };
        let reading = reading::read(&queue.sharing.archiver, &queue.partition, fetch);
        let max_wait = queue.sharing.shard.config().archive.fetch_wait;
        // Records that arrive later are cached for the next request.
        if let Some(read) = tokio::time::timeout(max_wait, reading)
            .await
            .unwrap_or(Ok(None))?
        {
            self.add(
                queue,
                request,
                read.records.records,
                read.records.next_offset,
                read.aborted,
            )?;
        }
        Ok(())
    }

    async fn read_from_log(
        &mut self,
        queue: &Queue,
        request: &ReadRequest,
    ) -> Result<(), ErrorCode> {
        let from = self.end;
        let readable_end = end_of(&queue.partition.driver(), request.reads_committed);
        let wanted_end = readable_end.min(request.offsets.end);
        let whole = read_log(queue, from..wanted_end, request.bytes_max).await?;
        let bytes_left = request.bytes_max.saturating_sub(whole.records.len());
        let next = whole.next_offset;
        self.add(queue, request, whole.records, next, Vec::new())?;

        // A batch that continues beyond the wanted offsets needs a second read.
        let has_nothing = next == from;
        if next < wanted_end && bytes_left > 0 || has_nothing {
            let last = read_log(queue, next..readable_end, 0).await?;
            if last.records.len() <= bytes_left || has_nothing {
                self.add(queue, request, last.records, last.next_offset, Vec::new())?;
            }
        }
        Ok(())
    }

    /// Appends batches. `aborted` are the transactions that the log no longer knows.
    fn add(
        &mut self,
        queue: &Queue,
        request: &ReadRequest,
        mut bytes: Bytes,
        end: Offset,
        mut aborted: Vec<AbortedTransaction>,
    ) -> Result<(), ErrorCode> {
        if request.reads_committed && end > self.end {
            let in_log = queue
                .partition
                .driver_mut()
                .log_mut()
                .aborted_transactions(self.end, end);
            aborted.extend(in_log.map_err(|error| read_error_code(queue, &error))?);
        }
        while !bytes.is_empty() {
            let header = BatchHeader::peek(&bytes)
                .ok()
                .filter(|header| header.size_bytes() <= bytes.len());
            let header = header.ok_or(ErrorCode::CorruptMessage)?;
            let is_aborted = aborted
                .iter()
                .any(|transaction| transaction.range().contains(&header));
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
    read.map_err(|error| read_error_code(queue, &error))?
        .ok_or(ErrorCode::NotLeaderOrFollower)
}

async fn populate(queue: &Queue, ticket: PopulateTicket) -> Result<(), ErrorCode> {
    let populated = queue.sharing.shard.background.populate(ticket).await;
    queue.check()?;
    let result = queue.partition.driver_mut().log_mut().populated(populated);
    result.map_err(|error| read_error_code(queue, &error))
}

fn read_error_code(queue: &Queue, error: &ReadError) -> ErrorCode {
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
    let sharing = &queue.sharing;
    let partition = &queue.partition;
    while partition.driver().is_high_watermark_behind() {
        tokio::time::sleep(HIGH_WATERMARK_PAUSE).await;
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
    offset_for_timestamp(queue, since, end).await
}

/// The first offset with a timestamp from `since` on; `end` if there is none.
async fn offset_for_timestamp(
    queue: &Queue,
    since: Timestamp,
    end: Offset,
) -> Result<Offset, ErrorCode> {
    let partition = &queue.partition;
    if lookup::is_needed(partition)
        && let Some(found) =
            lookup::offset_for_timestamp(&queue.sharing.archiver, partition, TimeQuery::From(since))
                .await?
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
            Err(LookupError::Read(error)) => return Err(read_error_code(queue, &error)),
        }
    }
    Ok(end)
}
