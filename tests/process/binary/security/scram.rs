//! Messages of SCRAM clients that cheat. Their reasons are tested beside the mechanism.

use aws_lc_rs::{digest, hmac, pbkdf2};
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use kafka_protocol::messages::SaslAuthenticateRequest;

use super::logins::{SASL_AUTHENTICATION_FAILED, begin, is_served, start};
use crate::client::Client;
use crate::support::TempDir;

/// Creates the last message from the broker's challenge and the nonce in it.
type Last<'a> = &'a dyn Fn(&str, &str) -> String;

const FIRST: &str = "n=alice,r=clientnonce";

fn attribute<'a>(message: &'a str, name: &str) -> &'a str {
    let mut attributes = message.split(',');
    let found = attributes.find_map(|attribute| attribute.strip_prefix(name));
    found.expect("the broker sends it")
}

/// The last message of a client with this password, which repeats the given nonce (RFC 5802).
fn last_message(password: &str, challenge: &str, nonce: &str) -> String {
    let hmac = |key: &[u8], text: &str| {
        let key = hmac::Key::new(hmac::HMAC_SHA256, key);
        hmac::sign(&key, text.as_bytes())
    };
    let salt = BASE64.decode(attribute(challenge, "s=")).expect("base64");
    let iterations = attribute(challenge, "i=").parse().expect("a number");
    let mut salted = [0; digest::SHA256_OUTPUT_LEN];
    let algorithm = pbkdf2::PBKDF2_HMAC_SHA256;
    pbkdf2::derive(
        algorithm,
        iterations,
        &salt,
        password.as_bytes(),
        &mut salted,
    );
    let client_key = hmac(&salted, "Client Key");
    let stored_key = digest::digest(&digest::SHA256, client_key.as_ref());
    let without_proof = format!("c=biws,r={nonce}");
    let signed = format!("{FIRST},{challenge},{without_proof}");
    let signature = hmac(stored_key.as_ref(), &signed);
    let bytes = client_key.as_ref().iter().zip(signature.as_ref());
    let proof: Vec<u8> = bytes
        .map(|(key_byte, signature_byte)| key_byte ^ signature_byte)
        .collect();
    format!("{without_proof},p={}", BASE64.encode(proof))
}

/// Sends a message of the login. Returns the error code and the broker's message.
fn send(client: &mut Client, message: &str) -> (i16, String) {
    let message = message.as_bytes().to_vec();
    let request = SaslAuthenticateRequest::default().with_auth_bytes(message.into());
    let response = client.call(2, &request);
    let text = String::from_utf8(response.auth_bytes.to_vec());
    (response.error_code, text.expect("SCRAM sends text"))
}

#[test]
fn wrong_proofs_altered_nonces_and_replayed_messages_fail() {
    let dir = TempDir::new();
    let settings = [
        ("sasl.enabled.mechanisms", "SCRAM-SHA-256"),
        (
            "klamm.initial.users",
            "alice=SCRAM-SHA-256=[password=secret]",
        ),
    ];
    let broker = start(&dir, &settings);
    let log_in = |last: Last<'_>| {
        let mut client = broker.client();
        assert_eq!(begin(&mut client, 1, "SCRAM-SHA-256"), 0);
        let (error, challenge) = send(&mut client, &format!("n,,{FIRST}"));
        assert_eq!(error, 0);
        let last = last(&challenge, attribute(&challenge, "r="));
        let (error, _) = send(&mut client, &last);
        assert_eq!(is_served(&mut client), error == 0);
        (error, last)
    };
    let (error, recorded) = log_in(&|challenge, nonce| last_message("secret", challenge, nonce));
    assert_eq!(error, 0);
    let cheats: [Last<'_>; 4] = [
        &|challenge, nonce| last_message("wrong", challenge, nonce),
        &|challenge, nonce| last_message("secret", challenge, &format!("{nonce}x")),
        &|challenge, _| last_message("secret", challenge, "clientnonce"),
        &|_, _| recorded.clone(),
    ];
    for (number, cheat) in cheats.into_iter().enumerate() {
        let (error, last) = log_in(cheat);
        assert_eq!(error, SASL_AUTHENTICATION_FAILED, "{number}: {last}");
    }
    broker.stop();
}
