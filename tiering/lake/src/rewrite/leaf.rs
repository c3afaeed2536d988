//! Moves the values of one stored column from a file to a file with other columns.
//!
//! Each value has a *definition level*, the number of optional and repeated fields on its path that are
//! present, and a *repetition level*, which says where a new entry of a list begins. If the old file lacks a
//! column, its nulls need the levels of the structs and lists around it. Those come from the column that
//! shares most of its path. Source: parquet-format, "Nested Encoding".

use parquet::errors::Result;
use parquet::file::reader::FileReader;

use super::tree::{Leaf, Leaves, Step};
use super::values::{Cells, Values};
use super::{RowGroup, parquet_error};

/// Rows that are decoded at once.
const STEP_ROWS: usize = 1024;

/// The highest definition level of a path.
pub(super) fn definition_max(path: &[Step]) -> i16 {
    path.iter().filter(|step| step.can_be_absent()).count() as i16
}

fn repetition_max(path: &[Step]) -> i16 {
    path.iter().filter(|step| step.is_repeated()).count() as i16
}

/// The column of an old file from which a new column gets its levels, and its values if it is the same.
pub(super) struct Source<'a> {
    target: &'a Leaf,
    /// The column with its index; `None` if no column shares a step.
    found: Option<(usize, &'a Leaf)>,
    /// Number of steps with which the paths of both columns begin.
    shared: usize,
}

impl<'a> Source<'a> {
    pub(super) fn of(target: &'a Leaf, leaves: &'a Leaves) -> Self {
        let index = target
            .path
            .iter()
            .rev()
            .find_map(|step| leaves.by_id.get(&step.id?));
        let found = index.map(|&index| (index, &leaves.all[index]));
        Self {
            target,
            found,
            shared: found.map_or(0, |(_, leaf)| target.shared_steps(leaf)),
        }
    }

    /// The source in a file that has the same columns as the new one.
    pub(super) fn same(target: &'a Leaf, index: usize) -> Self {
        Self {
            target,
            found: Some((index, target)),
            shared: target.path.len(),
        }
    }

    /// For a column that the file lacks: whether the fields around it have the expected layout, and it may be null.
    pub(super) fn is_plainly_missing(&self) -> bool {
        let is_in_struct = self.shared > 0
            && self.target.path[self.shared - 1].id.is_some()
            && !self.target.path[self.shared].is_repeated();
        (self.found.is_none() || is_in_struct) && self.definition_after(self.shared).is_ok()
    }

    /// Passes the new column to `each` in steps, for the rows of a row group that are not dropped.
    pub(super) fn transfer(
        &self,
        row_group: RowGroup<'_>,
        each: &mut dyn FnMut(Cells) -> Result<()>,
    ) -> Result<()> {
        let Some((index, leaf)) = self.found else {
            let nulls = vec![
                self.definition_after(0)?;
                (row_group.rows() - row_group.dropped_rows()) as usize
            ];
            return each(Cells {
                values: Values::of(self.target.physical),
                definitions: nulls.clone(),
                repetitions: nulls,
            });
        };
        let is_same = self.shared == self.target.path.len();
        let with_value = definition_max(&leaf.path);
        let depth = repetition_max(&leaf.path[..self.shared]);
        let definition = |level| {
            let is_present = |steps: &usize| definition_max(&leaf.path[..*steps]) <= level;
            self.definition_after((1..=self.shared).take_while(is_present).count())
                .ok()
        };
        let translated: Vec<_> = (0..=with_value).map(definition).collect();
        let mut reader = row_group
            .input
            .reader
            .get_row_group(row_group.group)?
            .get_column_reader(index)?;
        let mut row = row_group.first;
        while row < row_group.first + row_group.rows() {
            let mut values = Values::of(leaf.physical);
            let mut definitions = vec![];
            let mut repetitions = vec![];
            let rows = values.read(&mut reader, STEP_ROWS, &mut definitions, &mut repetitions)?;
            if rows == 0 {
                return Err(parquet_error("a column has too few rows"));
            }
            // Levels that can only be 0 are not stored.
            let count = definitions.len().max(rows);
            let mut new_definitions = vec![];
            let mut new_repetitions = vec![];
            let mut are_kept = vec![];
            let mut is_kept = true;
            for at in 0..count {
                let [level, repetition] =
                    [&definitions, &repetitions].map(|levels| levels.get(at).copied().unwrap_or(0));
                if repetition == 0 {
                    is_kept = !row_group.input.dropped.contains(row);
                    row += 1;
                }
                if level == with_value {
                    are_kept.push(is_kept && is_same);
                }
                if is_kept && repetition <= depth {
                    let level = translated.get(level as usize).copied().flatten();
                    new_definitions
                        .push(level.ok_or_else(|| parquet_error("a required column is null"))?);
                    new_repetitions.push(repetition);
                }
            }
            let values = match is_same {
                true => values
                    .kept(&are_kept)
                    .widened(self.target.physical, self.target.length)?,
                false => Values::of(self.target.physical),
            };
            each(Cells {
                values,
                definitions: new_definitions,
                repetitions: new_repetitions,
            })?;
        }
        Ok(())
    }

    /// The definition level in the new column if only this many steps are present.
    fn definition_after(&self, present: usize) -> Result<i16> {
        let (present, absent) = self.target.path.split_at(present);
        match absent.first().is_none_or(Step::can_be_absent) {
            true => Ok(definition_max(present)),
            false => Err(parquet_error("a required column is missing")),
        }
    }
}
