//! Chains that webpki refuses. `testdata/chains/make.sh` shows what is special about each. Java 17
//! accepts and refuses the same, except where a comment says so.

use std::io;
use std::path::Path;
use std::time::Duration;

use rcgen::{CertificateParams, CustomExtension};
use rustls::pki_types::UnixTime;

use super::*;
use crate::secret::Secret;
use crate::stores::TrustSource;

macro_rules! chain {
    ($name:literal) => {
        read_trusted(
            include_bytes!(concat!("../../../testdata/chains/", $name, ".pem")),
            None,
        )
        .expect("the file contains certificates")
    };
}

fn verify(chain: &[CertificateDer<'_>]) -> Result<(), String> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let verifier = ClientCertificates::new(&listener(&chain!("root")), &provider, &mut Vec::new());
    let verifier = verifier.expect("the truststore is valid");
    let now = UnixTime::since_unix_epoch(Duration::from_secs(NOW));
    let verified = verifier.verify_client_cert(&chain[0], &chain[1..], now);
    verified.map(drop).map_err(|error| describe(&error))
}

fn accepted() -> [Vec<CertificateDer<'static>>; 7] {
    [
        chain!("any-usage"),
        chain!("policy"),
        chain!("pss"),
        chain!("pss-sha512"),
        chain!("below-usage"),
        chain!("v1-below"),
        chain!("within"),
    ]
}

#[test]
fn chains_that_java_accepts_are_accepted() {
    for chain in accepted() {
        assert_eq!(verify(&chain), Ok(()));
    }
}

#[test]
fn a_changed_subject_or_signature_is_noticed_in_each_certificate() {
    for chain in accepted() {
        for at in 0..chain.len() {
            let subject = chain[at]
                .windows(4)
                .rposition(|name| name.eq_ignore_ascii_case(b"acme"));
            for byte in [subject.expect("each has the name"), chain[at].len() - 1] {
                let mut changed = chain.clone();
                let mut bytes = chain[at].to_vec();
                bytes[byte] ^= 0x20;
                changed[at] = bytes.into();
                assert!(verify(&changed).is_err(), "certificate {at}, byte {byte}");
            }
        }
    }
}

#[test]
fn other_chains_are_refused_with_the_true_reason() {
    let check = |chain: Vec<CertificateDer<'_>>, expected: &str| {
        let reason = verify(&chain).expect_err(expected);
        assert!(reason.contains(expected), "{reason}");
    };
    // Java still accepts SHA-1 from private CAs.
    check(chain!("pss-sha1"), "weak like SHA-1");
    check(chain!("unknown-extension"), "not supported oid=1.2.3.4");
    check(chain!("no-signatures"), "lacks digital signatures");
    check(
        chain!("below-explicit"),
        "its CA CN=explicit,O=Acme cannot be used: it requires explicit",
    );
    check(chain!("below-client"), "it is no CA");
    check(chain!("below-v1"), "it is no CA");
    check(chain!("below-no-signing"), "it is no CA");
    check(chain!("too-deep"), "path length");
    check(
        chain!("other-subject"),
        "do not allow DirectoryName(O=Other",
    );
    check(
        chain!("excluded-subject"),
        "do not allow DirectoryName(O=Acme, OU=admins",
    );
    check(chain!("other-uri"), "do not allow URI");
    check(chain!("other-email"), "do not allow RFC822Name");
    check(chain!("other-address"), "do not allow IPAddress");
    check(chain!("other-host"), "do not allow DNSName");
    check(chain!("within")[..1].to_vec(), "not in the truststore");
    check([(); 6].map(|()| chain!("within")).concat(), "too long");
}

fn with_critical_policy(params: &mut CertificateParams) {
    let policies = vec![0x30, 7, 0x30, 5, 6, 3, 42, 3, 4];
    let mut extension = CustomExtension::from_oid_content(&[2, 5, 29, 32], policies);
    extension.set_criticality(true);
    params.custom_extensions.push(extension);
}

#[test]
fn such_clients_complete_handshakes_with_their_own_keys_until_they_are_revoked() {
    let ca = Ca::new("ca");
    let [alice, bob] = ["alice", "bob"].map(|name| ca.issue_with(name, with_critical_policy));
    let mut listener = listener(&[ca.certificate()]);
    listener.revocation_lists = vec![ca.revoke(&[&bob])];
    let mut without_key = ca.issue("carol");
    without_key.chain.clone_from(&alice.chain);
    for version in [&TLS12, &TLS13] {
        let connect = |key| connect(&listener, &Client::new(version).with_key(key));
        assert_eq!(connect(&alice), Ok("CN=alice".to_owned()));
        assert_eq!(connect(&bob), rejected("it has been revoked", "CN=bob"));
        assert!(connect(&without_key).is_err());
    }
}

#[test]
fn clients_trust_the_servers_that_java_trusts() {
    let connect = |trusted: &[u8], host: &'static str, accepts_any_host| {
        let server = ServerTls {
            keys: vec![stored_key!("v1.pem")],
            client_auth: ClientAuth::None,
            ..listener(&[])
        };
        let (server, _) = server.build(clock(NOW)).expect("the settings are valid");
        let trusted = Secret::new(String::from_utf8_lossy(trusted).into_owned());
        let tls = ClientTls {
            truststore: Some(TrustSource::Inline(trusted)),
            accepts_any_host,
            ..ClientTls::default()
        };
        let no_files = |_: &Path| Err(io::ErrorKind::NotFound.into());
        let config = tls
            .build(no_files, Vec::new, clock(NOW))
            .expect("the settings are valid");
        let connected = Client::new(&TLS13)
            .to(host)
            .exchange(&server, &Arc::new(config));
        connected.err().unwrap_or_default()
    };
    let ca = include_bytes!("../../../testdata/stores/ca.pem");
    let own = include_bytes!("../../../testdata/stores/v1.pem");
    let other = include_bytes!("../../../testdata/chains/root.pem");
    for trusted in [&ca[..], own] {
        assert_eq!(connect(trusted, "v1", false), "");
        assert!(connect(trusted, "kafka", false).ends_with("not issued for kafka"));
        assert_eq!(connect(trusted, "kafka", true), "");
    }
    assert!(connect(other, "v1", true).ends_with("not in the truststore"));
}
