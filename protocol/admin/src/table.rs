//! Proposals for the table of a topic: `POST /table-proposals/TOPIC`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The body: some recent records of the topic.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Sample {
    pub records: Vec<SampledRecord>,
    /// Whether the topic should also get a current table. Brokers refuse unknown fields, so those for newer ones are optional.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub current: bool,
    /// The JSON Schema of an existing table. The proposal then only extends it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schema: Option<String>,
}

impl Sample {
    /// The most records that are worth sending.
    pub const RECORDS_MAX: usize = 1000;
    /// The largest body.
    pub const BYTES_MAX: usize = 4 << 20;
}

/// All fields are in Base64.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SampledRecord {
    pub key: Option<String>,
    pub value: Option<String>,
    /// The header `__value_schema_id`.
    pub schema_id: Option<String>,
    /// The header `__key_schema_id`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_schema_id: Option<String>,
}

impl SampledRecord {
    pub const SCHEMA_HEADER: &str = "__value_schema_id";
    pub const KEY_SCHEMA_HEADER: &str = "__key_schema_id";
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TableProposal {
    /// The settings that give the topic an Iceberg table for such records.
    pub settings: BTreeMap<String, String>,
    /// The columns for values. Each table also has those that begin with `kafka_`.
    pub columns: Vec<ProposedColumn>,
    /// Records in the sample.
    pub records: u64,
    /// Those of them that would not become rows.
    pub errors: u64,
    /// Why the values do not get a column for each field.
    pub note: Option<String>,
    /// A sentence for each difference from the sample's `schema`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<String>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ProposedColumn {
    pub name: String,
    /// As Hive and Athena write it.
    #[serde(rename = "type")]
    pub kind: String,
}
