use std::collections::BTreeMap;

use klamm_decoding::{Edition, RowRules};
use klamm_model::record_batch::AbortedRange;
use klamm_model::record_batch::{BatchBuilder, Compression, Header};
use klamm_model::{LeaderEpoch, PartitionIndex, ProducerEpoch, ProducerId};
use klamm_model::{Timestamp, TopicId, TopicName};
use klamm_tiering::ObjectName;
use parquet::file::reader::{FileReader as _, SerializedFileReader};
use proptest::prelude::*;

use super::*;
use crate::checksum::is_whole;
use crate::config::ValueFormat;
use crate::layout::TableFileName;
use crate::prefix::Prefix;
use crate::read_back::{RowRead, read_rows};

/// 2026-12-18T23:30:00Z.
const AT: Timestamp = Timestamp(1_797_636_600_000);
const ABORTED: ProducerId = ProducerId(7);

fn plan(from: i64, to: i64) -> TablePlan {
    let from = Offset::new(from);
    let to = Offset::new(to);
    TablePlan {
        topic: TopicName::new("orders").unwrap(),
        topic_id: TopicId::from_bytes([0xab; 16]),
        partition: PartitionIndex(3),
        range: ObjectName::new(from, to, LeaderEpoch(4), 9).unwrap(),
        at: AT,
        schema: TableSchema::default(),
        aborted: vec![AbortedRange {
            producer_id: ABORTED,
            first_offset: Offset::ZERO,
            last_offset: Offset::new(i64::MAX),
        }],
    }
}

fn raw() -> TableConfig {
    TableConfig {
        value: ValueFormat::Raw,
        ..TableConfig::default()
    }
}

fn build(plan: TablePlan, config: &TableConfig, batches: &[RecordBatch]) -> TableFiles {
    let mut builder = TableBuilder::new(plan, config.clone());
    batches.iter().for_each(|batch| builder.add(batch).unwrap());
    builder.finish().unwrap()
}

/// A batch that starts at `base` and has these values, with the time of the plan.
fn batch(base: i64, values: &[&[u8]]) -> RecordBatch {
    let mut builder = BatchBuilder::new();
    for value in values {
        builder.append(AT, None, Some(value), &[]);
    }
    let mut batch = builder.build();
    batch.stamp(Offset::new(base), LeaderEpoch(4));
    batch
}

#[test]
fn compressed_values_end_row_groups_within_their_batch() {
    // 10,000 zeros in Glue's format with zlib.
    let value: &[u8] = b"\x03\x050123456789abcdef\
        \x78\x9c\xed\xc1\x01\x0d\x00\x00\x00\xc2\xa0\xf7\x4f\x6d\x0e\x37\xa0\
        \x00\x00\x00\x00\x00\x00\x00\x00\x00\xe0\xdf\x00\x27\x10\x00\x01";
    let schema = RegisteredSchema {
        schema: r#"{"type": "fixed", "name": "Zeros", "size": 10000}"#.to_owned(),
        ..RegisteredSchema::default()
    };
    let config = TableConfig {
        value: ValueFormat::Avro,
        row_group_bytes: 20_000,
        ..raw()
    };
    let records = batch(0, &[value; 6]);
    let attempt = |columns| {
        let mut builder = TableBuilder::new(
            TablePlan {
                schema: columns,
                ..plan(0, 6)
            },
            config.clone(),
        );
        while let Err(wanted) = builder.add(&records) {
            builder.learn(wanted, Some(&schema));
        }
        builder.finish()
    };
    let empty = TableSchema::default().with_rules(RowRules::Lenient(Edition::Level19));
    let SchemaChanged(columns) = attempt(empty).unwrap_err();
    let files = attempt(columns).unwrap();
    let reader = SerializedFileReader::new(files.rows[0].content.clone()).unwrap();
    assert_eq!(reader.num_row_groups(), 3);
}

#[test]
fn files_have_the_keys_of_the_layout() {
    let config = TableConfig::default();
    let files = build(plan(5, 8), &config, &[batch(5, &[b"1", b"{", b"{}"])]);
    let name = "dt=2026-12-18/hr=23/p3-00000000000000000005-00000000000000000008-\
                00000000000000000004-00000000000000000009.parquet";
    let id = "q6urq6urq6urq6urq6urqw";
    assert_eq!(files.rows.len(), 1);
    assert_eq!(
        files.rows[0].key.as_str(),
        format!("tables/orders/{id}/{name}")
    );
    let found = TableFileName::of(&files.rows[0].key, TopicId::from_bytes([0xab; 16]));
    let expected = TableFileName {
        partition: PartitionIndex(3),
        plan: plan(5, 8).range,
        attempt: 0,
    };
    assert_eq!(found, Some(expected));
    let day = layout::day_of(files.rows[0].key.as_str());
    assert_eq!(day, Some(Timestamp(1_797_552_000_000)));
    let hour = layout::hour_of(files.rows[0].key.as_str());
    assert_eq!(hour, Some(Timestamp(1_797_634_800_000)));
    assert_eq!(files.rows[0].offsets, Offset::new(5)..=Offset::new(7));
    assert_eq!(files.rows[0].rows, 2);
    assert_eq!(files.errors.len(), 1);
    assert_eq!(
        files.errors[0].key.as_str(),
        format!("errors/orders/{id}/{name}")
    );
    let note = PlanNote {
        range: plan(5, 8).range,
        audit: files.audit,
        files: 2,
    };
    for file in files.rows.iter().chain(&files.errors) {
        assert_eq!(PlanNote::of_file(&file.content), Some(note));
    }
    assert_eq!(PlanNote::of_file(&Bytes::from_static(b"PAR1")), None);
}

#[test]
fn the_checksum_detects_any_changed_byte() {
    let files = build(plan(0, 1), &TableConfig::default(), &[batch(0, &[b"{}"])]);
    let mut content = files.rows[0].content.to_vec();
    assert!(is_whole(&content));
    let name = b"klamm.checksum";
    let named = content.windows(name.len()).rposition(|bytes| bytes == name);
    let named = named.expect("the file has a checksum");
    // A file without a checksum counts as whole, because earlier versions wrote none.
    for place in (0..named).chain(named + name.len()..content.len()) {
        content[place] ^= 1;
        assert!(!is_whole(&content), "{place}");
        content[place] ^= 1;
    }
}

#[test]
fn invalid_json_becomes_an_error_with_its_bytes() {
    let values: [&[u8]; 4] = [b"{\"a\":1}", b"{\"a\":", b"\xff", b" [1, 2] "];
    let files = build(plan(0, 4), &TableConfig::default(), &[batch(0, &values)]);
    let rows = read_rows(&files.rows);
    let kept: Vec<_> = rows.iter().map(|row| row.value.as_deref()).collect();
    assert_eq!(kept, [Some(values[0]), Some(values[3])]);
    let errors = read_rows(&files.errors);
    let kept: Vec<_> = errors.iter().map(|row| row.value.as_deref()).collect();
    assert_eq!(kept, [Some(values[1]), Some(values[2])]);
    let codes: Vec<_> = errors.iter().map(|row| row.text("error_code")).collect();
    assert_eq!(codes, ["not_json", "value_not_text"]);
    assert_eq!((files.audit.rows, files.audit.errors), (2, 2));
}

#[test]
fn an_unreadable_batch_is_one_error_for_all_its_offsets() {
    let good = batch(0, &[b"1", b"2", b"3"]);
    let config = TableConfig {
        inflated_batch_bytes_max: 10,
        ..raw()
    };
    let packed = good.inflated_record_bytes(1 << 20).unwrap();
    let packed = good.recompressed(Compression::Zstd, 3, &packed);
    let files = build(plan(0, 3), &config, std::slice::from_ref(&packed));
    assert_eq!((files.audit.rows, files.audit.errors), (0, 3));
    let errors = read_rows(&files.errors);
    assert_eq!(errors.len(), 1);
    assert_eq!(errors[0].value.as_deref(), Some(&packed.to_bytes()[..]));
    assert_eq!(errors[0].number("error_offsets"), 3);
}

#[test]
fn deleted_records_of_the_first_batch_are_skipped() {
    let values: &[&[u8]] = &[b"1", b"2", b"{", b"4"];
    let files = build(plan(6, 9), &TableConfig::default(), &[batch(5, values)]);
    assert_eq!((files.audit.rows, files.audit.errors), (2, 1));
    assert_eq!(files.rows[0].offsets, Offset::new(6)..=Offset::new(8));
}

#[test]
fn a_plan_without_records_makes_no_file() {
    let files = build(plan(3, 10), &raw(), &[]);
    assert!(files.rows.is_empty() && files.errors.is_empty());
    assert_eq!(files.audit.gaps, 7);
}

#[test]
fn the_placeholder_of_dropped_records_may_end_after_the_plan() {
    let dropped = RecordBatch::placeholder(Offset::new(4)..Offset::new(20), LeaderEpoch(4), AT);
    let files = build(plan(3, 10), &raw(), &[batch(3, &[b"kept"]), dropped]);
    assert_eq!((files.audit.rows, files.audit.gaps), (1, 6));
}

#[test]
#[should_panic(expected = "in order")]
fn batches_must_be_added_in_order() {
    build(plan(0, 9), &raw(), &[batch(3, &[b"b"]), batch(3, &[b"b"])]);
}

/// Checks how many rows are in each folder, which is named by its last characters:
/// `YYYY-MM-DD/hr=HH`.
fn check_folders(times: &[Timestamp], folders_max: usize, expected: &[(&str, u64)]) {
    let mut builder = BatchBuilder::new();
    for time in times {
        builder.append(*time, None, None, &[]);
    }
    let config = TableConfig {
        folders_max,
        ..raw()
    };
    let files = build(plan(0, times.len() as i64), &config, &[builder.build()]);
    let folder = |file: &TableFile| {
        let (folder, _) = file.key.as_str().rsplit_once('/').unwrap();
        (folder[folder.len() - 16..].to_owned(), file.rows)
    };
    let folders: Vec<_> = files.rows.iter().map(folder).collect();
    let expected = expected
        .iter()
        .map(|(name, rows)| ((*name).to_owned(), *rows));
    assert_eq!(folders, expected.collect::<Vec<_>>());
}

const HOUR_MS: i64 = 60 * 60 * 1000;

#[test]
fn the_time_of_a_record_determines_its_folder_unless_it_is_implausible() {
    let hours = [0, 1, 2, -24 * 7, -24 * 7 - 1];
    let mut times = hours.map(|hours| AT.plus_millis(hours * HOUR_MS)).to_vec();
    times.push(Timestamp::NONE);
    let expected = [
        ("2026-12-11/hr=23", 1),
        ("2026-12-18/hr=23", 4),
        ("2026-12-19/hr=00", 1),
    ];
    check_folders(&times, 64, &expected);
}

#[test]
fn records_beyond_the_folder_limit_go_to_the_hour_of_the_plan() {
    let times: Vec<_> = (1..11)
        .map(|hours| AT.plus_millis(-hours * HOUR_MS))
        .collect();
    let first = "2026-12-18/hr=20";
    let second = "2026-12-18/hr=21";
    let third = "2026-12-18/hr=22";
    let expected = [(first, 1), (second, 1), (third, 1), ("2026-12-18/hr=23", 7)];
    check_folders(&times, 4, &expected);
}

#[test]
fn every_plausible_hour_has_its_own_folder() {
    let mut builder = BatchBuilder::new();
    for hours in 0..=7 * 24 {
        let time = AT.plus_millis(-hours * HOUR_MS);
        builder.append(time, None, None, &[]);
    }
    let batch = builder.build();
    let check = |prefix: &str, schema: &TableSchema, expected: usize| {
        let plan = TablePlan {
            schema: schema.clone(),
            ..plan(0, 7 * 24 + 1)
        };
        let config = TableConfig {
            prefix: Some(Prefix::of_rows(prefix).unwrap()),
            ..raw()
        };
        let files = build(plan, &config, std::slice::from_ref(&batch));
        assert_eq!(files.rows.len(), expected, "{prefix} {schema}");
    };
    let old = TableSchema::default();
    let new = old.with_rules(RowRules::Lenient(Edition::Level7Upgraded));
    let hourly = "a/!{timestamp:yyyy/MM/dd/HH}/";
    check(hourly, &new, 7 * 24 + 1);
    // An older broker may have begun the plan.
    check(hourly, &old, 64);
    // Other folders can be too many.
    check("a/!{timestamp:yyyy/MM/dd/HH/mm}/", &new, 64);
    check("a/!{timestamp:dd/HH}/!{partitionKeyFromQuery:b}/", &new, 64);
}

#[test]
fn topics_may_share_a_custom_prefix() {
    let prefix = "all/!{partitionKeyFromQuery:kind}/!{timestamp:yyyy}/";
    let config = TableConfig {
        prefix: Some(Prefix::of_rows(prefix).unwrap()),
        ..TableConfig::default()
    };
    let values: [&[u8]; 3] = [br#"{"kind":"a"}"#, br#"{"kind":"b"}"#, br#"{"kind":"a"}"#];
    let files = build(plan(0, 3), &config, &[batch(0, &values)]);
    let keys: Vec<_> = files.rows.iter().map(|file| file.key.as_str()).collect();
    assert!(keys[0].starts_with("all/a/2026/p3-0") && keys[1].starts_with("all/b/2026/p3-0"));
    assert!(
        keys[0].ends_with("-q6urq6urq6urq6urq6urqw.parquet"),
        "{keys:?}"
    );
}

/// One batch of the property test.
#[derive(Clone, Debug)]
struct Sample {
    gap: i64,
    kind: u8,
    codec: Compression,
    records: Vec<SampleRecord>,
}

type Octets = Option<Vec<u8>>;

#[derive(Clone, Debug)]
struct SampleRecord {
    time: i64,
    key: Octets,
    value: Octets,
    headers: Vec<(String, Octets)>,
}

fn octets() -> impl Strategy<Value = Octets> {
    proptest::option::of(proptest::collection::vec(any::<u8>(), 0..20))
}

fn sample_record() -> impl Strategy<Value = SampleRecord> {
    let time = prop_oneof![
        8 => -4_i64..3,
        1 => Just(1_000_000_i64),
    ];
    let headers = proptest::collection::vec(("[a-b]{0,2}", octets()), 0..4);
    (time, octets(), octets(), headers).prop_map(|(hours, key, value, headers)| SampleRecord {
        time: AT.millis() + hours * 60 * 60 * 1000,
        key,
        value,
        headers,
    })
}

fn samples() -> impl Strategy<Value = Vec<Sample>> {
    let codec = prop_oneof![
        Just(Compression::None),
        Just(Compression::Zstd),
        Just(Compression::Lz4),
    ];
    let records = proptest::collection::vec(sample_record(), 1..8);
    let batch = (0..3_i64, 0..6_u8, codec, records);
    let batch = batch.prop_map(|(gap, kind, codec, records)| Sample {
        gap,
        kind,
        codec,
        records,
    });
    proptest::collection::vec(batch, 0..12)
}

/// The batches of the samples, one after the other, and the offset after the last one.
fn batches(samples: &[Sample]) -> (Vec<RecordBatch>, i64) {
    let mut next = 0;
    let mut batches = Vec::new();
    for sample in samples {
        let mut builder = BatchBuilder::new().compression(sample.codec, 3);
        builder = match sample.kind {
            0 => builder.control(),
            1 => builder
                .producer(ABORTED, ProducerEpoch(0), 0)
                .transactional(),
            _ => builder,
        };
        for record in &sample.records {
            let headers = record.headers.iter();
            let headers: Vec<_> = headers.map(|(k, v)| (k.as_str(), v.as_deref())).collect();
            let key = record.key.as_deref();
            let value = record.value.as_deref();
            builder.append(Timestamp(record.time), key, value, &headers);
        }
        let mut batch = builder.build();
        batch.stamp(Offset::new(next + sample.gap), LeaderEpoch(4));
        next = batch.next_offset().get();
        batches.push(batch);
    }
    (batches, next)
}

fn expected(batches: &[RecordBatch]) -> BTreeMap<i64, Record> {
    let is_row = |batch: &&RecordBatch| {
        !batch.header().is_control() && batch.header().producer_id() != ABORTED
    };
    let records = batches.iter().filter(is_row);
    let records = records.flat_map(|batch| batch.records(1 << 20).unwrap().map(Result::unwrap));
    records
        .map(|record| (record.offset.get(), record))
        .collect()
}

fn assert_same(row: &RowRead, record: &Record) {
    assert_eq!(row.number("kafka_partition"), 3);
    assert_eq!(row.number("kafka_leader_epoch"), 4);
    assert_eq!(
        row.number("kafka_timestamp"),
        record.timestamp.millis() * 1000
    );
    assert_eq!(row.key, record.key);
    assert_eq!(row.value, record.value);
    let headers: Vec<_> = record
        .headers
        .iter()
        .map(|Header { key, value }| (key.clone(), value.clone()))
        .collect();
    assert_eq!(row.headers, headers);
}

proptest! {
    #[test]
    fn rows_read_back_are_the_records(samples in samples(), row_group_bytes in 1_usize..10_000) {
        let (batches, end) = batches(&samples);
        let plan = plan(0, end + 1);
        let config = TableConfig { row_group_bytes, ..raw() };
        let files = build(plan.clone(), &config, &batches);
        let expected = expected(&batches);

        prop_assert_eq!(files.audit.rows, expected.len() as u64);
        prop_assert!(files.errors.is_empty());
        let rows = read_rows(&files.rows);
        prop_assert_eq!(rows.len(), expected.len());
        for row in &rows {
            assert_same(row, &expected[&row.number("kafka_offset")]);
        }
        prop_assert_eq!(build(plan, &config, &batches), files);
    }
}
