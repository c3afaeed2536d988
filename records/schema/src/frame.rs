//! The id of a value's schema, which is stored before the value or in a header.
//!
//! ```text
//! 00 <id: 4 bytes>      or 01 <GUID of the schema: 16 bytes>
//! <indexes: varints>    Protobuf only: the position of the message in its file
//! ```
//! Source: "Wire format" of Confluent's schema registry, and its `SchemaId`,
//! `HeaderSchemaIdSerializer` and `DualSchemaIdDeserializer`.

use std::fmt;

use bytes::{Buf, Bytes};
use klamm_model::record_batch::Record;

use crate::protobuf::take_varint;
use crate::rules::RowRules;

/// The id of a schema in its registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SchemaId {
    /// A number.
    Number(i32),
    /// A GUID, which is derived from the schema's content.
    Guid(u128),
}

/// Prints `7` or `89791762-2336-186f-9674-299b90a802e2`.
impl fmt::Display for SchemaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(number) => number.fmt(f),
            Self::Guid(guid) => {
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
    pub(crate) rest: Bytes,
    /// The value, if the id is in a header. `None` if the value is in `rest`.
    pub(crate) value: Option<Bytes>,
}

const HEADER: &str = "__value_schema_id";

impl Frame {
    /// Parses the schema id of a record. Returns `None` if it has none.
    pub fn of(record: &Record, rules: RowRules) -> Option<Self> {
        let value = record.value.as_ref()?;
        if rules == RowRules::Original {
            return Self::parse_prefix(value)
                .filter(|frame| matches!(frame.id, SchemaId::Number(_)));
        }
        let mut headers = record.headers.iter().rev();
        let header = headers.find(|header| header.key == HEADER);
        let header = header.and_then(|header| Self::parse_prefix(header.value.as_ref()?));
        match header {
            Some(frame) => Some(Self {
                value: Some(value.clone()),
                ..frame
            }),
            None => Self::parse_prefix(value),
        }
    }

    /// The value itself, once [`ParsedSchema::take_path`](crate::ParsedSchema::take_path) has
    /// removed what precedes it.
    pub fn into_value(self) -> Bytes {
        self.value.unwrap_or(self.rest)
    }

    fn parse_prefix(value: &Bytes) -> Option<Self> {
        let mut rest = value.clone();
        let id = match rest.try_get_u8().ok()? {
            0 => SchemaId::Number(rest.try_get_i32().ok()?),
            1 => SchemaId::Guid(rest.try_get_u128().ok()?),
            _ => return None,
        };
        let value = None;
        Some(Self { id, rest, value })
    }
}

/// Parses the position of a message in its Protobuf file: the number of message indexes, followed by the
/// indexes. A single zero stands for the first message.
pub(crate) fn take_path(rest: &mut Bytes) -> Option<Vec<usize>> {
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
    use crate::rules::Edition;

    const GUID: u128 = 0x8979_1762_2336_186f_9674_299b_90a8_02e2;

    /// Checks the id and the value that are found in a record with these headers and this value.
    fn check(headers: &[&'static [u8]], value: &'static [u8], expected: Option<(&str, &[u8])>) {
        let header = |value: &&'static [u8]| Header {
            key: HEADER.into(),
            value: Some(Bytes::from_static(value)),
        };
        let record = Record {
            offset: Offset::ZERO,
            timestamp: Timestamp(0),
            key: None,
            value: Some(Bytes::from_static(value)),
            headers: headers.iter().map(header).collect(),
        };
        let frame = Frame::of(&record, RowRules::Lenient(Edition::Level7));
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
