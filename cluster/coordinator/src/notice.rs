//! Events that an operator has to know about, because clients learn of them late or without a
//! reason. The driver logs and counts them; they change nothing.

use std::time::Duration;

use klamm_model::Instant;

use crate::{Epoch, GroupId, MemberId, TransactionalId};

/// An event for the operator's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// A transaction was aborted because it was open for too long.
    TransactionTimedOut {
        /// Its transactional id.
        id: TransactionalId,
        /// The producer's `transaction.timeout.ms`.
        timeout_ms: i32,
    },
    /// A transaction was aborted because its transactional id was initialized again.
    TransactionAbandoned(TransactionalId),
    /// Partitions were not added to a transaction, because its record would be too large.
    TransactionTooLarge(TransactionalId),
    /// The number of transactional ids is close to its limit.
    ManyIds {
        /// The current number.
        count: usize,
        /// The limit.
        max: usize,
    },
    /// A new transactional id was refused, because the limit is reached.
    IdRefused {
        /// The id.
        id: TransactionalId,
        /// The limit.
        max: usize,
    },
    /// A member was removed from its group, because it missed a deadline.
    MemberTimedOut {
        /// The group.
        group: GroupId,
        /// The member.
        member: MemberId,
        /// The request that did not arrive in time.
        missing: MissingRequest,
    },
    /// A consumer group has a new target assignment.
    GroupAssigned {
        /// The group.
        group: GroupId,
        /// The epoch of the assignment.
        epoch: Epoch,
        /// The number of members.
        members: usize,
    },
    /// A new member was refused, because too many member ids were assigned and never used.
    TooManyPendingMembers(GroupId),
    /// The state or the offsets of a group were not stored, because they do not fit into a segment.
    GroupTooLarge(GroupId),
    /// Committed offsets are deleted, because their retention is over.
    OffsetsExpired {
        /// The group.
        group: GroupId,
        /// The number of partitions.
        count: usize,
    },
}

/// A request that a member has to send before a deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MissingRequest {
    /// A heartbeat, within the session timeout.
    Heartbeat,
    /// JoinGroup, within the rebalance timeout.
    JoinGroup,
    /// SyncGroup, within the rebalance timeout.
    SyncGroup,
    /// A heartbeat that confirms a revocation, within the rebalance timeout.
    Revocation,
}

/// Limits a notice that every retry of a client would repeat.
#[derive(Debug, Default)]
pub(crate) struct NoticeLimit {
    quiet_until: Option<Instant>,
}

impl NoticeLimit {
    const INTERVAL: Duration = Duration::from_secs(60);

    /// Whether a notice is due. If so, the next one has to wait.
    pub(crate) fn allows(&mut self, now: Instant) -> bool {
        let is_due = self.quiet_until.is_none_or(|until| until <= now);
        if is_due {
            self.quiet_until = Some(now + Self::INTERVAL);
        }
        is_due
    }
}
