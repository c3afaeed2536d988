//! The registry as of an offset of `_schemas`, and what the log shows about lost records. Pure.

use klamm_data_plane::peer::SchemasChunk;
use klamm_model::record_batch::{BatchError, Record};
use klamm_model::{LeaderEpoch, Offset, RecordBatch};
use klamm_registry::Registry;

use crate::host::LogPosition;

/// A rise of the leader epoch by this much shows that the log may have lost its end. Recoveries and unclean elections add
/// 1,000 or more to the last epoch that they know of. As many ordinary elections between two records only waste some ids.
const EPOCH_JUMP: i32 = 500;

/// The limit for a decompressed batch. Registries write far smaller ones.
const INFLATED_BYTES_MAX: usize = 64 << 20;

/// The result of applying the log from its start.
#[derive(Debug, Default)]
pub(crate) struct LogState {
    pub(crate) registry: Registry,
    /// The place after the last applied record; `None` if there is no topic.
    pub(crate) end: Option<LogPosition>,
    /// The number of records that could not be applied.
    pub(crate) skipped_records: u64,
    /// Describes the last of them.
    pub(crate) last_problem: String,
    /// The offset of the last record that has skipped ids.
    pub(crate) ids_skipped_at: Option<Offset>,
    /// The last offset before which records may be missing.
    loss_before: Option<Offset>,
    /// The epoch in which the last record was written.
    last_epoch: Option<LeaderEpoch>,
}

impl LogState {
    /// The offset from which to read on.
    pub(crate) fn next_offset(&self) -> Offset {
        self.end.map_or(Offset::ZERO, |end| end.offset)
    }

    /// Whether the log that `chunk` is from still has all the records that were applied.
    pub(crate) fn is_continued_by(&self, chunk: &SchemasChunk) -> bool {
        self.end.is_some_and(|end| {
            end.topic_id == chunk.topic_id
                && !is_jump(end.epoch, chunk.epoch)
                && end.offset <= chunk.end
        })
    }

    /// Applies the batches that were read from [`next_offset`](Self::next_offset).
    pub(crate) fn apply(&mut self, chunk: SchemasChunk) -> Result<(), BatchError> {
        // Check all batches first, so that an error leaves the state unchanged.
        let mut bytes = chunk.batches;
        let batches =
            std::iter::from_fn(|| (!bytes.is_empty()).then(|| RecordBatch::parse(&mut bytes)));
        for batch in batches.collect::<Result<Vec<_>, _>>()? {
            // Compaction, mirrors and recoveries leave batches without records, in epochs of their own choice.
            if !batch.header().is_control() && batch.header().record_count() > 0 {
                self.apply_batch(&batch);
            }
        }
        if chunk.is_lost {
            self.skip_unreadable(
                self.next_offset(),
                chunk.next,
                "records are deleted or damaged",
            );
        }
        self.end = Some(LogPosition {
            topic_id: chunk.topic_id,
            epoch: chunk.epoch,
            offset: chunk.next,
        });
        Ok(())
    }

    /// Whether lost records may have assigned ids that have not been skipped since.
    pub(crate) fn has_to_skip_ids(&self, forced_promotion_at: Option<Offset>) -> bool {
        let Some(end) = self.end else {
            return false;
        };
        let last_epoch = self.last_epoch.unwrap_or(LeaderEpoch(0));
        let loss_at_end = is_jump(last_epoch, end.epoch).then_some(end.offset);
        // A later recovery can end the log before its promotion. No skip could follow that offset.
        let forced_promotion_at = forced_promotion_at.filter(|offset| *offset <= end.offset);
        self.ids_skipped_at < self.loss_before.max(loss_at_end).max(forced_promotion_at)
    }

    fn apply_batch(&mut self, batch: &RecordBatch) {
        let epoch = batch.header().leader_epoch();
        if self
            .last_epoch
            .replace(epoch)
            .is_some_and(|last| is_jump(last, epoch))
        {
            self.loss_before = Some(batch.base_offset());
        }
        let applied = batch.records(INFLATED_BYTES_MAX).and_then(|mut records| {
            records.try_for_each(|record| record.map(|record| self.apply_record(&record)))
        });
        if let Err(error) = applied {
            self.skip_unreadable(batch.base_offset(), batch.next_offset(), &error.to_string());
        }
    }

    fn apply_record(&mut self, record: &Record) {
        let key = record.key.as_deref().unwrap_or_default();
        match self.registry.apply(key, record.value.as_deref()) {
            Ok(()) if Registry::ends_skipping_ids(key) => self.ids_skipped_at = Some(record.offset),
            Ok(()) => {}
            Err(error) => self.note_skipped(record.offset, &error.to_string()),
        }
    }

    /// Nobody knows which ids these records have assigned, so they count as lost.
    fn skip_unreadable(&mut self, first: Offset, next: Offset, reason: &str) {
        self.loss_before = Some(next);
        self.note_skipped(first, reason);
    }

    fn note_skipped(&mut self, offset: Offset, reason: &str) {
        self.skipped_records += 1;
        self.last_problem = format!("offset {offset}: {reason:.300}");
    }
}

fn is_jump(earlier: LeaderEpoch, later: LeaderEpoch) -> bool {
    later.0.saturating_sub(earlier.0) >= EPOCH_JUMP
}

#[cfg(test)]
mod tests;
