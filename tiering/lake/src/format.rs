//! The files of an Iceberg table: bytes in, bytes out. Source: "Iceberg Table Spec", versions 2 and 3.
//!
//! ```text
//! metadata (JSON) ─► snapshot ─► manifest list (Avro) ─► manifests (Avro) ─► data files (Parquet)
//! ```

mod avro;
pub(crate) mod data_file;
pub(crate) mod deletion_vector;
pub(crate) mod manifest;
pub(crate) mod manifest_list;
pub(crate) mod metadata;
pub(crate) mod metrics;
pub(crate) mod partition;
pub(crate) mod schema;
pub(crate) mod snapshot;
pub(crate) mod value;
