//! The properties of MQTT 5 that clients send.

use crate::reader::Reader;
use crate::{Reason, Version, Violation};

const PAYLOAD_FORMAT: u8 = 0x01;
const MESSAGE_EXPIRY: u8 = 0x02;
const CONTENT_TYPE: u8 = 0x03;
const RESPONSE_TOPIC: u8 = 0x08;
const CORRELATION_DATA: u8 = 0x09;
const SUBSCRIPTION_ID: u8 = 0x0b;
pub(crate) const SESSION_EXPIRY: u8 = 0x11;
pub(crate) const ASSIGNED_CLIENT_ID: u8 = 0x12;
const AUTHENTICATION_METHOD: u8 = 0x15;
const REQUEST_PROBLEMS: u8 = 0x17;
const WILL_DELAY: u8 = 0x18;
const REQUEST_RESPONSES: u8 = 0x19;
pub(crate) const REASON_STRING: u8 = 0x1f;
pub(crate) const RECEIVE_MAXIMUM: u8 = 0x21;
const TOPIC_ALIAS_MAXIMUM: u8 = 0x22;
const TOPIC_ALIAS: u8 = 0x23;
const USER_PROPERTY: u8 = 0x26;
pub(crate) const MAXIMUM_PACKET_SIZE: u8 = 0x27;

/// Each user property becomes a record header, which takes ten times as much memory as an empty property does in
/// the packet.
const USER_PROPERTIES_MAX: usize = 100;

/// The properties that a packet may have, besides user properties.
pub(crate) const ALLOWED_IN_CONNECT: &[u8] = &[
    SESSION_EXPIRY,
    AUTHENTICATION_METHOD,
    REQUEST_PROBLEMS,
    REQUEST_RESPONSES,
    RECEIVE_MAXIMUM,
    TOPIC_ALIAS_MAXIMUM,
    MAXIMUM_PACKET_SIZE,
];
pub(crate) const ALLOWED_IN_WILL: &[u8] = &[
    PAYLOAD_FORMAT,
    MESSAGE_EXPIRY,
    CONTENT_TYPE,
    RESPONSE_TOPIC,
    CORRELATION_DATA,
    WILL_DELAY,
];
pub(crate) const ALLOWED_IN_PUBLISH: &[u8] = &[
    PAYLOAD_FORMAT,
    MESSAGE_EXPIRY,
    CONTENT_TYPE,
    RESPONSE_TOPIC,
    CORRELATION_DATA,
    TOPIC_ALIAS,
];
pub(crate) const ALLOWED_IN_PUBREL: &[u8] = &[REASON_STRING];
pub(crate) const ALLOWED_IN_SUBSCRIBE: &[u8] = &[SUBSCRIPTION_ID];
pub(crate) const ALLOWED_IN_DISCONNECT: &[u8] = &[SESSION_EXPIRY, REASON_STRING];

/// The properties of one packet that the server uses.
#[derive(Default)]
pub(crate) struct Properties<'a> {
    /// The properties of a message, under their names as headers of a record.
    pub(crate) headers: Vec<(&'a str, &'a [u8])>,
    pub(crate) session_expiry: Option<u32>,
    pub(crate) will_delay: u32,
    pub(crate) packet_bytes_max: Option<u32>,
    pub(crate) declines_reason_strings: bool,
}

impl<'a> Properties<'a> {
    /// Reads a list that has only `allowed` properties. MQTT 3.1.1 has none.
    pub(crate) fn read(
        packet: &mut Reader<'a>,
        version: Version,
        allowed: &[u8],
    ) -> Result<Self, Violation> {
        let mut properties = Self::default();
        if version == Version::V3 {
            return Ok(properties);
        }
        let length = packet.variable_integer()?;
        let mut list = Reader(packet.take(length)?);
        // One bit for each property id. All allowed ids are below 64.
        let mut seen = 0_u64;
        let mut user_properties = 0;
        while !list.is_empty() {
            let id = list.u8()?;
            if id == USER_PROPERTY {
                user_properties += 1;
            } else if !allowed.contains(&id) {
                return Err(Violation::malformed("this packet has no such property"));
            } else if seen & (1 << id) != 0 {
                return Err(Violation::protocol_error("a property occurs twice"));
            }
            if user_properties > USER_PROPERTIES_MAX {
                let text = "a packet has more than 100 user properties";
                return Err(Violation::new(Reason::PacketTooLarge, text));
            }
            seen |= 1 << id;
            properties.read_value(id, &mut list)?;
        }
        Ok(properties)
    }

    fn read_value(&mut self, id: u8, list: &mut Reader<'a>) -> Result<(), Violation> {
        let mut header = |name, value| self.headers.push((name, value));
        match id {
            USER_PROPERTY => header(list.text()?, list.text()?.as_bytes()),
            CONTENT_TYPE => header("content-type", list.text()?.as_bytes()),
            RESPONSE_TOPIC => header("mqtt.response.topic", list.text()?.as_bytes()),
            CORRELATION_DATA => header("mqtt.correlation.data", list.binary()?),
            SESSION_EXPIRY => self.session_expiry = Some(list.u32()?),
            WILL_DELAY => self.will_delay = list.u32()?,
            MAXIMUM_PACKET_SIZE => self.packet_bytes_max = Some(list.u32()?),
            REQUEST_PROBLEMS => self.declines_reason_strings = list.u8()? == 0,
            PAYLOAD_FORMAT | REQUEST_RESPONSES => _ = list.u8()?,
            RECEIVE_MAXIMUM | TOPIC_ALIAS_MAXIMUM => _ = list.u16()?,
            MESSAGE_EXPIRY => _ = list.u32()?,
            SUBSCRIPTION_ID => _ = list.variable_integer()?,
            REASON_STRING => _ = list.text()?,
            TOPIC_ALIAS => {
                let text = "the broker has offered no topic aliases";
                return Err(Violation::new(Reason::TopicAliasInvalid, text));
            }
            AUTHENTICATION_METHOD => {
                let text = "log in with a user name and a password, or with a certificate";
                return Err(Violation::new(Reason::BadAuthenticationMethod, text));
            }
            _ => unreachable!("each allowed property has an arm"),
        }
        Ok(())
    }
}
