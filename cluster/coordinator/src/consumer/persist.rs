//! Converts a consumer group to and from its records.

use std::collections::BTreeMap;

use klamm_model::Timestamp;

use super::ConsumerGroup;
use super::patterns::Resolution;
use super::roster::Member;
use crate::context::GroupContext;
use crate::record::consumer::{Part, PartValue, Partitions, part_record};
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
    pub(crate) fn restore(self, group_id: GroupId) -> ConsumerGroup {
        let mut group = ConsumerGroup::new(group_id);
        group.epoch_since = self.epoch_since;
        // Each member comes before its target and its assignment.
        for (part, value) in self.values {
            group.set_value(part, value);
        }
        let members = &group.members;
        group.patterns.retain(|one, _| members.uses_pattern(one));
        group.epoch = group.epoch.max(group.target_epoch);
        group
    }
}

impl ConsumerGroup {
    fn set_value(&mut self, part: Part, value: PartValue) {
        let is_member = |id: &MemberId| self.members.id_of(id.as_str()).is_some();
        match (part, value) {
            (
                _,
                PartValue::Epoch {
                    epoch,
                    metadata_hash,
                },
            ) => (self.epoch, self.metadata_hash) = (epoch, metadata_hash),
            (_, PartValue::TargetEpoch { epoch, assigned_at }) => {
                (self.target_epoch, self.assigned_at) = (epoch.max(Epoch::FIRST), assigned_at);
            }
            (
                Part::Pattern(pattern),
                PartValue::Pattern {
                    topics,
                    resolved_at,
                },
            ) => {
                let resolution = Resolution {
                    topics,
                    resolved_at,
                    catalog_version: None,
                };
                self.patterns.insert(pattern, resolution);
            }
            (Part::Member(id), PartValue::Member(profile)) => {
                let member = Member::new(profile, Default::default(), Default::default());
                self.members.insert(id, member);
            }
            (Part::Target(id), PartValue::Target(target)) if is_member(&id) => {
                self.members[&id].target = target.into();
            }
            (Part::Assignment(id), PartValue::Assignment(assignment)) if is_member(&id) => {
                self.members.set_assignment(&id, assignment);
            }
            _ => {}
        }
    }

    /// The current value of a part; `None` if the group has no such part.
    pub(crate) fn value_of(&self, part: &Part) -> Option<PartValue> {
        let member = |id: &MemberId| self.members.get(id.as_str());
        Some(match part {
            Part::Epoch => PartValue::Epoch {
                epoch: self.epoch,
                metadata_hash: self.metadata_hash,
            },
            Part::PartitionCounts => return None,
            Part::Pattern(pattern) => {
                let resolution = self.patterns.get(pattern)?;
                PartValue::Pattern {
                    topics: resolution.topics.clone(),
                    resolved_at: resolution.resolved_at,
                }
            }
            Part::Member(id) => PartValue::Member(member(id)?.profile().clone()),
            Part::TargetEpoch => PartValue::TargetEpoch {
                epoch: self.target_epoch,
                assigned_at: self.assigned_at,
            },
            Part::Target(id) => PartValue::Target(Partitions::clone(&member(id)?.target)),
            Part::Assignment(id) => PartValue::Assignment(member(id)?.assignment().clone()),
        })
    }

    /// Notes that the group is created or deleted as a whole.
    pub(crate) fn note_all_parts(&self, context: &mut GroupContext<'_>) {
        for part in self.parts() {
            self.note(context, part);
        }
    }

    /// The records that delete the group.
    pub(crate) fn tombstones(&self) -> Vec<LogRecord> {
        let parts = self.parts().into_iter().rev();
        let tombstones = parts.map(|part| part_record(self.id.as_str(), &part, None));
        tombstones.collect()
    }

    fn parts(&self) -> Vec<Part> {
        let mut parts = vec![Part::Epoch, Part::TargetEpoch];
        parts.extend(self.patterns.keys().cloned().map(Part::Pattern));
        parts.extend(self.members.iter().flat_map(|(id, _)| parts_of(id)));
        parts
    }
}

/// The parts that belong to a member.
pub(super) fn parts_of(member_id: &MemberId) -> [Part; 3] {
    [Part::Member, Part::Target, Part::Assignment].map(|part| part(member_id.clone()))
}
