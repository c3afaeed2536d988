//! Encodes a manifest. The fields are written in the order of [`avro_schema`].

use bytes::Bytes;
use serde_json::{Value, json};

use super::Entry;
use crate::format::avro::{self, Output, field, optional, record};
use crate::format::data_file::DataFile;
use crate::format::manifest_list::SnapshotNumbers;
use crate::format::metrics::{ColumnMetrics, Metrics};
use crate::format::partition::PartitionSpec;
use crate::format::schema::Schema;

/// The properties that all entries of a manifest share.
pub(crate) struct ManifestHeader<'a> {
    /// The schema of the table.
    pub(crate) schema: &'a Schema,
    pub(crate) spec: &'a PartitionSpec,
    pub(crate) has_deletes: bool,
    pub(crate) snapshot: SnapshotNumbers,
}

pub(crate) fn write(entries: &[Entry], header: &ManifestHeader<'_>) -> Bytes {
    let notes: [(&str, &str); _] = [
        ("schema", &json!(header.schema).to_string()),
        ("schema-id", &json!(header.schema.id()).to_string()),
        ("partition-spec", &header.spec.fields_to_json().to_string()),
        ("partition-spec-id", &header.spec.id.to_string()),
        (
            "format-version",
            &header.snapshot.format_version().to_string(),
        ),
        (
            "content",
            if header.has_deletes {
                "deletes"
            } else {
                "data"
            },
        ),
    ];
    avro::write(
        &avro_schema(header).to_string(),
        &notes,
        entries,
        |output, entry| {
            output.number(entry.status as i64);
            for number in [entry.snapshot_id, entry.sequence, entry.file_sequence] {
                output.optional(Some(number), Output::number);
            }
            write_file(output, &entry.file, header);
        },
    )
}

fn write_file(output: &mut Output, file: &DataFile, header: &ManifestHeader<'_>) {
    output.number(file.content as i64);
    output.bytes(&file.path);
    output.bytes(&*file.format);
    header.spec.write(output, &file.partition_values);
    output.number(file.rows.cast_signed());
    output.number(file.bytes.cast_signed());
    let metrics = &file.metrics;
    write_map(output, metrics, |column| column.bytes, Output::number);
    write_map(output, metrics, |column| column.values, Output::number);
    write_map(output, metrics, |column| column.nulls, Output::number);
    write_map(output, metrics, |column| column.nans, Output::number);
    write_map(
        output,
        metrics,
        |column| column.lower.as_ref(),
        Output::bytes,
    );
    write_map(
        output,
        metrics,
        |column| column.upper.as_ref(),
        Output::bytes,
    );
    let details = &file.details;
    for numbers in [&details.split_offsets, &details.equality_ids] {
        output.optional(
            Some(numbers).filter(|numbers| !numbers.is_empty()),
            |output, numbers| {
                output.list(numbers, |output, number| output.number(*number));
            },
        );
    }
    output.optional(details.sort_order_id, Output::number);
    output.optional(details.referenced_file.as_ref(), Output::bytes);
    if header.snapshot.format_version() >= 3 {
        for number in [
            details.first_row_id,
            details.content_offset,
            details.content_bytes,
        ] {
            output.optional(number, Output::number);
        }
    }
}

/// Writes one metric of all columns that have it. pyiceberg cannot inspect a table in which a map is null.
fn write_map<'a, T: Copy>(
    output: &mut Output,
    metrics: &'a Metrics,
    metric: impl Fn(&'a ColumnMetrics) -> Option<T>,
    write: impl Fn(&mut Output, T),
) {
    let pairs = metrics
        .0
        .iter()
        .filter_map(|(id, column)| Some((*id, metric(column)?)));
    output.optional(Some(Vec::from_iter(pairs)), |output, pairs| {
        output.list(&pairs, |output, (id, value)| {
            output.number(*id);
            write(output, *value);
        });
    });
}

fn avro_schema(header: &ManifestHeader<'_>) -> Value {
    let map = |id: i64, name: &str, key: i64, kind: &str| {
        let value = key + 1;
        let fields = [
            field(key, "key", json!("int")),
            field(value, "value", json!(kind)),
        ];
        let pair = record(&format!("k{key}_v{value}"), &fields);
        optional(
            id,
            name,
            json!({"type": "array", "logicalType": "map", "items": pair}),
        )
    };
    let list = |id: i64, name: &str, kind: &str| {
        optional(
            id,
            name,
            json!({"type": "array", "items": kind, "element-id": id + 1}),
        )
    };
    let mut file = vec![
        field(134, "content", json!("int")),
        field(100, "file_path", json!("string")),
        field(101, "file_format", json!("string")),
        field(102, "partition", record("r102", &header.spec.avro_fields())),
        field(103, "record_count", json!("long")),
        field(104, "file_size_in_bytes", json!("long")),
        map(108, "column_sizes", 117, "long"),
        map(109, "value_counts", 119, "long"),
        map(110, "null_value_counts", 121, "long"),
        map(137, "nan_value_counts", 138, "long"),
        map(125, "lower_bounds", 126, "bytes"),
        map(128, "upper_bounds", 129, "bytes"),
        list(132, "split_offsets", "long"),
        list(135, "equality_ids", "int"),
        optional(140, "sort_order_id", json!("int")),
        optional(143, "referenced_data_file", json!("string")),
    ];
    if header.snapshot.format_version() >= 3 {
        file.push(optional(142, "first_row_id", json!("long")));
        file.push(optional(144, "content_offset", json!("long")));
        file.push(optional(145, "content_size_in_bytes", json!("long")));
    }
    let entry = [
        field(0, "status", json!("int")),
        optional(1, "snapshot_id", json!("long")),
        optional(3, "sequence_number", json!("long")),
        optional(4, "file_sequence_number", json!("long")),
        field(2, "data_file", record("r2", &file)),
    ];
    record("manifest_entry", &entry)
}
