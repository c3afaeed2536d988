//! A classic group: its members, its generation, and its state between two rebalances.
//!
//! ```text
//!            first join                 all joined, or time is up
//! Empty ──────────────▶ PreparingRebalance ───────────────▶ CompletingRebalance
//!   ▲                     │   ▲   ▲                             │        │
//!   └─────────────────────┘   │   └── a member comes or goes ───┘        │
//!     nobody joined           │                                          │
//!                             └──────────── Stable ◀─────────────────────┘
//!                       a member comes or goes      the leader's assignment is committed
//! ```
//!
//! As in Apache Kafka (`ClassicGroup`, and the related methods of `GroupMetadataManager`), the
//! members in memory are ahead of the log. Only a finished generation is written; after a restart,
//! clients repeat the steps in between. Clients are never promised anything that is not in the
//! log for longer than the process runs.
//!
//! Invariants:
//! - The generation never decreases.
//! - At most one generation hands out assignments.
//! - Each member has at most one waiting JoinGroup and one waiting SyncGroup.
//! - When a member is removed, its waiting requests are answered and its session deadline is
//!   cancelled.

mod commit;
mod join;
mod leave;
mod member;
mod migration;
mod persist;
mod rebalance;
mod sync;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use klamm_model::Timestamp;

pub(crate) use join::{StaticTakeover, copy_protocols, rebalance_timeout_ms};
pub(crate) use migration::MigratingMember;
pub(crate) use persist::restore;

use crate::context::GroupContext;
use crate::deadlines::TimerKind;
use crate::notice::NoticeLimit;
use crate::reply::{DescribedGroup, DescribedMember, JoinRefused, JoinResult, JoinedMember};
use crate::{AppendId, GroupError, GroupId, GroupState, MemberId, Reply};
use member::Member;

/// The state of a classic group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Empty,
    /// The group waits for its members to join.
    PreparingRebalance,
    /// The group waits for the leader's assignment.
    CompletingRebalance,
    Stable,
}

impl State {
    fn may_follow(self, before: Self) -> bool {
        match self {
            Self::Empty | Self::CompletingRebalance => before == Self::PreparingRebalance,
            Self::PreparingRebalance => before.can_rebalance(),
            Self::Stable => before == Self::CompletingRebalance,
        }
    }

    fn can_rebalance(self) -> bool {
        matches!(self, Self::Empty | Self::CompletingRebalance | Self::Stable)
    }
}

/// A classic group.
#[derive(Debug)]
pub(crate) struct ClassicGroup {
    id: GroupId,
    state: State,
    /// Whether the current rebalance is the first one of an empty group. It waits for
    /// `group.initial.rebalance.delay.ms` even if all known members have joined.
    from_empty: bool,
    /// When the current state began; `None` for groups from old records.
    state_since: Option<Timestamp>,
    protocol_type: Option<String>,
    protocol_name: Option<String>,
    generation: i32,
    leader: Option<MemberId>,
    members: BTreeMap<MemberId, Member>,
    /// The member that holds each instance id.
    static_members: BTreeMap<String, MemberId>,
    /// Member ids that were assigned but not used yet (KIP-394). Each has a session deadline.
    pending_members: BTreeSet<MemberId>,
    /// Limits the notices about too many pending member ids.
    refusals: NoticeLimit,
    /// Members of the current generation that have not requested their assignment yet.
    pending_sync: BTreeSet<MemberId>,
    /// Number of members that support each protocol.
    supported: BTreeMap<String, usize>,
    /// The topics that the members read, if known.
    subscribed_topics: Option<BTreeSet<String>>,
    /// The delay of the first rebalance.
    initial_delay: Option<InitialDelay>,
    /// Whether a member joined during the initial delay, which extends it.
    new_member_added: bool,
    /// The pending append that creates the group in the log.
    creating: Option<AppendId>,
    /// The pending append of this generation's assignment.
    assigning: Option<AppendId>,
}

/// The current initial delay, and by how much it can still be extended.
#[derive(Clone, Copy, Debug)]
struct InitialDelay {
    delay: Duration,
    remaining: Duration,
}

impl ClassicGroup {
    /// A group without members. `since` is the time of its creation, if known.
    pub(crate) fn new(id: GroupId, since: Option<Timestamp>) -> Self {
        Self {
            id,
            state: State::Empty,
            from_empty: false,
            state_since: since,
            protocol_type: None,
            protocol_name: None,
            generation: 0,
            leader: None,
            members: BTreeMap::new(),
            static_members: BTreeMap::new(),
            pending_members: BTreeSet::new(),
            refusals: NoticeLimit::default(),
            pending_sync: BTreeSet::new(),
            supported: BTreeMap::new(),
            subscribed_topics: None,
            initial_delay: None,
            new_member_added: false,
            creating: None,
            assigning: None,
        }
    }

    pub(crate) fn id(&self) -> &GroupId {
        &self.id
    }

    pub(crate) fn state(&self) -> GroupState {
        match self.state {
            State::Empty => GroupState::Empty,
            State::PreparingRebalance => GroupState::PreparingRebalance,
            State::CompletingRebalance => GroupState::CompletingRebalance,
            State::Stable => GroupState::Stable,
        }
    }

    /// The protocol type; empty if no member ever joined.
    pub(crate) fn protocol_type(&self) -> &str {
        self.protocol_type.as_deref().unwrap_or("")
    }

    /// Whether the group can be removed without losing anything but its name: it has no members, no
    /// pending member ids, and no pending creation.
    pub(crate) fn is_unused(&self) -> bool {
        self.state == State::Empty && self.pending_members.is_empty() && self.creating.is_none()
    }

    /// The answer to DescribeGroups. It includes the protocol and the members' metadata only if the
    /// group is stable. During a rebalance, the assignments are those of the last generation.
    pub(crate) fn describe(&self) -> DescribedGroup {
        let stable = self.state == State::Stable;
        let protocol_name = self
            .protocol_name
            .as_deref()
            .filter(|_| stable)
            .unwrap_or("");
        let members = self.members.values().map(|member| DescribedMember {
            member_id: member.id.to_string(),
            instance_id: member.instance_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            metadata: if stable {
                member.metadata(protocol_name)
            } else {
                Default::default()
            },
            assignment: member.assignment.clone(),
        });
        DescribedGroup {
            state: self.state(),
            protocol_type: self.protocol_type().to_owned(),
            protocol_name: protocol_name.to_owned(),
            members: members.collect(),
        }
    }

    /// Refuses all waiting requests with `error`, because this process no longer serves the group.
    pub(crate) fn refuse_waiting_requests(
        &mut self,
        context: &mut GroupContext<'_>,
        error: GroupError,
    ) {
        for member_id in self.members.keys().cloned().collect::<Vec<_>>() {
            self.answer_join(
                context,
                &member_id,
                Err(JoinRefused::new(error, member_id.as_str())),
            );
            self.answer_sync(context, &member_id, Err(error));
        }
        context.deadlines.cancel_group(&self.id);
    }

    /// Removes all member ids that were assigned but not used.
    pub(crate) fn clear_pending(&mut self, context: &mut GroupContext<'_>) {
        for member_id in std::mem::take(&mut self.pending_members) {
            context.cancel_session(&self.id, &member_id);
        }
    }

    /// Remembers the append that creates the group.
    pub(crate) fn created_by(&mut self, append_id: AppendId) {
        self.creating = Some(append_id);
    }

    /// Handles the outcome of the append that creates the group. Returns whether to remove the
    /// group: the append failed, and there is no generation whose record would create the group
    /// anyway.
    pub(crate) fn creation_ended(&mut self, append_id: AppendId, failed: bool) -> bool {
        if self.creating != Some(append_id) {
            return false;
        }
        self.creating = None;
        failed && self.generation == 0
    }

    /// Checks that the member exists and, if an instance id is given, that it belongs to this
    /// member.
    fn check_member(&self, member_id: &str, instance_id: Option<&str>) -> Result<(), GroupError> {
        if let Some(instance_id) = instance_id {
            match self.static_members.get(instance_id) {
                None => return Err(GroupError::UnknownMemberId),
                Some(holder) if holder.as_str() != member_id => {
                    return Err(GroupError::FencedInstanceId);
                }
                Some(_) => {}
            }
        }
        if self.members.contains_key(member_id) {
            Ok(())
        } else {
            Err(GroupError::UnknownMemberId)
        }
    }

    /// Like [`Self::check_member`], and also checks the generation.
    fn check_generation(
        &self,
        member_id: &str,
        instance_id: Option<&str>,
        generation: i32,
    ) -> Result<(), GroupError> {
        self.check_member(member_id, instance_id)?;
        if generation == self.generation {
            Ok(())
        } else {
            Err(GroupError::IllegalGeneration)
        }
    }

    fn is_leader(&self, member_id: &str) -> bool {
        self.leader
            .as_ref()
            .is_some_and(|leader| leader.as_str() == member_id)
    }

    fn transition(&mut self, context: &GroupContext<'_>, state: State) {
        assert!(
            state.may_follow(self.state),
            "{state:?} does not follow {:?}",
            self.state
        );
        self.from_empty = self.state == State::Empty;
        self.state = state;
        self.state_since = Some(context.now.wall);
    }

    /// Restarts the member's session timeout.
    fn restart_session(&self, context: &mut GroupContext<'_>, member_id: &MemberId) {
        if let Some(member) = self.members.get(member_id) {
            let timer = TimerKind::Session(member_id.clone());
            context.schedule(&self.id, timer, member.session_timeout());
        }
    }

    /// The member's reply to JoinGroup. For the leader it includes the metadata of all members.
    fn joined(&self, member_id: &MemberId) -> JoinResult {
        let members = if self.is_leader(member_id.as_str()) {
            self.joined_members()
        } else {
            Vec::new()
        };
        JoinResult {
            member_id: member_id.to_string(),
            generation: self.generation,
            protocol_type: self.protocol_type.clone(),
            protocol_name: self.protocol_name.clone(),
            leader: self
                .leader
                .as_ref()
                .map(MemberId::to_string)
                .unwrap_or_default(),
            skip_assignment: false,
            members,
        }
    }

    fn joined_members(&self) -> Vec<JoinedMember> {
        let protocol_name = self.protocol_name.as_deref().unwrap_or("");
        let members = self.members.values().map(|member| JoinedMember {
            member_id: member.id.to_string(),
            instance_id: member.instance_id.clone(),
            metadata: member.metadata(protocol_name),
        });
        members.collect()
    }

    /// Answers the member's waiting JoinGroup, if there is one.
    fn answer_join(
        &mut self,
        context: &mut GroupContext<'_>,
        member_id: &MemberId,
        result: Result<JoinResult, JoinRefused>,
    ) {
        let waiting = self
            .members
            .get_mut(member_id)
            .and_then(|member| member.joining.take());
        if let Some(token) = waiting {
            context.reply(token, Reply::Join(result));
        }
    }

    /// Answers the member's waiting SyncGroup. Returns whether there was one.
    fn answer_sync(
        &mut self,
        context: &mut GroupContext<'_>,
        member_id: &MemberId,
        result: Result<crate::reply::SyncResult, GroupError>,
    ) -> bool {
        let waiting = self
            .members
            .get_mut(member_id)
            .and_then(|member| member.syncing.take());
        if let Some(token) = waiting {
            context.reply(token, Reply::Sync(result));
        }
        waiting.is_some()
    }

    /// Removes a member or a pending member id. Its waiting requests are refused, so it must join
    /// again.
    fn remove(&mut self, context: &mut GroupContext<'_>, member_id: &MemberId) {
        let error = GroupError::UnknownMemberId;
        self.answer_join(context, member_id, Err(JoinRefused::new(error, "")));
        self.answer_sync(context, member_id, Err(error));
        context.cancel_session(&self.id, member_id);
        if let Some(member) = self.members.remove(member_id) {
            self.forget_protocols(&member);
            if let Some(instance_id) = &member.instance_id {
                self.static_members.remove(instance_id);
            }
        }
        if self.is_leader(member_id.as_str()) {
            self.leader = self.members.keys().next().cloned();
        }
        self.pending_members.remove(member_id);
        self.pending_sync.remove(member_id);
    }

    fn count_protocols(&mut self, member_id: &MemberId) {
        for protocol in self
            .members
            .get(member_id)
            .map(|member| &member.protocols[..])
            .unwrap_or(&[])
        {
            *self.supported.entry(protocol.name.clone()).or_default() += 1;
        }
    }

    fn forget_protocols(&mut self, member: &Member) {
        for protocol in &member.protocols {
            let count = self
                .supported
                .get_mut(&protocol.name)
                .expect("each member was counted");
            *count -= 1;
            if *count == 0 {
                self.supported.remove(&protocol.name);
            }
        }
    }
}
