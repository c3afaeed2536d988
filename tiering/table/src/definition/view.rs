//! The definition of a table with files in several places: one engine table for each place, and a
//! view over all of them.

use super::TableDefinition;
use super::place::TableLocation;
use super::projection::Projection;

/// The statements for Athena or Trino. `create` returns the statement for the table of one place,
/// given its name.
pub(super) fn over_places(
    table: &TableDefinition,
    create: impl Fn(&str, &TableLocation) -> String,
) -> String {
    if let [place] = &table.places[..] {
        return create(&table.name, place);
    }
    let names = (1..).map(|number| format!("{}_files_{number}", table.name));
    let places: Vec<_> = names.zip(&table.places).collect();
    let mut statements: Vec<_> = places
        .iter()
        .map(|(name, place)| create(name, place))
        .collect();
    let keys = common_keys(&table.places);
    let selects = places.iter().map(|(name, place)| {
        let columns = table.columns.iter().map(|column| quote(&column.name));
        let keys = keys.iter().map(|(key, kind)| select_key(place, key, kind));
        let columns: Vec<_> = columns.chain(keys).collect();
        format!("SELECT {} FROM {}", columns.join(", "), quote(name))
    });
    let selects: Vec<_> = selects.collect();
    statements.push(format!(
        "CREATE OR REPLACE VIEW {} AS\n{};\n",
        quote(&table.name),
        selects.join("\nUNION ALL\n")
    ));
    statements.join("\n")
}

/// The keys of all places with their types. The type is text where places disagree.
fn common_keys(places: &[TableLocation]) -> Vec<(String, &'static str)> {
    let mut keys: Vec<(String, &'static str)> = Vec::new();
    for (name, key) in places.iter().flat_map(TableLocation::projections) {
        let kind = type_of(&key);
        match keys.iter_mut().find(|(known, _)| known == name) {
            Some((_, known)) if *known != kind => *known = "varchar",
            Some(_) => {}
            None => keys.push((name.to_owned(), kind)),
        }
    }
    keys
}

fn select_key(place: &TableLocation, name: &str, kind: &str) -> String {
    let key = place.projections().find(|(known, _)| *known == name);
    match key {
        Some((_, key)) if type_of(&key) == kind => quote(name),
        Some(_) => format!("CAST({0} AS {kind}) AS {0}", quote(name)),
        None => format!("CAST(NULL AS {kind}) AS {}", quote(name)),
    }
}

fn type_of(key: &Projection) -> &'static str {
    match key {
        Projection::Integer { .. } => "integer",
        Projection::Date { .. } | Projection::Injected => "varchar",
    }
}

fn quote(name: &str) -> String {
    format!("\"{name}\"")
}
