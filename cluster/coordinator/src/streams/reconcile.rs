//! Moves one member towards its target tasks.
//!
//! A task that stays with its member changes its role in place, so the member keeps its state. A copy
//! is kept until the task can become active.

use std::collections::BTreeMap;

use super::{Role, StreamsGroup, Task, Tasks, process_of};
use crate::MemberId;
use crate::modern::Member;
use crate::record::modern::MemberAssignment;

impl StreamsGroup {
    pub(super) fn next_assignment(
        &self,
        member_id: &MemberId,
        member: &Member<Task>,
        owned: Option<&Tasks>,
    ) -> MemberAssignment<Task> {
        let old = member.assignment();
        let epoch = self.target_epoch();
        let may_own = |tasks: &BTreeMap<Task, _>| {
            let mut tasks = tasks.keys();
            tasks.any(|task| owned.is_none_or(|owned| owned.contains(task)))
        };

        // 1. Change nothing until the member has confirmed its last revocation.
        if may_own(&old.revoking) {
            return old.clone();
        }

        // 2. Revoke the tasks that are not in the target, and the active role of those that become copies. The
        //    member keeps its epoch and these tasks until it confirms that, so no task has two active owners.
        let mut new = MemberAssignment {
            epoch: old.epoch,
            ..MemberAssignment::default()
        };
        for (task, since) in &old.assigned {
            let wanted = task
                .in_all_roles()
                .into_iter()
                .find(|candidate| member.target.contains(candidate));
            if wanted
                .as_ref()
                .is_none_or(|wanted| task.role == Role::Active && wanted != task)
            {
                new.revoking.insert(task.clone(), *since);
            }
            match wanted {
                Some(wanted) if wanted.role != Role::Active => new.assigned.insert(wanted, *since),
                Some(_) => new.assigned.insert(task.clone(), *since),
                None => None,
            };
        }
        if may_own(&new.revoking) {
            return new;
        }

        // 3. Move to the target's epoch, and add the tasks that are free. The rest follows in later heartbeats.
        new.epoch = epoch;
        new.revoking = BTreeMap::new();
        for task in member.target.iter() {
            if new.assigned.contains_key(task) {
                continue;
            }
            if self.is_held_by_another(member_id, member, task) {
                new.is_waiting = true;
                continue;
            }
            for copy in task.in_all_roles() {
                new.assigned.remove(&copy);
            }
            new.assigned.insert(task.clone(), epoch);
        }
        new
    }

    /// Whether another member has to give up a task before this one can have it.
    fn is_held_by_another(&self, member_id: &MemberId, member: &Member<Task>, task: &Task) -> bool {
        let is_active_elsewhere = task.role == Role::Active
            && self.members.is_owned(task)
            && member.owns_since(task).is_none();
        let roles = task.in_all_roles();
        let neighbours = self.members.in_process(process_of(member.profile()));
        let mut neighbours = neighbours
            .filter(|id| *id != member_id)
            .map(|id| &self.members[id]);
        is_active_elsewhere
            || neighbours.any(|other| roles.iter().any(|task| other.owns_since(task).is_some()))
    }
}
