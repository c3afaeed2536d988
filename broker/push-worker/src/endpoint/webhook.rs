//! Signs calls as the specification Standard Webhooks says.

use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use hyper::Request;
use klamm_model::Timestamp;
use klamm_push::Definition;

pub(super) fn sign(
    request: &mut Request<Bytes>,
    id: &str,
    definition: &Definition,
    now: Timestamp,
) {
    let seconds = (now.millis() / 1_000).to_string();
    let previous = definition
        .previous_secret
        .iter()
        .filter(|(_, until)| now.millis() < *until);
    let secrets = [&definition.secret]
        .into_iter()
        .chain(previous.map(|(secret, _)| secret));
    let signatures = secrets.map(|secret| {
        let key = BASE64
            .decode(secret.trim_start_matches("whsec_"))
            .expect("the broker has made it");
        let mut signature = hmac::Context::with_key(&hmac::Key::new(hmac::HMAC_SHA256, &key));
        signature.update(format!("{id}.{seconds}.").as_bytes());
        signature.update(request.body());
        format!("v1,{}", BASE64.encode(signature.sign()))
    });
    let signatures = signatures.collect::<Vec<_>>().join(" ");
    for (name, value) in [
        ("webhook-id", id),
        ("webhook-timestamp", &seconds),
        ("webhook-signature", &signatures),
    ] {
        request
            .headers_mut()
            .insert(name, value.parse().expect("it has only visible characters"));
    }
}
