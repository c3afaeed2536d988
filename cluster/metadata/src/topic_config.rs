//! The settings of a topic: their table, and the typed values that the log and produce requests
//! use.
//!
//! Not here: which layer of the configuration provides a value (see [`crate::layers`]).

use std::collections::BTreeMap;

use klamm_model::record_batch::{Compression, TimestampType};

use crate::layers::BrokerLayers;
use crate::setting::{ConfigError, Value};

mod inherited;
mod obsolete;
mod relay;
mod remote;
mod table;
mod tables;
mod throttled;
mod validation;

pub(crate) use inherited::fallbacks;
pub use inherited::{ARCHIVE_SETTING, TIMESTAMP_BOUNDS, inherited_name, inherited_setting};
pub use obsolete::{OBSOLETE_SETTINGS, TIMESTAMP_DIFFERENCE_SETTING, obsolete};
pub use relay::{RELAY_SETTING, RelayMode, RelayRefusal};
pub use remote::{RemoteConfig, RemoteRefusal};
pub use table::TOPIC_SETTINGS;
pub use tables::TableSettings;
pub(crate) use tables::is_of_current_tables;
pub use throttled::ThrottledReplicas;
pub use validation::{NameStrategy, PartValidation, ValidationRefusal, ValidationSettings};

/// The smallest `segment.bytes` in effect. Smaller segments would use up the open files.
const SEGMENT_BYTES_MIN: u32 = 1 << 20;

/// Whether this is a `segment.bytes` that only Kafka 3 allows. Brokers accept it from
/// [`INHERITED_SETTINGS_LEVEL`](crate::image::INHERITED_SETTINGS_LEVEL) on.
pub fn is_small_segment_size(name: &str, value: &str) -> bool {
    let size = value.trim().parse::<u32>();
    name == "segment.bytes" && size.is_ok_and(|size| size < SEGMENT_BYTES_MIN)
}

/// Names and values as text, sorted by name.
pub type Configs = BTreeMap<String, String>;

/// The effective settings of a topic. Kafka's special numbers for "no limit" are converted to
/// `None`.
#[derive(Clone, Debug, PartialEq)]
pub struct TopicConfig {
    /// `cleanup.policy`.
    pub cleanup_policy: CleanupPolicy,
    /// `retention.ms`; `None` means forever.
    pub retention_ms: Option<u64>,
    /// `retention.bytes`; `None` means no limit.
    pub retention_bytes: Option<u64>,
    /// `file.delete.delay.ms`.
    pub file_delete_delay_ms: u64,
    /// `flush.messages`; `None` means never. `Some(1)` means that records are synced before they
    /// are acknowledged.
    pub flush_messages: Option<u64>,
    /// `flush.ms`; `None` means never.
    pub flush_ms: Option<u64>,
    /// `segment.bytes`, or `internal.segment.bytes` if it is set.
    pub segment_bytes: u32,
    /// `segment.ms`.
    pub segment_ms: u64,
    /// `segment.jitter.ms`.
    pub segment_jitter_ms: u64,
    /// `segment.index.bytes`.
    pub segment_index_bytes: u32,
    /// `index.interval.bytes`.
    pub index_interval_bytes: u32,
    /// `preallocate`.
    pub preallocate: bool,
    /// `max.message.bytes`.
    pub max_message_bytes: u32,
    /// `max.decompressed.message.bytes`.
    pub max_decompressed_message_bytes: u32,
    /// `compression.type`; `None` is `producer`, which keeps batches as received.
    pub compression_type: Option<Compression>,
    /// `compression.gzip.level`; -1 is the codec's default.
    pub compression_gzip_level: i32,
    /// `compression.lz4.level`.
    pub compression_lz4_level: i32,
    /// `compression.zstd.level`.
    pub compression_zstd_level: i32,
    /// `message.timestamp.type`.
    pub message_timestamp_type: TimestampType,
    /// `message.timestamp.before.max.ms`; `i64::MAX` means no limit.
    pub message_timestamp_before_max_ms: i64,
    /// `message.timestamp.after.max.ms`; `i64::MAX` means no limit.
    pub message_timestamp_after_max_ms: i64,
    /// `message.downconversion.enable`.
    pub converts_for_old_consumers: bool,
    /// `delete.retention.ms`.
    pub delete_retention_ms: u64,
    /// `min.compaction.lag.ms`.
    pub min_compaction_lag_ms: u64,
    /// `max.compaction.lag.ms`.
    pub max_compaction_lag_ms: u64,
    /// `min.cleanable.dirty.ratio`, 0 to 1.
    pub min_cleanable_dirty_ratio: f64,
    /// `min.insync.replicas`.
    pub min_insync_replicas: u32,
    /// `unclean.leader.election.enable`.
    pub unclean_leader_election_enable: bool,
    /// `errors.deadletterqueue.group.enable`.
    pub takes_dead_letters: bool,
    /// `klamm.relay`.
    pub relay: RelayMode,
    /// Whether the brokers have an object store for the relay. This is not a topic setting.
    pub has_relay_store: bool,
    /// The settings for remote storage.
    pub remote: RemoteConfig,
    /// The settings of the topic's table.
    pub table: TableSettings,
    /// The settings for the validation of schema ids.
    pub validation: ValidationSettings,
    /// `leader.replication.throttled.replicas`.
    pub leader_throttled: ThrottledReplicas,
    /// `follower.replication.throttled.replicas`.
    pub follower_throttled: ThrottledReplicas,
}

/// `cleanup.policy`. If neither flag is set, all records are kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CleanupPolicy {
    /// Segments that exceed the retention limits are deleted.
    pub delete: bool,
    /// Compaction keeps only the newest record of each key. All records of the topic must have
    /// keys.
    pub compact: bool,
}

impl CleanupPolicy {
    /// Whether records are removed only by compaction. `DeleteRecords` is refused for such topics.
    pub const fn is_compact_only(self) -> bool {
        self.compact && !self.delete
    }
}

impl TopicConfig {
    /// Whether compaction removes the same records under both settings.
    pub fn compacts_like(&self, other: &Self) -> bool {
        self.cleanup_policy.compact == other.cleanup_policy.compact
            && self.min_compaction_lag_ms == other.min_compaction_lag_ms
            && self.delete_retention_ms == other.delete_retention_ms
            // Records wait until the archive and the table have them.
            && self.remote.is_enabled == other.remote.is_enabled
            && self.table.is_enabled == other.table.is_enabled
    }

    /// The settings of a topic that has none of its own, on this broker.
    pub fn defaults(layers: &BrokerLayers<'_>) -> Self {
        let mut config = Self::of_kafka();
        for row in TOPIC_SETTINGS.rows() {
            if let Some(value) = layers.topic_default(row) {
                config.set(row.name, &value);
            }
        }
        config
    }

    /// The settings of a topic with `overrides`, where `self` is [`TopicConfig::defaults`]. Invalid
    /// values, which another version of Klamm may have written, are ignored, so the default
    /// applies.
    #[must_use]
    pub fn with(&self, overrides: &Configs) -> Self {
        let mut config = self.clone();
        let fallbacks = fallbacks(overrides).map(|fallback| (fallback.setting, fallback.value));
        // Apply `internal.segment.bytes` last, since it takes precedence over `segment.bytes`.
        let own = overrides.iter().rev();
        let own = own.map(|(name, text)| (name.as_str(), text.as_str()));
        for (name, text) in fallbacks.chain(own) {
            let row = TOPIC_SETTINGS.get(name);
            if let Some((row, Ok(value))) = row.map(|row| (row, row.parse(text))) {
                config.set(row.name, &value);
            }
        }
        config
    }

    /// Checks the settings of a topic, individually and in combination, as Kafka's
    /// `LogConfig.validate` does. `self` is [`TopicConfig::defaults`].
    ///
    /// # Errors
    /// The first problem found.
    pub fn check(&self, overrides: &Configs) -> Result<(), ConfigError> {
        for (name, text) in overrides {
            let setting = inherited_setting(name).unwrap_or(name);
            TOPIC_SETTINGS.check("topic", setting, text)?;
        }
        let config = self.with(overrides);
        if config.min_compaction_lag_ms > config.max_compaction_lag_ms {
            return Err(ConfigError::CompactionLag {
                least: config.min_compaction_lag_ms,
                most: config.max_compaction_lag_ms,
            });
        }
        config.validation.check_strategies(overrides)?;
        Ok(config.check_remote()?)
    }

    /// The defaults of the table, without those of a broker.
    fn of_kafka() -> Self {
        let mut config = Self::BLANK;
        for row in TOPIC_SETTINGS.rows() {
            if let Some(value) = row.default_value() {
                config.set(row.name, &value);
            }
        }
        config
    }

    /// Initial values, which are overwritten row by row. A test checks that the table covers all
    /// fields.
    const BLANK: Self = Self {
        cleanup_policy: CleanupPolicy {
            delete: false,
            compact: false,
        },
        retention_ms: None,
        retention_bytes: None,
        file_delete_delay_ms: 0,
        flush_messages: None,
        flush_ms: None,
        segment_bytes: 0,
        segment_ms: 0,
        segment_jitter_ms: 0,
        segment_index_bytes: 0,
        index_interval_bytes: 0,
        preallocate: false,
        max_message_bytes: 0,
        max_decompressed_message_bytes: 0,
        compression_type: None,
        compression_gzip_level: 0,
        compression_lz4_level: 0,
        compression_zstd_level: 0,
        message_timestamp_type: TimestampType::CreateTime,
        message_timestamp_before_max_ms: 0,
        message_timestamp_after_max_ms: 0,
        converts_for_old_consumers: false,
        delete_retention_ms: 0,
        min_compaction_lag_ms: 0,
        max_compaction_lag_ms: 0,
        min_cleanable_dirty_ratio: 0.0,
        min_insync_replicas: 0,
        unclean_leader_election_enable: false,
        takes_dead_letters: false,
        relay: RelayMode::None,
        has_relay_store: false,
        remote: RemoteConfig::NONE,
        table: TableSettings::NONE,
        validation: ValidationSettings::NONE,
        leader_throttled: ThrottledReplicas::NONE,
        follower_throttled: ThrottledReplicas::NONE,
    };

    fn set(&mut self, name: &str, value: &Value) {
        match name {
            "cleanup.policy" => self.cleanup_policy = cleanup_policy(value),
            "retention.ms" => self.retention_ms = limit(value),
            "retention.bytes" => self.retention_bytes = limit(value),
            "file.delete.delay.ms" => self.file_delete_delay_ms = unsigned(value),
            "flush.messages" => self.flush_messages = limit(value),
            "flush.ms" => self.flush_ms = limit(value),
            "segment.bytes" => self.segment_bytes = small(value).max(SEGMENT_BYTES_MIN),
            "internal.segment.bytes" => self.segment_bytes = small(value),
            "segment.ms" => self.segment_ms = unsigned(value),
            "segment.jitter.ms" => self.segment_jitter_ms = unsigned(value),
            "segment.index.bytes" => self.segment_index_bytes = small(value),
            "index.interval.bytes" => self.index_interval_bytes = small(value),
            "preallocate" => self.preallocate = *value == Value::Boolean(true),
            "max.message.bytes" => self.max_message_bytes = small(value),
            "max.decompressed.message.bytes" => self.max_decompressed_message_bytes = small(value),
            "compression.type" => self.compression_type = compression(value),
            "compression.gzip.level" => self.compression_gzip_level = signed(value),
            "compression.lz4.level" => self.compression_lz4_level = signed(value),
            "compression.zstd.level" => self.compression_zstd_level = signed(value),
            "message.timestamp.type" => self.message_timestamp_type = timestamp_type(value),
            "message.timestamp.before.max.ms" => {
                self.message_timestamp_before_max_ms = number(value)
            }
            "message.timestamp.after.max.ms" => self.message_timestamp_after_max_ms = number(value),
            obsolete::CONVERSION_SETTING => {
                self.converts_for_old_consumers = *value == Value::Boolean(true)
            }
            "delete.retention.ms" => self.delete_retention_ms = unsigned(value),
            "min.compaction.lag.ms" => self.min_compaction_lag_ms = unsigned(value),
            "max.compaction.lag.ms" => self.max_compaction_lag_ms = unsigned(value),
            "min.cleanable.dirty.ratio" => self.min_cleanable_dirty_ratio = real(value),
            "min.insync.replicas" => self.min_insync_replicas = small(value),
            "errors.deadletterqueue.group.enable" => {
                self.takes_dead_letters = *value == Value::Boolean(true)
            }
            "unclean.leader.election.enable" => {
                self.unclean_leader_election_enable = *value == Value::Boolean(true);
            }
            "leader.replication.throttled.replicas" => {
                self.leader_throttled = ThrottledReplicas::of(value);
            }
            "follower.replication.throttled.replicas" => {
                self.follower_throttled = ThrottledReplicas::of(value);
            }
            RELAY_SETTING => self.relay = RelayMode::of(text(value)),
            "remote.storage.enable" => self.remote.is_enabled = *value == Value::Boolean(true),
            "local.retention.ms" => self.remote.local_retention_ms = number(value),
            "local.retention.bytes" => self.remote.local_retention_bytes = number(value),
            "remote.log.delete.on.disable" => {
                self.remote.goes_when_disabled = *value == Value::Boolean(true);
            }
            "remote.log.copy.disable" => {
                self.remote.copy_disabled = *value == Value::Boolean(true);
            }
            "klamm.archive.full.policy" => self.remote.drops_oldest = text(value) == "drop-oldest",
            "klamm.table.enable" => self.table.is_enabled = *value == Value::Boolean(true),
            "klamm.table.format" => self.table.is_iceberg = text(value) == "iceberg",
            "klamm.table.catalog" => self.table.catalog = text(value).to_owned(),
            "klamm.table.merge.enable" => self.table.merges = *value == Value::Boolean(true),
            "klamm.table.merge.bytes" => self.table.merge_bytes = unsigned(value),
            "klamm.table.partition.time" => self.table.partition_time = text(value).to_owned(),
            "klamm.table.partition.by" => self.table.partition_by = text(value).to_owned(),
            "klamm.table.value.format" => self.table.value_format = text(value).to_owned(),
            "klamm.table.value.schema" => self.table.value_schema = text(value).to_owned(),
            "klamm.table.value.mismatch" => {
                self.table.has_strict_values = text(value) == "error";
            }
            "klamm.table.key.format" => self.table.has_text_keys = text(value) == "text",
            "klamm.table.key.decode" => self.table.decodes_keys = *value == Value::Boolean(true),
            "klamm.table.envelope" => self.table.has_debezium_events = text(value) == "debezium",
            "klamm.table.current.enable" => self.table.has_current = *value == Value::Boolean(true),
            "klamm.table.identity" => self.table.identity = text(value).to_owned(),
            "klamm.table.delete.marker" => self.table.delete_marker = text(value).to_owned(),
            "klamm.table.retention.ms" => {
                self.table.retention_ms = u64::try_from(number(value)).ok()
            }
            "klamm.table.prefix" => self.table.prefix = text(value).to_owned(),
            "klamm.table.error.prefix" => self.table.error_prefix = text(value).to_owned(),
            "klamm.table.flush.bytes" => self.table.flush_bytes = unsigned(value),
            "klamm.table.flush.ms" => self.table.flush_ms = unsigned(value),
            validation::KEY_VALIDATION => {
                self.validation.key.is_enabled = *value == Value::Boolean(true)
            }
            validation::VALUE_VALIDATION => {
                self.validation.value.is_enabled = *value == Value::Boolean(true)
            }
            validation::KEY_STRATEGY => self.validation.key.strategy = name_strategy(value),
            validation::VALUE_STRATEGY => self.validation.value.strategy = name_strategy(value),
            // Settings without effect. The table explains why.
            _ => {}
        }
    }
}

fn number(value: &Value) -> i64 {
    match value {
        Value::Number(number) => *number,
        _ => unreachable_kind(value),
    }
}

fn real(value: &Value) -> f64 {
    match value {
        Value::Real(number) => *number,
        _ => unreachable_kind(value),
    }
}

fn unsigned(value: &Value) -> u64 {
    u64::try_from(number(value)).unwrap_or(0)
}

fn small(value: &Value) -> u32 {
    u32::try_from(number(value)).unwrap_or(0)
}

fn signed(value: &Value) -> i32 {
    i32::try_from(number(value)).unwrap_or(0)
}

/// `None` for negative numbers and for the largest number: Kafka uses both for "never".
fn limit(value: &Value) -> Option<u64> {
    let number = number(value);
    u64::try_from(number).ok().filter(|_| number != i64::MAX)
}

fn text(value: &Value) -> &str {
    match value {
        Value::Text(text) => text,
        _ => unreachable_kind(value),
    }
}

fn cleanup_policy(value: &Value) -> CleanupPolicy {
    let Value::List(names) = value else {
        return unreachable_kind(value);
    };
    let names = |name| names.iter().any(|n| n == name);
    CleanupPolicy {
        delete: names("delete"),
        compact: names("compact"),
    }
}

fn compression(value: &Value) -> Option<Compression> {
    match text(value) {
        "uncompressed" => Some(Compression::None),
        "gzip" => Some(Compression::Gzip),
        "snappy" => Some(Compression::Snappy),
        "lz4" => Some(Compression::Lz4),
        "zstd" => Some(Compression::Zstd),
        _ => None,
    }
}

fn name_strategy(value: &Value) -> NameStrategy {
    NameStrategy::of(text(value)).unwrap_or_default()
}

fn timestamp_type(value: &Value) -> TimestampType {
    match text(value) {
        "LogAppendTime" => TimestampType::LogAppendTime,
        _ => TimestampType::CreateTime,
    }
}

/// The row's kind determines the variant of its values, so reaching this means that the table and
/// `set` disagree.
fn unreachable_kind<T>(value: &Value) -> T {
    panic!("a value of another kind than its row value={value}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn configs(pairs: &[(&str, &str)]) -> Configs {
        pairs
            .iter()
            .map(|(k, v)| ((*k).to_owned(), (*v).to_owned()))
            .collect()
    }

    #[test]
    fn the_table_has_every_topic_setting_of_kafka_4_4_with_a_valid_default() {
        let mut names: Vec<_> = TOPIC_SETTINGS.rows().map(|row| row.name).collect();
        // Kafka 4.4 has 37 visible topic settings, and one for tests. The others are Klamm's and Confluent's.
        names.retain(|name| !name.starts_with("klamm.") && !name.starts_with("confluent."));
        names.retain(|name| obsolete(name).is_none());
        assert_eq!(names.len(), 38);
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), 38);
        for row in TOPIC_SETTINGS.rows() {
            assert!(!row.sentence.is_empty(), "{} has no sentence", row.name);
            let _ = row.default_value();
        }
    }

    #[test]
    fn defaults_match_kafka_except_for_syncs() {
        let config = TopicConfig::of_kafka();
        assert_eq!(config.retention_ms, Some(604_800_000));
        assert_eq!(config.retention_bytes, None);
        assert_eq!(config.segment_bytes, 1 << 30);
        assert_eq!(config.flush_ms, Some(1000));
        assert_eq!(config.flush_messages, None);
        assert_eq!(config.max_message_bytes, 1_048_588);
        assert_eq!(config.compression_type, None);
        assert!(config.cleanup_policy.delete && !config.cleanup_policy.compact);
    }

    #[test]
    fn topic_settings_override_defaults_and_internal_ones_their_bounded_versions() {
        let config = TopicConfig::of_kafka().with(&configs(&[
            ("cleanup.policy", "compact"),
            ("compression.type", "zstd"),
            ("internal.segment.bytes", "100"),
            ("retention.ms", "-1"),
            ("retention.bytes", "nonsense"),
            ("segment.bytes", "2097152"),
            ("gone.in.this.version", "x"),
        ]));
        assert!(config.cleanup_policy.is_compact_only());
        assert_eq!(config.compression_type, Some(Compression::Zstd));
        assert_eq!(config.segment_bytes, 100);
        assert_eq!(config.retention_ms, None);
        assert_eq!(config.retention_bytes, None);
        let small = TopicConfig::of_kafka().with(&configs(&[("segment.bytes", "524288")]));
        assert_eq!(small.segment_bytes, SEGMENT_BYTES_MIN);
    }

    #[test]
    fn topic_settings_are_checked_individually_and_together() {
        let check = |pairs: &[(&str, &str)], expected: Result<(), &str>| {
            let found = TopicConfig::of_kafka().check(&configs(pairs));
            let found = found.map_err(|error| error.to_string());
            assert_eq!(found, expected.map_err(str::to_owned));
        };
        check(
            &[("cleanup.policy", "compact"), ("preallocate", "true")],
            Ok(()),
        );
        check(
            &[("no.such", "5")],
            Err("Unknown topic config name: no.such"),
        );
        check(
            &[
                ("min.compaction.lag.ms", "5"),
                ("max.compaction.lag.ms", "3"),
            ],
            Err(
                "conflict topic config setting min.compaction.lag.ms (5) > max.compaction.lag.ms (3)",
            ),
        );
        check(
            &[("remote.storage.enable", "true")],
            Err(
                "Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage.",
            ),
        );
    }
}
