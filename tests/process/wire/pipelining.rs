//! Requests that are sent before earlier ones are answered: quirk 8. Kafka handles the requests of a
//! connection one after the other, so each sees what the earlier ones have changed.

use std::time::Duration;

use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::delete_records_request::{
    DeleteRecordsPartition, DeleteRecordsTopic,
};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{
    CreateTopicsRequest, DeleteRecordsRequest, DeleteTopicsRequest, FetchRequest,
    ListOffsetsRequest, MetadataRequest, ProduceRequest,
};
use klamm_protocol::ErrorCode;

use crate::client::Client;
use crate::requests::{batch, produce_request};
use crate::wire::ask::{Fetch, list_offsets_request, topic_name};
use crate::wire::world::World;

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const ROUNDS: i64 = 50;

fn send_list_offsets(client: &mut Client, timestamp: i64) {
    let request = list_offsets_request("t", -1, timestamp);
    client.send(5, &request).expect("it takes requests");
}

fn receive_offset(client: &mut Client) -> i64 {
    let answer = client.receive::<ListOffsetsRequest>(5).expect("an answer");
    assert_eq!(answer.topics[0].partitions[0].error_code, 0);
    answer.topics[0].partitions[0].offset
}

#[test]
fn quirk_8_offsets_include_records_that_were_sent_before() {
    let world = World::with_topics(&["t"]);
    let mut client = world.client();
    for round in 0..ROUNDS {
        for acks in [-1, 1, 0] {
            let produce = produce_request("t", 0, acks, &batch(&[b"v"]));
            client.send(9, &produce).expect("it takes requests");
        }
        send_list_offsets(&mut client, LATEST);
        for _ in 0..2 {
            client.receive::<ProduceRequest>(9).expect("an answer");
        }
        assert_eq!(receive_offset(&mut client), 3 * (round + 1));
    }
}

#[test]
fn quirk_8_records_that_were_sent_before_can_be_deleted() {
    let world = World::with_topics(&["t"]);
    let mut client = world.client();
    let all = DeleteRecordsPartition::default().with_offset(-1);
    let topic = DeleteRecordsTopic::default()
        .with_name(topic_name("t"))
        .with_partitions(vec![all]);
    let delete = DeleteRecordsRequest::default()
        .with_topics(vec![topic])
        .with_timeout_ms(10_000);
    for round in 1..=ROUNDS {
        let produce = produce_request("t", 0, -1, &batch(&[b"v"]));
        client.send(9, &produce).expect("it takes requests");
        client.send(1, &delete).expect("it takes requests");
        send_list_offsets(&mut client, EARLIEST);
        client.receive::<ProduceRequest>(9).expect("an answer");
        let deleted = client.receive::<DeleteRecordsRequest>(1);
        let deleted = deleted.expect("an answer");
        assert_eq!(deleted.topics[0].partitions[0].low_watermark, round);
        assert_eq!(receive_offset(&mut client), round);
    }
}

#[test]
fn quirk_8_a_topic_exists_for_the_requests_after_its_creation() {
    let world = World::with(&[("auto.create.topics.enable", "false")]);
    let mut client = world.client();
    let topic = CreatableTopic::default()
        .with_name(topic_name("t"))
        .with_num_partitions(1)
        .with_replication_factor(1);
    let create = CreateTopicsRequest::default()
        .with_topics(vec![topic])
        .with_timeout_ms(10_000);
    let delete = DeleteTopicsRequest::default()
        .with_topic_names(vec![topic_name("t")])
        .with_timeout_ms(10_000);
    let wanted = MetadataRequestTopic::default().with_name(Some(topic_name("t")));
    let describe = MetadataRequest::default().with_topics(Some(vec![wanted]));
    let described = |client: &mut Client| {
        let answer = client.receive::<MetadataRequest>(9).expect("an answer");
        answer.topics[0].error_code
    };
    for _ in 0..ROUNDS {
        client.send(5, &create).expect("it takes requests");
        client.send(9, &describe).expect("it takes requests");
        let produce = produce_request("t", 0, -1, &batch(&[b"v"]));
        client.send(9, &produce).expect("it takes requests");
        client.send(4, &delete).expect("it takes requests");
        client.send(9, &describe).expect("it takes requests");
        client.receive::<CreateTopicsRequest>(5).expect("an answer");
        assert_eq!(described(&mut client), 0);
        let produced = client.receive::<ProduceRequest>(9).expect("an answer");
        assert_eq!(produced.responses[0].partition_responses[0].error_code, 0);
        client.receive::<DeleteTopicsRequest>(4).expect("an answer");
        let unknown = ErrorCode::UnknownTopicOrPartition.code();
        assert_eq!(described(&mut client), unknown);
    }
}

#[test]
fn quirk_8_a_fetch_finds_records_that_were_sent_before() {
    let world = World::with_topics(&["t"]);
    let mut client = world.client();
    for round in 1..=ROUNDS {
        let produce = produce_request("t", 0, -1, &batch(&[b"v"]));
        client.send(9, &produce).expect("it takes requests");
        let fetch = Fetch::of("t").request();
        client.send(11, &fetch).expect("it takes requests");
        client.receive::<ProduceRequest>(9).expect("an answer");
        let fetched = client.receive::<FetchRequest>(11).expect("an answer");
        assert_eq!(fetched.responses[0].partitions[0].high_watermark, round);
    }
}

/// With Kafka, the fetch would end without records.
#[test]
fn a_fetch_that_waits_for_records_does_not_delay_the_requests_behind_it() {
    let world = World::with_topics(&["t"]);
    let mut client = world.client();
    let fetch = Fetch::of("t").min_bytes(1).wait(Duration::from_secs(20));
    client
        .send(11, &fetch.request())
        .expect("it takes requests");
    send_list_offsets(&mut client, LATEST);
    let produce = produce_request("t", 0, -1, &batch(&[b"v"]));
    client.send(9, &produce).expect("it takes requests");
    send_list_offsets(&mut client, LATEST);
    let fetched = client.receive::<FetchRequest>(11).expect("an answer");
    let records = &fetched.responses[0].partitions[0].records;
    assert!(records.as_ref().is_some_and(|records| !records.is_empty()));
    assert_eq!(receive_offset(&mut client), 0);
    client.receive::<ProduceRequest>(9).expect("an answer");
    assert_eq!(receive_offset(&mut client), 1);
}
