//! Copying the files of a log that is in use.
//!
//! Only the last segment grows, and only at its end, so copied bytes stay valid while the segment
//! keeps its generation. Indexes are copied once their segment is closed. The next list of files
//! shows which segments retention and compaction have removed in the meantime.

use std::collections::{BTreeMap, BTreeSet};
use std::io::IoSlice;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

use klamm_model::{Limit, Offset, TopicId, TopicPartition};

use super::ORIGIN_FILE;
use crate::copy::CopyGuard;
use crate::disk::{self, Disk, DiskError, DiskFile, OpenMode};
use crate::journal::JournalError;
use crate::log::{LogFiles, SegmentFiles};
use crate::segment::{Segment, file_name};
use crate::{OfflineError, Pace};

/// Bytes that are read and written at once.
const PIECE_BYTES: Limit<u64> = Limit::new(1 << 20, 500);

/// Bytes after which a file is synced. Syncing more at once would delay the fsyncs of the data
/// plane.
const SYNC_BYTES: u64 = 8 << 20;

/// Extensions of a segment's files, except the `.log`.
const INDEXES: [&str; 5] = ["index", "timeindex", "txnindex", "raftindex", "checksums"];

/// Why a log cannot be moved. It stays in its log directory.
#[derive(Clone, Debug, thiserror::Error)]
pub enum MoveError {
    /// Another move, or a copy of another replica's log, already uses the directory.
    #[error("another copy of the partition is in progress partition={0}")]
    InProgress(TopicPartition),
    /// The log cannot be read.
    #[error("the log cannot be read: {0}")]
    Source(DiskError),
    /// The other log directory is full, or its disk has failed.
    #[error("the new log directory cannot store it: {0}")]
    Target(DiskError),
    /// The journal of the other log directory is full, or its disk has failed.
    #[error(transparent)]
    Journal(#[from] JournalError),
    /// The log has failed.
    #[error(transparent)]
    Offline(#[from] OfflineError),
}

/// An unfinished copy of a log, in the log directory that the replica moves to.
#[derive(Debug)]
pub struct LogMove {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    topic_partition: TopicPartition,
    topic_id: TopicId,
    segments: BTreeMap<Offset, CopiedFiles>,
    progress: Arc<MoveProgress>,
    _turn: CopyGuard,
}

/// The copied part of a segment.
#[derive(Clone, Copy, Debug)]
struct CopiedFiles {
    generation: u64,
    log_bytes: u64,
    /// Whether the indexes were copied, too, for this size of the segment.
    has_indexes: bool,
}

/// Progress of a move, readable from other threads.
#[derive(Debug, Default)]
pub struct MoveProgress {
    size_bytes: AtomicU64,
    end_offset: AtomicI64,
}

impl MoveProgress {
    /// Copied bytes of record batches.
    pub fn size_bytes(&self) -> u64 {
        self.size_bytes.load(Ordering::Relaxed)
    }

    /// Approximate end offset of the copy.
    pub fn end_offset(&self) -> Offset {
        Offset::new(self.end_offset.load(Ordering::Relaxed))
    }
}

/// Copies as fast as the disks allow.
struct UnlimitedPace;

impl Pace for UnlimitedPace {
    fn moved(&mut self, _bytes: u64) -> bool {
        true
    }
}

impl LogMove {
    /// Creates an empty directory for the copy.
    pub(super) fn create(
        disk: Arc<dyn Disk>,
        directory: PathBuf,
        (topic_partition, topic_id): (&TopicPartition, TopicId),
        turn: CopyGuard,
    ) -> Result<Self, MoveError> {
        let created =
            remove_directory(&*disk, &directory).and_then(|()| disk.create_dir_all(&directory));
        created.map_err(MoveError::Target)?;
        Ok(Self {
            disk,
            directory,
            topic_partition: topic_partition.clone(),
            topic_id,
            segments: BTreeMap::new(),
            progress: Arc::default(),
            _turn: turn,
        })
    }

    /// The partition that moves.
    pub fn topic_partition(&self) -> &TopicPartition {
        &self.topic_partition
    }

    /// The ID of the partition's topic.
    pub fn topic_id(&self) -> TopicId {
        self.topic_id
    }

    /// The progress of the copy.
    pub fn progress(&self) -> &Arc<MoveProgress> {
        &self.progress
    }

    pub(super) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Bytes of record batches that still have to be copied.
    pub fn missing_bytes(&self, files: &LogFiles) -> u64 {
        let missing = |segment: &SegmentFiles| segment.log_bytes - self.copied_bytes(segment);
        files.segments.iter().map(missing).sum()
    }

    fn copied_bytes(&self, segment: &SegmentFiles) -> u64 {
        let copied = self.segments.get(&segment.base_offset);
        let copied = copied.filter(|copied| copied.generation == segment.generation);
        copied.map_or(0, |copied| copied.log_bytes)
    }

    /// Copies the missing parts of the listed files until `pace` stops it, and syncs them. Blocks
    /// on the disk. Skips files that have been removed since; a later call with a new list
    /// continues.
    pub fn copy(&mut self, files: &LogFiles, pace: &mut dyn Pace) -> Result<(), MoveError> {
        self.remove_outdated(files).map_err(MoveError::Target)?;
        for segment in &files.segments {
            match self.copy_segment(files, segment, pace) {
                Ok(true) | Err(MoveError::Source(DiskError::NotFound { .. })) => {}
                Ok(false) => return Ok(()),
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Completes the copy of a closed log: like [`copy`](Self::copy), plus the indexes of the last
    /// segment and all snapshots.
    pub(super) fn copy_rest(&mut self, files: &LogFiles) -> Result<(), MoveError> {
        for segment in &files.segments {
            self.copy_segment(files, segment, &mut UnlimitedPace)?;
            if !segment.is_closed && segment.has_indexes {
                self.copy_indexes(files, segment.base_offset)?;
            }
        }
        for snapshot in &files.snapshots {
            if !self.segments.contains_key(snapshot) {
                self.copy_whole(files, &file_name(*snapshot, "snapshot"))?;
            }
        }
        self.remove_others(files).map_err(MoveError::Target)
    }

    /// Removes copied segments that the log no longer has, or has in another generation.
    fn remove_outdated(&mut self, files: &LogFiles) -> Result<(), DiskError> {
        let now = files.segments.iter();
        let now: BTreeMap<_, _> = now
            .map(|segment| (segment.base_offset, segment.generation))
            .collect();
        let is_outdated =
            |(base, copied): &(&Offset, &CopiedFiles)| now.get(*base) != Some(&copied.generation);
        let outdated = self.segments.iter().filter(is_outdated);
        let outdated: Vec<Offset> = outdated.map(|(base, _)| *base).collect();
        for base in outdated {
            Segment::remove_files(&*self.disk, &self.directory, base)?;
            self.segments.remove(&base);
        }
        Ok(())
    }

    /// Returns whether to continue.
    fn copy_segment(
        &mut self,
        files: &LogFiles,
        segment: &SegmentFiles,
        pace: &mut dyn Pace,
    ) -> Result<bool, MoveError> {
        let known = self.segments.get(&segment.base_offset).copied();
        let known = known.filter(|known| known.generation == segment.generation);
        let is_new = known.is_none();
        let mut copied = known.unwrap_or(CopiedFiles {
            generation: segment.generation,
            log_bytes: 0,
            has_indexes: false,
        });
        if is_new || copied.log_bytes < segment.log_bytes {
            copied.has_indexes = false;
            self.segments.insert(segment.base_offset, copied);
            if !self.copy_log(files, segment, is_new, pace)? {
                return Ok(false);
            }
        }
        let copied = self.segments[&segment.base_offset];
        if segment.is_closed && segment.has_indexes && !copied.has_indexes {
            self.copy_indexes(files, segment.base_offset)?;
            let copied = self.segments.get_mut(&segment.base_offset);
            copied.expect("it was just copied").has_indexes = true;
        }
        self.note_progress(segment);
        Ok(true)
    }

    /// Copies the `.log` from where the copy ends. Returns whether to continue.
    fn copy_log(
        &mut self,
        files: &LogFiles,
        segment: &SegmentFiles,
        is_new: bool,
        pace: &mut dyn Pace,
    ) -> Result<bool, MoveError> {
        let name = file_name(segment.base_offset, "log");
        let open = if is_new {
            OpenMode::Truncate
        } else {
            OpenMode::Create
        };
        let mut copy = self.begin_file(files, &name, open)?;
        copy.position = self.segments[&segment.base_offset].log_bytes;
        let mut goes_on = true;
        while goes_on && copy.position < segment.log_bytes {
            goes_on = copy.advance(segment.log_bytes, pace)?;
            let copied = self.segments.get_mut(&segment.base_offset);
            copied.expect("it is being copied").log_bytes = copy.position;
            self.note_progress(segment);
        }
        Ok(goes_on)
    }

    /// Copies the indexes of a segment, and the snapshot of the producers at its start. Missing
    /// ones are rebuilt when the log is opened.
    fn copy_indexes(&self, files: &LogFiles, base_offset: Offset) -> Result<(), MoveError> {
        for kind in INDEXES {
            self.copy_whole(files, &file_name(base_offset, kind))?;
        }
        if files.snapshots.contains(&base_offset) {
            self.copy_whole(files, &file_name(base_offset, "snapshot"))?;
        }
        Ok(())
    }

    /// Copies a small file, if there is one.
    fn copy_whole(&self, files: &LogFiles, name: &str) -> Result<(), MoveError> {
        let mut copy = match self.begin_file(files, name, OpenMode::Truncate) {
            Err(MoveError::Source(DiskError::NotFound { .. })) => return Ok(()),
            copy => copy?,
        };
        let size = copy.source.length().map_err(MoveError::Source)?;
        // An empty file is synced, too: it may have replaced a longer one.
        loop {
            copy.advance(size, &mut UnlimitedPace)?;
            if copy.position == size {
                return Ok(());
            }
        }
    }

    /// Opens a file of the log, and then its copy.
    fn begin_file(
        &self,
        files: &LogFiles,
        name: &str,
        open: OpenMode,
    ) -> Result<FileCopy, MoveError> {
        let path = files.place.directory.join(name);
        let source = files.place.disk.open(&path, OpenMode::Existing);
        let source = source.map_err(MoveError::Source)?;
        let target = self.disk.open(&self.directory.join(name), open);
        Ok(FileCopy {
            source,
            path,
            target: target.map_err(MoveError::Target)?,
            position: 0,
            buffer: Vec::new(),
        })
    }

    /// Removes copied files that no longer belong to the log.
    fn remove_others(&self, files: &LogFiles) -> Result<(), DiskError> {
        let mut belong = BTreeSet::from([ORIGIN_FILE.to_owned()]);
        for segment in &files.segments {
            belong.insert(file_name(segment.base_offset, "log"));
            if segment.has_indexes {
                belong.extend(INDEXES.map(|kind| file_name(segment.base_offset, kind)));
            }
        }
        let snapshots = files.snapshots.iter();
        belong.extend(snapshots.map(|snapshot| file_name(*snapshot, "snapshot")));
        for entry in self.disk.list(&self.directory)? {
            if !belong.contains(&entry.name) {
                self.disk.remove_file(&self.directory.join(&entry.name))?;
            }
        }
        Ok(())
    }

    fn note_progress(&self, segment: &SegmentFiles) {
        let sizes = self.segments.values().map(|copied| copied.log_bytes);
        let size_bytes = sizes.sum();
        self.progress
            .size_bytes
            .store(size_bytes, Ordering::Relaxed);
        let base = segment.base_offset;
        let end = segment.end_offset;
        let share = self.copied_bytes(segment) as f64 / segment.log_bytes.max(1) as f64;
        let reaches = match segment.log_bytes {
            0 => end,
            _ => base.plus((end.since(base) as f64 * share) as i64),
        };
        self.progress
            .end_offset
            .store(reaches.get(), Ordering::Relaxed);
    }

    /// Removes the copy. The next start removes files for which that fails.
    pub fn discard(self) {
        if let Err(error) = remove_directory(&*self.disk, &self.directory) {
            tracing::warn!(partition = %self.topic_partition, %error,
                "files of an unfinished move cannot be removed");
        }
    }
}

/// The copy of one file.
struct FileCopy {
    source: Arc<dyn DiskFile>,
    /// The path of the source.
    path: PathBuf,
    target: Arc<dyn DiskFile>,
    /// Where to continue.
    position: u64,
    buffer: Vec<u8>,
}

impl FileCopy {
    /// Copies the next bytes before `end`, at most [`SYNC_BYTES`], and syncs them. Returns whether
    /// `pace` allows continuing.
    fn advance(&mut self, end: u64, pace: &mut dyn Pace) -> Result<bool, MoveError> {
        let end = end.min(self.position + SYNC_BYTES);
        let mut goes_on = true;
        while goes_on && self.position < end {
            let length = PIECE_BYTES.get().min(end - self.position);
            self.copy_piece(length as usize)?;
            goes_on = pace.moved(length);
        }
        self.target.sync_data().map_err(MoveError::Target)?;
        Ok(goes_on)
    }

    fn copy_piece(&mut self, length: usize) -> Result<(), MoveError> {
        self.buffer.resize(length, 0);
        let read = self.source.read_at(&mut self.buffer, self.position);
        if read.map_err(MoveError::Source)? < length {
            // The file was replaced or truncated since it was listed.
            let path = self.path.clone();
            return Err(MoveError::Source(DiskError::NotFound { path }));
        }
        let mut slices = [IoSlice::new(&self.buffer)];
        let written = self.target.write_at(&mut slices, self.position);
        written.map_err(MoveError::Target)?;
        self.position += length as u64;
        Ok(())
    }
}

fn remove_directory(disk: &dyn Disk, directory: &Path) -> Result<(), DiskError> {
    disk::if_exists(disk.remove_dir_all(directory)).map(drop)
}
