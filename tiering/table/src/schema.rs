//! The columns for a topic's values, and their changes when schemas change.
//!
//! Columns are only added or widened, so that every existing file remains readable as part of the
//! table:
//!
//! - A field belongs to the column of the same name.
//! - Numbers may get a wider type.
//! - A value that does not fit its column gets another column beside it.

mod fit;
mod json;

use klamm_schema::{Column, ColumnKind, Edition, RowRules};

use crate::config::KeyFormat;
use crate::lineage::{self, FIRST_PAYLOAD_ID};
pub(crate) use fit::Fit;

/// The payload columns of a table, in a version that the partition's group has agreed on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableSchema {
    version: u32,
    /// The lowest column id that was never used.
    next_id: i32,
    columns: Vec<Column>,
    rules: RowRules,
}

/// The text is not a valid table schema.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not a table schema: {0}")]
pub struct InvalidTableSchema(pub(crate) String);

impl Default for TableSchema {
    /// Version 0, without columns.
    fn default() -> Self {
        Self {
            version: 0,
            next_id: FIRST_PAYLOAD_ID,
            columns: Vec::new(),
            rules: RowRules::default(),
        }
    }
}

impl TableSchema {
    /// The version, which increases with each change.
    pub fn version(&self) -> u32 {
        self.version
    }

    /// The rules for converting values into rows in plans with these columns.
    pub fn rules(&self) -> RowRules {
        self.rules
    }

    /// The edition of the rules for new plans. `has_level_7` is whether all brokers support level 7
    /// of `klamm.version`.
    pub fn next_edition(&self, has_level_7: bool) -> Edition {
        match self.rules.edition() {
            // A broker may not know yet that the level was raised.
            Some(edition) if edition > Edition::Level6 => edition,
            _ if !has_level_7 => Edition::Level6,
            _ if self.columns.is_empty() => Edition::Level7,
            _ => Edition::Level7Upgraded,
        }
    }

    /// The next version, with the same columns and other rules.
    #[must_use]
    pub fn with_rules(&self, rules: RowRules) -> Self {
        Self {
            version: self.version + 1,
            rules,
            ..self.clone()
        }
    }

    pub(crate) fn columns(&self) -> &[Column] {
        &self.columns
    }

    /// Adds or widens columns so that `fields` fit, and returns how their values must be converted.
    pub(crate) fn admit(&mut self, fields: &[Column]) -> Fit {
        let before = self.clone();
        let mut merging = Merging {
            next_id: self.next_id,
            rules: self.rules,
        };
        let fit = merging.fields(&mut self.columns, fields, &lineage_names());
        self.next_id = merging.next_id;
        if self.columns != before.columns {
            self.version = before.version + 1;
        }
        fit
    }
}

/// Column names that the payload must not use.
fn lineage_names() -> Vec<String> {
    let columns = lineage::columns(KeyFormat::Binary).into_iter();
    let mut names: Vec<_> = columns.map(|column| column.name).collect();
    // The columns of the default folders.
    names.extend(["dt".to_owned(), "hr".to_owned()]);
    names
}

/// Finds columns for fields or adds new ones.
struct Merging {
    /// As in [`TableSchema`].
    next_id: i32,
    rules: RowRules,
}

impl Merging {
    /// Finds a column for each field, or adds one.
    fn fields(&mut self, columns: &mut Vec<Column>, fields: &[Column], taken: &[String]) -> Fit {
        let mut places: Vec<(usize, Fit)> = Vec::new();
        for field in fields {
            let mut name = column_name(&field.name);
            if taken.contains(&name) {
                name.push('_');
            }
            let is_free = |index: usize| places.iter().all(|(place, _)| *place != index);
            let found = self.find(columns, &name, &field.kind, is_free);
            places.push(found.unwrap_or_else(|name| {
                let (kind, fit) = self.new_kind(&field.kind);
                columns.push(self.numbered(&Column::new(0, &name, kind)));
                (columns.len() - 1, fit)
            }));
        }
        Fit::Struct {
            places,
            width: columns.len(),
        }
    }

    /// Finds the column with this name, or with `name__2` and so on, that the kind fits into. If
    /// there is none, returns the first unused name.
    fn find(
        &mut self,
        columns: &mut [Column],
        name: &str,
        kind: &ColumnKind,
        is_free: impl Fn(usize) -> bool,
    ) -> Result<(usize, Fit), String> {
        for count in 1.. {
            let name = match count {
                1 => name.to_owned(),
                _ => format!("{name}__{count}"),
            };
            let Some(index) = columns.iter().position(|column| column.name == name) else {
                return Err(name);
            };
            if !is_free(index) {
                continue;
            }
            if let Some((merged, fit)) = self.kinds(&columns[index].kind, kind) {
                columns[index].kind = merged;
                return Ok((index, fit));
            }
        }
        unreachable!("a table has fewer columns than there are numbers")
    }

    /// The kind of a new column for values of this kind, and the conversion of these values.
    ///
    /// Floating-point columns start with 64 bits, because a column that starts with 32 bits could
    /// never be widened: not all engines can read both as one column.
    fn new_kind(&self, kind: &ColumnKind) -> (ColumnKind, Fit) {
        match kind {
            ColumnKind::Float if self.rules.keeps_float_columns() => {
                (ColumnKind::Double, Fit::Double)
            }
            ColumnKind::List(element) => {
                let (kind, fit) = self.new_kind(&element.kind);
                let element = Column {
                    kind,
                    ..(**element).clone()
                };
                (ColumnKind::List(Box::new(element)), fit.of_elements())
            }
            ColumnKind::Map(entry) => {
                let mut entry = entry.clone();
                let [_, value] = entry.kind.entry_mut();
                let (kind, fit) = self.new_kind(&value.kind);
                value.kind = kind;
                (ColumnKind::Map(entry), fit.of_entries())
            }
            ColumnKind::Struct(fields) => {
                let (kinds, fits): (Vec<_>, Vec<_>) = fields
                    .iter()
                    .map(|field| self.new_kind(&field.kind))
                    .unzip();
                let fields = fields.iter().zip(kinds);
                let fields = fields.map(|(field, kind)| Column {
                    kind,
                    ..field.clone()
                });
                (ColumnKind::Struct(fields.collect()), Fit::of_fields(fits))
            }
            plain => (plain.clone(), Fit::Same),
        }
    }

    /// The kind that holds both kinds, and the conversion of new values. `None` if there is no such
    /// kind.
    fn kinds(&mut self, old: &ColumnKind, new: &ColumnKind) -> Option<(ColumnKind, Fit)> {
        use ColumnKind::{BigInt, Decimal, Double, Float, Int, List, Map, Struct};
        let merged = match (old, new) {
            (Int, BigInt) => (BigInt, Fit::Same),
            (BigInt, Int) => (BigInt, Fit::BigInt),
            (Float, Double) if self.rules.keeps_float_columns() => return None,
            (Float, Double) => (Double, Fit::Same),
            (Double, Float) => (Double, Fit::Double),
            (
                Decimal { precision, scale },
                Decimal {
                    precision: other,
                    scale: same,
                },
            ) if scale == same => {
                let precision = *precision.max(other);
                (
                    Decimal {
                        precision,
                        scale: *scale,
                    },
                    Fit::Same,
                )
            }
            (Struct(old), Struct(new)) => {
                let mut fields = old.clone();
                let fit = self.fields(&mut fields, new, &[]);
                (Struct(fields), fit)
            }
            (List(old), List(new)) => {
                let (kind, fit) = self.kinds(&old.kind, &new.kind)?;
                let element = Column {
                    kind,
                    ..(**old).clone()
                };
                (List(Box::new(element)), Fit::Elements(Box::new(fit)))
            }
            (Map(old), Map(new)) => {
                let mut entry = old.clone();
                let [_, value] = entry.kind.entry_mut();
                let (kind, fit) = self.kinds(&value.kind, &new.kind.entry()[1].kind)?;
                value.kind = kind;
                (Map(entry), Fit::Entries(Box::new(fit)))
            }
            (old, new) if old == new => (old.clone(), Fit::Same),
            _ => return None,
        };
        Some(merged)
    }

    /// The column with new ids, also for nested columns.
    fn numbered(&mut self, column: &Column) -> Column {
        let id = self.next_id;
        self.next_id += 1;
        let kind = match &column.kind {
            ColumnKind::List(element) => ColumnKind::List(Box::new(self.numbered(element))),
            ColumnKind::Map(entry) => {
                let fields = entry.kind.entry().each_ref();
                let fields = fields.map(|field| self.numbered(field)).to_vec();
                let kind = ColumnKind::Struct(fields);
                ColumnKind::Map(Box::new(Column {
                    kind,
                    ..(**entry).clone()
                }))
            }
            ColumnKind::Struct(fields) => {
                // Names of nested fields are converted to legal ones as well.
                let mut named = Vec::new();
                self.fields(&mut named, fields, &[]);
                ColumnKind::Struct(named)
            }
            plain => plain.clone(),
        };
        Column {
            id,
            kind,
            ..column.clone()
        }
    }
}

/// The legal name of a column. Glue allows only lowercase letters, digits and underscores.
fn column_name(name: &str) -> String {
    let legal = |c: char| match c.is_ascii_alphanumeric() {
        true => c.to_ascii_lowercase(),
        false => '_',
    };
    name.chars().map(legal).collect()
}

#[cfg(test)]
mod tests;
