//! Reads the batches of a partition in order, here or at the source.

use std::collections::VecDeque;
use std::ops::Range;
use std::rc::Rc;

use bytes::Bytes;
use klamm_archive::reading::{self, ArchiveFetch};
use klamm_data_plane::partition::Partition;
use klamm_data_plane::shard::Shard;
use klamm_mirror::comparison::committed;
use klamm_model::{Offset, RecordBatch};
use klamm_source::{PartitionKey, Source, SourceError};

use super::Context;

/// The size of one read.
const BYTES: usize = 1 << 20;

/// Reads the first batches of `offsets` from the log: at least one.
pub(super) async fn from_disk(
    shard: &Shard,
    partition: &Partition,
    offsets: Range<Offset>,
    bytes: usize,
) -> Result<Vec<RecordBatch>, String> {
    let read = shard
        .read_log(partition, offsets, bytes)
        .await
        .map_err(|error| error.to_string())?;
    parsed(read.ok_or("the partition is closed")?.records)
}

fn parsed(mut bytes: Bytes) -> Result<Vec<RecordBatch>, String> {
    let batches =
        std::iter::from_fn(|| (!bytes.is_empty()).then(|| RecordBatch::parse(&mut bytes)));
    batches
        .collect::<Result<_, _>>()
        .map_err(|error| format!("a batch is damaged: {error}"))
}

/// The offset of the source's first committed record in `offsets`, which end no later than its last stable offset.
///
/// A transactional producer that runs into the fence leaves markers, so a longer log need not have more records.
pub(super) async fn first_record_at_source(
    source: &Source,
    key: &PartitionKey,
    offsets: Range<Offset>,
) -> Result<Option<Offset>, String> {
    let start = offsets.start;
    let first = Reader::new(Side::Source(source, key), offsets, true)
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

/// Reads the batches that have records.
pub(super) struct Reader<'a> {
    side: Side<'a>,
    /// The offsets that were not read yet.
    offsets: Range<Offset>,
    /// Whether markers and aborted batches are left out.
    is_committed: bool,
    read: VecDeque<RecordBatch>,
}

impl<'a> Reader<'a> {
    pub(super) fn new(side: Side<'a>, offsets: Range<Offset>, is_committed: bool) -> Self {
        Self {
            side,
            offsets,
            is_committed,
            read: VecDeque::new(),
        }
    }

    pub(super) async fn next(&mut self) -> Result<Option<RecordBatch>, String> {
        self.peek().await?;
        Ok(self.read.pop_front())
    }

    /// The next batches that one read has found, up to `count`. None are left if there are none.
    pub(super) async fn next_run(&mut self, count: usize) -> Result<Vec<RecordBatch>, String> {
        self.peek().await?;
        Ok(self.read.drain(..count.min(self.read.len())).collect())
    }

    /// The first offset of the next batch.
    async fn peek(&mut self) -> Result<Option<Offset>, String> {
        while self.read.is_empty() && !self.offsets.is_empty() {
            let (mut batches, aborted) = self.fetch().await?;
            let next = batches
                .last()
                .map(RecordBatch::next_offset)
                .filter(|next| *next > self.offsets.start);
            batches.retain(|batch| {
                batch.next_offset() > self.offsets.start && batch.base_offset() < self.offsets.end
            });
            self.offsets.start = next.ok_or_else(|| {
                format!("offset {} cannot be read at the moment", self.offsets.start)
            })?;
            let batches = if self.is_committed {
                committed(batches, &aborted)
            } else {
                batches
            };
            self.read.extend(
                batches
                    .into_iter()
                    .filter(|batch| batch.header().record_count() > 0),
            );
            tokio::task::yield_now().await;
        }
        Ok(self.read.front().map(RecordBatch::base_offset))
    }

    /// The next batches of two readers that begin at the same offset; one may have none there.
    pub(super) async fn next_pair(
        &mut self,
        other: &mut Self,
    ) -> Result<Option<[Option<RecordBatch>; 2]>, String> {
        let first = [self.peek().await?, other.peek().await?]
            .into_iter()
            .flatten()
            .min();
        Ok(first.map(|first| {
            [self, other].map(|reader| {
                reader
                    .read
                    .pop_front_if(|batch| batch.base_offset() == first)
            })
        }))
    }

    /// Also returns the producer and the first offset of each aborted transaction.
    async fn fetch(&self) -> Result<(Vec<RecordBatch>, Vec<(i64, i64)>), String> {
        let (context, partition) = match self.side {
            Side::Here(context, partition) => (context, partition),
            Side::Source(source, key) => {
                let read = source
                    .read(key, self.offsets.start, BYTES as i32, self.is_committed)
                    .await
                    .map_err(|error| error.to_string())?;
                return match read.parsed.damage {
                    Some(damage) if read.parsed.batches.is_empty() => {
                        Err(format!("the source sends impossible data: {damage}"))
                    }
                    None if read.parsed.batches.is_empty() => {
                        Err(SourceError::NoRecords(self.offsets.start).to_string())
                    }
                    _ => Ok((read.parsed.batches, read.aborted)),
                };
            }
        };
        let from = partition.driver().after_gap(self.offsets.start);
        let (batches, mut aborted) = if from < partition.driver().log_start_offset() {
            let wanted = ArchiveFetch {
                from,
                bytes_max: BYTES,
                read_committed: self.is_committed,
                wants_records: false,
            };
            let read = reading::read(&context.archiver, partition, wanted)
                .await
                .ok()
                .flatten();
            let read = read.ok_or_else(|| {
                format!("offset {from} is deleted, or the archive does not answer")
            })?;
            (parsed(read.records.records)?, read.aborted)
        } else {
            let end = partition.driver().log_end_offset();
            (
                from_disk(&context.shard, partition, from..end, BYTES).await?,
                Vec::new(),
            )
        };
        if let Some(last) = batches.last().filter(|_| self.is_committed) {
            let here = partition
                .driver_mut()
                .log_mut()
                .aborted_transactions(from, last.next_offset());
            aborted.extend(here.map_err(|error| error.to_string())?);
        }
        Ok((
            batches,
            aborted
                .iter()
                .map(|one| (one.producer_id.0, one.first_offset.get()))
                .collect(),
        ))
    }
}
