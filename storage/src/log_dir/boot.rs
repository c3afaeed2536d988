//! Records how the directory was left, and by which boot of the kernel, which tells whether the
//! page cache is still intact; and whether an fsync has failed and may have lost data.

use std::io::IoSlice;
use std::path::Path;
use std::sync::Arc;

use super::LogDirError;
use crate::disk::{self, Disk, DiskError, DiskFile};

/// The state in which the previous process left the directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BootKind {
    /// The directory is new.
    First,
    /// It was closed cleanly.
    Clean,
    /// The process ended without closing it, but the kernel kept running, so all written bytes are
    /// still there.
    Killed,
    /// Unsynced bytes may be lost. The kernel was restarted (or this is unknown), an fsync failed,
    /// or the losses of an earlier such start are not repaired yet.
    Lossy,
}

/// The history of a log directory's starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Boot {
    /// The state in which the previous process left the directory.
    pub kind: BootKind,
    /// Number of this start; increases with each one.
    pub incarnation: u64,
    /// Whether losses of a lossy start are not repaired yet. Replicas must not vote until then.
    pub recovering: bool,
}

pub(super) const CLEAN_SHUTDOWN_FILE: &str = ".kafka_cleanshutdown";
pub(super) const BOOT_FILE: &str = "klamm.boot";
const BYTES_MAX: usize = 64 << 10;

/// The first line of the boot file. The second one always starts at the same position and is
/// overwritten when an fsync has failed. This needs no space, which a full disk might not have.
const VERSION_LINE: &str = "version=1\n";
const ALL_SYNCED_LINE: &str = "unsynced=false\n";
const UNSYNCED_LINE: &str = "unsynced=true \n";

/// The content of the boot file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Record {
    unsynced: bool,
    boot_id: Option<String>,
    incarnation: u64,
    recovering: bool,
}

/// Determines how the directory was left, and records this start: from here on, an end without
/// [`mark_clean`] is unclean. Also returns whether an fsync has failed ([`mark_unsynced`]) and its
/// losses have not been written again.
pub(super) fn begin(
    disk: &dyn Disk,
    root: &Path,
    is_new: bool,
) -> Result<(Boot, bool), LogDirError> {
    let before = read(disk, root)?;
    let boot_id = disk.boot_id();
    let mark = disk.open(&root.join(CLEAN_SHUTDOWN_FILE), disk::OpenMode::Existing);
    let clean = disk::if_exists(mark)?.is_some();
    let same_boot = boot_id.is_some() && before.boot_id == boot_id;
    let kind = match (is_new, clean, same_boot) {
        (true, _, _) => BootKind::First,
        // After a failed fsync the kernel may evict the unsynced pages at any time, in any order.
        _ if before.unsynced => BootKind::Lossy,
        // Logs that have not been opened since the losses are still unrepaired.
        _ if before.recovering => BootKind::Lossy,
        (false, true, _) => BootKind::Clean,
        (false, false, true) => BootKind::Killed,
        (false, false, false) => BootKind::Lossy,
    };
    let now = Record {
        unsynced: before.unsynced,
        boot_id,
        incarnation: before.incarnation + 1,
        recovering: before.recovering || kind == BootKind::Lossy,
    };
    // This order is safe: after a crash in between, the directory counts as clean with the new boot
    // id, and nothing has been changed yet.
    write(disk, root, &now)?;
    if clean {
        disk.remove_file(&root.join(CLEAN_SHUTDOWN_FILE))?;
        disk.sync_dir(root)?;
    }
    let boot = Boot {
        kind,
        incarnation: now.incarnation,
        recovering: now.recovering,
    };
    Ok((boot, now.unsynced))
}

/// Records whether losses are not repaired yet, and whether an fsync has failed.
pub(super) fn update(
    disk: &dyn Disk,
    root: &Path,
    boot: &Boot,
    unsynced: bool,
) -> Result<(), DiskError> {
    let record = Record {
        unsynced,
        boot_id: disk.boot_id(),
        incarnation: boot.incarnation,
        recovering: boot.recovering,
    };
    write(disk, root, &record)
}

/// The boot file, for [`mark_unsynced`]. Each [`begin`] and [`update`] replaces the file.
pub(super) fn open(disk: &dyn Disk, root: &Path) -> Result<Arc<dyn DiskFile>, DiskError> {
    disk.open(&root.join(BOOT_FILE), disk::OpenMode::Existing)
}

/// Records that an fsync has failed. Once this returns `Ok`, the next process will find the mark.
/// After a crash of the machine that depends on the disk.
pub(super) fn mark_unsynced(file: &dyn DiskFile) -> Result<(), DiskError> {
    let position = VERSION_LINE.len() as u64;
    file.write_at(&mut [IoSlice::new(UNSYNCED_LINE.as_bytes())], position)?;
    // Even if this fails, the next process reads the mark from the page cache.
    let _ = file.sync_data();
    Ok(())
}

/// Records that the directory was closed cleanly.
pub(super) fn mark_clean(disk: &dyn Disk, root: &Path, incarnation: u64) -> Result<(), DiskError> {
    let text = crate::checkpoint::encode_clean_shutdown(incarnation);
    disk::replace_small(disk, &root.join(CLEAN_SHUTDOWN_FILE), text.as_bytes())
}

fn write(disk: &dyn Disk, root: &Path, record: &Record) -> Result<(), DiskError> {
    let unsynced_line = match record.unsynced {
        true => UNSYNCED_LINE,
        false => ALL_SYNCED_LINE,
    };
    let text = format!(
        "{VERSION_LINE}{unsynced_line}boot.id={}\nincarnation={}\nrecovering={}\n",
        record.boot_id.as_deref().unwrap_or_default(),
        record.incarnation,
        record.recovering
    );
    disk::replace_small(disk, &root.join(BOOT_FILE), text.as_bytes())
}

fn read(disk: &dyn Disk, root: &Path) -> Result<Record, LogDirError> {
    let path = root.join(BOOT_FILE);
    let Some(bytes) = disk::if_exists(disk::read_small(disk, &path, BYTES_MAX))? else {
        return Ok(Record::default());
    };
    let text = String::from_utf8_lossy(&bytes);
    let get = |key: &str| {
        let line = text.lines().find_map(|line| line.strip_prefix(key));
        line.map(str::to_owned)
    };
    let read = || {
        (get("version=")? == "1").then_some(())?;
        Some(Record {
            // If this line is damaged, the logs are written again, which does no harm.
            unsynced: get("unsynced=").is_none_or(|value| value != "false"),
            boot_id: get("boot.id=").filter(|id| !id.is_empty()),
            incarnation: get("incarnation=")?.parse().ok()?,
            recovering: get("recovering=")?.parse().ok()?,
        })
    };
    read().ok_or_else(|| LogDirError::Damaged {
        path,
        reason: "it does not say which boot wrote it".to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MemDisk;

    #[test]
    fn no_flipped_bit_hides_a_failed_fsync() {
        let disk = MemDisk::new(1);
        let root = Path::new("/logs");
        disk.create_dir_all(root).unwrap();
        let record = Record {
            unsynced: true,
            ..Record::default()
        };
        write(&disk, root, &record).unwrap();
        let path = root.join(BOOT_FILE);
        let intact = disk::read_small(&disk, &path, BYTES_MAX).unwrap();
        for bit in 0..intact.len() * 8 {
            let mut damaged = intact.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            disk::replace_small(&disk, &path, &damaged).unwrap();
            let found = read(&disk, root).ok();
            assert!(found.is_none_or(|record| record.unsynced), "{bit}");
        }
    }
}
