//! Verifies the archived objects of one partition.

use std::ops::Range;
use std::sync::Arc;

use klamm_model::{Limit, Offset};
use klamm_tiering::{
    ArchiveError, ArchiveOwner, ArchiveReadError, ArchiveReader, ObjectStore, PartitionArchive,
    StoreError,
};

use super::error::{VerificationError, describe_denial};
use crate::objects::step_error::Difference;
use crate::state::{ArchivedPartition, OpenArchive};

/// Bytes of records to read at once.
pub(super) const READ_BYTES: Limit<usize> = Limit::new(8 << 20, 500);

#[derive(Default)]
pub(super) struct ObjectFindings {
    /// The parts of the archive that could be loaded. There are several if objects are missing between them.
    pub(super) pieces: Vec<Arc<PartitionArchive>>,
    pub(super) bytes: u64,
    pub(super) damages: Vec<String>,
}

/// Loads the list of a partition's objects, and notes the damage that shows without reading them.
pub(super) async fn load_objects(
    archive: &OpenArchive,
    partition: &ArchivedPartition,
    range: Range<Offset>,
) -> Result<ObjectFindings, VerificationError> {
    let owner = partition.owner(archive);
    let mut found = ObjectFindings::default();
    match partition.archived_objects(archive, range.end).await {
        Ok(objects) => {
            let newer = objects
                .extended_to()
                .filter(|_| partition.local().differs_from_disks.get());
            let newer = newer.map(|(end, _)| Difference::Newer(end).to_string());
            found.damages.extend(newer);
            found.pieces.push(objects);
        }
        Err(ArchiveError::Store(error)) => {
            let store = archive.store.clone();
            let damage = archive.run(async move { describe_denial(&*store, error.into()).await });
            found.damages.push(damage.await?);
        }
        Err(_) => {
            let store = archive.store.clone();
            let loaded = archive.run(async move { load_pieces(&store, &owner, range).await });
            found = loaded.await?;
        }
    }
    Ok(found)
}

/// Loads a partition's archive as far as its objects exist. It comes in several pieces if some are
/// missing, which is damage.
async fn load_pieces(
    store: &Arc<dyn ObjectStore>,
    owner: &ArchiveOwner,
    mut rest: Range<Offset>,
) -> Result<ObjectFindings, StoreError> {
    let mut pieces = Vec::new();
    let mut damages = Vec::new();
    while rest.start < rest.end {
        match PartitionArchive::load(store.clone(), owner.clone(), rest.clone()).await {
            Ok(objects) => {
                pieces.push(Arc::new(objects));
                break;
            }
            Err(ArchiveError::Store(error)) => return Err(error),
            Err(ArchiveError::Hole { from, to, .. }) if from > rest.start => {
                // Objects below the hole can be loaded; then the hole is at the start of the rest.
                let below = rest.start..from;
                match PartitionArchive::load(store.clone(), owner.clone(), below).await {
                    Ok(objects) => pieces.push(Arc::new(objects)),
                    Err(error) => damages.push(error.to_string()),
                }
                damages.push(hole(&(from..to)));
                rest.start = to.max(from.plus(1));
            }
            Err(ArchiveError::Hole { from, to, .. }) => {
                damages.push(hole(&(from..to)));
                rest.start = to.max(rest.start.plus(1));
            }
            Err(error) => {
                damages.push(error.to_string());
                break;
            }
        }
    }
    Ok(ObjectFindings {
        pieces,
        bytes: 0,
        damages,
    })
}

fn hole(missing: &Range<Offset>) -> String {
    let Range { start, end } = missing;
    format!("objects of the archive are missing from={start} to={end}")
}

/// Moves `at` to the start of the archive, if retention or DeleteRecords has passed it meanwhile. Returns whether it has. A
/// failure to read such records is no damage.
fn skip_deleted(objects: &PartitionArchive, at: &mut Offset) -> bool {
    let start = objects.range().start;
    let is_deleted = *at < start;
    if is_deleted {
        tracing::debug!("a verification skips records that were deleted meanwhile");
        *at = start;
    }
    is_deleted
}

/// Reads every batch. Notes damage and continues with the next object; stops if the store does not
/// answer.
pub(super) async fn read_all(
    store: &dyn ObjectStore,
    reader: &ArchiveReader,
    objects: &PartitionArchive,
    found: &mut ObjectFindings,
) -> Result<(), VerificationError> {
    let Range { start, end } = objects.range();
    let mut at = start;
    while at < end {
        let found_object = objects.find(at).await;
        if skip_deleted(objects, &mut at) {
            continue;
        }
        let object = match found_object {
            Ok(Some(object)) => object,
            Ok(None) => {
                found
                    .damages
                    .push(format!("no object holds the offset {at}"));
                return Ok(());
            }
            Err(ArchiveError::Store(error)) => {
                found
                    .damages
                    .push(describe_denial(store, error.into()).await?);
                return Ok(());
            }
            Err(error) => {
                found.damages.push(error.to_string());
                match error {
                    ArchiveError::Hole { to, .. } if to > at => at = to,
                    _ => return Ok(()),
                }
                continue;
            }
        };
        let read = reader
            .read(objects.group(), &object, at, READ_BYTES.get())
            .await;
        if skip_deleted(objects, &mut at) {
            continue;
        }
        match read {
            Ok(read) => {
                found.bytes += read.records.len() as u64;
                at = read.next_offset;
            }
            Err(
                error @ (ArchiveReadError::Unavailable { .. } | ArchiveReadError::Denied { .. }),
            ) => {
                found
                    .damages
                    .push(describe_denial(store, error.into()).await?);
                at = object.end();
            }
            Err(
                error @ (ArchiveReadError::Missing { .. }
                | ArchiveReadError::Corrupt { .. }
                | ArchiveReadError::Newer { .. }),
            ) => {
                found.damages.push(error.to_string());
                at = object.end();
            }
        }
    }
    Ok(())
}
