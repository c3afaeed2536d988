//! Reads the records of the metadata log.

use std::ops::Range;

use klamm_data_plane::partition::Partition;
use klamm_metadata::{CorruptRecord, MetadataImage, MetadataRecord};
use klamm_model::record_batch::{BatchError, RecordError};
use klamm_model::{Offset, RecordBatch};
use klamm_storage::ReadError;

/// Why the cluster's metadata cannot be read. The broker does not start, because it would not know
/// its topics.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// The log is damaged, or the disk fails.
    #[error("the metadata log cannot be read: {0}")]
    Read(#[from] ReadError),
    /// A batch is damaged.
    #[error("the metadata log is damaged: {0}")]
    Batch(#[from] BatchError),
    /// The records of a batch cannot be parsed.
    #[error("the metadata log is damaged: {0}")]
    Records(#[from] RecordError),
    /// A record was written by a newer Klamm, or is damaged.
    #[error("a metadata record cannot be decoded: {error} offset={offset}")]
    Record {
        /// The record's offset.
        offset: Offset,
        /// What is wrong with the record.
        error: CorruptRecord,
    },
    /// A record contradicts earlier ones.
    #[error("a metadata record contradicts earlier ones: {error} offset={offset}")]
    OutOfPlace {
        /// The record's offset.
        offset: Offset,
        /// What is wrong with the record.
        error: klamm_metadata::image::MisplacedRecord,
    },
}

/// How many bytes are read at once.
const READ_BYTES: usize = 1 << 20;
/// Larger than any decompressed batch of metadata; batches are not compressed.
const INFLATED_BYTES_MAX: usize = 64 << 20;

/// Some of the log's records, in order.
pub struct Changes {
    records: Vec<MetadataRecord>,
    /// The offset of each record.
    offsets: Vec<Offset>,
    /// The offset after the last record.
    pub next_offset: Offset,
    /// The image in a snapshot, if the log no longer has the changes before it. `records` then only
    /// describe the differences.
    image: Option<MetadataImage>,
    /// The last snapshot that ends among these records.
    pub(super) snapshot: Option<Range<Offset>>,
}

impl Changes {
    /// All records, in the order of the log.
    pub fn records(&self) -> &[MetadataRecord] {
        &self.records
    }

    /// The records from an offset on.
    pub(crate) fn records_from(&self, from: Offset) -> impl Iterator<Item = &MetadataRecord> {
        let all = self.records.iter().zip(&self.offsets);
        all.filter_map(move |(record, offset)| (*offset >= from).then_some(record))
    }

    /// The offset after the last record that deletes a topic.
    pub(super) fn end_of_last_deletion(&self) -> Option<Offset> {
        let mut all = self.records.iter().zip(&self.offsets);
        let last = all.rfind(|(record, _)| matches!(record, MetadataRecord::RemoveTopic { .. }));
        last.map(|(_, offset)| offset.plus(1))
    }

    /// Whether anything may have changed, also what the records do not describe.
    pub fn replaces_image(&self) -> bool {
        self.image.is_some()
    }

    /// # Errors
    /// If a record does not fit the image.
    pub fn apply_to(&self, image: &mut MetadataImage) -> Result<(), LoadError> {
        if let Some(replacement) = &self.image {
            image.clone_from(replacement);
        }
        for (record, offset) in self.records.iter().zip(&self.offsets) {
            let offset = *offset;
            let applied = image.apply(record);
            applied.map_err(|error| LoadError::OutOfPlace { offset, error })?;
        }
        Ok(())
    }
}

/// Reads records from `from` up to `end`, as many as fit into one read.
pub(super) fn read_changes(
    partition: &Partition,
    from: Offset,
    end: Offset,
) -> Result<Changes, LoadError> {
    let mut driver = partition.driver_mut();
    let read = driver.log_mut().read(from, end, READ_BYTES, true)?;
    let mut bytes = read.records;
    let mut records = Vec::new();
    while !bytes.is_empty() {
        decode_batch(&RecordBatch::parse(&mut bytes)?, &mut records)?;
    }
    let snapshot = records
        .iter()
        .rev()
        .find_map(|(offset, record)| match record {
            MetadataRecord::Snapshot { part, parts, .. } if parts.checked_sub(1) == Some(*part) => {
                Some(Offset::checked(offset.get() - i64::from(*part))?..offset.plus(1))
            }
            _ => None,
        });
    let (offsets, records) = records.into_iter().unzip();
    Ok(Changes {
        records,
        offsets,
        next_offset: read.next_offset,
        image: None,
        snapshot,
    })
}

/// Reads the first complete snapshot below `end`, as the changes that lead to it from `before`.
pub(super) fn read_snapshot(
    partition: &Partition,
    end: Offset,
    before: &MetadataImage,
) -> Result<Option<Changes>, LoadError> {
    let mut next = partition.driver().log_start_offset();
    // The image so far, and its first offset. A snapshot may lack its first parts or its last ones.
    let mut begun: Option<(MetadataImage, Offset)> = None;
    while next < end {
        let read = read_changes(partition, next, end)?;
        next = read.next_offset;
        for (record, offset) in read.records.into_iter().zip(read.offsets) {
            let MetadataRecord::Snapshot {
                part,
                parts,
                records,
            } = record
            else {
                continue;
            };
            if part == 0 {
                begun = Some((MetadataImage::default(), offset));
            }
            let Some((image, start)) = &mut begun else {
                continue;
            };
            let applied = records.iter().try_for_each(|record| image.apply(record));
            applied.map_err(|error| LoadError::OutOfPlace { offset, error })?;
            if parts.checked_sub(1) == Some(part) {
                return Ok(Some(Changes {
                    records: before.changes_until(image),
                    offsets: Vec::new(),
                    next_offset: offset.plus(1),
                    snapshot: Some(*start..offset.plus(1)),
                    image: Some(std::mem::take(image)),
                }));
            }
        }
    }
    Ok(None)
}

/// Visits all records in the log, committed or not, and those in its snapshots. Use this only where
/// nothing better is known.
pub fn visit_all(
    partition: &Partition,
    mut visit: impl FnMut(MetadataRecord),
) -> Result<(), LoadError> {
    let (mut next, end) = {
        let driver = partition.driver();
        (driver.log_start_offset(), driver.log_end_offset())
    };
    while next < end {
        let changes = read_changes(partition, next, end)?;
        next = changes.next_offset;
        for record in changes.records {
            match record {
                MetadataRecord::Snapshot { records, .. } => {
                    records.into_iter().for_each(&mut visit)
                }
                record => visit(record),
            }
        }
    }
    Ok(())
}

fn decode_batch(
    batch: &RecordBatch,
    records: &mut Vec<(Offset, MetadataRecord)>,
) -> Result<(), LoadError> {
    for record in batch.records(INFLATED_BYTES_MAX)? {
        let record = record?;
        let offset = record.offset;
        let value = record.value.unwrap_or_default();
        let change = MetadataRecord::decode(&value);
        let change = change.map_err(|error| LoadError::Record { offset, error })?;
        records.push((offset, change));
    }
    Ok(())
}
