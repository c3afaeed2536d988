//! The id of a value's schema, which is stored before the value or in a header.
//!
//! ```text
//! 00 <id: 4 bytes>      or 01 <GUID of the schema: 16 bytes>
//! <indexes: varints>    Protobuf only: the position of the message in its file
//! ```
//! Source: "Wire format" of Confluent's schema registry, and its `SchemaId`,
//! `HeaderSchemaIdSerializer` and `DualSchemaIdDeserializer`.
//!
//! AWS Glue's registry has a format of its own, which is never in a header:
//!
//! ```text
//! 03 <00, or 05 for zlib> <UUID of the schema version: 16 bytes>
//! <index: varint>       Protobuf only; compressed together with the value
//! ```
//! Source: `SerializationDataEncoder` and `MessageIndexFinder` in awslabs/aws-glue-schema-registry.

use std::fmt;
use std::io::Read as _;

use bytes::{Buf, Bytes};
use flate2::bufread::ZlibDecoder;
use klamm_model::record_batch::Record;

use crate::error::NotDecoded;
use crate::protobuf::{ProtobufSchema, take_varint};
use crate::rules::{Edition, RowRules};

/// The id of a schema in its registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SchemaId {
    /// A number.
    Number(i32),
    /// A GUID, which is derived from the schema's content.
    Guid(u128),
    /// The UUID of a schema version in AWS Glue's registry.
    Glue(u128),
}

impl SchemaId {
    /// The header in which a producer can put the id for a record's key.
    pub const KEY_HEADER: &str = "__key_schema_id";
    /// Likewise for the value.
    pub const VALUE_HEADER: &str = "__value_schema_id";

    /// Takes an id in Confluent's format from the start of `bytes`.
    pub fn take(bytes: &mut impl Buf) -> Option<Self> {
        match bytes.try_get_u8().ok()? {
            0 => bytes.try_get_i32().ok().map(Self::Number),
            1 => bytes.try_get_u128().ok().map(Self::Guid),
            _ => None,
        }
    }

    /// Whether the schema is in Glue, and not in a registry with Confluent's API.
    pub fn is_in_glue(self) -> bool {
        matches!(self, Self::Glue(_))
    }
}

/// Prints `7` or `89791762-2336-186f-9674-299b90a802e2`.
impl fmt::Display for SchemaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(number) => number.fmt(f),
            Self::Guid(guid) | Self::Glue(guid) => {
                let digits = format!("{guid:032x}");
                let (groups, last) = digits.split_at(20);
                let (first, groups) = groups.split_at(8);
                write!(f, "{first}")?;
                for start in [0, 4, 8] {
                    write!(f, "-{}", &groups[start..start + 4])?;
                }
                write!(f, "-{last}")
            }
        }
    }
}

/// The schema id of a record, with its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frame {
    /// The id.
    pub id: SchemaId,
    /// The bytes after the id.
    rest: Bytes,
    /// The value, if the id is in a header. `None` if the value is in `rest`.
    pub(crate) value: Option<Bytes>,
    /// Whether `rest` is still compressed.
    is_compressed: bool,
}

/// The limit for a decompressed value. It decides which records become rows, so another limit needs
/// another [`Edition`].
const INFLATED_BYTES_MAX: usize = 16 << 20;

impl Frame {
    /// Parses the schema id of a record. Returns `None` if it has none.
    pub fn of(record: &Record, rules: RowRules) -> Option<Self> {
        Self::of_part(
            record,
            record.value.as_ref()?,
            SchemaId::VALUE_HEADER,
            rules,
        )
    }

    /// The same for the key of a record.
    pub(crate) fn of_key(record: &Record, rules: RowRules) -> Option<Self> {
        Self::of_part(record, record.key.as_ref()?, SchemaId::KEY_HEADER, rules)
    }

    fn of_part(record: &Record, value: &Bytes, header_name: &str, rules: RowRules) -> Option<Self> {
        if rules == RowRules::Original {
            return Self::parse_prefix(value)
                .filter(|frame| matches!(frame.id, SchemaId::Number(_)));
        }
        let mut headers = record.headers.iter().rev();
        let header = headers.find(|header| header.key == header_name);
        let header = header.and_then(|header| Self::parse_prefix(header.value.as_ref()?));
        match header {
            Some(frame) => Some(Self {
                value: Some(value.clone()),
                ..frame
            }),
            None if rules.edition().is_some_and(Edition::has_glue) => {
                Self::parse_prefix(value).or_else(|| Self::parse_glue_prefix(value))
            }
            None => Self::parse_prefix(value),
        }
    }

    /// Decompresses the value if needed, which has to happen before it is read. Returns the number
    /// of bytes that this has allocated.
    pub fn inflate(&mut self) -> Result<usize, NotDecoded> {
        if !self.is_compressed {
            return Ok(0);
        }
        let mut inflated = Vec::new();
        let mut decoder = ZlibDecoder::new(&self.rest[..]).take(INFLATED_BYTES_MAX as u64 + 1);
        // Tables store the reason, so it must not depend on the version of the library.
        decoder
            .read_to_end(&mut inflated)
            .map_err(|_| NotDecoded::NotDecodable("its zlib data is damaged".to_owned()))?;
        if inflated.len() > INFLATED_BYTES_MAX {
            return Err(NotDecoded::NotDecodable(format!(
                "it is larger than {} MiB after decompression",
                INFLATED_BYTES_MAX >> 20
            )));
        }
        self.rest = inflated.into_boxed_slice().into();
        self.is_compressed = false;
        Ok(self.rest.len())
    }

    /// Takes the position of a Protobuf value's message in its file.
    pub(crate) fn take_message_path(
        &mut self,
        schema: &ProtobufSchema,
    ) -> Result<Vec<usize>, NotDecoded> {
        if !self.id.is_in_glue() {
            return take_path(&mut self.rest).ok_or(NotDecoded::NoSchemaId);
        }
        let index = take_varint(&mut self.rest).map_err(NotDecoded::NotDecodable)?;
        schema
            .path_of_glue_index(index)
            .map_err(NotDecoded::UnusableSchema)
    }

    /// Takes the length before a value of the Avro type `bytes`. Confluent's serializers write none.
    pub(crate) fn take_bytes_length(&mut self) -> Result<(), NotDecoded> {
        // Avro's numbers have their sign in the lowest bit.
        if self.id.is_in_glue() && take_varint(&mut self.rest) != Ok((self.rest.len() as u64) << 1)
        {
            return Err(NotDecoded::NotDecodable("its length is wrong".to_owned()));
        }
        Ok(())
    }

    /// The value itself, once [`ParsedSchema::take_path`](crate::ParsedSchema::take_path) has
    /// removed what precedes it.
    pub fn into_value(self) -> Bytes {
        assert!(!self.is_compressed, "a value is inflated before it is read");
        self.value.unwrap_or(self.rest)
    }

    fn parse_prefix(value: &Bytes) -> Option<Self> {
        let mut rest = value.clone();
        let id = SchemaId::take(&mut rest)?;
        Some(Self {
            id,
            rest,
            value: None,
            is_compressed: false,
        })
    }

    fn parse_glue_prefix(value: &Bytes) -> Option<Self> {
        let is_compressed = match value.first_chunk()? {
            [3, 0] => false,
            [3, 5] => true,
            _ => return None,
        };
        let mut rest = value.slice(2..);
        let id = SchemaId::Glue(rest.try_get_u128().ok()?);
        Some(Self {
            id,
            rest,
            value: None,
            is_compressed,
        })
    }
}

/// Parses the position of a message in its Protobuf file: the number of message indexes, followed by the
/// indexes. A single zero stands for the first message.
fn take_path(rest: &mut Bytes) -> Option<Vec<usize>> {
    /// The maximum depth of nested messages.
    const DEPTH_MAX: usize = 32;
    let mut take = || {
        let number = take_varint(rest).ok()?;
        // Like all numbers of this frame, this one has its sign in the lowest bit.
        usize::try_from(number >> 1)
            .ok()
            .filter(|_| number & 1 == 0)
    };
    match take()? {
        0 => Some(vec![0]),
        count if count <= DEPTH_MAX => (0..count).map(|_| take()).collect(),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use klamm_model::record_batch::Header;
    use klamm_model::{Offset, Timestamp};

    use super::*;

    const GUID: u128 = 0x8979_1762_2336_186f_9674_299b_90a8_02e2;

    /// Checks the id and the value that are found in a record with these headers and this value.
    fn check(headers: &[&'static [u8]], value: &'static [u8], expected: Option<(&str, &[u8])>) {
        let header = |value: &&'static [u8]| Header {
            key: SchemaId::VALUE_HEADER.into(),
            value: Some(Bytes::from_static(value)),
        };
        let record = Record {
            offset: Offset::ZERO,
            timestamp: Timestamp(0),
            key: None,
            value: Some(Bytes::from_static(value)),
            headers: headers.iter().map(header).collect(),
        };
        let frame = Frame::of(&record, RowRules::Lenient(Edition::Level19));
        let found = frame.map(|frame| (frame.id.to_string(), frame.value.unwrap_or(frame.rest)));
        let found = found.as_ref().map(|(id, value)| (id.as_str(), &value[..]));
        assert_eq!(found, expected);
    }

    #[test]
    fn the_schema_id_is_before_the_value_or_in_the_last_header() {
        let guid = "89791762-2336-186f-9674-299b90a802e2";
        let long = b"\x01\x89\x79\x17\x62\x23\x36\x18\x6f\x96\x74\x29\x9b\x90\xa8\x02\xe2";
        assert_eq!(SchemaId::Guid(GUID).to_string(), guid);
        check(&[], b"\0\0\0\0\x07x", Some(("7", b"x")));
        check(&[long], b"x", Some((guid, b"x")));
        check(&[long, b"\0\0\0\0\x07"], b"\0", Some(("7", b"\0")));
        check(&[b"other"], b"\0\0\0\0\x07x", Some(("7", b"x")));
        check(&[], b"\x01\0\0\0\x07", None);
        check(&[], b"{}", None);
    }

    #[test]
    fn an_id_of_glue_is_only_before_the_value() {
        let uuid = "30313233-3435-3637-3839-616263646566";
        let value = b"\x03\x000123456789abcdefx";
        check(&[], value, Some((uuid, b"x")));
        check(&[], &value[..17], None);
        check(&[], b"\x03\x010123456789abcdefx", None);
        check(&[value], b"x", None);
        check(&[b"\0\0\0\0\x07"], value, Some(("7", value)));
    }

    #[test]
    fn only_complete_values_within_the_limit_are_inflated() {
        let compressed_zeros = |count: usize| {
            let mut value = b"\x03\x050123456789abcdef".to_vec();
            let zeros = std::io::repeat(0).take(count as u64);
            let mut encoder = flate2::read::ZlibEncoder::new(zeros, flate2::Compression::fast());
            encoder.read_to_end(&mut value).unwrap();
            Bytes::from(value)
        };
        let inflate = |value: Bytes| Frame::parse_glue_prefix(&value).unwrap().inflate();
        assert_eq!(inflate(compressed_zeros(0)), Ok(0));
        assert_eq!(
            inflate(compressed_zeros(INFLATED_BYTES_MAX)),
            Ok(INFLATED_BYTES_MAX)
        );
        let refused = inflate(compressed_zeros(INFLATED_BYTES_MAX + 1)).unwrap_err();
        assert!(refused.to_string().contains("larger than 16 MiB"));
        let small = compressed_zeros(100);
        for end in 18..small.len() {
            assert!(inflate(small.slice(..end)).is_err(), "{end}");
        }
    }

    #[test]
    fn messages_are_found_by_their_position() {
        let path = |bytes: &'static [u8]| {
            let mut rest = Bytes::from_static(bytes);
            take_path(&mut rest).map(|path| (path, rest.len()))
        };
        assert_eq!(path(b"\0rest"), Some((vec![0], 4)));
        assert_eq!(path(b"\x04\x02\x06rest"), Some((vec![1, 3], 4)));
        assert_eq!(path(b"\x04\x02"), None);
        assert_eq!(path(b"\xfe\xff\xff\xff\x0f"), None);
    }
}
