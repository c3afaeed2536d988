//! Produce: checks and stages batches, and acknowledges them once they are replicated far enough.
//!
//! `acks` decides only when the response is sent: never (0), when the leader has written the
//! batches (1), or when they are below the high watermark and `min.insync.replicas` replicas have
//! written them (all). The path is the same.

mod admit;
mod pending;
mod transaction;

use klamm_data_plane::partition::AckWhen;
use klamm_metadata::acl::Operation;
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::ProduceRequest;

use self::admit::Admission;
use self::pending::{PartitionReply, PendingProduce};
use self::transaction::Transaction;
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

/// Stages every batch of the request, in order.
pub(crate) fn handle(mut call: Call, request: ProduceRequest) {
    let transaction = match Transaction::of(&call, &request) {
        Ok(transaction) => transaction,
        Err(error) => return refuse(call, &request, error),
    };
    let acks = Acks::of_wire(request.acks);
    if acks == Some(Acks::Zero) {
        call.exempt_time();
    }
    let admission = acks.map(|acks| Admission::new(&call, acks, transaction));
    let pending = PendingProduce::new(&call, &request);
    let mut part = 0;
    for topic in request.topics {
        let id = (call.version() >= TOPIC_IDS_FROM).then_some(topic.topic_id);
        let permitted = lookup::check_permission(&call, Operation::Write, id, &topic.name);
        for partition in topic.partitions {
            let found = permitted.and_then(|()| match id {
                Some(id) => lookup::by_id(&call.broker.shard, id, partition.index),
                None => lookup::by_name(&call.broker.shard, &topic.name, partition.index),
            });
            let outcome = match (found, &admission) {
                (Ok(found), Some(admission)) => {
                    admission.admit(&found, partition.records, &pending, part)
                }
                (Ok(_), None) => Err(PartitionReply::error(ErrorCode::InvalidRequiredAcks)),
                (Err(error), _) => Err(PartitionReply::error(error)),
            };
            match outcome {
                Ok(Some(reply)) => pending.staged(part, reply),
                // The batch waits for the coordinator of its transaction.
                Ok(None) => {}
                Err(reply) => pending.refused(part, reply),
            }
            part += 1;
        }
    }
    if let Some(admission) = admission {
        call.hold_back(admission.pause());
    }
    pending.await_acknowledgement(call, request.timeout_ms);
}

/// Sends the same error for every partition.
fn refuse(call: Call, request: &ProduceRequest, error: ErrorCode) {
    let pending = PendingProduce::new(&call, request);
    let parts: usize = request
        .topics
        .iter()
        .map(|topic| topic.partitions.len())
        .sum();
    for part in 0..parts {
        pending.refused(part, PartitionReply::error(error));
    }
    pending.await_acknowledgement(call, request.timeout_ms);
}
