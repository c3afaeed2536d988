//! While leadership changes, clients learn the next leader and nothing misleading.

use std::time::Instant;

use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{FetchRequest, MetadataRequest, ProduceRequest, TopicName};

use klamm_model::Timestamp;
use klamm_model::record_batch::BatchBuilder;

use super::moves::{commit, coordinator};
use super::{Cluster, leader_as_told, metadata};
use crate::binary::archive::offset_of;
use crate::binary::http_api::{Api, CONSOLE};
use crate::binary::small_disk::SmallDisk;
use crate::client::Client;
use crate::requests::{
    ALL, NOT_LEADER_OR_FOLLOWER, OFFSET_NOT_AVAILABLE, batch, produce_request, text,
};
use crate::support::{LIMIT, eventually};

const NOT_COORDINATOR: i16 = 16;
const FENCED_LEADER_EPOCH: i16 = 74;

/// Requests a topic's metadata from a broker.
fn describe(client: &mut Client) -> MetadataResponseTopic {
    let wanted = MetadataRequestTopic::default().with_name(Some(TopicName(text("t"))));
    let request = MetadataRequest::default().with_topics(Some(vec![wanted]));
    client.call(12, &request).topics.remove(0)
}

/// Produces until the broker refuses. Returns the new leader from the error response, and the port
/// of its address.
fn produce_until_refused(client: &mut Client) -> (i32, Option<i32>) {
    let request = produce_request("t", 0, ALL, &batch(&[b"0"]));
    loop {
        let answer = client.call::<ProduceRequest>(10, &request);
        let told = &answer.responses[0].partition_responses[0];
        if told.error_code != 0 {
            assert_eq!(told.error_code, NOT_LEADER_OR_FOLLOWER);
            let endpoint = answer.node_endpoints.first();
            let port = endpoint.map(|endpoint| endpoint.port);
            return (told.current_leader.leader_id.0, port);
        }
    }
}

/// Fetches until the broker refuses. Returns the new leader from the error response.
fn fetch_until_refused(client: &mut Client, described: &MetadataResponseTopic) -> i32 {
    let mut from = 0;
    loop {
        let partition = FetchPartition::default()
            .with_fetch_offset(from)
            .with_current_leader_epoch(described.partitions[0].leader_epoch)
            .with_partition_max_bytes(1 << 20);
        let topic = FetchTopic::default()
            .with_topic_id(described.topic_id)
            .with_partitions(vec![partition]);
        let request = FetchRequest::default()
            .with_max_wait_ms(500)
            .with_min_bytes(1)
            .with_max_bytes(1 << 20)
            .with_session_epoch(-1)
            .with_topics(vec![topic]);
        let answer = client.call(16, &request);
        let told = &answer.responses[0].partitions[0];
        from = told.high_watermark.max(from);
        if told.error_code != 0 {
            assert!([NOT_LEADER_OR_FOLLOWER, FENCED_LEADER_EPOCH].contains(&told.error_code));
            return told.current_leader.leader_id.0;
        }
    }
}

#[test]
fn a_leader_that_hands_over_does_not_name_itself() {
    let mut cluster = Cluster::start();
    cluster.create_topic("t", 1);
    let preferred = cluster.leader("t", 0);
    cluster.kill(preferred);
    let acting = cluster.leader("t", 0);
    let described = describe(&mut cluster.client(acting));
    let mut producer = cluster.client(acting);
    let mut consumer = cluster.client(acting);
    let told = std::thread::scope(|scope| {
        let producing = scope.spawn(move || produce_until_refused(&mut producer));
        let consuming = scope.spawn(|| fetch_until_refused(&mut consumer, &described));
        // The preferred leader gets its leadership back.
        cluster.start_one(preferred);
        let (leader, port) = producing.join().expect("it was refused");
        (leader, port, consuming.join().expect("it was refused"))
    });
    let (leader, port, leader_for_consumers) = told;
    let asked = described.partitions[0].leader_id.0;
    let successor = i32::from(cluster.slots[preferred].client_port);
    assert_ne!(leader, asked, "a producer is sent back");
    assert_ne!(leader_for_consumers, asked, "a consumer is sent back");
    assert!(port.is_none_or(|port| port == successor), "{port:?}");
}

#[test]
fn a_coordinator_that_hands_over_refuses_only_when_its_successor_has_taken_over() {
    let mut cluster = Cluster::start();
    cluster.create_topic("t", 1);
    let preferred = coordinator(&cluster, "g");
    cluster.kill(preferred);
    let mut acting = eventually("another broker coordinates the group", || {
        let mut client = cluster.client(coordinator(&cluster, "g"));
        (commit(&mut client, 1) == 0).then_some(client)
    });
    // The preferred leader gets its leadership back.
    cluster.start_one(preferred);
    let mut successor = cluster.client(preferred);
    let deadline = Instant::now() + LIMIT;
    while commit(&mut acting, 2) == 0 {
        assert!(Instant::now() < deadline, "the coordinator has not moved");
    }
    assert_ne!(commit(&mut successor, 3), NOT_COORDINATOR);
}

#[test]
fn a_dead_broker_stays_in_the_metadata_while_clients_switch_to_other_leaders() {
    let mut cluster = Cluster::start();
    let (dead, mut client) = cluster.create_topic_and_kill_its_leader("t");
    let is_over = |client: &mut Client| {
        let told = leader_as_told(client, "t", 0);
        told.is_some_and(|told| told != dead)
    };
    while !is_over(&mut client) {}
    let brokers = metadata(&mut client, "t").brokers;
    let ports: Vec<_> = brokers.iter().map(|broker| broker.port).collect();
    assert!(ports.contains(&dead), "{ports:?} without {dead}");
}

/// A new leader knows the high watermark once a majority has all older records. Here, the only other
/// replica has no room for them.
#[test]
fn a_new_leader_looks_up_no_time_before_it_knows_the_high_watermark() {
    /// In MiB, more than a broker reserves for a full disk.
    const COUNT: i64 = 24;
    const BEGINNING: i64 = 1_700_000_000_000;
    let mut cluster = Cluster::of(3);
    cluster.settings = &[CONSOLE];
    cluster.slots[0].disk = Some(SmallDisk::mount(200));
    cluster.start_all();
    cluster.create_topic("t", 1);
    let disk = |cluster: &Cluster, change: fn(&SmallDisk)| {
        change(cluster.slots[0].disk.as_ref().expect("it has one"));
    };
    disk(&cluster, SmallDisk::fill);
    let leader = eventually("a broker with room leads", || {
        Some(cluster.leader("t", 0)).filter(|leader| *leader != 0)
    });
    let mut client = cluster.client(leader);
    for offset in 0..COUNT {
        let mut batch = BatchBuilder::new();
        let time = Timestamp(BEGINNING + offset);
        batch.append(time, None, Some(&vec![b'x'; 1_000_000]), &[]);
        assert_eq!(client.produce("t", &batch.build()), Ok(offset));
    }
    cluster.assert_equal_on(&[1, 2], "t", 0);
    // The follower first. Otherwise it might be elected, and the full replica would then know a newer
    // entry than the broker that returns, and refuse its vote.
    cluster.kill(3 - leader);
    cluster.kill(leader);
    cluster.start_one(1);
    assert_eq!(cluster.leader("t", 0), 1);

    let mut client = cluster.client(1);
    let last = BEGINNING + COUNT - 1;
    let found = offset_of(&mut client, "t", last);
    assert_eq!(found, Err(OFFSET_NOT_AVAILABLE));
    // The HTTP API does not deny that the record exists either.
    let request = format!("GET /v1/topics/t/partitions/0/records/{}/value", COUNT - 1);
    let reply = Api::of(cluster.broker(1)).send_bare(&request, &[]);
    assert_eq!(reply.status, 503, "{reply:?}");
    disk(&cluster, SmallDisk::free);
    eventually("the offset is known", || {
        (offset_of(&mut client, "t", last) == Ok(COUNT - 1)).then_some(())
    });
}
