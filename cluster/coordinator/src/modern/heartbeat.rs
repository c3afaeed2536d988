//! The steps of a heartbeat, with which a member joins, stays and leaves.
//!
//! Each type of group calls these in order, since each step uses the result of the one before:
//!
//! 1. `begin_heartbeat` finds the member, and refuses late or fenced requests.
//! 2. `set_profile` stores the member's subscription.
//! 3. `update_epoch` begins a new epoch if subscriptions or topics have changed.
//! 4. `update_target` computes the target for that epoch.
//! 5. `finish_heartbeat` moves the member towards that target, and builds the reply.
//!
//! Kafka fences a member that repeats a heartbeat after a lost reply, unless the request is complete
//! and only one epoch behind. Klamm fences it only if it claims something that it does not own.

use super::connections::Arrival;
use super::{Kind, Member, ModernGroup, Unit};
use crate::context::GroupContext;
use crate::record::STRING_LENGTH_MAX;
use crate::record::modern::{MemberAssignment, MemberProfile, Part};
use crate::reply::{Membership, Refusal};
use crate::request::MemberHeartbeat;
use crate::{Epoch, GroupError, MemberId, MissingRequest};
use std::collections::BTreeSet;

/// Limit for the topic names, classic protocols or topology of a member. Its record has to fit into
/// the smallest segment.
pub(crate) const SUBSCRIPTION_BYTES_MAX: usize = 900_000;

/// Whether a group's members own their units, and so have to confirm revocations.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ownership {
    Exclusive,
    Shared,
}

/// The result of a heartbeat's first step.
pub(crate) enum HeartbeatStart<U> {
    Stays(AcceptedHeartbeat),
    /// The member has left, and gets this reply.
    Left(Membership<U>),
}

/// A heartbeat of a member that stays, between its first and its last step.
pub(crate) struct AcceptedHeartbeat {
    pub(crate) member_id: MemberId,
    pub(crate) may_have_missed_reply: bool,
    /// Whether the request has all optional fields. It then gets the assignment even if that has not changed.
    pub(crate) is_full_request: bool,
}

impl<U> MemberHeartbeat<U> {
    /// Validates the request by itself, before its group is looked up.
    pub(crate) fn check(&self, ownership: Ownership) -> Result<(), Refusal> {
        let can_own = ownership == Ownership::Exclusive;
        let is_blank = |text: &str| text.trim().is_empty();
        let joins = self.epoch == Epoch::JOIN;
        let texts = [&self.instance_id, &self.rack].into_iter().flatten();
        let mut texts = texts.chain([&self.member_id, &self.client_id]);
        let fault = if is_blank(&self.member_id) && !(joins && self.may_lack_id) {
            "the member id is empty"
        } else if is_blank(&self.group_id) {
            "the group id is empty: set group.id"
        } else if self.instance_id.as_deref().is_some_and(is_blank) {
            "the instance id is empty: leave group.instance.id unset instead"
        } else if self.rack.as_deref().is_some_and(is_blank) {
            "the rack is empty: leave client.rack unset instead"
        } else if joins && can_own && self.rebalance_timeout_ms.is_none() {
            "a member that joins must send its rebalance timeout"
        } else if joins && can_own && self.owned.as_ref().is_none_or(|owned| !owned.is_empty()) {
            "a member that joins must report that it owns nothing"
        } else if self.epoch == Epoch::AWAY && self.instance_id.is_none() {
            "only a member with an instance id can leave with epoch -2"
        } else if self.epoch < Epoch::AWAY {
            "the member epoch is below -2"
        } else if texts.any(|text| text.len() > STRING_LENGTH_MAX) {
            "an id is longer than 32767 bytes"
        } else {
            return Ok(());
        };
        Err(Refusal::invalid(fault))
    }

    /// The profile with the fields that the request has.
    pub(crate) fn updated_profile(&mut self, old: &MemberProfile) -> MemberProfile {
        MemberProfile {
            instance_id: self.instance_id.take().or_else(|| old.instance_id.clone()),
            rack: self.rack.take().or_else(|| old.rack.clone()),
            client_id: std::mem::take(&mut self.client_id),
            client_host: std::mem::take(&mut self.client_host),
            rebalance_timeout_ms: (self.rebalance_timeout_ms).unwrap_or(old.rebalance_timeout_ms),
            classic: None,
            ..old.clone()
        }
    }
}

/// Checks that the names of a member's topics can be stored.
pub(crate) fn check_names(topics: Option<&BTreeSet<String>>) -> Result<(), Refusal> {
    let sizes = topics.into_iter().flatten().map(|name| name.len() + 3);
    match sizes.sum::<usize>() {
        ..=SUBSCRIPTION_BYTES_MAX => Ok(()),
        _ => Err(Refusal::invalid(
            "the topic names take more than 900000 bytes: subscribe to fewer topics",
        )),
    }
}

impl<K: Kind> ModernGroup<K> {
    /// The first step: finds or adds the member. If it leaves, that is the only step.
    pub(crate) fn begin_heartbeat(
        &mut self,
        context: &mut GroupContext<'_>,
        request: &MemberHeartbeat<K::Unit>,
    ) -> Result<HeartbeatStart<K::Unit>, Refusal> {
        let member_id = match request.epoch {
            Epoch::JOIN => self.admit(context, request)?,
            _ => self.find(&request.member_id, request.instance_id.as_deref())?,
        };
        let member = &mut self.members[&member_id];
        let arrival = member.connections.arrived(request.connection);
        // A late heartbeat has an old list of units, which could confirm a revocation that the member never saw.
        if arrival == Arrival::Late {
            return Err(Refusal::new(
                GroupError::CoordinatorLoadInProgress,
                "the member has sent a heartbeat on a newer connection: send this one again",
            ));
        }
        if request.epoch < Epoch::JOIN {
            let left = self.leave(context, member_id, request.epoch);
            return Ok(HeartbeatStart::Left(left));
        }
        check_epoch(member, request)?;
        Ok(HeartbeatStart::Stays(AcceptedHeartbeat {
            may_have_missed_reply: arrival == Arrival::AfterGap || request.epoch != member.epoch(),
            is_full_request: false,
            member_id,
        }))
    }

    /// The last step: moves the member towards its target, and restarts its timers.
    pub(crate) fn finish_heartbeat(
        &mut self,
        context: &mut GroupContext<'_>,
        accepted: AcceptedHeartbeat,
        owned: Option<&BTreeSet<K::Unit>>,
    ) -> Membership<K::Unit> {
        let member_id = accepted.member_id;
        // A member must learn of a partition before it is asked to give it up: a client confirms a
        // revocation only if its assignment has changed.
        let may_move = !accepted.may_have_missed_reply || owned.is_some();
        let has_moved = may_move && self.reconcile(context, &member_id, owned);
        if has_moved {
            // Each revocation has the whole timeout.
            self.set_expected_request(context, &member_id, None);
        }
        let expected =
            (self.members[&member_id].is_revoking()).then_some(MissingRequest::Revocation);
        self.set_expected_request(context, &member_id, expected);
        self.restart_session(context, &member_id);

        let member = &self.members[&member_id];
        let is_behind = member.epoch() != self.epoch || !member.is_reconciled();
        let is_waiting = is_behind && !member.is_revoking();
        // This estimates the members of all groups: each has a timer, and there are few other timers.
        let members = context.deadlines.len();
        let assigned = member.assignment().assigned.keys().cloned();
        let sends_assignment =
            accepted.may_have_missed_reply || accepted.is_full_request || has_moved;
        Membership {
            epoch: member.epoch(),
            heartbeat_interval: self.timing.next_heartbeat(members, is_waiting),
            assignment: sends_assignment.then(|| assigned.collect()),
            member_id,
        }
    }

    /// Moves a member as far towards its target as possible. Returns whether its assigned units have changed.
    pub(crate) fn reconcile(
        &mut self,
        context: &mut GroupContext<'_>,
        member_id: &MemberId,
        owned: Option<&BTreeSet<K::Unit>>,
    ) -> bool {
        let member = &self.members[member_id];
        // While the target is outdated, it may have topics that the member no longer reads.
        if member.epoch() == self.target_epoch && member.is_reconciled() && !self.is_assigning() {
            return false;
        }
        let old = member.assignment();
        let new = K::next_assignment(self, &**context.catalog, member_id, member, owned);
        let has_moved = !new.assigned.keys().eq(old.assigned.keys());
        if has_moved
            || (new.epoch, new.is_waiting) != (old.epoch, old.is_waiting)
            || new.revoking != old.revoking
        {
            let previous_epoch = old.epoch;
            let new = MemberAssignment {
                previous_epoch,
                ..new
            };
            self.set_assignment(context, member_id, new);
        }
        has_moved
    }

    /// Notes that a member got an error instead of its reply, so that the next reply repeats the assignment.
    pub(crate) fn reply_lost(&mut self, member_id: &MemberId) {
        if self.members.id_of(member_id.as_str()).is_some() {
            self.members[member_id].connections.reply_lost();
        }
    }

    fn set_assignment(
        &mut self,
        context: &mut GroupContext<'_>,
        member_id: &MemberId,
        assignment: MemberAssignment<K::Unit>,
    ) {
        self.members.set_assignment(member_id, assignment);
        self.mark_outdated(context, Part::Assignment(member_id.clone()));
    }

    /// Lets a member join. A known member joins again after a lost reply, or after giving up all its units.
    fn admit(
        &mut self,
        context: &mut GroupContext<'_>,
        request: &MemberHeartbeat<K::Unit>,
    ) -> Result<MemberId, Refusal> {
        let instance_id = request.instance_id.as_deref();
        self.check_room(context.config, &request.member_id, instance_id)?;
        let member_id = match request.member_id.as_str() {
            "" => context.member_ids.next_short(),
            chosen => MemberId::new(chosen),
        };
        let Some(holder) = instance_id
            .and_then(|id| self.members.static_member(id))
            .cloned()
        else {
            self.add(context, &member_id);
            return Ok(member_id);
        };
        let old = &self.members[&holder];
        let is_free = old.epoch() == Epoch::AWAY || old.is_classic();
        let is_new = self.members.id_of(member_id.as_str()).is_none();
        if is_free && (is_new || holder == member_id) {
            self.replace(context, &holder, &member_id);
        } else if holder != member_id {
            return Err(Refusal::new(
                GroupError::UnreleasedInstanceId,
                format!(
                    "member {holder} still has this group.instance.id: close it, or wait until its session has expired"
                ),
            ));
        }
        Ok(member_id)
    }

    /// Removes a member, or reserves the assignment of a static one until its session expires.
    fn leave(
        &mut self,
        context: &mut GroupContext<'_>,
        member_id: MemberId,
        epoch: Epoch,
    ) -> Membership<K::Unit> {
        if epoch == Epoch::AWAY {
            let old = self.members[&member_id].assignment();
            let assigned = old.assigned.keys().map(|unit| (unit.clone(), Epoch::JOIN));
            let away = MemberAssignment {
                epoch,
                assigned: assigned.collect(),
                revoking: Default::default(),
                ..*old
            };
            self.set_assignment(context, &member_id, away);
            self.set_expected_request(context, &member_id, None);
        } else {
            self.remove_all(context, std::slice::from_ref(&member_id));
        }
        Membership {
            member_id,
            epoch,
            heartbeat_interval: Default::default(),
            assignment: None,
        }
    }
}

fn check_epoch<U: Unit>(member: &Member<U>, request: &MemberHeartbeat<U>) -> Result<(), Refusal> {
    let sent = request.epoch;
    let known = member.epoch();
    let mut owned = request.owned.iter().flatten();
    let may_be_behind = sent < known && owned.all(|unit| unit.is_owned_by(member));
    if sent == Epoch::JOIN || sent == known || may_be_behind {
        return Ok(());
    }
    Err(Refusal::new(
        GroupError::FencedMemberEpoch,
        format!(
            "the member has epoch {known}, not {sent}: it must give up all partitions and join again"
        ),
    ))
}
