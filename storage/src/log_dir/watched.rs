//! The disk as the logs of one directory use it. It writes the directory's [`Mark`] when an fsync fails,
//! and counts the [running calls](DiskCalls), on any thread.

use std::io::IoSlice;
use std::ops::Range;
use std::os::fd::BorrowedFd;
use std::path::Path;
use std::sync::Arc;

use super::unsynced::Mark;
use crate::disk::{
    DirEntry, Disk, DiskCalls, DiskError, DiskFile, DiskLock, Mapping, OpenMode, Space,
};

/// See the [module](self).
#[derive(Debug)]
pub(super) struct WatchedDisk {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) mark: Arc<Mark>,
    pub(super) calls: Arc<DiskCalls>,
}

impl Disk for WatchedDisk {
    fn create_dir_all(&self, path: &Path) -> Result<(), DiskError> {
        let _call = self.calls.begin_long();
        self.disk.create_dir_all(path)
    }

    fn open(&self, path: &Path, open: OpenMode) -> Result<Arc<dyn DiskFile>, DiskError> {
        let _call = self.calls.begin_short();
        Ok(Arc::new(WatchedFile {
            file: self.disk.open(path, open)?,
            mark: Arc::clone(&self.mark),
            calls: Arc::clone(&self.calls),
        }))
    }

    fn rename(&self, from: &Path, to: &Path) -> Result<(), DiskError> {
        let _call = self.calls.begin_long();
        self.disk.rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> Result<(), DiskError> {
        let _call = self.calls.begin_long();
        self.disk.remove_file(path)
    }

    /// Not watched: it is a call for each file, of which there may be thousands.
    fn remove_dir_all(&self, path: &Path) -> Result<(), DiskError> {
        self.disk.remove_dir_all(path)
    }

    fn list(&self, path: &Path) -> Result<Vec<DirEntry>, DiskError> {
        let _call = self.calls.begin_long();
        self.disk.list(path)
    }

    fn sync_dir(&self, path: &Path) -> Result<(), DiskError> {
        let _call = self.calls.begin_long();
        self.mark.note_failure(self.disk.sync_dir(path))
    }

    fn space(&self, path: &Path) -> Result<Space, DiskError> {
        let _call = self.calls.begin_short();
        self.disk.space(path)
    }

    fn lock(&self, path: &Path) -> Result<Box<dyn DiskLock>, DiskError> {
        self.disk.lock(path)
    }

    fn boot_id(&self) -> Option<String> {
        self.disk.boot_id()
    }
}

#[derive(Debug)]
struct WatchedFile {
    file: Arc<dyn DiskFile>,
    mark: Arc<Mark>,
    calls: Arc<DiskCalls>,
}

impl DiskFile for WatchedFile {
    fn write_at(&self, slices: &mut [IoSlice<'_>], position: u64) -> Result<(), DiskError> {
        let _call = self.calls.begin_short();
        self.file.write_at(slices, position)
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> Result<usize, DiskError> {
        let _call = self.calls.begin_short();
        self.file.read_at(buffer, position)
    }

    fn read_at_once(&self, buffer: &mut [u8], position: u64) -> Result<Option<usize>, DiskError> {
        self.file.read_at_once(buffer, position)
    }

    fn sync_data(&self) -> Result<(), DiskError> {
        let _call = self.calls.begin_long();
        self.mark.note_failure(self.file.sync_data())
    }

    fn start_writeback(&self, range: Range<u64>) {
        let _call = self.calls.begin_long();
        self.file.start_writeback(range);
    }

    fn truncate(&self, length: u64) -> Result<(), DiskError> {
        let _call = self.calls.begin_long();
        self.file.truncate(length)
    }

    fn allocate(&self, position: u64, length: u64) -> Result<(), DiskError> {
        let _call = self.calls.begin_long();
        self.file.allocate(position, length)
    }

    fn length(&self) -> Result<u64, DiskError> {
        let _call = self.calls.begin_short();
        self.file.length()
    }

    fn map_read_only(&self, length: usize) -> Result<Mapping, DiskError> {
        self.file.map_read_only(length)
    }

    fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        self.file.descriptor()
    }
}
