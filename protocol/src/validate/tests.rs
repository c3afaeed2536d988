use klamm_model::record_batch::BatchBuilder;
use klamm_model::{PartitionIndex, ProducerEpoch, ProducerId, TopicName, TopicPartition};

use super::*;
use crate::ErrorCode;

const NOW: Timestamp = Timestamp(1_000_000);

fn validate(
    records: Option<Bytes>,
    rules: &ProduceRules,
    now: Timestamp,
) -> Result<ValidBatch, ProduceError> {
    super::validate(records, rules, now, &mut 0)
}

fn rules() -> ProduceRules {
    ProduceRules {
        version: 9,
        batch_bytes_max: 100_000,
        inflated_bytes_max: 1_000_000,
        record_bytes_max: usize::MAX,
        compression: None,
        compacted: false,
        timestamp_type: TimestampType::CreateTime,
        timestamp_before_max_ms: i64::MAX,
        timestamp_after_max_ms: 3_600_000,
        depth: Depth::Records,
    }
}

fn builder() -> BatchBuilder {
    let mut builder = BatchBuilder::new();
    builder.append(NOW, Some(b"key"), Some(&[7; 2_000]), &[]);
    builder.append(NOW.plus_millis(5), Some(b"key"), None, &[("h", None)]);
    builder
}

/// A batch with some header bytes overwritten and a valid checksum.
fn patched(position: usize, value: &[u8]) -> Bytes {
    let mut bytes = builder().build().to_bytes().to_vec();
    bytes[position..position + value.len()].copy_from_slice(value);
    let checksum = crc32c::crc32c(&bytes[21..]);
    bytes[17..21].copy_from_slice(&checksum.to_be_bytes());
    bytes.into()
}

fn check_refused(records: impl Into<Bytes>, rules: ProduceRules, code: ErrorCode) -> ProduceError {
    let error = validate(Some(records.into()), &rules, NOW).unwrap_err();
    assert_eq!(error.code(), code, "{error}");
    error
}

#[test]
fn a_valid_batch_is_accepted_unchanged_at_both_depths() {
    for depth in [Depth::Header, Depth::Records] {
        for codec in [Compression::None, Compression::Lz4, Compression::Zstd] {
            let bytes = builder().compression(codec, 3).build().to_bytes();
            let validated =
                validate(Some(bytes.clone()), &ProduceRules { depth, ..rules() }, NOW).unwrap();
            assert_eq!(validated.batch.to_bytes(), bytes);
            assert_eq!(validated.log_append_time, Timestamp::NONE);
        }
    }
}

#[test]
fn quirk_24_there_must_be_one_complete_batch_with_a_valid_checksum() {
    let bytes = builder().build().to_bytes();
    assert_eq!(
        validate(None, &rules(), NOW).unwrap_err(),
        ProduceError::NoBatch { version: 9 }
    );
    check_refused(
        bytes.slice(..bytes.len() - 1),
        rules(),
        ErrorCode::InvalidRecord,
    );
    check_refused(
        [&bytes[..], &bytes[..]].concat(),
        rules(),
        ErrorCode::InvalidRecord,
    );
    let mut damaged = bytes.to_vec();
    damaged[100] ^= 1;
    check_refused(damaged, rules(), ErrorCode::CorruptMessage);
    // An incomplete second batch is ignored.
    let cut = [&bytes[..], &bytes[..70]].concat();
    assert_eq!(
        validate(Some(cut.into()), &rules(), NOW)
            .unwrap()
            .batch
            .to_bytes(),
        bytes
    );
}

#[test]
fn quirk_24_invalid_header_fields_are_refused() {
    let check = |position: usize, value: &[u8], code| {
        for depth in [Depth::Header, Depth::Records] {
            check_refused(
                patched(position, value),
                ProduceRules { depth, ..rules() },
                code,
            );
        }
    };
    check(0, &1_i64.to_be_bytes(), ErrorCode::InvalidRecord); // base offset
    check(8, &3_i32.to_be_bytes(), ErrorCode::CorruptMessage); // length
    check(16, &[1], ErrorCode::InvalidRecord); // magic
    check(16, &[3], ErrorCode::CorruptMessage);
    check(22, &[0x20], ErrorCode::InvalidRecord); // control
    check(22, &[0x05], ErrorCode::InvalidRecord); // codec
    check(23, &2_i32.to_be_bytes(), ErrorCode::InvalidRecord); // last offset delta
    check(23, &(-1_i32).to_be_bytes(), ErrorCode::InvalidRecord);
    check(43, &7_i64.to_be_bytes(), ErrorCode::InvalidRecord); // producer id, no sequence
    check(57, &0_i32.to_be_bytes(), ErrorCode::InvalidRecord); // count
}

#[test]
fn quirk_24_missing_and_extra_records_are_refused() {
    let plain = builder().build();
    let good = plain.inflated_record_bytes(1_000_000).unwrap();
    let with_records =
        |records: &[u8]| plain.recompressed(Compression::Gzip, 6, records).to_bytes();
    assert!(validate(Some(with_records(&good)), &rules(), NOW).is_ok());
    check_refused(
        with_records(&good[..good.len() - 1]),
        rules(),
        ErrorCode::InvalidRecord,
    );
    check_refused(
        with_records(&[&good[..], &[1]].concat()),
        rules(),
        ErrorCode::InvalidRecord,
    );
}

/// The batch of [`builder`], whose second record has this offset delta (below 64).
fn second_numbered(codec: Compression, offset_delta: u8) -> Bytes {
    let plain = builder().build();
    let mut records = plain.inflated_record_bytes(1_000_000).unwrap().to_vec();
    // The offset delta follows the length, the attributes and the timestamp delta.
    let position = records.len() - 13 + 3;
    assert_eq!(records[position], 2, "zigzag of 1");
    records[position] = offset_delta * 2;
    let level = codec.default_level();
    plain.recompressed(codec, level, &records).to_bytes()
}

#[test]
fn quirk_24_the_broker_corrects_wrong_offset_deltas() {
    for codec in [Compression::None, Compression::Gzip] {
        let right = second_numbered(codec, 1);
        for offset_delta in [0, 2, 9] {
            let sent = second_numbered(codec, offset_delta);
            for compression in [None, Some((Compression::Lz4, 9)), Some((codec, 1))] {
                let rules = ProduceRules {
                    compression,
                    ..rules()
                };
                let found = validate(Some(sent.clone()), &rules, NOW).unwrap().batch;
                let expected = validate(Some(right.clone()), &rules, NOW).unwrap().batch;
                let records = |batch: &RecordBatch| -> Vec<_> {
                    let records = batch.records(1_000_000).unwrap();
                    records.map(Result::unwrap).collect()
                };
                assert_eq!(records(&found), records(&expected));
                assert_eq!(
                    found.header().compression(),
                    expected.header().compression()
                );
                assert!(RecordBatch::parse(&mut found.to_bytes()).is_ok());
            }
        }
    }
}

#[test]
fn quirk_23_the_append_time_of_a_producer_is_ignored_if_the_topic_does_not_use_it() {
    const LOG_APPEND_TIME: i16 = 8;
    let claim = |codec: Compression, max: Timestamp| {
        let batch = builder().compression(codec, codec.default_level()).build();
        let mut bytes = batch.to_bytes().to_vec();
        bytes[22] |= LOG_APPEND_TIME as u8;
        bytes[35..43].copy_from_slice(&max.millis().to_be_bytes());
        let checksum = crc32c::crc32c(&bytes[21..]);
        bytes[17..21].copy_from_slice(&checksum.to_be_bytes());
        Bytes::from(bytes)
    };
    for codec in [Compression::None, Compression::Zstd] {
        for depth in [Depth::Header, Depth::Records] {
            let rules = ProduceRules { depth, ..rules() };
            let sent = claim(codec, NOW.plus_millis(99));
            let batch = validate(Some(sent.clone()), &rules, NOW).unwrap().batch;
            assert_eq!(batch.header().timestamp_type(), TimestampType::CreateTime);
            assert_eq!(batch.header().max_timestamp(), NOW.plus_millis(5));
            let first = batch.records(1_000_000).unwrap().next().unwrap().unwrap();
            assert_eq!(first.timestamp, NOW);
            assert!(RecordBatch::parse(&mut batch.to_bytes()).is_ok());

            let refused = ErrorCode::InvalidTimestamp;
            check_refused(claim(codec, Timestamp::NONE), rules, refused);
            check_refused(claim(codec, NOW.plus_millis(3_600_001)), rules, refused);
            let append_time = ProduceRules {
                timestamp_type: TimestampType::LogAppendTime,
                ..rules
            };
            check_refused(sent, append_time, refused);
        }
    }
}

#[test]
fn quirk_24_batches_that_java_cannot_decompress_are_refused_at_both_depths() {
    let plain = builder().build();
    let records = plain.inflated_record_bytes(1_000_000).unwrap();
    let framed = |codec: Compression, change: &dyn Fn(&mut Vec<u8>)| {
        let batch = plain.recompressed(codec, codec.default_level(), &records);
        let mut bytes = batch.to_bytes().to_vec();
        change(&mut bytes);
        let length = bytes.len() as i32 - 12;
        bytes[8..12].copy_from_slice(&length.to_be_bytes());
        let checksum = crc32c::crc32c(&bytes[21..]);
        bytes[17..21].copy_from_slice(&checksum.to_be_bytes());
        Bytes::from(bytes)
    };
    for depth in [Depth::Header, Depth::Records] {
        let rules = ProduceRules { depth, ..rules() };
        // Flags and header checksum of an LZ4 frame with linked blocks.
        let linked = framed(Compression::Lz4, &|bytes| {
            bytes[61 + 4] = 0x40;
            bytes[61 + 6] = 0xc0;
        });
        let error = check_refused(linked, rules, ErrorCode::InvalidRecord);
        assert_eq!(
            error.to_string(),
            "Kafka's Java clients cannot read this lz4 data: its blocks are linked, and have to be \
             independent"
        );
        let no_gzip = framed(Compression::Gzip, &|bytes| bytes[61] = 0x78);
        check_refused(no_gzip, rules, ErrorCode::InvalidRecord);
    }
    let damaged = framed(Compression::Zstd, &|bytes| bytes.truncate(bytes.len() - 3));
    check_refused(damaged, rules(), ErrorCode::InvalidRecord);
}

#[test]
fn quirk_24_the_record_limit_applies_to_the_decompressed_size_of_compressed_batches() {
    // The first record has 2,010 bytes after its length field.
    for depth in [Depth::Header, Depth::Records] {
        let check = |codec: Compression, record_bytes_max, is_accepted| {
            let bytes = builder().compression(codec, 3).build().to_bytes();
            let rules = ProduceRules {
                record_bytes_max,
                depth,
                ..rules()
            };
            match is_accepted {
                true => drop(validate(Some(bytes), &rules, NOW).unwrap()),
                false => drop(check_refused(bytes, rules, ErrorCode::InvalidRecord)),
            }
        };
        check(Compression::Gzip, 2_010, true);
        check(Compression::Gzip, 2_009, false);
        check(Compression::None, 10, true);
    }
}

#[test]
fn quirk_24_errors_of_compacted_topics_list_the_records_without_a_key() {
    let mut builder = builder();
    builder.append(NOW, None, Some(b"v"), &[]);
    let rules = ProduceRules {
        compacted: true,
        depth: Depth::Header,
        ..rules()
    };
    let error = check_refused(builder.build().to_bytes(), rules, ErrorCode::InvalidRecord);
    let fault = RecordFault {
        index: 2,
        kind: RecordFaultKind::NoKey,
    };
    assert_eq!(error.record_faults(), [fault]);
    let partition = TopicPartition::new(TopicName::new("t").unwrap(), PartitionIndex(0));
    assert_eq!(
        error.message(&partition),
        "One or more records have been rejected due to 1 record errors in total"
    );
}

#[test]
fn quirk_24_errors_list_timestamps_out_of_range_at_both_depths() {
    for depth in [Depth::Header, Depth::Records] {
        let check = |before, after, index, expected: bool| {
            let mut builder = BatchBuilder::new();
            builder.append(Timestamp(900_000), None, None, &[]);
            builder.append(Timestamp(1_100_000), None, None, &[]);
            let rules = ProduceRules {
                timestamp_before_max_ms: before,
                timestamp_after_max_ms: after,
                depth,
                ..rules()
            };
            let result = validate(Some(builder.build().to_bytes()), &rules, NOW);
            assert_eq!(result.is_ok(), expected);
            if let Err(error) = result {
                assert_eq!(error.code(), ErrorCode::InvalidTimestamp);
                assert_eq!(error.record_faults()[0].index, index);
            }
        };
        check(100_000, 100_000, 0, true);
        check(99_999, 100_000, 0, false);
        check(100_000, 99_999, 1, false);
        check(i64::MAX, i64::MAX, 0, true);
    }
}

#[test]
fn quirk_23_log_append_time_is_set_and_returned() {
    let rules = ProduceRules {
        timestamp_type: TimestampType::LogAppendTime,
        timestamp_before_max_ms: 0,
        timestamp_after_max_ms: 0,
        ..rules()
    };
    let mut builder = BatchBuilder::new();
    builder.append(Timestamp(5), None, None, &[]); // far too old, but replaced
    let validated = validate(Some(builder.build().to_bytes()), &rules, NOW).unwrap();
    assert_eq!(validated.log_append_time, NOW);
    let header = *validated.batch.header();
    assert_eq!(header.timestamp_type(), TimestampType::LogAppendTime);
    assert_eq!(header.max_timestamp(), NOW);
    assert!(RecordBatch::parse(&mut validated.batch.to_bytes()).is_ok());
}

#[test]
fn quirk_25_batches_are_recompressed_only_for_topics_with_a_codec_and_zstd_needs_version_7() {
    let check = |sent, target: Option<(Compression, i32)>, expected| {
        let bytes = builder().compression(sent, 3).build().to_bytes();
        let rules = ProduceRules {
            compression: target,
            depth: Depth::Header,
            ..rules()
        };
        let batch = validate(Some(bytes.clone()), &rules, NOW).unwrap().batch;
        assert_eq!(batch.header().compression(), Some(expected));
        assert_eq!(batch.to_bytes() == bytes, sent == expected);
        assert_eq!(batch.records(1_000_000).unwrap().count(), 2);
    };
    check(Compression::Gzip, None, Compression::Gzip);
    check(
        Compression::Gzip,
        Some((Compression::Gzip, 9)),
        Compression::Gzip,
    );
    check(
        Compression::Gzip,
        Some((Compression::Zstd, 3)),
        Compression::Zstd,
    );
    check(
        Compression::Lz4,
        Some((Compression::None, 0)),
        Compression::None,
    );
    check(
        Compression::None,
        Some((Compression::Snappy, 0)),
        Compression::Snappy,
    );

    let zstd = builder().compression(Compression::Zstd, 3).build();
    let rules = ProduceRules {
        version: 6,
        ..rules()
    };
    check_refused(
        zstd.to_bytes(),
        rules,
        ErrorCode::UnsupportedCompressionType,
    );
}

#[test]
fn the_batch_limit_applies_before_and_after_recompression() {
    let plain = builder().build().to_bytes();
    let small = builder()
        .compression(Compression::Gzip, 9)
        .build()
        .to_bytes();
    assert!(small.len() < 500 && plain.len() > 2_000);
    let rules = ProduceRules {
        batch_bytes_max: 500,
        ..rules()
    };
    check_refused(plain, rules, ErrorCode::MessageTooLarge);
    assert!(validate(Some(small.clone()), &rules, NOW).is_ok());
    let rules = ProduceRules {
        compression: Some((Compression::None, 0)),
        ..rules
    };
    check_refused(small.clone(), rules, ErrorCode::MessageTooLarge);
    let rules = ProduceRules {
        inflated_bytes_max: 1_000,
        ..rules
    };
    check_refused(small, rules, ErrorCode::MessageTooLarge);
}

#[test]
fn decompressed_bytes_are_counted_even_if_the_batch_is_refused() {
    let check = |codec: Compression, inflated_bytes_max, compacted, expected| {
        let mut builder = BatchBuilder::new().compression(codec, 3);
        builder.append(NOW, None, Some(&[7; 2_000]), &[]);
        let rules = ProduceRules {
            inflated_bytes_max,
            compacted,
            ..rules()
        };
        let mut inflated_bytes = 0;
        let batch = builder.build().to_bytes();
        let accepted = super::validate(Some(batch), &rules, NOW, &mut inflated_bytes).is_ok();
        assert_eq!((accepted, inflated_bytes), expected);
    };
    check(Compression::None, 9_000, false, (true, 0));
    check(Compression::Gzip, 9_000, false, (true, 2_009));
    check(Compression::Gzip, 9_000, true, (false, 2_009));
    check(Compression::Gzip, 1_500, false, (false, 1_500));
}

#[test]
fn a_false_largest_timestamp_is_corrected() {
    let bytes = patched(35, &(NOW.0 + 77).to_be_bytes());
    let batch = validate(Some(bytes), &rules(), NOW).unwrap().batch;
    assert_eq!(batch.header().max_timestamp(), NOW.plus_millis(5));
    assert!(RecordBatch::parse(&mut batch.to_bytes()).is_ok());
}

#[test]
fn an_idempotent_producers_batch_keeps_its_producer_id_and_sequence() {
    let bytes = builder()
        .producer(ProducerId(9), ProducerEpoch(1), 41)
        .build()
        .to_bytes();
    let rules = ProduceRules {
        compression: Some((Compression::Lz4, 9)),
        ..rules()
    };
    let batch = validate(Some(bytes), &rules, NOW).unwrap().batch;
    assert_eq!(batch.header().producer_id(), ProducerId(9));
    assert_eq!(batch.header().base_sequence(), 41);
}
