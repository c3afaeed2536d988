use super::credential::{
    UnacceptableCredential, from_password, from_salted_password, is_password, salt,
};
use super::*;

/// What a client signs with its password, after the broker's challenge.
pub(crate) fn client_final(
    mechanism: ScramMechanism,
    password: &str,
    client_bare: &str,
    challenge: &str,
    without_proof: &str,
) -> String {
    let attribute = |name: &str| {
        let mut attributes = challenge.split(',');
        attributes
            .find_map(|attribute| attribute.strip_prefix(name))
            .unwrap()
    };
    let salt = BASE64.decode(attribute("s=")).unwrap();
    let iterations = attribute("i=").parse().unwrap();
    let salted = credential::salt_password(mechanism, password.as_bytes(), &salt, iterations);
    let client_key = hmac(mechanism, &salted, b"Client Key");
    let signed = format!("{client_bare},{challenge},{without_proof}");
    let signature = hmac(mechanism, &hash(mechanism, &client_key), signed.as_bytes());
    let proof: Vec<u8> = client_key
        .iter()
        .zip(signature)
        .map(|(a, b)| a ^ b)
        .collect();
    format!("{without_proof},p={}", BASE64.encode(proof))
}

#[test]
fn the_exchange_of_rfc_7677_succeeds() {
    let mechanism = ScramMechanism::Sha256;
    let salt = BASE64.decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap();
    let credential = from_password(mechanism, salt, "pencil", 4096).unwrap();
    let client = ClientFirst::parse(b"n,,n=user,r=rOprNGfwEbeRWgbNEkqO").unwrap();
    let challenge = Challenge::new(
        mechanism,
        credential,
        client,
        "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0",
    );
    assert_eq!(
        challenge.message(),
        b"r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"
    );
    let proof = b"c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
        p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
    let answer = challenge.check(proof).unwrap();
    assert_eq!(answer, b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
}

#[test]
fn first_messages_are_read_as_in_kafka() {
    // The results of `ScramMessages.ClientFirstMessage` in Kafka 4.4.
    let check = |message: &str, user: &str, by_token: bool| {
        let found = ClientFirst::parse(message.as_bytes()).expect(message);
        assert_eq!(
            (&*found.user, found.by_token),
            (user, by_token),
            "{message}"
        );
    };
    check("n,,n=alice,r=abc", "alice", false);
    check("n,a=alice,n=alice,r=abc", "alice", false);
    check("n,,n=alice,r=abc,tokenauth=true", "alice", true);
    check("n,,n=alice,r=abc,tokenauth=TRUE", "alice", true);
    check("n,,n=alice,r=abc,tokenauth=yes", "alice", false);
    check("n,,n=alice,r=abc,tokenAuth=true", "alice", false);
    check("n,,n=alice,r=abc,x=1,tokenauth=true", "alice", true);
    check(
        "n,,n=alice,r=abc,tokenauth=false,tokenauth=true",
        "alice",
        true,
    );
    check("n,,n=alice,r=abc,x=a=b", "alice", false);
    check("n,,n=a=2Cb=3Dc,r=abc", "a,b=c", false);
    check("n,,n==3D2C,r=abc", "=2C", false);
    check("n,,n=alice,r=a=b+/", "alice", false);
    check("n,,n=al ice,r=abc", "al ice", false);
    check("n,,n=al\nice,r=abc", "al\nice", false);
    check("n,,n=\u{7f},r=abc", "\u{7f}", false);
}

#[test]
fn first_messages_that_kafka_refuses_are_refused() {
    for message in [
        "",
        "y,,n=alice,r=abc",
        "p=tls-unique,,n=alice,r=abc",
        "N,,n=alice,r=abc",
        "n,a=,n=alice,r=abc",
        "n,a=bob,n=alice,r=abc",
        "n,,n=alice",
        "n,,n=,r=abc",
        "n,,n=alice,r=",
        "n,,r=abc,n=alice",
        "n,,n=alice,r=abc,",
        "n,,n=alice,r=abc,tokenauth=",
        "n,,n=alice,r=abc,x1=a",
        "n,,n=a=2cb,r=abc",
        "n,,n=a=b,r=abc",
        "n,,n=a=,r=abc",
        "n,,n=alice,r=a b",
        "n,,n=alice,r=abc\n",
        "n,,n=a\0b,r=abc",
        "n,,n=\u{e4},r=abc",
        "n,,n=a=\u{e4},r=abc",
        "n,,n=alice,r=\u{e4}",
        "n,,n=alice,r=abc,x=\u{e4}",
        // Kafka ignores this extension, although RFC 5802 demands a refusal.
        "n,,m=x,n=alice,r=abc",
    ] {
        assert!(ClientFirst::parse(message.as_bytes()).is_err(), "{message}");
    }
}

#[test]
fn last_messages_are_read_as_in_kafka() {
    let check = |message: &str, expected: Option<(&str, &[u8])>| {
        let found = ClientFinal::parse(message.as_bytes());
        let found = found
            .as_ref()
            .map(|parsed| (parsed.nonce, parsed.proof.as_slice()));
        assert_eq!(found, expected, "{message}");
    };
    check("c=biws,r=abc,p=AAAA", Some(("abc", &[0; 3])));
    check("c=biws,r=abc,x=1,p=AAAA", Some(("abc", &[0; 3])));
    check("c=biws,r=abc,p=AAAA,p=BBBB", Some(("abc", &[4, 16, 65])));
    check("c=biws,r=abc,p=AA==", Some(("abc", &[0])));
    check("c=biws,r=abc", None);
    check("c=biws,r=abc,p=AAA", None);
    check("c=biws,r=abc,p=AAAA,x=1", None);
    check("r=abc,c=biws,p=AAAA", None);
    // Kafka ignores the last bits, so one proof has several forms.
    check("c=biws,r=abc,p=AB==", None);
}

#[test]
fn a_salted_password_gives_the_same_credential_as_the_password() {
    for mechanism in ScramMechanism::ALL {
        let salted = credential::salt_password(mechanism, b"pencil", b"salt", 4096);
        let from_salted = from_salted_password(mechanism, b"salt".to_vec(), &salted, 4096);
        let from_password = from_password(mechanism, b"salt".to_vec(), "pencil", 4096);
        assert_eq!(from_salted, from_password);
        let credential = from_password.unwrap();
        assert!(is_password(mechanism, &credential, b"pencil"));
        assert!(!is_password(mechanism, &credential, b"pencils"));
    }
}

#[test]
fn weak_credentials_are_not_created() {
    let check = |password: &str, iterations: u32, expected: UnacceptableCredential| {
        let mechanism = ScramMechanism::Sha512;
        let found = from_password(mechanism, vec![1], password, iterations);
        assert_eq!(found, Err(expected));
        let found = from_salted_password(mechanism, vec![1], password.as_bytes(), iterations);
        assert_eq!(found, Err(expected));
    };
    check("pencil", 4095, UnacceptableCredential::TooFewIterations);
    check("pencil", 16385, UnacceptableCredential::TooManyIterations);
    check("", 4096, UnacceptableCredential::EmptyPassword);
}

#[test]
fn salts_look_like_those_of_kafkas_tools() {
    // The results of `BigInteger.toString(36)`.
    let check = |number: u128, top: u8, expected: &str| {
        let mut random = [top; 17];
        random[1..].copy_from_slice(&number.to_be_bytes());
        assert_eq!(salt(random), expected.as_bytes());
    };
    check(0, 0, "0");
    check(35, 0, "z");
    check(36, 0, "10");
    let number = 0x2345_6789_abcd_ef01_2345_6789_abcd_ef01;
    check(number, 0x01, "h8s5y8zta6g7mcqmekoxn6s5d");
    check(0xff, 0x02, "ub7vu3zybfbdjxbgx6zz9ledb");
    check(u128::MAX, 0x03, "1omfro7zwmumr3umxudzyj6scf");
    // 130 bits are used.
    check(u128::MAX, 0xff, "1omfro7zwmumr3umxudzyj6scf");
}

#[test]
fn decoys_are_stable_and_differ_by_user_mechanism_and_cluster() {
    let decoys = decoy::Decoys::new(b"secret");
    let one = decoys.credential(ScramMechanism::Sha256, "alice");
    assert_eq!(one, decoys.credential(ScramMechanism::Sha256, "alice"));
    assert_ne!(one, decoys.credential(ScramMechanism::Sha256, "bob"));
    assert_ne!(
        one.salt,
        decoys.credential(ScramMechanism::Sha512, "alice").salt
    );
    let others = decoy::Decoys::new(b"other");
    assert_ne!(one, others.credential(ScramMechanism::Sha256, "alice"));
}
