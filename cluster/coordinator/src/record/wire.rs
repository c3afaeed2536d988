//! Kafka's primitive types, for small records: big-endian numbers, and texts and byte strings
//! preceded by their length (two or four bytes, or a varint of the length plus one in flexible
//! versions).

use bytes::{BufMut, Bytes, BytesMut};
use klamm_model::TopicId;

use super::RecordError;

/// The longest text that a two-byte length allows, in bytes.
pub const STRING_LENGTH_MAX: usize = i16::MAX as usize;

/// Reads values from the start of a byte slice. Lengths are checked against the available bytes
/// before anything is copied.
pub(super) struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes }
    }

    pub(super) fn i8(&mut self) -> Result<i8, RecordError> {
        Ok(i8::from_be_bytes(self.array()?))
    }

    pub(super) fn i16(&mut self) -> Result<i16, RecordError> {
        Ok(i16::from_be_bytes(self.array()?))
    }

    pub(super) fn i32(&mut self) -> Result<i32, RecordError> {
        Ok(i32::from_be_bytes(self.array()?))
    }

    pub(super) fn i64(&mut self) -> Result<i64, RecordError> {
        Ok(i64::from_be_bytes(self.array()?))
    }

    /// Reads a text that must not be null.
    pub(super) fn string(&mut self) -> Result<String, RecordError> {
        self.nullable_string()?.ok_or(RecordError::Malformed)
    }

    pub(super) fn nullable_string(&mut self) -> Result<Option<String>, RecordError> {
        match self.i16()? {
            -1 => Ok(None),
            length => self.text(length.into()).map(Some),
        }
    }

    pub(super) fn compact_string(&mut self) -> Result<String, RecordError> {
        self.compact_nullable_string()?
            .ok_or(RecordError::Malformed)
    }

    pub(super) fn compact_nullable_string(&mut self) -> Result<Option<String>, RecordError> {
        match self.compact_length()? {
            None => Ok(None),
            Some(length) => self.text(length).map(Some),
        }
    }

    pub(super) fn bytes(&mut self) -> Result<Bytes, RecordError> {
        let length = self.i32()?;
        self.take(length.into()).map(Bytes::copy_from_slice)
    }

    pub(super) fn compact_bytes(&mut self) -> Result<Bytes, RecordError> {
        let length = self.compact_length()?.ok_or(RecordError::Malformed)?;
        self.take(length).map(Bytes::copy_from_slice)
    }

    /// Reads the length of a flexible array or text, which is stored plus one; `None` means null.
    pub(super) fn compact_length(&mut self) -> Result<Option<i64>, RecordError> {
        Ok(i64::from(self.unsigned_varint()?)
            .checked_sub(1)
            .filter(|length| *length >= 0))
    }

    /// Reads the tagged fields at the end of a flexible structure, and passes the tag and bytes of
    /// each to `known`.
    pub(super) fn tagged_fields(
        &mut self,
        mut known: impl FnMut(u32, &[u8]) -> Result<(), RecordError>,
    ) -> Result<(), RecordError> {
        for _ in 0..self.unsigned_varint()? {
            let tag = self.unsigned_varint()?;
            let size = self.unsigned_varint()?;
            known(tag, self.take(size.into())?)?;
        }
        Ok(())
    }

    fn unsigned_varint(&mut self) -> Result<u32, RecordError> {
        let mut value: u32 = 0;
        for shift in (0..32).step_by(7) {
            let [byte] = self.array()?;
            value |= u32::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(RecordError::Malformed)
    }

    fn text(&mut self, length: i64) -> Result<String, RecordError> {
        let bytes = self.take(length)?;
        std::str::from_utf8(bytes)
            .map(str::to_owned)
            .map_err(|_| RecordError::Malformed)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], RecordError> {
        let (array, rest) = self
            .rest
            .split_first_chunk()
            .ok_or(RecordError::Truncated)?;
        self.rest = rest;
        Ok(*array)
    }

    fn take(&mut self, length: i64) -> Result<&'a [u8], RecordError> {
        let length = usize::try_from(length).map_err(|_| RecordError::Malformed)?;
        let (taken, rest) = self
            .rest
            .split_at_checked(length)
            .ok_or(RecordError::Truncated)?;
        self.rest = rest;
        Ok(taken)
    }
}

/// Appends values to a buffer.
pub(super) struct Writer {
    bytes: BytesMut,
}

impl Writer {
    /// Starts with two bytes: the kind of a key, or the version of a value.
    pub(super) fn new(version: i16) -> Self {
        let mut bytes = BytesMut::new();
        bytes.put_i16(version);
        Self { bytes }
    }

    pub(super) fn finish(self) -> Bytes {
        self.bytes.freeze()
    }

    pub(super) fn i8(&mut self, number: i8) {
        self.bytes.put_i8(number);
    }

    pub(super) fn i16(&mut self, number: i16) {
        self.bytes.put_i16(number);
    }

    pub(super) fn i32(&mut self, number: i32) {
        self.bytes.put_i32(number);
    }

    pub(super) fn i64(&mut self, number: i64) {
        self.bytes.put_i64(number);
    }

    pub(super) fn string(&mut self, text: &str) {
        let length = i16::try_from(text.len()).expect("the text's length was checked");
        self.bytes.put_i16(length);
        self.bytes.put_slice(text.as_bytes());
    }

    pub(super) fn nullable_string(&mut self, text: Option<&str>) {
        match text {
            Some(text) => self.string(text),
            None => self.bytes.put_i16(-1),
        }
    }

    pub(super) fn bytes(&mut self, bytes: &[u8]) {
        let length = i32::try_from(bytes.len()).expect("a request is smaller than 2 GiB");
        self.bytes.put_i32(length);
        self.bytes.put_slice(bytes);
    }

    pub(super) fn compact_string(&mut self, text: &str) {
        let length = u32::try_from(text.len()).expect("a request is smaller than 2 GiB");
        self.unsigned_varint(length + 1);
        self.bytes.put_slice(text.as_bytes());
    }

    /// Starts a flexible array; `None` writes null.
    pub(super) fn compact_length(&mut self, length: Option<usize>) {
        let length = length.map_or(0, |length| length + 1);
        self.unsigned_varint(u32::try_from(length).expect("a record is smaller than 2 GiB"));
    }

    /// Ends a flexible structure that has no tagged fields.
    pub(super) fn no_tagged_fields(&mut self) {
        self.unsigned_varint(0);
    }

    /// Ends a flexible structure that has one tagged field, a UUID with tag 0.
    pub(super) fn one_tagged_uuid(&mut self, id: TopicId) {
        self.tagged_fields(&[(0, Some(id.as_bytes()))]);
    }

    /// Ends a flexible structure with tagged fields, sorted by tag. Fields that are `None` have
    /// their default value and are omitted.
    pub(super) fn tagged_fields(&mut self, fields: &[(u32, Option<&[u8]>)]) {
        let fields = fields
            .iter()
            .filter_map(|(tag, bytes)| Some((*tag, (*bytes)?)));
        let count = fields.clone().count();
        self.unsigned_varint(u32::try_from(count).expect("there are few tagged fields"));
        for (tag, bytes) in fields {
            self.unsigned_varint(tag);
            self.unsigned_varint(u32::try_from(bytes.len()).expect("tagged fields are short"));
            self.bytes.put_slice(bytes);
        }
    }

    fn unsigned_varint(&mut self, mut value: u32) {
        while value > 0x7f {
            self.bytes.put_u8((value as u8 & 0x7f) | 0x80);
            value >>= 7;
        }
        self.bytes.put_u8(value as u8);
    }
}
