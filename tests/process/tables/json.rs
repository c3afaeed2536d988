//! JSON values from devices, which do not always match their schema.

use klamm_model::record_batch::BatchBuilder;

use crate::requests::{batch, now};
use crate::tables::interrupted::COUNTS;
use crate::tables::world::{TABLE, World};

const SCHEMA: &str = r#"{"type": "object", "additionalProperties": false, "properties": {
    "lat": {"type": "number"}, "n": {"type": "integer"}, "state": {"enum": ["on", "off", 7]}}}"#;

const VALUES: [&str; 9] = [
    r#"{"lat":1.5777777777770001,"n":9007199254740993,"big":327267367867168100000}"#,
    r#"{"lat":1,"n":1e16}"#,
    r#"{"lat":1,"n":5.0}"#,
    r#"{"lat":1,"n":9223372036854775807}"#,
    r#"{"lat":1,"n":9223372036854775808}"#,
    r#"{"lat":"1.5","n":"7"}"#,
    r#"{"lat":0.1,"n":1,"deep":{"z":1.5777777777770001,"y":2,"y":3}}"#,
    r#"{"lat":"n/a","n":2,"state":"on"}"#,
    "no JSON",
];

const QUERY: &str = "SELECT concat_ws('|', lat, n, state, _rest) FROM orders ORDER BY kafka_offset";

#[test]
fn a_field_of_the_wrong_type_does_not_discard_the_row() {
    let world = World::start(&[]);
    let typed = [
        ("klamm.table.value.format", "json-schema"),
        ("klamm.table.value.schema", SCHEMA),
    ];
    let topic = [&TABLE[..], &typed].concat();
    assert_eq!(world.client().try_create_topic("orders", 1, &topic).0, 0);
    let produced = world
        .client()
        .produce("orders", &batch(&VALUES.map(str::as_bytes)));
    assert_eq!(produced, Ok(0));
    world.wait_for_rows("orders", 9);
    let rows = [
        r#"1.5777777777770001|9007199254740993|{"big":327267367867168100000}"#,
        "1.0|10000000000000000",
        "1.0|5",
        "1.0|9223372036854775807",
        r#"1.0|{"n":9223372036854775808}"#,
        "1.5|7",
        r#"0.1|1|{"deep":{"z":1.5777777777770001,"y":2,"y":3}}"#,
        r#"2|on|{"lat":"n/a"}"#,
    ];
    assert_eq!(world.query(false, QUERY), rows);
    let errors =
        "SELECT concat_ws('|', kafka_offset, error_code) FROM orders_errors ORDER BY kafka_offset";
    assert_eq!(world.query(true, errors), ["8|not_decodable"]);

    let strict = "klamm.table.value.mismatch=error";
    world.klamm(&["config", "set", "topic", "orders", strict]);
    let again = [VALUES[7].as_bytes(), VALUES[1].as_bytes()];
    assert_eq!(world.client().produce("orders", &batch(&again)), Ok(9));
    world.wait_for_rows("orders", 11);
    let rows = [&rows[..], &["1.0|10000000000000000"]].concat();
    assert_eq!(world.query(false, QUERY), rows);
    assert_eq!(
        world.query(true, errors),
        ["8|not_decodable", "9|not_decodable"]
    );

    // With other settings, records that were errors become rows.
    world.klamm(&[
        "config",
        "unset",
        "topic",
        "orders",
        "klamm.table.value.mismatch",
    ]);
    world.klamm(&["table", "redrive", "orders"]);
    assert_eq!(world.query(true, errors), ["8|not_decodable"]);
    assert_eq!(world.query(false, QUERY).len(), 10);
}

#[test]
fn rows_keep_their_columns_if_the_format_changes() {
    let world = World::start(&[]);
    assert_eq!(world.client().try_create_topic("orders", 1, &TABLE).0, 0);
    let text = br#"{"value":"old"}"#;
    assert_eq!(world.client().produce("orders", &batch(&[text])), Ok(0));
    world.wait_for_rows("orders", 1);
    let typed = [
        "klamm.table.value.format=json-schema",
        r#"klamm.table.value.schema={"properties":{"value":{"type":"number"}}}"#,
    ];
    world.klamm(&["config", "set", "topic", "orders", typed[0], typed[1]]);
    // The statement has the new columns before there are rows.
    let athena = world.klamm(&["table", "ddl", "orders", "--engine", "athena"]);
    assert!(athena.contains("`value__2` double"), "{athena}");
    let number = br#"{"value":1.5}"#;
    assert_eq!(world.client().produce("orders", &batch(&[number])), Ok(1));
    world.wait_for_rows("orders", 2);
    let values = "SELECT concat_ws('|', value, value__2) FROM orders ORDER BY kafka_offset";
    assert_eq!(world.query(false, values), [r#"{"value":"old"}"#, "1.5"]);
}

/// The errors are in two files, one for each hour, and the rows in one folder.
#[test]
fn errors_of_two_hours_become_rows_of_the_same_day() {
    const DAY_MS: i64 = 24 * 60 * 60 * 1000;
    let world = World::start(&[]);
    let prefix = ("klamm.table.prefix", "lake/day=!{timestamp:yyyy-MM-dd}/");
    let topic = [&TABLE[..], &[prefix]].concat();
    assert_eq!(world.client().try_create_topic("orders", 1, &topic).0, 0);
    let now = now();
    let midnight = now.plus_millis(-now.millis() % DAY_MS);
    let mut errors = BatchBuilder::new();
    for hours in [5, 6] {
        let time = midnight.plus_millis(-hours * DAY_MS / 24);
        errors.append(time, None, Some(b"no JSON"), &[]);
    }
    assert_eq!(world.client().produce("orders", &errors.build()), Ok(0));
    world.wait_for_rows("orders", 2);
    let raw = "klamm.table.value.format=raw";
    world.klamm(&["config", "set", "topic", "orders", raw]);
    world.klamm(&["table", "redrive", "orders"]);
    assert_eq!(world.query(false, COUNTS), ["2|2"]);
}

#[test]
fn invalid_table_settings_are_refused() {
    let world = World::start(&[]);
    let mut client = world.client();
    let mut create = |more: &[(&str, &str)]| {
        let (code, message) = client.try_create_topic("orders", 1, &[&TABLE[..], more].concat());
        assert_eq!(code, 40, "{message}");
        message
    };
    let wrong = create(&[("klamm.table.value.schema", "{\"type\": ")]);
    assert!(wrong.contains("klamm.table.value.schema"), "{wrong}");
    let unknown = r#"{"properties": {"id": {"type": "int"}}}"#;
    let wrong = create(&[("klamm.table.value.schema", unknown)]);
    assert!(wrong.contains("unknown=\"int\""), "{wrong}");
    let wrong = create(&[("klamm.table.value.format", "xml")]);
    assert!(wrong.contains("klamm.table.value.format"), "{wrong}");
    let wrong = create(&[("klamm.table.prefix", "a/!{nothing}/")]);
    assert!(wrong.contains("there is no expression"), "{wrong}");
}
