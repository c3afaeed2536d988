//! Kafka's primitive types, for small records: big-endian numbers, and texts and byte strings
//! preceded by their length (two or four bytes, or a varint of the length plus one in flexible
//! versions).

use bytes::{Buf, BufMut, Bytes, BytesMut, TryGetError};
use klamm_model::{ByteReader, TopicId, VarintError};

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
        Ok(self.rest.try_get_i8()?)
    }

    pub(super) fn i16(&mut self) -> Result<i16, RecordError> {
        Ok(self.rest.try_get_i16()?)
    }

    pub(super) fn i32(&mut self) -> Result<i32, RecordError> {
        Ok(self.rest.try_get_i32()?)
    }

    pub(super) fn i64(&mut self) -> Result<i64, RecordError> {
        Ok(self.rest.try_get_i64()?)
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

    pub(super) fn nullable_bytes(&mut self) -> Result<Option<&'a [u8]>, RecordError> {
        match self.i32()? {
            -1 => Ok(None),
            length => self.take(length.into()).map(Some),
        }
    }

    pub(super) fn uuid(&mut self) -> Result<TopicId, RecordError> {
        Ok(TopicId::from_bytes(self.rest.try_get_u128()?.to_be_bytes()))
    }

    /// Reads an array. No capacity is reserved, since the count may be wrong.
    pub(super) fn array<T, C: FromIterator<T>>(
        &mut self,
        mut element: impl FnMut(&mut Self) -> Result<T, RecordError>,
    ) -> Result<C, RecordError> {
        let count = u32::try_from(self.i32()?).map_err(|_| RecordError::Malformed)?;
        (0..count).map(|_| element(self)).collect()
    }

    /// Reads a flexible array. Null counts as empty.
    pub(super) fn compact_array<T, C: FromIterator<T>>(
        &mut self,
        mut element: impl FnMut(&mut Self) -> Result<T, RecordError>,
    ) -> Result<C, RecordError> {
        let count = self.compact_length()?.unwrap_or(0);
        (0..count).map(|_| element(self)).collect()
    }

    /// Reads a flexible array of structures, and skips their tagged fields.
    pub(super) fn structures<T, C: FromIterator<T>>(
        &mut self,
        mut fields: impl FnMut(&mut Self) -> Result<T, RecordError>,
    ) -> Result<C, RecordError> {
        self.compact_array(|reader| reader.structure(&mut fields))
    }

    /// Reads a structure after a byte that says whether it is there.
    pub(super) fn nullable_structure<T>(
        &mut self,
        fields: impl FnOnce(&mut Self) -> Result<T, RecordError>,
    ) -> Result<Option<T>, RecordError> {
        (self.i8()? > 0).then(|| self.structure(fields)).transpose()
    }

    fn structure<T>(
        &mut self,
        fields: impl FnOnce(&mut Self) -> Result<T, RecordError>,
    ) -> Result<T, RecordError> {
        let value = fields(self)?;
        self.tagged_fields(|_, _| Ok(())).map(|()| value)
    }

    /// Reads the tagged fields at the end of a flexible structure, and decodes the one with tag 0.
    pub(super) fn first_tag<T>(
        &mut self,
        decode: impl Fn(&mut Self) -> Result<T, RecordError>,
    ) -> Result<Option<T>, RecordError> {
        let mut value = None;
        self.tagged_fields(|tag, bytes| {
            if tag == 0 {
                value = Some(decode(&mut Self::new(bytes))?);
            }
            Ok(())
        })?;
        Ok(value)
    }

    pub(super) fn compact_bytes(&mut self) -> Result<Bytes, RecordError> {
        let length = self.compact_length()?.ok_or(RecordError::Malformed)?;
        self.take(length).map(Bytes::copy_from_slice)
    }

    /// Reads the length of a flexible array or text, which is stored plus one; `None` means null.
    pub(super) fn compact_length(&mut self) -> Result<Option<i64>, RecordError> {
        Ok(i64::from(self.rest.try_get_varint()?)
            .checked_sub(1)
            .filter(|length| *length >= 0))
    }

    /// Reads the tagged fields at the end of a flexible structure, and passes the tag and bytes of
    /// each to `known`.
    pub(super) fn tagged_fields(
        &mut self,
        mut known: impl FnMut(u32, &'a [u8]) -> Result<(), RecordError>,
    ) -> Result<(), RecordError> {
        for _ in 0..self.rest.try_get_varint()? {
            let tag = self.rest.try_get_varint()?;
            let size = self.rest.try_get_varint()?;
            known(tag, self.take(size.into())?)?;
        }
        Ok(())
    }

    fn text(&mut self, length: i64) -> Result<String, RecordError> {
        let bytes = self.take(length)?;
        std::str::from_utf8(bytes)
            .map(str::to_owned)
            .map_err(|_| RecordError::Malformed)
    }

    fn take(&mut self, length: i64) -> Result<&'a [u8], RecordError> {
        let length = usize::try_from(length).map_err(|_| RecordError::Malformed)?;
        Ok(self.rest.try_split(length)?)
    }
}

impl From<TryGetError> for RecordError {
    fn from(_: TryGetError) -> Self {
        Self::Truncated
    }
}

impl From<VarintError> for RecordError {
    fn from(error: VarintError) -> Self {
        match error {
            VarintError::Truncated => Self::Truncated,
            VarintError::TooLong => Self::Malformed,
        }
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
        self.compact_bytes(text.as_bytes());
    }

    pub(super) fn compact_nullable_string(&mut self, text: Option<&str>) {
        match text {
            Some(text) => self.compact_string(text),
            None => self.compact_length(None),
        }
    }

    pub(super) fn compact_bytes(&mut self, bytes: &[u8]) {
        self.compact_length(Some(bytes.len()));
        self.bytes.put_slice(bytes);
    }

    pub(super) fn uuid(&mut self, id: TopicId) {
        self.bytes.put_slice(id.as_bytes());
    }

    pub(super) fn array<T>(
        &mut self,
        elements: impl ExactSizeIterator<Item = T>,
        mut write: impl FnMut(&mut Self, T),
    ) {
        self.i32(i32::try_from(elements.len()).expect("a record is smaller than 2 GiB"));
        elements.for_each(|element| write(self, element));
    }

    pub(super) fn compact_array<T>(
        &mut self,
        elements: impl ExactSizeIterator<Item = T>,
        mut write: impl FnMut(&mut Self, T),
    ) {
        self.compact_length(Some(elements.len()));
        elements.for_each(|element| write(self, element));
    }

    pub(super) fn compact_strings<'a>(&mut self, texts: impl ExactSizeIterator<Item = &'a String>) {
        self.compact_array(texts.map(String::as_str), Self::compact_string);
    }

    /// Writes a flexible array of structures without tagged fields.
    pub(super) fn structures<T>(
        &mut self,
        elements: impl ExactSizeIterator<Item = T>,
        mut fields: impl FnMut(&mut Self, T),
    ) {
        self.compact_array(elements, |writer, element| {
            fields(writer, element);
            writer.no_tagged_fields();
        });
    }

    pub(super) fn nullable_structure<T>(
        &mut self,
        value: Option<T>,
        fields: impl FnOnce(&mut Self, T),
    ) {
        let Some(value) = value else {
            return self.i8(-1);
        };
        self.i8(1);
        fields(self, value);
        self.no_tagged_fields();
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

    /// Ends a flexible structure whose only tagged field has tag 0. `None` omits it.
    pub(super) fn first_tag<T>(&mut self, value: Option<T>, write: impl FnOnce(&mut Self, T)) {
        let field = value.map(|value| {
            let bytes = BytesMut::new();
            let mut field = Self { bytes };
            write(&mut field, value);
            field.bytes
        });
        self.tagged_fields(&[(0, field.as_deref())]);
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
