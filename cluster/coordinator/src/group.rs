//! A group of any type. All types share one namespace of ids, and one store of offsets.

use std::fmt;

use klamm_model::Timestamp;

use crate::classic::ClassicGroup;
use crate::consumer::ConsumerGroup;
use crate::record::embedded::CONSUMER;
use crate::record::{CommittedOffset, group_record};
use crate::{GroupError, GroupId, LogRecord};

/// The type of a group, which is the protocol that its members use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum GroupType {
    /// Members join in rounds, and one of them assigns.
    Classic,
    /// The coordinator assigns partitions, and members follow one by one (KIP-848).
    Consumer,
}

impl GroupType {
    /// All types.
    pub const ALL: [Self; 2] = [Self::Classic, Self::Consumer];

    /// The name that tools show, and that filters use.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Classic => "classic",
            Self::Consumer => "consumer",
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
    /// The target assignment is older than the last change of the group.
    Assigning,
    /// Some members have not reached the target assignment yet.
    Reconciling,
    /// All members have their assignment.
    Stable,
}

impl GroupState {
    /// All states.
    pub const ALL: [Self; 6] = [
        Self::Empty,
        Self::PreparingRebalance,
        Self::CompletingRebalance,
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
}

impl From<ClassicGroup> for Group {
    fn from(group: ClassicGroup) -> Self {
        Self::Classic(Box::new(group))
    }
}

impl From<ConsumerGroup> for Group {
    fn from(group: ConsumerGroup) -> Self {
        Self::Consumer(Box::new(group))
    }
}

impl Group {
    pub(crate) fn id(&self) -> &GroupId {
        match self {
            Self::Classic(group) => group.id(),
            Self::Consumer(group) => group.id(),
        }
    }

    pub(crate) fn group_type(&self) -> GroupType {
        match self {
            Self::Classic(_) => GroupType::Classic,
            Self::Consumer(_) => GroupType::Consumer,
        }
    }

    pub(crate) fn state(&self) -> GroupState {
        match self {
            Self::Classic(group) => group.state(),
            Self::Consumer(group) => group.state(),
        }
    }

    /// The protocol type; empty if no member ever joined.
    pub(crate) fn protocol_type(&self) -> &str {
        match self {
            Self::Classic(group) => group.protocol_type(),
            Self::Consumer(_) => CONSUMER,
        }
    }

    /// Whether the group can be removed without losing anything but its name.
    pub(crate) fn is_unused(&self) -> bool {
        match self {
            Self::Classic(group) => group.is_unused(),
            Self::Consumer(group) => group.state() == GroupState::Empty,
        }
    }

    /// Whether a member reads the topic.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        match self {
            Self::Classic(group) => group.is_subscribed_to(topic),
            Self::Consumer(group) => group.is_subscribed_to(topic),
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
        match self.protocol_type() {
            CONSUMER => Ok(()),
            _ => self.check_delete(),
        }
    }

    /// The start of the retention time of the offsets that no member reads (KIP-211).
    pub(crate) fn offsets_retained_since(&self) -> RetainedSince {
        match self {
            Self::Classic(group) => group.offsets_retained_since(),
            Self::Consumer(group) => group.offsets_retained_since(),
        }
    }

    /// The records that delete the group.
    pub(crate) fn tombstones(&self) -> Vec<LogRecord> {
        match self {
            Self::Classic(group) => vec![group_record(group.id().as_str(), None)],
            Self::Consumer(group) => group.tombstones(),
        }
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
