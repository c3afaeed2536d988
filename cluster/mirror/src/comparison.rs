//! Compares the batches of a partition with those of its source.

use std::collections::BTreeMap;

use bytes::Bytes;
use klamm_model::record_batch::{BatchBuilder, CommittedFilter, Compression, Record};
use klamm_model::{Offset, ProducerId, RecordBatch};

use crate::following::{INFLATED_BYTES_MAX, is_same_batch};

/// The records of a batch.
pub fn records_of(batch: &RecordBatch) -> Result<Vec<Record>, String> {
    let records = batch
        .records(INFLATED_BYTES_MAX)
        .and_then(Iterator::collect);
    records.map_err(|error| {
        format!(
            "the batch at offset {} cannot be read: {error}",
            batch.base_offset()
        )
    })
}

/// Whether [`reencode`] stores each record's original offset in the header `klamm.offset`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetHeader {
    /// Each record gets the header.
    Add,
    /// The headers stay as they are.
    Omit,
}

/// Encodes the records of a batch again, without gaps, producer id or transaction.
pub fn reencode(batch: &RecordBatch, offset_header: OffsetHeader) -> Result<RecordBatch, String> {
    let codec = batch.header().compression().unwrap_or(Compression::None);
    let mut builder = BatchBuilder::new().compression(codec, codec.default_level());
    for record in records_of(batch)? {
        let offset = record.offset.to_string();
        let headers = record
            .headers
            .iter()
            .map(|header| (header.key.as_str(), header.value.as_deref()));
        let headers: Vec<_> = headers
            .chain(
                (offset_header == OffsetHeader::Add)
                    .then_some(("klamm.offset", Some(offset.as_bytes()))),
            )
            .collect();
        builder.append(
            record.timestamp,
            record.key.as_deref(),
            record.value.as_deref(),
            &headers,
        );
    }
    match builder.is_empty() {
        true => Err(format!(
            "the batch at offset {} has no records",
            batch.base_offset()
        )),
        false => Ok(builder.build()),
    }
}

/// Whether two batches have the same keys, values and headers.
pub fn have_same_records(ours: &RecordBatch, theirs: &RecordBatch) -> bool {
    let contents = |batch| {
        let records = records_of(batch).ok()?.into_iter();
        Some(Vec::from_iter(
            records.map(|record| (record.key, record.value, record.headers)),
        ))
    };
    ours.header().record_count() == theirs.header().record_count()
        && contents(ours).is_some_and(|ours| Some(ours) == contents(theirs))
}

/// Removes markers and aborted batches. `aborted` has the producer and first offset of each aborted transaction.
pub fn committed(batches: Vec<RecordBatch>, aborted: &[(i64, i64)]) -> Vec<RecordBatch> {
    let mut filter = CommittedFilter::default();
    for &(producer_id, first_offset) in aborted {
        filter.add_aborted(ProducerId(producer_id), first_offset);
    }
    batches
        .into_iter()
        .filter(|batch| filter.accepts(batch))
        .collect()
}

/// Takes the batches of both sides in the order of their offsets, and finds the first difference.
///
/// Each side compacts in its own time. So in a compacted topic, a record may be on one side only if it is a
/// tombstone, or a later record has its key. That makes the newest value of each key the same.
#[derive(Debug, Default)]
pub struct Comparison {
    is_compacted: bool,
    /// By key, the records that only one side has, and that no later record has replaced so far.
    unmatched: BTreeMap<Bytes, UnmatchedRecord>,
    /// The number of records that both sides have.
    pub records: u64,
}

/// A record that only one side has.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct UnmatchedRecord {
    offset: Offset,
    side: &'static str,
}

const HERE: &str = "here";
const SOURCE: &str = "at the source";

impl Comparison {
    /// A comparison that has seen nothing.
    pub fn new(is_compacted: bool) -> Self {
        Self {
            is_compacted,
            ..Self::default()
        }
    }

    /// Compares the batches that begin at one offset. The error describes a difference.
    pub fn add(
        &mut self,
        here: Option<&RecordBatch>,
        source: Option<&RecordBatch>,
    ) -> Result<(), String> {
        match (here, source) {
            (Some(here), Some(source))
                if is_same_batch(here.header(), source.header(), false)
                    && here.record_bytes() == source.record_bytes() =>
            {
                self.records += u64::try_from(here.header().record_count()).unwrap_or(0);
                self.replace_keys(here)
            }
            _ if self.is_compacted => self.add_records(here, source),
            (Some(here), Some(_)) => Err(format!(
                "the batches at offset {} differ",
                here.base_offset()
            )),
            (Some(unmatched), None) => Err(format!(
                "offset {} exists only {HERE}",
                unmatched.base_offset()
            )),
            (None, Some(unmatched)) => Err(format!(
                "offset {} exists only {SOURCE}",
                unmatched.base_offset()
            )),
            (None, None) => Ok(()),
        }
    }

    fn add_records(
        &mut self,
        here: Option<&RecordBatch>,
        source: Option<&RecordBatch>,
    ) -> Result<(), String> {
        let mut by_offset = BTreeMap::<Offset, Vec<(Record, &str)>>::new();
        for (batch, side) in [(here, HERE), (source, SOURCE)] {
            for record in batch.map(records_of).transpose()?.into_iter().flatten() {
                by_offset
                    .entry(record.offset)
                    .or_default()
                    .push((record, side));
            }
        }
        for (offset, sides) in by_offset {
            let (record, side) = &sides[0];
            let key = record.key.as_deref().unwrap_or_default();
            self.unmatched.remove(key);
            match sides.get(1) {
                Some((other, _)) if (&other.key, &other.value) == (&record.key, &record.value) => {
                    self.records += 1
                }
                Some(_) => return Err(format!("the records at offset {offset} differ")),
                // The key is copied, so that the response's buffer can be freed.
                None if record.value.is_some() => {
                    self.unmatched.insert(
                        Bytes::copy_from_slice(key),
                        UnmatchedRecord { offset, side },
                    );
                }
                None => {}
            }
        }
        Ok(())
    }

    /// Notes the keys of a batch that replace earlier records. It may be beyond the compared offsets.
    pub fn replace_keys(&mut self, batch: &RecordBatch) -> Result<(), String> {
        if !self.unmatched.is_empty() {
            for record in records_of(batch)? {
                self.unmatched
                    .remove(record.key.as_deref().unwrap_or_default());
            }
        }
        Ok(())
    }

    /// The first record that only one side has, although nothing has replaced it so far.
    pub fn difference(&self) -> Option<String> {
        let UnmatchedRecord { offset, side } = self.unmatched.values().min()?;
        Some(format!(
            "the newest record of a key exists only {side}: offset {offset}"
        ))
    }
}

#[cfg(test)]
mod tests {
    use klamm_model::record_batch::Marker;
    use klamm_model::{ProducerEpoch, ProducerId, Timestamp};

    use super::*;
    use crate::testing::{batch, keyed, of_transaction};

    #[test]
    fn without_compaction_every_batch_is_on_both_sides() {
        let compare = |here: Option<RecordBatch>, source: Option<RecordBatch>| {
            Comparison::new(false).add(here.as_ref(), source.as_ref())
        };
        assert_eq!(compare(Some(batch(0..2, 1)), Some(batch(0..2, 1))), Ok(()));
        assert_eq!(
            compare(Some(batch(0..2, 1)), Some(batch(0..2, 2))).unwrap_err(),
            "the batches at offset 0 differ"
        );
        assert_eq!(
            compare(None, Some(batch(4..5, 1))).unwrap_err(),
            "offset 4 exists only at the source"
        );
    }

    #[test]
    fn with_compaction_only_replaced_records_and_tombstones_may_be_missing() {
        let mut comparison = Comparison::new(true);
        comparison
            .add(Some(&keyed(0, "a", Some("1"))), None)
            .unwrap();
        comparison
            .add(None, Some(&keyed(1, "b", Some("1"))))
            .unwrap();
        comparison
            .add(Some(&keyed(2, "c", Some("1"))), None)
            .unwrap();
        comparison
            .add(
                Some(&keyed(3, "a", Some("2"))),
                Some(&keyed(3, "a", Some("2"))),
            )
            .unwrap();
        comparison.add(None, Some(&keyed(4, "b", None))).unwrap();
        assert_eq!(
            comparison.difference().unwrap(),
            "the newest record of a key exists only here: offset 2"
        );
        comparison.replace_keys(&keyed(9, "c", Some("2"))).unwrap();
        assert_eq!((comparison.difference(), comparison.records), (None, 1));
        assert!(
            comparison
                .add(
                    Some(&keyed(5, "a", Some("2"))),
                    Some(&keyed(5, "a", Some("3")))
                )
                .is_err()
        );
    }

    #[test]
    fn aborted_batches_end_at_their_marker() {
        let mut marker = Marker {
            aborts: true,
            coordinator_epoch: 0,
        }
        .batch(ProducerId(7), ProducerEpoch(0), Timestamp(0));
        marker.stamp(Offset::new(3), klamm_model::LeaderEpoch(0));
        let batches = vec![
            of_transaction(0, 7),
            of_transaction(1, 8),
            of_transaction(2, 7),
            marker,
            of_transaction(4, 7),
        ];
        let kept: Vec<_> = committed(batches, &[(7, 0)])
            .iter()
            .map(|batch| batch.base_offset().get())
            .collect();
        assert_eq!(kept, [1, 4]);
    }
}
