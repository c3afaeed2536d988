//! Appends one of the broker's own batches to a partition, whichever broker leads it.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use klamm_data_plane::peer::{Answer, Group, Request};
use klamm_data_plane::shard::Shard;
use klamm_model::RecordBatch;
use klamm_partition::AppendOrigin;
use klamm_protocol::ErrorCode;

/// How long the leader may take.
const TIME: Duration = Duration::from_secs(5);

/// Returns when the batch is visible. After an error, it may or may not be in the log.
pub fn append(
    shard: &Shard,
    target: Group,
    batch: Bytes,
) -> LocalBoxFuture<'_, Result<(), ErrorCode>> {
    Box::pin(async move {
        let appending = async {
            let Some(leader) = shard
                .peers
                .leader(target)
                .filter(|leader| leader.broker != shard.node_id)
            else {
                return append_here(shard, target, batch).await;
            };
            match shard
                .peers
                .ask(leader.broker, &Request::Append(target, batch), TIME)
                .await
            {
                Ok(Answer::Done) => Ok(()),
                Ok(Answer::Refused { code, .. }) => {
                    Err(ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError))
                }
                _ => Err(ErrorCode::NotLeaderOrFollower),
            }
        };
        tokio::time::timeout(TIME, appending)
            .await
            .unwrap_or(Err(ErrorCode::RequestTimedOut))
    })
}

/// Appends to a partition that this broker leads.
pub fn append_here(
    shard: &Shard,
    target: Group,
    mut batch: Bytes,
) -> LocalBoxFuture<'_, Result<(), ErrorCode>> {
    Box::pin(async move {
        let partition = shard.hosted(target).ok_or(ErrorCode::NotLeaderOrFollower)?;
        let batch = RecordBatch::parse(&mut batch).map_err(|_| ErrorCode::CorruptMessage)?;
        shard
            .append_and_wait(&partition, batch, AppendOrigin::Client)
            .await
            .map(drop)
    })
}
