//! The columns of a table, and how those of new files are added to them.
//!
//! Files and table share the ids of their columns. Names may differ, because other engines can rename
//! columns.

pub(crate) mod athena;
mod parquet;

use std::collections::BTreeSet;

pub(crate) use klamm_table::DAY_ID;
use serde::Serialize;
use serde_json::{Map, Value, json};

pub(crate) use self::parquet::{declare, fields_of};
use super::value::ValueType;
use crate::error::LakeError;

/// The id of `kafka_partition`.
pub(crate) const PARTITION_ID: i32 = 1;
/// The id of `kafka_offset`.
pub(crate) const OFFSET_ID: i32 = 2;
/// The id of `kafka_timestamp`.
pub(crate) const TIMESTAMP_ID: i32 = 3;
/// The id of `kafka_leader_epoch`.
pub(crate) const EPOCH_ID: i32 = 5;
/// The id of `kafka_key`.
pub(crate) const KEY_ID: i32 = 6;
/// The id of `kafka_value_null`.
pub(crate) const VALUE_NULL_ID: i32 = 8;
/// The id of `cdc_copied`, which only a current table has.
pub(crate) const COPIED_ID: i32 = 16;
/// The id of `file_path` in a file of position deletes.
pub(crate) const DELETED_PATH_ID: i32 = 2_147_483_546;
/// The id of `pos` in such a file.
pub(crate) const DELETED_POSITION_ID: i32 = 2_147_483_545;

/// A schema in the metadata, with any attributes that other engines have added.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Schema(Value);

/// The id of a schema. Klamm only copies it, so it stays as its writer has spelled it.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct SchemaId(Value);

impl Schema {
    pub(super) fn new(json: Value) -> Self {
        Self(json)
    }

    pub(crate) fn id(&self) -> SchemaId {
        SchemaId(self.0["schema-id"].clone())
    }

    /// `None` if a column is malformed.
    pub(super) fn columns(&self) -> Option<Vec<Field>> {
        parse(&self.0)
    }

    /// A schema with another id and other columns, which keeps all further attributes.
    pub(super) fn with_columns(&self, id: i64, columns: &[Field]) -> Self {
        let mut json = self.0.clone();
        json["schema-id"] = id.into();
        json["fields"] = to_json(columns);
        Self(json)
    }
}

/// A column, a field of a struct, the element of a list, or the key or value of a map.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Field {
    pub(crate) id: i32,
    pub(crate) name: String,
    pub(crate) is_required: bool,
    pub(crate) kind: Kind,
    /// Attributes that other engines have added, such as a comment.
    other: Map<String, Value>,
}

/// The type of a field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Iceberg's name, such as `long` or `decimal(10,2)`.
    Primitive(String),
    Struct(Vec<Field>),
    List(Box<Field>),
    /// Key and value.
    Map(Box<[Field; 2]>),
}

impl Field {
    pub(crate) fn new(id: i32, name: &str, is_required: bool, kind: Kind) -> Self {
        Self {
            id,
            name: name.to_owned(),
            is_required,
            kind,
            other: Map::new(),
        }
    }

    /// The comment that an engine has added.
    pub(crate) fn comment(&self) -> Option<&str> {
        self.other.get("doc")?.as_str()
    }

    /// Whether the field has another value than null in files that lack it.
    pub(crate) fn has_default(&self) -> bool {
        self.other
            .get("initial-default")
            .is_some_and(|value| !value.is_null())
    }

    fn parse(field: &Value) -> Option<Self> {
        let mut other = field.as_object()?.clone();
        let [id, name, required, kind] =
            ["id", "name", "required", "type"].map(|member| other.remove(member));
        Some(Self {
            id: id?.as_i64()?.try_into().ok()?,
            name: name?.as_str()?.to_owned(),
            is_required: required?.as_bool()?,
            kind: Kind::parse(&kind?)?,
            other,
        })
    }

    fn to_json(&self) -> Value {
        let mut field = Value::Object(self.other.clone());
        field["id"] = self.id.into();
        field["name"] = self.name.as_str().into();
        field["required"] = self.is_required.into();
        field["type"] = self.kind.to_json();
        field
    }
}

impl Kind {
    pub(crate) fn primitive(name: &str) -> Self {
        Self::Primitive(name.replace(' ', ""))
    }

    /// The fields directly within this type.
    pub(crate) fn parts(&self) -> &[Field] {
        match self {
            Self::Primitive(_) => &[],
            Self::Struct(fields) => fields,
            Self::List(element) => std::slice::from_ref(element),
            Self::Map(entry) => &entry[..],
        }
    }

    fn parse(kind: &Value) -> Option<Self> {
        let part = |name: &str| {
            let id = kind[format!("{name}-id")].as_i64()?.try_into().ok()?;
            let is_required = kind[format!("{name}-required")].as_bool().unwrap_or(true);
            Some(Field::new(id, name, is_required, Self::parse(&kind[name])?))
        };
        match (kind.as_str(), kind["type"].as_str()) {
            (Some(name), _) => Some(Self::primitive(name)),
            (_, Some("struct")) => parse(kind).map(Self::Struct),
            (_, Some("list")) => Some(Self::List(Box::new(part("element")?))),
            (_, Some("map")) => Some(Self::Map(Box::new([part("key")?, part("value")?]))),
            _ => None,
        }
    }

    fn to_json(&self) -> Value {
        match self {
            Self::Primitive(name) => name.as_str().into(),
            Self::Struct(fields) => json!({"type": "struct", "fields": to_json(fields)}),
            Self::List(element) => json!({
                "type": "list", "element-id": element.id, "element": element.kind.to_json(),
                "element-required": element.is_required,
            }),
            Self::Map(entry) => json!({
                "type": "map", "key-id": entry[0].id, "key": entry[0].kind.to_json(),
                "value-id": entry[1].id, "value": entry[1].kind.to_json(),
                "value-required": entry[1].is_required,
            }),
        }
    }

    /// The type as Hive and Glue write it.
    pub(crate) fn hive_name(&self) -> String {
        match self {
            Self::Primitive(name) => match name.as_str() {
                "long" => "bigint",
                "timestamptz" => "timestamp",
                "time" | "uuid" => "string",
                fixed if fixed.starts_with("fixed") => "binary",
                same => same,
            }
            .to_owned(),
            Self::Struct(fields) => {
                let field = |field: &Field| format!("{}:{}", field.name, field.kind.hive_name());
                let fields: Vec<_> = fields.iter().map(field).collect();
                format!("struct<{}>", fields.join(","))
            }
            Self::List(element) => format!("array<{}>", element.kind.hive_name()),
            Self::Map(entry) => {
                let [key, value] = entry.each_ref().map(|part| part.kind.hive_name());
                format!("map<{key},{value}>")
            }
        }
    }
}

/// The columns of a new table. The others are added with its first files.
pub(crate) fn initial() -> Vec<Field> {
    let field =
        |id, name, is_required, kind| Field::new(id, name, is_required, Kind::primitive(kind));
    vec![
        field(PARTITION_ID, "kafka_partition", true, "int"),
        field(OFFSET_ID, "kafka_offset", true, "long"),
        field(TIMESTAMP_ID, "kafka_timestamp", false, "timestamptz"),
        field(DAY_ID, "dt", false, "date"),
    ]
}

/// The fields of a schema or a struct in JSON.
pub(crate) fn parse(schema: &Value) -> Option<Vec<Field>> {
    schema["fields"]
        .as_array()?
        .iter()
        .map(Field::parse)
        .collect()
}

pub(crate) fn to_json(fields: &[Field]) -> Value {
    fields.iter().map(Field::to_json).collect()
}

pub(crate) fn has_binary_keys(columns: &[Field]) -> bool {
    columns
        .iter()
        .any(|column| column.id == KEY_ID && column.kind == Kind::primitive("binary"))
}

pub(crate) fn make_keys_binary(columns: &mut [Field]) {
    if let Some(key) = columns.iter_mut().find(|column| column.id == KEY_ID) {
        key.kind = Kind::primitive("binary");
    }
}

/// Adds the ids of these fields, and of all within them.
pub(crate) fn collect_ids(fields: &[Field], ids: &mut BTreeSet<i32>) {
    for field in fields {
        ids.insert(field.id);
        collect_ids(field.kind.parts(), ids);
    }
}

/// A column or a field of a struct that has no parts, and is in no list or map.
pub(crate) struct PlainColumn {
    pub(crate) id: i32,
    /// Its name after those of the structs around it: `device.site`.
    pub(crate) path: String,
    /// `None` for a type that Klamm does not know.
    pub(crate) kind: Option<ValueType>,
}

/// The columns that can have bounds, and be partition fields.
pub(crate) fn plain_columns(fields: &[Field]) -> Vec<PlainColumn> {
    let mut plain = Vec::new();
    for field in fields {
        match &field.kind {
            Kind::Primitive(name) => plain.push(PlainColumn {
                id: field.id,
                path: field.name.clone(),
                kind: ValueType::parse(name),
            }),
            Kind::Struct(within) => {
                plain.extend(plain_columns(within).into_iter().map(|column| PlainColumn {
                    path: format!("{}.{}", field.name, column.path),
                    ..column
                }))
            }
            Kind::List(_) | Kind::Map(_) => {}
        }
    }
    plain
}

/// Adds and widens columns of a table, so that it can hold a file. Columns with an id in `dropped` stay
/// out of the table.
pub(crate) fn evolve(
    table: &mut Vec<Field>,
    file: &[Field],
    dropped: &BTreeSet<i32>,
) -> Result<(), LakeError> {
    for new in file.iter().filter(|new| !dropped.contains(&new.id)) {
        if let Some(known) = table.iter_mut().find(|known| known.id == new.id) {
            widen(known, new, dropped)?;
            continue;
        }
        let mut added = new.clone();
        // A new column has to be optional, because earlier files lack it.
        added.is_required = false;
        while table
            .iter()
            .any(|field| field.name.eq_ignore_ascii_case(&added.name))
        {
            added.name.push('_');
        }
        let before_day = table.iter().position(|known| known.id == DAY_ID);
        table.insert(before_day.unwrap_or(table.len()), added);
    }
    Ok(())
}

fn widen(known: &mut Field, new: &Field, dropped: &BTreeSet<i32>) -> Result<(), LakeError> {
    known.is_required &= new.is_required;
    match (&mut known.kind, &new.kind) {
        (Kind::Struct(known), Kind::Struct(new)) => evolve(known, new, dropped),
        (Kind::List(known), Kind::List(new)) if known.id == new.id => widen(known, new, dropped),
        (Kind::Map(known), Kind::Map(new)) if known[1].id == new[1].id => {
            widen(&mut known[1], &new[1], dropped)
        }
        (Kind::Primitive(known), Kind::Primitive(new)) if is_readable_as(known, new) => Ok(()),
        // A binary column can hold text, but only a rebuild may change a text column to binary.
        (Kind::Primitive(known), Kind::Primitive(new))
            if is_readable_as(new, known) && new != "binary" =>
        {
            known.clone_from(new);
            Ok(())
        }
        (table, files) => Err(LakeError::Incompatible {
            column: known.name.clone(),
            table: table.hive_name(),
            files: files.hive_name(),
        }),
    }
}

/// Whether engines read values of the type `file` in a column of the type `table`.
fn is_readable_as(table: &str, file: &str) -> bool {
    match (decimal(table), decimal(file)) {
        (Some((table_precision, table_scale)), Some((file_precision, file_scale))) => {
            table_precision >= file_precision && table_scale == file_scale
        }
        _ => {
            let wider = [("long", "int"), ("double", "float"), ("binary", "string")];
            table == file || wider.contains(&(table, file))
        }
    }
}

/// Precision and scale, if the type is a decimal.
pub(super) fn decimal(name: &str) -> Option<(i32, i32)> {
    let numbers = name.strip_prefix("decimal(")?.strip_suffix(')')?;
    let (precision, scale) = numbers.split_once(',')?;
    Some((precision.parse().ok()?, scale.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fields from text such as `1 a int, 2 b long`.
    fn fields(text: &str) -> Vec<Field> {
        let field = |text: &str| {
            let words: Vec<_> = text.split(' ').collect();
            Field::new(
                words[0].parse().unwrap(),
                words[1],
                false,
                Kind::primitive(words[2]),
            )
        };
        text.split(", ").map(field).collect()
    }

    fn check(table: &str, file: &str, expected: Option<&str>) {
        let mut evolved = fields(table);
        let result = evolve(&mut evolved, &fields(file), &BTreeSet::from([9]));
        assert_eq!(
            result.ok().map(|()| evolved),
            expected.map(fields),
            "{file}"
        );
    }

    #[test]
    fn columns_are_added_and_widened() {
        check("1 a int", "1 a long, 2 b int", Some("1 a long, 2 b int"));
        check("1 a long", "1 a int", Some("1 a long"));
        check(
            "1 a decimal(5,2)",
            "1 a decimal(9,2)",
            Some("1 a decimal(9,2)"),
        );
        check("1 a binary", "1 a string", Some("1 a binary"));
        check(
            "1000000 dt date",
            "2 dt int",
            Some("2 dt_ int, 1000000 dt date"),
        );
    }

    #[test]
    fn changes_by_other_engines_are_kept() {
        check(
            "1 renamed int",
            "1 a int, 9 dropped int",
            Some("1 renamed int"),
        );
        check("1 B int", "1 a int, 2 b int", Some("1 B int, 2 b_ int"));
        let commented = json!({"fields": [{"id": 1, "name": "a", "required": true, "doc": "why", "type":
            {"type": "map", "key-id": 2, "key": "string", "value-id": 3, "value-required": false, "value":
                {"type": "list", "element-id": 4, "element-required": true, "element": "uuid"}}}]});
        assert_eq!(to_json(&parse(&commented).unwrap()), commented["fields"]);
    }

    #[test]
    fn other_changes_of_a_type_are_refused() {
        check("1 a string", "1 a binary", None);
        check("1 a int", "1 a double", None);
        check("1 a decimal(5,2)", "1 a decimal(9,3)", None);
    }
}
