//! Deletion vectors, in which format version 3 lists the deleted rows of a file. Source: "Puffin Spec",
//! `deletion-vector-v1`.
//!
//! ```text
//! length (4 bytes) | magic (4 bytes) | Roaring bitmap of 64 bits | CRC-32 of magic and bitmap (4 bytes)
//! ```

use roaring::RoaringTreemap;

const MAGIC: &[u8] = &[0xd1, 0xd3, 0x39, 0x64];

/// The positions of the deleted rows; `None` if the vector is damaged.
pub(crate) fn read(blob: &[u8]) -> Option<RoaringTreemap> {
    let (_length, rest) = blob.split_first_chunk::<4>()?;
    let (checked, checksum) = rest.split_last_chunk::<4>()?;
    if crc32fast::hash(checked).to_be_bytes() != *checksum {
        return None;
    }
    RoaringTreemap::deserialize_from(checked.strip_prefix(MAGIC)?).ok()
}
