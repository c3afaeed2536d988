//! Entries that a log has lost, or has to give up, although they were acknowledged.
//!
//! A replica normally truncates only entries that no client has seen. It truncates visible ones if a
//! majority has lost them and elected a leader without them. This log may then have the last copy, so
//! it keeps the records in a directory beside its own.

use std::io::IoSlice;
use std::path::PathBuf;

use klamm_model::Offset;

use super::{Log, ReadError};
use crate::disk::{DiskError, OpenMode};
use crate::segment::file_name;

/// How many bytes are copied at a time.
const STEP_BYTES: usize = 1 << 20;

/// What a log knows about its losses.
#[derive(Debug, Default)]
pub(super) struct Losses {
    is_incomplete: bool,
    checkpointed_high_watermark: Option<Offset>,
    kept: Vec<PathBuf>,
}

/// Why records could not be kept.
#[derive(Debug, thiserror::Error)]
enum KeepError {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Disk(#[from] DiskError),
}

impl Log {
    /// Tells a log that was just opened what its log directory knows about it.
    pub(crate) fn set_history(&mut self, is_incomplete: bool, high_watermark: Offset) {
        self.losses.is_incomplete = is_incomplete;
        let high_watermark = high_watermark.min(self.log_end_offset());
        self.losses.checkpointed_high_watermark = Some(high_watermark);
    }

    /// Whether the log was [incomplete](crate::LogDir::incomplete_logs) when it was opened.
    pub fn is_incomplete(&self) -> bool {
        self.losses.is_incomplete
    }

    /// Consumers could read the records below this offset before the log was opened.
    pub fn checkpointed_high_watermark(&self) -> Offset {
        let known = self.losses.checkpointed_high_watermark;
        known.unwrap_or(Offset::ZERO)
    }

    /// Call when the records from `end` on are truncated.
    pub(super) fn lower_checkpointed_high_watermark(&mut self, end: Offset) {
        let high_watermark = self.checkpointed_high_watermark().min(end);
        self.losses.checkpointed_high_watermark = Some(high_watermark);
    }

    /// The files that [`keep_records`](Self::keep_records) has written since the log was opened.
    pub fn kept_records(&self) -> &[PathBuf] {
        &self.losses.kept
    }

    /// Copies the records from `from` on to a file outside the log, because they are about to be
    /// truncated. Blocks on the disk. A failure is only logged: the replica has to follow its leader
    /// in any case.
    pub fn keep_records(&mut self, from: Offset) {
        self.lower_checkpointed_high_watermark(from);
        let from = from.max(self.log_start);
        let end = self.log_end_offset();
        if from >= end {
            return;
        }
        let partition = self.topic_partition.clone();
        match self.copy_records(from) {
            Ok(path) => {
                tracing::error!(%partition, %from, %end, file = %path.display(),
                    "the leader lacks acknowledged records of this replica; they are kept in a file");
                self.losses.kept.push(path);
            }
            Err(error) => tracing::error!(%partition, %from, %end, %error,
                "the leader lacks acknowledged records of this replica, and they cannot be kept in a file"),
        }
    }

    fn copy_records(&mut self, from: Offset) -> Result<PathBuf, KeepError> {
        let disk = self.disk();
        let directory = self.place.directory.with_file_name(self.name_of_cut(from));
        let path = directory.join(file_name(from, "log"));
        disk.create_dir_all(&directory)?;
        let file = disk.open(&path, OpenMode::Truncate)?;
        let end = self.log_end_offset();
        let mut next = from;
        let mut position = 0;
        while next < end {
            let read = match self.read(next, end, STEP_BYTES, true) {
                Err(ReadError::Corrupt(damage)) => {
                    next = damage.next_offset;
                    continue;
                }
                read => read?,
            };
            if read.records.is_empty() {
                break;
            }
            file.write_at(&mut [IoSlice::new(&read.records)], position)?;
            position += read.records.len() as u64;
            next = read.next_offset;
        }
        // The copy has to be durable before the truncation is.
        file.sync_data()?;
        for synced in directory.ancestors().take(2) {
            disk.sync_dir(synced)?;
        }
        Ok(path)
    }

    /// Offset and epoch identify the records, so only a repetition of the same cut overwrites the file.
    fn name_of_cut(&self, from: Offset) -> String {
        const NAME_BYTES_MAX: usize = 255;
        let partition = self.topic_partition.partition.0;
        let suffix = format!("-{partition}.{from}.{}-cut", self.last_term().get());
        let topic = self.topic_partition.topic.as_str();
        let kept = topic.len().min(NAME_BYTES_MAX - suffix.len());
        format!("{}{suffix}", &topic[..kept])
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::testing::{World, append_many, small_config};
    use crate::{Crash, disk};

    #[test]
    fn kept_records_are_the_batches_of_all_segments_from_the_offset_on() {
        let mut world = World::new(small_config());
        append_many(&mut world.log, 30);
        let mut world = world.reopen_clean();
        assert_eq!(world.log.checkpointed_high_watermark(), Offset::new(30));
        assert!(world.log.segment_end(Offset::new(4)) < Offset::new(30));
        let batch_at = |offset| {
            let read = world
                .log
                .read(Offset::new(offset), Offset::new(30), 1, true);
            read.unwrap().records
        };
        let expected: Vec<u8> = (4..30).flat_map(batch_at).collect();

        world.log.keep_records(Offset::new(4));
        assert_eq!(world.log.checkpointed_high_watermark(), Offset::new(4));
        let path = Path::new("/data/orders-0.4.1-cut/00000000000000000004.log");
        assert_eq!(world.log.kept_records(), [path]);
        let world = world.reopen_after(Crash::PowerLoss);
        let kept = disk::read_small(&world.disk, path, 1 << 20).unwrap();
        assert_eq!(kept, expected);
    }
}
