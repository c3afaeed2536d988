//! The packets that the server sends.

use bytes::BufMut;

use crate::frame::put_variable_integer;
use crate::properties::{
    ASSIGNED_CLIENT_ID, MAXIMUM_PACKET_SIZE, REASON_STRING, RECEIVE_MAXIMUM, SESSION_EXPIRY,
};
use crate::{Version, packet_type};

/// The reason codes of MQTT 5 that the server uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names are those of the standard")]
pub enum Reason {
    MalformedPacket = 0x81,
    ProtocolError = 0x82,
    ImplementationSpecific = 0x83,
    UnsupportedVersion = 0x84,
    ClientIdInvalid = 0x85,
    BadUserOrPassword = 0x86,
    NotAuthorized = 0x87,
    ServerUnavailable = 0x88,
    ServerBusy = 0x89,
    BadAuthenticationMethod = 0x8c,
    KeepAliveTimeout = 0x8d,
    SessionTakenOver = 0x8e,
    TopicNameInvalid = 0x90,
    TopicAliasInvalid = 0x94,
    PacketTooLarge = 0x95,
}

/// The contents of a CONNACK that accepts a client.
#[derive(Clone, Copy, Debug)]
pub struct Acceptance<'a> {
    /// Whether the client continues an earlier session.
    pub has_session: bool,
    /// The identifier of a client that has sent none.
    pub assigned_id: Option<&'a str>,
    /// How many seconds the session outlives the connection, if that is less than requested.
    pub session_expiry: Option<u32>,
    /// How many messages the client may send before it waits for an acknowledgement.
    pub in_flight_max: u16,
    /// The largest packet that the client may send.
    pub packet_bytes_max: u32,
}

/// A reason code, and a reason string that may be empty.
type Problem<'a> = (Reason, &'a str);

/// A packet of the server.
#[derive(Clone, Copy, Debug)]
pub enum Reply<'a> {
    /// CONNACK.
    Accept(Acceptance<'a>),
    /// CONNACK with an error.
    Refuse(Problem<'a>),
    /// PUBACK, with the packet identifier. Only MQTT 5 can report a problem.
    PubAck(u16, Option<Problem<'a>>),
    /// PUBREC, with the packet identifier. Only MQTT 5 can report a problem.
    PubRec(u16, Option<Problem<'a>>),
    /// PUBCOMP.
    PubComp(u16),
    /// SUBACK that refuses all filters, with the packet identifier, the number of filters, and a reason string.
    RefuseFilters(u16, usize, &'a str),
    /// UNSUBACK that reports no subscription, with the packet identifier and the number of filters.
    Unsubscribe(u16, usize),
    /// PINGRESP.
    PingResp,
    /// DISCONNECT. A server of MQTT 3.1.1 just closes the connection.
    Disconnect(Problem<'a>),
}

/// The longest text of a problem. Texts may quote what the client has sent.
const TEXT_BYTES_MAX: usize = 500;

impl Reply<'_> {
    /// Appends the packet. Its text is left out if the packet would exceed `bytes_max` with it.
    ///
    /// # Panics
    /// If an acknowledgement with a problem is written for MQTT 3.1.1, whose client would take it for a success.
    pub fn write(self, version: Version, bytes_max: u32, out: &mut Vec<u8>) {
        let start = out.len();
        self.write_with(version, TEXT_BYTES_MAX, out);
        if out.len() - start > bytes_max as usize {
            out.truncate(start);
            self.write_with(version, 0, out);
        }
    }

    fn write_with(self, version: Version, text_bytes_max: usize, out: &mut Vec<u8>) {
        const NO_SUBSCRIPTION: u8 = 0x11;
        const FAILURE: u8 = 0x80;
        let is_v5 = version == Version::V5;
        let put_reason_string = |body: &mut Vec<u8>, text: &str| {
            let text = &text[..text.floor_char_boundary(text_bytes_max)];
            let mut properties = Vec::new();
            if !text.is_empty() {
                put_text(&mut properties, REASON_STRING, text);
            }
            put_with_length(body, &properties);
        };
        let mut body = Vec::new();
        let first_byte = match self {
            Self::PubAck(id, None) => {
                return put_plain_acknowledgement(out, packet_type::PUBACK, id);
            }
            Self::PubRec(id, None) => {
                return put_plain_acknowledgement(out, packet_type::PUBREC, id);
            }
            Self::PubComp(id) => return put_plain_acknowledgement(out, packet_type::PUBCOMP, id),
            Self::Accept(acceptance) => {
                body.extend([u8::from(acceptance.has_session), 0]);
                if is_v5 {
                    put_with_length(&mut body, &acceptance.properties());
                }
                packet_type::CONNACK
            }
            Self::Refuse((reason, text)) if is_v5 => {
                body.extend([0, reason as u8]);
                put_reason_string(&mut body, text);
                packet_type::CONNACK
            }
            Self::Refuse((reason, _)) => {
                let Some(code) = return_code(reason) else {
                    return;
                };
                body.extend([0, code]);
                packet_type::CONNACK
            }
            Self::PubAck(id, Some((reason, text))) | Self::PubRec(id, Some((reason, text))) => {
                assert!(is_v5, "MQTT 3.1.1 cannot refuse a message");
                body.put_u16(id);
                body.push(reason as u8);
                put_reason_string(&mut body, text);
                if matches!(self, Self::PubRec(..)) {
                    packet_type::PUBREC
                } else {
                    packet_type::PUBACK
                }
            }
            Self::RefuseFilters(id, count, text) => {
                body.put_u16(id);
                if is_v5 {
                    put_reason_string(&mut body, text);
                    body.put_bytes(Reason::ImplementationSpecific as u8, count);
                } else {
                    body.put_bytes(FAILURE, count);
                }
                packet_type::SUBACK
            }
            Self::Unsubscribe(id, count) => {
                body.put_u16(id);
                if is_v5 {
                    put_reason_string(&mut body, "");
                    body.put_bytes(NO_SUBSCRIPTION, count);
                }
                packet_type::UNSUBACK
            }
            Self::PingResp => packet_type::PINGRESP,
            Self::Disconnect((reason, text)) if is_v5 => {
                body.push(reason as u8);
                put_reason_string(&mut body, text);
                packet_type::DISCONNECT
            }
            Self::Disconnect(_) => return,
        };
        out.push(first_byte);
        put_with_length(out, &body);
    }
}

impl Acceptance<'_> {
    fn properties(&self) -> Vec<u8> {
        let mut properties = vec![RECEIVE_MAXIMUM];
        properties.put_u16(self.in_flight_max);
        properties.push(MAXIMUM_PACKET_SIZE);
        properties.put_u32(self.packet_bytes_max);
        if let Some(seconds) = self.session_expiry {
            properties.push(SESSION_EXPIRY);
            properties.put_u32(seconds);
        }
        if let Some(id) = self.assigned_id {
            put_text(&mut properties, ASSIGNED_CLIENT_ID, id);
        }
        properties
    }
}

/// The return code for a CONNACK of MQTT 3.1.1. `None` means that the connection is closed without a CONNACK, as
/// after a malformed CONNECT.
fn return_code(reason: Reason) -> Option<u8> {
    match reason {
        Reason::UnsupportedVersion => Some(1),
        Reason::ClientIdInvalid => Some(2),
        Reason::ServerUnavailable | Reason::ServerBusy => Some(3),
        Reason::BadUserOrPassword => Some(4),
        Reason::NotAuthorized => Some(5),
        _ => None,
    }
}

fn put_plain_acknowledgement(out: &mut Vec<u8>, first_byte: u8, id: u16) {
    let [high, low] = id.to_be_bytes();
    out.extend([first_byte, 2, high, low]);
}

fn put_with_length(out: &mut Vec<u8>, bytes: &[u8]) {
    put_variable_integer(out, bytes.len());
    out.extend(bytes);
}

fn put_text(out: &mut Vec<u8>, property: u8, text: &str) {
    out.push(property);
    out.put_u16(u16::try_from(text.len()).expect("the server's texts are short"));
    out.extend(text.as_bytes());
}
