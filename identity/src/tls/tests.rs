mod pki;

use rcgen::{BasicConstraints, ExtendedKeyUsagePurpose, IsCa};
use rustls::{CipherSuite, HandshakeKind, ProtocolVersion, ServerConnection};

use self::pki::*;
use super::*;
use crate::certificate::Certificate;
use crate::keystore::{Passwords, read_keys, read_revocation_lists, read_trusted};

/// Reads a key from the folder of stores.
macro_rules! stored_key {
    ($name:literal) => {
        read_keys(
            include_bytes!(concat!(
                env!("CARGO_MANIFEST_DIR"),
                "/testdata/stores/",
                $name
            )),
            Passwords::default(),
        )
        .expect("the file contains a key")
        .remove(0)
    };
}

mod chains;

fn stored_ca() -> Vec<CertificateDer<'static>> {
    let ca = include_bytes!("../../testdata/stores/ca.pem");
    read_trusted(ca, None).expect("the file contains a certificate")
}

/// A listener that asks for certificates of these issuers.
fn listener(trusted: &[CertificateDer<'static>]) -> ServerTls {
    ServerTls {
        keys: vec![self_signed("kafka1")],
        trusted: trusted.to_vec(),
        client_auth: ClientAuth::Required,
        protocols: Vec::new(),
        cipher_suites: Vec::new(),
        revocation_lists: Vec::new(),
        allow_v1_certificates: true,
    }
}

fn handshake(listener: &ServerTls, client: &Client<'_>) -> Result<ServerConnection, String> {
    let (config, _) = listener
        .build(clock(client.now))
        .expect("the settings are valid");
    client
        .exchange(&config, &client.config())
        .map(|(server, _)| server)
}

/// Returns the subject of the client's certificate, or why the broker rejected the connection.
fn connect(listener: &ServerTls, client: &Client<'_>) -> Result<String, String> {
    let connection = handshake(listener, client)?;
    let chain = connection.peer_certificates().unwrap_or_default();
    let certificate = chain
        .first()
        .map(|der| Certificate::parse(der).expect("it was verified"));
    Ok(certificate.map(|parsed| parsed.subject).unwrap_or_default())
}

fn rejected(reason: &str, subject: &str) -> Result<String, String> {
    let text = "the client's certificate was rejected";
    Err(format!("{text}: {reason} subject={subject}"))
}

#[test]
fn the_listener_decides_whether_a_certificate_is_needed() {
    let ca = Ca::new("ca");
    let alice = ca.issue("alice");
    let mut listener = listener(&[ca.certificate()]);
    let check = |listener: &ServerTls, with_alice: &str, without: Result<&str, &str>| {
        for version in [&TLS12, &TLS13] {
            let client = Client::new(version);
            let without = without.map(str::to_owned).map_err(str::to_owned);
            assert_eq!(connect(listener, &client), without);
            assert_eq!(
                connect(listener, &client.with_key(&alice)),
                Ok(with_alice.to_owned())
            );
        }
    };
    check(&listener, "CN=alice", Err("the client sent no certificate"));
    listener.client_auth = ClientAuth::Requested;
    check(&listener, "CN=alice", Ok(""));
    listener.client_auth = ClientAuth::None;
    check(&listener, "", Ok(""));
}

#[test]
fn certificates_need_a_trusted_issuer_and_the_right_purpose() {
    let ca = Ca::new("ca");
    let listener = listener(&[ca.certificate()]);
    let check = |key: &KeyEntry, expected| {
        let client = Client::new(&TLS13);
        assert_eq!(connect(&listener, &client.with_key(key)), expected);
    };
    check(&ca.issue("alice"), Ok("CN=alice".to_owned()));
    let server = ca.issue_with("server", |params| {
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    });
    check(
        &server,
        rejected(
            "its extended key usage lacks client authentication",
            "CN=server",
        ),
    );
    let other_ca = ca.issue_with("ca2", |params| {
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    });
    check(&other_ca, Ok("CN=ca2".to_owned()));
    check(
        &ca.issue_with("old", expired),
        rejected("it has expired", "CN=old"),
    );
    let foreign = rejected("its issuer is not in the truststore", "CN=alice");
    check(&Ca::new("other").issue("alice"), foreign);
    check(
        &Ca::new("ca").issue("alice"),
        rejected("its signature is invalid, or weak like SHA-1", "CN=alice"),
    );
}

#[test]
fn revoked_certificates_are_rejected() {
    let ca = Ca::new("ca");
    let other = Ca::new("other");
    let alice = ca.issue("alice");
    let bob = ca.issue("bob");
    let carol = other.issue("carol");
    // Even being in the truststore does not help Alice.
    let trusted = [
        ca.certificate(),
        other.certificate(),
        alice.chain[0].clone(),
    ];
    let mut listener = listener(&trusted);
    listener.revocation_lists = vec![ca.revoke(&[&alice])];
    let check = |key: &KeyEntry, expected| {
        let client = Client::new(&TLS13);
        assert_eq!(connect(&listener, &client.with_key(key)), expected);
    };
    check(&alice, rejected("it has been revoked", "CN=alice"));
    check(&bob, Ok("CN=bob".to_owned()));
    // Otherwise a forgotten list would go unnoticed.
    check(
        &carol,
        rejected("there is no revocation list of its issuer", "CN=carol"),
    );
}

#[test]
fn x509_v1_certificates_of_openssl_are_accepted() {
    let mut listener = listener(&stored_ca());
    let ec = stored_key!("v1.pem");
    let rsa = stored_key!("v1-rsa.pem");
    for version in [&TLS12, &TLS13] {
        let client = Client::new(version);
        assert_eq!(
            connect(&listener, &client.with_key(&ec)),
            Ok("CN=v1,O=Acme".to_owned())
        );
        assert_eq!(
            connect(&listener, &client.with_key(&rsa)),
            Ok("CN=v1-rsa,O=Acme".to_owned())
        );
    }
    listener.allow_v1_certificates = false;
    let forbidden = rejected("X.509 v1 certificates are not allowed here", "CN=v1,O=Acme");
    assert_eq!(
        connect(&listener, &Client::new(&TLS13).with_key(&ec)),
        forbidden
    );
}

#[test]
fn x509_v1_certificates_are_verified() {
    let check = |listener: &ServerTls, now, reason| {
        let key = stored_key!("v1.pem");
        let client = Client::new(&TLS13).with_key(&key).at(now);
        assert_eq!(connect(listener, &client), rejected(reason, "CN=v1,O=Acme"));
    };
    let mut known = listener(&stored_ca());
    check(&known, 0, "it is not valid yet");
    check(&known, NOW * 10, "it has expired");
    let revoked = include_bytes!("../../testdata/stores/revoked.pem");
    known.revocation_lists = read_revocation_lists(revoked).expect("the file contains a list");
    check(&known, NOW, "it has been revoked");
    known.revocation_lists = vec![Ca::new("ca").revoke(&[])];
    check(&known, NOW, "there is no revocation list of its issuer");

    let unknown = listener(&[Ca::new("ca").certificate()]);
    check(&unknown, NOW, "its issuer is not in the truststore");
    let same_name = listener(&[Ca::named("O=Acme,CN=ca").certificate()]);
    check(
        &same_name,
        NOW,
        "its signature is invalid, or weak like SHA-1",
    );
}

#[test]
fn a_certificate_in_the_truststore_is_accepted_even_after_it_expired() {
    let alice = self_signed_with("alice", expired);
    let bob = self_signed("bob");
    let listener = listener(&alice.chain);
    let client = Client::new(&TLS13);
    assert_eq!(
        connect(&listener, &client.with_key(&alice)),
        Ok("CN=alice".to_owned())
    );
    let unknown = rejected("its issuer is not in the truststore", "CN=bob");
    assert_eq!(connect(&listener, &client.with_key(&bob)), unknown);
}

#[test]
fn a_trusted_client_cannot_issue_certificates() {
    let alice = Ca::of_client("alice");
    let listener = listener(&[alice.certificate()]);
    let admin = alice.issue("admin");
    let unknown = rejected("its issuer is not in the truststore", "CN=admin");
    assert_eq!(
        connect(&listener, &Client::new(&TLS13).with_key(&admin)),
        unknown
    );
}

#[test]
fn weak_certificates_are_rejected_by_name() {
    let listener = listener(&stored_ca());
    let provider = Arc::new(aws_lc_rs::default_provider());
    let verifier = ClientCertificates::new(&listener, &provider, &mut Vec::new())
        .expect("the truststore is valid");
    let weak = read_trusted(include_bytes!("../../testdata/stores/weak.pem"), None);
    let weak = weak.expect("the file contains certificates");
    let reasons = weak.iter().map(|certificate| {
        let now =
            rustls::pki_types::UnixTime::since_unix_epoch(std::time::Duration::from_secs(NOW));
        let error = verifier.verify_client_cert(certificate, &[], now);
        Err(describe(&error.expect_err("the certificate is weak")))
    });
    let expected = [
        rejected("its RSA key is shorter than 2048 bits", "CN=short,O=Acme"),
        rejected(
            "its signature is invalid, or weak like SHA-1",
            "CN=sha1,O=Acme",
        ),
    ];
    assert_eq!(reasons.collect::<Vec<_>>(), expected);
}

#[test]
fn only_listeners_without_client_certificates_resume_sessions() {
    let check = |client_auth, expected| {
        let listener = ServerTls {
            client_auth,
            ..listener(&stored_ca())
        };
        let (config, _) = listener.build(clock(NOW)).expect("the settings are valid");
        let alice = stored_key!("v1.pem");
        for version in [&TLS12, &TLS13] {
            let client = Client::new(version).with_key(&alice);
            let client_config = client.config();
            for expected in [HandshakeKind::Full, expected] {
                let connected = client.exchange(&config, &client_config);
                let (server, _) = connected.expect("the client is accepted");
                assert_eq!(server.handshake_kind(), Some(expected), "{version:?}");
            }
        }
    };
    check(ClientAuth::None, HandshakeKind::Resumed);
    check(ClientAuth::Requested, HandshakeKind::Full);
    check(ClientAuth::Required, HandshakeKind::Full);
}

#[test]
fn the_first_configured_suite_that_the_client_knows_is_used() {
    let mut listener = ServerTls {
        client_auth: ClientAuth::None,
        ..listener(&[])
    };
    let names = [
        "TLS_RSA_WITH_AES_128_CBC_SHA",
        "TLS_CHACHA20_POLY1305_SHA256",
        "TLS_AES_128_GCM_SHA256",
        // Only usable with an RSA key, but no reason for a warning.
        "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
        "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
    ];
    listener.cipher_suites = names.map(str::to_owned).to_vec();
    let check = |client: &Client<'_>, expected| {
        let connection = handshake(&listener, client).expect("they have a suite in common");
        let suite = connection
            .negotiated_cipher_suite()
            .expect("the handshake is complete");
        assert_eq!(suite.suite(), expected);
    };
    let client = Client::new(&TLS13);
    check(&client, CipherSuite::TLS13_CHACHA20_POLY1305_SHA256);
    check(
        &client.with_suite(CipherSuite::TLS13_AES_128_GCM_SHA256),
        CipherSuite::TLS13_AES_128_GCM_SHA256,
    );
    check(
        &Client::new(&TLS12),
        CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
    );
    let (_, warnings) = listener.build(clock(NOW)).expect("some suites are known");
    assert_eq!(warnings, [TlsWarning::CipherSuite(names[0].to_owned())]);
}

#[test]
fn aes_128_is_preferred_to_aes_256_by_default() {
    let listener = ServerTls {
        client_auth: ClientAuth::None,
        ..listener(&[])
    };
    for (version, expected) in [
        (&TLS13, CipherSuite::TLS13_AES_128_GCM_SHA256),
        (&TLS12, CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256),
    ] {
        let connection =
            handshake(&listener, &Client::new(version)).expect("all suites are shared");
        let suite = connection.negotiated_cipher_suite();
        assert_eq!(suite.map(|suite| suite.suite()), Some(expected));
    }
}

#[test]
fn only_configured_protocols_are_accepted() {
    let protocols = ["TLSv1.1", "TLSv1.2"].map(str::to_owned).to_vec();
    let client_auth = ClientAuth::None;
    let listener = ServerTls {
        client_auth,
        protocols,
        ..listener(&[])
    };
    let (_, warnings) = listener.build(clock(NOW)).expect("a protocol is known");
    assert_eq!(warnings, [TlsWarning::Protocol("TLSv1.1".to_owned())]);
    let connection = handshake(&listener, &Client::new(&TLS12)).expect("the protocol is allowed");
    assert_eq!(
        connection.protocol_version(),
        Some(ProtocolVersion::TLSv1_2)
    );
    handshake(&listener, &Client::new(&TLS13)).expect_err("the protocol is not allowed");
}

#[test]
fn the_server_name_and_signature_algorithms_choose_the_key() {
    let keys = vec![
        self_signed("first"),
        stored_key!("v1-rsa.pem"),
        self_signed("kafka2"),
    ];
    let expected: Vec<_> = keys.iter().map(|key| key.chain[0].clone()).collect();
    let listener = ServerTls {
        client_auth: ClientAuth::None,
        keys,
        ..listener(&[])
    };
    let check = |client: Client<'_>, index: usize| {
        let seen = client.seen_certificate(&listener);
        assert_eq!(seen, expected[index]);
    };
    let client = || Client::new(&TLS12);
    check(client(), 0);
    check(client().to("unknown"), 0);
    check(client().to("kafka2"), 2);
    check(
        client().with_suite(CipherSuite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256),
        1,
    );
}

#[test]
fn brokers_can_use_any_certificate_that_works_with_kafka() {
    let java = include_bytes!("../../testdata/stores/java17.p12");
    let password = crate::secret::Secret::new("changeit".to_owned());
    let passwords = Passwords {
        store: Some(&password),
        key: None,
    };
    let mut keys = read_keys(java, passwords).expect("the store can be read");
    keys.push(stored_key!("v1.pem"));
    assert_eq!(keys.len(), 4);
    for key in keys {
        let expected = key.chain[0].clone();
        let client_auth = ClientAuth::None;
        let listener = ServerTls {
            client_auth,
            keys: vec![key],
            ..listener(&[])
        };
        for version in [&TLS12, &TLS13] {
            assert_eq!(Client::new(version).seen_certificate(&listener), expected);
        }
    }
}

#[test]
fn unusable_settings_are_named() {
    let check = |change: fn(&mut ServerTls), expected: TlsError| {
        let mut listener = listener(&stored_ca());
        change(&mut listener);
        let error = listener
            .build(clock(NOW))
            .expect_err("the settings are unusable");
        assert_eq!(error, expected);
    };
    check(|tls| tls.keys.clear(), TlsError::NoKey);
    check(|tls| tls.trusted.clear(), TlsError::NoTruststore);
    check(
        |tls| tls.protocols = vec!["SSLv3".to_owned()],
        TlsError::NoProtocol,
    );
    check(
        |tls| tls.revocation_lists = vec![vec![0x30, 0].into()],
        TlsError::DamagedRevocationList,
    );
    check(
        |tls| tls.keys[0].chain.insert(0, stored_ca().remove(0)),
        TlsError::KeyMismatch {
            alias: "kafka1".to_owned(),
            subject: "CN=ca,O=Acme".to_owned(),
        },
    );
    // The listener's key is an EC key.
    check(
        |tls| {
            tls.protocols = vec!["TLSv1.2".to_owned()];
            tls.cipher_suites = vec!["TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384".to_owned()];
        },
        TlsError::NoCipherSuite,
    );
}
