//! How far the history is applied to a current table. This is the property `klamm.applied` of that table, in JSON.

use std::collections::BTreeMap;

use klamm_model::{Offset, PartitionIndex};
use klamm_table::{CurrentRules, Identity};
use serde::{Deserialize, Serialize};

use super::CurrentStatus;
use crate::table::Change;
use crate::version::Version;

const PROPERTY: &str = "klamm.applied";

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct AppliedHistory {
    /// The rules by which the rows were chosen; empty before the first round.
    pub(super) rules: String,
    /// The history at the start of the last complete pass. Every key has at least that state.
    pub(super) done: HistoryState,
    pub(super) pass: Option<Pass>,
    /// The history's sequence number in the last round. That round has removed the rows beyond all earlier cuts, in any slice,
    /// so rows with these offsets are now those of new records.
    pub(super) last_sequence: i64,
    /// Whether rows have left the table outside a round, so that a repair has to look for others.
    pub(super) is_repair_due: bool,
    /// Whether the table's rows cannot be trusted, so that a repair has to copy all of them again.
    pub(super) is_refilling: bool,
    /// Whether a key was found in two partitions. Rounds then look for [overtaking](super::overtaking) rows.
    pub(super) has_moved_keys: bool,
    /// These are as in [`CurrentStatus`].
    pub(super) rows: u64,
    pub(super) skipped_rows: u64,
    pub(super) unfilled_rows: u64,
    pub(super) has_missed_rows: bool,
}

/// One version of the history.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct HistoryState {
    pub(super) sequence: i64,
    /// The id of the snapshot with that sequence number.
    snapshot_id: Option<i64>,
    /// The end of each partition, unless that is 0.
    ends: BTreeMap<i32, i64>,
}

/// A pass that has more rounds.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Pass {
    /// The history at its start. Later rounds also apply newer rows, and the next pass repeats these without harm.
    pub(super) start: HistoryState,
    /// The lowest hash that is left.
    pub(super) next_identity: u128,
}

impl AppliedHistory {
    pub(crate) fn of(version: &Version) -> Self {
        match version.metadata.property(PROPERTY) {
            None => Self::default(),
            Some(text) => {
                serde_json::from_str(text).unwrap_or_else(|_| Self::default().refilling())
            }
        }
    }

    #[must_use]
    pub(crate) fn repairing(self) -> Self {
        Self {
            is_repair_due: true,
            pass: None,
            ..self
        }
    }

    #[must_use]
    pub(crate) fn refilling(self) -> Self {
        Self {
            is_refilling: true,
            ..self.repairing()
        }
    }

    pub(crate) fn to_change(&self) -> Change {
        Change::default().with_property(
            PROPERTY,
            serde_json::to_string(self).expect("maps have only numbers as keys"),
        )
    }

    /// Whether a round would find nothing to do.
    pub(super) fn covers(&self, history: &Version, rules: &CurrentRules) -> bool {
        self.is_filled()
            && self.rules == describe(rules)
            && !self.needs_repair(history)
            && self.done.leads_to(history)
            && self.done.ends == HistoryState::of(history).ends
    }

    /// Whether all keys are in the state of the same pass.
    pub(super) fn is_filled(&self) -> bool {
        !self.rules.is_empty() && self.pass.is_none() && !self.is_repair_due
    }

    pub(super) fn needs_repair(&self, history: &Version) -> bool {
        self.is_repair_due || history.revision() > self.done.sequence
    }

    /// Whether the history is a later version of those that were applied.
    pub(super) fn leads_to(&self, history: &Version) -> bool {
        self.done.leads_to(history) && self.pass.iter().all(|pass| pass.start.leads_to(history))
    }

    pub(super) fn status(&self, history: &Version, rules: &CurrentRules) -> CurrentStatus {
        CurrentStatus {
            is_caught_up: self.covers(history, rules),
            rows: self.rows,
            skipped_rows: self.skipped_rows,
            unfilled_rows: self.unfilled_rows,
            has_missed_rows: self.has_missed_rows,
        }
    }
}

impl HistoryState {
    pub(super) fn of(history: &Version) -> Self {
        let sequence = history.metadata.sequence();
        let ends = history
            .all_progress()
            .map(|(partition, listed)| (partition.0, listed.end.get()));
        Self {
            sequence,
            snapshot_id: snapshot_id_at(history, sequence),
            ends: ends.filter(|(_, end)| *end > 0).collect(),
        }
    }

    pub(super) fn end(&self, partition: PartitionIndex) -> Offset {
        self.ends
            .get(&partition.0)
            .and_then(|end| Offset::checked(*end))
            .unwrap_or(Offset::ZERO)
    }

    /// False if the history has continued from an earlier version, as it can in a copy of the archive.
    fn leads_to(&self, history: &Version) -> bool {
        let ids = self.snapshot_id.zip(snapshot_id_at(history, self.sequence));
        self.sequence <= history.metadata.sequence()
            && ids.is_none_or(|(applied, present)| applied == present)
    }
}

fn snapshot_id_at(history: &Version, sequence: i64) -> Option<i64> {
    let snapshot = history
        .metadata
        .snapshots()
        .iter()
        .rfind(|snapshot| snapshot.sequence == sequence)?;
    Some(snapshot.id)
}

/// The text by which rules are compared. It is stored, so it must not change.
pub(super) fn describe(rules: &CurrentRules) -> String {
    let identity = match &rules.identity {
        Identity::Key => "key".to_owned(),
        Identity::DecodedKey => "decoded key".to_owned(),
        Identity::Columns(columns) => format!("columns {}", columns.join(",")),
    };
    match &rules.delete_marker {
        Some(marker) => format!("{identity}; deleted if {}={}", marker.column, marker.value),
        None => identity,
    }
}
