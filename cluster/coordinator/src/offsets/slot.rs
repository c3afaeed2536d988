//! The offset that one group has committed for one partition, and those that take its place if a
//! transaction is committed.
//!
//! [`Slot::apply`] and [`Slot::end_transaction`] decide which offset is in effect. They are called
//! in the order of the log, for new records as well as for loaded ones, so that both lead to the
//! same state.

use std::collections::{BTreeMap, VecDeque};

use klamm_model::{Offset, ProducerId};

use crate::AppendId;
use crate::record::CommittedOffset;
use crate::transactions::Producer;

/// A change of a partition's offset.
#[derive(Clone, Debug)]
pub(crate) enum Change {
    /// Replaces the offset.
    Commit(CommittedOffset),
    /// Replaces the offset when the producer's transaction is committed.
    Hold(Producer, CommittedOffset),
    /// Deletes the offset, and those that transactions hold.
    Delete,
}

impl Change {
    /// The change that a record with this value makes. `producer` is that of a transactional batch.
    /// A deletion never waits for the end of a transaction.
    pub(crate) fn new(value: Option<CommittedOffset>, producer: Option<Producer>) -> Self {
        match (value, producer) {
            (Some(offset), Some(producer)) => Self::Hold(producer, offset),
            (Some(offset), None) => Self::Commit(offset),
            (None, _) => Self::Delete,
        }
    }

    /// The value of the record for this change.
    pub(crate) fn value(&self) -> Option<&CommittedOffset> {
        match self {
            Self::Commit(offset) | Self::Hold(_, offset) => Some(offset),
            Self::Delete => None,
        }
    }

    /// The producer whose transaction the change belongs to.
    pub(crate) fn producer(&self) -> Option<Producer> {
        match self {
            Self::Hold(producer, _) => Some(*producer),
            Self::Commit(_) | Self::Delete => None,
        }
    }
}

/// An offset from the log.
#[derive(Debug)]
struct LoggedOffset {
    value: CommittedOffset,
    /// The offset of its record, or of the batch with that record. Two offsets of one partition are
    /// compared only if they come from different batches.
    logged_at: Offset,
}

/// The committed and the pending offsets of one group for one partition.
#[derive(Debug, Default)]
pub(crate) struct Slot {
    committed: Option<LoggedOffset>,
    /// The offsets that open transactions hold.
    held: BTreeMap<ProducerId, LoggedOffset>,
    /// The changes whose records are being appended, in the order of their appends.
    pending: VecDeque<(AppendId, Change)>,
}

impl Slot {
    /// The offset that clients can read.
    pub(crate) fn committed(&self) -> Option<&CommittedOffset> {
        self.committed.as_ref().map(|logged| &logged.value)
    }

    /// The offset after all pending appends have succeeded, without those that transactions hold.
    pub(crate) fn latest(&self) -> Option<&CommittedOffset> {
        let mut pending = self.pending.iter().rev();
        let last = pending.find(|(_, change)| !matches!(change, Change::Hold(..)));
        match last {
            Some((_, change)) => change.value(),
            None => self.committed(),
        }
    }

    /// Whether the log has an offset, even if a transaction holds it.
    pub(crate) fn is_logged(&self) -> bool {
        self.committed.is_some() || !self.held.is_empty()
    }

    /// Whether a transaction will hold an offset after all pending appends have succeeded.
    pub(crate) fn will_be_held(&self) -> bool {
        let mut pending = self.pending.iter().rev();
        let last = pending.find(|(_, change)| !matches!(change, Change::Commit(_)));
        match last {
            Some((_, change)) => change.producer().is_some(),
            None => !self.held.is_empty(),
        }
    }

    /// Whether there will be an offset to delete after all pending appends have succeeded.
    pub(crate) fn will_exist(&self) -> bool {
        self.latest().is_some() || self.will_be_held()
    }

    /// The offsets that open transactions hold, including those whose records are being appended:
    /// the member that sent one may already have lost the partition, and the next member must not
    /// start at the committed offset.
    pub(crate) fn held(&self) -> impl Iterator<Item = &CommittedOffset> {
        let pending = self.pending.iter().filter_map(|(_, change)| match change {
            Change::Hold(_, offset) => Some(offset),
            Change::Commit(_) | Change::Delete => None,
        });
        let logged = self.held.values().map(|logged| &logged.value);
        logged.chain(pending)
    }

    /// Whether nothing is stored for the partition, nor about to be.
    pub(super) fn is_vacant(&self) -> bool {
        self.committed.is_none() && self.held.is_empty() && self.pending.is_empty()
    }

    /// Applies a change whose record is in the log.
    pub(super) fn apply(&mut self, change: Change, logged_at: Offset) {
        match change {
            Change::Commit(value) => self.committed = Some(LoggedOffset { value, logged_at }),
            Change::Hold(producer, value) => {
                self.held
                    .insert(producer.id, LoggedOffset { value, logged_at });
            }
            Change::Delete => {
                self.committed = None;
                self.held.clear();
            }
        }
    }

    /// Puts the offset that the producer's transaction holds into effect, or drops it. The later
    /// record wins, not the later transaction: compaction keeps only the last record of a
    /// partition, and the state after a restart must be the same.
    pub(super) fn end_transaction(&mut self, producer_id: ProducerId, commits: bool) {
        let Some(held) = self.held.remove(&producer_id) else {
            return;
        };
        let committed_at = self.committed.as_ref().map(|logged| logged.logged_at);
        if commits && committed_at.is_none_or(|committed_at| committed_at < held.logged_at) {
            self.committed = Some(held);
        }
    }

    /// Adds a pending change.
    pub(super) fn stage(&mut self, append_id: AppendId, change: Change) {
        self.pending.push_back((append_id, change));
    }

    /// Removes and returns the earliest pending change if it belongs to this append.
    pub(super) fn take(&mut self, append_id: AppendId) -> Option<Change> {
        let (id, _) = self.pending.front()?;
        let is_next = *id == append_id;
        let next = is_next.then(|| self.pending.pop_front()).flatten();
        next.map(|(_, change)| change)
    }

    /// Discards the pending changes of a failed append.
    pub(super) fn abort(&mut self, append_id: AppendId) {
        self.pending.retain(|(id, _)| *id != append_id);
    }
}
