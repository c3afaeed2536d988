//! Data directories that also contain files of others, or that belong to other brokers.

use std::path::Path;

use kafka_protocol::messages::{DeleteTopicsRequest, TopicName};

use crate::broker::{Broker, read, refuses, serve};
use crate::needs;
use crate::process::command;
use crate::requests::{batch, text};
use crate::support::{TempDir, eventually, files};

/// Copies a directory with its content.
pub(crate) fn copy_all(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).expect("it can be made");
    for entry in std::fs::read_dir(from).expect("it can be read") {
        let from = entry.expect("it can be read").path();
        let to = to.join(from.file_name().expect("it has a name"));
        match from.is_dir() {
            true => copy_all(&from, &to),
            false => drop(std::fs::copy(&from, &to).expect("it can be copied")),
        }
    }
}

/// Returns the names and contents of a directory's files, without subdirectories.
fn content(directory: &Path) -> Vec<(String, Vec<u8>)> {
    let names = files(directory, "").into_iter();
    let plain = names.filter(|name| directory.join(name).is_file());
    plain
        .map(|name| (name.clone(), read(&directory.join(name))))
        .collect()
}

#[test]
fn a_file_instead_of_a_directory_is_refused() {
    let dir = TempDir::new();
    std::fs::write(dir.data(), "mine").expect("it can be written");
    let path = dir.data().display().to_string();
    refuses(serve(&dir, &[]), &["log.dirs", &path]);
    assert_eq!(read(&dir.data()), b"mine");
}

#[test]
fn a_read_only_directory_is_refused() {
    let dir = TempDir::new();
    let serve = serve(&dir, &[]);
    needs::user_namespaces();
    let mut command = command("unshare");
    command.current_dir(dir.path());
    command.args(["--mount", "--map-root-user", "sh", "-c"]);
    command.arg("mkdir data && mount -t tmpfs -o ro tmpfs data && exec \"$0\" \"$@\"");
    command.arg(serve.get_program()).args(serve.get_args());
    refuses(command, &["log.dirs", "data", "Read-only file system"]);
}

#[test]
fn a_directory_with_other_files_is_refused_and_not_changed() {
    let check = |files: &[(&str, &str)], texts: &[&str]| {
        let dir = TempDir::new();
        std::fs::create_dir(dir.data()).expect("it can be made");
        for (name, content) in files {
            std::fs::write(dir.data().join(name), content).expect("it can be written");
        }
        let before = content(&dir.data());
        refuses(serve(&dir, &[]), texts);
        assert_eq!(content(&dir.data()), before);
    };
    check(&[("holiday.jpg", "JFIF")], &["not empty", "holiday.jpg"]);
    let of_kafka = "version=1\ncluster.id=MkU3OEVBNTcwNTJENDM2Qg\nnode.id=1\ndirectory.id=JsSWBcZmSUGRlTbHxeJtpg\n";
    check(
        &[
            ("meta.properties", of_kafka),
            (".kafka_cleanshutdown", "{\"version\":0}"),
        ],
        &["not a log directory of Klamm", "klamm.journal"],
    );
    let with_zookeeper = "version=0\nbroker.id=7\n";
    for identity in [of_kafka, with_zookeeper] {
        check(
            &[
                ("meta.properties", identity),
                ("recovery-point-offset-checkpoint", "0\n0\n"),
            ],
            &["Apache Kafka's data", "klamm mirror"],
        );
    }
    check(
        &[("meta.properties", "cluster.id=\0\0")],
        &["meta.properties"],
    );
}

#[test]
fn files_of_a_deleted_topic_are_removed_after_the_next_start() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[]);
    let mut client = broker.client();
    client.create_topic("orders", &[]);
    assert_eq!(client.produce("orders", &batch(&[b"a"])), Ok(0));
    let request = DeleteTopicsRequest::default()
        .with_topic_names(vec![TopicName(text("orders"))])
        .with_timeout_ms(10_000);
    assert_eq!(client.call(4, &request).responses[0].error_code, 0);
    // They are kept for log.segment.delete.delay.ms.
    assert_eq!(files(&dir.data(), "-delete").len(), 1);
    broker.kill();
    let broker = Broker::start(&dir, &[]);
    let mut client = broker.client();
    client.create_topic("orders", &[]);
    assert_eq!(client.produce("orders", &batch(&[b"b"])), Ok(0));
    eventually("the old files are removed", || {
        files(&dir.data(), "-delete").is_empty().then_some(())
    });
    assert_eq!(client.values("orders", 0), ["b"]);
    broker.stop();
}

#[test]
fn files_of_others_beside_the_partitions_are_not_deleted() {
    let dir = TempDir::new();
    let soon = [("log.segment.delete.delay.ms", "0")];
    let start = || Broker::start(&dir, &soon);
    let broker = start();
    let mut client = broker.client();
    client.create_topic("orders", &[]);
    assert_eq!(client.produce("orders", &batch(&[b"a"])), Ok(0));
    broker.stop();
    let data = dir.data();
    let copies = ["orders-0-copy", "orders_old-0", "orders-1"];
    for copy in copies {
        copy_all(&data.join("orders-0"), &data.join(copy));
    }
    for folder in ["notes-copy", "x-delete", "notes-2024"] {
        std::fs::create_dir(data.join(folder)).expect("it can be made");
        std::fs::write(data.join(folder).join("readme.txt"), "mine").expect("it can be written");
    }
    let log = "00000000000000000000.log";
    let original = read(&data.join("orders-0").join(log));
    let check = || {
        for copy in copies {
            assert_eq!(read(&data.join(copy).join(log)), original, "{copy}");
        }
        for folder in ["notes-copy", "x-delete", "notes-2024"] {
            assert_eq!(read(&data.join(folder).join("readme.txt")), b"mine");
        }
    };
    let broker = start();
    let mut client = broker.client();
    assert_eq!(client.values("orders", 0), ["a"]);
    check();
    // The copied directories also contain the topic's ID.
    let request = DeleteTopicsRequest::default()
        .with_topic_names(vec![TopicName(text("orders"))])
        .with_timeout_ms(10_000);
    assert_eq!(client.call(4, &request).responses[0].error_code, 0);
    eventually("only the topic's own files are deleted", || {
        let left = files(&data, "-delete");
        (left == ["x-delete"] && !data.join("orders-0").exists()).then_some(())
    });
    check();
    broker.stop();
    let broker = start();
    check();
    broker.stop();
}

#[test]
fn a_directory_of_another_broker_or_cluster_is_refused() {
    let dir = TempDir::new();
    Broker::start(&dir, &[("node.id", "5")]).stop();
    refuses(
        serve(&dir, &[("node.id", "6")]),
        &[
            "the data belongs to broker 5",
            "node.id is 6",
            "set node.id=5",
        ],
    );
    // Without the setting, the broker uses the ID from its data.
    Broker::start(&dir, &[]).process.says("broker 5 of cluster");
    let other = dir.join("other").display().to_string();
    Broker::start(&dir, &[("log.dirs", &other), ("node.id", "5")]).stop();
    let both = format!("{},{other}", dir.data().display());
    refuses(
        serve(&dir, &[("log.dirs", &both)]),
        &["belongs to another cluster", &other],
    );
}

#[test]
fn a_directory_in_use_is_refused_and_its_broker_keeps_running() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[]);
    let path = dir.data().display().to_string();
    refuses(
        serve(&dir, &[]),
        &["another klamm process uses this log directory", &path],
    );
    broker.client().create_topic("t", &[]);
    broker.assert_no_errors();
    broker.stop();
}

#[test]
fn a_damaged_identity_file_is_reported() {
    let dir = TempDir::new();
    Broker::start(&dir, &[]).stop();
    let path = dir.data().join("meta.properties");
    let whole = read(&path);
    for damaged in [&b"\xff\xfe\x00"[..], b"", &whole[..whole.len() / 2]] {
        std::fs::write(&path, damaged).expect("it can be written");
        refuses(serve(&dir, &[]), &["meta.properties"]);
    }
    std::fs::write(&path, &whole).expect("it can be written");
    Broker::start(&dir, &[]).stop();
}
