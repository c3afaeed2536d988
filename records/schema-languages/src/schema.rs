//! A parsed schema in any of the three languages.

use klamm_decoding::SchemaKind;

use crate::avro::AvroSchema;
use crate::comparison::{Policy, Verdict};
use crate::json_schema::JsonSchema;
use crate::problem::{Path, Problem};
use crate::protobuf::ProtobufSchema;
use crate::record_type::RecordType;
use crate::source::{Source, Strictness};

/// A valid schema with all that it references.
#[derive(Debug)]
pub struct Schema(Language);

#[derive(Debug)]
enum Language {
    Avro(AvroSchema),
    Json(JsonSchema),
    Protobuf(Box<ProtobufSchema>),
}

/// A way to print a schema. A language that lacks one prints [`Format::Canonical`] instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Without comments, and with fixed spacing. A registry stores this text.
    Canonical,
    /// Also sorts everything whose order has no meaning.
    Normalized,
    /// Avro with the referenced types written out.
    Resolved,
    /// Protobuf as a descriptor in base 64.
    Serialized,
}

impl Schema {
    /// Parses and checks a schema.
    pub fn parse(source: Source<'_>, strictness: Strictness) -> Result<Self, Problem> {
        source.check_limits()?;
        Ok(Self(match source.kind {
            SchemaKind::Avro => Language::Avro(AvroSchema::parse(source, strictness)?),
            SchemaKind::Json => Language::Json(JsonSchema::parse(source, strictness)?),
            SchemaKind::Protobuf => {
                Language::Protobuf(Box::new(ProtobufSchema::parse(source, strictness)?))
            }
        }))
    }

    /// Prints the schema.
    ///
    /// # Errors
    /// An Avro text would be nested too deeply, or a stored Protobuf file is too faulty to have a descriptor.
    pub fn print(&self, format: Format) -> Result<String, Problem> {
        match (&self.0, format) {
            (Language::Avro(schema), Format::Normalized) => schema.normalized_text(),
            (Language::Avro(schema), Format::Resolved) => schema.resolved_text(),
            (Language::Avro(schema), _) => schema.canonical_text(),
            (Language::Json(schema), Format::Normalized) => Ok(schema.normalized_text()),
            (Language::Json(schema), _) => Ok(schema.canonical_text()),
            (Language::Protobuf(schema), Format::Normalized) => Ok(schema.normalized_text()),
            (Language::Protobuf(schema), Format::Serialized) => schema.serialized(),
            (Language::Protobuf(schema), _) => Ok(schema.canonical_text()),
        }
    }

    /// Whether both say the same, so that they can share an id although their texts differ. Only Avro also compares
    /// the referenced schemas, since it can write them out.
    pub fn is_equivalent_to(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (Language::Json(own), Language::Json(other)) => own.is_equivalent_to(other),
            (Language::Avro(_), Language::Avro(_))
            | (Language::Protobuf(_), Language::Protobuf(_)) => {
                let meaning = self.meaning();
                meaning.is_some() && meaning == other.meaning()
            }
            _ => false,
        }
    }

    /// A text that is the same for equivalent schemas; `None` if it would be nested too deeply.
    pub(crate) fn meaning(&self) -> Option<String> {
        match &self.0 {
            Language::Avro(schema) => schema.normalized_resolved_text().ok(),
            Language::Json(schema) => Some(schema.normalized_text()),
            Language::Protobuf(schema) => Some(schema.resolved_text()),
        }
    }

    /// About how much memory the schema takes beyond what the length of its [meaning](Self::meaning) suggests.
    pub(crate) fn hidden_bytes(&self) -> usize {
        match &self.0 {
            Language::Json(schema) => schema.node_bytes(),
            Language::Avro(_) | Language::Protobuf(_) => 0,
        }
    }

    /// `None` for the other languages.
    pub(crate) fn as_protobuf(&self) -> Option<&ProtobufSchema> {
        match &self.0 {
            Language::Protobuf(schema) => Some(schema),
            Language::Avro(_) | Language::Json(_) => None,
        }
    }

    /// The texts that other registries store for this schema in this format, if they lack some of its parts.
    pub fn reduced_texts(&self, format: Format) -> Vec<String> {
        match &self.0 {
            Language::Protobuf(schema) => schema.reduced_texts(format),
            Language::Avro(_) | Language::Json(_) => Vec::new(),
        }
    }

    /// The schema that a client's records follow if the client asks for normalization; `None` if that is this one.
    pub fn text_for_normalizing_client(&self) -> Option<String> {
        match &self.0 {
            Language::Protobuf(schema) => schema.text_for_normalizing_client(),
            Language::Avro(_) | Language::Json(_) => None,
        }
    }

    /// The types of records that have a name. A type appears once for each way to select it.
    pub fn record_types(&self) -> Vec<RecordType> {
        let name = match &self.0 {
            Language::Avro(schema) => schema.record_name(),
            Language::Json(schema) => schema.title(),
            Language::Protobuf(schema) => return schema.record_types(),
        };
        Vec::from_iter(name.map(|name| RecordType {
            name: name.to_owned(),
            selector: Vec::new(),
        }))
    }

    /// Checks whether a consumer with this schema can read the records that were written with `writer`.
    pub fn check_reads(&self, writer: &Self, policy: Policy) -> Verdict {
        match (&self.0, &writer.0) {
            (Language::Avro(reader), Language::Avro(writer)) => reader.check_reads(writer),
            (Language::Json(reader), Language::Json(writer)) => reader.check_reads(writer, policy),
            (Language::Protobuf(reader), Language::Protobuf(writer)) => reader.check_reads(writer),
            _ => different_languages(),
        }
    }
}

pub(crate) fn different_languages() -> Verdict {
    Verdict::refusal(Path::root("").problem("the schemas have different types"))
}
