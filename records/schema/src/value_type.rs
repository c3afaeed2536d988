//! Schemas of all languages, and the types that they give to the values of a table.

use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use serde_json::Value as Json;

use crate::avro::AvroType;
use crate::column::{Column, ColumnKind};
use crate::decoder::SchemaKind;
use crate::error::NotDecoded;
use crate::frame::{Frame, take_path};
use crate::json::{JsonType, check_json, check_schema, parse_schema};
use crate::protobuf::{Files, Message};
use crate::rules::RowRules;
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
    pub(crate) fn protobuf_files(&self, rules: RowRules) -> Result<Files, String> {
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

/// A parsed schema from the registry.
#[derive(Debug)]
pub struct ParsedSchema(Source);

#[derive(Debug)]
enum Source {
    Avro(AvroType),
    Json(Json),
    Protobuf(Files),
}

impl ParsedSchema {
    /// Parses a schema in this language.
    pub fn parse(
        language: SchemaKind,
        schema: &RegisteredSchema,
        rules: RowRules,
    ) -> Result<Self, NotDecoded> {
        let source = match language {
            SchemaKind::Avro => {
                AvroType::parse(&schema.schema, &schema.references).map(Source::Avro)
            }
            SchemaKind::Protobuf => schema.protobuf_files(rules).map(Source::Protobuf),
            SchemaKind::Json => parse_schema(&schema.schema).map(Source::Json),
        };
        source.map(Self).map_err(NotDecoded::UnusableSchema)
    }

    /// Takes the position of the value's type in the schema from its frame. Only Protobuf files
    /// have several types.
    pub fn take_path(&self, frame: &mut Frame) -> Result<Vec<usize>, NotDecoded> {
        match self.0 {
            Source::Protobuf(_) => take_path(&mut frame.rest).ok_or(NotDecoded::NoSchemaId),
            Source::Avro(_) | Source::Json(_) => Ok(Vec::new()),
        }
    }

    /// The type at this position.
    pub fn value_type(&self, path: &[usize], rules: RowRules) -> Result<ValueType, NotDecoded> {
        let kind = match &self.0 {
            Source::Avro(schema) => Kind::Avro(schema.clone()),
            Source::Json(schema) => Kind::Json(JsonType::of(schema, rules)),
            Source::Protobuf(files) => {
                Kind::Protobuf(files.message(path).map_err(NotDecoded::UnusableSchema)?)
            }
        };
        Ok(ValueType { kind, rules })
    }
}

/// The type of values, which determines their columns.
#[derive(Debug)]
pub struct ValueType {
    kind: Kind,
    rules: RowRules,
}

#[derive(Debug)]
enum Kind {
    Raw,
    JsonText,
    Avro(AvroType),
    Json(JsonType),
    Protobuf(Message),
}

impl ValueType {
    /// Any bytes in one column.
    pub fn raw(rules: RowRules) -> Self {
        let kind = Kind::Raw;
        Self { kind, rules }
    }

    /// JSON as text in one column.
    pub fn json_text(rules: RowRules) -> Self {
        let kind = Kind::JsonText;
        Self { kind, rules }
    }

    /// JSON with this schema.
    pub fn json(schema: &JsonSchema, rules: RowRules) -> Self {
        let kind = Kind::Json(JsonType::of(&schema.0, rules));
        Self { kind, rules }
    }

    /// The columns for the values. They have the names of their fields, and no ids.
    pub fn columns(&self) -> Vec<Column> {
        let whole = |kind| vec![Column::new(0, "value", kind)];
        match &self.kind {
            Kind::Raw => whole(ColumnKind::Binary),
            Kind::JsonText => whole(ColumnKind::Text),
            Kind::Avro(schema) => schema.columns(),
            Kind::Json(schema) => schema.columns(),
            Kind::Protobuf(message) => message.columns(),
        }
    }

    /// Decodes a value into a struct of its [`columns`](Self::columns). Adds the number of fields
    /// that did not match the schema to `mismatches`.
    pub fn decode(&self, bytes: Bytes, mismatches: &mut u64) -> Result<Value, NotDecoded> {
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
        value.map_err(NotDecoded::NotDecodable)
    }
}
