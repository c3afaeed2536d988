//! Anomalies of transactions.

use std::ops::Range;

use super::{history, kinds, remove, replace};
use crate::history::checker::{Kind, check};
use crate::history::event::{Event, Partition, Value};

const COMMITTED_READER: &str = "committed";
const DRAINER: &str = "final";
const COMMITTED_DRAINER: &str = "final committed";

/// The transactions of the valid history.
const FIRST: u32 = 10;
const ABORTED: u32 = 11;
const LAST: u32 = 12;

fn partition(index: i32) -> Partition {
    Partition::new("t", index)
}

/// A valid history of one transactional id: a transaction with a record in each of two partitions,
/// an aborted one, and another one in the first partition. Consumers read everything in the end.
fn clean() -> Vec<Event> {
    let mut events = vec![
        reads_committed(COMMITTED_READER),
        reads_committed(COMMITTED_DRAINER),
        initialized(0),
    ];
    events.extend(transaction(FIRST, 0, true, &[(0, 0), (1, 0)]));
    events.push(polled(COMMITTED_READER, FIRST, 0, 0, 0));
    events.extend(transaction(ABORTED, 1, false, &[(0, 2)]));
    events.extend(transaction(LAST, 2, true, &[(0, 4)]));
    events.push(polled(COMMITTED_READER, LAST, 0, 0, 4));
    for (index, offset) in [(0, 1), (0, 3), (0, 5), (1, 1)] {
        let partition = partition(index);
        events.push(Event::Marker { partition, offset });
    }
    for drainer in [DRAINER, COMMITTED_DRAINER] {
        events.push(polled(drainer, FIRST, 0, 0, 0));
        if drainer == DRAINER {
            events.push(polled(drainer, ABORTED, 0, 0, 2));
        }
        events.push(polled(drainer, LAST, 0, 0, 4));
        events.push(polled(drainer, FIRST, 1, 1, 0));
        events.extend([0, 1].map(|index| drained(drainer, index)));
    }
    events
}

/// A transaction with a record at each of these partitions and offsets.
fn transaction(number: u32, epoch: i16, commits: bool, records: &[(i32, i64)]) -> Vec<Event> {
    let mut events = vec![Event::Began {
        transaction: number,
        transactional_id: "id".to_owned(),
        producer: (7, epoch),
    }];
    for (nth, (index, offset)) in (0..).zip(records) {
        let value = value(number, nth);
        events.push(Event::Send {
            value,
            partition: partition(*index),
        });
        events.push(Event::Acknowledged {
            value,
            offset: Some(*offset),
        });
    }
    events.push(end_requested(number, commits));
    events.push(ended(number));
    events
}

fn value(producer: u32, number: u64) -> Value {
    Value { producer, number }
}

fn initialized(epoch: i16) -> Event {
    initialized_as((7, epoch))
}

fn initialized_as(producer: (i64, i16)) -> Event {
    let transactional_id = "id".to_owned();
    Event::Initialized {
        transactional_id,
        producer,
    }
}

fn end_requested(transaction: u32, commits: bool) -> Event {
    Event::EndRequested {
        transaction,
        commits,
    }
}

fn ended(transaction: u32) -> Event {
    Event::Ended { transaction }
}

fn reads_committed(consumer: &str) -> Event {
    let consumer = consumer.to_owned();
    Event::ReadsCommitted { consumer }
}

fn polled(consumer: &str, transaction: u32, number: u64, index: i32, offset: i64) -> Event {
    Event::Polled {
        consumer: consumer.to_owned(),
        partition: partition(index),
        offset,
        value: Some(value(transaction, number)),
        leader_epoch: None,
    }
}

fn drained(consumer: &str, index: i32) -> Event {
    Event::Drained {
        consumer: consumer.to_owned(),
        partition: partition(index),
    }
}

/// Modifies the valid history, and expects exactly these kinds of anomalies.
fn finds(spoil: impl FnOnce(&mut Vec<Event>), expected: &[Kind]) {
    let mut events = clean();
    spoil(&mut events);
    assert_eq!(kinds(events), expected.iter().copied().collect());
}

fn insert_before(events: &mut Vec<Event>, next: &Event, event: Event) {
    let at = events.iter().position(|found| found == next);
    events.insert(at.expect("the clean history contains it"), event);
}

#[test]
fn a_clean_history_passes() {
    assert_eq!(check(&history(clean())), []);
}

#[test]
fn an_aborted_record_that_a_committed_reader_gets_is_noticed() {
    let aborted = polled(COMMITTED_READER, ABORTED, 0, 0, 2);
    let next = polled(COMMITTED_READER, LAST, 0, 0, 4);
    finds(
        |events| insert_before(events, &next, aborted),
        &[Kind::UncommittedRead],
    );
}

#[test]
fn a_record_that_is_read_before_its_commit_was_requested_is_noticed() {
    finds(
        |events| {
            let early = polled(COMMITTED_READER, FIRST, 0, 0, 0);
            remove(events, &early);
            insert_before(events, &end_requested(FIRST, true), early);
        },
        &[Kind::UncommittedRead],
    );
}

#[test]
fn a_part_of_a_transaction_with_an_unknown_result_is_a_fractured_read() {
    finds(
        |events| {
            remove(events, &ended(FIRST));
            remove(events, &polled(COMMITTED_DRAINER, FIRST, 1, 1, 0));
        },
        &[Kind::FracturedRead],
    );
}

#[test]
fn a_transaction_with_an_unknown_result_may_be_missing() {
    finds(
        |events| {
            remove(events, &ended(LAST));
            remove(events, &polled(COMMITTED_READER, LAST, 0, 0, 4));
            remove(events, &polled(COMMITTED_DRAINER, LAST, 0, 0, 4));
        },
        &[],
    );
}

#[test]
fn a_committed_transaction_that_is_missing_is_lost() {
    finds(
        |events| remove(events, &polled(COMMITTED_DRAINER, LAST, 0, 0, 4)),
        &[Kind::LostTransaction],
    );
}

#[test]
fn a_committed_record_that_a_reader_skips_is_noticed() {
    finds(
        |events| {
            let skipped = transaction(13, 3, true, &[(1, 2)]);
            let after = transaction(14, 4, true, &[(1, 4)]);
            let marker = partition(1);
            let marker = Event::Marker {
                partition: marker,
                offset: 3,
            };
            let first = polled(DRAINER, FIRST, 0, 0, 0);
            let early = [
                polled(COMMITTED_READER, FIRST, 1, 1, 0),
                polled(COMMITTED_READER, 14, 0, 1, 4),
            ];
            for event in skipped
                .into_iter()
                .chain(after)
                .chain([marker])
                .chain(early)
            {
                insert_before(events, &first, event);
            }
            for drainer in [DRAINER, COMMITTED_DRAINER] {
                for (number, offset) in [(13, 2), (14, 4)] {
                    let record = polled(drainer, number, 0, 1, offset);
                    insert_before(events, &drained(drainer, 1), record);
                }
            }
        },
        &[Kind::PollSkip],
    );
}

#[test]
fn a_commit_after_the_id_was_given_to_another_producer_is_noticed() {
    finds(
        |events| insert_before(events, &end_requested(LAST, true), initialized(3)),
        &[Kind::ZombieCommit],
    );
}

#[test]
fn a_producer_with_a_new_producer_id_replaces_all_with_the_last_one() {
    let successor = initialized_as((8, 0));
    finds(
        |events| insert_before(events, &end_requested(LAST, true), successor),
        &[Kind::ZombieCommit],
    );
    let predecessor = initialized_as((6, i16::MAX - 1));
    finds(
        |events| insert_before(events, &end_requested(LAST, true), predecessor),
        &[],
    );
}

#[test]
fn a_refused_commit_of_a_replaced_producer_is_fine() {
    finds(
        |events| {
            insert_before(events, &end_requested(LAST, true), initialized(3));
            remove(events, &ended(LAST));
            remove(events, &polled(COMMITTED_READER, LAST, 0, 0, 4));
            remove(events, &polled(COMMITTED_DRAINER, LAST, 0, 0, 4));
        },
        &[],
    );
}

#[test]
fn a_missing_marker_is_a_gap() {
    let marker = Event::Marker {
        partition: partition(0),
        offset: 3,
    };
    finds(|events| remove(events, &marker), &[Kind::Gap]);
}

#[test]
fn a_partition_whose_committed_records_nobody_read_is_not_accepted() {
    finds(
        |events| {
            let other = drained(DRAINER, 0);
            replace(events, &drained(COMMITTED_DRAINER, 0), other);
        },
        &[Kind::Undrained],
    );
}

/// The valid history, in which the producers of these transactions have read a record of another.
fn finds_after_reading(reads: &[(u32, u32)], expected: &[Kind]) {
    finds(
        |events| {
            for (transaction, other) in reads {
                let value = value(*other, 0);
                let transaction = *transaction;
                events.push(Event::ReadFor { transaction, value });
            }
        },
        expected,
    );
}

#[test]
fn a_transaction_may_read_earlier_ones() {
    finds_after_reading(&[(LAST, FIRST), (LAST, LAST)], &[]);
}

#[test]
fn committed_transactions_that_have_read_each_other_are_noticed() {
    finds_after_reading(&[(LAST, FIRST), (FIRST, LAST)], &[Kind::CircularRead]);
}

#[test]
fn an_aborted_transaction_may_have_read_anything() {
    finds_after_reading(&[(LAST, ABORTED), (ABORTED, LAST)], &[]);
}

fn processed(transaction: u32, inputs: Range<i64>) -> Event {
    Event::Processed {
        transaction,
        inputs,
    }
}

/// The valid history, in which the committed transactions have processed these inputs, and the
/// aborted one the same as the last.
fn finds_after_processing(first: Range<i64>, last: Range<i64>, expected: &[Kind]) {
    finds(
        |events| {
            insert_before(events, &end_requested(FIRST, true), processed(FIRST, first));
            for (transaction, commits) in [(ABORTED, false), (LAST, true)] {
                let processed = processed(transaction, last.clone());
                insert_before(events, &end_requested(transaction, commits), processed);
            }
        },
        expected,
    );
}

#[test]
fn inputs_are_processed_once() {
    finds_after_processing(0..2, 2..5, &[]);
}

#[test]
fn an_input_with_two_committed_results_is_noticed() {
    finds_after_processing(0..2, 1..5, &[Kind::NotExactlyOnce]);
}

#[test]
fn an_input_without_a_committed_result_is_noticed() {
    finds_after_processing(0..2, 3..5, &[Kind::NotExactlyOnce]);
}
