//! A table's name mapping, which gives ids to the columns of imported files that have only names. Source: "Iceberg
//! Table Spec", "Column Projection".
//!
//! Engines write the mapping. A missing or malformed part of it maps nothing, and is not an error.

use std::sync::Arc;

use serde_json::{Value, json};

use super::schema::Field;

/// The whole mapping. The default maps nothing.
#[derive(Clone, Debug, Default)]
pub(crate) struct NameMapping(Arc<Value>);

/// The entries for a table's columns, or for the fields within one of them.
#[derive(Clone, Copy, Default)]
pub(crate) struct MappedFields<'a>(&'a [Value]);

/// The entry for one field.
#[derive(Clone, Copy)]
pub(crate) struct MappedField<'a>(&'a Value);

impl NameMapping {
    pub(crate) fn parse(text: &str) -> Self {
        Self(Arc::new(serde_json::from_str(text).unwrap_or_default()))
    }

    pub(crate) fn columns(&self) -> MappedFields<'_> {
        MappedFields(items(&self.0))
    }

    /// The JSON of a mapping that also has these columns; `None` if the table has no mapping.
    pub(super) fn text_with(&self, columns: &[Field]) -> Option<String> {
        let mut mapping = self.0.as_array()?.clone();
        extend_mapping(&mut mapping, columns);
        Some(Value::from(mapping).to_string())
    }
}

impl<'a> MappedFields<'a> {
    /// The entry with a name. If there is none, the result has no id and no fields.
    pub(crate) fn get(self, name: &str) -> MappedField<'a> {
        let entry = self
            .0
            .iter()
            .find(|entry| MappedField(entry).has_name(name));
        MappedField(entry.unwrap_or(&Value::Null))
    }
}

impl<'a> MappedField<'a> {
    pub(crate) fn id(self) -> Option<i32> {
        self.0["field-id"].as_i64()?.try_into().ok()
    }

    pub(crate) fn fields(self) -> MappedFields<'a> {
        MappedFields(items(&self.0["fields"]))
    }

    fn has_name(self, name: &str) -> bool {
        items(&self.0["names"]).iter().any(|mapped| mapped == name)
    }
}

/// Adds the fields that a name mapping lacks. A name that is taken keeps its meaning.
fn extend_mapping(mapping: &mut Vec<Value>, fields: &[Field]) {
    for field in fields {
        let has_id = |entry: &Value| MappedField(entry).id() == Some(field.id);
        let has_name = |entry: &Value| MappedField(entry).has_name(&field.name);
        if !mapping.iter().any(|entry| has_id(entry) || has_name(entry)) {
            mapping.push(json!({"field-id": field.id, "names": [field.name]}));
        }
        let entry = mapping.iter_mut().find(|entry| has_id(entry));
        if let Some(entry) = entry.filter(|_| !field.kind.parts().is_empty()) {
            let mut within = items(&entry["fields"]).to_vec();
            extend_mapping(&mut within, field.kind.parts());
            entry["fields"] = within.into();
        }
    }
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

#[test]
fn new_fields_join_the_name_mapping() {
    use super::schema::Kind;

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
