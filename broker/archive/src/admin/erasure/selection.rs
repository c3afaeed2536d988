//! The records that a user wants to erase.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use klamm_admin_api::job::{Erasure, ErasureRequest};
use klamm_lake::{RecordId, RowFilter};
use klamm_model::{Offset, PartitionIndex, RecordBatch};
use klamm_search::{SchemaId, Schemas};

use super::encoded_keys::EncodedKeys;

/// The largest batch that is decompressed.
const INFLATED_BYTES_MAX: usize = 256 << 20;
/// Rows that external engines have added belong to no partition. If they are selected by key, the leader of this
/// partition erases and reports them. If they are selected by partition and offset, that partition's leader does.
pub(super) const FOREIGN_ROWS_PARTITION: PartitionIndex = PartitionIndex(0);

/// The keys and offsets to erase. The type does not implement `Debug`, so that keys cannot end up in a log.
#[derive(Clone, Default)]
pub struct Selection {
    keys: BTreeSet<Vec<u8>>,
    /// `None` if keys are compared only by their bytes.
    encoded_keys: Option<Arc<EncodedKeys>>,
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
        let count = request.keys.len() + request.key_texts.len() + request.offsets.len();
        if !(1..=MAX).contains(&count) {
            return Err(format!("name between 1 and {MAX} keys and offsets"));
        }
        let keys = request
            .keys
            .iter()
            .map(|key| BASE64_STANDARD.decode(key).ok());
        let texts = request.key_texts.iter();
        Ok(Self {
            encoded_keys: None,
            keys: keys
                .chain(texts.map(|text| Some(text.clone().into_bytes())))
                .collect::<Option<_>>()
                .ok_or("keys have to be in Base64")?,
            offsets: request.offsets.iter().copied().collect(),
            found: BTreeSet::new(),
            ends: None,
        })
    }

    /// Also selects the keys that are decoded to one of the request's texts.
    pub(super) fn decoding_keys(self, request: &ErasureRequest, schemas: Arc<dyn Schemas>) -> Self {
        let texts = &request.key_texts;
        let encoded_keys = || Arc::new(EncodedKeys::new(&request.topic, texts, schemas));
        Self {
            encoded_keys: (!texts.is_empty()).then(encoded_keys),
            ..self
        }
    }

    /// Adds a warning to a report if this selection or a clone has met keys that it could not decode.
    pub(super) fn report_unknown_keys(&self, report: &mut Erasure) {
        if let Some(encoded_keys) = &self.encoded_keys {
            encoded_keys.report_unknown(report);
        }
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

    fn has_key_with_header(&self, key: Option<&[u8]>, schema_header: Option<&[u8]>) -> bool {
        key.is_some_and(|key| {
            let mut encoded_keys = self.encoded_keys.iter();
            self.keys.contains(key) || encoded_keys.any(|keys| keys.contains(key, schema_header))
        })
    }

    fn selects_record(
        &self,
        id: RecordId,
        key: Option<&[u8]>,
        schema_header: Option<&[u8]>,
    ) -> bool {
        let is_named = || {
            self.has_offset(id)
                || self.found.contains(&id)
                || self.has_key_with_header(key, schema_header)
        };
        Some(id.offset) < self.end_of(id.partition) && is_named()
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

    /// The searched partitions within a range.
    fn searched_among(&self, range: RangeInclusive<i64>) -> impl Iterator<Item = PartitionIndex> {
        let searched = self.ends.iter().flat_map(BTreeMap::keys).copied();
        searched.filter(move |partition| range.contains(&partition.0.into()))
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
            let encoded_keys = self.encoded_keys.as_ref();
            let schema_header = encoded_keys.and_then(|_| record.last_header(SchemaId::KEY_HEADER));
            match self.selects_record(RecordId { partition, offset }, record.key, schema_header) {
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
        self.selects_record(record, key, None)
    }

    fn selects_foreign(&self, id: Option<RecordId>, key: Option<&[u8]>) -> bool {
        self.has_key(key) && self.end_of(FOREIGN_ROWS_PARTITION).is_some()
            || id.is_some_and(|id| self.has_offset(id) && self.end_of(id.partition).is_some())
    }

    fn may_select(&self, partitions: RangeInclusive<i64>, offsets: RangeInclusive<i64>) -> bool {
        match self.needs_keys() {
            true => self.ends.is_none() || self.searched_among(partitions).next().is_some(),
            false => self.may_select_by_offset(partitions, offsets),
        }
    }

    fn may_select_by_offset(
        &self,
        partitions: RangeInclusive<i64>,
        offsets: RangeInclusive<i64>,
    ) -> bool {
        if self.ends.is_none() {
            return !self.offsets.is_empty();
        }
        let first = Offset::checked(*offsets.start()).unwrap_or(Offset::ZERO);
        self.searched_among(partitions).any(|partition| {
            let next_named = self.offsets.range((partition.0, first.get())..).next();
            let from = RecordId {
                partition,
                offset: first,
            };
            let next_found = self.found.range(from..).next();
            let next_found = next_found.map(|id| (id.partition.0, id.offset.get()));
            let mut next = next_named.copied().into_iter().chain(next_found);
            next.any(|next| next <= (partition.0, *offsets.end()))
        })
    }

    fn has_key(&self, key: Option<&[u8]>) -> bool {
        self.has_key_with_header(key, None)
    }

    fn needs_keys(&self) -> bool {
        !self.keys.is_empty()
    }
}
