//! A cluster that has lost all its disks continues with its archive.

use std::path::{Path, PathBuf};

use kafka_protocol::messages::DescribeClientQuotasRequest;
use serde_json::{Value, json};

use crate::requests::{CORRUPT_MESSAGE, batch};
use crate::s3_server::S3Server;
use crate::support::{TempDir, eventually};
use crate::tables::python::python;
use crate::tables::world::{TABLE, World};

const COUNT: i64 = 500;

fn values(from: i64) -> Vec<Vec<u8>> {
    let values = from..from + 10;
    values
        .map(|id| format!("{{\"id\": {id}}}").into_bytes())
        .collect()
}

pub(crate) fn produce(world: &World, ids: std::ops::Range<i64>) {
    let mut client = world.client();
    for from in ids.step_by(10) {
        let values = values(from);
        let values: Vec<_> = values.iter().map(Vec::as_slice).collect();
        assert_eq!(client.produce("orders", &batch(&values)), Ok(from));
    }
}

#[test]
fn a_flipped_byte_in_the_archive_is_detected() {
    let archive = TempDir::new();
    let url = format!("dir:{}", archive.path().display());
    let world = World::start(&[("klamm.archive.url", &url)]);
    assert_eq!(world.client().try_create_topic("orders", 1, &TABLE).0, 0);
    produce(&world, 0..COUNT);
    world.wait_for_rows("orders", COUNT);
    wait_until_archived(&world, COUNT);
    let sound = world.klamm(&["archive", "verify", "orders", "--output", "json"]);
    let sound: Value = serde_json::from_str(&sound).expect("a row");
    assert_eq!((&sound["end"], &sound["count"]), (&json!(COUNT), &json!(0)));
    let audit = sound["table"].as_str().expect("there is a table");
    assert!(audit.starts_with("rows=500 errors=0 "), "{audit}");

    flip_in_the_middle(&find_all(&archive.path().join("log"), ".log")[0]);
    assert_damaged(&world, "an object of the archive is damaged");
}

#[test]
fn all_damage_in_a_bucket_is_reported_to_consumers_and_operators() {
    let bucket = TempDir::new();
    let server = S3Server::start(bucket.path(), &[]);
    let settings = server.settings();
    let world = World::start(&settings.each_ref().map(|(name, value)| (*name, &value[..])));
    let archived = [
        ("remote.storage.enable", "true"),
        ("internal.segment.bytes", "2000"),
        ("local.retention.bytes", "0"),
    ];
    assert_eq!(world.client().try_create_topic("orders", 1, &archived).0, 0);
    produce(&world, 0..1000);
    world.wait_until_gone("orders");
    world.klamm(&["archive", "verify", "orders"]);

    let objects = find_all(&bucket.path().join("logs/klamm/log"), ".log");
    for damaged in [&objects[1], &objects[3]] {
        let mut bytes = std::fs::read(damaged).expect("it exists");
        let value = bytes.windows(4).position(|text| text == b"\"id\"");
        bytes[value.expect("it has a record") + 1] ^= 1;
        std::fs::write(damaged, bytes).expect("it can be written");
    }
    std::fs::remove_file(&objects[5]).expect("it exists");
    let found = world.try_klamm(&["archive", "verify", "orders"]);
    let said = String::from_utf8_lossy(&found.stderr);
    assert_eq!(
        said.matches("an object of the archive is damaged").count(),
        2,
        "{said}"
    );
    assert!(
        said.contains("missing") && said.contains("3 problems found"),
        "{said}"
    );

    let read = world.client().try_read_all("orders", 0);
    assert_eq!(read.map(|read| read.len()), Err(CORRUPT_MESSAGE));
    let reading = &world.partitions("orders")[0]["reading"];
    let reason = reading["trouble"].as_str().unwrap_or_default();
    assert!(reason.contains("damaged"), "{reading}");
}

pub(crate) fn flip_in_the_middle(file: &Path) {
    let mut bytes = std::fs::read(file).expect("it exists");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(file, bytes).expect("it can be written");
}

pub(crate) fn assert_damaged(world: &World, how: &str) {
    let damaged = world.try_klamm(&["archive", "verify", "orders"]);
    let said = String::from_utf8_lossy(&damaged.stderr);
    assert_eq!(damaged.status.code(), Some(1), "{said}");
    assert!(said.contains(how), "{said}");
}

/// Returns all files below a directory whose name ends in `suffix`, sorted by path.
pub(crate) fn find_all(directory: &Path, suffix: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut folders = vec![directory.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(&folder)
            .expect("a directory")
            .map_while(Result::ok)
        {
            match entry.path() {
                path if path.is_dir() => folders.push(path),
                path if path.to_string_lossy().ends_with(suffix) => found.push(path),
                _ => {}
            }
        }
    }
    found.sort();
    found
}

#[test]
fn a_deleted_topic_can_be_restored_until_its_archive_is_removed() {
    let world = World::start(&[]);
    let mut client = world.client();
    assert_eq!(client.try_create_topic("orders", 1, &TABLE).0, 0);
    produce(&world, 0..COUNT);
    wait_until_archived(&world, COUNT);
    world.klamm(&["topic", "delete", "orders"]);
    eventually("the archive reports it", || {
        let undeleted = world.try_klamm(&["undelete", "orders"]);
        undeleted.status.success().then_some(())
    });
    assert_eq!(world.client().read_all("orders", 0).len() as i64, COUNT);
    produce(&world, COUNT..COUNT + 10);

    let nothing = "klamm.archive.deleted.retention.ms=0";
    world.klamm(&["config", "set", "broker", "1", nothing]);
    world.klamm(&["topic", "delete", "orders"]);
    world.says("removed the archive of a deleted topic");
    let again = world.try_klamm(&["undelete", "orders"]);
    let said = String::from_utf8_lossy(&again.stderr);
    assert!(
        said.contains("the archive has no deleted topic orders"),
        "{said}"
    );
}

#[test]
fn a_cluster_continues_with_only_its_archive() {
    let archive = TempDir::new();
    let url = format!("dir:{}", archive.path().display());
    let settings = [("klamm.archive.url", url.as_str())];
    let mut old = World::start(&settings);
    let mut client = old.client();
    assert_eq!(client.try_create_topic("orders", 1, &TABLE).0, 0);
    assert_eq!(
        client
            .try_create_topic("plain", 3, &[("retention.ms", "77000")])
            .0,
        0
    );
    client.limit_default("producer_byte_rate", 5_000_000.0);
    produce(&old, 0..COUNT);
    let consume = ["consume", "orders", "--group", "billing", "--count", "200"];
    assert_eq!(old.klamm(&consume).lines().count(), 200);
    old.wait_for_rows("orders", COUNT);
    eventually("all records and the group's offsets are archived", || {
        let partitions = old.partitions("orders");
        let is_archived = partitions[0]["log"]["end"].as_i64() == Some(COUNT);
        let groups = archive.path().join("cluster/groups-1.json");
        let groups = std::fs::read_to_string(groups).unwrap_or_default();
        let topics = std::fs::read_to_string(archive.path().join("cluster/topics.json"));
        let is_written = topics.is_ok_and(|topics| topics.contains("producer_byte_rate"));
        (is_archived && is_written && groups.contains("[\"orders\",0,200")).then_some(())
    });
    old.kill();

    let new = World::start(&settings);
    let words = ["recover", "--output", "json", "--dry-run"];
    let looked = new.klamm(&words);
    let row: Value = serde_json::from_str(looked.lines().next().expect("a row")).expect("JSON");
    assert_eq!(
        (&row["topic"], &row["end"]),
        (&json!("orders"), &json!(COUNT))
    );
    assert!(!new.klamm(&["topic", "list"]).contains("orders"));
    new.klamm(&["recover"]);

    let read = new.client().read_all("orders", 0);
    assert_eq!(read.len() as i64, COUNT);
    assert!(
        read.iter()
            .zip(0..)
            .all(|(read, offset)| read.offset == offset)
    );
    produce(&new, COUNT..COUNT + 100);
    let rest = new.klamm(&["consume", "orders", "--group", "billing", "--exit-at-end"]);
    assert_eq!(rest.lines().next(), Some("{\"id\": 200}"));
    assert_eq!(rest.lines().count() as i64, COUNT + 100 - 200);
    assert!(
        new.klamm(&["config", "get", "topic", "plain"])
            .contains("77000")
    );
    let quotas = DescribeClientQuotasRequest::default();
    let quotas = new.client().call(1, &quotas).entries.unwrap_or_default();
    assert_eq!(quotas[0].values[0].value, 5_000_000.0);
    new.wait_for_rows("orders", COUNT + 100);
    let query = "SELECT concat_ws('|', count(*), count(DISTINCT kafka_offset), max(kafka_offset)) FROM orders";
    assert_eq!(new.query(false, query), ["600|600|599"]);

    // A remaining broker of the old cluster no longer writes to the archive.
    old.kill_and_restart();
    old.says("the archive belongs to another cluster");
}

/// Runs `klamm` with JSON output, and returns its objects, one per line.
pub(crate) fn json_of(world: &World, words: &[&str]) -> Vec<Value> {
    let said = world.klamm(&[words, &["--output", "json"]].concat());
    let objects = said.lines().map(serde_json::from_str);
    objects.map(|object| object.expect("JSON")).collect()
}

pub(crate) fn wait_until_archived(world: &World, end: i64) {
    eventually("all is archived", || {
        let partitions = world.partitions("orders");
        (partitions[0]["log"]["end"].as_i64() == Some(end)).then_some(())
    });
}

/// Converts a time as `klamm` prints it to milliseconds since 1970.
fn millis(time: &Value) -> i64 {
    const PROGRAM: &str = "\
import datetime, sys
print(round(datetime.datetime.fromisoformat(sys.argv[1]).timestamp() * 1000))
";
    let printed = python(PROGRAM, &[time.as_str().expect("a time")]);
    printed[0].parse().expect("a number")
}

#[test]
fn rows_of_unarchived_records_stay_and_the_report_lists_lost_records() {
    let archive = TempDir::new();
    let url = format!("dir:{}", archive.path().display());
    let settings = [("klamm.archive.url", url.as_str())];
    let mut old = World::start(&settings);
    assert_eq!(old.client().try_create_topic("orders", 1, &TABLE).0, 0);
    produce(&old, 0..100);
    wait_until_archived(&old, 100);
    let progress = || {
        let progress = std::fs::read(archive.path().join("cluster/progress-1.json")).ok()?;
        let progress: Value = serde_json::from_slice(&progress).ok()?;
        let last = progress["partitions"][0][2].as_array()?.last()?.clone();
        (last[1] == 100).then(|| last[0].as_i64())?
    };
    let archived_at = eventually("the broker has published its progress", progress);
    let seldom = "klamm.archive.interval.ms=3600000";
    old.klamm(&["config", "set", "broker", "1", seldom]);
    produce(&old, 100..110);
    let lost_at = crate::requests::now().millis();
    produce(&old, 110..200);
    old.wait_for_rows("orders", 200);
    eventually("the topic is listed", || {
        let topics = std::fs::read_to_string(archive.path().join("cluster/topics.json"));
        topics
            .is_ok_and(|topics| topics.contains("orders"))
            .then_some(())
    });
    old.kill();

    let new = World::start(&settings);
    let report = json_of(&new, &["recover"]);
    assert_eq!(
        (&report[0]["start"], &report[0]["end"]),
        (&json!(0), &json!(100))
    );
    let complete = millis(&report[0]["complete_until"]);
    assert!((archived_at..=lost_at).contains(&complete), "{complete}");
    // New records do not reuse the offsets of lost ones.
    produce(&new, 200..250);
    let offsets = new.client().read_all("orders", 0).into_iter();
    let offsets: Vec<_> = offsets.map(|read| read.offset).collect();
    assert_eq!(offsets, (0..100).chain(200..250).collect::<Vec<_>>());
    let read = new.klamm(&["consume", "orders", "--exit-at-end"]);
    assert_eq!(read.lines().count(), 150);
    new.wait_for_rows("orders", 250);
    let query = "SELECT concat_ws('|', count(*), count(DISTINCT kafka_offset), max(kafka_offset)) FROM orders";
    assert_eq!(new.query(false, query), ["250|250|249"]);
    new.klamm(&["archive", "verify", "orders"]);
}

#[test]
fn a_topic_can_be_deleted_and_restored_repeatedly() {
    // The files of deleted partitions stay longer than the test runs.
    let world = World::start(&[("log.segment.delete.delay.ms", "600000")]);
    assert_eq!(world.client().try_create_topic("orders", 1, &TABLE).0, 0);
    for round in 0..3 {
        produce(&world, 10 * round..10 * (round + 1));
        wait_until_archived(&world, 10 * (round + 1));
        world.klamm(&["topic", "delete", "orders"]);
        // Immediately: the archive may not know yet that the topic is deleted.
        world.klamm(&["undelete", "orders"]);
        let read = world.client().read_all("orders", 0).len() as i64;
        assert_eq!(read, 10 * (round + 1));
    }
    world.klamm(&["topic", "delete", "orders"]);
    assert_eq!(world.client().try_create_topic("orders", 1, &[]).0, 0);
    produce(&world, 0..10);
}

#[test]
fn one_of_several_deleted_topics_with_the_same_name_can_be_restored() {
    let world = World::start(&[]);
    assert_eq!(world.client().try_create_topic("orders", 1, &TABLE).0, 0);
    produce(&world, 0..20);
    wait_until_archived(&world, 20);
    world.klamm(&["topic", "delete", "orders"]);
    let between = crate::requests::now().millis();
    // A producer that is still running creates the topic again, with default settings.
    assert_eq!(world.client().metadata("orders").topics[0].error_code, 0);
    let refused = world.try_klamm(&["undelete", "orders"]);
    let said = String::from_utf8_lossy(&refused.stderr);
    assert!(said.contains("delete it first"), "{said}");
    world.klamm(&["topic", "delete", "orders"]);

    let deleted = json_of(&world, &["undelete", "--list"]);
    let records: Vec<_> = deleted.iter().map(|topic| &topic["records"]).collect();
    assert_eq!(
        records,
        [&json!(0), &json!(20)],
        "the topic that was deleted last comes first"
    );
    assert!(millis(&deleted[0]["deleted"]) >= between);
    world.klamm(&["undelete", "orders"]);
    assert_eq!(world.client().read_all("orders", 0).len(), 20);

    world.klamm(&["topic", "delete", "orders"]);
    let empty = deleted[0]["id"].as_str().expect("an id");
    world.klamm(&["undelete", "orders", "--id", empty]);
    assert_eq!(world.client().read_all("orders", 0).len(), 0);
    world.klamm(&["topic", "delete", "orders"]);
    assert_eq!(json_of(&world, &["undelete", "--list", "orders"]).len(), 2);
    assert!(json_of(&world, &["undelete", "--list", "other"]).is_empty());
    let nothing = world.try_klamm(&["undelete", "orders", "--at", "2100-01-01T00:00:00Z"]);
    assert!(!nothing.status.success());
    world.klamm(&["undelete", "orders", "--at", "2020-01-01T00:00:00Z"]);
    assert_eq!(world.client().read_all("orders", 0).len(), 20);
}

#[test]
fn topics_can_be_restored_concurrently() {
    let world = World::start(&[]);
    let topics = ["a", "b", "c", "d"];
    for topic in topics {
        let archived = [("remote.storage.enable", "true")];
        assert_eq!(world.client().try_create_topic(topic, 1, &archived).0, 0);
    }
    world.klamm(&[&["topic", "delete"], &topics[..]].concat());
    std::thread::scope(|scope| {
        let world = &world;
        let restoring = topics.map(|topic| {
            scope.spawn(move || {
                let report = json_of(world, &["undelete", topic]);
                assert_eq!(report[0]["topic"], topic, "each call has its own answer");
            })
        });
        for restored in restoring {
            restored.join().expect("it is restored");
        }
    });
    for topic in topics {
        assert_eq!(world.client().metadata(topic).topics[0].error_code, 0);
    }
}
