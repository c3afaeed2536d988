//! Requests that a broker forwards to the controller.

use std::io::ErrorKind;

use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::{
    CreateTopicsRequest, SaslAuthenticateRequest, SaslHandshakeRequest,
};
use rustix::process::Signal;

use super::voters::lone_topic;
use super::{Cluster, metadata};
use crate::client::{Client, frame};
use crate::requests::text;

/// Together larger than what the kernel buffers for a process that does not read.
const REQUESTS: usize = 24;
const REQUEST_BYTES: usize = 1 << 20;

/// Requests that do not fit into the socket's buffer must not wait for the process that hangs either.
#[test]
fn requests_do_not_wait_for_a_controller_that_hangs() {
    let cluster = Cluster::start();
    let controller = cluster.slot_of_broker(metadata(&mut cluster.client(0), "t").controller_id.0);
    let config = CreatableTopicConfig::default()
        .with_name(text("unknown"))
        .with_value(Some(text(&"x".repeat(REQUEST_BYTES))));
    let topic = CreatableTopic::default()
        .with_name(text("t").into())
        .with_num_partitions(1)
        .with_replication_factor(1)
        .with_configs(vec![config]);
    let request = CreateTopicsRequest::default().with_topics(vec![topic]);
    let asked = (controller + 1) % 3;
    // Until all brokers vote, there is no other controller.
    cluster.broker(asked).says("brokers=\"1,2,3\"");
    cluster.broker(controller).process.signal(Signal::STOP);
    let clients = (0..REQUESTS).map(|_| {
        let mut client = cluster.client(asked);
        client.send(5, &request).expect("the broker reads it");
        client
    });
    let clients: Vec<_> = clients.collect();
    for mut client in clients {
        // Without a response, the outcome is unknown, and the broker closes the connection.
        if let Err(error) = client.receive::<CreateTopicsRequest>(5) {
            assert_ne!(error.kind(), ErrorKind::WouldBlock, "no response in time");
        }
    }
}

/// Stops brokers, among them the controller, and sends requests to one that has no connection to it
/// yet. Returns the error codes, beginning with the last request: a broker connects for one request
/// after the other, and each attempt takes two seconds.
fn ask_without(stopped: usize) -> Vec<i16> {
    let cluster = Cluster::start();
    let controller = cluster.slot_of_broker(metadata(&mut cluster.client(0), "t").controller_id.0);
    // The first broker may have forwarded requests while the cluster started.
    let asked = (1..3).find(|at| *at != controller).expect("there are two");
    // Until all brokers vote, there is no other controller.
    cluster.broker(asked).says("brokers=\"1,2,3\"");
    let others = (0..3).filter(|at| ![controller, asked].contains(at));
    for at in [controller].into_iter().chain(others).take(stopped) {
        cluster.broker(at).process.signal(Signal::STOP);
    }
    let request = lone_topic("t").with_validate_only(true);
    let clients = (0..REQUESTS).map(|_| {
        let mut client = cluster.client(asked);
        client.send(5, &request).expect("the broker reads it");
        client
    });
    let clients: Vec<_> = clients.collect();
    let answers = clients.into_iter().rev().map(|mut client| {
        let answer = client.receive::<CreateTopicsRequest>(5);
        answer.expect("a response in time").topics[0].error_code
    });
    answers.collect()
}

#[test]
fn requests_reach_a_new_controller_without_trying_the_old_one_again() {
    assert_eq!(ask_without(1), [0; REQUESTS]);
}

#[test]
fn all_requests_are_rejected_in_time_if_no_controller_can_be_reached() {
    const NOT_CONTROLLER: i16 = 41;
    assert_eq!(ask_without(2), [NOT_CONTROLLER; REQUESTS]);
}

#[test]
fn a_throttled_client_does_not_delay_the_requests_of_others() {
    // The longest throttle time, longer than a test waits.
    let cluster = Cluster::start_with(&[("quota.window.size.seconds", "3600")]);
    let controller = cluster.slot_of_broker(metadata(&mut cluster.client(0), "t").controller_id.0);
    let asked = (controller + 1) % 3;
    let mut admin = cluster.client(asked);
    admin.limit_default("request_percentage", 1e-9);
    for name in ["a", "b"] {
        let request = lone_topic(name).with_validate_only(true);
        let answer = cluster.client(asked).named(name).call(5, &request);
        assert!(answer.throttle_time_ms > 0, "{name} is throttled");
    }
}

/// Logs in with SASL/PLAIN.
fn log_in(port: u16, user: &str) -> Client {
    let mut client = Client::connect(port);
    let handshake = SaslHandshakeRequest::default().with_mechanism(text("PLAIN"));
    assert_eq!(client.call(1, &handshake).error_code, 0);
    let message = format!("\0{user}\0secret-of-{user}");
    let login = SaslAuthenticateRequest::default().with_auth_bytes(message.into_bytes().into());
    assert_eq!(client.call(2, &login).error_code, 0);
    client
}

/// A cluster whose brokers also listen for Alice and Bob.
fn cluster_with_users() -> Cluster {
    let mut cluster = Cluster::of(3);
    cluster.more_listeners = ",USERS://127.0.0.1:0";
    cluster.settings = &[
        (
            "listener.security.protocol.map",
            "PLAINTEXT:PLAINTEXT,USERS:SASL_PLAINTEXT",
        ),
        ("sasl.enabled.mechanisms", "PLAIN"),
        (
            "listener.name.users.plain.sasl.jaas.config",
            "org.apache.kafka.common.security.plain.PlainLoginModule required \
             user_alice=\"secret-of-alice\" user_bob=\"secret-of-bob\";",
        ),
        ("quota.window.size.seconds", "3600"),
    ];
    cluster.start_all();
    cluster
}

fn port_of_users(cluster: &Cluster, at: usize) -> u16 {
    let line = cluster.broker(at).says("listening: USERS://");
    let address = line.split("USERS://").nth(1).expect("it was searched");
    let port = address.trim().split(',').next().expect("there is one part");
    let port = port.rsplit_once(':').expect("an address with a port").1;
    port.parse().expect("a port")
}

#[test]
fn a_forwarded_request_is_handled_for_the_user_who_sent_it() {
    let cluster = cluster_with_users();
    let controller = cluster.slot_of_broker(metadata(&mut cluster.client(0), "t").controller_id.0);
    let port = port_of_users(&cluster, (controller + 1) % 3);
    let mut admin = cluster.client(controller);
    admin.limit_entity("user", Some("alice"), "request_percentage", 1e-9);
    let request = lone_topic("t").with_validate_only(true);
    // All requests share one connection to the controller.
    let mut alice = log_in(port, "alice");
    let mut bob = log_in(port, "bob");
    for _ in 0..2 {
        assert!(alice.call(5, &request).throttle_time_ms > 0);
        assert_eq!(bob.call(5, &request).throttle_time_ms, 0);
    }
}

#[test]
fn a_client_cannot_send_requests_for_others() {
    let cluster = Cluster::start();
    let request = frame(5, 1, &lone_topic("t"));
    let mut forwarded = Vec::new();
    let principal = b"User:admin";
    forwarded.extend(10_u32.to_be_bytes());
    forwarded.extend(principal);
    forwarded.extend([0, 4, 127, 0, 0, 1, 200, 0]);
    forwarded.extend(&request[4..]);
    let length = u32::try_from(forwarded.len()).expect("it is short");
    for at in 0..3 {
        let mut client = cluster.client(at);
        client
            .send_bytes(&length.to_be_bytes())
            .expect("it is open");
        client.send_bytes(&forwarded).expect("it is open");
        assert!(client.is_closed_by_broker());
    }
}
