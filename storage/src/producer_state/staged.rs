//! Accepted batches that are not in the log yet.

use std::collections::BTreeMap;

use klamm_model::record_batch::{BatchHeader, Marker};
use klamm_model::{ProducerId, RecordBatch};

use super::check::{self, MarkerCheck, MarkerEpoch, ProducerCheck, ProducerRefusal};
use super::{ProducerEntry, ProducerState};

/// Accepted batches that are not in the log yet, on top of a [`ProducerState`]. One turn can stage
/// several batches of the same producer.
#[derive(Clone, Debug, Default)]
pub struct StagedProducers {
    entries: BTreeMap<ProducerId, ProducerEntry>,
}

impl StagedProducers {
    /// An empty stage.
    pub const fn new() -> Self {
        Self {
            entries: BTreeMap::new(),
        }
    }

    /// Decides about a batch as if the staged batches were in the log.
    pub fn check(
        &self,
        state: &ProducerState,
        header: &BatchHeader,
    ) -> Result<ProducerCheck, ProducerRefusal> {
        let known = self.known(state, header.producer_id());
        if known.is_none() {
            state.refused.check(header)?;
        }
        check::check(known, header)
    }

    /// Decides about a marker as if the staged batches were in the log.
    pub fn check_marker(
        &self,
        state: &ProducerState,
        batch: &RecordBatch,
        rule: MarkerEpoch,
    ) -> Result<MarkerCheck, ProducerRefusal> {
        let known = self.known(state, batch.header().producer_id());
        check::check_marker(known, batch, rule)
    }

    fn known<'a>(
        &'a self,
        state: &'a ProducerState,
        producer_id: ProducerId,
    ) -> Option<&'a ProducerEntry> {
        let staged = self.entries.get(&producer_id);
        staged.or_else(|| state.get(producer_id))
    }

    /// Stages an accepted batch. Its header has the predicted base offset.
    pub fn stage(&mut self, state: &ProducerState, batch: &RecordBatch) {
        let header = batch.header();
        let producer_id = header.producer_id();
        if producer_id.0 < 0 {
            return;
        }
        let entry = self.entries.entry(producer_id);
        let entry = entry.or_insert_with(|| state.get(producer_id).cloned().unwrap_or_default());
        if !header.is_control() {
            entry.append(header);
        } else if let Some(marker) = Marker::read(batch) {
            // A batch that arrives before the marker is written must not count as part of the
            // transaction: it would follow the marker, and no other would end it.
            entry.end_transaction(header, marker);
        }
    }

    /// Removes all staged batches, after they were appended or failed.
    pub fn clear(&mut self) {
        self.entries.clear();
    }
}
