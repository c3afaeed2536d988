//! Makes the log directories of a removed broker new again, so that another broker can use them.
//!
//! 1. [`mark`] notes the intention, while the directories may still be open.
//! 2. [`clear_marked`] deletes the files at the next start, and the mark last. After a crash, the
//!    next call continues.
//!
//! Both do nothing if a directory has anything but Klamm's own files and the folders that the caller
//! can spare: the replicas of a broker that was removed by force may be the last copy of some records.

use std::path::{Path, PathBuf};

use super::boot::CLEAN_SHUTDOWN_FILE;
use super::identity::{IDENTITY_FILE, is_of_volume};
use super::partitions::DELETE_SUFFIX;
use super::{LOCK_FILE, LogDirError};
use crate::disk::{self, DirEntry, Disk, DiskError};

/// In the first directory, for all of them.
const MARK_FILE: &str = "klamm.removed";

/// What the log directories hold.
enum Contents {
    /// The paths to delete, and whether each is a directory.
    Disposable(Vec<(PathBuf, bool)>),
    /// One of the paths that have to stay.
    Needed(PathBuf),
}

/// Marks the directories for [`clear_marked`], unless they hold something that is needed: then it
/// returns its path. `spare` names the folders that may go.
pub fn mark(
    disk: &dyn Disk,
    paths: &[PathBuf],
    spare: &[&str],
) -> Result<Option<PathBuf>, LogDirError> {
    if let Contents::Needed(path) = contents(disk, paths, spare)? {
        return Ok(Some(path));
    }
    if let Some(first) = paths.first() {
        disk::replace_small(disk, &first.join(MARK_FILE), b"")?;
    }
    Ok(None)
}

/// Clears the directories if they are marked, and returns whether it did.
pub fn clear_marked(
    disk: &dyn Disk,
    paths: &[PathBuf],
    spare: &[&str],
) -> Result<bool, LogDirError> {
    let Some(first) = paths.first() else {
        return Ok(false);
    };
    if !list(disk, first)?
        .iter()
        .any(|entry| entry.name == MARK_FILE)
    {
        return Ok(false);
    }
    let locks = paths.iter().map(|path| disk.lock(&path.join(LOCK_FILE)));
    let _locks = locks.collect::<Result<Vec<_>, _>>()?;
    let Contents::Disposable(entries) = contents(disk, paths, spare)? else {
        return Ok(false);
    };
    let mark = first.join(MARK_FILE);
    for (path, is_dir) in entries.iter().filter(|(path, _)| *path != mark) {
        match is_dir {
            true => disk.remove_dir_all(path)?,
            false => disk.remove_file(path)?,
        }
    }
    paths.iter().try_for_each(|path| disk.sync_dir(path))?;
    disk.remove_file(&mark)?;
    // A mark that came back after a loss of power would be taken for the new broker's.
    disk.sync_dir(first)?;
    Ok(true)
}

fn contents(disk: &dyn Disk, paths: &[PathBuf], spare: &[&str]) -> Result<Contents, DiskError> {
    let mut found = Vec::new();
    for path in paths {
        for entry in list(disk, path)? {
            if is_disposable(&entry, spare) {
                found.push((path.join(&entry.name), entry.is_dir));
            } else if !is_of_volume(&entry.name) {
                return Ok(Contents::Needed(path.join(&entry.name)));
            }
        }
    }
    Ok(Contents::Disposable(found))
}

fn is_disposable(DirEntry { name, is_dir, .. }: &DirEntry, spare: &[&str]) -> bool {
    match is_dir {
        true => spare.contains(&name.as_str()) || name.ends_with(DELETE_SUFFIX),
        false => {
            name.starts_with("klamm.")
                || name.starts_with(IDENTITY_FILE)
                || name.starts_with(CLEAN_SHUTDOWN_FILE)
                || name.contains("-offset-checkpoint")
        }
    }
}

fn list(disk: &dyn Disk, path: &Path) -> Result<Vec<DirEntry>, DiskError> {
    Ok(disk::if_exists(disk.list(path))?.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log_dir::BootKind;
    use crate::testing::{ROOT, World, open_dir, partition, small_config};
    use crate::{Crash, LogDir, MemDisk};

    /// A closed log directory with one log, and the name of that log.
    fn used() -> (MemDisk, [PathBuf; 1], String) {
        let world = World::new(small_config());
        world.write_checkpoints();
        let disk = world.disk.clone();
        (disk, [ROOT.into()], partition().to_string())
    }

    fn has_owner(disk: &MemDisk) -> bool {
        let identity = LogDir::identity_of(disk, Path::new(ROOT));
        identity.unwrap().is_some()
    }

    #[test]
    fn a_marked_directory_becomes_new_wherever_the_power_fails() {
        let (before, paths, log) = used();
        assert_eq!(mark(&before, &paths, &[&log]).unwrap(), None);
        for operation in 1.. {
            let disk = before.fork();
            disk.crash_at(disk.operations() + operation);
            let is_done = clear_marked(&disk, &paths, &[&log]).is_ok();
            disk.restart(Crash::PowerLoss);
            let is_repeated = clear_marked(&disk, &paths, &[&log]).unwrap();
            assert!(!has_owner(&disk), "{operation}");
            assert_eq!(open_dir(&disk).unwrap().boot().kind, BootKind::First);
            if is_done {
                assert!(operation > 1 && !is_repeated);
                return;
            }
        }
    }

    #[test]
    fn a_directory_without_the_mark_stays() {
        let (disk, paths, log) = used();
        assert!(!clear_marked(&disk, &paths, &[&log]).unwrap());
        assert!(has_owner(&disk));
    }

    #[test]
    fn a_directory_with_a_replica_stays() {
        let (disk, paths, log) = used();
        let files = disk.files();
        let needed = mark(&disk, &paths, &["other-0"]).unwrap();
        assert_eq!(needed, Some(paths[0].join(&log)));
        assert_eq!(disk.files(), files);
        assert_eq!(mark(&disk, &paths, &[&log]).unwrap(), None);
        assert!(!clear_marked(&disk, &paths, &["other-0"]).unwrap());
        assert!(has_owner(&disk));
    }

    #[test]
    fn an_open_directory_stays() {
        let (disk, paths, log) = used();
        let _open = open_dir(&disk).unwrap();
        assert_eq!(mark(&disk, &paths, &[&log]).unwrap(), None);
        assert!(clear_marked(&disk, &paths, &[&log]).is_err());
        assert!(has_owner(&disk));
    }
}
