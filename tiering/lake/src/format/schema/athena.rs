//! The columns of a view in Athena, which refuses times with a zone or with microseconds there. Source: "Query
//! Iceberg table data" in Athena's guide.

use super::{Field, Kind};

/// The expressions that select all columns of the table with the alias `t`.
pub(crate) fn view_columns(columns: &[Field]) -> String {
    let select = |column: &Field| {
        let name = quoted(&column.name);
        match has_times(&column.kind) {
            true => format!("CAST(t.{name} AS {}) AS {name}", type_name(&column.kind)),
            false => format!("t.{name}"),
        }
    };
    Vec::from_iter(columns.iter().map(select)).join(", ")
}

fn has_times(kind: &Kind) -> bool {
    matches!(kind, Kind::Primitive(name) if name.starts_with("timestamp"))
        || kind.parts().iter().any(|part| has_times(&part.kind))
}

fn type_name(kind: &Kind) -> String {
    match kind {
        Kind::Primitive(_) => match kind.hive_name().as_str() {
            "string" => "varchar",
            "binary" => "varbinary",
            "float" => "real",
            same => same,
        }
        .to_owned(),
        Kind::Struct(fields) => {
            let fields = fields
                .iter()
                .map(|field| format!("{} {}", quoted(&field.name), type_name(&field.kind)));
            format!("row({})", Vec::from_iter(fields).join(", "))
        }
        Kind::List(element) => format!("array({})", type_name(&element.kind)),
        Kind::Map(entry) => format!(
            "map({}, {})",
            type_name(&entry[0].kind),
            type_name(&entry[1].kind)
        ),
    }
}

fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

#[test]
fn times_are_cast_at_any_depth() {
    let field = |name, kind| Field::new(0, name, false, Kind::primitive(kind));
    let nested = Kind::Struct(vec![field("at", "timestamptz"), field("by", "string")]);
    assert_eq!(
        view_columns(&[field("a\"b", "long"), Field::new(0, "seen", false, nested)]),
        r#"t."a""b", CAST(t."seen" AS row("at" timestamp, "by" varchar)) AS "seen""#
    );
}
