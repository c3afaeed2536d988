//! Checked reads from the front of a byte string, for all binary formats.
//!
//! [`Buf`] reads numbers with `try_get_u32` and the like. [`ByteReader`] adds what it lacks. Nothing
//! here allocates or panics, so a damaged length costs nothing. An error enum that implements
//! `From<TryGetError>` can use all of these with `?`.

use bytes::{Buf, Bytes, TryGetError};

/// Why a variable-length integer cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VarintError {
    /// The bytes end within the number.
    Truncated,
    /// The number has more than 32 bits.
    TooLong,
}

/// Bytes whose parts can be taken without copying them.
pub trait ByteReader: Buf + Sized {
    /// Takes the next `length` bytes.
    fn try_split(&mut self, length: usize) -> Result<Self, TryGetError>;

    /// Takes the next `N` bytes.
    fn try_get_array<const N: usize>(&mut self) -> Result<[u8; N], TryGetError> {
        let mut array = [0; N];
        self.try_copy_to_slice(&mut array)?;
        Ok(array)
    }

    /// Takes a big-endian `u16`, then as many bytes.
    fn try_split_u16(&mut self) -> Result<Self, TryGetError> {
        let length = self.try_get_u16()?;
        self.try_split(length.into())
    }

    /// Takes a big-endian `u32`, then as many bytes.
    fn try_split_u32(&mut self) -> Result<Self, TryGetError> {
        let length = self.try_get_u32()?;
        self.try_split(length as usize)
    }

    /// Takes an unsigned variable-length integer: 7 bits in each byte, the lowest first.
    fn try_get_varint(&mut self) -> Result<u32, VarintError> {
        let mut value = 0;
        for shift in (0..32).step_by(7) {
            let byte = self.try_get_u8().map_err(|_| VarintError::Truncated)?;
            if shift == 28 && byte > 0x0f {
                break;
            }
            value |= u32::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(VarintError::TooLong)
    }
}

impl ByteReader for &[u8] {
    #[inline]
    fn try_split(&mut self, length: usize) -> Result<Self, TryGetError> {
        check(self.len(), length)?;
        let (taken, rest) = self.split_at(length);
        *self = rest;
        Ok(taken)
    }
}

impl ByteReader for Bytes {
    #[inline]
    fn try_split(&mut self, length: usize) -> Result<Self, TryGetError> {
        check(self.len(), length)?;
        Ok(self.split_to(length))
    }
}

#[inline]
fn check(available: usize, requested: usize) -> Result<(), TryGetError> {
    if available < requested {
        return Err(TryGetError {
            requested,
            available,
        });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_length_beyond_the_end_is_an_error() {
        let mut slice: &[u8] = &[0, 2, 7, 8, 0, 0, 0, 2, 9];
        let mut shared = Bytes::copy_from_slice(slice);
        assert_eq!(slice.try_split_u16(), Ok(&[7, 8][..]));
        assert_eq!(shared.try_split_u16().as_deref(), Ok(&[7, 8][..]));
        assert!(slice.try_split_u32().is_err() && shared.try_split_u32().is_err());
        assert!(slice.try_get_array::<2>().is_err());
        assert_eq!(slice.try_get_array(), Ok([9]));
    }

    #[test]
    fn a_varint_has_at_most_32_bits() {
        let read = |mut bytes: &[u8]| bytes.try_get_varint();
        assert_eq!(read(&[0xac, 0x02]), Ok(300));
        assert_eq!(read(&[0xff, 0xff, 0xff, 0xff, 0x0f]), Ok(u32::MAX));
        assert_eq!(
            read(&[0xff, 0xff, 0xff, 0xff, 0x10]),
            Err(VarintError::TooLong)
        );
        assert_eq!(read(&[0x80; 6]), Err(VarintError::TooLong));
        assert_eq!(read(&[0x80]), Err(VarintError::Truncated));
    }
}
