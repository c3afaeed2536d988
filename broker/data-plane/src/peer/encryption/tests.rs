//! Two brokers over loopback.

use bytes::Bytes;
use klamm_identity::cluster::ClusterSecrets;
use klamm_model::TopicId;
use tokio::net::TcpListener;
use tokio::task::LocalSet;

use super::*;
use crate::peer::socket;
use crate::peer::wire::{Greeting, GreetingAcceptance, Levels, Purpose, WireError};

const SECRET: &str = "0123456789abcdef0123456789abcdef";
const OTHER_SECRET: &str = "fedcba9876543210fedcba9876543210";

fn accept() -> PeerSecurity {
    PeerSecurity::Accept(ClusterSecrets::parse(SECRET).expect("it is long enough"))
}

fn require(secret: &str) -> PeerSecurity {
    PeerSecurity::Require(ClusterSecrets::parse(secret).expect("it is long enough"))
}

fn run<T>(test: impl AsyncFnOnce(Handle) -> T) -> T {
    let handshakes = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .expect("a thread starts");
    let data_plane = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .expect("a runtime starts");
    LocalSet::new().block_on(&data_plane, test(handshakes.handle().clone()))
}

fn nowhere() -> Address {
    Address {
        host: String::new(),
        port: 0,
    }
}

fn greeting() -> Greeting {
    Greeting {
        levels: Levels::OWN,
        purpose: Purpose::Requests,
        cluster_id: String::new(),
        broker: None,
        incarnation: TopicId::from_bytes([1; 16]),
        expected: None,
        address: nowhere(),
        listener: String::new(),
    }
}

async fn listen() -> (TcpListener, Address) {
    let listener = TcpListener::bind("127.0.0.1:0").await;
    let listener = listener.expect("a port is free");
    let bound = listener.local_addr().expect("it is bound");
    let address = Address {
        host: bound.ip().to_string(),
        port: bound.port(),
    };
    (listener, address)
}

/// Answers greetings like a broker.
async fn welcome_all(listener: TcpListener, encryption: Encryption) {
    loop {
        let (stream, peer) = listener.accept().await.expect("it listens");
        let Ok(mut channel) =
            socket::accept(crate::channel::Stream::Tcp(stream), peer, &encryption).await
        else {
            continue;
        };
        // The other broker may have refused this one meanwhile.
        let Ok(greeting) = socket::read_greeting(&mut channel.reader).await else {
            continue;
        };
        let welcome = GreetingAcceptance {
            level: greeting.level(),
            cluster_id: String::new(),
            broker: None,
            incarnation: greeting.incarnation,
            address: nowhere(),
            controller: None,
            up_for: Duration::ZERO,
        };
        channel.writer.write_all(&welcome.encode()).await.ok();
    }
}

/// Connects two brokers. Returns whether the connection is encrypted, or why there is none.
fn meet(connecting: &PeerSecurity, accepting: &PeerSecurity) -> Result<bool, String> {
    run(async |thread| {
        let encryption = |security| Encryption::new(security, "c", thread.clone(), Clock::start());
        let (listener, address) = listen().await;
        tasks::spawn(welcome_all(listener, encryption(accepting)));
        let connected = socket::connect(&address, &greeting(), &encryption(connecting)).await;
        connected
            .map(|(channel, _)| channel.writer.encrypts())
            .map_err(|error| error.to_string())
    })
}

#[test]
fn connections_are_encrypted_if_both_brokers_can_and_refused_if_only_one_insists() {
    let open = PeerSecurity::Open;
    let accept = accept();
    let require = require(SECRET);
    let refused = || Err(Mistrust::Unencrypted.to_string());
    assert_eq!(meet(&open, &open), Ok(false));
    assert_eq!(meet(&open, &accept), Ok(false));
    assert_eq!(meet(&accept, &open), Ok(false));
    assert_eq!(meet(&accept, &accept), Ok(true));
    assert_eq!(meet(&accept, &require), Ok(true));
    assert_eq!(meet(&require, &accept), Ok(true));
    assert_eq!(meet(&require, &require), Ok(true));
    assert_eq!(meet(&open, &require), refused());
    assert_eq!(meet(&require, &open), refused());
}

#[test]
fn a_broker_with_another_secret_is_refused_even_if_plaintext_is_allowed() {
    let other = require(OTHER_SECRET);
    for security in [accept(), require(SECRET)] {
        let refused = Err(Mistrust::Secret.to_string());
        assert_eq!(meet(&security, &other), refused);
        assert_eq!(meet(&other, &security), refused);
    }
}

/// Such a broker reads the length of a greeting, refuses it, and closes the connection while most of
/// the handshake is unread.
#[test]
fn brokers_of_versions_without_encryption_are_recognised() {
    const ATTEMPTS: usize = 50;
    run(async |thread| {
        let (listener, address) = listen().await;
        tasks::spawn(async move {
            loop {
                let (mut stream, _) = listener.accept().await.expect("it listens");
                let mut length = [0; 4];
                stream.read_exact(&mut length).await.expect("it is sent");
                let refused = GreetingRefusal::because(WireError::NotABroker.to_string());
                let refusal: Bytes = refusal(&refused);
                stream.write_all(&refusal).await.expect("it is open");
            }
        });
        let security = require(SECRET);
        let encryption = Encryption::new(&security, "c", thread, Clock::start());
        for _ in 0..ATTEMPTS {
            let connected = socket::connect(&address, &greeting(), &encryption).await;
            let error = connected.expect_err("it is refused");
            assert_eq!(error.to_string(), Mistrust::Unencrypted.to_string());
        }
    });
}
