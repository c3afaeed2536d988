//! The changes of modern groups that are not in the log yet, and the replies that wait for them.
//!
//! A group changes in memory, and notes the keys of the records that this has made outdated. After
//! each event, the coordinator appends the current value of these keys. If the append fails, the keys
//! are noted again, so nothing has to be undone.
//!
//! No reply about a group leaves before all earlier changes of the group are committed, even if its
//! own request has changed nothing. So a member never acts on state that a failover could lose.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::record::modern::Part;
use crate::{AppendId, GroupId, GroupType, Reply, Token};

/// The key of a record, within its group.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key {
    /// The record of a classic group, when a group changes its type.
    Classic,
    Part(GroupType, Part),
}

/// The groups with unfinished writes.
#[derive(Debug, Default)]
pub(crate) struct Writes {
    groups: BTreeMap<GroupId, GroupWrites>,
}

#[derive(Debug, Default)]
struct GroupWrites {
    outdated: BTreeSet<Key>,
    /// The last append, until it has ended.
    last: Option<AppendId>,
    /// The replies, each with the append that it waits for, in order.
    waiting: VecDeque<(AppendId, Token, Reply)>,
}

impl Writes {
    /// Notes that the record with this key has to be written.
    pub(crate) fn mark_outdated(&mut self, group_id: &GroupId, key: Key) {
        let group = self.groups.entry(group_id.clone()).or_default();
        group.outdated.insert(key);
    }

    /// The groups that may have outdated records.
    pub(crate) fn group_ids(&self) -> Vec<GroupId> {
        self.groups.keys().cloned().collect()
    }

    /// Removes the keys of a group's outdated records; `None` if there are none.
    pub(crate) fn take_outdated(&mut self, group_id: &str) -> Option<(GroupId, BTreeSet<Key>)> {
        let outdated = std::mem::take(&mut self.groups.get_mut(group_id)?.outdated);
        (!outdated.is_empty()).then(|| (GroupId::new(group_id), outdated))
    }

    /// Notes an append of the group's records.
    pub(crate) fn began(&mut self, group_id: &GroupId, append_id: AppendId) {
        self.groups.entry(group_id.clone()).or_default().last = Some(append_id);
    }

    /// Holds a reply until the group's appends have ended. Returns it if there are none.
    pub(crate) fn hold(&mut self, group_id: &str, token: Token, reply: Reply) -> Option<Reply> {
        match self.groups.get_mut(group_id) {
            Some(GroupWrites {
                last: Some(last),
                waiting,
                ..
            }) => waiting.push_back((*last, token, reply)),
            _ => return Some(reply),
        }
        None
    }

    /// Returns the replies that have waited for a committed append.
    pub(crate) fn succeeded(
        &mut self,
        group_id: &GroupId,
        append_id: AppendId,
    ) -> Vec<(Token, Reply)> {
        let Some(group) = self.groups.get_mut(group_id) else {
            return Vec::new();
        };
        let due = group.waiting.partition_point(|(id, ..)| *id <= append_id);
        let replies = group.waiting.drain(..due);
        let replies = replies.map(|(_, token, reply)| (token, reply)).collect();
        group.last.take_if(|last| *last == append_id);
        if group.last.is_none() && group.outdated.is_empty() {
            self.groups.remove(group_id);
        }
        replies
    }

    /// Notes the keys of a failed append again. Returns all waiting replies of the group, because
    /// each may depend on these records.
    pub(crate) fn failed(&mut self, group_id: &GroupId, keys: Vec<Key>) -> Vec<(Token, Reply)> {
        let group = self.groups.entry(group_id.clone()).or_default();
        group.outdated.extend(keys);
        // The next reply waits for a new append, which follows all that are still under way.
        group.last = None;
        let replies = group.waiting.drain(..);
        replies.map(|(_, token, reply)| (token, reply)).collect()
    }

    /// Forgets all writes, and returns the waiting replies.
    pub(crate) fn abandon(&mut self) -> impl Iterator<Item = (Token, Reply)> + use<> {
        let groups = std::mem::take(&mut self.groups).into_values();
        let replies = groups.flat_map(|group| group.waiting);
        replies.map(|(_, token, reply)| (token, reply))
    }
}
