//! The packets that clients send. Their texts and payloads borrow the received bytes.

use crate::properties::{self, Properties};
use crate::reader::Reader;
use crate::{Frame, Reason, Violation, packet_type};

// The flags of CONNECT.
const RESERVED: u8 = 0x01;
const CLEAN_START: u8 = 0x02;
const WILL: u8 = 0x04;
const WILL_QOS: u8 = 0x18;
const WILL_RETAIN: u8 = 0x20;
const PASSWORD: u8 = 0x40;
const USER_NAME: u8 = 0x80;

/// The version of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Version {
    /// MQTT 3.1.1.
    V3,
    /// MQTT 5.
    V5,
}

/// The first packet of a connection.
#[derive(Debug, PartialEq, Eq)]
pub struct Connect<'a> {
    /// The version of all further packets.
    pub version: Version,
    /// Empty if the server has to choose one.
    pub client_id: &'a str,
    /// Whether an earlier session of the client is discarded.
    pub is_clean: bool,
    /// How many seconds the session outlives the connection.
    pub session_expiry: u32,
    /// The longest time between two packets of the client, in seconds; 0 for no limit.
    pub keep_alive: u16,
    /// The user's name.
    pub user: Option<&'a str>,
    /// The user's password, or a token.
    pub password: Option<&'a [u8]>,
    /// The message to publish if the connection is lost.
    pub will: Option<Will<'a>>,
    /// The largest packet that the client takes.
    pub packet_bytes_max: u32,
    /// Whether acknowledgements may explain their errors in a text (Request Problem Information).
    pub wants_reason_strings: bool,
}

/// The message that the server publishes for a client whose connection ends without a normal DISCONNECT.
#[derive(Debug, PartialEq, Eq)]
pub struct Will<'a> {
    /// The message.
    pub message: Message<'a>,
    /// How many seconds the client has to reconnect before the will is published.
    pub delay: u32,
}

/// The content of a PUBLISH or a will.
#[derive(Debug, PartialEq, Eq)]
pub struct Message<'a> {
    /// The MQTT topic: not empty, and without wildcards.
    pub topic: &'a str,
    /// The payload.
    pub payload: &'a [u8],
    /// The flag RETAIN.
    pub is_retained: bool,
    /// The properties, under their names as headers of a record.
    pub headers: Vec<(&'a str, &'a [u8])>,
}

/// The quality of service of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// QoS 0.
    AtMostOnce,
    /// QoS 1, with the packet identifier.
    AtLeastOnce(u16),
    /// QoS 2, with the packet identifier.
    ExactlyOnce(u16),
}

/// A packet that a client sends after CONNECT.
#[derive(Debug, PartialEq, Eq)]
pub enum Packet<'a> {
    /// PUBLISH.
    Publish(Message<'a>, Delivery),
    /// PUBREL, with its packet identifier.
    PubRel(u16),
    /// SUBSCRIBE, with its packet identifier and the number of its filters.
    Subscribe(u16, usize),
    /// UNSUBSCRIBE, with its packet identifier and the number of its filters.
    Unsubscribe(u16, usize),
    /// PINGREQ.
    PingReq,
    /// DISCONNECT.
    Disconnect {
        /// Whether the will is still published. Only the reason code for a normal disconnection cancels it.
        keeps_will: bool,
        /// Replaces [`Connect::session_expiry`].
        session_expiry: Option<u32>,
    },
}

impl Version {
    /// The version in which to answer this CONNECT, even if the rest of the packet is malformed. Defaults to MQTT
    /// 3.1.1.
    pub fn of(frame: Frame, packet: &[u8]) -> Self {
        Self::read(&mut Reader(&packet[frame.header_bytes..])).unwrap_or(Self::V3)
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, Violation> {
        /// Mosquitto sets this bit in the protocol level when it connects as a bridge.
        const BRIDGE: u8 = 0x80;
        match (reader.text()?, reader.u8()? & !BRIDGE) {
            ("MQTT", 4) => Ok(Self::V3),
            ("MQTT", 5) => Ok(Self::V5),
            _ => Err(Violation::new(
                Reason::UnsupportedVersion,
                "use MQTT 3.1.1 or 5",
            )),
        }
    }
}

impl<'a> Connect<'a> {
    /// Decodes the packet that `frame` was found in.
    pub fn decode(frame: Frame, packet: &'a [u8]) -> Result<Self, Violation> {
        if !Frame::begins_connect(frame.first_byte) {
            return Err(Violation::protocol_error(
                "the first packet must be CONNECT",
            ));
        }
        let mut reader = Reader(&packet[frame.header_bytes..]);
        let version = Version::read(&mut reader)?;
        let flags = reader.u8()?;
        let has = |bits: u8| flags & bits != 0;
        let is_clean = has(CLEAN_START);
        let has_will = has(WILL);
        let has_will_qos_3 = flags & WILL_QOS == WILL_QOS;
        if has(RESERVED) || has_will_qos_3 || (!has_will && has(WILL_QOS | WILL_RETAIN)) {
            return Err(Violation::malformed("the flags of CONNECT are invalid"));
        }
        let keep_alive = reader.u16()?;
        let properties = Properties::read(&mut reader, version, properties::ALLOWED_IN_CONNECT)?;
        let client_id = reader.text()?;
        let will = has_will.then(|| Will::read(&mut reader, version, has(WILL_RETAIN)));
        let connect = Self {
            will: will.transpose()?,
            user: has(USER_NAME).then(|| reader.text()).transpose()?,
            password: has(PASSWORD).then(|| reader.binary()).transpose()?,
            session_expiry: match version {
                Version::V3 if !is_clean => u32::MAX,
                _ => properties.session_expiry.unwrap_or(0),
            },
            packet_bytes_max: properties.packet_bytes_max.unwrap_or(u32::MAX),
            wants_reason_strings: !properties.declines_reason_strings,
            version,
            client_id,
            is_clean,
            keep_alive,
        };
        reader.end()?;
        if version == Version::V3 && client_id.is_empty() && !is_clean {
            let text = "a session that is not clean needs a client identifier";
            return Err(Violation::new(Reason::ClientIdInvalid, text));
        }
        Ok(connect)
    }
}

impl<'a> Will<'a> {
    fn read(
        reader: &mut Reader<'a>,
        version: Version,
        is_retained: bool,
    ) -> Result<Self, Violation> {
        let properties = Properties::read(reader, version, properties::ALLOWED_IN_WILL)?;
        Ok(Self {
            delay: properties.will_delay,
            message: Message {
                topic: checked_topic(reader.text()?)?,
                payload: reader.binary()?,
                is_retained,
                headers: properties.headers,
            },
        })
    }
}

impl<'a> Packet<'a> {
    /// Decodes the packet that `frame` was found in.
    pub fn decode(frame: Frame, packet: &'a [u8], version: Version) -> Result<Self, Violation> {
        let mut reader = Reader(&packet[frame.header_bytes..]);
        let packet = match frame.first_byte {
            _ if frame.is_publish() => return decode_publish(frame.first_byte, reader, version),
            packet_type::PUBREL => {
                let id = reader.packet_id()?;
                read_reason_and_properties(&mut reader, version, properties::ALLOWED_IN_PUBREL)?;
                Self::PubRel(id)
            }
            packet_type::SUBSCRIBE => {
                let id = reader.packet_id()?;
                Properties::read(&mut reader, version, properties::ALLOWED_IN_SUBSCRIBE)?;
                Self::Subscribe(id, count_filters(&mut reader, 1)?)
            }
            packet_type::UNSUBSCRIBE => {
                let id = reader.packet_id()?;
                Properties::read(&mut reader, version, &[])?;
                Self::Unsubscribe(id, count_filters(&mut reader, 0)?)
            }
            packet_type::PINGREQ => Self::PingReq,
            packet_type::DISCONNECT => {
                let (code, properties) = read_reason_and_properties(
                    &mut reader,
                    version,
                    properties::ALLOWED_IN_DISCONNECT,
                )?;
                Self::Disconnect {
                    keeps_will: code != 0,
                    session_expiry: properties.session_expiry,
                }
            }
            _ => {
                return Err(Violation::protocol_error(
                    "a publisher must not send this packet, or not with these flags",
                ));
            }
        };
        reader.end()?;
        Ok(packet)
    }
}

fn decode_publish(
    first_byte: u8,
    mut reader: Reader<'_>,
    version: Version,
) -> Result<Packet<'_>, Violation> {
    let topic = reader.text()?;
    let delivery = match (first_byte >> 1) & 3 {
        0 => Delivery::AtMostOnce,
        1 => Delivery::AtLeastOnce(reader.packet_id()?),
        2 => Delivery::ExactlyOnce(reader.packet_id()?),
        _ => return Err(Violation::malformed("there is no QoS 3")),
    };
    let properties = Properties::read(&mut reader, version, properties::ALLOWED_IN_PUBLISH)?;
    let message = Message {
        topic: checked_topic(topic)?,
        payload: reader.0,
        is_retained: first_byte & 0x01 != 0,
        headers: properties.headers,
    };
    Ok(Packet::Publish(message, delivery))
}

fn checked_topic(topic: &str) -> Result<&str, Violation> {
    if topic.is_empty() || topic.contains(['+', '#']) {
        let text = "the topic of a message must not be empty, or contain + or #";
        return Err(Violation::new(Reason::TopicNameInvalid, text));
    }
    Ok(topic)
}

/// Reads the optional reason code and properties at the end of an MQTT 5 packet. A missing code means success,
/// which is 0.
fn read_reason_and_properties<'a>(
    reader: &mut Reader<'a>,
    version: Version,
    allowed: &[u8],
) -> Result<(u8, Properties<'a>), Violation> {
    if version == Version::V3 || reader.is_empty() {
        return Ok((0, Properties::default()));
    }
    let code = reader.u8()?;
    if reader.is_empty() {
        return Ok((code, Properties::default()));
    }
    Ok((code, Properties::read(reader, version, allowed)?))
}

/// Reads at least one filter. Each is followed by `option_bytes`.
fn count_filters(reader: &mut Reader<'_>, option_bytes: usize) -> Result<usize, Violation> {
    let mut count = 0;
    while count == 0 || !reader.is_empty() {
        reader.text()?;
        reader.take(option_bytes)?;
        count += 1;
    }
    Ok(count)
}
