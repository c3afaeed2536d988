//! Writes batches in the record formats 0 and 1, for old consumers.
//!
//! Those formats have neither headers nor transaction markers, so both are left out. Format 0 has no timestamps either.

use bytes::{BufMut, Bytes};

use super::{CODECS, LOG_APPEND_TIME};
use crate::compression::legacy_lz4;
use crate::record_batch::{
    BatchHeader, Compression, Record, RecordBatch, RecordError, TimestampType,
};
use crate::{Offset, Timestamp};

/// An old record format. The numbers are the magic bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LegacyFormat {
    /// The format of Kafka 0.8 and 0.9.
    WithoutTimestamps = 0,
    /// The format of Kafka 0.10.
    WithTimestamps = 1,
}

/// Why a batch cannot be written in an old format.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnconvertibleBatch {
    /// The old formats do not have this codec.
    #[error("old record formats cannot hold records that are compressed with zstd")]
    Zstd,
    /// The records are damaged or too large.
    #[error(transparent)]
    Records(#[from] RecordError),
}

/// Collects the entries for one partition of a Fetch response.
#[derive(Debug)]
pub struct LegacyWriter {
    format: LegacyFormat,
    from: Offset,
    bytes_max: usize,
    entries: Vec<u8>,
    is_full: bool,
}

/// The fields of one entry.
#[derive(Clone, Copy)]
struct EntryFields<'a> {
    offset: i64,
    attributes: u8,
    timestamp: Timestamp,
    key: Option<&'a [u8]>,
    value: Option<&'a [u8]>,
}

impl LegacyWriter {
    /// Leaves out the records before `from`. Only a single entry may exceed `bytes_max`.
    pub fn new(format: LegacyFormat, from: Offset, bytes_max: usize) -> Self {
        Self {
            format,
            from,
            bytes_max,
            entries: Vec::new(),
            is_full: false,
        }
    }

    /// Whether further records would be left out.
    pub fn is_full(&self) -> bool {
        self.is_full
    }

    /// Adds the records of the next batch, as far as they fit. A compressed batch becomes one entry.
    pub fn add(
        &mut self,
        batch: &RecordBatch,
        inflated_bytes_max: usize,
    ) -> Result<(), UnconvertibleBatch> {
        let header = batch.header();
        if header.is_control() || header.record_count() == 0 {
            return Ok(());
        }
        let codec = header.compression().ok_or(RecordError::UnknownCodec)?;
        let codec_number = CODECS.iter().position(|known| *known == codec);
        let codec_number = codec_number.ok_or(UnconvertibleBatch::Zstd)? as u8;
        let attributes = self.attributes_of(header);
        let from = self.from;
        let records = batch.records(inflated_bytes_max)?;
        let wanted =
            records.filter(|record| !record.as_ref().is_ok_and(|record| record.offset < from));
        if codec == Compression::None {
            for record in wanted {
                self.add_entry(EntryFields::of(&record?, attributes));
                if self.is_full {
                    break;
                }
            }
            return Ok(());
        }

        let mut inner = Vec::new();
        let mut first_offset = None;
        let mut last_offset = 0;
        for record in wanted {
            let record = record?;
            let mut fields = EntryFields::of(&record, attributes);
            last_offset = fields.offset;
            let first = *first_offset.get_or_insert(fields.offset);
            if self.format == LegacyFormat::WithTimestamps {
                fields.offset -= first;
            }
            fields.put(self.format, &mut inner);
        }
        if inner.is_empty() {
            return Ok(());
        }
        let compressed = self.compress(codec, &inner);
        self.add_entry(EntryFields {
            offset: last_offset,
            attributes: attributes | codec_number,
            timestamp: header.max_timestamp(),
            key: None,
            value: Some(&compressed),
        });
        Ok(())
    }

    /// The entries.
    pub fn finish(mut self) -> Bytes {
        // The caller counts only the length against its memory budget.
        self.entries.shrink_to_fit();
        self.entries.into()
    }

    fn attributes_of(&self, header: &BatchHeader) -> u8 {
        match (self.format, header.timestamp_type()) {
            (LegacyFormat::WithTimestamps, TimestampType::LogAppendTime) => LOG_APPEND_TIME,
            _ => 0,
        }
    }

    fn compress(&self, codec: Compression, entries: &[u8]) -> Bytes {
        /// Many times faster than the default level, and the result is sent only once.
        const FASTEST_GZIP: i32 = 1;
        let level = match codec {
            Compression::Gzip => FASTEST_GZIP,
            _ => codec.default_level(),
        };
        let compressed = codec.deflate(level, entries);
        match (codec, self.format) {
            (Compression::Lz4, LegacyFormat::WithoutTimestamps) => legacy_lz4(&compressed).into(),
            _ => compressed,
        }
    }

    /// Once an entry has not fitted, no later one is added: the consumer would skip the records in between.
    fn add_entry(&mut self, fields: EntryFields<'_>) {
        if self.is_full {
            return;
        }
        let length_before = self.entries.len();
        fields.put(self.format, &mut self.entries);
        self.is_full = self.entries.len() >= self.bytes_max;
        if self.entries.len() > self.bytes_max && length_before > 0 {
            self.entries.truncate(length_before);
        }
    }
}

impl<'a> EntryFields<'a> {
    fn of(record: &'a Record, attributes: u8) -> Self {
        Self {
            offset: record.offset.get(),
            attributes,
            timestamp: record.timestamp,
            key: record.key.as_deref(),
            value: record.value.as_deref(),
        }
    }

    fn put(self, format: LegacyFormat, out: &mut Vec<u8>) {
        out.put_i64(self.offset);
        // The size and the checksum are written last.
        let size_at = out.len();
        out.put_u64(0);
        let checked_from = out.len();
        out.put_u8(format as u8);
        out.put_u8(self.attributes);
        if format == LegacyFormat::WithTimestamps {
            out.put_i64(self.timestamp.millis());
        }
        for field in [self.key, self.value] {
            out.put_i32(field.map_or(-1, |bytes| bytes.len() as i32));
            out.put_slice(field.unwrap_or_default());
        }
        let mut checksum = flate2::Crc::new();
        checksum.update(&out[checked_from..]);
        let size = out.len() - size_at - size_of::<u32>();
        let mut head = &mut out[size_at..checked_from];
        head.put_u32(size as u32);
        head.put_u32(checksum.sum());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::LeaderEpoch;
    use crate::record_batch::BatchBuilder;

    /// Has the offsets 10, 11 and 15, as after a compaction.
    fn batch(codec: Compression) -> RecordBatch {
        let mut builder = BatchBuilder::new().compression(codec, codec.default_level());
        for delta in [0, 1, 5] {
            builder.skip_to(delta);
            let time = Timestamp(100 + i64::from(delta));
            builder.append(time, None, Some(b"value"), &[("header", None)]);
        }
        let mut batch = builder.build();
        batch.stamp(Offset::new(10), LeaderEpoch::UNKNOWN);
        batch
    }

    /// The offset and the timestamp of each record that a consumer gets.
    fn read(mut writer: LegacyWriter, batches: &[RecordBatch]) -> Vec<(i64, i64)> {
        for batch in batches {
            writer.add(batch, 1_000).unwrap();
        }
        let mut entries = writer.finish();
        let mut found = Vec::new();
        while !entries.is_empty() {
            let batch = RecordBatch::parse_legacy(&mut entries, 1_000).unwrap();
            for record in batch.records(1_000).unwrap().map(Result::unwrap) {
                assert_eq!(record.value.as_deref(), Some(&b"value"[..]));
                found.push((record.offset.get(), record.timestamp.millis()));
            }
        }
        found
    }

    #[test]
    fn records_keep_their_offsets_with_each_codec() {
        for codec in CODECS {
            let check = |format| {
                let writer = LegacyWriter::new(format, Offset::new(11), 1_000);
                read(writer, &[batch(codec)])
            };
            assert_eq!(check(LegacyFormat::WithTimestamps), [(11, 101), (15, 105)]);
            assert_eq!(check(LegacyFormat::WithoutTimestamps), [(11, -1), (15, -1)]);
        }
    }

    #[test]
    fn only_the_first_entry_may_exceed_the_limit() {
        let check = |bytes_max| {
            let writer = LegacyWriter::new(LegacyFormat::WithTimestamps, Offset::ZERO, bytes_max);
            read(writer, &[Compression::None, Compression::Gzip].map(batch)).len()
        };
        // An uncompressed entry has 39 bytes.
        assert_eq!([0, 77, 78, 120, 1_000].map(check), [1, 1, 2, 3, 6]);
    }

    #[test]
    fn zstd_is_refused() {
        let mut writer = LegacyWriter::new(LegacyFormat::WithTimestamps, Offset::ZERO, 1_000);
        let added = writer.add(&batch(Compression::Zstd), 1_000);
        assert_eq!(added, Err(UnconvertibleBatch::Zstd));
    }
}
