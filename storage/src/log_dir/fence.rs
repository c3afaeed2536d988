//! Keeps a deleted log away from the directory of its successor.
//!
//! A log finds its files by their paths, and its tickets may run long after it was deleted. By then a new
//! topic with the same name can have the same paths. A late roll would add a segment with old records to
//! the new log, and late retention would remove its first segment.
//!
//! So each log reaches the disk through a [`FencedDisk`], which is closed before the directory is
//! renamed. From then on the log finds no file, just as if nothing had taken its place. Files that it has
//! opened before still work: they have moved with the directory.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use klamm_model::TopicPartition;
use parking_lot::{Mutex, RwLock, RwLockReadGuard};

use crate::disk::{DirEntry, Disk, DiskError, DiskFile, DiskLock, OpenMode, Space};

/// The fences of the partitions that have been opened.
#[derive(Debug, Default)]
pub(super) struct Fences(Mutex<BTreeMap<TopicPartition, Arc<FencedDisk>>>);

impl Fences {
    /// The disk for a log in the partition's current directory.
    pub(super) fn disk_for(
        &self,
        partition: &TopicPartition,
        disk: &Arc<dyn Disk>,
    ) -> Arc<dyn Disk> {
        let mut fences = self.0.lock();
        let fenced = fences.entry(partition.clone()).or_insert_with(|| {
            Arc::new(FencedDisk {
                disk: Arc::clone(disk),
                is_open: RwLock::new(true),
            })
        });
        fenced.clone()
    }

    /// Call before the partition's directory is renamed. Blocks until the running calls of its logs have
    /// ended.
    pub(super) fn close(&self, partition: &TopicPartition) {
        // A statement of its own, so that other partitions can be opened during the wait.
        let fenced = self.0.lock().remove(partition);
        if let Some(fenced) = fenced {
            *fenced.is_open.write() = false;
        }
    }
}

/// See the [module](self).
#[derive(Debug)]
struct FencedDisk {
    disk: Arc<dyn Disk>,
    /// Each call holds the lock until it has ended. Otherwise it could pass the check, and look up its
    /// path only after the rename.
    is_open: RwLock<bool>,
}

impl FencedDisk {
    /// Never waits, because the data plane calls it too. The lock is refused only while the fence closes.
    fn enter(&self, path: &Path) -> Result<RwLockReadGuard<'_, bool>, DiskError> {
        let entered = self.is_open.try_read().filter(|is_open| **is_open);
        entered.ok_or_else(|| DiskError::NotFound {
            path: path.to_owned(),
        })
    }
}

impl Disk for FencedDisk {
    fn create_dir_all(&self, path: &Path) -> Result<(), DiskError> {
        let _entered = self.enter(path)?;
        self.disk.create_dir_all(path)
    }

    fn open(&self, path: &Path, open: OpenMode) -> Result<Arc<dyn DiskFile>, DiskError> {
        let _entered = self.enter(path)?;
        self.disk.open(path, open)
    }

    fn rename(&self, from: &Path, to: &Path) -> Result<(), DiskError> {
        let _entered = self.enter(from)?;
        self.disk.rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> Result<(), DiskError> {
        let _entered = self.enter(path)?;
        self.disk.remove_file(path)
    }

    fn remove_dir_all(&self, path: &Path) -> Result<(), DiskError> {
        let _entered = self.enter(path)?;
        self.disk.remove_dir_all(path)
    }

    fn list(&self, path: &Path) -> Result<Vec<DirEntry>, DiskError> {
        let _entered = self.enter(path)?;
        self.disk.list(path)
    }

    /// Not fenced: it cannot harm the successor, and a deletion should not wait for a slow fsync.
    fn sync_dir(&self, path: &Path) -> Result<(), DiskError> {
        self.disk.sync_dir(path)
    }

    fn space(&self, path: &Path) -> Result<Space, DiskError> {
        self.disk.space(path)
    }

    fn lock(&self, path: &Path) -> Result<Box<dyn DiskLock>, DiskError> {
        let _entered = self.enter(path)?;
        self.disk.lock(path)
    }

    fn boot_id(&self) -> Option<String> {
        self.disk.boot_id()
    }
}
