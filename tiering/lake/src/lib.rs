//! Keeps the Parquet files of a topic as two Apache Iceberg tables, one of rows and one of errors. A third one, the
//! current table, can have the latest row of each key.
//!
//! A list of files defines a table, and one compare-and-swap in a [`Catalog`] changes it. The table also
//! stores how far each partition is listed ([`Progress`]), and the same commit updates that. So any broker
//! may commit, even twice or late, and each record is in the table once.
//!
//! # Where to start
//!
//! | operation | entry point |
//! |---|---|
//! | commit new rows | [`Lake::list_plan`], then `table/append.rs`, then `Table::commit` |
//! | update the current table, expire rows, merge small files, delete unused ones | [`TableMaintenance::run`] |
//! | convert the records again | [`Rebuild`] |
//! | continue in another catalogue, or in a copy of the archive | [`Table::register_again`] |
//! | erase rows, also from tables that are only folders | [`RowSearch::erase`] |
//!
//! `format` reads and writes Iceberg's files, in versions 2 and 3 of its specification. `rewrite` turns Parquet
//! files into other Parquet files. Neither performs IO.
//!
//! # Terms
//!
//! - A *plan* is a range of offsets that a partition's Raft group has agreed to turn into files. The plans of a
//!   partition are numbered.
//! - A plan is *listed* once a commit has added its files to the table.
//! - An *error* is a record that could not be converted to a row. A *redrive* tries to convert it again.
//! - An *engine* is another program that uses the table, such as Spark or Trino. The files and rows that it writes
//!   are *foreign*, and a table that it has committed to is *shared*.
//! - A file is *live* if the current snapshot has it, and *unused* if no snapshot has it.
//! - A *rewritten* file comes from a merge, redrive, rebuild, truncation or erasure, and not from a plan. Its name
//!   contains the table's *generation*, a counter that limits how long the file can be committed
//!   (`Version::generation`).
//! - A *note* is a small object that Klamm keeps in the archive, outside the table's folder.
#![forbid(unsafe_code)]
#![deny(clippy::let_underscore_must_use, clippy::unused_result_ok)]

mod lake;
mod table;

mod catalog;
mod committer;
mod current;
mod erasure;
mod error;
mod files;
mod folder;
mod format;
mod maintenance;
mod progress;
mod rebuild;
mod record_set;
mod revision;
mod rewrite;
mod version;

pub use catalog::{
    Catalog, CatalogClient, CatalogReply, CatalogRequest, ClientFuture, Glue, Rest, send_to_glue,
};
pub use committer::{CommitterAnswer, CommitterLink, LockGuard};
pub use current::{CurrentSettings, CurrentStatus};
pub use erasure::{FoundRows, KeyLocations, RowFilter, RowSearch};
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
