//! ShareAcknowledge: accepts, releases or rejects records of a share group, or renews their locks
//! (KIP-932). ShareFetch does the same before it reads.

use std::collections::BTreeMap;
use std::rc::Rc;

use klamm_coordinator::record::modern::Partition as PartitionKey;
use klamm_coordinator::share_partition::{AcknowledgeType, Acknowledgement};
use klamm_coordinator::{GroupId, MemberId};
use klamm_data_plane::partition::Partition;
use klamm_data_plane::tasks;
use klamm_metadata::acl::{Operation, Resource};
use klamm_model::{Offset, PartitionIndex};
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::StrBytes;
use klamm_protocol::messages::share::{
    AcknowledgedTopic, AcknowledgementBatch, CurrentLeader, NodeEndpoint, PartitionOutcome,
    ShareAcknowledgeRequest, ShareAcknowledgeResponse, TopicOutcome,
};

use super::cluster::LeaderHints;
use super::{groups, lookup, succession};
use crate::handler::call::Call;
use crate::sharing::{
    CLOSING_EPOCH, OPENING_EPOCH, Queue, Session, ShareError, ShareSettings, StoreNumber,
};

/// Member ids are UUIDs.
const MEMBER_ID_LENGTH_MAX: usize = 36;
/// Limit for a group id, which has to fit into the key of a record.
const GROUP_ID_LENGTH_MAX: usize = i16::MAX as usize;

/// The result of the acknowledgements of each partition.
pub(super) type Outcomes = BTreeMap<PartitionKey, Result<(), ShareError>>;

pub(crate) fn handle(call: Call, request: ShareAcknowledgeRequest) {
    // 1. Check the member's permission and its session, before any record changes. This also advances the session's
    //    epoch, and cancels its waiting fetch.
    let session = match session_of(&call, &request) {
        Ok(session) => session,
        Err(error) => {
            let (error_code, error_message) = error_fields(&Err(error));
            return call.reply(ShareAcknowledgeResponse {
                error_code,
                error_message,
                ..Default::default()
            });
        }
    };

    // 2. Apply the acknowledgements in memory. This happens before the task is spawned, so a member's requests
    //    take effect in their order.
    let settings = call.broker.sharing.settings(&session.group);
    let acknowledger = Acknowledger {
        call: &call,
        session: &session,
        settings: &settings,
        is_renew_ack: request.is_renew_ack,
    };
    let applied = acknowledger.apply(&request.topics);

    // 3. Close the session only after that. Closing releases the member's locks, which step 2 needs.
    if request.share_session_epoch == CLOSING_EPOCH {
        session.close();
    }

    // 4. Respond only when the coordinator has stored the result. Otherwise a new leader could deliver records
    //    again whose acceptance was confirmed.
    tasks::spawn(async move {
        let outcomes = applied.wait_until_stored().await;
        respond(call, &settings, &outcomes).await;
    });
}

fn session_of(call: &Call, request: &ShareAcknowledgeRequest) -> Result<Rc<Session>, ShareError> {
    let key = identify(call, request.group_id.clone(), request.member_id.clone())?;
    match request.share_session_epoch {
        // Only ShareFetch can open a session.
        OPENING_EPOCH => Err(ErrorCode::InvalidShareSessionEpoch.into()),
        epoch => Ok(call.broker.sharing.continue_session(&key, epoch)?),
    }
}

async fn respond(call: Call, settings: &ShareSettings, outcomes: &Outcomes) {
    let misdirected = outcomes
        .iter()
        .filter(|(_, outcome)| is_wrong_leader(outcome));
    let mut leaders = CurrentLeaders::find(&call, misdirected.map(|(key, _)| *key).collect()).await;
    let partitions = outcomes.iter().map(|(&key, outcome)| {
        let (topic_id, partition_index) = key;
        let (error_code, error_message) = error_fields(outcome);
        let partition = PartitionOutcome {
            partition_index,
            error_code,
            error_message,
            current_leader: leaders.take(key),
        };
        (topic_id, partition)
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
}

/// Checks the group and the member of a request.
pub(super) fn identify(
    call: &Call,
    group: Option<StrBytes>,
    member: Option<StrBytes>,
) -> Result<(GroupId, MemberId), ShareError> {
    groups::check_level(call)
        .map_err(|reason| ShareError::new(ErrorCode::UnsupportedVersion, reason))?;
    let group = group.filter(|id| id.len() <= GROUP_ID_LENGTH_MAX);
    let group = group.ok_or_else(|| invalid("the group id is missing or too long"))?;
    call.rights
        .check(Operation::Read, Resource::group(&group))?;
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

/// Applies the acknowledgements of one request.
pub(super) struct Acknowledger<'a> {
    pub(super) call: &'a Call,
    pub(super) session: &'a Session,
    pub(super) settings: &'a ShareSettings,
    /// Whether the request says that it renews locks.
    pub(super) is_renew_ack: bool,
}

/// For each partition of a request: the store that its acknowledgements wait for, or why they were refused.
pub(super) struct AppliedAcknowledgements(Vec<(PartitionKey, Result<PendingStore, ShareError>)>);

struct PendingStore {
    queue: Rc<Queue>,
    number: StoreNumber,
}

impl Acknowledger<'_> {
    /// Each partition succeeds or fails by itself. All are applied before any wait, so their stores run together.
    pub(super) fn apply(&self, topics: &[AcknowledgedTopic]) -> AppliedAcknowledgements {
        let mut applied = Vec::new();
        for topic in topics {
            for partition in &topic.partitions {
                let key = (topic.topic_id, partition.partition_index);
                let batches = &partition.acknowledgement_batches;
                if !batches.is_empty() {
                    applied.push((key, self.apply_to_partition(key, batches)));
                }
            }
        }
        AppliedAcknowledgements(applied)
    }

    fn apply_to_partition(
        &self,
        key: PartitionKey,
        batches: &[AcknowledgementBatch],
    ) -> Result<PendingStore, ShareError> {
        let broker = &self.call.broker;
        let acknowledgements = self.parse(batches)?;
        // Check the leadership before looking for the queue, so that a former leader names its successor.
        led_partition(self.call, key)?;
        let is_renewal = |ack: &Acknowledgement| ack.ack_type == AcknowledgeType::Renew;
        if !self.settings.allows_renewal && acknowledgements.iter().any(is_renewal) {
            let message =
                "this group does not allow to renew locks: see share.renew.acknowledge.enable";
            return Err(ShareError::new(ErrorCode::InvalidRecordState, message));
        }
        // A missing queue is not opened: locks are not stored, so a new queue would have none to acknowledge.
        let queue = broker
            .sharing
            .queue(&self.session.group, key)
            .ok_or_else(Queue::not_acquired)?;
        let number = queue.acknowledge(&self.session.member, &acknowledgements, self.settings)?;
        for Acknowledgement { offsets, ack_type } in acknowledgements {
            let count = offsets.end.since(offsets.start).unsigned_abs();
            broker.shard.counters().share_acknowledgements[ack_type as usize].add(count);
        }
        Ok(PendingStore { queue, number })
    }

    /// Converts the batches of one partition to sorted ranges that do not overlap.
    fn parse(&self, batches: &[AcknowledgementBatch]) -> Result<Vec<Acknowledgement>, ShareError> {
        let mut acknowledgements: Vec<Acknowledgement> = Vec::with_capacity(batches.len());
        for batch in batches {
            let lowest = acknowledgements
                .last()
                .map_or(0, |previous| previous.offsets.end.get());
            let first = batch.first_offset;
            let last = batch.last_offset;
            if first < lowest || last < first || last == i64::MAX {
                return Err(invalid(
                    "the offsets of acknowledgements must ascend, and must not overlap",
                ));
            }
            let offsets_per_type = match batch.acknowledge_types.len() as i64 {
                1 => last - first + 1,
                count if count == last - first + 1 => 1,
                _ => {
                    return Err(invalid(
                        "a batch needs one type of acknowledgement, or one for each offset",
                    ));
                }
            };
            let mut start = Offset::new(first);
            for equal_types in batch.acknowledge_types.chunk_by(|a, b| a == b) {
                let ack_type = self.parse_type(equal_types[0])?;
                let end = start.plus(offsets_per_type * equal_types.len() as i64);
                acknowledgements.push(Acknowledgement {
                    offsets: start..end,
                    ack_type,
                });
                start = end;
            }
        }
        Ok(acknowledgements)
    }

    fn parse_type(&self, code: i8) -> Result<AcknowledgeType, ShareError> {
        match code {
            // 0 marks a gap: an offset without a record.
            0 | 1 => Ok(AcknowledgeType::Accept),
            2 => Ok(AcknowledgeType::Release),
            3 => Ok(AcknowledgeType::Reject),
            4 if self.is_renew_ack => Ok(AcknowledgeType::Renew),
            _ => Err(invalid(
                "a type of acknowledgement is unknown, or renews without IsRenewAck",
            )),
        }
    }
}

impl AppliedAcknowledgements {
    pub(super) async fn wait_until_stored(self) -> Outcomes {
        let mut outcomes = Outcomes::new();
        for (key, applied) in self.0 {
            let outcome = match applied {
                Ok(PendingStore { queue, number }) => queue
                    .wait_until_stored(number)
                    .await
                    .map_err(ShareError::from),
                Err(error) => Err(error),
            };
            // A request may name a partition twice. A later success must not hide an error.
            if !matches!(outcomes.get(&key), Some(Err(_))) {
                outcomes.insert(key, outcome);
            }
        }
        outcomes
    }
}

pub(super) fn invalid(message: &str) -> ShareError {
    ShareError::new(ErrorCode::InvalidRequest, message)
}

/// The error code and the message of a response.
pub(super) fn error_fields(outcome: &Result<(), ShareError>) -> (i16, Option<StrBytes>) {
    match outcome {
        Ok(()) => (0, None),
        Err(ShareError { code, message }) => {
            let message = message.clone().unwrap_or_else(|| code.message().to_owned());
            (code.code(), Some(message.into()))
        }
    }
}

pub(super) fn is_wrong_leader(outcome: &Result<(), ShareError>) -> bool {
    outcome
        .as_ref()
        .is_err_and(|error| error.code == ErrorCode::NotLeaderOrFollower)
}

/// The leaders of the partitions for which a client has asked the wrong broker.
pub(super) struct CurrentLeaders {
    leaders: BTreeMap<PartitionKey, CurrentLeader>,
    pub(super) endpoints: Vec<NodeEndpoint>,
}

impl CurrentLeaders {
    /// Looks up the leaders, after waiting for running [elections](succession).
    pub(super) async fn find(call: &Call, misdirected: Vec<PartitionKey>) -> Self {
        let shard = &call.broker.shard;
        let mut hints = LeaderHints::default();
        let is_electing = || {
            misdirected
                .iter()
                .any(|key| succession::is_open_for(shard, key.0, PartitionIndex(key.1)))
        };
        if is_electing() {
            succession::ended(is_electing).await;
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
        let endpoints = hints
            .into_endpoints()
            .into_iter()
            .map(|endpoint| NodeEndpoint {
                node_id: endpoint.node_id,
                host: endpoint.host,
                port: endpoint.port,
                rack: endpoint.rack,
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
