//! Finds the partition specs for new files, and adds those that a table lacks.

use klamm_table::PartitionValue;

use super::Metadata;
use crate::format::partition::{PartitionSpec, SpecField, result_type};
use crate::format::schema::{Field, PlainColumn, plain_columns};

/// The specs of a table during one commit.
pub(crate) struct NextSpecs {
    all: Vec<PartitionSpec>,
    /// Number of specs that the table has already.
    existing: usize,
    last_field_id: i64,
    columns: Vec<PlainColumn>,
}

impl NextSpecs {
    /// `columns` are those after the commit.
    pub(crate) fn new(metadata: &Metadata, columns: &[Field]) -> Self {
        let columns = plain_columns(columns);
        let mut all = metadata.specs.clone();
        for field in all.iter_mut().flat_map(|spec| &mut spec.fields) {
            // The commit may widen the column.
            if let Some(source) = columns.iter().find(|column| column.id == field.source_id) {
                field.kind = result_type(&field.transform, source.kind);
            }
        }
        Self {
            existing: all.len(),
            all,
            last_field_id: metadata.document.last_partition_id(),
            columns,
        }
    }

    pub(crate) fn get(&self, id: i64) -> Option<&PartitionSpec> {
        self.all.iter().find(|spec| spec.id == id)
    }

    /// Returns the id of the spec for these partition values, after removing the values of dropped columns.
    pub(crate) fn find_or_add(&mut self, partition: &mut Vec<PartitionValue>) -> i64 {
        partition.retain(|value| {
            self.columns
                .iter()
                .any(|column| column.id == value.source_id)
        });
        if let Some(known) = self.all.iter().find(|spec| spec.describes(partition)) {
            return known.id;
        }
        let id = self.all.iter().map(|spec| spec.id + 1).max().unwrap_or(0);
        let fields = partition
            .iter()
            .map(|value| self.field_for(value))
            .collect();
        self.all.push(PartitionSpec { id, fields });
        id
    }

    /// The specs that the commit adds.
    pub(crate) fn into_added(mut self) -> Vec<PartitionSpec> {
        self.all.split_off(self.existing)
    }

    /// Specs with the same field have to use the same id for it.
    fn field_for(&mut self, value: &PartitionValue) -> SpecField {
        let known = || self.all.iter().flat_map(|spec| &spec.fields);
        if let Some(same) = known().rfind(|field| field.describes(value)) {
            return same.clone();
        }
        let source = self
            .columns
            .iter()
            .find(|column| column.id == value.source_id);
        let source = source.expect("the fields of other columns were removed");
        let mut name = match value.transform.as_str() {
            PartitionValue::IDENTITY => source.path.clone(),
            other => format!(
                "{}_{}",
                source.path,
                other.trim_end_matches(']').replace('[', "_")
            ),
        };
        let other_columns = || self.columns.iter().filter(|column| column.id != source.id);
        while known().any(|field| field.name == name)
            || other_columns().any(|column| column.path == name)
        {
            name.push('_');
        }
        self.last_field_id += 1;
        SpecField {
            id: self.last_field_id,
            name,
            source_id: source.id,
            transform: value.transform.clone(),
            kind: result_type(&value.transform, source.kind),
        }
    }
}
