//! The archive: leaders copy records into object storage, retention deletes them there, and
//! consumers read them.
//!
//! All partitions share one object store ([`Archiver`]), which is opened when the first of them
//! needs it. The content of a partition's archive is agreed on in the partition's group
//! ([`agreement`]). [`next`] decides the leader's next step, and [`worker`] takes it: [`copying`]
//! writes an object, [`table`] writes the same records as Parquet, [`removing`] deletes expired
//! objects. [`compaction`] and [`erasure`] replace objects with smaller ones. [`reading`] and [`lookup`] serve
//! consumers, and [`pressure`] handles disks that are nearly full. [`location`] and [`reconciling`] check that
//! archive and disks belong together.
//!
//! The store's futures run on low-priority threads of their own. The data plane only waits for
//! their results, and never for long.
#![forbid(unsafe_code)]

mod agreement;
mod archiver;
mod bill;
mod bucket;
mod compaction;
pub mod completeness;
mod connecting;
mod copying;
mod counting_store;
pub mod deleting;
mod disk_pressure;
pub mod erasure;
pub mod http_client;
pub mod job;
pub(crate) mod local_state;
pub mod location;
pub mod lookup;
pub mod next;
mod open_archive;
mod open_error;
pub mod opening;
pub mod pressure;
pub mod reading;
pub mod reconciling;
mod registry;
mod removing;
mod revising;
pub mod status;
mod step_error;
pub mod table;
mod table_progress;
mod table_state;
mod task_runner;
pub(crate) mod task_status;
pub mod verification;
pub mod worker;

pub use self::archiver::Archiver;
pub use self::bucket::{BucketOpener, OpeningBucket};
pub use self::open_archive::OpenArchive;

/// The folders in the first log directory that hold only copies of what the archive has.
pub const TEMPORARY_DIRECTORIES: [&str; 2] = [opening::CACHE_DIRECTORY, verification::DIRECTORY];
