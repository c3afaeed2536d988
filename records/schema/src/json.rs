//! JSON with a schema. Fields that the schema describes become columns; the others are kept as text
//! in `_rest`.
//!
//! Of a schema, only the parts that define types matter. A field with several possible types becomes
//! a column of JSON text, and so does a type within itself. Two keywords are Klamm's own:
//!
//! ```text
//! "x-klamm-type": "timestamp"       the type of the column: int, decimal(P,S), date or timestamp
//! "x-klamm-ignore-case": true       (for the whole schema) whether `customerId` is the field `customerid`
//! ```

mod check;
mod column_value;
mod decode;
mod number;
mod original;
mod raw;
mod read;

use bytes::Bytes;
use serde::de::IgnoredAny;
use serde_json::Value as Json;

use crate::column::{Column, ColumnKind};
use crate::error::NotDecoded;
use crate::rules::RowRules;
use crate::value::Value;
pub use raw::{RawJson, RawKind};
use read::SchemaReader;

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
        /// Whether names are compared without regard to case.
        ignores_case: bool,
    },
    /// A value for a column whose type the schema names.
    Column(ColumnKind),
}

/// The column for fields that the schema does not describe.
const REST: &str = "_rest";

/// The keyword for the type of a column.
pub const COLUMN_TYPE: &str = "x-klamm-type";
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
            "use the types array, boolean, integer, null, number, object and string unknown={}",
            unknown.join(",")
        )),
    }
}

impl JsonType {
    /// The type to which a plan with these rules converts values that have this schema.
    pub(crate) fn of(schema: &Json, rules: RowRules) -> Self {
        SchemaReader::read_all(schema, rules)
    }

    /// The columns for values: the fields of an object, or `value` for any other type.
    pub(crate) fn columns(&self) -> Vec<Column> {
        match self.kind() {
            ColumnKind::Struct(fields) => fields,
            kind => vec![Column::new(0, "value", kind)],
        }
    }

    /// Decodes a value into the values of [`columns`](Self::columns). Also returns the number of
    /// fields that did not match the schema.
    pub(crate) fn decode(&self, bytes: &Bytes, rules: RowRules) -> Result<(Value, u64), String> {
        let (value, mismatches) = match rules {
            RowRules::Original => (original::decode(self, bytes)?, 0),
            RowRules::Strict(_) => decode::decode(self, bytes, false)?,
            RowRules::Lenient(_) => decode::decode(self, bytes, true)?,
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
                fields, is_open, ..
            } => {
                let fields = fields.iter();
                let columns = fields.map(|(name, field)| Column::new(0, name, field.kind()));
                let rest = is_open.then(|| Column::new(0, REST, ColumnKind::Text));
                ColumnKind::Struct(columns.chain(rest).collect())
            }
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
            Self::Column(ColumnKind::Timestamp) => "timestamp",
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

/// The start of a value, long enough to recognise it in an error message.
fn short(json: &str) -> String {
    json.chars().take(40).collect()
}

#[cfg(test)]
mod tests;
