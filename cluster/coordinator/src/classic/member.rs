//! One member of a classic group.

use std::time::Duration;

use bytes::Bytes;

use crate::context::millis;
use crate::request::Protocol;
use crate::{AppendId, MemberId, Token};

/// A member, and its waiting requests.
#[derive(Debug)]
pub(super) struct Member {
    pub(super) id: MemberId,
    pub(super) instance_id: Option<String>,
    pub(super) client_id: String,
    pub(super) client_host: String,
    pub(super) rebalance_timeout_ms: i32,
    pub(super) session_timeout_ms: i32,
    /// The supported protocols in order of preference, without duplicates.
    pub(super) protocols: Vec<Protocol>,
    pub(super) assignment: Bytes,
    /// Whether the member has not received its first generation yet. Such a member cannot send
    /// heartbeats, and its session can expire while it waits. Otherwise a client that has given up
    /// would remain forever.
    pub(super) is_new: bool,
    /// The waiting JoinGroup.
    pub(super) joining: Option<Token>,
    /// The waiting SyncGroup.
    pub(super) syncing: Option<Token>,
    /// The pending append that records that this member took over a static member.
    pub(super) replacing: Option<AppendId>,
}

impl Member {
    pub(super) fn is_static(&self) -> bool {
        self.instance_id.is_some()
    }

    /// Whether the member may be silent, because it waits for a reply.
    pub(super) fn may_be_silent(&self) -> bool {
        !self.is_new && (self.joining.is_some() || self.syncing.is_some())
    }

    /// The metadata for a protocol; empty if the member does not support it.
    pub(super) fn metadata(&self, protocol: &str) -> Bytes {
        let found = self
            .protocols
            .iter()
            .find(|supported| supported.name == protocol);
        found
            .map(|protocol| protocol.metadata.clone())
            .unwrap_or_default()
    }

    pub(super) fn session_timeout(&self) -> Duration {
        millis(self.session_timeout_ms)
    }
}
