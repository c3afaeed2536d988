//! Extracts the parts of records that validation and compaction need, without building the records.

use super::records::RecordError;
use super::varint;
use super::{BatchHeader, TimestampType};
use crate::Timestamp;

/// The metadata of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordFacts<'a> {
    /// The record's offset minus the batch's base offset, as written by the producer.
    pub offset_delta: i32,
    /// The record's timestamp, or the broker's if the batch says so.
    pub timestamp: Timestamp,
    /// The record's key.
    pub key: Option<&'a [u8]>,
    /// Whether the record has a value. A record without a value is a tombstone.
    pub has_value: bool,
    /// The decompressed size of the record, without its length field.
    pub size_bytes: usize,
    /// The bytes of the record, including its length field.
    pub(super) bytes: &'a [u8],
    /// The bytes of the record after its timestamp.
    pub(super) after_timestamp: &'a [u8],
}

/// Few callers need these parts, so they are parsed again instead of being kept for each record.
impl<'a> RecordFacts<'a> {
    /// The record's value.
    pub fn value(&self) -> Option<&'a [u8]> {
        take_nullable(&mut self.after_key()?)?
    }

    /// The value of the last header with this name; `None` if it is missing or null.
    pub fn last_header(&self, name: &str) -> Option<&'a [u8]> {
        let mut rest = self.after_key()?;
        take_nullable(&mut rest)?; // value
        let mut last = None;
        for _ in 0..take_length(&mut rest)? {
            let header_name = take_nullable(&mut rest)??;
            let header_value = take_nullable(&mut rest)?;
            if header_name == name.as_bytes() {
                last = header_value;
            }
        }
        last
    }

    fn after_key(&self) -> Option<&'a [u8]> {
        let mut rest = self.after_timestamp;
        varint::take(&mut rest)?; // offset delta
        take_nullable(&mut rest)?;
        Some(rest)
    }
}

/// Iterates over the metadata of a batch's records, in order. Returns an error and ends if a record
/// is malformed, records are missing, or bytes are left over.
#[derive(Debug)]
pub struct RecordFactsIter<'a> {
    rest: &'a [u8],
    base_timestamp: Timestamp,
    append_time: Option<Timestamp>,
    next: i32,
    count: i32,
}

impl<'a> RecordFactsIter<'a> {
    /// Iterates over the decompressed records of the batch with this header.
    pub(super) fn new(header: &BatchHeader, inflated: &'a [u8]) -> Self {
        Self {
            rest: inflated,
            base_timestamp: header.base_timestamp(),
            append_time: (header.timestamp_type() == TimestampType::LogAppendTime)
                .then(|| header.max_timestamp()),
            next: 0,
            count: header.record_count(),
        }
    }

    fn take(&mut self) -> Option<RecordFacts<'a>> {
        let start = self.rest;
        let length = take_length(&mut self.rest)?;
        let (mut record, rest) = self.rest.split_at_checked(length)?;
        self.rest = rest;
        let bytes = &start[..start.len() - rest.len()];
        record = record.get(1..)?; // attributes: none are defined
        let timestamp_delta = varint::take(&mut record)?;
        let after_timestamp = record;
        let offset_delta = i32::try_from(varint::take(&mut record)?).ok()?;
        let key = take_nullable(&mut record)?;
        let has_value = take_nullable(&mut record)?.is_some();
        let headers = take_length(&mut record)?;
        for _ in 0..headers {
            take_nullable(&mut record)??; // a header has a name
            take_nullable(&mut record)?;
        }
        record.is_empty().then(|| RecordFacts {
            offset_delta,
            timestamp: self
                .append_time
                .unwrap_or_else(|| self.base_timestamp.plus_millis(timestamp_delta)),
            key,
            has_value,
            size_bytes: length,
            bytes,
            after_timestamp,
        })
    }
}

impl<'a> Iterator for RecordFactsIter<'a> {
    type Item = Result<RecordFacts<'a>, RecordError>;

    fn next(&mut self) -> Option<Self::Item> {
        let index = self.next;
        if index >= self.count {
            let left_over = !std::mem::take(&mut self.rest).is_empty();
            return left_over.then_some(Err(RecordError::Malformed { index }));
        }
        self.next += 1;
        let facts = self.take();
        if facts.is_none() {
            self.next = self.count;
            self.rest = &[];
        }
        Some(facts.ok_or(RecordError::Malformed { index }))
    }
}

fn take_length(bytes: &mut &[u8]) -> Option<usize> {
    usize::try_from(varint::take(bytes)?).ok()
}

/// Reads a nullable byte array.
fn take_nullable<'a>(bytes: &mut &'a [u8]) -> Option<Option<&'a [u8]>> {
    let length = varint::take(bytes)?;
    if length < 0 {
        return Some(None);
    }
    let (taken, rest) = bytes.split_at_checked(usize::try_from(length).ok()?)?;
    *bytes = rest;
    Some(Some(taken))
}
