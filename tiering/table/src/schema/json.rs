//! The text format of table schemas, used by the group and by the archive's manifest.
//!
//! ```text
//! {"version": 2, "next_id": 1004, "rules": "lenient", "columns": [
//!     {"id": 1000, "name": "price", "type": "double"},
//!     {"id": 1001, "name": "tags", "type": {"list": {"id": 1002, "name": "element", "type": "text"}}}]}
//! ```

use std::fmt;

use klamm_schema::{Column, ColumnKind, RowRules};
use serde_json::{Value, json};

use super::{InvalidTableSchema, TableSchema};

/// Kinds without nested columns.
const PLAIN: &[(&str, ColumnKind)] = &[
    ("boolean", ColumnKind::Boolean),
    ("int", ColumnKind::Int),
    ("bigint", ColumnKind::BigInt),
    ("float", ColumnKind::Float),
    ("double", ColumnKind::Double),
    ("date", ColumnKind::Date),
    ("timestamp", ColumnKind::Timestamp),
    ("text", ColumnKind::Text),
    ("binary", ColumnKind::Binary),
];

/// Writes the format that [`TableSchema::parse`] reads.
impl fmt::Display for TableSchema {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let columns: Vec<_> = self.columns.iter().map(write_column).collect();
        let mut schema =
            json!({"version": self.version, "next_id": self.next_id, "columns": columns});
        if let Some(name) = self.rules.name() {
            schema["rules"] = name.into();
        }
        schema.fmt(f)
    }
}

impl TableSchema {
    /// Parses the output of [`Display`](fmt::Display).
    pub fn parse(text: &str) -> Result<Self, InvalidTableSchema> {
        let invalid = |reason: &str| InvalidTableSchema(reason.to_owned());
        let schema: Value =
            serde_json::from_str(text).map_err(|error| invalid(&error.to_string()))?;
        let version = schema["version"].as_u64();
        let next_id = schema["next_id"].as_i64();
        Ok(Self {
            version: version
                .and_then(|it| it.try_into().ok())
                .ok_or_else(|| invalid("version"))?,
            next_id: next_id
                .and_then(|it| it.try_into().ok())
                .ok_or_else(|| invalid("next_id"))?,
            columns: read_columns(&schema["columns"]).ok_or_else(|| invalid("columns"))?,
            rules: match &schema["rules"] {
                Value::Null => RowRules::default(),
                name => name
                    .as_str()
                    .and_then(RowRules::named)
                    .ok_or_else(|| invalid("rules"))?,
            },
        })
    }
}

fn write_column(column: &Column) -> Value {
    let mut written =
        json!({"id": column.id, "name": column.name, "type": write_kind(&column.kind)});
    if !column.is_nullable {
        written["required"] = true.into();
    }
    written
}

fn write_kind(kind: &ColumnKind) -> Value {
    match kind {
        ColumnKind::Decimal { precision, scale } => json!({"decimal": [precision, scale]}),
        ColumnKind::List(element) => json!({"list": write_column(element)}),
        ColumnKind::Map(entry) => json!({"map": write_column(entry)}),
        ColumnKind::Struct(fields) => {
            json!({"struct": fields.iter().map(write_column).collect::<Vec<_>>()})
        }
        plain => {
            let mut known = PLAIN.iter();
            let found = known.find(|(_, kind)| kind == plain);
            found.expect("payloads have no other kind").0.into()
        }
    }
}

fn read_columns(columns: &Value) -> Option<Vec<Column>> {
    columns.as_array()?.iter().map(read_column).collect()
}

fn read_column(column: &Value) -> Option<Column> {
    Some(Column {
        id: column["id"].as_i64()?.try_into().ok()?,
        name: column["name"].as_str()?.to_owned(),
        kind: read_kind(&column["type"])?,
        is_nullable: column["required"] != true,
    })
}

fn read_kind(kind: &Value) -> Option<ColumnKind> {
    if let Some(name) = kind.as_str() {
        let found = PLAIN.iter().find(|(known, _)| *known == name);
        return found.map(|(_, kind)| kind.clone());
    }
    let (name, parts) = kind.as_object()?.iter().next()?;
    Some(match &name[..] {
        "decimal" => ColumnKind::Decimal {
            precision: parts[0].as_u64().filter(|it| (1..=38).contains(it))? as u8,
            scale: parts[1]
                .as_u64()
                .filter(|it| Some(*it) <= parts[0].as_u64())? as u8,
        },
        "list" => ColumnKind::List(Box::new(read_column(parts)?)),
        "map" => {
            let entry = read_column(parts)?;
            let is_entry = matches!(&entry.kind, ColumnKind::Struct(fields) if fields.len() == 2);
            ColumnKind::Map(Box::new(is_entry.then_some(entry)?))
        }
        "struct" => ColumnKind::Struct(read_columns(parts).filter(|fields| !fields.is_empty())?),
        _ => return None,
    })
}
