//! Reads tables with a real query engine, DuckDB, which is installed from the Python package
//! registry.
//!
//! The engine is installed once into the target directory. `cargo test --workspace` does not run these tests by
//! default, because they need `python3`, and Java with Maven for Hive's parser. To run them: `cargo
//! test -p klamm-table --test engines`.
#![forbid(unsafe_code)]
#![expect(
    clippy::disallowed_methods,
    reason = "files are written where an engine reads them, and the engine is a process"
)]
#![expect(clippy::unwrap_used, reason = "a test may panic")]

mod archive;
mod duckdb;
mod glue;
mod hive;
mod places;
mod python;

use klamm_model::record_batch::{BatchBuilder, Compression};
use klamm_model::{RecordBatch, Timestamp};
use klamm_table::{Engine, KeyFormat, TableConfig, ValueFormat};

use archive::{AT, Archive, HOUR_MS, stamped};
use duckdb::query;

/// Two records from the hour before the plan and two from its own hour, the last one without a
/// value.
fn orders() -> RecordBatch {
    let mut builder = BatchBuilder::new().compression(Compression::Zstd, 3);
    let headers = [("trace", Some(&b"\x00\xff"[..])), ("trace", None)];
    let before = AT.plus_millis(-HOUR_MS);
    builder.append(before, Some(b"a"), Some(br#"{"price": 1.5}"#), &headers);
    builder.append(before, None, Some(br#"{"price": 2}"#), &[]);
    builder.append(AT, Some(b"b"), Some(br#"{"price": 3}"#), &[]);
    builder.append(AT, Some(b"b"), None, &[]);
    stamped(builder, 100)
}

fn texts() -> TableConfig {
    TableConfig {
        key: KeyFormat::Text,
        ..TableConfig::default()
    }
}

#[test]
fn columns_have_the_declared_types() {
    let mut archive = Archive::new(texts());
    archive.write(&[orders()]);
    let describe = "SELECT column_name || ' ' || column_type FROM (DESCRIBE orders)";
    let expected = [
        "kafka_partition INTEGER",
        "kafka_offset BIGINT",
        "kafka_timestamp TIMESTAMP WITH TIME ZONE",
        "kafka_timestamp_type TINYINT",
        "kafka_leader_epoch INTEGER",
        "kafka_key VARCHAR",
        "kafka_headers STRUCT(\"key\" VARCHAR, \"value\" BLOB)[]",
        "kafka_value_null BOOLEAN",
        "kafka_schema_id INTEGER",
        "value VARCHAR",
        "dt DATE",
        "hr INTEGER",
    ];
    assert_eq!(query(&archive.rows(), describe), expected);
}

#[test]
fn rows_are_the_records() {
    let mut archive = Archive::new(texts());
    archive.write(&[orders()]);
    let rows = "SELECT concat_ws('|', kafka_partition, kafka_offset, epoch_ms(kafka_timestamp), kafka_key, \
        kafka_value_null, value ->> '$.price', dt, hr) FROM orders ORDER BY kafka_offset";
    let expected = [
        "3|100|1797633000000|a|false|1.5|2026-12-18|22",
        "3|101|1797633000000|false|2|2026-12-18|22",
        "3|102|1797636600000|b|false|3|2026-12-18|23",
        "3|103|1797636600000|b|true|2026-12-18|23",
    ];
    assert_eq!(query(&archive.rows(), rows), expected);
    let headers = "SELECT h.key || ' ' || coalesce(hex(h.value), 'null') \
        FROM (SELECT unnest(kafka_headers) AS h FROM orders)";
    assert_eq!(
        query(&archive.rows(), headers),
        ["trace 00FF", "trace null"]
    );
    let empty = "SELECT count(*) FROM orders WHERE len(kafka_headers) = 0";
    assert_eq!(query(&archive.rows(), empty), ["3"]);
}

#[test]
fn the_audit_query_finds_every_offset_once() {
    let mut archive = Archive::new(TableConfig {
        value: ValueFormat::Raw,
        row_group_bytes: 50_000,
        ..TableConfig::default()
    });
    let batches: Vec<_> = (0..40).map(|index| many(index * 250, 250)).collect();
    archive.write(&batches[..20]);
    archive.write(&batches[20..]);
    let table = archive.rows();
    let audit = format!(
        "SELECT concat_ws(' ', *COLUMNS(*)) FROM ({})",
        table.audit_query()
    );
    assert_eq!(query(&table, &audit), ["3 0 0"]);
    let sums = "SELECT concat_ws(' ', count(*), min(kafka_offset), max(kafka_offset), \
        sum(decode(value)::BIGINT)) FROM orders";
    assert_eq!(query(&table, sums), ["10000 0 9999 49995000"]);
    let hour = "SELECT count(*) FROM orders WHERE dt = '2026-12-18' AND hr = 23";
    assert_eq!(query(&table, hour), ["5000"]);
}

/// Records whose values are their offsets. They alternate between this hour and the previous one.
fn many(base: i64, count: i64) -> RecordBatch {
    let mut builder = BatchBuilder::new();
    for offset in base..base + count {
        let time = AT.plus_millis(-(offset % 2) * HOUR_MS);
        builder.append(time, None, Some(offset.to_string().as_bytes()), &[]);
    }
    stamped(builder, base)
}

#[test]
fn errors_can_be_queried_with_their_bytes() {
    let mut archive = Archive::new(texts());
    let mut builder = BatchBuilder::new();
    builder.append(Timestamp(i64::MAX), Some(b"\xff"), Some(b"{}"), &[]);
    builder.append(AT, None, Some(b"{\xff"), &[]);
    archive.write(&[stamped(builder, 0)]);
    let errors = "SELECT concat_ws('|', kafka_offset, error_code, hex(kafka_value), \
        coalesce(kafka_timestamp::VARCHAR, 'no time')) FROM orders_errors ORDER BY kafka_offset";
    let table = archive.errors();
    let found = query(&table, errors);
    assert_eq!(found[0], "0|key_not_text|7B7D|no time");
    assert!(
        found[1].starts_with("1|value_not_text|7BFF|2026-12-18"),
        "{found:?}"
    );
    assert!(table.ddl(Engine::DuckDb).unwrap().contains("orders_errors"));
}
