//! Rebalances a group, from one generation to the next.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{ClassicGroup, InitialDelay, State};
use crate::append::Purpose;
use crate::context::{GroupContext, millis};
use crate::deadlines::TimerKind;
use crate::{AppendId, GroupError, MemberId, MissingRequest, Notice};

/// The append that records the group as empty, if the rebalance ended that way.
type EmptyGroupAppend = Option<AppendId>;

/// Shortest interval for checking whether absent static members have returned.
const ABSENCE_CHECK_MIN: Duration = Duration::from_secs(1);

impl ClassicGroup {
    /// Handles a change of the members: starts a rebalance, or completes the current one if it
    /// waited for nothing else.
    pub(super) fn rebalance_or_complete(
        &mut self,
        context: &mut GroupContext<'_>,
    ) -> EmptyGroupAppend {
        if self.state.can_rebalance() {
            self.prepare_rebalance(context)
        } else {
            self.complete_if_all_joined(context)
        }
    }

    /// Starts a rebalance, in which all members must join again.
    pub(crate) fn prepare_rebalance(&mut self, context: &mut GroupContext<'_>) -> EmptyGroupAppend {
        if self.state == State::CompletingRebalance {
            self.clear_assignments(context, GroupError::RebalanceInProgress);
        }
        self.assigning = None;
        self.pending_sync.clear();
        context.cancel(&self.id, TimerKind::Sync);

        self.transition(context, State::PreparingRebalance);
        if self.from_empty {
            let delay = context.config.initial_rebalance_delay;
            let remaining = self.rebalance_timeout().saturating_sub(delay);
            self.start_initial_delay(context, InitialDelay { delay, remaining });
            return None;
        }
        if self.all_joined() {
            return self.complete_join(context);
        }
        context.schedule(&self.id, TimerKind::Join, self.rebalance_timeout());
        None
    }

    /// Completes the rebalance if all members have joined. The first rebalance of an empty group
    /// waits for its deadline instead.
    pub(super) fn complete_if_all_joined(
        &mut self,
        context: &mut GroupContext<'_>,
    ) -> EmptyGroupAppend {
        if self.state == State::PreparingRebalance && !self.from_empty && self.all_joined() {
            return self.complete_join(context);
        }
        None
    }

    /// Completes the rebalance if it waited only for a member or pending member id that was
    /// removed. As in Kafka, this applies to the first rebalance, too.
    pub(super) fn complete_after_removal(
        &mut self,
        context: &mut GroupContext<'_>,
    ) -> EmptyGroupAppend {
        if self.state == State::PreparingRebalance && self.all_joined() {
            return self.complete_join(context);
        }
        None
    }

    /// Handles a deadline of the group.
    pub(crate) fn deadline_reached(&mut self, context: &mut GroupContext<'_>, kind: TimerKind) {
        match kind {
            TimerKind::Join => self.join_deadline_reached(context),
            TimerKind::Sync => self.sync_deadline_reached(context),
            TimerKind::Session(member_id) => self.session_deadline_reached(context, &member_id),
            TimerKind::Rebalance(_) => unreachable!("only consumer groups have this one"),
        }
    }

    /// Handles the deadline for joining.
    fn join_deadline_reached(&mut self, context: &mut GroupContext<'_>) {
        if self.state != State::PreparingRebalance {
            return;
        }
        match self.initial_delay {
            Some(InitialDelay { delay, remaining })
                if self.new_member_added && !remaining.is_zero() =>
            {
                self.new_member_added = false;
                let next = context.config.initial_rebalance_delay.min(remaining);
                let remaining = remaining.saturating_sub(delay);
                self.start_initial_delay(
                    context,
                    InitialDelay {
                        delay: next,
                        remaining,
                    },
                );
            }
            _ => {
                self.complete_join(context);
            }
        }
    }

    /// Handles the deadline for requesting assignments. Members that have not done so are removed.
    fn sync_deadline_reached(&mut self, context: &mut GroupContext<'_>) {
        let waiting = matches!(self.state, State::CompletingRebalance | State::Stable);
        if !waiting || self.pending_sync.is_empty() {
            return;
        }
        for member_id in std::mem::take(&mut self.pending_sync) {
            self.expel(context, &member_id, MissingRequest::SyncGroup);
        }
        self.prepare_rebalance(context);
    }

    /// Handles an expired session.
    fn session_deadline_reached(&mut self, context: &mut GroupContext<'_>, member_id: &MemberId) {
        if self.pending_members.contains(member_id) {
            self.remove(context, member_id);
            self.complete_after_removal(context);
        } else if self
            .members
            .get(member_id)
            .is_some_and(|member| !member.may_be_silent())
        {
            self.expel(context, member_id, MissingRequest::Heartbeat);
            if self.state == State::PreparingRebalance {
                self.complete_after_removal(context);
            } else {
                self.prepare_rebalance(context);
            }
        }
    }

    /// Removes a member that has missed a deadline.
    fn expel(
        &mut self,
        context: &mut GroupContext<'_>,
        member_id: &MemberId,
        missing: MissingRequest,
    ) {
        self.remove(context, member_id);
        context.notice(Notice::MemberTimedOut {
            group: self.id.clone(),
            member: member_id.clone(),
            missing,
        });
    }

    /// Starts the next generation with the members that joined. Absent static members are kept, and
    /// others are removed.
    fn complete_join(&mut self, context: &mut GroupContext<'_>) -> EmptyGroupAppend {
        context.cancel(&self.id, TimerKind::Join);
        self.initial_delay = None;
        self.new_member_added = false;

        let is_late = |id: &MemberId| {
            let member = &self.members[id];
            member.joining.is_none() && !member.is_static()
        };
        let late: Vec<MemberId> = self
            .members
            .keys()
            .filter(|id| is_late(id))
            .cloned()
            .collect();
        for member_id in late {
            self.expel(context, &member_id, MissingRequest::JoinGroup);
        }

        if !self.members.is_empty() && !self.elect_leader() {
            // Only static members are left, and none has joined. Wait until one returns or its
            // session expires.
            let timeout = self.rebalance_timeout().max(ABSENCE_CHECK_MIN);
            context.schedule(&self.id, TimerKind::Join, timeout);
            return None;
        }
        // After the highest number, start again with 0. Members of the old generation 0 are long
        // gone.
        self.generation = self.generation.checked_add(1).unwrap_or(0);
        self.pending_sync.clear();
        if self.members.is_empty() {
            return Some(self.become_empty(context));
        }
        self.begin_sync(context);
        None
    }

    fn become_empty(&mut self, context: &mut GroupContext<'_>) -> AppendId {
        self.protocol_name = None;
        self.leader = None;
        self.subscribed_topics = self.parse_subscriptions();
        self.transition(context, State::Empty);
        let record = self.record(|_| Default::default());
        context.append(vec![record], Purpose::GroupEmptied)
    }

    /// Sends the new generation to all members, and the list of members to the leader.
    fn begin_sync(&mut self, context: &mut GroupContext<'_>) {
        self.protocol_name = self.select_protocol();
        self.subscribed_topics = self.parse_subscriptions();
        self.transition(context, State::CompletingRebalance);
        for member_id in self.members.keys().cloned().collect::<Vec<_>>() {
            let joined = self.joined(&member_id);
            self.answer_join(context, &member_id, Ok(joined));
            self.restart_session(context, &member_id);
            let member = self
                .members
                .get_mut(&member_id)
                .expect("its id was just listed");
            member.is_new = false;
            member.replacing = None;
            self.pending_sync.insert(member_id);
        }
        context.schedule(&self.id, TimerKind::Sync, self.rebalance_timeout());
    }

    /// Keeps the leader if it has joined, and otherwise chooses another member that has. Returns
    /// whether there is one.
    fn elect_leader(&mut self) -> bool {
        let has_joined = |id: &MemberId| {
            self.members
                .get(id)
                .is_some_and(|member| member.joining.is_some())
        };
        if self.leader.as_ref().is_some_and(has_joined) {
            return true;
        }
        match self.members.keys().find(|id| has_joined(id)).cloned() {
            Some(leader) => {
                self.leader = Some(leader);
                true
            }
            None => false,
        }
    }

    /// The protocol that most members prefer, among those that all members support. If several have
    /// the same number of votes, the first by name wins. `None` if there are no members.
    pub(super) fn select_protocol(&self) -> Option<String> {
        let is_shared = |name: &str| self.supported.get(name) == Some(&self.members.len());
        let mut votes: BTreeMap<&str, usize> = BTreeMap::new();
        for member in self.members.values() {
            let names = member
                .protocols
                .iter()
                .map(|protocol| protocol.name.as_str());
            if let Some(choice) = names.into_iter().find(|name| is_shared(name)) {
                *votes.entry(choice).or_default() += 1;
            }
        }
        let most = votes.values().copied().max()?;
        votes
            .into_iter()
            .find(|(_, count)| *count == most)
            .map(|(name, _)| name.to_owned())
    }

    fn start_initial_delay(&mut self, context: &mut GroupContext<'_>, wait: InitialDelay) {
        self.initial_delay = Some(wait);
        context.schedule(&self.id, TimerKind::Join, wait.delay);
    }

    fn all_joined(&self) -> bool {
        self.pending_members.is_empty()
            && self.members.values().all(|member| member.joining.is_some())
    }

    /// The longest rebalance timeout of any member.
    fn rebalance_timeout(&self) -> Duration {
        millis(
            self.members
                .values()
                .map(|member| member.rebalance_timeout_ms)
                .max()
                .unwrap_or(0),
        )
    }
}
