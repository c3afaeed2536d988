//! The archived objects of one partition.
//!
//! The partition's group agrees on the content of its archive ([`agreement`]), and [`next`] decides the leader's
//! next step. Before the leader changes anything, [`reconciling`] checks that archive and disks belong together.
//!
//! - [`copying`] writes an object.
//! - [`removing`] deletes expired objects, and [`deleting`] carries out DeleteRecords.
//! - [`revising`] replaces objects with smaller ones, for [`compaction`] and for erasures.
//! - [`cutting`] shortens the archive together with the log, for a `resync`.
//! - [`reading`] and [`lookup`] serve consumers.
//! - [`pressure`] handles disks that are nearly full.

pub(crate) mod agreement;
pub(crate) mod compaction;
pub(crate) mod copying;
pub mod cutting;
pub mod deleting;
pub mod lookup;
pub mod next;
pub mod pressure;
pub mod reading;
pub mod reconciling;
pub(crate) mod removing;
pub(crate) mod revising;
pub(crate) mod step_error;
