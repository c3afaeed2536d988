//! What the clients of the mirrored topics were told, and the check that the logs agree with it.
//!
//! Each record has a number of its own. However the operator has moved the topics, no acknowledged record may be lost.
//! Only after an *override* may it be in `TOPIC.unmirrored` instead of its topic.

use std::collections::{BTreeMap, BTreeSet};

use klamm_model::Timestamp;
use klamm_model::record_batch::{BatchBuilder, Record};

use super::commits::Commits;

/// A size fence lets smaller batches pass, because transaction markers have to.
const VALUE_BYTES: usize = 32;

#[derive(Default)]
pub(super) struct Ledger {
    next_number: u64,
    /// The records that were acknowledged, and whose transaction was committed if they had one. MQTT does not
    /// say where a record is.
    acknowledged: BTreeMap<u64, Option<Location>>,
    /// The records whose transaction was aborted.
    aborted: BTreeSet<u64>,
    /// The records that the group has got.
    processed: BTreeSet<u64>,
    pub(super) commits: Commits,
    /// Whether the operator has given a command after which both regions may take writes.
    pub(super) has_override: bool,
    /// Whether the operator has asked for a fence that refuses Kafka's producers for good.
    pub(super) has_size_fence: bool,
    /// Whether brokers may have replaced the producers' timestamps with their own.
    pub(super) has_broker_times: bool,
    /// Whether a revert may have written records again, at other offsets.
    pub(super) has_translation: bool,
    /// Whether the operator has asked for a fence that denies writes.
    pub(super) has_acl_fence: bool,
    /// Whether the operator has asked for a resync, which deletes offsets.
    pub(super) has_resync: bool,
    /// Whether a primary may have no offsets at all: they have expired, or a failover has not let a resync copy them.
    pub(super) may_lack_offsets: bool,
}

/// The value of a new record.
pub(super) struct NumberedValue {
    pub(super) number: u64,
    pub(super) bytes: Vec<u8>,
}

/// Where a record is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Location {
    pub(super) topic: &'static str,
    pub(super) partition: i32,
    pub(super) offset: i64,
}

/// A record in a log, or in an acknowledgement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PlacedRecord {
    pub(super) number: u64,
    pub(super) location: Location,
}

impl PlacedRecord {
    pub(super) fn new(record: &Record, topic: &'static str, partition: i32) -> Self {
        Self {
            number: number_in(record.value.as_ref().expect("all records have values")),
            location: Location {
                topic,
                partition,
                offset: record.offset.get(),
            },
        }
    }
}

/// The number in a record's value.
pub(super) fn number_in(value: &[u8]) -> u64 {
    u64::from_be_bytes(*value.first_chunk().expect("a number"))
}

impl Ledger {
    pub(super) fn next_value(&mut self) -> NumberedValue {
        let number = self.next_number;
        self.next_number += 1;
        let mut bytes = number.to_be_bytes().to_vec();
        bytes.resize(VALUE_BYTES, 0);
        NumberedValue { number, bytes }
    }

    /// Appends a new record, and returns its number.
    pub(super) fn append_record(&mut self, batch: &mut BatchBuilder, now: Timestamp) -> u64 {
        let NumberedValue { number, bytes } = self.next_value();
        batch.append(now, Some(&number.to_be_bytes()), Some(&bytes), &[]);
        number
    }

    pub(super) fn acknowledge(&mut self, records: &[PlacedRecord]) {
        let locations = records
            .iter()
            .map(|record| (record.number, Some(record.location)));
        self.acknowledged.extend(locations);
    }

    pub(super) fn acknowledge_without_location(&mut self, number: u64) {
        self.acknowledged.insert(number, None);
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
                location.is_none() || found == location.as_ref() || self.has_translation,
                "a mirrored record has another offset: {number} at {location:?} is at {found:?}"
            );
        }
    }

    pub(super) fn check_not_aborted(&self, record: PlacedRecord) {
        assert!(
            !self.aborted.contains(&record.number),
            "an aborted record of a mirrored topic is read: {record:?}"
        );
    }
}
