//! Finds offsets by timestamp in the archive.

use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use klamm_data_plane::partition::Partition;
use klamm_model::{Offset, Timestamp};
use klamm_protocol::ErrorCode;
use klamm_storage::TimestampOffset;
use klamm_tiering::{ArchiveError, ArchiveReadError};

use crate::state::{ArchivedPartition, Archiver, OpenArchive};

/// Whether a lookup may need the archive, because it reaches further back than the local log.
pub fn is_needed(partition: &Partition) -> bool {
    let driver = partition.driver();
    driver.earliest_offset() < driver.log_start_offset()
}

/// Returns the first record below the local log start whose timestamp is `timestamp` or later;
/// `None` if there is none.
///
/// # Errors
///
/// The error code for the client, if the archive is not open or does not answer in time.
pub fn offset_for_timestamp<'a>(
    archiver: &'a Rc<Archiver>,
    partition: &'a Rc<Partition>,
    timestamp: Timestamp,
) -> LocalBoxFuture<'a, Result<Option<TimestampOffset>, ErrorCode>> {
    Box::pin(async move {
        archiver.open_when_needed();
        let Some(archive) = archiver.opened() else {
            return Err(ErrorCode::KafkaStorageError);
        };
        let held = archiver.partition(partition);
        let limit = archiver.shard.config().archive.lookup_limit;
        let looked_up = tokio::time::timeout(limit, look_up(&archive, &held, timestamp)).await;
        match looked_up {
            Ok(Ok(found)) => Ok(found),
            Ok(Err(error)) => {
                tracing::warn!(partition = %partition.id(), %error,
                    "an offset cannot be looked up in the archive at the moment");
                Err(ErrorCode::KafkaStorageError)
            }
            Err(_) => Err(ErrorCode::RequestTimedOut),
        }
    })
}

/// Why a lookup failed.
#[derive(Debug, thiserror::Error)]
enum LookupError {
    #[error(transparent)]
    Objects(#[from] ArchiveError),
    #[error(transparent)]
    Records(#[from] ArchiveReadError),
}

async fn look_up(
    archive: &OpenArchive,
    partition: &ArchivedPartition,
    timestamp: Timestamp,
) -> Result<Option<TimestampOffset>, LookupError> {
    let (start, end) = {
        let driver = partition.driver();
        (driver.earliest_offset(), driver.log_start_offset())
    };
    let objects = partition.archived_objects(archive, end).await?;
    let reader = archive.reader.clone();
    archive
        .run(async move {
            let group = objects.group();
            let is_here = |offset: Offset| offset < end;
            let mut candidate = objects.find_time(timestamp).await?;
            while let Some(object) = candidate.filter(|object| is_here(object.base())) {
                let found = reader
                    .offset_for_timestamp(group, &object, timestamp, start)
                    .await?;
                if let Some(found) = found {
                    return Ok(Some(found).filter(|found| is_here(found.offset)));
                }
                // A batch header may claim a later timestamp than any of its records has.
                candidate = objects.find(object.end()).await?;
            }
            Ok(None)
        })
        .await
}
