//! Handles ConsumerGroupHeartbeat: finds the group, creates it, or changes its type.

use super::GroupCoordinator;
use crate::consumer::{ConsumerGroup, Target};
use crate::group::Group;
use crate::reply::{Membership, Refusal};
use crate::request::ConsumerHeartbeat;
use crate::writes::Key;
use crate::{CurrentTime, Effect, Epoch, GroupError, GroupId, Reply, Token};

impl GroupCoordinator {
    pub(super) fn consumer_heartbeat(
        &mut self,
        now: CurrentTime,
        token: Token,
        mut heartbeat: ConsumerHeartbeat,
        effects: &mut Vec<Effect>,
    ) {
        let result = heartbeat
            .check(&self.shared.config)
            .and_then(|()| self.pass_on(now, &mut heartbeat, effects));
        let reply = Reply::ConsumerHeartbeat(result);
        self.conclude(now, &heartbeat.group_id, Some((token, reply)), effects);
    }

    fn pass_on(
        &mut self,
        now: CurrentTime,
        heartbeat: &mut ConsumerHeartbeat,
        effects: &mut Vec<Effect>,
    ) -> Result<Membership, Refusal> {
        if heartbeat.epoch == Epoch::JOIN {
            self.ensure_consumer_group(now, heartbeat, effects)?;
        }
        match self.groups.get_mut(heartbeat.group_id.as_str()) {
            Some(Group::Consumer(group)) => {
                group.heartbeat(&mut self.shared.context(now, effects), heartbeat)
            }
            // Kafka answers GROUP_ID_NOT_FOUND, which ends the client. This error makes it join again.
            _ if heartbeat.epoch > Epoch::JOIN => Err(Refusal::unknown_member()),
            _ => Err(Refusal::new(
                GroupError::GroupIdNotFound,
                "there is no consumer group with this id",
            )),
        }
    }

    /// Creates the consumer group that a member joins, or converts the classic group with its id.
    fn ensure_consumer_group(
        &mut self,
        now: CurrentTime,
        heartbeat: &ConsumerHeartbeat,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Refusal> {
        let mut context = self.shared.context(now, effects);
        let group = match self.groups.get_mut(heartbeat.group_id.as_str()) {
            Some(Group::Consumer(_)) => return Ok(()),
            None => ConsumerGroup::new(GroupId::new(&heartbeat.group_id)),
            Some(Group::Classic(classic)) => {
                let group = ConsumerGroup::upgraded(&context, classic, heartbeat)?;
                classic.refuse_waiting_requests(&mut context, GroupError::RebalanceInProgress);
                context.writes.note(group.id(), Key::Classic);
                group
            }
        };
        group.note_all_parts(&mut context);
        self.groups.insert(group.id().clone(), group.into());
        if let Some(Group::Consumer(group)) = self.groups.get_mut(heartbeat.group_id.as_str()) {
            group.resume(&mut context);
        }
        Ok(())
    }

    /// A target assignment was computed on another thread.
    pub(super) fn target_computed(
        &mut self,
        now: CurrentTime,
        target: Target,
        effects: &mut Vec<Effect>,
    ) {
        let group_id = target.group_id().clone();
        if let Some(Group::Consumer(group)) = self.groups.get_mut(&group_id) {
            group.adopt(&mut self.shared.context(now, effects), target);
            self.write(now, group_id.as_str(), effects);
        }
    }

    /// Ends an event that has reached a consumer group: makes the group classic if only classic
    /// members are left, writes its changes, and replies.
    pub(super) fn conclude(
        &mut self,
        now: CurrentTime,
        group_id: &str,
        reply: Option<(Token, Reply)>,
        effects: &mut Vec<Effect>,
    ) {
        if let Some(group) = self.groups.get_mut(group_id)
            && let Group::Consumer(consumer) = group
            && let Some(classic) = consumer.downgrade(&mut self.shared.context(now, effects))
        {
            *group = classic.into();
        }
        match reply {
            Some(reply) => self.write_and_reply(now, group_id, reply, effects),
            None => self.write(now, group_id, effects),
        }
    }
}
