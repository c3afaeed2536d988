//! Verifies a topic's archive: everything that the groups have agreed on must exist and be intact.
//!
//! Every batch is read from the store, and its checksum is checked. For a table, every file is
//! read, and each offset must be accounted for exactly once.

use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use klamm_admin_api::job::Verification;
use klamm_admin_api::to_json;
use klamm_model::{Offset, PartitionIndex, RecordBatch};
use klamm_storage::GroupId;
use klamm_table::{Audit, PlanNote, is_whole};
use klamm_tiering::{
    ArchiveError, ArchiveOwner, ArchiveReadError, ArchiveReader, ArchiveReaderConfig,
    ChunkCacheConfig, ObjectKey, ObjectName, ObjectStore, PartitionArchive, ReadAheadLimits,
    StoreError,
};
use serde_json::Value;

use crate::archiver::{led_partitions, report_on_led};
use crate::job::{self, JobStartError};
use crate::local_state::ArchivedPartition;
use crate::reconciling::Difference;
use crate::table::iceberg::verifying::{self, ListedRows};
use crate::table::{self, Plans, TableError, cut_plans};
use crate::{Archiver, OpenArchive, reading};

/// Bytes of records to read at once.
const READ_BYTES: usize = 8 << 20;
/// Maximum number of problems that the report lists for each partition.
const DAMAGES_MAX: usize = 100;

/// Temporary directory in the first log directory.
pub(crate) const DIRECTORY: &str = "archive-verification";

/// Why a verification ended early.
#[derive(Debug, thiserror::Error)]
enum VerificationError {
    #[error("the archive is unavailable at the moment")]
    NoArchive,
    /// An empty result would look like success.
    #[error("the topic {0} is not archived: see its setting remote.storage.enable")]
    NotArchived(String),
    #[error(transparent)]
    Records(#[from] ArchiveReadError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Table(#[from] TableError),
}

/// The part of a table that belongs to one partition.
struct PartitionTable {
    /// The offset that the files must reach.
    end: Offset,
    files: TableFiles,
}

enum TableFiles {
    Folders(Plans),
    Iceberg(ListedRows),
}

/// Starts to verify the partitions of a topic that are led here. Fails if a verification is
/// running.
pub fn begin(archiver: &Rc<Archiver>, topic: String) -> Result<Value, JobStartError> {
    archiver.open_when_needed();
    job::begin(
        archiver,
        |archiver| &archiver.verification,
        verify(archiver.clone(), topic),
    )
}

async fn verify(archiver: Rc<Archiver>, topic: String) -> Result<Value, VerificationError> {
    let is_only_local = |partition: Rc<ArchivedPartition>| {
        !partition.config().remote.is_enabled && partition.driver().archive().is_none()
    };
    let only_local: Vec<_> = led_partitions(&archiver, &topic)
        .map(is_only_local)
        .collect();
    if !only_local.is_empty() && !only_local.contains(&false) {
        return Err(VerificationError::NotArchived(topic));
    }
    let archive = archiver.opened().ok_or(VerificationError::NoArchive)?;
    let reader = Arc::new(reader(&archiver, &archive));
    let mut tables = tables(&archiver, &archive, &topic).await?;
    let mut rows = Vec::new();
    for partition in led_partitions(&archiver, &topic) {
        let table = tables.remove(&partition.id().partition);
        let result = verify_partition(&archive, &reader, &partition, table).await?;
        rows.push((partition.id().partition, result));
    }
    Ok(to_json(&report_on_led(&archiver, &topic, rows)))
}

/// Lists or reads the table's files for each partition that is led here.
async fn tables(
    archiver: &Archiver,
    archive: &OpenArchive,
    topic: &str,
) -> Result<BTreeMap<PartitionIndex, PartitionTable>, VerificationError> {
    let partitions =
        led_partitions(archiver, topic).filter(|partition| table::is_wanted(partition));
    // Take the table ends before listing the files: every file up to a table end then exists when
    // it is listed.
    let ends = partitions.map(|partition| {
        let end = table::end(&partition.driver());
        (partition, end)
    });
    let ends: Vec<_> = ends.collect();
    let first = ends.first().map(|(partition, _)| partition);
    let (mut plans, mut listed) = (BTreeMap::new(), BTreeMap::new());
    match first.filter(|first| first.config().table.is_iceberg) {
        Some(first) => {
            let lake = archiver.lake_of(archive, first)?;
            let partitions = ends
                .iter()
                .map(|(partition, _)| partition.id().partition)
                .collect();
            let read = archive.run(async move { verifying::read(&lake, partitions).await });
            listed = read.await.map_err(TableError::from)?;
        }
        None => plans = table::plans_of(archive, first).await?,
    }
    let tables = ends.into_iter().map(|(partition, end)| {
        let index = partition.id().partition;
        let files = match listed.remove(&index) {
            Some(rows) => TableFiles::Iceberg(rows),
            None => TableFiles::Folders(plans.remove(&index).unwrap_or_default()),
        };
        (index, PartitionTable { end, files })
    });
    Ok(tables.collect())
}

/// Reads without a cache, because the content of the store is what counts.
fn reader(archiver: &Archiver, archive: &OpenArchive) -> ArchiveReader {
    let config = ArchiveReaderConfig {
        cache: ChunkCacheConfig {
            directory: archiver.shard.config().identity.log_dirs[0].join(DIRECTORY),
            bytes_max: 0,
            chunk_bytes: ChunkCacheConfig::CHUNK_BYTES,
            fetches_max: archiver.memory().archive_downloads(),
        },
        index_bytes_max: 0,
        read_ahead: ReadAheadLimits {
            bytes_min: 0,
            bytes_max: 0,
        },
    };
    ArchiveReader::open(archive.store.clone(), &config, archive.runtime.clone())
}

async fn verify_partition(
    archive: &OpenArchive,
    reader: &Arc<ArchiveReader>,
    partition: &Rc<ArchivedPartition>,
    table: Option<PartitionTable>,
) -> Result<Verification, VerificationError> {
    let state = partition.driver().archive();
    let range = state.map_or(Offset::ZERO..Offset::ZERO, |state| {
        state.start()..state.end()
    });
    let mut found = load_objects(archive, partition, range.clone()).await?;
    let store = archive.store.clone();
    let object_reader = reader.clone();
    let read = archive.run(async move {
        for objects in found.pieces.clone() {
            read_all(&*store, &object_reader, &objects, &mut found).await?;
        }
        Ok::<_, VerificationError>(found)
    });
    let mut found = read.await?;
    let mut audit = None;
    if let Some(table) = table {
        let (store, reader) = (archive.store.clone(), reader.clone());
        let group = partition.group();
        let pieces = found.pieces;
        let verified =
            archive.run(async move { verify_table(&*store, &reader, group, table, &pieces).await });
        let table = verified.await?;
        audit = Some(table.audit);
        found.damages.extend(table.damages);
    }
    found.damages.truncate(DAMAGES_MAX);
    Ok(Verification {
        topic: partition.id().topic.to_string(),
        start: range.start.get(),
        end: range.end.get(),
        bytes: found.bytes,
        table: audit,
        damages: found.damages,
    })
}

/// Loads the list of a partition's objects, and notes the damage that shows without reading them.
async fn load_objects(
    archive: &OpenArchive,
    partition: &ArchivedPartition,
    range: Range<Offset>,
) -> Result<ObjectFindings, VerificationError> {
    let owner = ArchiveOwner {
        cluster_id: archive.founder.clone(),
        topic: partition.id().topic.clone(),
        group: partition.group(),
    };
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

/// Checks a partition's table, and looks in the archive for records that the table should have but lacks.
async fn verify_table(
    store: &dyn ObjectStore,
    reader: &Arc<ArchiveReader>,
    group: GroupId,
    PartitionTable { end, files }: PartitionTable,
    pieces: &[Arc<PartitionArchive>],
) -> Result<TableFindings, VerificationError> {
    let (mut table, listed) = match files {
        TableFiles::Folders(plans) => (read_table(store, group, plans, end).await?, None),
        TableFiles::Iceberg(mut rows) => (iceberg_findings(&mut rows, end), Some(rows)),
    };
    let is_row = |batch: &RecordBatch| listed.as_ref().is_some_and(|rows| rows.has(batch));
    for hole in std::mem::take(&mut table.holes) {
        for objects in pieces {
            let Range { start, end } = objects.range();
            let archived = hole.start.max(start)..hole.end.min(end);
            if let Some(offset) = find_missing_row(reader, objects, archived, is_row).await {
                match &listed {
                    Some(rows) => {
                        table.note_difference(rows, "rows are missing from the table", offset)
                    }
                    None => table.damages.push(missing(offset)),
                }
                break;
            }
        }
    }
    Ok(table)
}

/// Loads a partition's archive as far as its objects exist. It comes in several pieces if some are
/// missing, which is damage.
async fn load_pieces(
    store: &Arc<dyn ObjectStore>,
    owner: &ArchiveOwner,
    mut rest: Range<Offset>,
) -> Result<ObjectFindings, StoreError> {
    let (mut pieces, mut damages) = (Vec::new(), Vec::new());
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

#[derive(Default)]
struct ObjectFindings {
    /// The parts of the archive that could be loaded. There are several if objects are missing between them.
    pieces: Vec<Arc<PartitionArchive>>,
    bytes: u64,
    damages: Vec<String>,
}

/// Describes an object to which access is denied, for the report. If the store denies everything,
/// or does not answer, the verification ends with its error.
async fn describe_denial(
    store: &dyn ObjectStore,
    error: VerificationError,
) -> Result<String, VerificationError> {
    let is_denied = matches!(
        error,
        VerificationError::Records(ArchiveReadError::Denied { .. })
            | VerificationError::Store(StoreError::Denied { .. })
    );
    match is_denied && reading::allows_reading(store).await {
        true => Ok(error.to_string()),
        false => Err(error),
    }
}

/// Reads every batch. Notes damage and continues with the next object; stops if the store does not
/// answer.
async fn read_all(
    store: &dyn ObjectStore,
    reader: &ArchiveReader,
    objects: &PartitionArchive,
    found: &mut ObjectFindings,
) -> Result<(), VerificationError> {
    let Range { start, end } = objects.range();
    let mut at = start;
    while at < end {
        let object = match objects.find(at).await {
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
        match reader.read(objects.group(), &object, at, READ_BYTES).await {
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

/// Content of a partition's table, according to its files.
struct TableFindings {
    audit: String,
    damages: Vec<String>,
    /// Offsets missing between the files. Plans without a record for the table have no files.
    holes: Vec<Range<Offset>>,
}

/// An Iceberg table does not know its plans, so each archived batch has to be looked up in it.
fn iceberg_findings(rows: &mut ListedRows, end: Offset) -> TableFindings {
    let all = rows.start().unwrap_or(Offset::ZERO)..end;
    let mut table = TableFindings {
        audit: rows.audit(end),
        damages: std::mem::take(&mut rows.damages),
        holes: vec![all],
    };
    if let Some(offset) = rows.repeated {
        table.note_difference(rows, "offsets are in the table twice", offset);
    }
    table
}

impl TableFindings {
    /// Notes that an Iceberg table differs from the archive. That is no damage if an engine may have wanted it.
    fn note_difference(&mut self, rows: &ListedRows, difference: &str, from: Offset) {
        match rows.is_shared {
            true => {
                self.audit +=
                    &format!("; {difference}, which other engines have changed from={from}")
            }
            false => self.damages.push(format!(
                "{difference}: see `klamm table rebuild --dry-run` from={from}"
            )),
        }
    }
}

fn missing(from: Offset) -> String {
    format!("files of the table are missing from={from}")
}

/// Reads every file of a partition's table, and adds up the audits of its plans.
async fn read_table(
    store: &dyn ObjectStore,
    group: GroupId,
    plans: Plans,
    end: Offset,
) -> Result<TableFindings, VerificationError> {
    let (mut audit, mut damages, mut holes) = (Audit::default(), Vec::new(), Vec::new());
    // Earlier files may have been deleted on purpose.
    let mut next = plans.keys().next().map_or(end, ObjectName::base);
    for (plan, files) in plans.into_iter().filter(|(plan, _)| plan.end() <= end) {
        if plan.base() < next {
            damages.push(format!(
                "offsets are in the table twice from={}",
                plan.base()
            ));
        }
        holes.push(next..plan.base());
        next = plan.end();
        let mut note = None;
        for file in &files.own {
            match check_file(store, file, plan).await? {
                FileCheck::Intact(found) => note = Some(found),
                FileCheck::Damaged(damage) => damages.push(damage),
            }
        }
        if let Some(note) = note {
            audit += note.audit;
            let count = files.own.len() as u64;
            if note.files != count && cut_plans::noted(store, group, &plan).await? != Some(count) {
                damages.push(missing(plan.base()));
            }
        }
        for file in &files.redriven {
            match check_file(store, file, plan).await? {
                FileCheck::Intact(note) => {
                    audit.rows += note.audit.rows;
                    audit.errors = audit.errors.saturating_sub(note.audit.rows);
                }
                FileCheck::Damaged(damage) => damages.push(damage),
            }
        }
    }
    holes.push(next..end);
    let audit = audit.to_string();
    Ok(TableFindings {
        audit,
        damages,
        holes,
    })
}

/// Finds the first record in a range of the archive that belongs in a table, and is not there. Also
/// returns `None` if damaged objects hide the answer; those are reported already.
async fn find_missing_row(
    reader: &Arc<ArchiveReader>,
    objects: &PartitionArchive,
    range: Range<Offset>,
    is_in_table: impl Fn(&RecordBatch) -> bool,
) -> Option<Offset> {
    if range.is_empty() {
        return None;
    }
    let aborted = reading::aborted(reader, objects, range.clone())
        .await
        .ok()?;
    let aborted: Vec<_> = aborted.iter().map(table::aborted).collect();
    let is_missing = |batch: &RecordBatch| {
        let is_aborted = aborted.iter().any(|aborted| aborted.has_written(batch));
        let has_records = batch.header().record_count() > 0 && !batch.header().is_control();
        range.contains(&batch.base_offset()) && has_records && !is_aborted && !is_in_table(batch)
    };
    let mut at = range.start;
    while at < range.end {
        let object = objects.find(at).await.ok()??;
        let read = reader.read(objects.group(), &object, at, READ_BYTES).await;
        let read = read.ok()?;
        let batches = table::batches(read.records, at).ok()?;
        if let Some(batch) = batches.into_iter().find(is_missing) {
            return Some(batch.base_offset());
        }
        at = read.next_offset;
    }
    None
}

enum FileCheck {
    /// The file's note about its plan.
    Intact(PlanNote),
    /// A message for the report.
    Damaged(String),
}

/// Checks a file's checksum, and that its note has the same plan as its name.
async fn check_file(
    store: &dyn ObjectStore,
    file: &ObjectKey,
    plan: ObjectName,
) -> Result<FileCheck, VerificationError> {
    let damage = format!("a file of the table is damaged key={file}");
    let content = match store.get_range(file, 0..table::FILE_BYTES_MAX).await {
        Ok(content) => content,
        Err(StoreError::NotFound(_)) => return Ok(FileCheck::Damaged(damage)),
        Err(error) => {
            return describe_denial(store, error.into())
                .await
                .map(FileCheck::Damaged);
        }
    };
    Ok(match PlanNote::of_file(&content) {
        Some(note) if note.range == plan && is_whole(&content) => FileCheck::Intact(note),
        _ => FileCheck::Damaged(damage),
    })
}
