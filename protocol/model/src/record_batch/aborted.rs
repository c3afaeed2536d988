//! Decides whether a batch belongs to an aborted transaction.
//!
//! A broker knows where each aborted transaction ends, and uses [`AbortedRange`]. A Fetch response says only where
//! each one starts, so clients use [`CommittedFilter`], which finds the ends in the batches.

use std::collections::BTreeSet;

use super::{BatchHeader, Marker, RecordBatch};
use crate::{Offset, ProducerId};

/// An aborted transaction in one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AbortedRange {
    /// The producer of the transaction.
    pub producer_id: ProducerId,
    /// The offset of its first record.
    pub first_offset: Offset,
    /// The offset of its marker.
    pub last_offset: Offset,
}

impl AbortedRange {
    /// Whether a batch is part of this transaction.
    pub fn contains(&self, batch: &BatchHeader) -> bool {
        batch.is_transactional()
            && self.producer_id == batch.producer_id()
            && (self.first_offset..=self.last_offset).contains(&batch.base_offset())
    }
}

/// Selects the batches of a Fetch response that a `read_committed` consumer sees.
#[derive(Debug, Default)]
pub struct CommittedFilter {
    /// The first offset and the producer of each aborted transaction that the batches have not reached yet.
    upcoming: BTreeSet<(i64, ProducerId)>,
    /// The producers that are inside an aborted transaction at the current batch.
    aborting: BTreeSet<ProducerId>,
}

impl CommittedFilter {
    /// Adds an entry of the response's list of aborted transactions.
    pub fn add_aborted(&mut self, producer_id: ProducerId, first_offset: i64) {
        self.upcoming.insert((first_offset, producer_id));
    }

    /// Whether a batch is neither a marker nor aborted. Call this for every batch, in order.
    pub fn accepts(&mut self, batch: &RecordBatch) -> bool {
        let header = batch.header();
        while let Some(&(first_offset, producer_id)) = self.upcoming.first()
            && first_offset <= header.last_offset().get()
        {
            self.upcoming.pop_first();
            self.aborting.insert(producer_id);
        }
        if header.is_control() {
            if Marker::read(batch).is_some_and(|marker| marker.aborts) {
                self.aborting.remove(&header.producer_id());
            }
            return false;
        }
        !(header.is_transactional() && self.aborting.contains(&header.producer_id()))
    }
}
