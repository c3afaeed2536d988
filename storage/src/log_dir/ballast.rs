//! The ballast: disk space that is reserved by a file and freed when the disk is full, so that the
//! broker can continue.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::disk::{self, Disk, DiskError, OpenMode, Space};

const BALLAST_FILE: &str = "klamm.ballast";

/// The ballast of an open log directory.
#[derive(Debug)]
pub(super) struct Ballast {
    /// 0 for no ballast.
    bytes: u64,
    /// Whether the ballast is freed and has to be restored.
    is_out: AtomicBool,
}

impl Ballast {
    pub(super) fn new(bytes: u64) -> Self {
        Self {
            bytes,
            is_out: AtomicBool::new(false),
        }
    }

    /// Frees the ballast; `false` if there is none.
    pub(super) fn free(&self, disk: &dyn Disk, root: &Path) -> Result<bool, DiskError> {
        let freed = remove(disk, root)?;
        self.is_out.fetch_or(freed, Ordering::Relaxed);
        Ok(freed)
    }

    /// Reserves the ballast again, if at least as much space remains free.
    pub(super) fn restore(&self, disk: &dyn Disk, root: &Path) -> Result<(), DiskError> {
        let path = root.join(BALLAST_FILE);
        if self.bytes == 0 || disk::if_exists(disk.open(&path, OpenMode::Existing))?.is_some() {
            return Ok(());
        }
        if disk.space(root)?.available_bytes < 2 * self.bytes {
            return Ok(());
        }
        let file = disk.open(&path, OpenMode::Create)?;
        match file.allocate(0, self.bytes) {
            Err(DiskError::NoSpace { .. }) => return disk.remove_file(&path),
            result => result?,
        }
        self.is_out.store(false, Ordering::Relaxed);
        Ok(())
    }

    /// Counts the ballast as used while it is freed.
    pub(super) fn taken_from(&self, mut space: Space) -> Space {
        if self.is_out.load(Ordering::Relaxed) {
            let kept_back = self.bytes.min(space.available_bytes);
            space.available_bytes -= kept_back;
            space.used_bytes += kept_back;
        }
        space
    }
}

/// Removes the ballast of a log directory that may not be open; `false` if there is none.
pub(super) fn remove(disk: &dyn Disk, root: &Path) -> Result<bool, DiskError> {
    let removed = disk.remove_file(&root.join(BALLAST_FILE));
    Ok(disk::if_exists(removed)?.is_some())
}
