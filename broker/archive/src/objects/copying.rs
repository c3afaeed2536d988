//! Writes one object of the archive: the records of a plan, and their index.

use std::io;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use klamm_data_plane::partition::Partition;
use klamm_data_plane::throttle::Throttle;
use klamm_model::archive::ArchiveState;
use klamm_model::{Offset, Timestamp};
use klamm_storage::{EpochEntry, Export, ExportError, ExportReader};
use klamm_tiering::{
    ArchiveError, ArchivedObject, BatchOrderError, Crc64Nvme, Crc64NvmeDigest, INTERVAL_BYTES,
    ObjectBody, ObjectDetails, ObjectKey, ObjectName, ObjectStore, ObjectTag, OpenTransaction,
    PartitionArchive, SegmentIndex, SegmentIndexBuilder, StoreError, holds, layout, placeholder,
};

use crate::state::{Archiver, OpenArchive};

/// Why an object was not written.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CopyError {
    /// The log's files could not be read, or are damaged.
    #[error(transparent)]
    Export(#[from] ExportError),
    /// The headers of batches contradict each other.
    #[error(transparent)]
    OutOfOrder(#[from] BatchOrderError),
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The store has a different object under this key.
    #[error("the archive has an unexpected object key={0}")]
    UnexpectedObject(ObjectKey),
}

/// An object that exists in the store.
pub(crate) struct CopiedObject {
    pub(crate) object: ArchivedObject,
    pub(crate) epochs: Vec<EpochEntry>,
}

/// Writes the object that `state` plans, unless it exists already.
pub(crate) async fn copy(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<Partition>,
    objects: &Arc<PartitionArchive>,
    state: ArchiveState,
) -> Result<CopiedObject, CopyError> {
    let plan = state.plan().expect("there is a plan to carry out");
    let range = state.end()..plan.end;
    let name = ObjectName::new(range.start, range.end, plan.epoch, state.plan_number());
    let name = name.expect("a plan holds something, and has the epoch of a leader");
    let previous = previous_index(archive, objects, range.start).await?;
    let is_gone = range.end <= partition.driver().log_start_offset();
    let segment = match is_gone {
        true => Segment::without_records(name, previous.as_ref()),
        false => {
            // Transactions that are open at the end of the previous object.
            let open = previous
                .as_ref()
                .map_or_else(Vec::new, |index| index.open_transactions().to_vec());
            let throttle = archiver.throttle.clone();
            let records = archive.export(partition, range.clone()).await?;
            let made = archive.run_blocking(move || Segment::make(name, records, &open, throttle));
            let made = made.await;
            // An export reads the files by itself, so the log has to be told about the damage.
            if let Err(CopyError::Export(ExportError::Damaged(_) | ExportError::Unreadable(_))) =
                made
            {
                partition.suspect_damage(range);
            }
            made?.unwrap_or_else(|| Segment::without_records(name, previous.as_ref()))
        }
    };
    let store = archive.store.clone();
    let objects = objects.clone();
    archive
        .run(async move { segment.write(&*store, &objects).await })
        .await
}

/// The index of the object before `base`; `None` if there is none.
async fn previous_index(
    archive: &OpenArchive,
    objects: &Arc<PartitionArchive>,
    base: Offset,
) -> Result<Option<SegmentIndex>, ArchiveError> {
    let before = Offset::checked(base.get() - 1);
    let Some(before) = before.filter(|before| objects.range().contains(before)) else {
        return Ok(None);
    };
    let objects = objects.clone();
    let index = archive.run(async move {
        match objects.find(before).await? {
            Some(object) => objects.index(&object).await.map(Some),
            None => Ok(None),
        }
    });
    index.await
}

/// Records that passed all checks, with their index.
struct Segment {
    name: ObjectName,
    records: Arc<dyn ObjectBody>,
    index: SegmentIndex,
    checksum: Crc64Nvme,
}

impl Segment {
    /// Checks and indexes the records; `None` if compaction has left no batch. Blocks on the disk.
    fn make(
        name: ObjectName,
        records: ExportReader,
        open: &[OpenTransaction],
        throttle: Arc<Throttle>,
    ) -> Result<Option<Self>, CopyError> {
        let mut index = SegmentIndexBuilder::new(name.base(), INTERVAL_BYTES, open);
        let mut checksum = Crc64NvmeDigest::default();
        let mut is_in_order = Ok(());
        let records = records.run(|batch| {
            let slices = batch.as_slices();
            slices.iter().for_each(|slice| checksum.add(slice));
            if is_in_order.is_ok() {
                is_in_order = index.add(batch.header());
            }
        })?;
        is_in_order?;
        let aborted = records.aborted().to_vec();
        let producers = records.producers().clone();
        Ok((index.bytes() > 0).then(|| Self {
            name,
            index: index.finish(name.end(), aborted, producers),
            records: Arc::new(PacedBody { records, throttle }),
            checksum: checksum.finish(),
        }))
    }

    /// The segment in place of records that were deleted before they were archived.
    fn without_records(name: ObjectName, previous: Option<&SegmentIndex>) -> Self {
        let newest = previous.map_or(Timestamp::NONE, |index| index.facts().max_timestamp);
        let open = previous.map_or(&[][..], SegmentIndex::open_transactions);
        let (records, index) = placeholder(&name, newest, open);
        Self {
            name,
            checksum: Crc64Nvme::of(&records),
            records: Arc::new(records),
            index,
        }
    }

    /// Writes the records first, because an index is useless without them.
    async fn write(
        self,
        store: &dyn ObjectStore,
        objects: &PartitionArchive,
    ) -> Result<CopiedObject, CopyError> {
        let details = ObjectDetails::of(&self.index, Some(self.checksum.to_string()));
        let object = ArchivedObject {
            name: self.name,
            bytes: self.records.size_bytes(),
            details: Some(details),
        };
        let key = layout::log_key(objects.group(), &self.name);
        if !is_created(store.put_if_absent(&key, self.records).await)?
            && !holds(store, &key, object.bytes, self.checksum).await?
        {
            return Err(CopyError::UnexpectedObject(key));
        }
        let key = layout::index_key(objects.group(), &self.name);
        let index = Arc::new(self.index.encode());
        // Another replica may have written an index of the same batches that lists other producers,
        // so only the facts about the batches are compared.
        if !is_created(store.put_if_absent(&key, index).await)?
            && objects.index(&object).await?.facts() != self.index.facts()
        {
            return Err(CopyError::UnexpectedObject(key));
        }
        Ok(CopiedObject {
            object,
            epochs: self.index.epochs().to_vec(),
        })
    }
}

/// Whether the object is new. If it existed, an earlier attempt may have written it, on this broker
/// or under the previous leader.
fn is_created(written: Result<ObjectTag, StoreError>) -> Result<bool, StoreError> {
    match written {
        Ok(_) => Ok(true),
        Err(StoreError::ConditionFailed(_)) => Ok(false),
        Err(error) => Err(error),
    }
}

/// A body of records that is read at the permitted pace.
struct PacedBody {
    records: Export,
    throttle: Arc<Throttle>,
}

impl ObjectBody for PacedBody {
    fn size_bytes(&self) -> u64 {
        self.records.size_bytes()
    }

    fn pause_before(&self, size_bytes: u64) -> Duration {
        self.throttle
            .count(usize::try_from(size_bytes).unwrap_or(usize::MAX))
    }

    fn read(&self, range: Range<u64>) -> io::Result<Bytes> {
        self.records.read(range).map_err(io::Error::other)
    }
}
