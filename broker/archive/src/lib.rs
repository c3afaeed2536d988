//! The archive: leaders copy records into object storage, retention deletes them there, and
//! consumers read them.
//!
//! All partitions share one object store, which the [`Archiver`] opens when the first of them needs it. The modules
//! are in layers, and each uses only the rows below it:
//!
//! | module | job |
//! |---|---|
//! | [`worker`], `admin` | starts the tasks that are due; [`erasure`], [`verification`] and [`status`] |
//! | [`table`] | writes the records as Parquet files, and commits them to Iceberg tables |
//! | `objects` | writes, reads, replaces and deletes a partition's archived objects |
//! | `store` | opens the object store, and checks that it belongs to this cluster |
//! | `state` | the state in memory, for the broker and for each partition |
//! | `clients` | the schema registry, HTTP and buckets |
//!
//! The store's futures run on low-priority threads of their own. The data plane only waits for
//! their results, and never for long.
#![forbid(unsafe_code)]
#![deny(clippy::let_underscore_must_use, clippy::unused_result_ok)]

mod admin;
mod clients;
mod objects;
mod state;
mod store;
pub mod table;
pub mod worker;

// Other crates use these modules without their layers. Code in this crate names the layer.
pub use self::admin::{erasure, status, verification};
pub use self::clients::blocking_schemas::RegistrySchemas;
pub use self::clients::bucket::{BucketOpener, OpeningBucket};
pub use self::clients::glue::{GlueError, GlueSchemas};
pub use self::clients::http_client;
pub use self::objects::{cutting, deleting, lookup, next, pressure, reading, reconciling};
pub use self::state::{Archiver, ListTrouble, OpenArchive, completeness, job};
pub use self::store::{location, opening};

/// The folders in the first log directory that hold only copies of what the archive has.
pub const TEMPORARY_DIRECTORIES: [&str; 2] = [opening::CACHE_DIRECTORY, verification::DIRECTORY];
