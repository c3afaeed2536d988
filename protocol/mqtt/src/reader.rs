//! Reads the fields of one packet.

use crate::Violation;
use crate::frame::variable_integer;

const TRUNCATED: Violation = Violation::malformed("a field is longer than its packet");

/// The unread part of a packet.
pub(crate) struct Reader<'a>(pub(crate) &'a [u8]);

impl<'a> Reader<'a> {
    pub(crate) fn take(&mut self, bytes: usize) -> Result<&'a [u8], Violation> {
        self.0.split_off(..bytes).ok_or(TRUNCATED)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], Violation> {
        Ok(self.take(N)?.try_into().expect("that many were taken"))
    }

    pub(crate) fn u8(&mut self) -> Result<u8, Violation> {
        self.array().map(u8::from_be_bytes)
    }

    pub(crate) fn u16(&mut self) -> Result<u16, Violation> {
        self.array().map(u16::from_be_bytes)
    }

    pub(crate) fn u32(&mut self) -> Result<u32, Violation> {
        self.array().map(u32::from_be_bytes)
    }

    pub(crate) fn variable_integer(&mut self) -> Result<usize, Violation> {
        let (value, bytes) = variable_integer(self.0)?.ok_or(TRUNCATED)?;
        self.take(bytes)?;
        Ok(value)
    }

    pub(crate) fn packet_id(&mut self) -> Result<u16, Violation> {
        match self.u16()? {
            0 => Err(Violation::protocol_error(
                "a packet identifier must not be 0",
            )),
            id => Ok(id),
        }
    }

    pub(crate) fn binary(&mut self) -> Result<&'a [u8], Violation> {
        let length = self.u16()?;
        self.take(length.into())
    }

    pub(crate) fn text(&mut self) -> Result<&'a str, Violation> {
        let text = std::str::from_utf8(self.binary()?).ok();
        let text = text.filter(|text| !text.contains('\0'));
        text.ok_or(Violation::malformed(
            "a string is not UTF-8, or contains U+0000",
        ))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn end(self) -> Result<(), Violation> {
        if self.is_empty() {
            Ok(())
        } else {
            Err(Violation::malformed("a packet is longer than its fields"))
        }
    }
}
