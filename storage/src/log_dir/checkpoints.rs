//! The checkpoints of the logs in a log directory, in four of Kafka's files. Thanks to them, a start
//! only has to read the ends of the logs.
//!
//! Kafka's format has no checksum, but one changed digit could hide records. So each file has one more row, with the
//! CRC-32 of its text without that row. Kafka and earlier releases take it for a partition that is gone.

use std::collections::BTreeSet;
use std::path::Path;

use klamm_model::{Offset, PartitionIndex, TopicName, TopicPartition};
use parking_lot::MutexGuard;

use super::{LogDir, SMALL_FILE_BYTES_MAX};
use crate::checkpoint::{self, Offsets};
use crate::disk::{self, Disk, DiskError};
use crate::journal::GroupId;
use crate::log::AppendError;

const RECOVERY_POINTS_FILE: &str = "recovery-point-offset-checkpoint";
const HIGH_WATERMARKS_FILE: &str = "replication-offset-checkpoint";
const LOG_STARTS_FILE: &str = "log-start-offset-checkpoint";
const CLEANED_FILE: &str = "cleaner-offset-checkpoint";

/// The checkpoints of one log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogCheckpoint {
    /// The offset before which everything is durable.
    pub recovery_point: Offset,
    /// The high watermark: consumers could read everything before it.
    pub high_watermark: Offset,
    /// First offset that clients may read.
    pub log_start_offset: Offset,
    /// The end of the compacted part; `None` if the log was never compacted.
    pub cleaned_to: Option<Offset>,
}

impl LogDir {
    pub(super) fn checkpoints(&self) -> MutexGuard<'_, Checkpoints> {
        self.checkpoints.lock()
    }

    /// The checkpoints of a partition, as they were when the directory was opened or when they were
    /// last [written](Self::checkpoints_written). `None` for a log that was installed as a copy and
    /// has no checkpoint yet.
    pub fn checkpoint(&self, topic_partition: &TopicPartition) -> Option<LogCheckpoint> {
        self.checkpoints().get(topic_partition)
    }

    /// Call before a new log is created. The files know partitions only by name, so they may still describe
    /// a deleted log. After a crash, its start offset would hide the new log's records, and its recovery
    /// point would count missing ones as damage.
    ///
    /// In that case the journal marks the log like a copy: starts ignore its checkpoints until one has been written
    /// for it. The mark needs no sync of its own, because the journal is synced before the first batch.
    pub(super) fn disown_checkpoints(
        &self,
        topic_partition: &TopicPartition,
        group: GroupId,
    ) -> Result<(), AppendError> {
        if !self.checkpoints().may_be_in_files(topic_partition) {
            return Ok(());
        }
        self.checkpoints().forget(topic_partition);
        if self.journal.copy_state(group).is_none() {
            self.journal.copy_placed(group)?;
        }
        Ok(())
    }

    /// Writes the four checkpoint files and records that they are durable. Blocks on the disk. No
    /// log may be truncated meanwhile.
    pub fn write_checkpoints(
        &self,
        checkpoints: &[(TopicPartition, LogCheckpoint)],
    ) -> Result<(), DiskError> {
        self.write_checkpoint_files(checkpoints)?;
        self.checkpoints_written(checkpoints);
        Ok(())
    }

    /// Writes the four checkpoint files, on any thread. Partitions that are not listed are left
    /// out. Does nothing once an fsync has failed: a later fsync of the same file would succeed
    /// even though data is lost, and the next start needs the old recovery points to know what to
    /// write again.
    pub fn write_checkpoint_files(
        &self,
        checkpoints: &[(TopicPartition, LogCheckpoint)],
    ) -> Result<(), DiskError> {
        if self.mark.has_failed() {
            return Ok(());
        }
        let write = |name: &str, offset: fn(&LogCheckpoint) -> Option<Offset>| {
            let rows = checkpoints.iter();
            let offsets = rows
                .filter_map(|(topic_partition, checkpoint)| {
                    Some((topic_partition.clone(), offset(checkpoint)?))
                })
                .collect();
            let text = encode_with_checksum(offsets);
            disk::replace_small(&*self.disk, &self.path.join(name), text.as_bytes())
        };
        write(RECOVERY_POINTS_FILE, |checkpoint| {
            Some(checkpoint.recovery_point)
        })?;
        write(HIGH_WATERMARKS_FILE, |checkpoint| {
            Some(checkpoint.high_watermark)
        })?;
        write(LOG_STARTS_FILE, |checkpoint| {
            Some(checkpoint.log_start_offset)
        })?;
        write(CLEANED_FILE, |checkpoint| checkpoint.cleaned_to)?;
        self.checkpoints().files_replaced(checkpoints);
        Ok(())
    }

    /// Records that the checkpoints with these recovery points are durable. None of the logs may
    /// have been truncated below its recovery point, deleted, or replaced by a copy since. The journal can
    /// then forget earlier truncations and installed copies; if it cannot write, it keeps
    /// remembering them.
    pub fn checkpoints_written(&self, checkpoints: &[(TopicPartition, LogCheckpoint)]) {
        // The checkpoint files may not have been written.
        if self.mark.has_failed() {
            return;
        }
        for (topic_partition, checkpoint) in checkpoints {
            let Some(group) = self.partitions.group(topic_partition) else {
                continue;
            };
            if !self.checkpoints().report(topic_partition, checkpoint) {
                continue;
            }
            if self
                .journal
                .awaits_checkpoint(group, checkpoint.recovery_point)
            {
                let _ = self.journal.checkpointed(group);
            }
        }
    }
}

/// The content of one of the four files.
#[derive(Default)]
struct CheckpointFile {
    offsets: Offsets,
    has_checksum: bool,
}

/// The name of the row with the checksum. No topic has that many partitions.
fn checksum_row() -> TopicPartition {
    let name = TopicName::new("klamm-checksum").expect("a valid name");
    TopicPartition::new(name, PartitionIndex(i32::MAX))
}

fn checksum_of(offsets: &Offsets) -> Offset {
    let text = checkpoint::encode_offsets(offsets);
    Offset::new(crc32fast::hash(text.as_bytes()).into())
}

fn encode_with_checksum(mut offsets: Offsets) -> String {
    offsets.insert(checksum_row(), checksum_of(&offsets));
    checkpoint::encode_offsets(&offsets)
}

/// The error describes what is wrong with the bytes.
fn decode_with_checksum(bytes: &[u8]) -> Result<CheckpointFile, String> {
    let text = str::from_utf8(bytes).map_err(|_| "it is not text")?;
    let mut offsets = checkpoint::decode_offsets(text)?;
    let checksum = offsets.remove(&checksum_row());
    if checksum.is_some_and(|checksum| checksum != checksum_of(&offsets)) {
        return Err("its checksum is wrong".to_owned());
    }
    Ok(CheckpointFile {
        offsets,
        has_checksum: checksum.is_some(),
    })
}

/// A missing or damaged file counts as empty.
fn read_file(disk: &dyn Disk, path: &Path) -> Result<CheckpointFile, DiskError> {
    let read = disk::read_small(disk, path, SMALL_FILE_BYTES_MAX);
    let Some(bytes) = disk::if_exists(read)? else {
        return Ok(CheckpointFile::default());
    };
    // Checkpoints only save time, and the journal has the log start offsets too.
    Ok(decode_with_checksum(&bytes).unwrap_or_else(|reason| {
        tracing::error!(path = %path.display(), reason,
            "a checkpoint is damaged; all logs are read from their start");
        CheckpointFile::default()
    }))
}

/// The checkpoints as last read or written.
#[derive(Debug, Default)]
pub(super) struct Checkpoints {
    recovery_points: Offsets,
    high_watermarks: Offsets,
    log_starts: Offsets,
    cleaned: Offsets,
    /// Partitions whose log was replaced by a copy and not opened since. Checkpoints reported for
    /// them describe the replaced log.
    replaced: BTreeSet<TopicPartition>,
    /// Partitions whose checkpoints were forgotten, but may be in the files, or on their way there.
    forgotten: BTreeSet<TopicPartition>,
}

impl Checkpoints {
    /// Reads the four checkpoint files.
    pub(super) fn read(disk: &dyn Disk, root: &Path) -> Result<Self, DiskError> {
        let read = |name: &str| read_file(disk, &root.join(name));
        let cleaned = read(CLEANED_FILE)?;
        Ok(Self {
            recovery_points: read(RECOVERY_POINTS_FILE)?.offsets,
            high_watermarks: read(HIGH_WATERMARKS_FILE)?.offsets,
            log_starts: read(LOG_STARTS_FILE)?.offsets,
            // The releases that wrote no checksum could leave old values in the compacted part of a log with aborted
            // transactions. Only a compaction from its start removes these.
            cleaned: match cleaned.has_checksum {
                true => cleaned.offsets,
                false => Offsets::new(),
            },
            replaced: BTreeSet::new(),
            forgotten: BTreeSet::new(),
        })
    }

    /// The checkpoints of a partition; `None` if there are none.
    fn get(&self, topic_partition: &TopicPartition) -> Option<LogCheckpoint> {
        let of = |offsets: &Offsets| offsets.get(topic_partition).copied();
        let recovery_point = of(&self.recovery_points);
        let high_watermark = of(&self.high_watermarks);
        let log_start_offset = of(&self.log_starts);
        recovery_point.or(high_watermark).or(log_start_offset)?;
        Some(LogCheckpoint {
            recovery_point: recovery_point.unwrap_or(Offset::ZERO),
            high_watermark: high_watermark.unwrap_or(Offset::ZERO),
            log_start_offset: log_start_offset.unwrap_or(Offset::ZERO),
            cleaned_to: of(&self.cleaned),
        })
    }

    /// The recovery point of a partition, if its file has one.
    pub(super) fn recovery_point(&self, topic_partition: &TopicPartition) -> Option<Offset> {
        self.recovery_points.get(topic_partition).copied()
    }

    /// Replaces the checkpoints of a partition.
    pub(super) fn note(&mut self, topic_partition: &TopicPartition, checkpoint: &LogCheckpoint) {
        self.remove(topic_partition);
        let LogCheckpoint {
            recovery_point,
            high_watermark,
            log_start_offset,
            cleaned_to,
        } = *checkpoint;
        let key = || topic_partition.clone();
        self.recovery_points.insert(key(), recovery_point);
        self.high_watermarks.insert(key(), high_watermark);
        self.log_starts.insert(key(), log_start_offset);
        if let Some(cleaned_to) = cleaned_to {
            self.cleaned.insert(key(), cleaned_to);
        }
    }

    /// Like [`note`](Self::note), but ignores the checkpoint and returns `false` if it describes a
    /// log that a copy has replaced.
    fn report(&mut self, topic_partition: &TopicPartition, checkpoint: &LogCheckpoint) -> bool {
        let is_current = !self.replaced.contains(topic_partition);
        if is_current {
            self.note(topic_partition, checkpoint);
        }
        is_current
    }

    /// Forgets the checkpoints of a partition, because they describe another log.
    pub(super) fn forget(&mut self, topic_partition: &TopicPartition) {
        self.remove(topic_partition);
        self.forgotten.insert(topic_partition.clone());
    }

    /// Whether a file may have a row with this name.
    fn may_be_in_files(&self, topic_partition: &TopicPartition) -> bool {
        self.get(topic_partition).is_some()
            || self.cleaned.contains_key(topic_partition)
            || self.forgotten.contains(topic_partition)
    }

    /// Call when all four files have only these rows. The rows for the next write are collected after this
    /// one has ended, so those of a log that is already deleted cannot return.
    fn files_replaced(&mut self, rows: &[(TopicPartition, LogCheckpoint)]) {
        let forgotten = std::mem::take(&mut self.forgotten);
        let names = rows.iter().map(|(topic_partition, _)| topic_partition);
        let still_written = names.filter(|name| forgotten.contains(*name));
        self.forgotten = still_written.cloned().collect();
    }

    fn remove(&mut self, topic_partition: &TopicPartition) {
        self.recovery_points.remove(topic_partition);
        self.high_watermarks.remove(topic_partition);
        self.log_starts.remove(topic_partition);
        self.cleaned.remove(topic_partition);
    }

    /// Forgets the checkpoints of a log that a copy has replaced. Ignores further reports until
    /// [`accept_reports`](Self::accept_reports).
    pub(super) fn log_replaced(&mut self, topic_partition: &TopicPartition) {
        self.forget(topic_partition);
        self.replaced.insert(topic_partition.clone());
    }

    /// Accepts reports again, because the replaced log is no longer in use.
    pub(super) fn accept_reports(&mut self, topic_partition: &TopicPartition) {
        self.replaced.remove(topic_partition);
    }
}
