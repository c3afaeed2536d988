//! The definition for DuckDB, a view that reads the files directly.

use super::place::TableLocation;
use super::projection::Projection;
use super::{TableDefinition, comment, text};
use crate::prefix::{Folder, FolderPart, HIVE_NULL, KeyKind};

pub(super) fn ddl(table: &TableDefinition) -> String {
    // Naming the column of file names needs DuckDB 1.1, so it keeps its default unless that is taken.
    let file = match table.columns.iter().any(|column| column.name == "filename") {
        true => FileNameColumn {
            option: "'klamm file'",
            name: "\"klamm file\"",
        },
        false => FileNameColumn {
            option: "true",
            name: "filename",
        },
    };
    let selects = table.places.iter().map(|place| select(place, file));
    let selects: Vec<_> = selects.collect();
    // `COMMENT ON` would fail for a column that no file has yet.
    let comments = table.columns.iter().filter_map(|column| {
        comment::of(column).map(|comment| format!("-- {}: {comment}\n", column.name))
    });
    let comments: String = comments.collect();
    format!(
        "CREATE OR REPLACE VIEW \"{}\" AS\n{comments}{};\n",
        table.name,
        selects.join("\nUNION ALL BY NAME\n"),
    )
}

/// The column in which DuckDB returns the name of each row's file.
#[derive(Clone, Copy)]
struct FileNameColumn {
    /// The value of the option `filename` of `read_parquet`.
    option: &'static str,
    /// The column's name in a query.
    name: &'static str,
}

fn select(place: &TableLocation, file_column: FileNameColumn) -> String {
    let FileNameColumn { option, name: file } = file_column;
    let files = text(&place.glob());
    // Files of older schemas have fewer columns.
    let read = |keys: &str| format!("read_parquet({files}, {keys}, union_by_name = true)");
    if place.is_flat() {
        return format!("SELECT * FROM {}", read("hive_partitioning = false"));
    }
    if place.is_hive_style() {
        let keys = place.projections();
        let types = keys.map(|(name, key)| format!("{}: {}", text(name), key_type(&key)));
        let types = types.collect::<Vec<_>>().join(", ");
        let keys = format!("hive_partitioning = true, hive_types = {{{types}}}");
        return format!("SELECT * FROM {}", read(&keys));
    }
    let keys: Vec<_> = from_names(place, file).collect();
    format!(
        "SELECT * EXCLUDE ({file}), {} FROM {}",
        keys.join(", "),
        read(&format!("hive_partitioning = false, filename = {option}"))
    )
}

/// The columns of folders that are not all named `name=value`, extracted from file names.
fn from_names(place: &TableLocation, file: &str) -> impl Iterator<Item = String> {
    let folders = place.folders().iter().map(pattern_of);
    let folders: String = folders.map(|folder| format!("/{folder}")).collect();
    let rest = "/[^/]*".repeat(1 + place.levels_without_columns());
    let pattern = text(&format!("{folders}{rest}$"));
    place
        .projections()
        .zip(1..)
        .map(move |((name, projection), group)| {
            let value = format!("regexp_extract({file}, {pattern}, {group})");
            let value = match projection {
                Projection::Injected => format!("nullif(url_decode({value}), {})", text(HIVE_NULL)),
                _ => value,
            };
            match key_type(&projection) {
                "VARCHAR" => format!("{value} AS \"{name}\""),
                kind => format!("CAST({value} AS {kind}) AS \"{name}\""),
            }
        })
}

/// A regular expression for a folder, with a group for each column.
fn pattern_of(folder: &Folder) -> String {
    let parts = folder.0.iter().map(|part| match part {
        FolderPart::Text(text) => escape(text),
        FolderPart::Key(key) => match &key.kind {
            KeyKind::Date { pattern, .. } => {
                let levels = 1 + pattern.matches('/').count();
                format!("({})", vec!["[^/]*"; levels].join("/"))
            }
            KeyKind::Number(unit) => match unit.digits() {
                Some(digits) => format!("([0-9]{{{digits}}})"),
                None => "([0-9]+)".to_owned(),
            },
            KeyKind::Field => "([^/]*)".to_owned(),
        },
    });
    parts.collect()
}

/// Escapes text for a regular expression.
fn escape(text: &str) -> String {
    let mut escaped = String::new();
    for character in text.chars() {
        if character.is_ascii_punctuation() && character != '_' {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}

fn key_type(key: &Projection) -> &'static str {
    match key {
        Projection::Date { format, .. } if format == "yyyy-MM-dd" => "DATE",
        Projection::Integer { .. } => "INTEGER",
        Projection::Date { .. } | Projection::Injected => "VARCHAR",
    }
}
