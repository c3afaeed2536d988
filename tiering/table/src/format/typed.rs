//! Decodes values into the columns of the table. Their schema is either in a registry, with its id
//! before each value, or the same for all values. Values that are not split have one column.
//!
//! The files of a plan have exactly the columns of the plan, so that every broker that carries it
//! out writes the same bytes. If a schema needs other columns, they are agreed on first and used in
//! the next attempt.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use klamm_model::record_batch::Record;
use serde_json::Value as Json;

use super::avro::AvroType;
use super::check_json;
use super::frame::{Frame, SchemaId, take_path};
use super::json::{JsonType, check_schema, parse_schema};
use super::protobuf::{Files, Message};
use crate::column::{Column, ColumnKind};
use crate::config::ValueFormat;
use crate::fault::Fault;
use crate::schema::{Fit, RowRules, TableSchema};
use crate::value::Value;

/// A schema as returned by its registry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RegisteredSchema {
    /// JSON for Avro and JSON Schema. For Protobuf the text of the file, or the registry's answer
    /// for `format=serialized`.
    pub schema: String,
    /// The schemas that this one refers to. Each comes after those that it refers to itself.
    pub references: Vec<String>,
}

impl RegisteredSchema {
    /// Parses the schema and its references as Protobuf.
    pub(super) fn protobuf_files(&self, rules: RowRules) -> Result<Files, String> {
        let mut files = Files::default();
        for file in self.references.iter().chain([&self.schema]) {
            match BASE64_STANDARD.decode(file) {
                Ok(descriptor) => files.add(descriptor.into())?,
                Err(error) if rules == RowRules::Original => return Err(error.to_string()),
                // Some registries return text instead of descriptors.
                Err(_) => files.add_text(file)?,
            }
        }
        Ok(files)
    }
}

/// One schema for all values of a topic, which then have no schema id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JsonSchema(Arc<Json>);

/// The text is not a valid JSON Schema.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not a JSON Schema: {0}")]
pub struct InvalidJsonSchema(String);

impl JsonSchema {
    /// Parses a schema of any draft. Fields of unknown types become text.
    pub fn parse(text: &str) -> Result<Self, InvalidJsonSchema> {
        let schema = parse_schema(text).map_err(InvalidJsonSchema)?;
        Ok(Self(Arc::new(schema)))
    }

    /// Checks a new schema, whose types must all be known. [`parse`](Self::parse) also accepts the
    /// others, because existing tables may have them.
    pub fn check(text: &str) -> Result<(), InvalidJsonSchema> {
        check_schema(text).map_err(InvalidJsonSchema)
    }
}

/// Decodes values and collects the columns that their schemas need.
pub(crate) struct Typed {
    format: ValueFormat,
    /// The columns of the plan.
    agreed: TableSchema,
    /// The columns of the plan and those that schemas need in addition.
    needed: TableSchema,
    registered: BTreeMap<SchemaId, Result<Source, Fault>>,
    readers: BTreeMap<(SchemaId, Vec<usize>), Result<Reader, Fault>>,
    /// The reader for all values, if one schema applies to all.
    common: Option<Reader>,
    /// Number of fields that did not match their schema and were replaced by null.
    mismatches: u64,
}

/// A parsed schema from the registry.
enum Source {
    Avro(AvroType),
    Json(Json),
    Protobuf(Files),
}

/// The decoder for the values of one schema.
struct Reader {
    kind: Kind,
    fit: Fit,
    rules: RowRules,
}

enum Kind {
    /// Any bytes in one column.
    Raw,
    /// JSON as text in one column.
    JsonText,
    Avro(AvroType),
    Json(JsonType),
    Protobuf(Message),
}

impl Typed {
    pub(crate) fn new(format: &ValueFormat, agreed: TableSchema) -> Self {
        let mut typed = Self {
            format: format.clone(),
            needed: agreed.clone(),
            agreed,
            registered: BTreeMap::new(),
            readers: BTreeMap::new(),
            common: None,
            mismatches: 0,
        };
        let common = match format {
            ValueFormat::Raw => Some(Kind::Raw),
            ValueFormat::Json => Some(Kind::JsonText),
            ValueFormat::JsonSchema(Some(JsonSchema(schema))) => {
                Some(Kind::Json(JsonType::of(schema, typed.needed.rules())))
            }
            ValueFormat::JsonSchema(None) | ValueFormat::Avro | ValueFormat::Protobuf => None,
        };
        typed.common = common.map(|kind| Reader::new(kind, &mut typed.needed));
        typed
    }

    /// The columns of the plan.
    pub(crate) fn columns(&self) -> Vec<Column> {
        self.agreed.columns().to_vec()
    }

    /// The needed columns, if they differ from those of the plan.
    pub(crate) fn changed(&self) -> Option<&TableSchema> {
        // This is called for each record, so it compares version numbers instead of all columns.
        (self.needed.version() != self.agreed.version()).then_some(&self.needed)
    }

    /// Number of fields that did not match their schema and were replaced by null.
    pub(crate) fn mismatches(&self) -> u64 {
        self.mismatches
    }

    /// The id of the schema that a record names.
    pub(crate) fn schema_id(&self, record: &Record) -> Option<SchemaId> {
        self.frame(record).map(|frame| frame.id)
    }

    fn frame(&self, record: &Record) -> Option<Frame> {
        match self.common {
            Some(_) => None,
            None => Frame::of(record, self.agreed.rules()),
        }
    }

    /// The id of a value's schema, if that schema is not known yet.
    pub(crate) fn wanted(&self, record: &Record) -> Option<SchemaId> {
        let is_new = |id: &SchemaId| !self.registered.contains_key(id);
        self.schema_id(record).filter(is_new)
    }

    /// Takes the registry's answer for a schema; `None` means that there is none with this id.
    pub(crate) fn learn(&mut self, id: SchemaId, schema: Option<&RegisteredSchema>) {
        let source = match schema {
            Some(schema) => {
                let source = Source::read(&self.format, schema, self.agreed.rules());
                source.map_err(Fault::UnusableSchema)
            }
            None => Err(Fault::UnknownSchema(id)),
        };
        self.registered.insert(id, source);
    }

    /// Decodes a value into its columns: those of [`changed`](Self::changed) if there are any,
    /// otherwise those of the plan.
    pub(crate) fn decode(&mut self, record: &Record) -> Result<Vec<Value>, Fault> {
        let Some(value) = &record.value else {
            return Ok(vec![Value::Null; self.agreed.columns().len()]);
        };
        if let Some(common) = &self.common {
            return common.decode(value.clone(), &mut self.mismatches);
        }
        let Frame {
            id,
            mut rest,
            value,
        } = self.frame(record).ok_or(Fault::NoSchemaId)?;
        let source = self
            .registered
            .get(&id)
            .expect("a schema is learned before its values are decoded");
        let path = match source {
            Ok(Source::Protobuf(_)) => take_path(&mut rest).ok_or(Fault::NoSchemaId)?,
            _ => Vec::new(),
        };
        let needed = &mut self.needed;
        let make = || match source {
            Ok(source) => source.reader(&path, needed),
            Err(fault) => Err(fault.clone()),
        };
        let reader = self.readers.entry((id, path.clone())).or_insert_with(make);
        match reader {
            Ok(reader) => reader.decode(value.unwrap_or(rest), &mut self.mismatches),
            Err(fault) => Err(fault.clone()),
        }
    }
}

impl Source {
    fn read(
        format: &ValueFormat,
        schema: &RegisteredSchema,
        rules: RowRules,
    ) -> Result<Self, String> {
        Ok(match format {
            ValueFormat::Avro => Self::Avro(AvroType::parse(&schema.schema, &schema.references)?),
            ValueFormat::Protobuf => Self::Protobuf(schema.protobuf_files(rules)?),
            _ => Self::Json(parse_schema(&schema.schema)?),
        })
    }

    fn reader(&self, path: &[usize], needed: &mut TableSchema) -> Result<Reader, Fault> {
        let kind = match self {
            Self::Avro(schema) => Kind::Avro(schema.clone()),
            Self::Json(schema) => Kind::Json(JsonType::of(schema, needed.rules())),
            Self::Protobuf(files) => {
                Kind::Protobuf(files.message(path).map_err(Fault::UnusableSchema)?)
            }
        };
        Ok(Reader::new(kind, needed))
    }
}

impl Reader {
    fn new(kind: Kind, needed: &mut TableSchema) -> Self {
        let whole = |kind| vec![Column::new(0, "value", kind)];
        let fit = needed.admit(&match &kind {
            Kind::Raw => whole(ColumnKind::Binary),
            Kind::JsonText => whole(ColumnKind::Text),
            Kind::Avro(schema) => schema.columns(),
            Kind::Json(schema) => schema.columns(),
            Kind::Protobuf(message) => message.columns(),
        });
        let rules = needed.rules();
        Self { kind, fit, rules }
    }

    fn decode(&self, bytes: Bytes, mismatches: &mut u64) -> Result<Vec<Value>, Fault> {
        let value = match &self.kind {
            Kind::Raw => Ok(Value::Struct(vec![Value::Bytes(bytes)])),
            Kind::JsonText => {
                check_json(&bytes)?;
                Ok(Value::Struct(vec![Value::Bytes(bytes)]))
            }
            // For the Avro type `bytes`, Java clients write the bytes alone, without their length.
            Kind::Avro(AvroType::Bytes) if self.rules != RowRules::Original => {
                Ok(Value::Struct(vec![Value::Bytes(bytes)]))
            }
            Kind::Avro(schema) => schema.decode(bytes),
            Kind::Json(schema) => schema.decode(&bytes, self.rules).map(|(value, count)| {
                *mismatches += count;
                value
            }),
            Kind::Protobuf(message) => message.decode(bytes),
        };
        match self.fit.apply(value.map_err(Fault::NotDecodable)?) {
            Value::Struct(values) => Ok(values),
            other => panic!("{other:?} has no columns"),
        }
    }
}

#[cfg(test)]
mod tests;
