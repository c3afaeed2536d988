//! Works out the schema that a table needs for new files.

use std::collections::{BTreeMap, BTreeSet};

use super::Metadata;
use crate::error::LakeError;
use crate::format::name_mapping::NameMapping;
use crate::format::schema::{self, DAY_ID, Field, Kind, Schema};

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
    /// All columns of a table that follows another one. They replace its own.
    pub(crate) replacement: Option<Vec<Field>>,
}

/// Gives `name` to the column `id`. If one of the columns in `other_ids` has that name, the two swap names.
/// Otherwise nothing changes.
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
    /// The new schema; `None` if it stays the same.
    pub(crate) schema: Option<Schema>,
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

        let mut columns = changes
            .replacement
            .clone()
            .unwrap_or_else(|| self.columns.clone());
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
            && let Some(mapping) = self.name_mapping().text_with(&columns)
        {
            properties.insert(MAPPING_PROPERTY.to_owned(), mapping);
        }
        properties.retain(|name, value| self.property(name) != Some(value));
        let schema = (columns != self.columns).then(|| {
            self.schema
                .with_columns(self.document.next_schema_id(), &columns)
        });
        Ok(NextSchema {
            columns,
            schema,
            properties,
        })
    }

    pub(crate) fn name_mapping(&self) -> NameMapping {
        NameMapping::parse(self.property(MAPPING_PROPERTY).unwrap_or_default())
    }

    fn column_ids_ever_used(&self) -> BTreeSet<i32> {
        let mut ids = parse_ids(self.property(IDS_PROPERTY).unwrap_or_default());
        // Earlier versions of Klamm add columns without setting the property.
        self.document
            .all_schemas()
            .for_each(|columns| schema::collect_ids(&columns, &mut ids));
        ids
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
    let mut metadata = Metadata::new("", "", klamm_model::Timestamp(0));
    let first = next(&metadata);
    assert!(first.columns.contains(&file[0]));
    for (name, value) in &first.properties {
        metadata.document.set_property(name, value);
    }
    assert_eq!(next(&metadata).schema, None);
}
