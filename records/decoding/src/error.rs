//! Reasons why a value cannot be decoded.

use crate::frame::SchemaId;

/// The reason why a schema cannot be used, or why a value does not fit it. Tables store the text,
/// so changing it changes their files.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotDecoded {
    /// The value has to be text.
    #[error("the value is not UTF-8")]
    ValueNotText,
    /// The value has to be JSON.
    #[error("the value is not JSON: {0}")]
    NotJson(String),
    /// The record does not name a schema.
    #[error("the value has no id of a schema before it")]
    NoSchemaId,
    /// The registry does not know the id.
    #[error("the registry has no schema of the id {0}")]
    UnknownSchema(SchemaId),
    /// Glue does not know the id, or the broker may not ask it.
    #[error(
        "AWS Glue has no schema version {0} in this account and region, or klamm.schema.glue.enable is false"
    )]
    UnknownInGlue(SchemaId),
    /// The schema is invalid or too large.
    #[error("the schema cannot be used: {0}")]
    UnusableSchema(String),
    /// The value does not match its schema.
    #[error("the value is not what its schema says: {0}")]
    NotDecodable(String),
    /// The value is JSON, but does not have its schema with it.
    #[error(
        "the value is not an object with a schema and a payload: set schemas.enable=true for Kafka Connect's converter"
    )]
    NoConnectSchema,
    /// The value has to be one of Debezium's events for a row.
    #[error("the value is not a Debezium event that creates, updates or deletes a row")]
    NoChangeEvent,
    /// Debezium's event for `TRUNCATE`.
    #[error("the source table was truncated, which removes no rows here")]
    Truncation,
}

impl NotDecoded {
    /// The reason for an id that its registry does not know.
    pub fn of_unknown(id: SchemaId) -> Self {
        match id.is_in_glue() {
            true => Self::UnknownInGlue(id),
            false => Self::UnknownSchema(id),
        }
    }
}
