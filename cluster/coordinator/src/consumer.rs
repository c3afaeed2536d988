//! A consumer group (KIP-848): the coordinator assigns the partitions, and each member moves to its
//! part of that target on its own. Members whose partitions stay are never interrupted.
//!
//! | step | what happens | where |
//! |---|---|---|
//! | 1 | a member or a topic comes, goes or changes: the group gets a new epoch | `heartbeat` |
//! | 2 | an assignor computes the target for that epoch | `target` |
//! | 3 | a member gives up the partitions that are not in its target, and gets that epoch | `reconcile` |
//! | 4 | it gets each other partition of its target as soon as nobody owns it | `reconcile` |
//!
//! Members learn of all this in the replies to their heartbeats. Members of the classic protocol can
//! take part, too (`classic_members`), so that an application can change its protocol in a rolling
//! restart (`migration`).
//!
//! Invariants:
//! - A partition has one owner until that owner reports a list without it, leaves, or times out.
//! - Every change of a [`Part`] is noted for [writing](crate::writes).

mod classic_members;
mod commit;
mod describe;
mod heartbeat;
mod migration;
mod patterns;
mod persist;
mod reconcile;
mod roster;
mod target;

use std::collections::{BTreeMap, BTreeSet};

use klamm_model::Timestamp;

pub(crate) use persist::StoredParts;
pub use target::{Target, TargetJob};

use self::patterns::Resolution;
use self::roster::{Member, Roster};
use crate::context::{GroupContext, millis};
use crate::deadlines::TimerKind;
use crate::record::consumer::{MemberProfile, Part};
use crate::reply::Refusal;
use crate::writes::Key;
use crate::{
    Assignor, Config, Epoch, GroupError, GroupId, GroupState, MemberId, MissingRequest, Notice,
    Timing,
};

/// A consumer group.
#[derive(Debug)]
pub(crate) struct ConsumerGroup {
    id: GroupId,
    epoch: Epoch,
    /// The hash of the subscribed topics in this epoch.
    metadata_hash: i64,
    /// When this epoch began, if known. For an empty group, this is when its last member left.
    epoch_since: Option<Timestamp>,
    /// The epoch for which the members' targets were computed.
    target_epoch: Epoch,
    /// When they were computed; `None` if the next ones need not wait.
    assigned_at: Option<Timestamp>,
    /// The number of the job that computes the next targets on another thread.
    computing: Option<u64>,
    members: Roster,
    /// The topics of the members' regular expressions.
    patterns: BTreeMap<String, Resolution>,
    /// The catalog with which the hash and `timing` were last compared.
    catalog_version: Option<u64>,
    timing: Timing,
}

impl ConsumerGroup {
    /// A group without members.
    pub(crate) fn new(id: GroupId) -> Self {
        Self {
            id,
            epoch: Epoch::FIRST,
            metadata_hash: 0,
            epoch_since: None,
            target_epoch: Epoch::FIRST,
            assigned_at: None,
            computing: None,
            members: Roster::default(),
            patterns: BTreeMap::new(),
            catalog_version: None,
            timing: Timing::default(),
        }
    }

    pub(crate) fn id(&self) -> &GroupId {
        &self.id
    }

    pub(crate) fn state(&self) -> GroupState {
        if self.members.is_empty() {
            GroupState::Empty
        } else if self.epoch != self.target_epoch {
            GroupState::Assigning
        } else if self.members.settled_at(self.target_epoch) < self.members.len() {
            GroupState::Reconciling
        } else {
            GroupState::Stable
        }
    }

    /// Whether a member reads the topic.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        let mut patterns = self.patterns.values();
        self.members.names_topic(topic) || patterns.any(|one| one.topics.contains(topic))
    }

    /// Starts the timers of all members, after the group was loaded or converted.
    pub(crate) fn resume(&mut self, context: &mut GroupContext<'_>) {
        self.timing = context.catalog.timing(self.id.as_str());
        for member_id in self.members.ids() {
            self.restart_session(context, &member_id);
            let member = &self.members[&member_id];
            if member.is_revoking() && !member.is_classic() {
                self.expect(context, &member_id, Some(MissingRequest::Revocation));
            }
        }
    }

    /// Handles a deadline of a member, which is removed.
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
    fn find(&self, member_id: &str, instance_id: Option<&str>) -> Result<MemberId, Refusal> {
        let found = match instance_id {
            Some(instance_id) => self.members.holder_of(instance_id),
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
    fn check_room(
        &self,
        config: &Config,
        member_id: &str,
        instance_id: Option<&str>,
    ) -> Result<(), Refusal> {
        let holder = instance_id.and_then(|id| self.members.holder_of(id));
        let is_known = holder.or_else(|| self.members.id_of(member_id)).is_some();
        let max = config.consumer.max_size;
        if is_known || self.members.len() < max {
            return Ok(());
        }
        Err(Refusal::new(
            GroupError::GroupMaxSizeReached,
            format!("the group has {max} members: stop one, or raise group.consumer.max.size"),
        ))
    }

    /// Adds a member without subscription and partitions, unless it is there.
    fn add(&mut self, context: &mut GroupContext<'_>, member_id: &MemberId) {
        if self.members.id_of(member_id.as_str()).is_none() {
            self.members.insert(member_id.clone(), Member::default());
            self.note_member(context, member_id);
        }
    }

    /// Gives the place of a static member, with its partitions, to its successor.
    fn replace(&mut self, context: &mut GroupContext<'_>, old_id: &MemberId, new_id: &MemberId) {
        let member = self.take(context, old_id).successor();
        self.members.insert(new_id.clone(), member);
        self.note_member(context, new_id);
        // A running job would assign to the old id.
        self.computing = None;
    }

    /// Removes members. Their partitions are free at once.
    fn remove_all(&mut self, context: &mut GroupContext<'_>, member_ids: &[MemberId]) {
        for member_id in member_ids {
            let member = self.take(context, member_id);
            self.forget_if_unused(context, &member.profile().pattern);
        }
        self.begin_epoch(context);
        if self.members.is_empty() {
            (self.target_epoch, self.assigned_at) = (self.epoch, None);
            self.computing = None;
            self.note(context, Part::TargetEpoch);
        }
    }

    fn take(&mut self, context: &mut GroupContext<'_>, member_id: &MemberId) -> Member {
        context.cancel_session(&self.id, member_id);
        context.cancel(&self.id, TimerKind::Rebalance(member_id.clone()));
        self.note_member(context, member_id);
        self.members.remove(member_id)
    }

    /// Stores what a member has said about itself. Returns whether that needs a new target.
    fn set_profile(
        &mut self,
        context: &mut GroupContext<'_>,
        member_id: &MemberId,
        profile: MemberProfile,
    ) -> bool {
        if *self.members[member_id].profile() == profile {
            return false;
        }
        let assignor = self.assignor(context.config);
        let old = self.members.set_profile(member_id, profile);
        self.forget_if_unused(context, &old.pattern);
        self.note(context, Part::Member(member_id.clone()));
        let new = self.members[member_id].profile();
        (&new.topics, &new.pattern) != (&old.topics, &old.pattern)
            || self.assignor(context.config) != assignor
    }

    /// The assignor that most members prefer; the first one of the settings if there is no majority.
    fn assignor(&self, config: &Config) -> Assignor {
        let assignors = config.consumer.assignors.iter().rev().copied();
        let preferred = assignors.max_by_key(|one| self.members.votes_for(one.name()));
        preferred.expect("the settings name an assignor")
    }

    /// The names of all topics that members read.
    fn subscribed_topics(&self) -> BTreeSet<&str> {
        let matched = self.patterns.values().flat_map(|one| one.topics.iter());
        let named = self.members.named_topics();
        named.chain(matched).map(String::as_str).collect()
    }

    fn restart_session(&self, context: &mut GroupContext<'_>, member_id: &MemberId) {
        let timeout = match &self.members[member_id].profile().classic {
            Some(classic) => millis(classic.session_timeout_ms),
            None => self.timing.session_timeout,
        };
        context.schedule(&self.id, TimerKind::Session(member_id.clone()), timeout);
    }

    /// Gives a member its rebalance timeout for a step. A step that is expected already keeps its
    /// deadline, and `None` expects nothing.
    fn expect(
        &mut self,
        context: &mut GroupContext<'_>,
        member_id: &MemberId,
        step: Option<MissingRequest>,
    ) {
        let member = &mut self.members[member_id];
        if std::mem::replace(&mut member.expected, step) == step {
            return;
        }
        let timer = TimerKind::Rebalance(member_id.clone());
        let timeout = millis(member.profile().rebalance_timeout_ms);
        match step {
            Some(_) => context.schedule(&self.id, timer, timeout),
            None => context.cancel(&self.id, timer),
        }
    }

    fn note(&self, context: &mut GroupContext<'_>, part: Part) {
        context.writes.note(&self.id, Key::Part(part));
    }

    fn note_member(&self, context: &mut GroupContext<'_>, member_id: &MemberId) {
        for part in persist::parts_of(member_id) {
            self.note(context, part);
        }
    }
}
