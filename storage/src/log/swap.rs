//! Replaces segments by their compacted copy. After a crash, either the originals or the copy are
//! in use.
//!
//! 1. The copy is durable under names that end with `.cleaned`. If a start finds such files, it
//!    removes them.
//! 2. The journal records that batches may be missing before the copy's end, and is synced.
//! 3. The copy's indexes are renamed to names that end with `.swap`, then its `.log` file, whose
//!    name also contains the copy's end offset. From here on the copy is valid: if a start finds
//!    this file, it continues with step 4.
//! 4. The replaced segments are removed, except the first. The copy's indexes replace those of the
//!    first segment, then its `.log` file does.
//!
//! Readers keep the old files open meanwhile. Kafka's counterparts are `UnifiedLog.replaceSegments`
//! and `LogLoader`. Kafka does not store the end offset in the file name and has to guess it.

use std::path::{Path, PathBuf};

use klamm_model::Offset;

use super::open::parse_name;
use super::{AppendError, Log, LogLocation};
use crate::compaction::{CleanedGroup, Source};
use crate::disk::{Disk, DiskError};
use crate::segment::checksums::CHECKSUMS;
use crate::segment::{CLEANED, CleanedCopy, Segment, file_name};

const SWAP: &str = ".swap";

/// The file types of a segment, except `.log`.
const INDEXES: [&str; 4] = ["index", "timeindex", "txnindex", CHECKSUMS];

impl LogLocation {
    /// Removes a copy that is not needed. If that fails, the next start removes it.
    pub(crate) fn remove_cleaned(&self, base: Offset) {
        let kinds = INDEXES.iter().chain(&["log"]);
        for name in kinds.flat_map(|kind| [CLEANED, SWAP].map(|end| file_name(base, kind) + end)) {
            match self.disk.remove_file(&self.directory.join(name)) {
                Ok(()) | Err(DiskError::NotFound { .. }) => {}
                Err(error) => tracing::warn!(%error, "a compacted copy cannot be removed"),
            }
        }
    }
}

impl Log {
    /// Prepares to replace the originals by their copy. Run the ticket on any thread, then pass the
    /// result to [`swapped`](Self::swapped). Returns `None` and removes the copy if the originals
    /// have changed.
    ///
    /// Entries before the end of the copy are no longer available to Raft:
    /// [`first_index`](Self::first_index) rises.
    pub fn begin_swap(&mut self, group: CleanedGroup) -> Result<Option<SwapTicket>, AppendError> {
        let begun = self.try_begin_swap(&group);
        if !matches!(begun, Ok(Some(_))) {
            self.place.remove_cleaned(group.base_offset());
        }
        begun
    }

    fn try_begin_swap(&mut self, group: &CleanedGroup) -> Result<Option<SwapTicket>, AppendError> {
        self.online()?;
        assert!(self.swapping.is_none(), "one swap at a time");
        let Some(at) = self.sources_at(&group.sources) else {
            return Ok(None);
        };
        let behind = at + group.sources.len();
        self.pin(at..behind).map_err(AppendError::of)?;
        if behind > self.first_whole() {
            self.advance_first_index(behind)?;
        }
        let range = group.base_offset()..group.end_offset();
        self.swapping = Some(range.clone());
        let snapshots = self.snapshots_inside(&range);
        Ok(Some(SwapTicket {
            place: self.place.clone(),
            base: range.start,
            end: range.end,
            replaced: group.sources[1..].to_vec(),
            copy: group.copy,
            snapshots,
        }))
    }

    fn pin(&mut self, segments: std::ops::Range<usize>) -> Result<(), DiskError> {
        let place = self.place.clone();
        for at in segments.clone() {
            if let Err(error) = self.segments[at].pin(&*place.disk, &place.mappings) {
                self.segments[segments.start..=at]
                    .iter_mut()
                    .for_each(Segment::unpin);
                return Err(error);
            }
        }
        Ok(())
    }

    /// Makes segment `whole` the start of the entries that are available to Raft.
    fn advance_first_index(&mut self, whole: usize) -> Result<(), AppendError> {
        let anchor = self.anchor_at(0, whole, self.log_start);
        let journaled = self.place.journal.anchor(self.place.group, &anchor);
        self.check_journaled(journaled)?;
        self.raft = self.place.journal.group(self.place.group);
        self.segments[..whole]
            .iter_mut()
            .for_each(Segment::set_sparse);
        Ok(())
    }

    /// The producer snapshots within the replaced segments, except the newest, which is kept.
    fn snapshots_inside(&mut self, range: &std::ops::Range<Offset>) -> Vec<Offset> {
        let newest = self.snapshots.last().copied();
        let inside = self.snapshots.range(range.start.plus(1)..range.end);
        let inside: Vec<Offset> = inside.copied().filter(|at| Some(*at) != newest).collect();
        inside.iter().for_each(|at| {
            self.snapshots.remove(at);
        });
        inside
    }

    /// Switches to the copy. If the swap failed, the originals stay in use; the log goes offline
    /// unless the disk was full.
    pub fn swapped(&mut self, swapped: SwapDone) -> Result<(), AppendError> {
        let range = self.swapping.take().expect("a swap is in progress");
        if self.closed || self.offline.is_some() {
            return Ok(());
        }
        let first = self.segment_of(range.start);
        let behind = self.segment_of(range.end);
        if let Err(error) = swapped.result {
            self.segments[first..behind]
                .iter_mut()
                .for_each(Segment::unpin);
            return Err(self.remember_offline(error));
        }
        let place = self.place.clone();
        let created = self.segments[behind - 1].created();
        let mut copy = Segment::found(
            &place.directory,
            range.start,
            swapped.copy.files,
            &place.mappings,
            created,
        );
        copy.set_end_offset(range.end);
        copy.set_sparse();
        copy.expect(&swapped.copy.checksums);
        let replaced = self.segments.splice(first..behind, [copy]);
        for mut segment in replaced {
            segment.unmap(&place.mappings);
        }
        self.cursors.clear();
        Ok(())
    }
}

/// Renames the files of a copy, on any thread.
#[derive(Debug)]
#[must_use = "the log waits for the result"]
pub struct SwapTicket {
    place: LogLocation,
    base: Offset,
    end: Offset,
    /// The replaced segments except the first.
    replaced: Vec<Source>,
    copy: CleanedCopy,
    snapshots: Vec<Offset>,
}

/// The result of a [`SwapTicket`], to be passed to [`Log::swapped`].
#[derive(Debug)]
#[must_use = "pass it to Log::swapped"]
pub struct SwapDone {
    copy: CleanedCopy,
    result: Result<(), AppendError>,
}

impl SwapTicket {
    /// Makes the log's new first index durable, then replaces the segments.
    pub fn run(self) -> SwapDone {
        SwapDone {
            copy: self.copy,
            result: self.swap(),
        }
    }

    fn swap(&self) -> Result<(), AppendError> {
        self.place.journal.sync()?;
        if let Err(error) = self.announce() {
            self.place.remove_cleaned(self.base);
            return Err(AppendError::of(error));
        }
        // From here on the copy is valid, and the swap must be completed.
        self.complete()
            .map_err(|cause| super::OfflineError { cause }.into())
    }

    fn announce(&self) -> Result<(), DiskError> {
        let place = &self.place;
        let cleaned = |kind| place.directory.join(file_name(self.base, kind) + CLEANED);
        for kind in INDEXES {
            let to = place.directory.join(file_name(self.base, kind) + SWAP);
            rename_if_there(&*place.disk, &cleaned(kind), &to)?;
        }
        place.disk.sync_dir(&place.directory)?;
        let to = announced_path(&place.directory, self.base, self.end);
        place.disk.rename(&cleaned("log"), &to)
    }

    fn complete(&self) -> Result<(), DiskError> {
        let place = &self.place;
        place.disk.sync_dir(&place.directory)?;
        let bases = self.replaced.iter().map(|source| source.base_offset);
        complete(&*place.disk, &place.directory, self.base, self.end, bases)?;
        for snapshot in &self.snapshots {
            let path = place.directory.join(file_name(*snapshot, "snapshot"));
            match place.disk.remove_file(&path) {
                Ok(()) | Err(DiskError::NotFound { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

/// The name of a copy's valid `.log` file: it contains both offsets.
fn announced_path(directory: &Path, base: Offset, end: Offset) -> PathBuf {
    directory.join(format!("{:020}-{:020}.log{SWAP}", base.get(), end.get()))
}

/// The reverse of [`announced_path`].
fn parse_announced(name: &str) -> Option<(Offset, Offset)> {
    let (base, end) = name.strip_suffix(SWAP)?.split_once('-')?;
    let (end, kind) = parse_name(end)?;
    let (base, _) = parse_name(&format!("{base}.log"))?;
    (kind == "log" && base < end).then_some((base, end))
}

/// Completes the swaps that a crash has interrupted.
pub(super) fn complete_all(disk: &dyn Disk, directory: &Path) -> Result<(), DiskError> {
    let entries = disk.list(directory)?;
    for (base, end) in entries
        .iter()
        .filter_map(|entry| parse_announced(&entry.name))
    {
        tracing::info!(directory = %directory.display(), %base, %end, "finishing a compaction");
        let logs = entries.iter().filter_map(|entry| parse_name(&entry.name));
        let inside = logs
            .map(|(base, _)| base)
            .filter(|inside| base < *inside && *inside < end);
        // Removes the files that still exist, except producer snapshots, which remain valid.
        complete(disk, directory, base, end, inside)?;
    }
    Ok(())
}

/// Step 4 of the [module](self). Can be repeated after an interruption.
fn complete(
    disk: &dyn Disk,
    directory: &Path,
    base: Offset,
    end: Offset,
    replaced: impl Iterator<Item = Offset>,
) -> Result<(), DiskError> {
    for base in replaced {
        Segment::remove_files(disk, directory, base)?;
    }
    for kind in INDEXES {
        let to = directory.join(file_name(base, kind));
        let from = directory.join(file_name(base, kind) + SWAP);
        rename_if_there(disk, &from, &to)?;
    }
    match disk.remove_file(&directory.join(file_name(base, "raftindex"))) {
        Ok(()) | Err(DiskError::NotFound { .. }) => {}
        Err(error) => return Err(error),
    }
    disk.sync_dir(directory)?;
    let from = announced_path(directory, base, end);
    disk.rename(&from, &directory.join(file_name(base, "log")))?;
    disk.sync_dir(directory)
}

fn rename_if_there(disk: &dyn Disk, from: &Path, to: &Path) -> Result<(), DiskError> {
    match disk.rename(from, to) {
        Ok(()) | Err(DiskError::NotFound { .. }) => Ok(()),
        Err(error) => Err(error),
    }
}
