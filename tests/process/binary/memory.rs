//! A broker stays within its memory budget, and keeps no more of a request than it needs.

mod full_size;

use std::time::{Duration, Instant};

use bytes::Bytes;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{GroupId, JoinGroupRequest, SyncGroupRequest};
use klamm_model::RecordBatch;
use klamm_model::record_batch::BatchBuilder;

use crate::binary::admin_port::{SOMEWHERE, scrape};
use crate::binary::archive::{EARLIEST_LOCAL, offset_of};
use crate::broker::Broker;
use crate::client::Client;
use crate::requests::{batch, now, text};
use crate::support::{Draw, TempDir, eventually};

const TOPIC: i8 = 2;
const SEGMENT_BYTES: usize = 1 << 20;
/// The smallest budget.
const SMALL_MIB: usize = 64;
/// Background work has a low priority, so on a busy machine it takes many times as long.
const WORK_LIMIT: Duration = Duration::from_secs(1_500);

/// Starts a broker with this budget, which begins its background work without delay.
fn start(dir: &TempDir, budget_mib: usize) -> Broker {
    let budget = (budget_mib << 20).to_string();
    let settings = [
        SOMEWHERE,
        ("klamm.memory.bytes", &budget),
        ("klamm.archive.interval.ms", "1000"),
        ("log.cleaner.backoff.ms", "100"),
        ("log.retention.check.interval.ms", "100"),
        ("log.initial.task.delay.ms", "0"),
    ];
    Broker::start(dir, &settings)
}

fn await_work(what: &str, mut is_done: impl FnMut() -> bool) {
    let started = Instant::now();
    while !is_done() {
        assert!(started.elapsed() < WORK_LIMIT, "not in time: {what}");
        std::thread::sleep(Duration::from_millis(200));
    }
}

/// The sum of a metric's samples.
fn metric(broker: &Broker, name: &str) -> f64 {
    let samples = scrape(broker.admin_port()).into_iter();
    let own = samples.filter(|(sample, _)| sample.split('{').next() == Some(name));
    own.map(|(_, value)| value).sum()
}

fn with_keys(keys: impl Iterator<Item = u32>, value: &[u8]) -> RecordBatch {
    let mut builder = BatchBuilder::new();
    let time = now();
    for key in keys {
        builder.append(time, Some(&key.to_be_bytes()), Some(value), &[]);
    }
    builder.build()
}

/// Writes distinct keys to `t`, then the first one again, and closes the segment. So only the last
/// pass of a compaction removes offset 0.
fn write_keys(client: &mut Client, count: u32) {
    const IN_BATCH: u32 = 10_000;
    let mut append = |batch| client.produce("t", &batch).expect("it is appended");
    for first in (0..count).step_by(IN_BATCH as usize) {
        append(with_keys(first..count.min(first + IN_BATCH), b"v"));
    }
    append(with_keys(0..1, b"again"));
    let large = vec![0; SEGMENT_BYTES * 2 / 3];
    for key in count..count + 2 {
        append(with_keys(key..key + 1, &large));
    }
}

fn await_last_pass(client: &mut Client) {
    await_work("the first record is compacted away", || {
        let fetched = client.fetch("t", 0, 0);
        fetched
            .records
            .first()
            .is_some_and(|first| first.offset == 1)
    });
}

/// Compacts a log with this number of keys. Returns the peak of the heap meanwhile, in MiB.
fn compact(broker: &Broker, keys: u32) -> f64 {
    let mut client = broker.client();
    let settings = [
        ("segment.bytes", &*SEGMENT_BYTES.to_string()),
        // Only synced segments are compacted, and the first pass must find all of them.
        ("flush.messages", "1"),
    ];
    client.create_topic("t", &settings);
    write_keys(&mut client, keys);
    broker.peak_heap_mib(|| {
        assert_eq!(
            client.alter(TOPIC, "t", "cleanup.policy", Some("compact")),
            0
        );
        await_last_pass(&mut client);
    })
}

/// Turns this many megabytes of records, which cannot be compressed, into a table. Returns the peak
/// of the heap meanwhile, in MiB.
fn write_table(broker: &Broker, format: &str, megabytes: usize) -> f64 {
    const VALUE_BYTES: usize = 1_000;
    const IN_BATCH: usize = 250;
    let mut client = broker.client();
    let settings = [
        ("klamm.table.format", format),
        ("klamm.table.value.format", "raw"),
        ("klamm.table.flush.ms", "1000"),
    ];
    client.create_topic("t", &settings);
    let mut draw = Draw(1);
    let records = megabytes * 1_000_000 / VALUE_BYTES;
    for _ in 0..records / IN_BATCH {
        let mut noise = Vec::new();
        while noise.len() < IN_BATCH * VALUE_BYTES {
            noise.extend_from_slice(&draw.next().to_be_bytes());
        }
        let values: Vec<_> = noise.chunks(VALUE_BYTES).collect();
        client
            .produce("t", &batch(&values))
            .expect("it is appended");
    }
    broker.peak_heap_mib(|| {
        for setting in ["remote.storage.enable", "klamm.table.enable"] {
            assert_eq!(client.alter(TOPIC, "t", setting, Some("true")), 0);
        }
        await_work("all records are rows, and archived", || {
            let is_archived = metric(broker, "klamm_archived_bytes_total") > megabytes as f64 * 1e6;
            is_archived && metric(broker, "klamm_table_rows_total") == records as f64
        });
    })
}

#[test]
fn a_log_with_more_keys_than_fit_into_memory_is_compacted_in_passes() {
    let dir = TempDir::new();
    let broker = start(&dir, SMALL_MIB);
    assert_eq!(
        metric(&broker, "klamm_memory_budget_bytes"),
        (SMALL_MIB << 20) as f64
    );
    // The map holds 157,000 keys. After three passes, the log is no longer dirty enough to be due.
    let peak = compact(&broker, 600_000);
    assert!(peak < SMALL_MIB as f64, "{peak} MiB");
    eventually("four passes are counted", || {
        (metric(&broker, "klamm_compactions_total") >= 4.0).then_some(())
    });
    broker.assert_no_errors();
}

#[test]
fn an_archive_with_more_keys_than_fit_into_memory_is_compacted_in_passes() {
    // The map holds 52,000 keys.
    const KEYS: u32 = 300_000;
    let dir = TempDir::new();
    let broker = start(&dir, SMALL_MIB);
    let mut client = broker.client();
    let settings = [
        ("segment.bytes", &*SEGMENT_BYTES.to_string()),
        ("remote.storage.enable", "true"),
        ("local.retention.bytes", "0"),
    ];
    client.create_topic("t", &settings);
    write_keys(&mut client, KEYS);
    await_work("the keys are only in the archive", || {
        offset_of(&mut client, "t", EARLIEST_LOCAL) > Ok(i64::from(KEYS))
    });
    let policy = Some("compact,delete");
    assert_eq!(client.alter(TOPIC, "t", "cleanup.policy", policy), 0);
    await_last_pass(&mut client);
    broker.assert_no_errors();
}

#[test]
fn a_table_that_is_larger_than_the_memory_is_written_in_smaller_files() {
    let dir = TempDir::new();
    let broker = start(&dir, SMALL_MIB);
    let peak = write_table(&broker, "files", 70);
    assert!(peak < SMALL_MIB as f64, "{peak} MiB");
    broker.assert_no_errors();
}

/// Makes a group of one member, whose requests have a large field that the broker does not know.
fn join_with_padding(client: &mut Client, group: &str, padding: &Bytes) {
    const UNKNOWN_TAG: i32 = 99;
    let protocol = JoinGroupRequestProtocol::default()
        .with_name(text("own"))
        .with_metadata(Bytes::from_static(b"metadata"));
    let join = JoinGroupRequest::default()
        .with_group_id(GroupId(text(group)))
        .with_group_instance_id(Some(text("instance")))
        .with_session_timeout_ms(600_000)
        .with_rebalance_timeout_ms(600_000)
        .with_protocol_type(text("own"))
        .with_protocols(vec![protocol])
        .with_unknown_tagged_field(UNKNOWN_TAG, padding.clone());
    let joined = eventually("the coordinator is loaded", || {
        Some(client.call(6, &join)).filter(|joined| joined.error_code == 0)
    });
    let assignment = SyncGroupRequestAssignment::default()
        .with_member_id(joined.member_id.clone())
        .with_assignment(Bytes::from_static(b"assignment"));
    let sync = SyncGroupRequest::default()
        .with_group_id(join.group_id)
        .with_generation_id(joined.generation_id)
        .with_member_id(joined.member_id)
        .with_assignments(vec![assignment])
        .with_unknown_tagged_field(UNKNOWN_TAG, padding.clone());
    assert_eq!(client.call(4, &sync).assignment, &b"assignment"[..]);
}

#[test]
fn members_of_groups_do_not_keep_the_buffers_of_their_requests() {
    let dir = TempDir::new();
    let broker = Broker::start(&dir, &[]);
    let mut client = broker.client();
    client.find_coordinator("0");
    let at_rest = broker.heap_mib();
    let padding = Bytes::from(vec![1; 1 << 20]);
    for group in 0..50 {
        join_with_padding(&mut client, &group.to_string(), &padding);
    }
    eventually("50 MiB of joins and 50 MiB of syncs are freed", || {
        (broker.heap_mib() < at_rest + 25.0).then_some(())
    });
}
