//! Infers a JSON Schema from values.
//!
//! A wrong guess loses nothing: a value that does not fit its column is kept in `_rest`.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, NaiveDate};
use klamm_decoding::{COLUMN_TYPE, IGNORE_CASE};
use serde_json::{Map, Value, json};

/// An object with more names is a map, because its names are data.
const NAMES_MAX: usize = 200;
/// The longest schema. Kafka's clients cannot send a longer setting.
pub(super) const BYTES_MAX: usize = 32_000;
/// Deeper values stay in `_rest`.
const DEPTH_MAX: usize = 8;

/// The schema of values that are mostly objects; `None` if they are not, or have too many fields.
pub(super) fn schema_of(values: &[&[u8]]) -> Option<String> {
    let values: Vec<Value> = values
        .iter()
        .filter_map(|value| serde_json::from_slice(value).ok())
        .collect();
    let objects: Vec<_> = values.iter().filter(|value| value.is_object()).collect();
    let mut schema =
        of_objects(&objects, 0, usize::MAX).filter(|_| objects.len() * 2 > values.len())?;
    if !values.iter().any(has_two_spellings) {
        schema[IGNORE_CASE] = true.into();
    }
    Some(schema.to_string()).filter(|text| text.len() <= BYTES_MAX)
}

/// Whether a value has an object with two names that differ only in case. They are different fields then.
pub(super) fn has_two_spellings(value: &Value) -> bool {
    match value {
        Value::Object(fields) => {
            has_similar_names(fields) || fields.values().any(has_two_spellings)
        }
        Value::Array(elements) => elements.iter().any(has_two_spellings),
        _ => false,
    }
}

fn has_similar_names(fields: &Map<String, Value>) -> bool {
    BTreeSet::from_iter(fields.keys().map(|name| name.to_lowercase())).len() < fields.len()
}

/// The values of each field of some objects. The first spelling of a name stands for all, unless an object has two.
pub(super) fn fields_of<'a>(objects: &[&'a Value]) -> BTreeMap<&'a str, Vec<&'a Value>> {
    let objects = || objects.iter().filter_map(|object| object.as_object());
    let ignores_case = !objects().any(has_similar_names);
    let mut spellings = BTreeMap::new();
    let mut fields: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (name, value) in objects().flatten() {
        let first = *spellings.entry(name.to_lowercase()).or_insert(name);
        fields
            .entry(if ignores_case { first } else { name }.as_str())
            .or_default()
            .push(value);
    }
    fields
}

/// The schema that fits at least 90 % of the values that are not null, or else that of text. `None` if
/// there are no such values, or they are nested too deeply.
pub(super) fn of_values(values: &[&Value], depth: usize) -> Option<Value> {
    let values: Vec<_> = values
        .iter()
        .copied()
        .filter(|value| !value.is_null())
        .collect();
    if values.is_empty() || depth > DEPTH_MAX {
        return None;
    }
    let dominant_values = |has_type: fn(&Value) -> bool| {
        let fitting: Vec<_> = values
            .iter()
            .copied()
            .filter(|value| has_type(value))
            .collect();
        (fitting.len() * 10 >= values.len() * 9).then_some(fitting)
    };
    if let Some(objects) = dominant_values(Value::is_object) {
        return of_objects(&objects, depth, NAMES_MAX);
    }
    if let Some(lists) = dominant_values(Value::is_array) {
        let items: Vec<_> = lists
            .iter()
            .filter_map(|list| list.as_array())
            .flatten()
            .collect();
        return Some(json!({"type": "array", "items": of_values(&items, depth + 1)?}));
    }
    if let Some(numbers) = dominant_values(Value::is_number) {
        return Some(of_numbers(&numbers));
    }
    let is_time = |value: &Value| {
        value
            .as_str()
            .is_some_and(|text| DateTime::parse_from_rfc3339(text).is_ok())
    };
    let is_date = |value: &Value| {
        value
            .as_str()
            .is_some_and(|text| text.len() == 10 && text.parse::<NaiveDate>().is_ok())
    };
    Some(if dominant_values(Value::is_boolean).is_some() {
        json!({"type": "boolean"})
    } else if dominant_values(is_time).is_some() {
        json!({"type": "string", COLUMN_TYPE: "timestamp"})
    } else if dominant_values(is_date).is_some() {
        json!({"type": "string", COLUMN_TYPE: "date"})
    } else {
        json!({"type": "string"})
    })
}

fn of_numbers(numbers: &[&Value]) -> Value {
    if numbers.iter().all(|number| number.is_i64()) {
        json!({"type": "integer"})
    } else if numbers
        .iter()
        .all(|number| number.is_i64() || number.is_u64())
    {
        // Ids of 64 bits without a sign, which a double would round.
        json!({"type": "integer", COLUMN_TYPE: "decimal(20,0)"})
    } else {
        json!({"type": "number"})
    }
}

fn of_objects(objects: &[&Value], depth: usize, names_max: usize) -> Option<Value> {
    let fields = fields_of(objects);
    if fields.len() > names_max {
        let all: Vec<_> = fields.into_values().flatten().collect();
        return Some(
            json!({"type": "object", "additionalProperties": of_values(&all, depth + 1)?}),
        );
    }
    let known = fields
        .iter()
        .filter_map(|(name, values)| Some(((*name).to_owned(), of_values(values, depth + 1)?)));
    let properties: Map<_, _> = known.collect();
    (!properties.is_empty()).then(|| json!({"type": "object", "properties": properties}))
}

#[test]
fn ids_above_a_bigint_get_a_decimal() {
    let schema = schema_of(&[br#"{"id": -1}"#, br#"{"id": 18446744073709551557}"#]);
    assert!(schema.unwrap().contains("decimal(20,0)"));
}
