//! The stored columns of a file, each with the ids of the fields on its path.
//!
//! Imported files may lack ids, and may have lists in older layouts. Sources: "Iceberg Table Spec", "Column
//! Projection", and parquet-format, "Backward-compatibility rules".

use std::collections::BTreeMap;

use parquet::basic::{ConvertedType, Repetition, Type as PhysicalType};
use parquet::schema::types::Type;

use crate::format::name_mapping::{MappedField, MappedFields, NameMapping};

/// The stored columns of a file.
#[derive(Default)]
pub(super) struct Leaves {
    pub(super) all: Vec<Leaf>,
    /// For each field, the index of a column within it.
    pub(super) by_id: BTreeMap<i32, usize>,
}

/// A stored column.
#[derive(Clone, Debug)]
pub(super) struct Leaf {
    /// The fields from the top of the row down to the column.
    pub(super) path: Vec<Step>,
    pub(super) physical: PhysicalType,
    /// The size of values, if it is fixed.
    pub(super) length: i32,
    /// The number of decimal places; -1 unless it has decimals.
    pub(super) scale: i32,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Step {
    /// `None` for the repeated group within a list or map, and for a field that the table does not know.
    pub(super) id: Option<i32>,
    repetition: Repetition,
}

impl Leaves {
    pub(super) fn of(root: &Type, mapping: &NameMapping) -> Self {
        let has_ids = root
            .get_fields()
            .iter()
            .any(|field| field.get_basic_info().has_id());
        let mut leaves = Self::default();
        let mapping = if has_ids {
            MappedFields::default()
        } else {
            mapping.columns()
        };
        leaves.add_fields(root, &[], mapping);
        leaves
    }

    fn add_fields(&mut self, group: &Type, path: &[Step], mapping: MappedFields<'_>) {
        for field in group.get_fields() {
            self.add(
                field,
                field.get_basic_info().repetition(),
                path,
                mapping.get(field.name()),
            );
        }
    }

    /// Adds the columns of a field. `entry` is its part of the name mapping.
    fn add(
        &mut self,
        field: &Type,
        repetition: Repetition,
        around: &[Step],
        entry: MappedField<'_>,
    ) {
        let info = field.get_basic_info();
        let step = Step {
            id: info.has_id().then(|| info.id()).or(entry.id()),
            repetition,
        };
        let mut path = [around, &[step]].concat();
        if let Type::PrimitiveType {
            physical_type,
            type_length,
            scale,
            ..
        } = *field
        {
            self.by_id.extend(
                path.iter()
                    .filter_map(|step| Some((step.id?, self.all.len()))),
            );
            self.all.push(Leaf {
                path,
                physical: physical_type,
                length: type_length,
                scale,
            });
            return;
        }
        let within = entry.fields();
        match (info.converted_type(), field.get_fields()) {
            (ConvertedType::LIST, [repeated]) => {
                path.push(Step::REPEATED);
                let entry = within.get("element");
                match element_within(repeated) {
                    Some(element) => {
                        self.add(element, element.get_basic_info().repetition(), &path, entry)
                    }
                    // A required element within the repeated group would have the same levels.
                    None => self.add(repeated, Repetition::REQUIRED, &path, entry),
                }
            }
            (ConvertedType::MAP | ConvertedType::MAP_KEY_VALUE, [repeated])
                if repeated.is_group() =>
            {
                path.push(Step::REPEATED);
                self.add_fields(repeated, &path, within);
            }
            _ => self.add_fields(field, &path, within),
        }
    }
}

/// The element of a list; `None` in the older layout, in which the repeated field is the element itself.
fn element_within(repeated: &Type) -> Option<&Type> {
    let is_element = repeated.is_primitive()
        || repeated.name() == "array"
        || repeated.name().ends_with("_tuple");
    (!is_element && repeated.get_fields().len() == 1).then(|| &*repeated.get_fields()[0])
}

impl Leaf {
    pub(super) fn id(&self) -> Option<i32> {
        self.path.last()?.id
    }

    /// Number of steps that both paths begin with.
    pub(super) fn shared_steps(&self, other: &Self) -> usize {
        let is_same = |(own, other): &(&Step, &Step)| {
            own.id == other.id && own.is_repeated() == other.is_repeated()
        };
        self.path
            .iter()
            .zip(&other.path)
            .take_while(is_same)
            .count()
    }
}

impl Step {
    const REPEATED: Self = Self {
        id: None,
        repetition: Repetition::REPEATED,
    };

    pub(super) fn is_repeated(&self) -> bool {
        self.repetition == Repetition::REPEATED
    }

    pub(super) fn can_be_absent(&self) -> bool {
        self.repetition != Repetition::REQUIRED
    }
}
