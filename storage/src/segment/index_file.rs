//! An index file: fixed-size entries, appended at the end.
//!
//! New entries stay in memory until the next sync, so that an append needs only one write, that of
//! the records. If they are lost, they can be rebuilt from the log. Stored entries are read from the
//! file, because the page cache already keeps them in memory.

mod search;

use std::io::IoSlice;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::checksums::FileChecksum;
use super::residency::{ColdRange, TryLoadError, WaitPolicy};
use crate::deferred::{DeferredWrite, WriteHandle};
use crate::disk::{Disk, DiskError, DiskFile, OpenMode};

/// An index of `N`-byte entries.
#[derive(Debug)]
pub(crate) struct IndexFile<const N: usize> {
    path: PathBuf,
    /// Open from the first use until [`close`](Self::close).
    file: Option<Arc<dyn DiskFile>>,
    /// Number of entries in the file.
    stored: usize,
    pending: Vec<[u8; N]>,
    /// The write of the first pending entries, while a ticket has it.
    deferred: Option<WriteHandle<WrittenEntries>>,
    /// The last stored entry, if it is known. Appends need it, and must not wait for the disk.
    last_stored: Option<[u8; N]>,
    /// The result of the last search.
    last_found: Option<search::FoundEntry<N>>,
    /// Whether the file has unsynced bytes.
    unsynced: bool,
    /// The checksum that the stored entries should have.
    checksum: FileChecksum,
    integrity: Integrity,
}

/// The result of a deferred write.
struct WrittenEntries {
    file: Arc<dyn DiskFile>,
    count: usize,
}

/// Whether the stored entries have their checksum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Integrity {
    /// This process has written or verified them.
    Intact,
    /// An earlier process wrote them, and they were not read yet.
    Unverified,
    Damaged,
}

/// The result of [`IndexFile::verify`].
#[derive(Debug)]
pub(super) struct Verdict {
    pub(super) is_intact: bool,
    /// The file, if this call has found it to be damaged.
    pub(super) newly_damaged: Option<PathBuf>,
}

impl<const N: usize> IndexFile<N> {
    /// An index whose file has `length` bytes. An incomplete entry at the end is ignored.
    pub(crate) fn new(path: PathBuf, length: u64) -> Self {
        Self {
            path,
            file: None,
            stored: length as usize / N,
            pending: Vec::new(),
            deferred: None,
            last_stored: None,
            last_found: None,
            unsynced: false,
            checksum: FileChecksum::default(),
            integrity: Integrity::Intact,
        }
    }

    /// Creates the file, or empties it.
    pub(crate) fn create(&mut self, disk: &dyn Disk) -> Result<(), DiskError> {
        self.settle()?;
        self.cut_stored(0);
        self.checksum = FileChecksum::default();
        self.integrity = Integrity::Intact;
        self.pending.clear();
        self.unsynced = true;
        self.file = Some(disk.open(&self.path, OpenMode::Truncate)?);
        Ok(())
    }

    /// Like [`create`](Self::create), if there is no file yet. If the disk is full or no file
    /// descriptor is left, the first flush creates the file, and until then all entries stay in
    /// memory.
    pub(crate) fn create_new(&mut self, disk: &dyn Disk) -> Result<(), DiskError> {
        match self.create(disk) {
            Err(error) if error.is_refusal() => Ok(()),
            result => result,
        }
    }

    /// Like [`create`](Self::create), if there may be an outdated file, which must be emptied. If
    /// there is none and the disk is full, the first flush creates the file.
    pub(crate) fn recreate(&mut self, disk: &dyn Disk) -> Result<(), DiskError> {
        match self.create(disk) {
            Err(error) if error.is_no_space() => match disk.open(&self.path, OpenMode::Existing) {
                Err(DiskError::NotFound { .. }) => Ok(()),
                _ => Err(error),
            },
            result => result,
        }
    }

    /// Opens the file in advance, so that a later use cannot fail for lack of a file descriptor.
    pub(crate) fn keep_open(&mut self, disk: &dyn Disk) -> Result<(), DiskError> {
        Self::open(&mut self.file, disk, &self.path).map(drop)
    }

    /// Number of entries, in the file and in memory.
    pub(crate) fn len(&self) -> usize {
        self.stored + self.pending.len()
    }

    /// Size of all entries.
    pub(crate) fn length(&self) -> u64 {
        (self.len() * N) as u64
    }

    /// Adds an entry in memory.
    pub(crate) fn push(&mut self, entry: [u8; N]) {
        self.pending.push(entry);
    }

    /// The entry at position `at`, which must be below [`len`](Self::len). If the file is too
    /// short, the entry consists of zeros; the caller notices that when it checks the log.
    pub(crate) fn entry(&mut self, disk: &dyn Disk, at: usize) -> Result<[u8; N], DiskError> {
        Ok(self.try_entry(disk, at, WaitPolicy::Here)?)
    }

    /// Like [`entry`](Self::entry), for readers that may not block.
    pub(crate) fn try_entry(
        &mut self,
        disk: &dyn Disk,
        at: usize,
        waiting: WaitPolicy,
    ) -> Result<[u8; N], TryLoadError> {
        if let Some(pending) = at.checked_sub(self.stored) {
            return Ok(self.pending[pending]);
        }
        if let Some(found) = self.last_found.filter(|found| found.at == at) {
            return Ok(found.entry);
        }
        let mut entry = [0; N];
        self.try_read(disk, &mut entry, (at * N) as u64, waiting)?;
        Ok(entry)
    }

    /// Reads stored bytes, and returns their number.
    fn try_read(
        &mut self,
        disk: &dyn Disk,
        buffer: &mut [u8],
        position: u64,
        waiting: WaitPolicy,
    ) -> Result<usize, TryLoadError> {
        let file = Self::open(&mut self.file, disk, &self.path).map_err(TryLoadError::Failed)?;
        let read = match waiting {
            WaitPolicy::Here => file.read_at(buffer, position).map(Some),
            WaitPolicy::Elsewhere => file.read_at_once(buffer, position),
        };
        read.map_err(TryLoadError::Failed)?.ok_or_else(|| {
            let length = (self.stored * N) as u64;
            let cold = ColdRange::of_file(self.path.clone(), Arc::clone(file), length);
            TryLoadError::Cold(cold)
        })
    }

    /// All stored entries.
    pub(super) fn read_stored(&mut self, disk: &dyn Disk) -> Result<Vec<[u8; N]>, DiskError> {
        let mut entries = vec![[0; N]; self.stored];
        if !entries.is_empty() {
            self.try_read(disk, entries.as_flattened_mut(), 0, WaitPolicy::Here)?;
        }
        Ok(entries)
    }

    /// The checksum of the file's first `length` bytes, or of all if it has fewer.
    fn read_checksum(
        &mut self,
        disk: &dyn Disk,
        length: u64,
        waiting: WaitPolicy,
    ) -> Result<FileChecksum, TryLoadError> {
        let mut checksum = FileChecksum::default();
        let mut buffer = vec![0; length.min(READ_BYTES) as usize];
        while checksum.length < length {
            let wanted = (length - checksum.length).min(READ_BYTES) as usize;
            let read = self.try_read(disk, &mut buffer[..wanted], checksum.length, waiting)?;
            if read == 0 {
                break;
            }
            checksum.extend(&buffer[..read]);
        }
        Ok(checksum)
    }

    /// The checksum that the file will have when all entries are written.
    pub(super) fn checksum_with_pending(&self) -> FileChecksum {
        let mut checksum = self.checksum;
        checksum.extend(self.pending.as_flattened());
        checksum
    }

    /// Sets the checksum with which [`verify`](Self::verify) compares the file.
    pub(super) fn expect(&mut self, checksum: FileChecksum) {
        assert_eq!(checksum.length, self.length(), "the lengths were compared");
        self.checksum = checksum;
        self.integrity = Integrity::Unverified;
    }

    /// Takes the stored entries as they are.
    pub(super) fn adopt(&mut self, disk: &dyn Disk) -> Result<(), DiskError> {
        let length = (self.stored * N) as u64;
        self.checksum = self.read_checksum(disk, length, WaitPolicy::Here)?;
        Ok(())
    }

    /// Compares the file with its checksum, unless that was done before.
    pub(super) fn verify(
        &mut self,
        disk: &dyn Disk,
        waiting: WaitPolicy,
    ) -> Result<Verdict, TryLoadError> {
        let mut newly_damaged = None;
        if self.integrity == Integrity::Unverified {
            if self.read_checksum(disk, self.checksum.length, waiting)? == self.checksum {
                self.integrity = Integrity::Intact;
            } else {
                self.integrity = Integrity::Damaged;
                newly_damaged = Some(self.path.clone());
            }
        }
        Ok(Verdict {
            is_intact: self.integrity == Integrity::Intact,
            newly_damaged,
        })
    }

    /// If the file begins with entries that have this checksum, drops everything after them and
    /// returns `true`.
    pub(super) fn keep(
        &mut self,
        disk: &dyn Disk,
        checksum: FileChecksum,
    ) -> Result<bool, DiskError> {
        if self.read_checksum(disk, checksum.length, WaitPolicy::Here)? != checksum {
            return Ok(false);
        }
        let file = Self::open(&mut self.file, disk, &self.path)?;
        if file.length()? > checksum.length {
            file.truncate(checksum.length)?;
            self.unsynced = true;
        }
        self.cut_stored(checksum.length as usize / N);
        self.checksum = checksum;
        Ok(true)
    }

    /// The last entry.
    pub(crate) fn last(&mut self, disk: &dyn Disk) -> Result<Option<[u8; N]>, DiskError> {
        if let Some(last) = self.pending.last() {
            return Ok(Some(*last));
        }
        if self.last_stored.is_none() && self.stored > 0 {
            self.last_stored = Some(self.entry(disk, self.stored - 1)?);
        }
        Ok(self.last_stored)
    }

    /// Writes the entries in memory to the file.
    pub(crate) fn flush(&mut self, disk: &dyn Disk) -> Result<(), DiskError> {
        self.settle()?;
        if self.pending.is_empty() {
            return Ok(());
        }
        let position = (self.stored * N) as u64;
        let file = Self::open(&mut self.file, disk, &self.path)?;
        file.write_at(&mut [IoSlice::new(self.pending.as_flattened())], position)?;
        self.note_stored(self.pending.len());
        Ok(())
    }

    /// Like [`flush`](Self::flush), but leaves the write to a ticket. The entries stay in memory until
    /// [`settle`](Self::settle).
    pub(super) fn defer_flush(
        &mut self,
        disk: &Arc<dyn Disk>,
        writes: &mut Vec<Box<dyn DeferredWrite>>,
    ) {
        assert!(self.deferred.is_none(), "one sync at a time");
        if self.pending.is_empty() {
            return;
        }
        let disk = Arc::clone(disk);
        let path = self.path.clone();
        let mut file = self.file.clone();
        let position = (self.stored * N) as u64;
        let entries = self.pending.clone();
        self.deferred = Some(WriteHandle::new(writes, move || {
            let file = Arc::clone(Self::open(&mut file, &*disk, &path)?);
            file.write_at(&mut [IoSlice::new(entries.as_flattened())], position)?;
            let count = entries.len();
            Ok(WrittenEntries { file, count })
        }));
    }

    /// Takes in the result of a deferred flush, or cancels it.
    pub(super) fn settle(&mut self) -> Result<(), DiskError> {
        if let Some(deferred) = self.deferred.take()
            && let Some(written) = deferred.settle()?
        {
            self.file.get_or_insert(written.file);
            self.note_stored(written.count);
        }
        Ok(())
    }

    /// Call when the first `count` pending entries have been written.
    fn note_stored(&mut self, count: usize) {
        let written = &self.pending[..count];
        self.checksum.extend(written.as_flattened());
        self.last_stored = written.last().copied();
        self.stored += count;
        self.pending.drain(..count);
        self.pending.shrink_to(PENDING_KEPT);
        self.unsynced = true;
    }

    /// Call when the file has lost all but its first `count` entries.
    fn cut_stored(&mut self, count: usize) {
        self.stored = count;
        self.last_stored = None;
        self.last_found = None;
    }

    /// Keeps the first `count` entries. The caller has [verified](Self::verify) the file.
    pub(crate) fn truncate(&mut self, disk: &dyn Disk, count: usize) -> Result<(), DiskError> {
        self.settle()?;
        if let Some(pending) = count.checked_sub(self.stored) {
            self.pending.truncate(pending);
            return Ok(());
        }
        self.pending.clear();
        let length = (count * N) as u64;
        Self::open(&mut self.file, disk, &self.path)?.truncate(length)?;
        self.cut_stored(count);
        self.unsynced = true;
        self.adopt(disk)
    }

    /// Marks the file as unsynced, because an earlier process wrote it.
    pub(crate) fn set_unsynced(&mut self) {
        self.unsynced = true;
    }

    /// The file, if it has to be synced. It counts as synced from now on.
    pub(crate) fn take_unsynced(
        &mut self,
        disk: &dyn Disk,
    ) -> Result<Option<Arc<dyn DiskFile>>, DiskError> {
        if !self.unsynced {
            return Ok(None);
        }
        Self::open(&mut self.file, disk, &self.path)?;
        self.unsynced = false;
        Ok(self.file.clone())
    }

    /// Closes the file; the next use opens it again. No entries may be pending.
    pub(crate) fn close(&mut self) {
        debug_assert!(
            self.pending.is_empty(),
            "entries are flushed before closing"
        );
        self.pending = Vec::new();
        self.file = None;
    }

    fn open<'a>(
        file: &'a mut Option<Arc<dyn DiskFile>>,
        disk: &dyn Disk,
        path: &Path,
    ) -> Result<&'a Arc<dyn DiskFile>, DiskError> {
        match file {
            Some(file) => Ok(file),
            None => Ok(file.insert(disk.open(path, OpenMode::Create)?)),
        }
    }
}

/// Number of bytes that are read at a time to compute a checksum.
const READ_BYTES: u64 = 64 << 10;

/// Number of entries for which an index keeps memory between flushes.
const PENDING_KEPT: usize = 32;
