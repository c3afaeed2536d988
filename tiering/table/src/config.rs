//! Settings of a topic's table and limits for building its files.

use std::time::Duration;

use klamm_decoding::{Column, Edition, JsonSchema, RowRules};

use crate::current::{self, CurrentRules, InvalidCurrentRules};
use crate::format::Payload;
use crate::lineage;
use crate::partitioning::{ColumnPath, InvalidPartitioning, PartitionScheme};
use crate::prefix::Prefix;
use crate::schema::TableSchema;

/// The format of a topic's values, as set by `klamm.table.value.format`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ValueFormat {
    /// Any bytes. They become the column `value` of type binary.
    Raw,
    /// JSON. It becomes the text column `value`, for the JSON functions of query engines.
    Json,
    /// JSON whose fields become columns. All values have this one schema; with `None`, the id of a
    /// schema stands before each value.
    JsonSchema(Option<JsonSchema>),
    /// Avro, with a schema id before each value.
    Avro,
    /// Protobuf, with a schema id before each value.
    Protobuf,
    /// The format of Kafka Connect's JSON converter, in which each value has its own schema.
    ConnectJson,
}

/// The format of a topic's keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyFormat {
    /// Any bytes.
    Binary,
    /// Text in UTF-8.
    Text,
}

/// Settings for building files. All replicas of a partition must use the same ones; otherwise they
/// build different files. With another `row_group_bytes`, the files have the same keys and rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableConfig {
    /// The format of values, which determines their columns.
    pub value: ValueFormat,
    /// The type of the column `kafka_key`.
    pub key: KeyFormat,
    /// Whether rows have the column `kafka_key_json`.
    pub decodes_keys: bool,
    /// Whether values are Debezium's events, and rows have the columns of the changed row.
    pub has_debezium_events: bool,
    /// `None` unless the topic has a current table.
    pub current: Option<CurrentRules>,
    /// The folders for rows. `None` means the default: the topic's name and id, then day and hour.
    pub prefix: Option<Prefix>,
    /// The folders for errors, in the same way.
    pub errors_prefix: Option<Prefix>,
    /// The partitions of an Iceberg table. They take the place of the folders below the roots of the prefixes.
    pub partitioning: Option<PartitionScheme>,
    /// The Zstandard level, from 1 to 22.
    pub compression_level: i32,
    /// Number of bytes of records to hold before they are encoded. This is the size of a row group,
    /// and most of the memory that a builder uses besides the finished files.
    pub row_group_bytes: usize,
    /// The maximum size in bytes of one batch's records after decompression. A larger batch becomes
    /// an error row.
    pub inflated_batch_bytes_max: usize,
    /// The maximum number of folders that one plan writes to, counted separately for rows and
    /// errors. At least 1: rows beyond the limit go to the folder of the plan's time. Hours are only
    /// limited by `past_max`.
    pub folders_max: usize,
    /// The largest age of a record's time, relative to the plan, at which it still determines the
    /// folder.
    pub past_max: Duration,
    /// The largest time by which a record may be ahead of the plan and still determine its folder.
    pub ahead_max: Duration,
}

impl ValueFormat {
    /// Parses the name of a format. Returns `None` for any other text.
    pub fn parse(name: &str) -> Option<Self> {
        match name {
            "raw" => Some(Self::Raw),
            "json" => Some(Self::Json),
            "json-schema" => Some(Self::JsonSchema(None)),
            "avro" => Some(Self::Avro),
            "protobuf" => Some(Self::Protobuf),
            "connect-json" => Some(Self::ConnectJson),
            _ => None,
        }
    }

    /// Whether the columns come from schemas.
    pub fn is_typed(&self) -> bool {
        match self {
            Self::Raw | Self::Json => false,
            Self::JsonSchema(_) | Self::Avro | Self::Protobuf | Self::ConnectJson => true,
        }
    }
}

impl TableConfig {
    /// Checks that the partitioning names suitable columns. Without the table's `schema`, those that come from a
    /// registry are unknown, and every name passes.
    ///
    /// # Errors
    /// A column is missing, or has another type.
    pub fn check_partitioning(
        &self,
        schema: Option<&TableSchema>,
    ) -> Result<(), InvalidPartitioning> {
        let Some(partitioning) = &self.partitioning else {
            return Ok(());
        };
        self.known_columns(schema)
            .map_or(Ok(()), |columns| partitioning.check(&columns))
    }

    /// Checks the columns that the rules of the current table name, unless they come from the records' own schemas.
    ///
    /// # Errors
    /// A column is missing, or has parts.
    pub fn check_current(&self) -> Result<(), InvalidCurrentRules> {
        let Some((rules, columns)) = self
            .current
            .as_ref()
            .and_then(|rules| Some((rules, self.known_columns(None)?)))
        else {
            return Ok(());
        };
        let is_missing =
            |name: &&String| ColumnPath::find(&columns, name, &current::is_plain).is_empty();
        let missing = rules.named_columns().find(is_missing);
        missing.map_or(Ok(()), |name| {
            Err(InvalidCurrentRules::Column(name.clone()))
        })
    }

    /// `None` if only the records can tell the columns.
    fn known_columns(&self, schema: Option<&TableSchema>) -> Option<Vec<Column>> {
        let empty = || TableSchema::default().with_rules(RowRules::Lenient(Edition::Level16));
        let payload = Payload::of(self, schema.cloned().unwrap_or_else(empty)).needed_columns();
        (!payload.is_empty()).then(|| [lineage::columns(self.key), payload].concat())
    }
}

impl Default for TableConfig {
    fn default() -> Self {
        const DAY: Duration = Duration::from_secs(24 * 60 * 60);
        Self {
            value: ValueFormat::Json,
            key: KeyFormat::Binary,
            decodes_keys: false,
            has_debezium_events: false,
            current: None,
            prefix: None,
            errors_prefix: None,
            partitioning: None,
            compression_level: 1,
            row_group_bytes: 128 << 20,
            inflated_batch_bytes_max: 256 << 20,
            folders_max: 64,
            past_max: 7 * DAY,
            ahead_max: Duration::from_secs(60 * 60),
        }
    }
}
