//! The journal's file format: a file header, then frames.
//!
//! ```text
//! header, 16 bytes:  0 "KLAMMJNL"   8 version u32   12 CRC-32 u32 of bytes 0..12
//! frame:             0 length u32   of the payload
//!                    4 durable u64  bytes of the file known to be synced when it was written
//!                   12 CRC-32 u32   of bytes 0..12
//!                   16 CRC-32 u32   of the payload
//!                   20 payload
//! ```
//! All numbers are big-endian. The frame header has its own checksum, so that an unfinished last
//! write (the header is valid, but the payload is incomplete) can be distinguished from damage.
//! After a power loss, `durable` distinguishes damaged bytes from bytes that were never synced.

use std::io::{self, IoSlice};
use std::path::Path;

use bytes::{Buf, BufMut};

use crate::disk::{DiskError, DiskFile, Mapping};

const MAGIC: &[u8; 8] = b"KLAMMJNL";
const VERSION: u32 = 1;
pub(super) const FILE_HEADER_BYTES: usize = 16;
const FRAME_HEADER_BYTES: usize = 20;

/// Largest payload. A membership entry with many replicas takes a few hundred bytes. A log that was
/// installed as a copy is one record, with 29 bytes for each change of leader.
pub(crate) const PAYLOAD_BYTES_MAX: usize = 16 << 20;

/// The result of reading a journal.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Scan {
    /// The file was created but never written.
    Empty,
    /// All frames are valid.
    Whole,
    /// The frames are valid up to `position`.
    Damaged {
        /// End of the last valid frame.
        position: u64,
        /// Number of bytes known to be durable, according to the frames before and after the
        /// damage.
        durable: u64,
        /// Whether the damage looks like a write that was interrupted by the end of the process.
        unfinished: bool,
    },
    /// The file is not a journal.
    Foreign,
}

/// Writes the file header.
pub(super) fn put_file_header(bytes: &mut Vec<u8>) {
    bytes.put_slice(MAGIC);
    bytes.put_u32(VERSION);
    bytes.put_u32(crc32fast::hash(&bytes[..12]));
}

/// Writes a frame around the payload that `fill` appends.
pub(super) fn encode(bytes: &mut Vec<u8>, durable: u64, fill: impl FnOnce(&mut Vec<u8>)) {
    let at = bytes.len();
    bytes.put_bytes(0, FRAME_HEADER_BYTES);
    fill(bytes);
    let length = bytes.len() - at - FRAME_HEADER_BYTES;
    assert!(
        length <= PAYLOAD_BYTES_MAX,
        "a journal record fits into a frame"
    );
    let mut header = [0; FRAME_HEADER_BYTES];
    let mut fields = &mut header[..];
    fields.put_u32(length as u32);
    fields.put_u64(durable);
    let summed = crc32fast::hash(&header[..12]);
    let mut fields = &mut header[12..];
    fields.put_u32(summed);
    fields.put_u32(crc32fast::hash(&bytes[at + FRAME_HEADER_BYTES..]));
    bytes[at..at + FRAME_HEADER_BYTES].copy_from_slice(&header);
}

/// Calls `each` with every payload up to the first damage. `each` returns whether it could decode
/// the payload.
pub(super) fn scan(bytes: &[u8], mut each: impl FnMut(&[u8]) -> bool) -> Scan {
    match read_file_header(bytes) {
        FileHeader::Valid => {}
        FileHeader::Missing => return Scan::Empty,
        FileHeader::Invalid => return Scan::Foreign,
    }
    let mut position = FILE_HEADER_BYTES;
    let mut durable = 0;
    while position < bytes.len() {
        let Ok(frame) = read_frame(&bytes[position..]) else {
            break;
        };
        if !each(frame.payload) {
            return Scan::Foreign;
        }
        durable = durable.max(frame.durable);
        position += FRAME_HEADER_BYTES + frame.payload.len();
    }
    if position == bytes.len() {
        return Scan::Whole;
    }
    let unfinished = matches!(read_frame(&bytes[position..]), Err(FrameDefect::Unfinished));
    Scan::Damaged {
        position: position as u64,
        durable: durable.max(durable_after(&bytes[position + 1..])),
        unfinished,
    }
}

/// Whether a file that begins with these bytes is not a journal.
pub(super) fn is_foreign(beginning: &[u8]) -> bool {
    matches!(read_file_header(beginning), FileHeader::Invalid)
}

enum FileHeader {
    Missing,
    Valid,
    Invalid,
}

fn read_file_header(bytes: &[u8]) -> FileHeader {
    if bytes.iter().all(|byte| *byte == 0) {
        // The file was created but not written, or only its length reached the disk. Nothing is
        // lost: a journal is synced before it gets its name.
        return FileHeader::Missing;
    }
    let Some(start) = bytes.get(..FILE_HEADER_BYTES) else {
        return FileHeader::Invalid;
    };
    let right = &start[..8] == MAGIC
        && start[8..12] == VERSION.to_be_bytes()
        && start[12..] == crc32fast::hash(&start[..12]).to_be_bytes();
    if right {
        FileHeader::Valid
    } else {
        FileHeader::Invalid
    }
}

struct Frame<'a> {
    durable: u64,
    payload: &'a [u8],
}

enum FrameDefect {
    /// The bytes end before the frame does.
    Unfinished,
    Damaged,
}

fn read_frame(bytes: &[u8]) -> Result<Frame<'_>, FrameDefect> {
    let Some((header, rest)) = bytes.split_at_checked(FRAME_HEADER_BYTES) else {
        return Err(FrameDefect::Unfinished);
    };
    let mut fields = header;
    let length = fields.get_u32() as usize;
    let durable = fields.get_u64();
    let header_sum = fields.get_u32();
    let payload_sum = fields.get_u32();
    if header_sum != crc32fast::hash(&header[..12]) || length > PAYLOAD_BYTES_MAX {
        return Err(FrameDefect::Damaged);
    }
    let Some(payload) = rest.get(..length) else {
        return Err(FrameDefect::Unfinished);
    };
    if payload_sum != crc32fast::hash(payload) {
        return Err(FrameDefect::Damaged);
    }
    Ok(Frame { durable, payload })
}

/// The largest `durable` field of any frame after the damage.
fn durable_after(bytes: &[u8]) -> u64 {
    (0..bytes.len().saturating_sub(FRAME_HEADER_BYTES - 1))
        .filter_map(|position| read_frame(&bytes[position..]).ok())
        .map(|frame| frame.durable)
        .max()
        .unwrap_or(0)
}

/// Placeholder for the journal's file until the first one is written.
#[derive(Debug)]
pub(super) struct NoFile;

impl NoFile {
    fn refuse<T>() -> Result<T, DiskError> {
        let source = io::Error::new(io::ErrorKind::Unsupported, "no file yet");
        Err(DiskError::new("use", Path::new("journal"), source))
    }
}

impl DiskFile for NoFile {
    fn write_at(&self, _: &mut [IoSlice<'_>], _: u64) -> Result<(), DiskError> {
        Self::refuse()
    }
    fn read_at(&self, _: &mut [u8], _: u64) -> Result<usize, DiskError> {
        Self::refuse()
    }
    fn read_at_once(&self, _: &mut [u8], _: u64) -> Result<Option<usize>, DiskError> {
        Self::refuse()
    }
    fn sync_data(&self) -> Result<(), DiskError> {
        Self::refuse()
    }
    fn truncate(&self, _: u64) -> Result<(), DiskError> {
        Self::refuse()
    }
    fn allocate(&self, _: u64, _: u64) -> Result<(), DiskError> {
        Self::refuse()
    }
    fn length(&self) -> Result<u64, DiskError> {
        Self::refuse()
    }
    fn map_read_only(&self, _: usize) -> Result<Mapping, DiskError> {
        Self::refuse()
    }
}
