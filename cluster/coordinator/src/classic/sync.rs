//! Handles SyncGroup and Heartbeat: from the leader's assignment to a stable group.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::{ClassicGroup, State};
use crate::append::Purpose;
use crate::context::GroupContext;
use crate::deadlines::TimerKind;
use crate::record::detached;
use crate::reply::SyncResult;
use crate::request::{Heartbeat, Sync};
use crate::{AppendError, AppendId, GroupError, MemberId, Token};

impl ClassicGroup {
    /// Handles SyncGroup. `None` means that the reply comes later, with `token`.
    pub(crate) fn sync(
        &mut self,
        context: &mut GroupContext<'_>,
        token: Token,
        sync: Sync,
    ) -> Option<Result<SyncResult, GroupError>> {
        if let Err(error) = self.check_sync(&sync) {
            return Some(Err(error));
        }
        let member_id = MemberId::new(&sync.member_id);
        match self.state {
            State::Empty => Some(Err(GroupError::UnknownMemberId)),
            State::PreparingRebalance => Some(Err(GroupError::RebalanceInProgress)),
            State::Stable => {
                self.mark_synced(context, &member_id);
                Some(Ok(self.synced(&member_id)))
            }
            State::CompletingRebalance => {
                // If an older SyncGroup still waits, its client has given up on it.
                self.answer_sync(context, &member_id, Err(GroupError::RebalanceInProgress));
                let member = self
                    .members
                    .get_mut(&member_id)
                    .expect("the member was checked");
                member.syncing = Some(token);
                self.mark_synced(context, &member_id);
                if self.is_leader(member_id.as_str()) && self.assigning.is_none() {
                    self.assign(context, sync.assignments);
                }
                None
            }
        }
    }

    /// Handles Heartbeat.
    pub(crate) fn heartbeat(
        &mut self,
        context: &mut GroupContext<'_>,
        heartbeat: &Heartbeat,
    ) -> Result<(), GroupError> {
        let Heartbeat {
            member_id,
            instance_id,
            generation,
            ..
        } = heartbeat;
        self.check_generation(member_id, instance_id.as_deref(), *generation)?;
        self.restart_session(context, &MemberId::new(member_id));
        match self.state {
            State::PreparingRebalance => Err(GroupError::RebalanceInProgress),
            // Members may send heartbeats as soon as they have joined.
            State::CompletingRebalance | State::Stable => Ok(()),
            State::Empty => Err(GroupError::UnknownMemberId),
        }
    }

    /// Handles the outcome of the append with the assignment. It is ignored if another rebalance
    /// has started, since that leads to another assignment.
    pub(crate) fn assigned(
        &mut self,
        context: &mut GroupContext<'_>,
        append_id: AppendId,
        mut assignments: BTreeMap<MemberId, Bytes>,
        result: Result<(), AppendError>,
    ) {
        if self.assigning != Some(append_id) {
            return;
        }
        self.assigning = None;
        match result {
            Ok(()) => {
                for (member_id, member) in &mut self.members {
                    member.assignment = assignments.remove(member_id).unwrap_or_default();
                }
                self.send_assignments(context);
                self.transition(context, State::Stable);
            }
            Err(error) => {
                self.clear_assignments(context, error.group_error());
                self.prepare_rebalance(context);
            }
        }
    }

    /// Removes the members' assignments. Waiting members receive `error`.
    pub(super) fn clear_assignments(&mut self, context: &mut GroupContext<'_>, error: GroupError) {
        for member_id in self.members.keys().cloned().collect::<Vec<_>>() {
            let member = self
                .members
                .get_mut(&member_id)
                .expect("its id was just listed");
            member.assignment = Bytes::new();
            if self.answer_sync(context, &member_id, Err(error)) {
                self.restart_session(context, &member_id);
            }
        }
    }

    fn send_assignments(&mut self, context: &mut GroupContext<'_>) {
        for member_id in self.members.keys().cloned().collect::<Vec<_>>() {
            let synced = self.synced(&member_id);
            // The member's session may have expired while it waited, which is allowed.
            if self.answer_sync(context, &member_id, Ok(synced)) {
                self.restart_session(context, &member_id);
            }
        }
    }

    fn assign(&mut self, context: &mut GroupContext<'_>, assignments: Vec<(String, Bytes)>) {
        let mut by_member: BTreeMap<MemberId, Bytes> = assignments
            .into_iter()
            .map(|(member_id, assignment)| (MemberId::new(&member_id), detached(&assignment)))
            .collect();
        by_member.retain(|member_id, _| self.members.contains_key(member_id));
        let record = self.record(|member| by_member.get(&member.id).cloned().unwrap_or_default());
        let group_id = self.id.clone();
        let purpose = Purpose::Assigned {
            group_id,
            assignments: by_member,
        };
        self.assigning = Some(context.append(vec![record], purpose));
    }

    fn check_sync(&self, sync: &Sync) -> Result<(), GroupError> {
        self.check_generation(
            &sync.member_id,
            sync.instance_id.as_deref(),
            sync.generation,
        )?;
        let differs =
            |asked: &Option<String>, used: &Option<String>| asked.is_some() && asked != used;
        if differs(&sync.protocol_type, &self.protocol_type)
            || differs(&sync.protocol_name, &self.protocol_name)
        {
            return Err(GroupError::InconsistentGroupProtocol);
        }
        Ok(())
    }

    fn mark_synced(&mut self, context: &mut GroupContext<'_>, member_id: &MemberId) {
        self.pending_sync.remove(member_id);
        if self.pending_sync.is_empty() {
            context.cancel(&self.id, TimerKind::Sync);
        }
    }

    fn synced(&self, member_id: &MemberId) -> SyncResult {
        SyncResult {
            protocol_type: self.protocol_type.clone(),
            protocol_name: self.protocol_name.clone(),
            assignment: self.members[member_id].assignment.clone(),
        }
    }
}
