//! The `.txnindex` file: the aborted transactions whose markers are in a segment.
//!
//! ```text
//! version i16 (0), producer id i64, first offset i64, last offset i64, last stable offset i64
//! ```
//! Source: Kafka's `AbortedTxn` and `TransactionIndex`. The file exists only if the segment
//! contains a marker of an aborted transaction.

use std::io::{self, IoSlice};
use std::path::PathBuf;
use std::sync::Arc;

use bytes::{Buf, BufMut};
use klamm_model::{Offset, ProducerId};

use super::checksums::FileChecksum;
use crate::disk::{self, Disk, DiskError, DiskFile, OpenMode};
use crate::producer_state::AbortedTransaction;

const VERSION: i16 = 0;
const ENTRY_BYTES: usize = 34;

/// Largest index that is read: 30 million aborted transactions in one segment.
const INDEX_BYTES_MAX: usize = 1 << 30;

/// The aborted transactions of one segment.
#[derive(Debug)]
pub(crate) struct TransactionIndex {
    path: PathBuf,
    /// `None` until the first use.
    entries: Option<Vec<AbortedTransaction>>,
    /// Number of entries that are in the file, once they are known.
    stored: usize,
    /// The checksum of these entries, if it is known. The file must have it when it is read.
    checksum: Option<FileChecksum>,
    exists: bool,
    file: Option<Arc<dyn DiskFile>>,
    unsynced: bool,
}

impl TransactionIndex {
    /// An index whose file has `length` bytes; `None` if there is no file.
    pub(crate) fn new(path: PathBuf, length: Option<u64>) -> Self {
        Self {
            path,
            entries: None,
            stored: 0,
            checksum: None,
            exists: length.is_some(),
            file: None,
            unsynced: false,
        }
    }

    /// The entries, in the order of their markers, without those after a damaged one.
    ///
    /// After a power failure, the file can contain zeros instead of entries that were not synced.
    /// These would hide the records of producer 0.
    pub(crate) fn entries(&mut self, disk: &dyn Disk) -> Result<&[AbortedTransaction], DiskError> {
        if self.entries.is_none() {
            let bytes = self.read(disk)?;
            if self
                .checksum
                .is_some_and(|expected| expected != FileChecksum::of(&bytes))
            {
                let reason = "the file has changed since the start: a restart rebuilds it";
                let source = io::Error::new(io::ErrorKind::InvalidData, reason);
                return Err(DiskError::new("read", &self.path, source));
            }
            let (chunks, _) = bytes.as_chunks::<ENTRY_BYTES>();
            let entries = chunks.iter().map_while(|chunk| decode(chunk));
            let mut entries: Vec<_> = entries.collect();
            // A marker always comes after a record.
            let is_written = |entry: &AbortedTransaction| entry.first_offset < entry.last_offset;
            // The next flush replaces everything after the first gap.
            self.stored = entries.iter().take_while(|entry| is_written(entry)).count();
            entries.retain(is_written);
            self.checksum = Some(checksum_of(&entries[..self.stored]));
            self.entries = Some(entries);
        }
        Ok(self.entries.as_deref().unwrap_or_default())
    }

    fn read(&self, disk: &dyn Disk) -> Result<Vec<u8>, DiskError> {
        match self.exists {
            true => disk::read_small(disk, &self.path, INDEX_BYTES_MAX),
            false => Ok(Vec::new()),
        }
    }

    /// The checksum of the entries that are in the file.
    pub(super) fn checksum(&mut self, disk: &dyn Disk) -> Result<FileChecksum, DiskError> {
        if self.checksum.is_none() {
            self.entries(disk)?;
        }
        Ok(self.checksum.expect("reading the entries sets it"))
    }

    /// The checksum of the whole file as it is now. Keeps no entries in memory.
    pub(super) fn checksum_of_file(&self, disk: &dyn Disk) -> Result<FileChecksum, DiskError> {
        Ok(FileChecksum::of(&self.read(disk)?))
    }

    /// The checksum of the entries whose markers are before `offset`.
    pub(super) fn checksum_before(
        &mut self,
        disk: &dyn Disk,
        offset: Offset,
    ) -> Result<FileChecksum, DiskError> {
        let entries = self.entries(disk)?.iter();
        Ok(checksum_of(
            entries.filter(|entry| entry.last_offset < offset),
        ))
    }

    /// Sets the checksum that the file must have when it is read.
    pub(super) fn expect(&mut self, checksum: FileChecksum) {
        self.checksum = Some(checksum);
    }

    /// Whether the file consists of complete, valid entries.
    pub(super) fn is_well_formed(&self, disk: &dyn Disk) -> Result<bool, DiskError> {
        Ok(decode_all(&self.read(disk)?).is_some())
    }

    /// Whether the file exists.
    pub(crate) fn exists(&self) -> bool {
        self.exists
    }

    /// Size of all entries.
    pub(crate) fn length(&mut self, disk: &dyn Disk) -> Result<u64, DiskError> {
        Ok((self.entries(disk)?.len() * ENTRY_BYTES) as u64)
    }

    /// Creates the file, or empties it.
    pub(crate) fn create(&mut self, disk: &dyn Disk) -> Result<(), DiskError> {
        self.file = Some(disk.open(&self.path, OpenMode::Truncate)?);
        self.exists = true;
        self.entries = Some(Vec::new());
        self.stored = 0;
        self.checksum = Some(FileChecksum::default());
        self.unsynced = true;
        Ok(())
    }

    /// Adds an entry to the file.
    pub(crate) fn append(
        &mut self,
        disk: &dyn Disk,
        entry: AbortedTransaction,
    ) -> Result<(), DiskError> {
        self.add(disk, entry)?;
        self.flush(disk)
    }

    /// Adds an entry in memory, for the next [`flush`](Self::flush).
    pub(crate) fn add(
        &mut self,
        disk: &dyn Disk,
        entry: AbortedTransaction,
    ) -> Result<(), DiskError> {
        self.entries(disk)?;
        if let Some(entries) = &mut self.entries {
            entries.push(entry);
        }
        Ok(())
    }

    /// Makes these the only entries. Writes only what differs, so that it usually needs no space.
    pub(crate) fn replace(
        &mut self,
        disk: &dyn Disk,
        entries: Vec<AbortedTransaction>,
    ) -> Result<(), DiskError> {
        let pairs = self.entries(disk)?.iter().zip(&entries);
        let same = pairs.take_while(|(old, new)| old == new).count();
        self.stored = self.stored.min(same);
        self.checksum = Some(checksum_of(&entries[..self.stored]));
        self.entries = Some(entries);
        self.flush(disk)?;
        if self.exists {
            let length = (self.stored * ENTRY_BYTES) as u64;
            let file = disk.open(&self.path, OpenMode::Existing)?;
            if file.length()? > length {
                file.truncate(length)?;
                self.unsynced = true;
            }
        }
        self.close();
        Ok(())
    }

    /// Writes the entries that are only in memory.
    pub(crate) fn flush(&mut self, disk: &dyn Disk) -> Result<(), DiskError> {
        let entries = self.entries.as_deref().unwrap_or_default();
        if entries.len() == self.stored {
            return Ok(());
        }
        let bytes: Vec<u8> = entries[self.stored..].iter().flat_map(encode).collect();
        let file = match &self.file {
            Some(file) => file,
            None => self.file.insert(disk.open(&self.path, OpenMode::Create)?),
        };
        self.exists = true;
        file.write_at(
            &mut [IoSlice::new(&bytes)],
            (self.stored * ENTRY_BYTES) as u64,
        )?;
        self.stored = entries.len();
        self.checksum.get_or_insert_default().extend(&bytes);
        self.unsynced = true;
        Ok(())
    }

    /// Drops entries whose markers are at or after `offset`.
    pub(crate) fn truncate(&mut self, disk: &dyn Disk, offset: Offset) -> Result<(), DiskError> {
        let entries = self.entries(disk)?;
        let kept = entries.partition_point(|entry| entry.last_offset < offset);
        if kept < self.stored {
            let file = match &self.file {
                Some(file) => file,
                None => self.file.insert(disk.open(&self.path, OpenMode::Create)?),
            };
            file.truncate((kept * ENTRY_BYTES) as u64)?;
            self.stored = kept;
            self.unsynced = true;
        }
        if let Some(entries) = &mut self.entries {
            entries.truncate(kept);
            self.checksum = Some(checksum_of(&entries[..self.stored]));
        }
        Ok(())
    }

    /// Closes the file; the next write or sync opens it again.
    pub(crate) fn close(&mut self) {
        self.file = None;
    }

    /// Marks the file as unsynced, because an earlier process wrote it.
    pub(crate) fn set_unsynced(&mut self) {
        self.unsynced = self.exists;
    }

    /// The file, if it has to be synced. It counts as synced from now on.
    pub(crate) fn take_unsynced(
        &mut self,
        disk: &dyn Disk,
    ) -> Result<Option<Arc<dyn DiskFile>>, DiskError> {
        if !self.unsynced {
            return Ok(None);
        }
        let file = match &self.file {
            Some(file) => Arc::clone(file),
            None => disk.open(&self.path, OpenMode::Create)?,
        };
        self.unsynced = false;
        Ok(Some(file))
    }
}

/// Decodes all entries; `None` if one is malformed or incomplete.
pub(crate) fn decode_all(bytes: &[u8]) -> Option<Vec<AbortedTransaction>> {
    let entries = bytes.chunks(ENTRY_BYTES);
    entries
        .map(|entry| {
            (entry.len() == ENTRY_BYTES)
                .then_some(entry)
                .and_then(decode)
        })
        .collect()
}

fn checksum_of<'a>(entries: impl IntoIterator<Item = &'a AbortedTransaction>) -> FileChecksum {
    let mut checksum = FileChecksum::default();
    for entry in entries {
        checksum.extend(&encode(entry));
    }
    checksum
}

fn encode(entry: &AbortedTransaction) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(ENTRY_BYTES);
    bytes.put_i16(VERSION);
    bytes.put_i64(entry.producer_id.0);
    bytes.put_i64(entry.first_offset.get());
    bytes.put_i64(entry.last_offset.get());
    bytes.put_i64(entry.last_stable_offset.get());
    bytes
}

fn decode(mut bytes: &[u8]) -> Option<AbortedTransaction> {
    (bytes.get_i16() == VERSION).then_some(())?;
    Some(AbortedTransaction {
        producer_id: ProducerId(bytes.get_i64()),
        first_offset: Offset::checked(bytes.get_i64())?,
        last_offset: Offset::checked(bytes.get_i64())?,
        last_stable_offset: Offset::checked(bytes.get_i64())?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MemDisk;

    fn entry(first: i64) -> AbortedTransaction {
        AbortedTransaction {
            producer_id: ProducerId(7),
            first_offset: Offset::new(first),
            last_offset: Offset::new(first + 1),
            last_stable_offset: Offset::new(first + 2),
        }
    }

    #[test]
    fn entries_that_a_power_failure_has_emptied_are_ignored_and_replaced() {
        let disk = MemDisk::new(1);
        let path = PathBuf::from("/index");
        let zeros = vec![0; ENTRY_BYTES];
        let bytes = [encode(&entry(0)), zeros.clone(), encode(&entry(4)), zeros].concat();
        let file = disk.open(&path, OpenMode::Create).unwrap();
        file.write_at(&mut [IoSlice::new(&bytes)], 0).unwrap();
        let open = || TransactionIndex::new(path.clone(), Some(bytes.len() as u64));
        let mut index = open();
        assert_eq!(index.entries(&disk).unwrap(), [entry(0), entry(4)]);
        index.append(&disk, entry(8)).unwrap();
        let expected = [entry(0), entry(4), entry(8)];
        assert_eq!(open().entries(&disk).unwrap(), expected);
    }
}
