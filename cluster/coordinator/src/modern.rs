//! The state machine of consumer, share and streams groups. The coordinator assigns partitions or
//! tasks, and each member moves to its part of that target on its own. Members whose part stays are
//! never interrupted.
//!
//! | step | what happens |
//! |---|---|
//! | 1 | a member or a topic comes, goes or changes: the group gets a new epoch |
//! | 2 | an assignor computes the target for that epoch |
//! | 3 | a member gives up what is not in its target, and gets that epoch |
//! | 4 | it gets the rest of its target as soon as nobody else owns it |
//!
//! Members learn of all this in the replies to their heartbeats. Each type of group is a `Kind`,
//! which adds its own state, its assignor, and its rules for steps 3 and 4.
//!
//! Every change of a [`Part`] marks its record as outdated, and the coordinator writes it after the event.

mod commit;
mod connections;
mod counts;
mod heartbeat;
mod members;
mod persist;
mod target;

use std::collections::BTreeSet;
use std::fmt::Debug;

use klamm_model::Timestamp;

pub use connections::ConnectionId;
pub(crate) use heartbeat::{
    AcceptedHeartbeat, HeartbeatStart, Ownership, SUBSCRIPTION_BYTES_MAX, check_names,
};
pub(crate) use members::Member;
pub(crate) use persist::StoredParts;
pub(crate) use target::{AssignorRun, MemberChange, hash};
pub use target::{Target, TargetJob};

use self::members::Members;
use crate::context::{GroupContext, millis};
use crate::deadlines::TimerKind;
use crate::record::modern::{MemberAssignment, MemberProfile, Part, PartValue, Partition};
use crate::reply::{DescribedModernGroup, DescribedModernMember, Refusal};
use crate::streams::Task;
use crate::writes::Key;
use crate::{
    Catalog, Config, Epoch, GroupError, GroupId, GroupState, GroupType, MemberId, MissingRequest,
    Notice, Timing,
};

/// The state and the rules of one type of group.
pub(crate) trait Kind: Debug + Default {
    const TYPE: GroupType;
    /// The unit of assignment: a partition or a task.
    type Unit: Unit;

    /// The maximum number of members.
    fn max_size(config: &Config) -> usize;

    /// Adapts the group to changed topics, settings or subscriptions.
    fn refresh_topics(
        group: &mut ModernGroup<Self>,
        context: &mut GroupContext<'_>,
    ) -> TopicSummary;

    /// Prepares the computation of the next target.
    fn prepare_assignor(group: &ModernGroup<Self>, context: &GroupContext<'_>) -> AssignorRun;

    /// The assignment with which a member continues. `owned` are the units that its request reports, if any.
    fn next_assignment(
        group: &ModernGroup<Self>,
        catalog: &dyn Catalog,
        member_id: &MemberId,
        member: &Member<Self::Unit>,
        owned: Option<&BTreeSet<Self::Unit>>,
    ) -> MemberAssignment<Self::Unit>;

    /// The unit whose owner may commit the offset of a partition.
    fn unit_of(&self, topic: &str, partition: Partition) -> Option<Self::Unit>;

    /// Called after a member has replaced this profile, or was removed.
    fn profile_dropped(_: &mut ModernGroup<Self>, _: &mut GroupContext<'_>, _: &MemberProfile) {}

    /// Overrides the state that a group with members would derive from its epochs.
    fn state(&self) -> Option<GroupState> {
        None
    }

    /// The parts that only this type has.
    fn parts(&self) -> Vec<Part>;

    /// The value of one of these [parts](Self::parts).
    fn value_of(&self, part: &Part) -> Option<PartValue>;

    /// Restores one of these [parts](Self::parts). All members are restored first.
    fn restore(group: &mut ModernGroup<Self>, part: Part, value: PartValue);
}

/// The facts about a group's topics that decide whether it needs a new target.
pub(crate) struct TopicSummary {
    /// The hash of the topics, and of the settings that the assignor uses.
    pub(crate) hash: i64,
    /// The number of units in a complete target; `None` if a unit can be assigned to several members.
    pub(crate) unit_count: Option<usize>,
}

/// A partition or a task, with the conversions for its records.
pub(crate) trait Unit: Clone + Debug + Ord {
    fn target(target: BTreeSet<Self>) -> PartValue;
    fn assignment(assignment: MemberAssignment<Self>) -> PartValue;
    fn target_from(value: PartValue) -> Option<BTreeSet<Self>>;
    fn assignment_from(value: PartValue) -> Option<MemberAssignment<Self>>;

    /// Whether a member has this unit, perhaps in another role.
    fn is_owned_by(&self, member: &Member<Self>) -> bool;
}

/// A consumer, share or streams group.
#[derive(Debug)]
pub(crate) struct ModernGroup<K: Kind> {
    id: GroupId,
    epoch: Epoch,
    /// The hash of the topics in this epoch.
    metadata_hash: i64,
    /// When this epoch began, if known. For an empty group, this is when its last member left.
    epoch_since: Option<Timestamp>,
    /// The epoch for which the members' targets were computed.
    target_epoch: Epoch,
    /// When the targets were computed; `None` if the next ones need not wait.
    assigned_at: Option<Timestamp>,
    /// The number of the job that computes the next targets on another thread.
    computing: Option<u64>,
    /// The catalog of the last [refresh](Kind::refresh_topics).
    catalog_version: Option<u64>,
    timing: Timing,
    pub(crate) members: Members<K::Unit>,
    pub(crate) kind: K,
}

impl<K: Kind> ModernGroup<K> {
    /// A group without members.
    pub(crate) fn new(id: GroupId) -> Self {
        Self::at(id, Epoch::FIRST)
    }

    /// A group without members, whose target has this epoch.
    pub(crate) fn at(id: GroupId, epoch: Epoch) -> Self {
        Self {
            id,
            epoch,
            metadata_hash: 0,
            epoch_since: None,
            target_epoch: epoch,
            assigned_at: None,
            computing: None,
            catalog_version: None,
            timing: Timing::default(),
            members: Members::default(),
            kind: K::default(),
        }
    }

    pub(crate) fn id(&self) -> &GroupId {
        &self.id
    }

    pub(crate) fn group_type(&self) -> GroupType {
        K::TYPE
    }

    pub(crate) fn target_epoch(&self) -> Epoch {
        self.target_epoch
    }

    /// Whether the target is older than the last change.
    pub(crate) fn is_assigning(&self) -> bool {
        self.epoch != self.target_epoch
    }

    pub(crate) fn timing(&self) -> Timing {
        self.timing
    }

    pub(crate) fn state(&self) -> GroupState {
        if self.members.is_empty() {
            GroupState::Empty
        } else if let Some(state) = self.kind.state() {
            state
        } else if self.is_assigning() {
            GroupState::Assigning
        } else if self.members.reconciled_count(self.target_epoch) < self.members.len() {
            GroupState::Reconciling
        } else {
            GroupState::Stable
        }
    }

    /// The group with its members, for tools.
    pub(crate) fn describe<D>(&self, details: D) -> DescribedModernGroup<K::Unit, D> {
        let members = self
            .members
            .iter()
            .map(|(id, member)| DescribedModernMember {
                member_id: id.clone(),
                epoch: member.epoch(),
                profile: member.profile().clone(),
                assigned: member.assignment().assigned.keys().cloned().collect(),
                revoking: member.assignment().revoking.keys().cloned().collect(),
                target: BTreeSet::clone(&member.target),
            });
        DescribedModernGroup {
            state: self.state(),
            epoch: self.epoch,
            target_epoch: self.target_epoch,
            members: members.collect(),
            details,
        }
    }

    /// Starts the timers of all members, after the group was loaded or converted.
    pub(crate) fn resume(&mut self, context: &mut GroupContext<'_>) {
        self.timing = context.catalog.timing(K::TYPE, self.id.as_str());
        for member_id in self.members.ids() {
            self.restart_session(context, &member_id);
            let member = &self.members[&member_id];
            if member.is_revoking() && !member.is_classic() {
                self.set_expected_request(context, &member_id, Some(MissingRequest::Revocation));
            }
        }
    }

    /// Removes a member that has missed a deadline.
    pub(crate) fn deadline_reached(&mut self, context: &mut GroupContext<'_>, kind: TimerKind) {
        let (member, missing) = match kind {
            TimerKind::Session(member) => (member, MissingRequest::Heartbeat),
            TimerKind::Rebalance(member) => {
                let expected = self.members[&member].expected;
                (member, expected.expect("the timer waits for something"))
            }
            TimerKind::Join | TimerKind::Sync => unreachable!("only classic groups have these"),
        };
        self.remove_all(context, std::slice::from_ref(&member));
        context.notice(Notice::MemberTimedOut {
            group: self.id.clone(),
            member,
            missing,
        });
    }

    /// Finds the sender of a request. An instance id, if there is one, has to be that member's.
    pub(crate) fn find(
        &self,
        member_id: &str,
        instance_id: Option<&str>,
    ) -> Result<MemberId, Refusal> {
        let found = match instance_id {
            Some(instance_id) => self.members.static_member(instance_id),
            None => self.members.id_of(member_id),
        };
        match found {
            Some(found) if found.as_str() == member_id => Ok(found.clone()),
            Some(holder) => Err(Refusal::new(
                GroupError::FencedInstanceId,
                format!(
                    "member {holder} has taken over this group.instance.id: give each consumer its own"
                ),
            )),
            None => Err(Refusal::unknown_member()),
        }
    }

    /// Checks that the group has room for a member. Known members and instances need none.
    pub(crate) fn check_room(
        &self,
        config: &Config,
        member_id: &str,
        instance_id: Option<&str>,
    ) -> Result<(), Refusal> {
        let holder = instance_id.and_then(|id| self.members.static_member(id));
        let is_known = holder.or_else(|| self.members.id_of(member_id)).is_some();
        let max = K::max_size(config);
        let kind = K::TYPE.as_str();
        if is_known || self.members.len() < max {
            return Ok(());
        }
        Err(Refusal::new(
            GroupError::GroupMaxSizeReached,
            format!("the group has {max} members: stop one, or raise group.{kind}.max.size"),
        ))
    }

    /// Adds a member without profile and assignment, unless it is there.
    pub(crate) fn add(&mut self, context: &mut GroupContext<'_>, member_id: &MemberId) {
        if self.members.id_of(member_id.as_str()).is_none() {
            self.members.insert(member_id.clone(), Member::default());
            self.mark_member_outdated(context, member_id);
        }
    }

    /// Gives the place of a static member, with its assignment, to its successor.
    pub(crate) fn replace(
        &mut self,
        context: &mut GroupContext<'_>,
        old_id: &MemberId,
        new_id: &MemberId,
    ) {
        let member = self.take(context, old_id).successor();
        self.members.insert(new_id.clone(), member);
        self.mark_member_outdated(context, new_id);
        // A running job would assign to the old id.
        self.computing = None;
    }

    /// Removes members. Their units are free at once.
    pub(crate) fn remove_all(&mut self, context: &mut GroupContext<'_>, member_ids: &[MemberId]) {
        for member_id in member_ids {
            let member = self.take(context, member_id);
            K::profile_dropped(self, context, member.profile());
        }
        self.update_epoch(context, MemberChange::NeedsNewTarget);
        if self.members.is_empty() {
            self.target_epoch = self.epoch;
            self.assigned_at = None;
            self.computing = None;
            self.mark_outdated(context, Part::TargetEpoch);
        }
    }

    fn take(&mut self, context: &mut GroupContext<'_>, member_id: &MemberId) -> Member<K::Unit> {
        context.cancel_session(&self.id, member_id);
        context.cancel(&self.id, TimerKind::Rebalance(member_id.clone()));
        self.mark_member_outdated(context, member_id);
        self.members.remove(member_id)
    }

    /// Stores a member's profile. Returns the old profile if it was different.
    pub(crate) fn set_profile(
        &mut self,
        context: &mut GroupContext<'_>,
        member_id: &MemberId,
        profile: MemberProfile,
    ) -> Option<MemberProfile> {
        if *self.members[member_id].profile() == profile {
            return None;
        }
        let old = self.members.set_profile(member_id, profile);
        K::profile_dropped(self, context, &old);
        self.mark_outdated(context, Part::Member(member_id.clone()));
        Some(old)
    }

    pub(crate) fn restart_session(&self, context: &mut GroupContext<'_>, member_id: &MemberId) {
        let timeout = match &self.members[member_id].profile().classic {
            Some(classic) => millis(classic.session_timeout_ms),
            None => self.timing.session_timeout,
        };
        context.schedule(&self.id, TimerKind::Session(member_id.clone()), timeout);
    }

    /// Starts the member's rebalance timeout for a request; `None` cancels it. If the same request is expected
    /// already, its deadline stays.
    pub(crate) fn set_expected_request(
        &mut self,
        context: &mut GroupContext<'_>,
        member_id: &MemberId,
        request: Option<MissingRequest>,
    ) {
        let member = &mut self.members[member_id];
        if std::mem::replace(&mut member.expected, request) == request {
            return;
        }
        let timer = TimerKind::Rebalance(member_id.clone());
        let timeout = millis(member.profile().rebalance_timeout_ms);
        match request {
            Some(_) => context.schedule(&self.id, timer, timeout),
            None => context.cancel(&self.id, timer),
        }
    }

    pub(crate) fn mark_outdated(&self, context: &mut GroupContext<'_>, part: Part) {
        context
            .writes
            .mark_outdated(&self.id, Key::Part(K::TYPE, part));
    }

    fn mark_member_outdated(&self, context: &mut GroupContext<'_>, member_id: &MemberId) {
        for part in persist::parts_of(member_id) {
            self.mark_outdated(context, part);
        }
    }
}

/// Implements [`Unit`] with the two variants of [`PartValue`] that hold a type.
macro_rules! unit {
    ($unit:ty, $target:ident, $assignment:ident, $forms:expr) => {
        impl Unit for $unit {
            fn is_owned_by(&self, member: &Member<Self>) -> bool {
                $forms(self)
                    .iter()
                    .any(|unit| member.owns_since(unit).is_some())
            }

            fn target(target: BTreeSet<Self>) -> PartValue {
                PartValue::$target(target)
            }

            fn assignment(assignment: MemberAssignment<Self>) -> PartValue {
                PartValue::$assignment(assignment)
            }

            fn target_from(value: PartValue) -> Option<BTreeSet<Self>> {
                match value {
                    PartValue::$target(target) => Some(target),
                    _ => None,
                }
            }

            fn assignment_from(value: PartValue) -> Option<MemberAssignment<Self>> {
                match value {
                    PartValue::$assignment(assignment) => Some(assignment),
                    _ => None,
                }
            }
        }
    };
}

unit!(Partition, Target, Assignment, std::slice::from_ref);
unit!(Task, TaskTarget, TaskAssignment, Task::in_all_roles);
