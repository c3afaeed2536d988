//! Damages the packets of MQTT, and requests that are signed as for AWS.

use klamm_identity::sigv4::{self, Request, Scope};

use crate::budget::{allocated, alone, rounds};
use crate::damage::{Draw, damage};
use crate::ingest::{self, NOW, SECRET};

/// CONNECT with a will and a login, PUBLISH, PUBREL, SUBSCRIBE, UNSUBSCRIBE, PINGREQ and DISCONNECT.
const SESSIONS: [&[u8]; 2] = [
    b"\x10\x1a\0\x04MQTT\x04\xec\0\x3c\0\x01c\0\x01t\0\x02by\0\x01u\0\x01p\
      \x34\x0f\0\x07a/u/b/c\0\x07data\x62\x02\0\x07\x82\x06\0\x01\0\x01#\0\xa2\x05\0\x02\0\x01#\xc0\0\xe0\0",
    b"\x10\x26\0\x04MQTT\x05\xec\0\x3c\x05\x11\0\0\0\x09\0\x01c\x05\x18\0\0\0\x03\0\x01t\0\x02by\0\x01u\0\x01p\
      \x3d\x17\0\x01t\0\x07\x0d\x01\x01\x03\0\x01j\x26\0\x01a\0\x01bdata\x62\x04\0\x07\0\0\
      \x82\x07\0\x01\0\0\x01#\0\xa2\x06\0\x02\0\0\x01#\xc0\0\xe0\x07\x04\x05\x11\0\0\0\x01",
];

#[test]
fn damaged_mqtt_packets_neither_panic_nor_allocate_what_they_announce() {
    let _alone = alone();
    for session in SESSIONS {
        assert_eq!(ingest::mqtt(session), 7);
        for round in 0..rounds(200_000) / 4 {
            let mut bytes = session.to_vec();
            damage(&mut bytes, 0, &mut Draw(round));
            let (_, allocated) = allocated(|| ingest::mqtt(&bytes));
            assert!(
                allocated < 4_096 + 64 * bytes.len(),
                "seed={round} allocated={allocated}"
            );
        }
    }
}

#[test]
fn a_signature_is_valid_only_for_its_own_request() {
    let _alone = alone();
    let date = sigv4::format_time(NOW);
    let path = "/";
    let body = b"{}";
    let headers = ingest::headers(date.as_bytes());
    let request = Request {
        method: "POST",
        path,
        headers: &headers,
        body,
    };
    let scope = Scope {
        access_key: "key",
        region: "eu-central-1",
        service: "kinesis",
    };
    let authorization = sigv4::sign(request, scope, SECRET);
    let sample = [
        authorization.as_bytes(),
        date.as_bytes(),
        path.as_bytes(),
        body,
    ];
    assert!(ingest::signature(sample));
    for round in 0..rounds(200_000) / 10 {
        let mut draw = Draw(round);
        let mut parts = sample.map(<[u8]>::to_vec);
        damage(&mut parts[draw.below(4)], 0, &mut draw);
        let parts = parts.each_ref().map(Vec::as_slice);
        // The header has parts that are not signed, such as the name of the key.
        let is_same = parts[1].trim_ascii() == sample[1] && parts[3] == sample[3];
        assert!(!ingest::signature(parts) || is_same, "seed={round}");
    }
}
