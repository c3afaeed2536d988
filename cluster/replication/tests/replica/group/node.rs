//! A replica with its disk. Performs effects in order, some time after they were requested.

use std::collections::VecDeque;

use klamm_model::raft::{HardState, LogEntry, MetaEntry};
use klamm_model::{LogIndex, Offset, Term};
use klamm_replication::{
    JournalTicket, Members, Replica, ReplicaId, ReplicaSettings, RestoredState, VisibleWhen,
};

use super::disk::{Disk, membership};

pub(super) struct Node {
    /// The node gets a new replica after each unclean election that it has not won.
    pub(super) id: ReplicaId,
    /// `None` while the process is down.
    pub(super) replica: Option<Replica>,
    pub(super) disk: Disk,
    /// The log as the replica knows it, whether written or not.
    pub(super) log: Vec<LogEntry>,
    pub(super) work: VecDeque<Work>,
    /// Whether the replica may lack entries that it had acknowledged.
    pub(super) recovering: bool,
    pub(super) flush_wanted: bool,
    /// The last entries that the process has shown, and that it knows to be committed.
    pub(super) shown: LogIndex,
    pub(super) committed: LogIndex,
    /// Number of unclean elections that the node knows about.
    pub(super) known: usize,
}

/// An operation on the disk. Operations are performed in order.
pub(super) enum Work {
    Append(Vec<LogEntry>),
    Truncate(LogIndex, Offset),
    Journal(JournalTicket, Option<HardState>, Vec<MetaEntry>),
    /// Records in the journal that the log is committed up to this entry.
    Hint(LogIndex),
}

/// The parameters with which a process starts.
#[derive(Clone, Copy)]
pub(super) struct Start {
    pub(super) life: u64,
    pub(super) strict: bool,
    pub(super) preferred: bool,
    pub(super) seed: u64,
    /// Whether the replica does not get the membership entries of its log.
    pub(super) forgets_members: bool,
}

impl Node {
    /// A new node. It may know the first members of the group.
    pub(super) fn new(id: ReplicaId, first: Members) -> Self {
        Self {
            id,
            replica: None,
            disk: Disk::of_group(first),
            log: Vec::new(),
            work: VecDeque::new(),
            recovering: false,
            flush_wanted: false,
            shown: LogIndex::ZERO,
            committed: LogIndex::ZERO,
            known: 0,
        }
    }

    /// Starts a process with the data of the previous one.
    pub(super) fn start(&mut self, start: Start) {
        let mut restored: RestoredState = self.disk.recover();
        if start.forgets_members {
            restored.memberships.clear();
        }
        self.log = self.disk.entries();
        self.work.clear();
        self.flush_wanted = false;
        self.shown = LogIndex::ZERO;
        self.committed = LogIndex::ZERO;
        let settings = ReplicaSettings {
            id: self.id,
            seed: start.seed,
            life: start.life,
            recovering: self.recovering,
            preferred: start.preferred,
            visible_when: match start.strict {
                true => VisibleWhen::Synced,
                false => VisibleWhen::Written,
            },
        };
        self.replica = Some(Replica::new(settings, &restored).unwrap());
    }

    /// The configurations that may be in force according to the log, including the one that
    /// follows.
    pub(super) fn configurations(&self) -> Vec<Members> {
        let metas = self.log.iter().filter_map(|entry| match entry {
            LogEntry::Meta(meta) => membership(meta),
            LogEntry::Records(_) => None,
        });
        let mut all = vec![self.disk.first.clone()];
        all.extend(metas.map(|(_, members)| members));
        all.split_off(all.len().saturating_sub(2))
    }

    pub(super) fn term(&self) -> Term {
        self.replica.as_ref().map(Replica::term).unwrap_or_default()
    }

    /// Appends entries to the known log.
    pub(super) fn extend(&mut self, entries: impl IntoIterator<Item = LogEntry>) {
        for entry in entries {
            assert_eq!(entry.index().0, self.log.len() as u64 + 1);
            self.log.push(entry);
        }
    }
}
