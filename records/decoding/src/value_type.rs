//! Schemas of all languages, and the types that they give to the values of a table.

use std::sync::Arc;

use bytes::Bytes;
use serde_json::Value as Json;

use crate::avro::AvroSchema;
use crate::column::{Column, ColumnKind, Source, WHOLE_VALUE};
use crate::connect::{Annotation, ConnectType, Meaning};
use crate::decoder::SchemaKind;
use crate::earlier::EarlierColumns;
use crate::error::NotDecoded;
use crate::frame::Frame;
use crate::json::{JsonType, check_json, check_schema, check_surrogates, parse_schema};
use crate::protobuf::{ProtobufSchema, RowMessage};
use crate::rules::{Edition, RowRules};
use crate::scalar::TimeRange;
use crate::value::Value;

/// A schema as returned by its registry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RegisteredSchema {
    /// JSON for Avro and JSON Schema. For Protobuf the text of the file, or the registry's answer
    /// for `format=serialized`.
    pub schema: String,
    /// The schemas that this one refers to. Each comes after those that it refers to itself.
    pub references: Vec<Reference>,
    /// The language, if the registry names it. Some texts are valid both in Avro and in JSON Schema.
    pub kind: Option<SchemaKind>,
    /// How likely it is that the record's id really means this schema.
    pub relation: Relation,
}

/// How a schema's subject relates to the topic of a record, from the closest to the most distant. With a distant subject, the
/// record's id may be from another registry, or no id at all.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Relation {
    /// The subject belongs to the topic, or the id needs no subject.
    #[default]
    SameTopic,
    /// The subject names no topic, such as `shop.Order`.
    NoTopic,
    /// This subject belongs to another topic.
    OtherTopic(String),
}

/// A schema that another one refers to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reference {
    /// The name under which it is used: a type, a file or an address.
    pub name: String,
    /// Its text, as in [`RegisteredSchema::schema`]; `None` if the registry no longer has it.
    pub schema: Option<String>,
}

impl Reference {
    fn text(&self) -> Result<&str, String> {
        let gone = || format!("the registry does not have its reference {}", self.name);
        self.schema.as_deref().ok_or_else(gone)
    }
}

impl RegisteredSchema {
    pub(crate) fn avro(&self, rules: RowRules) -> Result<AvroSchema, String> {
        AvroSchema::parse(&self.schema, &self.referred_texts()?, rules)
    }

    pub(crate) fn protobuf(&self, rules: RowRules) -> Result<ProtobufSchema, String> {
        let mut files = self.referred_texts()?;
        files.push(&self.schema);
        ProtobufSchema::parse(&files, rules)
    }

    fn json(&self) -> Result<Language, String> {
        let parse = |reference: &Reference| {
            let schema =
                serde_json::from_str(reference.text()?).map_err(|error| error.to_string())?;
            Ok((reference.name.clone(), schema))
        };
        let references: Result<_, String> = self.references.iter().map(parse).collect();
        Ok(Language::Json(parse_schema(&self.schema)?, references?))
    }

    fn referred_texts(&self) -> Result<Vec<&str>, String> {
        self.references.iter().map(Reference::text).collect()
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
pub struct ParsedSchema {
    language: Language,
    /// `None` unless values get the types that Kafka Connect has named in the schema.
    annotation: Option<Annotation>,
}

#[derive(Debug)]
enum Language {
    Avro(AvroSchema),
    /// The schema, and its references with their names.
    Json(Json, Vec<(String, Json)>),
    Protobuf(ProtobufSchema),
}

impl ParsedSchema {
    /// Parses a schema in this language.
    pub fn parse(
        language: SchemaKind,
        schema: &RegisteredSchema,
        rules: RowRules,
    ) -> Result<Self, NotDecoded> {
        let source = match language {
            SchemaKind::Avro => schema.avro(rules).map(Language::Avro),
            SchemaKind::Protobuf => schema.protobuf(rules).map(Language::Protobuf),
            SchemaKind::Json => schema.json(),
        };
        Ok(Self {
            language: source.map_err(NotDecoded::UnusableSchema)?,
            annotation: None,
        })
    }

    /// Lets the attribute `connect.name` of an Avro schema decide the types. `schema` is the one that was parsed.
    #[must_use]
    pub fn with_connect_types(mut self, schema: &RegisteredSchema) -> Self {
        if matches!(self.language, Language::Avro(_)) {
            // The name of a type may come without quotes, and then has no attributes.
            let parse = |text: &str| serde_json::from_str(text).unwrap_or_default();
            let references = schema
                .references
                .iter()
                .filter_map(|reference| reference.schema.as_deref());
            let references: Vec<Json> = references.map(parse).collect();
            self.annotation = Some(Annotation::of_avro(&parse(&schema.schema), &references));
        }
        self
    }

    /// Takes the position of the value's type in the schema from its frame. Only Protobuf files
    /// have several types.
    pub fn take_path(&self, frame: &mut Frame) -> Result<Vec<usize>, NotDecoded> {
        match &self.language {
            Language::Protobuf(schema) => frame.take_message_path(schema),
            Language::Avro(schema) if schema.is_bytes() => {
                frame.take_bytes_length().map(|()| Vec::new())
            }
            Language::Avro(_) | Language::Json(..) => Ok(Vec::new()),
        }
    }

    /// The type at this position, for a table with these rules and columns.
    pub fn value_type(
        &self,
        path: &[usize],
        rules: RowRules,
        columns: &EarlierColumns<'_>,
    ) -> Result<ValueType, NotDecoded> {
        let kind = match &self.language {
            Language::Avro(schema) => Kind::Avro(schema.for_table(rules, columns)),
            Language::Json(schema, references) => {
                Kind::Json(JsonType::of(schema, references, rules, columns))
            }
            Language::Protobuf(schema) => {
                let message = schema.for_table(path, columns);
                Kind::Protobuf(message.map_err(NotDecoded::UnusableSchema)?)
            }
        };
        let value_type = ValueType::new(kind, rules);
        Ok(match &self.annotation {
            Some(annotation) => value_type.annotated(annotation),
            None => value_type,
        })
    }
}

/// The type of values, which determines their columns.
#[derive(Debug)]
pub struct ValueType {
    kind: Kind,
    rules: RowRules,
    columns: Vec<Column>,
    meaning: Meaning,
}

#[derive(Debug)]
enum Kind {
    Raw,
    JsonText,
    Avro(AvroSchema),
    Json(JsonType),
    Protobuf(RowMessage),
    Connect(ConnectType),
}

impl Kind {
    fn columns(&self) -> Vec<Column> {
        let whole = |kind| vec![Column::new(0, WHOLE_VALUE, kind).holding(Source::Unparsed)];
        match self {
            Self::Raw => whole(ColumnKind::Binary),
            Self::JsonText => whole(ColumnKind::Text),
            Self::Avro(schema) => schema.columns(),
            Self::Json(schema) => schema.columns(),
            Self::Protobuf(message) => message.columns(),
            Self::Connect(base) => base.columns(),
        }
    }
}

impl ValueType {
    fn new(kind: Kind, rules: RowRules) -> Self {
        Self {
            columns: kind.columns(),
            kind,
            rules,
            meaning: Meaning::BaseType,
        }
    }

    /// Gives the fields of a struct the types that their names in Kafka Connect stand for.
    fn annotated(mut self, annotation: &Annotation) -> Self {
        if self
            .columns
            .iter()
            .all(|column| column.source != Source::Root)
        {
            self.meaning = Meaning::of_fields(annotation, &mut self.columns);
        }
        self
    }

    /// Any bytes in one column.
    pub fn raw(rules: RowRules) -> Self {
        Self::new(Kind::Raw, rules)
    }

    /// JSON as text in one column.
    pub fn json_text(rules: RowRules) -> Self {
        Self::new(Kind::JsonText, rules)
    }

    /// JSON with this schema, for a table with these rules and columns.
    pub fn json(schema: &JsonSchema, rules: RowRules, columns: &EarlierColumns<'_>) -> Self {
        Self::new(
            Kind::Json(JsonType::of(&schema.0, &[], rules, columns)),
            rules,
        )
    }

    /// The payloads that have this schema of Kafka Connect's JSON converter.
    pub fn connect_json(schema: &[u8], rules: RowRules) -> Result<Self, NotDecoded> {
        let schema: Json = serde_json::from_slice(schema)
            .map_err(|error| NotDecoded::UnusableSchema(error.to_string()))?;
        let base = ConnectType::parse(&schema).map_err(NotDecoded::UnusableSchema)?;
        Ok(Self::new(Kind::Connect(base), rules).annotated(&Annotation::of_json(&schema)))
    }

    /// The columns for the values. They have the names of their fields, and no ids.
    pub fn columns(&self) -> Vec<Column> {
        self.columns.clone()
    }

    /// Decodes a value into a struct of its [`columns`](Self::columns). Adds the number of fields
    /// that did not match the schema to `mismatches`.
    pub fn decode(&self, bytes: Bytes, mismatches: &mut u64) -> Result<Value, NotDecoded> {
        if matches!(self.kind, Kind::JsonText | Kind::Json(_))
            && self.rules.include(Edition::Level11)
        {
            check_surrogates(&bytes)?;
        }
        let mut times = TimeRange::new(self.rules);
        let value = match &self.kind {
            Kind::Raw => Ok(Value::Struct(vec![Value::Bytes(bytes)])),
            Kind::JsonText => {
                check_json(&bytes)?;
                Ok(Value::Struct(vec![Value::Bytes(bytes)]))
            }
            // For the Avro type `bytes`, Java clients write the bytes alone, without their length.
            Kind::Avro(schema) if schema.is_bytes() && self.rules != RowRules::Original => {
                Ok(Value::Struct(vec![Value::Bytes(bytes)]))
            }
            Kind::Avro(schema) => schema.decode(bytes, &mut times),
            Kind::Json(schema) => schema.decode(&bytes, self.rules).map(|(value, count)| {
                *mismatches += count;
                value
            }),
            Kind::Protobuf(message) => message.decode(bytes, &mut times),
            Kind::Connect(base) => base.decode(&bytes),
        };
        let value = value.and_then(|value| self.meaning.apply(value, &mut times));
        let value = value.map_err(NotDecoded::NotDecodable)?;
        *mismatches += times.mismatches;
        Ok(value)
    }
}
