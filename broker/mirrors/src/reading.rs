//! Reads the batches of a partition in order, here or at the source.

use std::collections::VecDeque;
use std::ops::Range;
use std::rc::Rc;

use bytes::Bytes;
use klamm_archive::reading::{self, ArchiveFetch};
use klamm_data_plane::partition::Partition;
use klamm_data_plane::shard::Shard;
use klamm_mirror::comparison::committed;
use klamm_mirror_client::{PartitionKey, Source, SourceError};
use klamm_model::record_batch::BatchError;
use klamm_model::{Limit, Offset, RecordBatch};

use super::Context;

/// The size of one read.
const READ_BYTES: Limit<usize> = Limit::new(1 << 20, 2 << 10);

/// Why batches cannot be read. A later attempt may succeed.
#[derive(Debug, thiserror::Error)]
pub(super) enum ReadError {
    #[error(transparent)]
    Source(#[from] SourceError),
    #[error("the source sends impossible data: {0}")]
    DamagedAtSource(String),
    #[error(transparent)]
    Log(#[from] klamm_storage::ReadError),
    #[error("a batch is damaged: {0}")]
    Damaged(#[from] BatchError),
    #[error("the partition is closed")]
    Closed,
    #[error("offset {0} is deleted, or the archive does not answer")]
    NotInArchive(Offset),
    #[error("offset {0} cannot be read at the moment")]
    NoProgress(Offset),
}

/// Reads the first batches of `offsets` from the log: at least one.
pub(super) async fn from_disk(
    shard: &Shard,
    partition: &Partition,
    offsets: Range<Offset>,
    bytes: usize,
) -> Result<Vec<RecordBatch>, ReadError> {
    let read = shard.read_log(partition, offsets, bytes).await?;
    parse_batches(read.ok_or(ReadError::Closed)?.records)
}

fn parse_batches(mut bytes: Bytes) -> Result<Vec<RecordBatch>, ReadError> {
    let batches =
        std::iter::from_fn(|| (!bytes.is_empty()).then(|| RecordBatch::parse(&mut bytes)));
    Ok(batches.collect::<Result<_, _>>()?)
}

/// The offset of the source's first committed record in `offsets`, which end no later than its last stable offset.
///
/// A transactional producer that runs into the fence leaves markers, so a longer log need not have more records.
pub(super) async fn first_record_at_source(
    source: &Source,
    key: &PartitionKey,
    offsets: Range<Offset>,
) -> Result<Option<Offset>, ReadError> {
    let start = offsets.start;
    let first = Reader::new(Side::Source(source, key), offsets, Isolation::ReadCommitted)
        .peek()
        .await?;
    Ok(first.map(|first| first.max(start)))
}

/// Where a [`Reader`] reads.
#[derive(Clone, Copy)]
pub(super) enum Side<'a> {
    Here(&'a Context, &'a Rc<Partition>),
    Source(&'a Source, &'a PartitionKey),
}

/// Whether a [`Reader`] leaves out markers and aborted batches.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Isolation {
    ReadCommitted,
    ReadUncommitted,
}

/// The result of one read, before it is filtered.
struct RawRead {
    batches: Vec<RecordBatch>,
    /// The producer id and the first offset of each aborted transaction.
    aborted: Vec<(i64, i64)>,
}

/// Reads the batches that have records.
pub(super) struct Reader<'a> {
    side: Side<'a>,
    /// The offsets that were not read yet.
    offsets: Range<Offset>,
    /// Whether markers and aborted batches are left out.
    is_committed: bool,
    buffered: VecDeque<RecordBatch>,
}

impl<'a> Reader<'a> {
    pub(super) fn new(side: Side<'a>, offsets: Range<Offset>, isolation: Isolation) -> Self {
        Self {
            side,
            offsets,
            is_committed: isolation == Isolation::ReadCommitted,
            buffered: VecDeque::new(),
        }
    }

    pub(super) async fn next(&mut self) -> Result<Option<RecordBatch>, ReadError> {
        self.peek().await?;
        Ok(self.buffered.pop_front())
    }

    /// Up to `count` batches, from at most one read. The result is empty only at the end.
    pub(super) async fn next_run(&mut self, count: usize) -> Result<Vec<RecordBatch>, ReadError> {
        self.peek().await?;
        Ok(self
            .buffered
            .drain(..count.min(self.buffered.len()))
            .collect())
    }

    /// The first offset of the aborted transactions that are open at `offset`, or `offset` itself if there are none.
    pub(super) async fn start_of_aborted(
        side: Side<'a>,
        offset: Offset,
    ) -> Result<Offset, ReadError> {
        let reader = Self::new(side, offset..offset.plus(1), Isolation::ReadCommitted);
        let aborted = reader.read().await?.aborted.into_iter();
        let starts = aborted.filter_map(|(_, first)| Offset::checked(first));
        Ok(starts.fold(offset, Offset::min))
    }

    async fn read(&self) -> Result<RawRead, ReadError> {
        match self.side {
            Side::Here(context, partition) => self.read_here(context, partition).await,
            Side::Source(source, key) => self.read_at_source(source, key).await,
        }
    }

    /// The first offset of the next batch.
    async fn peek(&mut self) -> Result<Option<Offset>, ReadError> {
        while self.buffered.is_empty() && !self.offsets.is_empty() {
            let RawRead {
                mut batches,
                aborted,
            } = self.read().await?;
            let next = batches
                .last()
                .map(RecordBatch::next_offset)
                .filter(|next| *next > self.offsets.start);
            batches.retain(|batch| {
                batch.next_offset() > self.offsets.start && batch.base_offset() < self.offsets.end
            });
            self.offsets.start = next.ok_or(ReadError::NoProgress(self.offsets.start))?;
            let batches = if self.is_committed {
                committed(batches, &aborted)
            } else {
                batches
            };
            self.buffered.extend(
                batches
                    .into_iter()
                    .filter(|batch| batch.header().record_count() > 0),
            );
            tokio::task::yield_now().await;
        }
        Ok(self.buffered.front().map(RecordBatch::base_offset))
    }

    /// Advances two readers together, and returns their batches at the next base offset. One of them may have none
    /// there.
    pub(super) async fn next_pair(
        &mut self,
        other: &mut Self,
    ) -> Result<Option<[Option<RecordBatch>; 2]>, ReadError> {
        let first = [self.peek().await?, other.peek().await?]
            .into_iter()
            .flatten()
            .min();
        Ok(first.map(|first| {
            [self, other].map(|reader| {
                reader
                    .buffered
                    .pop_front_if(|batch| batch.base_offset() == first)
            })
        }))
    }

    async fn read_at_source(
        &self,
        source: &Source,
        key: &PartitionKey,
    ) -> Result<RawRead, ReadError> {
        let fetched = source
            .read(
                key,
                self.offsets.start,
                READ_BYTES.get() as i32,
                self.is_committed,
            )
            .await?;
        if fetched.parsed.batches.is_empty() {
            return Err(match fetched.parsed.damage {
                Some(damage) => ReadError::DamagedAtSource(damage),
                None => SourceError::NoRecords(self.offsets.start).into(),
            });
        }
        Ok(RawRead {
            batches: fetched.parsed.batches,
            aborted: fetched.aborted,
        })
    }

    async fn read_here(
        &self,
        context: &Context,
        partition: &Rc<Partition>,
    ) -> Result<RawRead, ReadError> {
        let from = partition.driver().after_gap(self.offsets.start);
        let is_archived = partition.driver().needs_archive(from);
        let (batches, mut aborted) = if is_archived {
            let wanted = ArchiveFetch {
                from,
                bytes_max: READ_BYTES.get(),
                read_committed: self.is_committed,
                wants_records: false,
            };
            let read = reading::read(&context.archiver, partition, wanted)
                .await
                .ok()
                .flatten();
            let read = read.ok_or(ReadError::NotInArchive(from))?;
            (parse_batches(read.records.records)?, read.aborted)
        } else {
            let end = partition.driver().log_end_offset();
            (
                from_disk(&context.shard, partition, from..end, READ_BYTES.get()).await?,
                Vec::new(),
            )
        };
        // The log may still list a transaction whose marker has left the archive, and that would hide later records.
        if let Some(last) = batches.last().filter(|_| self.is_committed && !is_archived) {
            let here = partition
                .driver_mut()
                .log_mut()
                .aborted_transactions(from, last.next_offset());
            aborted.extend(here?);
        }
        let aborted = aborted
            .iter()
            .map(|transaction| (transaction.producer_id.0, transaction.first_offset.get()))
            .collect();
        Ok(RawRead { batches, aborted })
    }
}
