//! Holds back the messages of an election until this replica's own vote is durable.
//!
//! A candidate asks for votes while its journal is being synced. If it asked afterwards, slow disks would split almost every
//! vote: the others would reach their election timeouts during that fsync, and stand in the same term.
//!
//! | message | why it waits |
//! |---|---|
//! | a granted vote | raft-rs counts a candidate's own vote at once. After a crash, the candidate could vote for a rival in the same term, so it must not win yet. |
//! | a request for a pre-vote | The answer has to wait anyway. Given now, it could depose this candidate as soon as it has won. |

use std::mem::discriminant;

use crate::envelope::{Envelope, PeerMessage};

/// The newest message of each kind from each replica.
#[derive(Debug, Default)]
pub(crate) struct Inbox(Vec<Envelope>);

impl Inbox {
    /// Whether a message has to wait while this replica's vote is not durable.
    pub(crate) fn needs_durable_vote(message: &PeerMessage) -> bool {
        match *message {
            PeerMessage::VoteResponse { pre, granted, .. } => granted && !pre,
            PeerMessage::VoteRequest { pre, .. } => pre,
            _ => false,
        }
    }

    pub(crate) fn hold(&mut self, envelope: Envelope) {
        let kind = discriminant(&envelope.message);
        self.0
            .retain(|held| held.from != envelope.from || discriminant(&held.message) != kind);
        self.0.push(envelope);
    }

    /// The votes come first, so that a candidate that wins with them grants no pre-vote.
    pub(crate) fn take(&mut self) -> Vec<Envelope> {
        self.0
            .sort_by_key(|held| matches!(held.message, PeerMessage::VoteRequest { .. }));
        std::mem::take(&mut self.0)
    }
}
