//! Debezium's change events: the row before and after a change, the operation, and where it comes from.
//!
//! Source: "Data change events" and "Toasted values" in the documentation of Debezium's connector for PostgreSQL.

use bytes::Bytes;

use crate::column::{Column, ColumnKind, Source};
use crate::error::NotDecoded;
use crate::value::Value;

/// What Debezium sends instead of a large value that an update has left as it was.
const PLACEHOLDER: &[u8] = b"__debezium_unavailable_value";
/// The same in a list of UUIDs. It is the MD5 hash of [`PLACEHOLDER`].
const UUID_PLACEHOLDER: &[u8] = b"b68a35a7-17ad-35b3-af2a-ae46edb4545a";
/// The same in an `hstore` that is sent as JSON.
const JSON_PLACEHOLDER: &[u8] =
    br#"{"__debezium_unavailable_value":"__debezium_unavailable_value"}"#;

/// The places of an event's parts among the columns of its schema.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Envelope {
    before: usize,
    after: usize,
    operation: usize,
    source: usize,
    columns: Vec<Column>,
}

/// One change of a row.
#[derive(Clone, Debug, PartialEq)]
pub struct RowChange {
    /// `r` for a row of a snapshot, `c` for a new one, `u` for an update, or [`DELETE`](Self::DELETE).
    pub operation: Bytes,
    /// The values of [`Envelope::columns`].
    pub values: Vec<Value>,
    /// The indexes of the values that the event has left out, because they have not changed. They are null.
    pub unchanged: Vec<usize>,
}

impl RowChange {
    /// The operation that deletes a row.
    pub const DELETE: &[u8] = b"d";
}

impl Envelope {
    /// Finds the parts among the columns of a [`ValueType`](crate::ValueType).
    pub fn of(event: &[Column]) -> Result<Self, NotDecoded> {
        let find = |name: &str| {
            event
                .iter()
                .position(|column| column.name == name)
                .ok_or(NotDecoded::NoChangeEvent)
        };
        let before = find("before")?;
        let after = find("after")?;
        let source = find("source")?;
        let ColumnKind::Struct(row) = &event[after].kind else {
            return Err(NotDecoded::NoChangeEvent);
        };
        if event[before].kind != event[after].kind {
            return Err(NotDecoded::NoChangeEvent);
        }
        // No column of a database has this name, so the two never share a column of the table.
        let origin = Source::Field("\0source".to_owned());
        let mut columns = row.clone();
        columns.push(Column::new(0, "cdc_source", event[source].kind.clone()).holding(origin));
        Ok(Self {
            before,
            after,
            operation: find("op")?,
            source,
            columns,
        })
    }

    /// The columns of the changed row, followed by `cdc_source`.
    pub fn columns(&self) -> &[Column] {
        &self.columns
    }

    /// Takes the change out of a decoded event.
    pub fn open(&self, event: Value) -> Result<RowChange, NotDecoded> {
        let Value::Struct(mut parts) = event else {
            panic!("a decoded value is a struct of its columns");
        };
        let mut take = |index: usize| std::mem::replace(&mut parts[index], Value::Null);
        let Value::Bytes(operation) = take(self.operation) else {
            return Err(NotDecoded::NoChangeEvent);
        };
        let row = match &operation[..] {
            b"r" | b"c" | b"u" => take(self.after),
            RowChange::DELETE => take(self.before),
            b"t" => return Err(NotDecoded::Truncation),
            _ => return Err(NotDecoded::NoChangeEvent),
        };
        let mut values = match row {
            Value::Struct(values) => values,
            // The key alone says which row is deleted.
            _ if operation == RowChange::DELETE => vec![Value::Null; self.columns.len() - 1],
            _ => return Err(NotDecoded::NoChangeEvent),
        };
        let unchanged =
            Vec::from_iter((0..values.len()).filter(|index| is_placeholder(&values[*index])));
        for index in &unchanged {
            values[*index] = Value::Null;
        }
        values.push(take(self.source));
        Ok(RowChange {
            operation,
            values,
            unchanged,
        })
    }
}

fn is_placeholder(value: &Value) -> bool {
    let is_byte = |(value, byte): (&Value, &u8)| {
        [Value::Int((*byte).into()), Value::BigInt((*byte).into())].contains(value)
    };
    match value {
        Value::Bytes(bytes) => [PLACEHOLDER, JSON_PLACEHOLDER].contains(&&bytes[..]),
        Value::List(values) => match &values[..] {
            [Value::Bytes(only)] => [PLACEHOLDER, UUID_PLACEHOLDER].contains(&&only[..]),
            // The entry of a map.
            [Value::Struct(entry)] => entry.len() == 2 && entry.iter().all(is_placeholder),
            // A list of numbers has the bytes of the text.
            numbers => {
                numbers.len() == PLACEHOLDER.len() && numbers.iter().zip(PLACEHOLDER).all(is_byte)
            }
        },
        _ => false,
    }
}
