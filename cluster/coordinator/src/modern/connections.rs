//! Detects lost replies and late requests by the connections on which a member's heartbeats arrive.
//!
//! A client that gets no reply closes its connection, and repeats the heartbeat on a new one.

/// Identifies a client's connection. Later connections have higher numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ConnectionId(pub u64);

/// The connections of a member's recent heartbeats. This state is not stored.
#[derive(Debug, Default)]
pub(crate) struct ConnectionTracker {
    connection: Option<ConnectionId>,
    /// The older connection whose heartbeat was last taken to be late.
    last_late: Option<ConnectionId>,
    /// Whether the last reply was replaced by an error.
    is_reply_lost: bool,
}

/// How a heartbeat relates to the previous one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Arrival {
    /// The member has received all earlier replies.
    InOrder,
    /// The member may have missed the last reply.
    AfterGap,
    /// The member has given up on this heartbeat, and sent later ones.
    Late,
}

impl ConnectionTracker {
    /// Notes a heartbeat. A second one on an older connection is not late: a proxy may have moved
    /// the member there.
    pub(crate) fn arrived(&mut self, connection: ConnectionId) -> Arrival {
        let arrived = Some(connection);
        if arrived < self.connection && self.last_late.replace(connection) != arrived {
            return Arrival::Late;
        }
        let has_moved = std::mem::replace(&mut self.connection, arrived) != arrived;
        match std::mem::take(&mut self.is_reply_lost) || has_moved {
            true => Arrival::AfterGap,
            false => Arrival::InOrder,
        }
    }

    pub(crate) fn reply_lost(&mut self) {
        self.is_reply_lost = true;
    }
}
