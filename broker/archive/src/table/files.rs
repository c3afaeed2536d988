//! Creates the files of a plan, and writes those that do not exist yet.

use std::rc::Rc;
use std::sync::Arc;

use klamm_model::archive::{ArchiveState, TablePart};
use klamm_model::{LeaderEpoch, RecordBatch};
use klamm_storage::AbortedTransaction;
use klamm_table::{
    AbortedProducer, Audit, LastError, PlanNote, SchemaChanged, SchemaWanted, TableBuilder,
    TableConfig, TableFile, TableFiles, TablePlan,
};
use klamm_tiering::{ObjectKey, ObjectName, ObjectStore, StoreError};

use super::iceberg::PendingCommit;
use super::records::{self, Records};
use super::{TableError, columns, earlier, places, settings};
use crate::Archiver;
use crate::OpenArchive;
use crate::local_state::ArchivedPartition;

/// Result of carrying out a plan.
pub(super) enum PlanOutput {
    /// The files exist, and every offset is accounted for. An Iceberg table has yet to list them.
    Files(ObjectName, Audit, Option<LastError>, Option<PendingCommit>),
    /// Nothing was written: the plan's values need the columns of this version.
    NeedsColumns(u32),
    /// Some files are missing, because this replica is no longer the leader, or has to read its Iceberg
    /// table first.
    Outdated,
}

/// Writes the files of the table plan in `state`.
pub(super) async fn write(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
    state: ArchiveState,
    part: TablePart,
) -> Result<PlanOutput, TableError> {
    let range = state.table_end()..part.end;
    let name = ObjectName::new(
        range.start,
        range.end,
        part.epoch,
        state.table_plan_number(),
    );
    let name = name.expect("a plan holds something, and has the epoch of a leader");
    let epoch = partition.driver().leader_epoch();
    // The settings may change before the files are written.
    let topic = partition.config();
    let config = settings::config_for_new_files(archiver, partition, &topic.table)?;
    let schema = columns::of_version(archive, partition, part.schema).await?;
    let records = records::read(archiver, archive, partition, range).await?;
    let plan = TablePlan {
        topic: partition.id().topic.clone(),
        topic_id: partition.topic_id(),
        partition: partition.id().partition,
        range: name,
        at: part.at,
        schema,
        aborted: records.aborted.iter().map(aborted).collect(),
    };
    let built = build(archiver, archive, plan, config, records, |_| true).await?;
    if topic.table.is_iceberg {
        let files = match built {
            Ok(files) => files,
            Err(changed) => return add_columns(archive, partition, changed).await,
        };
        let Some(listing) = PendingCommit::begin(archiver, partition, name, all_files(&files))?
        else {
            return Ok(PlanOutput::Outdated);
        };
        return put_all(
            archiver,
            archive,
            partition,
            epoch,
            name,
            &files,
            Some(listing),
        )
        .await;
    }
    let to_write = match &built {
        Ok(files) => all_files(files).map(|file| file.key.clone()).collect(),
        Err(SchemaChanged(_)) => Vec::new(),
    };
    let left = match earlier::can_have_left_others(partition, part, to_write) {
        true => earlier::files(archive, partition, name).await?,
        false => Vec::new(),
    };
    let is_known = |key: &ObjectKey| match &built {
        Ok(files) => all_files(files).any(|file| file.key == *key),
        // The previous leader may have completed the plan without this schema, which it did not
        // know.
        Err(SchemaChanged(_)) => false,
    };
    let last_error = built
        .as_ref()
        .ok()
        .and_then(|files| files.last_error.clone());
    // An earlier attempt may have had other errors.
    let of_earlier = |audit: Audit| {
        PlanOutput::Files(name, audit, last_error.filter(|_| audit.errors > 0), None)
    };
    if !left.iter().all_files(is_known)
        && let Some(audit) = earlier::adopt_or_delete(archive, left).await?
    {
        return Ok(of_earlier(audit));
    }
    let files = match built {
        Ok(files) => files,
        Err(changed) => return add_columns(archive, partition, changed).await,
    };
    places::remember(archive, partition, &topic.table).await?;
    let made = put_all(archiver, archive, partition, epoch, name, &files, None).await;
    let Err(TableError::UnexpectedObject(_)) = made else {
        return made;
    };
    let left = earlier::files(archive, partition, name).await?;
    match earlier::adopt_or_delete(archive, left).await? {
        Some(audit) => Ok(of_earlier(audit)),
        None => put_all(archiver, archive, partition, epoch, name, &files, None).await,
    }
}

async fn add_columns(
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
    SchemaChanged(schema): SchemaChanged,
) -> Result<PlanOutput, TableError> {
    columns::add(archive, partition, schema)
        .await
        .map(PlanOutput::NeedsColumns)
}

fn all_files(files: &TableFiles) -> impl Iterator<Item = &TableFile> {
    files.rows.iter().chain(&files.errors)
}

async fn put_all(
    archiver: &Archiver,
    archive: &OpenArchive,
    partition: &ArchivedPartition,
    epoch: LeaderEpoch,
    name: ObjectName,
    files: &TableFiles,
    listing: Option<PendingCommit>,
) -> Result<PlanOutput, TableError> {
    // Another leader may create different files and remove these, even if this replica leads again
    // by now.
    let is_still_leader = || {
        let driver = partition.driver();
        driver.is_leader() && driver.leader_epoch() == epoch
    };
    for file in all_files(files) {
        if !is_still_leader() {
            return Ok(PlanOutput::Outdated);
        }
        let (store, file) = (archive.store.clone(), file.clone());
        archive.run(async move { put(&*store, file).await }).await?;
    }
    if !is_still_leader() {
        return Ok(PlanOutput::Outdated);
    }
    // Counted once for the whole plan, because a retry passes all its files to the store again.
    let bytes = all_files(files).map(|file| file.content.len() as u64);
    let counters = archiver.shard.counters();
    counters.table_bytes.add(bytes.sum());
    counters.table_mismatches.add(files.mismatches);
    Ok(PlanOutput::Files(
        name,
        files.audit,
        files.last_error.clone(),
        listing,
    ))
}

/// Converts an aborted transaction to the type that tables use.
pub(crate) fn aborted(transaction: &AbortedTransaction) -> AbortedProducer {
    AbortedProducer {
        producer_id: transaction.producer_id,
        first_offset: transaction.first_offset,
        last_offset: transaction.last_offset,
    }
}

/// Builds the files for the batches that `is_wanted` selects. May send requests to the schema registry.
pub(super) async fn build(
    archiver: &Archiver,
    archive: &OpenArchive,
    plan: TablePlan,
    mut config: TableConfig,
    records: Records,
    is_wanted: impl Fn(&RecordBatch) -> bool + Send + 'static,
) -> Result<Result<TableFiles, SchemaChanged>, TableError> {
    // The plan's size is not enough of a limit: its batches may be compressed, and a broker with more
    // memory may have made it.
    let affordable = archiver.memory().table_plan_bytes();
    config.row_group_bytes = config.row_group_bytes.min(affordable);
    let registry = archiver.registry.clone();
    let now = archiver.shard.clock.now();
    let range = plan.range;
    let subject = plan.subject();
    let built = archive.run_blocking(move || {
        let mut builder = TableBuilder::new(plan, config);
        records.each(range.base(), |batch| {
            // The batches that were read from the archive may extend beyond the plan.
            let is_planned = batch.base_offset() < range.end();
            while is_planned
                && is_wanted(batch)
                && let Err(SchemaWanted(id)) = builder.add(batch)
            {
                builder.learn(id, registry.schema(&subject, id, now)?.as_deref());
            }
            Ok(is_planned)
        })?;
        Ok(builder.finish())
    });
    built.await
}

/// Writes a file unless it exists: an earlier attempt may have written it, on this broker or under
/// the previous leader.
pub(super) async fn put(store: &dyn ObjectStore, file: TableFile) -> Result<(), TableError> {
    let TableFile { key, content, .. } = file;
    match store.put_if_absent(&key, Arc::new(content.clone())).await {
        Ok(_) => return Ok(()),
        Err(StoreError::ConditionFailed(_)) => {}
        Err(error) => return Err(error.into()),
    }
    // Another version of Klamm may encode the same rows in different bytes.
    let size = store.head(&key).await?.size_bytes;
    let stored = store.get_range(&key, 0..size).await?;
    match stored == content || PlanNote::of_file(&stored) == PlanNote::of_file(&content) {
        true => Ok(()),
        false => Err(TableError::UnexpectedObject(key)),
    }
}
