//! Encodes a message.

use serde_json::{Map, Value};

use super::{Field, Kind, Schema};

impl Schema {
    /// Appends the message. Fails if the object has a field that is not in the schema, or a value of
    /// another type.
    pub(in super::super) fn write(
        &self,
        version: i16,
        message: &Value,
        out: &mut Vec<u8>,
    ) -> Result<(), String> {
        let flexible = self.is_flexible(version);
        let mut writer = Writer {
            version,
            flexible,
            out,
        };
        let written = writer.fields(&self.fields, message);
        written.map_err(|error| format!("{} v{version}: {error}", self.name))
    }
}

struct Writer<'a> {
    version: i16,
    flexible: bool,
    out: &'a mut Vec<u8>,
}

impl Writer<'_> {
    fn fields(&mut self, fields: &[Field], message: &Value) -> Result<(), String> {
        let none = Map::new();
        let message = message.as_object().unwrap_or(&none);
        let is_known = |name: &String| fields.iter().any(|field| field.name == *name);
        if let Some(unknown) = message.keys().find(|name| !is_known(name)) {
            return Err(format!("unknown field {unknown}"));
        }
        let version = self.version;
        let fields = fields.iter();
        let mut tagged = Vec::new();
        for field in fields.filter(|field| field.versions.contain(version)) {
            let value = message.get(&field.name);
            match field.tag {
                Some((versions, tag)) if versions.contain(version) => {
                    if let Some(value) = value {
                        tagged.push((tag, field, value));
                    }
                }
                _ => self.field(field, value.unwrap_or(&field.default))?,
            }
        }
        if self.flexible {
            tagged.sort_by_key(|(tag, ..)| *tag);
            self.varint(tagged.len());
            for (tag, field, value) in tagged {
                self.tagged(tag, field, value)?;
            }
        }
        Ok(())
    }

    fn tagged(&mut self, tag: u32, field: &Field, value: &Value) -> Result<(), String> {
        let mut bytes = Vec::new();
        let mut inner = Writer {
            out: &mut bytes,
            ..*self
        };
        inner.field(field, value)?;
        self.varint(tag as usize);
        self.varint(bytes.len());
        self.out.extend(bytes);
        Ok(())
    }

    fn field(&mut self, field: &Field, value: &Value) -> Result<(), String> {
        let is_nullable = field.nullable.contain(self.version);
        if value.is_null() && is_nullable {
            match &field.kind {
                Kind::Struct(_) => self.out.push(u8::MAX), // -1
                kind => self.length(kind, None),
            }
            return Ok(());
        }
        if is_nullable && matches!(field.kind, Kind::Struct(_)) {
            self.out.push(1);
        }
        let written = self.value(&field.kind, value);
        written.map_err(|error| format!("{}: {error}", field.name))
    }

    /// Writes a value. Instead of null, versions without null get the empty value.
    fn value(&mut self, kind: &Kind, value: &Value) -> Result<(), String> {
        let wrong = || format!("unexpected value {value}");
        match kind {
            Kind::Bool => self.out.push(u8::from(value.as_bool().ok_or_else(wrong)?)),
            Kind::Integer(size) => {
                let bytes = value.as_i64().ok_or_else(wrong)?.to_be_bytes();
                self.out.extend(&bytes[bytes.len() - size..]);
            }
            Kind::Port => {
                let bytes = value.as_u64().ok_or_else(wrong)?.to_be_bytes();
                self.out.extend(&bytes[6..]);
            }
            Kind::Float => self
                .out
                .extend(value.as_f64().ok_or_else(wrong)?.to_be_bytes()),
            Kind::Uuid => self
                .out
                .extend(from_hexadecimal(value.as_str().ok_or_else(wrong)?)?),
            Kind::Text | Kind::Bytes => {
                let text = value.as_str().unwrap_or_default();
                let bytes = match (kind, text.strip_prefix("0x")) {
                    (Kind::Bytes, Some(digits)) => from_hexadecimal(digits)?,
                    _ => text.as_bytes().to_vec(),
                };
                self.length(kind, Some(bytes.len()));
                self.out.extend(bytes);
            }
            Kind::Array(element) => {
                let none = Vec::new();
                let elements = value.as_array().unwrap_or(&none);
                self.length(kind, Some(elements.len()));
                for value in elements {
                    self.value(element, value)?;
                }
            }
            Kind::Struct(fields) => self.fields(fields, value)?,
        }
        Ok(())
    }

    /// Writes a length, or that a value is null.
    fn length(&mut self, kind: &Kind, length: Option<usize>) {
        if self.flexible {
            return self.varint(length.map_or(0, |length| length + 1));
        }
        let length = length.map_or(-1, |length| i32::try_from(length).expect("it is small"));
        let bytes = length.to_be_bytes();
        match kind {
            Kind::Text => self.out.extend(&bytes[2..]),
            _ => self.out.extend(bytes),
        }
    }

    fn varint(&mut self, mut value: usize) {
        while value >= 0x80 {
            self.out.push(value as u8 | 0x80);
            value >>= 7;
        }
        self.out.push(value as u8);
    }
}

pub(crate) fn from_hexadecimal(text: &str) -> Result<Vec<u8>, String> {
    let digits = |at| text.get(at..at + 2).ok_or("a digit is missing");
    (0..text.len())
        .step_by(2)
        .map(|at| {
            u8::from_str_radix(digits(at)?, 16).map_err(|_| format!("not hexadecimal {text}"))
        })
        .collect()
}
