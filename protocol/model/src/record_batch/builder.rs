//! Builds Klamm's own batches, for internal topics, control markers and tests.

use bytes::{BufMut, BytesMut};

use super::varint;
use super::{BatchHeader, Compression, RecordBatch};
use crate::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};

/// Collects records into one batch with base offset 0. The log stamps the final offset.
#[derive(Debug)]
pub struct BatchBuilder {
    header: BatchHeader,
    records: BytesMut,
    record: BytesMut,
    count: i32,
    /// The offset of the next record, minus that of the first.
    next_delta: i32,
    base_timestamp: Timestamp,
    max_timestamp: Timestamp,
    compression: Compression,
    level: i32,
}

impl Default for BatchBuilder {
    fn default() -> Self {
        Self::new()
    }
}

impl BatchBuilder {
    /// An empty, uncompressed batch without a producer.
    pub fn new() -> Self {
        let mut header = BatchHeader::blank();
        header.set_leader_epoch(LeaderEpoch::UNKNOWN);
        header.set_base_offset(Offset::ZERO);
        header.set_compression(Compression::None);
        header.set_producer(ProducerId::NONE, ProducerEpoch::NONE, -1);
        Self {
            header,
            records: BytesMut::new(),
            record: BytesMut::new(),
            count: 0,
            next_delta: 0,
            base_timestamp: Timestamp::NONE,
            max_timestamp: Timestamp::NONE,
            compression: Compression::None,
            level: 0,
        }
    }

    /// Sets the compression. `level` is as in Kafka's topic settings
    /// ([`Compression::default_level`]).
    #[must_use]
    pub fn compression(mut self, codec: Compression, level: i32) -> Self {
        self.header.set_compression(codec);
        self.compression = codec;
        self.level = level;
        self
    }

    /// Marks the batch as one of an idempotent producer.
    #[must_use]
    pub fn producer(mut self, id: ProducerId, epoch: ProducerEpoch, base_sequence: i32) -> Self {
        self.header.set_producer(id, epoch, base_sequence);
        self
    }

    /// Marks the batch as part of its producer's transaction.
    #[must_use]
    pub fn transactional(mut self) -> Self {
        self.header.set_transactional();
        self
    }

    /// Marks the batch as a control batch.
    #[must_use]
    pub fn control(mut self) -> Self {
        self.header.set_control();
        self
    }

    /// Makes room for records of this size in all, so that adding them does not copy the earlier ones.
    pub fn reserve(&mut self, bytes: usize) {
        self.records.reserve(bytes);
    }

    /// Whether the batch is still empty.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Adds a record at the next offset.
    pub fn append(
        &mut self,
        timestamp: Timestamp,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: &[(&str, Option<&[u8]>)],
    ) {
        if self.count == 0 {
            self.base_timestamp = timestamp;
        }
        self.max_timestamp = self.max_timestamp.max(timestamp);

        let record = &mut self.record;
        record.clear();
        record.put_i8(0); // attributes: none are defined
        let base = self.base_timestamp.millis();
        varint::put(record, timestamp.millis().wrapping_sub(base));
        varint::put(record, i64::from(self.next_delta));
        put_nullable(record, key);
        put_nullable(record, value);
        varint::put(record, headers.len() as i64);
        for (name, value) in headers {
            put_nullable(record, Some(name.as_bytes()));
            put_nullable(record, *value);
        }

        varint::put(&mut self.records, record.len() as i64);
        self.records.extend_from_slice(record);
        self.count += 1;
        self.next_delta += 1;
    }

    /// Leaves out offsets, so that the next record has this distance from the first.
    pub(super) fn skip_to(&mut self, delta: i32) {
        self.next_delta = delta;
    }

    /// The finished batch. Panics if it has no record.
    pub fn build(self) -> RecordBatch {
        assert!(self.count > 0, "a batch has at least one record");
        let mut header = self.header;
        let records = match self.compression {
            Compression::None => self.records.freeze(),
            codec => codec.deflate(self.level, &self.records),
        };
        header.set_length_of_records(records.len());
        header.set_last_offset_delta(self.next_delta - 1);
        header.set_timestamps(self.base_timestamp, self.max_timestamp);
        header.set_record_count(self.count);
        let mut batch = RecordBatch::from_parts(header, records);
        batch.update_checksum();
        batch
    }
}

fn put_nullable(buffer: &mut BytesMut, bytes: Option<&[u8]>) {
    match bytes {
        None => varint::put(buffer, -1),
        Some(bytes) => {
            varint::put(buffer, bytes.len() as i64);
            buffer.extend_from_slice(bytes);
        }
    }
}
