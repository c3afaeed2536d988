//! Several log directories.

use kafka_protocol::messages::DescribeLogDirsRequest;

use crate::broker::{Broker, refuses, serve};
use crate::requests::batch;
use crate::support::{TempDir, files};

const PARTITIONS: i32 = 6;

fn dirs_of(dir: &TempDir, names: &[&str]) -> String {
    let paths = names
        .iter()
        .map(|name| dir.join(name).display().to_string());
    paths.collect::<Vec<_>>().join(",")
}

fn fill(broker: &Broker) {
    let mut client = broker.client();
    assert_eq!(client.try_create_topic("t", PARTITIONS, &[]).0, 0);
    for partition in 0..PARTITIONS {
        let value = format!("of {partition}");
        let appended = client.try_produce("t", partition, &batch(&[value.as_bytes()]));
        assert_eq!(appended.expect("an answer"), Ok(0));
    }
}

fn check(broker: &Broker) {
    let mut client = broker.client();
    for partition in 0..PARTITIONS {
        assert_eq!(client.values("t", partition), [format!("of {partition}")]);
    }
}

#[test]
fn partitions_are_distributed_and_found_in_any_order_of_directories() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[("log.dirs", &dirs_of(&dir, &["a", "b", "c"]))]);
    fill(&broker);
    broker.stop();
    for name in ["a", "b", "c"] {
        let held = (0..PARTITIONS)
            .filter(|partition| dir.join(name).join(format!("t-{partition}")).exists());
        assert!(
            held.count() >= 1,
            "{name} holds {:?}",
            files(&dir.join(name), "")
        );
    }
    let broker = Broker::start(&dir, &[("log.dirs", &dirs_of(&dir, &["c", "a", "b"]))]);
    check(&broker);
    broker.kill();
    // Add another directory.
    let broker = Broker::start(&dir, &[("log.dirs", &dirs_of(&dir, &["d", "c", "a", "b"]))]);
    check(&broker);
    broker.assert_no_errors();
    broker.stop();
}

#[test]
fn a_missing_disk_is_detected() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[("log.dirs", &dirs_of(&dir, &["a", "b", "c"]))]);
    fill(&broker);
    broker.stop();
    for missing in ["a", "b", "c"] {
        let left: Vec<_> = ["a", "b", "c"]
            .into_iter()
            .filter(|name| *name != missing)
            .collect();
        let missed = dir.join(missing).display().to_string();
        refuses(
            serve(&dir, &[("log.dirs", &dirs_of(&dir, &left))]),
            &[&missed],
        );
        // An empty directory in its place, as if the disk were not mounted.
        let away = dir.join("away");
        std::fs::rename(dir.join(missing), &away).expect("it can be moved");
        std::fs::create_dir(dir.join(missing)).expect("it can be made");
        refuses(
            serve(&dir, &[("log.dirs", &dirs_of(&dir, &["a", "b", "c"]))]),
            &[&missed],
        );
        std::fs::remove_dir_all(dir.join(missing)).expect("it can be removed");
        std::fs::rename(&away, dir.join(missing)).expect("it can be moved");
    }
    let broker = Broker::start(&dir, &[("log.dirs", &dirs_of(&dir, &["a", "b", "c"]))]);
    check(&broker);
}

#[test]
fn without_the_disk_that_held_the_metadata_the_other_partitions_are_not_given_up() {
    let dir = TempDir::new();
    let both = dirs_of(&dir, &["a", "b"]);
    let broker = Broker::start(&dir, &[("log.dirs", &both)]);
    fill(&broker);
    broker.stop();
    let has_metadata = |name: &&str| dir.join(name).join("__cluster_metadata-0").exists();
    let (lost, left) = match has_metadata(&"a") {
        true => ("a", "b"),
        false => ("b", "a"),
    };
    let away = dir.join("away");
    std::fs::rename(dir.join(lost), &away).expect("it can be moved");
    let only_left = dirs_of(&dir, &[left]);
    let lost_path = dir.join(lost).display().to_string();
    let advice = [
        "__cluster_metadata-0",
        "klamm recover",
        "nothing was changed",
    ];
    refuses(serve(&dir, &[("log.dirs", &only_left)]), &advice);
    refuses(serve(&dir, &[("log.dirs", &only_left)]), &[&lost_path]);

    // An operator gives the lost disk up.
    let list = dir.join(left).join("klamm.directories");
    let known = std::fs::read_to_string(&list).expect("it is text");
    let kept = known.lines().filter(|line| !line.ends_with(&lost_path));
    let kept: String = kept.map(|line| format!("{line}\n")).collect();
    std::fs::write(&list, kept).expect("it can be written");
    let before = files(&dir.join(left), "");
    refuses(serve(&dir, &[("log.dirs", &only_left)]), &advice);
    // An empty disk in place of the lost one does not help.
    refuses(serve(&dir, &[("log.dirs", &both)]), &advice);
    assert_eq!(files(&dir.join(left), ""), before);
    assert!(!dir.join(lost).exists());

    // The disk is found again.
    std::fs::rename(&away, dir.join(lost)).expect("it can be moved");
    let broker = Broker::start(&dir, &[("log.dirs", &both)]);
    check(&broker);
    broker.stop();

    // The other disk is given up: its partitions start empty.
    std::fs::rename(dir.join(left), &away).expect("it can be moved");
    std::fs::remove_file(dir.join(lost).join("klamm.directories")).expect("it exists");
    let broker = Broker::start(&dir, &[("log.dirs", &dirs_of(&dir, &[lost]))]);
    let mut client = broker.client();
    let sizes = (0..PARTITIONS).map(|partition| client.values("t", partition).len());
    let sizes: Vec<_> = sizes.collect();
    assert!(sizes.contains(&0) && sizes.contains(&1), "{sizes:?}");
}

#[test]
fn log_directories_are_described_with_absolute_paths() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[("log.dirs", "a")]);
    let request = DescribeLogDirsRequest::default().with_topics(None);
    let answer = broker.client().call(4, &request);
    let path = dir.join("a").display().to_string();
    assert_eq!(answer.results[0].log_dir.to_string(), path);
    broker.stop();
}
