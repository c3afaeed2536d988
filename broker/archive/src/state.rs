//! The state that the archive keeps in memory, and the bookkeeping of its tasks.
//!
//! [`Archiver`] has the state of the broker, [`OpenArchive`] the store, and [`ArchivedPartition`] the state of one
//! partition. The types are apart from the code that acts on them, so that this layer imports none of that code.

pub(crate) mod archiver;
mod bill;
pub mod completeness;
pub(crate) mod disk_pressure;
pub mod job;
pub(crate) mod local_state;
mod open_archive;
pub(crate) mod table_progress;
pub(crate) mod table_state;
pub(crate) mod task_runner;
pub(crate) mod task_status;

pub use self::archiver::{Archiver, ListTrouble};
pub(crate) use self::local_state::ArchivedPartition;
pub use self::open_archive::OpenArchive;
