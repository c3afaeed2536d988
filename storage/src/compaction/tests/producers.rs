//! Compaction of idempotent producers' batches and of transactions.

use klamm_model::ProducerEpoch;

use super::*;
use crate::{AbortedTransaction, ProducerCheck, StagedProducers};

const PRODUCER: ProducerId = ProducerId(5);

pub(super) fn of_producer(sequence: i32, keys: &[&str]) -> BatchBuilder {
    let mut builder = BatchBuilder::new().producer(PRODUCER, ProducerEpoch(0), sequence);
    for key in keys {
        builder.append(NOW, Some(key.as_bytes()), Some(b"v"), &[]);
    }
    builder
}

pub(super) fn in_transaction(sequence: i32, keys: &[&str]) -> RecordBatch {
    of_producer(sequence, keys).transactional().build()
}

pub(super) fn marker(kind: u8) -> RecordBatch {
    let mut builder = BatchBuilder::new()
        .producer(PRODUCER, ProducerEpoch(0), -1)
        .transactional()
        .control();
    let key = [0, 0, 0, kind];
    builder.append(NOW, Some(&key), Some(&[0, 0, 0, 0, 0, 3]), &[]);
    builder.build()
}

pub(super) const ABORT: u8 = 0;
pub(super) const COMMIT: u8 = 1;

/// Base offset and number of records of each batch.
fn batches(log: &mut Log) -> Vec<(i64, i32)> {
    let mut found = Vec::new();
    let mut next = Offset::ZERO;
    let end = log.log_end_offset();
    while next < end {
        let result = log.read(next, end, 1 << 20, true).unwrap();
        let mut bytes = result.records;
        while !bytes.is_empty() {
            let batch = RecordBatch::parse(&mut bytes).unwrap();
            found.push((batch.base_offset().get(), batch.header().record_count()));
        }
        next = result.next_offset;
    }
    found
}

#[test]
fn the_last_batch_of_a_producer_is_kept_for_its_sequence_number() {
    let mut world = World::new(LogConfig::default());
    let log = &mut world.log;
    for sequence in 0..3 {
        let batch = of_producer(sequence, &["a"]).build();
        append(log, vec![batch]).unwrap();
    }
    write(log, &["a", "b"], 1);
    close_segment(log);
    compact(log, &RULE, NOW);
    assert_eq!(batches(log), [(2, 0), (3, 1), (4, 1)]);
    // The state is restored from the log too, without a snapshot.
    let snapshots = world
        .names()
        .into_iter()
        .filter(|name| name.ends_with(".snapshot"));
    let directory = std::path::Path::new(ROOT).join("orders-0");
    for name in snapshots {
        crate::Disk::remove_file(&world.disk, &directory.join(name)).unwrap();
    }
    let world = world.reopen_after(Crash::Kill);
    let check = |sequence: i32| {
        let batch = of_producer(sequence, &["a"]).build();
        StagedProducers::new().check(world.log.producers(), batch.header())
    };
    assert!(matches!(check(2), Ok(ProducerCheck::Duplicate(_))));
    assert!(matches!(check(3), Ok(ProducerCheck::Accept)));
    assert!(check(5).is_err());
}

#[test]
fn aborted_records_are_removed_and_their_marker_after_them() {
    let mut world = World::new(LogConfig::default());
    let log = &mut world.log;
    append(
        log,
        vec![in_transaction(0, &["a"]), in_transaction(1, &["b"])],
    )
    .unwrap();
    append(log, vec![marker(ABORT)]).unwrap();
    append(log, vec![in_transaction(2, &["c"]), marker(COMMIT)]).unwrap();
    write(log, &["z"], 1);
    close_segment(log);
    compact(log, &RULE, NOW);
    // Both aborted records are gone. The marker and the committed record are kept.
    assert_eq!(batches(log), [(2, 1), (3, 1), (4, 1), (5, 1)]);
    let aborted = AbortedTransaction {
        producer_id: PRODUCER,
        first_offset: Offset::ZERO,
        last_offset: Offset::new(2),
        last_stable_offset: Offset::new(3),
    };
    let mut world = world.reopen_clean();
    let log = &mut world.log;
    let known = |log: &mut Log| {
        let end = log.log_end_offset();
        log.aborted_transactions(Offset::ZERO, end).unwrap()
    };
    assert_eq!(known(log), [aborted]);

    // In the second run, no record of the transaction is left. The marker gets its delete horizon,
    // and its row in the index is removed.
    let again = |log: &mut Log, after_ms: i64| {
        write(log, &["z"], 1);
        close_segment(log);
        compact(log, &RULE, NOW.plus_millis(after_ms));
        batches(log)
    };
    assert_eq!(again(log, 0), [(2, 1), (3, 1), (4, 1), (6, 1)]);
    assert_eq!(known(log), []);
    assert_eq!(again(log, 999), [(2, 1), (3, 1), (4, 1), (7, 1)]);
    assert_eq!(again(log, 1000), [(3, 1), (4, 1), (8, 1)]);
}

#[test]
fn a_committed_tombstone_deletes_its_key_after_an_abort_that_was_compacted_earlier() {
    let mut world = World::new(LogConfig::default());
    let log = &mut world.log;
    write(log, &["a"], 1);
    append(log, vec![in_transaction(0, &["b"]), marker(ABORT)]).unwrap();
    close_segment(log);
    compact(log, &RULE, NOW);

    let mut tombstone = of_producer(1, &[]);
    tombstone.append(NOW, Some(b"a"), None, &[]);
    append(log, vec![tombstone.transactional().build(), marker(COMMIT)]).unwrap();
    close_segment(log);
    compact(log, &RULE, NOW);
    // If the old value stayed, it would count again as soon as the tombstone has expired.
    assert_eq!(read_keyed(log), [(3, "a".to_owned(), None)]);
}

#[test]
fn an_abort_whose_marker_is_lost_does_not_cover_later_records() {
    let aborted = in_transaction(0, &["a"]);
    let mut committed = in_transaction(1, &["b"]);
    committed.stamp(Offset::new(2), LeaderEpoch(0));
    let mut transactions = CleanedTransactions::new(vec![AbortedTransaction {
        producer_id: PRODUCER,
        first_offset: Offset::ZERO,
        last_offset: Offset::new(1),
        last_stable_offset: Offset::new(2),
    }]);
    assert!(transactions.observe(&aborted));
    assert!(!transactions.observe(&committed));
}

#[test]
fn an_aborted_transaction_is_recognized_although_its_marker_is_not_compacted_yet() {
    let mut world = World::new(LogConfig::default());
    let log = &mut world.log;
    append(log, vec![in_transaction(0, &["a"])]).unwrap();
    write(log, &["b"], 1);
    log.roll(NOW).unwrap();
    append(log, vec![marker(ABORT)]).unwrap();
    log.sync().unwrap();
    compact(log, &RULE, NOW);
    // The last batch of a live producer is kept, without records.
    assert_eq!(batches(log), [(0, 0), (1, 1), (2, 1)]);
    let end = log.log_end_offset();
    let aborted = log.aborted_transactions(Offset::ZERO, end).unwrap();
    assert_eq!(aborted.len(), 1);
}

#[test]
fn an_open_transaction_is_left_alone() {
    let mut world = World::new(LogConfig::default());
    let log = &mut world.log;
    write(log, &["a", "a"], 1);
    log.roll(NOW).unwrap();
    append(log, vec![in_transaction(0, &["a"])]).unwrap();
    close_segment(log);
    let bound = log.last_stable_offset(log.log_end_offset());
    let cleanable = log.cleanable(&RULE, NOW, bound).unwrap().unwrap();
    assert_eq!(cleanable.end, Offset::new(2));
}
