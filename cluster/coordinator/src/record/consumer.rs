//! The records of a consumer group (KIP-848). Each holds one part of the group, so that a heartbeat
//! writes only what it has changed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use klamm_model::{Timestamp, TopicId};

use super::RecordError;
use super::wire::{Reader, Writer};
use crate::request::Protocol;
use crate::{Epoch, LogRecord, MemberId};

/// Partitions, each as the id of its topic and its number.
pub type Partitions = BTreeSet<(TopicId, i32)>;

/// The partitions of a member, each with the epoch in which the member received it.
pub type OwnedPartitions = BTreeMap<(TopicId, i32), Epoch>;

/// Names of topics. Clones share them.
pub type TopicNames = Arc<BTreeSet<String>>;

/// A part of a consumer group, which has one key in the log. Parts are sorted in the order in which
/// they are written.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// The epoch of the group.
    Epoch,
    /// The partition counts that Kafka 4.0 stored. This record is only ever deleted.
    PartitionCounts,
    /// The topics that match a regular expression.
    Pattern(String),
    /// What a member has said about itself.
    Member(MemberId),
    /// The epoch of the target assignment.
    TargetEpoch,
    /// The partitions that a member should have.
    Target(MemberId),
    /// The partitions that a member has.
    Assignment(MemberId),
}

/// The value of the [`Part`] with the same name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PartValue {
    /// The epoch of the group.
    Epoch {
        /// Rises with each change that needs a new target assignment.
        epoch: Epoch,
        /// The hash of the subscribed topics in that epoch.
        metadata_hash: i64,
    },
    /// The contents are not needed.
    PartitionCounts,
    /// The topics that match a regular expression.
    Pattern {
        /// Their names.
        topics: TopicNames,
        /// When they were searched.
        resolved_at: Timestamp,
    },
    /// What a member has said about itself.
    Member(MemberProfile),
    /// The epoch of the target assignment.
    TargetEpoch {
        /// The epoch of the group for which it was computed.
        epoch: Epoch,
        /// When it was computed; `None` if the next one need not wait.
        assigned_at: Option<Timestamp>,
    },
    /// The partitions that a member should have.
    Target(Partitions),
    /// The partitions that a member has.
    Assignment(MemberAssignment),
}

/// What a member has said about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberProfile {
    /// The instance id of a static member.
    pub instance_id: Option<String>,
    /// The member's `client.rack`.
    pub rack: Option<String>,
    /// The client id.
    pub client_id: String,
    /// The address of the client.
    pub client_host: String,
    /// The topics that the member subscribes to by name.
    pub topics: TopicNames,
    /// The regular expression for further topics; empty if there is none.
    pub pattern: String,
    /// How long the member may take to give up partitions, in ms.
    pub rebalance_timeout_ms: i32,
    /// The assignor that the member prefers.
    pub assignor: Option<String>,
    /// `None` unless the member uses the classic protocol.
    pub classic: Option<ClassicProfile>,
}

/// The JoinGroup request of a member that uses the classic protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClassicProfile {
    /// The session timeout in ms.
    pub session_timeout_ms: i32,
    /// The supported protocols, in order of preference.
    pub protocols: Vec<Protocol>,
}

/// The partitions that a member has.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberAssignment {
    /// The epoch of the last target for which the member has given up all that it had to.
    pub epoch: Epoch,
    /// The epoch before the last change.
    pub previous_epoch: Epoch,
    /// Whether the member waits for partitions of its target that others still own.
    pub is_waiting: bool,
    /// The partitions that the member may read.
    pub assigned: OwnedPartitions,
    /// The partitions that the member has to give up. It owns them until it confirms that.
    pub revoking: OwnedPartitions,
}

const EPOCH_KEY: i16 = 3;
const PARTITION_COUNTS_KEY: i16 = 4;
const MEMBER_KEY: i16 = 5;
const TARGET_EPOCH_KEY: i16 = 6;
const TARGET_KEY: i16 = 7;
const ASSIGNMENT_KEY: i16 = 8;
const PATTERN_KEY: i16 = 16;

/// Kafka's numbers for the state of a member.
const STABLE: i8 = 0;
const UNREVOKED: i8 = 1;
const UNRELEASED: i8 = 2;

impl Part {
    /// Reads the group id and the part; `None` if the key is of another kind.
    pub(super) fn decode(
        kind: i16,
        key: &mut Reader<'_>,
    ) -> Result<Option<(String, Self)>, RecordError> {
        if !matches!(kind, EPOCH_KEY..=ASSIGNMENT_KEY | PATTERN_KEY) {
            return Ok(None);
        }
        let group_id = key.string()?;
        let part = match kind {
            EPOCH_KEY => Self::Epoch,
            PARTITION_COUNTS_KEY => Self::PartitionCounts,
            MEMBER_KEY => Self::Member(MemberId::new(&key.string()?)),
            TARGET_EPOCH_KEY => Self::TargetEpoch,
            TARGET_KEY => Self::Target(MemberId::new(&key.string()?)),
            ASSIGNMENT_KEY => Self::Assignment(MemberId::new(&key.string()?)),
            _ => Self::Pattern(key.string()?),
        };
        Ok(Some((group_id, part)))
    }

    pub(super) fn decode_value(&self, value: &[u8]) -> Result<PartValue, RecordError> {
        let reader = &mut Reader::new(value);
        match reader.i16()? {
            0 => {}
            version => return Err(RecordError::UnknownVersion(version)),
        }
        Ok(match self {
            Self::Epoch => PartValue::Epoch {
                epoch: Epoch(reader.i32()?),
                metadata_hash: reader.first_tag(Reader::i64)?.unwrap_or(0),
            },
            Self::PartitionCounts => PartValue::PartitionCounts,
            Self::Pattern(_) => {
                let topics = Arc::new(reader.compact_array(Reader::compact_string)?);
                let _metadata_version = reader.i64()?;
                let resolved_at = Timestamp(reader.i64()?);
                PartValue::Pattern {
                    topics,
                    resolved_at,
                }
            }
            Self::Member(_) => PartValue::Member(MemberProfile::decode(reader)?),
            Self::TargetEpoch => PartValue::TargetEpoch {
                epoch: Epoch(reader.i32()?),
                assigned_at: (reader.first_tag(Reader::i64)?)
                    .filter(|millis| *millis != 0)
                    .map(Timestamp),
            },
            Self::Target(_) => PartValue::Target(
                decode_partitions(reader, Epoch::JOIN)?
                    .into_keys()
                    .collect(),
            ),
            Self::Assignment(_) => PartValue::Assignment(MemberAssignment::decode(reader)?),
        })
    }
}

/// The record that stores a part of a consumer group; `None` deletes it.
///
/// Panics if an id or a regular expression exceeds [`super::STRING_LENGTH_MAX`].
pub fn part_record(group_id: &str, part: &Part, value: Option<&PartValue>) -> LogRecord {
    let (kind, name) = match part {
        Part::Epoch => (EPOCH_KEY, None),
        Part::PartitionCounts => (PARTITION_COUNTS_KEY, None),
        Part::Pattern(pattern) => (PATTERN_KEY, Some(pattern.as_str())),
        Part::Member(member) => (MEMBER_KEY, Some(member.as_str())),
        Part::TargetEpoch => (TARGET_EPOCH_KEY, None),
        Part::Target(member) => (TARGET_KEY, Some(member.as_str())),
        Part::Assignment(member) => (ASSIGNMENT_KEY, Some(member.as_str())),
    };
    let mut key = Writer::new(kind);
    key.string(group_id);
    name.into_iter().for_each(|name| key.string(name));
    LogRecord {
        key: key.finish(),
        value: value.map(PartValue::encode),
    }
}

impl PartValue {
    fn encode(&self) -> Bytes {
        let mut writer = Writer::new(0);
        match self {
            Self::Epoch {
                epoch,
                metadata_hash,
            } => {
                writer.i32(epoch.0);
                writer.first_tag(Some(*metadata_hash).filter(|hash| *hash != 0), Writer::i64);
            }
            Self::PartitionCounts => {
                writer.compact_length(Some(0));
                writer.no_tagged_fields();
            }
            Self::Pattern {
                topics,
                resolved_at,
            } => {
                writer.compact_array(topics.iter().map(String::as_str), Writer::compact_string);
                // Kafka's version of the metadata. A loaded pattern is always resolved again.
                writer.i64(0);
                writer.i64(resolved_at.millis());
                writer.no_tagged_fields();
            }
            Self::Member(profile) => profile.encode(&mut writer),
            Self::TargetEpoch { epoch, assigned_at } => {
                writer.i32(epoch.0);
                writer.first_tag(assigned_at.map(Timestamp::millis), Writer::i64);
            }
            Self::Target(target) => {
                encode_partitions(
                    &mut writer,
                    target.iter().map(|partition| (*partition, None)),
                );
                writer.no_tagged_fields();
            }
            Self::Assignment(assignment) => assignment.encode(&mut writer),
        }
        writer.finish()
    }
}

impl MemberProfile {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, RecordError> {
        Ok(Self {
            instance_id: reader.compact_nullable_string()?,
            rack: reader.compact_nullable_string()?,
            client_id: reader.compact_string()?,
            client_host: reader.compact_string()?,
            topics: Arc::new(reader.compact_array(Reader::compact_string)?),
            pattern: reader.compact_nullable_string()?.unwrap_or_default(),
            rebalance_timeout_ms: reader.i32()?,
            assignor: reader.compact_nullable_string()?,
            classic: reader.first_tag(ClassicProfile::decode)?.flatten(),
        })
    }

    fn encode(&self, writer: &mut Writer) {
        writer.compact_nullable_string(self.instance_id.as_deref());
        writer.compact_nullable_string(self.rack.as_deref());
        writer.compact_string(&self.client_id);
        writer.compact_string(&self.client_host);
        writer.compact_array(
            self.topics.iter().map(String::as_str),
            Writer::compact_string,
        );
        writer.compact_string(&self.pattern);
        writer.i32(self.rebalance_timeout_ms);
        writer.compact_nullable_string(self.assignor.as_deref());
        writer.first_tag(self.classic.as_ref(), |writer, classic| {
            classic.encode(writer);
        });
    }
}

impl ClassicProfile {
    fn decode(reader: &mut Reader<'_>) -> Result<Option<Self>, RecordError> {
        // A nullable structure begins with a byte that is 1 if it is there.
        if reader.i8()? <= 0 {
            return Ok(None);
        }
        let session_timeout_ms = reader.i32()?;
        let protocols = reader.compact_array(|reader| {
            let (name, metadata) = (reader.compact_string()?, reader.compact_bytes()?);
            reader.tagged_fields(|_, _| Ok(()))?;
            Ok(Protocol { name, metadata })
        })?;
        Ok(Some(Self {
            session_timeout_ms,
            protocols,
        }))
    }

    fn encode(&self, writer: &mut Writer) {
        writer.i8(1);
        writer.i32(self.session_timeout_ms);
        writer.compact_array(self.protocols.iter(), |writer, protocol| {
            writer.compact_string(&protocol.name);
            writer.compact_bytes(&protocol.metadata);
            writer.no_tagged_fields();
        });
        writer.no_tagged_fields();
    }
}

impl MemberAssignment {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, RecordError> {
        let (epoch, previous_epoch) = (Epoch(reader.i32()?), Epoch(reader.i32()?));
        // A member in an unknown state is reconciled again, like one that waits.
        let is_waiting = !matches!(reader.i8()?, STABLE | UNREVOKED);
        let received = epoch.max(Epoch::JOIN);
        Ok(Self {
            epoch,
            previous_epoch,
            is_waiting,
            assigned: decode_partitions(reader, received)?,
            revoking: decode_partitions(reader, received)?,
        })
    }

    fn encode(&self, writer: &mut Writer) {
        writer.i32(self.epoch.0);
        writer.i32(self.previous_epoch.0);
        writer.i8(match (self.revoking.is_empty(), self.is_waiting) {
            (false, _) => UNREVOKED,
            (true, true) => UNRELEASED,
            (true, false) => STABLE,
        });
        for partitions in [&self.assigned, &self.revoking] {
            let partitions = partitions.iter();
            encode_partitions(writer, partitions.map(|(id, epoch)| (*id, Some(*epoch))));
        }
        writer.no_tagged_fields();
    }
}

/// Reads partitions by topic. Those without an epoch of their own get `received`.
fn decode_partitions(
    reader: &mut Reader<'_>,
    received: Epoch,
) -> Result<OwnedPartitions, RecordError> {
    let mut partitions = OwnedPartitions::new();
    reader.compact_array::<(), ()>(|reader| {
        let topic = reader.uuid()?;
        let numbers: Vec<i32> = reader.compact_array(Reader::i32)?;
        let epochs: Option<Vec<i32>> = reader.first_tag(|tag| tag.compact_array(Reader::i32))?;
        let epochs = epochs.into_iter().flatten().map(Epoch);
        let epochs = epochs.chain(std::iter::repeat(received));
        partitions.extend(
            numbers
                .into_iter()
                .map(|number| (topic, number))
                .zip(epochs),
        );
        Ok(())
    })?;
    Ok(partitions)
}

/// Writes sorted partitions by topic.
fn encode_partitions(
    writer: &mut Writer,
    partitions: impl Iterator<Item = ((TopicId, i32), Option<Epoch>)>,
) {
    let partitions: Vec<_> = partitions.collect();
    let topics: Vec<_> = partitions.chunk_by(|(a, _), (b, _)| a.0 == b.0).collect();
    writer.compact_array(topics.into_iter(), |writer, topic| {
        let ((id, _), _) = topic[0];
        writer.uuid(id);
        writer.compact_array(topic.iter().map(|((_, number), _)| *number), Writer::i32);
        let epochs: Option<Vec<i32>> = topic.iter().map(|(_, epoch)| Some((*epoch)?.0)).collect();
        writer.first_tag(epochs, |writer, epochs| {
            writer.compact_array(epochs.into_iter(), Writer::i32);
        });
    });
}
