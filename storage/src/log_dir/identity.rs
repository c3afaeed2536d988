//! The owner of a log directory. A broker opens only new directories and its own, and leaves all
//! others unchanged.

use std::path::Path;

use klamm_model::{BrokerId, TopicId};

use super::boot::BOOT_FILE;
use super::{JOURNAL_FILE, LogDir, LogDirError, SMALL_FILE_BYTES_MAX, first_log};
use crate::checkpoint;
use crate::disk::{self, DirEntry, Disk, DiskError, OpenMode};

pub(super) const IDENTITY_FILE: &str = "meta.properties";

/// The owner of a log directory: the content of `meta.properties`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogDirIdentity {
    /// `cluster.id`.
    pub cluster_id: String,
    /// `node.id`.
    pub node_id: BrokerId,
    /// `directory.id`: identifies the directory, wherever it is mounted (KIP-858).
    pub directory_id: TopicId,
}

impl LogDir {
    /// Reads the owner of the directory `path` without opening it; `None` if the directory is new.
    pub fn identity_of(
        disk: &dyn Disk,
        path: &Path,
    ) -> Result<Option<LogDirIdentity>, LogDirError> {
        let file = path.join(IDENTITY_FILE);
        let read = disk::read_small(disk, &file, SMALL_FILE_BYTES_MAX);
        let Some(read) = disk::if_exists(read).transpose() else {
            return Ok(None);
        };
        // Before a failure to read is reported: its remedy would take the files away from Kafka's user.
        if is_of_kafka(disk, path)? {
            return Err(LogDirError::OfKafka {
                path: path.to_owned(),
            });
        }
        let bytes = read?;
        match checkpoint::decode_identity(&klamm_properties::decode(&bytes)) {
            Ok(identity) => Ok(Some(identity)),
            Err(reason) => Err(LogDirError::Damaged { path: file, reason }),
        }
    }
}

/// Apache Kafka's directories have the same identity file and checkpoints, but none of Klamm's own files.
fn is_of_kafka(disk: &dyn Disk, path: &Path) -> Result<bool, DiskError> {
    let entries = disk.list(path)?;
    let has_checkpoints = entries
        .iter()
        .any(|entry| entry.name.ends_with("checkpoint"));
    Ok(has_checkpoints && !entries.iter().any(|entry| entry.name.starts_with("klamm.")))
}

fn has_journal(disk: &dyn Disk, path: &Path) -> Result<bool, DiskError> {
    let journal = disk.open(&path.join(JOURNAL_FILE), OpenMode::Existing);
    Ok(disk::if_exists(journal)?.is_some())
}

/// Checks that a directory is new or belongs to this broker. Writes nothing. Returns the owner;
/// `None` if the directory is new.
pub(super) fn check(
    disk: &dyn Disk,
    path: &Path,
    expected: &LogDirIdentity,
) -> Result<Option<LogDirIdentity>, LogDirError> {
    let Some(found) = LogDir::identity_of(disk, path)? else {
        check_empty(disk, path)?;
        return Ok(None);
    };
    check_owner(path, &found, expected)?;
    if !has_journal(disk, path)? {
        return Err(LogDirError::ForeignDirectory {
            path: path.to_owned(),
            reason: format!("it has no {JOURNAL_FILE}"),
        });
    }
    Ok(Some(found))
}

/// Records the owner of a new directory.
pub(super) fn write(
    disk: &dyn Disk,
    path: &Path,
    identity: &LogDirIdentity,
) -> Result<(), DiskError> {
    let text = checkpoint::encode_identity(identity);
    disk::replace_small(disk, &path.join(IDENTITY_FILE), text.as_bytes())
}

fn check_owner(
    path: &Path,
    found: &LogDirIdentity,
    expected: &LogDirIdentity,
) -> Result<(), LogDirError> {
    let foreign = |what, found: String, expected: String| LogDirError::ForeignOwner {
        path: path.to_owned(),
        what,
        found,
        expected,
    };
    if found.cluster_id != expected.cluster_id {
        let found = found.cluster_id.clone();
        let expected = expected.cluster_id.clone();
        return Err(foreign("cluster", found, expected));
    }
    if found.node_id != expected.node_id {
        let found = found.node_id.0;
        let expected = expected.node_id.0;
        return Err(foreign("broker", found.to_string(), expected.to_string()));
    }
    Ok(())
}

/// Whether a file was probably created by a file system, storage system or desktop on a new volume:
/// hidden files (`.snapshot`, `.Trash-0`, `.DS_Store`) and a few others.
pub(super) fn is_of_volume(name: &str) -> bool {
    const VISIBLE: [&str; 7] = [
        "lost+found",
        "aquota.user",
        "aquota.group",
        "quota.user",
        "quota.group",
        "System Volume Information",
        "$RECYCLE.BIN",
    ];
    name.starts_with('.') || VISIBLE.contains(&name)
}

/// Checks a directory without `meta.properties`: it must be empty, or left by an interrupted first
/// start, in which only a first log without records can exist.
fn check_empty(disk: &dyn Disk, path: &Path) -> Result<(), LogDirError> {
    let entries = disk::if_exists(disk.list(path))?.unwrap_or_default();
    let is_begun = entries.iter().any(|entry| entry.name == BOOT_FILE);
    let may_be_new = |entry: &DirEntry| {
        let name = &entry.name;
        let is_known = name.starts_with("klamm.") || name.starts_with(IDENTITY_FILE);
        is_of_volume(name) || is_known || is_begun && first_log::is_unused(disk, path, entry)
    };
    match entries.into_iter().find(|entry| !may_be_new(entry)) {
        None => Ok(()),
        Some(entry) => Err(LogDirError::ForeignDirectory {
            path: path.to_owned(),
            reason: format!("it has {} but no {IDENTITY_FILE}", entry.name),
        }),
    }
}
