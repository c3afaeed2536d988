//! The settings of a topic's table, which stores its records as Parquet files for query engines.

use super::TopicConfig;

/// The settings of a topic's table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TableSettings {
    /// Whether the brokers have a REST catalogue. This is not a topic setting.
    pub has_rest_catalog: bool,
    /// `klamm.table.enable`.
    pub is_enabled: bool,
    /// `klamm.table.format`: whether a list of files defines the table, instead of its folders.
    pub is_iceberg: bool,
    /// `klamm.table.catalog`: where the table is registered; empty for the archive itself.
    pub catalog: String,
    /// `klamm.table.merge.enable`.
    pub merges: bool,
    /// `klamm.table.merge.bytes`: the size of merged files.
    pub merge_bytes: u64,
    /// `klamm.table.partition.time`: the column whose day is `dt`; empty for the time of the record.
    pub partition_time: String,
    /// `klamm.table.partition.by`: the partition fields besides `dt`.
    pub partition_by: String,
    /// `klamm.table.value.format`: how values are converted to columns.
    pub value_format: String,
    /// `klamm.table.value.schema`: a JSON Schema for all values; empty if each value names its own
    /// schema.
    pub value_schema: String,
    /// `klamm.table.value.mismatch`: whether a field that does not match its schema makes the
    /// record an error.
    pub has_strict_values: bool,
    /// `klamm.table.key.format`: whether keys are stored as text.
    pub has_text_keys: bool,
    /// `klamm.table.key.decode`: whether rows also have their key as JSON.
    pub decodes_keys: bool,
    /// `klamm.table.envelope`: whether values are Debezium's change events.
    pub has_debezium_events: bool,
    /// `klamm.table.current.enable`: whether a further table has the latest row of each key.
    pub has_current: bool,
    /// `klamm.table.identity`: the columns that take the place of the key in that table; empty for the key.
    pub identity: String,
    /// `klamm.table.delete.marker`: `COLUMN=VALUE`, or empty.
    pub delete_marker: String,
    /// `klamm.table.retention.ms`; `None` if rows never expire.
    pub retention_ms: Option<u64>,
    /// `klamm.table.prefix`: the location of the rows; empty for the default.
    pub prefix: String,
    /// `klamm.table.error.prefix`: the location of records that cannot be converted; empty for the
    /// default.
    pub error_prefix: String,
    /// `klamm.table.flush.bytes`: the approximate size of the records written together, per
    /// partition.
    pub flush_bytes: u64,
    /// `klamm.table.flush.ms`: the longest time that a record waits for others.
    pub flush_ms: u64,
}

impl TableSettings {
    pub(super) const NONE: Self = Self {
        has_rest_catalog: false,
        is_enabled: false,
        is_iceberg: false,
        catalog: String::new(),
        merges: false,
        merge_bytes: 0,
        partition_time: String::new(),
        partition_by: String::new(),
        value_format: String::new(),
        value_schema: String::new(),
        has_strict_values: false,
        has_text_keys: false,
        decodes_keys: false,
        has_debezium_events: false,
        has_current: false,
        identity: String::new(),
        delete_marker: String::new(),
        retention_ms: None,
        prefix: String::new(),
        error_prefix: String::new(),
        flush_bytes: 0,
        flush_ms: 0,
    };

    /// Whether the partitioning differs from the default, which is by the day of the record.
    pub fn has_own_partitioning(&self) -> bool {
        !self.partition_time.is_empty() || !self.partition_by.is_empty()
    }
}

impl TopicConfig {
    /// Sets whether the brokers have a REST catalogue.
    #[must_use]
    pub fn with_rest_catalog(mut self, has_rest_catalog: bool) -> Self {
        self.table.has_rest_catalog = has_rest_catalog;
        self
    }
}

/// Whether brokers below [`CURRENT_TABLES_LEVEL`](crate::image::CURRENT_TABLES_LEVEL) would refuse a setting.
pub(crate) fn is_of_current_tables(name: &str, value: &str) -> bool {
    match name.strip_prefix("klamm.table.") {
        Some("value.format") => value.trim() == "connect-json",
        Some(
            "current.enable" | "delete.marker" | "envelope" | "identity" | "key.decode"
            | "retention.ms",
        ) => true,
        _ => false,
    }
}
