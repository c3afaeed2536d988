//! Handles the requests of modern groups: finds the group, creates it, or changes its type.

use super::GroupCoordinator;
use crate::consumer::ConsumerGroup;
use crate::group::{Group, with_modern};
use crate::modern::Target;
use crate::record::modern::Partition;
use crate::reply::{Membership, Refusal, StreamsMembership};
use crate::request::{ConsumerHeartbeat, ShareAction, ShareHeartbeat, StreamsHeartbeat};
use crate::share::ShareGroup;
use crate::share_partition::SharePartitionState;
use crate::streams::StreamsGroup;
use crate::writes::Key;
use crate::{CurrentTime, Effect, Epoch, GroupError, GroupId, GroupState, GroupType, Reply, Token};

impl GroupCoordinator {
    pub(super) fn consumer_heartbeat(
        &mut self,
        now: CurrentTime,
        request: ConsumerHeartbeat,
        effects: &mut Vec<Effect>,
    ) -> Result<Membership<Partition>, Refusal> {
        request.check(&self.shared.config)?;
        let id = GroupId::new(&request.member.group_id);
        let epoch = request.member.epoch;
        if epoch == Epoch::JOIN {
            let new = match self.groups.get(&id) {
                None => Some(ConsumerGroup::new(id.clone())),
                Some(Group::Classic(classic)) => {
                    let context = self.shared.context(now, effects);
                    Some(ConsumerGroup::upgraded(&context, classic, &request.member)?)
                }
                Some(_) => None,
            };
            if let Some(group) = new {
                self.install(now, group.into(), effects);
            }
        }
        match self.groups.get_mut(&id) {
            Some(Group::Consumer(group)) => {
                group.heartbeat(&mut self.shared.context(now, effects), request)
            }
            other => Err(group_not_found(
                other.as_deref(),
                GroupType::Consumer,
                epoch,
            )),
        }
    }

    pub(super) fn share_heartbeat(
        &mut self,
        now: CurrentTime,
        request: ShareHeartbeat,
        effects: &mut Vec<Effect>,
    ) -> Result<Membership<Partition>, Refusal> {
        request.check()?;
        let id = GroupId::new(&request.member.group_id);
        let epoch = request.member.epoch;
        let is_new = epoch == Epoch::JOIN && !self.groups.contains_key(&id);
        if is_new {
            self.install(now, ShareGroup::new(id.clone()).into(), effects);
        }
        match self.groups.get_mut(&id) {
            Some(Group::Share(group)) => {
                group.heartbeat(&mut self.shared.context(now, effects), request)
            }
            other => Err(group_not_found(other.as_deref(), GroupType::Share, epoch)),
        }
    }

    pub(super) fn streams_heartbeat(
        &mut self,
        now: CurrentTime,
        request: StreamsHeartbeat,
        effects: &mut Vec<Effect>,
    ) -> Result<StreamsMembership, Refusal> {
        request.check()?;
        let id = GroupId::new(&request.member.group_id);
        let epoch = request.member.epoch;
        let is_replaced = |group: &Group| {
            (group.group_type(), group.state()) == (GroupType::Classic, GroupState::Empty)
        };
        let is_new = epoch == Epoch::JOIN && self.groups.get(&id).is_none_or(is_replaced);
        if is_new {
            self.install(now, StreamsGroup::new(id.clone()).into(), effects);
        }
        match self.groups.get_mut(&id) {
            Some(Group::Streams(group)) => {
                group.heartbeat(&mut self.shared.context(now, effects), request)
            }
            other => Err(group_not_found(other.as_deref(), GroupType::Streams, epoch)),
        }
    }

    /// Performs an action on the states of a share group. Setting offsets creates the group.
    pub(super) fn share_action(
        &mut self,
        now: CurrentTime,
        group_id: &str,
        action: ShareAction,
        effects: &mut Vec<Effect>,
    ) -> Result<Option<SharePartitionState>, GroupError> {
        let is_new =
            matches!(action, ShareAction::SetStarts(_)) && !self.groups.contains_key(group_id);
        if is_new {
            self.install(now, ShareGroup::new(GroupId::new(group_id)).into(), effects);
        }
        match self.groups.get_mut(group_id) {
            Some(Group::Share(group)) => {
                group.perform(&mut self.shared.context(now, effects), action)
            }
            _ => Err(GroupError::GroupIdNotFound),
        }
    }

    /// Adds a modern group. It replaces the classic one with its id, if there is one.
    fn install(&mut self, now: CurrentTime, mut group: Group, effects: &mut Vec<Effect>) {
        let context = &mut self.shared.context(now, effects);
        if let Some(Group::Classic(mut classic)) = self.groups.remove(group.id()) {
            classic.refuse_waiting_requests(context, GroupError::RebalanceInProgress);
            context.writes.mark_outdated(group.id(), Key::Classic);
        }
        with_modern!(&mut group, modern => {
            modern.mark_all_outdated(context);
            modern.resume(context);
        }, _ => unreachable!("the group is modern"));
        self.groups.insert(group.id().clone(), group);
    }

    /// Applies a target assignment that was computed on another thread.
    pub(super) fn target_computed(
        &mut self,
        now: CurrentTime,
        target: Target,
        effects: &mut Vec<Effect>,
    ) {
        let group_id = target.group_id().clone();
        if let Some(group) = self.groups.get_mut(&group_id) {
            let context = &mut self.shared.context(now, effects);
            with_modern!(group, modern => modern.apply_target(context, target), _ => {});
            self.write(now, group_id.as_str(), effects);
        }
    }

    /// Ends an event that has reached a modern group: makes the group classic if only classic members
    /// are left, writes its changes, and replies.
    pub(super) fn finish_event(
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
            Some((token, reply)) => self.write_and_reply(now, group_id, token, reply, effects),
            None => self.write(now, group_id, effects),
        }
    }
}

/// The refusal of a heartbeat for a group of type `wanted`, if its id belongs to `found` or to no group.
fn group_not_found(found: Option<&Group>, wanted: GroupType, epoch: Epoch) -> Refusal {
    // Kafka answers GROUP_ID_NOT_FOUND, which ends the client. This error makes it join again.
    if epoch > Epoch::JOIN {
        return Refusal::unknown_member();
    }
    let message = match found.map(|group| group.group_type().as_str()) {
        Some(found) => {
            format!("a {found} group has this id: use another group.id, or delete that group")
        }
        None => format!("there is no {} group with this id", wanted.as_str()),
    };
    Refusal::new(GroupError::GroupIdNotFound, message)
}
