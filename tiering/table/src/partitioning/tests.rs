use klamm_model::record_batch::BatchBuilder;
use klamm_model::{LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId, TopicName};
use klamm_tiering::ObjectName;
use parquet::file::reader::{FileReader, SerializedFileReader};
use parquet::record::Field;
use serde_json::{Value, json};

use super::files::{DAY_ROWS_MIN, PARTITIONS_MAX};
use super::*;
use crate::{
    Edition, JsonSchema, RowRules, SchemaChanged, TableBuilder, TableConfig, TableFile, TablePlan,
    TableSchema, ValueFormat,
};

const TODAY: i32 = 20_000;
const SCHEMA: &str = r#"{"type": "object", "properties": {
    "id": {"type": "integer"}, "price": {"type": "number"},
    "at": {"type": "string", "x-klamm-type": "timestamp"},
    "device": {"type": "object", "properties": {"site": {"type": "string"}}}}}"#;

/// A file's partition values, and the `dt` of each of its rows.
#[derive(Debug, PartialEq)]
struct FileSummary {
    partition: Vec<Option<Vec<u8>>>,
    days: Vec<i32>,
}

fn config(time: &str, by: &str) -> TableConfig {
    TableConfig {
        value: ValueFormat::JsonSchema(Some(JsonSchema::parse(SCHEMA).unwrap())),
        partitioning: Some(PartitionScheme::parse(time, by).unwrap()),
        ..TableConfig::default()
    }
}

/// The files for records, each of which is given by its day and its value.
fn files(
    config: &TableConfig,
    records: impl IntoIterator<Item = (i32, Value)>,
) -> Vec<FileSummary> {
    let noon = |day: i32| Timestamp(i64::from(day) * 86_400_000 + 43_200_000);
    let mut batch = BatchBuilder::new();
    for (day, value) in records {
        batch.append(noon(day), None, Some(value.to_string().as_bytes()), &[]);
    }
    let mut batch = batch.build();
    batch.stamp(Offset::ZERO, LeaderEpoch(0));
    let mut plan = TablePlan {
        topic: TopicName::new("t").unwrap(),
        topic_id: TopicId::from_bytes([1; 16]),
        partition: PartitionIndex(0),
        range: ObjectName::new(Offset::ZERO, batch.next_offset(), LeaderEpoch(0), 1).unwrap(),
        at: noon(TODAY),
        schema: TableSchema::default().with_rules(RowRules::Lenient(Edition::Level16)),
        aborted: Vec::new(),
    };
    loop {
        let mut builder = TableBuilder::new(plan.clone(), config.clone());
        builder.add(&batch).unwrap();
        match builder.finish() {
            Ok(files) => return files.rows.into_iter().map(summary).collect(),
            Err(SchemaChanged(schema)) => plan.schema = schema,
        }
    }
}

fn summary(file: TableFile) -> FileSummary {
    let reader = SerializedFileReader::new(file.content).unwrap();
    let partition = PartitionValue::of_footer(reader.metadata().file_metadata()).unwrap();
    let days =
        reader
            .get_row_iter(None)
            .unwrap()
            .map(|row| match row.unwrap().into_columns().pop() {
                Some((_, Field::Date(day))) => day,
                other => panic!("{other:?} is no day"),
            });
    FileSummary {
        partition: partition.into_iter().map(|field| field.value).collect(),
        days: days.collect(),
    }
}

fn file(partition: &[i32], days: &[i32]) -> FileSummary {
    let partition = partition
        .iter()
        .map(|number| Some(number.to_le_bytes().to_vec()));
    FileSummary {
        partition: partition.collect(),
        days: days.to_vec(),
    }
}

#[test]
fn wild_clocks_share_one_file_and_keep_their_days() {
    let wild: Vec<_> = (0..500).rev().chain([TODAY + 2]).collect();
    let history = [TODAY - 30; DAY_ROWS_MIN];
    let days = [&wild[..], &[TODAY], &history].concat();
    let found = files(
        &config("", ""),
        days.into_iter().map(|day| (day, json!({}))),
    );
    assert_eq!(
        found,
        [
            file(&[TODAY - 30], &history),
            file(&[TODAY], &[TODAY]),
            file(&[], &wild)
        ]
    );
}

#[test]
fn the_day_comes_from_a_field_unless_that_is_null() {
    let records = [
        (TODAY, json!({"at": "1970-01-03T01:00:00+02:00"})),
        (TODAY, json!({})),
    ];
    assert_eq!(
        files(&config("at", ""), records),
        [file(&[1], &[1]), file(&[TODAY], &[TODAY])]
    );
}

#[test]
fn buckets_have_the_hashes_of_the_specification() {
    let record = (TODAY, json!({"id": 34, "device": {"site": "iceberg"}}));
    let found = files(
        &config("", "bucket(61, id), bucket(63,device.site)"),
        [record],
    );
    assert_eq!(
        found,
        [file(
            &[TODAY, 2_017_239_379 % 61, 1_210_000_089 % 63],
            &[TODAY]
        )]
    );
}

#[test]
fn surplus_values_share_the_file_of_their_day() {
    let records = (0..PARTITIONS_MAX + 50).map(|id| (TODAY, json!({"id": id})));
    let found = files(&config("", "id"), records);
    assert_eq!(found.len(), PARTITIONS_MAX + 1);
    assert_eq!(found[0], file(&[TODAY], &[TODAY; 50]));
}

#[test]
fn wrong_settings_are_refused() {
    for by in [
        "dt",
        "a,a",
        "a,,b",
        "a b",
        "bucket(4)",
        "bucket(0, a)",
        "bucket(4, a",
        "hour(a)",
        "a,b,c,d,e",
    ] {
        assert!(PartitionScheme::parse("", by).is_err(), "{by}");
    }
    let fits = |time, by| config(time, by).check_partitioning(None).is_ok();
    assert!(fits("at", "device.site, bucket(4, kafka_key)"));
    assert!(!fits("id", ""));
    for by in ["price", "device", "missing", "id.part", "kafka_key"] {
        assert!(!fits("", by), "{by}");
    }
}
