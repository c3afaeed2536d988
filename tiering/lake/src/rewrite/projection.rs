//! Gives the rows of a file the columns of a table, with the values that an engine would read.
//!
//! A column that the file lacks has the value of the file's partition, or else its default, or else null. Source:
//! "Iceberg Table Spec", "Column Projection".

use std::collections::BTreeSet;

use parquet::basic::Type as PhysicalType;
use parquet::errors::Result;
use parquet::file::reader::FileReader;

use super::leaf::{Source, definition_max};
use super::tree::Leaf;
use super::values::{Cells, ColumnOutput, Values};
use super::{Input, RowGroup};
use crate::format::metrics::type_of;
use crate::format::schema::{self, DAY_ID, Field, Kind};
use crate::format::value::ValueType;

/// The difference between the columns of a table and those of a new file.
#[derive(Default)]
pub(super) struct Projection {
    /// The fields that the new file lacks, like all its inputs: those with a default, or of an unknown type.
    omitted: BTreeSet<i32>,
}

impl Projection {
    /// Removes the columns that the new file does not store.
    pub(super) fn new(columns: &mut Vec<Field>) -> Self {
        let mut projection = Self::default();
        columns.retain_mut(|column| projection.keeps(column));
        projection
    }

    fn keeps(&mut self, field: &mut Field) -> bool {
        let is_kept = !field.has_default()
            && match &mut field.kind {
                Kind::Primitive(name) => ValueType::parse(name).is_some(),
                Kind::Struct(fields) => {
                    fields.retain_mut(|field| self.keeps(field));
                    !fields.is_empty()
                }
                Kind::List(element) => self.keeps(element),
                Kind::Map(entry) => entry.iter_mut().all(|part| self.keeps(part)),
            };
        if !is_kept {
            schema::collect_ids(std::slice::from_ref(field), &mut self.omitted);
        }
        is_kept
    }

    /// Whether [`write()`] keeps all values of a file, for a new one with these columns.
    pub(super) fn is_exact(&self, targets: &[Leaf], input: &Input) -> bool {
        // Without ids and a name mapping, engines disagree on what its columns are.
        !input.leaves.by_id.is_empty()
            && !self
                .omitted
                .iter()
                .any(|id| input.has_column(*id) || input.constants.contains_key(id))
            && targets.iter().all(|target| can_fill(target, input))
    }
}

fn can_fill(target: &Leaf, input: &Input) -> bool {
    use PhysicalType::{DOUBLE, FIXED_LEN_BYTE_ARRAY, FLOAT, INT32, INT64};
    if constant_of(target, input).is_some() {
        return target.path.len() == 1;
    }
    let Some(&index) = target.id().and_then(|id| input.leaves.by_id.get(&id)) else {
        return Source::of(target, &input.leaves).is_plainly_missing();
    };
    let stored = &input.leaves.all[index];
    let is_widened = matches!(
        (stored.physical, target.physical),
        (INT32, INT64) | (FLOAT, DOUBLE) | (INT32 | INT64, FIXED_LEN_BYTE_ARRAY)
    );
    let described = input
        .reader
        .metadata()
        .file_metadata()
        .schema_descr()
        .column(index);
    let is_promoted_date = is_widened && type_of(&described) == Some(ValueType::Date);
    target.shared_steps(stored) == stored.path.len()
        && (is_widened || stored.physical == target.physical)
        && stored.scale.max(0) == target.scale.max(0)
        && type_of(&described).is_some()
        && !is_promoted_date
}

fn constant_of<'a>(target: &Leaf, input: &'a Input) -> Option<&'a Vec<u8>> {
    input.constants.get(&target.id()?)
}

/// Writes a column of the new file for the rows of a row group that are not dropped.
pub(super) fn write(
    target: &Leaf,
    row_group: RowGroup<'_>,
    column: &mut ColumnOutput<'_>,
) -> Result<()> {
    match target.id().and_then(|id| row_group.input.patches.get(&id)) {
        Some(patches) => read_rows(target, row_group, |position, cells| {
            patches.get(&position).unwrap_or(&cells).write(column)
        }),
        None => read(target, row_group, &mut |cells| cells.write(column)),
    }
}

/// Passes the position of each row that is not dropped to `each`, with its cells in a column of the new file.
pub(super) fn read_rows(
    target: &Leaf,
    row_group: RowGroup<'_>,
    mut each: impl FnMut(u64, Cells) -> Result<()>,
) -> Result<()> {
    let mut positions = row_group.kept_positions();
    let with_value = definition_max(&target.path);
    read(target, row_group, &mut |cells| {
        cells
            .rows(with_value)
            .zip(&mut positions)
            .try_for_each(|(row, position)| each(position, row))
    })
}

fn read(
    target: &Leaf,
    row_group: RowGroup<'_>,
    each: &mut dyn FnMut(Cells) -> Result<()>,
) -> Result<()> {
    let input = row_group.input;
    let at_top = |values, definitions| Cells {
        values,
        definitions,
        repetitions: Vec::new(),
    };
    if let Some(days) = input
        .new_days
        .as_ref()
        .filter(|_| target.id() == Some(DAY_ID))
    {
        let days = Vec::from_iter(
            row_group
                .kept_positions()
                .map(|position| days[position as usize]),
        );
        let levels = days.iter().map(|day| day.is_some().into()).collect();
        return each(at_top(
            Values::Int(days.into_iter().flatten().collect()),
            levels,
        ));
    }
    if let Some(constant) = constant_of(target, input) {
        let rows = (row_group.rows() - row_group.dropped_rows()) as usize;
        let values = Values::repeated(target.physical, constant, rows)?
            .widened(target.physical, target.length)?;
        return each(at_top(values, vec![1; rows]));
    }
    Source::of(target, &input.leaves).transfer(row_group, each)
}
