//! Counts records and bytes, in total and by topic.
//!
//! A partition looks up the counters of its topic once, when it is opened. Only a bounded number of
//! topics have their own counters. All others share one set, because a metric for each of very many
//! topics would overload the monitoring.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use klamm_model::TopicName;
use parking_lot::Mutex;

use super::count::Count;
use super::zones::ClientBytes;

/// Counts records and their bytes.
#[derive(Debug, Default)]
pub struct Flow {
    /// Number of records.
    pub records: Count,
    /// Size of their batches, as stored.
    pub bytes: Count,
}

impl Flow {
    /// Adds records, and the size of their batches. Only the data plane's thread may call this.
    pub fn add(&self, records: u64, bytes: u64) {
        self.records.add(records);
        self.bytes.add(bytes);
    }
}

/// Records appended to and fetched from one topic.
#[derive(Debug, Default)]
pub struct TopicTraffic {
    /// Records appended by producers and coordinators.
    pub appended: Flow,
    /// Records sent to consumers.
    pub fetched: Flow,
    /// Records from and to clients, by their zones.
    pub clients: ClientBytes,
    /// Size of the appended batches that are not compressed, but large enough for it.
    pub compressible_bytes: Count,
}

/// Smaller batches gain little from compression.
pub(crate) const COMPRESSIBLE_BYTES_MIN: u64 = 1024;

/// Maximum number of topics with their own counters.
pub(crate) const TOPICS_MAX: usize = 200;

/// Label for all other topics. No topic can have this name.
pub const OTHER_TOPICS: &str = "(others)";

/// Traffic of all topics. A topic's counters exist as long as a partition holds them. See the
/// [module](self).
#[derive(Debug, Default)]
pub struct Traffic {
    topics: Mutex<BTreeMap<TopicName, Weak<TopicTraffic>>>,
    others: Arc<TopicTraffic>,
}

impl Traffic {
    /// Returns the counters for a partition of this topic.
    pub fn of(&self, topic: &TopicName) -> Arc<TopicTraffic> {
        let mut topics = self.topics.lock();
        if let Some(known) = topics.get(topic).and_then(Weak::upgrade) {
            return known;
        }
        if topics.len() >= TOPICS_MAX {
            topics.retain(|_, cells| cells.strong_count() > 0);
        }
        if topics.len() >= TOPICS_MAX {
            return self.others.clone();
        }
        let cells = Arc::new(TopicTraffic::default());
        topics.insert(topic.clone(), Arc::downgrade(&cells));
        cells
    }

    /// Returns the counters of all topics by name, with one entry for those without their own.
    pub fn read(&self) -> Vec<(String, Arc<TopicTraffic>)> {
        let topics = self.topics.lock();
        let own = topics.iter().filter_map(|(name, cells)| {
            let cells = cells.upgrade()?;
            Some((name.as_str().to_owned(), cells))
        });
        let shared = (Arc::strong_count(&self.others) > 1)
            .then(|| (OTHER_TOPICS.to_owned(), self.others.clone()));
        own.chain(shared).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topic(number: usize) -> TopicName {
        TopicName::new(&format!("t{number}")).expect("the name is legal")
    }

    #[test]
    fn partitions_of_a_topic_share_counters_and_topics_beyond_the_limit_share_one_entry() {
        let traffic = Traffic::default();
        let held: Vec<_> = (0..TOPICS_MAX).map(|n| traffic.of(&topic(n))).collect();
        held[0].appended.add(2, 20);
        traffic.of(&topic(0)).appended.add(1, 10);
        assert_eq!(held[0].appended.records.get(), 3);
        let beyond: Vec<_> = (0..2).map(|n| traffic.of(&topic(1_000 + n))).collect();
        assert!(Arc::ptr_eq(&beyond[0], &beyond[1]));
        let rows = traffic.read();
        assert_eq!(rows.len(), TOPICS_MAX + 1);
        assert_eq!(rows.last().expect("a row").0, OTHER_TOPICS);
    }

    #[test]
    fn a_closed_topic_has_no_entry_and_makes_room_for_another() {
        let traffic = Traffic::default();
        drop(traffic.of(&topic(1)));
        assert!(traffic.read().is_empty());
        let held: Vec<_> = (0..TOPICS_MAX).map(|n| traffic.of(&topic(n))).collect();
        assert_eq!(traffic.read().len(), TOPICS_MAX);
        drop(held);
        let fresh = traffic.of(&topic(TOPICS_MAX));
        assert!(!Arc::ptr_eq(&fresh, &traffic.others));
    }
}
