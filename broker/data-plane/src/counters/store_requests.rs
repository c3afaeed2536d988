//! Counts requests to an object store, which are billed.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use klamm_model::TopicId;
use parking_lot::Mutex;

/// Kinds of requests to an object store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verb {
    /// Writes an object. A large one needs a request for each part.
    Put,
    /// Reads a range or the metadata of an object.
    Get,
    /// Lists objects or unfinished uploads.
    List,
    /// Deletes an object.
    Delete,
}

impl Verb {
    /// All verbs, in declaration order.
    pub const ALL: [Self; 4] = [Self::Put, Self::Get, Self::List, Self::Delete];

    /// Value of the metrics' label `verb`.
    pub fn label(self) -> &'static str {
        match self {
            Self::Put => "put",
            Self::Get => "get",
            Self::List => "list",
            Self::Delete => "delete",
        }
    }
}

/// Number of requests by verb.
pub type Counts = [u64; Verb::ALL.len()];

/// Counts all requests, and those that failed. Several threads add.
#[derive(Debug, Default)]
pub struct Requests {
    asked: [AtomicU64; Verb::ALL.len()],
    failed: [AtomicU64; Verb::ALL.len()],
    /// Requests by topic, for objects whose keys contain the topic id.
    by_topic: Mutex<BTreeMap<TopicId, Counts>>,
}

impl Requests {
    /// Number of requests, including those that failed.
    pub fn asked(&self, verb: Verb) -> u64 {
        self.asked[verb as usize].load(Ordering::Relaxed)
    }

    /// Number of requests that the store refused or did not answer.
    pub fn failed(&self, verb: Verb) -> u64 {
        self.failed[verb as usize].load(Ordering::Relaxed)
    }

    /// Requests for the objects of a topic.
    pub fn of_topic(&self, topic: TopicId) -> Counts {
        self.by_topic
            .lock()
            .get(&topic)
            .copied()
            .unwrap_or_default()
    }

    /// Counts a request that the store refused or did not answer.
    pub fn note_failed(&self, verb: Verb) {
        self.failed[verb as usize].fetch_add(1, Ordering::Relaxed);
    }

    /// All requests so far, by verb.
    pub fn all(&self) -> Counts {
        Verb::ALL.map(|verb| self.asked(verb))
    }

    /// Requests so far, by topic and verb.
    pub fn of_topics(&self) -> BTreeMap<TopicId, Counts> {
        self.by_topic.lock().clone()
    }

    /// Counts `times` requests for the object or prefix `path`: in total, and for the topic whose
    /// id `path` contains.
    pub fn add(&self, verb: Verb, path: &str, times: u64) {
        self.asked[verb as usize].fetch_add(times, Ordering::Relaxed);
        // Use the last match, because a topic name may look like a topic id.
        if let Some(topic) = path.rsplit('/').find_map(TopicId::parse) {
            self.by_topic.lock().entry(topic).or_default()[verb as usize] += times;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_counted_for_the_topic_that_a_key_names() {
        let requests = Requests::default();
        let topic = TopicId::from_bytes([7; 16]);
        requests.add(Verb::Put, &format!("log/00ff/{topic}/0/1.log"), 4);
        requests.add(
            Verb::List,
            &format!("tables/AAAAAAAAAAAAAAAAAAAAAQ/{topic}/"),
            1,
        );
        requests.add(Verb::Get, "cluster/topics.json", 1);
        assert_eq!(requests.of_topic(topic), [4, 0, 1, 0]);
        assert_eq!(requests.all(), [4, 1, 1, 0]);
    }
}
