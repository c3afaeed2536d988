//! Requests for the leader of a partition.

use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use klamm_data_plane::partition::Partition;
use klamm_data_plane::peer::{Answer, Request};
use klamm_data_plane::shard::Shard;
use klamm_protocol::ErrorCode;
use klamm_storage::GroupId;

/// How often a request checks that its receiver still leads.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// The leader may have to wait for a slow store, and for a merge that is running.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(15 * 60);

/// Sends a request to another broker that leads a partition. `None` if there is none, or if it is replaced before it
/// answers.
pub(super) async fn ask(shard: &Shard, group: GroupId, request: &Request) -> Option<Answer> {
    let other_leader = || {
        let leader = shard.peers.leader(group)?.broker;
        (leader != shard.node_id && led_here(shard, group).is_none()).then_some(leader)
    };
    let leader = other_leader()?;
    let mut answer = pin!(shard.peers.ask(leader, request, ANSWER_TIMEOUT));
    while other_leader() == Some(leader) {
        if let Ok(answer) = tokio::time::timeout(CHECK_INTERVAL, &mut answer).await {
            return answer.ok();
        }
    }
    None
}

pub(super) fn led_here(shard: &Shard, group: GroupId) -> Option<Rc<Partition>> {
    shard
        .hosted(group)
        .filter(|partition| partition.driver().is_leader())
}

pub(super) fn refusal(reason: impl ToString) -> Answer {
    Answer::Refused {
        code: ErrorCode::NotLeaderOrFollower.code(),
        reason: reason.to_string(),
    }
}
