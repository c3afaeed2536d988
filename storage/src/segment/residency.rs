//! Checks which parts of a segment are in memory, and loads the others.
//!
//! Touching a page of a mapping that is not in memory blocks until the disk has delivered it, and
//! ends the process if the disk fails. So each reader checks first. If bytes are missing, readers
//! that may block load them; others get [`ColdRange`].

use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use klamm_model::Offset;

use crate::disk::{DiskError, DiskFile, Mapping};

/// Whether a reader may block on the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WaitPolicy {
    /// The reader may block: missing bytes are loaded.
    Here,
    /// The reader may not block: missing bytes are reported as [`TryLoadError::Cold`], to be loaded
    /// on another thread.
    Elsewhere,
}

/// Why bytes could not be read.
#[derive(Debug)]
pub(crate) enum TryLoadError {
    /// The bytes are not in memory. Only for readers that may not [block](WaitPolicy::Elsewhere).
    Cold(ColdRange),
    /// The disk failed to read the bytes.
    Failed(DiskError),
}

/// For readers that may block. They never get [`TryLoadError::Cold`].
impl From<TryLoadError> for DiskError {
    fn from(error: TryLoadError) -> Self {
        match error {
            TryLoadError::Failed(error) => error,
            TryLoadError::Cold(cold) => {
                Self::new("read", &cold.path, std::io::ErrorKind::WouldBlock.into())
            }
        }
    }
}

/// Bytes that are not in memory. Any thread can load them.
#[derive(Clone, Debug)]
pub(crate) struct ColdRange {
    path: PathBuf,
    bytes: Bytes,
}

#[derive(Clone, Debug)]
enum Bytes {
    /// A range of the mapping of the segment with this base offset.
    Mapped(Offset, Mapping, Range<usize>),
    /// The first bytes of an index, up to a length. Indexes are small, and a search jumps to all
    /// parts of them.
    OfFile(Arc<dyn DiskFile>, u64),
}

/// Number of bytes per read when loading an index.
const READ_BYTES: usize = 256 << 10;

impl ColdRange {
    pub(super) fn mapped(
        path: PathBuf,
        segment: Offset,
        mapping: &Mapping,
        range: Range<usize>,
    ) -> Self {
        Self {
            path,
            bytes: Bytes::Mapped(segment, mapping.clone(), range),
        }
    }

    pub(super) fn of_file(path: PathBuf, file: Arc<dyn DiskFile>, length: u64) -> Self {
        Self {
            path,
            bytes: Bytes::OfFile(file, length),
        }
    }

    /// The base offset of the segment whose batches are missing; `None` for an index.
    pub(crate) fn segment(&self) -> Option<Offset> {
        match self.bytes {
            Bytes::Mapped(segment, ..) => Some(segment),
            Bytes::OfFile(..) => None,
        }
    }

    /// The position after the last byte to load.
    pub(crate) fn end(&self) -> u64 {
        match &self.bytes {
            Bytes::Mapped(_, _, range) => range.end as u64,
            Bytes::OfFile(_, length) => *length,
        }
    }

    /// Number of bytes to load.
    pub(crate) fn size_bytes(&self) -> usize {
        match &self.bytes {
            Bytes::Mapped(_, _, range) => range.len(),
            Bytes::OfFile(_, length) => *length as usize,
        }
    }

    /// Loads the bytes into memory. Blocks on the disk.
    pub(crate) fn populate(&self) -> Result<(), DiskError> {
        match &self.bytes {
            Bytes::Mapped(_, mapping, range) => mapping
                .populate(range.clone())
                .map_err(|error| DiskError::new("populate", &self.path, error)),
            Bytes::OfFile(file, length) => read_through(&**file, *length),
        }
    }
}

fn read_through(file: &dyn DiskFile, length: u64) -> Result<(), DiskError> {
    let mut buffer = vec![0; READ_BYTES];
    let mut position = 0;
    while position < length {
        match file.read_at(&mut buffer, position)? {
            0 => break, // The file is too short. The next search will notice.
            read => position += read as u64,
        }
    }
    Ok(())
}
