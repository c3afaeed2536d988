//! Produce: checks and stages batches, and acknowledges them once they are replicated far enough.
//!
//! `acks` decides only when the response is sent: never (0), when the leader has written the
//! batches (1), or when they are below the high watermark and `min.insync.replicas` replicas have
//! written them (all). The path is the same.

mod admit;
mod mirrored;
mod pending;
mod schemas;
mod transaction;
mod validation;

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use klamm_data_plane::counters::zones::Transfer;
use klamm_data_plane::net::watchdog::REPLICAS_FOR_TAKEOVER;
use klamm_data_plane::partition::{AckWhen, Partition};
use klamm_data_plane::tasks;
use klamm_metadata::RelayMode;
use klamm_metadata::acl::Operation;
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::{ProduceRequest, ProduceTopic};

use self::admit::Admission;
use self::pending::{PartitionReply, PendingProduce};
use self::schemas::CheckedRequest;
use self::transaction::Transaction;
pub(super) use self::validation::inflated_bytes_max;
use self::validation::{Validator, Verdict};
use crate::handler::call::Call;
use crate::handler::lookup;

/// The first version in which requests and responses name topics by id only (KIP-516).
const TOPIC_IDS_FROM: i16 = 13;

/// When a producer wants its response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Acks {
    /// The producer wants no response.
    Zero,
    One,
    All,
}

impl Acks {
    fn of_wire(acks: i16) -> Option<Self> {
        match acks {
            0 => Some(Self::Zero),
            1 => Some(Self::One),
            -1 => Some(Self::All),
            _ => None,
        }
    }

    fn when(self) -> AckWhen {
        match self {
            Self::Zero | Self::One => AckWhen::Written,
            Self::All => AckWhen::Held,
        }
    }
}

/// The records for one partition of a request.
struct IncomingBatch {
    partition: Result<Rc<Partition>, ErrorCode>,
    records: Option<Bytes>,
    /// `None` unless a worker, or the check of schema ids, has validated the records.
    verdict: Option<Verdict>,
}

/// Stages every batch of the request, in order.
pub(crate) fn handle(call: Call, request: ProduceRequest) {
    let transaction = match Transaction::of(&call, &request) {
        Ok(transaction) => transaction,
        Err(error) => return refuse(call, &request, error),
    };
    let acks = Acks::of_wire(request.acks);
    let timeout_ms = request.timeout_ms;
    if acks == Some(Acks::Zero) {
        call.exempt_time();
    }
    let pending = PendingProduce::new(&request);
    let is_bulk = call.version() < ProduceRequest::BATCHES_FROM
        || validation::is_bulk(&request) && call.broker.shard.net.workers.exist();
    let mut batches = look_up(&call, request.topics);
    if schemas::are_checked(&batches) {
        let request = CheckedRequest {
            call,
            batches,
            is_bulk,
            extra_time: Duration::ZERO,
        };
        return request.validate(move |request| {
            if acks != Some(Acks::Zero) {
                request.call.add_time(request.extra_time);
            }
            stage(
                request.call,
                request.batches,
                (acks, transaction),
                pending,
                timeout_ms,
            );
        });
    }
    if !is_bulk {
        return stage(call, batches, (acks, transaction), pending, timeout_ms);
    }
    // The batches of later requests must not overtake these.
    let hold = call.slot.connection().hold();
    let tasks = batches.iter();
    let tasks = tasks.map(|batch| (batch.partition.as_deref().ok(), batch.records.clone()));
    let validating = Validator::new(&call).on_worker(&call, tasks.collect());
    tasks::spawn(async move {
        let (verdicts, took) = validating.await;
        for (batch, verdict) in batches.iter_mut().zip(verdicts) {
            batch.verdict = verdict;
        }
        if acks != Some(Acks::Zero) {
            call.add_time(took);
        }
        stage(call, batches, (acks, transaction), pending, timeout_ms);
        drop(hold);
    });
}

/// Finds the partition of each batch, if the client may write to it.
fn look_up(call: &Call, topics: Vec<ProduceTopic>) -> Vec<IncomingBatch> {
    let shard = &call.broker.shard;
    let mut batches = Vec::with_capacity(topics.iter().map(|topic| topic.partitions.len()).sum());
    for topic in topics {
        let id = (call.version() >= TOPIC_IDS_FROM).then_some(topic.topic_id);
        let permitted = lookup::check_permission(call, Operation::Write, id, &topic.name);
        for partition in topic.partitions {
            batches.push(IncomingBatch {
                partition: permitted.and_then(|()| match id {
                    Some(id) => lookup::open_by_id(shard, id, partition.index),
                    None => lookup::open_by_name(shard, &topic.name, partition.index),
                }),
                records: partition.records,
                verdict: None,
            });
        }
    }
    batches
}

/// Stages the batches, and lets the request wait for their acknowledgement. `acks` is `None` if the
/// request has an invalid value.
fn stage(
    mut call: Call,
    batches: Vec<IncomingBatch>,
    (acks, transaction): (Option<Acks>, Option<Transaction>),
    pending: Rc<PendingProduce>,
    timeout_ms: i32,
) {
    let admission = acks.map(|acks| Admission::new(&call, acks, transaction));
    let shard = &call.broker.shard;
    let class = shard.traffic_class(call.slot.connection(), Transfer::Produce, "");
    let mut waits_for_relay = false;
    for (part, batch) in batches.into_iter().enumerate() {
        let outcome = match (batch.partition, &admission) {
            (Ok(partition), Some(admission)) => {
                if partition.holder_count() < REPLICAS_FOR_TAKEOVER {
                    call.slot.connection().watched.spare();
                }
                waits_for_relay |= partition.relay_mode() == RelayMode::All;
                // The size as it has arrived: a batch that is refused or recompressed has travelled all the same.
                let bytes = batch.records.as_ref().map_or(0, Bytes::len);
                shard.count_client_bytes(&partition, class, bytes as u64);
                admission.admit(&partition, batch.records, batch.verdict, &pending, part)
            }
            (Ok(_), None) => Err(PartitionReply::error(ErrorCode::InvalidRequiredAcks)),
            (Err(error), _) => Err(PartitionReply::error(error)),
        };
        match outcome {
            Ok(Some(reply)) => pending.staged(part, reply),
            // The batch waits for the coordinator of its transaction, or for a mirror.
            Ok(None) => {}
            Err(reply) => pending.refused(part, reply),
        }
    }
    if let Some(admission) = admission {
        call.hold_back(admission.pause());
    }
    if waits_for_relay && acks == Some(Acks::All) {
        call.slot.count_by_bytes();
    }
    pending.await_acknowledgement(call, timeout_ms);
}

/// Sends the same error for every partition.
fn refuse(call: Call, request: &ProduceRequest, error: ErrorCode) {
    let pending = PendingProduce::new(request);
    for part in 0..request.partition_count() {
        pending.refused(part, PartitionReply::error(error));
    }
    pending.await_acknowledgement(call, request.timeout_ms);
}
