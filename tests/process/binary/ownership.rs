//! Two clusters and one archive: only its owner changes it, and the owner changes only by order.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use rustix::process::Signal;

use super::archive::{LATEST_ARCHIVED, offset_of};
use super::lost_cluster::{archive_orders, klamm, lose_cluster, start};
use crate::broker::Broker;
use crate::requests::batch;
use crate::support::{TempDir, eventually};

const ARCHIVED: [(&str, &str); 1] = [("remote.storage.enable", "true")];

/// A directory as an archive.
struct Archive {
    dir: TempDir,
    url: String,
}

impl Archive {
    fn new() -> Self {
        let dir = TempDir::new();
        let url = format!("dir:{}", dir.path().display());
        Self { dir, url }
    }

    /// All objects, with their contents.
    fn contents(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        let mut contents = BTreeMap::new();
        read_files(self.dir.path(), &mut contents);
        contents
    }

    /// The content of an object; empty if it does not exist.
    fn text(&self, key: &str) -> String {
        std::fs::read_to_string(self.dir.join(key)).unwrap_or_default()
    }

    fn await_listed(&self, topic: &str) {
        eventually("the topic is listed", || {
            self.text("cluster/topics.json")
                .contains(topic)
                .then_some(())
        });
    }
}

fn read_files(folder: &Path, contents: &mut BTreeMap<PathBuf, Vec<u8>>) {
    for entry in std::fs::read_dir(folder).expect("it is a folder") {
        let path = entry.expect("it can be listed").path();
        if path.is_dir() {
            read_files(&path, contents);
        } else {
            let content = std::fs::read(&path).expect("it can be read");
            contents.insert(path, content);
        }
    }
}

/// Runs a recovery that fails after it has taken the archive over.
fn interrupt_recovery(broker: &Broker, dir: &TempDir) {
    // No log can be created where a file has its name.
    let obstacle = dir.data().join("orders-0");
    std::fs::write(&obstacle, "").expect("it can be written");
    let failure = klamm(broker, &["recover"]).expect_err("no log can be created");
    assert!(failure.contains("a log cannot be created"), "{failure}");
    std::fs::remove_file(&obstacle).expect("it exists");
}

#[test]
fn a_cluster_that_starts_empty_after_an_interrupted_recovery_leaves_the_archive_alone() {
    for is_ordered_in_advance in [true, false] {
        let archive = Archive::new();
        lose_cluster(&TempDir::new(), archive.dir.path(), &archive.url);
        let dir = TempDir::new();
        let mut broker = start(&dir, &archive.url, &[]);
        interrupt_recovery(&broker, &dir);
        let before = archive.contents();

        if is_ordered_in_advance {
            broker.kill();
            broker = start(
                &dir,
                &archive.url,
                &[("klamm.archive.lost.cluster", "leave")],
            );
        } else {
            // The archive cannot be given back while its list of topics is away.
            let list = archive.dir.join("cluster/topics.json");
            let away = archive.dir.join("away");
            std::fs::rename(&list, &away).expect("it exists");
            klamm(&broker, &["recover", "--start-fresh"]).expect("it begins");
            std::fs::rename(&away, &list).expect("it exists");
        }
        broker.client().create_topic("other", &ARCHIVED);
        broker.says("began to recover from the archive, but did not finish");
        let refusal = klamm(&broker, &["recover", "--keep-disks", "--accept-loss"]);
        assert!(refusal.is_err_and(|refusal| refusal.contains("did not finish")));
        broker.kill();
        assert!(archive.contents() == before);

        let last = TempDir::new();
        let broker = start(&last, &archive.url, &[]);
        klamm(&broker, &["recover"]).expect("the archive is complete");
        assert_eq!(broker.client().values("orders", 0).len(), 10);
        eventually("the cluster is healthy", || {
            klamm(&broker, &["cluster", "health"]).ok()
        });
    }
}

#[test]
fn a_broker_that_wakes_up_after_a_recovery_does_not_replace_the_list_of_topics() {
    let archive = Archive::new();
    let old_dir = TempDir::new();
    let old = start(&old_dir, &archive.url, &[]);
    archive_orders(&old, archive.dir.path());
    old.process.signal(Signal::STOP);
    let new_dir = TempDir::new();
    let new = start(&new_dir, &archive.url, &[]);
    klamm(&new, &["recover"]).expect("the old cluster is silent");
    new.client().create_topic("invoices", &ARCHIVED);
    archive.await_listed("invoices");

    old.process.signal(Signal::CONT);
    old.client().create_topic("stray", &[]);
    // This makes it write the list at once.
    let refusal = klamm(&old, &["undelete", "--list"]).expect_err("it has lost the archive");
    assert!(refusal.contains("belongs to another cluster"), "{refusal}");
    assert!(!archive.text("cluster/topics.json").contains("stray"));
    assert!(!archive.dir.join("deleted").exists());
}

/// Appends a record to `orders`, and waits until it is archived.
fn archive_record(broker: &Broker, value: &str) {
    let offset = broker
        .client()
        .produce("orders", &batch(&[value.as_bytes()]));
    let offset = offset.expect("it is accepted");
    eventually("the record is archived", || {
        let archived = offset_of(&mut broker.client(), "orders", LATEST_ARCHIVED);
        (archived == Ok(offset)).then_some(())
    });
}

fn start_production(dir: &TempDir, archive: &Archive) -> Broker {
    let production = start(dir, &archive.url, &[]);
    archive_orders(&production, archive.dir.path());
    eventually("the cluster shows that it runs", || {
        archive
            .dir
            .join("cluster/progress-1.json")
            .exists()
            .then_some(())
    });
    production
}

#[test]
fn a_running_cluster_keeps_its_archive() {
    let archive = Archive::new();
    let production_dir = TempDir::new();
    let production = start_production(&production_dir, &archive);
    let mark = archive.text("klamm.json");

    let test_dir = TempDir::new();
    let test = start(&test_dir, &archive.url, &[]);
    let refusal = klamm(&test, &["recover"]).expect_err("its owner runs");
    assert!(refusal.contains("may still be running"), "{refusal}");
    assert_eq!(archive.text("klamm.json"), mark);
    archive_record(&production, "later");
}

#[test]
fn a_cluster_that_has_just_recovered_keeps_its_archive() {
    let archive = Archive::new();
    lose_cluster(&TempDir::new(), archive.dir.path(), &archive.url);
    let dirs = [TempDir::new(), TempDir::new()];
    let [first, second] = dirs.each_ref().map(|dir| start(dir, &archive.url, &[]));
    klamm(&first, &["recover"]).expect("its owner is silent");
    let refusal = klamm(&second, &["recover"]).expect_err("it has a new owner");
    assert!(refusal.contains("may still be running"), "{refusal}");
}

#[test]
fn a_takeover_is_undone_with_all_that_the_other_cluster_has_added() {
    const TAKE_BACK: [&str; 3] = ["recover", "--keep-disks", "--accept-loss"];
    for other_value in [None, Some("of the other cluster")] {
        let archive = Archive::new();
        let production_dir = TempDir::new();
        let production = start_production(&production_dir, &archive);
        let table = ["klamm.table.enable=true", "klamm.table.flush.ms=1000"];
        let set = ["config", "set", "topic", "orders"];
        klamm(&production, &[&set[..], &table].concat()).expect("it is set");
        archive.await_listed("klamm.table.enable");
        let other_dir = TempDir::new();
        let other = start(&other_dir, &archive.url, &[]);
        klamm(&other, &["recover", "--force"]).expect("it is forced");
        if let Some(value) = other_value {
            archive_record(&other, value);
            await_rows(&other, 11);
        }
        other.client().create_topic("other", &ARCHIVED);
        archive.await_listed("\"other\"");
        assert_eq!(
            production.client().produce("orders", &batch(&[b"waits"])),
            Ok(10)
        );

        let refusal = klamm(&production, &TAKE_BACK[..2]).expect_err("records may be lost");
        assert!(refusal.contains("--accept-loss takes it back"), "{refusal}");
        let refusal = klamm(&production, &TAKE_BACK).expect_err("the other cluster runs");
        assert!(refusal.contains("may still be running"), "{refusal}");
        other.kill();
        klamm(&production, &TAKE_BACK).expect("the other cluster is silent");
        archive_record(&production, "later");
        await_rows(&production, 12);
        klamm(&production, &["archive", "verify", "orders"]).expect("it is complete");
        klamm(&production, &["cluster", "health", "--wait", "30s"]).expect("it is healthy");
        production.kill();

        // Without the manifest, a listing decides which objects count.
        std::fs::remove_dir_all(archive.dir.join("manifest")).expect("it exists");
        let last_dir = TempDir::new();
        let last = start(&last_dir, &archive.url, &[]);
        klamm(&last, &["recover", "--force"]).expect("the archive is complete");
        assert_eq!(last.client().values("orders", 0)[10..], ["waits", "later"]);
    }
}

#[test]
fn a_recovery_after_an_undone_takeover_finds_nothing_of_the_other_cluster() {
    let archive = Archive::new();
    let production_dir = TempDir::new();
    let production = start_production(&production_dir, &archive);
    let other_dir = TempDir::new();
    let other = start(&other_dir, &archive.url, &[("node.id", "2")]);
    klamm(&other, &["recover", "--force"]).expect("it is forced");
    klamm(&other, &["topic", "partitions", "orders", "2"]).expect("it grows");
    let file = other_dir.join("records.txt");
    std::fs::write(&file, "of the other cluster\n").expect("it can be written");
    let file = file.to_str().expect("it is text");
    let added = ["produce", "orders", "--partition", "1", "--file", file];
    klamm(&other, &added).expect("it is written");
    let reset = [
        "group",
        "reset",
        "app",
        "--topic",
        "orders",
        "--to",
        "7",
        "--execute",
    ];
    klamm(&other, &reset).expect("it is committed");
    let has_added_partition = || {
        let topics = std::fs::read_dir(archive.dir.join("manifest")).expect("it exists");
        topics
            .flatten()
            .any(|topic| topic.path().join("1/head.json").exists())
    };
    archive.await_listed("\"partitions\":2");
    eventually("the archive has the group and the partition", || {
        (archive.text("cluster/groups-2.json").contains("app") && has_added_partition())
            .then_some(())
    });
    other.kill();

    // Production has had no reason to look at the archive meanwhile.
    let take_back = ["recover", "--keep-disks", "--accept-loss", "--force"];
    klamm(&production, &take_back).expect("it is taken back");
    archive.await_listed("\"partitions\":1");
    assert!(!has_added_partition());
    production.kill();
    let last_dir = TempDir::new();
    let last = start(&last_dir, &archive.url, &[]);
    let report =
        klamm(&last, &["recover", "--force", "--output", "json"]).expect("the archive is complete");
    assert!(!report.contains("\"app\""), "{report}");
    assert_eq!(last.client().values("orders", 0).len(), 10);
}

fn await_rows(broker: &Broker, end: i64) {
    eventually("the records are rows", || {
        let status = klamm(broker, &["archive", "status", "--output", "json"]).ok()?;
        let status: serde_json::Value = serde_json::from_str(&status).ok()?;
        (status["partitions"][0]["table"]["end"] == end).then_some(())
    });
}

const DRILL: [(&str, &str); 1] = [("klamm.archive.lost.cluster", "drill")];

#[test]
fn a_drill_serves_the_records_of_a_running_cluster_which_notices_nothing() {
    let archive = Archive::new();
    let production_dir = TempDir::new();
    let production = start_production(&production_dir, &archive);
    let set = ["config", "set", "topic", "orders"];
    let table = ["klamm.table.enable=true", "klamm.table.flush.ms=1000"];
    klamm(&production, &[&set[..], &table].concat()).expect("it is set");
    archive.await_listed("klamm.table.enable");
    await_rows(&production, 10);

    // Production is frozen only so that each change of the archive would be one by the drill.
    production.process.signal(Signal::STOP);
    let before = archive.contents();
    let drill_dir = TempDir::new();
    let drill = start(&drill_dir, &archive.url, &DRILL);
    klamm(&drill, &["recover"]).expect("a drill does not wait for the owner's silence");
    assert_eq!(drill.client().values("orders", 0).len(), 10);
    assert_eq!(
        drill.client().produce("orders", &batch(&[b"of the drill"])),
        Ok(10)
    );
    klamm(&drill, &["archive", "verify", "orders"]).expect("it is complete");
    klamm(&drill, &["cluster", "health"]).expect("it is healthy");
    let status = klamm(&drill, &["cluster", "status"]).expect("it answers");
    assert!(status.contains("nothing is archived"), "{status}");
    let offsets = drill_dir.join("offsets.csv");
    std::fs::write(&offsets, "kafka_partition,kafka_offset\n0,7\n").expect("it can be written");
    let offsets = offsets.to_str().expect("it is text");
    for words in [
        &["erase", "orders", "--yes", "--offsets", offsets][..],
        &["recover", "--keep-disks", "--accept-loss", "--force"],
    ] {
        let refusal = klamm(&drill, words).expect_err("it would change the archive");
        assert!(refusal.contains("only reads the archive"), "{refusal}");
    }
    assert!(archive.contents() == before);

    production.process.signal(Signal::CONT);
    archive_record(&production, "later");
    drill.stop();
    let drill = start(&drill_dir, &archive.url, &DRILL);
    assert_eq!(
        drill.client().values("orders", 0)[9..],
        ["9", "of the drill"]
    );
    klamm(&drill, &["topic", "delete", "orders"]).expect("it exists");
    drill.stop();
    klamm(&production, &["archive", "verify", "orders"]).expect("it is complete");
    assert!(!archive.dir.join("deleted").exists());
}

#[test]
fn a_cluster_that_is_set_to_drill_with_its_own_archive_is_not_healthy() {
    let archive = Archive::new();
    let dir = TempDir::new();
    start_production(&dir, &archive).stop();
    let broker = start(&dir, &archive.url, &DRILL);
    broker.says("is not another cluster's archive");
    klamm(&broker, &["cluster", "health"]).expect_err("it archives nothing");
}
