//! Encodes and decodes Kafka's messages as JSON, with the schemas from Kafka's own jar.
//!
//! A message is an object with the fields of its schema. For encoding, missing fields have their
//! default values, and fields that a version does not have are left out, so one object serves all
//! versions. Bytes are texts: as they are if all of them are printable, otherwise in hexadecimal.

mod read;
mod write;

use std::path::Path;

use serde_json::Value;

pub(crate) use self::write::from_hexadecimal;

/// The schema of a request or a response.
pub(super) struct Schema {
    pub(super) name: String,
    fields: Vec<Field>,
    flexible: Versions,
}

struct Field {
    name: String,
    kind: Kind,
    versions: Versions,
    nullable: Versions,
    /// The versions in which this is a tagged field, and its number.
    tag: Option<(Versions, u32)>,
    default: Value,
}

enum Kind {
    Bool,
    /// A signed integer with this number of bytes.
    Integer(usize),
    Port,
    Float,
    Uuid,
    Text,
    Bytes,
    Array(Box<Kind>),
    Struct(Vec<Field>),
}

/// A range such as `3+`, `0-7`, `2` or `none`.
#[derive(Clone, Copy, Default)]
struct Versions(Option<(i16, i16)>);

impl Versions {
    fn parse(text: &Value) -> Self {
        let text = text.as_str().unwrap_or("none");
        let number = |text: &str| text.parse().expect("a version is a number");
        Self(match text.split_once('-') {
            _ if text == "none" => None,
            Some((from, to)) => Some((number(from), number(to))),
            None => match text.strip_suffix('+') {
                Some(from) => Some((number(from), i16::MAX)),
                None => Some((number(text), number(text))),
            },
        })
    }

    fn contain(self, version: i16) -> bool {
        self.0
            .is_some_and(|(from, to)| (from..=to).contains(&version))
    }
}

impl Schema {
    /// Reads the schema of a message, such as `MetadataRequest`, from a folder.
    pub(super) fn load(dir: &Path, name: &str) -> Result<Self, String> {
        let file = dir.join(format!("{name}.json"));
        let text = std::fs::read_to_string(&file)
            .map_err(|error| format!("no schema file={} {error}", file.display()))?;
        let lines = text.lines();
        let code: String = lines
            .filter(|line| !line.trim_start().starts_with("//"))
            .collect();
        let json: Value = serde_json::from_str(&code).map_err(|error| format!("{name} {error}"))?;
        Ok(Self {
            name: name.to_owned(),
            fields: fields(&json["fields"], &json["commonStructs"]),
            flexible: Versions::parse(&json["flexibleVersions"]),
        })
    }

    /// Whether this version is flexible, with compact types and tagged fields.
    pub(super) fn is_flexible(&self, version: i16) -> bool {
        self.flexible.contain(version)
    }
}

fn fields(json: &Value, common: &Value) -> Vec<Field> {
    let fields = json.as_array().expect("a message has fields");
    fields.iter().map(|json| field(json, common)).collect()
}

fn field(json: &Value, common: &Value) -> Field {
    let text = |key: &str| json[key].as_str();
    let kind = kind(text("type").expect("a field has a type"), json, common);
    let tag = json["tag"].as_u64().map(|tag| {
        let tag = u32::try_from(tag).expect("tags are small");
        (Versions::parse(&json["taggedVersions"]), tag)
    });
    Field {
        name: lower_camel(text("name").expect("a field has a name")),
        default: default(&kind, &json["default"]),
        kind,
        versions: Versions::parse(&json["versions"]),
        nullable: Versions::parse(&json["nullableVersions"]),
        tag,
    }
}

fn kind(name: &str, json: &Value, common: &Value) -> Kind {
    match name {
        "bool" => Kind::Bool,
        "int8" => Kind::Integer(1),
        "int16" => Kind::Integer(2),
        "int32" => Kind::Integer(4),
        "int64" => Kind::Integer(8),
        "uint16" => Kind::Port,
        "float64" => Kind::Float,
        "uuid" => Kind::Uuid,
        "string" => Kind::Text,
        "bytes" | "records" => Kind::Bytes,
        _ => match name.strip_prefix("[]") {
            Some(element) => Kind::Array(Box::new(kind(element, json, common))),
            None => {
                let all = common.as_array().into_iter().flatten();
                let shared = all.into_iter().find(|shared| shared["name"] == name);
                Kind::Struct(fields(&shared.unwrap_or(json)["fields"], common))
            }
        },
    }
}

/// The default value of a field, which a schema writes as text or as JSON.
fn default(kind: &Kind, json: &Value) -> Value {
    let text = match json {
        Value::String(text) => text.as_str(),
        Value::Null => "",
        other => return other.clone(),
    };
    match kind {
        _ if text == "null" => Value::Null,
        Kind::Bool => Value::Bool(text.eq_ignore_ascii_case("true")),
        Kind::Integer(_) | Kind::Port => match text.strip_prefix("0x") {
            Some(digits) => i64::from_str_radix(digits, 16)
                .expect("a hexadecimal default")
                .into(),
            None => text.parse::<i64>().unwrap_or_default().into(),
        },
        Kind::Float => 0.0.into(),
        Kind::Uuid => NO_ID.into(),
        Kind::Text | Kind::Bytes => text.into(),
        Kind::Array(_) => Value::Array(Vec::new()),
        Kind::Struct(_) => Value::Object(serde_json::Map::new()),
    }
}

/// A UUID that consists of zeros.
pub(crate) const NO_ID: &str = "00000000000000000000000000000000";

/// Field names as Kafka's own JSON has them: the schemas capitalise them.
fn lower_camel(name: &str) -> String {
    let mut letters = name.chars();
    let first = letters.next().map(|letter| letter.to_ascii_lowercase());
    first.into_iter().chain(letters).collect()
}

pub(crate) fn hexadecimal(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
