//! The interface to the disk. All file access of this crate goes through [`Disk`] and [`DiskFile`],
//! so that tests and the simulation can lose, tear, refuse and reorder writes.
//!
//! The two implementations, [`FileDisk`](crate::FileDisk) and [`MemDisk`](crate::MemDisk), pass the
//! same test suite. Both traits are object safe: a virtual call per system call costs nothing.

mod calls;
mod closing;
mod mapping;
#[cfg(test)]
pub(crate) mod suite;
mod writeback;

use std::fmt;
use std::io::{self, IoSlice};
use std::ops::Range;
use std::os::fd::BorrowedFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub use calls::{CallAges, DiskCalls, RunningCall};
pub use closing::ReleasedHandle;
pub(crate) use closing::{ClosedBy, Closer};
pub use mapping::Mapping;
pub(crate) use mapping::Memory;
use rustix::io::Errno;
pub(crate) use writeback::start_writeback;

/// The file system operations that a log needs.
pub trait Disk: fmt::Debug + Send + Sync {
    /// Creates a directory and its parents. Succeeds if they exist.
    fn create_dir_all(&self, path: &Path) -> Result<(), DiskError>;

    /// Opens a file for reading and writing.
    fn open(&self, path: &Path, open: OpenMode) -> Result<Arc<dyn DiskFile>, DiskError>;

    /// Renames a file or directory atomically, replacing the target. Durable after
    /// [`sync_dir`](Self::sync_dir) of the directory (of both, if they differ).
    fn rename(&self, from: &Path, to: &Path) -> Result<(), DiskError>;

    /// Removes a file; [`DiskError::NotFound`] if there is none.
    fn remove_file(&self, path: &Path) -> Result<(), DiskError>;

    /// Removes a directory with its contents; [`DiskError::NotFound`] if there is none.
    fn remove_dir_all(&self, path: &Path) -> Result<(), DiskError>;

    /// The entries of a directory, sorted by name. Names that are not UTF-8 are left out: no file
    /// of ours has one.
    fn list(&self, path: &Path) -> Result<Vec<DirEntry>, DiskError>;

    /// Makes the names in a directory durable.
    fn sync_dir(&self, path: &Path) -> Result<(), DiskError>;

    /// The space on the disk that holds `path`.
    fn space(&self, path: &Path) -> Result<Space, DiskError>;

    /// Takes an exclusive lock on a file and creates the file if necessary. The lock is held until
    /// the guard is dropped or the process ends. [`DiskError::Locked`] if another process or guard
    /// holds it.
    fn lock(&self, path: &Path) -> Result<Box<dyn DiskLock>, DiskError>;

    /// Identifies the current boot of the operating system. While it stays the same, everything
    /// written is still in the page cache, even if it was never synced. `None` if unknown.
    fn boot_id(&self) -> Option<String>;
}

/// An open file. Positions and lengths are in bytes.
pub trait DiskFile: fmt::Debug + Send + Sync {
    /// Writes all of `slices`, one after the other, at a position. After an error, any part of them
    /// may have been written.
    fn write_at(&self, slices: &mut [IoSlice<'_>], position: u64) -> Result<(), DiskError>;

    /// Fills `buffer` from a position. Returns fewer bytes than requested only at the end of the
    /// file.
    fn read_at(&self, buffer: &mut [u8], position: u64) -> Result<usize, DiskError>;

    /// Like [`read_at`](Self::read_at), but returns `None` instead of waiting for the disk if some
    /// of the bytes are not in memory. Waits where the system cannot tell.
    fn read_at_once(&self, buffer: &mut [u8], position: u64) -> Result<Option<usize>, DiskError>;

    /// Makes content and length durable (`fdatasync`). Must never be retried after an error.
    fn sync_data(&self) -> Result<(), DiskError>;

    /// Starts to write a range to the disk, and does not wait for the end. This makes nothing durable,
    /// but leaves less work for [`sync_data`](Self::sync_data), which also reports any failure.
    fn start_writeback(&self, _range: Range<u64>) {}

    /// Sets the length. Also frees space that was allocated beyond it.
    fn truncate(&self, length: u64) -> Result<(), DiskError>;

    /// Reserves space for `length` bytes from `position` on without changing the file's length
    /// (`FALLOC_FL_KEEP_SIZE`). Returns `Ok` if the file system does not support it; a full disk
    /// then shows when writing.
    fn allocate(&self, position: u64, length: u64) -> Result<(), DiskError>;

    /// The length of the file.
    fn length(&self) -> Result<u64, DiskError>;

    /// Maps the first `length` bytes for reading. `length` may exceed the file's length, as long as
    /// the caller reads only bytes that have been written.
    fn map_read_only(&self, length: usize) -> Result<Mapping, DiskError>;

    /// The descriptor, for `sendfile`; `None` if the file is not one of the operating system.
    fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        None
    }
}

/// Holds a file lock until it is dropped.
pub trait DiskLock: fmt::Debug + Send + Sync {}

/// The mode for opening a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenMode {
    /// The file must exist.
    Existing,
    /// Creates the file (mode 0600) if it does not exist.
    Create,
    /// Creates the file (mode 0600), or truncates it.
    Truncate,
}

/// An entry of a directory.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DirEntry {
    /// The file name.
    pub name: String,
    /// Whether it is a directory.
    pub is_dir: bool,
    /// Length of a file in bytes; 0 for a directory.
    pub length: u64,
}

/// Space on a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    /// Size of the disk.
    pub total_bytes: u64,
    /// Used bytes. The rest, apart from `available_bytes`, is reserved for the system.
    pub used_bytes: u64,
    /// Bytes that this process can still use.
    pub available_bytes: u64,
}

/// With less available space, the next append may fail, because segments grow in steps of up to
/// this size. On a small disk, the limit is the disk's size divided by [`RESERVED_DIVISOR`].
const RESERVED_BYTES: u64 = 16 << 20;
const RESERVED_DIVISOR: u64 = 20;

impl Space {
    /// Whether `bytes` more can be written without making appends fail.
    pub fn has_room_for(&self, bytes: u64) -> bool {
        let least = RESERVED_BYTES.min(self.total_bytes / RESERVED_DIVISOR);
        self.available_bytes >= least.saturating_add(bytes)
    }

    /// The used share in percent, computed as `df` does: without the space that is reserved for the
    /// system.
    pub fn used_percent(&self) -> f64 {
        let ours = self.used_bytes.saturating_add(self.available_bytes);
        100.0 * self.used_bytes as f64 / ours.max(1) as f64
    }
}

/// Why a disk operation failed. There is one variant for each case that callers treat differently.
#[derive(Clone, Debug, thiserror::Error)]
pub enum DiskError {
    /// The file or directory does not exist.
    #[error("no such file or directory path={}", path.display())]
    NotFound {
        /// The requested path.
        path: PathBuf,
    },
    /// The disk (or the quota) is full. Existing data is intact; try again later.
    #[error("no space left on device operation={operation} path={}", path.display())]
    NoSpace {
        /// The operation that failed.
        operation: &'static str,
        /// The affected path.
        path: PathBuf,
    },
    /// The process (or the system) has run out of file descriptors. Nothing is wrong with the disk;
    /// try again later.
    #[error("no file descriptor left operation={operation} path={}", path.display())]
    NoFiles {
        /// The operation that failed.
        operation: &'static str,
        /// The affected path.
        path: PathBuf,
    },
    /// Another process holds the lock.
    #[error("locked by another process path={}", path.display())]
    Locked {
        /// The lock file.
        path: PathBuf,
    },
    /// Any other error. The file can no longer be trusted.
    #[error("{operation} failed: {source} path={}", path.display())]
    Io {
        /// The operation that failed.
        operation: &'static str,
        /// The affected path.
        path: PathBuf,
        /// The operating system's error.
        source: Arc<io::Error>,
    },
}

impl DiskError {
    /// Classifies an error of the operating system.
    pub fn new(operation: &'static str, path: &Path, source: io::Error) -> Self {
        let path = path.to_owned();
        let no_files = [Errno::MFILE, Errno::NFILE].map(|errno| Some(errno.raw_os_error()));
        match source.kind() {
            _ if no_files.contains(&source.raw_os_error()) => Self::NoFiles { operation, path },
            io::ErrorKind::NotFound => Self::NotFound { path },
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
                Self::NoSpace { operation, path }
            }
            _ => Self::Io {
                operation,
                path,
                source: Arc::new(source),
            },
        }
    }

    /// Whether it is [`DiskError::NotFound`].
    pub fn is_not_found(&self) -> bool {
        matches!(self, Self::NotFound { .. })
    }

    /// Whether it is [`DiskError::NoSpace`].
    pub fn is_no_space(&self) -> bool {
        matches!(self, Self::NoSpace { .. })
    }

    /// Whether it is [`DiskError::NoFiles`].
    pub fn is_no_files(&self) -> bool {
        matches!(self, Self::NoFiles { .. })
    }

    /// Whether the disk refused the operation but existing data is intact, so that a later attempt
    /// may succeed.
    pub fn is_refusal(&self) -> bool {
        self.is_no_space() || self.is_no_files()
    }
}

/// Returns `None` instead of an error if the file or directory does not exist.
pub(crate) fn if_exists<T>(result: Result<T, DiskError>) -> Result<Option<T>, DiskError> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(DiskError::NotFound { .. }) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Reads a small file completely. A file larger than `bytes_max` is an error.
pub(crate) fn read_small(
    disk: &dyn Disk,
    path: &Path,
    bytes_max: usize,
) -> Result<Vec<u8>, DiskError> {
    let file = disk.open(path, OpenMode::Existing)?;
    let length = usize::try_from(file.length()?).unwrap_or(usize::MAX);
    if length > bytes_max {
        let source = io::Error::new(io::ErrorKind::FileTooLarge, "larger than expected");
        return Err(DiskError::new("read", path, source));
    }
    let mut bytes = vec![0; length];
    let read = file.read_at(&mut bytes, 0)?;
    bytes.truncate(read);
    Ok(bytes)
}

/// Replaces a small file. After a crash, either the old or the new content is there, never a
/// mixture: writes a temporary file, syncs and renames it. The new name is durable when this
/// returns.
pub(crate) fn replace_small(disk: &dyn Disk, path: &Path, bytes: &[u8]) -> Result<(), DiskError> {
    let beside = temporary_name(path);
    let file = disk.open(&beside, OpenMode::Truncate)?;
    file.write_at(&mut [IoSlice::new(bytes)], 0)?;
    file.sync_data()?;
    drop(file);
    disk.rename(&beside, path)?;
    match path.parent() {
        Some(parent) => disk.sync_dir(parent),
        None => Ok(()),
    }
}

/// The temporary file of [`replace_small`]. Kafka also uses `.tmp` and ignores leftovers.
pub(crate) fn temporary_name(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".tmp");
    PathBuf::from(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_are_told_from_failures() {
        let check = |errno: Errno, refusal, no_files| {
            let error = DiskError::new("open", Path::new("f"), errno.into());
            assert_eq!(error.is_refusal(), refusal, "{errno:?}");
            assert_eq!(error.is_no_files(), no_files, "{errno:?}");
        };
        check(Errno::MFILE, true, true);
        check(Errno::NFILE, true, true);
        check(Errno::NOSPC, true, false);
        check(Errno::DQUOT, true, false);
        check(Errno::IO, false, false);
        check(Errno::NOENT, false, false);
    }
}
