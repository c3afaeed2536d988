use klamm_model::record_batch::BatchBuilder;
use klamm_model::{LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId, TopicName};
use klamm_table::{
    Edition, JsonSchema, RowRules, SchemaChanged, TableBuilder, TableConfig, TablePlan,
    TableSchema, ValueFormat,
};
use klamm_tiering::{ObjectKey, ObjectName};
use parquet::basic::Compression;
use parquet::file::properties::WriterProperties;
use parquet::file::reader::SerializedFileReader;
use parquet::file::serialized_reader::ReadOptionsBuilder;
use parquet::record::RowAccessor;
use parquet::schema::parser::parse_message_type;
use proptest::prelude::*;
use serde_json::{Value, json};

use super::values::Values;
use super::*;
use crate::format::data_file::NewFile;

/// The fields of values before and after a change, which adds fields at each level and widens a number.
fn schema(is_later: bool) -> Value {
    let mut point = json!({"type": "object", "properties": {"x": {"type": "number"}}});
    let mut fields = json!({"n": {"type": "integer", "x-klamm-type": "int"}});
    if is_later {
        point["properties"]["tags"] = json!({"type": "array", "items": {"type": "string"}});
        fields["price"] = json!({"type": "number", "x-klamm-type": "decimal(9,2)"});
        fields["n"] = json!({"type": "integer"});
    }
    fields["at"] = point.clone();
    fields["path"] = json!({"type": "array", "items": point});
    fields["by"] = json!({"type": "object", "additionalProperties": point});
    json!({"type": "object", "properties": fields})
}

/// The file of a plan with these values, and the table's columns afterwards.
fn file(values: &[(i64, Value)], is_later: bool, columns: TableSchema) -> (Bytes, TableSchema) {
    let value = ValueFormat::JsonSchema(Some(
        JsonSchema::parse(&schema(is_later).to_string()).unwrap(),
    ));
    let plan = TablePlan {
        topic: TopicName::new("t").unwrap(),
        topic_id: TopicId::from_bytes([1; 16]),
        partition: PartitionIndex(0),
        range: ObjectName::new(Offset::ZERO, Offset::new(1000), LeaderEpoch(0), 1).unwrap(),
        at: Timestamp(0),
        schema: columns.clone(),
        aborted: Vec::new(),
    };
    let mut builder = TableBuilder::new(
        plan,
        TableConfig {
            value,
            ..TableConfig::default()
        },
    );
    for (offset, value) in values {
        let mut batch = BatchBuilder::new();
        batch.append(Timestamp(0), None, Some(value.to_string().as_bytes()), &[]);
        let mut batch = batch.build();
        batch.stamp(Offset::new(*offset), LeaderEpoch(0));
        builder.add(&batch).unwrap();
    }
    match builder.finish() {
        Ok(mut files) => (files.rows.remove(0).content, columns),
        Err(SchemaChanged(more)) => file(values, is_later, more),
    }
}

fn key() -> ObjectKey {
    ObjectKey::new("file").unwrap()
}

fn open(content: Bytes) -> Input {
    Input::open(key(), content, &NameMapping::default()).unwrap()
}

fn rows(content: Bytes) -> Vec<String> {
    let reader = SerializedFileReader::new(content).unwrap();
    reader
        .get_row_iter(None)
        .unwrap()
        .map(|row| row.unwrap().to_string())
        .collect()
}

fn value(is_later: bool) -> impl Strategy<Value = Value> {
    let tags = prop::option::of(prop::collection::vec(prop::option::of("[ab]"), 0..3));
    let point = (prop::option::of(0..9), tags).prop_map(move |(x, tags)| match is_later {
        true => json!({"x": x, "tags": tags}),
        false => json!({ "x": x }),
    });
    let point = prop::option::of(point).boxed();
    let path = prop::option::of(prop::collection::vec(point.clone(), 0..3));
    let by = prop::option::of(prop::collection::btree_map("[cd]", point.clone(), 0..3));
    (prop::option::of(any::<i32>()), point, path, by).prop_map(move |(n, at, path, by)| {
        let mut value = json!({"n": n, "at": at, "path": path, "by": by});
        if is_later {
            value["price"] = json!(-1.25);
        }
        value
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn old_and_new_files_give_the_rows_that_the_new_columns_would_have_had(
        early in prop::collection::vec(value(false), 1..6),
        late in prop::collection::vec(value(true), 1..6),
        dropped in prop::collection::btree_set(0..12_i64, 0..3),
    ) {
        let count = early.len();
        let mut values: Vec<_> = (0..).zip(early.into_iter().chain(late)).collect();
        let none = TableSchema::default().with_rules(RowRules::Lenient(Edition::Level11));
        let (old, columns) = file(&values[..count], false, none);
        let (new, columns) = file(&values[count..], true, columns);
        let mut rewriter = Rewriter::new(&NewFile::of(key(), &new).unwrap().columns).unwrap();
        let mut inputs = [old, new].map(open);
        for input in &mut inputs {
            let mut positions = Vec::new();
            input.scan(|row| {
                if dropped.contains(&row.record.unwrap().offset.get()) {
                    positions.push(row.position);
                }
            }).unwrap();
            input.dropped.extend(positions);
        }
        rewriter.add(&inputs).unwrap();
        values.retain(|(offset, _)| !dropped.contains(offset));
        let expected = (!values.is_empty()).then(|| rows(file(&values, true, columns).0));
        prop_assert_eq!(rewriter.finish().unwrap().map(rows), expected);
    }
}

/// A file as an engine could write it, with a row for each of these sizes of a value, each in its own row group.
fn foreign_file(value_sizes: &[usize], codec: Compression) -> Bytes {
    let schema = parse_message_type("message row { required binary value = 1000; }").unwrap();
    let properties = WriterProperties::builder().set_compression(codec).build();
    let mut writer =
        SerializedFileWriter::new(Vec::new(), schema.into(), properties.into()).unwrap();
    for size in value_sizes {
        let mut group = writer.next_row_group().unwrap();
        let mut column = ColumnOutput::new(group.next_column().unwrap().unwrap());
        let values = Values::Bytes(vec![vec![7; *size].into()]);
        values.write(&mut column, &[0], &[0]).unwrap();
        column.close().unwrap();
        group.close().unwrap();
    }
    writer.into_inner().unwrap().into()
}

/// The sizes of the values that a file has without its first row. Finds the pages by their index.
fn sizes_without_first_row(content: Bytes) -> Vec<usize> {
    let mut input = open(content);
    input.dropped.insert(0);
    let options = ReadOptionsBuilder::new().with_page_index().build();
    let reader =
        SerializedFileReader::new_with_options(input.without_dropped().unwrap(), options).unwrap();
    let rows = reader.get_row_iter(None).unwrap();
    rows.map(|row| row.unwrap().get_bytes(0).unwrap().len())
        .collect()
}

#[test]
fn copied_and_encoded_row_groups_share_a_file() {
    let large = COPIED_BYTES_MIN as usize;
    let content = foreign_file(&[1, 2, large, 3], Compression::UNCOMPRESSED);
    assert_eq!(sizes_without_first_row(content), [2, large, 3]);
}

#[test]
fn files_with_the_usual_codecs_are_read() {
    for codec in [
        "snappy",
        "gzip(6)",
        "brotli(1)",
        "lz4",
        "lz4_raw",
        "zstd(1)",
    ] {
        let content = foreign_file(&[1, 200], codec.parse().unwrap());
        assert_eq!(sizes_without_first_row(content), [200], "{codec}");
    }
}

/// A file without ids that has one row with one value, in a column that is declared like this.
fn imported(declaration: &str, value: &Values, definition: i16) -> Input {
    let schema = parse_message_type(&format!("message row {{ {declaration} }}")).unwrap();
    let mut writer = SerializedFileWriter::new(Vec::new(), schema.into(), Arc::default()).unwrap();
    let mut group = writer.next_row_group().unwrap();
    let mut column = ColumnOutput::new(group.next_column().unwrap().unwrap());
    value.write(&mut column, &[definition], &[0]).unwrap();
    column.close().unwrap();
    group.close().unwrap();
    let mapping = json!([{"field-id": 20, "names": ["old"], "fields": [{"field-id": 21, "names": ["element"]}]}]);
    let mut input = Input::open(
        key(),
        writer.into_inner().unwrap().into(),
        &NameMapping::parse(&mapping.to_string()),
    )
    .unwrap();
    input.set_partition(&[klamm_table::PartitionValue::of_day(Some(1))]);
    input
}

/// The file that a table with a column of this type makes of an input; `None` if it does not accept it.
fn projected(kind: &Value, input: Input) -> Option<Bytes> {
    let columns = json!({"fields": [
        {"id": 20, "name": "a", "required": false, "type": kind},
        {"id": 22, "name": "omitted", "required": false, "type": "int", "initial-default": 5},
        {"id": schema::DAY_ID, "name": "dt", "required": false, "type": "date"},
    ]});
    let mut rewriter = Rewriter::new(&schema::parse(&columns).unwrap()).unwrap();
    rewriter.accepts(&input).then(|| {
        rewriter.add(&[input]).unwrap();
        rewriter.finish().unwrap().unwrap()
    })
}

#[test]
fn an_imported_file_keeps_its_values_or_is_not_accepted() {
    let check = |kind: &Value, declaration, definition, expected: Option<&str>| {
        let found = projected(
            kind,
            imported(declaration, &Values::Long(vec![7]), definition),
        );
        let expected = expected.map(|value| vec![format!("{{a: {value}, dt: 1970-01-02}}")]);
        assert_eq!(found.map(rows), expected, "{declaration}");
    };
    let list =
        json!({"type": "list", "element-id": 21, "element": "long", "element-required": false});
    check(&json!("long"), "required int64 old;", 0, Some("7"));
    check(
        &list,
        "optional group old (LIST) { repeated group bag { optional int64 item; } }",
        3,
        Some("[7]"),
    );
    check(
        &list,
        "optional group old (LIST) { repeated int64 array; }",
        2,
        Some("[7]"),
    );
    check(&list, "repeated int64 old;", 1, None);
    check(&json!("long"), "required int64 unmapped;", 0, None);
    check(
        &json!("timestamp"),
        "required int64 old (TIMESTAMP_MILLIS);",
        0,
        None,
    );
    check(
        &json!("timestamp"),
        "required int64 old (TIMESTAMP(NANOS, false));",
        0,
        None,
    );
}

#[test]
fn a_column_counts_as_free_of_nans_only_if_it_is() {
    for (number, expected) in [(1.5, Some(0)), (f64::NAN, None)] {
        let input = imported("required double old;", &Values::Double(vec![number]), 0);
        let new = NewFile::of(key(), &projected(&json!("double"), input).unwrap()).unwrap();
        assert_eq!(new.file.metrics.0[&20].nans, expected);
    }
}
