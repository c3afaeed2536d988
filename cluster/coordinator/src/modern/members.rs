//! The members of a modern group, with indexes so that no request has to scan all members.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Index, IndexMut};
use std::sync::Arc;

use super::Unit;
use super::connections::ConnectionTracker;
use super::counts::{Counts, Step};
use crate::record::modern::{MemberAssignment, MemberProfile};
use crate::{Epoch, MemberId, MissingRequest};

/// A member. Its profile and assignment are counted, so only the [`Members`] changes them.
#[derive(Debug)]
pub(crate) struct Member<U> {
    profile: MemberProfile,
    assignment: MemberAssignment<U>,
    /// The units that the member should have. Shared with the job that computes the next target.
    pub(crate) target: Arc<BTreeSet<U>>,
    pub(super) connections: ConnectionTracker,
    /// The request for which the member's rebalance timeout runs.
    pub(super) expected: Option<MissingRequest>,
}

impl<U> Default for Member<U> {
    fn default() -> Self {
        Self {
            profile: MemberProfile::default(),
            assignment: MemberAssignment::default(),
            target: Arc::default(),
            connections: ConnectionTracker::default(),
            expected: None,
        }
    }
}

impl<U: Unit> Member<U> {
    pub(crate) fn new(
        profile: MemberProfile,
        assignment: MemberAssignment<U>,
        target: BTreeSet<U>,
    ) -> Self {
        Self {
            profile,
            assignment,
            target: Arc::new(target),
            ..Self::default()
        }
    }

    /// The member that takes the place of this static one, and has no epoch yet.
    pub(crate) fn successor(self) -> Self {
        let assignment = MemberAssignment {
            epoch: Epoch::JOIN,
            previous_epoch: Epoch::JOIN,
            ..self.assignment
        };
        Self {
            profile: self.profile,
            assignment,
            target: self.target,
            ..Self::default()
        }
    }

    pub(crate) fn profile(&self) -> &MemberProfile {
        &self.profile
    }

    pub(crate) fn assignment(&self) -> &MemberAssignment<U> {
        &self.assignment
    }

    pub(crate) fn epoch(&self) -> Epoch {
        self.assignment.epoch
    }

    pub(crate) fn is_classic(&self) -> bool {
        self.profile.classic.is_some()
    }

    pub(crate) fn is_revoking(&self) -> bool {
        !self.assignment.revoking.is_empty()
    }

    /// Whether the member has exactly the target of its epoch.
    pub(crate) fn is_reconciled(&self) -> bool {
        !self.is_revoking() && !self.assignment.is_waiting
    }

    /// The epoch in which the member received a unit; `None` if it does not own it.
    pub(crate) fn owns_since(&self, unit: &U) -> Option<Epoch> {
        let MemberAssignment {
            assigned, revoking, ..
        } = &self.assignment;
        assigned.get(unit).or(revoking.get(unit)).copied()
    }
}

/// The members of a group. Indexing with an unknown id panics.
#[derive(Debug)]
pub(crate) struct Members<U> {
    members: BTreeMap<MemberId, Member<U>>,
    indexes: MemberIndexes<U>,
}

#[derive(Debug)]
struct MemberIndexes<U> {
    static_members: BTreeMap<String, MemberId>,
    topics: Counts<String>,
    patterns: Counts<String>,
    assignors: Counts<String>,
    classic_members: usize,
    classic_protocols: Counts<String>,
    /// The number of members that have each unit.
    owners: Counts<U>,
    reconciled: Counts<Epoch>,
    /// The members of each process of Kafka Streams.
    processes: BTreeMap<String, BTreeSet<MemberId>>,
}

impl<U> Default for Members<U> {
    fn default() -> Self {
        let indexes = MemberIndexes {
            static_members: BTreeMap::new(),
            topics: Counts::default(),
            patterns: Counts::default(),
            assignors: Counts::default(),
            classic_members: 0,
            classic_protocols: Counts::default(),
            owners: Counts::default(),
            reconciled: Counts::default(),
            processes: BTreeMap::new(),
        };
        let members = BTreeMap::new();
        Self { members, indexes }
    }
}

impl<U: Unit> Members<U> {
    pub(crate) fn len(&self) -> usize {
        self.members.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&MemberId, &Member<U>)> {
        self.members.iter()
    }

    pub(crate) fn ids(&self) -> Vec<MemberId> {
        self.members.keys().cloned().collect()
    }

    pub(crate) fn get(&self, member_id: &str) -> Option<&Member<U>> {
        self.members.get(member_id)
    }

    pub(crate) fn id_of(&self, member_id: &str) -> Option<&MemberId> {
        self.members.get_key_value(member_id).map(|(id, _)| id)
    }

    /// The member with this instance id.
    pub(crate) fn static_member(&self, instance_id: &str) -> Option<&MemberId> {
        self.indexes.static_members.get(instance_id)
    }

    /// The topics that members subscribe to by name.
    pub(crate) fn named_topics(&self) -> impl Iterator<Item = &String> {
        self.indexes.topics.keys()
    }

    pub(crate) fn names_topic(&self, topic: &str) -> bool {
        self.indexes.topics.count(topic) > 0
    }

    pub(crate) fn uses_pattern(&self, pattern: &str) -> bool {
        self.indexes.patterns.count(pattern) > 0
    }

    pub(crate) fn votes_for(&self, assignor: &str) -> usize {
        self.indexes.assignors.count(assignor)
    }

    pub(crate) fn are_all_classic(&self) -> bool {
        self.indexes.classic_members == self.len()
    }

    /// Whether all classic members support a protocol.
    pub(crate) fn all_support_protocol(&self, name: &str) -> bool {
        self.indexes.classic_protocols.count(name) == self.indexes.classic_members
    }

    pub(crate) fn in_process(&self, process_id: &str) -> impl Iterator<Item = &MemberId> {
        self.indexes.processes.get(process_id).into_iter().flatten()
    }

    pub(crate) fn is_owned(&self, unit: &U) -> bool {
        self.indexes.owners.count(unit) > 0
    }

    /// The number of members that have exactly the target of this epoch.
    pub(crate) fn reconciled_count(&self, epoch: Epoch) -> usize {
        self.indexes.reconciled.count(&epoch)
    }

    pub(crate) fn insert(&mut self, member_id: MemberId, member: Member<U>) {
        self.indexes
            .update_profile(&member_id, &member.profile, Step::Add);
        self.indexes.update_assignment(&member, Step::Add);
        let replaced = self.members.insert(member_id, member);
        assert!(replaced.is_none(), "a member is added once");
    }

    pub(crate) fn remove(&mut self, member_id: &MemberId) -> Member<U> {
        let member = self.members.remove(member_id).expect("it is a member");
        self.indexes
            .update_profile(member_id, &member.profile, Step::Remove);
        self.indexes.update_assignment(&member, Step::Remove);
        member
    }

    /// Returns the old profile.
    pub(crate) fn set_profile(&mut self, id: &MemberId, profile: MemberProfile) -> MemberProfile {
        let member = self.members.get_mut(id).expect("it is a member");
        self.indexes
            .update_profile(id, &member.profile, Step::Remove);
        self.indexes.update_profile(id, &profile, Step::Add);
        std::mem::replace(&mut member.profile, profile)
    }

    pub(crate) fn set_assignment(&mut self, id: &MemberId, assignment: MemberAssignment<U>) {
        let member = self.members.get_mut(id).expect("it is a member");
        self.indexes.update_assignment(member, Step::Remove);
        member.assignment = assignment;
        self.indexes.update_assignment(member, Step::Add);
    }
}

impl<U> Index<&MemberId> for Members<U> {
    type Output = Member<U>;

    fn index(&self, member_id: &MemberId) -> &Member<U> {
        &self.members[member_id]
    }
}

impl<U> IndexMut<&MemberId> for Members<U> {
    fn index_mut(&mut self, member_id: &MemberId) -> &mut Member<U> {
        self.members.get_mut(member_id).expect("it is a member")
    }
}

impl<U: Unit> MemberIndexes<U> {
    fn update_profile(&mut self, member_id: &MemberId, profile: &MemberProfile, step: Step) {
        if let Some(instance_id) = &profile.instance_id {
            if step == Step::Add {
                self.static_members
                    .insert(instance_id.clone(), member_id.clone());
            } else if self.static_members.get(instance_id) == Some(member_id) {
                self.static_members.remove(instance_id);
            }
        }
        for topic in profile.topics.iter() {
            self.topics.step(topic, step);
        }
        self.patterns.step(&profile.pattern, step);
        if let Some(assignor) = &profile.assignor {
            self.assignors.step(assignor, step);
        }
        if let Some(instance) = &profile.streams {
            let members = self
                .processes
                .entry(instance.process_id.clone())
                .or_default();
            match step {
                Step::Add => members.insert(member_id.clone()),
                Step::Remove => members.remove(member_id),
            };
            if members.is_empty() {
                self.processes.remove(&instance.process_id);
            }
        }
        if let Some(classic) = &profile.classic {
            match step {
                Step::Add => self.classic_members += 1,
                Step::Remove => self.classic_members -= 1,
            }
            for protocol in &classic.protocols {
                self.classic_protocols.step(&protocol.name, step);
            }
        }
    }

    fn update_assignment(&mut self, member: &Member<U>, step: Step) {
        let MemberAssignment {
            assigned, revoking, ..
        } = &member.assignment;
        for unit in assigned.keys().chain(revoking.keys()) {
            self.owners.step(unit, step);
        }
        if member.is_reconciled() {
            self.reconciled.step(&member.epoch(), step);
        }
    }
}
