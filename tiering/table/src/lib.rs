//! Writes archived records as Parquet tables that Athena, Trino and DuckDB can query.
//!
//! A [`TableBuilder`] takes the batches of one [`TablePlan`] in order and returns finished files
//! with their keys in the archive. There are files for rows and files for records that could not
//! become rows, which contain the records' bytes. The [`Audit`] accounts for every offset of the
//! plan.
//!
//! ```
//! # use klamm_table::{SchemaChanged, SchemaWanted, TableBuilder, TableConfig, TableFiles, TablePlan};
//! # use klamm_table::{RegisteredSchema};
//! # use klamm_model::RecordBatch;
//! fn carry_out(
//!     plan: TablePlan,
//!     batches: &[RecordBatch],
//!     ask_registry: impl Fn(SchemaWanted) -> Option<RegisteredSchema>,
//! ) -> Result<TableFiles, SchemaChanged> {
//!     let mut builder = TableBuilder::new(plan, TableConfig::default());
//!     for batch in batches {
//!         while let Err(wanted) = builder.add(batch) {
//!             builder.learn(wanted, ask_registry(wanted).as_ref());
//!         }
//!     }
//!     builder.finish()
//! }
//! ```
//! [`redrive()`] tries to convert errors again.
//!
//! The caller writes each [`TableFile`] under its key unless the key exists. [`SchemaChanged`]
//! means that typed values need other columns: the group first agrees on them, and a new plan for
//! the same offsets then makes the files.
//!
//! The same plan and the same batches always produce the same bytes, so that a broker that repeats
//! the work of another one writes the same objects. For this reason nothing in this crate reads a
//! clock or performs IO.
#![forbid(unsafe_code)]
#![deny(clippy::let_underscore_must_use, clippy::unused_result_ok)]

mod builder;

mod audit;
mod checksum;
mod column;
mod config;
mod counts;
mod current;
mod definition;
mod error_row;
mod fault;
mod file;
mod files;
mod firehose;
mod folder_files;
mod format;
mod layout;
mod leaf;
mod lineage;
mod partitioning;
mod plan;
mod plan_note;
mod prefix;
mod proposal;
#[cfg(test)]
mod read_back;
mod redrive;
mod row;
mod row_folder;
mod schema;
mod shared_prefix;

pub use audit::Audit;
pub use builder::{SchemaChanged, TableBuilder, TableFiles};
pub use checksum::is_whole;
pub use config::{KeyFormat, TableConfig, ValueFormat};
pub use counts::{LastError, TableCounts};
pub use current::{
    CurrentRules, DECODED_KEY_ID, DeleteMarker, Identity, InvalidCurrentRules, OPERATION_ID,
    UNCHANGED_ID,
};
pub use definition::{
    AthenaTable, Engine, IcebergDefinition, NoDefinition, TableDefinition, table_name,
    unique_table_name,
};
pub use file::{NO_NANS_NOTE, TableFile, encoding, seal};
pub use firehose::{FirehoseImport, NotFirehose};
pub use klamm_decoding::{
    Edition, InvalidJsonSchema, JsonSchema, Reference, RegisteredSchema, Relation, RowChange,
    RowRules, SchemaId, SchemaKind,
};
pub use layout::{TableFileName, day_of, hour_of};
pub use partitioning::{DAY_ID, InvalidPartitioning, PartitionScheme, PartitionValue};
pub use plan::TablePlan;
pub use plan_note::PlanNote;
pub use prefix::{InvalidPrefix, Prefix};
pub use proposal::{Evolution, Proposal, Purpose};
pub use redrive::{NotRedriven, Redriven, offsets_of, redrive};
pub use row::{RestFields, SchemaWanted};
pub use schema::{FieldColumns, InvalidTableSchema, TableSchema};
pub use shared_prefix::{FileOwner, OwnPlaces};
