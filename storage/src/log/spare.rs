//! Prepares the next segment's file before it is needed. A roll then neither creates, allocates nor
//! maps a file on the appending thread, and a full disk is noticed before Raft accepts entries.

use std::path::PathBuf;
use std::sync::Arc;

use super::Log;
use crate::disk::{Disk, DiskError, OpenMode};
use crate::segment::{self, Spare};

/// Fill level of a segment, in percent, at which the next one is prepared.
const PREPARE_PERCENT: u64 = 75;

/// Disk space allocated for a prepared segment.
const SPARE_BYTES: u64 = 1 << 20;

/// Smaller segments are created when they are needed.
const PREPARE_SEGMENT_BYTES_MIN: u64 = 16 << 20;

impl Log {
    /// Allocates `bytes` in the active segment and as much in the next one. Which of them is used
    /// is decided batch by batch.
    pub(super) fn reserve_spare(&mut self, bytes: u64) -> Result<(), DiskError> {
        let disk = self.disk();
        let segment_bytes = u64::from(self.config.segment_bytes);
        let length = self.active().length();
        self.allocate_active((length + bytes).min(segment_bytes.max(length)))?;
        let mut spare = match self.spare.take() {
            Some(spare) => spare,
            None => make_spare(&*disk, self.next_spare_path())?,
        };
        let allocated = spare.allocate(bytes, segment_bytes, self.config.preallocate);
        self.spare = Some(spare);
        allocated
    }

    /// Handles a full disk during an append for which space was reserved in the next segment. If an
    /// append in progress at that time has since begun that segment, the batches go to the active
    /// segment. Deletes the spare to make room for them there.
    pub(super) fn allocate_instead_of_spare(
        &mut self,
        error: DiskError,
        end: u64,
    ) -> Result<(), DiskError> {
        match self.spare.take() {
            Some(spare) if error.is_no_space() => {
                drop(spare.file);
                self.place.disk.remove_file(&spare.path)?;
                self.spare_wanted = true;
                self.allocate_active(end)
            }
            spare => {
                self.spare = spare;
                Err(error)
            }
        }
    }

    fn next_spare_path(&mut self) -> PathBuf {
        self.spares_made += 1;
        let name = format!("next-{}.prepared", self.spares_made);
        self.place.directory.join(name)
    }

    /// Returns a ticket that prepares the next segment's file, if the active segment is nearly
    /// full.
    pub fn prepare(&mut self) -> Option<PrepareTicket> {
        let segment_bytes = u64::from(self.config.segment_bytes);
        let nearly_full = self.active().length() * 100 >= segment_bytes * PREPARE_PERCENT;
        if !self.spare_wanted
            || self.spare.is_some()
            || !nearly_full
            || segment_bytes < PREPARE_SEGMENT_BYTES_MIN
        {
            return None;
        }
        self.spare_wanted = false;
        Some(PrepareTicket {
            disk: self.disk(),
            path: self.next_spare_path(),
            segment_bytes,
            preallocate: self.config.preallocate,
        })
    }

    /// Takes the file that a [`PrepareTicket`] has created.
    pub fn prepared(&mut self, prepared: PrepareDone) {
        let Some(spare) = prepared.spare else {
            return;
        };
        if self.spare.is_none() && self.offline.is_none() && !self.closed {
            self.spare = Some(spare);
        } else {
            // A file was created on demand meanwhile. If this one cannot be removed, the next start
            // removes it.
            let _ = self.place.disk.remove_file(&spare.path);
        }
    }
}

impl Spare {
    fn allocate(
        &mut self,
        bytes: u64,
        segment_bytes: u64,
        preallocate: bool,
    ) -> Result<(), DiskError> {
        if self.allocated < bytes {
            let target =
                segment::allocation_target(self.allocated, bytes, segment_bytes, preallocate);
            self.file.allocate(0, target)?;
            self.allocated = target;
        }
        Ok(())
    }
}

fn make_spare(disk: &dyn Disk, path: PathBuf) -> Result<Spare, DiskError> {
    let file = disk.open(&path, OpenMode::Truncate)?;
    Ok(Spare {
        path,
        file,
        mapping: None,
        allocated: 0,
    })
}

/// Prepares the next segment's file, on any thread.
#[derive(Debug)]
pub struct PrepareTicket {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    segment_bytes: u64,
    preallocate: bool,
}

/// The prepared file; `None` if creating it failed. A full disk is harmless at this point.
#[derive(Debug)]
pub struct PrepareDone {
    spare: Option<Spare>,
}

impl PrepareTicket {
    /// Creates, allocates and maps the file.
    pub fn run(self) -> PrepareDone {
        let path = self.path.clone();
        match self.make() {
            Ok(spare) => PrepareDone { spare: Some(spare) },
            Err(error) => {
                tracing::debug!(%error, "the next segment could not be prepared");
                let _ = self.disk.remove_file(&path);
                PrepareDone { spare: None }
            }
        }
    }

    fn make(&self) -> Result<Spare, DiskError> {
        let mut spare = make_spare(&*self.disk, self.path.clone())?;
        spare.allocate(SPARE_BYTES, self.segment_bytes, self.preallocate)?;
        let length = segment::active_mapping_bytes(self.segment_bytes, 0);
        spare.mapping = Some(spare.file.map_read_only(length as usize)?);
        Ok(spare)
    }
}
