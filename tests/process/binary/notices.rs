//! Log lines and metrics about what coordinators decide by themselves.

use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::{
    AddOffsetsToTxnRequest, FindCoordinatorRequest, GroupId, InitProducerIdRequest,
    InitProducerIdResponse, JoinGroupRequest, TransactionalId,
};

use crate::binary::admin_port::{SOMEWHERE, port_of, scrape};
use crate::broker::Broker;
use crate::client::Client;
use crate::requests::text;
use crate::support::{TempDir, eventually};

const COORDINATOR_NOT_AVAILABLE: i16 = 15;
/// The kinds of coordinators.
const OF_GROUP: i8 = 0;
const OF_TRANSACTION: i8 = 1;

/// Starts a broker with one coordinator of each kind.
fn start(dir: &TempDir, settings: &[(&str, &str)]) -> (Broker, Client) {
    let common = [
        SOMEWHERE,
        ("offsets.topic.num.partitions", "1"),
        ("transaction.state.log.num.partitions", "1"),
    ];
    let broker = Broker::start(dir, &[&common[..], settings].concat());
    let mut client = broker.client();
    for kind in [OF_GROUP, OF_TRANSACTION] {
        let request = FindCoordinatorRequest::default()
            .with_key(text("any"))
            .with_key_type(kind);
        eventually("there is a coordinator", || {
            (client.call(1, &request).error_code == 0).then_some(())
        });
    }
    (broker, client)
}

/// Initializes a producer whose transactions time out almost at once.
fn try_init(client: &mut Client, id: &str) -> InitProducerIdResponse {
    let request = InitProducerIdRequest::default()
        .with_transactional_id(Some(TransactionalId(text(id))))
        .with_transaction_timeout_ms(10);
    client.call(1, &request)
}

fn init(client: &mut Client, id: &str) -> InitProducerIdResponse {
    eventually("the id is accepted", || {
        Some(try_init(client, id)).filter(|answer| answer.error_code == 0)
    })
}

fn metric(broker: &Broker, name: &str) -> f64 {
    scrape(port_of(&broker.process))[name]
}

#[test]
fn a_transaction_that_times_out_is_logged_and_counted() {
    let dir = TempDir::new();
    let (broker, mut client) = start(&dir, &[]);
    let producer = init(&mut client, "forgotten-job");
    let request = AddOffsetsToTxnRequest::default()
        .with_transactional_id(TransactionalId(text("forgotten-job")))
        .with_producer_id(producer.producer_id)
        .with_producer_epoch(producer.producer_epoch)
        .with_group_id(GroupId(text("g")));
    assert_eq!(client.call(1, &request).error_code, 0);
    let line = broker.says("a transaction has timed out");
    assert!(line.contains("forgotten-job"), "{line}");
    assert_eq!(metric(&broker, "klamm_timed_out_transactions_total"), 1.0);
    broker.stop();
}

#[test]
fn the_limit_of_transactional_ids_is_a_setting_with_a_warning() {
    let dir = TempDir::new();
    let (broker, mut client) = start(&dir, &[("klamm.transactional.ids.max", "5")]);
    for id in ["a", "b", "c", "d"] {
        init(&mut client, id);
    }
    broker.says("transactional ids are close to their limit");
    init(&mut client, "e");
    let refused = try_init(&mut client, "one-too-many");
    assert_eq!(refused.error_code, COORDINATOR_NOT_AVAILABLE);
    let line = broker.says("new transactional ids are refused");
    assert!(line.contains("one-too-many"), "{line}");
    init(&mut client, "a");
    broker.stop();
}

#[test]
fn a_member_that_times_out_is_logged_and_counted() {
    let dir = TempDir::new();
    let settings = [
        ("group.min.session.timeout.ms", "1"),
        ("group.initial.rebalance.delay.ms", "0"),
    ];
    let (broker, mut client) = start(&dir, &settings);
    let protocol = JoinGroupRequestProtocol::default().with_name(text("range"));
    let join = JoinGroupRequest::default()
        .with_group_id(GroupId(text("sleepers")))
        .with_session_timeout_ms(10)
        .with_rebalance_timeout_ms(60_000)
        .with_protocol_type(text("test"))
        .with_protocols(vec![protocol]);
    let member = eventually("the group takes a member", || {
        let answer = client.call(2, &join);
        (answer.error_code == 0).then_some(answer.member_id)
    });
    let line = broker.says("a member is removed from its group: it sent no heartbeat");
    assert!(
        line.contains("sleepers") && line.contains(&*member),
        "{line}"
    );
    assert_eq!(metric(&broker, "klamm_timed_out_members_total"), 1.0);
    broker.stop();
}
