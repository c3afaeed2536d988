//! The leader and the in-sync replicas of each partition, as far as this broker knows.
//!
//! Replicas elect their leaders themselves. The winner tells all brokers, which accept the highest
//! epoch. Only the leader knows which replicas are in sync, and reports every change.
//!
//! A leader that has stepped down without a successor reports that no replica is in sync, not even
//! its own. Its epoch and its last in-sync replicas stay known: they have the acknowledged records.

use std::collections::BTreeMap;
use std::rc::Rc;

use klamm_model::{BrokerId, LeaderEpoch, TopicId};

use super::wire::{Group, LeaderAnnouncement};

/// The leader of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leader {
    /// The broker that leads.
    pub broker: BrokerId,
    /// The epoch in which it leads.
    pub epoch: LeaderEpoch,
}

/// The leaders that this broker knows.
#[derive(Debug, Default)]
pub(super) struct Leaders {
    known: BTreeMap<Group, KnownLeader>,
}

#[derive(Debug)]
struct KnownLeader {
    leader: Leader,
    in_sync: Rc<[BrokerId]>,
    /// Whether the broker no longer leads, and no successor is known.
    has_resigned: bool,
}

impl Leaders {
    /// Saves a broker's report that it leads a partition, or has resigned. Returns `false` if that
    /// was known, or is outdated.
    pub(super) fn note_leader(&mut self, broker: BrokerId, led: &LeaderAnnouncement) -> bool {
        let LeaderAnnouncement {
            group,
            epoch,
            ref in_sync,
        } = *led;
        let leader = Leader { broker, epoch };
        let has_resigned = in_sync.is_empty();
        let mut is_news = false;
        if let Some(known) = self.known.get_mut(&group) {
            // The epoch does not matter here: a broker that has lost its log starts with lower ones.
            if known.leader.broker == broker {
                is_news = std::mem::replace(&mut known.has_resigned, has_resigned) != has_resigned;
            }
            let is_same = known.leader == leader;
            let is_older = known.leader.epoch >= epoch && !is_same;
            if is_older || is_same && *known.in_sync == **in_sync {
                return is_news;
            }
        }
        if has_resigned {
            return is_news;
        }
        let known = KnownLeader {
            leader,
            in_sync: in_sync.as_slice().into(),
            has_resigned,
        };
        self.known.insert(group, known);
        true
    }

    /// Assumes that a broker leads nothing, until it reports otherwise.
    pub(super) fn note_resigned_all(&mut self, broker: BrokerId) {
        let led = self.known.values_mut();
        let led = led.filter(|known| known.leader.broker == broker);
        led.for_each(|known| known.has_resigned = true);
    }

    pub(super) fn has_resigned(&self, group: Group) -> bool {
        self.known
            .get(&group)
            .is_some_and(|known| known.has_resigned)
    }

    pub(super) fn of(&self, group: Group) -> Option<Leader> {
        self.known.get(&group).map(|known| known.leader)
    }

    /// The brokers with in-sync replicas, as the leader last reported.
    pub(super) fn in_sync(&self, group: Group) -> Option<Rc<[BrokerId]>> {
        self.known.get(&group).map(|known| known.in_sync.clone())
    }

    /// Forgets the partitions of a deleted topic.
    pub(super) fn forget_topic(&mut self, topic_id: TopicId) {
        self.known.retain(|group, _| group.topic_id != topic_id);
    }

    /// The reports that tell another broker which partitions this one leads, or has led last.
    pub(super) fn led_by(&self, broker: BrokerId) -> Vec<LeaderAnnouncement> {
        let led = self.known.iter();
        let led = led.filter(|(_, known)| known.leader.broker == broker);
        let led = led.flat_map(|(group, known)| {
            let group = *group;
            let epoch = known.leader.epoch;
            let in_sync = known.in_sync.to_vec();
            let resignation = known
                .has_resigned
                .then(|| LeaderAnnouncement::resigned(group, epoch));
            std::iter::once(LeaderAnnouncement {
                group,
                epoch,
                in_sync,
            })
            .chain(resignation)
        });
        led.collect()
    }
}

#[cfg(test)]
mod tests {
    use klamm_model::PartitionIndex;

    use super::*;

    const GROUP: Group = Group {
        topic_id: TopicId::from_bytes([1; 16]),
        partition: PartitionIndex(0),
    };

    fn led(epoch: i32, in_sync: &[i32]) -> LeaderAnnouncement {
        LeaderAnnouncement {
            group: GROUP,
            epoch: LeaderEpoch(epoch),
            in_sync: in_sync.iter().copied().map(BrokerId).collect(),
        }
    }

    #[test]
    fn the_leader_with_the_highest_epoch_wins() {
        let leader = |broker, epoch| Leader {
            broker: BrokerId(broker),
            epoch: LeaderEpoch(epoch),
        };
        let mut leaders = Leaders::default();
        assert!(leaders.note_leader(BrokerId(1), &led(4, &[1])));
        assert!(!leaders.note_leader(BrokerId(2), &led(3, &[2])));
        assert_eq!(leaders.of(GROUP), Some(leader(1, 4)));
        assert!(leaders.note_leader(BrokerId(2), &led(5, &[2])));
        assert_eq!(leaders.led_by(BrokerId(1)), []);
        assert_eq!(leaders.led_by(BrokerId(2)), [led(5, &[2])]);
        leaders.forget_topic(GROUP.topic_id);
        assert_eq!(leaders.of(GROUP), None);
    }

    #[test]
    fn a_resignation_lasts_until_the_next_leader_and_keeps_the_in_sync_set() {
        let mut leaders = Leaders::default();
        leaders.note_leader(BrokerId(1), &led(4, &[1, 2]));
        assert!(!leaders.note_leader(BrokerId(2), &led(3, &[])), "too late");
        assert!(!leaders.has_resigned(GROUP));
        assert!(leaders.note_leader(BrokerId(1), &led(4, &[])));
        assert!(!leaders.note_leader(BrokerId(1), &led(4, &[])));
        assert!(leaders.has_resigned(GROUP));
        assert_eq!(leaders.led_by(BrokerId(1)), [led(4, &[1, 2]), led(4, &[])]);
        assert!(leaders.note_leader(BrokerId(2), &led(5, &[2])));
        assert!(!leaders.has_resigned(GROUP));
    }

    #[test]
    fn a_broker_that_connects_again_leads_only_what_it_reports_again() {
        for epoch in [1, 4, 5] {
            let mut leaders = Leaders::default();
            leaders.note_leader(BrokerId(1), &led(4, &[1]));
            leaders.note_resigned_all(BrokerId(2));
            assert!(!leaders.has_resigned(GROUP));
            leaders.note_resigned_all(BrokerId(1));
            assert!(leaders.has_resigned(GROUP));
            assert!(leaders.note_leader(BrokerId(1), &led(epoch, &[1])));
            assert!(!leaders.has_resigned(GROUP));
        }
    }

    #[test]
    fn the_in_sync_set_is_the_last_one_that_the_leader_reported() {
        let mut leaders = Leaders::default();
        let told = |leaders: &Leaders| leaders.in_sync(GROUP).map(|brokers| brokers.to_vec());
        assert_eq!(told(&leaders), None);
        assert!(leaders.note_leader(BrokerId(1), &led(4, &[1, 2, 3])));
        assert!(!leaders.note_leader(BrokerId(1), &led(4, &[1, 2, 3])));
        assert!(leaders.note_leader(BrokerId(1), &led(4, &[1, 3])));
        assert!(
            !leaders.note_leader(BrokerId(2), &led(4, &[2])),
            "who leads says it"
        );
        assert_eq!(told(&leaders), Some(vec![BrokerId(1), BrokerId(3)]));
    }
}
