//! Reads primitive types from a frame.

use bytes::{Buf, Bytes, TryGetError};
use kafka_protocol::protocol::StrBytes;
use klamm_model::{ByteReader, TopicId, VarintError};

use super::{DECODE_BYTES_PER_FRAME_BYTE, DECODE_SLACK_BYTES, Fault};

/// Memory for the first unknown tagged field of a struct, which allocates a node of a map.
const FIRST_TAG_BYTES: usize = 512;
/// Memory for each further unknown tagged field.
const FURTHER_TAG_BYTES: usize = 128;

/// The unread part of a frame, and the remaining budget for allocations.
#[derive(Clone, Debug)]
pub(crate) struct Reader {
    bytes: Bytes,
    budget_bytes: usize,
    flexible: bool,
}

impl Reader {
    /// Reads a frame with a budget that depends on its length. Starts with the older, non-flexible
    /// types.
    pub(crate) fn new(frame: Bytes) -> Self {
        let budget_bytes = DECODE_SLACK_BYTES + DECODE_BYTES_PER_FRAME_BYTE * frame.len();
        Self {
            bytes: frame,
            budget_bytes,
            flexible: false,
        }
    }

    /// Multiplies the budget.
    pub(crate) fn with_budget_times(mut self, factor: usize) -> Self {
        self.budget_bytes *= factor;
        self
    }

    /// Switches to compact strings, arrays and bytes, with tagged fields at the end of structs
    /// (KIP-482).
    pub(crate) fn set_flexible(&mut self, flexible: bool) {
        self.flexible = flexible;
    }

    /// The unread bytes.
    pub(crate) fn into_rest(self) -> Bytes {
        self.bytes
    }

    /// Subtracts `bytes` from the budget before they are allocated.
    pub(crate) fn charge(&mut self, bytes: usize) -> Result<(), Fault> {
        self.budget_bytes = self.budget_bytes.checked_sub(bytes).ok_or(Fault::Bloated)?;
        Ok(())
    }

    pub(crate) fn skip(&mut self, length: usize) -> Result<(), Fault> {
        // Splitting would count a reference to the frame for each field that is skipped.
        if self.bytes.len() < length {
            return Err(Fault::CutShort);
        }
        self.bytes.advance(length);
        Ok(())
    }

    pub(crate) fn boolean(&mut self) -> Result<bool, Fault> {
        Ok(self.int8()? != 0)
    }

    /// A signed integer of 8 bits.
    pub(crate) fn int8(&mut self) -> Result<i8, Fault> {
        Ok(self.bytes.try_get_i8()?)
    }

    pub(crate) fn int16(&mut self) -> Result<i16, Fault> {
        Ok(self.bytes.try_get_i16()?)
    }

    pub(crate) fn uint16(&mut self) -> Result<u16, Fault> {
        Ok(self.bytes.try_get_u16()?)
    }

    /// A signed integer of 32 bits.
    pub(crate) fn int32(&mut self) -> Result<i32, Fault> {
        Ok(self.bytes.try_get_i32()?)
    }

    pub(crate) fn int64(&mut self) -> Result<i64, Fault> {
        Ok(self.bytes.try_get_i64()?)
    }

    pub(crate) fn topic_id(&mut self) -> Result<TopicId, Fault> {
        Ok(TopicId::from_bytes(
            self.bytes.try_get_u128()?.to_be_bytes(),
        ))
    }

    /// An unsigned variable-length integer of at most 32 bits.
    pub(crate) fn unsigned(&mut self) -> Result<u32, Fault> {
        Ok(self.bytes.try_get_varint()?)
    }

    /// A nullable string.
    pub(crate) fn nullable_text(&mut self) -> Result<Option<StrBytes>, Fault> {
        let length = self.text_length()?;
        self.take_text(length)
    }

    /// A string.
    pub(crate) fn text(&mut self) -> Result<StrBytes, Fault> {
        self.nullable_text()?.ok_or(Fault::Length)
    }

    /// A nullable string with a 16-bit length, whatever the version: the client id in the header.
    pub(crate) fn nullable_text_of_16_bits(&mut self) -> Result<Option<StrBytes>, Fault> {
        let length = length_of(i64::from(self.int16()?))?;
        self.take_text(length)
    }

    /// Nullable bytes, shared with the frame.
    pub(crate) fn nullable_blob(&mut self) -> Result<Option<Bytes>, Fault> {
        match self.count()? {
            None => Ok(None),
            Some(length) => Ok(Some(self.bytes.try_split(length)?)),
        }
    }

    pub(crate) fn skip_text(&mut self) -> Result<(), Fault> {
        let length = self.text_length()?.unwrap_or(0);
        self.skip(length)
    }

    pub(crate) fn skip_blob(&mut self) -> Result<(), Fault> {
        let length = self.count()?.unwrap_or(0);
        self.skip(length)
    }

    /// The count of a nullable array. The frame may contain fewer elements.
    pub(crate) fn count(&mut self) -> Result<Option<usize>, Fault> {
        if self.flexible {
            return compact_length(self.unsigned()?);
        }
        length_of(i64::from(self.int32()?))
    }

    /// Reads an array whose elements take at least `wire_bytes_min` bytes each in the frame.
    pub(crate) fn array<T>(
        &mut self,
        wire_bytes_min: usize,
        element: impl FnMut(&mut Self) -> Result<T, Fault>,
    ) -> Result<Vec<T>, Fault> {
        self.nullable_array(wire_bytes_min, element)?
            .ok_or(Fault::Length)
    }

    /// Like [`array`](Self::array), for nullable arrays.
    pub(crate) fn nullable_array<T>(
        &mut self,
        wire_bytes_min: usize,
        mut element: impl FnMut(&mut Self) -> Result<T, Fault>,
    ) -> Result<Option<Vec<T>>, Fault> {
        let Some(count) = self.count()? else {
            return Ok(None);
        };
        if count > self.bytes.len() / wire_bytes_min {
            return Err(Fault::CutShort);
        }
        self.charge(count * size_of::<T>())?;
        let mut elements = Vec::with_capacity(count);
        for _ in 0..count {
            elements.push(element(self)?);
        }
        Ok(Some(elements))
    }

    /// Skips the tagged fields at the end of a struct in a flexible version. Subtracts them from
    /// the budget as if they were kept.
    pub(crate) fn skip_tags(&mut self) -> Result<(), Fault> {
        self.tags(|_, _| Ok(()))
    }

    /// Calls `known` for each tagged field, with a reader of its bytes.
    pub(crate) fn tags(
        &mut self,
        mut known: impl FnMut(u32, &mut Self) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        if !self.flexible {
            return Ok(());
        }
        let count = self.unsigned()?;
        for index in 0..count {
            let price = if index == 0 {
                FIRST_TAG_BYTES
            } else {
                FURTHER_TAG_BYTES
            };
            self.charge(price)?;
            let tag = self.unsigned()?;
            let length = self.unsigned()? as usize;
            let mut field = Self {
                bytes: self.bytes.try_split(length)?,
                budget_bytes: self.budget_bytes,
                flexible: true,
            };
            known(tag, &mut field)?;
            self.budget_bytes = field.budget_bytes;
        }
        Ok(())
    }

    fn text_length(&mut self) -> Result<Option<usize>, Fault> {
        if self.flexible {
            return compact_length(self.unsigned()?);
        }
        length_of(i64::from(self.int16()?))
    }

    fn take_text(&mut self, length: Option<usize>) -> Result<Option<StrBytes>, Fault> {
        let Some(length) = length else {
            return Ok(None);
        };
        StrBytes::from_utf8(self.bytes.try_split(length)?)
            .map(Some)
            .map_err(|_| Fault::Text)
    }
}

impl From<TryGetError> for Fault {
    fn from(_: TryGetError) -> Self {
        Self::CutShort
    }
}

impl From<VarintError> for Fault {
    fn from(error: VarintError) -> Self {
        match error {
            VarintError::Truncated => Self::CutShort,
            VarintError::TooLong => Self::Varint,
        }
    }
}

/// Decodes a length or count of the older types, where -1 means null.
fn length_of(length: i64) -> Result<Option<usize>, Fault> {
    match length {
        -1 => Ok(None),
        length => usize::try_from(length).map(Some).map_err(|_| Fault::Length),
    }
}

/// Decodes a length or count of the compact types: one more than the length, and 0 means null.
fn compact_length(length: u32) -> Result<Option<usize>, Fault> {
    Ok((length as usize).checked_sub(1))
}
