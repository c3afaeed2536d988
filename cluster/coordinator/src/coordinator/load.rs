//! Creates a coordinator from the log.

use std::collections::BTreeMap;
use std::sync::Arc;

use klamm_model::{Offset, ProducerId, Timestamp};

use super::{GroupCoordinator, SharedState};
use crate::append::Appends;
use crate::classic::{ClassicGroup, restore};
use crate::consumer::ConsumerKind;
use crate::deadlines::Deadlines;
use crate::group::{Group, with_modern};
use crate::member_id::MemberIds;
use crate::modern::StoredParts;
use crate::notice::NoticeLimit;
use crate::offsets::{Change, Offsets};
use crate::record::{Record, RecordError};
use crate::share::ShareKind;
use crate::streams::StreamsKind;
use crate::transactions::Producer;
use crate::writes::{Key, Writes};
use crate::{Catalog, Config, CurrentTime, Effect, GroupId, GroupState, GroupType};

/// Collects the records of the partition, from its start to its end.
#[derive(Debug, Default)]
pub struct Loader {
    groups: BTreeMap<GroupId, ClassicGroup>,
    parts: BTreeMap<(GroupId, GroupType), StoredParts>,
    offsets: Offsets,
}

/// Where a record comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordOrigin {
    /// The offset of the record in the log.
    pub offset: Offset,
    /// When the record was written.
    pub timestamp: Timestamp,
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
            Record::Part {
                group_type,
                group_id,
                part,
                value,
            } => {
                let key = (GroupId::new(&group_id), group_type);
                let parts = self.parts.entry(key.clone()).or_default();
                parts.apply(part, value, origin.timestamp);
                if parts.is_empty() {
                    self.parts.remove(&key);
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
        catalog: Arc<dyn Catalog>,
        seed: [u8; 32],
        now: CurrentTime,
        effects: &mut Vec<Effect>,
    ) -> GroupCoordinator {
        let groups = self
            .groups
            .into_iter()
            .map(|(id, group)| (id, group.into()));
        let mut coordinator = GroupCoordinator {
            groups: groups.collect(),
            offsets: self.offsets,
            shared: SharedState {
                config,
                member_ids: MemberIds::new(seed),
                deadlines: Deadlines::default(),
                appends: Appends::default(),
                writes: Writes::default(),
                catalog,
                jobs: 0,
                refusals: NoticeLimit::default(),
            },
            next_clean_up: None,
        };
        for ((id, group_type), parts) in self.parts {
            coordinator.restore_modern_group(id, group_type, parts);
        }
        coordinator.create_missing_groups();
        coordinator.schedule_clean_up(now);
        for group in coordinator.groups.values_mut() {
            let context = &mut coordinator.shared.context(now, effects);
            with_modern!(group, modern => modern.resume(context), classic => classic.resume(context));
        }
        for group_id in coordinator.shared.writes.group_ids() {
            coordinator.write(now, group_id.as_str(), effects);
        }
        coordinator
    }
}

impl GroupCoordinator {
    /// Restores a modern group, and notes the records that belong to no group for deletion.
    ///
    /// If the log ends within a change of protocol, it has both types. The classic one is then
    /// complete, because it has only one record.
    fn restore_modern_group(&mut self, id: GroupId, group_type: GroupType, stored: StoredParts) {
        let mut unused = stored.parts();
        let writes = &mut self.shared.writes;
        let other = self.groups.get(&id);
        if other.is_none_or(|group| {
            (group.group_type(), group.state()) == (GroupType::Classic, GroupState::Empty)
        }) {
            if other.is_some() {
                writes.mark_outdated(&id, Key::Classic);
            }
            let group: Group = match group_type {
                GroupType::Share => stored.restore::<ShareKind>(id.clone()).into(),
                GroupType::Streams => stored.restore::<StreamsKind>(id.clone()).into(),
                _ => stored.restore::<ConsumerKind>(id.clone()).into(),
            };
            unused.retain(|part| group.value_of(part).is_none());
            self.groups.insert(id.clone(), group);
        }
        for part in unused {
            writes.mark_outdated(&id, Key::Part(group_type, part));
        }
    }

    /// Creates a group without members for offsets that were committed without joining.
    fn create_missing_groups(&mut self) {
        for group_id in self.offsets.group_ids() {
            self.groups
                .entry(group_id.clone())
                .or_insert_with(|| ClassicGroup::new(group_id.clone(), None).into());
        }
    }
}
