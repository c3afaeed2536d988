//! Full disks: which requests are refused, which still work, and that no acknowledged record is
//! lost.

use kafka_protocol::messages::{DeleteTopicsRequest, TopicName};

use crate::binary::small_disk::SmallDisk;
use crate::broker::{refusal, serve};
use crate::client::Client;
use crate::ports::Ports;
use crate::requests::{ALL, KAFKA_STORAGE_ERROR, batch, produce_request, text};
use crate::support::eventually;

/// Produces until the disk is full. Returns the number of acknowledged batches.
fn produce_until_full(client: &mut Client, value: &[u8]) -> i64 {
    let mut acknowledged = 0;
    loop {
        match client.produce("t", &batch(&[value])) {
            Ok(offset) => {
                assert_eq!(offset, acknowledged);
                acknowledged += 1;
            }
            Err(error) => {
                assert_eq!(error, KAFKA_STORAGE_ERROR);
                return acknowledged;
            }
        }
        assert!(acknowledged < 10_000, "the disk is small");
    }
}

#[test]
fn a_full_disk_refuses_producers_until_there_is_free_space_but_serves_readers() {
    let disk = SmallDisk::mount(40);
    let broker = disk.start(&[("replica.high.watermark.checkpoint.interval.ms", "50")]);
    assert!(
        disk.path("klamm.ballast").exists(),
        "the restart needs the ballast if records take the last page"
    );
    let mut client = broker.client();
    client.create_topic("t", &[("segment.bytes", "1048576")]);
    let value = vec![b'x'; 100_000];
    let full = produce_until_full(&mut client, &value);
    assert!(full > 50, "{full}");
    for _ in 0..20 {
        assert_eq!(
            client.produce("t", &batch(&[&value])),
            Err(KAFKA_STORAGE_ERROR)
        );
    }
    assert_eq!(client.read_all("t", 0).len() as i64, full, "reads continue");

    // Free some space, by deleting other files or through retention.
    assert_eq!(client.alter(2, "t", "segment.bytes", Some("2097152")), 0);
    drop(client);
    broker.kill();
    let broker = disk.start(&[
        ("log.retention.check.interval.ms", "50"),
        ("log.initial.task.delay.ms", "0"),
        ("log.segment.delete.delay.ms", "0"),
    ]);
    let mut client = broker.client();
    assert_eq!(
        client.read_all("t", 0).len() as i64,
        full,
        "no acknowledged record is lost"
    );
    assert_eq!(client.alter(2, "t", "retention.bytes", Some("5000000")), 0);
    let offset = eventually("there is room again", || {
        client.produce("t", &batch(&[&value])).ok()
    });
    assert_eq!(offset, full);
    broker.stop();
}

#[test]
fn a_disk_filled_by_other_files_needs_no_restart() {
    let disk = SmallDisk::mount(48);
    let broker = disk.start(&[("replica.high.watermark.checkpoint.interval.ms", "50")]);
    let mut client = broker.client();
    client.create_topic("t", &[("flush.ms", "20")]);
    client.create_topic("strict", &[("flush.messages", "1")]);
    let value = vec![b'x'; 10_000];
    assert_eq!(client.produce("t", &batch(&[&value])), Ok(0));
    assert_eq!(client.produce("strict", &batch(&[&value])), Ok(0));
    for round in 0..3 {
        disk.fill();
        let refused = eventually("the disk is full", || {
            client.produce("t", &batch(&[&value])).err()
        });
        assert_eq!(refused, KAFKA_STORAGE_ERROR, "round {round}");
        let created = client.try_create_topic(&format!("new-{round}"), 1, &[]);
        let before = client.read_all("t", 0).len() as i64;
        disk.free();
        let after = eventually("there is room again", || {
            client.produce("t", &batch(&[&value])).ok()
        });
        assert_eq!(after, before, "round {round}");
        let strict = client.produce("strict", &batch(&[&value]));
        assert!(strict.is_ok(), "round {round} {strict:?}");
        if created.0 == 0 {
            let name = format!("new-{round}");
            let first = eventually("the new topic is open", || {
                client.produce(&name, &batch(&[b"a"])).ok()
            });
            assert_eq!(first, 0, "round {round}");
        }
    }
    let count = client.read_all("t", 0).len();
    broker.stop();
    let broker = disk.start(&[]);
    assert_eq!(broker.client().read_all("t", 0).len(), count);
}

#[test]
fn without_the_archive_a_filling_disk_first_slows_producers_and_then_refuses_them() {
    let disk = SmallDisk::mount(100);
    let mut ports = Ports::default();
    let nobody = format!("http://127.0.0.1:{}", ports.add());
    let broker = disk.start(&[
        // Otherwise a new cluster would wait until it knows the owner of the archive.
        ("klamm.archive.lost.cluster", "leave"),
        ("klamm.archive.url", "s3://bucket"),
        ("klamm.archive.s3.endpoint", &nobody),
        ("klamm.archive.s3.access.key.id", "a"),
        ("klamm.archive.s3.secret.access.key", "b"),
    ]);
    let mut client = broker.client();
    let archived = ("remote.storage.enable", "true");
    client.create_topic("t", &[archived]);
    client.create_topic("other", &[]);
    let drops = ("klamm.archive.full.policy", "drop-oldest");
    let small = ("internal.segment.bytes", "100000");
    client.create_topic("drops", &[archived, drops, small]);
    let value = vec![b'x'; 60_000];
    for _ in 0..10 {
        client
            .produce("drops", &batch(&[&value]))
            .expect("it is appended");
    }
    let throttle = |client: &mut Client, topic| {
        let request = produce_request(topic, 0, ALL, &batch(&[b"a"]));
        let answer = client.call(9, &request);
        let error = answer.responses[0].partition_responses[0].error_code;
        (error, answer.throttle_time_ms)
    };
    assert_eq!(throttle(&mut client, "t"), (0, 0));
    disk.fill_to(92);
    let held_back = eventually("producers are held back", || {
        let (error, time) = throttle(&mut client, "t");
        assert_eq!(error, 0);
        (time > 0).then_some(time)
    });
    assert!(held_back <= 1000, "{held_back}");
    assert_eq!(throttle(&mut client, "other"), (0, 0));

    disk.fill_to(96);
    eventually("producers are refused", || {
        (throttle(&mut client, "t").0 == KAFKA_STORAGE_ERROR).then_some(())
    });
    assert_eq!(throttle(&mut client, "other"), (0, 0));
    assert_eq!(client.values("t", 0)[0], "a", "reads continue");
    eventually("the oldest records are deleted", || {
        (client.log_start("drops", 0) > 0).then_some(())
    });
    assert_eq!(throttle(&mut client, "drops").0, 0);

    disk.free();
    eventually("there is room again", || {
        (throttle(&mut client, "t") == (0, 0)).then_some(())
    });
    broker.kill();
}

#[test]
fn retention_and_deletion_free_space_on_a_full_disk() {
    for mebibytes in [24, 64] {
        let disk = SmallDisk::mount(mebibytes);
        let broker = disk.start(&[
            ("log.retention.check.interval.ms", "50"),
            ("log.initial.task.delay.ms", "0"),
            ("log.segment.delete.delay.ms", "0"),
        ]);
        let mut client = broker.client();
        let value = vec![b'x'; 500_000];
        for topic in ["t", "u"] {
            client.create_topic(topic, &[("segment.bytes", "1048576")]);
            for _ in 0..10 {
                client
                    .produce(topic, &batch(&[&value]))
                    .expect("it is appended");
            }
        }
        disk.fill();
        let before = disk.available();
        let alter = client.alter(2, "t", "retention.bytes", Some("1000000"));
        assert_eq!(alter, 0, "{mebibytes}");
        let after = eventually("retention makes room", || {
            let now = disk.available();
            (now > before + (2 << 20)).then_some(now)
        });
        disk.fill_on();
        let deletion = DeleteTopicsRequest::default()
            .with_topic_names(vec![TopicName(text("u"))])
            .with_timeout_ms(10_000);
        assert_eq!(client.call(4, &deletion).responses[0].error_code, 0);
        eventually("deletion makes room", || {
            (disk.available() > 2 << 20).then_some(())
        });
        assert!(after > before);
        client
            .produce("t", &batch(&[&value]))
            .expect("there is room");
        broker.stop();
    }
}

#[test]
fn with_a_full_disk_topics_can_be_deleted_and_the_broker_can_start() {
    let disk = SmallDisk::mount(64);
    let broker = disk.start(&[]);
    let mut client = broker.client();
    for number in 0..100 {
        client.create_topic(&format!("t{number}"), &[]);
    }
    client
        .produce("t0", &batch(&[b"a"]))
        .expect("it is appended");
    disk.fill();
    for number in 1..100 {
        // The space reserved for metadata is enough for many changes.
        assert_eq!(
            client.alter(2, "t0", "retention.ms", Some(&format!("{number}00000"))),
            0
        );
    }
    broker.kill();
    let broker = disk.start(&[]);
    assert_eq!(broker.client().values("t0", 0), ["a"]);
    disk.free();
    eventually("the space is reserved again", || {
        disk.path("klamm.ballast").exists().then_some(())
    });
    broker.stop();
}

#[test]
fn a_start_with_a_full_disk_succeeds_or_reports_the_full_disk() {
    let disk = SmallDisk::mount(24);
    let broker = disk.start(&[]);
    let mut client = broker.client();
    client.create_topic("t", &[]);
    client
        .produce("t", &batch(&[b"a"]))
        .expect("it is appended");
    broker.kill();
    disk.fill();
    let said = refusal(disk.command(&serve(&disk.dir, &[])));
    assert!(said.contains("no space left on device"), "{said}");
    assert!(!said.contains("panicked"), "{said}");
    disk.free();
    let broker = disk.start(&[]);
    assert_eq!(broker.client().values("t", 0), ["a"]);
    broker.stop();
}
