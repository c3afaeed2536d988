//! Loads and stores the state of a queue at its group's coordinator, on this broker or another.

use std::time::Duration;

use klamm_control_plane::coordinator::place_of;
use klamm_coordinator::request::ShareAction;
use klamm_coordinator::share_partition::SharePartitionState;
use klamm_coordinator::{GroupError, OFFSETS_TOPIC, Reply, Request};
use klamm_data_plane::peer::{self, Answer, Group, ShareState};
use klamm_protocol::ErrorCode;
use tokio::sync::oneshot;

use super::{Queue, ShareQueues, WRITE_TIMEOUT};

/// The pause before the next attempt, unless a leader becomes known earlier.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Loads the state in a new generation, which fences the stores of all earlier queues.
pub(super) async fn load(queue: &Queue) -> Result<SharePartitionState, ErrorCode> {
    Ok(send_with_retries(queue, None).await?.unwrap_or_default())
}

/// Stores a state. Returns when a majority of the coordinator's replicas has written it.
pub(super) async fn save(queue: &Queue, state: SharePartitionState) -> Result<(), ErrorCode> {
    send_with_retries(queue, Some(state)).await.map(drop)
}

/// Retries until the coordinator has decided, or the queue has ended. As between brokers, a request without a
/// state is a load. Repeating a store is safe, because the coordinator ignores all but the highest sequence.
///
/// The returned error is meant for the queue's members.
async fn send_with_retries(
    queue: &Queue,
    state: Option<SharePartitionState>,
) -> Result<Option<SharePartitionState>, ErrorCode> {
    let sharing = &queue.sharing;
    loop {
        queue.check()?;
        let attempt = tokio::time::timeout(WRITE_TIMEOUT, attempt(queue, state.clone()));
        match attempt.await.unwrap_or(Err(ErrorCode::RequestTimedOut)) {
            Ok(loaded) => return Ok(loaded),
            // Another leader or an administrator has taken over the state. This error makes members look up the
            // leader, and their next fetch there uses a queue with the current state.
            Err(ErrorCode::FencedLeaderEpoch | ErrorCode::FencedStateEpoch) => {
                return Err(ErrorCode::NotLeaderOrFollower);
            }
            Err(
                ErrorCode::UnknownTopicOrPartition
                | ErrorCode::GroupIdNotFound
                | ErrorCode::InvalidGroupId,
            ) => {
                return Err(ErrorCode::UnknownTopicOrPartition);
            }
            Err(_) => sharing.shard.peers.wait_for_change(RETRY_PAUSE).await,
        }
    }
}

async fn attempt(
    queue: &Queue,
    state: Option<SharePartitionState>,
) -> Result<Option<SharePartitionState>, ErrorCode> {
    let sharing = &queue.sharing;
    let group_id = queue.group.as_str();
    let place = place_of(&sharing.shard, OFFSETS_TOPIC, group_id);
    let (topic_id, partition) = place.ok_or(ErrorCode::GroupIdNotFound)?;
    let code_of = |code| ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError);
    let mut request = ShareState {
        group_id: group_id.to_owned(),
        partition: queue.partition.group(),
        leader_epoch: queue.leader_epoch,
        state: bytes::Bytes::new(),
    };
    let Some(coordinator) = sharing.other_leader(Group {
        topic_id,
        partition,
    }) else {
        return ask_local_coordinator(sharing, request, state)
            .await
            .map_err(|error| code_of(error.code()));
    };
    request.state = state
        .as_ref()
        .map(SharePartitionState::encode)
        .unwrap_or_default();
    match sharing
        .shard
        .peers
        .ask(
            coordinator,
            &peer::Request::ShareState(request),
            WRITE_TIMEOUT,
        )
        .await
    {
        Ok(Answer::Done) => Ok(None),
        Ok(Answer::Document(loaded)) => SharePartitionState::decode(&loaded)
            .map(Some)
            .map_err(|_| ErrorCode::CorruptMessage),
        Ok(Answer::Refused { code, .. }) => Err(code_of(code)),
        _ => Err(ErrorCode::NotCoordinator),
    }
}

/// Answers the leader of a partition on another broker.
pub(crate) async fn answer(sharing: &ShareQueues, request: ShareState) -> Answer {
    let state = (!request.state.is_empty()).then(|| SharePartitionState::decode(&request.state));
    let Ok(state) = state.transpose() else {
        return refusal(ErrorCode::CorruptMessage.code());
    };
    match ask_local_coordinator(sharing, request, state).await {
        Ok(Some(loaded)) => Answer::Document(loaded.encode()),
        Ok(None) => Answer::Done,
        Err(error) => refusal(error.code()),
    }
}

fn refusal(code: i16) -> Answer {
    Answer::Refused {
        code,
        reason: String::new(),
    }
}

async fn ask_local_coordinator(
    sharing: &ShareQueues,
    request: ShareState,
    state: Option<SharePartitionState>,
) -> Result<Option<SharePartitionState>, GroupError> {
    let key = (request.partition.topic_id, request.partition.partition.0);
    let action = state.map_or(ShareAction::Load(key, request.leader_epoch), |state| {
        ShareAction::Store(key, state)
    });
    let group_id = request.group_id;
    let (sender, answer) = oneshot::channel();
    sharing
        .coordinators
        .request(Request::Share { group_id, action }, move |reply| {
            // The receiver may have stopped waiting.
            sender.send(reply).ok();
        });
    match answer.await {
        Ok(Reply::Share(result)) => result,
        _ => Err(GroupError::NotCoordinator),
    }
}
