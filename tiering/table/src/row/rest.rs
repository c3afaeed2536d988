//! Counts the fields of JSON values that go to a column `_rest`, because the schema lacks them or gives them another type.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use klamm_decoding::{Column, ColumnKind, RawJson, Source, Value};

/// Further fields are not counted. Their names are then probably data.
const FIELDS_MAX: usize = 100;
/// Longer paths are cut.
const PATH_BYTES_MAX: usize = 100;

/// How many values of each field have gone to `_rest`, by paths such as `device.site`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RestFields(BTreeMap<String, u64>);

impl RestFields {
    /// Adds other counts to these.
    pub fn add(&mut self, more: &Self) {
        for (path, count) in &more.0 {
            self.count(path, *count);
        }
    }

    /// The paths and counts, the most frequent first.
    pub fn by_frequency(&self) -> Vec<(&str, u64)> {
        let mut fields = Vec::from_iter(self.0.iter().map(|(path, count)| (path.as_str(), *count)));
        fields.sort_by_key(|(_, count)| Reverse(*count));
        fields
    }

    pub(super) fn count_row(&mut self, columns: &[Column], values: &[Value]) {
        self.count_fields(columns, values, &mut String::new());
    }

    /// `path` names the struct that has these columns, and ends with a dot unless it is empty.
    fn count_fields(&mut self, columns: &[Column], values: &[Value], path: &mut String) {
        let start = path.len();
        for (column, value) in columns.iter().zip(values) {
            match (&column.source, value) {
                (Source::Rest, Value::Bytes(rest)) => {
                    let rest = str::from_utf8(rest)
                        .ok()
                        .and_then(|text| RawJson::parse(text).ok());
                    for (name, _) in rest.into_iter().flat_map(RawJson::entries) {
                        path.push_str(&name.text().unwrap_or_default());
                        self.count(path, 1);
                        path.truncate(start);
                    }
                }
                (Source::Field(name), Value::Struct(_) | Value::List(_)) => {
                    path.push_str(name);
                    path.push('.');
                    self.count_within(&column.kind, value, path);
                    path.truncate(start);
                }
                _ => {}
            }
        }
    }

    fn count_within(&mut self, kind: &ColumnKind, value: &Value, path: &mut String) {
        match (kind, value) {
            (ColumnKind::Struct(columns), Value::Struct(values)) => {
                self.count_fields(columns, values, path)
            }
            (ColumnKind::List(element), Value::List(values)) => {
                for value in values {
                    self.count_within(&element.kind, value, path);
                }
            }
            _ => {}
        }
    }

    fn count(&mut self, path: &str, more: u64) {
        let path = &path[..path.floor_char_boundary(PATH_BYTES_MAX)];
        if let Some(count) = self.0.get_mut(path) {
            *count += more;
        } else if self.0.len() < FIELDS_MAX {
            self.0.insert(path.to_owned(), more);
        }
    }
}

/// Whether one of these columns, or one within them, is a `_rest`.
pub(super) fn is_among(columns: &[Column]) -> bool {
    columns.iter().any(|column| match &column.kind {
        ColumnKind::Struct(fields) => is_among(fields),
        ColumnKind::List(element) => is_among(std::slice::from_ref(element)),
        _ => column.source == Source::Rest,
    })
}
