//! Reads the record formats 0 and 1, which old producers send, and old topics of other clusters still contain. [`writing`]
//! has the other direction.
//!
//! ```text
//! offset i64, size i32, CRC-32 u32, magic i8, attributes i8, timestamp i64 (format 1), key, value
//! ```
//! Key and value begin with an i32 length, and -1 is null. The value of a compressed entry holds further
//! entries. In format 1 their offsets are relative, and the outer entry has the offset of the last one.
//! Source: Kafka's `LegacyRecord` and `AbstractLegacyRecordBatch`.

mod writing;

use bytes::{Buf, Bytes};

pub use self::writing::{LegacyFormat, LegacyWriter, UnconvertibleBatch};
use super::{BatchBuilder, BatchHeader, Compression, RecordBatch};
use crate::compression::{InflateError, repaired_lz4};
use crate::{ByteReader, LeaderEpoch, Offset, Timestamp};

/// Why an entry of an old format cannot be converted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LegacyError {
    /// The entry is not complete. That is normal at the end of a response.
    #[error("an entry of an old record format is incomplete")]
    Truncated,
    /// The entry is damaged.
    #[error("an entry of an old record format has {0}")]
    Malformed(&'static str),
    /// The checksum does not match the bytes.
    #[error("an entry of an old record format has a wrong checksum")]
    Checksum,
    /// The decompressed entries exceed the caller's limit.
    #[error("entries of an old record format are larger than allowed max_bytes={0}")]
    TooLarge(usize),
}

use LegacyError::{Checksum, Malformed, TooLarge, Truncated};

const CODEC_BITS: u8 = 0b111;
/// The codecs of the old formats, in the order of their numbers.
const CODECS: [Compression; 4] = [
    Compression::None,
    Compression::Gzip,
    Compression::Snappy,
    Compression::Lz4,
];
const LOG_APPEND_TIME: u8 = 1 << 3;

struct Entry {
    offset: i64,
    magic: u8,
    attributes: u8,
    timestamp: Timestamp,
    key: Option<Bytes>,
    value: Option<Bytes>,
}

impl RecordBatch {
    /// Whether `bytes` begin with an entry of format 0 or 1.
    pub fn is_legacy(bytes: &[u8]) -> bool {
        matches!(bytes.get(16), Some(0 | 1))
    }

    /// Takes the first entry from `bytes`, and returns a batch with the same offsets, records and codec.
    /// An entry always gives the same batch.
    pub fn parse_legacy(bytes: &mut Bytes, inflated_bytes_max: usize) -> Result<Self, LegacyError> {
        let outer = Entry::take(bytes)?;
        let codec = outer.codec()?;
        let last = outer.offset;
        let magic = outer.magic;
        let append_time =
            (magic == 1 && outer.attributes & LOG_APPEND_TIME != 0).then_some(outer.timestamp);
        let mut rest = outer.inflated(codec, inflated_bytes_max)?;
        let mut builder = BatchBuilder::new().compression(codec, codec.default_level());
        let mut next = match codec {
            Compression::None => outer,
            _ => Entry::take_inner(&mut rest)?,
        };
        let first = next.offset;
        let mut delta = 0;
        loop {
            builder.skip_to(delta);
            builder.append(
                next.timestamp,
                next.key.as_deref(),
                next.value.as_deref(),
                &[],
            );
            if rest.is_empty() {
                break;
            }
            next = Entry::take_inner(&mut rest)?;
            let later = next
                .offset
                .checked_sub(first)
                .and_then(|delta| i32::try_from(delta).ok());
            delta = later
                .filter(|later| (delta + 1..i32::MAX).contains(later))
                .ok_or(Malformed("offsets that do not rise"))?;
        }
        let base = match magic {
            0 => Some(first),
            _ => last.checked_sub(i64::from(delta)),
        };
        let base = base
            .filter(|base| *base < i64::MAX / 2)
            .and_then(Offset::checked);
        let mut batch = builder.build();
        batch.stamp(
            base.ok_or(Malformed("an impossible offset"))?,
            LeaderEpoch::UNKNOWN,
        );
        if let Some(time) = append_time {
            batch.stamp_log_append_time(time);
        }
        Ok(batch)
    }

    /// Makes one batch of all entries that a producer has sent, with the codec of the last compressed one. Their offsets
    /// are ignored, as is an incomplete entry at the end. Adds the number of decompressed bytes to `inflated_bytes`.
    ///
    /// Records without a timestamp get `now`, so that retention, tables and lookups by time work for them.
    pub fn of_produced_entries(
        mut bytes: Bytes,
        now: Timestamp,
        inflated_bytes_max: usize,
        inflated_bytes: &mut usize,
    ) -> Result<Self, LegacyError> {
        let mut builder = BatchBuilder::new();
        let mut batch_codec = Compression::None;
        let mut bytes_left = inflated_bytes_max;
        let mut append = |entry: Entry| {
            let timestamp = Some(entry.timestamp).filter(|time| *time != Timestamp::NONE);
            let key = entry.key.as_deref();
            builder.append(timestamp.unwrap_or(now), key, entry.value.as_deref(), &[]);
        };
        loop {
            let length_before = bytes.len();
            let outer = match Entry::take(&mut bytes) {
                Err(Truncated) => break,
                taken => taken?,
            };
            let codec = outer.codec()?;
            if codec == Compression::None {
                let left = bytes_left.checked_sub(length_before - bytes.len());
                bytes_left = left.ok_or(TooLarge(inflated_bytes_max))?;
                append(outer);
                continue;
            }
            let inflated = outer.inflated(codec, bytes_left);
            // If decompression has failed, it is unknown how far it got.
            *inflated_bytes += inflated.as_ref().map_or(bytes_left, Bytes::len);
            let mut inner = inflated?;
            bytes_left -= inner.len();
            batch_codec = codec;
            append(Entry::take_inner(&mut inner)?);
            while !inner.is_empty() {
                append(Entry::take_inner(&mut inner)?);
            }
        }
        if builder.is_empty() {
            return Err(Truncated);
        }
        let builder = builder.compression(batch_codec, batch_codec.default_level());
        Ok(builder.build())
    }
}

impl Entry {
    fn codec(&self) -> Result<Compression, LegacyError> {
        let number = usize::from(self.attributes & CODEC_BITS);
        let codec = CODECS.get(number).copied();
        codec.ok_or(Malformed("an unknown codec"))
    }

    fn take(bytes: &mut Bytes) -> Result<Self, LegacyError> {
        let mut head = bytes
            .get(..BatchHeader::LOG_OVERHEAD_BYTES)
            .ok_or(Truncated)?;
        let offset = head.get_i64();
        let size = usize::try_from(head.get_i32()).map_err(|_| Malformed("a negative size"))?;
        let whole = bytes.try_split(BatchHeader::LOG_OVERHEAD_BYTES + size);
        let body = whole
            .map_err(|_| Truncated)?
            .slice(BatchHeader::LOG_OVERHEAD_BYTES..);
        let (stored, checked) = body.split_first_chunk().ok_or(Malformed("no checksum"))?;
        let mut checksum = flate2::Crc::new();
        checksum.update(checked);
        if checksum.sum() != u32::from_be_bytes(*stored) {
            return Err(Checksum);
        }
        Self::fields(offset, body.slice(4..)).ok_or(Malformed("fields that do not fit its size"))
    }

    fn take_inner(bytes: &mut Bytes) -> Result<Self, LegacyError> {
        match Self::take(bytes) {
            Ok(entry) if entry.attributes & CODEC_BITS != 0 => Err(Malformed("nested compression")),
            Err(Truncated) => Err(Malformed("incomplete contents")),
            taken => taken,
        }
    }

    fn fields(offset: i64, mut body: Bytes) -> Option<Self> {
        let magic = body.try_get_u8().ok()?;
        let attributes = body.try_get_u8().ok()?;
        let timestamp = match magic {
            0 => Timestamp::NONE,
            1 => Timestamp(body.try_get_i64().ok()?),
            _ => return None,
        };
        let mut nullable = || match usize::try_from(body.try_get_i32().ok()?) {
            Ok(length) => body.try_split(length).ok().map(Some),
            Err(_) => Some(None),
        };
        let key = nullable()?;
        let value = nullable()?;
        Some(Self {
            offset,
            magic,
            attributes,
            timestamp,
            key,
            value,
        })
    }

    /// The entries inside a compressed one.
    fn inflated(&self, codec: Compression, bytes_max: usize) -> Result<Bytes, LegacyError> {
        let value = match (codec, &self.value) {
            (Compression::None, _) | (_, None) => return Ok(Bytes::new()),
            (Compression::Lz4, Some(value)) if self.magic == 0 => repaired_lz4(value).into(),
            (_, Some(value)) => value.clone(),
        };
        codec
            .inflate(&value, bytes_max)
            .map_err(|error| match error {
                InflateError::TooLarge(max) => TooLarge(max),
                InflateError::Damaged { .. } => Malformed("damaged contents"),
            })
    }
}

#[cfg(test)]
mod tests {
    use bytes::BufMut;

    use super::*;

    fn entry(offset: i64, (magic, attributes): (u8, u8), value: &[u8]) -> Vec<u8> {
        let mut body = vec![magic, attributes];
        if magic == 1 {
            body.put_i64(1_000 + offset);
        }
        body.put_i32(-1);
        body.put_i32(value.len() as i32);
        body.put_slice(value);
        let mut whole = Vec::new();
        let mut checksum = flate2::Crc::new();
        checksum.update(&body);
        whole.put_i64(offset);
        whole.put_i32(body.len() as i32 + 4);
        whole.put_u32(checksum.sum());
        [whole, body].concat()
    }

    fn wrapped(offset: i64, magic: u8, inner: &[i64]) -> Vec<u8> {
        let inner: Vec<_> = inner
            .iter()
            .flat_map(|offset| entry(*offset, (magic, 0), b"v"))
            .collect();
        entry(offset, (magic, 1), &Compression::Gzip.deflate(-1, &inner))
    }

    /// The offset and the timestamp of each record.
    fn converted(bytes: Vec<u8>) -> Result<Vec<(i64, i64)>, LegacyError> {
        let batch = RecordBatch::parse_legacy(&mut bytes.into(), 1_000)?;
        let batch = RecordBatch::parse(&mut batch.to_bytes()).unwrap();
        let records: Vec<_> = batch.records(1_000).unwrap().map(Result::unwrap).collect();
        assert_eq!(records.last().unwrap().offset, batch.last_offset());
        Ok(records
            .iter()
            .map(|record| (record.offset.get(), record.timestamp.millis()))
            .collect())
    }

    #[test]
    fn records_keep_their_offsets_and_timestamps() {
        assert_eq!(converted(entry(7, (0, 0), b"v")), Ok(vec![(7, -1)]));
        assert_eq!(converted(entry(7, (1, 0), b"v")), Ok(vec![(7, 1_007)]));
        assert_eq!(
            converted(wrapped(9, 0, &[5, 9])),
            Ok(vec![(5, -1), (9, -1)])
        );
        assert_eq!(
            converted(wrapped(9, 1, &[1, 4])),
            Ok(vec![(6, 1_001), (9, 1_004)])
        );
    }

    #[test]
    fn damage_is_an_error() {
        let mut flipped = entry(7, (1, 0), b"v");
        *flipped.last_mut().unwrap() ^= 1;
        assert_eq!(converted(flipped), Err(Checksum));
        assert_eq!(
            converted(entry(7, (1, 0), b"v")[..20].to_vec()),
            Err(Truncated)
        );
        assert_eq!(
            converted(wrapped(9, 1, &[4, 4])),
            Err(Malformed("offsets that do not rise"))
        );
        assert_eq!(
            converted(wrapped(2, 1, &[0, 4])),
            Err(Malformed("an impossible offset"))
        );
        assert_eq!(
            converted(wrapped(9, 1, &[])),
            Err(Malformed("incomplete contents"))
        );
        let many = Vec::from_iter(0..100);
        assert_eq!(converted(wrapped(99, 1, &many)), Err(TooLarge(1_000)));
    }

    fn produced(entries: &[Vec<u8>]) -> Result<RecordBatch, LegacyError> {
        RecordBatch::of_produced_entries(entries.concat().into(), Timestamp(5), 1_000, &mut 0)
    }

    #[test]
    fn the_entries_of_a_producer_become_one_batch() {
        let cut_off = entry(0, (1, 0), b"v")[..20].to_vec();
        let entries = [entry(9, (0, 0), b"v"), wrapped(0, 1, &[3, 3]), cut_off];
        let batch = produced(&entries).unwrap();
        assert_eq!(batch.header().compression(), Some(Compression::Gzip));
        let records = batch.records(1_000).unwrap().map(Result::unwrap);
        let records = records.map(|record| (record.offset.get(), record.timestamp.millis()));
        assert_eq!(Vec::from_iter(records), [(0, 5), (1, 1_003), (2, 1_003)]);
    }

    #[test]
    fn the_limit_applies_to_all_entries_of_a_producer_together() {
        let half = wrapped(0, 1, &[0; 15]);
        assert!(produced(std::slice::from_ref(&half)).is_ok());
        assert!(matches!(produced(&[half.clone(), half]), Err(TooLarge(_))));
        assert_eq!(produced(&[]), Err(Truncated));
    }
}
