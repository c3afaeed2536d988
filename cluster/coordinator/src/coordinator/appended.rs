//! Handles finished appends: updates the state, and sends waiting replies.

use std::sync::Arc;

use klamm_model::Offset;

use super::GroupCoordinator;
use crate::append::{PendingAppend, Purpose};
use crate::classic::ClassicGroup;
use crate::group::Group;
use crate::{AppendError, AppendId, CurrentTime, Effect, GroupId, Notice};

impl GroupCoordinator {
    pub(super) fn appended(
        &mut self,
        now: CurrentTime,
        append_id: AppendId,
        result: Result<Offset, AppendError>,
        effects: &mut Vec<Effect>,
    ) {
        let Some(PendingAppend { purpose, held }) = self.shared.appends.end(append_id) else {
            return;
        };
        if result == Err(AppendError::TooLarge)
            && let Purpose::Assigned { group_id, .. }
            | Purpose::StaticMemberReplaced { group_id, .. }
            | Purpose::Changes { group_id, .. }
            | Purpose::Offsets { group_id, .. } = &purpose
            && self.shared.refusals.allows(now.instant)
        {
            effects.push(Effect::Notice(Notice::GroupTooLarge(group_id.clone())));
        }
        self.apply_outcome(now, append_id, purpose, result, effects);
        if let Some((token, reply)) = held {
            let reply = match result {
                Ok(_) => reply,
                Err(error) => reply.refused(error.group_error()),
            };
            effects.push(Effect::Reply { token, reply });
        }
    }

    fn apply_outcome(
        &mut self,
        now: CurrentTime,
        append_id: AppendId,
        purpose: Purpose,
        result: Result<Offset, AppendError>,
        effects: &mut Vec<Effect>,
    ) {
        let outcome = result.map(|_| ());
        match purpose {
            Purpose::GroupEmptied => {}
            Purpose::GroupCreated(group_id) => {
                self.group_created(now, append_id, &group_id, outcome, effects);
            }
            Purpose::Assigned {
                group_id,
                assignments,
            } => {
                if let Some(Group::Classic(group)) = self.groups.get_mut(&group_id) {
                    let mut context = self.shared.context(now, effects);
                    group.assigned(&mut context, append_id, assignments, outcome);
                }
            }
            Purpose::StaticMemberReplaced { group_id, takeover } => {
                if let Some(Group::Classic(group)) = self.groups.get_mut(&group_id) {
                    let mut context = self.shared.context(now, effects);
                    group.static_member_replaced(&mut context, append_id, *takeover, outcome);
                }
            }
            Purpose::Changes { group_id, keys } => {
                self.changes_appended(&group_id, keys, append_id, outcome, effects);
            }
            Purpose::Offsets {
                group_id,
                partitions,
            } => {
                self.commit_or_abort_offsets(append_id, &group_id, &partitions, result);
                self.ensure_group(now, &group_id);
            }
            Purpose::GroupDeleted { group, partitions } => {
                self.commit_or_abort_offsets(append_id, group.id(), &partitions, result);
                if result.is_err() {
                    self.groups.entry(group.id().clone()).or_insert(group);
                }
            }
        }
    }

    fn group_created(
        &mut self,
        now: CurrentTime,
        append_id: AppendId,
        group_id: &GroupId,
        result: Result<(), AppendError>,
        effects: &mut Vec<Effect>,
    ) {
        let Some(Group::Classic(group)) = self.groups.get_mut(group_id) else {
            return;
        };
        let should_remove = group.creation_ended(append_id, result.is_err());
        if should_remove && let Err(error) = result {
            group.refuse_waiting_requests(
                &mut self.shared.context(now, effects),
                error.group_error(),
            );
            self.groups.remove(group_id);
            self.ensure_group(now, group_id);
        }
    }

    fn commit_or_abort_offsets(
        &mut self,
        append_id: AppendId,
        group_id: &GroupId,
        partitions: &[(Arc<str>, i32)],
        result: Result<Offset, AppendError>,
    ) {
        for (topic, partition) in partitions {
            match result {
                Ok(offset) => {
                    self.offsets
                        .commit(append_id, group_id, topic, *partition, offset);
                }
                Err(_) => self.offsets.abort(append_id, group_id, topic, *partition),
            }
        }
    }

    /// Creates a group without members for offsets that were committed without joining. The offsets
    /// of a group that is being deleted will not exist much longer, so it is not recreated.
    fn ensure_group(&mut self, now: CurrentTime, group_id: &GroupId) {
        let mut slots = self.offsets.slots(group_id.as_str());
        let has_offsets = slots.any(|(_, _, slot)| slot.is_logged() && slot.will_exist());
        if has_offsets && !self.groups.contains_key(group_id) {
            let group = ClassicGroup::new(group_id.clone(), Some(now.wall));
            self.groups.insert(group_id.clone(), group.into());
        }
    }
}
