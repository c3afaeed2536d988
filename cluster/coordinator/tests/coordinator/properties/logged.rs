//! The offsets that the log contains, by definition instead of step by step: the last record of a
//! partition counts, apart from those of transactions that are open or aborted.

use klamm_coordinator::GroupError;
use klamm_coordinator::record::Record;
use klamm_model::ProducerId;

use crate::world::Entry;

/// The record of an offset; `None` deletes it.
pub(super) struct OffsetRecord {
    pub(super) group_id: String,
    pub(super) partition: i32,
    pub(super) offset: Option<i64>,
    pub(super) is_transactional: bool,
    /// How the transaction of the record ended; plain commits are committed.
    end: End,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    Open,
    Committed,
    Aborted,
}

/// All records of offsets in the log, in order.
pub(super) fn offset_records(log: &[Entry]) -> Vec<OffsetRecord> {
    let records = log.iter().enumerate().filter_map(|(index, entry)| {
        let Entry::Record {
            record, producer, ..
        } = entry
        else {
            return None;
        };
        let record = Record::decode(&record.key, record.value.as_deref()).expect("we wrote it");
        let Record::Offset {
            group_id,
            partition,
            value,
            ..
        } = record
        else {
            return None;
        };
        Some(OffsetRecord {
            group_id,
            partition,
            offset: value.map(|value| value.offset),
            is_transactional: producer.is_some(),
            end: producer.map_or(End::Committed, |producer| end(&log[index..], producer.id)),
        })
    });
    records.collect()
}

/// How the transaction of a producer ends that is open at the beginning of `rest`.
fn end(rest: &[Entry], producer: ProducerId) -> End {
    let end = rest.iter().find_map(|entry| match entry {
        Entry::Marker {
            producer_id,
            commits,
        } if *producer_id == producer => Some(*commits),
        _ => None,
    });
    match end {
        None => End::Open,
        Some(true) => End::Committed,
        Some(false) => End::Aborted,
    }
}

/// What clients read for a partition, without and with `require_stable`.
pub(super) type FetchedOffsets = [Result<Option<i64>, GroupError>; 2];

/// The result for a partition according to the log.
pub(super) fn expected(records: &[OffsetRecord], group_id: &str, partition: i32) -> FetchedOffsets {
    let is_it = |record: &&OffsetRecord| {
        record.group_id == group_id && record.partition == partition && record.end != End::Aborted
    };
    let since_deletion = records.iter().rev().filter(is_it);
    let since_deletion = since_deletion.take_while(|record| record.offset.is_some());
    let (open, committed): (Vec<_>, Vec<_>) =
        since_deletion.partition(|record| record.end == End::Open);
    let committed = committed.first().and_then(|record| record.offset);
    let stable = if open.is_empty() {
        Ok(committed)
    } else {
        Err(GroupError::UnstableOffsetCommit)
    };
    [Ok(committed), stable]
}

/// The indexes of the entries that remain after compaction. It stops at the first open transaction,
/// removes aborted records, and keeps only the last record of each key, unless that is a deletion.
pub(super) fn compacted(log: &[Entry]) -> Vec<usize> {
    let end_of = |index: usize| match &log[index] {
        Entry::Record {
            producer: Some(producer),
            ..
        } => end(&log[index..], producer.id),
        _ => End::Committed,
    };
    let first_open = (0..log.len()).find(|index| end_of(*index) == End::Open);
    let cleaned = first_open.unwrap_or(log.len());
    let key = |index: usize| match &log[index] {
        Entry::Record { record, .. } if end_of(index) != End::Aborted => Some(&record.key),
        _ => None,
    };
    let remains = |index: &usize| match &log[*index] {
        Entry::Marker { .. } => true,
        Entry::Record { .. } if *index >= cleaned => true,
        Entry::Record { record, .. } => {
            let is_replaced = (index + 1..cleaned).any(|later| key(later) == Some(&record.key));
            record.value.is_some() && key(*index).is_some() && !is_replaced
        }
    };
    (0..log.len()).filter(remains).collect()
}
