//! Stops a single broker from starting without its topics. They are listed in the cluster's
//! metadata, which is in one log directory only. If that one is lost, the broker would found a new
//! cluster, and new topics would take the place of the partitions in the other directories.
//!
//! In a cluster, the other brokers have the metadata.

use std::path::{Path, PathBuf};

use klamm_metadata::controller::METADATA_TOPIC;
use klamm_model::TopicPartition;
use klamm_storage::{Disk, DiskError, LogDir, LogDirError};

/// Some log directories contain partitions, but none contains the cluster's metadata.
#[derive(Debug, thiserror::Error)]
#[error(
    "the cluster's metadata is missing, and without it the partitions in the other log directories \
     have no topics: mount the disk with __cluster_metadata-0, and name its directory in \
     log.dirs{}; if it is gone for good, move the other directories away and start with empty ones, \
     in which `klamm recover` restores archived topics; nothing was changed \
     partitions={partitions} path={}",
    last_used_hint(missing), path.display()
)]
pub struct LostMetadata {
    /// The number of partitions that are left.
    partitions: usize,
    /// A log directory with such partitions.
    path: PathBuf,
    /// Log directories that were used until now and are not there.
    missing: Vec<PathBuf>,
}

fn last_used_hint(missing: &[PathBuf]) -> String {
    let missing: Vec<_> = missing
        .iter()
        .map(|path| path.display().to_string())
        .collect();
    match missing.is_empty() {
        true => String::new(),
        false => format!(" (last used: {})", missing.join(", ")),
    }
}

/// Fails if the log directories contain partitions but no metadata. Reads only.
pub(super) fn check(disk: &dyn Disk, log_dirs: &[PathBuf]) -> Result<(), super::ServeError> {
    let mut with_partitions: Vec<(&PathBuf, usize)> = Vec::new();
    for path in log_dirs {
        let partitions = partitions_in(disk, path).map_err(LogDirError::from)?;
        if partitions
            .iter()
            .any(|partition| partition.topic.as_str() == METADATA_TOPIC)
        {
            return Ok(());
        }
        if !partitions.is_empty() {
            with_partitions.push((path, partitions.len()));
        }
    }
    let Some((path, _)) = with_partitions.first() else {
        return Ok(());
    };
    Err(LostMetadata {
        partitions: with_partitions.iter().map(|(_, count)| count).sum(),
        path: path.to_path_buf(),
        missing: missing_log_dirs(disk, log_dirs)?,
    }
    .into())
}

/// The log directories that were last used together with `log_dirs`, but are not among them.
fn missing_log_dirs(disk: &dyn Disk, log_dirs: &[PathBuf]) -> Result<Vec<PathBuf>, LogDirError> {
    let mut present = Vec::new();
    let mut known = Vec::new();
    for path in log_dirs {
        present.extend(LogDir::identity_of(disk, path)?.map(|identity| identity.directory_id));
        known.extend(LogDir::siblings_of(disk, path)?);
    }
    known.retain(|sibling| !present.contains(&sibling.directory_id));
    let mut missing: Vec<_> = known.into_iter().map(|sibling| sibling.path).collect();
    missing.sort_unstable();
    missing.dedup();
    Ok(missing)
}

fn partitions_in(disk: &dyn Disk, log_dir: &Path) -> Result<Vec<TopicPartition>, DiskError> {
    let entries = match disk.list(log_dir) {
        Err(DiskError::NotFound { .. }) => Vec::new(),
        entries => entries?,
    };
    let directories = entries.into_iter().filter(|entry| entry.is_dir);
    let named = directories.filter_map(|entry| {
        let partition = TopicPartition::parse(&entry.name)?;
        has_log(disk, &log_dir.join(&entry.name)).then_some(partition)
    });
    Ok(named.collect())
}

/// Whether a directory that is named like a partition contains a log. Unrelated directories, such as a
/// desktop's trash folder, may be unreadable.
fn has_log(disk: &dyn Disk, directory: &Path) -> bool {
    let entries = disk.list(directory).unwrap_or_default();
    entries.iter().any(|entry| entry.name.ends_with(".log"))
}
