//! Handles ConsumerGroupHeartbeat, with which a member joins, stays and leaves.
//!
//! Kafka fences a member that repeats a heartbeat after a lost reply, unless the request is complete
//! and only one epoch behind. Klamm fences it only if it claims partitions that it does not own.

use std::sync::Arc;

use super::ConsumerGroup;
use super::roster::Member;
use crate::contact::Arrival;
use crate::context::GroupContext;
use crate::record::STRING_LENGTH_MAX;
use crate::record::consumer::{MemberAssignment, MemberProfile};
use crate::reply::{Membership, Refusal};
use crate::request::ConsumerHeartbeat;
use crate::{Config, Epoch, GroupError, MemberId, MissingRequest};

/// Limit for the topic names or the classic protocols of a member, whose record has to fit into the
/// smallest segment.
pub(super) const SUBSCRIPTION_BYTES_MAX: usize = 900_000;

impl ConsumerHeartbeat {
    /// Checks what does not depend on the group.
    pub(crate) fn check(&self, config: &Config) -> Result<(), Refusal> {
        if let Some(fault) = self.fault() {
            return Err(Refusal::new(GroupError::InvalidRequest, fault));
        }
        let names = config.consumer.assignors.iter().map(|one| one.name());
        match &self.assignor {
            Some(wanted) if names.clone().all(|name| name != wanted) => Err(Refusal::new(
                GroupError::UnsupportedAssignor,
                format!(
                    "the assignor {wanted} is unknown: set group.remote.assignor to {}",
                    names.collect::<Vec<_>>().join(" or ")
                ),
            )),
            _ => Ok(()),
        }
    }

    fn fault(&self) -> Option<&'static str> {
        let is_blank = |text: &str| text.trim().is_empty();
        let joins = self.epoch == Epoch::JOIN;
        let mut texts = [&self.instance_id, &self.rack, &self.pattern, &self.assignor]
            .into_iter()
            .flatten()
            .chain([&self.member_id, &self.client_id]);
        let topics = self.topics.iter().flatten();
        Some(match () {
            () if is_blank(&self.member_id) && !(joins && self.may_lack_id) => {
                "the member id is empty"
            }
            () if is_blank(&self.group_id) => "the group id is empty: set group.id",
            () if self.instance_id.as_deref().is_some_and(is_blank) => {
                "the instance id is empty: leave group.instance.id unset instead"
            }
            () if self.rack.as_deref().is_some_and(is_blank) => {
                "the rack is empty: leave client.rack unset instead"
            }
            () if joins && self.rebalance_timeout_ms.is_none() => {
                "a member that joins must send its rebalance timeout"
            }
            () if joins && self.owned.as_ref().is_none_or(|owned| !owned.is_empty()) => {
                "a member that joins must send an empty list of partitions"
            }
            () if joins && self.topics.is_none() && self.pattern.is_none() => {
                "a member that joins must send topic names or a regular expression"
            }
            () if self.epoch == Epoch::AWAY && self.instance_id.is_none() => {
                "only a member with an instance id can leave with epoch -2"
            }
            () if self.epoch < Epoch::AWAY => "the member epoch is below -2",
            () if texts.any(|text| text.len() > STRING_LENGTH_MAX) => {
                "an id or the regular expression is longer than 32767 bytes"
            }
            () if topics.map(|name| name.len() + 3).sum::<usize>() > SUBSCRIPTION_BYTES_MAX => {
                "the topic names take more than 900000 bytes: subscribe with a regular expression"
            }
            () => return None,
        })
    }

    /// The profile with the fields that the request has.
    fn applied_to(&mut self, old: &MemberProfile) -> MemberProfile {
        MemberProfile {
            instance_id: self.instance_id.take().or_else(|| old.instance_id.clone()),
            rack: self.rack.take().or_else(|| old.rack.clone()),
            client_id: std::mem::take(&mut self.client_id),
            client_host: std::mem::take(&mut self.client_host),
            topics: (self.topics.take()).map_or_else(|| old.topics.clone(), Arc::new),
            pattern: self.pattern.take().unwrap_or_else(|| old.pattern.clone()),
            rebalance_timeout_ms: (self.rebalance_timeout_ms).unwrap_or(old.rebalance_timeout_ms),
            assignor: self.assignor.take().or_else(|| old.assignor.clone()),
            classic: None,
        }
    }

    /// Whether the request has all fields, as after an error.
    fn is_complete(&self) -> bool {
        let has_subscription = self.topics.is_some() || self.pattern.is_some();
        self.rebalance_timeout_ms.is_some() && has_subscription && self.owned.is_some()
    }
}

impl ConsumerGroup {
    /// Handles a heartbeat that has passed its [check](ConsumerHeartbeat::check).
    pub(crate) fn heartbeat(
        &mut self,
        context: &mut GroupContext<'_>,
        request: &mut ConsumerHeartbeat,
    ) -> Result<Membership, Refusal> {
        let member_id = match request.epoch {
            Epoch::JOIN => self.admit(context, request)?,
            _ => self.find(&request.member_id, request.instance_id.as_deref())?,
        };
        let arrival = self.members[&member_id].contact.arrived(request.connection);
        if arrival == Arrival::Late {
            return Err(Refusal::new(
                GroupError::CoordinatorLoadInProgress,
                "the member has sent a heartbeat on a newer connection: send this one again",
            ));
        }
        if request.epoch < Epoch::JOIN {
            return Ok(self.depart(context, member_id, request.epoch));
        }
        let member = &self.members[&member_id];
        check_epoch(member, request)?;
        let may_have_missed = arrival == Arrival::AfterGap || request.epoch != member.epoch();
        let is_complete = request.is_complete();

        let profile = request.applied_to(member.profile());
        let has_changed = self.set_profile(context, &member_id, profile)
            | self.set_resolution(context, request.resolved.take());
        self.update_target(context, has_changed);
        // A member must learn of a partition before it is asked to give it up: a client confirms a
        // revocation only if its assignment has changed.
        let may_move = !may_have_missed || request.owned.is_some();
        let has_moved = may_move && self.reconcile(context, &member_id, request.owned.as_ref());
        let is_revoking = self.members[&member_id].is_revoking();
        let step = is_revoking.then_some(MissingRequest::Revocation);
        if has_moved {
            // Each revocation has the whole timeout.
            self.expect(context, &member_id, None);
        }
        self.expect(context, &member_id, step);
        self.restart_session(context, &member_id);
        let sends_assignment = may_have_missed || is_complete || has_moved;
        Ok(self.membership(context, member_id, sends_assignment))
    }

    /// The reply to a member was replaced by an error.
    pub(crate) fn reply_lost(&mut self, member_id: &MemberId) {
        if self.members.id_of(member_id.as_str()).is_some() {
            self.members[member_id].contact.reply_lost();
        }
    }

    /// Lets a member join. A member that is known has lost the reply, or has given up its partitions.
    fn admit(
        &mut self,
        context: &mut GroupContext<'_>,
        request: &ConsumerHeartbeat,
    ) -> Result<MemberId, Refusal> {
        let instance_id = request.instance_id.as_deref();
        self.check_room(context.config, &request.member_id, instance_id)?;
        let member_id = match request.member_id.as_str() {
            "" => context.member_ids.next_short(),
            chosen => MemberId::new(chosen),
        };
        let Some(holder) = instance_id
            .and_then(|id| self.members.holder_of(id))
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

    /// Removes a member, or reserves the partitions of a static one until its session expires.
    fn depart(
        &mut self,
        context: &mut GroupContext<'_>,
        member_id: MemberId,
        epoch: Epoch,
    ) -> Membership {
        if epoch == Epoch::AWAY {
            let old = self.members[&member_id].assignment();
            let assigned = old.assigned.keys().map(|one| (*one, Epoch::JOIN));
            let away = MemberAssignment {
                epoch,
                assigned: assigned.collect(),
                revoking: Default::default(),
                ..*old
            };
            self.set_assignment(context, &member_id, away);
            self.expect(context, &member_id, None);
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

    fn membership(
        &self,
        context: &GroupContext<'_>,
        member_id: MemberId,
        sends_assignment: bool,
    ) -> Membership {
        let member = &self.members[&member_id];
        let is_behind = member.epoch() != self.epoch || !member.is_settled();
        let is_waiting = is_behind && !member.is_revoking();
        // Each member has a timer, and there are few others.
        let members = context.deadlines.len();
        let assigned = member.assignment().assigned.keys().copied();
        Membership {
            epoch: member.epoch(),
            heartbeat_interval: self.timing.next_heartbeat(members, is_waiting),
            assignment: sends_assignment.then(|| assigned.collect()),
            member_id,
        }
    }
}

fn check_epoch(member: &Member, request: &ConsumerHeartbeat) -> Result<(), Refusal> {
    let (sent, known) = (request.epoch, member.epoch());
    let mut owned = request.owned.iter().flatten();
    let may_be_behind = sent < known && owned.all(|one| member.owns_since(one).is_some());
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
