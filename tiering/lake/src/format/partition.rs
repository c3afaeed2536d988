//! Partition specs, and the values of their fields in manifests. Source: "Iceberg Table Spec", "Partitioning" and
//! appendix A.

use klamm_table::PartitionValue;
use serde_json::{Value, json};

use super::avro::{Datum, Output, optional};
use super::schema::{DAY_ID, PlainColumn};
use super::value::{self, ValueType};

/// A list of partition fields. Each manifest has one, and a table may use several at a time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PartitionSpec {
    pub(crate) id: i64,
    pub(crate) fields: Vec<SpecField>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SpecField {
    pub(crate) id: i64,
    pub(crate) name: String,
    pub(crate) source_id: i32,
    pub(crate) transform: String,
    /// The type of its values; `None` if Klamm does not know the transform or the type of the column.
    pub(crate) kind: Option<ValueType>,
}

impl PartitionSpec {
    /// `columns` may have those of several schemas, the newest first. Other columns count as having the type `unknown`.
    pub(super) fn parse(
        spec: &Value,
        columns: &[PlainColumn],
        unknown: Option<ValueType>,
    ) -> Option<Self> {
        let field = |field: &Value| {
            let source_id = field["source-id"]
                .as_i64()
                .or(field["source-ids"][0].as_i64())?;
            let source = columns
                .iter()
                .find(|column| i64::from(column.id) == source_id);
            let transform = field["transform"].as_str()?;
            Some(SpecField {
                id: field["field-id"].as_i64()?,
                name: field["name"].as_str()?.to_owned(),
                source_id: source_id.try_into().ok()?,
                transform: transform.to_owned(),
                kind: result_type(transform, source.map_or(unknown, |source| source.kind)),
            })
        };
        Some(Self {
            id: spec["spec-id"].as_i64()?,
            fields: spec["fields"]
                .as_array()?
                .iter()
                .map(field)
                .collect::<Option<_>>()?,
        })
    }

    pub(super) fn to_json(&self) -> Value {
        json!({"spec-id": self.id, "fields": self.fields_to_json()})
    }

    pub(super) fn fields_to_json(&self) -> Value {
        let field = |field: &SpecField| {
            json!({
                "name": field.name, "transform": field.transform, "source-id": field.source_id, "field-id": field.id,
            })
        };
        self.fields.iter().map(field).collect()
    }

    /// Whether a partition has exactly these fields.
    pub(crate) fn describes(&self, partition: &[PartitionValue]) -> bool {
        self.fields.len() == partition.len()
            && self
                .fields
                .iter()
                .zip(partition)
                .all(|(field, value)| field.describes(value))
    }

    /// Whether the spec has other fields than `dt`, whose values come from the content of records.
    pub(crate) fn has_values(&self) -> bool {
        self.fields.iter().any(|field| field.source_id != DAY_ID)
    }

    /// Whether a manifest with this spec can be written again without losing its values.
    pub(crate) fn is_known(&self) -> bool {
        self.fields.iter().all(|field| field.kind.is_some())
    }

    pub(super) fn read(&self, partition: &Datum<'_>) -> Vec<PartitionValue> {
        let value = |field: &SpecField| {
            let kind = field.kind.unwrap_or(ValueType::Binary);
            PartitionValue {
                source_id: field.source_id,
                transform: field.transform.clone(),
                value: match partition.field(field.id) {
                    Datum::Number(number) => Some(kind.of_number(*number)),
                    other => other.bytes().map(|bytes| kind.normalized(bytes)),
                },
            }
        };
        self.fields.iter().map(value).collect()
    }

    pub(super) fn write(&self, output: &mut Output, partition: &[PartitionValue]) {
        assert!(
            self.describes(partition),
            "a manifest has files of one spec"
        );
        for (field, value) in self.fields.iter().zip(partition) {
            output.optional(value.value.as_deref(), |output, value| {
                field.write(output, value)
            });
        }
    }

    pub(super) fn avro_fields(&self) -> Vec<Value> {
        self.fields
            .iter()
            .map(|field| optional(field.id, &avro_name(&field.name), field.avro_type()))
            .collect()
    }
}

impl SpecField {
    pub(crate) fn describes(&self, value: &PartitionValue) -> bool {
        self.source_id == value.source_id && self.transform == value.transform
    }

    pub(super) fn known_kind(&self) -> ValueType {
        self.kind
            .expect("only manifests with known specs are written")
    }

    fn write(&self, output: &mut Output, value: &[u8]) {
        use ValueType::{
            Binary, Boolean, Date, Decimal, Double, Fixed, Float, Int, Long, Text, Time, Timestamp,
            Uuid,
        };
        match self.known_kind() {
            Int | Date | Long | Time | Timestamp { .. } => {
                output.number(value::number(value).unwrap_or_default())
            }
            Text | Binary => output.bytes(value),
            Decimal { precision, .. } => {
                let digits = value::unscaled(value).to_be_bytes();
                output.fixed(&digits[digits.len() - decimal_size(precision)..]);
            }
            kind @ (Boolean | Float | Double | Uuid | Fixed(_)) => {
                output.fixed(&kind.normalized(value))
            }
        }
    }

    fn avro_type(&self) -> Value {
        let name = format!("field_{}", self.id);
        match self.known_kind() {
            ValueType::Boolean => json!("boolean"),
            ValueType::Int => json!("int"),
            ValueType::Long => json!("long"),
            ValueType::Float => json!("float"),
            ValueType::Double => json!("double"),
            ValueType::Text => json!("string"),
            ValueType::Binary => json!("bytes"),
            ValueType::Date => json!({"type": "int", "logicalType": "date"}),
            ValueType::Time => json!({"type": "long", "logicalType": "time-micros"}),
            ValueType::Timestamp { is_utc } => {
                json!({"type": "long", "logicalType": "timestamp-micros", "adjust-to-utc": is_utc})
            }
            ValueType::Decimal { precision, scale } => json!({
                "type": "fixed", "name": name, "size": decimal_size(precision),
                "logicalType": "decimal", "precision": precision, "scale": scale,
            }),
            ValueType::Uuid => {
                json!({"type": "fixed", "name": name, "size": 16, "logicalType": "uuid"})
            }
            ValueType::Fixed(size) => json!({"type": "fixed", "name": name, "size": size}),
        }
    }
}

/// The type of a transform's values, for a column of this type.
pub(super) fn result_type(transform: &str, source: Option<ValueType>) -> Option<ValueType> {
    match transform.split('[').next()? {
        "identity" | "truncate" => source,
        "void" => source.or(Some(ValueType::Int)),
        "bucket" | "year" | "month" | "hour" => Some(ValueType::Int),
        "day" => Some(ValueType::Date),
        _ => None,
    }
}

/// The size of the Avro types `uuid_fixed`, `fixed_LENGTH` and `decimal_PRECISION_SCALE`.
pub(super) fn size_of_named_type(name: &str) -> Option<usize> {
    match name.split('_').collect::<Vec<_>>()[..] {
        ["uuid", "fixed"] => Some(16),
        ["fixed", length] => length.parse().ok(),
        ["decimal", precision, _] => precision
            .parse()
            .ok()
            .filter(|precision| (1..=38).contains(precision))
            .map(decimal_size),
        _ => None,
    }
}

/// The bytes that all decimals of a precision need.
fn decimal_size(precision: i32) -> usize {
    value::of_unscaled(10_i128.pow(precision.unsigned_abs()) - 1).len()
}

/// A name with only the characters that Avro allows. Iceberg's libraries replace the others in the same way.
fn avro_name(name: &str) -> String {
    let legal = |(index, character): (usize, char)| match character {
        '0'..='9' if index == 0 => format!("_{character}"),
        '0'..='9' | 'a'..='z' | 'A'..='Z' | '_' => character.to_string(),
        _ => format!("_x{:X}", u32::from(character)),
    };
    name.chars().enumerate().map(legal).collect()
}
