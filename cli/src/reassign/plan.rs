//! Reads a plan as `kafka-reassign-partitions.sh` does.
//!
//! That tool ignores the fields of other tools, and prints plans with the present log directories.
//! The brokers accept neither, so both are left out of the request.

use serde_json::{Value, json};

/// A plan, as the brokers accept it.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Plan {
    pub(super) request: Value,
    /// Whether the file names log directories.
    pub(super) has_log_dirs: bool,
}

impl Plan {
    /// Reads the JSON of a file. The brokers check everything that is passed on to them.
    pub(super) fn read(mut request: Value) -> Result<Self, String> {
        let mut has_log_dirs = false;
        for entry in items(&request["partitions"]) {
            let Some(dirs) = entry.get("log_dirs") else {
                continue;
            };
            let names = items(dirs).iter().filter(|dir| dir.is_string());
            if names.count() != items(&entry["replicas"]).len() {
                let topic = entry["topic"].as_str();
                let partition = &entry["partition"];
                return Err(format!(
                    "{}-{partition} needs one of its log_dirs for each of its replicas",
                    topic.unwrap_or_default()
                ));
            }
            has_log_dirs |= items(dirs).iter().any(|dir| dir != "any");
        }
        if let Some(Value::Array(entries)) = request.get_mut("partitions") {
            for entry in entries {
                keep(entry, &["topic", "partition", "replicas"]);
            }
            keep(&mut request, &["version", "partitions"]);
        } else if request.get("version").is_some() {
            request = json!({"partitions": []});
        }
        Ok(Self {
            request,
            has_log_dirs,
        })
    }
}

/// The items of a JSON array.
pub(super) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn keep(object: &mut Value, names: &[&str]) {
    if let Value::Object(fields) = object {
        fields.retain(|name, _| names.contains(&name.as_str()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plans_are_read_as_by_kafkas_tool() {
        let plain = json!({"topic": "t", "partition": 0, "replicas": [1, 2]});
        let check = |field: &str, value: Value, expected: Option<bool>| {
            let mut entry = plain.clone();
            entry[field] = value;
            let plan = Plan::read(json!({"version": 1, "by": "x", "partitions": [entry]}));
            let expected = expected.map(|has_log_dirs| Plan {
                request: json!({"version": 1, "partitions": [plain]}),
                has_log_dirs,
            });
            assert_eq!(plan.ok(), expected);
        };
        check("observers", json!([]), Some(false));
        check("log_dirs", json!(["any", "any"]), Some(false));
        check("log_dirs", json!(["/data", "any"]), Some(true));
        check("log_dirs", json!(["any"]), None);
    }
}
