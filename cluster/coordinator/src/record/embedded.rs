//! The subscriptions and assignments that consumers embed in the classic protocol (Kafka's
//! `ConsumerProtocol`). Later versions only add fields, so all versions can be read.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::RecordError;
use super::wire::{Reader, Writer};

/// The protocol type of consumers.
pub const CONSUMER: &str = "consumer";

/// The highest version that Kafka 4.4 writes.
const VERSION_MAX: i16 = 3;

/// Names of topics, each with numbers of partitions.
pub type NamedPartitions = Vec<(String, Vec<i32>)>;

/// The metadata of a consumer in JoinGroup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subscription {
    /// The version of the format, which the member's assignment must not exceed.
    pub version: i16,
    /// The topics that the member reads.
    pub topics: BTreeSet<String>,
    /// The partitions that the member keeps during the rebalance. Since version 1.
    pub owned: NamedPartitions,
    /// The member's `client.rack`. Since version 3.
    pub rack: Option<String>,
}

impl Subscription {
    /// Decodes a subscription.
    pub fn decode(bytes: &[u8]) -> Result<Self, RecordError> {
        let reader = &mut Reader::new(bytes);
        let version = version(reader)?;
        let topics = reader.array(Reader::string)?;
        reader.nullable_bytes()?;
        let owned = match version {
            0 => Vec::new(),
            _ => partitions(reader)?,
        };
        let rack = match version {
            ..3 => None,
            _ => reader
                .i32()
                .and_then(|_generation| reader.nullable_string())?,
        };
        Ok(Self {
            version,
            topics,
            owned,
            rack: rack.filter(|rack| !rack.is_empty()),
        })
    }

    /// Decodes only the topics. Classic groups accept any bytes after them.
    pub fn topics_of(bytes: &[u8]) -> Result<BTreeSet<String>, RecordError> {
        let reader = &mut Reader::new(bytes);
        version(reader)?;
        reader.array(Reader::string)
    }
}

/// The assignment of a consumer in SyncGroup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assignment {
    /// The partitions of the member.
    pub partitions: NamedPartitions,
    /// Whether the assignor has added data of its own.
    pub has_user_data: bool,
}

impl Assignment {
    /// Decodes an assignment.
    pub fn decode(bytes: &[u8]) -> Result<Self, RecordError> {
        let reader = &mut Reader::new(bytes);
        version(reader)?;
        Ok(Self {
            partitions: partitions(reader)?,
            has_user_data: (reader.nullable_bytes()?).is_some_and(|data| !data.is_empty()),
        })
    }

    /// Encodes partitions for the member that has sent `subscription`.
    pub fn encode(partitions: &NamedPartitions, subscription: &[u8]) -> Bytes {
        let version = version(&mut Reader::new(subscription)).unwrap_or(0);
        let mut writer = Writer::new(version.min(VERSION_MAX));
        writer.array(partitions.iter(), |writer, (topic, numbers)| {
            writer.string(topic);
            writer.array(numbers.iter().copied(), Writer::i32);
        });
        // The user data is null.
        writer.i32(-1);
        writer.finish()
    }
}

fn version(reader: &mut Reader<'_>) -> Result<i16, RecordError> {
    match reader.i16()? {
        ..0 => Err(RecordError::Malformed),
        version => Ok(version),
    }
}

fn partitions(reader: &mut Reader<'_>) -> Result<NamedPartitions, RecordError> {
    reader.array(|reader| Ok((reader.string()?, reader.array(Reader::i32)?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics_are_read_from_any_version_but_not_from_damaged_bytes() {
        let whole = b"\x00\x03\x00\x00\x00\x02\x00\x01a\x00\x02bc and what later versions add";
        check(whole, Some(&["a", "bc"]));
        check(b"\x00\x00\x00\x00\x00\x00", Some(&[]));
        for length in 0..13 {
            check(&whole[..length], None);
        }
        check(b"\xff\xff\x00\x00\x00\x00", None);
        check(b"\x00\x00\xff\xff\xff\xff", None);
        check(b"\x00\x00\x7f\xff\xff\xff\x00\x01a", None);
        check(b"\x00\x00\x00\x00\x00\x01\x00\x01\xff", None);
    }

    fn check(metadata: &[u8], expected: Option<&[&str]>) {
        let expected =
            expected.map(|topics| topics.iter().map(|&topic| topic.to_owned()).collect());
        let parsed = Subscription::topics_of(metadata).ok();
        assert_eq!(parsed, expected, "{metadata:?}");
    }

    #[test]
    fn a_later_version_has_the_fields_of_version_3_and_gets_its_assignment_in_that_version() {
        let bytes = b"\x00\x09\x00\x00\x00\x01\x00\x01a\xff\xff\xff\xff\
            \x00\x00\x00\x01\x00\x01a\x00\x00\x00\x01\x00\x00\x00\x07\
            \x00\x00\x00\x05\x00\x01r and more";
        let subscription = Subscription::decode(bytes).unwrap();
        assert_eq!(subscription.owned, [("a".to_owned(), vec![7])]);
        assert_eq!(subscription.rack.as_deref(), Some("r"));
        let assignment = Assignment::encode(&subscription.owned, bytes);
        assert_eq!(assignment[..2], [0, 3]);
        let decoded = Assignment::decode(&assignment).unwrap();
        assert_eq!(decoded.partitions, subscription.owned);
        assert!(!decoded.has_user_data);
    }
}
