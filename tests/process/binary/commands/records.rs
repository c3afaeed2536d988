//! Tests `klamm produce` and `klamm consume`.

use serde_json::json;

use super::World;

/// Consumes all records of a topic in this format.
fn consumed(world: &World, topic: &str, format: &str) -> String {
    world.out(&["consume", topic, "--exit-at-end", "--format", format])
}

#[test]
fn lines_are_produced_as_records_and_consumed_as_lines() {
    let world = World::start();
    world.out(&["topic", "create", "t"]);
    let produced = world.feed(
        &["produce", "t", "--key-separator", ":", "-H", "from=test"],
        b"a:1\nb:2:3\n:4",
    );
    assert_eq!(
        (produced.code, produced.out.as_str()),
        (0, "3 records delivered to t\n")
    );
    assert_eq!(world.out(&["consume", "t", "-e"]), "1\n2:3\n4\n");
    let form = r"%t/%p:%o %k=%s %h\n";
    let expected = "t/0:0 a=1 from=test\nt/0:1 b=2:3 from=test\nt/0:2 =4 from=test\n";
    assert_eq!(consumed(&world, "t", form), expected);
    let bad = world.feed(
        &["produce", "t", "-k", ":", "-o", "json"],
        b"x:1\nno key\ny:2\n",
    );
    bad.refused(1, &["line 2: ", "is missing"]);
    assert_eq!(bad.out, "{\"delivered\":1,\"failed\":0,\"topic\":\"t\"}\n");
    world.broker.assert_no_errors();
}

#[test]
fn records_consumed_as_json_can_be_produced_again() {
    let world = World::start();
    world.out(&["topic", "create", "a", "b", "--partitions", "2"]);
    let records = [
        json!({"key": "k", "value": "v", "partition": 1, "timestamp": 1_000,
            "headers": [{"key": "h", "value": "x"}, {"key": "h", "value": null}]}),
        json!({"key": "gone", "value": null, "partition": 0, "timestamp": 2_000, "headers": []}),
        json!({"key": null, "value_base64": "/wA=", "partition": 0, "timestamp": 3_000, "headers": []}),
    ];
    let lines = records
        .each_ref()
        .map(|record| format!("{record}\n"))
        .concat();
    world
        .feed(&["produce", "a", "--format", "json"], lines.as_bytes())
        .refused(0, &[]);
    let read = world.out(&["consume", "a", "-e", "-o", "json"]);
    let copied = world.feed(&["produce", "b", "--format", "json"], read.as_bytes());
    copied.refused(0, &[]);
    let mut copy = world.json(&["consume", "b", "-e"]);
    copy.sort_by_key(|record| record["timestamp"].as_i64());
    for (record, expected) in copy.iter().zip(&records) {
        for (field, value) in expected.as_object().expect("an object") {
            assert_eq!(&record[field], value, "{record}");
        }
    }
    assert_eq!(copy.len(), 3);
}

#[test]
fn a_record_of_a_device_without_a_clock_is_not_dated_today() {
    let world = World::start();
    world.out(&["topic", "create", "t", "-c", "retention.ms=-1"]);
    let record = br#"{"value": "x", "timestamp": 0}"#;
    let produced = world.feed(&["produce", "t", "--format", "json"], record);
    produced.refused(0, &[]);
    let read = world.json(&["consume", "t", "-e"]);
    assert_eq!(read[0]["timestamp"], 1, "the closest that librdkafka sends");
}

#[test]
fn json_values_keep_their_digits_and_the_order_of_fields() {
    let world = World::start();
    world.out(&["topic", "create", "a", "b"]);
    let value = r#"{"id":327267367867168100000, "lat":1.5777777777770001,"b":1,"a":2,"a":3.0}"#;
    let line = format!("{{\"key\": 1.50, \"value\":{value} }}\n");
    let produced = world.feed(&["produce", "a", "--format", "json"], line.as_bytes());
    produced.refused(0, &[]);
    let expected = format!("1.50 {value}\n");
    assert_eq!(consumed(&world, "a", r"%k %s\n"), expected);
    for words in [
        &["consume", "a", "-e", "-o", "json"][..],
        &["replay", "export", "a"],
    ] {
        let read = world.out(words);
        let copied = world.feed(&["produce", "b", "--format", "json"], read.as_bytes());
        copied.refused(0, &[]);
    }
    assert_eq!(consumed(&world, "b", r"%k %s\n"), expected.repeat(2));
}

#[test]
fn consuming_begins_and_ends_at_the_given_positions() {
    let world = World::start();
    world.out(&["topic", "create", "t"]);
    let record = |n: u32| format!("{{\"value\":\"{n}\",\"timestamp\":{}}}\n", n * 60_000);
    let lines: String = (1..=5).map(record).collect();
    world
        .feed(&["produce", "t", "--format", "json"], lines.as_bytes())
        .refused(0, &[]);
    let check = |words: &[&str], expected: &str| {
        let words = [&["consume", "t", "--format", "%s "], words].concat();
        assert_eq!(world.out(&words), expected, "{words:?}");
    };
    check(&["-e"], "1 2 3 4 5 ");
    check(&["-e", "--from", "3"], "4 5 ");
    check(&["-e", "--from", "end"], "");
    check(&["-e", "--from", "-2"], "4 5 ");
    check(&["-e", "--from", "10m"], "");
    check(&["-e", "--from", "-1000y"], "1 2 3 4 5 ");
    check(&["-e", "--from", "99"], "");
    check(&["-e", "--from", "1970-01-01T00:03:00Z"], "3 4 5 ");
    check(&["-e", "--from", "1971-01-01T00:00:00Z"], "");
    check(&["-e", "--from", "1970-01-01T01:03:00+01:00"], "3 4 5 ");
    check(&["--count", "2"], "1 2 ");
    check(&["--count", "0"], "");
    let milliseconds = world.run(&["consume", "t", "-e", "--from", "1700000000000"]);
    milliseconds.refused(
        1,
        &["t-0 ends at 5; did you mean the time 2023-11-14T22:13:20.000Z?"],
    );
    world
        .run(&["consume", "t", "-p", "7"])
        .refused(1, &["no partition 7"]);
    world
        .run(&["consume", "nowhere"])
        .refused(1, &["there is no such topic"]);
    world
        .run(&["consume", "t", "--format", "%x"])
        .refused(2, &["%x"]);
}

#[test]
fn every_codec_and_acknowledgement_works() {
    let world = World::start();
    world.out(&["topic", "create", "t"]);
    let line = format!("{}\n", "all work and no play ".repeat(50));
    for codec in ["none", "gzip", "snappy", "lz4", "zstd"] {
        let produce = ["produce", "t", "--compression", codec];
        world
            .feed(&produce, line.repeat(20).as_bytes())
            .refused(0, &[]);
    }
    for acks in ["0", "1", "all"] {
        world
            .feed(&["produce", "t", "--acks", acks], line.as_bytes())
            .refused(0, &[]);
    }
    assert_eq!(
        world.out(&["consume", "t", "--count", "103"]),
        line.repeat(103)
    );
}

#[test]
fn records_are_neither_duplicated_nor_reordered_by_retries() {
    let world = World::start();
    world.out(&["topic", "create", "t"]);
    // Whether the broker can recognize a batch that is sent again.
    let check = |options: &[&str], expected: bool| {
        let produced = world.feed(&[&["produce", "t"], options].concat(), b"a\n");
        produced.refused(0, &[]);
        let log = world.dir.data().join("t-0/00000000000000000000.log");
        let batches = world.json(&["dump", log.to_str().expect("text")]);
        let newest = batches
            .iter()
            .rev()
            .find_map(|batch| batch["producerId"].as_i64());
        assert_eq!(newest.map(|id| id >= 0), Some(expected), "{options:?}");
    };
    check(&[], true);
    check(&["--partition", "0"], true);
    check(&["--acks", "1"], false);
    check(&["-X", "enable.idempotence=false"], false);
    check(&["-X", "retries=0"], false);
}

#[test]
fn a_timestamp_in_seconds_is_refused_unless_the_record_is_a_copy() {
    let world = World::start();
    world.out(&["topic", "create", "t"]);
    let produce = |line: &[u8]| world.feed(&["produce", "t", "--format", "json"], line);
    produce(br#"{"value": 21.5, "timestamp": 1798615915}"#)
        .refused(1, &["line 1: timestamp is in milliseconds"]);
    produce(br#"{"value": 21.5, "timestamp": 1798615915, "partition": 0, "offset": 7}"#)
        .refused(0, &[]);
}

#[test]
fn a_record_that_is_refused_is_counted_and_reported() {
    let world = World::start();
    world
        .feed(&["produce", "t"], b"a\n")
        .refused(1, &["topic t: ", "klamm topic create t"]);
    world.out(&["topic", "create", "t", "-c", "max.message.bytes=1000"]);
    let large = vec![b'x'; 5_000];
    let refused = world.feed(&["produce", "t"], &large);
    refused.refused(1, &["a record was not delivered: ", "none was delivered"]);
    // The broker's own explanation is in memory that librdkafka has freed by now.
    let future = br#"{"value": "later", "timestamp": 17978135150000}"#;
    let refused = world.feed(&["produce", "t", "--format", "json"], future);
    refused.refused(1, &["a record was not delivered: Invalid timestamp\n"]);
    let partly = world.feed(
        &[
            "produce",
            "t",
            "-X",
            "linger.ms=0",
            "-X",
            "batch.num.messages=1",
        ],
        &[b"a\n".as_slice(), &large].concat(),
    );
    partly.refused(4, &["1 of 2 records were not delivered"]);
    assert_eq!(partly.out, "1 record delivered to t, 1 not\n");
    world
        .feed(&["produce", "t", "-p", "4"], b"a\n")
        .refused(1, &["no partition 4"]);
    world
        .feed(&["produce", "t", "--format", "json"], b"{\n")
        .refused(1, &["line 1: "]);
    let misspelt = br#"{"key": "k", "Value": "v"}"#;
    world
        .feed(&["produce", "t", "--format", "json"], misspelt)
        .refused(1, &["line 1: ", "\"Value\""]);
}

#[test]
fn a_topic_is_not_created_silently() {
    let world = World::with(&[("auto.create.topics.enable", "true")]);
    let first = world.feed(&["produce", "ordres"], b"a\n");
    first.refused(
        0,
        &["topic ordres did not exist, and the cluster has created it"],
    );
    assert_eq!(world.feed(&["produce", "ordres"], b"b\n").err, "");
    let strict = [
        "produce",
        "other",
        "-X",
        "allow.auto.create.topics=false",
        "--timeout",
        "2s",
    ];
    world.run(&strict).refused(1, &["klamm topic create other"]);
}
