//! Serves members of the classic protocol in a consumer group.
//!
//! Such a member has rebalances of its own, in which it waits for nobody. Its generation is its
//! epoch, and the group has no leader.
//!
//! | request | meaning here |
//! |---|---|
//! | JoinGroup | a heartbeat that reports the subscription and the owned partitions |
//! | SyncGroup | fetches the assignment |
//! | Heartbeat | tells the member to join when it can move towards its target |

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use klamm_model::TopicId;

use super::ConsumerGroup;
use crate::classic::{copy_protocols, rebalance_timeout_ms};
use crate::context::GroupContext;
use crate::modern::{Member, MemberChange, SUBSCRIPTION_BYTES_MAX};
use crate::record::embedded::{Assignment, CONSUMER, NamedPartitions, Subscription};
use crate::record::modern::{ClassicProfile, MemberProfile, Partition, Partitions};
use crate::reply::{JoinRefused, JoinResult, LeaveResult, SyncResult};
use crate::request::{Heartbeat, Join, LeavingMember, Sync};
use crate::{Catalog, Epoch, GroupError, MemberId, MigrationPolicy, MissingRequest};

impl ConsumerGroup {
    /// Handles JoinGroup.
    pub(crate) fn classic_join(
        &mut self,
        context: &mut GroupContext<'_>,
        join: &Join,
    ) -> Result<JoinResult, JoinRefused> {
        let refused = |error| JoinRefused::new(error, &join.member_id);
        let subscription = self.check_join(context, join).map_err(refused)?;
        let member_id = self.admit_classic(context, join)?;
        let profile = MemberProfile {
            instance_id: join.instance_id.clone(),
            rack: subscription.rack,
            client_id: join.client_id.clone(),
            client_host: join.client_host.clone(),
            topics: Arc::new(subscription.topics),
            pattern: String::new(),
            rebalance_timeout_ms: rebalance_timeout_ms(join),
            assignor: None,
            streams: None,
            classic: Some(ClassicProfile {
                session_timeout_ms: join.session_timeout_ms,
                protocols: copy_protocols(&join.protocols),
            }),
        };
        let has_changed = self.subscribe(context, &member_id, profile);
        self.update_epoch(context, MemberChange::needs_target_if(has_changed));
        self.update_target(context);
        let owned = by_id(&subscription.owned, &**context.catalog);
        self.reconcile(context, &member_id, Some(&owned));
        self.restart_session(context, &member_id);
        self.set_expected_request(context, &member_id, Some(MissingRequest::SyncGroup));
        Ok(JoinResult {
            member_id: member_id.to_string(),
            generation: self.members[&member_id].epoch().0,
            protocol_type: Some(CONSUMER.to_owned()),
            protocol_name: Some(join.protocols[0].name.clone()),
            leader: String::new(),
            skip_assignment: false,
            members: Vec::new(),
        })
    }

    /// Checks that the member could also be in a classic group with the other classic members.
    fn check_join(
        &self,
        context: &GroupContext<'_>,
        join: &Join,
    ) -> Result<Subscription, GroupError> {
        let inconsistent = GroupError::InconsistentGroupProtocol;
        if context.config.consumer.migration == MigrationPolicy::Disabled {
            return Err(inconsistent);
        }
        let room = self.check_room(context.config, &join.member_id, join.instance_id.as_deref());
        room.map_err(|refusal| refusal.error)?;
        let mut protocols = join.protocols.iter();
        let bytes = protocols
            .clone()
            .map(|protocol| protocol.name.len() + protocol.metadata.len() + 8);
        // The topics are stored twice: as names, and in the protocol.
        if bytes.sum::<usize>() > SUBSCRIPTION_BYTES_MAX / 2 {
            return Err(GroupError::UnknownServerError);
        }
        let has_shared =
            protocols.any(|protocol| self.members.all_support_protocol(&protocol.name));
        if join.protocol_type != CONSUMER || !has_shared {
            return Err(inconsistent);
        }
        Subscription::decode(&join.protocols[0].metadata).map_err(|_| inconsistent)
    }

    /// Finds or adds the member. A static member without an id takes the place of its instance.
    fn admit_classic(
        &mut self,
        context: &mut GroupContext<'_>,
        join: &Join,
    ) -> Result<MemberId, JoinRefused> {
        let instance_id = join.instance_id.as_deref();
        let member_id = match (join.member_id.as_str(), instance_id) {
            ("", _) => context
                .member_ids
                .next(instance_id.unwrap_or(&join.client_id)),
            (member_id, None) => MemberId::new(member_id),
            (member_id, Some(_)) => {
                let found = self.find(member_id, instance_id);
                return found.map_err(|refusal| JoinRefused::new(refusal.error, member_id));
            }
        };
        if join.member_id.is_empty() && instance_id.is_none() && join.requires_member_id {
            let error = GroupError::MemberIdRequired;
            return Err(JoinRefused::new(error, member_id.as_str()));
        }
        match instance_id
            .and_then(|id| self.members.static_member(id))
            .cloned()
        {
            Some(holder) => self.replace(context, &holder, &member_id),
            None => self.add(context, &member_id),
        }
        Ok(member_id)
    }

    /// Handles SyncGroup.
    pub(crate) fn classic_sync(
        &mut self,
        context: &mut GroupContext<'_>,
        sync: &Sync,
    ) -> Result<SyncResult, GroupError> {
        let instance_id = sync.instance_id.as_deref();
        let member_id = self.find_classic(&sync.member_id, instance_id, sync.generation)?;
        let member = &self.members[&member_id];
        let classic = member.profile().classic.as_ref();
        let protocol = classic.and_then(|classic| classic.protocols.first());
        let protocol = protocol.ok_or(GroupError::InconsistentGroupProtocol)?;
        let differs =
            |asked: &Option<String>, used| asked.as_ref().is_some_and(|asked| asked != used);
        if differs(&sync.protocol_type, CONSUMER) || differs(&sync.protocol_name, &protocol.name) {
            return Err(GroupError::InconsistentGroupProtocol);
        }
        if member.epoch() != self.target_epoch() && !member.is_revoking() {
            self.set_expected_request(context, &member_id, Some(MissingRequest::JoinGroup));
            return Err(GroupError::RebalanceInProgress);
        }
        let assignment = embedded_assignment(member, &protocol.metadata, &**context.catalog);
        self.set_expected_request(context, &member_id, None);
        self.restart_session(context, &member_id);
        Ok(SyncResult {
            protocol_type: sync.protocol_type.clone(),
            protocol_name: sync.protocol_name.clone(),
            assignment,
        })
    }

    /// Handles Heartbeat.
    pub(crate) fn classic_heartbeat(
        &mut self,
        context: &mut GroupContext<'_>,
        heartbeat: &Heartbeat,
    ) -> Result<(), GroupError> {
        let instance_id = heartbeat.instance_id.as_deref();
        let generation = heartbeat.generation;
        let member_id = self.find_classic(&heartbeat.member_id, instance_id, generation)?;
        self.restart_session(context, &member_id);
        self.update_epoch(context, MemberChange::None);
        self.update_target(context);
        let member = &self.members[&member_id];
        // Each rebalance interrupts an eager member, so it waits until all its partitions are free.
        let mut missing = member.target.iter();
        let is_blocked = missing.any(|partition| {
            member.owns_since(partition).is_none() && self.members.is_owned(partition)
        });
        let can_move = member.is_revoking() || (member.assignment().is_waiting && !is_blocked);
        if member.epoch() == self.target_epoch() && !can_move {
            return Ok(());
        }
        self.set_expected_request(context, &member_id, Some(MissingRequest::JoinGroup));
        Err(GroupError::RebalanceInProgress)
    }

    /// Handles LeaveGroup, with which administrators also remove members of the consumer protocol.
    pub(crate) fn classic_leave(
        &mut self,
        context: &mut GroupContext<'_>,
        leaving: Vec<LeavingMember>,
    ) -> Vec<LeaveResult> {
        let mut found = BTreeSet::new();
        let results = leaving.into_iter().map(|leaving| {
            let instance_id = leaving.instance_id.as_deref();
            let holder = instance_id.and_then(|id| self.members.static_member(id));
            let member_id = match holder {
                Some(holder) if leaving.member_id.is_empty() => holder.as_str(),
                _ => &leaving.member_id,
            };
            let outcome = self.find(member_id, instance_id).map(|id| found.insert(id));
            LeaveResult {
                error: outcome.err().map(|refusal| refusal.error),
                member_id: leaving.member_id,
                instance_id: leaving.instance_id,
            }
        });
        let results = results.collect();
        if !found.is_empty() {
            self.remove_all(context, &Vec::from_iter(found));
        }
        results
    }

    fn find_classic(
        &self,
        member_id: &str,
        instance_id: Option<&str>,
        generation: i32,
    ) -> Result<MemberId, GroupError> {
        let found = self.find(member_id, instance_id);
        let member_id = found.map_err(|refusal| refusal.error)?;
        match &self.members[&member_id] {
            member if !member.is_classic() => Err(GroupError::UnknownMemberId),
            member if member.epoch() != Epoch(generation) => Err(GroupError::IllegalGeneration),
            _ => Ok(member_id),
        }
    }
}

/// The assigned partitions of a member, in the format of its `subscription`.
pub(super) fn embedded_assignment(
    member: &Member<Partition>,
    subscription: &[u8],
    catalog: &dyn Catalog,
) -> Bytes {
    let assigned: Vec<_> = member.assignment().assigned.keys().collect();
    let topics = assigned.chunk_by(|a, b| a.0 == b.0).filter_map(|topic| {
        let numbers = topic.iter().map(|(_, number)| *number);
        Some((
            catalog.topic_name(topic[0].0)?.to_owned(),
            numbers.collect(),
        ))
    });
    Assignment::encode(&topics.collect(), subscription)
}

/// Replaces the names of topics by their ids. Partitions that do not exist are left out.
pub(super) fn by_id(partitions: &NamedPartitions, catalog: &dyn Catalog) -> Partitions {
    let partitions = partitions.iter().flat_map(|(name, numbers)| {
        let (id, count) = catalog.topic(name).unwrap_or((TopicId::ZERO, 0));
        let numbers = numbers
            .iter()
            .filter(move |number| (0..count).contains(number));
        numbers.map(move |number| (id, *number))
    });
    partitions.collect()
}
