//! The tables of a topic, and the changes that concern both its rows and its errors.
//!
//! No catalogue can change two tables at once. So one commit decides, and leaves enough behind for any
//! broker to make the other one:
//!
//! - A plan is decided in the table of rows. Its error files can be found by the plan's name, which is in their keys.
//! - A redrive is decided in the table of errors. The same commit sets a property with the keys of the new row files.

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
use crate::version::{INCOMPLETE_PROPERTY, LiveFile, Version};

/// Prefix of a property in the table of errors, followed by a partition. Its value is the last [`RedriveNote`].
const REDRIVE_PROPERTY: &str = "klamm.redrive.";
/// Prefix of a property in the table of rows, followed by a partition. Its value is the number of the last redrive
/// whose rows were added.
const REDRIVEN_PROPERTY: &str = "klamm.redriven.";
/// How long the errors of a plan wait for those of the plans that shared its commit of rows.
const ERRORS_WAIT_MAX: Duration = Duration::from_secs(1);

/// The location of a topic's tables, and the services that they need from the broker.
pub struct LakeConfig {
    /// The archive.
    pub store: Arc<dyn ObjectStore>,
    /// Its URI, such as `s3://bucket/prefix` or `file:///path`.
    pub archive: String,
    /// The topic's name.
    pub topic: TopicName,
    /// The topic's id.
    pub topic_id: TopicId,
    /// The catalogue of all tables.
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
    /// The records that could not be converted.
    pub errors: Table,
    /// The latest row of each key. Reading this table creates it, so see [`has_current`](Self::has_current).
    pub current_rows: Table,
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
                side == Side::Current || side == Side::Rows && config.has_partition_fields,
            )
        };
        Self {
            rows: table(Side::Rows),
            errors: table(Side::Errors),
            current_rows: table(Side::Current),
            rewrites: SharedLock::new(LockName::Rewrites, committer),
        }
    }

    /// One of the tables.
    pub fn table(&self, side: Side) -> &Table {
        match side {
            Side::Rows => &self.rows,
            Side::Errors => &self.errors,
            Side::Current => &self.current_rows,
        }
    }

    /// Whether the topic has ever had a current table. It stays when its setting is turned off.
    ///
    /// # Errors
    /// The store fails.
    pub async fn has_current(&self) -> Result<bool, LakeError> {
        Ok(self.current_rows.noted_catalog().await?.is_some())
    }

    /// The tables that exist.
    pub(crate) async fn tables(&self) -> Result<Vec<&Table>, LakeError> {
        let mut tables = vec![&self.rows, &self.errors];
        tables.extend(self.has_current().await?.then_some(&self.current_rows));
        Ok(tables)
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
        // 1. Announce the errors first, so that the partitions which share the commit of rows can share the commit
        //    of errors, too.
        if !errors.is_empty() {
            self.errors.announce(partition, ERRORS_WAIT_MAX).await;
        }
        // 2. Commit the rows and the new position, even if there are no rows. This decides the plan.
        let is_listed = self
            .list_rows(partition, Some(from), Progress::after(plan), rows)
            .await?;
        // 3. Commit the errors only after that. If the plan is rejected, its records get another plan, and their
        //    errors would be listed twice. After a crash at this point, the next leader calls `complete_plan`.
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
        let files = &self.errors.files;
        let mut keys = Vec::new();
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
        let errors = self.errors.without_redriven(errors, &rows).await?;
        let errors = self.errors.with_days(errors).await?;
        let rows = self.rows.with_days(rows).await?;
        let append = Append {
            partition,
            condition: Condition::At(listed),
            to: Progress::after(last),
            files: errors,
        };
        if !append.files.is_empty() && !self.errors.append(append).await? {
            return Ok(false);
        }
        self.list_rows(partition, from, Progress::after(last), rows)
            .await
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
        let is_beyond = |position: &Progress| position.end > to.end;
        // The position in the table of rows moves last. Until then, that table is still ahead of the partition's
        // group, so the leader repeats an interrupted reset.
        if let Some(position) = self
            .errors
            .current()
            .await?
            .progress(partition)
            .filter(is_beyond)
        {
            let append = Append {
                partition,
                condition: Condition::At(Some(position)),
                to,
                files: Vec::new(),
            };
            // If the partition has moved on, these errors belong to its new leader.
            let is_truncated = self.rows.current().await?.progress(partition) == from
                && self.errors.truncate(partition, position, to.end).await?
                && self.errors.append(append).await?;
            if !is_truncated {
                return Ok(false);
            }
        }
        if let Some(position) = from.filter(is_beyond)
            && !self.rows.truncate(partition, position, to.end).await?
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
            let condition = Condition::EarlierPlan;
            let to = Progress::after(plan);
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
    /// A commit has failed. If it was the commit of the rows, the table's maintenance repeats it.
    pub async fn redrive(
        &self,
        partition: PartitionIndex,
        version: &Version,
        file: LiveFile,
        rows: Vec<TableFile>,
        rest: Option<Bytes>,
    ) -> Result<bool, LakeError> {
        let property = format!("{REDRIVE_PROPERTY}{}", partition.0);
        // 1. Complete the previous redrive, because step 3 overwrites the note that names its rows.
        let errors = self.errors.current().await?;
        self.complete_redrives(&errors).await?;
        let previous_note = errors.metadata.property(&property);
        let table = self.rows.current().await?;
        // The number has to exceed those in both tables, because a rebuild may have restarted the table of errors.
        let completed = table
            .metadata
            .property(&format!("{REDRIVEN_PROPERTY}{}", partition.0));
        let last_number =
            RedriveNote::number_in(previous_note).max(RedriveNote::number_in(completed));
        let mut note = (last_number + 1).to_string();

        // 2. Write the rows, so that any broker can commit them after step 3.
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

        // 3. Remove the errors and store the note, in one commit. This decides the redrive.
        let deletes = self.errors.deletes(version).await?;
        let mut replacement = Replacement::new(&self.errors, version, &deletes);
        replacement.replace(vec![file], rest).await?;
        replacement
            .change
            .properties
            .insert(property.clone(), note.clone());
        replacement
            .commit(|base| base.metadata.property(&property) == previous_note)
            .await?;

        // 4. Commit the rows. The note shows whether step 3 has succeeded, even if its response was lost.
        let current = self.errors.current().await?;
        self.complete_redrives(&current).await?;
        Ok(current.metadata.property(&property) == Some(&note))
    }

    /// Makes both tables reject all rewritten files that are not committed yet. Returns the new generation.
    pub(crate) async fn fence_rewrites(&self) -> Result<u64, LakeError> {
        let current = self
            .rows
            .current()
            .await?
            .generation()
            .max(self.errors.current().await?.generation());
        // A table still accepts files of the previous generation, so raising it by one would not be enough.
        self.raise_generation(current + 2).await?;
        Ok(current + 2)
    }

    pub(crate) async fn raise_generation(&self, next: u64) -> Result<(), LakeError> {
        self.rows.raise_generation(next).await?;
        self.errors.raise_generation(next).await
    }

    /// Adds the rows of the redrives in this version of the table of errors, unless they are there.
    pub(crate) async fn complete_redrives(&self, errors: &Version) -> Result<(), LakeError> {
        let redrives: Vec<_> = errors.metadata.properties(REDRIVE_PROPERTY).collect();
        if redrives.is_empty() {
            return Ok(());
        }
        let rows = self.rows.current().await?;
        for (partition, note) in redrives {
            let property = format!("{REDRIVEN_PROPERTY}{partition}");
            self.complete_redrive(&rows, &property, RedriveNote::parse(note))
                .await?;
        }
        Ok(())
    }

    /// Adds the rows of one redrive. The same commit stores its number in `property`, so they are added only once.
    async fn complete_redrive(
        &self,
        rows: &Version,
        property: &str,
        note: RedriveNote,
    ) -> Result<(), LakeError> {
        let RedriveNote { number, keys } = note;
        let is_due =
            |rows: &Version| RedriveNote::number_in(rows.metadata.property(property)) < number;
        if !is_due(rows) {
            return Ok(());
        }
        let added = match self.rows.describe(keys).await {
            // The table has begun again without its files. Its rebuild makes these rows, too.
            Err(LakeError::Store(StoreError::NotFound(_))) if rows.incompleteness().is_some() => {
                Vec::new()
            }
            described => described?,
        };
        let mut change = Change {
            added,
            adds_earlier_records: true,
            ..Change::default()
        }
        .with_property(property, number);
        // An earlier version of Klamm has decided redrives without checking their keys.
        let columns = change.added.iter().map(|new| &*new.columns);
        if rows.metadata.schema_for(columns, &change.columns).is_err() {
            change.columns.makes_keys_binary = true;
            change =
                change.with_property(INCOMPLETE_PROPERTY, "a redrive has made its keys binary");
        }
        self.rows
            .commit(|base| is_due(base).then(|| change.clone()))
            .await?;
        Ok(())
    }
}

/// A decided redrive. It is stored as its number and its keys, separated by spaces.
struct RedriveNote {
    number: u64,
    /// The files with the new rows.
    keys: Vec<ObjectKey>,
}

impl RedriveNote {
    fn parse(note: &str) -> Self {
        let mut words = note.split(' ');
        let number = words.next().and_then(|number| number.parse().ok());
        Self {
            number: number.unwrap_or(0),
            keys: words.filter_map(|key| ObjectKey::new(key).ok()).collect(),
        }
    }

    /// The number with which a property begins; 0 if there has been no redrive.
    fn number_in(property: Option<&str>) -> u64 {
        property.map_or(0, |note| Self::parse(note).number)
    }
}
