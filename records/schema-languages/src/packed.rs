//! A schema in a form that takes little memory, for comparisons with later versions.
//!
//! A parsed Protobuf file takes dozens of times the size of its text, and parsing it takes far longer than comparing it.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use crate::comparison::{Policy, Verdict};
use crate::protobuf::EncodedFiles;
use crate::schema::{Format, Schema, different_languages};

/// About how many bytes a parsed schema in Avro or JSON Schema takes for each byte of its text.
const PARSED_BYTES_PER_BYTE: usize = 10;

/// A schema that can only be compared.
#[derive(Debug)]
pub struct PackedSchema {
    body: Body,
    canonical: Fingerprint,
    normalized: Fingerprint,
    bytes: usize,
}

#[derive(Debug)]
enum Body {
    Parsed(Schema),
    Protobuf(EncodedFiles),
}

/// Hashes of a schema. They only rule out that two schemas are the same, since hashes can collide.
#[derive(Clone, Copy, Debug)]
pub struct Fingerprint {
    meaning: u64,
    text: u64,
}

impl Fingerprint {
    /// The fingerprint of a schema that is printed in this format.
    pub fn of(schema: &Schema, format: Format) -> Self {
        Self {
            meaning: hash(schema.meaning()),
            text: hash(schema.print(format).ok()),
        }
    }

    /// Returns false only if the schemas are not [equivalent](Schema::is_equivalent_to), and their texts differ.
    pub fn may_match(self, other: Self) -> bool {
        self.meaning == other.meaning || self.text == other.text
    }
}

impl PackedSchema {
    /// Packs a schema.
    pub fn new(schema: Schema) -> Self {
        let meaning = schema.meaning();
        let meaning_bytes = meaning.as_ref().map_or(0, String::len);
        let meaning = hash(meaning);
        let fingerprint = |format| Fingerprint {
            meaning,
            text: hash(schema.print(format).ok()),
        };
        let canonical = fingerprint(Format::Canonical);
        let normalized = fingerprint(Format::Normalized);
        let body = match schema.as_protobuf() {
            Some(protobuf) => Body::Protobuf(protobuf.encoded_files()),
            None => Body::Parsed(schema),
        };
        let bytes = match &body {
            Body::Protobuf(files) => files.bytes(),
            Body::Parsed(schema) => meaning_bytes * PARSED_BYTES_PER_BYTE + schema.hidden_bytes(),
        };
        Self {
            body,
            canonical,
            normalized,
            bytes,
        }
    }

    /// The fingerprint in the canonical or the normalized format.
    pub fn fingerprint(&self, format: Format) -> Fingerprint {
        match format {
            Format::Canonical => self.canonical,
            Format::Normalized => self.normalized,
            Format::Resolved | Format::Serialized => panic!("no text is stored as {format:?}"),
        }
    }

    /// About how much memory it takes.
    pub fn bytes(&self) -> usize {
        size_of::<Self>() + self.bytes
    }

    /// [`Schema::check_reads`], with this schema as the reader.
    pub fn check_reads(&self, writer: &Schema, policy: Policy) -> Verdict {
        match (&self.body, writer.as_protobuf()) {
            (Body::Parsed(reader), _) => reader.check_reads(writer, policy),
            (Body::Protobuf(reader), Some(writer)) => reader.check_reads(writer),
            (Body::Protobuf(_), None) => different_languages(),
        }
    }

    /// [`Schema::check_reads`], with this schema as the writer.
    pub fn check_is_read_by(&self, reader: &Schema, policy: Policy) -> Verdict {
        match (&self.body, reader.as_protobuf()) {
            (Body::Parsed(writer), _) => reader.check_reads(writer, policy),
            (Body::Protobuf(writer), Some(reader)) => writer.check_is_read_by(reader),
            (Body::Protobuf(_), None) => different_languages(),
        }
    }
}

fn hash(text: Option<String>) -> u64 {
    let mut hasher = DefaultHasher::new();
    text.hash(&mut hasher);
    hasher.finish()
}
