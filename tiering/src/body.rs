//! The content of a new object: it has a known size, and is read piece by piece.
//!
//! A segment may be larger than the memory that a broker can spare. A store therefore reads a piece
//! when it can send it, and reads the same piece again if it has to retry.

use std::io;
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;

use crate::object_store::StoreError;

/// Size of a piece in bytes.
pub const PIECE_BYTES: u64 = 8 * 1024 * 1024;

/// The content of a new object. It never changes.
pub trait ObjectBody: Send + Sync {
    /// The size in bytes.
    fn size_bytes(&self) -> u64;

    /// Counts bytes that a store is about to read against a rate limit. Returns how long it has to wait first.
    fn pause_before(&self, _size_bytes: u64) -> Duration {
        Duration::ZERO
    }

    /// Reads exactly the bytes in `range`, which must be within the size.
    ///
    /// This may wait for a disk, so stores must call it on a thread where it blocks nobody else.
    ///
    /// # Errors
    /// The bytes cannot be read.
    fn read(&self, range: Range<u64>) -> io::Result<Bytes>;
}

impl ObjectBody for Bytes {
    fn size_bytes(&self) -> u64 {
        self.len() as u64
    }

    fn read(&self, range: Range<u64>) -> io::Result<Bytes> {
        let position = |at: u64| usize::try_from(at).map_err(io::Error::other);
        Ok(self.slice(position(range.start)?..position(range.end)?))
    }
}

/// Reads a piece of a body.
///
/// # Errors
/// [`StoreError::Unreadable`] if the body cannot provide it.
pub fn read_piece(body: &dyn ObjectBody, range: Range<u64>) -> Result<Bytes, StoreError> {
    let unreadable = |reason| StoreError::Unreadable { reason };
    let piece = body.read(range.clone());
    let piece = piece.map_err(|error| unreadable(error.to_string()))?;
    if piece.len() as u64 != range.end - range.start {
        let found = piece.len();
        return Err(unreadable(format!(
            "the body ends early range={range:?} found={found}"
        )));
    }
    Ok(piece)
}

/// Divides `size_bytes` into consecutive ranges of at most `piece_bytes`.
pub fn pieces(size_bytes: u64, piece_bytes: u64) -> impl Iterator<Item = Range<u64>> {
    let count = size_bytes.div_ceil(piece_bytes);
    (0..count).map(move |piece| {
        let start = piece * piece_bytes;
        start..size_bytes.min(start + piece_bytes)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_cover_the_body_without_gaps() {
        let of = |size, piece| pieces(size, piece).collect::<Vec<_>>();
        assert_eq!(of(0, 4), Vec::<Range<u64>>::new());
        assert_eq!(of(4, 4), vec![0..4; 1]);
        assert_eq!(of(9, 4), [0..4, 4..8, 8..9]);
    }

    #[test]
    fn a_body_shorter_than_its_size_is_refused() {
        struct ShortBody;
        impl ObjectBody for ShortBody {
            fn size_bytes(&self) -> u64 {
                10
            }
            fn read(&self, _: Range<u64>) -> io::Result<Bytes> {
                Ok(Bytes::from_static(b"123"))
            }
        }
        let read = read_piece(&ShortBody, 0..10);
        assert!(
            matches!(read, Err(StoreError::Unreadable { .. })),
            "{read:?}"
        );
    }
}
