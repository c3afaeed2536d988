//! Appends in progress. Each has a purpose, which determines what its outcome changes, and possibly
//! a reply that waits for it.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use crate::classic::StaticTakeover;
use crate::group::Group;
use crate::writes::Key;
use crate::{AppendId, GroupId, MemberId, Reply, Token};

/// The purpose of an append, which determines what its outcome changes.
#[derive(Debug)]
pub(crate) enum Purpose {
    /// The first join created a group. If the append fails, waiting members are refused.
    GroupCreated(GroupId),
    /// The last member left. The outcome does not matter: if the record is lost, the old members
    /// time out after a restart.
    GroupEmptied,
    /// The leader has assigned partitions. Once this is committed, the members receive their
    /// assignments.
    Assigned {
        group_id: GroupId,
        assignments: BTreeMap<MemberId, Bytes>,
    },
    /// A static member returned under a new member id, without a rebalance.
    StaticMemberReplaced {
        group_id: GroupId,
        takeover: Box<StaticTakeover>,
    },
    /// A consumer group has changed, or a group has changed its type.
    Changes { group_id: GroupId, keys: Vec<Key> },
    /// Offsets were committed or deleted.
    Offsets {
        group_id: GroupId,
        partitions: Vec<(Arc<str>, i32)>,
    },
    /// A group was deleted, together with its remaining offsets.
    GroupDeleted {
        group: Group,
        partitions: Vec<(Arc<str>, i32)>,
    },
}

/// An append in progress.
#[derive(Debug)]
pub(crate) struct PendingAppend {
    pub(crate) purpose: Purpose,
    /// The reply to send when the records are committed. If the append fails, it becomes a refusal.
    pub(crate) held: Option<(Token, Reply)>,
}

/// All appends in progress. Their number is limited by the driver, which limits the requests it
/// admits: each append comes from a request, a member or a group.
#[derive(Debug, Default)]
pub(crate) struct Appends {
    next: u64,
    pending: BTreeMap<AppendId, PendingAppend>,
}

impl Appends {
    /// Registers a new append.
    pub(crate) fn begin(&mut self, purpose: Purpose) -> AppendId {
        let append_id = AppendId(self.next);
        self.next += 1;
        self.pending.insert(
            append_id,
            PendingAppend {
                purpose,
                held: None,
            },
        );
        append_id
    }

    /// Holds a reply until the append is finished.
    pub(crate) fn hold(&mut self, append_id: AppendId, token: Token, reply: Reply) {
        let pending = self
            .pending
            .get_mut(&append_id)
            .expect("the append is under way");
        assert!(pending.held.is_none(), "one reply waits for an append");
        pending.held = Some((token, reply));
    }

    /// Removes a finished append. `None` if it dates from before a resignation.
    pub(crate) fn end(&mut self, append_id: AppendId) -> Option<PendingAppend> {
        self.pending.remove(&append_id)
    }

    /// Removes all appends, which no longer count.
    pub(crate) fn abandon(&mut self) -> impl Iterator<Item = PendingAppend> + use<> {
        std::mem::take(&mut self.pending).into_values()
    }
}
