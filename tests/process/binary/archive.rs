//! Records that were deleted from the local disk are read from the archive: in a directory or a
//! bucket, and despite failures.

use std::path::Path;

use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{BrokerId, FetchRequest, ListOffsetsRequest, TopicName};
use klamm_model::record_batch::BatchBuilder;
use klamm_model::{RecordBatch, Timestamp};
use rdkafka::producer::Producer;

use crate::binary::admin_port::{SOMEWHERE, port_of, scrape};
use crate::broker::Broker;
use crate::client::Client;
use crate::requests::{OFFSET_OUT_OF_RANGE, Read, batch, text};
use crate::s3_server::S3Server;
use crate::support::{TempDir, eventually, files};
use crate::transactional;

const SOON: [(&str, &str); 4] = [
    ("log.retention.check.interval.ms", "50"),
    ("log.initial.task.delay.ms", "0"),
    ("log.segment.delete.delay.ms", "0"),
    ("klamm.archive.interval.ms", "1000"),
];

/// Settings of a topic that keeps only its active segment on disk.
const ARCHIVED: [(&str, &str); 4] = [
    ("remote.storage.enable", "true"),
    // The records have timestamps of 2023.
    ("retention.ms", "-1"),
    ("internal.segment.bytes", "10000"),
    ("local.retention.bytes", "0"),
];

/// Special timestamps in ListOffsets requests.
const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;
pub(crate) const EARLIEST_LOCAL: i64 = -4;
pub(crate) const LATEST_ARCHIVED: i64 = -5;

/// Timestamp of the first record; each further record is one second later.
const BEGINNING: i64 = 1_700_000_000_000;

fn of_second(second: i64, value: &[u8]) -> RecordBatch {
    let mut batch = BatchBuilder::new();
    let time = Timestamp(BEGINNING + second * 1000);
    batch.append(time, Some(&second.to_be_bytes()), Some(value), &[]);
    batch.build()
}

/// Appends records of several hundred bytes. The first has the timestamp of second `from`.
fn fill(client: &mut Client, topic: &str, from: i64, count: i64) {
    for second in from..from + count {
        let value = format!("{second} {}", "x".repeat(600));
        let appended = client.produce(topic, &of_second(second, value.as_bytes()));
        assert_eq!(appended, Ok(second));
    }
}

pub(crate) fn offset_of(client: &mut Client, topic: &str, timestamp: i64) -> Result<i64, i16> {
    let partition = ListOffsetsPartition::default().with_timestamp(timestamp);
    let topic = ListOffsetsTopic::default()
        .with_name(TopicName(text(topic)))
        .with_partitions(vec![partition]);
    let request = ListOffsetsRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_topics(vec![topic]);
    let answer = client.call(9, &request);
    let found = &answer.topics[0].partitions[0];
    match found.error_code {
        0 => Ok(found.offset),
        code => Err(code),
    }
}

/// Waits until the disk no longer contains the records before this offset.
fn wait_until_gone(client: &mut Client, topic: &str, before: i64) {
    eventually("records leave the disk", || {
        let start = offset_of(client, topic, EARLIEST_LOCAL);
        (start >= Ok(before)).then_some(())
    });
}

fn check_all(read: &[Read], count: i64) {
    let offsets: Vec<_> = read.iter().map(|read| read.offset).collect();
    assert_eq!(offsets, (0..count).collect::<Vec<_>>());
    for (read, second) in read.iter().zip(0_i64..) {
        assert_eq!(read.key.as_deref(), Some(&second.to_be_bytes()[..]));
        assert!(read.value.starts_with(format!("{second} ").as_bytes()));
    }
}

#[test]
fn records_behind_an_open_transaction_count_as_waiting() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[&SOON[..], &[SOMEWHERE]].concat());
    for topic in transactional::TOPICS {
        broker.client().create_topic(topic, &ARCHIVED);
    }
    let producer = transactional::producer(&[broker.port()], "slow");
    transactional::send(&producer, "open").expect("it is written");
    let seconds = || scrape(port_of(&broker.process))["klamm_archive_freshness_seconds"];
    eventually("they wait", || (seconds() > 1.0).then_some(()));
    let committed = producer.commit_transaction(transactional::LIMIT);
    committed.expect("it is committed");
    eventually("they are archived", || (seconds() <= 0.0).then_some(()));
}

#[test]
fn consumers_can_read_records_that_are_only_in_the_archive() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &SOON);
    let mut client = broker.client();
    client.create_topic("t", &ARCHIVED);
    fill(&mut client, "t", 0, 100);
    wait_until_gone(&mut client, "t", 80);
    eventually("the files of these records are deleted", || {
        (files(&dir.data().join("t-0"), ".log").len() <= 4).then_some(())
    });
    check_all(&client.read_all("t", 0), 100);

    assert_eq!(offset_of(&mut client, "t", EARLIEST), Ok(0));
    let archived = offset_of(&mut client, "t", LATEST_ARCHIVED).expect("it is known");
    assert!(archived >= 79, "{archived}");
    for second in [0, 7, 55, 79, 99] {
        let time = BEGINNING + second * 1000;
        assert_eq!(offset_of(&mut client, "t", time), Ok(second));
        assert_eq!(offset_of(&mut client, "t", time - 1), Ok(second));
    }
    broker.assert_no_errors();
    broker.kill();
    let broker = Broker::start(&dir, &SOON);
    let mut client = broker.client();
    check_all(&client.read_all("t", 0), 100);
    fill(&mut client, "t", 100, 100);
    wait_until_gone(&mut client, "t", 180);
    check_all(&client.read_all("t", 0), 200);
    broker.assert_no_errors();
    broker.stop();
}

#[test]
fn records_of_the_active_segment_are_archived_after_a_while() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &SOON);
    let mut client = broker.client();
    client.create_topic("t", &[("remote.storage.enable", "true")]);
    client.produce("t", &batch(&[b"a", b"b"])).expect("taken");
    eventually("both records are archived", || {
        (offset_of(&mut client, "t", LATEST_ARCHIVED) == Ok(1)).then_some(())
    });
    let objects = objects(&dir.data().join("archive"), ".log");
    assert_eq!(objects.len(), 1, "{objects:?}");
    broker.assert_no_errors();
}

#[test]
fn busy_partitions_do_not_prevent_the_archiving_of_others() {
    let dir = TempDir::new();
    let slow = [("remote.log.manager.copy.max.bytes.per.second", "50000")];
    let broker = Broker::start(&dir, &[&SOON[..], &slow].concat());
    let mut client = broker.client();
    let topics = ["a", "b", "c", "d", "e", "f"];
    for topic in topics {
        client.create_topic(topic, &ARCHIVED);
    }
    let mut next = 0;
    eventually("each has something in the archive", || {
        for topic in topics {
            fill(&mut client, topic, next, 10);
        }
        next += 10;
        let mut is_archived =
            |topic| matches!(offset_of(&mut client, topic, LATEST_ARCHIVED), Ok(0..));
        topics.into_iter().all(&mut is_archived).then_some(())
    });
    broker.assert_no_errors();
}

#[test]
fn deleted_records_are_also_deleted_from_the_archive() {
    let dir = TempDir::new();
    let settings = [&SOON[..], &[("klamm.archive.delete.delay.ms", "0")]].concat();
    let broker = Broker::start(&dir, &settings);
    let mut client = broker.client();
    client.create_topic("t", &ARCHIVED);
    fill(&mut client, "t", 0, 100);
    wait_until_gone(&mut client, "t", 80);
    let before = objects(&dir.data().join("archive"), ".log").len();
    assert_eq!(client.delete_records("t", 50), (0, 50));
    assert_eq!(offset_of(&mut client, "t", EARLIEST), Ok(50));
    assert_eq!(client.fetch("t", 0, 49).error, OFFSET_OUT_OF_RANGE);
    let left = client.read_all("t", 0);
    assert_eq!(left.first().map(|read| read.offset), Some(50));
    assert_eq!(left.len(), 50);
    eventually("objects of deleted records are deleted", || {
        let now = objects(&dir.data().join("archive"), ".log").len();
        (now < before).then_some(())
    });
    broker.assert_no_errors();
}

#[test]
fn a_partially_deleted_batch_is_archived_completely() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &SOON);
    let mut client = broker.client();
    client.create_topic("t", &ARCHIVED);
    client
        .produce("t", &batch(&[b"0", b"1", b"2", b"3"]))
        .expect("taken");
    assert_eq!(client.delete_records("t", 2), (0, 2));
    for second in 4..100 {
        let value = format!("{second} {}", "x".repeat(600));
        let appended = client.produce("t", &of_second(second, value.as_bytes()));
        assert_eq!(appended, Ok(second));
    }
    wait_until_gone(&mut client, "t", 80);
    let read = client.read_all("t", 0);
    let offsets: Vec<_> = read.iter().map(|read| read.offset).collect();
    assert_eq!(offsets, (2..100).collect::<Vec<_>>());
    broker.assert_no_errors();
}

#[test]
fn retention_limits_include_the_archive() {
    let dir = TempDir::new();
    let settings = [&SOON[..], &[("klamm.archive.delete.delay.ms", "0")]].concat();
    let broker = Broker::start(&dir, &settings);
    let mut client = broker.client();
    let whole = [&ARCHIVED[..], &[("retention.bytes", "30000")]].concat();
    client.create_topic("t", &whole);
    fill(&mut client, "t", 0, 200);
    let left = eventually("old records leave the archive", || {
        let start = offset_of(&mut client, "t", EARLIEST).expect("it is known");
        if start < 130 {
            return None;
        }
        let read = client.try_read_from("t", 0, start);
        // Retention may delete more during the read, which then fails.
        if offset_of(&mut client, "t", EARLIEST) != Ok(start) {
            return None;
        }
        let left = read.expect("all records from the start are readable");
        assert_eq!(left[0].offset, start);
        Some(left)
    });
    assert!(left.len() >= 40, "30,000 bytes are kept: {}", left.len());
    broker.assert_no_errors();
}

/// Returns the names of an archive's objects in a directory.
fn objects(directory: &Path, suffix: &str) -> Vec<String> {
    let mut found = Vec::new();
    let mut folders = vec![directory.to_owned()];
    while let Some(folder) = folders.pop() {
        let Ok(entries) = std::fs::read_dir(&folder) else {
            continue;
        };
        for entry in entries.map_while(Result::ok) {
            let path = entry.path();
            let name = path.to_string_lossy().into_owned();
            match path.is_dir() {
                true => folders.push(path),
                false if name.ends_with(suffix) => found.push(name),
                false => {}
            }
        }
    }
    found
}

fn start_with_bucket(dir: &TempDir, server: &S3Server) -> Broker {
    let bucket = server.settings();
    let bucket = bucket.iter().map(|(name, value)| (*name, value.as_str()));
    let settings: Vec<_> = SOON.into_iter().chain(bucket).collect();
    Broker::start(dir, &settings)
}

#[test]
fn an_unavailable_s3_bucket_does_not_stop_producers_and_loses_nothing() {
    let dir = TempDir::new();
    let bucket = TempDir::new();
    let mut server = S3Server::start(bucket.path(), &[]);
    let broker = start_with_bucket(&dir, &server);
    let mut client = broker.client();
    client.create_topic("t", &ARCHIVED);
    fill(&mut client, "t", 0, 100);
    wait_until_gone(&mut client, "t", 80);
    check_all(&client.read_all("t", 0), 100);

    server.kill();
    fill(&mut client, "t", 100, 100);
    let here = offset_of(&mut client, "t", EARLIEST_LOCAL).expect("it is known");
    assert!(
        here <= 100,
        "no record leaves the disk before it is archived"
    );
    assert_eq!(
        client.try_read_from("t", 0, 100).map(|read| read.len()),
        Ok(100)
    );
    // The record may be in the cache. If not, the response is empty; it must never say that the
    // offset is out of range.
    let fetched = client.fetch("t", 0, 0);
    assert_ne!(fetched.error, OFFSET_OUT_OF_RANGE);
    assert_eq!(offset_of(&mut client, "t", EARLIEST), Ok(0));

    server.restart();
    wait_until_gone(&mut client, "t", 180);
    check_all(&client.read_all("t", 0), 200);
    broker.stop();
}

#[test]
fn the_s3_bucket_of_another_cluster_is_not_changed() {
    let bucket = TempDir::new();
    let server = S3Server::start(bucket.path(), &[]);
    let one = TempDir::new();
    let other = TempDir::new();
    let first = start_with_bucket(&one, &server);
    first.client().create_topic("t", &ARCHIVED);
    first.says("archive: s3://logs/klamm");
    let bucket = server.settings();
    let bucket = bucket.iter().map(|(name, value)| (*name, value.as_str()));
    let leave = [("klamm.archive.lost.cluster", "leave")];
    let settings: Vec<_> = SOON.into_iter().chain(bucket).chain(leave).collect();
    let second = Broker::start(&other, &settings);
    second.client().create_topic("t", &ARCHIVED);
    let said = second.says("cannot open the archive");
    assert!(said.contains("another cluster"), "{said}");
    let mut client = second.client();
    fill(&mut client, "t", 0, 50);
    check_all(&client.read_all("t", 0), 50);
}

#[test]
fn archived_records_that_clients_do_not_receive_count_as_memory() {
    let dir = TempDir::new();
    let total = ("klamm.queued.max.response.bytes", "3000000");
    // A fetch that gives up on a slow archive has an empty response.
    let patient = ("remote.fetch.max.wait.ms", "30000");
    let broker = Broker::start(&dir, &[&SOON[..], &[total, patient]].concat());
    let mut client = broker.client();
    let large = [("internal.segment.bytes", "1000000")];
    client.create_topic("t", &[&ARCHIVED[..2], &ARCHIVED[3..], &large].concat());
    for second in 0..3 {
        let appended = client.produce("t", &of_second(second, &[b'x'; 900_000]));
        assert_eq!(appended, Ok(second));
    }
    wait_until_gone(&mut client, "t", 2);

    let first = FetchPartition::default().with_partition_max_bytes(1 << 20);
    let topic = FetchTopic::default()
        .with_topic(TopicName(text("t")))
        .with_partitions(vec![first]);
    let request = FetchRequest::default()
        .with_max_bytes(1 << 24)
        .with_topics(vec![topic]);
    // More than fits into the buffers of sockets.
    let mut stalled: Vec<_> = (0..4).map(|_| broker.client()).collect();
    for client in &mut stalled {
        for _ in 0..50 {
            // Sending fails on connections that the broker has already closed.
            client.send(12, &request).ok();
        }
    }
    broker.says("the client does not read its responses");
}

#[test]
fn the_largest_timestamp_is_found_in_the_archive_too() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &SOON);
    let mut client = broker.client();
    client.create_topic("t", &ARCHIVED);
    // The first object has the two largest timestamps.
    let seconds = [1, 900, 2, 800, 800, 3].into_iter().chain(10..60);
    for second in seconds {
        let produced = client.produce("t", &of_second(second, &[0; 600]));
        produced.expect("it is accepted");
    }
    eventually("the first records leave the disk", || {
        (offset_of(&mut client, "t", EARLIEST_LOCAL).ok()? > 6).then_some(())
    });
    assert_eq!(offset_of(&mut client, "t", MAX_TIMESTAMP), Ok(1));
    assert_eq!(client.delete_records("t", 2), (0, 2));
    assert_eq!(offset_of(&mut client, "t", MAX_TIMESTAMP), Ok(3));
    assert_eq!(client.produce("t", &of_second(800, b"equal")), Ok(56));
    assert_eq!(offset_of(&mut client, "t", MAX_TIMESTAMP), Ok(3));
    assert_eq!(client.produce("t", &of_second(801, b"later")), Ok(57));
    assert_eq!(offset_of(&mut client, "t", MAX_TIMESTAMP), Ok(57));
}
