//! Tests the record format against bytes written by Apache Kafka 4.4's generated classes
//! `TransactionLogKey` and `TransactionLogValue`, with `MessageUtil.toCoordinatorTypePrefixedBytes`
//! and `toVersionPrefixedBytes`. The unknown tagged fields were added with `unknownTaggedFields`.

use super::*;
use crate::record::tests::{hex, unhex};

const KEY: &str = "000000076772c3bc707065";

/// The states with their bytes in version 0 and 1, without tagged fields.
const STATES: [(TransactionState, [&str; 2]); 6] = [
    (
        TransactionState::Empty,
        [
            "000000000000000003e800070000ea6000ffffffff0000018bcfe56be8ffffffffffffffff",
            "000100000000000003e800070000ea6000000000018bcfe56be8ffffffffffffffff00",
        ],
    ),
    (
        TransactionState::Ongoing,
        [
            "000000000000000003e800070000ea6001000000020001610000000200000000000000020007746f7069632d62000000010000012c0000018bcfe56be80000018bcfe56800",
            "000100000000000003e800070000ea60010302610300000000000000020008746f7069632d62020000012c000000018bcfe56be80000018bcfe5680000",
        ],
    ),
    (
        TransactionState::PrepareCommit,
        [
            "000000000000000003e800070000ea6002000000020001610000000200000000000000020007746f7069632d62000000010000012c0000018bcfe56be80000018bcfe56800",
            "000100000000000003e800070000ea60020302610300000000000000020008746f7069632d62020000012c000000018bcfe56be80000018bcfe5680000",
        ],
    ),
    (
        TransactionState::PrepareAbort,
        [
            "000000000000000003e800070000ea6003000000020001610000000200000000000000020007746f7069632d62000000010000012c0000018bcfe56be80000018bcfe56800",
            "000100000000000003e800070000ea60030302610300000000000000020008746f7069632d62020000012c000000018bcfe56be80000018bcfe5680000",
        ],
    ),
    (
        TransactionState::CompleteCommit,
        [
            "000000000000000003e800070000ea6004000000000000018bcfe56be80000018bcfe56800",
            "000100000000000003e800070000ea6004010000018bcfe56be80000018bcfe5680000",
        ],
    ),
    (
        TransactionState::CompleteAbort,
        [
            "000000000000000003e800070000ea6005000000000000018bcfe56be80000018bcfe56800",
            "000100000000000003e800070000ea6005010000018bcfe56be80000018bcfe5680000",
        ],
    ),
];

/// A commit with the last epoch: all tagged fields are set.
const ENDING: &str = "000100000000000003e87fff0000ea60020302610300000000000000020008746f7069632d62020000012c000000018bcfe56be80000018bcfe5680003000800000000000003e8010800000000000007d002020002";
const RENEWED: &str = "000100000000000003e800070000ea6000000000018bcfe56be8ffffffffffffffff02000800000000000003e8e8070101";
/// The value has the tags 3 (`NextProducerEpoch`) and 100, and the first topic the tag 101.
const UNKNOWN_TAGS: &str = "000100000000000003e800070000ea60010302610300000000000000020165010408746f7069632d62020000012c000000018bcfe56be80000018bcfe5680004000800000000000003e802020002030200056403010203";

#[test]
fn every_state_is_read_and_written_like_in_kafka() {
    for (state, [version_0, version_1]) in STATES {
        let transaction = transaction(state);
        assert_eq!(decode(version_0), Ok(transaction.clone()), "{state}");
        assert_eq!(decode(version_1), Ok(transaction.clone()), "{state}");
        check_written(&transaction, version_1);
    }
    let tombstone = transaction_record("grüppe", None);
    assert_eq!(hex(&tombstone.key), KEY);
    assert_eq!(tombstone.value, None);
    let record = TransactionRecord::decode(&unhex(KEY), None);
    let deleted = TransactionRecord {
        transactional_id: "grüppe".to_owned(),
        value: None,
    };
    assert_eq!(record, Ok(Some(deleted)));
}

#[test]
fn tagged_fields_are_read_and_written_like_in_kafka() {
    let ending = Transaction {
        epoch: ProducerEpoch(i16::MAX),
        previous_producer_id: Some(ProducerId(1_000)),
        next_producer_id: Some(ProducerId(2_000)),
        version: TransactionVersion::V2,
        ..transaction(TransactionState::PrepareCommit)
    };
    assert_eq!(decode(ENDING), Ok(ending.clone()));
    check_written(&ending, ENDING);
}

#[test]
fn our_own_field_is_one_that_kafka_skips() {
    let renewed = Transaction {
        previous_producer_id: Some(ProducerId(1_000)),
        renewed: true,
        ..transaction(TransactionState::Empty)
    };
    assert_eq!(decode(RENEWED), Ok(renewed.clone()));
    check_written(&renewed, RENEWED);
}

#[test]
fn unknown_fields_are_skipped() {
    let expected = Transaction {
        previous_producer_id: Some(ProducerId(1_000)),
        version: TransactionVersion::V2,
        ..transaction(TransactionState::Ongoing)
    };
    assert_eq!(decode(UNKNOWN_TAGS), Ok(expected));
    for kind in [1i16, i16::MAX, -1] {
        let record = TransactionRecord::decode(&kind.to_be_bytes(), Some(b"?"));
        assert_eq!(record, Ok(None));
    }
}

#[test]
fn a_record_cut_anywhere_is_an_error_and_never_a_panic() {
    let states = STATES.into_iter().flat_map(|(_, values)| values);
    for value in states.chain([ENDING, RENEWED, UNKNOWN_TAGS]) {
        let key = unhex(KEY);
        let value = unhex(value);
        for length in 0..value.len() {
            let record = TransactionRecord::decode(&key, Some(&value[..length]));
            assert!(record.is_err(), "{length}");
        }
        for length in 0..key.len() {
            let record = TransactionRecord::decode(&key[..length], Some(&value));
            assert!(record.is_err(), "{length}");
        }
    }
}

#[test]
fn invalid_values_are_errors() {
    const STATUS_AT: usize = 16;
    let value = unhex(STATES[0].1[1]);
    // 6 and 7 are states that Kafka never writes.
    for status in [6, 7, 0xff] {
        let mut value = value.clone();
        value[STATUS_AT] = status;
        let record = TransactionRecord::decode(&unhex(KEY), Some(&value));
        assert_eq!(record, Err(RecordError::Malformed), "{status}");
    }
    assert_eq!(decode("0002"), Err(RecordError::UnknownVersion(2)));
    assert_eq!(decode("ffff"), Err(RecordError::UnknownVersion(-1)));
}

proptest::proptest! {
    #[test]
    fn arbitrary_bytes_never_panic(key: Vec<u8>, value: Option<Vec<u8>>) {
        let _ = TransactionRecord::decode(&key, value.as_deref());
        let _ = TransactionRecord::decode(&unhex(KEY), value.as_deref());
    }

    #[test]
    fn transactions_round_trip(
        [producer_id, previous, next, changed, started] in proptest::array::uniform5(0i64..),
        [has_previous, has_next, has_started, renewed, is_v2]: [bool; 5],
        epoch: i16, timeout_ms: i32, state in 0usize..6,
        partitions in proptest::collection::btree_set((0u8..3, 0i32..9), 0..9),
    ) {
        let state = TransactionState::ALL[state];
        let partitions = partitions.iter().map(|(topic, partition)| {
            TopicPartition::parse(&format!("t{topic}-{partition}")).unwrap()
        });
        let transaction = Transaction {
            producer_id: ProducerId(producer_id),
            epoch: ProducerEpoch(epoch),
            previous_producer_id: has_previous.then_some(ProducerId(previous)),
            next_producer_id: has_next.then_some(ProducerId(next)),
            renewed,
            timeout_ms,
            state,
            partitions: partitions.filter(|_| state != TransactionState::Empty).collect(),
            changed: Timestamp(changed),
            started: has_started.then_some(Timestamp(started)),
            version: if is_v2 { TransactionVersion::V2 } else { TransactionVersion::V1 },
        };
        let record = transaction_record("t", Some(&transaction));
        let decoded = TransactionRecord::decode(&record.key, record.value.as_deref());
        let expected = TransactionRecord {
            transactional_id: "t".to_owned(),
            value: Some(transaction),
        };
        assert_eq!(decoded, Ok(Some(expected)));
    }
}

fn transaction(state: TransactionState) -> Transaction {
    let has_partitions = matches!(
        state,
        TransactionState::Ongoing
            | TransactionState::PrepareCommit
            | TransactionState::PrepareAbort
    );
    let partitions = ["a-0", "a-2", "topic-b-300"].into_iter();
    Transaction {
        producer_id: ProducerId(1_000),
        epoch: ProducerEpoch(7),
        previous_producer_id: None,
        next_producer_id: None,
        renewed: false,
        timeout_ms: 60_000,
        state,
        partitions: partitions
            .filter(|_| has_partitions)
            .map(|name| TopicPartition::parse(name).unwrap())
            .collect(),
        changed: Timestamp(1_700_000_001_000),
        started: (state != TransactionState::Empty).then_some(Timestamp(1_700_000_000_000)),
        version: TransactionVersion::V1,
    }
}

fn check_written(transaction: &Transaction, expected: &str) {
    let record = transaction_record("grüppe", Some(transaction));
    assert_eq!(hex(&record.key), KEY);
    assert_eq!(record.value.as_deref().map(hex).as_deref(), Some(expected));
}

fn decode(value: &str) -> Result<Transaction, RecordError> {
    let record = TransactionRecord::decode(&unhex(KEY), Some(&unhex(value)))?;
    let value = record.and_then(|record| record.value);
    Ok(value.expect("the record has a transaction"))
}
