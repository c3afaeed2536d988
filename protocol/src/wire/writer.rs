//! Appends primitive types to a buffer.

use bytes::Bytes;
use klamm_model::TopicId;

/// A message that is being written: own bytes, with shared bytes in between.
#[derive(Debug)]
pub(crate) struct Writer {
    bytes: Vec<u8>,
    /// Each with the number of own bytes before it.
    shared: Vec<(usize, Bytes)>,
    flexible: bool,
}

/// Buffer size for a tagged field.
const TAG_BYTES: usize = 32;

impl Writer {
    /// Up to this size, a message in one piece costs less than the copy of its records.
    pub(crate) const COPIED_BYTES_MAX: usize = 4 << 10;

    /// Creates a buffer for `capacity` bytes. `flexible` selects the compact types (KIP-482).
    pub(crate) fn new(capacity: usize, flexible: bool) -> Self {
        Self {
            bytes: Vec::with_capacity(capacity),
            shared: Vec::new(),
            flexible,
        }
    }

    /// Switches to or from compact types, because headers and bodies can differ.
    #[cfg(any(test, feature = "sample"))]
    pub(crate) fn set_flexible(&mut self, flexible: bool) {
        self.flexible = flexible;
    }

    /// The buffer, for encoders outside of this crate.
    pub(crate) fn buffer(&mut self) -> &mut Vec<u8> {
        &mut self.bytes
    }

    /// Appends bytes without copying them, unless the message is small.
    pub(crate) fn shared(&mut self, bytes: &Bytes) {
        match self.bytes.len() + bytes.len() <= Self::COPIED_BYTES_MAX {
            true => self.raw(bytes),
            false => self.shared.push((self.bytes.len(), bytes.clone())),
        }
    }

    /// How many bytes were not copied.
    pub(crate) fn shared_bytes(&self) -> usize {
        self.shared.iter().map(|(_, bytes)| bytes.len()).sum()
    }

    /// Finishes a frame. Returns its first piece and the others. The caller has reserved the first
    /// four bytes for the length field, which is set here.
    pub(crate) fn into_frame(mut self) -> (Bytes, Vec<Bytes>) {
        let size = self.bytes.len() + self.shared_bytes();
        let length = i32::try_from(size - 4).expect("answers are smaller than 2 GiB");
        self.bytes[..4].copy_from_slice(&length.to_be_bytes());
        let mut own = Bytes::from(self.bytes);
        let Some(&(mut taken, _)) = self.shared.first() else {
            return (own, Vec::new());
        };
        let first = own.split_to(taken);
        let mut rest = Vec::with_capacity(2 * self.shared.len());
        for (position, shared) in self.shared {
            rest.extend([own.split_to(position - taken), shared]);
            taken = position;
        }
        rest.push(own);
        rest.retain(|piece| !piece.is_empty());
        (first, rest)
    }

    pub(crate) fn boolean(&mut self, value: bool) {
        self.bytes.push(u8::from(value));
    }

    pub(crate) fn int8(&mut self, value: i8) {
        self.raw(&value.to_be_bytes());
    }

    pub(crate) fn int16(&mut self, value: i16) {
        self.raw(&value.to_be_bytes());
    }

    pub(crate) fn int32(&mut self, value: i32) {
        self.raw(&value.to_be_bytes());
    }

    pub(crate) fn int64(&mut self, value: i64) {
        self.raw(&value.to_be_bytes());
    }

    pub(crate) fn topic_id(&mut self, value: TopicId) {
        self.raw(value.as_bytes());
    }

    #[inline]
    pub(crate) fn raw(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    pub(crate) fn unsigned(&mut self, mut value: u32) {
        while value >= 0x80 {
            self.bytes.push(value as u8 | 0x80);
            value >>= 7;
        }
        self.bytes.push(value as u8);
    }

    /// Writes a string. It must not be longer than `i16::MAX` bytes.
    pub(crate) fn text(&mut self, text: &str) {
        if self.flexible {
            self.compact_length(text.len());
        } else {
            let length = i16::try_from(text.len()).expect("strings sent by Klamm are short");
            self.int16(length);
        }
        self.raw(text.as_bytes());
    }

    pub(crate) fn nullable_text(&mut self, text: Option<&str>) {
        match text {
            Some(text) => self.text(text),
            None if self.flexible => self.unsigned(0),
            None => self.int16(-1),
        }
    }

    /// Writes a nullable string that a client may have chosen, and that a newer version may have let exceed `i16::MAX` bytes.
    pub(crate) fn shortened_text(&mut self, text: Option<&str>) {
        let shortened = text.map(|text| &text[..text.floor_char_boundary(i16::MAX as usize)]);
        self.nullable_text(shortened);
    }

    /// Writes the count of an array, or the length of bytes.
    pub(crate) fn count(&mut self, count: usize) {
        if self.flexible {
            self.compact_length(count);
        } else {
            self.int32(i32::try_from(count).expect("messages are smaller than 2 GiB"));
        }
    }

    /// Writes a null array or null bytes.
    pub(crate) fn null(&mut self) {
        if self.flexible {
            self.unsigned(0);
        } else {
            self.int32(-1);
        }
    }

    /// Writes an array.
    pub(crate) fn array<T>(&mut self, elements: &[T], mut element: impl FnMut(&mut Self, &T)) {
        self.count(elements.len());
        for each in elements {
            element(self, each);
        }
    }

    /// Ends a struct without tagged fields.
    pub(crate) fn no_tags(&mut self) {
        if self.flexible {
            self.unsigned(0);
        }
    }

    /// Writes a tagged field. The caller has written the number of fields, and writes them in
    /// ascending order of their tags.
    pub(crate) fn tag(&mut self, tag: u32, content: impl FnOnce(&mut Self)) {
        let mut field = Self::new(TAG_BYTES, true);
        content(&mut field);
        self.unsigned(tag);
        self.unsigned(u32::try_from(field.bytes.len()).expect("tagged fields are small"));
        self.raw(&field.bytes);
    }

    fn compact_length(&mut self, length: usize) {
        self.unsigned(u32::try_from(length + 1).expect("messages are smaller than 2 GiB"));
    }
}
