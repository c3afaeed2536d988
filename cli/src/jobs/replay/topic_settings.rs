//! The settings of a replay's source or target that the replay depends on.

use std::collections::BTreeMap;

use crate::cluster::Cluster;
use crate::config::{self, Resource};
use crate::error::CliError;

/// The settings of a topic; none if the user may not read them.
pub(super) struct TopicSettings(BTreeMap<String, String>);

impl TopicSettings {
    /// # Errors
    /// The cluster does not answer. A refusal is no error, because reading and writing records needs other permissions.
    pub(super) fn read(cluster: &Cluster, topic: &str) -> Result<Self, CliError> {
        let entries = match config::entries(cluster, &Resource::Topic(topic.to_owned())) {
            Err(CliError::Refused { .. }) => Vec::new(),
            entries => entries?,
        };
        let values = entries
            .into_iter()
            .filter_map(|entry| Some((entry.name, entry.value?)));
        Ok(Self(values.collect()))
    }

    fn text(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// `None` also stands for -1, which means no limit.
    fn limit(&self, name: &str) -> Option<u64> {
        self.text(name)?.parse().ok()
    }

    /// `max.message.bytes`.
    pub(super) fn batch_bytes_max(&self) -> Option<u64> {
        self.limit("max.message.bytes")
    }

    /// Whether the brokers replace the timestamps of records.
    pub(super) fn has_append_times(&self) -> bool {
        self.text("message.timestamp.type") == Some("LogAppendTime")
    }

    /// How far a record's timestamp can be ahead of the time at which it was written; `None` if that is unknown or
    /// unlimited.
    pub(super) fn timestamp_lead_max_ms(&self) -> Option<i64> {
        if self.has_append_times() {
            return Some(0);
        }
        let lead_ms = self.text("message.timestamp.after.max.ms")?.parse().ok()?;
        (lead_ms < i64::MAX).then_some(lead_ms)
    }

    /// Whether records are known to expire only by age, and not before this one.
    pub(super) fn keeps_all_for(&self, age_ms: u64) -> bool {
        let has_size_limit = self.limit("retention.bytes").is_some();
        !has_size_limit && self.retention_ms().is_some_and(|kept_ms| age_ms <= kept_ms)
    }

    /// The age at which records are deleted; `None` if they are not, or that is unknown.
    pub(super) fn retention_ms(&self) -> Option<u64> {
        let deletes = self.text("cleanup.policy")?.contains("delete");
        self.limit("retention.ms").filter(|_| deletes)
    }
}
