//! TxnOffsetCommit: stores a group's offsets as part of a transaction (KIP-98, KIP-447).

use klamm_control_plane::coordinator::offsets_partition;
use klamm_control_plane::coordinator::transactions::Enlistments;
use klamm_coordinator::reply::TopicResult;
use klamm_coordinator::request::{OffsetCommit, TxnOffsetCommit};
use klamm_coordinator::transactions::{TransactionError, TransactionVersion};
use klamm_coordinator::{GroupError, Reply, Request};
use klamm_mirror_service::Purpose;
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::offset_commit_response::OffsetCommitResponseTopic;
use klamm_protocol::messages::{TxnOffsetCommitRequest, TxnOffsetCommitResponse};

use super::groups;
use super::offset_commit::{self, PermittedCommit};
use crate::handler::call::Call;
use crate::handler::transactions::{self, EnlistErrors};

/// The first version in which the group's coordinator adds the offsets to the transaction (KIP-890).
const ADDS_OFFSETS_FROM: i16 = 5;
/// The first version whose clients know TRANSACTION_ABORTABLE.
const ABORTABLE_FROM: i16 = 4;
/// The first version that names topics by id, and whose clients know GROUP_ID_NOT_FOUND (KIP-1319).
const TOPIC_IDS_FROM: i16 = 6;

pub(crate) fn handle(call: Call, request: TxnOffsetCommitRequest) {
    if let Err(error) = transactions::check_permission(&call, &request.transactional_id) {
        let topics = request.topics.iter();
        let topics = topics.map(|topic| offset_commit::refuse(topic, error));
        return reply(call, topics.collect());
    }
    let by_id = call.version() >= TOPIC_IDS_FROM;
    let mut wanted = PermittedCommit::of(&call, &request.group_id, request.topics, by_id);
    if wanted.topics.is_empty() {
        return reply(call, wanted.refused);
    }
    let producer = transactions::producer(request.producer_id, request.producer_epoch);
    let commit = TxnOffsetCommit {
        producer,
        commit: OffsetCommit {
            group_id: request.group_id.to_string(),
            generation: request.generation_id,
            member_id: request.member_id.to_string(),
            instance_id: groups::owned(request.group_instance_id.as_ref()),
            retention_time_ms: None,
            only_missing: false,
            knows_member_epochs: by_id,
            topics: std::mem::take(&mut wanted.topics),
        },
    };
    let transactional_id = request.transactional_id.to_string();
    match call
        .broker
        .mirrors
        .admission(&request.group_id, Purpose::Commit)
    {
        None => enlist(call, wanted, commit, &transactional_id),
        Some(admission) => groups::after(call, admission, move |call, admitted| match admitted {
            Ok(()) => enlist(call, wanted, commit, &transactional_id),
            Err(error) => answer(call, wanted, &Err(error)),
        }),
    }
}

/// Adds the offsets to the transaction, and commits them.
fn enlist(call: Call, wanted: PermittedCommit, commit: TxnOffsetCommit, transactional_id: &str) {
    let Some(partition) = offsets_partition(&call.broker.shard, &commit.commit.group_id) else {
        let refused = Err(GroupError::NotCoordinator);
        return answer(call, wanted, &refused);
    };
    let version = match call.version() >= ADDS_OFFSETS_FROM {
        true => TransactionVersion::V2,
        false => TransactionVersion::V1,
    };
    let coordinators = call.broker.coordinators.clone();
    let enlisting = coordinators.clone();
    let producer = commit.producer;
    let resume = move |enlisted: Result<(), TransactionError>| {
        if let Err(error) = enlisted {
            let errors = EnlistErrors {
                abortable: call.version() >= ABORTABLE_FROM,
                concurrent: call.version() >= ADDS_OFFSETS_FROM,
                retriable: ErrorCode::CoordinatorLoadInProgress,
            };
            return reply(call, wanted.refused_by(errors.code(error)));
        }
        coordinators.request(Request::TxnOffsetCommit(commit), move |reply| {
            let Reply::TxnOffsetCommit(result) = reply else {
                unreachable!("a commit is answered as one")
            };
            answer(call, wanted, &result);
        });
    };
    Enlistments::add(
        &enlisting,
        &partition,
        transactional_id,
        producer,
        version,
        Box::new(resume),
    );
}

fn answer(call: Call, wanted: PermittedCommit, result: &Result<Vec<TopicResult>, GroupError>) {
    reply(call, wanted.answered(result));
}

fn reply(call: Call, topics: Vec<OffsetCommitResponseTopic>) {
    call.reply(TxnOffsetCommitResponse {
        topics,
        ..TxnOffsetCommitResponse::default()
    });
}
