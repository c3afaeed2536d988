//! Avro schemas, and the binary encoding of values.
//!
//! Names are resolved once, when a schema is parsed, so that decoding only follows types. A type
//! that contains itself cannot become columns and is refused. Source: the specification of Avro
//! 1.12.

mod decode;
mod parse;

use bytes::Bytes;

use crate::column::{Column, ColumnKind};
use crate::json_text::JsonText;
use crate::value::Value;

/// A type, with all names resolved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AvroType {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    Text,
    Fixed(usize),
    /// 16 bytes. It becomes text.
    Uuid,
    Enum(Vec<Bytes>),
    /// The unscaled number has `size` bytes, or as many as the value says.
    Decimal {
        precision: u8,
        scale: u8,
        size: Option<usize>,
    },
    Date,
    /// A time of day in milliseconds, stored in 32 bits. It becomes microseconds.
    TimeMillis,
    /// Time since 1970-01-01 in UTC. Local timestamps, whose zone is unknown, are treated in the
    /// same way for lack of a better type.
    Timestamp(TimestampUnit),
    Array(Box<AvroType>),
    Map(Box<AvroType>),
    /// Names and types of the fields.
    Record(Vec<(String, AvroType)>),
    /// The names and types of the branches.
    Union(Vec<(String, AvroType)>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TimestampUnit {
    Millis,
    Micros,
    Nanos,
}

impl AvroType {
    /// Parses a schema that may use names from `references`. Each of these may use only names from
    /// earlier ones.
    pub(crate) fn parse(schema: &str, references: &[String]) -> Result<Self, String> {
        parse::parse(schema, references)
    }

    /// The columns for values: the fields of a record, or `value` for any other type.
    pub(crate) fn columns(&self) -> Vec<Column> {
        match self.kind() {
            ColumnKind::Struct(fields) if matches!(self, Self::Record(_)) => fields,
            kind => vec![Column::new(0, "value", kind)],
        }
    }

    /// Decodes all of `bytes` into the values of [`columns`](Self::columns).
    pub(crate) fn decode(&self, bytes: Bytes) -> Result<Value, String> {
        match decode::decode(self, bytes)? {
            value @ Value::Struct(_) if matches!(self, Self::Record(_)) => Ok(value),
            value => Ok(Value::Struct(vec![value])),
        }
    }

    /// Decodes all of `bytes` and writes them as JSON. A union is written as its chosen branch.
    pub(crate) fn write_json(&self, bytes: Bytes, out: &mut JsonText) -> Result<(), String> {
        decode::write_json(self, bytes, out)
    }

    fn kind(&self) -> ColumnKind {
        match self {
            Self::Null | Self::Boolean => ColumnKind::Boolean,
            Self::Int => ColumnKind::Int,
            Self::Long | Self::TimeMillis => ColumnKind::BigInt,
            Self::Float => ColumnKind::Float,
            Self::Double => ColumnKind::Double,
            Self::Bytes | Self::Fixed(_) => ColumnKind::Binary,
            Self::Text | Self::Uuid | Self::Enum(_) => ColumnKind::Text,
            Self::Decimal {
                precision, scale, ..
            } => ColumnKind::Decimal {
                precision: *precision,
                scale: *scale,
            },
            Self::Date => ColumnKind::Date,
            Self::Timestamp(_) => ColumnKind::Timestamp,
            Self::Array(element) => {
                ColumnKind::List(Box::new(Column::new(0, "element", element.kind())))
            }
            Self::Map(value) => ColumnKind::map_of(value.kind()),
            // Parquet has no structs without fields, so the column only says whether the record is
            // present.
            Self::Record(fields) if fields.is_empty() => ColumnKind::Boolean,
            Self::Record(fields) => struct_of(fields),
            Self::Union(branches) => match &real_branches(branches)[..] {
                [] => ColumnKind::Boolean,
                [(_, only)] => only.kind(),
                several => struct_of(several.iter().copied()),
            },
        }
    }
}

fn struct_of<'a>(fields: impl IntoIterator<Item = &'a (String, AvroType)>) -> ColumnKind {
    let fields = fields.into_iter();
    let columns = fields.map(|(name, field)| Column::new(0, name, field.kind()));
    ColumnKind::Struct(columns.collect())
}

/// All branches of a union except null. Every column is nullable, so null needs no branch.
fn real_branches(branches: &[(String, AvroType)]) -> Vec<&(String, AvroType)> {
    let is_real = |branch: &&(String, AvroType)| branch.1 != AvroType::Null;
    branches.iter().filter(is_real).collect()
}

#[cfg(test)]
mod tests;
