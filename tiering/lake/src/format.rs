//! The files of an Iceberg table: bytes in, bytes out. Source: "Iceberg Table Spec", versions 2 and 3.
//!
//! ```text
//! metadata (JSON) ─► snapshot ─► manifest list (Avro) ─► manifests (Avro) ─► data files (Parquet)
//! ```
//!
//! Each JSON object has one type that knows its fields: [`metadata::Document`], [`schema::Schema`],
//! [`partition::PartitionSpec`], [`snapshot::Snapshot`] and [`name_mapping::NameMapping`].

mod avro;
pub(crate) mod data_file;
pub(crate) mod deletion_vector;
pub(crate) mod manifest;
pub(crate) mod manifest_list;
pub(crate) mod metadata;
pub(crate) mod metrics;
pub(crate) mod name_mapping;
pub(crate) mod partition;
pub(crate) mod position_deletes;
pub(crate) mod puffin;
pub(crate) mod schema;
pub(crate) mod snapshot;
pub(crate) mod value;
