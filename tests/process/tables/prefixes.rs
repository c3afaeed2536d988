//! A table whose prefix has changed: its earlier files still belong to it.

use crate::requests::batch;
use crate::support::{TempDir, eventually};
use crate::tables::interrupted::COUNTS;
use crate::tables::recovery::{
    assert_damaged, find_all, flip_in_the_middle, produce, wait_until_archived,
};
use crate::tables::registry::Registry;
use crate::tables::typed::{FIRST, avro};
use crate::tables::world::{TABLE, World};

const MOVED: &str = "klamm.table.prefix=moved/!{timestamp:yyyy}/";

/// Restores a topic from the archive after these settings have changed: the whole cluster if
/// `is_lost`, otherwise the deleted topic. Of its 50 records, all are rows and 40 are archived.
fn check(settings: &[&str], is_lost: bool) {
    let archive = TempDir::new();
    let url = format!("dir:{}", archive.path().display());
    let archive_url = [("klamm.archive.url", url.as_str())];
    let mut world = World::start(&archive_url);
    assert_eq!(world.client().try_create_topic("orders", 1, &TABLE).0, 0);
    produce(&world, 0..40);
    wait_until_archived(&world, 40);
    let stop = "remote.log.copy.disable=true";
    world.klamm(&["config", "set", "topic", "orders", stop]);
    produce(&world, 40..50);
    world.wait_for_rows("orders", 50);
    world.klamm(&[&["config", "set", "topic", "orders"], settings].concat());
    if is_lost {
        let topics = archive.path().join("cluster/topics.json");
        eventually("the archive has the new settings", || {
            let topics = std::fs::read_to_string(&topics).unwrap_or_default();
            settings
                .iter()
                .all(|setting| {
                    let (name, value) = setting.split_once('=').expect("a setting");
                    topics.contains(&format!("\"{name}\":\"{value}\""))
                })
                .then_some(())
        });
        world.kill();
        world = World::start(&archive_url);
        world.klamm(&["recover"]);
    } else {
        world.klamm(&["topic", "delete", "orders"]);
        world.klamm(&["undelete", "orders"]);
    }
    // This also shows that new records get new offsets.
    produce(&world, 50..60);
    let enable = ["klamm.table.enable=true", "remote.log.copy.disable=false"];
    world.klamm(&["config", "set", "topic", "orders", enable[0], enable[1]]);
    world.wait_for_rows("orders", 60);
    assert_eq!(world.query(false, COUNTS), ["60|60"], "{settings:?}");
    world.klamm(&["archive", "verify", "orders"]);
}

#[test]
fn a_recovered_cluster_writes_no_row_again_after_the_prefix_changed() {
    check(&[MOVED], true);
}

#[test]
fn a_recovered_cluster_writes_no_row_again_if_the_table_was_disabled() {
    check(&["klamm.table.enable=false"], true);
}

#[test]
fn a_restored_topic_has_each_row_once_after_the_prefix_changed() {
    check(&[MOVED], false);
}

#[test]
fn files_under_earlier_prefixes_are_verified_and_their_errors_retried() {
    let registry = Registry::start([(1, FIRST)].into());
    registry.recover();
    let registry_url = format!("http://{}", registry.address);
    let archive = TempDir::new();
    let url = format!("dir:{}", archive.path().display());
    let world = World::start(&[
        ("klamm.archive.url", &url),
        ("klamm.schema.registry.url", &registry_url),
    ]);
    let topic = [&TABLE[..], &[("klamm.table.value.format", "avro")]].concat();
    assert_eq!(world.client().try_create_topic("orders", 1, &topic).0, 0);
    let values = [avro(1, 1, b""), avro(9, 2, b"")];
    let values = values.each_ref().map(Vec::as_slice);
    assert_eq!(world.client().produce("orders", &batch(&values)), Ok(0));
    world.wait_for_rows("orders", 2);

    let errors = "klamm.table.error.prefix=bad/!{timestamp:yyyy}/";
    world.klamm(&["config", "set", "topic", "orders", MOVED, errors]);
    registry.learn(9, FIRST);
    world.klamm(&["table", "redrive", "orders"]);
    assert_eq!(world.query(false, COUNTS), ["2|2"]);
    wait_until_archived(&world, 2);
    world.klamm(&["archive", "verify", "orders"]);
    flip_in_the_middle(&find_all(&archive.path().join("tables"), ".parquet")[0]);
    assert_damaged(&world, "a file of the table is damaged");
}

#[test]
fn a_prefix_that_was_not_recorded_when_its_files_were_written_is_recorded_when_it_changes() {
    let archive = TempDir::new();
    let url = format!("dir:{}", archive.path().display());
    let mut world = World::start(&[("klamm.archive.url", &url)]);
    let first = ("klamm.table.prefix", "first/!{timestamp:yyyy}/");
    let topic = [&TABLE[..], &[first]].concat();
    assert_eq!(world.client().try_create_topic("orders", 1, &topic).0, 0);
    produce(&world, 0..10);
    world.wait_for_rows("orders", 10);
    let topics = archive.path().join("cluster/topics.json");
    eventually("the topic is listed", || {
        let topics = std::fs::read_to_string(&topics).unwrap_or_default();
        topics.contains("first/").then_some(())
    });
    // Earlier versions did not write these notes.
    let notes = archive.path().join("cluster/prefixes");
    std::fs::remove_dir_all(&notes).expect("it exists");
    world.kill_and_restart();
    world.klamm(&["config", "set", "topic", "orders", MOVED]);
    produce(&world, 10..20);
    world.wait_for_rows("orders", 20);
    eventually("the table has its earlier files again", || {
        (world.query(false, COUNTS) == ["20|20"]).then_some(())
    });
}

#[test]
fn a_damaged_note_of_a_prefix_fails_erasure_and_verification_until_it_is_restored() {
    let archive = TempDir::new();
    let url = format!("dir:{}", archive.path().display());
    let world = World::start(&[("klamm.archive.url", &url)]);
    let first = ("klamm.table.prefix", "first/!{timestamp:yyyy}/");
    let topic = [&TABLE[..], &[first]].concat();
    assert_eq!(world.client().try_create_topic("orders", 1, &topic).0, 0);
    produce(&world, 0..10);
    world.wait_for_rows("orders", 10);
    let note = find_all(&archive.path().join("cluster/prefixes"), ".json").remove(0);
    world.klamm(&["config", "set", "topic", "orders", MOVED]);
    produce(&world, 10..20);
    world.wait_for_rows("orders", 20);
    let offsets = archive.path().join("offsets.csv");
    std::fs::write(&offsets, "kafka_partition,kafka_offset\n0,7\n").expect("it can be written");
    let offsets = offsets.to_str().expect("it is text");
    let erase = ["erase", "orders", "--yes", "--offsets", offsets];

    let intact = std::fs::read_to_string(&note).expect("it exists");
    for damaged in [
        &intact[..intact.len() - 5],
        &intact.replace("first", "worst"),
    ] {
        std::fs::write(&note, damaged).expect("it can be written");
        assert_damaged(&world, "the note of a prefix is damaged");
        assert!(!world.try_klamm(&erase).status.success());
    }
    std::fs::write(&note, intact + "\n").expect("it can be written");
    world.klamm(&erase);
    assert_eq!(world.query(false, COUNTS), ["19|19"]);
}
