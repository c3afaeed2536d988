use super::*;

/// The output of the AWS command line, without the fields that are not read.
const STREAM: &str = r#"{"DeliveryStreamDescription": {
    "DeliveryStreamName": "orders",
    "Source": {"MSKSourceDescription": {"TopicName": "orders"}},
    "Destinations": [{"DestinationId": "destinationId-000000000001", "ExtendedS3DestinationDescription": {
        "BucketARN": "arn:aws:s3:::lake",
        "Prefix": "orders/customer=!{partitionKeyFromQuery:customer}/dt=!{timestamp:yyyy-MM-dd}/",
        "ErrorOutputPrefix": "failed/!{firehose:error-output-type}/",
        "BufferingHints": {"SizeInMBs": 64, "IntervalInSeconds": 300},
        "CompressionFormat": "UNCOMPRESSED",
        "EncryptionConfiguration": {"NoEncryptionConfig": "NoEncryption"},
        "ProcessingConfiguration": {"Enabled": true, "Processors": [
            {"Type": "MetadataExtraction", "Parameters": [
                {"ParameterName": "MetadataExtractionQuery", "ParameterValue": "{customer:.customer.id}"},
                {"ParameterName": "JsonParsingEngine", "ParameterValue": "JQ-1.6"}]},
            {"Type": "Lambda", "Parameters": []}]},
        "DataFormatConversionConfiguration": {"Enabled": true,
            "SchemaConfiguration": {"DatabaseName": "lake", "TableName": "orders"}}}}]}}"#;

#[test]
fn a_stream_becomes_settings_and_warnings() {
    let import = FirehoseImport::read(STREAM, None).unwrap();
    let settings = "remote.storage.enable=true\n\
        klamm.table.enable=true\n\
        klamm.table.value.format=json\n\
        klamm.table.flush.bytes=67108864\n\
        klamm.table.flush.ms=300000\n\
        klamm.table.prefix=orders/customer=!{partitionKeyFromQuery:customer.id}/dt=!{timestamp:yyyy-MM-dd}/\n\
        klamm.table.error.prefix=failed/!{firehose:error-output-type}/\n";
    let text = import.to_string();
    assert!(text.ends_with(settings), "{text}");
    let warnings = import.warnings.join("\n");
    let glue = "aws glue get-table --database-name lake --name orders";
    for expected in ["Lambda", "cannot be rows", glue, "it was lake"] {
        assert!(
            warnings.contains(expected),
            "{expected} is not in\n{warnings}"
        );
    }
    assert_eq!(import.warnings.len(), 4, "{warnings}");
}

#[test]
fn a_prefix_without_expressions_gets_the_hours_that_firehose_adds() {
    let check = |prefix: &str, expected: Option<&str>| {
        let stream =
            serde_json::json!({"Destinations": [{"S3DestinationDescription": {"Prefix": prefix}}]});
        let import = FirehoseImport::read(&stream.to_string(), None).unwrap();
        let mut settings = import.settings.iter();
        let prefix = settings.find(|(name, _)| *name == "klamm.table.prefix");
        assert_eq!(prefix.map(|(_, value)| &value[..]), expected);
    };
    check("a/", Some("a/!{timestamp:yyyy/MM/dd/HH}/"));
    check("", Some("!{timestamp:yyyy/MM/dd/HH}/"));
    let random = "!{firehose:random-string}/";
    check(
        random,
        Some("!{firehose:random-string}/!{timestamp:yyyy/MM/dd/HH}/"),
    );
    let hive = "raw/!{timestamp:'year='yyyy'/month='MM'/day='dd'/hour='HH}/";
    check(hive, Some(hive));
    check(
        "/a/!{timestamp:yyyyMMddHH}/",
        Some("a/!{timestamp:yyyyMMddHH}/"),
    );
    check("a/!{partitionKeyFromLambda:x}/", None);
}

fn import(prefix: &str, processor: serde_json::Value) -> String {
    let stream = serde_json::json!({"Destinations": [{"ExtendedS3DestinationDescription": {
        "Prefix": prefix, "DynamicPartitioningConfiguration": {"Enabled": true},
        "ProcessingConfiguration": {"Enabled": true, "Processors": [processor]}}}]});
    FirehoseImport::read(&stream.to_string(), None)
        .unwrap()
        .to_string()
}

#[test]
fn keys_of_a_query_become_fields_or_times() {
    let check = |query: &str, expected: &str, warning: &str| {
        let parameter = serde_json::json!({"ParameterName": "MetadataExtractionQuery", "ParameterValue": query});
        let processor =
            serde_json::json!({"Type": "MetadataExtraction", "Parameters": [parameter]});
        let text = import(
            "a=!{partitionKeyFromQuery:a}/b=!{partitionKeyFromQuery:b}/",
            processor,
        );
        let expected = expected.replace("field:", "partitionKeyFromQuery:");
        assert!(
            text.contains(&format!("klamm.table.prefix={expected}\n")),
            "{text}"
        );
        assert!(text.contains(warning), "{text}");
    };
    check("{a: .b, b: .a}", "a=!{field:b}/b=!{field:a}/", "");
    check(
        r#"{a, "b": (.x."y-z" | tostring)}"#,
        "a=!{field:a}/b=!{field:x.y-z}/",
        "",
    );
    check(
        r#"{a:.at| strftime("%Y"),b:.at|strftime("%FT%H")}"#,
        "a=!{timestamp:yyyy}/b=!{timestamp:yyyy-MM-dd'T'HH}/",
        "the folder for a comes from the timestamp of the Kafka record instead of the field at",
    );
    check(
        r#"{a: .x | sub(",b:"; ""), b: .y}"#,
        "a=!{field:a}/b=!{field:y}/",
        "rows are in the folder __HIVE_DEFAULT_PARTITION__ unless producers add its result as the field a",
    );
}

#[test]
fn comments_say_which_values_do_not_become_the_same_rows() {
    let check = |processor: &str, expected: &[&str]| {
        let text = import("a/", serde_json::json!({"Type": processor}));
        assert!(expected.iter().all(|part| text.contains(part)), "{text}");
    };
    check(
        "AppendDelimiterToRecord",
        &["values that are not JSON are errors"],
    );
    check(
        "Decompression",
        &["stay compressed", "\nklamm.table.value.format=raw"],
    );
    check(
        "RecordDeAggregation",
        &["several JSON documents is an error"],
    );
    check("CloudWatchLogProcessing", &["log events are not extracted"]);
}

#[test]
fn timestamps_are_milliseconds_if_the_stream_says_so() {
    let table =
        r#"{"StorageDescriptor": {"Columns": [{"Name": "ts", "Type": "array<timestamp>"}]}}"#;
    let stream = r#"{"Destinations": [{"ExtendedS3DestinationDescription": {
        "DataFormatConversionConfiguration": {"Enabled": true, "InputFormatConfiguration":
            {"Deserializer": {"HiveJsonSerDe": {"TimestampFormats": ["millis"]}}}}}}]}"#;
    let settings = FirehoseImport::read(stream, Some(table)).unwrap().settings;
    let schema = settings
        .iter()
        .find(|one| one.0 == "klamm.table.value.schema");
    let schema = &schema.unwrap().1;
    assert!(
        schema.contains(r#""x-klamm-unit":"milliseconds""#),
        "{schema}"
    );
    assert_eq!(crate::JsonSchema::check(schema), Ok(()));
}

#[test]
fn columns_are_those_of_the_table_in_glue() {
    let table = r#"{"Table": {"Name": "orders", "StorageDescriptor": {"Columns": [
        {"Name": "id", "Type": "bigint"}, {"Name": "price", "Type": "decimal(10,2)"},
        {"Name": "tags", "Type": "array<string>"},
        {"Name": "at", "Type": "struct<lat:double,lon:double,more:map<string,int>>"},
        {"Name": "n", "Type": "smallint"}, {"Name": "ratio", "Type": "float"}, {"Name": "day", "Type": "date"},
        {"Name": "ts", "Type": "timestamp"}]}}}"#;
    let stream = r#"{"Destinations": [{"ExtendedS3DestinationDescription": {"FileExtension": ".parquet",
        "DataFormatConversionConfiguration": {"Enabled": true, "InputFormatConfiguration":
            {"Deserializer": {"OpenXJsonSerDe": {"ColumnToJsonKeyMappings": {"ts": "Created", "lon": "lng"},
                "ConvertDotsInJsonKeysToUnderscores": true}}}}}}]}"#;
    let import = FirehoseImport::read(stream, Some(table)).unwrap();
    let setting = |name: &str| {
        let mut settings = import.settings.iter();
        settings
            .find(|(known, _)| *known == name)
            .unwrap()
            .1
            .clone()
    };
    assert_eq!(setting("klamm.table.value.format"), "json-schema");
    let schema = setting("klamm.table.value.schema");
    let expected = serde_json::json!({"type": "object", "x-klamm-ignore-case": true,
        "x-klamm-dots-as-underscores": true, "properties": {
        "id": {"type": "integer"}, "price": {"type": "number", "x-klamm-type": "decimal(10,2)"},
        "n": {"type": "integer", "x-klamm-type": "int"}, "ratio": {"type": "number"},
        "day": {"type": "string", "x-klamm-type": "date"},
        "tags": {"type": "array", "items": {"type": "string"}},
        "at": {"type": "object", "properties": {"lat": {"type": "number"}, 
            "lng": {"type": "number", "x-klamm-column": "lon"},
            "more": {"type": "object", "additionalProperties": {"type": "integer", "x-klamm-type": "int"}}}},
        "Created": {"type": "string", "x-klamm-type": "timestamp", "x-klamm-column": "ts"}}});
    let read: serde_json::Value = serde_json::from_str(&schema).unwrap();
    assert_eq!(read, expected);
    assert_eq!(crate::JsonSchema::check(&schema), Ok(()));
    let warnings = import.warnings.join("\n");
    let changed = "name: n smallint (now n int), ratio float (now ratio double)";
    assert!(warnings.ends_with(changed), "{warnings}");
    assert_eq!(import.warnings.len(), 1, "{warnings}");
    assert!(!warnings.contains(".parquet"), "{warnings}");
    for table in [
        "",
        "{}",
        r#"{"Table": {"StorageDescriptor": {"Columns": []}}}"#,
    ] {
        let refused = FirehoseImport::read(stream, Some(table)).unwrap_err();
        assert!(refused.to_string().contains("Glue table"), "{refused}");
    }
}

#[test]
fn other_documents_are_refused() {
    let redshift = r#"{"Destinations": [{"RedshiftDestinationDescription": {}}]}"#;
    for text in ["", "[]", "{}", "7", redshift] {
        assert!(FirehoseImport::read(text, None).is_err(), "{text}");
    }
}
