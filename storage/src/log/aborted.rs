//! Rebuilds rows of `.txnindex` files when a log is opened.
//!
//! A row needs the offset at which its transaction began, which may be in an earlier segment. So
//! the batches are replayed from a producer snapshot on, as in Kafka's `LogLoader.recoverSegment`.

use std::collections::BTreeMap;

use klamm_model::Offset;

use super::Log;
use super::snapshots::Replay;
use crate::disk::DiskError;
use crate::producer_state::AbortedTransaction;

impl Log {
    /// Restores the state of the producers, and replaces all rows that recovery could not verify.
    pub(super) fn reload_producers_and_aborts(&mut self) -> Result<(), DiskError> {
        // After a crash, this replay usually covers all such rows.
        let newest = self.reload_producers()?;
        let producers = std::mem::take(&mut self.producers);
        let mut replayed_to = None;
        for at in 0..self.segments.len() {
            let Some(from) = self.segments[at].take_unverified_aborts() else {
                continue;
            };
            let end = self.segments[at].end_offset();
            let until = end.min(newest.from);
            let mut derived = Vec::new();
            if from < until {
                let start = self.load_producers_before(from, replayed_to)?;
                derived = self.replay_producers(start..until)?.aborted;
                replayed_to = Some(until);
            }
            derived.extend(aborted_before(&newest, end));
            derived.retain(|row| row.last_offset >= from);
            self.replace_aborts(at, from, derived)?;
        }
        self.producers = producers;
        Ok(())
    }

    /// Replaces the rows of a segment whose markers are at or after `from`.
    fn replace_aborts(
        &mut self,
        at: usize,
        from: Offset,
        derived: Vec<AbortedTransaction>,
    ) -> Result<(), DiskError> {
        let disk = self.disk();
        let segment = &mut self.segments[at];
        let offsets = segment.base_offset()..segment.end_offset();
        // Damaged batches may have been markers. The old rows then know more than the replay.
        let has_holes = !segment.holes().is_empty();
        let transactions = segment.transactions();
        let old = transactions.entries(&*disk)?.iter();
        let kept = old.filter(|row| offsets.contains(&row.last_offset));
        let kept = kept.filter(|row| has_holes || row.last_offset < from);
        let by_marker: BTreeMap<Offset, AbortedTransaction> = derived
            .iter()
            .chain(kept)
            .map(|row| (row.last_offset, *row))
            .collect();
        let written = transactions.replace(&*disk, by_marker.into_values().collect());
        self.allow_refusal_if_active(at, written)
    }
}

/// The transactions of a replay whose markers are before `end`.
fn aborted_before(replay: &Replay, end: Offset) -> &[AbortedTransaction] {
    let count = replay.aborted.partition_point(|row| row.last_offset < end);
    &replay.aborted[..count]
}
