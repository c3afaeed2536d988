//! The rules by which rows belong to the same key of a current table, and the columns that exist for that table.
//!
//! `klamm-lake` derives the current table from the rows. This crate only makes sure that they have what it needs.

use klamm_decoding::{Column, ColumnKind};

/// The id of `kafka_key_json`, which has the key as [canonical JSON](klamm_decoding::canonical_key).
pub const DECODED_KEY_ID: i32 = 13;
/// The id of `cdc_op`, which has the operation of Debezium's event.
pub const OPERATION_ID: i32 = 14;
/// The id of `cdc_unchanged`. It is a JSON object with the names and ids of the columns whose values the event has left out.
pub const UNCHANGED_ID: i32 = 15;

/// The most columns in an identity.
const IDENTITY_COLUMNS_MAX: usize = 32;

/// How rows change the current table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CurrentRules {
    /// A row replaces the earlier one with the same identity.
    pub identity: Identity,
    /// Besides the rows with this marker, tombstones and Debezium's deletes remove their identity.
    pub delete_marker: Option<DeleteMarker>,
}

/// The values that tell the rows of a current table apart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Identity {
    /// The bytes of the record's key.
    Key,
    /// The column `kafka_key_json`.
    DecodedKey,
    /// The columns with these paths, such as `device.id`.
    Columns(Vec<String>),
}

/// The value of `klamm.table.delete.marker`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeleteMarker {
    /// The path of a column with text, whole numbers or booleans.
    pub column: String,
    /// The value that marks a delete.
    pub value: String,
}

/// A setting of the current table is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidCurrentRules {
    /// `klamm.table.identity` cannot be parsed.
    #[error(
        "klamm.table.identity must be up to {IDENTITY_COLUMNS_MAX} columns, separated by commas"
    )]
    Identity,
    /// `klamm.table.delete.marker` cannot be parsed.
    #[error("klamm.table.delete.marker must be COLUMN=VALUE, such as __deleted=true")]
    DeleteMarker,
    /// One of them names a column that the table lacks, or that has parts.
    #[error(
        "klamm.table.identity and klamm.table.delete.marker must name columns of the table in lower case, and no lists, maps \
         or structs column={0:?}"
    )]
    Column(String),
}

impl CurrentRules {
    /// Parses `klamm.table.identity` and `klamm.table.delete.marker`.
    pub fn parse(
        identity: &str,
        delete_marker: &str,
        decodes_keys: bool,
    ) -> Result<Self, InvalidCurrentRules> {
        let identity = match identity.trim() {
            "" if decodes_keys => Identity::DecodedKey,
            "" => Identity::Key,
            listed => {
                let columns =
                    Vec::from_iter(listed.split(',').map(|column| column.trim().to_owned()));
                if columns.len() > IDENTITY_COLUMNS_MAX || columns.iter().any(String::is_empty) {
                    return Err(InvalidCurrentRules::Identity);
                }
                Identity::Columns(columns)
            }
        };
        let delete_marker = match delete_marker.split_once('=') {
            None if delete_marker.trim().is_empty() => None,
            Some((column, value)) if !column.trim().is_empty() => Some(DeleteMarker {
                column: column.trim().to_owned(),
                value: value.trim().to_owned(),
            }),
            _ => return Err(InvalidCurrentRules::DeleteMarker),
        };
        Ok(Self {
            identity,
            delete_marker,
        })
    }

    /// The paths of the columns that the settings name.
    pub(crate) fn named_columns(&self) -> impl Iterator<Item = &String> {
        let identity = match &self.identity {
            Identity::Columns(columns) => &columns[..],
            Identity::Key | Identity::DecodedKey => &[],
        };
        identity
            .iter()
            .chain(self.delete_marker.iter().map(|marker| &marker.column))
    }
}

/// Adds a column of text with a fixed id. A field of the values may have taken its name.
pub(crate) fn add_text_column(columns: &mut Vec<Column>, id: i32, name: &str) {
    let mut name = name.to_owned();
    while columns.iter().any(|column| column.name == name) {
        name.push('_');
    }
    columns.push(Column::new(id, &name, ColumnKind::Text));
}

pub(crate) fn is_plain(kind: &ColumnKind) -> bool {
    !matches!(
        kind,
        ColumnKind::List(_) | ColumnKind::Map(_) | ColumnKind::Struct(_)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_name_columns_or_leave_the_key_as_identity() {
        let identity = |text, decodes_keys| {
            CurrentRules::parse(text, "", decodes_keys).map(|rules| rules.identity)
        };
        assert_eq!(identity("", false), Ok(Identity::Key));
        assert_eq!(identity(" ", true), Ok(Identity::DecodedKey));
        assert_eq!(
            identity("a, b.c", true),
            Ok(Identity::Columns(vec!["a".to_owned(), "b.c".to_owned()]))
        );
        assert_eq!(identity("a,,b", false), Err(InvalidCurrentRules::Identity));
        for wrong in ["__deleted", "=true"] {
            assert_eq!(
                CurrentRules::parse("", wrong, false),
                Err(InvalidCurrentRules::DeleteMarker)
            );
        }
    }
}
