//! Keeps the contents of a simulated disk out of its broker's [heap](crate::heap).

use std::io::IoSlice;
use std::path::Path;
use std::sync::Arc;

use klamm_storage::disk::{DirEntry, DiskLock, OpenMode, Space};
use klamm_storage::{Disk, DiskError, DiskFile, Mapping};

use crate::heap::uncounted;

#[derive(Debug)]
pub(super) struct UncountedDisk(pub(super) Arc<dyn Disk>);

#[derive(Debug)]
struct UncountedFile(Arc<dyn DiskFile>);

/// Implements methods by calling those of the wrapped value.
macro_rules! pass_on {
    ($(fn $name:ident($($argument:ident: $type:ty),*) -> $result:ty;)*) => {
        $(fn $name(&self, $($argument: $type),*) -> $result {
            uncounted(|| self.0.$name($($argument),*))
        })*
    };
}

impl Disk for UncountedDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> Result<Arc<dyn DiskFile>, DiskError> {
        let file = uncounted(|| self.0.open(path, mode))?;
        Ok(Arc::new(UncountedFile(file)))
    }

    pass_on! {
        fn create_dir_all(path: &Path) -> Result<(), DiskError>;
        fn rename(from: &Path, to: &Path) -> Result<(), DiskError>;
        fn remove_file(path: &Path) -> Result<(), DiskError>;
        fn remove_dir_all(path: &Path) -> Result<(), DiskError>;
        fn list(path: &Path) -> Result<Vec<DirEntry>, DiskError>;
        fn sync_dir(path: &Path) -> Result<(), DiskError>;
        fn space(path: &Path) -> Result<Space, DiskError>;
        fn lock(path: &Path) -> Result<Box<dyn DiskLock>, DiskError>;
        fn boot_id() -> Option<String>;
    }
}

impl DiskFile for UncountedFile {
    pass_on! {
        fn write_at(slices: &mut [IoSlice<'_>], position: u64) -> Result<(), DiskError>;
        fn read_at(buffer: &mut [u8], position: u64) -> Result<usize, DiskError>;
        fn read_at_once(buffer: &mut [u8], position: u64) -> Result<Option<usize>, DiskError>;
        fn sync_data() -> Result<(), DiskError>;
        fn truncate(length: u64) -> Result<(), DiskError>;
        fn allocate(position: u64, length: u64) -> Result<(), DiskError>;
        fn length() -> Result<u64, DiskError>;
        fn map_read_only(length: usize) -> Result<Mapping, DiskError>;
    }
}
