//! Writes an archived topic's records as a table: Parquet files for query engines.
//!
//! [`scheduling`] decides when rows are written, and [`writing`] has the steps.
//!
//! As with the archive, the group first agrees on the content of the next files, which determines
//! their keys and bytes ([`files`]). Records that are no longer on the disk are read from the
//! archive ([`records`]), so a table that is enabled late also contains older records. All
//! partitions of a topic share the columns for typed values ([`columns`]).
//!
//! The files of an [`iceberg`] table are also committed there before a plan is complete. [`maintenance`] merges
//! them, and registers tables in catalogues.

mod agreeing;
mod columns;
pub mod counts;
pub mod cut_plans;
mod definition;
mod earlier;
mod error;
mod files;
mod first_file;
pub mod iceberg;
pub(crate) mod in_place;
pub(crate) mod maintenance;
mod occupied;
pub mod orphans;
pub(crate) mod places;
mod plans;
pub mod proposing;
mod records;
pub mod redriving;
mod scheduling;
mod schemas;
mod settings;
mod writing;

pub use self::definition::{DefinitionRequest, definition};
pub use self::error::TableError;
pub use self::places::record as record_prefixes;
pub(super) use self::plans::{FILE_BYTES_MAX, plans_of};
pub use self::plans::{Plans, plans};
pub(super) use self::records::batches;
pub(super) use self::scheduling::start_when_due;
pub use self::settings::TABLE_CHECKS;
pub use crate::clients::registry::{BuiltInRegistry, Registry};
