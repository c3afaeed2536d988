//! Packets as bytes. `tests/pipeline` has real clients.

use super::*;

fn framed(first_byte: u8, body: &[u8]) -> (Frame, Vec<u8>) {
    let mut packet = vec![first_byte];
    frame::put_variable_integer(&mut packet, body.len());
    packet.extend(body);
    (Frame::peek(&packet, usize::MAX).unwrap().unwrap(), packet)
}

#[test]
fn a_packet_is_refused_for_its_size_before_it_has_arrived() {
    let peek = |input: &[u8]| {
        let frame = Frame::peek(input, 131).map_err(|violation| violation.reason);
        frame.map(|frame| frame.map(|frame| frame.bytes))
    };
    assert_eq!(peek(b"\x30\x80"), Ok(None));
    assert_eq!(peek(b"\x30\x80\x01"), Ok(Some(131)));
    assert_eq!(peek(b"\x30\x81\x01"), Err(Reason::PacketTooLarge));
    assert_eq!(peek(b"\x30\x80\x80\x80\x80"), Err(Reason::MalformedPacket));
}

#[test]
fn a_connect_has_login_session_and_will() {
    let (frame, packet) = framed(
        0x10,
        b"\0\x04MQTT\x05\xec\0\x3c\x05\x11\0\0\0\x09\0\x01c\x05\x18\0\0\0\x03\0\x01t\0\x02by\0\x01u\0\x01p",
    );
    let message = Message {
        topic: "t",
        payload: b"by",
        is_retained: true,
        headers: Vec::new(),
    };
    let expected = Connect {
        version: Version::V5,
        client_id: "c",
        is_clean: false,
        session_expiry: 9,
        keep_alive: 60,
        user: Some("u"),
        password: Some(b"p"),
        will: Some(Will { message, delay: 3 }),
        packet_bytes_max: u32::MAX,
        wants_reason_strings: true,
    };
    assert_eq!(Connect::decode(frame, &packet), Ok(expected));
}

#[test]
fn an_invalid_connect_has_its_reason() {
    let check = |body: &[u8], expected| {
        let (frame, packet) = framed(0x10, body);
        let reason = Connect::decode(frame, &packet)
            .err()
            .map(|violation| violation.reason);
        assert_eq!(reason, expected, "{body:?}");
    };
    check(b"\0\x04MQTT\x84\x02\0\0\0\0", None);
    check(
        b"\0\x06MQIsdp\x03\x02\0\0\0\0",
        Some(Reason::UnsupportedVersion),
    );
    check(b"\0\x04MQTT\x04\x00\0\0\0\0", Some(Reason::ClientIdInvalid));
    check(b"\0\x04MQTT\x04\x03\0\0\0\0", Some(Reason::MalformedPacket));
    check(b"\0\x04MQTT\x04\x22\0\0\0\0", Some(Reason::MalformedPacket));
    check(
        b"\0\x04MQTT\x04\x02\0\0\0\0x",
        Some(Reason::MalformedPacket),
    );
    check(
        b"\0\x04MQTT\x05\x02\0\0\x04\x15\0\x01m\0\0",
        Some(Reason::BadAuthenticationMethod),
    );
}

#[test]
fn the_properties_of_a_message_become_headers() {
    let (frame, packet) = framed(
        0x3d,
        b"\0\x01t\0\x07\x0d\x01\x01\x03\0\x01j\x26\0\x01a\0\x01bdata",
    );
    let message = Message {
        topic: "t",
        payload: b"data",
        is_retained: true,
        headers: vec![("content-type", b"j"), ("a", b"b")],
    };
    let delivery = Delivery::ExactlyOnce(7);
    let decoded = Packet::decode(frame, &packet, Version::V5);
    assert_eq!(decoded, Ok(Packet::Publish(message, delivery)));
}

#[test]
fn an_invalid_packet_has_its_reason() {
    let check = |first_byte, body: &[u8], expected| {
        let (frame, packet) = framed(first_byte, body);
        let violation = Packet::decode(frame, &packet, Version::V5).unwrap_err();
        assert_eq!(violation.reason, expected, "{first_byte:x} {body:?}");
    };
    check(0x30, b"\0\x01#\0", Reason::TopicNameInvalid);
    check(0x30, b"\0\x01\xff\0", Reason::MalformedPacket);
    check(0x30, b"\0\x09t", Reason::MalformedPacket);
    check(0x30, b"\0\0\x03\x23\0\x01", Reason::TopicAliasInvalid);
    check(0x30, b"\0\x01t\x04\x01\0\x01\0", Reason::ProtocolError);
    check(0x30, b"\0\x01t\x02\xff\0", Reason::MalformedPacket);
    check(0x32, b"\0\x01t\0\0\0", Reason::ProtocolError);
    check(0x36, b"\0\x01t\0\x01\0", Reason::MalformedPacket);
    check(0x60, b"\0\x01", Reason::ProtocolError);
    check(0x82, b"\0\x01\0", Reason::MalformedPacket);
    check(0x10, b"", Reason::ProtocolError);
    check(0xc0, b"x", Reason::MalformedPacket);
}

#[test]
fn replies_have_the_form_of_their_version() {
    let check = |reply: Reply<'_>, version, bytes_max, expected: &[u8]| {
        let mut out = Vec::new();
        reply.write(version, bytes_max, &mut out);
        assert_eq!(out, expected, "{reply:?}");
    };
    let problem = (Reason::NotAuthorized, "no");
    let v3 = Version::V3;
    let v5 = Version::V5;
    check(Reply::Refuse(problem), v3, 99, b"\x20\x02\0\x05");
    check(
        Reply::Refuse(problem),
        v5,
        99,
        b"\x20\x08\0\x87\x05\x1f\0\x02no",
    );
    check(Reply::Refuse(problem), v5, 9, b"\x20\x03\0\x87\0");
    check(Reply::PubAck(258, None), v5, 99, b"\x40\x02\x01\x02");
    check(
        Reply::PubRec(1, Some(problem)),
        v5,
        9,
        b"\x50\x04\0\x01\x87\0",
    );
    check(
        Reply::RefuseFilters(1, 2, "no"),
        v3,
        99,
        b"\x90\x04\0\x01\x80\x80",
    );
    check(Reply::Unsubscribe(1, 1), v5, 99, b"\xb0\x04\0\x01\0\x11");
    check(Reply::Disconnect(problem), v3, 99, b"");
}
