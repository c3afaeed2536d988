//! The members of a consumer group, and the sums over them that requests need.

use std::collections::BTreeMap;
use std::ops::{Index, IndexMut};
use std::sync::Arc;

use klamm_model::TopicId;

use crate::contact::Contact;
use crate::counts::{Counts, Step};
use crate::record::consumer::{MemberAssignment, MemberProfile, Partitions};
use crate::{Epoch, MemberId, MissingRequest};

/// A member. Its profile and assignment are counted, so only the [`Roster`] changes them.
#[derive(Debug, Default)]
pub(super) struct Member {
    profile: MemberProfile,
    assignment: MemberAssignment,
    /// The partitions that the member should have. Shared with the job that computes the next ones.
    pub(super) target: Arc<Partitions>,
    pub(super) contact: Contact,
    /// The step for which the member's rebalance timeout runs.
    pub(super) expected: Option<MissingRequest>,
}

impl Member {
    pub(super) fn new(
        profile: MemberProfile,
        assignment: MemberAssignment,
        target: Partitions,
    ) -> Self {
        Self {
            profile,
            assignment,
            target: Arc::new(target),
            ..Self::default()
        }
    }

    /// The member that takes the place of this static one, and has no epoch yet.
    pub(super) fn successor(self) -> Self {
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

    pub(super) fn profile(&self) -> &MemberProfile {
        &self.profile
    }

    pub(super) fn assignment(&self) -> &MemberAssignment {
        &self.assignment
    }

    pub(super) fn epoch(&self) -> Epoch {
        self.assignment.epoch
    }

    pub(super) fn is_classic(&self) -> bool {
        self.profile.classic.is_some()
    }

    pub(super) fn is_revoking(&self) -> bool {
        !self.assignment.revoking.is_empty()
    }

    /// Whether the member has exactly the target of its epoch.
    pub(super) fn is_settled(&self) -> bool {
        !self.is_revoking() && !self.assignment.is_waiting
    }

    /// The epoch in which the member received a partition; `None` if it does not own it.
    pub(super) fn owns_since(&self, partition: &(TopicId, i32)) -> Option<Epoch> {
        let MemberAssignment {
            assigned, revoking, ..
        } = &self.assignment;
        assigned.get(partition).or(revoking.get(partition)).copied()
    }
}

/// The members of a group. Indexing with the id of a stranger panics.
#[derive(Debug, Default)]
pub(super) struct Roster {
    members: BTreeMap<MemberId, Member>,
    sums: Sums,
}

#[derive(Debug, Default)]
struct Sums {
    holders: BTreeMap<String, MemberId>,
    topics: Counts<String>,
    patterns: Counts<String>,
    assignors: Counts<String>,
    classic_members: usize,
    classic_protocols: Counts<String>,
    /// A partition has several owners only if a loaded log or a classic assignor said so.
    owners: Counts<(TopicId, i32)>,
    settled: Counts<Epoch>,
}

impl Roster {
    pub(super) fn len(&self) -> usize {
        self.members.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&MemberId, &Member)> {
        self.members.iter()
    }

    pub(super) fn ids(&self) -> Vec<MemberId> {
        self.members.keys().cloned().collect()
    }

    pub(super) fn get(&self, member_id: &str) -> Option<&Member> {
        self.members.get(member_id)
    }

    pub(super) fn id_of(&self, member_id: &str) -> Option<&MemberId> {
        self.members.get_key_value(member_id).map(|(id, _)| id)
    }

    /// The member with this instance id.
    pub(super) fn holder_of(&self, instance_id: &str) -> Option<&MemberId> {
        self.sums.holders.get(instance_id)
    }

    /// The topics that members subscribe to by name.
    pub(super) fn named_topics(&self) -> impl Iterator<Item = &String> {
        self.sums.topics.keys()
    }

    pub(super) fn names_topic(&self, topic: &str) -> bool {
        self.sums.topics.of(topic) > 0
    }

    pub(super) fn uses_pattern(&self, pattern: &str) -> bool {
        self.sums.patterns.of(pattern) > 0
    }

    pub(super) fn votes_for(&self, assignor: &str) -> usize {
        self.sums.assignors.of(assignor)
    }

    pub(super) fn are_all_classic(&self) -> bool {
        self.sums.classic_members == self.len()
    }

    /// Whether all classic members support a protocol.
    pub(super) fn share_protocol(&self, name: &str) -> bool {
        self.sums.classic_protocols.of(name) == self.sums.classic_members
    }

    pub(super) fn is_owned(&self, partition: &(TopicId, i32)) -> bool {
        self.sums.owners.of(partition) > 0
    }

    /// The number of members that have exactly the target of this epoch.
    pub(super) fn settled_at(&self, epoch: Epoch) -> usize {
        self.sums.settled.of(&epoch)
    }

    pub(super) fn insert(&mut self, member_id: MemberId, member: Member) {
        self.sums.profile(&member_id, &member.profile, Step::Add);
        self.sums.assignment(&member, Step::Add);
        let replaced = self.members.insert(member_id, member);
        assert!(replaced.is_none(), "a member is added once");
    }

    pub(super) fn remove(&mut self, member_id: &MemberId) -> Member {
        let member = self.members.remove(member_id).expect("it is a member");
        self.sums.profile(member_id, &member.profile, Step::Remove);
        self.sums.assignment(&member, Step::Remove);
        member
    }

    /// Returns the old profile.
    pub(super) fn set_profile(&mut self, id: &MemberId, profile: MemberProfile) -> MemberProfile {
        let member = self.members.get_mut(id).expect("it is a member");
        self.sums.profile(id, &member.profile, Step::Remove);
        self.sums.profile(id, &profile, Step::Add);
        std::mem::replace(&mut member.profile, profile)
    }

    pub(super) fn set_assignment(&mut self, id: &MemberId, assignment: MemberAssignment) {
        let member = self.members.get_mut(id).expect("it is a member");
        self.sums.assignment(member, Step::Remove);
        member.assignment = assignment;
        self.sums.assignment(member, Step::Add);
    }
}

impl Index<&MemberId> for Roster {
    type Output = Member;

    fn index(&self, member_id: &MemberId) -> &Member {
        &self.members[member_id]
    }
}

impl IndexMut<&MemberId> for Roster {
    fn index_mut(&mut self, member_id: &MemberId) -> &mut Member {
        self.members.get_mut(member_id).expect("it is a member")
    }
}

impl Sums {
    fn profile(&mut self, member_id: &MemberId, profile: &MemberProfile, step: Step) {
        if let Some(instance_id) = &profile.instance_id {
            if step == Step::Add {
                self.holders.insert(instance_id.clone(), member_id.clone());
            } else if self.holders.get(instance_id) == Some(member_id) {
                self.holders.remove(instance_id);
            }
        }
        for topic in profile.topics.iter() {
            self.topics.step(topic, step);
        }
        self.patterns.step(&profile.pattern, step);
        if let Some(assignor) = &profile.assignor {
            self.assignors.step(assignor, step);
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

    fn assignment(&mut self, member: &Member, step: Step) {
        let MemberAssignment {
            assigned, revoking, ..
        } = &member.assignment;
        for partition in assigned.keys().chain(revoking.keys()) {
            self.owners.step(partition, step);
        }
        if member.is_settled() {
            self.settled.step(&member.epoch(), step);
        }
    }
}
