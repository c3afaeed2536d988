//! The protocol between brokers.
//!
//! ```text
//! frame      length 4 B, payload
//! greeting   "KLAMM" 5 B, format 1 B, oldest and newest level 1 B each, purpose 1 B, cluster text,
//!            broker 4 B (-1: none yet), incarnation 16 B, expected broker 4 B (-1: any),
//!            host text, port 2 B, listener text
//! welcome    1 B (0), level 1 B, cluster text, broker 4 B (-1: none yet), incarnation 16 B,
//!            host text, port 2 B, controller 4 B (-1: unknown), its host text, its port 2 B,
//!            how long the process has been up, in ms 8 B
//! refusal    1 B (1: may change, 2: final, not a broker of the cluster), reason text,
//!            1 B (1: only one of the two brokers encrypts)
//! message    1 B (1), topic id 16 B, partition 4 B, envelope as in `klamm_replication::frame`
//! leaders    1 B (2), count 4 B, each: topic id 16 B, partition 4 B, leader epoch 4 B,
//!            count of in-sync brokers 4 B (0: the leader has resigned), each: broker 4 B;
//!            an empty list is a keepalive
//! request    1 B (3), number 8 B, a request as in `request`
//! reply      1 B (4), number 8 B, an answer as in `request`
//! unfit      1 B (5), count 4 B, each replica of the sender that should not lead: topic id 16 B,
//!            partition 4 B, 1 B (1: others are better leaders, 2: it is offline, 3: its disk hangs)
//! relay      1 B (6), a frame as in `relay`
//! question   1 B (7), the bytes of all appends on this connection so far 8 B; asks for their credit
//! credit     1 B (8), the number of the last question 8 B, the most bytes that may be in transit 8 B
//! client     length 4 B, principal, 1 B (1: logged in with a delegation token),
//!            1 B (4 or 6: version of the address), address, port 2 B
//! ```
//!
//! The connecting broker sends a greeting, and the other replies with a welcome or a refusal. Then
//! follow messages, leaders, unfit replicas, requests and replies; on a bulk connection, what
//! `log_copies::bulk::wire` describes; and on a forwarding connection, Kafka's requests, each with its
//! client in front. A text is its length in 2 bytes, then UTF-8. Numbers are big-endian.

mod client;
mod greeting;
mod pieces;
mod relay;

use bytes::{Buf, BufMut, Bytes, BytesMut, TryGetError};
use klamm_model::{BrokerId, LeaderEpoch};

use super::fitness::{UnfitReplicas, Unfitness};

pub use self::client::ForwardedClient;
pub(crate) use self::greeting::Cause;
pub use self::greeting::refusal;
pub use self::greeting::{Greeting, GreetingAcceptance, GreetingRefusal, Levels, Purpose};
pub use self::pieces::{
    LENGTH_BYTES, end, finished, frame, frame_length, put_group, put_length, put_text, take_group,
    take_id, take_text,
};
pub(crate) use self::pieces::{put_address, put_broker, take_address, take_broker};
pub use self::relay::RelayFrame;
pub(crate) use self::relay::{barrier, pointer, put_message, receipt, section_head, take_message};

/// Maximum size of a greeting, a welcome or a refusal, which contain only a few texts.
pub const GREETING_BYTES_MAX: usize = 8 << 10;
/// Maximum size of any other frame: more than a segment, and so more than any batch in it.
pub const FRAME_BYTES_MAX: usize = i32::MAX as usize;

const MESSAGE: u8 = 1;
const LEADERS: u8 = 2;
const REQUEST: u8 = 3;
const REPLY: u8 = 4;
const UNFIT: u8 = 5;
const RELAY: u8 = 6;
const CREDIT_QUESTION: u8 = 7;
const CREDIT: u8 = 8;

const STEPS_DOWN: u8 = 1;
const OFFLINE: u8 = 2;
const HANGS: u8 = 3;

/// A partition's Raft group.
pub use klamm_storage::GroupId as Group;

pub use crate::channel::Address;
pub use crate::partition::replicas::LeaderAnnouncement;

/// A frame after the greeting.
#[derive(Debug)]
pub enum Frame {
    /// A message from one replica of a partition to another.
    Message {
        /// The partition.
        group: Group,
        /// The message, encoded as in `klamm_replication::frame`.
        envelope: Bytes,
    },
    /// Partitions that the sender leads, with their in-sync replicas. An empty list is a keepalive.
    Leaders(Vec<LeaderAnnouncement>),
    /// A request. Its number is repeated in the reply.
    Request {
        /// Identifies the request on this connection.
        number: u64,
        /// Decoded by [`Request::decode`](crate::peer::Request::decode).
        body: Bytes,
    },
    /// The answer to the request with the same number.
    Reply {
        /// The number of the request.
        number: u64,
        /// An encoded [`Answer`](crate::peer::Answer).
        body: Bytes,
    },
    /// All replicas of the sender that should not lead. Replaces the previous list.
    Unfit(UnfitReplicas),
    /// A frame about the connection's lane. Decoded by [`RelayFrame::decode`].
    Relay(Bytes),
    /// Asks for the credit of the appends before this frame.
    CreditQuestion {
        /// The sender's count of their bytes, which the answer repeats.
        sent_bytes: u64,
    },
    /// The answer to such a question, and to all earlier ones.
    Credit(ReturnedCredit),
}

/// The credit that a follower's broker returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReturnedCredit {
    /// The number in the question.
    pub sent_bytes: u64,
    /// The most bytes for which the sender may be waiting for credit.
    pub limit_bytes_max: u64,
}

/// Why bytes from another broker cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    /// The frame ends too early.
    #[error("a frame is cut short")]
    Truncated,
    /// The connection does not begin like one from a broker.
    #[error("this is not a broker: it sent no valid greeting")]
    NotABroker,
    /// The greeting has a newer format, which this version does not know.
    #[error("the other broker uses a newer format: update this one format={0}")]
    Format(u8),
    /// The brokers have no protocol level in common: one of them is much older.
    #[error("the other broker supports protocol levels {0}, this one {own}: their versions of Klamm are too far apart, so update the older one step by step", own = Levels::OWN)]
    Levels(Levels),
    /// The kind of frame, purpose or request is unknown.
    #[error("a frame is of an unknown kind kind={0}")]
    Kind(u8),
    /// The bytes have changed since they were sent.
    #[error("a frame was damaged in transit")]
    Checksum,
    /// The value of the named field is invalid.
    #[error("a frame has an invalid number field={0}")]
    Number(&'static str),
    /// A text is not valid UTF-8.
    #[error("a frame has text that is not valid UTF-8")]
    Text,
    /// This many bytes follow the last field of the frame.
    #[error("a frame is followed by {0} unexpected bytes")]
    Trailing(usize),
}

impl From<TryGetError> for WireError {
    fn from(_: TryGetError) -> Self {
        Self::Truncated
    }
}

impl Frame {
    /// Decodes the payload of a frame, which does not include the length.
    pub fn decode(mut bytes: Bytes) -> Result<Self, WireError> {
        let kind = bytes.try_get_u8()?;
        match kind {
            MESSAGE => Ok(Self::Message {
                group: take_group(&mut bytes)?,
                envelope: bytes,
            }),
            LEADERS => {
                let count = bytes.try_get_u32()?;
                // Each entry takes bytes, so a wrong count alone cannot allocate memory.
                let leaders = (0..count).map(|_| take_announcement(&mut bytes));
                let leaders = leaders.collect::<Result<_, _>>()?;
                end(&bytes).map(|()| Self::Leaders(leaders))
            }
            UNFIT => {
                let count = bytes.try_get_u32()?;
                let replicas = (0..count).map(|_| take_unfit(&mut bytes));
                let replicas = replicas.collect::<Result<_, _>>()?;
                end(&bytes).map(|()| Self::Unfit(replicas))
            }
            RELAY => Ok(Self::Relay(bytes)),
            CREDIT_QUESTION => {
                let sent_bytes = bytes.try_get_u64()?;
                end(&bytes).map(|()| Self::CreditQuestion { sent_bytes })
            }
            CREDIT => {
                let returned = ReturnedCredit {
                    sent_bytes: bytes.try_get_u64()?,
                    limit_bytes_max: bytes.try_get_u64()?,
                };
                end(&bytes).map(|()| Self::Credit(returned))
            }
            REQUEST | REPLY => {
                let number = bytes.try_get_u64()?;
                Ok(match kind {
                    REQUEST => Self::Request {
                        number,
                        body: bytes,
                    },
                    _ => Self::Reply {
                        number,
                        body: bytes,
                    },
                })
            }
            other => Err(WireError::Kind(other)),
        }
    }
}

/// Writes the start of a message frame. An envelope of `envelope_bytes` has to follow.
pub(crate) fn put_message_head(out: &mut BytesMut, group: Group, envelope_bytes: usize) {
    const HEAD: usize = 1 + 16 + 4;
    put_length(out, HEAD + envelope_bytes);
    out.put_u8(MESSAGE);
    put_group(out, group);
}

pub(crate) fn put_credit_question(out: &mut BytesMut, sent_bytes: u64) {
    put_length(out, 1 + 8);
    out.put_u8(CREDIT_QUESTION);
    out.put_u64(sent_bytes);
}

pub(crate) fn put_credit(out: &mut BytesMut, returned: ReturnedCredit) {
    put_length(out, 1 + 8 + 8);
    out.put_u8(CREDIT);
    out.put_u64(returned.sent_bytes);
    out.put_u64(returned.limit_bytes_max);
}

pub(crate) fn leaders(leaders: &[LeaderAnnouncement]) -> Bytes {
    let mut out = frame();
    out.put_u8(LEADERS);
    out.put_u32(u32::try_from(leaders.len()).expect("partitions are far fewer"));
    for led in leaders {
        put_group(&mut out, led.group);
        out.put_i32(led.epoch.0);
        out.put_u32(u32::try_from(led.in_sync.len()).expect("replicas are far fewer"));
        for broker in &led.in_sync {
            put_broker(&mut out, Some(*broker));
        }
    }
    finished(out)
}

pub(crate) fn unfit(replicas: &UnfitReplicas, level: u8) -> Bytes {
    let mut out = frame();
    out.put_u8(UNFIT);
    out.put_u32(u32::try_from(replicas.len()).expect("partitions are far fewer"));
    for (group, why) in replicas {
        put_group(&mut out, *group);
        out.put_u8(match why {
            Unfitness::Hangs if level >= Levels::HALF_FAILURES => HANGS,
            Unfitness::StepsDown | Unfitness::Hangs => STEPS_DOWN,
            Unfitness::Offline => OFFLINE,
        });
    }
    finished(out)
}

pub(crate) fn request(number: u64, body: &[u8]) -> Bytes {
    numbered(REQUEST, number, body)
}

/// Encodes the frame that answers the request with this number.
pub fn reply(number: u64, body: &[u8]) -> Bytes {
    numbered(REPLY, number, body)
}

fn numbered(kind: u8, number: u64, body: &[u8]) -> Bytes {
    let mut out = frame();
    out.put_u8(kind);
    out.put_u64(number);
    out.put_slice(body);
    finished(out)
}

fn take_announcement(bytes: &mut Bytes) -> Result<LeaderAnnouncement, WireError> {
    let group = take_group(bytes)?;
    let epoch = bytes.try_get_i32()?;
    let count = bytes.try_get_u32()?;
    let in_sync = (0..count).map(|_| bytes.try_get_i32().map(BrokerId));
    Ok(LeaderAnnouncement {
        group,
        epoch: LeaderEpoch(epoch),
        in_sync: in_sync.collect::<Result<_, _>>()?,
    })
}

fn take_unfit(bytes: &mut Bytes) -> Result<(Group, Unfitness), WireError> {
    let group = take_group(bytes)?;
    let why = match bytes.try_get_u8()? {
        STEPS_DOWN => Unfitness::StepsDown,
        HANGS => Unfitness::Hangs,
        OFFLINE => Unfitness::Offline,
        other => return Err(WireError::Kind(other)),
    };
    Ok((group, why))
}

#[cfg(test)]
mod tests {
    use klamm_model::{PartitionIndex, TopicId};

    use super::*;

    pub(crate) fn payload(frame: &Bytes) -> Bytes {
        let length = u32::from_be_bytes(frame[..LENGTH_BYTES].try_into().unwrap());
        assert_eq!(length as usize, frame.len() - LENGTH_BYTES);
        frame.slice(LENGTH_BYTES..)
    }

    #[test]
    fn a_list_of_leaders_with_a_wrong_length_allocates_no_memory() {
        let group = Group {
            topic_id: TopicId::from_bytes([1; 16]),
            partition: PartitionIndex(2),
        };
        let led = LeaderAnnouncement {
            group,
            epoch: LeaderEpoch(5),
            in_sync: vec![BrokerId(1), BrokerId(3)],
        };
        let list = payload(&leaders(std::slice::from_ref(&led)));
        let Ok(Frame::Leaders(read)) = Frame::decode(list.clone()) else {
            panic!("a list of leaders");
        };
        assert_eq!(read, [led]);
        const COUNT_OF_LEADERS: usize = 1;
        const COUNT_IN_SYNC: usize = COUNT_OF_LEADERS + 4 + 16 + 4 + 4;
        for count in [COUNT_OF_LEADERS, COUNT_IN_SYNC] {
            let mut lying = list.to_vec();
            lying[count..count + 4].copy_from_slice(&u32::MAX.to_be_bytes());
            let error = Frame::decode(lying.into()).unwrap_err();
            assert_eq!(error, WireError::Truncated);
        }
    }

    #[test]
    fn lists_of_unfit_replicas_are_decoded_only_if_complete() {
        let group = |partition| Group {
            topic_id: TopicId::from_bytes([1; 16]),
            partition: PartitionIndex(partition),
        };
        let replicas = [
            (group(0), Unfitness::StepsDown),
            (group(3), Unfitness::Hangs),
            (group(7), Unfitness::Offline),
        ];
        let for_older_broker = payload(&unfit(&replicas.into(), Levels::MIRRORS));
        let Ok(Frame::Unfit(read)) = Frame::decode(for_older_broker) else {
            panic!("a list of replicas");
        };
        assert_eq!(read[&group(3)], Unfitness::StepsDown);
        for replicas in [UnfitReplicas::new(), replicas.into()] {
            let bytes = payload(&unfit(&replicas, Levels::HALF_FAILURES));
            for end in 0..bytes.len() {
                assert!(Frame::decode(bytes.slice(..end)).is_err(), "{end}");
            }
            let Ok(Frame::Unfit(read)) = Frame::decode(bytes) else {
                panic!("a list of replicas");
            };
            assert_eq!(read, replicas);
        }
    }
}
