//! The invariants of a cluster: one leader per term, one visible log, and one metadata image for
//! each offset of the metadata.

use std::collections::BTreeMap;
use std::sync::Arc;

use klamm_data_plane::peer::Group;
use klamm_metadata::MetadataImage;
use klamm_model::{LeaderEpoch, Offset, RecordBatch, TopicId};

use super::standing::METADATA;

/// What brokers have led, shown and applied so far.
#[derive(Default)]
pub(super) struct Oracle {
    leaders: BTreeMap<(Group, LeaderEpoch), (usize, u64)>,
    shown: BTreeMap<Group, ShownBatches>,
    /// The number of the last unclean election that has cut each group's log.
    cuts: BTreeMap<Group, u64>,
    images: BTreeMap<Offset, Arc<MetadataImage>>,
    /// How often the end of a log was truncated.
    pub(super) corrections: u64,
}

/// The batches that replicas of a group have shown.
struct ShownBatches {
    /// The checksum of each batch, including its offset and leader epoch.
    batches: BTreeMap<Offset, u32>,
    end: Offset,
    /// Batches before this offset may have been removed before any replica has shown them.
    unseen_end: Offset,
}

impl Oracle {
    /// Records that a broker leads a group, in its current life.
    pub(super) fn leads(&mut self, group: Group, epoch: LeaderEpoch, broker: (usize, u64)) {
        let first = self.leaders.entry((group, epoch)).or_insert(broker);
        assert_eq!(
            *first, broker,
            "two leaders of {group:?} in epoch {}",
            epoch.0
        );
    }

    /// Records that a replica shows these batches.
    pub(super) fn shows(&mut self, group: Group, batches: &[RecordBatch]) {
        let log = self.shown.entry(group).or_insert_with(|| ShownBatches {
            batches: BTreeMap::new(),
            end: Offset::ZERO,
            unseen_end: Offset::ZERO,
        });
        for batch in batches {
            let offset = batch.base_offset();
            let checksum = crc32c::crc32c(&batch.to_bytes());
            if offset == log.end {
                log.end = batch.next_offset();
                log.batches.insert(offset, checksum);
            }
            if offset < log.unseen_end {
                log.batches.entry(offset).or_insert(checksum);
            }
            let first = log.batches.get(&offset);
            let first = first.expect("visible offsets have no gaps");
            assert_eq!(*first, checksum, "two batches are shown at {offset}");
        }
    }

    /// Records that a replica shows all offsets before `end`, of which compaction or retention may have removed some.
    pub(super) fn shows_compacted(&mut self, group: Group, end: Offset) {
        self.shows(group, &[]);
        let log = self.shown.get_mut(&group).expect("it was just added");
        if end > log.end {
            log.end = end;
            log.unseen_end = end;
        }
    }

    /// Records that a replica is the first or a later one to continue after the cut with this number, with a log that ends at `end`.
    pub(super) fn continues_after_cut(&mut self, group: Group, number: u64, end: Offset) {
        if self.cuts.insert(group, number) == Some(number) {
            return;
        }
        if let Some(log) = self.shown.get_mut(&group) {
            log.batches.split_off(&end);
            log.end = log.end.min(end);
            log.unseen_end = log.unseen_end.min(end);
        }
    }

    /// Whether a replica that has been through so many unclean elections may still show records that others have cut.
    pub(super) fn has_missed_cut(&self, group: Group, elections: u64) -> bool {
        self.cuts
            .get(&group)
            .is_some_and(|number| elections < *number)
    }

    /// The latest epoch in which a group has had a leader.
    pub(super) fn latest_epoch(&self, group: Group) -> i32 {
        let epochs = self.leaders.keys().filter(|(led, _)| *led == group);
        epochs.map(|(_, epoch)| epoch.0).max().unwrap_or(0)
    }

    /// Records that a broker's image contains all metadata before `offset`.
    pub(super) fn applied(&mut self, offset: Offset, image: Arc<MetadataImage>) {
        let first = self.images.entry(offset).or_insert_with(|| image.clone());
        assert_eq!(*first, image, "one image at {offset}");
    }

    /// Forgets the records of all groups but the metadata's, which are always fsynced.
    pub(super) fn forget_records(&mut self) {
        self.leaders.clear();
        self.shown.retain(|group, _| *group == METADATA);
    }

    /// Forgets a deleted topic, which may return with fewer epochs.
    pub(super) fn forget_topic(&mut self, id: TopicId) {
        self.leaders.retain(|(group, _), _| group.topic_id != id);
        self.shown.retain(|group, _| group.topic_id != id);
    }

    /// The end of the visible part of a group's log.
    pub(super) fn end_of(&self, group: Group) -> Offset {
        self.shown.get(&group).map_or(Offset::ZERO, |log| log.end)
    }
}
