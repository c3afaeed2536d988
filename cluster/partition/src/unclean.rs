//! Applies an unclean election to the log that a replica finds on its disk.

use klamm_model::raft::{HardState, MetaEntry, MetaKind};
use klamm_model::{Offset, Term};
use klamm_replication::{LogFate, Members, ReplicaId, UncleanElection};
use klamm_storage::Log;

use crate::driver::{OpenError, restored};

/// The consequence of an unclean election for a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ElectionAftermath {
    /// The log is kept as it is.
    GoesOn,
    /// The log survives, and its replica is now the only voter. The journal records this.
    GoesOnAlone,
    /// The log must not be opened again. The replica starts over with an empty one.
    IsGivenUp {
        /// From this offset on, records may differ from the surviving log or be missing there.
        lost_from: Offset,
    },
}

/// Applies an unclean election to a log, unless that was done before. Call it between opening the
/// log and [`PartitionDriver::open`](crate::PartitionDriver::open). Blocks on the disk.
///
/// # Errors
/// The journal cannot be written. Open the log again to retry.
pub fn settle(
    log: &mut Log,
    own: ReplicaId,
    election: &UncleanElection,
) -> Result<ElectionAftermath, OpenError> {
    let mut past = restored(log, Members::default())?;
    match election.fate_of(own, &past) {
        LogFate::Keep => Ok(ElectionAftermath::GoesOn),
        LogFate::Discard => Ok(ElectionAftermath::IsGivenUp {
            lost_from: end_of_common(log, election),
        }),
        LogFate::ContinueAlone => {
            let forced = past.continue_alone(own, election);
            journal(log, forced.hard_state, &forced.metas)?;
            Ok(ElectionAftermath::GoesOnAlone)
        }
    }
}

/// The terms that a forced election skips: the lost voters may have elected leaders meanwhile.
const TERMS_SKIPPED: u64 = 1_000;

/// Makes a replica the only voter of its group, without an order in the metadata. For the metadata's own
/// group. Call it like [`settle`].
///
/// # Errors
/// The journal cannot be written.
pub fn force(log: &mut Log, own: ReplicaId, learners: Vec<ReplicaId>) -> Result<(), OpenError> {
    let mut past = restored(log, Members::default())?;
    let members = Members::of_voters([own]).with_learners(learners);
    let members = members.after_unclean_elections(past.unclean_elections() + 1);
    let term = Term::new(past.hard_state.term.get() + TERMS_SKIPPED);
    let forced = past.continue_with(members, term);
    journal(log, forced.hard_state, &forced.metas)
}

/// Whether no records follow the configuration that the last unclean election began with.
pub fn is_just_forced(log: &Log) -> bool {
    let mut elections = 0;
    let mut forced_at = None;
    for meta in log.metas() {
        if let MetaKind::Membership(bytes) = &meta.kind
            && let Ok(members) = Members::decode(bytes)
            && members.unclean_elections > elections
        {
            elections = members.unclean_elections;
            forced_at = Some(meta.at_offset);
        }
    }
    forced_at == Some(log.log_end_offset())
}

/// Makes a new term and its first entries durable.
pub(crate) fn journal(
    log: &mut Log,
    hard_state: HardState,
    metas: &[MetaEntry],
) -> Result<(), OpenError> {
    if log.synced_index() < log.last_index() {
        log.sync()?;
    }
    log.save_hard_state(hard_state)?;
    for meta in metas {
        log.append_meta(meta)?;
    }
    Ok(log.sync_journal()?)
}

/// The offset up to which a log can agree with the survivor's, found by comparing leader epochs as
/// clients do (KIP-101).
fn end_of_common(log: &Log, election: &UncleanElection) -> Offset {
    let end = log.log_end_offset();
    let of_epoch = election.last.term.leader_epoch();
    let common = log.leader_epochs().end_offset_of(of_epoch, end);
    let common = common.map_or(end, |(_, common)| common);
    common.min(election.end_offset)
}
