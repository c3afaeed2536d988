//! The 61-byte header of a batch.

use std::fmt;

use super::BatchError;
use crate::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};

/// The codec that compresses the records of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Compression {
    /// Uncompressed.
    None,
    /// Gzip (RFC 1952).
    Gzip,
    /// Snappy in the framing of snappy-java.
    Snappy,
    /// The LZ4 frame format.
    Lz4,
    /// Zstandard (KIP-110).
    Zstd,
}

/// The clock that a batch's timestamps come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimestampType {
    /// The producer's clock.
    CreateTime,
    /// The broker's clock, when the batch was appended.
    LogAppendTime,
}

const COMPRESSION_MASK: i16 = 0x07;
const LOG_APPEND_TIME: i16 = 0x08;
const TRANSACTIONAL: i16 = 0x10;
const CONTROL: i16 = 0x20;
const DELETE_HORIZON: i16 = 0x40;

/// A header with a valid length field, magic number and offsets. All other fields are unchecked.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct BatchHeader {
    bytes: [u8; BatchHeader::SIZE_BYTES],
}

impl BatchHeader {
    /// Size of a header, and so the minimum size of a batch.
    pub const SIZE_BYTES: usize = 61;
    /// Size of the fields base offset and length, which the length field does not include.
    pub const LOG_OVERHEAD_BYTES: usize = 12;
    /// The format that Klamm stores.
    pub const MAGIC: i8 = 2;

    /// A header of zeros, except for the magic number. The builder sets the other fields.
    pub(super) fn blank() -> Self {
        let mut header = Self {
            bytes: [0; Self::SIZE_BYTES],
        };
        header.bytes[16] = Self::MAGIC as u8;
        header
    }

    /// Reads the header at the start of `bytes`, which need not contain the whole batch. Checks
    /// length, magic number and offsets, but not the checksum.
    pub fn peek(bytes: &[u8]) -> Result<Self, BatchError> {
        let Some(header) = bytes.first_chunk::<{ Self::SIZE_BYTES }>() else {
            return Err(BatchError::Truncated {
                needed: Self::SIZE_BYTES,
                available: bytes.len(),
            });
        };
        let header = Self { bytes: *header };
        if header.magic() != Self::MAGIC {
            return Err(BatchError::Magic(header.magic()));
        }
        let length = header.int32(8);
        if length < (Self::SIZE_BYTES - Self::LOG_OVERHEAD_BYTES) as i32
            || length > i32::MAX - Self::LOG_OVERHEAD_BYTES as i32
        {
            return Err(BatchError::Length(length));
        }
        // No checksum covers the base offset. Other code relies on its being valid.
        let base_offset = header.int64(0);
        let last_offset_delta = header.last_offset_delta();
        let next_offset = base_offset.checked_add(i64::from(last_offset_delta) + 1);
        if base_offset < 0 || last_offset_delta < 0 || next_offset.is_none() {
            return Err(BatchError::Offsets {
                base_offset,
                last_offset_delta,
            });
        }
        Ok(header)
    }

    fn int16(&self, at: usize) -> i16 {
        i16::from_be_bytes(*self.bytes[at..].first_chunk().expect("inside the header"))
    }

    fn int32(&self, at: usize) -> i32 {
        i32::from_be_bytes(*self.bytes[at..].first_chunk().expect("inside the header"))
    }

    fn int64(&self, at: usize) -> i64 {
        i64::from_be_bytes(*self.bytes[at..].first_chunk().expect("inside the header"))
    }

    fn put(&mut self, at: usize, value: &[u8]) {
        self.bytes[at..at + value.len()].copy_from_slice(value);
    }

    /// The header's bytes.
    pub fn as_bytes(&self) -> &[u8; Self::SIZE_BYTES] {
        &self.bytes
    }

    /// The part of the header that the checksum covers.
    pub(super) fn checksummed_bytes(&self) -> &[u8] {
        &self.bytes[21..]
    }

    /// Size of the header and the records.
    pub fn size_bytes(&self) -> usize {
        Self::LOG_OVERHEAD_BYTES + self.int32(8) as usize
    }

    /// The first offset.
    pub fn base_offset(&self) -> Offset {
        Offset::new(self.int64(0))
    }

    /// The last offset.
    pub fn last_offset(&self) -> Offset {
        self.base_offset().plus(i64::from(self.last_offset_delta()))
    }

    /// The epoch of the leader that wrote the batch.
    pub fn leader_epoch(&self) -> LeaderEpoch {
        LeaderEpoch(self.int32(12))
    }

    /// The version of the batch format.
    pub fn magic(&self) -> i8 {
        self.bytes[16] as i8
    }

    /// The stored CRC-32C checksum.
    pub fn checksum(&self) -> u32 {
        self.int32(17) as u32
    }

    fn attributes(&self) -> i16 {
        self.int16(21)
    }

    /// The codec; `None` if Kafka has not defined its number.
    pub fn compression(&self) -> Option<Compression> {
        match self.attributes() & COMPRESSION_MASK {
            0 => Some(Compression::None),
            1 => Some(Compression::Gzip),
            2 => Some(Compression::Snappy),
            3 => Some(Compression::Lz4),
            4 => Some(Compression::Zstd),
            _ => None,
        }
    }

    /// The clock that the timestamps come from.
    pub fn timestamp_type(&self) -> TimestampType {
        if self.attributes() & LOG_APPEND_TIME != 0 {
            TimestampType::LogAppendTime
        } else {
            TimestampType::CreateTime
        }
    }

    /// Whether the batch belongs to a transaction.
    pub fn is_transactional(&self) -> bool {
        self.attributes() & TRANSACTIONAL != 0
    }

    /// Whether the batch contains a control marker, which consumers skip.
    pub fn is_control(&self) -> bool {
        self.attributes() & CONTROL != 0
    }

    /// When tombstones and transaction markers can be removed, if compaction has set this time. It
    /// is stored instead of the base timestamp (KIP-534).
    pub fn delete_horizon(&self) -> Option<Timestamp> {
        (self.attributes() & DELETE_HORIZON != 0).then(|| self.base_timestamp())
    }

    /// The last offset minus the base offset.
    pub fn last_offset_delta(&self) -> i32 {
        self.int32(23)
    }

    /// The timestamp to which the records' deltas are relative.
    pub fn base_timestamp(&self) -> Timestamp {
        Timestamp(self.int64(27))
    }

    /// The largest timestamp in the batch, according to the producer.
    pub fn max_timestamp(&self) -> Timestamp {
        Timestamp(self.int64(35))
    }

    /// The batch's producer, or [`ProducerId::NONE`].
    pub fn producer_id(&self) -> ProducerId {
        ProducerId(self.int64(43))
    }

    /// The producer's epoch, or [`ProducerEpoch::NONE`].
    pub fn producer_epoch(&self) -> ProducerEpoch {
        ProducerEpoch(self.int16(51))
    }

    /// The sequence number of the first record, or -1.
    pub fn base_sequence(&self) -> i32 {
        self.int32(53)
    }

    /// The sequence number of the last record, or -1. Numbers wrap from `i32::MAX` to 0.
    pub fn last_sequence(&self) -> i32 {
        if self.base_sequence() < 0 {
            return -1;
        }
        let last = i64::from(self.base_sequence()) + i64::from(self.last_offset_delta());
        (last & i64::from(i32::MAX)) as i32
    }

    /// The number of records according to the header.
    pub fn record_count(&self) -> i32 {
        self.int32(57)
    }

    pub(super) fn set_base_offset(&mut self, offset: Offset) {
        self.put(0, &offset.get().to_be_bytes());
    }

    pub(super) fn set_length_of_records(&mut self, records_bytes: usize) {
        let length = Self::SIZE_BYTES - Self::LOG_OVERHEAD_BYTES + records_bytes;
        let length = i32::try_from(length).expect("a batch is smaller than 2 GiB");
        self.put(8, &length.to_be_bytes());
    }

    pub(super) fn set_leader_epoch(&mut self, epoch: LeaderEpoch) {
        self.put(12, &epoch.0.to_be_bytes());
    }

    pub(super) fn set_checksum(&mut self, checksum: u32) {
        self.put(17, &checksum.to_be_bytes());
    }

    pub(super) fn set_compression(&mut self, compression: Compression) {
        let bits = match compression {
            Compression::None => 0,
            Compression::Gzip => 1,
            Compression::Snappy => 2,
            Compression::Lz4 => 3,
            Compression::Zstd => 4,
        };
        let attributes = (self.attributes() & !COMPRESSION_MASK) | bits;
        self.put(21, &attributes.to_be_bytes());
    }

    pub(super) fn set_transactional(&mut self) {
        self.put(21, &(self.attributes() | TRANSACTIONAL).to_be_bytes());
    }

    pub(super) fn set_control(&mut self) {
        self.put(21, &(self.attributes() | CONTROL).to_be_bytes());
    }

    pub(super) fn set_log_append_time(&mut self, now: Timestamp) {
        self.put(21, &(self.attributes() | LOG_APPEND_TIME).to_be_bytes());
        self.put(35, &now.millis().to_be_bytes());
    }

    pub(super) fn set_create_time(&mut self) {
        self.put(21, &(self.attributes() & !LOG_APPEND_TIME).to_be_bytes());
    }

    /// Also sets the base timestamp, so the records' deltas must be relative to the horizon.
    pub(super) fn set_delete_horizon(&mut self, horizon: Timestamp) {
        self.put(21, &(self.attributes() | DELETE_HORIZON).to_be_bytes());
        self.put(27, &horizon.millis().to_be_bytes());
    }

    /// Removes the delete horizon, and with it the base timestamp.
    pub(super) fn clear_base_timestamp(&mut self) {
        self.put(21, &(self.attributes() & !DELETE_HORIZON).to_be_bytes());
        self.put(27, &Timestamp::NONE.millis().to_be_bytes());
    }

    pub(super) fn set_last_offset_delta(&mut self, delta: i32) {
        self.put(23, &delta.to_be_bytes());
    }

    pub(super) fn set_timestamps(&mut self, base: Timestamp, max: Timestamp) {
        self.put(27, &base.millis().to_be_bytes());
        self.put(35, &max.millis().to_be_bytes());
    }

    pub(super) fn set_producer(&mut self, id: ProducerId, epoch: ProducerEpoch, sequence: i32) {
        self.put(43, &id.0.to_be_bytes());
        self.put(51, &epoch.0.to_be_bytes());
        self.put(53, &sequence.to_be_bytes());
    }

    pub(super) fn set_record_count(&mut self, count: i32) {
        self.put(57, &count.to_be_bytes());
    }
}

impl fmt::Debug for BatchHeader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BatchHeader")
            .field("base_offset", &self.int64(0))
            .field("last_offset_delta", &self.last_offset_delta())
            .field("size_bytes", &self.size_bytes())
            .field("leader_epoch", &self.leader_epoch().0)
            .field("attributes", &self.attributes())
            .field("max_timestamp", &self.max_timestamp().0)
            .field("producer_id", &self.producer_id().0)
            .field("base_sequence", &self.base_sequence())
            .finish_non_exhaustive()
    }
}
