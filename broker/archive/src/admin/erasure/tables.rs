//! Takes a step of an erasure in the tables of a topic, and adds up what was found.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use klamm_admin_api::job::{Erasure, ErasureRequest, ErasureStep, FoundRecords};
use klamm_lake::{FoundRows, Lake, LakeError, RowSearch};
use klamm_model::{Offset, PartitionIndex};
use klamm_tiering::layout;

use super::error::ErasureError;
use super::selection::FOREIGN_ROWS_PARTITION;
use crate::state::table_progress::table_end_offset;
use crate::state::{ArchivedPartition, OpenArchive};

/// The selected records and rows of one partition.
#[derive(Default)]
pub(super) struct Matches {
    pub(super) records: BTreeSet<Offset>,
    pub(super) objects: u64,
    rows: BTreeSet<Offset>,
    /// Rows without a record, such as those that engines have added. Each copy counts, because nothing identifies them.
    foreign_rows: u64,
    files: u64,
}

/// Searches the tables, as each step does.
pub(super) async fn search(
    archive: &OpenArchive,
    mut search: RowSearch,
    request: &ErasureRequest,
) -> Result<RowSearch, LakeError> {
    for (name, partitions) in &request.searched_files.0 {
        let partitions = partitions.iter().copied().map(PartitionIndex);
        search
            .key_locations
            .insert(name.clone(), partitions.collect());
    }
    let searching = archive.run(async move {
        search.search().await?;
        Ok(search)
    });
    searching.await
}

/// Fails if selected rows are in files that the Iceberg table has yet to list, as after a switch from folders. The erasure
/// would rewrite them under their own keys, while the table may be storing their sizes.
pub(super) async fn check_files_are_listed(
    archive: &OpenArchive,
    lake: Arc<Lake>,
    led: &[Rc<ArchivedPartition>],
    search: &RowSearch,
) -> Result<(), ErasureError> {
    // The ends are read first, because the table has a plan before the group completes it.
    let ends = Vec::from_iter(
        led.iter()
            .map(|partition| table_end_offset(&partition.driver())),
    );
    let version = archive
        .run(async move { lake.rows.current().await })
        .await?;
    let affected_files = search
        .plan_files()
        .filter(|(key, _)| search.found.contains_key(*key) && !layout::is_lost(key));
    let affected_files = Vec::from_iter(affected_files.map(|(_, name)| name));
    for (partition, table_end) in led.iter().zip(ends) {
        let index = partition.id().partition;
        let listed_end = version
            .progress(index)
            .map_or(Offset::ZERO, |listed| listed.end);
        let has_unlisted_file = affected_files.iter().any(|name| {
            let is_awaited = listed_end < name.plan.end() && name.plan.end() <= table_end;
            name.partition == index && is_awaited
        });
        if has_unlisted_file {
            tracing::debug!(partition = %partition.id(), "an erasure finds files that the table does not list yet");
            return Err(ErasureError::FilesNotListed(partition.id().to_string()));
        }
    }
    Ok(())
}

/// Erases the rows of a [`search`] if that is the step, and reports them. `matches` has the partitions that are searched.
pub(super) async fn finish_step(
    archive: &OpenArchive,
    mut search: RowSearch,
    request: &ErasureRequest,
    matches: &mut BTreeMap<PartitionIndex, Matches>,
    report: &mut Erasure,
) -> Result<(), LakeError> {
    let known_files = &request.searched_files.0;
    let erases = request.step == ErasureStep::Erase;
    // Leftovers can exist even if no rows were found. They concern the whole table, so one broker purges them.
    let purges_leftovers =
        request.step == ErasureStep::Check && matches.contains_key(&FOREIGN_ROWS_PARTITION);
    let searched = archive.run(async move {
        // Erasing changes `found`, but the report shows the rows that were there before.
        let found = search.found.clone();
        if erases {
            search.erase().await?;
        } else if purges_leftovers {
            search.purge_leftovers().await?;
        }
        search.found = found;
        Ok::<_, LakeError>(search)
    });
    let search = searched.await?;
    search
        .found
        .values()
        .for_each(|file| add_file(file, matches));
    report.remains.extend(search.unresolved);
    let new_files = search
        .key_locations
        .into_iter()
        .filter(|(name, _)| !known_files.contains_key(name))
        .map(|(name, partitions)| (name, partitions.iter().map(|index| index.0).collect()));
    report.searched_files.add(new_files);

    let store = archive.store.clone();
    match archive
        .run(async move { store.keeps_versions().await })
        .await?
    {
        Some(false) => {}
        Some(true) => report.remains.push(VERSIONING.to_owned()),
        None => report.notes.push(VERSIONING_UNKNOWN.to_owned()),
    }
    Ok(())
}

const VERSIONING: &str = "the bucket has versioning: it keeps earlier versions of the objects until a rule with \
    NoncurrentVersionExpiration removes them";
const VERSIONING_UNKNOWN: &str = "the bucket may keep earlier versions of the objects: the brokers may not call \
    s3:GetBucketVersioning";

fn add_file(file: &FoundRows, matches: &mut BTreeMap<PartitionIndex, Matches>) {
    let mut partitions = BTreeSet::new();
    for record in &file.records {
        matches
            .entry(record.partition)
            .or_default()
            .rows
            .insert(record.offset);
        partitions.insert(record.partition);
    }
    if file.foreign_row_count > 0 {
        // Foreign rows belong to no partition, so they count for the first one that is searched here.
        let first = matches
            .keys()
            .next()
            .copied()
            .unwrap_or(FOREIGN_ROWS_PARTITION);
        matches.entry(first).or_default().foreign_rows += file.foreign_row_count;
        partitions.insert(first);
    }
    for partition in partitions {
        matches.entry(partition).or_default().files += 1;
    }
}

impl Matches {
    pub(super) fn summary(&self) -> FoundRecords {
        let offsets = || {
            self.records
                .iter()
                .chain(&self.rows)
                .map(|offset| offset.get())
        };
        FoundRecords {
            records: self.records.len() as u64,
            objects: self.objects,
            rows: self.rows.len() as u64 + self.foreign_rows,
            files: self.files,
            first_offset: offsets().min(),
            last_offset: offsets().max(),
        }
    }
}
