//! The classic side of a [change of protocol](crate::consumer).

use bytes::Bytes;

use super::member::Member;
use super::{ClassicGroup, State};
use crate::context::GroupContext;
use crate::record::embedded::CONSUMER;
use crate::record::group_record;
use crate::request::Protocol;
use crate::{GroupId, LogRecord, MemberId};

/// The state that a classic member keeps when its group changes its type.
#[derive(Debug)]
pub(crate) struct MigratingMember {
    pub(crate) id: MemberId,
    pub(crate) instance_id: Option<String>,
    pub(crate) client_id: String,
    pub(crate) client_host: String,
    pub(crate) rebalance_timeout_ms: i32,
    pub(crate) session_timeout_ms: i32,
    /// The supported protocols, beginning with the one that the member uses.
    pub(crate) protocols: Vec<Protocol>,
    pub(crate) assignment: Bytes,
}

impl ClassicGroup {
    pub(crate) fn generation(&self) -> i32 {
        self.generation
    }

    pub(crate) fn migrating_members(&self) -> impl Iterator<Item = MigratingMember> {
        self.members.values().map(|member| {
            let mut protocols = member.protocols.clone();
            protocols.sort_by_key(|protocol| Some(&protocol.name) != self.protocol_name.as_ref());
            MigratingMember {
                id: member.id.clone(),
                instance_id: member.instance_id.clone(),
                client_id: member.client_id.clone(),
                client_host: member.client_host.clone(),
                rebalance_timeout_ms: member.rebalance_timeout_ms,
                session_timeout_ms: member.session_timeout_ms,
                protocols,
                assignment: member.assignment.clone(),
            }
        })
    }

    /// A stable group with the members of a consumer group. Their sessions begin again.
    pub(crate) fn downgraded(
        context: &mut GroupContext<'_>,
        id: GroupId,
        generation: i32,
        members: Vec<MigratingMember>,
    ) -> Self {
        let mut group = Self::new(id, Some(context.now.wall));
        for member in members {
            group.insert_restored(Member::from(member));
        }
        group.state = State::Stable;
        group.generation = generation;
        group.protocol_type = Some(CONSUMER.to_owned());
        group.protocol_name = group.select_protocol();
        group.leader = group.members.keys().next().cloned();
        group.subscribed_topics = group.parse_subscriptions();
        group.resume(context);
        group
    }

    /// The record of a group that was just converted. If the group has to rebalance, the record has
    /// no leader, so that a coordinator that loads it begins the rebalance again.
    pub(crate) fn converted_record(&self) -> LogRecord {
        let mut metadata = self.metadata(|member| member.assignment.clone());
        metadata.leader.take_if(|_| self.state != State::Stable);
        group_record(self.id.as_str(), Some(&metadata))
    }
}

impl From<MigratingMember> for Member {
    fn from(member: MigratingMember) -> Self {
        Self {
            id: member.id,
            instance_id: member.instance_id,
            client_id: member.client_id,
            client_host: member.client_host,
            rebalance_timeout_ms: member.rebalance_timeout_ms,
            session_timeout_ms: member.session_timeout_ms,
            protocols: member.protocols,
            assignment: member.assignment,
            is_new: false,
            joining: None,
            syncing: None,
            replacing: None,
        }
    }
}
