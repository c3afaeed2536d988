//! The topics of a test. Each has a name of one letter, which is also in its id.

use std::collections::BTreeMap;

use klamm_coordinator::{Catalog, GroupType, Timing};
use klamm_model::TopicId;

#[derive(Clone, Debug, Default)]
pub(crate) struct Topics {
    pub(crate) version: u64,
    pub(crate) counts: BTreeMap<String, i32>,
    pub(crate) timing: Timing,
    pub(crate) standbys: usize,
}

impl Topics {
    /// Sets the number of partitions of a topic; 0 deletes it.
    pub(crate) fn resize(&mut self, name: &str, count: i32) {
        self.counts.insert(name.to_owned(), count);
        self.counts.retain(|_, count| *count > 0);
    }
}

pub(crate) fn id_of(name: &str) -> TopicId {
    TopicId::from_bytes([name.as_bytes()[0]; 16])
}

pub(crate) fn name_of(id: TopicId) -> String {
    char::from(id.as_bytes()[0]).to_string()
}

impl Catalog for Topics {
    fn version(&self) -> u64 {
        self.version
    }

    fn topic(&self, name: &str) -> Option<(TopicId, i32)> {
        let count = self.counts.get(name)?;
        Some((id_of(name), *count))
    }

    fn topic_name(&self, id: TopicId) -> Option<&str> {
        let (name, _) = self.counts.get_key_value(&name_of(id))?;
        Some(name)
    }

    fn timing(&self, _: GroupType, _group_id: &str) -> Timing {
        self.timing
    }

    fn standby_replicas(&self, _group_id: &str) -> usize {
        self.standbys
    }
}
