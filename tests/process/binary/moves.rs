//! Moves replicas between the disks of a broker, also while clients use them, while the broker is
//! killed, and with a full disk.

use std::path::{Path, PathBuf};

use kafka_protocol::messages::alter_replica_log_dirs_request::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic,
};
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::{
    AlterReplicaLogDirsRequest, DescribeLogDirsRequest, FindCoordinatorRequest, GroupId,
    OffsetCommitRequest, OffsetFetchRequest, TopicName,
};

use crate::binary::directories::copy_all;
use crate::binary::small_disk::SmallDisk;
use crate::broker::{Broker, refuses, serve};
use crate::client::Client;
use crate::requests::{batch, idempotent_batch, produce_request, text};
use crate::support::{Draw, TempDir, eventually, files};

const LOG_DIR_NOT_FOUND: i16 = 57;
const KAFKA_STORAGE_ERROR: i16 = 56;
const UNKNOWN_TOPIC_OR_PARTITION: i16 = 3;
const NOT_LEADER_OR_FOLLOWER: i16 = 6;

/// Requests a move. Returns the error code.
pub(crate) fn alter(client: &mut Client, (topic, partition): (&str, i32), to: &Path) -> i16 {
    let topic = AlterReplicaLogDirTopic::default()
        .with_name(TopicName(text(topic)))
        .with_partitions(vec![partition]);
    let dir = AlterReplicaLogDir::default()
        .with_path(text(to.to_str().expect("the path is text")))
        .with_topics(vec![topic]);
    let request = AlterReplicaLogDirsRequest::default().with_dirs(vec![dir]);
    let answer = client.call(2, &request);
    answer.results[0].partitions[0].error_code
}

/// The log directory of a replica, and the one that it is moving to.
#[derive(Debug, Default, PartialEq)]
struct ReplicaDirectory {
    current: Option<PathBuf>,
    future: Option<PathBuf>,
}

fn place(client: &mut Client, (topic, partition): (&str, i32)) -> ReplicaDirectory {
    let request = DescribeLogDirsRequest::default().with_topics(None);
    let mut place = ReplicaDirectory::default();
    for dir in client.call(4, &request).results {
        let path = PathBuf::from(dir.log_dir.to_string());
        let mut topics = dir.topics.iter().filter(|found| **found.name == *topic);
        let found = topics.find_map(|topic| {
            let mut partitions = topic.partitions.iter();
            partitions.find(|found| found.partition_index == partition)
        });
        match found {
            Some(found) if found.is_future_key => place.future = Some(path),
            Some(_) => place.current = Some(path),
            None => {}
        }
    }
    place
}

pub(crate) fn arrives(client: &mut Client, partition: (&str, i32), to: &Path) {
    let there = ReplicaDirectory {
        current: Some(to.to_owned()),
        future: None,
    };
    eventually("the replica has moved", || {
        (place(client, partition) == there).then_some(())
    });
}

/// The log directories of a broker with two disks.
struct Disks {
    dir: TempDir,
    paths: [PathBuf; 2],
}

impl Disks {
    fn new() -> Self {
        let dir = TempDir::new();
        let paths = ["a", "b"].map(|name| dir.join(name));
        Self { dir, paths }
    }

    fn start(&self, settings: &[(&str, &str)]) -> Broker {
        let paths = self.paths.each_ref().map(|path| path.display().to_string());
        let paths = paths.join(",");
        let mut all = vec![("log.dirs", paths.as_str())];
        all.extend(settings);
        Broker::start(&self.dir, &all)
    }

    /// The log directory that does not have the partition.
    fn other(&self, client: &mut Client, partition: (&str, i32)) -> PathBuf {
        let current = place(client, partition).current;
        let mut paths = self.paths.iter();
        let other = paths.find(|path| Some(*path) != current.as_ref());
        other.expect("there are two").clone()
    }
}

#[test]
fn a_replica_moves_with_its_records_and_is_found_there_after_a_restart() {
    let disks = Disks::new();
    let broker = disks.start(&[]);
    let mut client = broker.client();
    client.create_topic("t", &[("segment.bytes", "1048576")]);
    let value = vec![b'x'; 100_000];
    for _ in 0..100 {
        client
            .produce("t", &batch(&[&value]))
            .expect("it is appended");
    }
    let before = client.read_all("t", 0);
    let to = disks.other(&mut client, ("t", 0));
    assert_eq!(alter(&mut client, ("t", 0), &to), 0);
    arrives(&mut client, ("t", 0), &to);
    assert_eq!(client.read_all("t", 0), before);
    assert_eq!(client.produce("t", &batch(&[b"more"])), Ok(100));
    // A move to the current directory succeeds.
    assert_eq!(alter(&mut client, ("t", 0), &to), 0);
    for path in &disks.paths {
        eventually("the old files are deleted", || {
            files(path, "-delete").is_empty().then_some(())
        });
        assert_eq!(path.join("t-0").exists(), *path == to);
    }
    broker.assert_no_errors();
    broker.stop();
    let broker = disks.start(&[]);
    let mut client = broker.client();
    arrives(&mut client, ("t", 0), &to);
    assert_eq!(client.read_all("t", 0).len(), 101);
    broker.assert_no_errors();
    broker.stop();
}

#[test]
fn invalid_moves_are_refused_and_a_future_replica_is_created_in_the_requested_directory() {
    let disks = Disks::new();
    let broker = disks.start(&[]);
    let mut client = broker.client();
    let [a, b] = &disks.paths;
    let unknown = [("t", 0), ("t", 1), ("t", 2), ("t", -1), ("no topic", 0)];
    for partition in unknown {
        let error = alter(&mut client, partition, b);
        assert_eq!(error, UNKNOWN_TOPIC_OR_PARTITION, "{partition:?}");
    }
    assert_eq!(client.try_create_topic("t", 3, &[]).0, 0);
    for partition in 0..3 {
        arrives(&mut client, ("t", partition), b);
    }
    for path in [&disks.dir.join("c"), Path::new("a"), Path::new("")] {
        assert_eq!(alter(&mut client, ("t", 0), path), LOG_DIR_NOT_FOUND);
    }
    let metadata = alter(&mut client, ("__cluster_metadata", 0), a);
    assert_eq!(metadata, UNKNOWN_TOPIC_OR_PARTITION);
    broker.assert_no_errors();
}

#[test]
fn a_throttled_move_is_shown_can_be_cancelled_and_continues_after_a_restart() {
    let disks = Disks::new();
    let slow = [("replica.alter.log.dirs.io.max.bytes.per.second", "100000")];
    let broker = disks.start(&slow);
    let mut client = broker.client();
    client.create_topic("t", &[("segment.bytes", "1048576")]);
    let value = vec![b'x'; 900_000];
    for _ in 0..20 {
        client
            .produce("t", &batch(&[&value]))
            .expect("it is appended");
    }
    let current = place(&mut client, ("t", 0)).current.expect("it exists");
    let to = disks.other(&mut client, ("t", 0));
    let under_way = ReplicaDirectory {
        current: Some(current.clone()),
        future: Some(to.clone()),
    };
    let await_copy = || {
        eventually("the copy has begun", || {
            let copies = files(&to, "-copy");
            let copy = copies.first().map(|copy| to.join(copy));
            copy.filter(|copy| copy.join("klamm.moved").exists())
        })
    };
    assert_eq!(alter(&mut client, ("t", 0), &to), 0);
    assert_eq!(place(&mut client, ("t", 0)), under_way);
    // Otherwise this copy could appear later, and be taken for that of the second move.
    await_copy();
    assert_eq!(alter(&mut client, ("t", 0), &current), 0);
    arrives(&mut client, ("t", 0), &current);
    eventually("the unfinished copy is deleted", || {
        files(&to, "-copy").is_empty().then_some(())
    });
    assert_eq!(alter(&mut client, ("t", 0), &to), 0);
    await_copy();
    assert_eq!(place(&mut client, ("t", 0)), under_way);
    broker.assert_no_errors();
    broker.kill();
    let broker = disks.start(&[]);
    let mut client = broker.client();
    arrives(&mut client, ("t", 0), &to);
    assert_eq!(client.read_all("t", 0).len(), 20);
    broker.assert_no_errors();
    broker.stop();
}

#[test]
fn a_full_disk_keeps_a_replica_where_it_is() {
    let disk = SmallDisk::mount(40);
    let roomy = disk.dir.join("roomy");
    let dirs = format!("{},{}", roomy.display(), disk.dir.data().display());
    let broker = disk.start(&[("log.dirs", &dirs)]);
    let mut client = broker.client();
    assert_eq!(
        alter(&mut client, ("t", 0), &roomy),
        UNKNOWN_TOPIC_OR_PARTITION
    );
    client.create_topic("t", &[("segment.bytes", "1048576")]);
    let value = vec![b'x'; 900_000];
    for _ in 0..40 {
        client
            .produce("t", &batch(&[&value]))
            .expect("it is appended");
    }
    assert_eq!(alter(&mut client, ("t", 0), &disk.dir.data()), 0);
    let said = broker.says("the replica cannot be moved, and stays in its log directory");
    assert!(said.contains("too little free space"), "{said}");
    arrives(&mut client, ("t", 0), &roomy);
    assert_eq!(files(&disk.path(""), "-copy"), [""; 0]);
    assert_eq!(client.read_all("t", 0).len(), 40);
    assert_eq!(client.produce("t", &batch(&[b"more"])), Ok(40));
    broker.stop();
}

#[test]
fn a_manual_copy_of_a_partition_on_another_disk_is_not_removed() {
    let disks = Disks::new();
    let broker = disks.start(&[]);
    let mut client = broker.client();
    client.create_topic("t", &[]);
    client
        .produce("t", &batch(&[b"a"]))
        .expect("it is appended");
    let to = disks.other(&mut client, ("t", 0));
    assert_eq!(alter(&mut client, ("t", 0), &to), 0);
    arrives(&mut client, ("t", 0), &to);
    broker.stop();
    let [a, b] = disks.paths.each_ref().map(|path| path.join("t-0"));
    match a.exists() {
        true => copy_all(&a, &b),
        false => copy_all(&b, &a),
    }
    let paths = disks
        .paths
        .each_ref()
        .map(|path| path.display().to_string());
    refuses(
        serve(&disks.dir, &[("log.dirs", &paths.join(","))]),
        &["exists in two log directories", "t-0"],
    );
    assert!(a.exists() && b.exists());
}

fn commit(client: &mut Client, offset: i64) {
    let partition = OffsetCommitRequestPartition::default().with_committed_offset(offset);
    let topic = OffsetCommitRequestTopic::default()
        .with_name(TopicName(text("t")))
        .with_partitions(vec![partition]);
    let request = OffsetCommitRequest::default()
        .with_group_id(GroupId(text("g")))
        .with_generation_id_or_member_epoch(-1)
        .with_topics(vec![topic]);
    eventually("the coordinator responds", || {
        let answer = client.call(8, &request);
        (answer.topics[0].partitions[0].error_code == 0).then_some(())
    });
}

fn committed(client: &mut Client) -> i64 {
    let topic = OffsetFetchRequestTopic::default()
        .with_name(TopicName(text("t")))
        .with_partition_indexes(vec![0]);
    let request = OffsetFetchRequest::default()
        .with_group_id(GroupId(text("g")))
        .with_topics(Some(vec![topic]));
    eventually("the coordinator responds", || {
        let answer = client.call(7, &request);
        (answer.error_code == 0).then(|| answer.topics[0].partitions[0].committed_offset)
    })
}

#[test]
fn committed_offsets_move_with_their_partition() {
    let disks = Disks::new();
    let broker = disks.start(&[]);
    let mut client = broker.client();
    client.create_topic("t", &[]);
    let request = FindCoordinatorRequest::default().with_key(text("g"));
    eventually("the coordinator responds", || {
        (client.call(3, &request).error_code == 0).then_some(())
    });
    commit(&mut client, 42);
    for partition in 0..2 {
        let partition = ("__consumer_offsets", partition);
        let to = disks.other(&mut client, partition);
        assert_eq!(alter(&mut client, partition, &to), 0);
        arrives(&mut client, partition, &to);
    }
    assert_eq!(committed(&mut client), 42);
    commit(&mut client, 43);
    broker.kill();
    let broker = disks.start(&[]);
    assert_eq!(committed(&mut broker.client()), 43);
    broker.assert_no_errors();
    broker.stop();
}

/// A producer that repeats each batch until it is acknowledged, as real clients do.
struct Producer {
    id: i64,
    acknowledged: i32,
}

impl Producer {
    fn step(&mut self, client: &mut Client) {
        let value = value(self.acknowledged);
        let batch = idempotent_batch(self.id, self.acknowledged, &[value.as_bytes()]);
        eventually("it is appended", || {
            let request = produce_request("t", 0, -1, &batch);
            client.send_produce(&request).expect("the broker runs");
            match client.receive_produced().expect("the broker runs") {
                Ok(offset) => {
                    assert_eq!(
                        offset,
                        i64::from(self.acknowledged),
                        "one batch, one offset"
                    );
                    Some(())
                }
                // The partition is closed for a moment.
                Err(NOT_LEADER_OR_FOLLOWER | KAFKA_STORAGE_ERROR) => None,
                Err(error) => panic!("{error}"),
            }
        });
        self.acknowledged += 1;
    }
}

fn value(sequence: i32) -> String {
    let filling = "-".repeat(usize::try_from(sequence * 37 % 50_000).expect("it is not negative"));
    format!("{sequence} {filling}")
}

#[test]
fn acknowledged_records_survive_kills_and_stops_while_a_replica_moves_back_and_forth() {
    const KILLS: u64 = 30;
    let disks = Disks::new();
    let settings = [
        ("log.segment.bytes", "1048576"),
        ("replica.high.watermark.checkpoint.interval.ms", "10"),
        ("log.flush.interval.ms", "10"),
    ];
    let mut draw = Draw(7);
    let mut broker = disks.start(&settings);
    let mut client = broker.client();
    client.create_topic("t", &[]);
    let mut producer = Producer {
        id: client.producer_id(),
        acknowledged: 0,
    };
    let mut seen = std::collections::BTreeSet::new();
    for _ in 0..KILLS {
        let to = disks.paths[draw.below(2) as usize].clone();
        for _ in 0..draw.below(20) {
            producer.step(&mut client);
        }
        alter(&mut client, ("t", 0), &to);
        for _ in 0..draw.below(20) {
            producer.step(&mut client);
        }
        match draw.below(3) {
            0 => drop(broker.stop()),
            _ => broker.kill(),
        }
        broker = disks.start(&settings);
        client = broker.client();
        let held = disks.paths.iter().filter(|path| path.join("t-0").exists());
        let held: Vec<_> = held.cloned().collect();
        assert_eq!(held.len(), 1, "{held:?}");
        seen.extend(held);
    }
    assert_eq!(seen.len(), 2, "the replica has moved");
    producer.step(&mut client);
    eventually("the last move is complete", || {
        place(&mut client, ("t", 0)).future.is_none().then_some(())
    });
    let values = client.values("t", 0);
    assert_eq!(values.len(), producer.acknowledged as usize);
    for (sequence, read) in (0..).zip(values) {
        assert_eq!(read, value(sequence));
    }
    broker.assert_no_errors();
    broker.stop();
}
