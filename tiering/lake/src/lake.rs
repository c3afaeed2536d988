//! The two tables of a topic, and the changes that concern both.
//!
//! No catalogue can change two tables at once. So one commit decides, and leaves enough behind for any
//! broker to make the other one:
//!
//! - A plan is decided in the table of rows. Its files of errors have its name.
//! - A redrive is decided in the table of errors. A property names its files of rows.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use klamm_model::{PartitionIndex, TopicId, TopicName};
use klamm_table::{TableFile, TableFileName};
use klamm_tiering::{ObjectKey, ObjectName, ObjectStore, StoreError};

use crate::catalog::Catalog;
use crate::committer::{Committer, CommitterLink, LockName, SharedLock};
use crate::error::LakeError;
use crate::files::{Files, Host};
use crate::folder::{Folder, Side};
use crate::format::data_file::NewFile;
use crate::format::metadata::ColumnChanges;
use crate::progress::Progress;
use crate::table::{Append, Change, Condition, Replacement, Table};
use crate::version::{GENERATION_PROPERTY, INCOMPLETE_PROPERTY, LiveFile, Version};

/// With a partition, in the table of errors: the number of its last redrive, and the keys of its rows.
const REDRIVE_PROPERTY: &str = "klamm.redrive.";
/// With a partition, in the table of rows: the number of the last redrive whose rows it has.
const REDRIVEN_PROPERTY: &str = "klamm.redriven.";
/// How long the errors of a plan wait for those of the plans that shared its commit of rows.
const ERRORS_WAIT_MAX: Duration = Duration::from_secs(1);

/// Where a topic's tables are.
pub struct LakeConfig {
    /// The archive.
    pub store: Arc<dyn ObjectStore>,
    /// Its URI, such as `s3://bucket/prefix` or `file:///path`.
    pub archive: String,
    /// The topic's name.
    pub topic: TopicName,
    /// The topic's id.
    pub topic_id: TopicId,
    /// The catalogue of both tables.
    pub catalog: Catalog,
    /// Whether `klamm.table.partition.by` is set.
    pub has_partition_fields: bool,
    /// The clock and the random numbers.
    pub host: Arc<dyn Host>,
    /// `None` if this broker always commits by itself.
    pub committer: Option<Arc<dyn CommitterLink>>,
}

/// The tables of a topic.
pub struct Lake {
    /// The records that became rows.
    pub rows: Table,
    /// The others.
    pub errors: Table,
    /// Held from reading files until they are replaced, so that merges, erasures and rebuilds do not fail each other.
    pub(crate) rewrites: SharedLock,
}

impl Lake {
    /// Sends no request yet.
    pub fn new(config: LakeConfig) -> Self {
        let catalog = Arc::new(config.catalog);
        let committer = Committer(config.committer);
        let table = |side: Side| {
            let files = Files {
                store: config.store.clone(),
                folder: Folder::new(&config.archive, &config.topic, config.topic_id, side),
                host: config.host.clone(),
            };
            Table::new(
                files,
                catalog.clone(),
                side.table_name(&config.topic),
                committer.clone(),
                side == Side::Rows && config.has_partition_fields,
            )
        };
        Self {
            rows: table(Side::Rows),
            errors: table(Side::Errors),
            rewrites: SharedLock::new(LockName::Rewrites, committer),
        }
    }

    /// One of the tables.
    pub fn table(&self, side: Side) -> &Table {
        match side {
            Side::Rows => &self.rows,
            Side::Errors => &self.errors,
        }
    }

    /// Lists the files of a plan, which all exist. Returns `false` if the partition was not at `from`.
    ///
    /// # Errors
    /// A commit has failed, or its outcome is unknown.
    pub async fn list_plan(
        &self,
        partition: PartitionIndex,
        from: Progress,
        plan: ObjectName,
        files: Vec<NewFile>,
    ) -> Result<bool, LakeError> {
        let (errors, rows): (Vec<_>, _) = files.into_iter().partition(NewFile::has_errors);
        if !errors.is_empty() {
            self.errors.announce(partition, ERRORS_WAIT_MAX).await;
        }
        let is_listed = self
            .list_rows(partition, Some(from), Progress::after(plan), rows)
            .await?;
        if is_listed {
            self.list_errors(partition, plan, errors).await?;
        }
        Ok(is_listed)
    }

    /// Lists the errors of a plan whose rows are listed, in case its leader did not get that far.
    ///
    /// # Errors
    /// The files cannot be read, or the commit has failed.
    pub async fn complete_plan(
        &self,
        partition: PartitionIndex,
        plan: ObjectName,
    ) -> Result<(), LakeError> {
        let listed = self.errors.current().await?.progress(partition);
        if listed.is_some_and(|listed| listed.plan >= plan.plan()) {
            return Ok(());
        }
        let (files, mut keys) = (&self.errors.files, Vec::new());
        let prefix = format!("{}data/", files.folder.root);
        let listed = files.list(&prefix, |object| {
            let name = TableFileName::of(&object.key, files.folder.topic_id);
            keys.extend(
                name.filter(|name| (name.partition, name.plan) == (partition, plan))
                    .map(|_| object.key),
            );
        });
        listed.await?;
        self.list_errors(partition, plan, self.errors.describe(keys).await?)
            .await
    }

    /// Lists the files of consecutive plans from before the topic had these tables. `last` is the last of
    /// these plans. Returns `false` if the partition was not at `from`.
    ///
    /// # Errors
    /// A file cannot be read, or a commit has failed.
    pub async fn import(
        &self,
        partition: PartitionIndex,
        from: Option<Progress>,
        last: ObjectName,
        keys: Vec<ObjectKey>,
    ) -> Result<bool, LakeError> {
        let mut files = self.rows.describe(keys).await?;
        files.retain(|new| new.file.rows > 0);
        let (mut errors, rows): (Vec<_>, _) = files.into_iter().partition(NewFile::has_errors);
        // These plans are decided already, so the errors come first. An earlier attempt may have listed some.
        let listed = self.errors.current().await?.progress(partition);
        errors.retain(|new| {
            let name = TableFileName::of(&new.key, self.rows.files.folder.topic_id);
            name.map(|name| name.plan.plan()) > listed.map(|listed| listed.plan)
        });
        let append = Append {
            partition,
            condition: Condition::At(listed),
            to: Progress::after(last),
            files: errors,
        };
        let has_errors = append.files.is_empty() || self.errors.append(append).await?;
        Ok(has_errors
            && self
                .list_rows(partition, from, Progress::after(last), rows)
                .await?)
    }

    /// Moves a partition from one position to another without adding rows. Removes the rows and errors
    /// beyond the new end. No plan up to the new number can be listed afterwards. Returns `false` if the
    /// partition was not at `from`.
    ///
    /// # Errors
    /// A file cannot be rewritten, or a commit has failed.
    pub async fn reset(
        &self,
        partition: PartitionIndex,
        from: Option<Progress>,
        to: Progress,
    ) -> Result<bool, LakeError> {
        let is_beyond = |at: &Progress| at.end > to.end;
        if let Some(at) = self
            .errors
            .current()
            .await?
            .progress(partition)
            .filter(is_beyond)
        {
            let append = Append {
                partition,
                condition: Condition::At(Some(at)),
                to,
                files: Vec::new(),
            };
            // If the partition has moved on, these errors belong to its new leader.
            let is_cut = self.rows.current().await?.progress(partition) == from
                && self.errors.truncate(partition, at, to.end).await?
                && self.errors.append(append).await?;
            if !is_cut {
                return Ok(false);
            }
        }
        if let Some(at) = from.filter(is_beyond)
            && !self.rows.truncate(partition, at, to.end).await?
        {
            return Ok(false);
        }
        self.list_rows(partition, from, to, Vec::new()).await
    }

    async fn list_rows(
        &self,
        partition: PartitionIndex,
        from: Option<Progress>,
        to: Progress,
        files: Vec<NewFile>,
    ) -> Result<bool, LakeError> {
        let condition = Condition::At(from);
        self.rows
            .append(Append {
                partition,
                condition,
                to,
                files,
            })
            .await
    }

    async fn list_errors(
        &self,
        partition: PartitionIndex,
        plan: ObjectName,
        files: Vec<NewFile>,
    ) -> Result<(), LakeError> {
        if !files.is_empty() {
            let (condition, to) = (Condition::EarlierPlan, Progress::after(plan));
            self.errors
                .append(Append {
                    partition,
                    condition,
                    to,
                    files,
                })
                .await?;
        }
        Ok(())
    }

    /// Replaces a file of one partition's errors, which was found in `version`, with new rows and the
    /// remaining errors. Returns `false` if the file has changed meanwhile.
    ///
    /// # Errors
    /// A commit has failed. If it was the second one, the keeper repeats it.
    pub async fn redrive(
        &self,
        partition: PartitionIndex,
        version: &Version,
        file: LiveFile,
        rows: Vec<TableFile>,
        rest: Option<Bytes>,
    ) -> Result<bool, LakeError> {
        let property = format!("{REDRIVE_PROPERTY}{}", partition.0);
        let last = self.errors.current().await?;
        self.complete_redrives(&last).await?;
        let last = last.metadata.property(&property);
        let table = self.rows.current().await?;
        // The table of errors may have begun again.
        let completed = table
            .metadata
            .property(&format!("{REDRIVEN_PROPERTY}{}", partition.0));
        let number = last
            .into_iter()
            .chain(completed)
            .map(|note| parse_redrive(note).0)
            .max();
        let mut note = (number.unwrap_or(0) + 1).to_string();
        let files = &self.rows.files;
        for file in rows {
            // The commit that removes the errors cannot be undone, so the rows have to fit before it.
            let new = NewFile::of(file.key.clone(), &file.content)?;
            table
                .metadata
                .schema_for(std::iter::once(&*new.columns), &ColumnChanges::default())?;
            let day = new.file.day();
            let key = files
                .folder
                .rewritten_key(day, version.generation(), files.host.random());
            files.put(&key, file.content).await?;
            note = format!("{note} {key}");
        }
        let deletes = self.errors.deletes(version).await?;
        let mut replacement = Replacement::new(&self.errors, version, &deletes);
        replacement.replace(vec![file], rest).await?;
        replacement
            .change
            .properties
            .insert(property.clone(), note.clone());
        replacement
            .commit(|base| base.metadata.property(&property) == last)
            .await?;
        let current = self.errors.current().await?;
        self.complete_redrives(&current).await?;
        Ok(current.metadata.property(&property) == Some(&note))
    }

    /// Makes sure that no file which was rewritten so far is added to a table any more. Returns the new generation.
    pub(crate) async fn fence_rewrites(&self) -> Result<u64, LakeError> {
        let current = self
            .rows
            .current()
            .await?
            .generation()
            .max(self.errors.current().await?.generation());
        self.raise_generation(current + 2).await?;
        Ok(current + 2)
    }

    pub(crate) async fn raise_generation(&self, next: u64) -> Result<(), LakeError> {
        let change = Change::default().with_property(GENERATION_PROPERTY, next);
        for table in [&self.rows, &self.errors] {
            table
                .commit(|base| (base.generation() < next).then(|| change.clone()))
                .await?;
        }
        Ok(())
    }

    /// Adds the rows of the redrives in this version of the table of errors, unless they are there.
    pub(crate) async fn complete_redrives(&self, errors: &Version) -> Result<(), LakeError> {
        let redrives: Vec<_> = errors.metadata.properties(REDRIVE_PROPERTY).collect();
        if redrives.is_empty() {
            return Ok(());
        }
        let rows = self.rows.current().await?;
        for (partition, note) in redrives {
            let (property, (number, keys)) = (
                format!("{REDRIVEN_PROPERTY}{partition}"),
                parse_redrive(note),
            );
            let is_due = |rows: &Version| {
                rows.metadata
                    .property(&property)
                    .map_or(0, |text| parse_redrive(text).0)
                    < number
            };
            if is_due(&rows) {
                let added = match self.rows.describe(keys).await {
                    // The table has begun again without its files. Its rebuild makes these rows, too.
                    Err(LakeError::Store(StoreError::NotFound(_)))
                        if rows.incompleteness().is_some() =>
                    {
                        Vec::new()
                    }
                    described => described?,
                };
                let mut change = Change {
                    added,
                    ..Change::default()
                }
                .with_property(&property, number);
                // An earlier version of Klamm has decided redrives without checking their keys.
                let columns = change.added.iter().map(|new| &*new.columns);
                if rows.metadata.schema_for(columns, &change.columns).is_err() {
                    change.columns.makes_keys_binary = true;
                    change = change
                        .with_property(INCOMPLETE_PROPERTY, "a redrive has made its keys binary");
                }
                self.rows
                    .commit(|base| is_due(base).then(|| change.clone()))
                    .await?;
            }
        }
        Ok(())
    }
}

fn parse_redrive(note: &str) -> (u64, Vec<ObjectKey>) {
    let mut words = note.split(' ');
    let number = words.next().and_then(|number| number.parse().ok());
    (
        number.unwrap_or(0),
        words.filter_map(|key| ObjectKey::new(key).ok()).collect(),
    )
}
