//! The decisions of mirrors, which follow the topics of another cluster with the same offsets. Pure.
//!
//! - [`following`] decides which of the source's batches continue a log.
//! - [`promotion`] decides whether topics can change sides, from the [`report`]s of their leaders.
//! - [`forcing`] tells what a promotion without the source would lose.
//! - [`fence`] has the settings that close a source to its producers.
//! - [`handover`] decides when the offsets of a group are copied, and when it moves.
//! - [`copying`] selects the settings that are copied, and [`acls`] the permissions.
//! - [`comparison`] finds differences between the two sides.
//! - [`shared_prefix`] finds what a `resync` need not save, and [`resync`] decides whether it can keep that.
//! - [`translation`] maps the offsets of records that have gone back with new ones.
//! - [`check`] tells what a move from a cluster would change.
//!
//! Not here: connections, which are in `klamm-mirror-client`, and the tasks that act, which are in the broker.
#![forbid(unsafe_code)]

pub mod acls;
pub mod check;
pub mod comparison;
pub mod copying;
mod definition;
pub mod fence;
pub mod following;
pub mod forcing;
pub mod handover;
mod progress;
pub mod promotion;
pub mod report;
pub mod resync;
pub mod shared_prefix;
pub mod status;
#[cfg(test)]
mod testing;
pub mod translation;
pub mod uncopied;

pub use definition::{Definition, Selector, check_name};
pub use progress::{Progress, WriterTracker};
pub use report::Query;

/// The first few names, for a sentence.
pub fn first_names(names: impl IntoIterator<Item = impl std::fmt::Display>) -> String {
    const SHOWN: usize = 5;
    klamm_model::wording::short_list(names, SHOWN)
}
