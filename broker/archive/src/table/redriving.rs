//! Retries records that could not become rows, because a schema was registered too late or the
//! settings were wrong.

mod lake;

use std::collections::BTreeSet;
use std::rc::Rc;

use bytes::Bytes;
use klamm_admin_api::job::Redrive;
use klamm_admin_api::to_json;
use klamm_model::{Offset, Timestamp};
use klamm_table::{
    NotRedriven, Redriven, SchemaChanged, TableConfig, TableCounts, TablePlan, hour_of, offsets_of,
    redrive,
};
use klamm_tiering::{ObjectKey, ObjectName, ObjectTag};
use serde_json::Value;

use super::error::TableError;
use super::plans::{FILE_BYTES_MAX, PlanFiles, Plans, plans_of};
use super::schemas;
use super::settings::table_config;
use super::{columns, counts, files, in_place, places};
use crate::state::archiver::{led_partitions, report_on_led};
use crate::state::job::{self, JobStartError};
use crate::state::table_progress::{has_table, table_end_offset};
use crate::state::{ArchivedPartition, Archiver, OpenArchive};

/// Starts to retry the errors of a topic's partitions that are led here. Fails if a retry is
/// running.
pub fn begin(archiver: &Rc<Archiver>, topic: String) -> Result<Value, JobStartError> {
    archiver.open_when_needed();
    let work = redrive_topic(archiver.clone(), topic);
    job::begin(archiver, |archiver| &archiver.redriving, work)
}

/// Returns for each partition how many errors became rows, and how many are left.
async fn redrive_topic(archiver: Rc<Archiver>, topic: String) -> Result<Value, TableError> {
    let partitions = Vec::from_iter(led_partitions(&archiver, &topic));
    if !partitions.iter().all(|partition| has_table(partition)) {
        return Err(TableError::NoTable(topic));
    }
    let archive = archiver.opened().ok_or(TableError::ArchiveUnavailable)?;
    // Schemas that the registry did not know may be registered by now.
    archiver.registry.forget_unknown();
    let ends: Vec<_> = partitions
        .iter()
        .map(|partition| table_end_offset(&partition.driver()))
        .collect();
    let is_iceberg = partitions
        .first()
        .is_some_and(|first| first.config().table.is_iceberg);
    let mut plans = plans_of(&archive, partitions.first().filter(|_| !is_iceberg)).await?;
    let mut rows = Vec::new();
    for (partition, listed_end) in partitions.into_iter().zip(ends) {
        let plans = plans.remove(&partition.id().partition).unwrap_or_default();
        let end = table_end_offset(&partition.driver());
        let result = match is_iceberg {
            true => lake::redrive_all(&archiver, &archive, &partition).await?,
            false => {
                let redriving = redrive_in_folders(&archiver, &archive, &partition, plans, end);
                in_place::change_files(std::slice::from_ref(&partition), redriving).await??
            }
        };
        let add = |counts: &mut TableCounts| {
            counts.add_redrive(
                result.redriven,
                result.left,
                end == listed_end && counts.end <= end,
            );
        };
        counts::change(&archive, &partition, end, add).await?;
        rows.push((partition.id().partition, result));
    }
    Ok(to_json(&report_on_led(&archiver, &topic, rows)))
}

/// Retries the errors of a partition whose table ends at `end`.
async fn redrive_in_folders(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
    plans: Plans,
    end: Offset,
) -> Result<Redrive, TableError> {
    let topic = partition.config();
    let config = table_config(&topic.table)?;
    places::remember(archive, partition, &topic.table).await?;
    let mut redriven = 0;
    let mut left = 0;
    // The current plan may still become other files.
    for (plan, files) in plans.into_iter().filter(|(plan, _)| plan.end() <= end) {
        for (attempt, errors) in files.next_attempts() {
            let file = ErrorFile {
                key: errors.clone(),
                attempt,
                plan,
                plan_files: files.clone(),
            };
            if let Some(done) = file.redrive(archiver, archive, partition, &config).await? {
                redriven += done.rows;
                left += done.errors;
            }
        }
    }
    Ok(Redrive { redriven, left })
}

/// One attempt to convert the errors in a file.
struct Attempt {
    plan: ObjectName,
    number: u32,
    /// The time of the file's folder.
    at: Timestamp,
    /// The offsets that became rows in an interrupted attempt.
    done: BTreeSet<Offset>,
}

impl Attempt {
    /// `None` if the file has no errors.
    async fn convert(
        &self,
        archiver: &Rc<Archiver>,
        archive: &OpenArchive,
        partition: &Rc<ArchivedPartition>,
        config: &TableConfig,
        content: Bytes,
    ) -> Result<Option<Redriven>, TableError> {
        let schema = columns::newest(archive, partition.topic_id()).await?;
        let mut schema = columns::with_rules(archiver, archive, partition, schema).await?;
        loop {
            let plan = TablePlan {
                topic: partition.id().topic.clone(),
                topic_id: partition.topic_id(),
                partition: partition.id().partition,
                range: self.plan,
                at: self.at,
                schema,
                aborted: Vec::new(),
            };
            let mut config = config.clone();
            config.row_group_bytes = config
                .row_group_bytes
                .min(archiver.memory().table_plan_bytes());
            let content = content.clone();
            let done = self.done.clone();
            let attempt = self.number;
            let tried = schemas::convert(archiver, partition.id().topic.as_str(), move |lookup| {
                redrive(&content, (&plan, attempt), &config, &done, lookup)
            });
            match tried.await? {
                Ok(redriven) => return Ok(Some(redriven)),
                Err(NotRedriven::NoErrors) => return Ok(None),
                Err(NotRedriven::Changed(SchemaChanged(wanted))) => {
                    let version = columns::add(archive, partition, wanted).await?;
                    schema = columns::of_version(archive, partition, version).await?;
                }
            }
        }
    }
}

/// A file of errors, and its plan.
struct ErrorFile {
    key: ObjectKey,
    /// The number of this attempt to retry the errors.
    attempt: u32,
    plan: ObjectName,
    plan_files: PlanFiles,
}

/// The content of an [`ErrorFile`].
struct StoredErrors {
    tag: ObjectTag,
    content: Bytes,
    /// The offsets that became rows in an interrupted attempt.
    done: BTreeSet<Offset>,
}

impl ErrorFile {
    /// Retries the errors of the file; `None` if it has none.
    async fn redrive(
        &self,
        archiver: &Rc<Archiver>,
        archive: &OpenArchive,
        partition: &Rc<ArchivedPartition>,
        config: &TableConfig,
    ) -> Result<Option<Redriven>, TableError> {
        let StoredErrors { tag, content, done } = self.read(archive).await?;
        let is_resumed = !done.is_empty();
        let attempt = Attempt {
            plan: self.plan,
            number: self.attempt,
            at: hour_of(self.key.as_str()).unwrap_or(archiver.shard.clock.wall()),
            done,
        };
        let Some(redriven) = attempt
            .convert(archiver, archive, partition, config, content)
            .await?
        else {
            return Ok(None);
        };
        if redriven.rows == 0 && !is_resumed {
            return Ok(Some(redriven));
        }
        // The rows are written before their errors are removed, so an interruption loses nothing. The next attempt
        // finds these rows, and skips their offsets.
        for file in &redriven.files {
            let store = archive.store.clone();
            let file = file.clone();
            archive
                .run(async move { files::put(&*store, file).await })
                .await?;
        }
        let store = archive.store.clone();
        let key = self.key.clone();
        let rest = redriven.rest.clone();
        let replaced = archive.run(async move { store.put_if_match(&key, &tag, rest).await });
        replaced.await?;
        Ok(Some(redriven))
    }

    async fn read(&self, archive: &OpenArchive) -> Result<StoredErrors, TableError> {
        let store = archive.store.clone();
        let key = self.key.clone();
        let redriven = self.plan_files.redriven.clone();
        let read = archive.run(async move {
            // Read the tag first: if the file changes after that, replacing it fails.
            let tag = store.head(&key).await?.tag;
            let content = store.get_range(&key, 0..FILE_BYTES_MAX).await?;
            let mut done = BTreeSet::new();
            for key in redriven {
                let rows = store.get_range(&key, 0..FILE_BYTES_MAX).await?;
                done.extend(offsets_of(&rows).ok_or(TableError::Errors(key))?);
            }
            Ok(StoredErrors { tag, content, done })
        });
        read.await
    }
}
