//! Converts a record into the columns of its row that follow the lineage columns. Plans, redrives and proposals share this.

mod keys;
mod rest;

use klamm_decoding::{Column, RegisteredSchema, SchemaId, Value};
use klamm_model::record_batch::Record;

use self::keys::KeyDecoder;
pub use self::rest::RestFields;
use crate::config::{KeyFormat, TableConfig};
use crate::current::{self, DECODED_KEY_ID, Identity};
use crate::fault::Fault;
use crate::format::Payload;
use crate::partitioning::ColumnPath;
use crate::schema::TableSchema;

/// A record has a schema that is not known yet. Ask the registry for it, pass the answer to
/// [`learn`](crate::TableBuilder::learn), and add the batch again: the builder took nothing of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum SchemaWanted {
    /// The schema of the key.
    #[error("the schema of a key is not known yet id={0}")]
    Key(SchemaId),
    /// The schema of the value.
    #[error("the schema of a value is not known yet id={0}")]
    Value(SchemaId),
}

impl SchemaWanted {
    /// The id in the registry.
    pub fn id(self) -> SchemaId {
        match self {
            Self::Key(id) | Self::Value(id) => id,
        }
    }

    /// The subject that usually has the schema.
    pub fn subject(self, topic: &str) -> String {
        match self {
            Self::Key(_) => format!("{topic}-key"),
            Self::Value(_) => format!("{topic}-value"),
        }
    }
}

pub(crate) struct RowConverter {
    pub(crate) payload: Payload,
    /// The columns of the plan.
    columns: Vec<Column>,
    key_format: KeyFormat,
    /// `None` unless keys are decoded.
    keys: Option<KeyDecoder>,
    /// `None` unless the topic has a current table.
    required: Option<RequiredValues>,
    /// Whether any column is a `_rest`.
    has_rest: bool,
    pub(crate) rest_fields: RestFields,
}

/// The values without which a record cannot change the current table.
enum RequiredValues {
    Key,
    /// One of these has to have a value.
    AnyOf(Vec<ColumnPath>),
}

impl RowConverter {
    /// `schema` has the columns of the table.
    pub(crate) fn new(config: &TableConfig, schema: TableSchema) -> Self {
        let payload = Payload::of(config, schema);
        let mut columns = payload.columns();
        if config.decodes_keys {
            current::add_text_column(&mut columns, DECODED_KEY_ID, "kafka_key_json");
        }
        let required = config
            .current
            .as_ref()
            .and_then(|rules| RequiredValues::of(&rules.identity, &columns));
        Self {
            payload,
            key_format: config.key,
            keys: config.decodes_keys.then(KeyDecoder::default),
            required,
            has_rest: rest::is_among(&columns),
            rest_fields: RestFields::default(),
            columns,
        }
    }

    pub(crate) fn columns(&self) -> &[Column] {
        &self.columns
    }

    /// A schema that the record needs, if that is not known yet.
    pub(crate) fn wanted(&self, record: &Record) -> Option<SchemaWanted> {
        let of_key = || self.keys.as_ref()?.wanted(record).map(SchemaWanted::Key);
        self.payload
            .wanted(record)
            .map(SchemaWanted::Value)
            .or_else(of_key)
    }

    /// Takes the registry's answer for a schema; `None` means that there is none with this id.
    pub(crate) fn learn(&mut self, wanted: SchemaWanted, schema: Option<&RegisteredSchema>) {
        match (wanted, &mut self.keys) {
            (SchemaWanted::Value(id), _) => self.payload.learn(id, schema),
            (SchemaWanted::Key(id), Some(keys)) => keys.learn(id, schema),
            (SchemaWanted::Key(_), None) => {}
        }
    }

    /// The values of [`columns`](Self::columns) for a record, or the reason why it does not fit the table. The values mean
    /// nothing once the payload needs other columns.
    pub(crate) fn convert(&mut self, record: &Record) -> Result<Vec<Value>, Fault> {
        // The value comes first. Debezium's event for `TRUNCATE` has no key, but that is not the reason to show.
        let mut values = self.payload.of_record(self.key_format, record)?;
        let mut has_key = record.key.is_some();
        if let Some(keys) = &self.keys {
            let decoded = keys.decode(record).map_err(Fault::Key)?;
            has_key = decoded.is_some();
            values.push(decoded.into());
        }
        if self.payload.changed().is_some() {
            return Ok(values);
        }
        let has_identity = match &self.required {
            None => true,
            Some(RequiredValues::Key) => has_key,
            Some(RequiredValues::AnyOf(columns)) => columns
                .iter()
                .any(|column| *column.value(&values) != Value::Null),
        };
        if !has_identity {
            return Err(Fault::NoKey);
        }
        if self.has_rest {
            self.rest_fields.count_row(&self.columns, &values);
        }
        Ok(values)
    }
}

impl RequiredValues {
    /// `None` if a column is missing. That is a mistake in the settings, which the status reports, and not one of the records.
    fn of(identity: &Identity, columns: &[Column]) -> Option<Self> {
        let Identity::Columns(names) = identity else {
            return Some(Self::Key);
        };
        let mut paths = Vec::new();
        for name in names {
            let found = ColumnPath::find(columns, name, &current::is_plain);
            if found.is_empty() {
                return None;
            }
            paths.extend(found);
        }
        Some(Self::AnyOf(paths))
    }
}

#[cfg(test)]
mod tests;
