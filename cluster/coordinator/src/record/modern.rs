//! The records of groups whose coordinator assigns. Each holds one part of a group, so that a heartbeat
//! writes only what it has changed.
//!
//! This module has the keys and the values. The types of groups differ in how they encode values.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use klamm_model::{Timestamp, TopicId};

use super::wire::{Reader, Writer};
use super::{RecordError, consumer, share, streams};
use crate::request::Protocol;
use crate::share_partition::SharePartitionState;
use crate::streams::{Instance, Task, Tasks, Topology};
use crate::{Epoch, GroupType, LogRecord, MemberId};

/// A partition, as the id of its topic and its number.
pub type Partition = (TopicId, i32);

/// A set of partitions.
pub type Partitions = BTreeSet<Partition>;

/// Names of topics. Clones share them.
pub type TopicNames = Arc<BTreeSet<String>>;

/// A part of a group, which has one key in the log. Parts are sorted in the order in which they are
/// written.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// The epoch of the group.
    Epoch,
    /// The partition counts that Kafka 4.0 stored. This record is only ever deleted.
    PartitionCounts,
    /// The topics that match a regular expression.
    Pattern(String),
    /// The topology of a streams group.
    Topology,
    /// The state of a share partition.
    Delivery(Partition),
    /// A member's client, subscription and settings.
    Member(MemberId),
    /// The epoch of the target assignment.
    TargetEpoch,
    /// The partitions or tasks that a member should have.
    Target(MemberId),
    /// The partitions or tasks that a member has.
    Assignment(MemberId),
}

/// The value of a [`Part`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PartValue {
    /// The epoch of the group.
    Epoch {
        /// Rises with each change that needs a new target assignment.
        epoch: Epoch,
        /// The hash of the group's topics in that epoch.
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
    /// The topology of a streams group.
    Topology(Arc<Topology>),
    /// The state of a share partition.
    Delivery(SharePartitionState),
    /// A member's client, subscription and settings.
    Member(Box<MemberProfile>),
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
    Assignment(MemberAssignment<Partition>),
    /// The tasks that a member should have.
    TaskTarget(Tasks),
    /// The tasks that a member has.
    TaskAssignment(MemberAssignment<Task>),
}

/// A member's client, subscription and settings. Each type of group uses some of the fields.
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
    /// `None` unless the member is a thread of Kafka Streams.
    pub streams: Option<Instance>,
}

/// The JoinGroup request of a member that uses the classic protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClassicProfile {
    /// The session timeout in ms.
    pub session_timeout_ms: i32,
    /// The supported protocols, in order of preference.
    pub protocols: Vec<Protocol>,
}

/// The partitions or tasks that a member has, each with the epoch in which it received it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberAssignment<U> {
    /// The epoch of the last target for which the member has given up all that it had to.
    pub epoch: Epoch,
    /// The epoch before the last change.
    pub previous_epoch: Epoch,
    /// Whether the member waits for a part of its target that others still own.
    pub is_waiting: bool,
    /// The units that the member may work on.
    pub assigned: BTreeMap<U, Epoch>,
    /// The units that the member has to give up. It remains the owner until it confirms that.
    pub revoking: BTreeMap<U, Epoch>,
}

impl<U> Default for MemberAssignment<U> {
    fn default() -> Self {
        Self {
            epoch: Epoch::JOIN,
            previous_epoch: Epoch::JOIN,
            is_waiting: false,
            assigned: BTreeMap::new(),
            revoking: BTreeMap::new(),
        }
    }
}

/// The kinds of parts, without their ids.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PartKind {
    Epoch,
    PartitionCounts,
    Pattern,
    Topology,
    Delivery,
    Member,
    TargetEpoch,
    Target,
    Assignment,
}

/// The numbers with which keys begin. They are Kafka's, except for the last one.
const KEYS: [(i16, GroupType, PartKind); 19] = [
    (3, GroupType::Consumer, PartKind::Epoch),
    (4, GroupType::Consumer, PartKind::PartitionCounts),
    (5, GroupType::Consumer, PartKind::Member),
    (6, GroupType::Consumer, PartKind::TargetEpoch),
    (7, GroupType::Consumer, PartKind::Target),
    (8, GroupType::Consumer, PartKind::Assignment),
    (10, GroupType::Share, PartKind::Member),
    (11, GroupType::Share, PartKind::Epoch),
    (12, GroupType::Share, PartKind::TargetEpoch),
    (13, GroupType::Share, PartKind::Target),
    (14, GroupType::Share, PartKind::Assignment),
    (16, GroupType::Consumer, PartKind::Pattern),
    (17, GroupType::Streams, PartKind::Epoch),
    (19, GroupType::Streams, PartKind::Member),
    (20, GroupType::Streams, PartKind::TargetEpoch),
    (21, GroupType::Streams, PartKind::Target),
    (22, GroupType::Streams, PartKind::Assignment),
    (23, GroupType::Streams, PartKind::Topology),
    (1000, GroupType::Share, PartKind::Delivery),
];

impl Part {
    /// Reads the rest of a key that begins with `number`; `None` if that is unknown.
    pub(super) fn decode(
        number: i16,
        key: &mut Reader<'_>,
    ) -> Result<Option<(GroupType, String, Self)>, RecordError> {
        let Some((_, group_type, kind)) = KEYS.iter().find(|(known, ..)| *known == number) else {
            return Ok(None);
        };
        let group_id = key.string()?;
        let part = match kind {
            PartKind::Epoch => Self::Epoch,
            PartKind::PartitionCounts => Self::PartitionCounts,
            PartKind::Pattern => Self::Pattern(key.string()?),
            PartKind::Topology => Self::Topology,
            PartKind::Delivery => Self::Delivery((key.uuid()?, key.i32()?)),
            PartKind::Member => Self::Member(MemberId::new(&key.string()?)),
            PartKind::TargetEpoch => Self::TargetEpoch,
            PartKind::Target => Self::Target(MemberId::new(&key.string()?)),
            PartKind::Assignment => Self::Assignment(MemberId::new(&key.string()?)),
        };
        Ok(Some((*group_type, group_id, part)))
    }

    /// The number with which the key of this part begins.
    fn number(&self, group_type: GroupType) -> i16 {
        let kind = match self {
            Self::Epoch => PartKind::Epoch,
            Self::PartitionCounts => PartKind::PartitionCounts,
            Self::Pattern(_) => PartKind::Pattern,
            Self::Topology => PartKind::Topology,
            Self::Delivery(_) => PartKind::Delivery,
            Self::Member(_) => PartKind::Member,
            Self::TargetEpoch => PartKind::TargetEpoch,
            Self::Target(_) => PartKind::Target,
            Self::Assignment(_) => PartKind::Assignment,
        };
        let found = KEYS
            .iter()
            .find(|(_, key_type, key_kind)| *key_type == group_type && *key_kind == kind);
        let (number, ..) = found.expect("a group has only the parts of its type");
        *number
    }

    pub(super) fn decode_value(
        &self,
        group_type: GroupType,
        value: &[u8],
    ) -> Result<PartValue, RecordError> {
        let reader = &mut Reader::new(value);
        match (reader.i16()?, self, group_type) {
            (0, Self::TargetEpoch, _) => Ok(PartValue::TargetEpoch {
                epoch: Epoch(reader.i32()?),
                assigned_at: (reader.first_tag(Reader::i64)?)
                    .filter(|millis| *millis != 0)
                    .map(Timestamp),
            }),
            (0, Self::Epoch, _) => Ok(PartValue::Epoch {
                epoch: Epoch(reader.i32()?),
                metadata_hash: match group_type {
                    GroupType::Consumer => reader.first_tag(Reader::i64)?.unwrap_or(0),
                    _ => reader.i64()?,
                },
            }),
            (0, _, GroupType::Share) => share::decode(self, reader),
            (0, _, GroupType::Streams) => streams::decode(self, reader),
            (0, ..) => consumer::decode(self, reader),
            (version, ..) => Err(RecordError::UnknownVersion(version)),
        }
    }
}

/// The record that stores a part of a group; `None` deletes it.
///
/// Panics if an id or a regular expression exceeds [`super::STRING_LENGTH_MAX`].
pub fn part_record(
    group_type: GroupType,
    group_id: &str,
    part: &Part,
    value: Option<&PartValue>,
) -> LogRecord {
    let mut key = Writer::new(part.number(group_type));
    key.string(group_id);
    match part {
        Part::Epoch | Part::PartitionCounts | Part::Topology | Part::TargetEpoch => {}
        Part::Pattern(pattern) => key.string(pattern),
        Part::Member(id) | Part::Target(id) | Part::Assignment(id) => key.string(id.as_str()),
        Part::Delivery((topic, number)) => {
            key.uuid(*topic);
            key.i32(*number);
        }
    }
    let value = value.map(|value| {
        let mut writer = Writer::new(0);
        encode(group_type, value, &mut writer);
        writer.finish()
    });
    let key = key.finish();
    LogRecord { key, value }
}

fn encode(group_type: GroupType, value: &PartValue, writer: &mut Writer) {
    match (value, group_type) {
        (PartValue::TargetEpoch { epoch, assigned_at }, _) => {
            writer.i32(epoch.0);
            writer.first_tag(assigned_at.map(Timestamp::millis), Writer::i64);
        }
        (
            &PartValue::Epoch {
                epoch,
                metadata_hash,
            },
            _,
        ) => {
            writer.i32(epoch.0);
            if group_type == GroupType::Consumer {
                return writer.first_tag(Some(metadata_hash), Writer::i64);
            }
            writer.i64(metadata_hash);
            writer.no_tagged_fields();
        }
        (_, GroupType::Share) => share::encode(value, writer),
        (_, GroupType::Streams) => streams::encode(value, writer),
        _ => consumer::encode(value, writer),
    }
}

impl<U> MemberAssignment<U> {
    /// Reads the epochs and the state. `stable_code` is the first state's number: 1 in streams groups, else 0.
    pub(super) fn decode_head(
        reader: &mut Reader<'_>,
        stable_code: i8,
    ) -> Result<Self, RecordError> {
        let epoch = Epoch(reader.i32()?);
        let previous_epoch = Epoch(reader.i32()?);
        // A member in an unknown state is reconciled again, like one that waits.
        let is_waiting = !(stable_code..=stable_code + 1).contains(&reader.i8()?);
        Ok(Self {
            epoch,
            previous_epoch,
            is_waiting,
            ..Self::default()
        })
    }

    pub(super) fn encode_head(&self, writer: &mut Writer, stable_code: i8) {
        writer.i32(self.epoch.0);
        writer.i32(self.previous_epoch.0);
        writer.i8(match (self.revoking.is_empty(), self.is_waiting) {
            (true, false) => stable_code,
            (false, _) => stable_code + 1,
            (true, true) => stable_code + 2,
        });
    }
}

/// A number within its topic or subtopology.
type KeyAndNumber<K> = (K, i32);

/// Reads numbers by topic or subtopology. Those without an epoch of their own get `received`.
pub(super) fn decode_numbers<K: Clone>(
    reader: &mut Reader<'_>,
    decode_key: impl Fn(&mut Reader<'_>) -> Result<K, RecordError>,
    received: Epoch,
) -> Result<Vec<(KeyAndNumber<K>, Epoch)>, RecordError> {
    let mut all = Vec::new();
    reader.compact_array::<(), ()>(|reader| {
        let key = decode_key(reader)?;
        let numbers: Vec<i32> = reader.compact_array(Reader::i32)?;
        let epochs: Option<Vec<i32>> = reader.first_tag(|tag| tag.compact_array(Reader::i32))?;
        let epochs = epochs.into_iter().flatten().map(Epoch);
        let epochs = epochs.chain(std::iter::repeat(received.max(Epoch::JOIN)));
        all.extend((numbers.into_iter().map(|number| (key.clone(), number))).zip(epochs));
        Ok(())
    })?;
    Ok(all)
}

/// Writes sorted numbers by topic or subtopology, with their epochs if they have any.
pub(super) fn encode_numbers<K: Copy + PartialEq>(
    writer: &mut Writer,
    encode_key: impl Fn(&mut Writer, K),
    all: impl Iterator<Item = ((K, i32), Option<Epoch>)>,
) {
    let all: Vec<_> = all.collect();
    let lists: Vec<_> = all.chunk_by(|(a, _), (b, _)| a.0 == b.0).collect();
    writer.compact_array(lists.into_iter(), |writer, list| {
        let ((key, _), _) = list[0];
        encode_key(writer, key);
        writer.compact_array(list.iter().map(|((_, number), _)| *number), Writer::i32);
        let epochs: Option<Vec<i32>> = list.iter().map(|(_, epoch)| Some((*epoch)?.0)).collect();
        writer.first_tag(epochs, |writer, epochs| {
            writer.compact_array(epochs.into_iter(), Writer::i32);
        });
    });
}
