//! Strays: directories in the place of a partition, or of topics that the cluster does not have.
//! They are renamed and never deleted, because they may be all that is left of lost data.

use klamm_model::{TopicId, TopicPartition};

use super::LogDir;
use super::partitions::{group_of, is_in_use, set_aside_name};
use crate::disk::{self, DiskError};

/// Suffix of the new name. The word is Kafka's.
const STRAY_SUFFIX: &str = "-stray";

impl LogDir {
    /// Renames whatever is in the partition's place, unless this broker wrote it for this partition.
    /// Returns whether the partition's own directory exists.
    pub(super) fn set_strays_aside(
        &self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
    ) -> Result<bool, DiskError> {
        let found = self.partitions.lock().get(topic_partition).copied();
        let group = group_of(topic_partition, topic_id);
        match found {
            Some(found) if found.topic_id == topic_id && found.is_ours => return Ok(true),
            Some(found) if found.topic_id == topic_id => {
                // The records may be this replica's, and its journal lost or too old.
                self.incomplete.add(&[group])?;
                self.set_stray_aside(topic_partition, topic_id)?;
            }
            Some(found) => self.set_stray_aside(topic_partition, found.topic_id)?,
            None => {
                // If the journal has the group, the records are valid and only the file with the
                // topic id is missing.
                let is_known = self.journal.knows(group);
                let directory = self.path.join(topic_partition.to_string());
                if !is_known && is_in_use(&*self.disk, &directory)? {
                    self.set_stray_aside(topic_partition, topic_id)?;
                }
            }
        }
        Ok(false)
    }

    /// Renames a directory that is in the place of a new partition. It may belong to a topic of the
    /// same name that was deleted while this broker was offline, or be a copy that someone made, so
    /// it may still be needed.
    fn set_stray_aside(
        &self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
    ) -> Result<(), DiskError> {
        self.rename_stray(topic_partition, topic_id)?;
        // Before a new directory of this name is created.
        self.disk.sync_dir(&self.path)?;
        self.partitions.lock().remove(topic_partition);
        self.checkpoints().forget(topic_partition);
        Ok(())
    }

    /// Renames the directory of a partition that the cluster does not have. If its topic is restored
    /// from the archive, the new log must not continue the old one. The files are kept, because they
    /// may be all that is left of lost data.
    pub fn set_aside(
        &self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
    ) -> Result<(), DiskError> {
        self.rename_stray(topic_partition, topic_id)?;
        self.forget(topic_partition);
        // Neither change has to be durable: the next start renames the directory again, or drops a
        // group without one.
        let _ = self.journal.drop_group(group_of(topic_partition, topic_id));
        Ok(())
    }

    fn rename_stray(
        &self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
    ) -> Result<(), DiskError> {
        let from = self.path.join(topic_partition.to_string());
        let mut number = 0;
        let to = loop {
            let suffix = match number {
                0 => STRAY_SUFFIX.to_owned(),
                number => format!(".{number}{STRAY_SUFFIX}"),
            };
            let to = self
                .path
                .join(set_aside_name(topic_partition, topic_id, &suffix));
            if disk::if_exists(self.disk.list(&to))?.is_none() {
                break to;
            }
            number += 1;
        };
        self.fences.close(topic_partition);
        self.disk.rename(&from, &to)?;
        tracing::warn!(path = %from.display(), renamed = %to.display(),
            "renamed a directory that belongs to no partition of this cluster; delete it if you do not need it");
        Ok(())
    }

    /// Frees the name of a partition's directory for another one. An existing log is kept under
    /// another name.
    pub(super) fn make_way(
        &self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
    ) -> Result<(), DiskError> {
        let directory = self.path.join(topic_partition.to_string());
        match is_in_use(&*self.disk, &directory)? {
            true => self.set_stray_aside(topic_partition, topic_id),
            false => disk::if_exists(self.disk.remove_dir_all(&directory)).map(drop),
        }
    }
}
