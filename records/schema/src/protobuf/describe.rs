//! Parses descriptors: `FileDescriptorProto` of `google/protobuf/descriptor.proto`, as far as
//! columns depend on it.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::wire::{Wire, take_field};
use super::{Field, Kind, Message};

/// The maximum number of fields in a message, including all nested messages.
const FIELDS_MAX: usize = 10_000;

/// The maximum depth of nested messages.
pub(super) const DEPTH_MAX: usize = 32;

/// All types of a set of files, and the names of the last file's messages.
#[derive(Debug, Default)]
pub(crate) struct Files {
    /// Messages by full name, with a leading dot.
    pub(super) messages: BTreeMap<String, Raw>,
    pub(super) enums: BTreeMap<String, BTreeMap<i32, Bytes>>,
    /// The names of the top-level messages in the last file, in their order.
    pub(super) top: Vec<String>,
    pub(super) is_proto3: bool,
}

/// A message as described by its file, before names are resolved.
#[derive(Debug, Default)]
pub(super) struct Raw {
    pub(super) fields: Vec<RawField>,
    pub(super) nested: Vec<String>,
    pub(super) is_entry: bool,
    pub(super) is_proto3: bool,
}

#[derive(Debug, Default)]
pub(super) struct RawField {
    pub(super) name: String,
    pub(super) number: u32,
    pub(super) is_repeated: bool,
    pub(super) kind: u64,
    pub(super) type_name: String,
    pub(super) is_in_oneof: bool,
}

/// The type number of a field that is a message.
pub(super) const MESSAGE: u64 = 11;

impl Files {
    /// Adds a file. The files that it imports must have been added before.
    pub(crate) fn add(&mut self, descriptor: Bytes) -> Result<(), String> {
        let fields = fields(descriptor)?;
        let package = text_of(&fields, 2);
        let prefix = if package.is_empty() {
            String::new()
        } else {
            format!(".{package}")
        };
        self.is_proto3 = text_of(&fields, 12) == "proto3";
        self.top.clear();
        for (number, value) in fields {
            match (number, value) {
                (4, Wire::Sized(message)) => {
                    let name = self.add_message(&prefix, message, 0)?;
                    self.top.push(name);
                }
                (5, Wire::Sized(symbols)) => self.add_enum(&prefix, symbols)?,
                _ => {}
            }
        }
        Ok(())
    }

    fn add_message(
        &mut self,
        prefix: &str,
        message: Bytes,
        depth: usize,
    ) -> Result<String, String> {
        if depth > DEPTH_MAX {
            return Err("messages lie too deep in each other".to_owned());
        }
        let fields = fields(message)?;
        let name = format!("{prefix}.{}", text_of(&fields, 1));
        let mut raw = Raw {
            is_proto3: self.is_proto3,
            ..Raw::default()
        };
        for (number, value) in fields {
            match (number, value) {
                (2, Wire::Sized(field)) => raw.fields.push(read_field(field)?),
                (3, Wire::Sized(inner)) => {
                    raw.nested.push(self.add_message(&name, inner, depth + 1)?);
                }
                (4, Wire::Sized(symbols)) => self.add_enum(&name, symbols)?,
                (7, Wire::Sized(options)) => {
                    raw.is_entry = number_of(&self::fields(options)?, 7) == 1
                }
                _ => {}
            }
        }
        self.messages.insert(name.clone(), raw);
        Ok(name)
    }

    fn add_enum(&mut self, prefix: &str, symbols: Bytes) -> Result<(), String> {
        let fields = fields(symbols)?;
        let name = format!("{prefix}.{}", text_of(&fields, 1));
        let mut names = BTreeMap::new();
        for (number, value) in fields {
            if let (2, Wire::Sized(symbol)) = (number, value) {
                let symbol = self::fields(symbol)?;
                // If a number has two names, the first is the main one.
                let name = text_of(&symbol, 1);
                names
                    .entry(number_of(&symbol, 2) as i32)
                    .or_insert_with(|| name.into());
            }
        }
        self.enums.insert(name, names);
        Ok(())
    }

    /// Resolves the message at `path`, which contains its index in the last file, followed by its
    /// index in each enclosing message.
    pub(crate) fn message(&self, path: &[usize]) -> Result<Message, String> {
        let mut names = &self.top;
        let mut name = None;
        for index in path {
            let found: &String = names.get(*index).ok_or("the schema has no such message")?;
            names = &self.messages[found].nested;
            name = Some(found);
        }
        let name = name.ok_or("no message is named")?;
        self.resolve(name, &mut Vec::new(), &mut 0)
    }

    fn resolve(
        &self,
        name: &str,
        around: &mut Vec<String>,
        count: &mut usize,
    ) -> Result<Message, String> {
        around.push(name.to_owned());
        let mut fields = Vec::new();
        for field in &self.messages[name].fields {
            *count += 1;
            if *count > FIELDS_MAX {
                return Err(format!("it comes to more than {FIELDS_MAX} fields"));
            }
            let kind = self.kind(field, around, count)?;
            fields.push(Field {
                name: field.name.clone(),
                number: field.number,
                is_repeated: field.is_repeated && !matches!(kind, Kind::Map(_)),
                has_presence: field.kind == MESSAGE
                    || field.is_in_oneof
                    || !self.messages[name].is_proto3,
                kind,
            });
        }
        around.pop();
        Ok(Message { fields })
    }

    fn kind(
        &self,
        field: &RawField,
        around: &mut Vec<String>,
        count: &mut usize,
    ) -> Result<Kind, String> {
        let name = &field.type_name;
        Ok(match field.kind {
            1 => Kind::Double,
            2 => Kind::Float,
            3 => Kind::Int64,
            4 => Kind::UInt64,
            5 => Kind::Int32,
            6 => Kind::Fixed64,
            7 => Kind::Fixed32,
            8 => Kind::Boolean,
            9 => Kind::Text,
            MESSAGE => match self.messages.get(name) {
                None => well_known(name),
                Some(_) if around.contains(name) || around.len() >= DEPTH_MAX => Kind::Bytes,
                Some(message) => {
                    let is_entry = message.is_entry;
                    let mut message = self.resolve(name, around, count)?;
                    match (message.fields.pop(), message.fields.pop()) {
                        (Some(value), Some(key)) if is_entry => {
                            Kind::Map(Box::new((key.kind, value.kind)))
                        }
                        (last, before) => {
                            message.fields.extend(before.into_iter().chain(last));
                            Kind::Message(message)
                        }
                    }
                }
            },
            12 => Kind::Bytes,
            13 => Kind::UInt32,
            14 => Kind::Enum(self.enums.get(name).cloned().unwrap_or_default()),
            15 => Kind::SFixed32,
            16 => Kind::SFixed64,
            17 => Kind::SInt32,
            18 => Kind::SInt64,
            other => return Err(format!("{} has the unknown type {other}", field.name)),
        })
    }
}

/// The well-known types of Protobuf, whose files registries do not store.
fn well_known(name: &str) -> Kind {
    let wrapped = match name.strip_prefix(".google.protobuf.").unwrap_or_default() {
        "Timestamp" => return Kind::Timestamp,
        "DoubleValue" => Kind::Double,
        "FloatValue" => Kind::Float,
        "Int64Value" => Kind::Int64,
        "UInt64Value" => Kind::UInt64,
        "Int32Value" => Kind::Int32,
        "UInt32Value" => Kind::UInt32,
        "BoolValue" => Kind::Boolean,
        "StringValue" => Kind::Text,
        "BytesValue" => Kind::Bytes,
        _ => return Kind::Bytes,
    };
    Kind::Wrapped(Box::new(wrapped))
}

fn read_field(field: Bytes) -> Result<RawField, String> {
    const REPEATED: u64 = 3;
    let fields = fields(field)?;
    Ok(RawField {
        name: text_of(&fields, 1),
        number: number_of(&fields, 3) as u32,
        is_repeated: number_of(&fields, 4) == REPEATED,
        kind: number_of(&fields, 5),
        type_name: text_of(&fields, 6),
        // An `optional` field in proto3 is described as a `oneof` with one field.
        is_in_oneof: fields.iter().any(|(number, _)| *number == 9),
    })
}

fn fields(mut message: Bytes) -> Result<Vec<(u32, Wire)>, String> {
    let mut fields = Vec::new();
    while let Some(field) = take_field(&mut message)? {
        fields.push(field);
    }
    Ok(fields)
}

fn text_of(fields: &[(u32, Wire)], wanted: u32) -> String {
    let found = fields.iter().find(|(number, _)| *number == wanted);
    match found {
        Some((_, Wire::Sized(text))) => String::from_utf8_lossy(text).into_owned(),
        _ => String::new(),
    }
}

fn number_of(fields: &[(u32, Wire)], wanted: u32) -> u64 {
    let found = fields.iter().find(|(number, _)| *number == wanted);
    match found {
        Some((_, Wire::Varint(number))) => *number,
        _ => 0,
    }
}
