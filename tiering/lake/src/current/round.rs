//! One round: applies the changes of one slice of keys to the current table, in one commit.

use std::collections::{BTreeMap, BTreeSet};

use klamm_model::Offset;
use klamm_table::UNCHANGED_ID;
use roaring::RoaringTreemap;

use super::applied::{self, AppliedHistory, HistoryState, Pass};
use super::filling::{MissingValues, Patches};
use super::keyed::{KeyColumns, KeyedFiles, KeyedRow, listed_offsets};
use super::winners::{Contest, Winner, Winners};
use super::{CurrentSettings, copied, overtaking};
use crate::error::LakeError;
use crate::format::schema::{self, COPIED_ID, Field, Kind};
use crate::lake::Lake;
use crate::record_set::RecordSet;
use crate::table::{Deletes, Replacement, rewriter_for, row_groups, run_blocking};
use crate::version::{INCOMPLETE_PROPERTY, LiveFile, Version};

pub(super) struct Round<'a> {
    pub(super) lake: &'a Lake,
    /// The current table.
    pub(super) version: &'a Version,
    pub(super) history: &'a Version,
    pub(super) settings: &'a CurrentSettings,
}

/// What a round has found in the history.
struct Changes {
    contest: Contest,
    /// Whether each file is newer than the applied history.
    are_new: Vec<bool>,
    /// The history that those files may repeat. It is empty in a repair, because any of its rows may have changed.
    unchanged: HistoryState,
    /// The other records in those files, whatever their keys are.
    new_records: RecordSet,
    /// The ids of the columns whose values Debezium has left out.
    large_columns: BTreeSet<i32>,
    rows_without_identity: u64,
}

/// The comparison of the current rows with the winners.
struct Comparison {
    winners: Winners,
    new_records: RecordSet,
    /// The positions of the rows that leave the table, by file.
    outdated: BTreeMap<usize, RoaringTreemap>,
    kept_rows: u64,
    kept_unfilled_rows: u64,
}

impl Round<'_> {
    pub(super) async fn run(&self, mut applied: AppliedHistory) -> Result<(), LakeError> {
        let Self {
            lake,
            version,
            history,
            settings,
        } = *self;
        version.check_position_deletes()?;
        let key_columns = KeyColumns::new(&settings.rules, history)?;
        let deletes = lake.current_rows.deletes(version).await?;
        let mut replacement = Replacement::new(&lake.current_rows, version, &deletes);
        let rules = applied::describe(&settings.rules);
        if !applied.rules.is_empty() && applied.rules != rules {
            // Under other rules, the table may have a key several times, or lack one. The next rounds fill it again.
            replacement.remove(lake.current_rows.select(version, |_| true).await?);
            return self.commit(replacement, &AppliedHistory::default()).await;
        }
        applied.rules = rules;
        if !applied.leads_to(history) {
            applied = AppliedHistory {
                done: HistoryState::of(history),
                last_sequence: history.metadata.sequence(),
                ..applied.refilling()
            };
        }
        applied.has_missed_rows |= self.needs_expired_rows(&applied);

        // 1. Find the latest row of each key among the rows that are not applied.
        let history_deletes = lake.rows.deletes(history).await?;
        let is_repair = applied.needs_repair(history);
        let mut source = self
            .open_history(&applied, &history_deletes, key_columns.clone())
            .await?;
        let mut oldest_new = None;
        if applied.has_moved_keys && !is_repair {
            oldest_new = overtaking::oldest_micros(&source).await?;
        }
        if let Some(micros) = oldest_new {
            source = self
                .open_history_since(micros, &applied, &history_deletes, key_columns.clone())
                .await?;
        }
        let changes = source
            .scan(
                Changes::new(&source, &applied, is_repair, settings.key_bytes),
                Changes::add,
            )
            .await?;
        let mut winners = changes.contest.finish();
        if let Some(micros) = oldest_new {
            // An older row is applied already, and may have lost to one that this round has not read.
            winners.retain(|winner| winner.rank().micros >= micros);
        }

        // 2. Find the values that these rows lack. This comes before step 3, because it may leave keys to the next round.
        let target = self.open_current(&applied, &deletes, key_columns).await?;
        let columns = self.columns()?;
        let bytes_max = settings.key_bytes / 2;
        let filling = MissingValues::find(
            &mut winners,
            changes.large_columns,
            [&source, &target],
            &columns,
            bytes_max,
        )
        .await?;

        // 3. Find the current rows that they replace, and mark them as deleted.
        let comparison = target
            .scan(
                Comparison::new(winners, changes.new_records),
                Comparison::add,
            )
            .await?;
        let mut winners = comparison.winners;
        delete_rows(&mut replacement, &target, comparison.outdated).await?;

        // 4. Copy the new rows. The keys are dropped first, because the files need their memory.
        let patches = filling.into_patches(&mut winners);
        let mut copied: BTreeMap<usize, RoaringTreemap> = BTreeMap::new();
        for winner in winners.all().iter().filter(|winner| winner.is_copied) {
            copied
                .entry(winner.place.file as usize)
                .or_default()
                .insert(winner.place.position.into());
        }
        applied.rows = comparison.kept_rows + copied.values().map(RoaringTreemap::len).sum::<u64>();
        applied.unfilled_rows = comparison.kept_unfilled_rows + patches.unfilled_rows;
        self.advance(
            &mut applied,
            winners.next_identity(),
            changes.rows_without_identity,
        );
        if winners.has_moved_keys && !applied.has_moved_keys {
            applied.has_moved_keys = true;
            // Earlier rounds have not looked for overtaking rows.
            if !is_repair {
                applied = applied.repairing();
            }
        }
        drop(winners);
        self.copy_rows(&mut replacement, &source, copied, patches, &columns)
            .await?;

        // 5. Commit the files together with the new state.
        replacement.change.columns.replacement = Some(columns);
        self.commit(replacement, &applied).await
    }

    /// Whether the history has lost rows that this round would have to read.
    fn needs_expired_rows(&self, applied: &AppliedHistory) -> bool {
        // A cut can make an earlier row the latest one again.
        let has_cuts = !self.history.cuts_after(applied.done.sequence).is_empty();
        let expired = self.history.expired();
        expired.is_some_and(|expired| {
            applied.is_refilling || has_cuts || expired.sequence > applied.done.sequence
        })
    }

    /// The files with rows that are not applied. For a repair, these are all files.
    async fn open_history<'a>(
        &'a self,
        applied: &AppliedHistory,
        deletes: &'a Deletes,
        columns: KeyColumns,
    ) -> Result<KeyedFiles<'a>, LakeError> {
        let table = &self.lake.rows;
        let mut offsets = listed_offsets(self.history);
        let mut after = i64::MIN;
        if !applied.needs_repair(self.history) {
            after = applied.done.sequence;
            // A merged file can have both old and new rows.
            for (partition, range) in &mut offsets {
                range.start = applied.done.end(*partition);
            }
        }
        let files = table
            .select_after(self.history, after, |file| !file.lacks_records)
            .await?;
        KeyedFiles::open(table, self.history, deletes, files, columns, offsets).await
    }

    /// The files with the rows that are not applied, and with those that may have overtaken a row of the time `micros`.
    async fn open_history_since<'a>(
        &'a self,
        micros: i64,
        applied: &AppliedHistory,
        deletes: &'a Deletes,
        columns: KeyColumns,
    ) -> Result<KeyedFiles<'a>, LakeError> {
        let table = &self.lake.rows;
        let history = self.history;
        let mut offsets = listed_offsets(history);
        let is_recent =
            |file: &LiveFile| !file.lacks_records && overtaking::may_have_rows_since(file, micros);
        let files = table.select(history, is_recent).await?;
        let recent = KeyedFiles::open(
            table,
            history,
            deletes,
            files,
            columns.clone(),
            offsets.clone(),
        )
        .await?;
        let first_offsets = overtaking::first_offsets_since(&recent, micros).await?;
        for (partition, range) in &mut offsets {
            let applied_end = applied.done.end(*partition);
            let first = first_offsets.get(partition);
            range.start = first.map_or(applied_end, |first| applied_end.min(*first));
        }
        let is_needed = |file: &LiveFile| {
            let mut ranges = offsets.iter().filter(|(_, range)| !range.is_empty());
            !file.lacks_records
                && ranges.any(|(partition, range)| file.file().may_have(*partition, range.start))
        };
        let files = table.select(history, is_needed).await?;
        KeyedFiles::open(table, history, deletes, files, columns, offsets).await
    }

    /// The current table. Its rows beyond a cut count as rows without a record, even if their offsets are in use again.
    async fn open_current<'a>(
        &'a self,
        applied: &AppliedHistory,
        deletes: &'a Deletes,
        columns: KeyColumns,
    ) -> Result<KeyedFiles<'a>, LakeError> {
        let table = &self.lake.current_rows;
        let mut offsets = listed_offsets(self.history);
        for (partition, end) in self.history.cuts_after(applied.last_sequence) {
            offsets
                .entry(partition)
                .and_modify(|range| range.end = Offset::min(range.end, end));
        }
        let files = table.select(self.version, |_| true).await?;
        KeyedFiles::open(
            table,
            self.version,
            deletes,
            files,
            columns.without_deletes(),
            offsets,
        )
        .await
    }

    /// The columns of the history, under their present names. Those that only the current table has stay.
    fn columns(&self) -> Result<Vec<Field>, LakeError> {
        let mut columns = self.history.metadata.columns.clone();
        if self.history.has_column(UNCHANGED_ID) {
            let copied = Field::new(COPIED_ID, "cdc_copied", false, Kind::primitive("string"));
            schema::evolve(&mut columns, &[copied], &BTreeSet::new())?;
        }
        schema::evolve(
            &mut columns,
            &self.version.metadata.columns,
            &BTreeSet::new(),
        )?;
        Ok(columns)
    }

    /// Notes that the slice which ends before `next_identity` is done.
    fn advance(
        &self,
        applied: &mut AppliedHistory,
        next_identity: Option<u128>,
        rows_without_identity: u64,
    ) {
        applied.last_sequence = self.history.metadata.sequence();
        let start = match applied.pass.take() {
            Some(pass) => pass.start,
            None => {
                // Each round of a pass sees these rows, so only the first one counts them.
                let earlier = if applied.needs_repair(self.history) {
                    0
                } else {
                    applied.skipped_rows
                };
                applied.skipped_rows = earlier + rows_without_identity;
                HistoryState::of(self.history)
            }
        };
        match next_identity {
            Some(next_identity) => {
                applied.pass = Some(Pass {
                    start,
                    next_identity,
                })
            }
            None => {
                // A rebuild has brought the expired rows back, and the whole pass has seen them.
                let is_restored =
                    self.history.expired().is_none() && self.history.revision() <= start.sequence;
                applied.has_missed_rows &= !is_restored;
                applied.is_repair_due = false;
                applied.is_refilling = false;
                applied.done = start;
            }
        }
    }

    /// Writes these rows of the history's files to new files.
    async fn copy_rows(
        &self,
        replacement: &mut Replacement<'_>,
        source: &KeyedFiles<'_>,
        rows: BTreeMap<usize, RoaringTreemap>,
        mut patches: Patches,
        columns: &[Field],
    ) -> Result<(), LakeError> {
        let files = Vec::from_iter(rows.keys().map(|file| source.files[*file].clone()));
        let mut rows = rows.into_iter();
        let mut rewriter = rewriter_for(columns)?;
        let mut groups = row_groups(&files).into_iter().peekable();
        while let Some(group) = groups.next() {
            let key = source.table.key_of(&group[0])?;
            let mut inputs = source
                .table
                .open(source.version, source.deletes, group)
                .await?;
            for (input, (file, positions)) in inputs.iter_mut().zip(&mut rows) {
                input.keep_only(&positions);
                patches.move_to(file, input);
            }
            rewriter = run_blocking(&key, move || rewriter.add(&inputs).map(|()| rewriter)).await?;
            if rewriter.size_bytes() >= self.settings.file_bytes || groups.peek().is_none() {
                let full = std::mem::replace(&mut rewriter, rewriter_for(columns)?);
                let damaged = LakeError::damaged(&key);
                let content = run_blocking(&key, move || full.finish().map_err(damaged)).await?;
                replacement
                    .add(content.expect("each file has a row to copy"))
                    .await?;
            }
        }
        Ok(())
    }

    /// Any other commit since the table was read may have applied the same rows, or erased some that this round has copied.
    /// So the round is then given up, and the next one begins with the new version.
    async fn commit(
        &self,
        mut replacement: Replacement<'_>,
        applied: &AppliedHistory,
    ) -> Result<(), LakeError> {
        replacement.change.properties = applied.to_change().properties;
        // A table that has begun again, or continues from an earlier version, is marked. Rounds complete it without a rebuild.
        if self.version.incomplete_reason().is_some() {
            replacement
                .change
                .properties
                .insert(INCOMPLETE_PROPERTY.to_owned(), String::new());
        }
        replacement
            .commit(|base| base.location() == self.version.location())
            .await
            .map(drop)
    }
}

/// Gives each file a new delete file with these further positions, or removes it if no row is left.
async fn delete_rows(
    replacement: &mut Replacement<'_>,
    target: &KeyedFiles<'_>,
    outdated: BTreeMap<usize, RoaringTreemap>,
) -> Result<(), LakeError> {
    let mut partly_deleted = Vec::new();
    for (index, positions) in outdated {
        let file = target.files[index].clone();
        let positions = positions | target.deleted(index);
        match positions.len() < file.file().rows {
            true => partly_deleted.push((file, positions)),
            false => replacement.remove(vec![file]),
        }
    }
    replacement.delete_rows(partly_deleted).await
}

impl Changes {
    fn new(
        source: &KeyedFiles<'_>,
        applied: &AppliedHistory,
        is_repair: bool,
        memory_bytes: usize,
    ) -> Self {
        let first_identity = applied.pass.as_ref().map_or(0, |pass| pass.next_identity);
        let rows = source.files.iter().map(|file| file.file().rows).sum();
        let sequences = source.files.iter().map(|file| file.entry.sequence);
        Self {
            contest: Contest::new(first_identity, memory_bytes, rows),
            are_new: sequences
                .map(|sequence| applied.is_refilling || sequence > applied.done.sequence)
                .collect(),
            unchanged: match is_repair {
                true => HistoryState::default(),
                false => applied.done.clone(),
            },
            new_records: RecordSet::default(),
            large_columns: BTreeSet::new(),
            rows_without_identity: 0,
        }
    }

    fn add(&mut self, row: &KeyedRow<'_>) {
        let Some(rank) = row.rank else {
            return;
        };
        let is_repeated = rank.record.offset < self.unchanged.end(rank.record.partition);
        if self.are_new[row.place.file as usize] && !is_repeated {
            self.new_records.insert(rank.record);
        }
        let Some(identity) = row.identity else {
            self.rows_without_identity += 1;
            return;
        };
        self.large_columns
            .extend(copied::parse_unchanged(row.unchanged).into_values());
        let mut winner = Winner::new(identity, rank, row.place);
        winner.is_copied = !row.is_delete;
        winner.has_gaps = !row.is_delete && row.unchanged.is_some();
        self.contest.offer(winner);
    }
}

impl Comparison {
    fn new(winners: Winners, new_records: RecordSet) -> Self {
        Self {
            winners,
            new_records,
            outdated: BTreeMap::new(),
            kept_rows: 0,
            kept_unfilled_rows: 0,
        }
    }

    fn add(&mut self, row: &KeyedRow<'_>) {
        if self.keeps(row) {
            self.kept_rows += 1;
            self.kept_unfilled_rows += u64::from(row.unchanged.is_some());
        } else {
            self.outdated
                .entry(row.place.file as usize)
                .or_default()
                .insert(row.place.position.into());
        }
    }

    /// Whether a current row stays. Its key's winner is then not copied.
    fn keeps(&mut self, row: &KeyedRow<'_>) -> bool {
        // The record was cut from the history, or an engine has added the row.
        let Some((rank, identity)) = row.rank.zip(row.identity) else {
            return false;
        };
        if !self.winners.covers(identity) {
            return true;
        }
        // A rebuild may have given the record other values, or another identity. Its new row takes part as any other.
        if self.new_records.contains(rank.record) {
            return false;
        }
        let Some(winner) = self.winners.find(identity) else {
            return true;
        };
        // A redrive may have added a better donor for the missing values of the same record.
        let is_filled_again = winner.has_gaps && winner.rank().record == rank.record;
        let stays = !winner.rank().is_after(rank) && !is_filled_again;
        winner.is_copied &= !stays;
        let has_moved = winner.rank().record.partition != rank.record.partition;
        self.winners.has_moved_keys |= has_moved;
        stays
    }
}
