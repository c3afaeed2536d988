//! Handles JoinGroup, SyncGroup, Heartbeat and LeaveGroup: finds the group, or creates it.

use super::GroupCoordinator;
use crate::append::Purpose;
use crate::classic::ClassicGroup;
use crate::group::{Group, with_modern};
use crate::member_id::SUFFIX_LENGTH;
use crate::record::STRING_LENGTH_MAX;
use crate::reply::{JoinRefused, LeaveResult};
use crate::request::{Heartbeat, Join, Leave, Sync};
use crate::{CurrentTime, Effect, GroupError, GroupId, GroupState, Reply, Token};

impl GroupCoordinator {
    pub(super) fn join(
        &mut self,
        now: CurrentTime,
        token: Token,
        join: Join,
        effects: &mut Vec<Effect>,
    ) {
        if let Err(error) = self.check_join(&join) {
            let reply = Reply::Join(Err(JoinRefused::new(error, &join.member_id)));
            effects.push(Effect::Reply { token, reply });
            return;
        }
        let mut context = self.shared.context(now, effects);
        match self.groups.get_mut(join.group_id.as_str()) {
            Some(Group::Classic(group)) => {
                if let Some(result) = group.join(&mut context, token, join) {
                    context.reply(token, Reply::Join(result));
                }
            }
            Some(Group::Consumer(group)) if group.state() != GroupState::Empty => {
                let reply = Reply::Join(group.classic_join(&mut context, &join));
                self.finish_event(now, &join.group_id, Some((token, reply)), effects);
            }
            Some(group) if !group.is_unused() => {
                let refused = JoinRefused::new(GroupError::InconsistentGroupProtocol, "");
                context.reply(token, Reply::Join(Err(refused)));
            }
            Some(group) => {
                with_modern!(group, modern => modern.mark_all_outdated(&mut context), _ => {});
                self.groups.remove(join.group_id.as_str());
                self.write(now, &join.group_id, effects);
                self.create_classic_group(now, token, join, effects);
            }
            None => self.create_classic_group(now, token, join, effects),
        }
    }

    fn create_classic_group(
        &mut self,
        now: CurrentTime,
        token: Token,
        join: Join,
        effects: &mut Vec<Effect>,
    ) {
        let mut context = self.shared.context(now, effects);
        let group_id = GroupId::new(&join.group_id);
        let mut group = ClassicGroup::new(group_id.clone(), Some(now.wall));
        let record = group.creation_record();
        let result = group.join(&mut context, token, join);
        let append_id = context.append(vec![record], Purpose::GroupCreated(group_id.clone()));
        group.created_by(append_id);
        if let Some(result) = result {
            context.hold(append_id, token, Reply::Join(result));
        }
        self.groups.insert(group_id, group.into());
    }

    /// The checks that Kafka makes before it looks up the group. If the group does not exist, this
    /// includes all checks that would refuse the join later, so that no group is created in vain.
    fn check_join(&self, join: &Join) -> Result<(), GroupError> {
        let config = &self.shared.config;
        let range = config.session_timeout_min_ms..=config.session_timeout_max_ms;
        if !range.contains(&join.session_timeout_ms) {
            return Err(GroupError::InvalidSessionTimeout);
        }
        if !is_storable(join) {
            return Err(GroupError::UnknownServerError);
        }
        let is_replaced = |group: &Group| !matches!(group, Group::Classic(_)) && group.is_unused();
        if self
            .groups
            .get(join.group_id.as_str())
            .is_none_or(is_replaced)
        {
            if !join.member_id.is_empty() {
                return Err(GroupError::UnknownMemberId);
            }
            if join.protocol_type.is_empty() || join.protocols.is_empty() {
                return Err(GroupError::InconsistentGroupProtocol);
            }
        }
        Ok(())
    }

    pub(super) fn sync(
        &mut self,
        now: CurrentTime,
        token: Token,
        sync: Sync,
        effects: &mut Vec<Effect>,
    ) {
        let mut context = self.shared.context(now, effects);
        let result = match self.groups.get_mut(sync.group_id.as_str()) {
            Some(Group::Classic(group)) => group.sync(&mut context, token, sync),
            Some(Group::Consumer(group)) => {
                let reply = Reply::Sync(group.classic_sync(&mut context, &sync));
                return self.finish_event(now, &sync.group_id, Some((token, reply)), effects);
            }
            _ => Some(Err(GroupError::UnknownMemberId)),
        };
        if let Some(result) = result {
            context.reply(token, Reply::Sync(result));
        }
    }

    pub(super) fn heartbeat(
        &mut self,
        now: CurrentTime,
        token: Token,
        heartbeat: &Heartbeat,
        effects: &mut Vec<Effect>,
    ) {
        let mut context = self.shared.context(now, effects);
        let result = match self.groups.get_mut(heartbeat.group_id.as_str()) {
            Some(Group::Classic(group)) => group.heartbeat(&mut context, heartbeat),
            Some(Group::Consumer(group)) => {
                let reply = Reply::Heartbeat(group.classic_heartbeat(&mut context, heartbeat));
                return self.finish_event(now, &heartbeat.group_id, Some((token, reply)), effects);
            }
            _ => Err(GroupError::UnknownMemberId),
        };
        context.reply(token, Reply::Heartbeat(result));
    }

    pub(super) fn leave(
        &mut self,
        now: CurrentTime,
        token: Token,
        leave: Leave,
        effects: &mut Vec<Effect>,
    ) {
        let mut context = self.shared.context(now, effects);
        let (left, emptied) = match self.groups.get_mut(leave.group_id.as_str()) {
            Some(Group::Classic(group)) => group.leave(&mut context, leave.members),
            Some(Group::Consumer(group)) => {
                let reply = Reply::Leave(Ok(group.classic_leave(&mut context, leave.members)));
                return self.finish_event(now, &leave.group_id, Some((token, reply)), effects);
            }
            _ => (refuse_all(leave), None),
        };
        let reply = Reply::Leave(Ok(left));
        match emptied {
            Some(append_id) => context.hold(append_id, token, reply),
            None => context.reply(token, reply),
        }
    }
}

fn refuse_all(leave: Leave) -> Vec<LeaveResult> {
    let members = leave.members.into_iter().map(|member| LeaveResult {
        member_id: member.member_id,
        instance_id: member.instance_id,
        error: Some(GroupError::UnknownMemberId),
    });
    members.collect()
}

/// Whether all texts of the join request fit into a record. The flexible versions of the request
/// allow longer texts than records do.
fn is_storable(join: &Join) -> bool {
    let fits = |text: &str| text.len() <= STRING_LENGTH_MAX;
    let begins_id = |text: &str| text.len() + SUFFIX_LENGTH <= STRING_LENGTH_MAX;
    begins_id(&join.client_id)
        && join.instance_id.as_deref().is_none_or(begins_id)
        && fits(&join.member_id)
        && fits(&join.client_host)
        && fits(&join.protocol_type)
        && join.protocols.iter().all(|protocol| fits(&protocol.name))
}
