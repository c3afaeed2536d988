//! Decides who may commit offsets of the group, and when they expire.

use std::collections::BTreeSet;

use super::{ClassicGroup, State};
use crate::context::GroupContext;
use crate::group::RetainedSince;
use crate::record::embedded::{CONSUMER, Subscription};
use crate::request::OffsetCommit;
use crate::{GroupError, MemberId};

impl ClassicGroup {
    /// Checks whether the offsets may be committed. A commit also counts as a heartbeat.
    pub(crate) fn commit(
        &self,
        context: &mut GroupContext<'_>,
        commit: &OffsetCommit,
    ) -> Result<(), GroupError> {
        if commit.is_anonymous() && self.state != State::Empty {
            return Err(GroupError::UnknownMemberId);
        }
        self.check_transactional_commit(commit)?;
        match self.state {
            // The member knows this generation, so it also knows that it must sync first.
            State::CompletingRebalance => Err(GroupError::RebalanceInProgress),
            State::Stable | State::PreparingRebalance => {
                self.restart_session(context, &MemberId::new(&commit.member_id));
                Ok(())
            }
            State::Empty => Ok(()),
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
        let has_no_members = *generation < 0 && self.state == State::Empty;
        if has_no_members || commit.is_anonymous() {
            return Ok(());
        }
        self.check_generation(member_id, instance_id.as_deref(), *generation)
    }

    /// The topics that the members read; `None` if they are not consumers, or if a subscription
    /// cannot be parsed.
    pub(super) fn parse_subscriptions(&self) -> Option<BTreeSet<String>> {
        if self.protocol_type() != CONSUMER {
            return None;
        }
        let mut topics = BTreeSet::new();
        for member in self.members.values() {
            let metadata = member.metadata(self.protocol_name.as_deref()?);
            topics.extend(Subscription::topics_of(&metadata).ok()?);
        }
        Some(topics)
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
            State::Empty => self
                .state_since
                .map_or(RetainedSince::Commit, RetainedSince::Empty),
            // A stable consumer group may have offsets of topics that it no longer reads.
            State::Stable
                if self.protocol_type() == CONSUMER && self.subscribed_topics.is_some() =>
            {
                RetainedSince::Commit
            }
            _ => RetainedSince::InUse,
        }
    }
}
