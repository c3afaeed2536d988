//! Removes a broker from the cluster forever.

use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use klamm_data_plane::peer::{Answer, Group};
use klamm_metadata::{Controller as Decider, Decision};
use klamm_model::BrokerId;
use klamm_protocol::ErrorCode;

use super::Controller;
use super::requests::{decide, refused};

/// What a removal has to leave intact.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Guard {
    /// Every partition keeps a majority of replicas that are in sync.
    Majorities,
    /// Nothing: the operator has accepted the loss.
    None,
}

/// Removes a broker, on the controller. If it votes on the metadata, another broker takes over its
/// vote first: otherwise, decisions that depend on its vote would be lost with it.
pub fn unregister(
    controller: &Rc<Controller>,
    broker: BrokerId,
    guard: Guard,
) -> LocalBoxFuture<'_, Result<Answer, ErrorCode>> {
    Box::pin(async move {
        // Until the leader has reported its in-sync replicas, every replica on a reached broker counts
        // as in sync.
        let is_in_sync = |topic_id, partition, holder| {
            let group = Group {
                topic_id,
                partition,
            };
            let in_sync = controller.shard.peers.in_sync(group);
            in_sync.is_none_or(|in_sync| in_sync.contains(&holder))
        };
        let removal = |decider: &Decider<'_>| match guard {
            Guard::Majorities => decider.unregister_broker(broker, is_in_sync),
            Guard::None => decider.give_up_broker(broker),
        };
        let refusal = super::decided(controller, &controller.shard.image(), |decider| {
            removal(decider).err()
        });
        if let Some(refusal) = refusal {
            // Kafka's tool does not show this text.
            tracing::warn!("{refusal}");
            return Ok(refused(&refusal));
        }
        let Some(_leaving) = super::duties::revoke_vote(controller, broker).await? else {
            return Ok(Answer::Refused {
                code: ErrorCode::RequestTimedOut.code(),
                reason: "no other broker can take over its vote on the metadata: try again when one is reachable and has caught up".to_owned(),
            });
        };
        let answer = decide(controller, |decider| {
            let Decision { records, .. } = removal(decider)?;
            let reply = Answer::Done;
            Ok(Decision { records, reply })
        });
        let answer = answer.await?;
        if answer == Answer::Done {
            tracing::info!(broker = broker.0, "a broker has been removed");
        }
        Ok(answer)
    })
}
