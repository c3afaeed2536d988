//! A group of any type. All types share one namespace of ids, and one store of offsets.

use std::fmt;

use klamm_model::Timestamp;

use crate::classic::ClassicGroup;
use crate::consumer::ConsumerGroup;
use crate::record::embedded::CONSUMER;
use crate::record::modern::{Part, PartValue};
use crate::record::{CommittedOffset, group_record};
use crate::share::ShareGroup;
use crate::streams::StreamsGroup;
use crate::{GroupError, GroupId, LogRecord};

/// The type of a group, which is the protocol that its members use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum GroupType {
    /// Members join in rounds, and one of them assigns.
    Classic,
    /// The coordinator assigns partitions, and members follow one by one (KIP-848).
    Consumer,
    /// Members read the same partitions, and acknowledge single records (KIP-932).
    Share,
    /// The coordinator assigns the tasks of Kafka Streams (KIP-1071).
    Streams,
}

impl GroupType {
    /// All types.
    pub const ALL: [Self; 4] = [Self::Classic, Self::Consumer, Self::Share, Self::Streams];

    /// The name that tools show, and that filters use.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Classic => "classic",
            Self::Consumer => "consumer",
            Self::Share => "share",
            Self::Streams => "streams",
        }
    }
}

/// The state of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum GroupState {
    /// There are no members, but possibly offsets.
    Empty,
    /// A classic group waits for its members to join.
    PreparingRebalance,
    /// A classic group waits for the leader's assignment.
    CompletingRebalance,
    /// A streams group lacks topics, or they have the wrong number of partitions.
    NotReady,
    /// The target assignment is older than the last change of the group.
    Assigning,
    /// Some members have not reached the target assignment yet.
    Reconciling,
    /// All members have their assignment.
    Stable,
}

impl GroupState {
    /// All states.
    pub const ALL: [Self; 7] = [
        Self::Empty,
        Self::PreparingRebalance,
        Self::CompletingRebalance,
        Self::NotReady,
        Self::Assigning,
        Self::Reconciling,
        Self::Stable,
    ];

    /// The name that tools show, and that filters use.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::PreparingRebalance => "PreparingRebalance",
            Self::CompletingRebalance => "CompletingRebalance",
            Self::NotReady => "NotReady",
            Self::Assigning => "Assigning",
            Self::Reconciling => "Reconciling",
            Self::Stable => "Stable",
        }
    }
}

impl fmt::Display for GroupState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// A group.
#[derive(Debug)]
pub(crate) enum Group {
    Classic(Box<ClassicGroup>),
    Consumer(Box<ConsumerGroup>),
    Share(Box<ShareGroup>),
    Streams(Box<StreamsGroup>),
}

/// Matches a group. The first arm is for all modern types, and the second for a classic group.
macro_rules! with_modern {
    ($group:expr, $modern:ident => $body:expr, $classic:pat => $other:expr) => {
        match $group {
            Group::Consumer($modern) => $body,
            Group::Share($modern) => $body,
            Group::Streams($modern) => $body,
            Group::Classic($classic) => $other,
        }
    };
}
pub(crate) use with_modern;

macro_rules! conversions {
    ($($variant:ident($group:ty)),+) => {
        $(impl From<$group> for Group {
            fn from(group: $group) -> Self {
                Self::$variant(Box::new(group))
            }
        })+
    };
}
conversions!(
    Classic(ClassicGroup),
    Consumer(ConsumerGroup),
    Share(ShareGroup),
    Streams(StreamsGroup)
);

impl Group {
    pub(crate) fn id(&self) -> &GroupId {
        with_modern!(self, group => group.id(), group => group.id())
    }

    pub(crate) fn group_type(&self) -> GroupType {
        with_modern!(self, group => group.group_type(), _ => GroupType::Classic)
    }

    pub(crate) fn state(&self) -> GroupState {
        with_modern!(self, group => group.state(), group => group.state())
    }

    /// The protocol type; empty if no member ever joined.
    pub(crate) fn protocol_type(&self) -> &str {
        with_modern!(self, group => group.group_type().as_str(), group => group.protocol_type())
    }

    /// The current value of a part of a modern group.
    pub(crate) fn value_of(&self, part: &Part) -> Option<PartValue> {
        with_modern!(self, group => group.value_of(part), _ => None)
    }

    /// Whether the group can be removed without losing anything but its name. A share group has
    /// positions that never expire.
    pub(crate) fn is_unused(&self) -> bool {
        match self {
            Self::Classic(group) => group.is_unused(),
            Self::Consumer(_) | Self::Streams(_) => self.state() == GroupState::Empty,
            Self::Share(_) => false,
        }
    }

    /// Whether a member reads the topic, and commits its offsets.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        match self {
            Self::Classic(group) => group.is_subscribed_to(topic),
            Self::Consumer(group) => group.is_subscribed_to(topic),
            Self::Share(_) => false,
            Self::Streams(group) => group.is_subscribed_to(topic),
        }
    }

    /// Whether the group may be deleted.
    pub(crate) fn check_delete(&self) -> Result<(), GroupError> {
        match self.state() {
            GroupState::Empty => Ok(()),
            _ => Err(GroupError::NonEmptyGroup),
        }
    }

    /// Whether single offsets may be deleted. While there are members, this needs subscriptions that
    /// show which topics they do not read.
    pub(crate) fn check_offset_delete(&self) -> Result<(), GroupError> {
        match self {
            Self::Classic(group) if group.protocol_type() != CONSUMER => self.check_delete(),
            Self::Share(_) => Err(GroupError::GroupIdNotFound),
            _ => Ok(()),
        }
    }

    /// The start of the retention time of the offsets that no member reads (KIP-211).
    pub(crate) fn offsets_retained_since(&self) -> RetainedSince {
        with_modern!(self, group => group.offsets_retained_since(), group => group.offsets_retained_since())
    }

    /// The records that delete the group.
    pub(crate) fn tombstones(&self) -> Vec<LogRecord> {
        with_modern!(self, group => group.tombstones(), group => vec![group_record(group.id().as_str(), None)])
    }
}

/// The start of the retention time of an offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RetainedSince {
    /// The retention time does not start, since the group is active.
    InUse,
    /// The time at which the offset was committed.
    Commit,
    /// The time at which the group became empty, which is the same for all offsets.
    Empty(Timestamp),
    /// The later one of both.
    CommitOrEmpty(Timestamp),
}

impl RetainedSince {
    /// Whether the offset has expired. An expiry time chosen by the client takes precedence over
    /// `retention_ms`.
    pub(crate) fn is_over(
        self,
        offset: &CommittedOffset,
        now: Timestamp,
        retention_ms: i64,
    ) -> bool {
        let since = match self {
            Self::InUse => return false,
            Self::Commit => offset.commit_timestamp,
            Self::Empty(since) => since,
            Self::CommitOrEmpty(since) => since.max(offset.commit_timestamp),
        };
        match offset.expire_timestamp {
            Some(expiry) => now >= expiry,
            None => now.millis().saturating_sub(since.millis()) >= retention_ms,
        }
    }
}
