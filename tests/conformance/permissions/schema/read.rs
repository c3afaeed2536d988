//! Decodes a message.

use serde_json::{Map, Value};

use super::{Field, Kind, Schema, hexadecimal};

impl Schema {
    /// Decodes a message. Fails if it is too short or too long.
    pub(in super::super) fn read(&self, version: i16, bytes: &[u8]) -> Result<Value, String> {
        let mut reader = Reader {
            version,
            flexible: self.is_flexible(version),
            rest: bytes,
        };
        let message = reader.fields(&self.fields);
        let message = message.map_err(|error| format!("{} v{version}: {error}", self.name))?;
        match reader.rest.len() {
            0 => Ok(message),
            rest => Err(format!("{} v{version}: {rest} bytes are left", self.name)),
        }
    }
}

struct Reader<'a> {
    version: i16,
    flexible: bool,
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    fn fields(&mut self, fields: &[Field]) -> Result<Value, String> {
        let version = self.version;
        let fields = fields
            .iter()
            .filter(|field| field.versions.contain(version));
        let mut message = Map::new();
        let mut tagged = Vec::new();
        for field in fields {
            match field.tag {
                Some((versions, tag)) if versions.contain(version) => tagged.push((tag, field)),
                _ => {
                    let value = self.field(field);
                    let value = value.map_err(|error| format!("{}: {error}", field.name))?;
                    message.insert(field.name.clone(), value);
                }
            }
        }
        if self.flexible {
            for _ in 0..self.varint()? {
                let tag = self.varint()?;
                let size = self.varint()?;
                let mut inner = Reader {
                    rest: self.take(size)?,
                    ..*self
                };
                let known = tagged.iter().find(|(known, _)| *known as usize == tag);
                let (_, field) = known.ok_or_else(|| format!("unknown tag {tag}"))?;
                message.insert(field.name.clone(), inner.field(field)?);
            }
        }
        Ok(Value::Object(message))
    }

    fn field(&mut self, field: &Field) -> Result<Value, String> {
        let is_nullable = field.nullable.contain(self.version);
        if is_nullable && matches!(field.kind, Kind::Struct(_)) && self.integer(1)? < 0 {
            return Ok(Value::Null);
        }
        self.value(&field.kind)
    }

    fn value(&mut self, kind: &Kind) -> Result<Value, String> {
        Ok(match kind {
            Kind::Bool => (self.integer(1)? != 0).into(),
            Kind::Integer(size) => self.integer(*size)?.into(),
            Kind::Port => (self.integer(2)? & 0xffff).into(),
            Kind::Float => f64::from_bits(self.integer(8)?.cast_unsigned()).into(),
            Kind::Uuid => hexadecimal(self.take(16)?).into(),
            Kind::Text | Kind::Bytes => match self.length(kind)? {
                Some(length) => text(self.take(length)?).into(),
                None => Value::Null,
            },
            Kind::Array(element) => match self.length(kind)? {
                Some(count) => {
                    let elements = (0..count).map(|_| self.value(element));
                    Value::Array(elements.collect::<Result<_, _>>()?)
                }
                None => Value::Null,
            },
            Kind::Struct(fields) => self.fields(fields)?,
        })
    }

    /// Reads a length; `None` for null.
    fn length(&mut self, kind: &Kind) -> Result<Option<usize>, String> {
        if self.flexible {
            return Ok(self.varint()?.checked_sub(1));
        }
        let size = if matches!(kind, Kind::Text) { 2 } else { 4 };
        Ok(usize::try_from(self.integer(size)?).ok())
    }

    fn integer(&mut self, size: usize) -> Result<i64, String> {
        let bytes = self.take(size)?;
        let sign = if bytes[0] >= 0x80 { -1 } else { 0 };
        Ok(bytes
            .iter()
            .fold(sign, |value, byte| value << 8 | i64::from(*byte)))
    }

    fn varint(&mut self) -> Result<usize, String> {
        let mut value = 0;
        for shift in (0..35).step_by(7) {
            let byte = self.take(1)?[0];
            value |= usize::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(value);
            }
        }
        Err("a number is too long".to_owned())
    }

    fn take(&mut self, size: usize) -> Result<&'a [u8], String> {
        let (taken, rest) = (self.rest.split_at_checked(size))
            .ok_or_else(|| format!("{size} bytes expected, {} are left", self.rest.len()))?;
        self.rest = rest;
        Ok(taken)
    }
}

/// Printable bytes as they are, others in hexadecimal.
fn text(bytes: &[u8]) -> String {
    let is_printable = |text: &&str| !text.contains(char::is_control);
    match std::str::from_utf8(bytes).ok().filter(is_printable) {
        Some(text) => text.to_owned(),
        None => format!("0x{}", hexadecimal(bytes)),
    }
}
