//! The binary format of an index.
//!
//! ```text
//!  0 "KLAMMIDX"
//!  8 version u8             1
//!  9 base offset i64, end offset i64
//! 25 bytes of the batches u64, records u64
//! 41 earliest first time i64, latest time i64                        -1: none
//! 57 positions   count u32, then each: offset i64, position u64      rising; the first is at position 0
//!    times       count u32, then each: timestamp i64, offset i64     rising
//!    epochs      count u32, then each: epoch i32, first offset i64   rising; the first is at the base offset
//!    aborted     count u32, then each: producer id i64, first offset i64, last offset i64,
//!                last stable offset i64                              by rising last offset; those that
//!                overlap the object
//!    open        count u32, then each: producer id i64, first offset i64   rising
//!    producers   length u32, bytes                                   as in a `.snapshot` file of the log
//!    CRC-32 u32  of all bytes before
//! ```
//! All numbers are big-endian. Later versions will keep the first nine bytes.
//!
//! Decoding does not trust the input: memory for a list is reserved only if the remaining bytes can
//! contain it.

use bytes::{Buf, BufMut, Bytes, TryGetError};
use klamm_model::{ByteReader, LeaderEpoch, Offset, ProducerId, Timestamp};
use klamm_storage::{AbortedTransaction, EpochEntry};

use super::{OpenTransaction, PositionEntry, SegmentFacts, SegmentIndex, TimeEntry};

const MAGIC: &[u8; 8] = b"KLAMMIDX";
const VERSION: u8 = 1;
const CRC_BYTES: usize = 4;

/// The reason why bytes are not a valid index.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SegmentIndexError {
    /// The bytes are not an index.
    #[error("not an index of an archived object")]
    Foreign,
    /// The index was written by a newer version of Klamm.
    #[error("the index has a newer version version={0} known={VERSION}")]
    Newer(u8),
    /// The index is incomplete or damaged.
    #[error("the index is damaged: {0}")]
    Damaged(&'static str),
}

use SegmentIndexError::Damaged;

impl SegmentIndex {
    /// Encodes the index.
    pub fn encode(&self) -> Bytes {
        let mut bytes = Vec::with_capacity(self.memory_bytes());
        bytes.put_slice(MAGIC);
        bytes.put_u8(VERSION);
        put_facts(&mut bytes, &self.facts);
        put_count(&mut bytes, self.positions.len());
        for entry in &self.positions {
            bytes.put_i64(entry.offset.get());
            bytes.put_u64(entry.position);
        }
        put_count(&mut bytes, self.times.len());
        for entry in &self.times {
            bytes.put_i64(entry.timestamp.millis());
            bytes.put_i64(entry.offset.get());
        }
        put_count(&mut bytes, self.epochs.len());
        for entry in &self.epochs {
            bytes.put_i32(entry.epoch.0);
            bytes.put_i64(entry.start_offset.get());
        }
        put_count(&mut bytes, self.aborted.len());
        for entry in &self.aborted {
            bytes.put_i64(entry.producer_id.0);
            bytes.put_i64(entry.first_offset.get());
            bytes.put_i64(entry.last_offset.get());
            bytes.put_i64(entry.last_stable_offset.get());
        }
        put_count(&mut bytes, self.open.len());
        for entry in &self.open {
            bytes.put_i64(entry.producer_id.0);
            bytes.put_i64(entry.first_offset.get());
        }
        put_count(&mut bytes, self.producers.len());
        bytes.put_slice(&self.producers);
        bytes.put_u32(crc32fast::hash(&bytes));
        bytes.into()
    }

    /// Decodes the output of [`encode`](Self::encode).
    ///
    /// # Errors
    /// The bytes are not a valid index. The version is checked before the checksum; otherwise the
    /// order of checks does not matter.
    pub fn decode(bytes: &[u8]) -> Result<Self, SegmentIndexError> {
        let mut input = verified_fields(bytes)?;
        let facts = take_facts(&mut input)?;
        let index = Self {
            facts,
            positions: take_list(&mut input, 16, take_position)?,
            times: take_list(&mut input, 16, take_time)?,
            epochs: take_list(&mut input, 12, take_epoch)?,
            aborted: take_list(&mut input, 32, take_aborted)?,
            open: take_list(&mut input, 16, take_open)?,
            producers: take_producers(&mut input)?,
        };
        if !input.is_empty() {
            return Err(Damaged("bytes follow after its fields"));
        }
        index.check()?;
        Ok(index)
    }

    /// Checks the properties that lookups rely on.
    fn check(&self) -> Result<(), SegmentIndexError> {
        let first = self.positions.first().map(|entry| entry.position);
        let first_epoch = self.epochs.first().map(|entry| entry.start_offset);
        if !self.is_in_order() {
            return Err(Damaged("entries are not in order"));
        }
        if !self.is_inside() {
            return Err(Damaged("an entry lies outside of the object"));
        }
        match first == Some(0) && first_epoch == Some(self.facts.base) {
            true => Ok(()),
            false => Err(Damaged("it does not start with the object")),
        }
    }

    fn is_in_order(&self) -> bool {
        let positions = self.positions.iter();
        let times = self.times.iter();
        let epochs = self.epochs.iter();
        is_increasing(positions.clone().map(|entry| entry.offset))
            && is_increasing(positions.map(|entry| entry.position))
            && is_increasing(times.clone().map(|entry| entry.timestamp))
            && is_increasing(times.map(|entry| entry.offset))
            && is_increasing(epochs.clone().map(|entry| entry.epoch))
            && is_increasing(epochs.map(|entry| entry.start_offset))
            && is_increasing(self.aborted.iter().map(|entry| entry.last_offset))
            && is_increasing(self.open.iter().map(|entry| entry.producer_id))
    }

    fn is_inside(&self) -> bool {
        let SegmentFacts {
            base, end, bytes, ..
        } = self.facts;
        let holds = |offset: Offset| (base..end).contains(&offset);
        let positions = self.positions.iter();
        let epochs = self.epochs.iter();
        // Transactions may begin in an earlier object, and end in a later one.
        let overlaps = |entry: &AbortedTransaction| {
            entry.first_offset < end
                && base <= entry.last_offset
                && entry.first_offset <= entry.last_offset
        };
        positions
            .clone()
            .all(|entry| holds(entry.offset) && entry.position < bytes)
            && self.times.iter().all(|entry| holds(entry.offset))
            && epochs.clone().all(|entry| holds(entry.start_offset))
            && self.aborted.iter().all(overlaps)
            && self.open.iter().all(|entry| entry.first_offset < end)
    }
}

fn is_increasing<T: PartialOrd>(values: impl Iterator<Item = T>) -> bool {
    values.is_sorted_by(|previous, next| previous < next)
}

fn put_facts(bytes: &mut Vec<u8>, facts: &SegmentFacts) {
    bytes.put_i64(facts.base.get());
    bytes.put_i64(facts.end.get());
    bytes.put_u64(facts.bytes);
    bytes.put_u64(facts.records);
    bytes.put_i64(facts.min_timestamp.millis());
    bytes.put_i64(facts.max_timestamp.millis());
}

fn put_count(bytes: &mut Vec<u8>, count: usize) {
    bytes.put_u32(u32::try_from(count).expect("an object has fewer than 2^32 batches"));
}

/// The fields, if the checksum after them is valid.
fn verified_fields(bytes: &[u8]) -> Result<&[u8], SegmentIndexError> {
    let fields = bytes
        .strip_prefix(MAGIC)
        .ok_or(SegmentIndexError::Foreign)?;
    let version = *fields.first().ok_or(Damaged("it ends too early"))?;
    match version {
        VERSION => {}
        0 => return Err(SegmentIndexError::Foreign),
        newer => return Err(SegmentIndexError::Newer(newer)),
    }
    let (summed, checksum) = bytes
        .split_last_chunk::<CRC_BYTES>()
        .ok_or(Damaged("it ends too early"))?;
    if u32::from_be_bytes(*checksum) != crc32fast::hash(summed) {
        return Err(Damaged("the checksum does not match"));
    }
    summed
        .get(MAGIC.len() + 1..)
        .ok_or(Damaged("it ends too early"))
}

fn take_facts(input: &mut &[u8]) -> Result<SegmentFacts, SegmentIndexError> {
    let facts = SegmentFacts {
        base: take_offset(input)?,
        end: take_offset(input)?,
        bytes: input.try_get_u64()?,
        records: input.try_get_u64()?,
        min_timestamp: take_timestamp(input)?,
        max_timestamp: take_timestamp(input)?,
    };
    match facts.base < facts.end {
        true => Ok(facts),
        false => Err(Damaged("the object is empty")),
    }
}

/// Reads a list whose entries take `entry_bytes` each.
fn take_list<T>(
    input: &mut &[u8],
    entry_bytes: usize,
    take: impl Fn(&mut &[u8]) -> Result<T, SegmentIndexError>,
) -> Result<Vec<T>, SegmentIndexError> {
    let count = input.try_get_u32()? as usize;
    if count > input.len() / entry_bytes {
        return Err(Damaged("it ends too early"));
    }
    (0..count).map(|_| take(input)).collect()
}

fn take_position(input: &mut &[u8]) -> Result<PositionEntry, SegmentIndexError> {
    Ok(PositionEntry {
        offset: take_offset(input)?,
        position: input.try_get_u64()?,
    })
}

fn take_time(input: &mut &[u8]) -> Result<TimeEntry, SegmentIndexError> {
    Ok(TimeEntry {
        timestamp: take_timestamp(input)?,
        offset: take_offset(input)?,
    })
}

fn take_epoch(input: &mut &[u8]) -> Result<EpochEntry, SegmentIndexError> {
    Ok(EpochEntry {
        epoch: LeaderEpoch(input.try_get_i32()?),
        start_offset: take_offset(input)?,
    })
}

fn take_aborted(input: &mut &[u8]) -> Result<AbortedTransaction, SegmentIndexError> {
    Ok(AbortedTransaction {
        producer_id: ProducerId(input.try_get_i64()?),
        first_offset: take_offset(input)?,
        last_offset: take_offset(input)?,
        last_stable_offset: take_offset(input)?,
    })
}

fn take_open(input: &mut &[u8]) -> Result<OpenTransaction, SegmentIndexError> {
    Ok(OpenTransaction {
        producer_id: ProducerId(input.try_get_i64()?),
        first_offset: take_offset(input)?,
    })
}

/// Copies the snapshot of producers, so that it does not keep all other bytes in memory.
fn take_producers(input: &mut &[u8]) -> Result<Bytes, SegmentIndexError> {
    Ok(Bytes::copy_from_slice(input.try_split_u32()?))
}

fn take_offset(input: &mut &[u8]) -> Result<Offset, SegmentIndexError> {
    let offset = input.try_get_i64()?;
    Offset::checked(offset).ok_or(Damaged("an offset is negative"))
}

fn take_timestamp(input: &mut &[u8]) -> Result<Timestamp, SegmentIndexError> {
    Ok(Timestamp(input.try_get_i64()?))
}

impl From<TryGetError> for SegmentIndexError {
    fn from(_: TryGetError) -> Self {
        Damaged("it ends too early")
    }
}
