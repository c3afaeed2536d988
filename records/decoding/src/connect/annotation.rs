//! The names and parameters in a Connect schema, as its JSON and Avro converters write them.

use std::collections::BTreeMap;

use serde_json::Value as Json;

/// The types that an Avro schema may expand to. Its parser has the same limit.
const TYPES_MAX: usize = 10_000;
/// Deeper types keep their base types. This also ends the expansion of a record that contains itself.
const DEPTH_MAX: usize = 16;

/// What a schema says about one type, besides its base type.
#[derive(Clone, Debug, Default)]
pub(crate) struct Annotation {
    /// Such as `io.debezium.time.Date`; empty if there is none.
    pub(super) name: String,
    pub(super) scale: Option<i32>,
    pub(super) precision: Option<i32>,
    /// Those of a struct's fields, of a list's element, or of a map's entry, which has two parts itself.
    pub(super) parts: Vec<Annotation>,
}

impl Annotation {
    /// Reads a schema of the JSON converter.
    pub(crate) fn of_json(schema: &Json) -> Self {
        let parts = match schema["type"].as_str() {
            Some("struct") => list(&schema["fields"]).iter().map(Self::of_json).collect(),
            Some("array") => vec![Self::of_json(&schema["items"])],
            // The keys of a map in a table are always text.
            Some("map") => vec![Self::of_entry(Self::of_json(&schema["values"]))],
            _ => Vec::new(),
        };
        Self::new(&schema["name"], &schema["parameters"], parts)
    }

    /// Reads a valid Avro schema, which may use the types that `references` define.
    pub(crate) fn of_avro(schema: &Json, references: &[Json]) -> Self {
        let mut reader = AvroReader {
            records: BTreeMap::new(),
            types_left: TYPES_MAX,
        };
        for reference in references {
            reader.read(reference, 0);
        }
        reader.types_left = TYPES_MAX;
        reader.read(schema, 0)
    }

    fn new(name: &Json, parameters: &Json, parts: Vec<Self>) -> Self {
        let number = |name: &str| parameters[name].as_str()?.parse().ok();
        Self {
            name: name.as_str().unwrap_or_default().to_owned(),
            scale: number("scale"),
            precision: number("connect.decimal.precision"),
            parts,
        }
    }

    fn of_entry(value: Self) -> Self {
        Self {
            parts: vec![Self::default(), value],
            ..Self::default()
        }
    }
}

struct AvroReader<'a> {
    /// The definitions so far, by their names without namespaces.
    records: BTreeMap<&'a str, &'a Json>,
    types_left: usize,
}

impl<'a> AvroReader<'a> {
    fn read(&mut self, schema: &'a Json, depth: usize) -> Annotation {
        if depth > DEPTH_MAX || self.types_left == 0 {
            return Annotation::default();
        }
        self.types_left -= 1;
        match schema {
            Json::String(name) => match self.records.get(short_name(name)) {
                Some(record) => self.read(record, depth),
                None => Annotation::default(),
            },
            Json::Array(branches) => {
                match Vec::from_iter(branches.iter().filter(|branch| *branch != "null"))[..] {
                    [only] => self.read(only, depth),
                    _ => Annotation::default(),
                }
            }
            _ => self.read_object(schema, depth),
        }
    }

    fn read_object(&mut self, schema: &'a Json, depth: usize) -> Annotation {
        let parts = match schema["type"].as_str() {
            Some("record") => {
                self.records.extend(
                    schema["name"]
                        .as_str()
                        .map(|name| (short_name(name), schema)),
                );
                list(&schema["fields"])
                    .iter()
                    .map(|field| self.read(&field["type"], depth + 1))
                    .collect()
            }
            Some("array") => vec![self.read(&schema["items"], depth + 1)],
            Some("map") => vec![Annotation::of_entry(
                self.read(&schema["values"], depth + 1),
            )],
            _ => Vec::new(),
        };
        Annotation::new(
            &schema["connect.name"],
            &schema["connect.parameters"],
            parts,
        )
    }
}

fn short_name(name: &str) -> &str {
    name.rsplit_once('.').map_or(name, |(_, name)| name)
}

fn list(json: &Json) -> &[Json] {
    json.as_array().map_or(&[], Vec::as_slice)
}
