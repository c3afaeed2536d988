//! One partition's Raft replica. It determines which replica leads, the order of the entries, and
//! how much of the log a majority has. Pure: it performs no IO, and knows neither clocks nor random
//! numbers. It receives [`Event`]s and returns [`Effect`]s.
//!
//! It does *not* contain the log. Record bytes only pass through, from [`Event::Propose`] to
//! [`Effect::Append`]. It keeps a table of terms and two watermarks. raft-rs sees only headers
//! (index, term), and only the module `consensus` uses raft-rs.
//!
//! Start with [`Replica`], which states the invariants.
#![forbid(unsafe_code)]

mod archives;
mod configurations;
mod consensus;
mod early_election;
mod effect;
mod election;
mod envelope;
mod event;
pub mod frame;
mod inbox;
mod log_progress;
mod log_starts;
mod members;
mod outbox;
mod patience;
mod persistence;
mod position;
mod recovery;
mod replica;
mod restored;
mod sleep;
mod terms;
mod unclean;
mod write_queue;

pub use effect::{Effect, JournalTicket};
pub use envelope::{Configuration, EntryId, Envelope, PeerMessage};
pub use event::{Event, VisibleWhen};
pub use log_starts::LogStart;
pub use members::{Members, MembersError};
pub use position::Position;
pub use recovery::SyncedLog;
pub use replica::{Replica, ReplicaSettings};
pub use restored::{RestoreError, RestoredState};
pub use unclean::{ForcedRecords, LogFate, UncleanElection};

/// A replica's number within its group; never 0. Each assignment of a partition to a log directory
/// gets a new number, so that an empty disk is never mistaken for the replica that it once held.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReplicaId(std::num::NonZeroU64);

impl ReplicaId {
    /// `None` for 0, which means "no replica" in Raft.
    pub const fn new(id: u64) -> Option<Self> {
        match std::num::NonZeroU64::new(id) {
            Some(id) => Some(Self(id)),
            None => None,
        }
    }

    /// The number.
    pub const fn get(self) -> u64 {
        self.0.get()
    }
}
