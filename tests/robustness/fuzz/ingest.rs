//! The parsers behind the ports for devices. `fuzz/` calls these functions too.

use klamm_identity::sigv4::{self, Authorization};
use klamm_model::Timestamp;
use klamm_mqtt::{Connect, Frame, Packet, Publisher, Rules, Version};

pub(crate) const SECRET: &str = "secret";
pub(crate) const NOW: Timestamp = Timestamp(1_800_000_000_000);

/// Reads what an MQTT client has sent, and routes its messages. Returns the number of valid packets.
pub(crate) fn mqtt(mut input: &[u8]) -> usize {
    let rules = ["+/{user}/+/# -> a key=+1+2#", "# -> b key={topic}"];
    let rules = Rules(rules.map(|rule| rule.parse().expect("it is valid")).into());
    let mut version = Version::V3;
    let mut valid = 0;
    while let Ok(Some(frame)) = Frame::peek(input, 1 << 20)
        && let Some((packet, rest)) = input.split_at_checked(frame.bytes)
    {
        let message = if valid == 0 {
            version = Version::of(frame, packet);
            let Ok(connect) = Connect::decode(frame, packet) else {
                break;
            };
            connect.will.map(|will| will.message)
        } else {
            match Packet::decode(frame, packet, version) {
                Ok(Packet::Publish(message, _)) => Some(message),
                Ok(_) => None,
                Err(_) => break,
            }
        };
        if let Some(message) = message {
            assert!(!message.topic.is_empty() && !message.topic.contains(['+', '#', '\0']));
            rules
                .route(
                    message.topic,
                    Publisher {
                        user: "u",
                        client: "c",
                    },
                )
                .ok();
        }
        input = rest;
        valid += 1;
    }
    valid
}

/// Whether a request has a valid signature.
pub(crate) fn signature([authorization, date, path, body]: [&[u8]; 4]) -> bool {
    let authorization = String::from_utf8_lossy(authorization);
    let path = String::from_utf8_lossy(path);
    let headers = headers(date);
    let request = sigv4::Request {
        method: "POST",
        path: &path,
        headers: &headers,
        body,
    };
    Authorization::parse(&authorization)
        .is_ok_and(|parsed| parsed.verify(request, SECRET, NOW).is_ok())
}

pub(crate) fn headers(date: &[u8]) -> [(&str, &[u8]); 2] {
    [("host", b"klamm"), (sigv4::DATE_HEADER, date)]
}
