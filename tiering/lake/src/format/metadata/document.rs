//! Typed access to the JSON of a metadata file. No other module knows the names of its fields.
//!
//! The JSON is wrapped instead of deserialized into a struct, for two reasons:
//!
//! - A commit has to keep every field that another engine has written, including those that Klamm does not know.
//! - An optional field that is missing, or has an unexpected type, must not stop the table. Each getter has a
//!   default for that case.

use std::sync::Arc;

use klamm_model::Timestamp;
use serde_json::{Value, json};

use crate::format::partition::PartitionSpec;
use crate::format::schema::{self, DAY_ID, Field, PlainColumn, Schema};
use crate::format::snapshot::{NewSnapshot, Snapshot};
use crate::format::value::ValueType;

/// Number of earlier metadata files that the current one names.
const PREVIOUS_KEPT: usize = 10;
/// Iceberg numbers partition fields from here.
const FIRST_PARTITION_ID: i64 = 1000;
/// The branch to which Klamm commits.
const MAIN_BRANCH: &str = "main";

/// The JSON of a metadata file. The getters accept any JSON. The setters need a document that
/// [`Metadata::parse`](super::Metadata::parse) has accepted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Document(Value);

/// An entry of the `snapshot-log`, which says since when a snapshot was the current one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct HistoryEntry {
    pub(super) snapshot_id: Option<i64>,
    /// The entry in JSON.
    text: Arc<str>,
}

impl HistoryEntry {
    pub(super) fn new(snapshot: &NewSnapshot) -> Self {
        Self::parse(&json!({"snapshot-id": snapshot.numbers.id, "timestamp-ms": snapshot.time}))
    }

    fn parse(json: &Value) -> Self {
        Self {
            snapshot_id: json["snapshot-id"].as_i64(),
            text: json.to_string().into(),
        }
    }
}

/// The file as a whole.
impl Document {
    pub(crate) fn new(json: Value) -> Self {
        Self(json)
    }

    /// The document of a table without rows, which is partitioned by `dt`.
    pub(super) fn empty_table(uuid: &str, location: &str, now: Timestamp) -> Self {
        let columns = schema::initial();
        let day = json!({"name": "dt", "transform": "identity", "source-id": DAY_ID, "field-id": FIRST_PARTITION_ID});
        Self(json!({
            "format-version": 2, "table-uuid": uuid, "location": location,
            "last-sequence-number": 0, "last-updated-ms": now.millis(), "last-column-id": DAY_ID,
            "schemas": [{"type": "struct", "schema-id": 0, "fields": schema::to_json(&columns)}],
            "current-schema-id": 0,
            "partition-specs": [{"spec-id": 0, "fields": [day]}],
            "default-spec-id": 0, "last-partition-id": FIRST_PARTITION_ID,
            "sort-orders": [{"order-id": 0, "fields": []}], "default-sort-order-id": 0,
            "properties": {
                "write.parquet.compression-codec": "zstd",
                // By default, an engine's change fails if rows arrive meanwhile that might match it.
                "write.delete.isolation-level": "snapshot",
                "write.update.isolation-level": "snapshot",
                "write.merge.isolation-level": "snapshot",
                "write.metadata.previous-versions-max": PREVIOUS_KEPT.to_string(),
            },
            "refs": {}, "snapshots": [], "snapshot-log": [], "metadata-log": [],
        }))
    }

    pub(super) fn format_version(&self) -> Option<u64> {
        self.0["format-version"].as_u64()
    }

    /// The URI of the table's folder; empty if it is missing.
    pub(crate) fn location(&self) -> &str {
        self.0["location"].as_str().unwrap_or_default()
    }

    /// Sets the URI of the table's folder, and forgets the earlier metadata files and the statistics in the old one.
    pub(super) fn move_to(&mut self, location: &str) {
        self.0["location"] = location.into();
        for name in ["metadata-log", "statistics", "partition-statistics"] {
            self.list_mut(name).clear();
        }
    }

    pub(super) fn is_encrypted(&self) -> bool {
        !self.0["properties"]["encryption.key-id"].is_null()
    }

    /// Whether the maps into which the setters insert are objects, or absent.
    pub(super) fn has_valid_maps(&self) -> bool {
        let maps = [&self.0["properties"], &self.0["refs"]];
        maps.iter().all(|map| map.is_null() || map.is_object())
    }

    /// The URIs of earlier metadata files, the oldest first.
    pub(super) fn previous_files(&self) -> impl Iterator<Item = &str> {
        self.list("metadata-log")
            .iter()
            .filter_map(|entry| entry["metadata-file"].as_str())
    }

    /// Serializes the document, together with the two lists that were taken out of it.
    pub(super) fn to_text(&self, snapshots: &[Arc<Snapshot>], history: &[HistoryEntry]) -> String {
        let others = self.0.to_string();
        let others = others.strip_suffix('}').expect("the metadata is an object");
        let snapshots: Vec<_> = snapshots
            .iter()
            .map(|snapshot| snapshot.text.as_str())
            .collect();
        let history: Vec<_> = history.iter().map(|entry| &*entry.text).collect();
        format!(
            r#"{others},"snapshot-log":[{}],"snapshots":[{}]}}"#,
            history.join(","),
            snapshots.join(",")
        )
    }

    fn list(&self, name: &str) -> &[Value] {
        self.0[name].as_array().map_or(&[], Vec::as_slice)
    }

    fn list_mut(&mut self, name: &str) -> &mut Vec<Value> {
        if !self.0[name].is_array() {
            self.0[name] = json!([]);
        }
        self.0[name].as_array_mut().expect("it is a list now")
    }

    fn take_list(&mut self, name: &str) -> Vec<Value> {
        match self
            .0
            .as_object_mut()
            .and_then(|fields| fields.remove(name))
        {
            Some(Value::Array(items)) => items,
            _ => Vec::new(),
        }
    }
}

/// Properties.
impl Document {
    pub(crate) fn property(&self, name: &str) -> Option<&str> {
        self.0["properties"][name].as_str()
    }

    /// The names and values of all properties whose value is a string.
    pub(super) fn properties(&self) -> impl Iterator<Item = (&str, &str)> {
        let properties = self.0["properties"].as_object().into_iter().flatten();
        properties.filter_map(|(name, value)| Some((name.as_str(), value.as_str()?)))
    }

    pub(super) fn set_property(&mut self, name: &str, value: &str) {
        self.0["properties"][name] = value.into();
    }
}

/// Schemas.
impl Document {
    pub(super) fn current_schema(&self) -> Option<Schema> {
        let is_current = |schema: &&Value| schema["schema-id"] == self.0["current-schema-id"];
        self.list("schemas")
            .iter()
            .rfind(is_current)
            .cloned()
            .map(Schema::new)
    }

    /// The columns of each schema that can be parsed, the newest schema first.
    pub(super) fn all_schemas(&self) -> impl Iterator<Item = Vec<Field>> {
        self.list("schemas").iter().rev().filter_map(schema::parse)
    }

    pub(super) fn next_schema_id(&self) -> i64 {
        let ids = self
            .list("schemas")
            .iter()
            .filter_map(|schema| schema["schema-id"].as_i64());
        ids.max().unwrap_or(0) + 1
    }

    pub(super) fn add_current_schema(&mut self, schema: &Schema) {
        self.list_mut("schemas").push(json!(schema));
        self.0["current-schema-id"] = json!(schema.id());
    }
}

/// Partition specs.
impl Document {
    /// `None` if a spec is malformed. The arguments are those of [`PartitionSpec::parse`].
    pub(super) fn specs(
        &self,
        columns: &[PlainColumn],
        unknown: Option<ValueType>,
    ) -> Option<Vec<PartitionSpec>> {
        self.list("partition-specs")
            .iter()
            .map(|spec| PartitionSpec::parse(spec, columns, unknown))
            .collect()
    }

    pub(super) fn last_partition_id(&self) -> i64 {
        self.0["last-partition-id"]
            .as_i64()
            .unwrap_or(FIRST_PARTITION_ID - 1)
    }

    pub(super) fn add_specs(&mut self, specs: &[PartitionSpec]) {
        self.list_mut("partition-specs")
            .extend(specs.iter().map(PartitionSpec::to_json));
        let field_ids = specs
            .iter()
            .flat_map(|spec| &spec.fields)
            .map(|field| field.id);
        self.0["last-partition-id"] = field_ids.fold(self.last_partition_id(), i64::max).into();
    }

    pub(super) fn set_default_spec_id(&mut self, id: i64) {
        self.0["default-spec-id"] = id.into();
    }

    /// Removes `dt` from the only spec of an [empty table](Self::empty_table).
    pub(super) fn clear_initial_spec(&mut self) {
        self.0["partition-specs"][0]["fields"] = json!([]);
        self.0["last-partition-id"] = (FIRST_PARTITION_ID - 1).into();
    }
}

/// Snapshots.
impl Document {
    /// Takes the snapshots out of the document; `None` if one of them is malformed.
    pub(super) fn take_snapshots(&mut self) -> Option<Vec<Arc<Snapshot>>> {
        self.take_list("snapshots")
            .iter()
            .map(|snapshot| Snapshot::parse(snapshot).map(Arc::new))
            .collect()
    }

    pub(super) fn take_history(&mut self) -> Vec<HistoryEntry> {
        self.take_list("snapshot-log")
            .iter()
            .map(HistoryEntry::parse)
            .collect()
    }

    pub(super) fn current_snapshot_id(&self) -> Option<i64> {
        self.0["current-snapshot-id"].as_i64()
    }

    /// The ids of the snapshots that a tag or another branch than `main` points to.
    pub(super) fn pinned_snapshot_ids(&self) -> impl Iterator<Item = i64> {
        let references = self.0["refs"].as_object().into_iter().flatten();
        references
            .filter(|(name, _)| *name != MAIN_BRANCH)
            .filter_map(|(_, reference)| reference["snapshot-id"].as_i64())
    }

    pub(super) fn last_sequence(&self) -> i64 {
        self.0["last-sequence-number"].as_i64().unwrap_or(0)
    }

    pub(super) fn set_last_sequence(&mut self, sequence: i64) {
        self.0["last-sequence-number"] = sequence.into();
    }

    pub(super) fn last_updated_ms(&self) -> i64 {
        self.0["last-updated-ms"].as_i64().unwrap_or(0)
    }

    /// `None` in format version 2, in which rows have no ids.
    pub(super) fn next_row_id(&self) -> Option<i64> {
        (self.format_version() != Some(2)).then(|| self.0["next-row-id"].as_i64().unwrap_or(0))
    }

    pub(super) fn partition_statistics_files(&self) -> impl Iterator<Item = &str> {
        self.list("partition-statistics")
            .iter()
            .filter_map(|entry| entry["statistics-path"].as_str())
    }

    /// Removes the statistics that engines have computed for the snapshots with the selected ids.
    pub(super) fn remove_statistics(&mut self, is_expired: impl Fn(i64) -> bool) {
        for name in ["statistics", "partition-statistics"] {
            self.list_mut(name)
                .retain(|entry| !entry["snapshot-id"].as_i64().is_some_and(&is_expired));
        }
    }

    /// Makes a new snapshot the current one. `previous_uri` is the file from which this document was read.
    pub(super) fn advance_to(&mut self, snapshot: &NewSnapshot, previous_uri: &str) {
        let entry =
            json!({"metadata-file": previous_uri, "timestamp-ms": self.0["last-updated-ms"]});
        let previous = self.list_mut("metadata-log");
        previous.push(entry);
        previous.drain(..previous.len().saturating_sub(PREVIOUS_KEPT));

        let numbers = snapshot.numbers;
        if let Some(first) = numbers.first_row_id {
            self.0["next-row-id"] = (first + snapshot.added_rows).into();
        }
        self.0["refs"][MAIN_BRANCH] = self.main_branch_at(numbers.id);
        self.0["current-snapshot-id"] = numbers.id.into();
        self.0["last-updated-ms"] = snapshot.time.into();
        self.set_last_sequence(numbers.sequence);
    }

    /// The branch `main` with its settings, at another snapshot.
    fn main_branch_at(&self, snapshot_id: i64) -> Value {
        let mut main = self.0["refs"][MAIN_BRANCH]
            .as_object()
            .cloned()
            .unwrap_or_default();
        main.insert("type".to_owned(), "branch".into());
        main.insert("snapshot-id".to_owned(), snapshot_id.into());
        main.into()
    }
}

/// The parts of a commit to a REST catalogue that repeat fields of the document.
impl Document {
    pub(super) fn add_schema_action(&self, schema: &Schema) -> Value {
        json!({"action": "add-schema", "schema": schema, "last-column-id": self.0["last-column-id"]})
    }

    pub(super) fn set_main_branch_action(&self, snapshot_id: i64) -> Value {
        let mut action = self.main_branch_at(snapshot_id);
        action["action"] = "set-snapshot-ref".into();
        action["ref-name"] = MAIN_BRANCH.into();
        action
    }

    /// The conditions that make the commit a compare-and-swap. `parent_id` is the current snapshot.
    pub(super) fn commit_requirements(&self, parent_id: Option<i64>) -> Value {
        json!([
            {"type": "assert-table-uuid", "uuid": self.0["table-uuid"]},
            {"type": "assert-ref-snapshot-id", "ref": MAIN_BRANCH, "snapshot-id": parent_id},
            {"type": "assert-current-schema-id", "current-schema-id": self.0["current-schema-id"]},
            // The catalogue numbers new specs itself, and the manifests have to have the same numbers.
            {"type": "assert-default-spec-id", "default-spec-id": self.0["default-spec-id"]},
            {"type": "assert-last-assigned-partition-id", "last-assigned-partition-id": self.last_partition_id()},
        ])
    }
}
