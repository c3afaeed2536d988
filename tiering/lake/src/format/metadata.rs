//! The metadata of a table: its schemas, snapshots and properties.
//!
//! [`Document`] holds the JSON, including everything that other engines have added. [`Metadata`] is a document that
//! Klamm has checked and can commit to.

mod columns;
mod document;
mod expiry;
mod specs;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use klamm_model::Timestamp;
use serde_json::{Value, json};

pub(crate) use self::columns::{ColumnChanges, NameClaim};
pub(crate) use self::document::Document;
use self::document::HistoryEntry;
pub(crate) use self::specs::NextSpecs;
use super::manifest_list::SnapshotNumbers;
use super::partition::PartitionSpec;
use super::schema::{self, Field, Schema};
use super::snapshot::{NewSnapshot, Snapshot};
use super::value::ValueType;
use crate::error::LakeError;

/// One version of a table's metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Metadata {
    /// Everything but the snapshots and their history.
    document: Document,
    snapshots: Vec<Arc<Snapshot>>,
    history: Vec<HistoryEntry>,
    /// The current schema.
    pub(crate) schema: Schema,
    /// The columns of the current schema.
    pub(crate) columns: Vec<Field>,
    specs: Vec<PartitionSpec>,
}

/// The changes of one commit. Each adds a snapshot, even without files, because that is the condition
/// which REST catalogues can check.
#[derive(Clone, Debug)]
pub(crate) struct Update {
    /// A new current schema.
    pub(crate) schema: Option<Schema>,
    /// New partition specs.
    pub(crate) specs: Vec<PartitionSpec>,
    /// The spec with which other engines write from now on.
    pub(crate) default_spec_id: Option<i64>,
    pub(crate) snapshot: NewSnapshot,
    pub(crate) properties: BTreeMap<String, String>,
    /// The ids of snapshots to remove.
    pub(crate) expired: BTreeSet<i64>,
}

impl Metadata {
    /// A table without rows.
    pub(crate) fn new(uuid: &str, location: &str, now: Timestamp) -> Self {
        Self::parse(Document::empty_table(uuid, location, now)).expect("a new table is valid")
    }

    /// Lets a new table begin without partition fields. DuckDB cannot write to it if two specs have `dt`.
    #[must_use]
    pub(crate) fn unpartitioned(mut self) -> Self {
        self.document.clear_initial_spec();
        self.specs[0].fields.clear();
        self
    }

    /// Lets a new table continue the sequence numbers of an earlier one.
    #[must_use]
    pub(crate) fn with_sequence(mut self, sequence: i64) -> Self {
        self.document.set_last_sequence(sequence);
        self
    }

    #[must_use]
    pub(crate) fn with_property(mut self, name: &str, value: &str) -> Self {
        self.document.set_property(name, value);
        self
    }

    /// The table in another folder, with only these snapshots.
    #[must_use]
    pub(crate) fn moved_to(mut self, location: &str, snapshots: Vec<Arc<Snapshot>>) -> Self {
        self.document.move_to(location);
        self.snapshots = snapshots;
        // The last entry is that of the current snapshot.
        self.history.drain(..self.history.len().saturating_sub(1));
        self
    }

    pub(crate) fn parse(mut document: Document) -> Result<Self, LakeError> {
        let unsupported = |feature: &str| LakeError::Unsupported(feature.to_owned());
        if !matches!(document.format_version(), Some(2 | 3)) {
            return Err(unsupported("another format version than 2 or 3"));
        }
        if document.is_encrypted() {
            return Err(unsupported("encryption"));
        }
        if !document.has_valid_maps() {
            return Err(unsupported("malformed metadata"));
        }
        let schema = document
            .current_schema()
            .ok_or_else(|| unsupported("this schema"))?;
        let columns = schema.columns().ok_or_else(|| unsupported("this schema"))?;
        let snapshots = document.take_snapshots();
        let mut metadata = Self {
            snapshots: snapshots.ok_or_else(|| unsupported("a malformed snapshot"))?,
            history: document.take_history(),
            document,
            schema,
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
        let specs = self.document.specs(&columns, None)?;
        if specs.iter().all(PartitionSpec::is_known) {
            return Some(specs);
        }
        // A field's column may have been dropped.
        columns.extend(
            self.document
                .all_schemas()
                .flat_map(|earlier| schema::plain_columns(&earlier)),
        );
        // If no schema has it, no filter can use its values. They only have to stay different from each other.
        self.document.specs(&columns, Some(ValueType::Binary))
    }

    pub(crate) fn spec(&self, id: i64) -> Option<&PartitionSpec> {
        self.specs.iter().find(|spec| spec.id == id)
    }

    /// The content of the metadata file.
    pub(crate) fn to_text(&self) -> String {
        self.document.to_text(&self.snapshots, &self.history)
    }

    /// Whether the table takes files of position deletes. Version 3 allows only deletion vectors.
    pub(crate) fn has_format_version_2(&self) -> bool {
        self.document.format_version() == Some(2)
    }

    /// The URI of the table's folder.
    pub(crate) fn location(&self) -> &str {
        self.document.location()
    }

    pub(crate) fn property(&self, name: &str) -> Option<&str> {
        self.document.property(name)
    }

    /// The properties whose names begin with `prefix`, by the rest of their names.
    pub(crate) fn properties<'a>(
        &'a self,
        prefix: &'a str,
    ) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.document
            .properties()
            .filter_map(move |(name, value)| Some((name.strip_prefix(prefix)?, value)))
    }

    /// The highest sequence number that a snapshot has had. A rollback does not lower it.
    pub(crate) fn sequence(&self) -> i64 {
        self.document.last_sequence()
    }

    pub(crate) fn snapshots(&self) -> &[Arc<Snapshot>] {
        &self.snapshots
    }

    /// The current snapshot.
    pub(crate) fn snapshot(&self) -> Option<&Snapshot> {
        self.snapshot_by_id(self.document.current_snapshot_id()?)
    }

    /// The current snapshot, and those of tags and other branches.
    pub(crate) fn referenced_snapshots(&self) -> impl Iterator<Item = &Snapshot> {
        let mut ids: BTreeSet<_> = self.document.pinned_snapshot_ids().collect();
        ids.extend(self.document.current_snapshot_id());
        let snapshots = self.snapshots.iter().map(Arc::as_ref);
        snapshots.filter(move |snapshot| ids.contains(&snapshot.id))
    }

    pub(crate) fn snapshot_by_id(&self, id: i64) -> Option<&Snapshot> {
        self.snapshots
            .iter()
            .map(Arc::as_ref)
            .rfind(|snapshot| snapshot.id == id)
    }

    /// The URIs of the earlier metadata files that this one names.
    pub(crate) fn previous_files(&self) -> impl Iterator<Item = &str> {
        self.document.previous_files()
    }

    /// The URIs of the statistics that engines have computed for partitions.
    pub(crate) fn statistics_files(&self) -> impl Iterator<Item = &str> {
        self.document.partition_statistics_files()
    }

    /// The numbers of the next snapshot.
    pub(crate) fn next_snapshot(&self, random: u64) -> SnapshotNumbers {
        SnapshotNumbers {
            id: (random >> 1).cast_signed(),
            parent_id: self.snapshot().map(|parent| parent.id),
            sequence: self.sequence() + 1,
            first_row_id: self.document.next_row_id(),
        }
    }

    /// The numbers of an existing snapshot, for writing its manifests again.
    pub(crate) fn numbers_of(&self, snapshot: &Snapshot) -> SnapshotNumbers {
        SnapshotNumbers {
            id: snapshot.id,
            parent_id: snapshot.parent_id,
            sequence: snapshot.sequence,
            first_row_id: self
                .document
                .next_row_id()
                .map(|next| snapshot.first_row_id().unwrap_or(next)),
        }
    }

    /// The time of the next snapshot. Readers refuse a history that runs backwards.
    pub(crate) fn next_time(&self, now: Timestamp) -> i64 {
        now.millis().max(self.document.last_updated_ms())
    }

    /// The metadata after a commit. `location` is the URI of this version.
    pub(crate) fn after(&self, update: &Update, location: &str) -> Result<Self, LakeError> {
        let is_expired = |id: i64| update.expired.contains(&id);
        let mut document = self.document.clone();
        if let Some(schema) = &update.schema {
            document.add_current_schema(schema);
        }
        document.add_specs(&update.specs);
        if let Some(id) = update.default_spec_id {
            document.set_default_spec_id(id);
        }
        document.remove_statistics(is_expired);
        document.advance_to(&update.snapshot, location);
        for (name, value) in &update.properties {
            document.set_property(name, value);
        }

        let mut snapshots = self.snapshots.clone();
        snapshots.retain(|snapshot| !is_expired(snapshot.id));
        let added =
            Snapshot::parse(&update.snapshot.to_json()).expect("a new snapshot is complete");
        snapshots.push(added.into());

        // A history with a gap would answer queries for that time with an earlier state.
        let last_gap = self
            .history
            .iter()
            .rposition(|entry| entry.snapshot_id.is_some_and(is_expired));
        let mut history = self.history[last_gap.map_or(0, |gap| gap + 1)..].to_vec();
        history.push(HistoryEntry::new(&update.snapshot));
        Ok(Self {
            snapshots,
            history,
            ..Self::parse(document)?
        })
    }

    /// The same commit as a request to a REST catalogue. Source: "Apache Iceberg REST Catalog API".
    pub(crate) fn request_for(&self, update: &Update) -> Value {
        let mut updates = Vec::new();
        if let Some(schema) = &update.schema {
            updates.push(self.document.add_schema_action(schema));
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
        updates.push(json!({"action": "add-snapshot", "snapshot": update.snapshot.to_json()}));
        updates.push(
            self.document
                .set_main_branch_action(update.snapshot.numbers.id),
        );
        if !update.properties.is_empty() {
            updates.push(json!({"action": "set-properties", "updates": update.properties}));
        }
        if !update.expired.is_empty() {
            updates.push(json!({"action": "remove-snapshots", "snapshot-ids": update.expired}));
        }
        let parent_id = self.snapshot().map(|parent| parent.id);
        json!({"requirements": self.document.commit_requirements(parent_id), "updates": updates})
    }
}

#[test]
fn a_commit_keeps_unknown_fields_and_tolerates_mistyped_ones() {
    use super::snapshot::{Operation, Summary};

    let to_json = |metadata: &Metadata| serde_json::from_str::<Value>(&metadata.to_text()).unwrap();
    let mut json = to_json(&Metadata::new("", "", Timestamp(0)));
    json["extra"] = 7.into();
    json["properties"]["extra"] = 7.into();
    json["schemas"][0]["extra"] = 7.into();
    json["partition-specs"][0]["extra"] = 7.into();
    json["refs"]["main"]["extra"] = 7.into();
    json["metadata-log"] = "not a list".into();
    json["last-sequence-number"] = Value::Null;
    let base = Metadata::parse(Document::new(json)).unwrap();
    let schema = base.schema.with_columns(1, &base.columns);
    let update = Update {
        snapshot: NewSnapshot {
            numbers: base.next_snapshot(2),
            time: 1,
            schema_id: schema.id(),
            manifest_list: String::new(),
            summary: Summary::new(Operation::Append),
            added_rows: 0,
        },
        schema: Some(schema),
        specs: Vec::new(),
        default_spec_id: None,
        properties: BTreeMap::new(),
        expired: BTreeSet::new(),
    };

    let committed = base.after(&update, "previous").unwrap();
    assert_eq!(committed.sequence(), 1);
    assert_eq!(Vec::from_iter(committed.previous_files()), ["previous"]);
    let json = to_json(&committed);
    for object in [
        "",
        "/properties",
        "/schemas/0",
        "/schemas/1",
        "/partition-specs/0",
        "/refs/main",
    ] {
        assert_eq!(json.pointer(object).unwrap()["extra"], 7, "{object}");
    }
}
