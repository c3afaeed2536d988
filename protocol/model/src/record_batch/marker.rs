//! The marker that ends a transaction in a partition.

use bytes::{Buf, BufMut};

use super::{BatchBuilder, RecordBatch};
use crate::{ProducerEpoch, ProducerId, Timestamp};

/// The marker that ends a transaction (Kafka's `EndTransactionMarker` and `ControlRecordType`). It
/// is the only record of a control batch, which contains the producer.
///
/// The key consists of a version (0) and a type, both i16; the value of a version (0, i16) and the
/// coordinator epoch (i32).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Marker {
    /// Whether the transaction is aborted, and not committed.
    pub aborts: bool,
    /// The epoch of the coordinator that ended the transaction.
    pub coordinator_epoch: i32,
}

const ABORT: i16 = 0;
const COMMIT: i16 = 1;
const VERSION: i16 = 0;

impl Marker {
    /// Reads the marker of a control batch; `None` if it ends no transaction, or if compaction
    /// removed its record.
    pub fn read(batch: &RecordBatch) -> Option<Self> {
        /// Markers are short and never compressed.
        const BYTES_MAX: usize = 1 << 10;
        let record = batch.records(BYTES_MAX).ok()?.next()?.ok()?;
        let key = record.key?;
        let kind = i16::from_be_bytes(key.get(2..4)?.try_into().ok()?);
        let mut value = record.value?;
        if value.len() < 6 || !matches!(kind, ABORT | COMMIT) {
            return None;
        }
        value.advance(2); // version
        Some(Self {
            aborts: kind == ABORT,
            coordinator_epoch: value.get_i32(),
        })
    }

    /// The control batch with this marker.
    pub fn batch(self, id: ProducerId, epoch: ProducerEpoch, now: Timestamp) -> RecordBatch {
        let mut key = Vec::new();
        let mut value = Vec::new();
        key.put_i16(VERSION);
        key.put_i16(if self.aborts { ABORT } else { COMMIT });
        value.put_i16(VERSION);
        value.put_i32(self.coordinator_epoch);
        let batch = BatchBuilder::new().producer(id, epoch, -1);
        let mut batch = batch.transactional().control();
        batch.append(now, Some(&key), Some(&value), &[]);
        batch.build()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markers_are_read_back() {
        for aborts in [true, false] {
            let marker = Marker {
                aborts,
                coordinator_epoch: 7,
            };
            let batch = marker.batch(ProducerId(5), ProducerEpoch(2), Timestamp(9));
            let header = batch.header();
            assert!(header.is_control() && header.is_transactional());
            let producer = (header.producer_id(), header.producer_epoch());
            assert_eq!(producer, (ProducerId(5), ProducerEpoch(2)));
            assert_eq!(header.base_sequence(), -1);
            assert_eq!(Marker::read(&batch), Some(marker));
        }
    }
}
