//! Keeps the Parquet files of a topic as two Apache Iceberg tables, one of rows and one of errors.
//!
//! A list of files defines a table, and one compare-and-swap in a [`Catalog`] changes it. The table also
//! stores how far each partition is listed ([`Progress`]), and the same commit updates that. So any broker
//! may commit, even twice or late, and each record is in the table once.
//!
//! Start with [`Lake`], then [`Table`]. A [`TableMaintenance`] merges small files and deletes unused ones,
//! a [`Rebuild`] makes rows again,
//! and a [`RowSearch`] erases rows, also from tables that are only folders.
//! `format` has Iceberg's files, versions 2 and 3 of its specification, and `rewrite` turns Parquet files into
//! other Parquet files. Both perform no IO.
#![forbid(unsafe_code)]

mod lake;
mod table;

mod catalog;
mod committer;
mod erasure;
mod error;
mod files;
mod folder;
mod format;
mod maintenance;
mod progress;
mod rebuild;
mod rewrite;
mod version;

pub use catalog::{Catalog, CatalogClient, CatalogReply, CatalogRequest, ClientFuture, Glue, Rest};
pub use committer::{CommitterAnswer, CommitterLink, LockGuard};
pub use erasure::{FoundRows, RowFilter, RowSearch};
pub use error::LakeError;
pub use files::Host;
pub use folder::{Side, data_prefix, folder_of};
pub use format::data_file::{DataFile, NewFile};
pub use lake::{Lake, LakeConfig};
pub use maintenance::{MaintenanceReport, MaintenanceSettings, TableMaintenance};
pub use progress::Progress;
pub use rebuild::{
    BuildOrder, BuildOutput, OffsetSummary, PartitionOutcome, Rebuild, RebuildOptions,
    RebuildOutcome,
};
pub use rewrite::RecordId;
pub use table::{Deletes, Registration, Table};
pub use version::{LiveFile, Version};
