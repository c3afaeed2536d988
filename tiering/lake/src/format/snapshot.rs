//! A snapshot in the metadata: the state of a table after one commit.

use serde_json::Value;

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

    /// Whether Klamm has added it, according to the name of its manifest list.
    pub(crate) fn is_own(&self) -> bool {
        let name = self.manifest_list.rsplit('/').next().unwrap_or_default();
        let number = name.strip_prefix('s').and_then(|rest| rest.split_once('-'));
        number.is_some_and(|(number, _)| number.parse() == Ok(self.sequence))
    }

    /// The operation, and the figures that engines show.
    pub(crate) fn summary(&self) -> Value {
        let mut json: Value =
            serde_json::from_str(&self.text).expect("the text was made from JSON");
        json["summary"].take()
    }
}
