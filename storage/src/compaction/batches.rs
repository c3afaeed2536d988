//! Compacts batches that are not in a log, by the same rules.

use std::collections::BTreeMap;

use klamm_model::{Offset, RecordBatch, Timestamp};

use super::{CleanedTransactions, CleanerConfig, Filter, KeptPart, OffsetMap, map_batch};
use crate::producer_state::AbortedTransaction;

/// One compaction. The caller passes the batches from `first_dirty` on to [`map`](Self::map), and then all
/// batches below [`end`](Self::end) to [`filter`](Self::filter), both in order.
#[derive(Debug)]
pub struct BatchCompaction {
    map: OffsetMap,
    first_dirty: Offset,
    /// The transactions at the positions of the two passes.
    transactions: [CleanedTransactions; 2],
    now: Timestamp,
    delete_retention_ms: i64,
}

impl BatchCompaction {
    /// `aborted` are the transactions of all batches, each once.
    pub fn new(
        config: &CleanerConfig,
        first_dirty: Offset,
        aborted: Vec<AbortedTransaction>,
        (now, delete_retention_ms): (Timestamp, i64),
    ) -> Self {
        let dirty = CleanedTransactions::new(aborted.clone());
        Self {
            map: OffsetMap::new(
                config.dedupe_buffer_bytes,
                config.load_factor,
                config.hash_seed,
            ),
            first_dirty,
            transactions: [dirty, CleanedTransactions::new(aborted)],
            now,
            delete_retention_ms,
        }
    }

    /// Notes the keys of a batch. Returns `false` if there is no room for more.
    pub fn map(&mut self, batch: &RecordBatch) -> bool {
        map_batch(
            &mut self.map,
            &mut self.transactions[0],
            batch,
            self.first_dirty,
        );
        !self.map.is_full()
    }

    /// The offset after the last record whose key is noted.
    pub fn end(&self) -> Offset {
        self.map.end_offset()
    }

    /// What stays of a batch. The last one of a file stays even without records.
    pub fn filter(&mut self, batch: RecordBatch, is_last: bool) -> Option<RecordBatch> {
        let filter = Filter {
            map: &self.map,
            producers: &BTreeMap::new(),
            now: self.now,
            delete_retention_ms: Some(self.delete_retention_ms),
        };
        let can_discard = self.transactions[1].observe(&batch);
        self.transactions[1].take_kept();
        match filter.filter(&batch, can_discard, is_last) {
            KeptPart::Nothing => None,
            KeptPart::Whole => Some(batch),
            KeptPart::Changed(less) => Some(less),
        }
    }
}
