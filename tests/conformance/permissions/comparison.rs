//! Compares the responses of both brokers field by field.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::Value;

use super::NAME;
use super::known::{ABSENT, HIDDEN, KNOWN};
use super::schema::NO_ID;
use super::session::Exchange;
use super::users;
use crate::report::Report;

/// A field with different values.
#[derive(Debug)]
pub(crate) struct Difference {
    /// The names of the fields that lead to it. Elements of arrays have their keys in brackets.
    pub(crate) path: String,
    pub(crate) kafka: Value,
    pub(crate) klamm: Value,
}

/// Collects the unexpected differences, and the expected ones that have occurred.
#[derive(Default)]
pub(super) struct Comparison {
    /// The equal differences of each API, with their number and an example.
    apis: BTreeMap<&'static str, BTreeMap<String, (usize, String)>>,
    occurred: BTreeSet<usize>,
}

impl Comparison {
    /// Compares two responses to the same request.
    pub(super) fn add(&mut self, kafka: &Exchange, klamm: &Exchange) {
        let found = self.apis.entry(kafka.api).or_default();
        if kafka.response == klamm.response {
            return;
        }
        let hidden = |exchange: &Exchange| hidden(exchange.api, &exchange.response);
        let theirs = hidden(kafka);
        let ours = hidden(klamm);
        let mut differences = Vec::new();
        differ("", &theirs, &ours, &mut differences);
        differences.retain(|difference| !is_known(&mut self.occurred, kafka, difference));
        for Difference {
            path,
            kafka: theirs,
            klamm: ours,
        } in differences
        {
            let what = format!("{}: kafka={theirs} klamm={ours}", without_keys(&path));
            let example = || {
                let user = users::name(kafka.user);
                let acls = kafka.acls;
                let version = kafka.version;
                let request = &kafka.request;
                format!("{path} v{version} {user} {acls:?}\n    {request}")
            };
            found.entry(what).or_insert_with(|| (0, example())).0 += 1;
        }
    }

    /// Fails if the API's responses are different, or if there are none.
    pub(super) fn outcome(&self, api: &str) -> Result<(), String> {
        let found = self.apis.get(api).ok_or("no request is compared")?;
        let describe = |(what, (count, example)): (&String, &(usize, String))| {
            format!("{what} ({count} times)\n  {example}")
        };
        match found.is_empty() {
            true => Ok(()),
            false => Err(found.iter().map(describe).collect::<Vec<_>>().join("\n")),
        }
    }

    /// Fails if some known difference has not occurred.
    pub(super) fn report_gone(&self, report: &mut Report) {
        let known = KNOWN.iter().enumerate();
        let gone = known.filter(|(index, _)| !self.occurred.contains(index));
        let gone: Vec<_> = gone
            .map(|(_, known)| format!("{} {}: {}", known.api, known.path, known.reason))
            .collect();
        let outcome = match gone.as_slice() {
            [] => Ok(()),
            gone => Err(format!("these are equal now:\n{}", gone.join("\n"))),
        };
        let name = format!("{NAME}/known-differences");
        report.case(&name, Duration::ZERO, outcome);
    }
}

/// Whether a difference is in [`KNOWN`]. Adds its position to those that have occurred.
fn is_known(occurred: &mut BTreeSet<usize>, exchange: &Exchange, found: &Difference) -> bool {
    let path = without_keys(&found.path);
    let full_path = found.path.replace(&users::name(exchange.user), "~");
    let known = KNOWN.iter().position(|known| {
        let values = [(known.kafka, &found.kafka), (known.klamm, &found.klamm)];
        let mut values = values.iter();
        known.api == exchange.api
            && (known.path == path || known.path == full_path)
            && values
                .all(|(expected, found)| expected.is_none_or(|expected| expected == text(found)))
    });
    occurred.extend(known);
    known.is_some()
}

/// A value as the table of known differences has it.
fn text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

/// Removes the keys of elements from a path.
pub(crate) fn without_keys(path: &str) -> String {
    let parts = path.split('[');
    parts
        .map(|part| part.split_once(']').map_or(part, |(_, rest)| rest))
        .collect()
}

/// Explains an error. Kafka often leaves it out, or empty. Klamm never does.
const MESSAGE: &str = "errorMessage";

/// Replaces the values in [`HIDDEN`], and removes explanations.
fn hidden(api: &str, value: &Value) -> Value {
    match value {
        Value::Array(values) => values.iter().map(|value| hidden(api, value)).collect(),
        Value::Object(fields) => fields
            .iter()
            .filter(|(key, _)| *key != MESSAGE)
            .map(|(key, value)| {
                let is_hidden = HIDDEN.iter().any(|(field, from, _)| {
                    let (of, field) = field.split_once('.').unwrap_or((api, field));
                    of == api && field == key && is_from(*from, value)
                });
                let value = match is_hidden {
                    true => "...".into(),
                    false if key == "records" => without_epoch(value),
                    false => hidden(api, value),
                };
                (key.clone(), value)
            })
            .collect(),
        other => other.clone(),
    }
}

/// Whether a field has a value: a text, or at least this number.
fn is_from(first: i64, value: &Value) -> bool {
    match value {
        Value::Number(number) => number.as_i64().is_some_and(|number| number >= first),
        Value::String(text) => !text.is_empty() && text != NO_ID,
        _ => false,
    }
}

/// Removes the leader epoch from a record batch, where it follows the base offset and the length.
fn without_epoch(records: &Value) -> Value {
    const EPOCH: std::ops::Range<usize> = 26..34;
    let mut text = text(records);
    if text.len() > EPOCH.end {
        text.replace_range(EPOCH, "...");
    }
    text.into()
}

/// Adds the fields that differ to `found`. `path` leads to the two values.
pub(crate) fn differ(path: &str, kafka: &Value, klamm: &Value, found: &mut Vec<Difference>) {
    match (kafka, klamm) {
        (Value::Object(theirs), Value::Object(ours)) => {
            let names: BTreeSet<_> = theirs.keys().chain(ours.keys()).collect();
            for name in names {
                let path = match path {
                    "" => name.clone(),
                    path => format!("{path}.{name}"),
                };
                differ(&path, &kafka[name], &klamm[name], found);
            }
        }
        (Value::Array(theirs), Value::Array(ours)) => elements(path, theirs, ours, found),
        _ if kafka == klamm => {}
        _ => found.push(Difference {
            path: path.to_owned(),
            kafka: kafka.clone(),
            klamm: klamm.clone(),
        }),
    }
}

/// Compares the elements with the same key. Their order does not matter: Kafka has many of them in hash
/// maps, and lists refused or missing ones before or after all others.
fn elements(path: &str, kafka: &[Value], klamm: &[Value], found: &mut Vec<Difference>) {
    let theirs = by_key(kafka);
    let ours = by_key(klamm);
    let keys: BTreeSet<_> = theirs.keys().chain(ours.keys()).collect();
    for key in keys.into_iter().filter(|key| !key.contains(ABSENT)) {
        let values = |all: &BTreeMap<String, Vec<Value>>| all.get(key).cloned().unwrap_or_default();
        let theirs = values(&theirs);
        let ours = values(&ours);
        for at in 0..theirs.len().max(ours.len()) {
            let value = |values: &[Value]| values.get(at).cloned().unwrap_or_default();
            let path = format!("{path}[{key}]");
            differ(&path, &value(&theirs), &value(&ours), found);
        }
    }
}

fn by_key(values: &[Value]) -> BTreeMap<String, Vec<Value>> {
    let mut all: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for value in values {
        merge(all.entry(key(value)).or_default(), value.clone());
    }
    all
}

/// Adds an element to those with the same key. Kafka lists a topic twice if it refuses some of its
/// partitions.
fn merge(values: &mut Vec<Value>, mut value: Value) {
    let last = values.last_mut().and_then(partitions);
    match (last, partitions(&mut value)) {
        (Some(all), Some(more)) => all.append(more),
        _ => values.push(value),
    }
}

fn partitions(value: &mut Value) -> Option<&mut Vec<Value>> {
    value.get_mut("partitions")?.as_array_mut()
}

/// What identifies an element in its array: the fields that name something, or the whole value.
fn key(element: &Value) -> String {
    const NAMES: &[&str] = &[
        "entityType",
        "entityName",
        "apiKey",
        "name",
        "topic",
        "topicName",
        "topicId",
        "groupId",
        "user",
        "resourceType",
        "resourceName",
        "patternType",
        "principal",
        "principalName",
        "tokenRequesterPrincipalName",
        "host",
        "operation",
        "permissionType",
        "partitionIndex",
        "partition",
        "partitionId",
        "index",
        "brokerId",
        "feature",
    ];
    if let Some(id) = element.get("key") {
        return text(id);
    }
    if let Some(Value::Array(entity)) = element.get("entity") {
        return entity.iter().map(key).collect();
    }
    let names = NAMES.iter().filter_map(|name| element.get(name));
    let names: Vec<_> = names.map(text).collect();
    match names.is_empty() {
        true if element.is_object() => String::new(),
        true => text(element),
        false => names.join(" "),
    }
}
