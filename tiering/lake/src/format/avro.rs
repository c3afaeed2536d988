//! Avro's container files, as far as manifests need them. Source: "Apache Avro Specification".
//!
//! Other engines write manifests, too, with more fields and other names. So a file is read by its own
//! schema, and fields are found by Iceberg's ids.

use std::collections::BTreeMap;
use std::io::Read;

use bytes::{BufMut, Bytes};
use serde_json::{Value, json};

use super::partition::size_of_named_type;
use crate::error::FormatError;

const MAGIC: &[u8] = b"Obj\x01";
/// Separates blocks. It only has to be random for readers that split files, and manifests are read whole.
const SYNC: &[u8; 16] = b"klamm.manifest.1";
/// The largest block after decompression.
const BLOCK_BYTES_MAX: u64 = 64 << 20;
/// The largest number of items in a list. Those of a manifest have one for each column at most.
const ITEMS_MAX: usize = 1 << 20;

const ENDS_EARLY: FormatError = FormatError("the Avro file ends too early");
const BAD_SCHEMA: FormatError = FormatError("the Avro schema is not that of a manifest");
const BAD_BLOCK: FormatError = FormatError("an Avro block cannot be decompressed");

/// A decoded value. Booleans are numbers, and types that manifests have no use for are null.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Datum<'a> {
    Null,
    Number(i64),
    Bytes(&'a [u8]),
    List(Vec<Self>),
    /// Fields with their ids.
    Record(Vec<(i64, Self)>),
}

impl<'a> Datum<'a> {
    /// The field with this id; null if there is none.
    pub(super) fn field(&self, id: i64) -> &Self {
        let Self::Record(fields) = self else {
            return &Self::Null;
        };
        let found = fields.iter().find(|(known, _)| *known == id);
        found.map_or(&Self::Null, |(_, value)| value)
    }

    pub(super) fn number(&self) -> Option<i64> {
        match self {
            Self::Number(number) => Some(*number),
            _ => None,
        }
    }

    pub(super) fn bytes(&self) -> Option<&'a [u8]> {
        match self {
            Self::Bytes(bytes) => Some(bytes),
            _ => None,
        }
    }

    pub(super) fn text(&self) -> Option<&'a str> {
        str::from_utf8(self.bytes()?).ok()
    }

    pub(super) fn items(&self) -> &[Self] {
        match self {
            Self::List(items) => items,
            _ => &[],
        }
    }
}

/// Converts each record of a file.
pub(super) fn read<T>(
    content: &[u8],
    mut convert: impl FnMut(&Datum<'_>) -> Result<T, FormatError>,
) -> Result<Vec<T>, FormatError> {
    let rest = content.strip_prefix(MAGIC);
    let mut input = Input(rest.ok_or(FormatError("this is not an Avro file"))?);
    let mut header = BTreeMap::new();
    input.blocks(|input| {
        header.insert(input.sized()?, input.sized()?);
        Ok(())
    })?;
    let sync = input.take(SYNC.len())?;
    let schema = header.get(&b"avro.schema"[..]).ok_or(BAD_SCHEMA)?;
    let schema = AvroType::of(&serde_json::from_slice(schema).map_err(|_| BAD_SCHEMA)?)?;
    let codec = header.get(&b"avro.codec"[..]).copied().unwrap_or(b"null");
    let mut records = Vec::new();
    while !input.0.is_empty() {
        let count = input.count()?;
        let block = inflate(codec, input.sized()?)?;
        if input.take(SYNC.len())? != sync || count > block.len() {
            return Err(FormatError("an Avro block has the wrong length"));
        }
        let mut block = Input(&block);
        for _ in 0..count {
            records.push(convert(&block.datum(&schema)?)?);
        }
    }
    Ok(records)
}

fn inflate(codec: &[u8], block: &[u8]) -> Result<Vec<u8>, FormatError> {
    let reader: Box<dyn Read> = match codec {
        b"null" => Box::new(block),
        b"deflate" => Box::new(flate2::read::DeflateDecoder::new(block)),
        b"zstandard" => Box::new(zstd::Decoder::new(block).map_err(|_| BAD_BLOCK)?),
        b"snappy" => {
            let (block, _checksum) = block.split_last_chunk::<4>().ok_or(BAD_BLOCK)?;
            let size = snap::raw::decompress_len(block).map_err(|_| BAD_BLOCK)?;
            let decompress = || snap::raw::Decoder::new().decompress_vec(block).ok();
            let inflated = (size as u64 <= BLOCK_BYTES_MAX).then(decompress);
            return inflated.flatten().ok_or(BAD_BLOCK);
        }
        _ => return Err(FormatError("the Avro file has an unknown codec")),
    };
    let mut inflated = Vec::new();
    let read = reader.take(BLOCK_BYTES_MAX).read_to_end(&mut inflated);
    read.map(|_| inflated).map_err(|_| BAD_BLOCK)
}

/// A type of Avro.
enum AvroType {
    Null,
    Number,
    Boolean,
    Sized,
    Fixed(usize),
    List(Box<Self>),
    Union(Vec<Self>),
    Record(Vec<(i64, Self)>),
}

impl AvroType {
    fn of(schema: &Value) -> Result<Self, FormatError> {
        if let Value::Array(choices) = schema {
            let choices: Result<_, _> = choices.iter().map(Self::of).collect();
            return choices.map(Self::Union);
        }
        let Some(name) = schema.as_str().or(schema["type"].as_str()) else {
            return Self::of(schema.get("type").ok_or(BAD_SCHEMA)?);
        };
        Ok(match name {
            "null" => Self::Null,
            "boolean" => Self::Boolean,
            "int" | "long" | "enum" => Self::Number,
            "bytes" | "string" => Self::Sized,
            "float" => Self::Fixed(4),
            "double" => Self::Fixed(8),
            "fixed" => Self::Fixed(schema["size"].as_u64().ok_or(BAD_SCHEMA)? as usize),
            "array" => Self::List(Box::new(Self::of(&schema["items"])?)),
            "record" => {
                let field = |field: &Value| {
                    let id = field["field-id"].as_i64().unwrap_or(-1);
                    Ok((id, Self::of(&field["type"])?))
                };
                let fields = schema["fields"].as_array().ok_or(BAD_SCHEMA)?;
                Self::Record(fields.iter().map(field).collect::<Result<_, _>>()?)
            }
            // A second partition field of the same type refers to it by the name that Iceberg gives it.
            other => Self::Fixed(size_of_named_type(other).ok_or(BAD_SCHEMA)?),
        })
    }
}

/// The bytes that are not read yet.
struct Input<'a>(&'a [u8]);

impl<'a> Input<'a> {
    fn datum(&mut self, avro_type: &AvroType) -> Result<Datum<'a>, FormatError> {
        Ok(match avro_type {
            AvroType::Null => Datum::Null,
            AvroType::Boolean => Datum::Number(self.take(1)?[0].into()),
            AvroType::Number => Datum::Number(self.number()?),
            AvroType::Sized => Datum::Bytes(self.sized()?),
            AvroType::Fixed(size) => Datum::Bytes(self.take(*size)?),
            AvroType::List(item) => {
                let mut items = Vec::new();
                self.blocks(|input| input.datum(item).map(|item| items.push(item)))?;
                Datum::List(items)
            }
            AvroType::Union(choices) => {
                let choice = choices.get(self.count()?).ok_or(BAD_SCHEMA)?;
                self.datum(choice)?
            }
            AvroType::Record(fields) => {
                let field = |(id, avro_type): &(i64, AvroType)| Ok((*id, self.datum(avro_type)?));
                Datum::Record(fields.iter().map(field).collect::<Result<_, _>>()?)
            }
        })
    }

    /// Calls `item` for each item of a list or map.
    fn blocks(
        &mut self,
        mut item: impl FnMut(&mut Self) -> Result<(), FormatError>,
    ) -> Result<(), FormatError> {
        let mut left = ITEMS_MAX as u64;
        loop {
            let count = self.number()?;
            match count {
                0 => return Ok(()),
                // The size of the block follows.
                ..0 => drop(self.number()?),
                _ => {}
            }
            let fewer = left.checked_sub(count.unsigned_abs());
            left = fewer.ok_or(FormatError("an Avro list is too long"))?;
            (0..count.unsigned_abs()).try_for_each(|_| item(self))?;
        }
    }

    fn number(&mut self) -> Result<i64, FormatError> {
        let mut zigzag = 0_u64;
        for shift in (0..64).step_by(7) {
            let byte = self.take(1)?[0];
            zigzag |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok((zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed());
            }
        }
        Err(FormatError("an Avro number is too long"))
    }

    fn count(&mut self) -> Result<usize, FormatError> {
        usize::try_from(self.number()?).map_err(|_| FormatError("an Avro length is negative"))
    }

    fn sized(&mut self) -> Result<&'a [u8], FormatError> {
        let size = self.count()?;
        self.take(size)
    }

    fn take(&mut self, size: usize) -> Result<&'a [u8], FormatError> {
        let (taken, rest) = self.0.split_at_checked(size).ok_or(ENDS_EARLY)?;
        self.0 = rest;
        Ok(taken)
    }
}

/// Encodes values. The caller follows the schema.
#[derive(Default)]
pub(super) struct Output(Vec<u8>);

impl Output {
    pub(super) fn number(&mut self, number: impl Into<i64>) {
        let number = number.into();
        let mut zigzag = ((number << 1) ^ (number >> 63)).cast_unsigned();
        while zigzag >= 0x80 {
            self.0.put_u8(zigzag as u8 | 0x80);
            zigzag >>= 7;
        }
        self.0.put_u8(zigzag as u8);
    }

    pub(super) fn boolean(&mut self, value: bool) {
        self.0.put_u8(value.into());
    }

    pub(super) fn bytes(&mut self, bytes: impl AsRef<[u8]>) {
        self.number(bytes.as_ref().len() as i64);
        self.0.put_slice(bytes.as_ref());
    }

    /// A value whose size the schema gives.
    pub(super) fn fixed(&mut self, bytes: &[u8]) {
        self.0.put_slice(bytes);
    }

    /// A union of null and another type.
    pub(super) fn optional<T>(&mut self, value: Option<T>, write: impl FnOnce(&mut Self, T)) {
        self.number(value.is_some());
        if let Some(value) = value {
            write(self, value);
        }
    }

    /// A list, or a map if each item is a key and a value.
    pub(super) fn list<T>(&mut self, items: &[T], mut write: impl FnMut(&mut Self, &T)) {
        if !items.is_empty() {
            self.number(items.len() as i64);
            items.iter().for_each(|item| write(self, item));
        }
        self.number(0);
    }
}

/// A file with one block of records. `header` has the entries besides Avro's own.
pub(super) fn write<T>(
    schema: &str,
    header: &[(&str, &str)],
    records: &[T],
    mut write: impl FnMut(&mut Output, &T),
) -> Bytes {
    let mut file = Output(MAGIC.to_vec());
    let own = [("avro.schema", schema), ("avro.codec", "deflate")];
    file.list(&[&own, header].concat(), |file, (name, value)| {
        file.bytes(name);
        file.bytes(value);
    });
    file.0.put_slice(SYNC);
    if !records.is_empty() {
        let mut block = Output::default();
        records.iter().for_each(|record| write(&mut block, record));
        let mut deflated = Vec::new();
        flate2::read::DeflateEncoder::new(&block.0[..], flate2::Compression::fast())
            .read_to_end(&mut deflated)
            .expect("reading from memory cannot fail");
        file.number(records.len() as i64);
        file.bytes(deflated);
        file.0.put_slice(SYNC);
    }
    file.0.into()
}

pub(super) fn record(name: &str, fields: &[Value]) -> Value {
    json!({"type": "record", "name": name, "fields": fields})
}

pub(super) fn field(id: i64, name: &str, kind: Value) -> Value {
    json!({"name": name, "type": kind, "field-id": id})
}

pub(super) fn optional(id: i64, name: &str, kind: Value) -> Value {
    json!({"name": name, "type": ["null", kind], "default": null, "field-id": id})
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const SCHEMA: &str = r#"{"type": "record", "name": "r", "fields": [
        {"name": "a", "type": "long", "field-id": 1},
        {"name": "b", "type": ["null", {"type": "array", "items": "string"}], "field-id": 2}]}"#;

    type Row = (i64, Option<Vec<String>>);

    fn encode(rows: &[Row]) -> Bytes {
        write(SCHEMA, &[], rows, |output, (a, b)| {
            output.number(*a);
            output.optional(b.as_ref(), |output, b| {
                output.list(b, |output, text| output.bytes(text));
            });
        })
    }

    fn decode(content: &[u8]) -> Result<Vec<Row>, FormatError> {
        read(content, |record| {
            let texts = record.field(2).items().iter();
            let texts = texts.filter_map(|text| Some(text.text()?.to_owned()));
            let b = (*record.field(2) != Datum::Null).then(|| texts.collect());
            Ok((record.field(1).number().unwrap_or_default(), b))
        })
    }

    fn rows() -> impl Strategy<Value = Vec<Row>> {
        let texts = prop::option::of(prop::collection::vec("[aä]{0,70}", 0..3));
        prop::collection::vec((any::<i64>(), texts), 0..4)
    }

    proptest! {
        #[test]
        fn records_are_read_as_they_were_written(rows in rows()) {
            prop_assert_eq!(decode(&encode(&rows)), Ok(rows));
        }

        #[test]
        fn a_file_that_is_cut_within_its_records_is_refused(a: i64, cut in 1..20_usize) {
            let content = encode(&[(a, None)]);
            prop_assert!(decode(&content[..content.len() - cut]).is_err());
        }

        #[test]
        fn damage_never_causes_a_panic(at: prop::sample::Index, byte: u8) {
            let mut content = encode(&[(7, Some(vec!["text".to_owned()]))]).to_vec();
            *at.get_mut(&mut content) = byte;
            drop(decode(&content));
        }
    }
}
