//! Creates a coordinator from the log.

use std::collections::BTreeMap;

use klamm_model::{Offset, ProducerId};

use super::{GroupCoordinator, SharedState};
use crate::append::Appends;
use crate::deadlines::Deadlines;
use crate::group::{ClassicGroup, restore};
use crate::member_id::MemberIds;
use crate::notice::NoticeLimit;
use crate::offsets::{Change, Offsets};
use crate::record::{Record, RecordError};
use crate::transactions::Producer;
use crate::{Config, CurrentTime, Effect, GroupId};

/// Collects the records of the partition, from its start to its end.
#[derive(Debug, Default)]
pub struct Loader {
    groups: BTreeMap<GroupId, ClassicGroup>,
    offsets: Offsets,
}

/// Where a record comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordOrigin {
    /// The offset of the record in the log.
    pub offset: Offset,
    /// The producer, if the batch is transactional.
    pub producer: Option<Producer>,
}

impl Loader {
    /// A loader that has read nothing yet.
    pub fn new() -> Self {
        Self::default()
    }

    /// Applies the next record. Records of unsupported kinds are skipped, and invalid records
    /// change nothing.
    pub fn replay(
        &mut self,
        origin: RecordOrigin,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
    ) -> Result<(), RecordError> {
        match Record::decode(key.ok_or(RecordError::NoKey)?, value)? {
            Record::Offset {
                group_id,
                topic,
                partition,
                value,
            } => {
                let group_id = GroupId::new(&group_id);
                let change = Change::new(value, origin.producer);
                self.offsets
                    .apply(&group_id, &topic, partition, change, origin.offset);
            }
            Record::Group { group_id, value } => {
                let group_id = GroupId::new(&group_id);
                match value {
                    Some(metadata) => {
                        let group = restore(group_id.clone(), metadata);
                        self.groups.insert(group_id, group);
                    }
                    None => {
                        self.groups.remove(&group_id);
                    }
                }
            }
            Record::Unknown => {}
        }
        Ok(())
    }

    /// Applies the next marker, which ends a transaction. `offset` is that of the marker.
    pub fn end_transaction(&mut self, producer_id: ProducerId, commits: bool, offset: Offset) {
        self.offsets.end_transaction(producer_id, commits, offset);
    }

    /// Creates the coordinator when all records are read. The members' sessions start again. `seed`
    /// determines the ids of new members, and must never repeat.
    pub fn finish(
        self,
        config: Config,
        seed: [u8; 32],
        now: CurrentTime,
        effects: &mut Vec<Effect>,
    ) -> GroupCoordinator {
        let mut coordinator = GroupCoordinator {
            groups: self.groups,
            offsets: self.offsets,
            shared: SharedState {
                config,
                member_ids: MemberIds::new(seed),
                deadlines: Deadlines::default(),
                appends: Appends::default(),
                refusals: NoticeLimit::default(),
            },
            next_clean_up: None,
        };
        coordinator.create_missing_groups();
        coordinator.schedule_clean_up(now);
        for group in coordinator.groups.values_mut() {
            group.resume(&mut coordinator.shared.context(now, effects));
        }
        coordinator
    }
}

impl GroupCoordinator {
    /// Creates a group without members for offsets that were committed without joining.
    fn create_missing_groups(&mut self) {
        for group_id in self.offsets.group_ids() {
            self.groups
                .entry(group_id.clone())
                .or_insert_with(|| ClassicGroup::new(group_id.clone(), None));
        }
    }
}
