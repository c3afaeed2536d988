//! Creates the files of a plan, and writes those that do not exist yet.

use std::ops::ControlFlow;
use std::rc::Rc;
use std::sync::Arc;

use klamm_metadata::TableSettings;
use klamm_model::archive::{ArchiveState, TablePart};
use klamm_model::{LeaderEpoch, RecordBatch};
use klamm_storage::AbortedTransaction;
use klamm_table::{
    Audit, LastError, PlanNote, RegisteredSchema, SchemaChanged, SchemaWanted, TableBuilder,
    TableConfig, TableFile, TableFiles, TablePlan, TableSchema,
};
use klamm_tiering::{ObjectName, ObjectStore, StoreError};

use super::error::TableError;
use super::iceberg::PendingCommit;
use super::records::{self, Records};
use super::schemas;
use super::{columns, earlier, places, settings};
use crate::state::{ArchivedPartition, Archiver, OpenArchive};

/// Result of carrying out a plan.
pub(super) enum PlanOutput {
    Written(WrittenPlan),
    /// Nothing was written: the plan's values need the columns of this version.
    NeedsColumns(u32),
    /// Some files are missing, because this replica is no longer the leader, or has to read its Iceberg
    /// table first.
    Outdated,
}

/// A plan whose files exist, and account for every offset.
pub(super) struct WrittenPlan {
    pub(super) name: ObjectName,
    pub(super) audit: Audit,
    pub(super) last_error: Option<LastError>,
    /// The commit that an Iceberg table still needs; `None` for a table in folders.
    pub(super) commit: Option<PendingCommit>,
}

/// The result of converting records.
pub(super) enum Conversion {
    Files(TableFiles),
    /// The values need the columns of this schema, which has to be stored first.
    NeedsColumns(TableSchema),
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
        aborted: records
            .aborted
            .iter()
            .map(AbortedTransaction::range)
            .collect(),
    };
    let conversion = build(archiver, archive, plan, config, records, |_| true).await?;
    let writer = PlanWriter {
        archiver,
        archive,
        partition,
        epoch,
        name,
        schema_setting: &topic.table.value_schema,
    };
    if topic.table.is_iceberg {
        writer.write_for_iceberg(conversion).await
    } else {
        writer
            .write_to_folders(conversion, part, &topic.table)
            .await
    }
}

/// One attempt to put the files of a plan into the store.
struct PlanWriter<'a> {
    archiver: &'a Archiver,
    archive: &'a OpenArchive,
    partition: &'a Rc<ArchivedPartition>,
    /// The leader epoch in which the attempt began.
    epoch: LeaderEpoch,
    name: ObjectName,
    /// The value of `klamm.table.value.schema` with which the files were built.
    schema_setting: &'a str,
}

impl PlanWriter<'_> {
    /// Files of earlier attempts do no harm in an Iceberg table, because queries see only committed files.
    async fn write_for_iceberg(&self, conversion: Conversion) -> Result<PlanOutput, TableError> {
        let files = match conversion {
            Conversion::Files(files) => files,
            Conversion::NeedsColumns(schema) => return self.add_columns(schema).await,
        };
        match PendingCommit::begin(self.archiver, self.partition, self.name, all_files(&files))? {
            Some(commit) => self.put_all(&files, Some(commit)).await,
            None => Ok(PlanOutput::Outdated),
        }
    }

    /// Queries see every file in a folder, so different files of an [`earlier`] attempt would duplicate rows.
    async fn write_to_folders(
        &self,
        conversion: Conversion,
        part: TablePart,
        settings: &TableSettings,
    ) -> Result<PlanOutput, TableError> {
        let Self {
            archive,
            partition,
            name,
            ..
        } = *self;
        let built = match &conversion {
            Conversion::Files(files) => Some(files),
            Conversion::NeedsColumns(_) => None,
        };
        let keys: Vec<_> = built
            .into_iter()
            .flat_map(all_files)
            .map(|file| file.key.clone())
            .collect();
        let last_error = built.and_then(|files| files.last_error.clone());
        let adopted = |audit: Audit| {
            // The earlier attempt may have had other errors, or none.
            let last_error = last_error.filter(|_| audit.errors > 0);
            PlanOutput::Written(WrittenPlan {
                name,
                audit,
                last_error,
                commit: None,
            })
        };

        // 1. Deal with earlier files under other keys. This comes before new columns are added: the previous leader
        //    may have completed the plan without them, because it did not know the schema.
        let existing = match earlier::can_have_left_others(partition, part, keys.clone()) {
            true => earlier::files(archive, partition, name).await?,
            false => Vec::new(),
        };
        if !existing.iter().all(|key| keys.contains(key))
            && let Some(audit) = earlier::adopt_or_delete(archive, existing).await?
        {
            return Ok(adopted(audit));
        }
        let files = match conversion {
            Conversion::Files(files) => files,
            Conversion::NeedsColumns(schema) => return self.add_columns(schema).await,
        };

        // 2. Record the prefixes before writing, so that the files can be found after the settings change.
        places::remember(archive, partition, settings).await?;
        let output = self.put_all(&files, None).await;
        let Err(TableError::UnexpectedObject(_)) = output else {
            return output;
        };

        // 3. An earlier attempt has written other content under the same key.
        let existing = earlier::files(archive, partition, name).await?;
        match earlier::adopt_or_delete(archive, existing).await? {
            Some(audit) => Ok(adopted(audit)),
            None => self.put_all(&files, None).await,
        }
    }

    async fn add_columns(&self, schema: TableSchema) -> Result<PlanOutput, TableError> {
        let version = columns::add(self.archive, self.partition, schema).await?;
        Ok(PlanOutput::NeedsColumns(version))
    }

    async fn put_all(
        &self,
        files: &TableFiles,
        commit: Option<PendingCommit>,
    ) -> Result<PlanOutput, TableError> {
        let Self {
            archiver,
            archive,
            partition,
            epoch,
            name,
            schema_setting,
        } = *self;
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
            let store = archive.store.clone();
            let file = file.clone();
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
        partition
            .local()
            .rest_fields
            .note(schema_setting, &files.rest_fields);
        Ok(PlanOutput::Written(WrittenPlan {
            name,
            audit: files.audit,
            last_error: files.last_error.clone(),
            commit,
        }))
    }
}

fn all_files(files: &TableFiles) -> impl Iterator<Item = &TableFile> {
    files.rows.iter().chain(&files.errors)
}

/// Builds the files for the batches that `is_wanted` selects. May send requests to the schema registry.
pub(super) async fn build(
    archiver: &Archiver,
    archive: &OpenArchive,
    plan: TablePlan,
    mut config: TableConfig,
    records: Records,
    is_wanted: impl Fn(&RecordBatch) -> bool + Send + 'static,
) -> Result<Conversion, TableError> {
    // The plan's size is not enough of a limit: its batches may be compressed, and a broker with more
    // memory may have made it.
    let affordable = archiver.memory().table_plan_bytes();
    config.row_group_bytes = config.row_group_bytes.min(affordable);
    let range = plan.range;
    let topic = plan.topic.clone();
    let mut building = archive
        .run_blocking(move || PausableBuild {
            builder: TableBuilder::new(plan, config),
            records,
            range,
            is_wanted: Box::new(is_wanted),
        })
        .await;
    let mut learned: Option<(SchemaWanted, Option<Arc<RegisteredSchema>>)> = None;
    loop {
        let step = archive.run_blocking(move || {
            if let Some((wanted, schema)) = learned {
                building.builder.learn(wanted, schema.as_deref());
            }
            building.advance()
        });
        let (wanted, paused) = match step.await? {
            BuildStep::Done(conversion) => return Ok(conversion),
            BuildStep::Wants(wanted, paused) => (wanted, paused),
        };
        building = *paused;
        learned = Some((
            wanted,
            schemas::fetch(archiver, topic.as_str(), wanted).await?,
        ));
    }
}

/// The conversion of a plan. It pauses when it needs a schema, so that no thread waits for the registry.
struct PausableBuild {
    builder: TableBuilder,
    records: Records,
    range: ObjectName,
    is_wanted: Box<dyn Fn(&RecordBatch) -> bool + Send>,
}

enum BuildStep {
    Done(Conversion),
    Wants(SchemaWanted, Box<PausableBuild>),
}

impl PausableBuild {
    /// Blocks on the disk.
    fn advance(mut self) -> Result<BuildStep, TableError> {
        let flow = self.records.read_on(self.range.base(), |batch| {
            // The batches that were read from the archive may extend beyond the plan.
            if batch.base_offset() < self.range.end()
                && (self.is_wanted)(&batch)
                && let Err(wanted) = self.builder.add(&batch)
            {
                return ControlFlow::Break(wanted);
            }
            ControlFlow::Continue(())
        })?;
        if let ControlFlow::Break(wanted) = flow {
            return Ok(BuildStep::Wants(wanted, Box::new(self)));
        }
        Ok(BuildStep::Done(match self.builder.finish() {
            Ok(files) => Conversion::Files(files),
            Err(SchemaChanged(schema)) => Conversion::NeedsColumns(schema),
        }))
    }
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
