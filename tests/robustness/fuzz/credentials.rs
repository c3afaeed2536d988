//! Damages logins, certificates, keystores and lists of users.

use std::fs;
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD as BASE64, URL_SAFE_NO_PAD as BASE64_URL};
use klamm_identity::mapping::MappingRules;
use klamm_identity::sasl::Mechanism;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use crate::budget::{allocated, alone, rounds};
use crate::damage::{Draw, damage};
use crate::identity::{self, Logins, MECHANISMS};

/// Memory that a message of a client may take, in addition to a multiple of its length.
const LOGIN_BYTES: usize = 64 * 1024;

/// The messages of a client that does not know the password.
fn messages(mechanism: Mechanism) -> Vec<Vec<u8>> {
    match mechanism {
        Mechanism::Plain => vec![b"alice\0alice\0wrong".to_vec()],
        Mechanism::ScramSha256 | Mechanism::ScramSha512 => vec![
            b"n,a=alice,n=alice,r=fyko,tokenauth=true".to_vec(),
            b"c=bixhPWFsaWNlLA==,r=fykoMDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIz,p=d3Jvbmc=".to_vec(),
        ],
        Mechanism::OAuthBearer => {
            let token = token(br#"{"alg":"ES256","kid":"1"}"#, &[7; 64]);
            let message = format!("n,a=alice,\u{1}auth=Bearer {token}\u{1}traceId=1\u{1}\u{1}");
            vec![message.into_bytes(), b"\x01".to_vec()]
        }
    }
}

fn token(header: &[u8], signature: &[u8]) -> String {
    let claims =
        br#"{"sub":"alice","iss":"https://idp","aud":["a"],"exp":1700000600,"scope":["b"]}"#;
    [header, claims, signature]
        .map(|part| BASE64_URL.encode(part))
        .join(".")
}

#[test]
fn damaged_logins_neither_panic_nor_succeed() {
    let _alone = alone();
    let logins = Logins::new();
    // SCRAM derives a key from each password.
    let rounds = rounds(200_000) / 500;
    for mechanism in MECHANISMS {
        let whole = messages(mechanism);
        let mut challenges = 0;
        for round in 0..rounds {
            let mut draw = Draw(round);
            let mut messages = whole.clone();
            let damaged = draw.below(messages.len());
            damage(&mut messages[damaged], 0, &mut draw);
            let messages: Vec<&[u8]> = messages.iter().map(Vec::as_slice).collect();
            let length: usize = messages.iter().map(|message| message.len()).sum();
            let (answered, allocated) = allocated(|| logins.log_in(mechanism, &messages));
            assert!(
                allocated <= LOGIN_BYTES + 20 * length,
                "{mechanism:?} round={round} length={length} allocated={allocated}"
            );
            challenges += answered;
        }
        let is_answered = mechanism != Mechanism::Plain;
        assert_eq!(challenges > 0, is_answered, "{mechanism:?} {challenges}");
    }
}

#[test]
fn damaged_headers_neither_panic_nor_log_in() {
    let _alone = alone();
    let logins = Logins::new();
    let basic = format!("Basic {}", BASE64.encode("alice:wrong"));
    let bearer = format!("Bearer {}", token(br#"{"alg":"ES256"}"#, &[7; 64]));
    let rounds = rounds(200_000) / 100;
    let mut parsed = 0;
    for round in 0..rounds {
        let mut draw = Draw(round);
        let mut header = draw.of(&[&*basic, &*bearer]).as_bytes().to_vec();
        damage(&mut header, 0, &mut draw);
        parsed += u64::from(logins.log_in_over_http(&header));
    }
    assert!(
        parsed > rounds / 20 && parsed < rounds,
        "{parsed} of {rounds}"
    );
}

#[expect(clippy::disallowed_methods, reason = "files of the tests")]
fn stores() -> Vec<Vec<u8>> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../identity/testdata/stores");
    let files = fs::read_dir(folder).expect("the folder exists");
    let mut paths: Vec<_> = files
        .map(|file| file.expect("the folder can be read").path())
        .filter(|path| path.extension().is_some_and(|kind| kind != "md"))
        .collect();
    paths.sort();
    let contents = paths.iter().map(fs::read);
    contents
        .map(|content| content.expect("it exists"))
        .collect()
}

#[test]
fn damaged_certificates_do_not_panic() {
    let _alone = alone();
    let rules = "RULE:^CN=(.*?),O=(.*)$/$1@$2/L,RULE:^.*OU=(.+)$/$1/,DEFAULT";
    let rules = MappingRules::parse(rules).expect("the rules are valid");
    let certificates: Vec<_> = stores()
        .iter()
        .flat_map(|store| CertificateDer::pem_slice_iter(store).flatten())
        .collect();
    assert!(certificates.len() > 5, "{}", certificates.len());
    let rounds = rounds(200_000) / 10;
    let mut parsed = 0;
    for round in 0..rounds {
        let mut draw = Draw(round);
        let mut bytes = certificates[draw.below(certificates.len())].to_vec();
        damage(&mut bytes, 0, &mut draw);
        parsed += u64::from(identity::certificate(&bytes, &rules));
    }
    assert!(
        parsed > rounds / 20 && parsed < rounds,
        "{parsed} of {rounds}"
    );
}

#[test]
fn damaged_keystores_do_not_panic() {
    let _alone = alone();
    let rounds = rounds(200_000) / 2_000;
    let mut read = 0;
    let mut damaged = 0;
    for store in stores() {
        for round in 0..rounds {
            let mut draw = Draw(round);
            let mut bytes = store.clone();
            damage(&mut bytes, 0, &mut draw);
            read += u64::from(identity::key_store(&bytes));
            damaged += 1;
        }
    }
    assert!(read > damaged / 20 && read < damaged, "{read} of {damaged}");
}

#[test]
fn damaged_lists_of_users_do_not_panic() {
    let _alone = alone();
    let samples = [
        r#"org.apache.kafka.common.security.plain.PlainLoginModule required // admin
            username="admin" password='x' user_alice="a \"b\"" user_bob=c;"#,
        r#"KafkaServer { a.PlainLoginModule required user_alice="x"; /* b */ };
            internal.KafkaServer { a.ScramLoginModule optional; };"#,
        "# first\nalice=SCRAM-SHA-512=[password=secret]\n\
            bob=SCRAM-SHA-256=[salt=cw==,stored_key=c2s=,server_key=c3Y=,iterations=4096]\n\
            SCRAM-SHA-512=[name=carol,password=\"with, comma\",iterations=8192]",
        r#"{"keys": [{"kty": "EC", "crv": "P-256", "kid": "1", "use": "sig",
            "x": "MKBCTNIcKUSDii11ySs3526iDZ8AiTo7Tu6KPAqv7D4",
            "y": "4Etl6SRW2YiLUrN5vfvVHuhp7x8PxltmWWlbbM4IFyM"}]}"#,
    ];
    for sample in samples {
        let rounds = rounds(200_000) / 20;
        let mut read = 0;
        for round in 0..rounds {
            let mut draw = Draw(round);
            let mut bytes = sample.as_bytes().to_vec();
            damage(&mut bytes, 0, &mut draw);
            read += u64::from(identity::users(&String::from_utf8_lossy(&bytes)));
        }
        assert!(read > 0 && read < rounds, "{read} of {rounds}: {sample}");
    }
}
