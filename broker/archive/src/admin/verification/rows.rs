//! Verifies one partition's part of a table.

use std::ops::Range;
use std::sync::Arc;

use klamm_model::{Offset, RecordBatch};
use klamm_storage::AbortedTransaction;
use klamm_storage::GroupId;
use klamm_table::{Audit, PlanNote, is_whole};
use klamm_tiering::{
    ArchiveReader, Document, ObjectKey, ObjectName, ObjectStore, PartitionArchive, StoreError,
};

use super::error::{VerificationError, describe_denial};
use super::objects::{ObjectFindings, READ_BYTES};
use crate::objects::reading::{self, ReadError};
use crate::table::iceberg::verifying::ListedRows;
use crate::table::{self, Plans, cut_plans};

/// The part of a table that belongs to one partition.
pub(super) struct PartitionTable {
    /// The offset that the files must reach.
    pub(super) end: Offset,
    pub(super) files: TableFiles,
}

pub(super) enum TableFiles {
    Folders(Plans),
    Iceberg(ListedRows),
}

/// Content of a partition's table, according to its files.
pub(super) struct TableFindings {
    pub(super) audit: String,
    pub(super) damages: Vec<String>,
    /// Offsets missing between the files. Plans without a record for the table have no files.
    pub(super) holes: Vec<Range<Offset>>,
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

/// Checks a partition's table, and looks in the archive for records that the table should have but lacks.
///
/// `archive_start` is the start that the group has agreed on. Records below it may have been deleted before they became
/// rows, although their objects still exist.
pub(super) async fn verify_table(
    store: &dyn ObjectStore,
    reader: &Arc<ArchiveReader>,
    group: GroupId,
    PartitionTable { end, files }: PartitionTable,
    archive_start: Offset,
    objects: &ObjectFindings,
) -> Result<TableFindings, VerificationError> {
    let (mut table, listed) = match files {
        TableFiles::Folders(plans) => (read_table(store, group, plans, end).await?, None),
        TableFiles::Iceberg(mut rows) => (iceberg_findings(&mut rows, end), Some(rows)),
    };
    let is_row = |batch: &RecordBatch| listed.as_ref().is_some_and(|rows| rows.has(batch));
    for hole in std::mem::take(&mut table.holes) {
        for piece in &objects.pieces {
            let Range { start, end } = piece.range();
            let mut archived = hole.start.max(start)..hole.end.min(end);
            if !archived.is_empty() && archived.start < archive_start {
                tracing::debug!("a verification expects no rows of deleted records");
                archived.start = archive_start;
            }
            let first_missing = match find_missing_row(reader, piece, archived, is_row).await {
                // Damaged objects hide the answer. Their report fails the verification, and is more useful.
                Err(_) if !objects.damages.is_empty() => None,
                found => found?,
            };
            if let Some(offset) = first_missing {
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
    let mut audit = Audit::default();
    let mut damages = Vec::new();
    let mut holes = Vec::new();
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
            if note.files != count
                && cut_plans::noted(store, group, &plan).await? != Document::Found(count)
            {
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

/// Finds the first record in a range of the archive that belongs in a table, and is not there.
async fn find_missing_row(
    reader: &Arc<ArchiveReader>,
    objects: &PartitionArchive,
    range: Range<Offset>,
    is_in_table: impl Fn(&RecordBatch) -> bool,
) -> Result<Option<Offset>, VerificationError> {
    if range.is_empty() {
        return Ok(None);
    }
    let aborted = reading::aborted(reader, objects, range.clone()).await?;
    let aborted: Vec<_> = aborted.iter().map(AbortedTransaction::range).collect();
    let is_missing = |batch: &RecordBatch| {
        let is_aborted = aborted
            .iter()
            .any(|aborted| aborted.contains(batch.header()));
        let has_records = batch.header().record_count() > 0 && !batch.header().is_control();
        range.contains(&batch.base_offset()) && has_records && !is_aborted && !is_in_table(batch)
    };
    let mut at = range.start;
    while at < range.end {
        let Some(object) = objects.find(at).await.map_err(ReadError::from)? else {
            // Retention has removed the object since the verification began.
            at = objects.range().start.max(at.plus(1));
            continue;
        };
        let read = reader
            .read(objects.group(), &object, at, READ_BYTES.get())
            .await?;
        let batches = table::batches(read.records, at)?;
        if let Some(batch) = batches.into_iter().find(is_missing) {
            return Ok(Some(batch.base_offset()));
        }
        at = read.next_offset;
    }
    Ok(None)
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
