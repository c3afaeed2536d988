//! The binary format of messages and entries between brokers.
//!
//! ```text
//! format 1 B, kind 1 B, flags 1 B, from 8 B, to 8 B, term 4 B, visible 8 B,
//! fields of the kind,
//! append: count 4 B, then each entry: 0 and its record batch,
//!                                     1, term 4 B, offset 8 B: a no-op,
//!                                     2, term 4 B, offset 8 B, length 4 B, bytes: a membership,
//!                                     3 and its record batch, the first one of a segment,
//!                                     4 and its record batch, not the first one of a segment,
//!                                     5, term 4 B, offset 8 B, length 4 B, bytes: an archive state,
//!                                     6, term 4 B, offset 8 B, a log start offset 8 B
//! ```
//!
//! Format 1 lacks the entry kinds 3 and 4: each replica then decides on its own where segments
//! begin. Format 3 adds kind 5, and later kind 6. A broker that does not know a kind refuses the
//! message, so a leader proposes such entries only when `klamm.version` allows them.
//!
//! Numbers are big-endian, as everywhere in Kafka's protocol. Batches are sent as they are in the
//! log: they contain their own length, offset and term, and their checksums are verified. Their
//! bytes are copied neither when sending nor when receiving.

mod decode;
mod encode;

use klamm_model::archive::MalformedArchiveState;
use klamm_model::record_batch::BatchError;

use crate::MembersError;

pub use decode::decode;
pub use encode::{Sink, encode, size_bytes};

/// The version of the message format. Brokers agree on one when they connect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Entries without placement.
    One,
    /// Adds whether an entry begins a segment ([`Placement`](klamm_model::raft::Placement)).
    Two,
    /// Adds archive states.
    Three,
}

impl Format {
    fn number(self) -> u8 {
        match self {
            Self::One => 1,
            Self::Two => 2,
            Self::Three => 3,
        }
    }
}

/// Kinds of messages.
mod kind {
    pub(super) const VOTE_REQUEST: u8 = 1;
    pub(super) const VOTE_RESPONSE: u8 = 2;
    pub(super) const APPEND: u8 = 3;
    pub(super) const ACCEPTED: u8 = 4;
    pub(super) const WRITTEN: u8 = 5;
    pub(super) const REJECTED: u8 = 6;
    pub(super) const HEARTBEAT: u8 = 7;
    pub(super) const HEARTBEAT_RESPONSE: u8 = 8;
    pub(super) const TIMEOUT_NOW: u8 = 9;
    pub(super) const RECOVERING: u8 = 10;
    pub(super) const CATCH_UP_TO: u8 = 11;
    pub(super) const HOLDS: u8 = 12;
    pub(super) const TAKE_COPY: u8 = 13;
}

/// Flags of a message. Their meaning depends on its kind.
mod flag {
    pub(super) const PRE: u8 = 1;
    pub(super) const TRANSFER: u8 = 2;
    pub(super) const GRANTED: u8 = 4;
    pub(super) const FLUSH: u8 = 8;
    pub(super) const SLEEP: u8 = 16;
}

/// Kinds of entries in an append.
mod entry {
    pub(super) const RECORDS: u8 = 0;
    pub(super) const NOOP: u8 = 1;
    pub(super) const MEMBERSHIP: u8 = 2;
    pub(super) const BEGINS: u8 = 3;
    pub(super) const CONTINUES: u8 = 4;
    pub(super) const ARCHIVE: u8 = 5;
    pub(super) const LOG_START: u8 = 6;
}

/// Why bytes from another broker are not a valid message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    /// The message is incomplete.
    #[error("the message is incomplete")]
    Truncated,
    /// The message is followed by other bytes.
    #[error("{0} bytes follow the message")]
    Trailing(usize),
    /// This broker does not support the format.
    #[error("unknown message format format={0}")]
    Format(u8),
    /// This broker does not know the kind of message or entry.
    #[error("unknown kind kind={0}")]
    Kind(u8),
    /// A number that is out of range for a replica, term, index or offset.
    #[error("number out of range field={0}")]
    Number(&'static str),
    /// A record batch is damaged.
    #[error(transparent)]
    Batch(#[from] BatchError),
    /// The members of a group are malformed.
    #[error(transparent)]
    Members(#[from] MembersError),
    /// The archive state is malformed.
    #[error(transparent)]
    Archive(#[from] MalformedArchiveState),
}
