//! A log directory: the root of everything that the broker stores on one disk.
//!
//! ```text
//! .lock                              held while a broker is running
//! meta.properties                    the cluster and broker that own it   (Kafka's format)
//! recovery-point-offset-checkpoint   end of the durable part of each log  (Kafka's format)
//! replication-offset-checkpoint      high watermarks                      (Kafka's format)
//! log-start-offset-checkpoint        log start offsets                    (Kafka's format)
//! cleaner-offset-checkpoint          end of the compacted part of each log (Kafka's format)
//! .kafka_cleanshutdown               exists after a clean shutdown
//! klamm.boot                         the last kernel boot, and whether an fsync failed
//! klamm.journal                      the Raft journal
//! klamm.incomplete                   logs that may lack acknowledged entries, if there are any
//! klamm.directories                  the log directories that are used together
//! klamm.ballast                      reserved space that can be freed on a full disk
//! <topic>-<partition>/               the log of one partition
//! <topic>-<partition>.<id>-copy/     an unfinished copy of another replica's log, or of one in another log directory
//! <topic>-<partition>.<id>-delete/   a log that is being deleted; also .<id>.<number>-delete/
//! <topic>-<partition>.<id>-stray/    a directory found in a partition's place; never deleted
//! <topic>-<partition>.<offset>.<epoch>-cut/   visible records that a leader did not have; never deleted
//! ```
//!
//! Only directories whose names end with `-copy` or `-delete` are ever removed, and an unused
//! first log in a directory without `meta.properties`. Unknown files are kept.

mod ballast;
mod boot;
mod checkpoints;
pub mod clearing;
mod copies;
mod error;
mod fence;
mod first_log;
mod identity;
mod incomplete;
pub mod moving;
mod orphans;
mod partitions;
mod siblings;
pub mod starts;
mod strays;
mod unsynced;
mod watched;

use std::io::IoSlice;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use klamm_model::TopicPartition;
use parking_lot::Mutex;

use crate::copy::Turns;
use crate::disk::{Disk, DiskCalls, DiskError, DiskLock, OpenMode, Space};
use crate::journal::Journal;
use crate::log::AppendedBytes;
use crate::segment::mappings::Mappings;
use ballast::Ballast;
pub use boot::{Boot, BootKind};
use checkpoints::Checkpoints;
pub use checkpoints::LogCheckpoint;
pub use error::LogDirError;
pub use first_log::FirstLog;
pub use identity::LogDirIdentity;
pub(crate) use incomplete::IncompleteLogs;
use partitions::Partitions;
pub(crate) use partitions::write_metadata;
pub use partitions::{DeleteLogTicket, FoundPartition};
pub use siblings::Sibling;
use unsynced::Mark;
use watched::WatchedDisk;

/// How to open a log directory.
#[derive(Clone, Debug)]
pub struct LogDirOptions {
    /// The broker that opens the directory. `directory_id` is used only if the directory is new.
    pub identity: LogDirIdentity,
    /// Disk space reserved for the broker. It is freed when the disk is full, so that the broker
    /// can continue.
    pub ballast_bytes: u64,
    /// Largest number of closed segments that stay mapped.
    pub mappings_max: usize,
}

const LOCK_FILE: &str = ".lock";
const JOURNAL_FILE: &str = "klamm.journal";

/// Largest small file that is read: a checkpoint of a hundred thousand partitions.
const SMALL_FILE_BYTES_MAX: usize = 64 << 20;

/// An open and locked log directory.
#[derive(Debug)]
pub struct LogDir {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    identity: LogDirIdentity,
    boot: Mutex<Boot>,
    journal: Arc<Journal>,
    mappings: Arc<Mappings>,
    appended: AppendedBytes,
    partitions: Partitions,
    fences: fence::Fences,
    incomplete: Arc<IncompleteLogs>,
    checkpoints: Mutex<Checkpoints>,
    /// The partitions that are being copied.
    copies: Turns,
    /// Makes the new names of deleted logs unique. Directories from earlier starts may still exist,
    /// so the first number contains that of the start.
    copies_placed: AtomicU64,
    ballast: Ballast,
    mark: Arc<Mark>,
    calls: Arc<DiskCalls>,
    /// Declared last, so that the lock is released after everything else is dropped.
    _lock: Box<dyn DiskLock>,
}

impl LogDir {
    /// Opens or creates the directory: locks it, checks its owner, determines how it was left,
    /// opens the journal and removes unfinished copies. If the disk is full, frees the ballast
    /// first. [`leftovers`](Self::leftovers) removes the files of deleted partitions.
    pub fn open(
        disk: Arc<dyn Disk>,
        path: &Path,
        options: LogDirOptions,
    ) -> Result<Self, LogDirError> {
        Self::open_with(disk, path, options, None)
    }

    /// Like [`open`](Self::open). If the directory is new, it gets this log before its owner is
    /// recorded: after a crash, both exist, or the directory is still new.
    pub fn open_with(
        disk: Arc<dyn Disk>,
        path: &Path,
        options: LogDirOptions,
        first: Option<&FirstLog>,
    ) -> Result<Self, LogDirError> {
        match Self::try_open(Arc::clone(&disk), path, options.clone(), first) {
            Err(LogDirError::Disk(DiskError::NoSpace { .. })) if ballast::remove(&*disk, path)? => {
                Self::try_open(disk, path, options, first)
            }
            result => result,
        }
    }

    fn try_open(
        disk: Arc<dyn Disk>,
        path: &Path,
        options: LogDirOptions,
        first: Option<&FirstLog>,
    ) -> Result<Self, LogDirError> {
        // Checked before anything is written, so that a foreign directory stays unchanged.
        let found = identity::check(&*disk, path, &options.identity)?;
        let is_new = found.is_none();
        disk.create_dir_all(path)?;
        if is_new {
            sync_parents(&*disk, path)?;
        }
        let lock = match disk.lock(&path.join(LOCK_FILE)) {
            Ok(lock) => lock,
            Err(DiskError::Locked { .. }) => {
                return Err(LogDirError::InUse {
                    path: path.to_owned(),
                });
            }
            Err(error) => return Err(error.into()),
        };
        let mark = Arc::new(Mark::new(Arc::clone(&disk), path));
        let calls = Arc::new(DiskCalls::default());
        let disk: Arc<dyn Disk> = Arc::new(WatchedDisk {
            disk,
            mark: Arc::clone(&mark),
            calls: Arc::clone(&calls),
        });
        let (boot, unsynced) = boot::begin(&*disk, path, is_new)?;
        mark.renew()?;
        if is_new {
            first_log::remove_unowned(&*disk, path)?;
        }
        let lossy = boot.kind == BootKind::Lossy;
        let journal = Journal::open(Arc::clone(&disk), &path.join(JOURNAL_FILE), lossy)?;
        let journal = Arc::new(journal);
        let identity = found.unwrap_or(options.identity);
        if is_new {
            if let Some(first) = first {
                first.create(&*disk, path, &journal)?;
            }
            // Written last when a directory is created: without it, the next start begins again.
            identity::write(&*disk, path, &identity)?;
        }
        let mut checkpoints = Checkpoints::read(&*disk, path)?;
        copies::place_all(&*disk, path, &journal, &mark)?;
        let partitions = Partitions::find(&*disk, path, &journal, 2 * options.ballast_bytes)?;
        let incomplete = IncompleteLogs::read(&disk, path, &journal)?;
        orphans::settle(&partitions, &journal, &incomplete)?;
        for copied in partitions.of_groups(|group| journal.copy_state(group).is_some()) {
            checkpoints.forget(&copied);
        }
        if unsynced {
            unsynced::write_again(&*disk, path, &journal, &partitions, &checkpoints)?;
            boot::update(&*disk, path, &boot, mark.has_failed())?;
            mark.renew()?;
        }
        let directory = Self {
            path: path.to_owned(),
            identity,
            boot: Mutex::new(boot),
            journal,
            mappings: Arc::new(Mappings::new(options.mappings_max, boot.incarnation)),
            appended: AppendedBytes::default(),
            partitions,
            fences: fence::Fences::default(),
            incomplete: Arc::new(incomplete),
            checkpoints: Mutex::new(checkpoints),
            copies: Turns::default(),
            copies_placed: AtomicU64::new(boot.incarnation << 32),
            ballast: Ballast::new(options.ballast_bytes),
            mark,
            calls,
            disk,
            _lock: lock,
        };
        directory.restore_ballast()?;
        Ok(directory)
    }

    /// The path of the directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The owner of the directory.
    pub fn identity(&self) -> &LogDirIdentity {
        &self.identity
    }

    /// The state in which the previous process left the directory.
    pub fn boot(&self) -> Boot {
        *self.boot.lock()
    }

    /// Records that the losses of a lossy start are repaired. Blocks on the disk.
    ///
    /// # Errors
    /// If it cannot be recorded. The directory then still counts as recovering.
    pub fn recovery_finished(&self) -> Result<(), DiskError> {
        let mut boot = self.boot.lock();
        let recovered = Boot {
            recovering: false,
            ..*boot
        };
        loop {
            let unsynced = self.mark.has_failed();
            boot::update(&*self.disk, &self.path, &recovered, unsynced)?;
            self.mark.renew()?;
            // An fsync may have failed meanwhile. Its mark must not be overwritten.
            if self.mark.has_failed() == unsynced {
                *boot = recovered;
                return Ok(());
            }
        }
    }

    /// Whether an fsync has failed since the directory was opened. No later one can be trusted until it is opened again.
    pub fn has_failed_sync(&self) -> bool {
        self.mark.has_failed()
    }

    /// Writes and syncs a small file, and removes it again. The time that this takes shows how slow the disk is.
    ///
    /// # Errors
    /// The disk is full, or has failed.
    pub fn probe(&self) -> Result<(), DiskError> {
        let path = self.path.join("klamm.probe");
        let file = self.disk.open(&path, OpenMode::Create)?;
        let written = file.write_at(&mut [IoSlice::new(b"\n")], 0);
        let synced = written.and_then(|()| file.sync_data());
        synced.and(self.disk.remove_file(&path))
    }

    /// The Raft journal.
    pub fn journal(&self) -> &Arc<Journal> {
        &self.journal
    }

    /// Call every second, so that old writes are no longer assumed to be in memory.
    pub fn age_writes(&self) {
        self.appended.tick();
    }

    /// The running calls to the disk.
    pub fn calls(&self) -> &Arc<DiskCalls> {
        &self.calls
    }

    /// The space on the disk. The ballast counts as used, even while it is freed.
    pub fn space(&self) -> Result<Space, DiskError> {
        let space = self.disk.space(&self.path)?;
        Ok(self.ballast.taken_from(space))
    }

    /// Frees the ballast on a full disk; `false` if there is none.
    pub fn drop_ballast(&self) -> Result<bool, DiskError> {
        self.ballast.free(&*self.disk, &self.path)
    }

    /// Reserves the ballast again, if at least as much space remains free.
    pub fn restore_ballast(&self) -> Result<(), DiskError> {
        self.ballast.restore(&*self.disk, &self.path)
    }

    /// Marks the directory as cleanly closed. All logs must be closed, and `checkpoints` must be up
    /// to date. Afterwards the directory can only be dropped, which releases the lock. Fails with
    /// [`LogDirError::SyncFailed`] if any fsync has failed.
    pub fn close(
        &self,
        checkpoints: &[(TopicPartition, LogCheckpoint)],
    ) -> Result<(), LogDirError> {
        self.journal.sync()?;
        self.write_checkpoints(checkpoints)?;
        self.journal.sync()?;
        if self.mark.has_failed() {
            return Err(LogDirError::SyncFailed {
                path: self.path.clone(),
            });
        }
        boot::mark_clean(&*self.disk, &self.path, self.boot().incarnation)?;
        Ok(())
    }
}

/// Makes a new directory durable, with those of its parents that may be new. A parent that cannot
/// be opened existed before.
fn sync_parents(disk: &dyn Disk, path: &Path) -> Result<(), DiskError> {
    for parent in path.ancestors().skip(1) {
        let parent = match parent.as_os_str().is_empty() {
            true => Path::new("."),
            false => parent,
        };
        match disk.sync_dir(parent) {
            Err(DiskError::Io { source, .. })
                if source.kind() == std::io::ErrorKind::PermissionDenied =>
            {
                break;
            }
            result => result?,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
