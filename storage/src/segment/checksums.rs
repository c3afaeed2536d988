//! The `.checksums` file: what a segment's other files contained at one moment.
//!
//! Kafka's indexes have no checksums, and a missing `.txnindex` usually means that nothing was
//! aborted. Without this file, a lost or changed index could only be noticed by reading the segment.
//!
//! ```text
//!  0 CRC-32 u32                  of the 100 bytes after it
//!  4 length of the .log u64, end offset i64
//! 20 largest timestamp i64, last offset of its batch i64
//! 36 length u64 and CRC-32 u32   of .index, .timeindex, .raftindex and .txnindex
//! 84 sum of the base offsets u64 of a compacted segment's batches (0: unknown)
//! 92 offset i64 (-1: none) and checksum u32 of the newest .snapshot of the segment's records
//! ```
//!
//! The file is written with each producer snapshot, so for the active segment it describes the
//! beginning of each file. It is optional and normally not synced: an outdated one causes a rebuild.

use std::io::IoSlice;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::{Buf, BufMut};
use klamm_model::{Offset, Timestamp};

use super::residency::{TryLoadError, WaitPolicy};
use super::{FoundFiles, Segment, TimeMark, file_name};
use crate::disk::{self, Disk, DiskError, DiskFile, OpenMode};

/// The file name extension.
pub(crate) const CHECKSUMS: &str = "checksums";

const FILE_BYTES: usize = 104;
const SUMMED_FROM: usize = 4;

/// The length and checksum of a file, or of its beginning. A missing file equals an empty one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct FileChecksum {
    pub(super) length: u64,
    crc: u32,
}

impl FileChecksum {
    pub(super) fn of(bytes: &[u8]) -> Self {
        let mut checksum = Self::default();
        checksum.extend(bytes);
        checksum
    }

    /// Adds bytes at the end.
    pub(super) fn extend(&mut self, bytes: &[u8]) {
        let mut hasher = crc32fast::Hasher::new_with_initial(self.crc);
        hasher.update(bytes);
        self.crc = hasher.finalize();
        self.length += bytes.len() as u64;
    }
}

/// Identifies a producer snapshot. After a truncation, another one can get the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SnapshotChecksum {
    pub(crate) offset: Offset,
    /// The checksum in the snapshot's header.
    pub(crate) crc: u32,
}

/// The content of a `.checksums` file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Checksums {
    log_bytes: u64,
    end_offset: Offset,
    max_time: TimeMark,
    offset_index: FileChecksum,
    time_index: FileChecksum,
    raft_index: FileChecksum,
    transaction_index: FileChecksum,
    offsets_sum: Option<u64>,
    snapshot: Option<SnapshotChecksum>,
}

impl Checksums {
    /// Checksums that match no segment, so that the next start rebuilds its indexes.
    fn unmatchable() -> Self {
        Self {
            log_bytes: u64::MAX,
            end_offset: Offset::ZERO,
            max_time: TimeMark {
                timestamp: Timestamp::NONE,
                offset: Offset::ZERO,
            },
            offset_index: FileChecksum::default(),
            time_index: FileChecksum::default(),
            raft_index: FileChecksum::default(),
            transaction_index: FileChecksum::default(),
            offsets_sum: None,
            snapshot: None,
        }
    }

    /// Overwrites the file in place, which needs no space once it exists.
    pub(crate) fn write(
        &self,
        disk: &dyn Disk,
        path: &Path,
    ) -> Result<Arc<dyn DiskFile>, DiskError> {
        let file = disk.open(path, OpenMode::Create)?;
        file.write_at(&mut [IoSlice::new(&self.encode())], 0)?;
        Ok(file)
    }

    fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![0; SUMMED_FROM];
        bytes.put_u64(self.log_bytes);
        bytes.put_i64(self.end_offset.get());
        bytes.put_i64(self.max_time.timestamp.millis());
        bytes.put_i64(self.max_time.offset.get());
        for file in [
            self.offset_index,
            self.time_index,
            self.raft_index,
            self.transaction_index,
        ] {
            bytes.put_u64(file.length);
            bytes.put_u32(file.crc);
        }
        bytes.put_u64(self.offsets_sum.unwrap_or(0));
        bytes.put_i64(self.snapshot.map_or(-1, |snapshot| snapshot.offset.get()));
        bytes.put_u32(self.snapshot.map_or(0, |snapshot| snapshot.crc));
        assert_eq!(bytes.len(), FILE_BYTES);
        let crc = crc32fast::hash(&bytes[SUMMED_FROM..]);
        bytes[..SUMMED_FROM].copy_from_slice(&crc.to_be_bytes());
        bytes
    }

    /// Parses a file; `None` if it is damaged.
    fn decode(file: &[u8; FILE_BYTES]) -> Option<Self> {
        let mut bytes = &file[..];
        if bytes.get_u32() != crc32fast::hash(bytes) {
            return None;
        }
        let take_file = |bytes: &mut &[u8]| FileChecksum {
            length: bytes.get_u64(),
            crc: bytes.get_u32(),
        };
        Some(Self {
            log_bytes: bytes.get_u64(),
            end_offset: Offset::checked(bytes.get_i64())?,
            max_time: TimeMark {
                timestamp: Timestamp(bytes.get_i64()),
                offset: Offset::checked(bytes.get_i64())?,
            },
            offset_index: take_file(&mut bytes),
            time_index: take_file(&mut bytes),
            raft_index: take_file(&mut bytes),
            transaction_index: take_file(&mut bytes),
            offsets_sum: Some(bytes.get_u64()).filter(|sum| *sum != 0),
            snapshot: Offset::checked(bytes.get_i64()).map(|offset| SnapshotChecksum {
                offset,
                crc: bytes.get_u32(),
            }),
        })
    }
}

/// The result of comparing a closed segment's files with its checksums.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Comparison {
    Matches,
    /// This file is not as it was written.
    Differs(PathBuf),
    /// The `.checksums` file is missing or damaged. Earlier versions wrote none.
    NoChecksums,
}

/// One of the indexes with entries of a fixed size.
#[derive(Clone, Copy, Debug)]
pub(super) enum IndexKind {
    Offset,
    Time,
    Raft,
}

impl Segment {
    fn path_of(&self, kind: &str) -> PathBuf {
        self.directory
            .join(file_name(self.base_offset, kind) + self.suffix)
    }

    fn read_checksums(&self, disk: &dyn Disk) -> Result<Option<Checksums>, DiskError> {
        let opened = disk.open(&self.path_of(CHECKSUMS), OpenMode::Existing);
        let Some(file) = disk::if_exists(opened)? else {
            return Ok(None);
        };
        let mut bytes = [0; FILE_BYTES];
        let read = file.read_at(&mut bytes, 0)?;
        Ok(Checksums::decode(&bytes).filter(|_| read == FILE_BYTES))
    }

    fn write_checksums(
        &self,
        disk: &dyn Disk,
        checksums: &Checksums,
    ) -> Result<Arc<dyn DiskFile>, DiskError> {
        checksums.write(disk, &self.checksums_path())
    }

    pub(crate) fn checksums_path(&self) -> PathBuf {
        self.path_of(CHECKSUMS)
    }

    /// The checksums that the files have once the pending index entries are written.
    pub(crate) fn checksums(
        &mut self,
        disk: &dyn Disk,
        snapshot: Option<SnapshotChecksum>,
    ) -> Result<Checksums, DiskError> {
        Ok(Checksums {
            log_bytes: self.length,
            end_offset: self.end_offset,
            max_time: self.max_time,
            offset_index: self.offset_index.checksum_with_pending(),
            time_index: self.time_index.checksum_with_pending(),
            raft_index: self.raft_index.checksum_with_pending(),
            transaction_index: self.transactions.checksum(disk)?,
            offsets_sum: self.offsets_sum,
            snapshot,
        })
    }

    /// Writes pending index entries, and then the checksums of all files.
    pub(crate) fn save_checksums(
        &mut self,
        disk: &dyn Disk,
        snapshot: Option<SnapshotChecksum>,
    ) -> Result<Checksums, DiskError> {
        self.flush_indexes(disk)?;
        let checksums = self.checksums(disk, snapshot)?;
        self.write_checksums(disk, &checksums)?;
        self.note_saved(&checksums);
        Ok(checksums)
    }

    /// Call when the `.checksums` file has been written.
    pub(crate) fn note_saved(&mut self, checksums: &Checksums) {
        self.snapshot = checksums.snapshot;
    }

    /// Removes the checksums before the segment is truncated: other batches will get the offsets
    /// that they describe.
    pub(super) fn remove_checksums(&mut self, disk: &dyn Disk) -> Result<(), DiskError> {
        self.snapshot = None;
        disk::if_exists(disk.remove_file(&self.path_of(CHECKSUMS))).map(drop)
    }

    /// Ensures that every start rebuilds the indexes until new checksums are saved. Without it, a
    /// rebuild that a crash has interrupted could look complete.
    pub(crate) fn require_rebuild(&self, disk: &dyn Disk) -> Result<(), DiskError> {
        let file = self.write_checksums(disk, &Checksums::unmatchable())?;
        file.sync_data()?;
        disk.sync_dir(&self.directory)
    }

    /// The producer snapshot that the checksums name.
    pub(crate) fn snapshot_checksum(&self) -> Option<SnapshotChecksum> {
        self.snapshot
    }

    /// Compares the files of a closed segment with its checksums. Of the three large indexes only
    /// the lengths are compared now, and the content [at the first use](Self::is_intact).
    pub(crate) fn compare_closed(
        &mut self,
        disk: &dyn Disk,
        found: FoundFiles,
    ) -> Result<Comparison, DiskError> {
        let Some(checksums) = self.read_checksums(disk)? else {
            return Ok(Comparison::NoChecksums);
        };
        if checksums.log_bytes != self.length || checksums.end_offset != self.end_offset {
            return Ok(Comparison::Differs(self.path()));
        }
        let raft_length = found.raft_index.unwrap_or(0);
        let differing = if found.offset_index != Some(checksums.offset_index.length) {
            Some("index")
        } else if found.time_index != Some(checksums.time_index.length) {
            Some("timeindex")
        } else if !self.sparse && raft_length != checksums.raft_index.length {
            Some("raftindex")
        } else if self.transactions.checksum_of_file(disk)? != checksums.transaction_index {
            Some("txnindex")
        } else {
            None
        };
        if let Some(kind) = differing {
            return Ok(Comparison::Differs(self.path_of(kind)));
        }
        self.expect(&checksums);
        Ok(Comparison::Matches)
    }

    /// Notes the checksums that the files of a closed segment must have when they are first read.
    pub(crate) fn expect(&mut self, checksums: &Checksums) {
        self.max_time = checksums.max_time;
        self.offsets_sum = checksums.offsets_sum;
        self.snapshot = checksums.snapshot;
        self.offset_index.expect(checksums.offset_index);
        self.time_index.expect(checksums.time_index);
        if !self.sparse {
            self.raft_index.expect(checksums.raft_index);
        }
        self.transactions.expect(checksums.transaction_index);
    }

    /// Takes the indexes of a closed segment without checksums as they are. Reads them.
    pub(crate) fn adopt_indexes(&mut self, disk: &dyn Disk) -> Result<(), DiskError> {
        self.offset_index.adopt(disk)?;
        self.time_index.adopt(disk)?;
        if !self.sparse {
            self.raft_index.adopt(disk)?;
        }
        let checksum = self.transactions.checksum_of_file(disk)?;
        self.transactions.expect(checksum);
        Ok(())
    }

    /// Checks the files of a segment that may have grown since its checksums were saved. Returns
    /// the offset before which `.txnindex` is right. With `with_indexes`, the other indexes are
    /// also right before that offset, and their later entries are dropped.
    pub(crate) fn verify_beginning(
        &mut self,
        disk: &dyn Disk,
        with_indexes: bool,
    ) -> Result<Offset, DiskError> {
        let checksums = self.read_checksums(disk)?;
        let Some(checksums) = checksums.filter(|saved| saved.log_bytes <= self.length) else {
            return Ok(self.base_offset);
        };
        self.snapshot = checksums.snapshot;
        let end = checksums.end_offset;
        let differing =
            if self.transactions.checksum_before(disk, end)? != checksums.transaction_index {
                Some("txnindex")
            } else if !with_indexes {
                None
            } else if !self.offset_index.keep(disk, checksums.offset_index)? {
                Some("index")
            } else if !self.time_index.keep(disk, checksums.time_index)? {
                Some("timeindex")
            } else if !self.raft_index.keep(disk, checksums.raft_index)? {
                Some("raftindex")
            } else {
                None
            };
        let Some(kind) = differing else {
            return Ok(end);
        };
        let file = self.path_of(kind);
        tracing::warn!(file = %file.display(), "rebuilding the indexes of a segment");
        Ok(self.base_offset)
    }

    /// Whether an index has its checksum. The first call reads the file. A damaged index is not
    /// rebuilt before the next start, because that would read the whole segment on the data plane.
    pub(super) fn is_intact(
        &mut self,
        disk: &dyn Disk,
        kind: IndexKind,
        waiting: WaitPolicy,
    ) -> Result<bool, TryLoadError> {
        let verdict = match kind {
            IndexKind::Offset => self.offset_index.verify(disk, waiting)?,
            IndexKind::Time => self.time_index.verify(disk, waiting)?,
            IndexKind::Raft => self.raft_index.verify(disk, waiting)?,
        };
        if let Some(file) = verdict.newly_damaged {
            tracing::error!(file = %file.display(),
                "an index is damaged: lookups in its segment are slow until a restart rebuilds it");
            // If this fails, the next process finds the damage again.
            self.write_checksums(disk, &Checksums::unmatchable()).ok();
        }
        Ok(verdict.is_intact)
    }

    /// Like [`is_intact`](Self::is_intact), for all three indexes. Blocks on the disk.
    pub(super) fn are_indexes_intact(&mut self, disk: &dyn Disk) -> Result<bool, DiskError> {
        let mut are_intact = true;
        for kind in [IndexKind::Offset, IndexKind::Time, IndexKind::Raft] {
            are_intact &= self.is_intact(disk, kind, WaitPolicy::Here)?;
        }
        Ok(are_intact)
    }
}
