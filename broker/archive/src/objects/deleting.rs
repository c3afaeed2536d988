//! Deletes a partition's oldest records, both in the archive and on disk.

use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use klamm_data_plane::partition::Partition;
use klamm_data_plane::shard::log_starts;
use klamm_model::Offset;
use klamm_protocol::ErrorCode;
use klamm_storage::AppendError;

use super::agreement;
use crate::state::Archiver;

/// Deletes records of a partition that is led here, and returns the new log start offset. The
/// deletion is durable before this returns, also on the followers that are reachable and in sync. Other
/// followers learn it within seconds of catching up; if one becomes the leader before that, it serves the
/// records again. Panics if the offset is beyond the log end.
pub fn delete_before<'a>(
    archiver: &'a Rc<Archiver>,
    partition: &'a Rc<Partition>,
    before: Offset,
) -> LocalBoxFuture<'a, Result<Offset, ErrorCode>> {
    Box::pin(async move {
        // The archive first: records deleted only here could still be read from there.
        if !agreement::delete_records(archiver, partition, before).await {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        delete_from_disk(archiver, partition, before).await?;
        log_starts::await_followers(&archiver.shard, partition, before).await?;
        Ok(partition.driver().earliest_offset())
    })
}

/// Deletes records of a partition that is led here from the disks, but not from the archive. Followers that are
/// behind keep them for now: see [`log_starts::await_followers`].
pub(crate) async fn delete_from_disk(
    archiver: &Rc<Archiver>,
    partition: &Rc<Partition>,
    before: Offset,
) -> Result<(), ErrorCode> {
    let wall = archiver.shard.clock.wall();
    let ticket = partition.driver_mut().delete_records(before, wall);
    if let Some(ticket) = ticket.map_err(log_and_convert)? {
        archiver
            .shard
            .drop_segments(partition, ticket)
            .await
            .map_err(log_and_convert)?;
    }
    log_starts::tell_followers(&archiver.shard, partition).await;
    Ok(())
}

fn log_and_convert(error: AppendError) -> ErrorCode {
    tracing::error!(%error, "records cannot be deleted");
    ErrorCode::KafkaStorageError
}
