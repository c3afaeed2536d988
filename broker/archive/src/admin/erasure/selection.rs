//! The records that a user wants to erase.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use klamm_admin_api::job::ErasureRequest;
use klamm_lake::{RecordId, RowFilter};
use klamm_model::{Offset, PartitionIndex, RecordBatch};

/// The largest batch that is decompressed.
const INFLATED_BYTES_MAX: usize = 256 << 20;
/// Rows that external engines have added belong to no partition. If they are selected by key, the leader of this
/// partition erases and reports them. If they are selected by partition and offset, that partition's leader does.
pub(super) const FOREIGN_ROWS_PARTITION: PartitionIndex = PartitionIndex(0);

/// The keys and offsets to erase. The type does not implement `Debug`, so that keys cannot end up in a log.
#[derive(Clone, Default)]
pub struct Selection {
    keys: BTreeSet<Vec<u8>>,
    /// Pairs of a partition and an offset, as in the request.
    offsets: BTreeSet<(i32, i64)>,
    /// The records that were found in the log or the archive.
    found: BTreeSet<RecordId>,
    /// The partitions to search, each with its end when the search began. Later records are not selected.
    /// `None` stands for all records of all partitions.
    ends: Option<BTreeMap<PartitionIndex, Offset>>,
}

/// A batch after its selected records were removed.
#[derive(Default)]
pub(super) struct FilteredBatch {
    /// The offsets of the removed records.
    pub(super) offsets: Vec<Offset>,
    /// The new batch; `None` if no record was removed.
    pub(super) rest: Option<RecordBatch>,
}

impl Selection {
    /// Checks a request.
    ///
    /// # Errors
    /// A text for the user.
    pub fn of(request: &ErasureRequest) -> Result<Self, String> {
        const MAX: usize = ErasureRequest::RECORDS_MAX;
        if !(1..=MAX).contains(&(request.keys.len() + request.offsets.len())) {
            return Err(format!("name between 1 and {MAX} keys and offsets"));
        }
        let keys = request
            .keys
            .iter()
            .map(|key| BASE64_STANDARD.decode(key).ok());
        Ok(Self {
            keys: keys
                .collect::<Option<_>>()
                .ok_or("keys have to be in Base64")?,
            offsets: request.offsets.iter().copied().collect(),
            found: BTreeSet::new(),
            ends: None,
        })
    }

    pub(super) fn below(self, ends: BTreeMap<PartitionIndex, Offset>) -> Self {
        Self {
            ends: Some(ends),
            ..self
        }
    }

    /// Also selects the rows of these records, whose keys an engine may have changed or dropped.
    pub(super) fn add(&mut self, partition: PartitionIndex, offsets: &BTreeSet<Offset>) {
        self.found
            .extend(offsets.iter().map(|&offset| RecordId { partition, offset }));
    }

    fn has_key(&self, key: Option<&[u8]>) -> bool {
        key.is_some_and(|key| self.keys.contains(key))
    }

    fn has_offset(&self, id: RecordId) -> bool {
        self.offsets.contains(&(id.partition.0, id.offset.get()))
    }

    /// `None` if the partition is not searched.
    fn end_of(&self, partition: PartitionIndex) -> Option<Offset> {
        self.ends
            .as_ref()
            .map_or(Some(Offset::new(i64::MAX)), |ends| {
                ends.get(&partition).copied()
            })
    }

    /// Whether a range of offsets can have a selected record.
    pub(super) fn may_select_in(
        &self,
        partition: PartitionIndex,
        start: Offset,
        end: Offset,
    ) -> bool {
        self.needs_keys()
            || self
                .offsets
                .range((partition.0, start.get())..(partition.0, end.get()))
                .next()
                .is_some()
    }

    /// Removes the selected records from a batch; `None` if the batch cannot be decompressed.
    pub(super) fn split(
        &self,
        partition: PartitionIndex,
        batch: &RecordBatch,
    ) -> Option<FilteredBatch> {
        let header = batch.header();
        if header.is_control()
            || header.record_count() == 0
            || !self.may_select_in(partition, batch.base_offset(), batch.next_offset())
        {
            return Some(FilteredBatch::default());
        }
        let inflated = batch.inflated_record_bytes(INFLATED_BYTES_MAX).ok()?;
        let mut erased = Vec::new();
        let mut kept = Vec::new();
        for record in batch.facts(&inflated) {
            let record = record.ok()?;
            let offset = batch.base_offset().plus(record.offset_delta.into());
            match self.selects(RecordId { partition, offset }, record.key) {
                true => erased.push(offset),
                false => kept.push(record),
            }
        }
        // An empty batch stays, because it is part of its producer's sequence and transaction.
        let rest = (!erased.is_empty()).then(|| {
            if kept.is_empty() {
                batch.emptied()
            } else {
                batch.keeping(&kept, None)
            }
        });
        Some(FilteredBatch {
            offsets: erased,
            rest,
        })
    }
}

impl RowFilter for Selection {
    fn selects(&self, record: RecordId, key: Option<&[u8]>) -> bool {
        let is_named = self.has_key(key) || self.has_offset(record) || self.found.contains(&record);
        is_named && Some(record.offset) < self.end_of(record.partition)
    }

    fn selects_foreign(&self, id: Option<RecordId>, key: Option<&[u8]>) -> bool {
        self.has_key(key) && self.end_of(FOREIGN_ROWS_PARTITION).is_some()
            || id.is_some_and(|id| self.has_offset(id) && self.end_of(id.partition).is_some())
    }

    fn may_select(&self, partitions: RangeInclusive<i64>, offsets: RangeInclusive<i64>) -> bool {
        let Some(ends) = &self.ends else {
            return true;
        };
        let mut searched = ends
            .keys()
            .filter(|partition| partitions.contains(&partition.0.into()));
        searched.any(|partition| {
            let next = self.offsets.range((partition.0, *offsets.start())..).next();
            self.needs_keys() || next.is_some_and(|next| *next <= (partition.0, *offsets.end()))
        })
    }

    fn needs_keys(&self) -> bool {
        !self.keys.is_empty()
    }
}
