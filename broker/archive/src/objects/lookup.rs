//! Finds offsets by timestamp in the archive.

use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use futures_util::future::LocalBoxFuture;
use klamm_data_plane::partition::Partition;
use klamm_model::{Offset, Timestamp};
use klamm_protocol::ErrorCode;
use klamm_storage::TimestampOffset;
use klamm_tiering::{ArchiveError, ArchiveReadError, ArchiveReader, PartitionArchive};

use crate::state::{ArchivedPartition, Archiver, OpenArchive};

/// Whether a lookup may need the archive, because it reaches further back than the local log.
pub fn is_needed(partition: &Partition) -> bool {
    let driver = partition.driver();
    driver.earliest_offset() < driver.log_start_offset()
}

/// Selects a record by its timestamp.
#[derive(Clone, Copy, Debug)]
pub enum TimeQuery {
    /// The first record with this timestamp or a later one.
    From(Timestamp),
    /// The first record with the largest timestamp, if that is at least this one.
    LargestFrom(Timestamp),
}

/// Returns the selected record among those below the local log start; `None` if there is none.
///
/// # Errors
///
/// The error code for the client, if the archive is not open or does not answer in time.
pub fn offset_for_timestamp<'a>(
    archiver: &'a Rc<Archiver>,
    partition: &'a Rc<Partition>,
    query: TimeQuery,
) -> LocalBoxFuture<'a, Result<Option<TimestampOffset>, ErrorCode>> {
    Box::pin(async move {
        archiver.open_when_needed();
        let Some(archive) = archiver.opened() else {
            return Err(ErrorCode::KafkaStorageError);
        };
        let held = archiver.partition(partition);
        let limit = archiver.shard.config().archive.lookup_limit;
        let looked_up = tokio::time::timeout(limit, look_up(&archive, &held, query)).await;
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
    query: TimeQuery,
) -> Result<Option<TimestampOffset>, LookupError> {
    let offsets = {
        let driver = partition.driver();
        driver.earliest_offset()..driver.log_start_offset()
    };
    let search = TimeSearch {
        objects: partition.archived_objects(archive, offsets.end).await?,
        reader: archive.reader.clone(),
        offsets,
    };
    let searching = async move {
        match query {
            TimeQuery::From(timestamp) => search.first_from(timestamp).await,
            TimeQuery::LargestFrom(timestamp) => search.largest_from(timestamp).await,
        }
    };
    archive.run(searching).await
}

/// A search in the archived records with some offsets.
struct TimeSearch {
    objects: Arc<PartitionArchive>,
    reader: Arc<ArchiveReader>,
    offsets: Range<Offset>,
}

impl TimeSearch {
    async fn first_from(
        &self,
        timestamp: Timestamp,
    ) -> Result<Option<TimestampOffset>, LookupError> {
        let Self {
            objects,
            reader,
            offsets,
        } = self;
        let group = objects.group();
        let is_here = |offset: Offset| offset < offsets.end;
        let mut candidate = objects.find_time(timestamp).await?;
        while let Some(object) = candidate.filter(|object| is_here(object.base())) {
            let found = reader
                .offset_for_timestamp(group, &object, timestamp, offsets.start)
                .await?;
            if let Some(found) = found {
                return Ok(Some(found).filter(|found| is_here(found.offset)));
            }
            // A batch header may claim a later timestamp than any of its records has.
            candidate = objects.find(object.end()).await?;
        }
        Ok(None)
    }

    /// The objects know their largest timestamp, so the first lookup usually finds the record. But that record may be
    /// deleted or erased, so a binary search follows.
    async fn largest_from(
        &self,
        timestamp: Timestamp,
    ) -> Result<Option<TimestampOffset>, LookupError> {
        let mut lowest = timestamp.millis();
        let mut highest = self.objects.latest_time(self.offsets.end).await?.millis();
        let mut tried = highest;
        let mut largest = None;
        while lowest <= highest {
            match self.first_from(Timestamp(tried)).await? {
                Some(found) if found.timestamp.millis() >= highest => return Ok(Some(found)),
                Some(found) => {
                    lowest = found.timestamp.millis() + 1;
                    largest = Some(found);
                }
                None => highest = tried - 1,
            }
            tried = lowest.midpoint(highest);
        }
        Ok(largest)
    }
}
