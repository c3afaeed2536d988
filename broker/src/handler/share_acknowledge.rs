//! ShareAcknowledge: accepts, releases or rejects records of a share group, or renews their locks
//! (KIP-932). ShareFetch does the same before it reads.

use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

use klamm_coordinator::record::modern::Partition as PartitionKey;
use klamm_coordinator::share_partition::AcknowledgeType;
use klamm_coordinator::{GroupId, MemberId};
use klamm_data_plane::partition::Partition;
use klamm_data_plane::tasks;
use klamm_metadata::acl::{Operation, Resource};
use klamm_model::{Offset, PartitionIndex, TopicId};
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::StrBytes;
use klamm_protocol::messages::share::{
    AcknowledgedTopic, AcknowledgementBatch, CurrentLeader, NodeEndpoint, PartitionOutcome,
    ShareAcknowledgeRequest, ShareAcknowledgeResponse, TopicOutcome,
};

use super::cluster::LeaderHints;
use super::{groups, lookup, succession};
use crate::handler::call::Call;
use crate::sharing::{CLOSING_EPOCH, Failure, OPENING_EPOCH, Queue, Session, ShareSettings};

/// Member ids are UUIDs.
const MEMBER_ID_LENGTH_MAX: usize = 36;
/// Limit for a group id, which has to fit into the key of a record.
const GROUP_ID_LENGTH_MAX: usize = i16::MAX as usize;

/// The result of the acknowledgements of each partition.
pub(super) type Outcomes = BTreeMap<PartitionKey, Result<(), Failure>>;

pub(crate) fn handle(call: Call, request: ShareAcknowledgeRequest) {
    let epoch = request.share_session_epoch;
    let session =
        identify(&call, request.group_id, request.member_id).and_then(|key| match epoch {
            OPENING_EPOCH => Err((ErrorCode::InvalidShareSessionEpoch, None)),
            _ => (call.broker.sharing.continue_session(&key, epoch)).map_err(|error| (error, None)),
        });
    let session = match session {
        Ok(session) => session,
        Err(failure) => {
            let (error_code, error_message) = error_fields(&Err(failure));
            return call.reply(ShareAcknowledgeResponse {
                error_code,
                error_message,
                ..Default::default()
            });
        }
    };
    let settings = call.broker.sharing.settings(&session.group);
    let applied = AppliedAcknowledgements::apply(
        &call,
        (&session, &settings),
        &request.topics,
        request.is_renew_ack,
    );
    if epoch == CLOSING_EPOCH {
        session.close();
    }
    tasks::spawn(async move {
        let outcomes = applied.stored().await;
        let misdirected = outcomes
            .iter()
            .filter(|(_, outcome)| is_wrong_leader(outcome));
        let mut leaders =
            CurrentLeaders::of(&call, misdirected.map(|(key, _)| *key).collect()).await;
        let partitions = outcomes.iter().map(|(key, outcome)| {
            let (error_code, error_message) = error_fields(outcome);
            let current_leader = leaders.take(*key);
            (
                key.0,
                PartitionOutcome {
                    partition_index: key.1,
                    error_code,
                    error_message,
                    current_leader,
                },
            )
        });
        let topics = groups::gather(partitions).into_iter();
        call.reply(ShareAcknowledgeResponse {
            acquisition_lock_timeout_ms: groups::millis(settings.rules.lock_duration),
            responses: topics
                .map(|(topic_id, partitions)| TopicOutcome {
                    topic_id,
                    partitions,
                })
                .collect(),
            node_endpoints: leaders.endpoints,
            ..Default::default()
        });
    });
}

/// Checks the group and the member of a request.
pub(super) fn identify(
    call: &Call,
    group: Option<StrBytes>,
    member: Option<StrBytes>,
) -> Result<(GroupId, MemberId), Failure> {
    groups::check_level(call).map_err(|why| (ErrorCode::UnsupportedVersion, Some(why)))?;
    let group = group.filter(|id| id.len() <= GROUP_ID_LENGTH_MAX);
    let group = group.ok_or_else(|| invalid("the group id is missing or too long"))?;
    (call.rights.check(Operation::Read, Resource::group(&group))).map_err(|error| (error, None))?;
    let member = member.filter(|id| (1..=MEMBER_ID_LENGTH_MAX).contains(&id.len()));
    let member = member.ok_or_else(|| invalid("the member id must have 1 to 36 characters"))?;
    Ok((GroupId::new(&group), MemberId::new(&member)))
}

/// A partition that this broker leads, and that the client may read.
pub(super) fn led_partition(
    call: &Call,
    (topic, index): PartitionKey,
) -> Result<Rc<Partition>, ErrorCode> {
    lookup::check_permission(call, Operation::Read, Some(topic), "")?;
    let partition = lookup::by_id(&call.broker.shard, topic, index)?;
    let leads = partition.driver().is_leader();
    leads
        .then_some(partition)
        .ok_or(ErrorCode::NotLeaderOrFollower)
}

/// Acknowledgements that have been applied, each with the store that it waits for.
pub(super) struct AppliedAcknowledgements(Vec<(PartitionKey, Result<PendingStore, Failure>)>);

type PendingStore = (Rc<Queue>, u64);

impl AppliedAcknowledgements {
    pub(super) fn apply(
        call: &Call,
        (session, settings): (&Session, &ShareSettings),
        topics: &[AcknowledgedTopic],
        renews: bool,
    ) -> Self {
        let apply = |key, batches| {
            let acknowledgements = acknowledgements(batches, renews)?;
            led_partition(call, key).map_err(|error| (error, None))?;
            if !settings.allows_renewal
                && acknowledgements
                    .iter()
                    .any(|(_, ack_type)| *ack_type == AcknowledgeType::Renew)
            {
                let message =
                    "this group does not allow to renew locks: see share.renew.acknowledge.enable";
                return Err((ErrorCode::InvalidRecordState, Some(message.to_owned())));
            }
            let queue = call
                .broker
                .sharing
                .queue(&session.group, key)
                .ok_or_else(Queue::not_acquired)?;
            let store = queue.acknowledge(&session.member, &acknowledgements, settings)?;
            for (offsets, ack_type) in acknowledgements {
                let count = offsets.end.since(offsets.start).unsigned_abs();
                call.broker.shard.counters().share_verdicts[ack_type as usize].add(count);
            }
            Ok((queue, store))
        };
        let partitions = topics.iter().flat_map(|topic| {
            let partitions = topic.partitions.iter();
            partitions.map(|one| {
                (
                    (topic.topic_id, one.partition_index),
                    one.acknowledgement_batches.as_slice(),
                )
            })
        });
        let partitions = partitions.filter(|(_, batches)| !batches.is_empty());
        Self(
            partitions
                .map(|(key, batches)| (key, apply(key, batches)))
                .collect(),
        )
    }

    /// Waits until all are stored.
    pub(super) async fn stored(self) -> Outcomes {
        let mut outcomes = Outcomes::new();
        for (key, applied) in self.0 {
            let outcome = match applied {
                Ok((queue, store)) => queue.stored(store).await.map_err(|error| (error, None)),
                Err(failure) => Err(failure),
            };
            // A partition may be named twice.
            if !matches!(outcomes.get(&key), Some(Err(_))) {
                outcomes.insert(key, outcome);
            }
        }
        outcomes
    }
}

fn acknowledgements(
    batches: &[AcknowledgementBatch],
    renews: bool,
) -> Result<Vec<(Range<Offset>, AcknowledgeType)>, Failure> {
    let mut acknowledgements: Vec<(Range<Offset>, AcknowledgeType)> =
        Vec::with_capacity(batches.len());
    for batch in batches {
        let lowest = acknowledgements
            .last()
            .map_or(0, |(offsets, _)| offsets.end.get());
        let (first, last, types) = (
            batch.first_offset,
            batch.last_offset,
            &batch.acknowledge_types,
        );
        if first < lowest || last < first || last == i64::MAX {
            return Err(invalid(
                "the offsets of acknowledgements must ascend, and must not overlap",
            ));
        }
        let step = match types.len() as i64 {
            1 => last - first + 1,
            count if count == last - first + 1 => 1,
            _ => {
                return Err(invalid(
                    "a batch needs one type of acknowledgement, or one for each offset",
                ));
            }
        };
        let mut next = Offset::new(first);
        for same in types.chunk_by(|a, b| a == b) {
            let ack_type = match same[0] {
                0 | 1 => AcknowledgeType::Accept,
                2 => AcknowledgeType::Release,
                3 => AcknowledgeType::Reject,
                4 if renews => AcknowledgeType::Renew,
                _ => {
                    return Err(invalid(
                        "a type of acknowledgement is unknown, or renews without IsRenewAck",
                    ));
                }
            };
            let end = next.plus(step * same.len() as i64);
            acknowledgements.push((std::mem::replace(&mut next, end)..end, ack_type));
        }
    }
    Ok(acknowledgements)
}

pub(super) fn invalid(message: &str) -> Failure {
    (ErrorCode::InvalidRequest, Some(message.to_owned()))
}

/// The error code and the message of a response.
pub(super) fn error_fields(outcome: &Result<(), Failure>) -> (i16, Option<StrBytes>) {
    match outcome {
        Ok(()) => (0, None),
        Err((error, message)) => {
            let message = message
                .clone()
                .unwrap_or_else(|| error.message().to_owned());
            (error.code(), Some(message.into()))
        }
    }
}

pub(super) fn is_wrong_leader(outcome: &Result<(), Failure>) -> bool {
    matches!(outcome, Err((ErrorCode::NotLeaderOrFollower, _)))
}

/// The leaders of the partitions for which a client has asked the wrong broker.
pub(super) struct CurrentLeaders {
    leaders: BTreeMap<PartitionKey, CurrentLeader>,
    pub(super) endpoints: Vec<NodeEndpoint>,
}

impl CurrentLeaders {
    /// Waits for [elections](succession) that are going on.
    pub(super) async fn of(call: &Call, misdirected: Vec<(TopicId, i32)>) -> Self {
        let (shard, mut hints) = (&call.broker.shard, LeaderHints::default());
        let is_open = || {
            misdirected
                .iter()
                .any(|key| succession::is_open_for(shard, key.0, PartitionIndex(key.1)))
        };
        if is_open() {
            succession::ended(is_open).await;
        }
        let leaders = misdirected.into_iter().map(|key| {
            let hint = hints.add(shard, call.origin(), key.0, PartitionIndex(key.1));
            let (leader_id, leader_epoch) =
                hint.map_or((-1, -1), |hint| (hint.leader_id, hint.leader_epoch));
            (
                key,
                CurrentLeader {
                    leader_id,
                    leader_epoch,
                },
            )
        });
        let leaders = leaders.collect();
        let endpoints = hints.into_endpoints().into_iter().map(|one| NodeEndpoint {
            node_id: one.node_id,
            host: one.host,
            port: one.port,
            rack: one.rack,
        });
        Self {
            leaders,
            endpoints: endpoints.collect(),
        }
    }

    pub(super) fn take(&mut self, key: PartitionKey) -> CurrentLeader {
        self.leaders.remove(&key).unwrap_or_default()
    }
}
