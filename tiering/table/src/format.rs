//! Converts the value of a record into the columns of its row.
//!
//! All formats share the columns of the table, so that rows keep theirs if the format changes. In
//! plans of older brokers, values that are not split have a column of their own.

mod typed;

use klamm_decoding::{Column, ColumnKind, Edition, RegisteredSchema, SchemaId, Value, check_json};
use klamm_model::record_batch::Record;

use crate::config::{KeyFormat, TableConfig, ValueFormat};
use crate::fault::Fault;
use crate::lineage::FIRST_PAYLOAD_ID;
use crate::schema::TableSchema;
use typed::TypedDecoder;

/// The converter for a format.
pub(crate) enum Payload {
    /// [`ValueFormat::Raw`] in plans of older brokers.
    Raw,
    /// [`ValueFormat::Json`] in plans of older brokers.
    Json,
    Typed(Box<TypedDecoder>),
}

impl Payload {
    /// A converter for a format. `schema` has the columns of the table.
    pub(crate) fn new(format: &ValueFormat, schema: TableSchema) -> Self {
        let is_older = !schema.rules().include(Edition::Level7);
        match format {
            ValueFormat::Raw if is_older => Self::Raw,
            ValueFormat::Json if is_older => Self::Json,
            typed => Self::Typed(Box::new(TypedDecoder::new(typed, schema))),
        }
    }

    /// A converter for the values of a table with this configuration.
    pub(crate) fn of(config: &TableConfig, schema: TableSchema) -> Self {
        match config.has_debezium_events {
            true => Self::Typed(Box::new(TypedDecoder::of_debezium(&config.value, schema))),
            false => Self::new(&config.value, schema),
        }
    }

    /// The id of the schema that is needed to decode the record's value, if that schema is not
    /// known yet.
    pub(crate) fn wanted(&self, record: &Record) -> Option<SchemaId> {
        match self {
            Self::Typed(typed) => typed.wanted(record),
            Self::Raw | Self::Json => None,
        }
    }

    /// The id of the schema that the record names for its value.
    pub(crate) fn schema_id(&self, record: &Record) -> Option<SchemaId> {
        match self {
            Self::Typed(typed) => typed.schema_id(record),
            Self::Raw | Self::Json => None,
        }
    }

    /// Takes the registry's answer for a schema; `None` means that there is none with this id.
    pub(crate) fn learn(&mut self, id: SchemaId, schema: Option<&RegisteredSchema>) {
        if let Self::Typed(typed) = self {
            typed.learn(id, schema);
        }
    }

    /// The columns that the values need, if they differ from those of the plan.
    pub(crate) fn changed(&self) -> Option<&TableSchema> {
        match self {
            Self::Typed(typed) => typed.changed(),
            Self::Raw | Self::Json => None,
        }
    }

    /// Number of fields whose values did not match their schema and were replaced by null.
    pub(crate) fn mismatches(&self) -> u64 {
        match self {
            Self::Typed(typed) => typed.mismatches(),
            Self::Raw | Self::Json => 0,
        }
    }

    /// The size of the values that were decompressed since the last call. Their rows hold this memory.
    pub(crate) fn take_inflated_bytes(&mut self) -> usize {
        match self {
            Self::Typed(typed) => typed.take_inflated_bytes(),
            Self::Raw | Self::Json => 0,
        }
    }

    /// The columns of the table, including those that the values need in addition.
    pub(crate) fn needed_columns(&self) -> Vec<Column> {
        match self {
            Self::Typed(typed) => typed.needed_columns(),
            Self::Raw | Self::Json => self.columns(),
        }
    }

    /// The columns of the plan.
    pub(crate) fn columns(&self) -> Vec<Column> {
        let kind = match self {
            Self::Raw => ColumnKind::Binary,
            Self::Json => ColumnKind::Text,
            Self::Typed(typed) => return typed.columns(),
        };
        vec![Column::new(FIRST_PAYLOAD_ID, "value", kind)]
    }

    /// The values of [`columns`](Self::columns) for a record, or the reason why its key or value
    /// does not fit the table.
    pub(crate) fn of_record(
        &mut self,
        key: KeyFormat,
        record: &Record,
    ) -> Result<Vec<Value>, Fault> {
        let octets = record.key.as_deref().unwrap_or_default();
        if key == KeyFormat::Text && std::str::from_utf8(octets).is_err() {
            return Err(Fault::KeyNotText);
        }
        match self {
            Self::Typed(typed) => return Ok(typed.decode(record)?),
            Self::Json => record.value.as_deref().map_or(Ok(()), check_json)?,
            Self::Raw => {}
        }
        Ok(vec![record.value.clone().into()])
    }
}
