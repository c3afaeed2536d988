//! Converts a modern group to and from its records.

use std::collections::{BTreeMap, BTreeSet};

use klamm_model::Timestamp;

use super::{Kind, Member, ModernGroup, Unit};
use crate::context::GroupContext;
use crate::record::modern::{Part, PartValue, part_record};
use crate::{Epoch, GroupId, LogRecord, MemberId};

/// The last value of each part of a group in the log.
///
/// The group is built only at the end of the log: after a compaction, the records of different
/// parts are in no useful order, and do not agree until all are read.
#[derive(Debug, Default)]
pub(crate) struct StoredParts {
    values: BTreeMap<Part, PartValue>,
    epoch_since: Option<Timestamp>,
}

impl StoredParts {
    /// Applies a record that was written at `timestamp`.
    pub(crate) fn apply(&mut self, part: Part, value: Option<PartValue>, timestamp: Timestamp) {
        if part == Part::Epoch {
            self.epoch_since = Some(timestamp);
        }
        match value {
            Some(value) => drop(self.values.insert(part, value)),
            None => drop(self.values.remove(&part)),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.values.is_empty()
    }

    pub(crate) fn parts(&self) -> Vec<Part> {
        self.values.keys().cloned().collect()
    }

    /// Builds the group. Parts whose member is missing are left out.
    pub(crate) fn restore<K: Kind>(self, group_id: GroupId) -> ModernGroup<K> {
        let mut group = ModernGroup::new(group_id);
        group.epoch_since = self.epoch_since;
        // Each member comes before its target and its assignment.
        let values = self.values.into_iter();
        let others: Vec<_> = values
            .filter_map(|(part, value)| group.set_value(part, value))
            .collect();
        for (part, value) in others {
            K::restore(&mut group, part, value);
        }
        group.epoch = group.epoch.max(group.target_epoch);
        group
    }
}

impl<K: Kind> ModernGroup<K> {
    /// Restores a part that all types have, and returns any other.
    fn set_value(&mut self, part: Part, value: PartValue) -> Option<(Part, PartValue)> {
        match (part, value) {
            (
                _,
                PartValue::Epoch {
                    epoch,
                    metadata_hash,
                },
            ) => {
                self.epoch = epoch;
                self.metadata_hash = metadata_hash;
            }
            (_, PartValue::TargetEpoch { epoch, assigned_at }) => {
                self.target_epoch = epoch.max(Epoch::FIRST);
                self.assigned_at = assigned_at;
            }
            (Part::Member(id), PartValue::Member(profile)) => {
                let member = Member::new(*profile, Default::default(), Default::default());
                self.members.insert(id, member);
            }
            (Part::Target(id), value) => {
                self.members.id_of(id.as_str())?;
                self.members[&id].target = K::Unit::target_from(value)?.into();
            }
            (Part::Assignment(id), value) => {
                self.members.id_of(id.as_str())?;
                self.members
                    .set_assignment(&id, K::Unit::assignment_from(value)?);
            }
            other => return Some(other),
        }
        None
    }

    /// The current value of a part; `None` if the group has no such part.
    pub(crate) fn value_of(&self, part: &Part) -> Option<PartValue> {
        let member = |id: &MemberId| self.members.get(id.as_str());
        Some(match part {
            Part::Epoch => PartValue::Epoch {
                epoch: self.epoch,
                metadata_hash: self.metadata_hash,
            },
            Part::Member(id) => PartValue::Member(Box::new(member(id)?.profile().clone())),
            Part::TargetEpoch => PartValue::TargetEpoch {
                epoch: self.target_epoch,
                assigned_at: self.assigned_at,
            },
            Part::Target(id) => Unit::target(BTreeSet::clone(&member(id)?.target)),
            Part::Assignment(id) => Unit::assignment(member(id)?.assignment().clone()),
            other => self.kind.value_of(other)?,
        })
    }

    /// Marks all records as outdated, because the group is created or deleted as a whole.
    pub(crate) fn mark_all_outdated(&self, context: &mut GroupContext<'_>) {
        for part in self.parts() {
            self.mark_outdated(context, part);
        }
    }

    /// The records that delete the group.
    pub(crate) fn tombstones(&self) -> Vec<LogRecord> {
        let parts = self.parts().into_iter().rev();
        let tombstones = parts.map(|part| part_record(K::TYPE, self.id.as_str(), &part, None));
        tombstones.collect()
    }

    fn parts(&self) -> Vec<Part> {
        let mut parts = vec![Part::Epoch, Part::TargetEpoch];
        parts.extend(self.kind.parts());
        parts.extend(self.members.iter().flat_map(|(id, _)| parts_of(id)));
        parts
    }
}

/// The parts that belong to a member.
pub(super) fn parts_of(member_id: &MemberId) -> [Part; 3] {
    [Part::Member, Part::Target, Part::Assignment].map(|part| part(member_id.clone()))
}
