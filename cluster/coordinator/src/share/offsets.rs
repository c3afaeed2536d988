//! Stores how far a share group has come in each partition.
//!
//! The leader of a partition loads its state, and then replaces it after each change. Each load, and
//! each change by an administrator, begins a new generation. States of older ones are refused.

use std::collections::BTreeMap;

use klamm_model::{LeaderEpoch, Offset, TopicId};

use super::ShareGroup;
use crate::GroupError;
use crate::assign::PartitionCounts;
use crate::context::GroupContext;
use crate::record::modern::{Part, Partition};
use crate::request::ShareAction;
use crate::share_partition::SharePartitionState;

impl ShareGroup {
    pub(crate) fn partition_states(&self) -> &BTreeMap<Partition, SharePartitionState> {
        &self.kind.partition_states
    }

    /// Performs an action; a load returns the state. The caller holds the reply until the change is in the log.
    pub(crate) fn perform(
        &mut self,
        context: &mut GroupContext<'_>,
        action: ShareAction,
    ) -> Result<Option<SharePartitionState>, GroupError> {
        match action {
            ShareAction::Load(partition, leader_epoch) => {
                return self.load_state(context, partition, leader_epoch).map(Some);
            }
            ShareAction::Store(partition, state) => self.store_state(context, partition, state)?,
            _ if !self.members.is_empty() => return Err(GroupError::NonEmptyGroup),
            ShareAction::SetStarts(starts) => {
                for (partition, start) in starts {
                    self.start_at(context, partition, start);
                }
            }
            ShareAction::DeleteTopics(topics) => {
                self.delete_topics(context, |topic| topics.contains(&topic))
            }
        }
        Ok(None)
    }

    /// Gives the state to a leader. The new generation keeps earlier leaders from overwriting that leader's stores.
    fn load_state(
        &mut self,
        context: &mut GroupContext<'_>,
        partition: Partition,
        leader_epoch: LeaderEpoch,
    ) -> Result<SharePartitionState, GroupError> {
        let state = self.state_mut(partition)?;
        // A late load of an old leader must not fence the current one.
        if state.leader_epoch > Some(leader_epoch) {
            return Err(GroupError::FencedLeaderEpoch);
        }
        state.generation += 1;
        state.sequence = 0;
        state.leader_epoch = Some(leader_epoch);
        let loaded = state.clone();
        self.mark_outdated(context, Part::Delivery(partition));
        Ok(loaded)
    }

    fn store_state(
        &mut self,
        context: &mut GroupContext<'_>,
        partition: Partition,
        new: SharePartitionState,
    ) -> Result<(), GroupError> {
        let state = self.state_mut(partition)?;
        // This check comes first: a leader also sends an unchanged state, to learn whether its copy is still valid.
        if state.generation != new.generation {
            return Err(GroupError::FencedStateEpoch);
        }
        // A store that has timed out can arrive after a later one. It succeeds without a write, because the
        // later state includes its changes.
        if state.sequence < new.sequence {
            *state = new;
            // The log's record of this share-partition is older than the new state, so schedule a write.
            self.mark_outdated(context, Part::Delivery(partition));
        }
        Ok(())
    }

    /// Gives each subscribed partition a state. A partition that is added to a known topic is read
    /// from its beginning: its first records may be there before any member asks for them.
    pub(super) fn add_partitions(
        &mut self,
        context: &mut GroupContext<'_>,
        counts: &PartitionCounts,
    ) {
        for (&topic, &count) in counts {
            let mut known = self
                .kind
                .partition_states
                .range((topic, 0)..=(topic, i32::MAX));
            let last_loaded = known.rfind(|(_, state)| state.leader_epoch.is_some());
            let last_loaded = last_loaded.map(|((_, number), _)| *number);
            for number in 0..count {
                if !self.kind.partition_states.contains_key(&(topic, number)) {
                    let is_added = last_loaded.is_some_and(|last| last < number);
                    self.start_at(context, (topic, number), is_added.then_some(Offset::ZERO));
                }
            }
        }
    }

    /// Deletes the states of the topics that `is_gone` names.
    pub(crate) fn delete_topics(
        &mut self,
        context: &mut GroupContext<'_>,
        is_gone: impl Fn(TopicId) -> bool,
    ) {
        let partitions = self.kind.partition_states.keys().copied();
        for partition in Vec::from_iter(partitions.filter(|(topic, _)| is_gone(*topic))) {
            self.kind.partition_states.remove(&partition);
            self.mark_outdated(context, Part::Delivery(partition));
        }
    }

    fn start_at(
        &mut self,
        context: &mut GroupContext<'_>,
        partition: Partition,
        start: Option<Offset>,
    ) {
        let old = self.kind.partition_states.get(&partition);
        let state = SharePartitionState {
            // The first generation is the time, and not 0, because a leader may still have the state of a
            // deleted group with the same id.
            generation: old.map_or(context.now.wall.millis(), |old| old.generation + 1),
            leader_epoch: old.and_then(|old| old.leader_epoch),
            start,
            ..SharePartitionState::default()
        };
        self.kind.partition_states.insert(partition, state);
        self.mark_outdated(context, Part::Delivery(partition));
    }

    fn state_mut(&mut self, partition: Partition) -> Result<&mut SharePartitionState, GroupError> {
        let state = self.kind.partition_states.get_mut(&partition);
        state.ok_or(GroupError::UnknownTopicOrPartition)
    }
}
