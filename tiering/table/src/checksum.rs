//! The checksum of a whole file, stored in its own footer under the name `klamm.checksum`.
//!
//! It reveals later changes to the file. While the checksum is computed, zeros stand in its place.

use std::ops::Range;

use klamm_tiering::{Crc64Nvme, Crc64NvmeDigest};
use parquet::file::metadata::KeyValue;

const NAME: &[u8] = b"klamm.checksum";
const ZEROS: &[u8; 16] = b"0000000000000000";

/// Whether a file is unchanged since it was written. Returns `true` for files from versions without
/// checksums.
pub fn is_whole(content: &[u8]) -> bool {
    let Some(range) = checksum_range(content) else {
        return true;
    };
    let mut digest = Crc64NvmeDigest::default();
    digest.add(&content[..range.start]);
    digest.add(ZEROS);
    digest.add(&content[range.end..]);
    digest.finish().to_string().as_bytes() == &content[range]
}

/// The footer entry with zeros in place of the checksum.
pub(crate) fn entry() -> KeyValue {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    KeyValue::new(text(NAME), text(ZEROS))
}

/// Replaces the zeros in a finished file with its checksum.
pub(crate) fn insert(content: &mut [u8]) {
    let range = checksum_range(content).expect("the footer has the entry");
    let checksum = Crc64Nvme::of(content).to_string();
    content[range].copy_from_slice(checksum.as_bytes());
}

/// The position of the checksum in a file. The footer is at the end of the file, and each text in
/// it follows two bytes: its field and its length.
fn checksum_range(content: &[u8]) -> Option<Range<usize>> {
    let name = content
        .windows(NAME.len())
        .rposition(|bytes| bytes == NAME)?;
    let start = name + NAME.len() + 2;
    let end = start + ZEROS.len();
    (end <= content.len()).then_some(start..end)
}
