//! Orphans: groups in the journal that have no directory. Either the broker was deleting the partition
//! when it ended, or somebody else has deleted the directory.
//!
//! After a power loss or an interrupted move, the first can look like the second. That does no harm: the
//! broker takes a partition off the list if it has it elsewhere or no longer needs it, and the next start
//! drops its vote.

use std::collections::BTreeSet;

use klamm_model::LogIndex;
use klamm_model::raft::HardState;

use super::LogDirError;
use super::incomplete::IncompleteLogs;
use super::partitions::Partitions;
use crate::journal::{GroupId, Journal};

/// Removes the entries of all orphans from the journal. Those that the broker did not delete become
/// [incomplete logs](super::incomplete), and keep their terms and votes.
pub(super) fn settle(
    partitions: &Partitions,
    journal: &Journal,
    incomplete: &IncompleteLogs,
) -> Result<(), LogDirError> {
    // While a partition's topic id is unknown, its group would look like an orphan.
    if partitions.has_nameless() {
        return Ok(());
    }
    let present: BTreeSet<GroupId> = partitions.groups();
    let mut orphans = journal.groups();
    orphans.retain(|group| !present.contains(group));
    let had_entries = |group: GroupId| {
        let state = journal.group(group);
        !state.metas.is_empty() || state.anchor.is_some()
    };
    let mut lost = orphans.clone();
    lost.retain(|group| had_entries(*group) && !partitions.was_deleted(*group));
    // First, because the journal is the only evidence of the loss.
    incomplete.add(&lost)?;
    for group in orphans {
        let hard_state = journal.group(group).hard_state;
        journal.drop_group(group)?;
        if incomplete.contains(group) {
            // Without its vote, the replica could vote twice in one term.
            let commit = LogIndex::ZERO;
            let vote = HardState {
                commit,
                ..hard_state
            };
            journal.save_hard_state(group, vote)?;
        }
    }
    Ok(())
}
