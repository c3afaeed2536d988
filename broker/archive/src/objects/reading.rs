//! Reads records from the archive for consumers.
//!
//! A slow or unavailable store must not make a consumer believe that its offset is gone. So the
//! consumer first receives empty responses and asks again; after several of them it receives an
//! error that tells it to retry later.

use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use klamm_data_plane::partition::Partition;
use klamm_model::Offset;
use klamm_model::record_batch::without_empty_batches;
use klamm_protocol::ErrorCode;
use klamm_storage::AbortedTransaction;
use klamm_tiering::{
    ArchiveError, ArchiveReadError, ArchivedRecords, ObjectStore, PartitionArchive, SegmentIndex,
    StoreError, archive_mark,
};

use crate::state::{ArchivedPartition, Archiver, OpenArchive};
use crate::store::opening::confirm_location;

/// Failed reads in a row that a partition's consumers see as empty responses, before they receive
/// an error.
const SILENT_FAILURES_MAX: u32 = 5;

/// A consumer's request.
#[derive(Clone, Copy, Debug)]
pub struct ArchiveFetch {
    /// First offset to read, which is in the archive.
    pub from: Offset,
    /// Maximum size of the batches in bytes; the first batch may exceed it.
    pub bytes_max: usize,
    /// Whether the consumer needs the list of aborted transactions.
    pub read_committed: bool,
    /// Whether to read on if no batch has records, as long as the archive has more.
    pub wants_records: bool,
}

/// Batches from the archive.
#[derive(Debug)]
pub struct ArchivedBatches {
    /// Whole batches of one object, and the offset at which to continue.
    pub records: ArchivedRecords,
    /// Aborted transactions that the consumer has to skip; empty unless it reads committed records
    /// only.
    pub aborted: Vec<AbortedTransaction>,
}

/// Reads batches; `None` if there are none for now.
///
/// # Errors
///
/// The error code for the consumer.
pub async fn read(
    archiver: &Rc<Archiver>,
    partition: &Rc<Partition>,
    wanted: ArchiveFetch,
) -> Result<Option<ArchivedBatches>, ErrorCode> {
    let partition = &archiver.partition(partition);
    archiver.open_when_needed();
    // If the throttle takes longer than the client waits, the response is empty.
    let wait = archiver.read_throttle.count(0);
    if !wait.is_zero() {
        tokio::time::sleep(wait).await;
    }
    let read = match archiver.opened() {
        Some(archive) => read_from(&archive, partition, wanted).await,
        None => Err(ReadError::NotOpen),
    };
    match read {
        Ok(archived) => {
            let read = wanted.from..archived.records.next_offset;
            partition.local().reads_failed.forget(&read);
            partition.local().note_read(&read);
            let flow = &archiver.shard.counters().archive_read_bytes;
            let bytes = archived.records.records.len();
            flow.add(bytes as u64);
            archiver.read_throttle.count(bytes);
            Ok(Some(archived))
        }
        Err(error) => handle_failure(archiver, partition, wanted, error).await,
    }
}

/// Chooses the response after a failed read: an empty one, a retriable error, or `CORRUPT_MESSAGE`.
async fn handle_failure(
    archiver: &Rc<Archiver>,
    partition: &ArchivedPartition,
    wanted: ArchiveFetch,
    error: ReadError,
) -> Result<Option<ArchivedBatches>, ErrorCode> {
    // The leader may have replaced the object since this follower loaded the list.
    if matches!(error, ReadError::Records(ArchiveReadError::Missing { .. }))
        && !partition.driver().is_leader()
    {
        partition.local().forget_objects();
    }
    // Credentials may expire for a moment, so a single denial says nothing yet.
    let times = partition.local().reads_failed.count(wanted.from);
    let is_persistent = times > SILENT_FAILURES_MAX;
    let is_lost = error.is_permanent(times - 1)
        || is_persistent && is_denied_for_one_object(archiver, &error).await;
    // Consumers skip lost records, so first rule out that the archive is merely not mounted.
    if is_lost
        && let Some(archive) = archiver.opened()
        && confirm_location(archiver, &archive).await.is_ok()
    {
        let reason = error.to_string();
        partition.local().note_unreadable(wanted.from, reason);
        tracing::error!(partition = %partition.id(), offset = %wanted.from, %error,
            "a consumer requested archived records that cannot be read");
        return Err(ErrorCode::CorruptMessage);
    }
    if times.is_power_of_two() {
        tracing::warn!(partition = %partition.id(), offset = %wanted.from, %error, times,
            "a consumer requested archived records that are unavailable at the moment");
    }
    match is_persistent {
        true => Err(ErrorCode::KafkaStorageError),
        false => Ok(None),
    }
}

/// Whether access is denied to the requested object only, so that waiting will not help.
async fn is_denied_for_one_object(archiver: &Archiver, error: &ReadError) -> bool {
    let is_denied = matches!(
        error,
        ReadError::Objects(ArchiveError::Store(StoreError::Denied { .. }))
            | ReadError::Records(ArchiveReadError::Denied { .. })
    );
    let Some(archive) = archiver.opened().filter(|_| is_denied) else {
        return false;
    };
    let store = archive.store.clone();
    archive
        .run(async move { allows_reading(&*store).await })
        .await
}

/// Whether the store returns the archive's mark. If it does, a denial concerns a single object: it
/// may be in a storage class without immediate access, or encrypted with a disabled key. Otherwise
/// credentials or permissions are wrong, which says nothing about the object.
pub(crate) async fn allows_reading(store: &dyn ObjectStore) -> bool {
    archive_mark(store).await.is_ok()
}

/// Why a read failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReadError {
    #[error("the archive is unavailable at the moment")]
    NotOpen,
    #[error("the archive does not hold the offset")]
    OffsetNotArchived,
    #[error(transparent)]
    Objects(#[from] ArchiveError),
    #[error(transparent)]
    Records(#[from] ArchiveReadError),
}

impl ReadError {
    /// Whether the records themselves are the reason, so that waiting will not help. `failures`
    /// counts the failed reads in a row before this one.
    fn is_permanent(&self, failures: u32) -> bool {
        match self {
            Self::NotOpen | Self::OffsetNotArchived => false,
            Self::Objects(error) => match error {
                ArchiveError::Store(_) | ArchiveError::Manifest { .. } => false,
                ArchiveError::Hole { .. } | ArchiveError::Index { .. } => true,
            },
            Self::Records(error) => match error {
                // The object may just have been deleted. Then the archive begins later when the
                // consumer asks again.
                ArchiveReadError::Missing { .. } => failures >= SILENT_FAILURES_MAX,
                ArchiveReadError::Unavailable { .. } | ArchiveReadError::Denied { .. } => false,
                ArchiveReadError::Corrupt { .. } | ArchiveReadError::Newer { .. } => true,
            },
        }
    }
}

impl From<StoreError> for ReadError {
    fn from(error: StoreError) -> Self {
        Self::Objects(error.into())
    }
}

async fn read_from(
    archive: &OpenArchive,
    partition: &ArchivedPartition,
    wanted: ArchiveFetch,
) -> Result<ArchivedBatches, ReadError> {
    let objects = partition
        .archived_objects(archive, wanted.from.plus(1))
        .await?;
    let reader = archive.reader.clone();
    let reading = async move {
        loop {
            if let Some(batches) = read_once(&reader, &objects, wanted).await? {
                return Ok(batches);
            }
        }
    };
    archive.run(reading).await
}

/// `None` if the object was replaced or removed during the read.
async fn read_once(
    reader: &Arc<klamm_tiering::ArchiveReader>,
    objects: &PartitionArchive,
    wanted: ArchiveFetch,
) -> Result<Option<ArchivedBatches>, ReadError> {
    let mut from = wanted.from;
    let (object, records) = loop {
        let object = objects.find(from).await?;
        let object = object.ok_or(ReadError::OffsetNotArchived)?;
        let records = reader
            .read(objects.group(), &object, from, wanted.bytes_max)
            .await?;
        let next = records.next_offset;
        let is_skipped = records.records.is_empty()
            || wanted.wants_records
                && without_empty_batches(&records.records).is_empty()
                && objects.find(next).await?.is_some();
        if !is_skipped {
            break (object, records);
        }
        from = next;
    };
    if !wanted.read_committed {
        let aborted = Vec::new();
        return Ok(Some(ArchivedBatches { records, aborted }));
    }
    let aborted = aborted(reader, objects, from..records.next_offset).await?;
    // A compaction removes aborted records together with their entries in the index. With the old records and the new
    // index, they would look committed.
    let current = objects.find(from).await?;
    if current.is_none_or(|current| current.name != object.name) {
        tracing::debug!(offset = %from, "an archived object has left the archive while it was read");
        return Ok(None);
    }
    Ok(Some(ArchivedBatches { records, aborted }))
}

/// Aborted transactions that a reader of these offsets has to skip, each of them once.
pub(crate) async fn aborted(
    reader: &Arc<klamm_tiering::ArchiveReader>,
    objects: &PartitionArchive,
    range: Range<Offset>,
) -> Result<Vec<AbortedTransaction>, ReadError> {
    let mut transactions = Vec::new();
    let mut at = range.start;
    while let Some(object) = objects.find(at).await? {
        let group = objects.group();
        let found = reader.aborted_transactions(group, &object, &range).await?;
        transactions.extend(found.transactions);
        if found.is_complete {
            break;
        }
        at = object.end();
    }
    Ok(SegmentIndex::each_once(transactions))
}
