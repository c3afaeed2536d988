//! Works out the schema that a table needs for new files.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{Metadata, items};
use crate::error::LakeError;
use crate::format::schema::{self, DAY_ID, Field, Kind};

/// The ids of all columns that Klamm has ever added, such as `1-12,1000-1003`. Those that the table lacks were
/// dropped on purpose. Earlier schemas would show that too, but engines remove them.
const IDS_PROPERTY: &str = "klamm.column-ids";
const MAPPING_PROPERTY: &str = "schema.name-mapping.default";

/// Changes of a schema that new files do not cause by themselves.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ColumnChanges {
    /// Whether `kafka_key` becomes binary. The files with keys of text have to be converted, too.
    pub(crate) makes_keys_binary: bool,
    pub(crate) name_claims: Vec<NameClaim>,
}

/// Lets a column swap names with the rival that has this name, if there is one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NameClaim {
    pub(crate) id: i32,
    pub(crate) name: String,
    pub(crate) other_ids: Vec<i32>,
}

impl NameClaim {
    fn apply(&self, fields: &mut [Field]) {
        let own = fields.iter().position(|field| field.id == self.id);
        let other = fields
            .iter()
            .position(|field| field.name == self.name && self.other_ids.contains(&field.id));
        if let (Some(own), Some(other)) = (own, other) {
            fields[other].name = std::mem::replace(&mut fields[own].name, self.name.clone());
            fields.swap(own, other);
        }
        for field in fields {
            if let Kind::Struct(within) = &mut field.kind {
                self.apply(within);
            }
        }
    }
}

/// The columns of a table after a commit.
pub(crate) struct NextSchema {
    pub(crate) columns: Vec<Field>,
    /// The schema; `None` if it stays the same.
    pub(crate) json: Option<Value>,
    /// The properties that the commit has to set.
    pub(crate) properties: BTreeMap<String, String>,
}

impl Metadata {
    /// The schema that can also hold files with these columns.
    pub(crate) fn schema_for<'a>(
        &self,
        files: impl Iterator<Item = &'a [Field]>,
        changes: &ColumnChanges,
    ) -> Result<NextSchema, LakeError> {
        let mut all_ids = self.column_ids_ever_used();
        let mut current = BTreeSet::new();
        schema::collect_ids(&self.columns, &mut current);
        let dropped = &all_ids - &current;

        let mut columns = self.columns.clone();
        if changes.makes_keys_binary {
            schema::make_keys_binary(&mut columns);
        }
        for file in files {
            schema::evolve(&mut columns, file, &dropped)?;
        }
        // A partition field has the name of its column, and engines refuse it if another column has that.
        let is_source = |id: &i32| {
            self.specs
                .iter()
                .flat_map(|spec| &spec.fields)
                .any(|field| field.source_id == *id)
        };
        for claim in changes
            .name_claims
            .iter()
            .filter(|claim| !is_source(&claim.id) && !claim.other_ids.iter().any(is_source))
        {
            claim.apply(&mut columns);
        }
        schema::collect_ids(&columns, &mut all_ids);

        let mut properties = BTreeMap::from([(IDS_PROPERTY.to_owned(), format_ids(&all_ids))]);
        if columns != self.columns
            && let Value::Array(mut mapping) = self.name_mapping()
        {
            extend_mapping(&mut mapping, &columns);
            properties.insert(
                MAPPING_PROPERTY.to_owned(),
                Value::from(mapping).to_string(),
            );
        }
        properties.retain(|name, value| self.property(name) != Some(value));
        let json = (columns != self.columns).then(|| self.schema_with(&columns));
        Ok(NextSchema {
            columns,
            json,
            properties,
        })
    }

    /// The ids for the names in imported files; null if the table has none.
    pub(crate) fn name_mapping(&self) -> Value {
        serde_json::from_str(self.property(MAPPING_PROPERTY).unwrap_or_default())
            .unwrap_or_default()
    }

    /// The columns of each schema that the metadata still has, the newest first.
    pub(super) fn all_schemas(&self) -> impl Iterator<Item = Vec<Field>> {
        items(&self.json["schemas"])
            .iter()
            .rev()
            .filter_map(schema::parse)
    }

    fn column_ids_ever_used(&self) -> BTreeSet<i32> {
        let mut ids = parse_ids(self.property(IDS_PROPERTY).unwrap_or_default());
        // Earlier versions of Klamm add columns without setting the property.
        self.all_schemas()
            .for_each(|columns| schema::collect_ids(&columns, &mut ids));
        ids
    }

    fn schema_with(&self, columns: &[Field]) -> Value {
        let ids = items(&self.json["schemas"])
            .iter()
            .filter_map(|schema| schema["schema-id"].as_i64());
        let mut next = self.schema().clone();
        next["schema-id"] = (ids.max().unwrap_or(0) + 1).into();
        next["fields"] = schema::to_json(columns);
        next
    }
}

/// Adds the fields that a name mapping lacks. A name that is taken keeps its meaning.
fn extend_mapping(mapping: &mut Vec<Value>, fields: &[Field]) {
    for field in fields {
        let has_name = |entry: &Value| {
            items(&entry["names"])
                .iter()
                .any(|name| *name == field.name)
        };
        if !mapping
            .iter()
            .any(|entry| entry["field-id"] == field.id || has_name(entry))
        {
            mapping.push(json!({"field-id": field.id, "names": [field.name]}));
        }
        let entry = mapping
            .iter_mut()
            .find(|entry| entry["field-id"] == field.id);
        if let Some(entry) = entry.filter(|_| !field.kind.parts().is_empty()) {
            let mut within = items(&entry["fields"]).to_vec();
            extend_mapping(&mut within, field.kind.parts());
            entry["fields"] = within.into();
        }
    }
}

fn format_ids(ids: &BTreeSet<i32>) -> String {
    let own: Vec<_> = ids.range(..=DAY_ID).copied().collect();
    let runs = own.chunk_by(|id, next| id + 1 == *next);
    Vec::from_iter(runs.map(|run| format!("{}-{}", run[0], run[run.len() - 1]))).join(",")
}

fn parse_ids(text: &str) -> BTreeSet<i32> {
    let range = |text: &str| {
        let (first, last) = text.split_once('-')?;
        Some(first.parse().ok()?..=DAY_ID.min(last.parse().ok()?))
    };
    text.split(',').filter_map(range).flatten().collect()
}

#[test]
fn a_dropped_column_stays_out_although_no_schema_has_it() {
    let file = [Field::new(1000, "email", false, Kind::primitive("string"))];
    let next = |metadata: &Metadata| {
        metadata
            .schema_for([&file[..]].into_iter(), &ColumnChanges::default())
            .unwrap()
    };
    let mut metadata = Metadata::new("", "", ("a", "b"), klamm_model::Timestamp(0));
    let first = next(&metadata);
    assert!(first.columns.contains(&file[0]));
    metadata.json["properties"] = json!(first.properties);
    assert_eq!(next(&metadata).json, None);
}

#[test]
fn new_fields_join_the_name_mapping() {
    let text = |id, name| Field::new(id, name, false, Kind::primitive("string"));
    let mut mapping = vec![json!({"field-id": 1, "names": ["a"]})];
    extend_mapping(
        &mut mapping,
        &[
            text(2, "a"),
            Field::new(3, "b", false, Kind::Struct(vec![text(4, "c")])),
        ],
    );
    assert_eq!(
        mapping[1..],
        [json!({"field-id": 3, "names": ["b"], "fields": [{"field-id": 4, "names": ["c"]}]})]
    );
}
