//! What the clients of the mirrored topics were told, and the check that the logs agree with it.
//!
//! Each record has a number of its own. However the operator has moved the topics, no acknowledged record may be lost.
//! Only after an *override* may it be in `TOPIC.unmirrored` instead of its topic.

use std::collections::{BTreeMap, BTreeSet};

use klamm_model::record_batch::BatchBuilder;
use klamm_model::{RecordBatch, Timestamp};

/// A size fence lets smaller batches pass, because transaction markers have to.
const VALUE_BYTES: usize = 32;

#[derive(Default)]
pub(super) struct Ledger {
    next_number: u64,
    /// The records that were acknowledged, and whose transaction was committed if they had one.
    acknowledged: BTreeMap<u64, Location>,
    /// The records whose transaction was aborted.
    aborted: BTreeSet<u64>,
    /// The records that the group has got.
    processed: BTreeSet<u64>,
    /// Whether the operator has given a command after which both regions may take writes.
    pub(super) has_override: bool,
    /// Whether the operator has asked for a fence that refuses Kafka's producers for good.
    pub(super) has_size_fence: bool,
    /// Whether a revert may have written records again, at other offsets.
    pub(super) has_translation: bool,
}

/// Where a record is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Location {
    pub(super) topic: &'static str,
    pub(super) partition: i32,
    pub(super) offset: i64,
}

/// A record in a log, or in an acknowledgement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PlacedRecord {
    pub(super) number: u64,
    pub(super) location: Location,
}

/// The records of a batch that is no marker.
pub(super) fn records_of(
    batch: &RecordBatch,
    topic: &'static str,
    partition: i32,
) -> impl Iterator<Item = PlacedRecord> {
    let records = batch.records(1 << 20).expect("sound records");
    records.map(move |record| {
        let record = record.expect("a sound record");
        let value = record.value.expect("all records have values");
        PlacedRecord {
            number: u64::from_be_bytes(*value.first_chunk().expect("a number")),
            location: Location {
                topic,
                partition,
                offset: record.offset.get(),
            },
        }
    })
}

impl Ledger {
    /// Appends a new record, and returns its number.
    pub(super) fn append_record(&mut self, batch: &mut BatchBuilder, now: Timestamp) -> u64 {
        let number = self.next_number;
        self.next_number += 1;
        let mut value = number.to_be_bytes().to_vec();
        value.resize(VALUE_BYTES, 0);
        batch.append(now, Some(&number.to_be_bytes()), Some(&value), &[]);
        number
    }

    pub(super) fn acknowledge(&mut self, records: &[PlacedRecord]) {
        let locations = records
            .iter()
            .map(|record| (record.number, record.location));
        self.acknowledged.extend(locations);
    }

    pub(super) fn acknowledged_count(&self) -> usize {
        self.acknowledged.len()
    }

    pub(super) fn abort(&mut self, records: &[PlacedRecord]) {
        self.aborted
            .extend(records.iter().map(|record| record.number));
    }

    pub(super) fn process(&mut self, record: PlacedRecord) {
        self.check_not_aborted(record);
        self.processed.insert(record.number);
    }

    /// The first of these records that the group has never got.
    pub(super) fn find_unprocessed(&self, records: &[PlacedRecord]) -> Option<PlacedRecord> {
        let mut records = records.iter().copied();
        records.find(|record| !self.processed.contains(&record.number))
    }

    /// Checks the committed records of the topics, and those that `resync` has saved in either region.
    pub(super) fn check(&self, kept: &[PlacedRecord], saved: &[PlacedRecord]) {
        for record in kept.iter().chain(saved) {
            self.check_not_aborted(*record);
        }
        assert!(
            saved.is_empty() || self.has_override,
            "the regions have diverged without an override: {:?}",
            saved[0]
        );
        let mut locations = BTreeMap::new();
        for record in kept {
            let earlier = locations.insert(record.number, record.location);
            assert!(
                earlier.is_none() || self.has_translation,
                "a mirrored record is there twice: {record:?} and {earlier:?}"
            );
        }
        let saved = BTreeSet::from_iter(saved.iter().map(|record| record.number));
        let unsaved = self.acknowledged.iter();
        for (number, location) in unsaved.filter(|(number, _)| !saved.contains(number)) {
            let found = locations.get(number);
            assert!(
                found.is_some(),
                "a mirrored record is lost: {number} at {location:?}"
            );
            assert!(
                found == Some(location) || self.has_translation,
                "a mirrored record has another offset: {number} at {location:?} is at {found:?}"
            );
        }
    }

    fn check_not_aborted(&self, record: PlacedRecord) {
        assert!(
            !self.aborted.contains(&record.number),
            "an aborted record of a mirrored topic is read: {record:?}"
        );
    }
}
