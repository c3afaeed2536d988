//! Makes the rows of a topic's tables again from its records, while queries continue and new rows arrive.
//!
//! 1. [`Rebuild::begin`] notes where each partition ends.
//! 2. The leaders turn records into files, one [`BuildOrder`] after the other.
//! 3. [`Rebuild::finish`] adds these files, and removes the other rows of the same records, in one commit for each
//!    table.
//!
//! Only rows whose records were read again are removed. So a row stays if its record has left the archive.

mod completeness;
mod losses;
mod order;
mod outcome;
mod swapping;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use klamm_model::{Offset, PartitionIndex};
use klamm_table::FieldColumns;

use self::completeness::Marks;
pub use self::order::{BuildOrder, BuildOutput};
pub use self::outcome::{OffsetSummary, PartitionOutcome, RebuildOutcome};
use self::swapping::{Scope, Survey};
use crate::committer::LockGuard;
use crate::error::LakeError;
use crate::folder::Side;
use crate::format::data_file::NewFile;
use crate::format::metadata::{ColumnChanges, NameClaim};
use crate::format::schema::{OFFSET_ID, PARTITION_ID};
use crate::lake::Lake;
use crate::progress::Progress;
use crate::record_set::{self, RecordSet};
use crate::revision::EXPIRED_PROPERTY;
use crate::table::{Change, Replacement};
use crate::version::{INCOMPLETE_PROPERTY, Version};

/// The generation of the last rebuild that a table has committed.
const REBUILT_PROPERTY: &str = "klamm.rebuilt";
/// Attempts at the commit of one table. An attempt fails if an engine changes the old files meanwhile.
const ATTEMPTS_MAX: usize = 5;

/// The extent of a rebuild, and the settings of the topic that matter for it.
#[derive(Clone, Debug, Default)]
pub struct RebuildOptions {
    /// Days since 1970; `None` for the whole table. A record is rebuilt if its old or its new `dt` is among them.
    pub days: Option<RangeInclusive<i32>>,
    /// Whether nothing is written.
    pub is_dry_run: bool,
    /// Whether the [losses](RebuildOutcome::losses) are accepted.
    pub accepts_loss: bool,
    /// Whether `dt` comes from a field of the value.
    pub has_time_column: bool,
    /// Whether `klamm.table.key.format` is `binary`.
    pub has_binary_keys: bool,
    /// Whether `cleanup.policy` has `compact`, so that the archive may lack records at any offset.
    pub is_compacted: bool,
    /// Whether the topic has a current table.
    pub has_current: bool,
}

/// A rebuild in progress. Dropping it leaves the tables as they were.
pub struct Rebuild {
    lake: Arc<Lake>,
    options: RebuildOptions,
    _rewrites: Option<LockGuard>,
    /// The number in the names of new files; `None` in a dry run.
    generation: Option<u64>,
    /// The tables that can be read. In a dry run, the others count as empty.
    readable: Vec<Side>,
    /// The offset up to which each partition is rebuilt. Later records are left to the ordinary plans.
    ends: BTreeMap<PartitionIndex, Offset>,
    /// The records whose old rows have one of the selected days as `dt`. They are rebuilt whatever their new day is.
    in_selected_days: RecordSet,
    /// The records in the new files.
    rebuilt: RecordSet,
    /// The rebuilt records that are errors now.
    errors: RecordSet,
    files: Vec<NewFile>,
    /// The ids of the columns and structs that have values in these files.
    filled: BTreeSet<i32>,
    /// The tables' marks of incompleteness, as they were when all files had been built.
    marks: Marks,
    outcome: RebuildOutcome,
}

impl Rebuild {
    /// `positions` says up to where the group of each partition has completed its plans.
    ///
    /// # Errors
    /// The catalogue or the store fails, or a table cannot be read and its loss is not accepted.
    pub async fn begin(
        lake: Arc<Lake>,
        options: RebuildOptions,
        positions: BTreeMap<PartitionIndex, Progress>,
    ) -> Result<Self, LakeError> {
        // 1. Keep merges, redrives and erasures from replacing files until the rebuild ends. This also pauses the
        //    garbage collector, which would take the uncommitted new files for abandoned ones.
        let rewrites = match options.is_dry_run {
            true => None,
            false => Some(lake.lock_rewrites().await),
        };
        let mut rebuild = Self {
            _rewrites: rewrites,
            lake: lake.clone(),
            options,
            generation: None,
            readable: Vec::new(),
            ends: positions
                .iter()
                .map(|(partition, position)| (*partition, position.end))
                .collect(),
            in_selected_days: RecordSet::default(),
            rebuilt: RecordSet::default(),
            errors: RecordSet::default(),
            files: Vec::new(),
            filled: BTreeSet::new(),
            marks: Marks::default(),
            outcome: RebuildOutcome::default(),
        };
        // 2. Make sure that both tables can be read, because the next steps commit to them.
        rebuild.open_table(Side::Rows, &positions).await?;
        rebuild.open_table(Side::Errors, &BTreeMap::new()).await?;
        if rebuild.options.has_current && rebuild.options.days.is_none() {
            rebuild.open_current().await?;
        }
        if !rebuild.options.is_dry_run {
            // 3. Fix the generation of the new files before any record is read. This keeps erased rows from coming
            //    back even if the lock is lost. An erasure raises the generation after its records have left the
            //    archive, so there are three cases:
            //    - It has done so already, and the rebuild cannot read the records.
            //    - It does so before the rebuild's commit, which is then rejected.
            //    - It does so after that commit, and finds the new rows in the table.
            rebuild.generation = Some(lake.fence_rewrites().await?);
            // 4. Complete interrupted redrives. If their rows were added later, they would duplicate rebuilt ones.
            lake.complete_redrives(&*lake.errors.current().await?)
                .await?;
        }
        // 5. Find the records whose old rows are in the selected days. The leaders can only compute the new days.
        if rebuild.options.days.is_some() {
            for side in rebuild.readable.clone() {
                let survey = rebuild.survey(side, &Arc::default()).await?;
                rebuild.in_selected_days.extend(survey.kept);
            }
        }
        Ok(rebuild)
    }

    /// Checks that a table can be read. If it cannot, a rebuild of all days replaces it with an empty table at
    /// these positions, provided that the loss is accepted.
    async fn open_table(
        &mut self,
        side: Side,
        positions: &BTreeMap<PartitionIndex, Progress>,
    ) -> Result<(), LakeError> {
        let table = self.lake.table(side);
        let read = async {
            let version = table.current().await?;
            table.select(&version, |_| false).await?;
            table.deletes(&version).await.map(|_| version)
        };
        let version = match read.await {
            Err(
                reason @ (LakeError::Dropped
                | LakeError::Damaged { .. }
                | LakeError::Unsupported(_)),
            ) if self.options.days.is_none() => {
                let loss = format!(
                    "the table of {} begins again, with only the archive's records: {reason}",
                    side.name()
                );
                self.outcome.losses.push(loss);
                if self.options.is_dry_run {
                    return Ok(());
                }
                self.check_losses()?;
                table.start_over(positions).await?
            }
            read => read?,
        };
        if !version.has_column(PARTITION_ID) || !version.has_column(OFFSET_ID) {
            return Err(LakeError::WithoutOffsets);
        }
        if side == Side::Rows {
            // The leader is going to list the records beyond the table's position. Rebuilding them would duplicate
            // them.
            for (partition, end) in &mut self.ends {
                *end = version
                    .progress(*partition)
                    .map_or(Offset::ZERO, |listed| listed.end.min(*end));
            }
        }
        self.readable.push(side);
        Ok(())
    }

    /// Replaces a current table that cannot be read with an empty one, provided that the loss is accepted. Its next round
    /// then fills it from the history.
    async fn open_current(&mut self) -> Result<(), LakeError> {
        let Some(damage) = self.lake.find_damage_of_current().await? else {
            return Ok(());
        };
        self.outcome.losses.push(format!(
            "the current table begins again, with only the keys of the history: {damage}"
        ));
        if !self.options.is_dry_run {
            self.check_losses()?;
            self.lake.current_rows.start_over(&BTreeMap::new()).await?;
        }
        Ok(())
    }

    /// The order for the next records of a partition; `None` at its end.
    pub fn order(&self, partition: PartitionIndex, from: Offset) -> Option<BuildOrder> {
        let end = *self.ends.get(&partition).filter(|end| from < **end)?;
        Some(BuildOrder::new(
            from..end,
            &self.options,
            &self.in_selected_days.of(partition),
            self.generation,
        ))
    }

    /// Takes the result of an order, and returns the offset from which the next one begins.
    pub fn add(&mut self, partition: PartitionIndex, output: BuildOutput) -> Offset {
        self.rebuilt.add_runs(partition, &output.offsets);
        self.errors.add_runs(partition, &output.errors);
        for mut new in output.files {
            new.collect_filled(&mut self.filled);
            // There may be very many files, and nearly all have the same columns.
            if let Some(same) = self
                .files
                .iter()
                .rfind(|known| known.columns == new.columns)
            {
                new.columns = same.columns.clone();
            }
            if !self.options.is_dry_run {
                self.files.push(new);
            }
        }
        Offset::new(output.end)
    }

    /// Puts the new files in the place of the old rows. `retyped` are the fields that have several columns.
    ///
    /// # Errors
    /// The catalogue or the store fails, a loss is not accepted, or the tables have changed in another way than by
    /// new rows.
    pub async fn finish(mut self, retyped: &[FieldColumns]) -> Result<RebuildOutcome, LakeError> {
        let rebuilt = Arc::new(std::mem::take(&mut self.rebuilt));
        // 1. Read the marks that declare a table incomplete. This comes before step 2, so that the check covers
        //    each rollback whose mark step 4 removes. Any later mark makes the rebuild fail.
        self.marks = self.read_marks().await?;
        // 2. Check for rows that a rollback has removed and that the archive cannot restore. Nothing is swapped
        //    yet, so the operator can still decline the loss.
        if !self.options.is_dry_run {
            self.check_missing_rows(&rebuilt).await?;
        }
        let mut old_rows = RecordSet::default();
        let mut old_errors = RecordSet::default();
        let mut kept = RecordSet::default();
        // 3. Commit the rows, and then the errors. No catalogue can change both at once, so the first commit marks
        //    the table as incomplete. If the rebuild stops between them, the mark tells the operator to repeat it.
        for side in self.readable.clone() {
            let survey = match self.generation {
                Some(generation) => {
                    self.commit_table(side, &rebuilt, generation, retyped)
                        .await?
                }
                None => self.survey(side, &rebuilt).await?,
            };
            self.add_notes(side, &survey, retyped);
            match side {
                Side::Rows => old_rows = survey.replaced,
                Side::Errors => old_errors = survey.replaced,
                Side::Current => {}
            }
            kept.extend(survey.kept);
        }
        if self.options.is_dry_run {
            self.note_missing_rows(&rebuilt, &kept);
        } else {
            // 4. Remove the marks, since both tables are complete. Unused data files can be deleted again.
            self.remove_marks().await?;
        }
        self.summarize_partitions(&rebuilt, &old_rows, &old_errors, &kept);
        Ok(self.outcome)
    }

    /// `old_rows` and `old_errors` are the rebuilt records that each table had before. `kept` are the records whose
    /// rows were not rebuilt.
    fn summarize_partitions(
        &mut self,
        rebuilt: &RecordSet,
        old_rows: &RecordSet,
        old_errors: &RecordSet,
        kept: &RecordSet,
    ) {
        for partition in self.ends.keys().copied() {
            let outcome = self.outcome.partitions.entry(partition).or_default();
            outcome.rebuilt = rebuilt.of(partition).len();
            outcome.returning = record_set::summary(
                &(rebuilt.of(partition) - old_rows.of(partition) - old_errors.of(partition)),
            );
            outcome.failing =
                record_set::summary(&(self.errors.of(partition) & old_rows.of(partition)));
            outcome.more_errors = self.errors.of(partition).len().cast_signed()
                - old_errors.of(partition).len().cast_signed();
            outcome.kept = record_set::summary(&kept.of(partition));
        }
    }

    /// Finds out which records a table has, without changing it.
    async fn survey(&self, side: Side, rebuilt: &Arc<RecordSet>) -> Result<Survey, LakeError> {
        let table = self.lake.table(side);
        let version = table.current().await?;
        self.scope(side, rebuilt)
            .examine(table, &version, &table.deletes(&version).await?, None)
            .await
    }

    /// Adds the new files of one table and removes the old rows of the same records. It is one commit, so a query
    /// sees each record once.
    async fn commit_table(
        &self,
        side: Side,
        rebuilt: &Arc<RecordSet>,
        generation: u64,
        retyped: &[FieldColumns],
    ) -> Result<Survey, LakeError> {
        let table = self.lake.table(side);
        let is_done = |version: &Version| {
            version.metadata.property(REBUILT_PROPERTY) == Some(&generation.to_string())
        };
        // The new files are outdated after an erasure (a new generation), a rollback that may have lost rows (a new
        // mark), or a recovery (an earlier position).
        let is_valid = |version: &Version| {
            version.accepts_generation(generation)
                && !self.has_new_mark(side, version)
                && (side == Side::Errors || self.is_covered_by(version))
        };
        for _ in 0..ATTEMPTS_MAX {
            let version = table.current_after_repair().await?;
            if !is_valid(&version) {
                return Err(LakeError::RebuildInterrupted);
            }
            let deletes = table.deletes(&version).await?;
            let mut replacement = Replacement::new(table, &version, &deletes);
            replacement.change = self
                .change(side, &version)
                .with_property(REBUILT_PROPERTY, generation);
            let survey = self
                .scope(side, rebuilt)
                .examine(table, &version, &deletes, Some(&mut replacement))
                .await?;
            if let Some(loss) = survey.losses.first().filter(|_| !self.options.accepts_loss) {
                return Err(LakeError::LossNotAccepted(loss.clone()));
            }
            replacement.change.columns.name_claims = self.name_claims(side, &survey, retyped);
            // After a rollback, the table may have rows of these records in files that were not examined.
            let is_due =
                |base: &Version| is_valid(base) && !is_done(base) && base.descends_from(&version);
            // The response to a successful commit may have been lost.
            if replacement.commit(is_due).await? || is_done(&*table.current().await?) {
                return Ok(survey);
            }
        }
        Err(LakeError::Contended)
    }

    /// Whether the table of rows still reaches the rebuild's end in each partition.
    fn is_covered_by(&self, rows: &Version) -> bool {
        self.ends.iter().all(|(partition, end)| {
            *end <= rows
                .progress(*partition)
                .map_or(Offset::ZERO, |listed| listed.end)
        })
    }

    /// The new files and columns of a table.
    fn change(&self, side: Side, version: &Version) -> Change {
        let added = self
            .files
            .iter()
            .filter(|new| new.has_errors() == (side == Side::Errors));
        let columns = ColumnChanges {
            makes_keys_binary: self.makes_keys_binary(),
            ..ColumnChanges::default()
        };
        let mut change = Change {
            added: added.cloned().collect(),
            columns,
            ..Change::default()
        };
        // Expired rows are back, as far as the archive has their records.
        if self.options.days.is_none() && version.expired().is_some() {
            change = change.with_property(EXPIRED_PROPERTY, "");
        }
        // Until the errors are committed too, a record that changes sides is in both tables or in neither.
        match side == Side::Rows && version.incomplete_reason().is_none() {
            true => change.with_property(INCOMPLETE_PROPERTY, self.own_mark()),
            false => change,
        }
    }

    /// Whether `kafka_key` becomes binary. All files have to be converted for that, so it needs a rebuild of all days.
    fn makes_keys_binary(&self) -> bool {
        self.options.has_binary_keys && self.options.days.is_none()
    }

    /// A field whose type has changed has one column for each type. If only one of them has values after the
    /// rebuild, that column takes over the field's original name.
    fn name_claims(&self, side: Side, survey: &Survey, retyped: &[FieldColumns]) -> Vec<NameClaim> {
        if side == Side::Errors || self.options.days.is_some() || survey.keeps_rows {
            return Vec::new();
        }
        let claim = |field: &FieldColumns| {
            let (filled, empty): (Vec<_>, _) =
                field.ids.iter().partition(|id| self.filled.contains(id));
            let [id] = filled.try_into().ok()?;
            Some(NameClaim {
                id,
                name: field.name.clone(),
                other_ids: empty,
            })
        };
        retyped.iter().filter_map(claim).collect()
    }

    fn add_notes(&mut self, side: Side, survey: &Survey, retyped: &[FieldColumns]) {
        let claims = self.name_claims(side, survey, retyped);
        let outcome = &mut self.outcome;
        outcome.losses.extend_from_slice(&survey.losses);
        let surplus = survey.replaced_rows - survey.replaced.len();
        if surplus > 0 {
            outcome.notes.push(format!("{surplus} rows are removed, because they repeat the partition and offset of another row"));
        }
        if survey.has_expired_rows && side == Side::Rows {
            outcome.notes.push(
                "expired rows return if the archive has their records, and then expire again"
                    .to_owned(),
            );
        }
        if survey.is_shared {
            outcome.notes.push(format!(
                "other engines have changed the table of {}: their updates and equality deletes of rebuilt rows are \
                 undone too, and are not counted", side.name()));
        }
        for field in retyped.iter().filter(|_| side == Side::Rows) {
            let name = &field.name;
            outcome.notes.push(match claims.iter().any(|claim| field.ids.contains(&claim.id)) {
                true => format!("{name} has changed its type: the new column takes this name, unless it is a partition field"),
                false => format!("{name} has changed its type: its columns keep their names, and rebuilt rows use the one that fits"),
            });
        }
    }

    fn scope(&self, side: Side, rebuilt: &Arc<RecordSet>) -> Arc<Scope> {
        Arc::new(Scope {
            days: self.options.days.clone(),
            ends: self.ends.clone(),
            rebuilt: rebuilt.clone(),
            corrects_days: side == Side::Errors || !self.options.has_time_column,
            makes_keys_binary: self.makes_keys_binary(),
        })
    }
}
