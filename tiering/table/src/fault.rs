//! Reasons why a record cannot become a row of the table. Such a record is written to the error
//! files with its bytes.

use bytes::Bytes;
use klamm_decoding::{Column, ColumnKind, NotDecoded, Value};
use klamm_model::record_batch::RecordError;
use klamm_model::{Offset, Timestamp};

use crate::counts::LastError;

/// The reason why a record is an error. The text appears in the column `error_message`, so changing
/// it changes the files.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Fault {
    #[error("the batch cannot be read: {0}")]
    UnreadableBatch(#[from] RecordError),
    #[error("the key is not UTF-8")]
    KeyNotText,
    #[error("the record has no key, or no value in the columns of klamm.table.identity")]
    NoKey,
    #[error("the key cannot be decoded: {0}")]
    Key(NotDecoded),
    #[error(transparent)]
    Value(#[from] NotDecoded),
}

/// The limit for the reason in the status, which may quote a schema.
const MESSAGE_CHARACTERS_MAX: usize = 300;

/// The error code for a whole batch.
pub(crate) const UNREADABLE_BATCH: &str = "unreadable_batch";

impl Fault {
    /// The error as the status of a table shows it.
    pub(crate) fn as_last_error(&self, offset: Offset, timestamp: Timestamp) -> LastError {
        LastError {
            offset,
            timestamp,
            code: self.code().to_owned(),
            message: match self {
                // The reason may quote the value.
                Self::Value(NotDecoded::NotDecodable(_)) => {
                    "the value does not match its schema".to_owned()
                }
                Self::Key(NotDecoded::NotDecodable(_)) => {
                    "the key does not match its schema".to_owned()
                }
                _ => self
                    .to_string()
                    .chars()
                    .take(MESSAGE_CHARACTERS_MAX)
                    .collect(),
            },
        }
    }

    /// The text of the column `error_code`. Programs compare it, so it never changes.
    fn code(&self) -> &'static str {
        match self {
            Self::UnreadableBatch(_) => UNREADABLE_BATCH,
            Self::KeyNotText => "key_not_text",
            Self::NoKey => "no_key",
            Self::Key(_) => "key_not_decodable",
            Self::Value(NotDecoded::NoConnectSchema) => "no_connect_schema",
            Self::Value(NotDecoded::NoChangeEvent) => "no_change_event",
            Self::Value(NotDecoded::Truncation) => "truncate",
            Self::Value(NotDecoded::ValueNotText) => "value_not_text",
            Self::Value(NotDecoded::NotJson(_)) => "not_json",
            Self::Value(NotDecoded::NoSchemaId) => "no_schema_id",
            Self::Value(NotDecoded::UnknownSchema(_) | NotDecoded::UnknownInGlue(_)) => {
                "unknown_schema"
            }
            Self::Value(NotDecoded::UnusableSchema(_)) => "unusable_schema",
            Self::Value(NotDecoded::NotDecodable(_)) => "not_decodable",
        }
    }
}

/// The columns that follow the lineage columns in error rows.
pub(crate) fn columns() -> Vec<Column> {
    vec![
        Column::new(100, "kafka_value", ColumnKind::Binary),
        Column::new(101, "error_code", ColumnKind::Text).required(),
        Column::new(102, "error_message", ColumnKind::Text).required(),
        // More than 1 for an unreadable batch, which is one row with all its bytes.
        Column::new(103, "error_offsets", ColumnKind::BigInt).required(),
    ]
}

/// The values of [`columns`] for a fault.
pub(crate) fn values(fault: &Fault, value: Option<Bytes>, offsets: u64) -> Vec<Value> {
    vec![
        value.into(),
        Value::Bytes(Bytes::from_static(fault.code().as_bytes())),
        Value::Bytes(fault.to_string().into()),
        Value::BigInt(i64::try_from(offsets).expect("a batch has fewer offsets")),
    ]
}
