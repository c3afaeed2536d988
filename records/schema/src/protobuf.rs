//! Protobuf: decodes messages by the files that describe them.
//!
//! Schema registries return the descriptors of these files or their text. Unsigned numbers get
//! wider columns, and enums become text. The fields of a `oneof` are separate columns, of which at
//! most one is not null. A message that contains itself, or that no file describes, becomes a
//! column of bytes.

mod decode;
mod describe;
mod text;
mod wire;

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::column::{Column, ColumnKind};
use crate::json_text::JsonText;
use crate::value::{VALUES_MAX, Value};
pub(crate) use describe::Files;
pub(crate) use wire::take_varint;

/// A message type, with all names resolved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Message {
    fields: Vec<Field>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Field {
    name: String,
    number: u32,
    kind: Kind,
    is_repeated: bool,
    /// Whether an absent field differs from one that is 0, false or empty text.
    has_presence: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Kind {
    Boolean,
    Int32,
    Int64,
    UInt32,
    UInt64,
    SInt32,
    SInt64,
    Fixed32,
    Fixed64,
    SFixed32,
    SFixed64,
    Float,
    Double,
    Text,
    Bytes,
    /// The names of an enum's values by number.
    Enum(BTreeMap<i32, Bytes>),
    Message(Message),
    /// `google.protobuf.Timestamp`.
    Timestamp,
    /// The only field of a wrapper such as `google.protobuf.Int32Value`.
    Wrapped(Box<Kind>),
    /// The key and the value of an entry.
    Map(Box<(Kind, Kind)>),
}

impl Message {
    /// The columns for messages, one for each field.
    pub(crate) fn columns(&self) -> Vec<Column> {
        let column = |field: &Field| {
            let kind = match field.is_repeated {
                true => {
                    let element = Column::new(0, "element", field.kind.column());
                    ColumnKind::List(Box::new(element))
                }
                false => field.kind.column(),
            };
            Column::new(0, &field.name, kind)
        };
        self.fields.iter().map(column).collect()
    }

    /// Decodes a message into the values of [`columns`](Self::columns).
    pub(crate) fn decode(&self, bytes: Bytes) -> Result<Value, String> {
        // The same plan must always yield the same rows, so tables cannot get a new limit.
        decode::decode(self, bytes, usize::MAX)
    }

    /// Decodes a message and writes it as an object.
    pub(crate) fn write_json(&self, bytes: Bytes, out: &mut JsonText) -> Result<(), String> {
        let value = decode::decode(self, bytes, VALUES_MAX)?;
        out.value(&value, &ColumnKind::Struct(self.columns()))
    }
}

impl Kind {
    fn column(&self) -> ColumnKind {
        match self {
            Self::Boolean => ColumnKind::Boolean,
            Self::Int32 | Self::SInt32 | Self::SFixed32 => ColumnKind::Int,
            Self::Int64 | Self::SInt64 | Self::SFixed64 => ColumnKind::BigInt,
            Self::UInt32 | Self::Fixed32 => ColumnKind::BigInt,
            Self::UInt64 | Self::Fixed64 => ColumnKind::Decimal {
                precision: 20,
                scale: 0,
            },
            Self::Float => ColumnKind::Float,
            Self::Double => ColumnKind::Double,
            Self::Text | Self::Enum(_) => ColumnKind::Text,
            Self::Bytes => ColumnKind::Binary,
            Self::Timestamp => ColumnKind::Timestamp,
            Self::Wrapped(inner) => inner.column(),
            Self::Map(entry) => ColumnKind::map_of(entry.1.column()),
            // Parquet has no structs without fields, so the column only says whether the message is
            // present.
            Self::Message(message) if message.fields.is_empty() => ColumnKind::Boolean,
            Self::Message(message) => ColumnKind::Struct(message.columns()),
        }
    }
}

#[cfg(test)]
mod tests;
