//! Read-only memory mappings of files.

use std::fmt;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use memmap2::Mmap;
use rustix::io::Errno;
use rustix::mm::Advice;

use super::{ClosedBy, Closer};

/// Bytes of a file, readable without a system call or a copy. Cheap to clone. The file is unmapped
/// when the last clone and the last slice are dropped (see [`ReleasedHandle`](super::ReleasedHandle)).
///
/// A mapping may be longer than its file. The caller must only slice bytes that have been written:
/// reading a page beyond the end of the file ends the process with SIGBUS. So does reading a page
/// that is not in memory if the disk cannot deliver it; [`is_resident`](Self::is_resident) and
/// [`populate`](Self::populate) exist to prevent that.
#[derive(Clone)]
pub struct Mapping {
    inner: MappingKind,
    length: usize,
}

#[derive(Clone)]
enum MappingKind {
    /// Pages of a real file, shared.
    Mapped(Bytes),
    /// A simulated file, copied on each read.
    Memory(Arc<dyn Memory>),
}

/// The memory behind a simulated mapping.
pub(crate) trait Memory: Send + Sync {
    /// Fills `buffer` from `position`, with zeros beyond the end. Panics where a real process would
    /// block on the disk or end with SIGBUS.
    fn read(&self, buffer: &mut [u8], position: usize);

    /// See [`Mapping::is_resident`].
    fn is_resident(&self, range: Range<usize>) -> bool;

    /// See [`Mapping::populate`].
    fn populate(&self, range: Range<usize>) -> io::Result<()>;
}

impl Mapping {
    /// Maps the first `length` bytes of a file that belongs to Klamm.
    #[expect(unsafe_code, reason = "the one place where a file becomes memory")]
    pub(crate) fn of_file(
        file: &std::fs::File,
        length: usize,
        closer: &Closer,
    ) -> io::Result<Self> {
        if length == 0 {
            return Ok(Self {
                inner: MappingKind::Mapped(Bytes::new()),
                length,
            });
        }
        // SAFETY: a mapping is sound as long as the bytes read through it do not change. No other
        // process writes to files of a log directory (mode 0600, and the directory is locked).
        // Klamm only appends to them with `pwritev`, beyond the range that readers may ask for, and
        // truncates only records that consumers cannot see and of which followers get copies. For the
        // loss of acknowledged records, see the limits in `docs/development/design/disk-io.md`.
        let map = unsafe { memmap2::MmapOptions::new().len(length).map(file)? };
        Ok(Self {
            inner: MappingKind::Mapped(Bytes::from_owner(Pages(ClosedBy::new(closer, map)))),
            length,
        })
    }

    /// Maps a simulated file.
    pub(crate) fn of_memory(memory: Arc<dyn Memory>, length: usize) -> Self {
        Self {
            inner: MappingKind::Memory(memory),
            length,
        }
    }

    /// The length of the mapping, which may exceed that of the file.
    pub fn len(&self) -> usize {
        self.length
    }

    /// Whether the length is zero.
    pub fn is_empty(&self) -> bool {
        self.length == 0
    }

    /// Shares a range without copying it. Panics beyond [`len`](Self::len). The caller may only ask
    /// for bytes that have been written.
    pub fn slice(&self, range: Range<usize>) -> Bytes {
        self.assert_holds(&range);
        match &self.inner {
            MappingKind::Mapped(bytes) => bytes.slice(range),
            MappingKind::Memory(memory) => {
                let mut copy = vec![0; range.len()];
                memory.read(&mut copy, range.start);
                copy.into()
            }
        }
    }

    /// The position of a [`slice`](Self::slice) of this mapping; `None` for any other bytes.
    pub(crate) fn position_of(&self, slice: &[u8]) -> Option<usize> {
        let MappingKind::Mapped(all) = &self.inner else {
            return None;
        };
        let position = slice.as_ptr().addr().checked_sub(all.as_ptr().addr())?;
        (position + slice.len() <= all.len()).then_some(position)
    }

    /// Whether a range is in memory, so that reading it does not wait for the disk. Costs one
    /// system call per mebibyte. `true` if the system cannot tell. Panics beyond
    /// [`len`](Self::len).
    ///
    /// The answer may be outdated at once: the system can evict pages at any time.
    pub fn is_resident(&self, range: Range<usize>) -> bool {
        self.assert_holds(&range);
        match &self.inner {
            MappingKind::Mapped(bytes) => {
                pages_are_resident(&bytes[page_start(range.start)..range.end])
            }
            MappingKind::Memory(memory) => memory.is_resident(range),
        }
    }

    /// Loads a range into memory. Blocks on the disk. Panics beyond [`len`](Self::len).
    ///
    /// # Errors
    /// Fails if the disk cannot read the bytes, or if the file ends before them. Reading them
    /// through the mapping would end the process.
    pub fn populate(&self, range: Range<usize>) -> io::Result<()> {
        self.assert_holds(&range);
        match &self.inner {
            MappingKind::Mapped(bytes) => {
                populate_pages(&bytes[page_start(range.start)..range.end])
            }
            MappingKind::Memory(memory) => memory.populate(range),
        }
    }

    /// Removes a range from the resident memory of the process. Its pages stay in the page cache, and
    /// can be read again. Panics beyond [`len`](Self::len).
    pub(crate) fn release(&self, range: Range<usize>) {
        self.assert_holds(&range);
        if let MappingKind::Mapped(bytes) = &self.inner {
            release_pages(&bytes[page_start(range.start)..range.end]);
        }
    }

    fn assert_holds(&self, range: &Range<usize>) {
        assert!(
            range.start <= range.end && range.end <= self.length,
            "a range lies in its mapping range={range:?} length={}",
            self.length
        );
    }

    /// Copies a range, for small reads.
    pub fn read(&self, buffer: &mut [u8], position: usize) {
        let end = position + buffer.len();
        assert!(
            end <= self.length,
            "a read lies in its mapping end={end} length={}",
            self.length
        );
        match &self.inner {
            MappingKind::Mapped(bytes) => buffer.copy_from_slice(&bytes[position..end]),
            MappingKind::Memory(memory) => memory.read(buffer, position),
        }
    }
}

impl fmt::Debug for Mapping {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Mapping")
            .field("length", &self.length)
            .finish_non_exhaustive()
    }
}

/// Number of pages per `mincore` call.
const PAGES_PER_CALL: usize = 256;

/// The start of the page that contains a position. Mappings start at a page boundary.
fn page_start(position: usize) -> usize {
    position - position % rustix::param::page_size()
}

/// Whether all of `bytes` are in memory. `bytes` must start at a page boundary of a mapping.
#[expect(unsafe_code, reason = "rustix has no mincore")]
fn pages_are_resident(bytes: &[u8]) -> bool {
    let page_bytes = rustix::param::page_size();
    bytes.chunks(PAGES_PER_CALL * page_bytes).all(|bytes| {
        let mut pages = [0_u8; PAGES_PER_CALL];
        let count = bytes.len().div_ceil(page_bytes);
        // SAFETY: the address is that of a page, and `bytes` borrows the mapping that contains the
        // range. `pages` has room for one byte per page, because a chunk has at most
        // `PAGES_PER_CALL` pages. The call reads no byte of the mapping.
        let failed = unsafe {
            libc::mincore(
                bytes.as_ptr().cast_mut().cast(),
                bytes.len(),
                pages.as_mut_ptr(),
            )
        } != 0;
        match failed {
            // Where `mincore` is not allowed (in a sandbox), all pages count as resident.
            true => io::Error::last_os_error().kind() != io::ErrorKind::WouldBlock,
            // The other bits are reserved.
            false => pages[..count].iter().all(|page| page & 1 == 1),
        }
    })
}

/// Loads `bytes` into memory. They must start at a page boundary of a mapping.
#[expect(unsafe_code, reason = "madvise takes an address")]
fn populate_pages(bytes: &[u8]) -> io::Result<()> {
    if bytes.is_empty() {
        return Ok(());
    }
    let start = bytes.as_ptr().cast_mut().cast();
    loop {
        // SAFETY: the address is that of a page, and `bytes` borrows the mapping that contains the
        // range. The advice loads pages into memory and changes no byte of them.
        let populated =
            unsafe { rustix::mm::madvise(start, bytes.len(), Advice::LinuxPopulateRead) };
        match populated {
            // Kernels before 5.14 do not know this advice. Reads then load the pages.
            Ok(()) | Err(Errno::INVAL) => return Ok(()),
            Err(Errno::INTR) => {}
            // The kernel reports `EFAULT` where a read would raise SIGBUS.
            Err(Errno::FAULT) => return Err(Errno::IO.into()),
            Err(error) => return Err(error.into()),
        }
    }
}

/// Removes `bytes` from the page tables. They must start at a page boundary of a file's mapping.
#[expect(unsafe_code, reason = "madvise takes an address")]
fn release_pages(bytes: &[u8]) {
    if bytes.is_empty() {
        return;
    }
    let start = bytes.as_ptr().cast_mut().cast();
    // SAFETY: the address is that of a page, and `bytes` borrows the mapping that contains the range.
    // The advice would clear anonymous memory, but this mapping is shared with a file. So the next
    // read finds the same bytes.
    let released = unsafe { rustix::mm::madvise(start, bytes.len(), Advice::LinuxDontNeed) };
    // After a failure, the pages stay until the kernel needs them.
    released.ok();
}

struct Pages(ClosedBy<Mmap>);

impl AsRef<[u8]> for Pages {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}
