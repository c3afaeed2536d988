//! Decides who may commit and delete offsets of the group, and when they expire.

use klamm_model::Timestamp;

use super::{ClassicGroup, GroupState};
use crate::context::GroupContext;
use crate::record::CommittedOffset;
use crate::request::OffsetCommit;
use crate::{GroupError, MemberId};

/// The protocol type of consumers. Brokers parse its metadata, as in Kafka.
pub(super) const CONSUMER: &str = "consumer";

/// The start of the retention time of an offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RetainedSince {
    /// The retention time does not start, since the group is active.
    InUse,
    /// The time at which the offset was committed.
    Commit,
    /// The time at which the group became empty, which is the same for all offsets.
    Empty(Timestamp),
}

impl ClassicGroup {
    /// Checks whether the offsets may be committed. A commit also counts as a heartbeat.
    pub(crate) fn commit(
        &self,
        context: &mut GroupContext<'_>,
        commit: &OffsetCommit,
    ) -> Result<(), GroupError> {
        if commit.is_anonymous() && self.state != GroupState::Empty {
            return Err(GroupError::UnknownMemberId);
        }
        self.check_transactional_commit(commit)?;
        match self.state {
            // The member knows this generation, so it also knows that it must sync first.
            GroupState::CompletingRebalance => Err(GroupError::RebalanceInProgress),
            GroupState::Stable | GroupState::PreparingRebalance => {
                self.restart_session(context, &MemberId::new(&commit.member_id));
                Ok(())
            }
            GroupState::Empty | GroupState::Dead => Ok(()),
        }
    }

    /// Checks whether the offsets may be committed as part of a transaction. Clients of old versions
    /// do not say which member they are. The state of the group does not matter, because producers
    /// cannot handle REBALANCE_IN_PROGRESS.
    pub(crate) fn check_transactional_commit(
        &self,
        commit: &OffsetCommit,
    ) -> Result<(), GroupError> {
        let OffsetCommit {
            generation,
            member_id,
            instance_id,
            ..
        } = commit;
        // Tools, and consumers that choose their partitions themselves, have no generation.
        let has_no_members = *generation < 0 && self.state == GroupState::Empty;
        if has_no_members || commit.is_anonymous() {
            return Ok(());
        }
        self.check_generation(member_id, instance_id.as_deref(), *generation)
    }

    /// Whether single offsets may be deleted. For consumer groups with members, this is limited to
    /// topics that they do not read.
    pub(crate) fn check_offset_delete(&self) -> Result<(), GroupError> {
        match self.state {
            GroupState::Empty => Ok(()),
            GroupState::Dead => Err(GroupError::GroupIdNotFound),
            _ if self.protocol_type() == CONSUMER => Ok(()),
            _ => Err(GroupError::NonEmptyGroup),
        }
    }

    /// Whether the group may be deleted.
    pub(crate) fn check_delete(&self) -> Result<(), GroupError> {
        match self.state {
            GroupState::Empty => Ok(()),
            GroupState::Dead => Err(GroupError::GroupIdNotFound),
            _ => Err(GroupError::NonEmptyGroup),
        }
    }

    /// Whether a member reads the topic. If the subscriptions of a consumer group cannot be parsed,
    /// it may read any topic.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        match &self.subscribed_topics {
            Some(topics) => topics.contains(topic),
            None => self.protocol_type() == CONSUMER,
        }
    }

    /// The start of the retention time of the group's offsets (KIP-211).
    pub(crate) fn offsets_retained_since(&self) -> RetainedSince {
        if self.protocol_type.is_none() {
            return RetainedSince::Commit;
        }
        match self.state {
            GroupState::Empty => self
                .state_since
                .map_or(RetainedSince::Commit, RetainedSince::Empty),
            // A stable consumer group may have offsets of topics that it no longer reads.
            GroupState::Stable
                if self.protocol_type() == CONSUMER && self.subscribed_topics.is_some() =>
            {
                RetainedSince::Commit
            }
            _ => RetainedSince::InUse,
        }
    }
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
        };
        match offset.expire_timestamp {
            Some(expiry) => now >= expiry,
            None => now.millis().saturating_sub(since.millis()) >= retention_ms,
        }
    }
}
