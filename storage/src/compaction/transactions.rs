//! Tracks transactions during compaction (Kafka's `CleanedTransactionMetadata`). Records of aborted
//! transactions are dropped at once, and a marker once its transaction has no records left and no
//! producer depends on it.

use std::collections::{BTreeMap, BTreeSet};

use klamm_model::record_batch::Marker;
use klamm_model::{ProducerId, RecordBatch};

use crate::producer_state::AbortedTransaction;

/// The transactions that are open at the position of a compaction.
#[derive(Debug)]
pub(super) struct CleanedTransactions {
    /// Aborted transactions that begin further on in the log, in reverse order.
    ahead: Vec<AbortedTransaction>,
    aborted: BTreeMap<ProducerId, TrackedAbort>,
    /// Producers with records of a transaction that was not aborted.
    committed: BTreeSet<ProducerId>,
    /// Aborted transactions whose markers are kept.
    kept: Vec<AbortedTransaction>,
}

#[derive(Debug)]
struct TrackedAbort {
    transaction: AbortedTransaction,
    /// Whether the log still holds batches of it.
    has_batches: bool,
}

impl CleanedTransactions {
    pub(super) fn new(mut aborted: Vec<AbortedTransaction>) -> Self {
        aborted.sort_by_key(|transaction| std::cmp::Reverse(transaction.first_offset));
        Self {
            ahead: aborted,
            aborted: BTreeMap::new(),
            committed: BTreeSet::new(),
            kept: Vec::new(),
        }
    }

    /// Processes the next batch. Returns whether it can be dropped: it belongs to an aborted
    /// transaction, or is the marker of a transaction without records.
    pub(super) fn observe(&mut self, batch: &RecordBatch) -> bool {
        self.advance_to(batch);
        let header = batch.header();
        match header.is_control() {
            true => self.observe_marker(batch),
            false if header.is_transactional() => self.observe_data(header.producer_id()),
            false => false,
        }
    }

    /// The rows for the copy's `.txnindex`: aborted transactions whose markers were observed since
    /// the last call.
    pub(super) fn take_kept(&mut self) -> Vec<AbortedTransaction> {
        std::mem::take(&mut self.kept)
    }

    /// Tracks the aborted transactions that overlap a batch.
    ///
    /// They end by offset, because their markers may never be seen: a pass can begin after one, and a recovered archive
    /// can lack one. All later records of that producer would count as aborted otherwise.
    fn advance_to(&mut self, batch: &RecordBatch) {
        let has_ended =
            |transaction: &AbortedTransaction| transaction.last_offset < batch.base_offset();
        self.aborted
            .retain(|_, tracked| !has_ended(&tracked.transaction));
        while let Some(transaction) = self
            .ahead
            .pop_if(|next| next.first_offset <= batch.last_offset())
        {
            if has_ended(&transaction) {
                continue;
            }
            let began = TrackedAbort {
                transaction,
                has_batches: false,
            };
            self.aborted.entry(transaction.producer_id).or_insert(began);
        }
    }

    fn observe_data(&mut self, producer_id: ProducerId) -> bool {
        match self.aborted.get_mut(&producer_id) {
            Some(aborted) => {
                aborted.has_batches = true;
                true
            }
            None => {
                self.committed.insert(producer_id);
                false
            }
        }
    }

    fn observe_marker(&mut self, batch: &RecordBatch) -> bool {
        let producer_id = batch.header().producer_id();
        // A marker without a record was compacted before. It is kept only if a producer's state
        // depends on it.
        if batch.header().record_count() == 0 {
            return true;
        }
        match Marker::read(batch) {
            Some(Marker { aborts: true, .. }) => match self.aborted.remove(&producer_id) {
                Some(aborted) if aborted.has_batches => {
                    self.kept.push(aborted.transaction);
                    false
                }
                _ => true,
            },
            Some(_) => !self.committed.remove(&producer_id),
            // A kind of marker that this version does not know.
            None => false,
        }
    }
}
