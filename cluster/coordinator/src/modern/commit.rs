//! Decides who may commit and fetch the offsets of a consumer or streams group, and when they expire.

use klamm_model::TopicId;

use super::{Kind, Member, ModernGroup, Unit};
use crate::group::RetainedSince;
use crate::request::{OffsetCommit, OffsetFetch};
use crate::{Catalog, Epoch, GroupError};

impl<K: Kind> ModernGroup<K> {
    /// Checks whether the offsets may be committed.
    pub(crate) fn check_commit(
        &self,
        commit: &OffsetCommit,
        is_transactional: bool,
    ) -> Result<(), GroupError> {
        // Tools have no epoch, and old transactional producers do not say which member they are.
        let has_no_members = commit.generation < 0 && self.members.is_empty();
        if has_no_members || (is_transactional && commit.is_anonymous()) {
            return Ok(());
        }
        let member = self.members.get(&commit.member_id);
        let member = member.ok_or(GroupError::UnknownMemberId)?;
        if !commit.knows_member_epochs && !is_transactional && !member.is_classic() {
            return Err(GroupError::UnsupportedVersion);
        }
        let partitions = commit.topics.iter().flat_map(|topic| {
            let partitions = topic.partitions.iter();
            partitions.map(|committed| {
                self.kind
                    .unit_of(&topic.name, (topic.topic_id, committed.partition))
            })
        });
        match is_epoch_valid_for(member, Epoch(commit.generation), partitions) {
            true => Ok(()),
            false if member.is_classic() || !commit.knows_member_epochs => {
                Err(GroupError::IllegalGeneration)
            }
            false => Err(GroupError::StaleMemberEpoch),
        }
    }

    /// Checks the member that an OffsetFetch names. Kafka requires its current epoch, so that each
    /// rebalance causes retries. Here the rule is that of commits.
    pub(crate) fn check_fetch(
        &self,
        fetch: &OffsetFetch,
        catalog: &dyn Catalog,
    ) -> Result<(), GroupError> {
        let Some((member_id, epoch)) = &fetch.member else {
            return Ok(());
        };
        let member = self.members.get(member_id);
        let member = member.ok_or(GroupError::UnknownMemberId)?;
        let is_valid = fetch
            .topics
            .as_ref()
            .map_or(*epoch == member.epoch(), |topics| {
                let partitions = topics.iter().flat_map(|topic| {
                    let id = catalog
                        .topic(&topic.name)
                        .map_or(TopicId::ZERO, |(id, _)| id);
                    topic
                        .partitions
                        .iter()
                        .map(move |number| self.kind.unit_of(&topic.name, (id, *number)))
                });
                is_epoch_valid_for(member, *epoch, partitions)
            });
        match is_valid {
            true => Ok(()),
            false if member.is_classic() => Err(GroupError::IllegalGeneration),
            false => Err(GroupError::StaleMemberEpoch),
        }
    }

    /// Kafka counts from the commit alone, so that the offsets of a quiet topic can expire during a
    /// short restart of its consumers.
    pub(crate) fn offsets_retained_since(&self) -> RetainedSince {
        match self.epoch_since {
            Some(since) if self.members.is_empty() => RetainedSince::CommitOrEmpty(since),
            _ => RetainedSince::Commit,
        }
    }
}

/// Whether a request with this epoch may concern these partitions. An older epoch is enough if the
/// member has owned all of them since then (KIP-1251).
fn is_epoch_valid_for<U: Unit>(
    member: &Member<U>,
    epoch: Epoch,
    mut partitions: impl Iterator<Item = Option<U>>,
) -> bool {
    let has_kept = |unit: Option<U>| {
        unit.and_then(|unit| member.owns_since(&unit))
            .is_some_and(|since| since <= epoch)
    };
    epoch == member.epoch() || (epoch < member.epoch() && partitions.all(has_kept))
}
