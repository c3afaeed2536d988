//! TLS listeners: certificates of the broker and of clients.

use std::io;
use std::net::{Ipv4Addr, TcpStream};
use std::path::Path;
use std::sync::Arc;

use kafka_protocol::messages::MetadataRequest;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};

use crate::binary::admin_port::{SOMEWHERE, port_of, scrape};
use crate::binary::commands::{did, limited};
use crate::broker::{Broker, refusal, serve};
use crate::client::{Client, Stream, socket_to};
use crate::support::{LIMIT, TempDir, eventually};

/// A certificate authority.
pub(crate) struct Authority {
    issuer: Issuer<'static, KeyPair>,
    pub(crate) certificate: rcgen::Certificate,
}

/// A key with its certificate.
pub(crate) struct Identity {
    pub(crate) key: KeyPair,
    pub(crate) certificate: rcgen::Certificate,
}

impl Authority {
    pub(crate) fn new() -> Self {
        let key = KeyPair::generate().expect("keys can be generated");
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let certificate = params.self_signed(&key).expect("the parameters are valid");
        Self {
            issuer: Issuer::new(params, key),
            certificate,
        }
    }

    pub(crate) fn sign(&self, name: &str) -> Identity {
        self.sign_with(name, |_| {})
    }

    fn sign_with(&self, name: &str, change: impl FnOnce(&mut CertificateParams)) -> Identity {
        let key = KeyPair::generate().expect("keys can be generated");
        let mut params = CertificateParams::new([name.to_owned()]).expect("the name is valid");
        // OpenSSL takes a certificate with the name of its authority for the authority's own.
        params.distinguished_name.push(DnType::CommonName, name);
        change(&mut params);
        let certificate = params.signed_by(&key, &self.issuer);
        Identity {
            key,
            certificate: certificate.expect("the parameters are valid"),
        }
    }

    /// Connects with TLS, or returns why that failed. Also returns the broker's certificate.
    fn connect(
        &self,
        port: u16,
        client: Option<&Identity>,
    ) -> io::Result<(Client, CertificateDer<'static>)> {
        let stream = self.open(port, client)?;
        let chain = stream.conn.peer_certificates();
        let certificate = chain.expect("brokers have certificates")[0].clone();
        Ok((Client::over(Box::new(stream)), certificate.into_owned()))
    }

    /// Opens a connection with TLS. With TLS 1.3, a client learns only with the first response that
    /// its certificate was refused.
    pub(super) fn open(
        &self,
        port: u16,
        client: Option<&Identity>,
    ) -> io::Result<StreamOwned<ClientConnection, TcpStream>> {
        open(self.certificate.der().clone(), port, client)
    }
}

/// See [`Authority::open`].
pub(super) fn open(
    authority: CertificateDer<'static>,
    port: u16,
    client: Option<&Identity>,
) -> io::Result<StreamOwned<ClientConnection, TcpStream>> {
    let mut roots = RootCertStore::empty();
    roots.add(authority).expect("it is a certificate");
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("the provider supports them")
        .with_root_certificates(roots);
    let config = match client {
        None => config.with_no_client_auth(),
        Some(Identity { key, certificate }) => config
            .with_client_auth_cert(
                vec![certificate.der().clone()],
                PrivateKeyDer::Pkcs8(key.serialize_der().into()),
            )
            .expect("the key belongs to the certificate"),
    };
    let name = ServerName::try_from("localhost").expect("it is a name");
    let session = ClientConnection::new(Arc::new(config), name).expect("it is valid");
    let socket = socket_to((Ipv4Addr::LOCALHOST, port).into(), LIMIT)?;
    let mut stream = StreamOwned::new(session, socket);
    stream.conn.complete_io(&mut stream.sock)?;
    Ok(stream)
}

impl Stream for StreamOwned<ClientConnection, TcpStream> {
    fn socket(&self) -> &TcpStream {
        &self.sock
    }
}

impl Identity {
    /// Writes key and certificate as PEM, in one step.
    pub(crate) fn save(&self, path: &Path) {
        let text = self.key.serialize_pem() + &self.certificate.pem();
        replace(path, &text);
    }
}

fn replace(path: &Path, text: &str) {
    let new = path.with_extension("new");
    std::fs::write(&new, text).expect("the directory is writable");
    std::fs::rename(new, path).expect("the directory is writable");
}

/// A broker with a TLS listener, whose certificate is in `broker.pem`.
fn start(dir: &TempDir, authority: &Authority, settings: &[(&str, &str)]) -> Broker {
    authority.sign("localhost").save(&dir.join("broker.pem"));
    let trusted = authority.certificate.pem();
    std::fs::write(dir.join("authority.pem"), trusted).expect("the directory is writable");
    let common = [
        ("listeners", "SSL://127.0.0.1:0"),
        ("ssl.keystore.location", "broker.pem"),
        ("ssl.truststore.location", "authority.pem"),
    ];
    Broker::start(dir, &[&common[..], settings].concat())
}

fn answers(client: &mut Client) -> bool {
    client.try_call(9, &MetadataRequest::default()).is_ok()
}

#[test]
fn a_changed_certificate_is_used_for_new_connections_and_closes_no_open_one() {
    const OPEN: usize = 200;
    let dir = TempDir::new();
    let authority = Authority::new();
    let broker = start(&dir, &authority, &[SOMEWHERE]);
    let admin = port_of(&broker.process);
    let connect = || {
        let connected = authority.connect(broker.port(), None);
        let (mut client, certificate) = connected.expect("no handshake fails");
        assert!(answers(&mut client));
        (client, certificate)
    };
    let awaits_failure = |expected: f64| {
        eventually("the metric", || {
            let metric = r#"klamm_certificate_reload_failed{listener="SSL"}"#;
            (scrape(admin)[metric] == expected).then_some(())
        });
    };
    let mut open: Vec<_> = (0..OPEN).map(|_| connect()).collect();
    let before = open[0].1.clone();
    let next = authority.sign("localhost");
    let expected = next.certificate.der().clone();
    assert_ne!(before, expected);
    next.save(&dir.join("broker.pem"));
    // Dozens of clients connect each second until then.
    eventually("the new certificate", || {
        let (_, certificate) = connect();
        assert!([&before, &expected].contains(&&certificate));
        (certificate == expected).then_some(())
    });
    awaits_failure(0.0);

    replace(&dir.join("broker.pem"), "no certificate");
    broker.says("the listener keeps the old ones");
    awaits_failure(1.0);
    assert_eq!(connect().1, expected);
    next.save(&dir.join("broker.pem"));
    awaits_failure(0.0);
    assert!(open.iter_mut().all(|(client, _)| answers(client)));
    broker.stop();
}

#[test]
fn an_expired_certificate_replaces_no_valid_one_and_makes_the_cluster_unhealthy() {
    let dir = TempDir::new();
    let authority = Authority::new();
    let broker = start(&dir, &authority, &[SOMEWHERE]);
    let check = |broker: &Broker, count: f64, code: i32, expected: &str| {
        let admin = port_of(&broker.process);
        eventually("the metric", || {
            (scrape(admin)["klamm_certificates_to_renew"] == count).then_some(())
        });
        let run = |command| {
            did(limited().args(["cluster", command, "--admin", &format!("127.0.0.1:{admin}")]))
        };
        let status = run("status");
        assert!(
            status.out.contains(expected),
            "{}{}",
            status.out,
            status.err
        );
        assert_eq!(run("health").code, code);
    };
    check(&broker, 0.0, 0, "");
    let expired = authority.sign_with("localhost", |params| {
        params.not_after = rcgen::date_time_ymd(2020, 1, 2)
    });
    expired.save(&dir.join("broker.pem"));
    broker.says("the certificate has expired");
    assert!(authority.connect(broker.port(), None).is_ok());
    check(&broker, 1.0, 0, "its changed files cannot be used");
    broker.kill();

    let keystore = [
        ("listeners", "SSL://127.0.0.1:0"),
        ("ssl.keystore.location", "broker.pem"),
        SOMEWHERE,
    ];
    let broker = Broker::start(&dir, &keystore);
    broker.says("clients will refuse the certificate");
    check(
        &broker,
        1.0,
        1,
        "listener SSL expired at 2020-01-02T00:00:00Z",
    );
    broker.kill();
}

#[test]
fn a_listener_that_requires_certificates_serves_only_clients_with_one_of_its_authority() {
    let dir = TempDir::new();
    let authority = Authority::new();
    let broker = start(&dir, &authority, &[("ssl.client.auth", "required")]);
    let is_served = |client: Option<&Identity>| {
        let connected = authority.connect(broker.port(), client);
        connected.is_ok_and(|(mut client, _)| answers(&mut client))
    };
    assert!(is_served(Some(&authority.sign("client"))));
    assert!(!is_served(None));
    broker.says("the client sent no certificate");
    assert!(!is_served(Some(&Authority::new().sign("client"))));
    broker.stop();
}

#[test]
fn clients_with_the_wrong_protocol_are_refused_with_the_reason() {
    let dir = TempDir::new();
    let authority = Authority::new();
    let broker = start(&dir, &authority, &[]);
    let mut plaintext = broker.client();
    assert!(plaintext.try_call(9, &MetadataRequest::default()).is_err());
    broker.says("a client with security.protocol=PLAINTEXT?");
    broker.stop();

    let broker = Broker::start(&dir, &[]);
    assert!(authority.connect(broker.port(), None).is_err());
    broker.says("a TLS client on a plaintext listener?");
    broker.stop();
}

#[test]
fn a_keystore_that_cannot_be_used_prevents_the_start() {
    let dir = TempDir::new();
    let authority = Authority::new();
    let one = authority.sign("localhost");
    let other = authority.sign("localhost");
    one.save(&dir.join("valid.pem"));
    let mixed = one.key.serialize_pem() + &other.certificate.pem();
    std::fs::write(dir.join("mixed.pem"), mixed).expect("the directory is writable");
    std::fs::write(dir.join("certificate.pem"), one.certificate.pem()).expect("it is writable");
    let check = |settings: &[(&str, &str)], expected: &[&str]| {
        let listener = ("listeners", "SSL://127.0.0.1:0");
        let said = refusal(serve(&dir, &[&[listener], settings].concat()));
        for expected in expected {
            assert!(said.contains(expected), "{expected}: {said}");
        }
    };
    let file = |name| ("ssl.keystore.location", name);
    check(
        &[file("missing.pem")],
        &["cannot read the file", "missing.pem"],
    );
    check(
        &[file("certificate.pem")],
        &["there is no private key", "certificate.pem"],
    );
    check(
        &[file("mixed.pem")],
        &["does not belong to the first certificate"],
    );
    let password = ("ssl.keystore.password", "secret");
    check(
        &[file("valid.pem"), password],
        &["PEM files have no store password"],
    );
}
