//! The files of the active segment that a sync writes on its thread: the new index entries, and
//! after many bytes a producer snapshot with the segment's checksums. Recovery can derive all of them
//! from the batches, so a refused or cancelled write is simply repeated by the next sync.

use std::path::PathBuf;
use std::sync::Arc;

use klamm_model::Offset;

use super::{Log, LogLocation, snapshots};
use crate::deferred::{DeferredWrite, WriteHandle};
use crate::disk::{DiskError, DiskFile};
use crate::producer_state;
use crate::segment::checksums::{Checksums, SnapshotChecksum};

/// A snapshot that an outstanding sync writes.
#[derive(Debug)]
pub(super) struct DeferredSnapshot {
    offset: Offset,
    /// The value of `bytes_since_snapshot` at that offset.
    covered_bytes: u64,
    /// The snapshots that it replaces. The log does not list them meanwhile, because their files may be
    /// gone at any moment.
    outdated: Vec<Offset>,
    write: WriteHandle<WrittenSnapshot>,
}

/// Everything that is needed to write a snapshot on another thread.
struct SnapshotWrite {
    place: LogLocation,
    offset: Offset,
    bytes: Vec<u8>,
    outdated: Vec<Offset>,
    checksums: Checksums,
    checksums_path: PathBuf,
}

struct WrittenSnapshot {
    file: Arc<dyn DiskFile>,
    /// The outdated snapshots that could not be removed.
    remaining: Vec<Offset>,
    /// The checksums, once they are written.
    checksums: Result<Checksums, DiskError>,
}

impl Log {
    /// The writes for a sync, in order: the checksums at the end describe the files before them.
    pub(super) fn defer_derived_files(&mut self) -> Result<Vec<Box<dyn DeferredWrite>>, DiskError> {
        let snapshot = match self.due_snapshot() {
            Err(error) if error.is_refusal() => None,
            result => result?,
        };
        let disk = self.disk();
        let mut writes = Vec::new();
        self.active_mut().defer_indexes(&disk, &mut writes);
        if let Some(snapshot) = snapshot {
            self.snapshots
                .retain(|offset| !snapshot.outdated.contains(offset));
            self.deferred_snapshot = Some(DeferredSnapshot {
                offset: snapshot.offset,
                covered_bytes: self.bytes_since_snapshot,
                outdated: snapshot.outdated.clone(),
                write: WriteHandle::new(&mut writes, move || snapshot.run()),
            });
        }
        Ok(writes)
    }

    fn due_snapshot(&mut self) -> Result<Option<SnapshotWrite>, DiskError> {
        let offset = self.log_end_offset();
        if self.bytes_since_snapshot < self.config.snapshot_bytes
            || self.snapshots.contains(&offset)
            || self.active().is_empty()
        {
            return Ok(None);
        }
        self.flush_aborted()?;
        let bytes = producer_state::encode(&self.producers);
        let header = bytes.first_chunk().expect("a snapshot has a header");
        let crc = producer_state::stated_checksum(header);
        let disk = self.disk();
        let named = SnapshotChecksum { offset, crc };
        Ok(Some(SnapshotWrite {
            place: self.place.clone(),
            offset,
            bytes,
            outdated: self.snapshots_outdated_by_next(),
            checksums: self.active_mut().checksums(&*disk, Some(named))?,
            checksums_path: self.active().checksums_path(),
        }))
    }

    /// Takes in what a sync has written, and cancels the rest. Must be called before the active segment
    /// is closed or truncated, because the writes would otherwise come too late.
    pub(super) fn settle_derived_files(&mut self) -> Result<(), DiskError> {
        self.active_mut().settle_indexes()?;
        let Some(snapshot) = self.deferred_snapshot.take() else {
            return Ok(());
        };
        // Each snapshot on the disk must be listed. Otherwise it would survive a truncation, and describe
        // other records after a restart.
        let Some(written) = snapshot.write.settle()? else {
            self.snapshots.extend(snapshot.outdated);
            return Ok(());
        };
        self.snapshots.extend(written.remaining);
        self.note_snapshot(snapshot.offset, written.file);
        self.bytes_since_snapshot -= snapshot.covered_bytes;
        match written.checksums {
            Ok(checksums) => self.active_mut().note_saved(&checksums),
            // The next start may have to read the segment.
            Err(error) if error.is_refusal() => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }
}

impl SnapshotWrite {
    /// Fails only if the snapshot is missing or torn. A torn one is removed at the next start.
    fn run(self) -> Result<WrittenSnapshot, DiskError> {
        let file = snapshots::write(&self.place, self.offset, &self.bytes)?;
        let mut remaining = self.outdated;
        remaining.retain(|offset| snapshots::remove(&self.place, *offset).is_err());
        let saved = self
            .checksums
            .write(&*self.place.disk, &self.checksums_path);
        Ok(WrittenSnapshot {
            file,
            remaining,
            checksums: saved.map(|_file| self.checksums),
        })
    }
}
