//! One segment: a file of batches and its indexes.
//!
//! | file | entry | meaning |
//! |---|---|---|
//! | `.log` | batches | the records |
//! | `.index` | relative offset u32, position u32 | the batch at this position *ends* with this offset |
//! | `.timeindex` | timestamp i64, relative offset u32 | the largest timestamp so far, and the end of its batch |
//! | `.txnindex` | version i16, producer id, first, last, last stable offset i64 | an aborted transaction |
//! | `.raftindex` | relative index u32, position u32 | the batch at this position is this Raft entry |
//! | `.checksums` | see [`checksums`] | shows whether the other files have changed |
//!
//! The first four are Kafka's formats (`LogSegment`, `OffsetIndex`, `TimeIndex`, `AbortedTxn`).
//! `.raftindex` is Klamm's own and has an entry for each entry of `.index`. Numbers are big-endian.

pub(crate) mod buffered;
pub(crate) mod checksums;
mod entry;
pub(crate) mod index_file;
pub(crate) mod mappings;
mod read;
pub(crate) mod residency;
mod roll;
pub(crate) mod transaction_index;
pub(crate) mod walk;
mod write;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use klamm_model::{LogIndex, Offset, Timestamp};

use crate::compaction::Source;
use crate::disk::{Disk, DiskError, DiskFile, Mapping, OpenMode};
use checksums::{CHECKSUMS, Checksums, SnapshotChecksum};
pub(crate) use entry::{parse_pair, parse_time};
use index_file::IndexFile;
use mappings::{MappingKey, Mappings};
pub(crate) use read::{IndexedBatch, active_mapping_bytes};
pub(crate) use roll::FillLevel;
use transaction_index::TransactionIndex;
use walk::VerifiedRanges;
pub(crate) use write::allocation_target;

/// The largest timestamp of a segment, and the last offset of its batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TimeMark {
    pub(crate) timestamp: Timestamp,
    pub(crate) offset: Offset,
}

/// A damaged range of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Hole {
    pub(crate) position: u64,
    pub(crate) end_position: u64,
    pub(crate) first_offset: Offset,
    pub(crate) next_offset: Offset,
}

/// One file of batches, with its indexes.
#[derive(Debug)]
pub(crate) struct Segment {
    directory: Arc<Path>,
    base_offset: Offset,
    /// Suffix of the names of its files. Empty except for an unfinished compacted copy.
    suffix: &'static str,
    /// Log index of the first batch; `None` if the segment is empty.
    base_index: Option<LogIndex>,
    /// The offset after the last record.
    end_offset: Offset,
    /// Number of bytes of batches in the `.log` file.
    length: u64,
    /// Open while batches are appended or a sync is due.
    file: Option<Arc<dyn DiskFile>>,
    /// Mapping of the active segment. Those of closed segments are in [`Mappings`].
    mapping: Option<Mapping>,
    mapping_key: MappingKey,
    allocated: u64,
    /// Whether the disk has refused to allocate space before it was needed.
    is_ahead_refused: bool,
    /// The bytes before this position are on the disk, or on their way to it.
    written_back: u64,
    offset_index: IndexFile<8>,
    time_index: IndexFile<12>,
    raft_index: IndexFile<8>,
    transactions: TransactionIndex,
    /// Only during recovery: the offset from which on `.txnindex` has to be rebuilt.
    unverified_aborts: Option<Offset>,
    /// The producer snapshot that the `.checksums` file names.
    snapshot: Option<SnapshotChecksum>,
    bytes_since_index: u64,
    /// Kept in memory, because a lookup by time needs it from every segment.
    max_time: TimeMark,
    /// Largest timestamp of the first batch. The age of the segment is measured from it.
    first_timestamp: Option<Timestamp>,
    created: Timestamp,
    unsynced: bool,
    verified: VerifiedRanges,
    /// The sum of the base offsets of a compacted segment's batches; `None` if it is unknown. No batch's
    /// checksum covers its base offset, and after a gap it does not follow from the batch before.
    offsets_sum: Option<u64>,
    holes: Vec<Hole>,
    /// Whether the segment is compacted, so that batches other than the last may be missing. It is
    /// then closed and synced, and its batches have no log index.
    sparse: bool,
}

/// Lengths of a segment's existing files; `None` for a missing file.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FoundFiles {
    pub(crate) log: Option<u64>,
    pub(crate) offset_index: Option<u64>,
    pub(crate) time_index: Option<u64>,
    pub(crate) raft_index: Option<u64>,
    pub(crate) transaction_index: Option<u64>,
}

/// A complete compacted copy.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CleanedCopy {
    pub(crate) files: FoundFiles,
    pub(crate) checksums: Checksums,
}

/// A file name in Kafka's form: the offset with 20 digits, and a suffix.
pub(crate) fn file_name(offset: Offset, suffix: &str) -> String {
    format!("{:020}.{suffix}", offset.get())
}

/// Suffix of the files of a compacted copy, as in Kafka.
pub(crate) const CLEANED: &str = ".cleaned";

/// A file prepared in advance, which will become the next segment's `.log` file.
#[derive(Debug)]
pub(crate) struct Spare {
    pub(crate) path: PathBuf,
    pub(crate) file: Arc<dyn DiskFile>,
    pub(crate) mapping: Option<Mapping>,
    pub(crate) allocated: u64,
}

impl Segment {
    /// A segment whose files were found on disk. Nothing is read yet.
    pub(crate) fn found(
        directory: &Arc<Path>,
        base_offset: Offset,
        found: FoundFiles,
        mappings: &Mappings,
        now: Timestamp,
    ) -> Self {
        Self::named(directory, base_offset, "", found, mappings, now)
    }

    fn named(
        directory: &Arc<Path>,
        base_offset: Offset,
        suffix: &'static str,
        found: FoundFiles,
        mappings: &Mappings,
        now: Timestamp,
    ) -> Self {
        let path = |kind| directory.join(file_name(base_offset, kind) + suffix);
        Self {
            directory: Arc::clone(directory),
            base_offset,
            suffix,
            base_index: None,
            end_offset: base_offset,
            length: found.log.unwrap_or(0),
            file: None,
            mapping: None,
            mapping_key: mappings.new_key(),
            allocated: found.log.unwrap_or(0),
            is_ahead_refused: false,
            written_back: found.log.unwrap_or(0),
            offset_index: IndexFile::new(path("index"), found.offset_index.unwrap_or(0)),
            time_index: IndexFile::new(path("timeindex"), found.time_index.unwrap_or(0)),
            raft_index: IndexFile::new(path("raftindex"), found.raft_index.unwrap_or(0)),
            transactions: TransactionIndex::new(path("txnindex"), found.transaction_index),
            unverified_aborts: None,
            snapshot: None,
            bytes_since_index: 0,
            max_time: TimeMark {
                timestamp: Timestamp::NONE,
                offset: base_offset,
            },
            first_timestamp: None,
            created: now,
            unsynced: false,
            verified: VerifiedRanges::default(),
            offsets_sum: None,
            holes: Vec::new(),
            sparse: false,
        }
    }

    /// Creates the files of a new segment, using the spare file if there is one.
    pub(crate) fn create(
        disk: &dyn Disk,
        directory: &Arc<Path>,
        base_offset: Offset,
        spare: Option<Spare>,
        mappings: &Mappings,
        now: Timestamp,
    ) -> Result<Self, DiskError> {
        let mut segment = Self::found(directory, base_offset, FoundFiles::default(), mappings, now);
        let path = segment.path();
        match spare {
            Some(spare) => {
                disk.rename(&spare.path, &path)?;
                segment.file = Some(spare.file);
                segment.mapping = spare.mapping;
                segment.allocated = spare.allocated;
            }
            None => segment.file = Some(disk.open(&path, OpenMode::Truncate)?),
        }
        segment.offset_index.create_new(disk)?;
        segment.time_index.create_new(disk)?;
        segment.unsynced = true;
        Ok(segment)
    }

    /// Creates the files of a compacted copy. Their names end with [`CLEANED`], and batches may be
    /// missing.
    pub(crate) fn create_cleaned(
        disk: &dyn Disk,
        directory: &Arc<Path>,
        base_offset: Offset,
        mappings: &Mappings,
        now: Timestamp,
    ) -> Result<Self, DiskError> {
        let found = FoundFiles::default();
        let mut segment = Self::named(directory, base_offset, CLEANED, found, mappings, now);
        segment.set_sparse();
        segment.offsets_sum = Some(0);
        segment.file = Some(disk.open(&segment.path(), OpenMode::Truncate)?);
        segment.reset_indexes(disk)?;
        Ok(segment)
    }

    /// Saves the checksums of a compacted copy whose other files are all written, and describes it.
    pub(crate) fn cleaned_copy(&mut self, disk: &dyn Disk) -> Result<CleanedCopy, DiskError> {
        let transactions = match self.transactions.exists() {
            true => Some(self.transactions.length(disk)?),
            false => None,
        };
        let files = FoundFiles {
            log: Some(self.length),
            offset_index: Some(self.offset_index.length()),
            time_index: Some(self.time_index.length()),
            raft_index: (!self.sparse).then(|| self.raft_index.length()),
            transaction_index: transactions,
        };
        Ok(CleanedCopy {
            files,
            checksums: self.save_checksums(disk, None)?,
        })
    }

    /// Removes the files of a segment. Missing files are ignored. The `.log` file is removed last:
    /// files without it are recognized as leftovers.
    pub(crate) fn remove_files(
        disk: &dyn Disk,
        directory: &Path,
        base_offset: Offset,
    ) -> Result<(), DiskError> {
        for suffix in [
            CHECKSUMS,
            "index",
            "timeindex",
            "txnindex",
            "raftindex",
            "log",
        ] {
            match disk.remove_file(&directory.join(file_name(base_offset, suffix))) {
                Ok(()) | Err(DiskError::NotFound { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Keeps the segment readable while its files are renamed or removed, because a compacted copy
    /// is about to replace it.
    pub(crate) fn pin(&mut self, disk: &dyn Disk, mappings: &Mappings) -> Result<(), DiskError> {
        self.offset_index.keep_open(disk)?;
        self.time_index.keep_open(disk)?;
        self.transactions.entries(disk)?;
        self.mapping = Some(self.closed_mapping(disk, mappings)?);
        Ok(())
    }

    /// Reverses [`pin`](Self::pin).
    pub(crate) fn unpin(&mut self) {
        self.mapping = None;
        self.close_files();
    }

    /// The segment as compaction sees it.
    pub(crate) fn source(&self) -> Source {
        Source {
            base_offset: self.base_offset,
            end_offset: self.end_offset,
            length: self.length,
            index_bytes: self.offset_index.length().max(self.time_index.length()),
            is_sparse: self.sparse,
            has_transactions: self.transactions.exists(),
        }
    }

    fn no_time(&self) -> TimeMark {
        TimeMark {
            timestamp: Timestamp::NONE,
            offset: self.base_offset,
        }
    }

    // ---- Properties ----

    pub(crate) fn path(&self) -> PathBuf {
        self.directory
            .join(file_name(self.base_offset, "log") + self.suffix)
    }

    pub(crate) fn base_offset(&self) -> Offset {
        self.base_offset
    }

    /// Identifies the segment's content within its log directory. A copy that replaces the segment
    /// has another generation, and so does the segment itself after its end was truncated.
    pub(crate) fn generation(&self) -> u64 {
        self.mapping_key.0
    }

    /// Assigns a new generation, because other bytes may follow after the end was truncated.
    pub(crate) fn assign_generation(&mut self, mappings: &Mappings) {
        self.mapping_key = mappings.new_key();
    }

    pub(crate) fn base_index(&self) -> Option<LogIndex> {
        self.base_index
    }

    pub(crate) fn set_base_index(&mut self, index: Option<LogIndex>) {
        self.base_index = index;
    }

    pub(crate) fn is_sparse(&self) -> bool {
        self.sparse
    }

    pub(crate) fn set_sparse(&mut self) {
        self.sparse = true;
        self.base_index = None;
    }

    pub(crate) fn end_offset(&self) -> Offset {
        self.end_offset
    }

    pub(crate) fn set_end_offset(&mut self, offset: Offset) {
        self.end_offset = offset;
    }

    pub(crate) fn length(&self) -> u64 {
        self.length
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.length == 0
    }

    pub(crate) fn created(&self) -> Timestamp {
        self.created
    }

    /// The largest timestamp. For a closed segment it is the last entry of the time index.
    pub(crate) fn max_time(&self) -> TimeMark {
        self.max_time
    }

    /// Notes that the aborted transactions from `offset` on have to be found in the batches.
    pub(crate) fn set_unverified_aborts(&mut self, offset: Offset) {
        self.unverified_aborts = Some(offset);
    }

    pub(crate) fn take_unverified_aborts(&mut self) -> Option<Offset> {
        self.unverified_aborts.take()
    }

    pub(crate) fn set_first_timestamp(&mut self, timestamp: Timestamp) {
        self.first_timestamp = Some(timestamp);
    }

    pub(crate) fn holes(&self) -> &[Hole] {
        &self.holes
    }

    /// The hole that contains an offset.
    pub(crate) fn hole_of(&self, offset: Offset) -> Option<Hole> {
        self.holes
            .iter()
            .find(|hole| hole.first_offset <= offset && offset < hole.next_offset)
            .copied()
    }

    pub(crate) fn add_hole(&mut self, hole: Hole) {
        let at = self
            .holes
            .partition_point(|other| other.first_offset < hole.first_offset);
        self.holes.insert(at, hole);
    }

    pub(crate) fn remove_hole(&mut self, hole: Hole) {
        self.holes.retain(|other| *other != hole);
        self.verified.has_failed = false;
    }

    pub(crate) fn forget_holes(&mut self) {
        self.holes.clear();
    }

    pub(crate) fn offsets_sum(&self) -> Option<u64> {
        self.offsets_sum
    }

    /// Call before batches are loaded: the disk may return other bytes than it was given. This applies to
    /// the whole segment, because the system reads ahead.
    pub(crate) fn forget_verified(&mut self) {
        self.verified.truncate(0);
    }

    pub(crate) fn verified(&mut self) -> &mut VerifiedRanges {
        &mut self.verified
    }
}
