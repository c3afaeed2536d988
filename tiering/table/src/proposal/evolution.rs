//! Extends a table's JSON Schema, so that recent values fit it again.

use klamm_decoding::{EarlierColumns, IGNORE_CASE, JsonSchema, ValueType};
use klamm_model::record_batch::Record;
use serde_json::{Value, json};

use super::{RULES, inference};

/// A schema that fits more values than the present one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Evolution {
    /// The text for `klamm.table.value.schema`.
    pub schema: String,
    /// A sentence for each difference; empty if the schema stays.
    pub changes: Vec<String>,
}

impl Evolution {
    /// Adds the fields that `schema` lacks, and widens the types that do not hold the records' values.
    ///
    /// # Errors
    /// A text for the user.
    pub fn of(schema: &str, records: &[Record]) -> Result<Self, &'static str> {
        let mut schema: Value =
            serde_json::from_str(schema).map_err(|_| "klamm.table.value.schema is not JSON")?;
        if !schema["properties"].is_object() {
            return Err("only a schema with `properties` at its top can be extended");
        }
        let parse = |record: &Record| serde_json::from_slice::<Value>(record.value.as_ref()?).ok();
        let values = Vec::from_iter(records.iter().filter_map(parse));
        let ignored_case = schema[IGNORE_CASE] == true;
        let mut extender = Extender {
            may_ignore_case: ignored_case || !values.iter().any(inference::has_two_spellings),
            has_other_spellings: false,
            changes: Vec::new(),
        };
        extender.extend_object(&mut schema, &Vec::from_iter(&values), &[]);
        if extender.has_other_spellings && !ignored_case {
            schema[IGNORE_CASE] = true.into();
            extender
                .changes
                .push("names match in upper and lower case".to_owned());
        }
        let schema = schema.to_string();
        if schema.len() > inference::BYTES_MAX {
            return Err(
                "the schema would be too long, because the values have too many different fields",
            );
        }
        Ok(Self {
            schema,
            changes: extender.changes,
        })
    }
}

struct Extender {
    may_ignore_case: bool,
    /// Whether a value spells a known field in another case.
    has_other_spellings: bool,
    changes: Vec<String>,
}

impl Extender {
    fn extend_object(&mut self, schema: &mut Value, objects: &[&Value], around: &[&str]) {
        let properties = schema["properties"]
            .as_object_mut()
            .expect("the caller has checked it");
        let known = Vec::from_iter(properties.keys().cloned());
        let may_ignore_case = self.may_ignore_case;
        let known_as = |name: &str| {
            let is_similar =
                |known: &&String| may_ignore_case && known.to_lowercase() == name.to_lowercase();
            known
                .iter()
                .find(|known| *known == name)
                .or_else(|| known.iter().find(is_similar))
        };
        let mut names = objects
            .iter()
            .filter_map(|object| object.as_object())
            .flat_map(|fields| fields.keys());
        self.has_other_spellings |=
            names.any(|name| known_as(name).is_some_and(|known| known != name));
        for (name, values) in inference::fields_of(objects) {
            let path = [around, &[name]].concat();
            if let Some(known) = known_as(name) {
                self.extend(&mut properties[known], &values, &path);
            } else if let Some(inferred) = inference::of_values(&values, path.len()) {
                self.changes.push(format!(
                    "{} is a new field of the type {}",
                    path.join("."),
                    type_name(&inferred)
                ));
                properties.insert(name.to_owned(), inferred);
            }
        }
    }

    fn extend(&mut self, schema: &mut Value, values: &[&Value], path: &[&str]) {
        let values = Vec::from_iter(values.iter().copied().filter(|value| !value.is_null()));
        let misfits = count_misfits(schema, &values);
        // A few odd values, such as "n/a", are what `_rest` is for.
        let new_type = if schema["type"] == "integer"
            && values.iter().any(|value| value.is_f64())
            && misfits > 0
        {
            Some(json!({"type": "number"}))
        } else if misfits * 10 > values.len() {
            inference::of_values(&values, path.len())
        } else {
            None
        };
        if let Some(new_type) =
            new_type.filter(|new_type| count_misfits(new_type, &values) < misfits)
        {
            self.changes.push(format!(
                "{} changes from {} to {}",
                path.join("."),
                type_name(schema),
                type_name(&new_type)
            ));
            *schema = new_type;
        } else if schema["properties"].is_object() {
            self.extend_object(schema, &values, path);
        } else if schema["items"].is_object() {
            let elements =
                Vec::from_iter(values.iter().filter_map(|value| value.as_array()).flatten());
            self.extend(&mut schema["items"], &elements, path);
        }
    }
}

/// The values that a field with this schema cannot hold. For objects and lists, only their own kind counts.
fn count_misfits(schema: &Value, values: &[&Value]) -> usize {
    if schema["properties"].is_object() {
        return values.iter().filter(|value| !value.is_object()).count();
    }
    if schema["items"].is_object() {
        return values.iter().filter(|value| !value.is_array()).count();
    }
    let Ok(schema) =
        JsonSchema::parse(&json!({"type": "object", "properties": {"field": schema}}).to_string())
    else {
        return 0;
    };
    let value_type = ValueType::json(&schema, RULES, &EarlierColumns::default());
    let is_misfit = |value: &&&Value| {
        let mut mismatches = 0;
        value_type
            .decode(json!({"field": value}).to_string().into(), &mut mismatches)
            .is_err()
            || mismatches > 0
    };
    values.iter().filter(is_misfit).count()
}

fn type_name(schema: &Value) -> &str {
    let named = schema[klamm_decoding::COLUMN_TYPE]
        .as_str()
        .or(schema["type"].as_str());
    named.unwrap_or("its type")
}

#[cfg(test)]
mod tests {
    use klamm_model::{Offset, Timestamp};

    use super::*;

    fn evolve(schema: &str, values: &[&str]) -> Evolution {
        let record = |value: &&str| Record {
            offset: Offset::ZERO,
            timestamp: Timestamp(0),
            key: None,
            value: Some(value.to_string().into()),
            headers: Vec::new(),
        };
        Evolution::of(schema, &Vec::from_iter(values.iter().map(record))).unwrap()
    }

    #[track_caller]
    fn check(values: &[&str], expected: &[&str]) {
        let properties = json!({
            "userId": {"type": "integer"},
            "items": {"type": "array", "items": {"type": "object", "properties": {"count": {"type": "integer"}}}},
        });
        let evolution = evolve(
            &json!({"type": "object", "properties": properties}).to_string(),
            values,
        );
        assert_eq!(evolution.changes, expected);
        assert!(
            evolve(&evolution.schema, values).changes.is_empty(),
            "the new schema fits"
        );
    }

    #[test]
    fn new_fields_are_added_at_any_depth() {
        check(
            &[r#"{"userId": 1, "site": "a"}"#],
            &["site is a new field of the type string"],
        );
        check(
            &[r#"{"items": [{"count": 1, "on": true}]}"#],
            &["items.on is a new field of the type boolean"],
        );
    }

    #[test]
    fn types_are_widened_unless_only_a_few_values_are_odd() {
        check(
            &[r#"{"userId": 1}"#, r#"{"userId": 1.5}"#],
            &["userId changes from integer to number"],
        );
        check(
            &[r#"{"userId": 1}"#, r#"{"userId": "u-1"}"#],
            &["userId changes from integer to string"],
        );
        check(
            &[r#"{"items": [{"count": 0.5}]}"#],
            &["items.count changes from integer to number"],
        );
        check(
            &[
                vec![r#"{"userId": 1}"#; 30],
                vec![r#"{"userId": "n/a"}"#, "broken"],
            ]
            .concat(),
            &[],
        );
    }

    #[test]
    fn another_spelling_is_the_same_field_unless_a_value_has_both() {
        check(
            &[r#"{"userID": 1}"#],
            &["names match in upper and lower case"],
        );
        check(
            &[r#"{"userId": 1, "userID": 2}"#],
            &["userID is a new field of the type integer"],
        );
    }
}
