//! Loads and stores the state of a queue at its group's coordinator, on this broker or another.

use std::time::Duration;

use klamm_coordinator::request::ShareAction;
use klamm_coordinator::share_partition::SharePartitionState;
use klamm_coordinator::{GroupError, OFFSETS_TOPIC, Reply, Request};
use klamm_data_plane::peer::{self, Answer, Group, ShareState};
use klamm_protocol::ErrorCode;
use tokio::sync::oneshot;

use super::{Queue, ShareQueues, WRITE_TIMEOUT, refusal};
use crate::coordinator::place_of;

/// The pause before the next attempt, unless a leader becomes known earlier.
const PAUSE: Duration = Duration::from_millis(50);

/// Stores a state or, without one, loads it. Tries until the coordinator has decided, or the queue has
/// ended. The error is the one for the queue's members.
pub(super) async fn exchange(
    queue: &Queue,
    state: Option<SharePartitionState>,
) -> Result<Option<SharePartitionState>, ErrorCode> {
    let sharing = &queue.sharing;
    loop {
        queue.check()?;
        let attempt = tokio::time::timeout(WRITE_TIMEOUT, attempt(queue, state.clone()));
        match attempt.await.unwrap_or(Err(ErrorCode::RequestTimedOut)) {
            Ok(loaded) => return Ok(loaded),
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
            Err(_) => sharing.shard.peers.wait_for_change(PAUSE).await,
        }
    }
}

async fn attempt(
    queue: &Queue,
    state: Option<SharePartitionState>,
) -> Result<Option<SharePartitionState>, ErrorCode> {
    let (sharing, group_id) = (&queue.sharing, queue.group.as_str());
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
        return act(sharing, request, state)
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
        .ask(coordinator, &peer::Request::ShareState(request))
        .await
    {
        Some(Answer::Done) => Ok(None),
        Some(Answer::Document(loaded)) => SharePartitionState::decode(&loaded)
            .map(Some)
            .map_err(|_| ErrorCode::CorruptMessage),
        Some(Answer::Refused { code, .. }) => Err(code_of(code)),
        _ => Err(ErrorCode::NotCoordinator),
    }
}

/// Answers the leader of a partition on another broker.
pub(crate) async fn answer(sharing: &ShareQueues, request: ShareState) -> Answer {
    let state = (!request.state.is_empty()).then(|| SharePartitionState::decode(&request.state));
    let Ok(state) = state.transpose() else {
        return refusal(ErrorCode::CorruptMessage.code());
    };
    match act(sharing, request, state).await {
        Ok(Some(loaded)) => Answer::Document(loaded.encode()),
        Ok(None) => Answer::Done,
        Err(error) => refusal(error.code()),
    }
}

async fn act(
    sharing: &ShareQueues,
    request: ShareState,
    state: Option<SharePartitionState>,
) -> Result<Option<SharePartitionState>, GroupError> {
    let key = (request.partition.topic_id, request.partition.partition.0);
    let action = state.map_or(ShareAction::Load(key, request.leader_epoch), |state| {
        ShareAction::Store(key, state)
    });
    let (group_id, (sender, answer)) = (request.group_id, oneshot::channel());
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
