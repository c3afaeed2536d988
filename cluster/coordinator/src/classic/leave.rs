//! Handles LeaveGroup.

use super::{ClassicGroup, State};
use crate::context::GroupContext;
use crate::reply::LeaveResult;
use crate::request::LeavingMember;
use crate::{AppendId, GroupError, MemberId};

impl ClassicGroup {
    /// Handles LeaveGroup. Returns the result for each member and, if the group became empty, the
    /// append that the reply must wait for.
    pub(crate) fn leave(
        &mut self,
        context: &mut GroupContext<'_>,
        leaving: Vec<LeavingMember>,
    ) -> (Vec<LeaveResult>, Option<AppendId>) {
        let mut someone_left = false;
        let mut left = Vec::with_capacity(leaving.len());
        for LeavingMember {
            member_id,
            instance_id,
        } in leaving
        {
            let found = self.find_leaving(&member_id, instance_id.as_deref());
            if let Ok(found) = &found {
                self.remove(context, found);
                someone_left = true;
            }
            left.push(LeaveResult {
                member_id,
                instance_id,
                error: found.err(),
            });
        }
        let emptied = match self.state {
            State::Stable | State::CompletingRebalance if someone_left => {
                self.prepare_rebalance(context)
            }
            State::PreparingRebalance if someone_left => self.complete_if_all_joined(context),
            _ => None,
        };
        (left, emptied)
    }

    /// Finds the leaving member by its instance id alone (an administrator removes a static
    /// member), by a pending member id, or by its member id.
    fn find_leaving(
        &self,
        member_id: &str,
        instance_id: Option<&str>,
    ) -> Result<MemberId, GroupError> {
        if member_id.is_empty() {
            let holder = instance_id.and_then(|id| self.static_members.get(id));
            return holder.cloned().ok_or(GroupError::UnknownMemberId);
        }
        if !self.pending_members.contains(member_id) {
            self.check_member(member_id, instance_id)?;
        }
        Ok(MemberId::new(member_id))
    }
}
