//! The log start offset that the group has agreed on, and those that follow in the log.

use std::collections::VecDeque;

use klamm_model::{LogIndex, Offset};

/// An entry that raises the log start offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogStart {
    /// The entry's index.
    pub index: LogIndex,
    /// The first offset that stays.
    pub offset: Offset,
}

/// The entries of a log that raise its start offset. Their offsets rise.
#[derive(Debug)]
pub(crate) struct LogStarts {
    /// The last one that is known to be committed.
    agreed: LogStart,
    uncommitted: VecDeque<LogStart>,
}

impl LogStarts {
    /// Restores the entries from the journal. Everything up to `committed` is committed.
    pub(crate) fn restored(entries: &[LogStart], committed: LogIndex) -> Self {
        let mut starts = Self {
            agreed: LogStart {
                index: LogIndex::ZERO,
                offset: Offset::ZERO,
            },
            uncommitted: entries.iter().copied().collect(),
        };
        starts.commit(committed);
        starts
    }

    pub(crate) fn agreed(&self) -> LogStart {
        self.agreed
    }

    /// The last offset in the log, whether it is committed or not.
    pub(crate) fn proposed(&self) -> Offset {
        self.uncommitted.back().unwrap_or(&self.agreed).offset
    }

    /// Whether the log contains an entry that is not known to be committed.
    pub(crate) fn is_changing(&self) -> bool {
        !self.uncommitted.is_empty()
    }

    /// Called when an entry is appended to the log.
    pub(crate) fn push(&mut self, start: LogStart) {
        self.uncommitted.push_back(start);
    }

    /// Called when the log is truncated to `last`.
    pub(crate) fn truncate(&mut self, last: LogIndex) {
        self.uncommitted.retain(|start| start.index <= last);
    }

    /// Accepts the entries up to `committed` as agreed. Returns whether there were any new ones.
    pub(crate) fn commit(&mut self, committed: LogIndex) -> bool {
        let mut has_moved = false;
        while let Some(start) = self
            .uncommitted
            .pop_front_if(|start| start.index <= committed)
        {
            self.agreed = start;
            has_moved = true;
        }
        has_moved
    }
}
