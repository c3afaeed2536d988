//! The greeting of the connecting broker, and the answer to it.

use std::time::Duration;

use bytes::{Buf, BufMut, Bytes};
use klamm_identity::cluster::Mistrust;
use klamm_model::{BrokerId, TopicId};
use klamm_replication::frame::Format;

use super::{
    Address, WireError, finished, frame, put_address, put_broker, put_text, take_address,
    take_broker, take_id, take_text,
};

/// Version of the format of greetings and their answers. It never changes, because greetings tell
/// brokers of different versions whether they understand each other.
const FORMAT: u8 = 1;
const MAGIC: &[u8; 5] = b"KLAMM";

const WELCOME: u8 = 0;
const REFUSAL: u8 = 1;
const REMOVAL: u8 = 2;

/// The protocol levels that a broker supports. The level determines everything after the greeting.
///
/// A new kind of message, request or field makes a new level. Each version of Klamm also supports
/// the level of the previous version, so that brokers can be updated one after the other: two
/// brokers use the newest level that both support.
///
/// Level 2 tells which entries start a segment ([`Format::Two`]), and adds unclean elections. Level
/// 3 adds the state of the archive ([`Format::Three`]). On level 4, brokers report which of their
/// replicas should not lead. On level 5, forwarded requests name their client. Level 6 adds
/// transactions, level 7 reports and operators' commands, and level 8 requests for the admin port.
/// On level 9, brokers compare their clocks and archives, and repair each other's metadata logs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Levels {
    pub(crate) oldest: u8,
    pub(crate) newest: u8,
}

impl Levels {
    /// The levels of this version.
    pub const OWN: Self = Self {
        oldest: 1,
        newest: 19,
    };
    /// The level that every version supports.
    pub(crate) const FIRST: u8 = 1;
    /// The first level with unclean elections.
    pub(crate) const UNCLEAN_ELECTIONS: u8 = 2;
    /// The first level on which brokers report which of their replicas should not lead.
    pub(crate) const FITNESS: u8 = 4;
    /// The first level on which a [`ForwardedClient`](super::ForwardedClient) precedes each
    /// forwarded request.
    pub const FORWARDED_CLIENTS: u8 = 5;
    /// The first level on which brokers enlist partitions in transactions, and end these.
    pub(crate) const TRANSACTIONS: u8 = 6;
    /// The first level on which brokers send reports, and forward operators' commands.
    pub(crate) const OPERATIONS: u8 = 7;
    /// The first level on which brokers pass on requests for the admin port.
    pub(crate) const ADMIN_REQUESTS: u8 = 8;
    /// The first level on which brokers compare clocks and archives, and repair metadata logs.
    pub(crate) const CROSS_CHECKS: u8 = 9;
    /// The first level with the requests of share groups and streams groups.
    pub(crate) const MODERN_GROUPS: u8 = 10;
    /// The first level with the requests of mirrors.
    pub(crate) const MIRRORS: u8 = 11;
    /// The first level on which brokers report hanging disks, compare their links, and repair each
    /// other's logs.
    pub(crate) const HALF_FAILURES: u8 = 12;
    /// The first level on which followers reply on the connection that their leader has made.
    pub(crate) const RETURNED_REPLIES: u8 = 13;
    /// The first level on which one broker commits to an Iceberg table for all, and tables are rebuilt.
    pub(crate) const TABLE_COMMITS: u8 = 14;
    /// The first level on which brokers take over the sessions of MQTT clients from each other.
    pub(crate) const MQTT_SESSIONS: u8 = 15;
    /// The first level on which appends can go through the relay.
    pub(crate) const RELAY: u8 = 16;
    /// The first level with the requests of the schema registry.
    pub(crate) const SCHEMAS: u8 = 17;
    /// The first level on which brokers probe each other's disks, compare their topics, and give credit for appends.
    pub(crate) const SLOWNESS: u8 = 18;
    /// The first level on which leaders tell the times of records, for the lag of groups.
    pub(crate) const RECORD_TIMES: u8 = 19;

    /// The newest level that both brokers support; `None` if they have none in common.
    pub(crate) fn common(self, other: Self) -> Option<u8> {
        let newest = self.newest.min(other.newest);
        (newest >= self.oldest.max(other.oldest)).then_some(newest)
    }

    /// The message format of replicas on a level that this version supports.
    pub(crate) fn format(level: u8) -> Format {
        match level {
            1 => Format::One,
            2 => Format::Two,
            _ => Format::Three,
        }
    }
}

impl std::fmt::Display for Levels {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} to {}", self.oldest, self.newest)
    }
}

/// What a connection is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Messages between replicas, and requests.
    Link,
    /// Requests only. The sender need not be a broker of the cluster yet.
    Requests,
    /// Kafka requests that a broker forwards for its clients.
    Forwarding,
    /// Copies of logs: see `log_copies::bulk`.
    Bulk,
}

/// The first frame on a connection, sent by the side that connects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Greeting {
    /// The protocol levels that the sender supports.
    pub levels: Levels,
    /// What the sender will use the connection for.
    pub purpose: Purpose,
    /// The ID of the sender's cluster; empty if it belongs to none yet.
    pub cluster_id: String,
    /// The sender's ID; `None` if it has none yet.
    pub broker: Option<BrokerId>,
    /// Identifies the sender's process.
    pub incarnation: TopicId,
    /// The broker that the sender wants to reach; `None` if any will do.
    pub expected: Option<BrokerId>,
    /// Where the sender itself listens for other brokers.
    pub address: Address,
    /// The name of the listener that the clients connected to, for [`Purpose::Forwarding`].
    /// Otherwise empty.
    pub listener: String,
}

/// The answer that accepts a greeting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GreetingAcceptance {
    /// The protocol level for the rest of the connection.
    pub level: u8,
    /// The ID of the responder's cluster; empty if it belongs to none yet.
    pub cluster_id: String,
    /// The responder's ID; `None` if it has none yet.
    pub broker: Option<BrokerId>,
    /// Identifies the responder's process.
    pub incarnation: TopicId,
    /// Where the responder listens for other brokers.
    pub address: Address,
    /// The broker that leads the metadata, if the responder knows it.
    pub controller: Option<(BrokerId, Address)>,
    /// How long the responder's process has been up. Versions that do not send this count as up
    /// forever.
    pub up_for: Duration,
}

/// The answer that rejects a greeting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GreetingRefusal {
    /// The explanation for the operator of the rejected broker.
    pub reason: String,
    pub(crate) cause: Cause,
}

/// What a rejection depends on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// Something that may change, so the broker can try again.
    State,
    /// Only one of the two brokers encrypts connections.
    Encryption,
    /// The broker does not belong to the cluster: retrying is pointless.
    Removal,
}

impl GreetingRefusal {
    /// Whether the rejected broker does not belong to the cluster, so that retrying is pointless.
    pub fn is_final(&self) -> bool {
        self.cause == Cause::Removal
    }

    /// A refusal that may not last, so the broker can try again.
    pub fn because(reason: impl Into<String>) -> Self {
        Self {
            reason: reason.into(),
            cause: Cause::State,
        }
    }

    /// A refusal because only one of the two brokers encrypts connections.
    pub(crate) fn unencrypted() -> Self {
        Self {
            reason: Mistrust::Unencrypted.to_string(),
            cause: Cause::Encryption,
        }
    }
}

impl Greeting {
    /// The protocol level to use with the sender. There always is one, because greetings without a
    /// common level cannot be decoded.
    pub fn level(&self) -> u8 {
        let common = Levels::OWN.common(self.levels);
        common.expect("greetings without a common level are not decoded")
    }

    /// Encodes the greeting as a frame, with its length.
    pub fn encode(&self) -> Bytes {
        let mut out = frame();
        out.put_slice(MAGIC);
        out.put_u8(FORMAT);
        out.put_u8(self.levels.oldest);
        out.put_u8(self.levels.newest);
        out.put_u8(match self.purpose {
            Purpose::Link => 0,
            Purpose::Requests => 1,
            Purpose::Forwarding => 2,
            Purpose::Bulk => 3,
        });
        put_text(&mut out, &self.cluster_id);
        put_broker(&mut out, self.broker);
        out.put_slice(self.incarnation.as_bytes());
        put_broker(&mut out, self.expected);
        put_address(&mut out, &self.address);
        put_text(&mut out, &self.listener);
        finished(out)
    }

    pub(crate) fn decode(mut bytes: Bytes) -> Result<Self, WireError> {
        let bytes = &mut bytes;
        if !bytes.starts_with(MAGIC) {
            return Err(WireError::NotABroker);
        }
        bytes.advance(MAGIC.len());
        match bytes.try_get_u8()? {
            FORMAT => {}
            other => return Err(WireError::Format(other)),
        }
        let levels = Levels {
            oldest: bytes.try_get_u8()?,
            newest: bytes.try_get_u8()?,
        };
        if Levels::OWN.common(levels).is_none() {
            return Err(WireError::Levels(levels));
        }
        let greeting = Self {
            levels,
            purpose: match bytes.try_get_u8()? {
                0 => Purpose::Link,
                1 => Purpose::Requests,
                2 => Purpose::Forwarding,
                3 => Purpose::Bulk,
                other => return Err(WireError::Kind(other)),
            },
            cluster_id: take_text(bytes)?,
            broker: take_broker(bytes)?,
            incarnation: take_id(bytes)?,
            expected: take_broker(bytes)?,
            address: take_address(bytes)?,
            listener: take_text(bytes)?,
        };
        // Later versions may add fields.
        Ok(greeting)
    }
}

/// Encodes a refusal as a frame, with its length.
pub fn refusal(refused: &GreetingRefusal) -> Bytes {
    let mut out = frame();
    out.put_u8(match refused.cause {
        Cause::Removal => REMOVAL,
        Cause::State | Cause::Encryption => REFUSAL,
    });
    put_text(&mut out, &refused.reason);
    out.put_u8(u8::from(refused.cause == Cause::Encryption));
    finished(out)
}

impl GreetingAcceptance {
    /// Encodes the welcome as a frame, with its length.
    pub fn encode(&self) -> Bytes {
        let mut out = frame();
        out.put_u8(WELCOME);
        out.put_u8(self.level);
        put_text(&mut out, &self.cluster_id);
        put_broker(&mut out, self.broker);
        out.put_slice(self.incarnation.as_bytes());
        put_address(&mut out, &self.address);
        let controller = self.controller.as_ref();
        put_broker(&mut out, controller.map(|(broker, _)| *broker));
        let nowhere = Address::nowhere();
        put_address(
            &mut out,
            controller.map_or(&nowhere, |(_, address)| address),
        );
        out.put_u64(u64::try_from(self.up_for.as_millis()).unwrap_or(u64::MAX));
        finished(out)
    }

    /// Decodes the answer to a greeting, without its length. The inner error is a refusal.
    pub fn decode(mut bytes: Bytes) -> Result<Result<Self, GreetingRefusal>, WireError> {
        let bytes = &mut bytes;
        match bytes.try_get_u8()? {
            WELCOME => {}
            kind @ (REFUSAL | REMOVAL) => {
                let reason = take_text(bytes)?;
                let cause = match kind {
                    REMOVAL => Cause::Removal,
                    _ if bytes.try_get_u8() == Ok(1) => Cause::Encryption,
                    _ => Cause::State,
                };
                return Ok(Err(GreetingRefusal { reason, cause }));
            }
            other => return Err(WireError::Kind(other)),
        }
        let level = bytes.try_get_u8()?;
        let levels = Levels {
            oldest: level,
            newest: level,
        };
        if Levels::OWN.common(levels).is_none() {
            return Err(WireError::Levels(levels));
        }
        let cluster_id = take_text(bytes)?;
        let broker = take_broker(bytes)?;
        let incarnation = take_id(bytes)?;
        let address = take_address(bytes)?;
        let controller = take_broker(bytes)?;
        let controller_address = take_address(bytes)?;
        let up_for_ms = bytes.try_get_u64().unwrap_or(u64::MAX);
        // Later versions may add fields.
        Ok(Ok(Self {
            level,
            cluster_id,
            broker,
            incarnation,
            address,
            controller: controller.map(|broker| (broker, controller_address)),
            up_for: Duration::from_millis(up_for_ms),
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::payload;
    use super::*;

    fn address() -> Address {
        Address {
            host: "broker.example".to_owned(),
            port: 9192,
        }
    }

    fn greeting() -> Greeting {
        Greeting {
            levels: Levels::OWN,
            purpose: Purpose::Link,
            cluster_id: "c".to_owned(),
            broker: Some(BrokerId(3)),
            incarnation: TopicId::from_bytes([7; 16]),
            expected: None,
            address: address(),
            listener: String::new(),
        }
    }

    #[test]
    fn greetings_and_their_answers_are_decoded_as_encoded() {
        let said = greeting();
        assert_eq!(Greeting::decode(payload(&said.encode())), Ok(said));
        for controller in [None, Some((BrokerId(0), address()))] {
            let welcome = GreetingAcceptance {
                level: 1,
                cluster_id: "c".to_owned(),
                broker: Some(BrokerId(1)),
                incarnation: TopicId::from_bytes([8; 16]),
                address: address(),
                controller,
                up_for: Duration::from_millis(5),
            };
            let bytes = payload(&welcome.encode());
            let older = GreetingAcceptance::decode(bytes.slice(..bytes.len() - 8));
            assert_eq!(GreetingAcceptance::decode(bytes), Ok(Ok(welcome.clone())));
            let up_for = Duration::from_millis(u64::MAX);
            assert_eq!(older, Ok(Ok(GreetingAcceptance { up_for, ..welcome })));
        }
        for cause in [Cause::State, Cause::Encryption, Cause::Removal] {
            let refused = GreetingRefusal {
                cause,
                ..GreetingRefusal::because("no")
            };
            let read = GreetingAcceptance::decode(payload(&refusal(&refused)));
            assert_eq!(read, Ok(Err(refused)));
        }
    }

    #[test]
    fn two_versions_use_the_newest_common_level() {
        let levels = |oldest, newest| Levels { oldest, newest };
        let check = |a: Levels, b: Levels, level| {
            assert_eq!((a.common(b), b.common(a)), (level, level));
        };
        check(levels(1, 1), levels(1, 1), Some(1));
        check(levels(1, 1), levels(1, 2), Some(1));
        check(levels(2, 3), levels(1, 2), Some(2));
        check(levels(1, 1), levels(2, 3), None);
    }

    #[test]
    fn an_older_broker_gets_the_message_format_of_its_level() {
        let before = Greeting {
            levels: Levels {
                oldest: 1,
                newest: 1,
            },
            ..greeting()
        };
        assert_eq!(Levels::format(before.level()), Format::One);
        assert_eq!(Levels::format(2), Format::Two);
        assert_eq!(Levels::format(greeting().level()), Format::Three);
    }

    #[test]
    fn a_truncated_greeting_is_refused_and_additional_fields_are_ignored() {
        let whole = payload(&greeting().encode());
        for end in 0..whole.len() {
            assert!(Greeting::decode(whole.slice(..end)).is_err(), "{end}");
        }
        let mut longer = whole.to_vec();
        longer.push(0);
        assert_eq!(Greeting::decode(longer.into()), Ok(greeting()));
    }

    #[test]
    fn other_protocols_and_newer_formats_have_different_errors() {
        let http = Greeting::decode(Bytes::from_static(b"GET / HTTP/1.1"));
        assert_eq!(http, Err(WireError::NotABroker));
        let mut newer = payload(&greeting().encode()).to_vec();
        newer[MAGIC.len()] = 9;
        let error = Greeting::decode(newer.into()).unwrap_err();
        assert_eq!(error, WireError::Format(9));
        let mut newer = payload(&greeting().encode()).to_vec();
        newer[MAGIC.len() + 1..][..2].copy_from_slice(&[200, 201]);
        let error = Greeting::decode(newer.into()).unwrap_err();
        let own = Levels::OWN.newest;
        let said =
            format!("the other broker supports protocol levels 200 to 201, this one 1 to {own}");
        assert!(error.to_string().starts_with(&said), "{error}");
    }
}
