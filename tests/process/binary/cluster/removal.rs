//! Brokers can be removed from the cluster unless partitions need them. A removed broker stops by
//! itself and logs the reason.

use kafka_protocol::messages::{BrokerId, DeleteTopicsRequest, TopicName, UnregisterBrokerRequest};
use rustix::process::Signal;

use super::{Cluster, metadata};
use crate::broker::{REJECTED, is_rejected};
use crate::http::ask;
use crate::requests::text;
use crate::support::{LIMIT, eventually};

/// Removes the broker with this ID, with a request to the broker `asked`.
fn unregister(cluster: &Cluster, number: i32, asked: usize) {
    const BROKER_ID_NOT_REGISTERED: i16 = 102;
    let request = UnregisterBrokerRequest::default().with_broker_id(BrokerId(number));
    let mut is_lost = false;
    eventually("the broker is removed", || {
        // The connection is closed if the controller changes before it has responded: try again
        // like other clients.
        let Ok(answer) = cluster.client(asked).try_call(0, &request) else {
            is_lost = true;
            return None;
        };
        let is_done = answer.error_code == 0;
        let was_done = is_lost && answer.error_code == BROKER_ID_NOT_REGISTERED;
        assert!(is_done || was_done, "{:?}", answer.error_message);
        Some(())
    });
}

pub(super) fn ends_because_it_was_removed(cluster: &mut Cluster, at: usize) {
    let mut broker = cluster.slots[at].broker.take().expect("it runs");
    let status = broker.process.wait(LIMIT);
    let said = broker.process.lines().join("\n");
    assert_eq!(status.code(), Some(REJECTED), "{said}");
    for text in [
        "has been removed from the cluster: start it with an empty data directory",
        "stopped cleanly",
    ] {
        assert!(said.contains(text), "missing: {text}\n{said}");
    }
}

#[test]
fn a_running_broker_that_is_removed_stops_even_if_it_received_the_request() {
    let mut cluster = Cluster::start();
    unregister(&cluster, cluster.id_of(0), 1);
    ends_because_it_was_removed(&mut cluster, 0);
    unregister(&cluster, cluster.id_of(1), 1);
    ends_because_it_was_removed(&mut cluster, 1);
    cluster.any_client().create_topic("t", &[]);
    is_rejected(
        cluster.command(0, &[]),
        &["has been removed from the cluster"],
    );
}

#[test]
fn a_broker_that_was_down_when_it_was_removed_learns_it_from_the_others() {
    let mut cluster = Cluster::start();
    cluster.create_topic("t", 1);
    // Do not stop the controller, because the request would have to wait for a new one.
    let controller = metadata(&mut cluster.client(0), "t").controller_id.0;
    let away = (0..3).find(|at| cluster.id_of(*at) != controller);
    let away = away.expect("there are three");
    let asked = (0..3).find(|at| *at != away).expect("there are three");
    let number = cluster.id_of(away);
    cluster.broker(away).process.signal(Signal::STOP);
    unregister(&cluster, number, asked);
    cluster.broker(away).process.signal(Signal::CONT);
    ends_because_it_was_removed(&mut cluster, away);
}

#[test]
fn a_new_broker_at_the_address_of_a_lost_one_says_what_to_do() {
    let mut cluster = Cluster::start();
    // All brokers know the topic, and so all earlier changes of voters.
    cluster.create_topic("t", 1);
    let lost = cluster.id_of(2);
    cluster.kill(2);
    std::fs::remove_dir_all(cluster.slots[2].dir.data()).expect("it exists");
    cluster.start_one(2);
    let said = cluster.broker(2).says("rejected a connection");
    let expected = format!(
        "if it has replaced broker {lost} at this address, run `klamm cluster remove {lost} --dead`"
    );
    assert!(said.contains(&expected), "{said}");
    unregister(&cluster, lost, 0);
    let lines = cluster.broker(2).process.lines();
    let rejections = lines.iter().filter(|line| line.contains("rejected a"));
    assert_eq!(rejections.count(), 1, "{lines:#?}");
}

/// Sends ApiVersions version 5, which names the broker that the client expects. Returns the error
/// code.
fn expect_broker(cluster: &Cluster, asked: usize, expected: i32) -> i16 {
    /// The header with correlation id 7, and the software "test" in version 1.
    const START: &[u8] = b"\0\x12\0\x05\0\0\0\x07\xff\xff\0\x05test\x021";
    let mut client = cluster.client(asked);
    let id = metadata(&mut client, "t").cluster_id.expect("it has an id");
    let length = [u8::try_from(id.len() + 1).expect("the id is short")];
    let body = [START, &length, id.as_bytes(), &expected.to_be_bytes(), &[0]].concat();
    let size = u32::try_from(body.len()).expect("it is short");
    let sent = client.send_bytes(&[&size.to_be_bytes(), &body[..]].concat());
    sent.expect("it is connected");
    let answer = client.receive_frame().expect("a response");
    i16::from_be_bytes([answer[4], answer[5]])
}

#[test]
fn a_client_that_expects_a_lost_broker_does_not_have_to_start_over() {
    const REBOOTSTRAP_REQUIRED: i16 = 129;
    let mut cluster = Cluster::start();
    cluster.create_topic("t", 1);
    let lost = cluster.id_of(2);
    assert_eq!(expect_broker(&cluster, 0, cluster.id_of(0)), 0);
    assert_eq!(expect_broker(&cluster, 0, lost), REBOOTSTRAP_REQUIRED);
    cluster.kill(2);
    eventually("the broker is missed", || {
        (expect_broker(&cluster, 0, lost) == 0).then_some(())
    });
    unregister(&cluster, lost, 0);
    assert_eq!(expect_broker(&cluster, 0, lost), 0);
}

#[test]
fn a_broker_can_only_be_removed_when_no_partition_needs_it() {
    const ELIGIBLE_LEADERS_NOT_AVAILABLE: i16 = 83;
    let mut cluster = Cluster::start();
    cluster.create_topic("three", 1);
    let number = cluster.id_of(2);
    cluster.create_topic_on("alone", &[2]);
    let request = UnregisterBrokerRequest::default().with_broker_id(BrokerId(number));
    for asked in [0, 1, 2] {
        let refused = cluster.client(asked).call(0, &request);
        let said = refused.error_message.expect("a reason").to_string();
        assert_eq!(refused.error_code, ELIGIBLE_LEADERS_NOT_AVAILABLE, "{said}");
        assert!(said.contains("last replica: alone-0."), "{said}");
        assert!(!said.contains("three-0"), "{said}");
    }
    let batch = crate::requests::batch(&[b"0"]);
    assert_eq!(cluster.client(2).produce("alone", &batch), Ok(0));

    let delete = DeleteTopicsRequest::default()
        .with_topic_names(vec![TopicName(text("alone"))])
        .with_timeout_ms(10_000);
    assert_eq!(
        cluster.any_client().call(4, &delete).responses[0].error_code,
        0
    );
    unregister(&cluster, number, 0);
    ends_because_it_was_removed(&mut cluster, 2);

    // Two of three brokers are left, and the partition needs both.
    let other = UnregisterBrokerRequest::default().with_broker_id(BrokerId(cluster.id_of(1)));
    let refused = cluster.client(0).call(0, &other);
    let said = refused.error_message.expect("a reason").to_string();
    assert!(said.contains("majority: three-0."), "{said}");

    // A broker that starts later does not try to connect to the removed one.
    cluster.stop(1);
    cluster.start_one(1);
    let metrics = ask(cluster.admin_port(1), "GET", "/metrics", "").expect("an answer");
    let peers = metrics.body.lines();
    let peers: Vec<_> = peers
        .filter(|line| line.starts_with("klamm_peer_up{"))
        .collect();
    assert_eq!(peers.len(), 1, "{peers:?}");
    let told = cluster.broker(1).process.lines().join("\n");
    assert!(!told.contains("cannot connect to a broker"), "{told}");
}
