//! Transactions: error codes by version, and transactions that nobody else would end.

use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::{
    AddPartitionsToTxnRequest, EndTxnRequest, FetchRequest, FindCoordinatorRequest,
    InitProducerIdRequest, ProduceRequest, ProduceResponse, ProducerId as WireProducerId,
    ResponseHeader, TransactionalId,
};
use kafka_protocol::protocol::{Decodable, HeaderVersion};
use klamm_model::record_batch::BatchBuilder;
use klamm_model::{ProducerEpoch, ProducerId};
use klamm_protocol::ErrorCode;

use crate::client::{Client, frame};
use crate::requests::{produce_request, text};
use crate::support::{LIMIT, eventually};
use crate::wire::ask::{Fetch, batch_at, millis, topic_name};
use crate::wire::world::World;

/// A producer id with its epoch.
type Producer = (i64, i16);

fn id(name: &str) -> TransactionalId {
    TransactionalId(text(name))
}

/// Asks for the coordinator, which creates the topic of the coordinators, and waits until it serves
/// the transactional id.
fn init(client: &mut Client, name: &str) -> Producer {
    let find = FindCoordinatorRequest::default()
        .with_key(text(name))
        .with_key_type(1);
    eventually("the coordinator", || {
        (client.call(3, &find).error_code == 0).then_some(())
    });
    eventually("a producer id", || {
        let answer = client.call(4, &init_request(name, 60_000));
        let producer = (answer.producer_id.0, answer.producer_epoch);
        (answer.error_code == 0).then_some(producer)
    })
}

fn init_request(name: &str, timeout_ms: i32) -> InitProducerIdRequest {
    InitProducerIdRequest::default()
        .with_transactional_id(Some(id(name)))
        .with_transaction_timeout_ms(timeout_ms)
}

fn end(name: &str, (producer_id, epoch): Producer) -> EndTxnRequest {
    EndTxnRequest::default()
        .with_transactional_id(id(name))
        .with_producer_id(WireProducerId(producer_id))
        .with_producer_epoch(epoch)
        .with_committed(true)
}

/// Adds partition 0 of a topic, as clients before Kafka 4 do.
fn enlist(client: &mut Client, name: &str, (producer_id, epoch): Producer, topic: &str) {
    let topic = AddPartitionsToTxnTopic::default()
        .with_name(topic_name(topic))
        .with_partitions(vec![0]);
    let request = AddPartitionsToTxnRequest::default()
        .with_v3_and_below_transactional_id(id(name))
        .with_v3_and_below_producer_id(WireProducerId(producer_id))
        .with_v3_and_below_producer_epoch(epoch)
        .with_v3_and_below_topics(vec![topic]);
    let answer = client.call(3, &request);
    let results = &answer.results_by_topic_v3_and_below[0].results_by_partition;
    assert_eq!(results[0].partition_error_code, 0);
}

/// Appends one record of a transaction.
fn send(client: &mut Client, name: &str, (producer_id, epoch): Producer, topic: &str) {
    let request = produce(name, (producer_id, epoch), topic, 0, 1);
    assert_eq!(client.append_request(9, &request).error_code, 0);
}

/// A request with a batch of a transaction.
fn produce(
    name: &str,
    (producer_id, epoch): Producer,
    topic: &str,
    sequence: i32,
    records: usize,
) -> ProduceRequest {
    let builder =
        BatchBuilder::new().producer(ProducerId(producer_id), ProducerEpoch(epoch), sequence);
    let sent = batch_at(builder.transactional(), &vec![millis(); records]);
    produce_request(topic, 0, -1, &sent).with_transactional_id(Some(id(name)))
}

/// Sends requests in one write, and returns their error codes.
fn pipeline(client: &mut Client, version: i16, requests: &[ProduceRequest]) -> Vec<i16> {
    let frames = requests.iter().map(|request| frame(version, 0, request));
    let bytes = frames.collect::<Vec<_>>().concat();
    client.send_bytes(&bytes).expect("it takes requests");
    let codes = requests.iter().map(|_| {
        let mut answer = client.receive_frame().expect("an answer");
        let header = ProduceResponse::header_version(version);
        ResponseHeader::decode(&mut answer, header).expect("a header");
        let answer = ProduceResponse::decode(&mut answer, version).expect("a response");
        answer.responses[0].partition_responses[0].error_code
    });
    codes.collect()
}

#[test]
fn batches_behind_the_first_one_of_a_transaction_wait_for_it() {
    let world = World::with_topics(&["t"]);
    let mut client = world.client();
    let mut producer = init(&mut client, "t");
    for transaction in 1..=3 {
        let requests = (0..8).map(|sequence| produce("t", producer, "t", sequence, 1));
        let codes = pipeline(&mut client, 12, &requests.collect::<Vec<_>>());
        assert_eq!(codes, [0; 8], "transaction {transaction}");
        let ended = client.call(5, &end("t", producer));
        producer = (ended.producer_id.0, ended.producer_epoch);
        eventually("the marker", || {
            let found = Fetch::of("t").committed().first(&mut client, 12);
            (found.last_stable_offset == 9 * transaction).then_some(())
        });
    }
}

#[test]
fn batches_behind_a_refused_first_one_are_refused_until_it_is_sent_again() {
    let world = World::new();
    let mut client = world.client();
    client.create_topic("t", &[("max.message.bytes", "1000")]);
    let producer = init(&mut client, "t");
    enlist(&mut client, "t", producer, "t");
    let batch = |sequence, records| produce("t", producer, "t", sequence, records);
    let first = [batch(0, 120), batch(120, 1), batch(121, 1)];
    let out_of_order = ErrorCode::OutOfOrderSequenceNumber.code();
    let expected = [
        ErrorCode::MessageTooLarge.code(),
        out_of_order,
        out_of_order,
    ];
    assert_eq!(pipeline(&mut client, 9, &first), expected);
    let again = [batch(0, 60), batch(60, 60), batch(120, 1), batch(121, 1)];
    assert_eq!(pipeline(&mut client, 9, &again), [0; 4]);
}

#[test]
fn a_marker_wakes_a_fetch_that_waits_for_the_bytes_of_its_transaction() {
    let world = World::with_topics(&["t"]);
    let mut client = world.client();
    let mut consumer = world.client();
    let producer = init(&mut client, "t");
    let request = produce("t", producer, "t", 0, 500);
    assert_eq!(client.append_request(12, &request).error_code, 0);
    let fetch = Fetch::of("t").committed().min_bytes(1_000).wait(2 * LIMIT);
    consumer.send(12, &fetch.request()).expect("it is sent");
    assert_eq!(client.call(5, &end("t", producer)).error_code, 0);
    let fetched = consumer.receive::<FetchRequest>(12);
    let fetched = fetched.expect("it is answered before its time is up");
    assert_eq!(fetched.responses[0].partitions[0].last_stable_offset, 501);
}

#[test]
fn invalid_requests_get_the_error_codes_of_their_version() {
    let world = World::new();
    let mut client = world.client();
    let (producer_id, epoch) = init(&mut client, "t");
    let mut check = |version, producer, expected: ErrorCode| {
        let answer = client.call(version, &end("t", producer));
        assert_eq!(answer.error_code, expected.code(), "{version} {producer:?}");
    };
    for version in 0..=5 {
        let never_began = ErrorCode::InvalidTxnState;
        check(version, (producer_id, epoch), never_began);
        let of_another = ErrorCode::InvalidProducerIdMapping;
        check(version, (producer_id + 1, epoch), of_another);
        let fenced = match version {
            0 | 1 => ErrorCode::InvalidProducerEpoch,
            _ => ErrorCode::ProducerFenced,
        };
        check(version, (producer_id, epoch + 1), fenced);
    }
    for timeout_ms in [-1, 0, 900_001] {
        let answer = client.call(4, &init_request("t", timeout_ms));
        let expected = ErrorCode::InvalidTransactionTimeout.code();
        assert_eq!(answer.error_code, expected, "{timeout_ms}");
    }
}

/// Flink commits after a restart, from another process, and again if it does not know whether that
/// worked.
#[test]
fn another_process_can_commit_after_a_crash_and_repeat_it() {
    let mut world = World::with_topics(&["t"]);
    let mut client = world.client();
    let producer = init(&mut client, "t");
    enlist(&mut client, "t", producer, "t");
    send(&mut client, "t", producer, "t");
    drop(client);
    world.kill_and_restart();
    let mut client = world.client();
    eventually("the commit", || {
        (client.call(3, &end("t", producer)).error_code == 0).then_some(())
    });
    assert_eq!(client.call(3, &end("t", producer)).error_code, 0);
    eventually("the record", || {
        let found = Fetch::of("t").committed().first(&mut client, 12);
        (found.last_stable_offset == 2).then_some(())
    });
    let next = init(&mut client, "t");
    let stale = client.call(3, &end("t", producer)).error_code;
    assert_eq!(stale, ErrorCode::ProducerFenced.code(), "{next:?}");
}

/// A power failure of a majority can destroy markers, and records of the coordinator. Here, two
/// producers write to partitions of which no coordinator knows, which looks the same: one whose
/// transactions were committed, and one without a coordinator.
#[test]
fn transactions_that_nobody_else_would_end_are_ended_by_the_leader() {
    let setting = ("transaction.partition.verification.enable", "false");
    let world = World::with(&[setting]);
    let mut client = world.client();
    for topic in ["known", "lost", "unknown"] {
        client.create_topic(topic, &[]);
    }
    let producer = init(&mut client, "t");
    enlist(&mut client, "t", producer, "known");
    send(&mut client, "t", producer, "known");
    send(&mut client, "t", producer, "lost");
    assert_eq!(client.call(3, &end("t", producer)).error_code, 0);
    let stranger = (client.producer_id(), 0);
    send(&mut client, "stranger", stranger, "unknown");

    let mut aborted = |topic: &str| {
        eventually(topic, || {
            let found = Fetch::of(topic).committed().first(&mut client, 12);
            let is_ended = found.high_watermark == 2 && found.last_stable_offset == 2;
            is_ended.then(|| {
                found
                    .aborted_transactions
                    .map_or(0, |aborted| aborted.len())
            })
        })
    };
    assert_eq!(aborted("known"), 0);
    assert_eq!(aborted("lost"), 0, "its other records were committed");
    assert_eq!(aborted("unknown"), 1);
}

/// The coordinator is slow while it waits for the fsync that ends the previous transaction.
#[test]
fn a_batch_may_time_out_while_it_waits_for_the_coordinator() {
    let world = World::with_topics(&["t"]);
    let mut client = world.client();
    let mut other = world.client();
    let (producer_id, first_epoch) = init(&mut client, "t");
    for epoch in first_epoch..first_epoch + 20 {
        let patient = produce("t", (producer_id, epoch), "t", 0, 1);
        eventually("the batch", || {
            (client.append_request(12, &patient).error_code == 0).then_some(())
        });
        let commit = end("t", (producer_id, epoch));
        other.send(5, &commit).expect("it takes requests");
        let impatient = produce("t", (producer_id, epoch + 1), "t", 0, 1).with_timeout_ms(0);
        client.append_request(12, &impatient);
        let ended = other.receive::<EndTxnRequest>(5).expect("an answer");
        assert_eq!(ended.error_code, 0);
    }
}
