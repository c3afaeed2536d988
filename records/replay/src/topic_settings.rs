//! The settings of a replay's source or target that the replay depends on.

use std::collections::BTreeMap;

/// The settings of a topic, by their names. The default knows none, as a user who may not read them.
#[derive(Clone, Debug, Default)]
pub struct TopicSettings(pub BTreeMap<String, String>);

impl TopicSettings {
    fn text(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// `None` also stands for -1, which means no limit.
    fn limit(&self, name: &str) -> Option<u64> {
        self.text(name)?.parse().ok()
    }

    /// `max.message.bytes`.
    pub fn batch_bytes_max(&self) -> Option<u64> {
        self.limit("max.message.bytes")
    }

    /// Whether records may be in the relay, where no client sees them.
    pub(crate) fn may_be_relayed(&self) -> bool {
        self.0.is_empty() || self.text("klamm.relay") == Some("all")
    }

    /// Whether the brokers replace the timestamps of records.
    pub(crate) fn has_append_times(&self) -> bool {
        self.text("message.timestamp.type") == Some("LogAppendTime")
    }

    /// How far a record's timestamp can be ahead of the time at which it was written; `None` if that is unknown or
    /// unlimited.
    pub(crate) fn timestamp_lead_max_ms(&self) -> Option<i64> {
        if self.has_append_times() {
            return Some(0);
        }
        let lead_ms = self.text("message.timestamp.after.max.ms")?.parse().ok()?;
        (lead_ms < i64::MAX).then_some(lead_ms)
    }

    /// Whether records are known to expire only by age, and not before this one.
    pub(crate) fn keeps_all_for(&self, age_ms: u64) -> bool {
        let has_size_limit = self.limit("retention.bytes").is_some();
        !has_size_limit && self.retention_ms().is_some_and(|kept_ms| age_ms <= kept_ms)
    }

    /// The age at which records are deleted; `None` if they are not, or that is unknown.
    pub(crate) fn retention_ms(&self) -> Option<u64> {
        let deletes = self.text("cleanup.policy")?.contains("delete");
        self.limit("retention.ms").filter(|_| deletes)
    }
}
