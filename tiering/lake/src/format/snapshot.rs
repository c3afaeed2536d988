//! A snapshot in the metadata: the state of a table after one commit.

use serde_json::{Value, json};

use super::manifest_list::SnapshotNumbers;
use super::schema::SchemaId;

/// A snapshot. It stays serialized, because each commit writes thousands of them again.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Snapshot {
    pub(crate) id: i64,
    pub(crate) parent_id: Option<i64>,
    pub(crate) sequence: i64,
    /// Milliseconds since 1970.
    pub(crate) time: i64,
    /// The URI.
    pub(crate) manifest_list: String,
    /// All fields, in JSON.
    pub(super) text: String,
}

impl Snapshot {
    pub(crate) fn parse(json: &Value) -> Option<Self> {
        Some(Self {
            id: json["snapshot-id"].as_i64()?,
            parent_id: json["parent-snapshot-id"].as_i64(),
            sequence: json["sequence-number"].as_i64()?,
            time: json["timestamp-ms"].as_i64()?,
            manifest_list: json["manifest-list"].as_str()?.to_owned(),
            text: json.to_string(),
        })
    }

    /// The same snapshot, with its manifest list at another URI.
    pub(crate) fn with_manifest_list(&self, uri: &str) -> Self {
        let mut json = self.to_json();
        json["manifest-list"] = uri.into();
        Self::parse(&json).expect("the other fields are unchanged")
    }

    /// The id of the first row that it has added; `None` before format version 3.
    pub(super) fn first_row_id(&self) -> Option<i64> {
        self.to_json()["first-row-id"].as_i64()
    }

    fn to_json(&self) -> Value {
        serde_json::from_str(&self.text).expect("the text was made from JSON")
    }

    /// Whether Klamm has added it, according to the name of its manifest list.
    pub(crate) fn is_own(&self) -> bool {
        let name = self.manifest_list.rsplit('/').next().unwrap_or_default();
        let number = name.strip_prefix('s').and_then(|rest| rest.split_once('-'));
        number.is_some_and(|(number, _)| number.parse() == Ok(self.sequence))
    }

    pub(crate) fn summary(&self) -> Summary {
        Summary(self.to_json()["summary"].take())
    }
}

/// The snapshot that a commit adds.
#[derive(Clone, Debug)]
pub(crate) struct NewSnapshot {
    pub(crate) numbers: SnapshotNumbers,
    /// Milliseconds since 1970.
    pub(crate) time: i64,
    pub(crate) schema_id: SchemaId,
    /// The URI.
    pub(crate) manifest_list: String,
    pub(crate) summary: Summary,
    /// Number of row ids that the snapshot reserves; 0 in format version 2.
    pub(crate) added_rows: i64,
}

impl NewSnapshot {
    pub(super) fn to_json(&self) -> Value {
        let mut json = json!({
            "snapshot-id": self.numbers.id,
            "sequence-number": self.numbers.sequence,
            "timestamp-ms": self.time,
            "schema-id": self.schema_id,
            "manifest-list": self.manifest_list,
            "summary": self.summary.0,
        });
        if let Some(parent_id) = self.numbers.parent_id {
            json["parent-snapshot-id"] = parent_id.into();
        }
        if let Some(first) = self.numbers.first_row_id {
            json["first-row-id"] = first.into();
            json["added-rows"] = self.added_rows.into();
        }
        json
    }
}

/// The kinds of snapshot that Klamm writes.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Operation {
    /// No file was removed.
    Append,
    /// Files were removed, but the table has the same rows, as after a merge.
    Replace,
    /// Rows were removed or changed.
    Overwrite,
    /// Whole files were removed, and none was added.
    Delete,
}

impl Operation {
    fn name(self) -> &'static str {
        match self {
            Self::Append => "append",
            Self::Replace => "replace",
            Self::Overwrite => "overwrite",
            Self::Delete => "delete",
        }
    }
}

/// The operation of a snapshot, and the counts that engines show. Iceberg stores the counts as strings.
#[derive(Clone, Debug)]
pub(crate) struct Summary(Value);

impl Summary {
    pub(crate) fn new(operation: Operation) -> Self {
        Self(json!({"operation": operation.name()}))
    }

    pub(crate) fn has_operation(&self, operation: Operation) -> bool {
        self.0["operation"] == operation.name()
    }

    pub(crate) fn count(&self, name: &str) -> Option<u64> {
        self.0[name].as_str()?.parse().ok()
    }

    pub(crate) fn set_count(&mut self, name: &str, count: u64) {
        self.0[name] = count.to_string().into();
    }
}
