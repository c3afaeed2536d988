//! Logins with SASL. The mechanisms themselves are tested beside their code, and with real clients in
//! the conformance tests.

use bytes::{BufMut, BytesMut};
use kafka_protocol::messages::{
    ApiKey, ApiVersionsRequest, MetadataRequest, SaslAuthenticateRequest, SaslHandshakeRequest,
};

use crate::binary::admin_port::port_of;
use crate::broker::Broker;
use crate::client::Client;
use crate::http::ask;
use crate::requests::text;
use crate::support::{TempDir, eventually};

const UNSUPPORTED_SASL_MECHANISM: i16 = 33;
const ILLEGAL_SASL_STATE: i16 = 34;
pub(super) const SASL_AUTHENTICATION_FAILED: i16 = 58;

/// A broker where `alice` can log in with the password `secret`.
pub(super) fn start(dir: &TempDir, settings: &[(&str, &str)]) -> Broker {
    let common = [
        ("listeners", "SASL_PLAINTEXT://127.0.0.1:0"),
        ("sasl.enabled.mechanisms", "PLAIN"),
        (
            "listener.name.sasl_plaintext.plain.sasl.jaas.config",
            "org.apache.kafka.common.security.plain.PlainLoginModule required user_alice=\"secret\";",
        ),
    ];
    Broker::start(dir, &[&common[..], settings].concat())
}

pub(super) fn begin(client: &mut Client, version: i16, mechanism: &str) -> i16 {
    let request = SaslHandshakeRequest::default().with_mechanism(text(mechanism));
    client.call(version, &request).error_code
}

/// Logs in. Returns the error code and the lifetime of the session.
pub(super) fn log_in(client: &mut Client, password: &str) -> (i16, i64) {
    log_in_as("alice", client, password)
}

pub(super) fn log_in_as(user: &str, client: &mut Client, password: &str) -> (i16, i64) {
    assert_eq!(begin(client, 1, "PLAIN"), 0);
    let message = format!("\0{user}\0{password}").into_bytes();
    let request = SaslAuthenticateRequest::default().with_auth_bytes(message.into());
    let response = client.call(2, &request);
    (response.error_code, response.session_lifetime_ms)
}

pub(super) fn is_served(client: &mut Client) -> bool {
    client.try_call(9, &MetadataRequest::default()).is_ok()
}

#[test]
fn only_clients_with_the_right_password_are_served() {
    let dir = TempDir::new();
    let broker = start(&dir, &[]);
    let mut client = broker.client();
    client.call(3, &ApiVersionsRequest::default());
    assert_eq!(log_in(&mut client, "secret"), (0, 0));
    assert!(is_served(&mut client));
    assert_eq!(
        begin(&mut client, 1, "PLAIN"),
        ILLEGAL_SASL_STATE,
        "it is logged in for good"
    );

    let mut client = broker.client();
    assert_eq!(
        log_in(&mut client, "wrong"),
        (SASL_AUTHENTICATION_FAILED, 0)
    );
    assert!(client.is_closed_by_broker());
    broker.says("wrong password user=alice");

    let mut client = broker.client();
    assert_eq!(
        begin(&mut client, 1, "SCRAM-SHA-512"),
        UNSUPPORTED_SASL_MECHANISM
    );
    assert!(client.is_closed_by_broker());
    broker.stop();
}

#[test]
fn a_thousand_wrong_passwords_do_not_lock_anybody_out() {
    const CLIENTS: usize = 20;
    const ATTEMPTS: usize = 50;
    let dir = TempDir::new();
    // The password of bob has to be derived for each attempt, which takes milliseconds.
    let settings = [
        ("klamm.initial.users", "bob=SCRAM-SHA-512=[password=right]"),
        ("connection.failed.authentication.delay.ms", "10"),
        ("klamm.admin.listener", "127.0.0.1:0"),
    ];
    let broker = start(&dir, &settings);
    let mut connected = broker.client();
    assert_eq!(log_in(&mut connected, "secret"), (0, 0));
    let guess = |client: usize| {
        for attempt in 0..ATTEMPTS {
            let password = format!("{client}-{attempt}");
            let (error, _) = log_in_as("bob", &mut broker.client(), &password);
            assert_eq!(error, SASL_AUTHENTICATION_FAILED);
        }
    };
    std::thread::scope(|scope| {
        let guessing: Vec<_> = (0..CLIENTS)
            .map(|client| scope.spawn(move || guess(client)))
            .collect();
        while guessing.iter().any(|thread| !thread.is_finished()) {
            assert!(is_served(&mut connected));
            assert_eq!(log_in(&mut broker.client(), "secret"), (0, 0));
        }
    });
    assert_eq!(log_in_as("bob", &mut broker.client(), "right"), (0, 0));
    let metrics = ask(port_of(&broker.process), "GET", "/metrics", "").expect("an answer");
    let refused = r#"mechanism="PLAIN",outcome="refused"} 1000"#;
    assert!(metrics.body.contains(refused), "{}", metrics.body);
    let lines = broker.stop();
    assert!(lines.len() < 200, "{} lines", lines.len());
}

#[test]
fn before_the_login_every_other_request_closes_the_connection() {
    let dir = TempDir::new();
    let broker = start(&dir, &[]);
    for code in 0..=100 {
        let is_open = [
            ApiKey::ApiVersions,
            ApiKey::SaslHandshake,
            ApiKey::SaslAuthenticate,
        ]
        .iter()
        .any(|key| *key as i16 == code);
        if !is_open {
            let mut client = broker.client();
            // Nothing after the key is read, so any bytes will do.
            let mut frame = BytesMut::new();
            frame.put_i32(20);
            frame.put_i16(code);
            frame.put_bytes(0, 18);
            client.send_bytes(&frame).expect("the broker listens");
            assert!(client.is_closed_by_broker(), "api {code}");
        }
    }
    let mut client = broker.client();
    let request = SaslAuthenticateRequest::default();
    assert_eq!(client.call(2, &request).error_code, ILLEGAL_SASL_STATE);
    // The length of a request that has not arrived: 1 MiB is too much before a login.
    let mut client = broker.client();
    client
        .send_bytes(&(1_i32 << 20).to_be_bytes())
        .expect("the broker listens");
    assert!(client.is_closed_by_broker());
    broker.stop();
}

#[test]
fn old_clients_send_their_messages_without_requests() {
    let dir = TempDir::new();
    let broker = start(&dir, &[]);
    let send = |client: &mut Client, message: &[u8]| {
        let mut frame = BytesMut::new();
        frame.put_i32(i32::try_from(message.len()).expect("it is short"));
        frame.put_slice(message);
        client.send_bytes(&frame).expect("the broker listens");
    };
    let mut client = broker.client();
    assert_eq!(begin(&mut client, 0, "PLAIN"), 0);
    send(&mut client, b"\0alice\0secret");
    assert!(client.receive_frame().expect("an answer").is_empty());
    assert!(is_served(&mut client));

    let mut client = broker.client();
    assert_eq!(begin(&mut client, 0, "PLAIN"), 0);
    send(&mut client, b"\0alice\0wrong");
    assert!(client.is_closed_by_broker());
    broker.stop();
}

#[test]
fn a_session_ends_unless_its_client_logs_in_again() {
    let dir = TempDir::new();
    let broker = start(&dir, &[("connections.max.reauth.ms", "2000")]);
    let mut active = broker.client();
    let mut idle = broker.client();
    for client in [&mut active, &mut idle] {
        assert_eq!(log_in(client, "secret"), (0, 2000));
    }
    // A client may log in again after a second, and this one does so for as long as the other is
    // connected.
    eventually("the end of the session", || {
        assert!(is_served(&mut active));
        if begin(&mut active, 1, "PLAIN") == 0 {
            let message = b"\0alice\0secret".to_vec();
            let request = SaslAuthenticateRequest::default().with_auth_bytes(message.into());
            assert_eq!(active.call(2, &request).error_code, 0);
        }
        (!is_served(&mut idle)).then_some(())
    });
    assert!(is_served(&mut active));
    broker.stop();
}
