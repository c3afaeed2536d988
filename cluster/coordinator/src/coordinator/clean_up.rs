//! Removes expired offsets and unused groups (KIP-211).

use super::GroupCoordinator;
use super::offset_requests::PartitionChange;
use crate::group::Group;
use crate::offsets::Change;
use crate::{CurrentTime, Effect, GroupId, Notice};

/// The expired part of a group.
enum ExpiredPart {
    Offsets(Vec<PartitionChange>),
    /// The whole group, with this number of offsets.
    Group {
        offsets: usize,
    },
}

impl GroupCoordinator {
    pub(super) fn clean_up(&mut self, now: CurrentTime, effects: &mut Vec<Effect>) {
        let context = &mut self.shared.context(now, effects);
        for group in self.groups.values_mut() {
            if let Group::Share(group) = group {
                let catalog = context.catalog;
                group.delete_topics(context, |topic| catalog.topic_name(topic).is_none());
            }
        }
        // After a failed append, a group without requests has nothing else that would try again.
        for group_id in self.shared.writes.group_ids() {
            self.write(now, group_id.as_str(), effects);
        }
        let expired: Vec<(GroupId, ExpiredPart)> = self
            .groups
            .values()
            .filter_map(|group| Some((group.id().clone(), self.expired(now, group)?)))
            .collect();
        for (group_id, expired) in expired {
            let count = match &expired {
                ExpiredPart::Offsets(offsets) => offsets.len(),
                ExpiredPart::Group { offsets } => *offsets,
            };
            if count > 0 {
                let group = group_id.clone();
                effects.push(Effect::Notice(Notice::OffsetsExpired { group, count }));
            }
            match expired {
                ExpiredPart::Offsets(offsets) => {
                    self.append_deletions(now, &group_id, offsets, effects);
                }
                ExpiredPart::Group { .. } => {
                    self.append_group_deletion(now, &group_id, effects);
                }
            }
        }
    }

    /// The expired offsets of a group. If all offsets have expired and the group has no members,
    /// the group itself expires. An offset stays while a transaction holds another one for the same
    /// partition, because the deletion would include that one.
    fn expired(&self, now: CurrentTime, group: &Group) -> Option<ExpiredPart> {
        let retention = self.shared.config.offsets_retention.as_millis();
        let retention_ms = i64::try_from(retention).unwrap_or(i64::MAX);
        let since = group.offsets_retained_since();
        let mut all_expired = true;
        let mut expired = Vec::new();
        for (topic, partition, slot) in self.offsets.slots(group.id().as_str()) {
            if slot.will_be_held() {
                all_expired = false;
                continue;
            }
            let Some(offset) = slot.latest() else {
                continue;
            };
            if !group.is_subscribed_to(topic) && since.is_over(offset, now.wall, retention_ms) {
                expired.push((topic.clone(), partition, Change::Delete));
            } else {
                all_expired = false;
            }
        }
        if all_expired && group.is_unused() {
            let offsets = expired.len();
            Some(ExpiredPart::Group { offsets })
        } else {
            (!expired.is_empty()).then_some(ExpiredPart::Offsets(expired))
        }
    }
}
