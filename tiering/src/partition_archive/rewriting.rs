//! Reads archived objects batch by batch, filters the batches, and writes the result as new objects.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use klamm_model::record_batch::BatchHeader;
use klamm_model::{Offset, RecordBatch};
use klamm_storage::AbortedTransaction;

use super::requests::create;
use super::revision::ObjectRank;
use super::{ArchiveError, PartitionArchive, Revision};
use crate::archived_object::{ArchivedObject, ObjectDetails};
use crate::body::PIECE_BYTES;
use crate::checksum::{Crc64Nvme, holds};
use crate::layout::{self, ObjectName};
use crate::object_store::{ObjectKey, ObjectStore, StoreError};
use crate::segment_index::{INTERVAL_BYTES, SegmentIndex, SegmentIndexBuilder};
use crate::tasks;

/// Why objects were not read or rewritten. The archive is as it was.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RewriteError {
    /// The store or an index fails.
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    /// An object contains invalid batches, or batches with the wrong offsets.
    #[error("an archived object is damaged key={0}")]
    Damaged(ObjectKey),
}

impl From<StoreError> for RewriteError {
    fn from(error: StoreError) -> Self {
        Self::Archive(error.into())
    }
}

/// Decides which records of each batch are kept. It runs on a thread that may block.
pub trait BatchFilter: Send + 'static {
    /// Whether the records of aborted transactions are removed.
    const REMOVES_ABORTED: bool;

    /// `None` removes the batch. The last one has to stay, if necessary without records.
    fn filter(&mut self, batch: RecordBatch, is_last: bool) -> Option<RecordBatch>;
}

/// The batches of one object, which are read in pieces.
#[derive(Debug)]
pub struct ObjectBatches {
    store: Arc<dyn ObjectStore>,
    key: ObjectKey,
    name: ObjectName,
    bytes: u64,
    /// The start of the next batch.
    position: u64,
    /// The offset after the last batch.
    next: Offset,
}

impl ObjectBatches {
    /// The next batches, with valid checksums; `None` at the end.
    ///
    /// # Errors
    /// The store fails, or the object is damaged.
    pub async fn next(&mut self) -> Result<Option<Vec<RecordBatch>>, RewriteError> {
        if self.is_done() {
            return Ok(None);
        }
        let size_of = |bytes: &[u8]| {
            BatchHeader::peek(bytes)
                .ok()
                .map(|header| header.size_bytes())
        };
        let mut piece = self.read(PIECE_BYTES).await?;
        if let Some(size) = size_of(&piece).filter(|size| *size > piece.len()) {
            piece = self.read(size as u64).await?;
        }
        let mut batches = Vec::new();
        while batches.is_empty() || size_of(&piece).is_some_and(|size| size <= piece.len()) {
            let batch = RecordBatch::parse(&mut piece).ok();
            // The checksum does not cover offsets.
            let batch = batch.filter(|batch| {
                batch.base_offset() >= self.next && self.name.contains(batch.last_offset())
            });
            let batch = batch.ok_or_else(|| RewriteError::Damaged(self.key.clone()))?;
            self.position += batch.size_bytes() as u64;
            self.next = batch.next_offset();
            batches.push(batch);
        }
        Ok(Some(batches))
    }

    fn is_done(&self) -> bool {
        self.position >= self.bytes
    }

    async fn read(&self, bytes: u64) -> Result<Bytes, StoreError> {
        self.store
            .get_range(
                &self.key,
                self.position..self.bytes.min(self.position + bytes),
            )
            .await
    }
}

impl PartitionArchive {
    /// Reads the batches of any object of this partition that has this size.
    pub fn batches(&self, name: ObjectName, bytes: u64) -> ObjectBatches {
        ObjectBatches {
            store: self.store.clone(),
            key: layout::log_key(self.group(), &name),
            name,
            bytes,
            position: 0,
            next: Offset::ZERO,
        }
    }

    /// Filters the batches of adjacent objects, and writes them as new objects of about `bytes_max` each.
    /// Each new object is built in memory. Writes nothing if the result would be a copy of a single object.
    ///
    /// Returns the filter and the new objects, which [`adopt`](Self::adopt) adds to the manifest.
    ///
    /// # Errors
    /// The store fails, or an object is damaged.
    pub async fn rewrite<F: BatchFilter>(
        &self,
        revision: &Revision,
        objects: &[ArchivedObject],
        bytes_max: u64,
        mut filter: F,
    ) -> Result<(F, Vec<ArchivedObject>), RewriteError> {
        let Some(last) = objects.last() else {
            return Ok((filter, Vec::new()));
        };
        let mut indexes = Vec::new();
        for object in objects {
            indexes.push(self.index(object).await?);
        }
        let mut output = Output::new(self, revision.rank, &indexes, F::REMOVES_ABORTED);
        let mut is_changed =
            objects.len() > 1 || F::REMOVES_ABORTED && !indexes[0].all_aborted().is_empty();
        for object in objects {
            let mut input = self.batches(object.name, object.bytes);
            while let Some(batches) = input.next().await? {
                let includes_last = input.is_done() && object.name == last.name;
                let filtering = tasks::run_blocking(move || {
                    let filtered = filter_all(&mut filter, batches, includes_last);
                    (filter, filtered)
                });
                let (returned_filter, filtered) = filtering.await.expect("a filter does not panic");
                filter = returned_filter;
                is_changed |= filtered.is_changed;
                for batch in filtered.kept {
                    // The first batch of an object may begin before it, if its first records were deleted.
                    let boundary = batch.base_offset().max(object.base());
                    let overlaps = boundary > batch.base_offset();
                    if output.index.bytes() >= bytes_max || overlaps && output.index.bytes() > 0 {
                        output.write(boundary).await?;
                    }
                    output
                        .add(&batch)
                        .ok_or_else(|| RewriteError::Damaged(input.key.clone()))?;
                }
            }
        }
        if is_changed || !output.written.is_empty() {
            output.write(last.end()).await?;
        }
        Ok((filter, output.written))
    }
}

struct FilteredBatches {
    kept: Vec<RecordBatch>,
    /// Whether the filter has changed or removed any batch.
    is_changed: bool,
}

/// Filters some batches. `includes_last` says that they end with the last batch of the whole rewrite.
fn filter_all(
    filter: &mut impl BatchFilter,
    batches: Vec<RecordBatch>,
    includes_last: bool,
) -> FilteredBatches {
    let count = batches.len();
    let mut kept = Vec::new();
    let mut is_changed = false;
    for (batch, number) in batches.into_iter().zip(1..) {
        let before = *batch.header().as_bytes();
        let after = filter.filter(batch, includes_last && number == count);
        is_changed |= after
            .as_ref()
            .is_none_or(|after| *after.header().as_bytes() != before);
        kept.extend(after);
    }
    FilteredBatches { kept, is_changed }
}

/// Collects filtered batches, and writes them as new objects.
struct Output<'a> {
    archive: &'a PartitionArchive,
    rank: ObjectRank,
    /// The index of the last old object.
    last: &'a SegmentIndex,
    aborted: Vec<AbortedTransaction>,
    /// The first offset of the object that `content` and `index` are building.
    base: Offset,
    content: BytesMut,
    index: SegmentIndexBuilder,
    written: Vec<ArchivedObject>,
}

impl<'a> Output<'a> {
    fn new(
        archive: &'a PartitionArchive,
        rank: ObjectRank,
        indexes: &'a [SegmentIndex],
        removes_aborted: bool,
    ) -> Self {
        let base = indexes[0].facts().base;
        let last = &indexes[indexes.len() - 1];
        // Transactions whose records are removed must leave the index, too. A consumer that is told of an
        // aborted transaction skips its producer's records until it sees the marker.
        let listing = indexes.iter().filter(|_| !removes_aborted);
        Self {
            archive,
            rank,
            last,
            aborted: SegmentIndex::each_once(
                listing
                    .flat_map(SegmentIndex::all_aborted)
                    .copied()
                    .collect(),
            ),
            base,
            content: BytesMut::new(),
            index: SegmentIndexBuilder::new(base, INTERVAL_BYTES, last.open_transactions()),
            written: Vec::new(),
        }
    }

    /// `None` if the batch does not follow the last one.
    fn add(&mut self, batch: &RecordBatch) -> Option<()> {
        self.index.add(batch.header()).ok()?;
        batch
            .as_slices()
            .iter()
            .for_each(|slice| self.content.extend_from_slice(slice));
        Some(())
    }

    /// Writes the batches so far as an object that ends at `end`.
    async fn write(&mut self, end: Offset) -> Result<(), RewriteError> {
        let base = std::mem::replace(&mut self.base, end);
        let name =
            ObjectName::new(base, end, self.rank.epoch, self.rank.plan).expect("it has a batch");
        let next = SegmentIndexBuilder::new(end, INTERVAL_BYTES, self.last.open_transactions());
        let aborted = self.aborted.iter().filter(|transaction| {
            transaction.last_offset >= base && transaction.first_offset < end
        });
        let producers = (end == self.last.facts().end).then(|| self.last.producers().clone());
        let index = std::mem::replace(&mut self.index, next);
        let index = index.finish(
            end,
            aborted.copied().collect(),
            producers.unwrap_or_default(),
        );
        let content = std::mem::take(&mut self.content).freeze();
        let store = &*self.archive.store;
        let group = self.archive.group();
        self.written.push(ArchivedObject {
            name,
            bytes: content.len() as u64,
            details: Some(ObjectDetails::of(
                &index,
                Some(Crc64Nvme::of(&content).to_string()),
            )),
        });
        for (key, body) in [
            (layout::log_key(group, &name), content),
            (layout::index_key(group, &name), index.encode()),
        ] {
            match create(store, &key, body.clone()).await {
                // The response to the first attempt was lost.
                Err(StoreError::ConditionFailed(_))
                    if holds(store, &key, body.len() as u64, Crc64Nvme::of(&body)).await? => {}
                created => drop(created?),
            }
        }
        Ok(())
    }
}
