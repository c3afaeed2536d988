//! The metadata of a table: its schemas, snapshots and properties.
//!
//! It stays JSON, so that a commit keeps everything that other engines have added.

mod columns;
mod expiry;
mod specs;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use klamm_model::Timestamp;
use serde_json::{Value, json};

pub(crate) use self::columns::{ColumnChanges, NameClaim};
pub(crate) use self::specs::NextSpecs;
use super::manifest_list::SnapshotNumbers;
use super::partition::PartitionSpec;
use super::schema::{self, DAY_ID, Field};
use super::snapshot::Snapshot;
use super::value::ValueType;
use crate::error::LakeError;

/// Earlier metadata files that the current one names.
const PREVIOUS_KEPT: usize = 10;

/// One version of a table's metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Metadata {
    /// Everything but the snapshots and their history.
    json: Value,
    snapshots: Vec<Arc<Snapshot>>,
    history: Vec<HistoryEntry>,
    /// The columns of the current schema.
    pub(crate) columns: Vec<Field>,
    specs: Vec<PartitionSpec>,
}

/// An entry of the `snapshot-log`, which says since when a snapshot was the current one.
#[derive(Clone, Debug, PartialEq, Eq)]
struct HistoryEntry {
    snapshot_id: Option<i64>,
    /// The entry in JSON.
    text: Arc<str>,
}

impl HistoryEntry {
    fn of(json: &Value) -> Self {
        Self {
            snapshot_id: json["snapshot-id"].as_i64(),
            text: json.to_string().into(),
        }
    }
}

/// The changes of one commit. Each adds a snapshot, even without files, because that is the condition
/// which REST catalogues can check.
#[derive(Clone, Debug)]
pub(crate) struct Update {
    /// A new current schema.
    pub(crate) schema: Option<Value>,
    /// New partition specs.
    pub(crate) specs: Vec<PartitionSpec>,
    /// The spec with which other engines write from now on.
    pub(crate) default_spec_id: Option<i64>,
    pub(crate) snapshot: Value,
    pub(crate) properties: BTreeMap<String, String>,
    /// The ids of snapshots to remove.
    pub(crate) expired: BTreeSet<i64>,
}

impl Metadata {
    /// A table without rows.
    pub(crate) fn new(uuid: &str, location: &str, own: (&str, &str), now: Timestamp) -> Self {
        let columns = schema::initial();
        let day =
            json!({"name": "dt", "transform": "identity", "source-id": DAY_ID, "field-id": 1000});
        let json = json!({
            "format-version": 2, "table-uuid": uuid, "location": location,
            "last-sequence-number": 0, "last-updated-ms": now.millis(), "last-column-id": DAY_ID,
            "schemas": [{"type": "struct", "schema-id": 0, "fields": schema::to_json(&columns)}],
            "current-schema-id": 0,
            "partition-specs": [{"spec-id": 0, "fields": [day]}],
            "default-spec-id": 0, "last-partition-id": 1000,
            "sort-orders": [{"order-id": 0, "fields": []}], "default-sort-order-id": 0,
            "properties": {
                own.0: own.1,
                "write.parquet.compression-codec": "zstd",
                // By default, an engine's change fails if rows arrive meanwhile that might match it.
                "write.delete.isolation-level": "snapshot",
                "write.update.isolation-level": "snapshot",
                "write.merge.isolation-level": "snapshot",
                "write.metadata.previous-versions-max": PREVIOUS_KEPT.to_string(),
            },
            "refs": {}, "snapshots": [], "snapshot-log": [], "metadata-log": [],
        });
        Self::parse(json).expect("a new table is valid")
    }

    /// Lets a new table begin without partition fields. DuckDB cannot write to it if two specs have `dt`.
    #[must_use]
    pub(crate) fn unpartitioned(mut self) -> Self {
        self.json["partition-specs"][0]["fields"] = json!([]);
        self.json["last-partition-id"] = 999.into();
        self.specs[0].fields.clear();
        self
    }

    /// Lets a new table continue the sequence numbers of an earlier one, with further properties.
    #[must_use]
    pub(crate) fn continuing(
        mut self,
        sequence: i64,
        properties: BTreeMap<String, String>,
    ) -> Self {
        self.json["last-sequence-number"] = sequence.into();
        for (name, value) in properties {
            self.json["properties"][name] = value.into();
        }
        self
    }

    pub(crate) fn parse(mut json: Value) -> Result<Self, LakeError> {
        let unsupported = |what: &str| LakeError::Unsupported(what.to_owned());
        if !matches!(json["format-version"].as_u64(), Some(2 | 3)) {
            return Err(unsupported("another format version than 2 or 3"));
        }
        if !json["properties"]["encryption.key-id"].is_null() {
            return Err(unsupported("encryption"));
        }
        let has_shape = |name, is: fn(&Value) -> bool| json[name].is_null() || is(&json[name]);
        if !["properties", "refs"]
            .iter()
            .all(|part| has_shape(*part, Value::is_object))
        {
            return Err(unsupported("malformed metadata"));
        }
        let columns =
            schema::parse(current_schema(&json)).ok_or_else(|| unsupported("this schema"))?;
        let fields = json.as_object_mut().expect("it has a format version");
        let snapshots = fields.remove("snapshots").unwrap_or_default();
        let history = fields.remove("snapshot-log").unwrap_or_default();
        let snapshots: Option<_> = items(&snapshots)
            .iter()
            .map(|snapshot| Snapshot::parse(snapshot).map(Arc::new))
            .collect();
        let mut metadata = Self {
            snapshots: snapshots.ok_or_else(|| unsupported("a malformed snapshot"))?,
            history: items(&history).iter().map(HistoryEntry::of).collect(),
            json,
            columns,
            specs: Vec::new(),
        };
        metadata.specs = metadata
            .parse_specs()
            .ok_or_else(|| unsupported("this partition spec"))?;
        Ok(metadata)
    }

    fn parse_specs(&self) -> Option<Vec<PartitionSpec>> {
        let mut columns = schema::plain_columns(&self.columns);
        let parse = |columns: &[_], unknown| -> Option<Vec<_>> {
            items(&self.json["partition-specs"])
                .iter()
                .map(|spec| PartitionSpec::parse(spec, columns, unknown))
                .collect()
        };
        let specs = parse(&columns, None)?;
        if specs.iter().all(PartitionSpec::is_known) {
            return Some(specs);
        }
        // A field's column may have been dropped.
        columns.extend(
            self.all_schemas()
                .flat_map(|earlier| schema::plain_columns(&earlier)),
        );
        // If no schema has it, no filter can use its values. They only have to stay different from each other.
        parse(&columns, Some(ValueType::Binary))
    }

    pub(crate) fn spec(&self, id: i64) -> Option<&PartitionSpec> {
        self.specs.iter().find(|spec| spec.id == id)
    }

    fn last_partition_id(&self) -> i64 {
        self.json["last-partition-id"].as_i64().unwrap_or(999)
    }

    /// The content of the metadata file.
    pub(crate) fn to_text(&self) -> String {
        let others = self.json.to_string();
        let others = others.strip_suffix('}').expect("the metadata is an object");
        let snapshots: Vec<_> = self
            .snapshots
            .iter()
            .map(|snapshot| snapshot.text.as_str())
            .collect();
        let history: Vec<_> = self.history.iter().map(|entry| &*entry.text).collect();
        format!(
            r#"{others},"snapshot-log":[{}],"snapshots":[{}]}}"#,
            history.join(","),
            snapshots.join(",")
        )
    }

    pub(crate) fn property(&self, name: &str) -> Option<&str> {
        self.json["properties"][name].as_str()
    }

    /// The properties whose names begin with `prefix`, by the rest of their names.
    pub(crate) fn properties<'a>(
        &'a self,
        prefix: &'a str,
    ) -> impl Iterator<Item = (&'a str, &'a str)> {
        let all = self.json["properties"].as_object().into_iter().flatten();
        all.filter_map(move |(name, value)| name.strip_prefix(prefix).zip(value.as_str()))
    }

    pub(crate) fn schema(&self) -> &Value {
        current_schema(&self.json)
    }

    pub(crate) fn sequence(&self) -> i64 {
        self.json["last-sequence-number"].as_i64().unwrap_or(0)
    }

    pub(crate) fn snapshots(&self) -> &[Arc<Snapshot>] {
        &self.snapshots
    }

    /// The current snapshot.
    pub(crate) fn snapshot(&self) -> Option<&Snapshot> {
        self.snapshot_by_id(self.json["current-snapshot-id"].as_i64()?)
    }

    pub(crate) fn snapshot_by_id(&self, id: i64) -> Option<&Snapshot> {
        self.snapshots
            .iter()
            .map(Arc::as_ref)
            .rfind(|snapshot| snapshot.id == id)
    }

    /// The URIs of the earlier metadata files that this one names.
    pub(crate) fn previous_files(&self) -> impl Iterator<Item = &str> {
        let entries = items(&self.json["metadata-log"]).iter();
        entries.filter_map(|entry| entry["metadata-file"].as_str())
    }

    /// The URIs of the statistics that engines have computed for partitions.
    pub(crate) fn statistics_files(&self) -> impl Iterator<Item = &str> {
        items(&self.json["partition-statistics"])
            .iter()
            .filter_map(|entry| entry["statistics-path"].as_str())
    }

    /// The numbers of the next snapshot.
    pub(crate) fn next_snapshot(&self, random: u64) -> SnapshotNumbers {
        SnapshotNumbers {
            id: (random >> 1).cast_signed(),
            parent_id: self.snapshot().map(|parent| parent.id),
            sequence: self.sequence() + 1,
            first_row_id: (self.json["format-version"] != 2)
                .then(|| self.json["next-row-id"].as_i64().unwrap_or(0)),
        }
    }

    /// The time of the next snapshot. Readers refuse a history that runs backwards.
    pub(crate) fn next_time(&self, now: Timestamp) -> i64 {
        now.millis()
            .max(self.json["last-updated-ms"].as_i64().unwrap_or(0))
    }

    /// The metadata after a commit. `location` is the URI of this version.
    pub(crate) fn after(&self, update: &Update, location: &str) -> Result<Self, LakeError> {
        let mut json = self.json.clone();
        let (id, time) = (
            &update.snapshot["snapshot-id"],
            &update.snapshot["timestamp-ms"],
        );
        if let Some(schema) = &update.schema {
            list(&mut json, "schemas").push(schema.clone());
            json["current-schema-id"] = schema["schema-id"].clone();
        }
        list(&mut json, "partition-specs").extend(update.specs.iter().map(PartitionSpec::to_json));
        let field_ids = update
            .specs
            .iter()
            .flat_map(|spec| &spec.fields)
            .map(|field| field.id);
        json["last-partition-id"] = field_ids.fold(self.last_partition_id(), i64::max).into();
        if let Some(id) = update.default_spec_id {
            json["default-spec-id"] = id.into();
        }
        if let Some(first) = update.snapshot["first-row-id"].as_i64() {
            json["next-row-id"] =
                (first + update.snapshot["added-rows"].as_i64().unwrap_or(0)).into();
        }
        let is_expired = |id: Option<i64>| id.is_some_and(|id| update.expired.contains(&id));
        for name in ["statistics", "partition-statistics"] {
            list(&mut json, name).retain(|entry| !is_expired(entry["snapshot-id"].as_i64()));
        }
        let mut snapshots = self.snapshots.clone();
        snapshots.retain(|snapshot| !update.expired.contains(&snapshot.id));
        snapshots.push(
            Snapshot::parse(&update.snapshot)
                .expect("a new snapshot is complete")
                .into(),
        );
        // A history with a gap would answer queries for that time with an earlier state.
        let last_gap = self
            .history
            .iter()
            .rposition(|entry| is_expired(entry.snapshot_id));
        let mut history = self.history[last_gap.map_or(0, |gap| gap + 1)..].to_vec();
        history.push(HistoryEntry::of(
            &json!({"snapshot-id": id, "timestamp-ms": time}),
        ));
        let previous = list(&mut json, "metadata-log");
        previous
            .push(json!({"metadata-file": location, "timestamp-ms": self.json["last-updated-ms"]}));
        previous.drain(..previous.len().saturating_sub(PREVIOUS_KEPT));
        json["refs"]["main"] = self.main_at(id);
        json["current-snapshot-id"] = id.clone();
        json["last-sequence-number"] = update.snapshot["sequence-number"].clone();
        json["last-updated-ms"] = time.clone();
        for (name, value) in &update.properties {
            json["properties"][name] = value.as_str().into();
        }
        Ok(Self {
            snapshots,
            history,
            ..Self::parse(json)?
        })
    }

    /// The same commit as a request to a REST catalogue. Source: "Apache Iceberg REST Catalog API".
    pub(crate) fn request_for(&self, update: &Update) -> Value {
        let mut updates = Vec::new();
        if let Some(schema) = &update.schema {
            let last_id = &self.json["last-column-id"];
            updates
                .push(json!({"action": "add-schema", "schema": schema, "last-column-id": last_id}));
            updates.push(json!({"action": "set-current-schema", "schema-id": -1}));
        }
        updates.extend(
            update
                .specs
                .iter()
                .map(|spec| json!({"action": "add-spec", "spec": spec.to_json()})),
        );
        updates.extend(
            update
                .default_spec_id
                .map(|id| json!({"action": "set-default-spec", "spec-id": id})),
        );
        let mut main = self.main_at(&update.snapshot["snapshot-id"]);
        (main["action"], main["ref-name"]) = ("set-snapshot-ref".into(), "main".into());
        updates.extend([
            json!({"action": "add-snapshot", "snapshot": update.snapshot}),
            main,
        ]);
        if !update.properties.is_empty() {
            updates.push(json!({"action": "set-properties", "updates": update.properties}));
        }
        if !update.expired.is_empty() {
            updates.push(json!({"action": "remove-snapshots", "snapshot-ids": update.expired}));
        }
        let parent = self.snapshot().map(|parent| parent.id);
        let requirements = json!([
            {"type": "assert-table-uuid", "uuid": self.json["table-uuid"]},
            {"type": "assert-ref-snapshot-id", "ref": "main", "snapshot-id": parent},
            {"type": "assert-current-schema-id", "current-schema-id": self.json["current-schema-id"]},
            // The catalogue numbers new specs itself, and the manifests have to have the same numbers.
            {"type": "assert-default-spec-id", "default-spec-id": self.json["default-spec-id"]},
            {"type": "assert-last-assigned-partition-id", "last-assigned-partition-id": self.last_partition_id()},
        ]);
        json!({"requirements": requirements, "updates": updates})
    }

    /// The branch `main` with its settings, at another snapshot.
    fn main_at(&self, id: &Value) -> Value {
        let mut main = self.json["refs"]["main"]
            .as_object()
            .cloned()
            .unwrap_or_default();
        main.insert("type".to_owned(), "branch".into());
        main.insert("snapshot-id".to_owned(), id.clone());
        main.into()
    }
}

fn current_schema(json: &Value) -> &Value {
    let mut schemas = items(&json["schemas"]).iter();
    let found = schemas.rfind(|schema| schema["schema-id"] == json["current-schema-id"]);
    found.unwrap_or(&Value::Null)
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn list<'a>(json: &'a mut Value, name: &str) -> &'a mut Vec<Value> {
    if !json[name].is_array() {
        json[name] = json!([]);
    }
    json[name].as_array_mut().expect("it is a list now")
}
