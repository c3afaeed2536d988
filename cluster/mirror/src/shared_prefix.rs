//! Finds the beginning of a log that both sides have. A `resync` saves everything else before it cuts the log.
//!
//! Saving too much costs only space, so a batch counts as shared only if its records prove that.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use klamm_model::record_batch::BatchHeader;
use klamm_model::{Offset, ProducerId, RecordBatch};

use crate::comparison::records_of;
use crate::following::is_same_batch;

/// The batches before the first difference.
///
/// Equal batches are not enough for equal results. A transaction that is still open at the end may have been committed
/// on one side, and aborted by a failover on the other.
#[derive(Debug)]
pub struct SharedPrefix {
    /// The offset after the last shared batch.
    pub end: Offset,
    is_compacted: bool,
    /// The transactions that are open at `end`.
    undecided: OpenTransactions,
    /// The transactions that are open after the last batch here, which the source may have compacted away.
    open: OpenTransactions,
}

/// The first offset of each producer's transaction.
type OpenTransactions = BTreeMap<ProducerId, Offset>;

/// What the batches at one offset show.
enum Evidence {
    Same,
    Different,
    /// Compaction may have removed all records that could be compared.
    Unknown,
}

impl SharedPrefix {
    /// A prefix without batches, of a log that begins at `start`.
    pub fn new(start: Offset, is_compacted: bool) -> Self {
        Self {
            end: start,
            is_compacted,
            undecided: OpenTransactions::new(),
            open: OpenTransactions::new(),
        }
    }

    /// Compares the batches that begin at the next offset. Breaks at the first difference.
    pub fn add(
        &mut self,
        here: Option<&RecordBatch>,
        source: Option<&RecordBatch>,
    ) -> ControlFlow<()> {
        let evidence = match here.zip(source) {
            Some((here, source)) => self.compare(here, source),
            None if self.is_compacted => Evidence::Unknown,
            None => Evidence::Different,
        };
        match (evidence, here) {
            (Evidence::Different, _) => return ControlFlow::Break(()),
            (Evidence::Same, Some(here)) => {
                self.track_transaction(here.header());
                self.end = here.next_offset();
                self.undecided.clone_from(&self.open);
            }
            (Evidence::Unknown, Some(here)) => self.track_transaction(here.header()),
            (_, None) => {}
        }
        ControlFlow::Continue(())
    }

    /// The first offset of the transactions that are open at the end, if there are any.
    pub fn first_undecided(&self) -> Option<Offset> {
        self.undecided.values().min().copied()
    }

    /// Whether a batch of the prefix belongs to a transaction that is open at the end.
    pub fn is_undecided(&self, header: &BatchHeader) -> bool {
        let first = self.undecided.get(&header.producer_id());
        first.is_some_and(|first| *first <= header.base_offset())
    }

    /// Headers alone cannot tell two batches apart if a broker has stamped their time, or compaction has changed them.
    fn compare(&self, here: &RecordBatch, source: &RecordBatch) -> Evidence {
        if !is_same_batch(here.header(), source.header(), self.is_compacted) {
            return Evidence::Different;
        }
        if here.record_bytes() == source.record_bytes() {
            return Evidence::Same;
        }
        let (true, Ok(ours), Ok(theirs)) =
            (self.is_compacted, records_of(here), records_of(source))
        else {
            return Evidence::Different;
        };
        let theirs = BTreeMap::from_iter(theirs.iter().map(|record| (record.offset, record)));
        let mut evidence = Evidence::Unknown;
        for record in &ours {
            match theirs.get(&record.offset) {
                Some(other) if (&other.key, &other.value) == (&record.key, &record.value) => {
                    evidence = Evidence::Same;
                }
                Some(_) => return Evidence::Different,
                None => {}
            }
        }
        evidence
    }

    fn track_transaction(&mut self, header: &BatchHeader) {
        if header.is_control() {
            self.open.remove(&header.producer_id());
        } else if header.is_transactional() {
            let first = self.open.entry(header.producer_id());
            first.or_insert(header.base_offset());
        }
    }
}

#[cfg(test)]
mod tests {
    use klamm_model::record_batch::Marker;
    use klamm_model::{LeaderEpoch, ProducerEpoch, Timestamp};

    use super::*;
    use crate::testing::{batch, keyed, of_transaction};

    /// The prefix of two logs, in which batches with equal offsets are compared.
    fn prefix(here: &[RecordBatch], source: &[RecordBatch], is_compacted: bool) -> SharedPrefix {
        let mut shared = SharedPrefix::new(Offset::ZERO, is_compacted);
        let at = |log: &'_ [RecordBatch], offset| {
            let mut batches = log.iter();
            let found = batches.find(|batch| batch.base_offset().get() == offset);
            found.cloned()
        };
        let mut pairs = (0..10)
            .map(|offset| [at(here, offset), at(source, offset)])
            .filter(|pair| pair.iter().any(Option::is_some));
        let _ = pairs.try_for_each(|[ours, theirs]| shared.add(ours.as_ref(), theirs.as_ref()));
        shared
    }

    fn marker(offset: i64, producer: i64) -> RecordBatch {
        let marker = Marker {
            aborts: false,
            coordinator_epoch: 0,
        };
        let mut marker = marker.batch(ProducerId(producer), ProducerEpoch(0), Timestamp(0));
        marker.stamp(Offset::new(offset), LeaderEpoch(0));
        marker
    }

    #[test]
    fn only_transactions_without_a_shared_marker_are_undecided() {
        let log = [
            of_transaction(0, 7),
            of_transaction(1, 8),
            marker(2, 7),
            batch(3..4, 1),
            of_transaction(4, 7),
        ];
        let shared = prefix(&log, &log, false);
        assert_eq!(shared.end, Offset::new(5));
        assert_eq!(shared.first_undecided(), Some(Offset::new(1)));
        let undecided = log.map(|batch| shared.is_undecided(batch.header()));
        assert_eq!(undecided, [false, true, false, false, true]);
    }

    #[test]
    fn a_transaction_that_the_source_has_compacted_away_is_undecided() {
        let here = [of_transaction(0, 7), keyed(1, "a", Some("1")), marker(2, 7)];
        let shared = prefix(&here, &here[1..2], true);
        assert_eq!(shared.end, Offset::new(2));
        assert_eq!(shared.first_undecided(), Some(Offset::ZERO));
    }

    #[test]
    fn batches_with_broker_times_and_equal_sizes_can_differ() {
        let stamped = |mut batch: RecordBatch, time| {
            batch.stamp_log_append_time(Timestamp(time));
            batch
        };
        let here = [stamped(batch(0..1, 1), 10), stamped(batch(1..2, 2), 11)];
        let source = [stamped(batch(0..1, 1), 20), stamped(batch(1..2, 3), 21)];
        assert_eq!(prefix(&here, &source, false).end, Offset::new(1));
    }
}
