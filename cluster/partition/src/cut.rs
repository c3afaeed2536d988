//! Applies a cut to the log that a replica finds on its disk.
//!
//! A cut is an [unclean election](crate::unclean) before which each replica removes its last records. The survivor then
//! begins a new term at the end of its cut log. The other replicas have new ids, and join it with what remains of theirs.
//!
//! A log is cut whenever it is opened, until it has the configuration of the election. No new record can precede that.

use klamm_metadata::LogCut;
use klamm_model::raft::{MetaEntry, MetaKind};
use klamm_model::{LogIndex, Offset};
use klamm_replication::{Members, ReplicaId, UncleanElection};
use klamm_storage::{CopyEnd, CutOutcome, Log, LogManifest};

use crate::driver::{OpenError, restored};
use crate::unclean::journal;

/// A cut, as one replica has to apply it.
#[derive(Clone, Copy, Debug)]
pub struct CutOrder {
    /// The id of this replica.
    pub replica: ReplicaId,
    /// The election that the cut belongs to.
    pub election: UncleanElection,
    /// What remains of the log and the archive.
    pub cut: LogCut,
    /// The offset at which the partition began.
    pub start: Offset,
}

/// The consequence of a cut for a log.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use = "the log may still have records that were cut"]
pub enum CutAftermath {
    /// The replica can be restored from the log.
    GoesOn,
    /// The log cannot be cut. The replica starts over with an empty one, which the leader fills.
    IsGivenUp,
    /// The log of the survivor cannot be cut. It has to be replaced with this empty one, to which the order is applied again.
    IsReplacedWith(Box<LogManifest>),
}

impl CutOrder {
    /// Cuts a log, unless that was done before. Call it between opening the log and
    /// [`PartitionDriver::open`](crate::PartitionDriver::open). Blocks on the disk.
    ///
    /// # Errors
    /// The log or the journal cannot be written. Open the log again to retry.
    pub fn apply(&self, log: &mut Log) -> Result<CutAftermath, OpenError> {
        let elections_in_log = restored(log, Members::default())?.unclean_elections();
        if elections_in_log >= self.election.number {
            return Ok(CutAftermath::GoesOn);
        }
        if self.replica == self.election.survivor && !self.cut.is_done {
            return self.apply_to_survivor(log);
        }
        // After a missed election, even the entries before the cut may differ from the survivor's.
        let has_same_past = is_new(log) || elections_in_log + 1 == self.election.number;
        Ok(match has_same_past && self.try_to_cut(log)? {
            true => CutAftermath::GoesOn,
            false => CutAftermath::IsGivenUp,
        })
    }

    fn apply_to_survivor(&self, log: &mut Log) -> Result<CutAftermath, OpenError> {
        let replacement = self.replacement();
        let is_replaced = log.first_index() == replacement.anchor().first_index
            && log.log_end_offset() == replacement.end().offset;
        // A survivor that has lost entries would give their indexes to new ones, although the others have committed them.
        let has_lost_entries = is_new(log)
            || log.is_incomplete()
            || log.log_end_offset() < self.cut.end
            || !log.damages().is_empty();
        if !is_replaced && (has_lost_entries || !self.try_to_cut(log)?) {
            return Ok(CutAftermath::IsReplacedWith(Box::new(replacement)));
        }
        let mut past = restored(log, Members::default())?;
        let forced = past.continue_alone(self.replica, &self.election);
        let [noop, mut configuration] = forced.metas;
        let mut entries = vec![noop];
        // The archive's latest state was among the removed entries. It comes before the configuration, which shows that
        // the cut is complete.
        if let Some(state) = self.cut.archive {
            entries.push(MetaEntry {
                kind: MetaKind::Archive(state),
                ..configuration
            });
            configuration.index = configuration.index.next();
        }
        entries.push(configuration);
        journal(log, forced.hard_state, &entries)?;
        Ok(CutAftermath::GoesOn)
    }

    /// Returns `false` if the log is unchanged, because it could not continue the archive or its own entries afterwards.
    fn try_to_cut(&self, log: &mut Log) -> Result<bool, OpenError> {
        let archive = self.cut.archive.filter(|state| !state.is_empty());
        let first_needed = archive.map_or(self.cut.end, |state| state.end());
        if log.log_start_offset() > first_needed {
            return Ok(false);
        }
        Ok(log.cut_at(self.cut.end)? == CutOutcome::Cut)
    }

    /// An empty log that continues the archive. The mirror copies the records up to the cut again.
    fn replacement(&self) -> LogManifest {
        LogManifest::continuing_after(CopyEnd {
            // No other replica has this index after its cut, so all of them copy the new log.
            index: self.election.last.index.next(),
            term: self.election.last.term,
            offset: self.cut.archive.map_or(self.start, |state| state.end()),
        })
    }
}

fn is_new(log: &Log) -> bool {
    log.last_index() == LogIndex::ZERO
}
