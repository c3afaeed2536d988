//! Parses Avro, Protobuf and JSON schemas, and decodes values with them. Pure.
//!
//! - For tables, a [`ParsedSchema`] gives a [`ValueType`], which has [`Column`]s and decodes bytes
//!   into their [`Value`]s, by the [`RowRules`] of the table.
//! - An [`Envelope`] takes the changed row out of one of Debezium's events.
//! - For searches, a [`Decoder`] shows single values as JSON.
//!
//! Not here: requests to a schema registry, Parquet, and the columns that a table has collected.
#![forbid(unsafe_code)]

mod decoder;
mod value_type;

mod avro;
mod connect;
mod debezium;
mod json;
mod protobuf;

mod canonical_key;
mod column;
mod earlier;
mod error;
mod frame;
mod json_text;
mod rules;
mod scalar;
mod value;

pub use canonical_key::canonical_key;
pub use column::{Column, ColumnKind, Source};
pub use connect::ConnectValue;
pub use debezium::{Envelope, RowChange};
pub use decoder::{DecodedValue, Decoder, FramedValue, SchemaKind};
pub use earlier::{EarlierColumns, earlier_name, is_variant_of};
pub use error::NotDecoded;
pub use frame::{Frame, SchemaId};
pub use json::{
    COLUMN_NAME, COLUMN_TYPE, DOTS_AS_UNDERSCORES, IGNORE_CASE, RawJson, RawKind, TIME_UNIT,
    check_json,
};
pub use protobuf::COMMON_FILES;
pub use rules::{Edition, RowRules};
pub use scalar::SHOWN_MICROS;
pub use value::Value;
pub use value_type::{
    InvalidJsonSchema, JsonSchema, ParsedSchema, Reference, RegisteredSchema, Relation, ValueType,
};
