//! `klamm table from-firehose`, and creating a topic from its output.

use super::{World, did, limited};
use crate::broker::Broker;
use crate::support::{TempDir, eventually};

const STREAM: &str = r#"{"DeliveryStreamDescription": {"DeliveryStreamName": "orders", "Destinations": [
    {"ExtendedS3DestinationDescription": {"BucketARN": "arn:aws:s3:::lake",
        "Prefix": "raw/!{timestamp:'year='yyyy'/month='MM'/day='dd'/hour='HH}/",
        "ErrorOutputPrefix": "failed/!{firehose:error-output-type}/",
        "BufferingHints": {"SizeInMBs": 64, "IntervalInSeconds": 1},
        "DataFormatConversionConfiguration": {"Enabled": true,
            "SchemaConfiguration": {"DatabaseName": "lake", "TableName": "orders"}}}}]}}"#;
const TABLE: &str = r#"{"Table": {"Name": "orders", "StorageDescriptor": {"Columns": [
    {"Name": "id", "Type": "bigint"}, {"Name": "name", "Type": "string"}]}}}"#;

#[test]
fn the_settings_of_a_stream_are_converted_offline_and_create_a_topic() {
    let dir = TempDir::new();
    let archive = format!("dir:{}", dir.join("archive").display());
    let settings = [
        ("klamm.admin.listener", "127.0.0.1:0"),
        ("klamm.archive.url", &archive),
        ("klamm.archive.interval.ms", "1000"),
    ];
    let broker = Broker::start(&dir, &settings);
    let world = World { broker, dir };
    std::fs::write(world.dir.join("stream.json"), ["\u{feff}", STREAM].concat()).expect("written");
    std::fs::write(world.dir.join("table.json"), TABLE).expect("written");

    // This command gets no broker address.
    let mut import = limited();
    import.current_dir(world.dir.path());
    import.args([
        "table",
        "from-firehose",
        "stream.json",
        "--glue-table",
        "table.json",
    ]);
    let imported = did(&mut import);
    imported.refused(0, &["it was lake"]);
    let create = ["topic", "create", "orders", "--config-file", "-"];
    world.feed(&create, imported.out.as_bytes()).refused(0, &[]);

    let set = world.json(&["config", "get", "topic", "orders"]);
    let value = |name: &str| {
        let mut set = set.iter();
        let found = set.find(|row| row["name"] == name);
        found
            .and_then(|row| row["value"].as_str())
            .map(str::to_owned)
    };
    let check = |name: &str, expected: &str| {
        assert_eq!(value(name).as_deref(), Some(expected), "{name}");
    };
    check("remote.storage.enable", "true");
    check("klamm.table.value.format", "json-schema");
    check(
        "klamm.table.prefix",
        "raw/!{timestamp:'year='yyyy'/month='MM'/day='dd'/hour='HH}/",
    );
    check(
        "klamm.table.error.prefix",
        "failed/!{firehose:error-output-type}/",
    );
    let record = br#"{"id": 7, "name": "a"}"#;
    world.feed(&["produce", "orders"], record).refused(0, &[]);
    let ddl = eventually("a row has the columns of the schema", || {
        let ddl = world.run(&["table", "ddl", "orders", "--engine", "athena"]);
        ddl.out.contains("`id`").then_some(ddl.out)
    });
    for column in ["`id` bigint", "`name` string", "`year` int", "`hour` int"] {
        assert!(ddl.contains(column), "{column} is missing in\n{ddl}");
    }
}
