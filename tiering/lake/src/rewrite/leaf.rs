//! Moves the values of one stored column from a file to a file with other columns.
//!
//! Each value has a *definition level*, the number of optional and repeated fields on its path that are
//! present, and a *repetition level*, which says where a new entry of a list begins. If the old file lacks a
//! column, its nulls need the levels of the structs and lists around it. Those come from the column that
//! shares most of its path. Source: parquet-format, "Nested Encoding".

use std::collections::BTreeMap;

use parquet::basic::{Repetition, Type as PhysicalType};
use parquet::errors::Result;
use parquet::file::reader::FileReader;
use parquet::file::writer::SerializedColumnWriter;
use parquet::schema::types::Type;

use super::values::Values;
use super::{Piece, problem};

/// Rows that are decoded at once.
const STEP_ROWS: usize = 1024;

/// A stored column.
#[derive(Clone, Debug)]
pub(super) struct Leaf {
    /// The fields from the top of the row down to the column.
    path: Vec<Step>,
    physical: PhysicalType,
    /// The size of values, if it is fixed.
    length: i32,
}

/// The stored columns of an old file.
pub(super) struct Leaves {
    all: Vec<Leaf>,
    /// For each field, the index of a column within it.
    by_id: BTreeMap<i32, usize>,
}

impl Leaves {
    pub(super) fn of(root: &Type) -> Self {
        let all = Leaf::all_of(root);
        let paths = all.iter().enumerate();
        let ids = paths.flat_map(|(index, leaf)| {
            leaf.path
                .iter()
                .filter_map(move |step| Some((step.id?, index)))
        });
        let by_id = ids.collect();
        Self { all, by_id }
    }
}

#[derive(Clone, Copy, Debug)]
struct Step {
    /// `None` for the repeated group within a list or map.
    id: Option<i32>,
    repetition: Repetition,
}

impl Leaf {
    /// The stored columns of a file, in their order.
    pub(super) fn all_of(root: &Type) -> Vec<Self> {
        let mut leaves = Vec::new();
        root.get_fields()
            .iter()
            .for_each(|field| Self::collect(field, &[], &mut leaves));
        leaves
    }

    fn collect(field: &Type, around: &[Step], leaves: &mut Vec<Self>) {
        let info = field.get_basic_info();
        let step = Step {
            id: info.has_id().then(|| info.id()),
            repetition: info.repetition(),
        };
        let path = [around, &[step]].concat();
        match field {
            Type::GroupType { fields, .. } => {
                fields
                    .iter()
                    .for_each(|field| Self::collect(field, &path, leaves));
            }
            Type::PrimitiveType {
                physical_type,
                type_length,
                ..
            } => leaves.push(Self {
                path,
                physical: *physical_type,
                length: *type_length,
            }),
        }
    }

    /// Number of steps that both paths begin with.
    fn shared_steps(&self, other: &Self) -> usize {
        let is_same = |(own, other): &(&Step, &Step)| {
            own.id == other.id && own.is_repeated() == other.is_repeated()
        };
        self.path
            .iter()
            .zip(&other.path)
            .take_while(is_same)
            .count()
    }
}

impl Step {
    fn is_repeated(&self) -> bool {
        self.repetition == Repetition::REPEATED
    }

    fn can_be_absent(&self) -> bool {
        self.repetition != Repetition::REQUIRED
    }
}

/// The highest definition level of a path.
fn definition_max(path: &[Step]) -> i16 {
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
    shared: usize,
}

impl<'a> Source<'a> {
    pub(super) fn of(target: &'a Leaf, leaves: &'a Leaves) -> Self {
        let shared = |(_, leaf): &(usize, &Leaf)| target.shared_steps(leaf);
        let index = target
            .path
            .iter()
            .rev()
            .find_map(|step| leaves.by_id.get(&step.id?));
        let found = index
            .map(|&index| (index, &leaves.all[index]))
            .filter(|found| shared(found) > 0);
        Self {
            target,
            found,
            shared: found.as_ref().map_or(0, shared),
        }
    }

    /// Writes the column for the rows of a piece that are not dropped.
    pub(super) fn transfer(
        &self,
        piece: Piece<'_>,
        column: &mut SerializedColumnWriter<'_>,
    ) -> Result<()> {
        let Some((index, leaf)) = self.found else {
            let nulls = vec![self.definition_after(0)?; (piece.rows() - piece.dropped()) as usize];
            return Values::of(self.target.physical)?.write(column, &nulls, &nulls);
        };
        let is_same = self.shared == self.target.path.len();
        if is_same && self.shared != leaf.path.len() {
            return Err(problem("a column has another type than in the table"));
        }
        let (with_value, depth) = (
            definition_max(&leaf.path),
            repetition_max(&leaf.path[..self.shared]),
        );
        let definition = |level| {
            let is_present = |steps: &usize| definition_max(&leaf.path[..*steps]) <= level;
            self.definition_after((1..=self.shared).take_while(is_present).count())
                .ok()
        };
        let translated: Vec<_> = (0..=with_value).map(definition).collect();
        let mut reader = piece
            .input
            .reader
            .get_row_group(piece.group)?
            .get_column_reader(index)?;
        let mut row = piece.first;
        while row < piece.first + piece.rows() {
            let (mut values, mut definitions, mut repetitions) =
                (Values::of(leaf.physical)?, vec![], vec![]);
            let (rows, _) =
                values.read(&mut reader, STEP_ROWS, &mut definitions, &mut repetitions)?;
            if rows == 0 {
                return Err(problem("a column has too few rows"));
            }
            // Levels that can only be 0 are not stored.
            let count = definitions.len().max(rows);
            let (mut new_definitions, mut new_repetitions, mut are_kept) = (vec![], vec![], vec![]);
            let mut is_kept = true;
            for at in 0..count {
                let [level, repetition] =
                    [&definitions, &repetitions].map(|it| it.get(at).copied().unwrap_or(0));
                if repetition == 0 {
                    is_kept = !piece.input.dropped.contains(&row);
                    row += 1;
                }
                if level == with_value {
                    are_kept.push(is_kept && is_same);
                }
                if is_kept && repetition <= depth {
                    let level = translated.get(level as usize).copied().flatten();
                    new_definitions
                        .push(level.ok_or_else(|| problem("a required column is null"))?);
                    new_repetitions.push(repetition);
                }
            }
            let values = match is_same {
                true => values
                    .kept(&are_kept)
                    .widened(self.target.physical, self.target.length)?,
                false => Values::of(self.target.physical)?,
            };
            values.write(column, &new_definitions, &new_repetitions)?;
        }
        Ok(())
    }

    /// The definition level in the new column if only this many steps are present.
    fn definition_after(&self, present: usize) -> Result<i16> {
        let (present, absent) = self.target.path.split_at(present);
        match absent.first().is_none_or(Step::can_be_absent) {
            true => Ok(definition_max(present)),
            false => Err(problem("a required column is missing")),
        }
    }
}
