//! Unpacks the aggregated records of the Kinesis Producer Library, which other agents write too.
//!
//! ```text
//! aggregate  F3 89 9A C2, a message in Protobuf, its MD5
//! message    1: partition keys, 2: explicit hash keys, 3: records
//! record     1: index of its partition key, 2: index of its explicit hash key, 3: data, 4: tags
//! tag        1: name, 2: value
//! ```
//!
//! Records are decoded one at a time: a request can have a million, and a generated parser would hold them all.

use std::borrow::Cow;
use std::ops::Range;

use bytes::Bytes;
use klamm_client::Record;
use klamm_model::Timestamp;
use md5::{Digest, Md5};
use prost::encoding::decode_varint;

const MAGIC: &[u8] = b"\xf3\x89\x9a\xc2";
/// Enough for the 256 characters of a partition key. A record refers to its key with two bytes, so longer keys
/// would let a small request expand enormously.
const KEY_BYTES_MAX: usize = 1 << 10;
const TAGS_MAX: usize = 100;

/// An aggregate whose records are all valid.
#[derive(Debug)]
pub(super) struct Aggregate {
    message: Bytes,
    /// The byte ranges of the keys in `message`.
    partition_keys: Vec<Range<u32>>,
    hash_keys: Vec<Range<u32>>,
    /// The number of records, at least one.
    pub(super) count: usize,
}

/// A record as the application has written it, before any aggregation. The term is Kinesis's.
#[derive(Clone, Debug)]
pub(super) struct UserRecord {
    pub(super) record: Record,
    pub(super) explicit_hash_key: Option<u128>,
}

/// The value of a field in Protobuf.
enum Field<'a> {
    Number(u64),
    Bytes(&'a [u8]),
}

impl Aggregate {
    /// Returns `None` unless `data` is a valid aggregate. Any other data is an ordinary record, as it is for
    /// Kinesis's own consumers.
    pub(super) fn open(data: &Bytes) -> Option<Self> {
        let (message, checksum) = data.strip_prefix(MAGIC)?.split_last_chunk::<16>()?;
        if md5(message) != u128::from_be_bytes(*checksum) {
            return None;
        }
        let mut aggregate = Self {
            message: data.slice_ref(message),
            partition_keys: Vec::new(),
            hash_keys: Vec::new(),
            count: 0,
        };
        let mut rest = message;
        while !rest.is_empty() {
            let field = take_field(&mut rest)?;
            let end = (message.len() - rest.len()) as u32;
            match field {
                (1, Field::Bytes(key)) => {
                    aggregate.partition_keys.push(end - key.len() as u32..end)
                }
                (2, Field::Bytes(key)) => aggregate.hash_keys.push(end - key.len() as u32..end),
                (3, _) => aggregate.count += 1,
                _ => {}
            }
        }
        let valid = aggregate.records(Timestamp(0)).count();
        (valid > 0 && valid == aggregate.count).then_some(aggregate)
    }

    pub(super) fn records(&self, timestamp: Timestamp) -> impl Iterator<Item = UserRecord> {
        let mut rest = &self.message[..];
        std::iter::from_fn(move || take_field(&mut rest)).filter_map(move |field| match field {
            (3, Field::Bytes(record)) => self.decode_record(record, timestamp),
            _ => None,
        })
    }

    fn decode_record(&self, mut rest: &[u8], timestamp: Timestamp) -> Option<UserRecord> {
        let mut record = Record {
            timestamp,
            key: None,
            value: None,
            headers: Vec::new(),
        };
        let mut explicit_hash_key = None;
        while !rest.is_empty() {
            match take_field(&mut rest)? {
                (1, Field::Number(index)) => {
                    record.key = Some(self.key(&self.partition_keys, index)?)
                }
                (2, Field::Number(index)) => {
                    let digits = self.key(&self.hash_keys, index)?;
                    explicit_hash_key = str::from_utf8(&digits).ok()?.parse().ok();
                }
                (3, Field::Bytes(data)) => record.value = Some(self.message.slice_ref(data)),
                (4, _) if record.headers.len() == TAGS_MAX => return None,
                (4, Field::Bytes(tag)) => record.headers.push(self.decode_tag(tag)?),
                _ => {}
            }
        }
        // Some encoders leave out the values that are Protobuf's defaults.
        record.key = Some(record.key.or_else(|| self.key(&self.partition_keys, 0))?);
        record.value.get_or_insert_default();
        Some(UserRecord {
            record,
            explicit_hash_key,
        })
    }

    fn decode_tag(&self, mut rest: &[u8]) -> Option<(Cow<'static, str>, Option<Bytes>)> {
        let mut name = "";
        let mut value = None;
        while !rest.is_empty() {
            match take_field(&mut rest)? {
                (1, Field::Bytes(bytes)) => name = str::from_utf8(bytes).ok()?,
                (2, Field::Bytes(bytes)) => value = Some(self.message.slice_ref(bytes)),
                _ => {}
            }
        }
        Some((name.to_owned().into(), value))
    }

    fn key(&self, table: &[Range<u32>], index: u64) -> Option<Bytes> {
        let range = table
            .get(usize::try_from(index).ok()?)
            .filter(|range| range.len() <= KEY_BYTES_MAX)?;
        Some(self.message.slice(range.start as usize..range.end as usize))
    }
}

/// The hash key that Kinesis gives a partition key.
pub(super) fn md5(bytes: &[u8]) -> u128 {
    u128::from_be_bytes(Md5::digest(bytes).into())
}

/// The number and value of the next field.
fn take_field<'a>(rest: &mut &'a [u8]) -> Option<(u64, Field<'a>)> {
    const VARINT: u64 = 0;
    const LENGTH_DELIMITED: u64 = 2;
    let tag = decode_varint(rest).ok()?;
    let number = decode_varint(rest).ok()?;
    let field = match tag & 7 {
        VARINT => Field::Number(number),
        LENGTH_DELIMITED => Field::Bytes(rest.split_off(..usize::try_from(number).ok()?)?),
        _ => return None,
    };
    Some((tag >> 3, field))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The keys follow the records. The second has an explicit hash key and a tag.
    const MESSAGE: &[u8] = b"\x1a\x05\x08\x00\x1a\x01x\x1a\x0c\x08\x01\x10\x00\x1a\x01y\x22\x03\x0a\x01t\x0a\x01a\x0a\x01b\x12\x0242";

    fn open(message: &[u8], checksum: u128) -> Option<Aggregate> {
        Aggregate::open(&[MAGIC, message, &checksum.to_be_bytes()].concat().into())
    }

    #[test]
    fn each_record_has_its_own_keys_and_tags() {
        let records: Vec<_> = open(MESSAGE, md5(MESSAGE))
            .unwrap()
            .records(Timestamp(1))
            .collect();
        assert_eq!(records[0].record.key, Some("a".into()));
        assert_eq!(records[1].explicit_hash_key, Some(42));
        let expected = Record {
            timestamp: Timestamp(1),
            key: Some("b".into()),
            value: Some("y".into()),
            headers: vec![("t".into(), None)],
        };
        assert_eq!(records[1].record, expected);
    }

    #[test]
    fn an_aggregate_is_opened_completely_or_not_at_all() {
        assert!(open(MESSAGE, 0).is_none());
        for at in 0..MESSAGE.len() {
            assert!(open(&MESSAGE[..at], md5(&MESSAGE[..at])).is_none(), "{at}");
            for byte in 0..=u8::MAX {
                let changed = [&MESSAGE[..at], &[byte], &MESSAGE[at + 1..]].concat();
                if let Some(aggregate) = open(&changed, md5(&changed)) {
                    assert_eq!(aggregate.records(Timestamp(1)).count(), aggregate.count);
                }
            }
        }
    }
}
