//! The values of Connect's JSON converter, each of which has its own schema: `{"schema": …, "payload": …}`.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use serde_json::Value as Json;

use crate::column::{Column, ColumnKind};
use crate::error::NotDecoded;
use crate::json::{RawJson, RawKind, integer, scaled};
use crate::value::{VALUES_MAX, Value};

/// The maximum number of types in a schema.
const TYPES_MAX: usize = 10_000;

/// The two parts of a value, both in JSON.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectValue {
    /// For [`ValueType::connect_json`](crate::ValueType::connect_json).
    pub schema: Bytes,
    /// For [`ValueType::decode`](crate::ValueType::decode).
    pub payload: Bytes,
}

impl ConnectValue {
    /// Splits a value.
    pub fn of(value: &Bytes) -> Result<Self, NotDecoded> {
        let text = str::from_utf8(value).map_err(|_| NotDecoded::ValueNotText)?;
        let json = RawJson::parse(text).map_err(|error| NotDecoded::NotJson(error.to_string()))?;
        let (schema, payload) = Self::split(json).ok_or(NotDecoded::NoConnectSchema)?;
        if schema.kind() != RawKind::Object {
            return Err(NotDecoded::NoConnectSchema);
        }
        Ok(Self {
            schema: value.slice_ref(schema.as_str().as_bytes()),
            payload: value.slice_ref(payload.as_str().as_bytes()),
        })
    }

    /// The schema and the payload, if an object has exactly these two fields.
    pub(crate) fn split(json: RawJson<'_>) -> Option<(RawJson<'_>, RawJson<'_>)> {
        let mut schema = None;
        let mut payload = None;
        for (name, value) in (json.kind() == RawKind::Object).then(|| json.entries())? {
            match &*name.text()? {
                "schema" => schema = Some(value),
                "payload" => payload = Some(value),
                _ => return None,
            }
        }
        schema.zip(payload)
    }
}

/// The base type of a schema.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ConnectType {
    Boolean,
    /// Up to 32 bits.
    Int,
    Long,
    Float,
    Double,
    Text,
    /// Base64. A decimal has a scale, and is a number if the converter has `decimal.format=numeric`.
    Bytes {
        scale: Option<u8>,
    },
    /// Also a map whose keys are not text, which is a list of pairs.
    Array(Box<ConnectType>),
    /// The key and the value of such a map.
    Pair(Box<[ConnectType; 2]>),
    Map(Box<ConnectType>),
    Struct(Vec<(String, ConnectType)>),
}

impl ConnectType {
    pub(crate) fn parse(schema: &Json) -> Result<Self, String> {
        Self::parse_within(schema, &mut { TYPES_MAX })
    }

    fn parse_within(schema: &Json, types_left: &mut usize) -> Result<Self, String> {
        *types_left = types_left.checked_sub(1).ok_or("it has too many types")?;
        let mut part = |name: &str| Self::parse_within(&schema[name], types_left);
        Ok(match schema["type"].as_str().ok_or("a type has no name")? {
            "boolean" => Self::Boolean,
            "int8" | "int16" | "int32" => Self::Int,
            "int64" => Self::Long,
            "float" => Self::Float,
            "double" => Self::Double,
            "string" => Self::Text,
            "bytes" => Self::Bytes {
                scale: schema["parameters"]["scale"]
                    .as_str()
                    .and_then(|scale| scale.parse().ok()),
            },
            "array" => Self::Array(Box::new(part("items")?)),
            "map" => match part("keys")? {
                Self::Text => Self::Map(Box::new(part("values")?)),
                keys => Self::Array(Box::new(Self::Pair(Box::new([keys, part("values")?])))),
            },
            "struct" => Self::parse_fields(
                schema["fields"]
                    .as_array()
                    .ok_or("a struct has no fields")?,
                types_left,
            )?,
            _ => return Err("it has a type that Kafka Connect does not have".to_owned()),
        })
    }

    fn parse_fields(fields: &[Json], types_left: &mut usize) -> Result<Self, String> {
        let mut names = BTreeSet::new();
        let mut parsed = Vec::new();
        for field in fields {
            let name = field["field"].as_str().filter(|name| names.insert(*name));
            let name = name.ok_or("a field has no name of its own")?;
            parsed.push((name.to_owned(), Self::parse_within(field, types_left)?));
        }
        Ok(Self::Struct(parsed))
    }

    /// The columns for values: the fields of a struct, or `value` for any other type.
    pub(crate) fn columns(&self) -> Vec<Column> {
        match self.kind() {
            ColumnKind::Struct(fields) => fields,
            kind => vec![Column::of_root(kind)],
        }
    }

    /// Whether the [columns](Self::columns) are the fields of a struct.
    pub(crate) fn has_fields(&self) -> bool {
        matches!(self, Self::Struct(fields) if !fields.is_empty())
    }

    /// Decodes a payload into the values of [`columns`](Self::columns).
    pub(crate) fn decode(&self, payload: &Bytes) -> Result<Value, String> {
        let text = str::from_utf8(payload).map_err(|_| "it is not UTF-8")?;
        let json = RawJson::parse(text).map_err(|error| error.to_string())?;
        let mut reader = Reader {
            payload,
            values_left: VALUES_MAX,
        };
        match reader.value(self, json)? {
            Value::Null if self.has_fields() => Err("its payload is null".to_owned()),
            columns if self.has_fields() => Ok(columns),
            only => Ok(Value::Struct(vec![only])),
        }
    }

    fn kind(&self) -> ColumnKind {
        let column = |name: &str, kind: &Self| Column::new(0, name, kind.kind());
        match self {
            Self::Boolean => ColumnKind::Boolean,
            Self::Int => ColumnKind::Int,
            Self::Long => ColumnKind::BigInt,
            Self::Float => ColumnKind::Float,
            Self::Double => ColumnKind::Double,
            Self::Text => ColumnKind::Text,
            Self::Bytes { .. } => ColumnKind::Binary,
            Self::Array(element) => ColumnKind::List(Box::new(column("element", element))),
            Self::Pair(pair) => {
                ColumnKind::Struct(vec![column("key", &pair[0]), column("value", &pair[1])])
            }
            Self::Map(value) => ColumnKind::map_of(value.kind()),
            // Parquet has no structs without fields, so the column only says whether the struct is present.
            Self::Struct(fields) if fields.is_empty() => ColumnKind::Boolean,
            Self::Struct(fields) => ColumnKind::Struct(
                fields
                    .iter()
                    .map(|(name, kind)| column(name, kind))
                    .collect(),
            ),
        }
    }
}

struct Reader<'a> {
    /// Text values are slices of it.
    payload: &'a Bytes,
    /// A few bytes can stand for a struct with many fields.
    values_left: usize,
}

impl Reader<'_> {
    fn value(&mut self, kind: &ConnectType, json: RawJson<'_>) -> Result<Value, String> {
        let written = json.as_str();
        let value = match (kind, json.kind()) {
            (_, RawKind::Null) => Some(Value::Null),
            (ConnectType::Boolean, RawKind::Boolean) => Some(Value::Boolean(written == "true")),
            (ConnectType::Int, RawKind::Number) => integer(written)
                .and_then(|number| number.try_into().ok())
                .map(Value::Int),
            (ConnectType::Long, RawKind::Number) => integer(written).map(Value::BigInt),
            // NaN and the infinities are strings.
            (ConnectType::Float, _) => written.trim_matches('"').parse().ok().map(Value::Float),
            (ConnectType::Double, _) => written.trim_matches('"').parse().ok().map(Value::Double),
            (ConnectType::Text, RawKind::Text) => self.text(json),
            (ConnectType::Bytes { .. }, RawKind::Text) => {
                let decoded = json
                    .text()
                    .and_then(|text| BASE64_STANDARD.decode(&*text).ok());
                decoded.map(|bytes| Value::Bytes(bytes.into()))
            }
            (ConnectType::Bytes { scale: Some(scale) }, RawKind::Number) => scaled(written, *scale)
                .map(|digits| Value::Bytes(digits.to_be_bytes().to_vec().into())),
            (ConnectType::Array(element), RawKind::Array) => {
                let values = json.elements().map(|value| self.value(element, value));
                Some(Value::List(values.collect::<Result<_, _>>()?))
            }
            (ConnectType::Pair(pair), RawKind::Array) if json.elements().count() == pair.len() => {
                let values = pair
                    .iter()
                    .zip(json.elements())
                    .map(|(kind, value)| self.value(kind, value));
                Some(Value::Struct(values.collect::<Result<_, _>>()?))
            }
            (ConnectType::Map(kind), RawKind::Object) => {
                let entries = json.entries().map(|(name, value)| {
                    Ok(Value::Struct(vec![
                        self.value(&ConnectType::Text, name)?,
                        self.value(kind, value)?,
                    ]))
                });
                Some(Value::map(entries.collect::<Result<_, String>>()?))
            }
            (ConnectType::Struct(fields), RawKind::Object) => Some(self.fields(fields, json)?),
            _ => None,
        };
        value.ok_or_else(|| "a value has another type than its schema says".to_owned())
    }

    fn fields(
        &mut self,
        fields: &[(String, ConnectType)],
        json: RawJson<'_>,
    ) -> Result<Value, String> {
        self.values_left = self
            .values_left
            .checked_sub(fields.len())
            .ok_or("it comes to too many values")?;
        let mut values = vec![Value::Null; fields.len()];
        for (place, (name, value)) in json.entries().enumerate() {
            let name = name.text().unwrap_or_default();
            // The converter writes the fields in the order of the schema.
            let index = match fields.get(place) {
                Some((expected, _)) if *expected == name => place,
                _ => {
                    self.values_left = self
                        .values_left
                        .checked_sub(fields.len())
                        .ok_or("it comes to too many values")?;
                    let found = fields.iter().position(|(known, _)| *known == name);
                    found.ok_or("it has a field that its schema lacks")?
                }
            };
            values[index] = self
                .value(&fields[index].1, value)
                .map_err(|reason| format!("{name}: {reason}"))?;
        }
        Ok(if fields.is_empty() {
            Value::Boolean(true)
        } else {
            Value::Struct(values)
        })
    }

    fn text(&self, json: RawJson<'_>) -> Option<Value> {
        Some(Value::Bytes(match json.text()? {
            std::borrow::Cow::Borrowed(text) => self.payload.slice_ref(text.as_bytes()),
            std::borrow::Cow::Owned(text) => text.into(),
        }))
    }
}
