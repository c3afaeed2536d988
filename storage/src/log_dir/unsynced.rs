//! Repairs the consequences of a failed fsync.
//!
//! After a failed fsync, the kernel may mark pages as clean that it could not write. They can still
//! be read while they are cached, even by the next process, but no later fsync writes them. After a
//! power loss they are gone. Therefore:
//!
//! 1. The first fsync that fails in a log directory leaves a mark in its boot file
//!    ([`WatchedDisk`](super::watched::WatchedDisk)).
//! 2. If a start finds the mark, it considers nothing above a recovery point as durable. It writes
//!    the same bytes again, which makes the pages dirty, and syncs them, before anything else is
//!    read ([`write_again`]).
//!
//! The mark is meant for a process that ends while the kernel keeps running. It hardly matters
//! whether it reaches the disk: after a power loss only durable bytes are left anyway.

use std::io::IoSlice;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use klamm_model::{Offset, TopicPartition};
use parking_lot::Mutex;

use super::checkpoints::Checkpoints;
use super::partitions::Partitions;
use super::{LogDirError, boot};
use crate::disk::{DirEntry, Disk, DiskError, DiskFile, OpenMode};
use crate::journal::{Journal, JournalError};
use crate::log::parse_name;
use crate::segment::residency::WaitPolicy;
use crate::segment::walk::WrittenBytes;

/// Number of attempts to write the mark. A disk that fails an fsync may refuse a write as well, and
/// there is no later opportunity.
const TRIES: usize = 3;

/// Number of bytes to read and write at a time.
const STEP_BYTES: usize = 1 << 20;

/// Whether an fsync has failed in the log directory, since this start or before.
#[derive(Debug)]
pub(super) struct Mark {
    disk: Arc<dyn Disk>,
    root: PathBuf,
    /// Kept open, because the process may have no file descriptor left when it has to write the
    /// mark.
    boot_file: Mutex<Option<Arc<dyn DiskFile>>>,
    failed: AtomicBool,
    left: AtomicBool,
}

impl Mark {
    pub(super) fn new(disk: Arc<dyn Disk>, root: &Path) -> Self {
        Self {
            disk,
            root: root.to_owned(),
            boot_file: Mutex::new(None),
            failed: AtomicBool::new(false),
            left: AtomicBool::new(false),
        }
    }

    /// Opens the current boot file.
    pub(super) fn renew(&self) -> Result<(), DiskError> {
        let file = boot::open(&*self.disk, &self.root)?;
        *self.boot_file.lock() = Some(file);
        Ok(())
    }

    /// Whether an fsync has failed since the directory was opened.
    pub(super) fn has_failed(&self) -> bool {
        self.failed.load(Ordering::SeqCst)
    }

    /// Passes the result of an fsync on. Writes the mark if it failed.
    pub(super) fn note_failure(&self, synced: Result<(), DiskError>) -> Result<(), DiskError> {
        if let Err(cause) = &synced
            // The file could not be opened, so nothing is lost.
            && !(cause.is_not_found() || cause.is_no_files())
        {
            self.failed.store(true, Ordering::SeqCst);
            // Several threads may get here at once. They write the same mark.
            if !self.left.load(Ordering::SeqCst) {
                self.leave(cause);
            }
        }
        synced
    }

    fn leave(&self, cause: &DiskError) {
        let mut left = self.try_to_leave();
        for _ in 1..TRIES {
            if left.is_err() {
                left = self.try_to_leave();
            }
        }
        match left {
            Ok(()) => self.left.store(true, Ordering::SeqCst),
            Err(error) => tracing::error!(path = %self.root.display(), %error, %cause,
                "an fsync failed, and the log directory cannot be marked: unless the machine is rebooted first, the next start may treat lost records as durable"),
        }
    }

    fn try_to_leave(&self) -> Result<(), DiskError> {
        // Opened by name, because the file that is kept open may just have been replaced.
        let file = boot::open(&*self.disk, &self.root).or_else(|error| {
            let held = self.boot_file.lock().clone();
            held.ok_or(error)
        })?;
        boot::mark_unsynced(&*file)
    }
}

/// Writes everything again that may not be durable. The mark can be removed afterwards.
pub(super) fn write_again(
    disk: &dyn Disk,
    root: &Path,
    journal: &Journal,
    partitions: &Partitions,
    checkpoints: &Checkpoints,
) -> Result<(), LogDirError> {
    tracing::warn!(path = %root.display(),
        "an fsync failed in the log directory before: writing again what may have been lost");
    let failed = |cause| LogDirError::CannotWriteAgain {
        path: root.to_owned(),
        cause,
    };
    journal.rewrite().map_err(|error| match error {
        JournalError::Offline { cause } => failed(cause),
        error => error.into(),
    })?;
    let again = Rewriter { disk };
    let mut bytes = 0;
    for entry in disk.list(root)?.into_iter().filter(|entry| entry.is_dir) {
        if let Some(partition) = TopicPartition::parse(&entry.name) {
            let from = recovery_point(&partition, journal, partitions, checkpoints);
            let directory = root.join(&entry.name);
            bytes += again.log(&directory, from).map_err(failed)?;
        }
    }
    tracing::info!(path = %root.display(), bytes, "everything that may have been lost is durable now");
    Ok(())
}

/// The offset before which everything was synced by a successful fsync.
fn recovery_point(
    partition: &TopicPartition,
    journal: &Journal,
    partitions: &Partitions,
    checkpoints: &Checkpoints,
) -> Offset {
    let known = checkpoints.recovery_point(partition);
    let group = partitions.group(partition);
    match (known, group) {
        (Some(known), Some(group)) => match journal.group(group).cut_to {
            Some((end, _)) => known.min(end),
            None => known,
        },
        _ => Offset::ZERO,
    }
}

/// Writes the bytes of files again, in place.
struct Rewriter<'a> {
    disk: &'a dyn Disk,
}

impl Rewriter<'_> {
    /// Rewrites the files of one log, except segments that recovery will trust without reading
    /// them.
    fn log(&self, directory: &Path, recovery_point: Offset) -> Result<u64, DiskError> {
        let entries = self.disk.list(directory)?;
        let below = |base: &Offset| *base < recovery_point;
        let bases = entries.iter().filter_map(base_of_log);
        // The segment that contains the recovery point. If it is the end of a segment, that segment
        // is included, because it may have been truncated without a later sync.
        let first = bases.filter(below).max().unwrap_or(Offset::ZERO);
        let mut bytes = 0;
        for entry in entries.iter().filter(|entry| !entry.is_dir) {
            let path = directory.join(&entry.name);
            bytes += match parse_name(&entry.name) {
                Some((base, _)) if base < first => 0,
                Some((base, "log")) => self.segment((directory, base), &path, recovery_point)?,
                _ => self.file(&path, 0)?,
            };
        }
        self.disk.sync_dir(directory)?;
        Ok(bytes)
    }

    /// Rewrites a segment from the recovery point on.
    fn segment(
        &self,
        (directory, base): (&Path, Offset),
        path: &Path,
        recovery_point: Offset,
    ) -> Result<u64, DiskError> {
        let file = self.disk.open(path, OpenMode::Existing)?;
        let length = file.length()?;
        if length == 0 {
            return self.file(path, 0);
        }
        let mapping = file.map_read_only(length as usize)?;
        let place = (directory.into(), base);
        let written = WrittenBytes::new(mapping, length, length, WaitPolicy::Here, place);
        let mut position = 0;
        while let Some(header) = written.any_header(position)?
            && header.last_offset() < recovery_point
        {
            position += header.size_bytes() as u64;
        }
        self.file(path, position)
    }

    fn file(&self, path: &Path, from: u64) -> Result<u64, DiskError> {
        let file = self.disk.open(path, OpenMode::Existing)?;
        let mut buffer = vec![0; STEP_BYTES];
        let mut position = from;
        loop {
            let length = file.read_at(&mut buffer, position)?;
            if length == 0 {
                break;
            }
            file.write_at(&mut [IoSlice::new(&buffer[..length])], position)?;
            position += length as u64;
        }
        file.sync_data()?;
        Ok(position - from)
    }
}

fn base_of_log(entry: &DirEntry) -> Option<Offset> {
    let (base, suffix) = parse_name(&entry.name)?;
    (suffix == "log").then_some(base)
}

#[cfg(test)]
mod tests;
