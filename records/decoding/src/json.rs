//! JSON with a schema. Fields that the schema describes become columns; the others are kept as text
//! in `_rest`.
//!
//! Only the parts of a schema that define types matter. A field with several possible types becomes a
//! column of JSON text, and so does a recursive type. These keywords are Klamm's own:
//!
//! ```text
//! "x-klamm-type": "timestamp"       the type of the column: int, decimal(P,S), date or timestamp
//! "x-klamm-unit": "milliseconds"    the unit of numbers for a timestamp
//! "x-klamm-column": "ts"            the name of a new column
//! "x-klamm-dots-as-underscores": true   (for the whole schema) whether `a.b` is the field `a_b`
//! "x-klamm-ignore-case": true       (for the whole schema) whether `customerId` is the field `customerid`
//! ```

mod check;
mod column_value;
mod compose;
mod decode;
mod number;
mod original;
mod raw;
mod read;
mod time;

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::de::IgnoredAny;
use serde_json::Value as Json;

use crate::column::{Column, ColumnKind, Source};
use crate::earlier::EarlierColumns;
use crate::error::NotDecoded;
use crate::rules::{Edition, RowRules};
use crate::value::Value;
pub(crate) use number::{integer, scaled};
pub use raw::{RawJson, RawKind};
use read::SchemaReader;
use time::TimeUnit;

/// The type that a schema gives to a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum JsonType {
    Boolean,
    Integer,
    Number,
    Text,
    /// Any value, kept as JSON text.
    Any,
    Array(Box<JsonType>),
    /// An object whose field names are unknown.
    Map(Box<JsonType>),
    Object {
        /// Sorted by name.
        fields: Vec<(String, JsonType)>,
        /// Whether other fields are allowed.
        is_open: bool,
        matching: NameMatching,
        /// The names of columns by field, where the schema has them.
        column_names: BTreeMap<String, String>,
    },
    /// A time, with the unit of numbers. `None` means that it is guessed.
    Timestamp(Option<TimeUnit>),
    /// A value for a column whose type the schema names.
    Column(ColumnKind),
}

/// Which spellings of a name match a field, besides the exact one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct NameMatching {
    ignores_case: bool,
    has_dots_as_underscores: bool,
}

/// The column for fields that the schema does not describe.
const REST: &str = "_rest";

/// The keyword for the type of a column.
pub const COLUMN_TYPE: &str = "x-klamm-type";
/// The keyword for the unit of a timestamp's numbers.
pub const TIME_UNIT: &str = "x-klamm-unit";
/// The keyword for the name of a column.
pub const COLUMN_NAME: &str = "x-klamm-column";
/// The keyword that lets a dot in a value's name match an underscore in the schema.
pub const DOTS_AS_UNDERSCORES: &str = "x-klamm-dots-as-underscores";
/// The keyword that lets names match regardless of case.
pub const IGNORE_CASE: &str = "x-klamm-ignore-case";

/// Parses a JSON Schema of any draft.
pub(crate) fn parse_schema(schema: &str) -> Result<Json, String> {
    let schema: Json = serde_json::from_str(schema).map_err(|error| error.to_string())?;
    match schema.is_object() {
        true => Ok(schema),
        false => Err("a schema is an object".to_owned()),
    }
}

/// Checks a schema more strictly than [`parse_schema`], which has to accept whatever existing tables
/// have.
pub(crate) fn check_schema(schema: &str) -> Result<(), String> {
    let unknown = check::unknown_types(&parse_schema(schema)?);
    match unknown.is_empty() {
        true => Ok(()),
        false => Err(format!(
            "use the types array, boolean, integer, null, number, object and string, and the units seconds, \
             milliseconds, microseconds and nanoseconds unknown={}",
            unknown.join(",")
        )),
    }
}

impl JsonType {
    /// The type to which a table with these rules and columns converts values that have this
    /// schema. `references` has the schemas that it refers to, with their names.
    pub(crate) fn of(
        schema: &Json,
        references: &[(String, Json)],
        rules: RowRules,
        columns: &EarlierColumns<'_>,
    ) -> Self {
        if !rules.include(Edition::Level11) {
            return SchemaReader::read_all(schema, rules);
        }
        let composed = compose::read_all(schema, references, rules);
        let Some(edition) = columns.edition else {
            return composed;
        };
        match SchemaReader::read_all(schema, rules.in_edition(edition)) {
            earlier @ Self::Object { .. } => composed.with_earlier_types(&earlier, columns),
            earlier => composed.with_earlier_types(&earlier, &columns.root()),
        }
    }

    /// Replaces each part of this type with the type that earlier rules gave it, if the table has a column
    /// of that earlier type. Otherwise the field would move to a new column, and queries would find null.
    fn with_earlier_types(mut self, earlier: &Self, columns: &EarlierColumns<'_>) -> Self {
        let keep = |part: &mut Self, earlier: &Self, columns: EarlierColumns<'_>| {
            *part = std::mem::replace(part, Self::Any).with_earlier_types(earlier, &columns);
        };
        match (&mut self, earlier) {
            (Self::Array(new), Self::Array(old)) => keep(new, old, columns.elements()),
            (Self::Map(new), Self::Map(old)) => keep(new, old, columns.values()),
            (Self::Object { fields, .. }, Self::Object { fields: old, .. }) => {
                for (name, field) in fields {
                    if let Ok(index) = old.binary_search_by(|(other, _)| other.cmp(name)) {
                        keep(field, &old[index].1, columns.field(name));
                    }
                }
            }
            (Self::Timestamp(_), Self::Column(ColumnKind::Timestamp)) => {}
            _ if columns.has(&earlier.kind()) => return earlier.clone(),
            _ => {}
        }
        self
    }

    /// The columns for values: the fields of an object, or `value` for any other type.
    pub(crate) fn columns(&self) -> Vec<Column> {
        match self.kind() {
            ColumnKind::Struct(fields) => fields,
            kind => vec![Column::of_root(kind)],
        }
    }

    /// Decodes a value into the values of [`columns`](Self::columns). Also returns the number of
    /// fields that did not match the schema.
    pub(crate) fn decode(&self, bytes: &Bytes, rules: RowRules) -> Result<(Value, u64), String> {
        let (value, mismatches) = match rules {
            RowRules::Original => (original::decode(self, bytes)?, 0),
            RowRules::Strict(_) | RowRules::Lenient(_) => decode::decode(self, bytes, rules)?,
        };
        let columns = match value {
            columns @ Value::Struct(_) => columns,
            only => Value::Struct(vec![only]),
        };
        Ok((columns, mismatches))
    }

    fn kind(&self) -> ColumnKind {
        match self {
            Self::Boolean => ColumnKind::Boolean,
            Self::Integer => ColumnKind::BigInt,
            Self::Number => ColumnKind::Double,
            Self::Text | Self::Any => ColumnKind::Text,
            Self::Array(element) => {
                ColumnKind::List(Box::new(Column::new(0, "element", element.kind())))
            }
            Self::Map(value) => ColumnKind::map_of(value.kind()),
            Self::Object {
                fields,
                is_open,
                column_names,
                ..
            } => {
                let columns = fields.iter().map(|(name, field)| {
                    let column =
                        Column::new(0, column_names.get(name).unwrap_or(name), field.kind());
                    column.holding(Source::Field(name.clone()))
                });
                let rest =
                    is_open.then(|| Column::new(0, REST, ColumnKind::Text).holding(Source::Rest));
                ColumnKind::Struct(columns.chain(rest).collect())
            }
            Self::Timestamp(_) => ColumnKind::Timestamp,
            Self::Column(kind) => kind.clone(),
        }
    }

    /// The name of the type in schemas.
    fn name(&self) -> &'static str {
        match self {
            Self::Boolean => "boolean",
            Self::Integer => "integer",
            Self::Number => "number",
            Self::Text => "string",
            Self::Array(_) => "array",
            Self::Any | Self::Map(_) | Self::Object { .. } => "object",
            Self::Column(ColumnKind::Int) => "int",
            Self::Column(ColumnKind::Date) => "date",
            Self::Timestamp(_) | Self::Column(ColumnKind::Timestamp) => "timestamp",
            Self::Column(_) => "decimal",
        }
    }
}

/// Checks that a value is JSON. For other texts, the JSON functions of query engines fail or return
/// null.
pub fn check_json(value: &[u8]) -> Result<(), NotDecoded> {
    let text = std::str::from_utf8(value).map_err(|_| NotDecoded::ValueNotText)?;
    match serde_json::from_str::<IgnoredAny>(text) {
        Ok(_) => Ok(()),
        Err(error) => Err(NotDecoded::NotJson(error.to_string())),
    }
}

/// Checks that no escape in JSON is half of a surrogate pair. Such text is not Unicode, and a single
/// one makes DuckDB's JSON functions fail for the whole table.
pub(crate) fn check_surrogates(mut json: &[u8]) -> Result<(), NotDecoded> {
    let unit = |escape: &[u8]| {
        let digits = escape.strip_prefix(br"\u")?.get(..4)?;
        u16::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()
    };
    // `contains` is much faster than `position`, and most values have no escapes.
    if !json.contains(&b'\\') {
        return Ok(());
    }
    while let Some(position) = json.iter().position(|byte| *byte == b'\\') {
        let length = match unit(&json[position..]) {
            Some(0xd800..0xdc00) if matches!(unit(&json[position + 6..]), Some(0xdc00..0xe000)) => {
                12
            }
            Some(half @ 0xd800..0xe000) => {
                let reason = format!("\\u{half:x} is half of a surrogate pair");
                return Err(NotDecoded::NotJson(reason));
            }
            _ => 2,
        };
        json = json.get(position + length..).unwrap_or_default();
    }
    Ok(())
}

/// The start of a value, long enough to recognise it in an error message.
fn excerpt(json: &str) -> String {
    json.chars().take(40).collect()
}

#[cfg(test)]
mod tests;
