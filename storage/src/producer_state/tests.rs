use klamm_model::record_batch::BatchBuilder;
use klamm_model::{LeaderEpoch, ProducerEpoch};

use super::*;

mod transactions;

/// A batch of `count` records at an offset.
fn batch(id: i64, epoch: i16, sequence: i32, count: usize, offset: i64) -> RecordBatch {
    let mut builder = BatchBuilder::new().producer(ProducerId(id), ProducerEpoch(epoch), sequence);
    for _ in 0..count {
        builder.append(Timestamp(100), None, Some(b"x"), &[]);
    }
    let mut batch = builder.build();
    batch.stamp(Offset::new(offset), LeaderEpoch(1));
    batch
}

/// The result of the check as a short text.
fn said(state: &ProducerState, batch: &RecordBatch) -> String {
    text_of(StagedProducers::new().check(state, batch.header()))
}

fn text_of(checked: Result<ProducerCheck, ProducerRefusal>) -> String {
    match checked {
        Ok(ProducerCheck::Accept) => "accept".to_owned(),
        Ok(ProducerCheck::Begins) => "begins".to_owned(),
        Ok(ProducerCheck::BeginsLate) => "begins late".to_owned(),
        Ok(ProducerCheck::Early) => "early".to_owned(),
        Ok(ProducerCheck::Duplicate(range)) => {
            format!("duplicate {}..{}", range.base_offset(), range.last_offset)
        }
        Err(ProducerRefusal::InvalidEpoch { .. }) => "epoch".to_owned(),
        Err(ProducerRefusal::OutOfOrderSequence { .. }) => "order".to_owned(),
        Err(ProducerRefusal::InvalidTransactionState { .. }) => "transaction".to_owned(),
        Err(ProducerRefusal::CoordinatorFenced { .. }) => "fenced".to_owned(),
    }
}

#[test]
fn the_last_five_batches_are_known_and_gaps_are_refused() {
    let mut state = ProducerState::default();
    for number in 0..7 {
        state.record(&batch(1, 0, number * 2, 2, i64::from(number) * 2));
    }
    let check = |sequence, count, expected: &str| {
        let found = said(&state, &batch(1, 0, sequence, count, 99));
        assert_eq!(found, expected, "sequence {sequence}");
    };
    check(14, 1, "accept");
    check(12, 2, "duplicate 12..13");
    check(4, 2, "duplicate 4..5");
    check(2, 2, "order");
    check(0, 2, "order");
    check(15, 1, "order");
    check(12, 1, "order");
}

#[test]
fn the_last_batches_of_the_previous_leader_stay_known() {
    let mut state = ProducerState::default();
    let mut record = |epoch, sequence, offset, leader| {
        let mut batch = batch(1, epoch, sequence, 1, 0);
        batch.stamp(Offset::new(offset), LeaderEpoch(leader));
        state.record(&batch);
        let check = |sequence| said(&state, &self::batch(1, epoch, sequence, 1, 0));
        [1, 2, 6, 7].map(check)
    };
    for number in 0..20 {
        record(0, number, number.into(), if number < 7 { 1 } else { 2 });
    }
    let expected = ["order", "duplicate 2..2", "duplicate 6..6", "order"];
    assert_eq!(record(0, 20, 20, 2), expected);
    let wrapping = record(0, 21, (1 << 30) + 5, 2);
    assert_eq!(wrapping, ["order", "order", "duplicate 6..6", "order"]);
    let restarted = record(1, 0, (1 << 30) + 5, 2);
    assert_eq!(restarted, ["accept", "order", "order", "order"]);
}

#[test]
fn an_unknown_producer_may_start_anywhere_a_new_epoch_at_zero() {
    let mut state = ProducerState::default();
    assert_eq!(said(&state, &batch(1, 3, 500, 1, 0)), "accept");
    state.record(&batch(1, 3, 500, 1, 0));
    assert_eq!(said(&state, &batch(1, 3, 501, 1, 1)), "accept");
    assert_eq!(said(&state, &batch(1, 4, 501, 1, 1)), "order");
    assert_eq!(said(&state, &batch(1, 4, 0, 1, 1)), "accept");
    assert_eq!(said(&state, &batch(1, 2, 501, 1, 1)), "epoch");
    assert_eq!(said(&state, &batch(2, 0, 7, 1, 1)), "accept");
    assert_eq!(said(&state, &batch(-1, -1, -1, 1, 1)), "accept");
}

#[test]
fn sequences_wrap_to_zero() {
    let mut state = ProducerState::default();
    state.record(&batch(1, 0, i32::MAX - 1, 2, 0));
    assert_eq!(said(&state, &batch(1, 0, 0, 1, 2)), "accept");
    assert_eq!(said(&state, &batch(1, 0, 1, 1, 2)), "order");
    state.record(&batch(1, 0, 0, 1, 2));
    let mut state = ProducerState::default();
    state.record(&batch(1, 0, i32::MAX, 3, 0));
    assert_eq!(said(&state, &batch(1, 0, i32::MAX, 3, 0)), "duplicate 0..2");
    assert_eq!(said(&state, &batch(1, 0, 2, 1, 3)), "accept");
}

#[test]
fn staged_batches_count_as_appended() {
    let mut state = ProducerState::default();
    state.record(&batch(1, 0, 0, 1, 0));
    let mut staged = StagedProducers::new();
    let second = batch(1, 0, 1, 1, 1);
    let third = batch(1, 0, 2, 1, 2);
    assert!(staged.check(&state, third.header()).is_err());
    assert_eq!(
        staged.check(&state, second.header()),
        Ok(ProducerCheck::Accept)
    );
    staged.stage(&state, &second);
    assert_eq!(
        staged.check(&state, third.header()),
        Ok(ProducerCheck::Accept)
    );
    let again = staged.check(&state, second.header());
    assert!(matches!(again, Ok(ProducerCheck::Duplicate(range)) if range.base_offset().get() == 1));
    staged.clear();
    assert!(staged.check(&state, third.header()).is_err());
}

#[test]
fn idle_producers_are_forgotten() {
    let mut state = ProducerState::default();
    state.record(&batch(1, 0, 0, 1, 0));
    assert_eq!(state.expire(Timestamp(1099), 1000), 0);
    assert_eq!(state.expire(Timestamp(1100), 1000), 1);
    assert_eq!(said(&state, &batch(1, 0, 5, 1, 1)), "accept");
}

#[test]
fn a_write_outside_of_an_open_transaction_is_refused() {
    let mut state = ProducerState::default();
    let mut builder = BatchBuilder::new()
        .producer(ProducerId(1), ProducerEpoch(0), 0)
        .transactional();
    builder.append(Timestamp(1), None, None, &[]);
    state.record(&builder.build());
    assert_eq!(said(&state, &batch(1, 0, 1, 1, 1)), "transaction");
    assert_eq!(
        state.first_unstable_offset(Offset::new(1)),
        Some(Offset::ZERO)
    );
    assert_eq!(
        state.expire(Timestamp(i64::MAX), 1),
        0,
        "its transaction is open"
    );
}

#[test]
fn snapshots_have_kafkas_format_and_are_read_back() {
    let mut state = ProducerState::default();
    state.record(&batch(7, 2, 10, 3, 40));
    let bytes = encode(&state);
    let mut expected = vec![0, 1];
    expected.extend(crc32c::crc32c(&bytes[6..]).to_be_bytes());
    expected.extend(1_i32.to_be_bytes());
    expected.extend(7_i64.to_be_bytes());
    expected.extend(2_i16.to_be_bytes());
    expected.extend(12_i32.to_be_bytes());
    expected.extend(42_i64.to_be_bytes());
    expected.extend(2_i32.to_be_bytes());
    expected.extend(100_i64.to_be_bytes());
    expected.extend((-1_i32).to_be_bytes());
    expected.extend((-1_i64).to_be_bytes());
    assert_eq!(bytes, expected);
    let read = decode(&bytes).unwrap();
    assert_eq!(said(&read, &batch(7, 2, 10, 3, 0)), "duplicate 40..42");
    for position in 0..bytes.len() {
        let mut damaged = bytes.clone();
        damaged[position] ^= 1;
        assert_eq!(decode(&damaged), None, "at {position}");
        assert_eq!(decode(&bytes[..position]), None, "cut at {position}");
    }
}

#[test]
fn a_false_count_allocates_nothing() {
    let mut bytes = encode(&ProducerState::default());
    bytes[6..10].copy_from_slice(&i32::MAX.to_be_bytes());
    let checksum = crc32c::crc32c(&bytes[6..]);
    bytes[2..6].copy_from_slice(&checksum.to_be_bytes());
    assert_eq!(decode(&bytes), None);
}

#[test]
fn an_unknown_producer_cannot_skip_a_batch_that_was_refused() {
    let mut state = ProducerState::default();
    let accepts = |state: &ProducerState, epoch, sequence| {
        said(state, &batch(7, epoch, sequence, 1, 0)) == "accept"
    };
    for sequence in [4, 3, 5] {
        state.note_refused(batch(7, 0, sequence, 1, 0).header(), Timestamp(100));
    }
    assert!(accepts(&state, 0, 3) && !accepts(&state, 0, 4));
    assert!(accepts(&state, 1, 4), "a new epoch has its own numbers");
    let mut expired = state.clone();
    expired.expire(Timestamp(200), 100);
    assert!(accepts(&expired, 0, 4));
    state.record(&batch(7, 0, 3, 1, 0));
    assert!(accepts(&state, 0, 4));
}
