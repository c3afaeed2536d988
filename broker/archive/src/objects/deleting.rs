//! Deletes a partition's oldest records, both in the archive and on disk.

use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use klamm_data_plane::partition::Partition;
use klamm_data_plane::shard::log_starts::{self, DeletedOn};
use klamm_model::Offset;
use klamm_protocol::ErrorCode;

use super::agreement;
use crate::state::Archiver;

/// Deletes records of a partition that is led here, and returns the new log start offset. The
/// deletion is durable before this returns.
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
        log_starts::delete_before(&archiver.shard, partition, before, DeletedOn::Leaders).await?;
        Ok(partition.driver().earliest_offset())
    })
}
