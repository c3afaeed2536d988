//! Reads archived objects batch by batch, and writes what a filter leaves of them as new objects.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use klamm_model::record_batch::BatchHeader;
use klamm_model::{LeaderEpoch, Offset, RecordBatch};
use klamm_storage::AbortedTransaction;

use super::requests::create;
use super::{ArchiveError, PartitionArchive, Revision};
use crate::archived_object::{ArchivedObject, ObjectDetails};
use crate::body::PIECE_BYTES;
use crate::checksum::{Crc64Nvme, holds};
use crate::layout::{self, ObjectName};
use crate::object_store::{ObjectKey, ObjectStore, StoreError};
use crate::segment_index::{INTERVAL_BYTES, SegmentIndex, SegmentIndexBuilder};

/// Why objects were not read or rewritten. The archive is as it was.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RewriteError {
    /// The store or an index fails.
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    /// An object has something else than its batches.
    #[error("an archived object is damaged key={0}")]
    Damaged(ObjectKey),
}

impl From<StoreError> for RewriteError {
    fn from(error: StoreError) -> Self {
        Self::Archive(error.into())
    }
}

/// Decides what stays of each batch. It runs on a thread that may block.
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
            let batch = batch
                .filter(|it| it.base_offset() >= self.next && self.name.contains(it.last_offset()));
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

    /// Writes the filtered batches of adjacent objects as new objects of about `bytes_max` each, which have to
    /// be in memory. Returns none if that would only copy one object. [`adopt`](Self::adopt) makes them
    /// part of the manifest.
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
                let ends = input.is_done() && object.name == last.name;
                let filtered = tokio::task::spawn_blocking(move || {
                    (filter_all(&mut filter, batches, ends), filter)
                });
                let ((kept, has_changed), same) = filtered.await.expect("a filter does not panic");
                (filter, is_changed) = (same, is_changed || has_changed);
                for batch in kept {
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

/// The batches that stay, and whether any has changed.
fn filter_all(
    filter: &mut impl BatchFilter,
    batches: Vec<RecordBatch>,
    ends: bool,
) -> (Vec<RecordBatch>, bool) {
    let (count, mut kept, mut is_changed) = (batches.len(), Vec::new(), false);
    for (batch, number) in batches.into_iter().zip(1..) {
        let before = *batch.header().as_bytes();
        let after = filter.filter(batch, ends && number == count);
        is_changed |= after
            .as_ref()
            .is_none_or(|after| *after.header().as_bytes() != before);
        kept.extend(after);
    }
    (kept, is_changed)
}

/// The new objects.
struct Output<'a> {
    archive: &'a PartitionArchive,
    rank: (LeaderEpoch, u64),
    /// The index of the last old object.
    last: &'a SegmentIndex,
    aborted: Vec<AbortedTransaction>,
    /// The object that is not written yet.
    base: Offset,
    content: BytesMut,
    index: SegmentIndexBuilder,
    written: Vec<ArchivedObject>,
}

impl<'a> Output<'a> {
    fn new(
        archive: &'a PartitionArchive,
        rank: (LeaderEpoch, u64),
        indexes: &'a [SegmentIndex],
        removes_aborted: bool,
    ) -> Self {
        let (base, last) = (indexes[0].facts().base, &indexes[indexes.len() - 1]);
        // A consumer that is told of an aborted transaction skips its producer until it sees the marker.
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
        let name = ObjectName::new(base, end, self.rank.0, self.rank.1).expect("it has a batch");
        let next = SegmentIndexBuilder::new(end, INTERVAL_BYTES, self.last.open_transactions());
        let aborted = self
            .aborted
            .iter()
            .filter(|it| it.last_offset >= base && it.first_offset < end);
        let producers =
            Some(self.last.producers().clone()).filter(|_| end == self.last.facts().end);
        let index = std::mem::replace(&mut self.index, next);
        let index = index.finish(
            end,
            aborted.copied().collect(),
            producers.unwrap_or_default(),
        );
        let content = std::mem::take(&mut self.content).freeze();
        let (store, group) = (&*self.archive.store, self.archive.group());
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
