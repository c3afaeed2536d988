//! Reads all files of a topic's Iceberg tables, and finds the offsets that they have.

use std::collections::BTreeMap;
use std::ops::Range;

use klamm_lake::{Lake, LakeError, RecordId, Side};
use klamm_model::{Offset, PartitionIndex, RecordBatch, Timestamp};

/// The largest batch that is decompressed.
const INFLATED_BYTES_MAX: usize = 256 << 20;

/// One partition's share of the tables.
#[derive(Debug, Default)]
pub(crate) struct ListedRows {
    rows: OffsetSet,
    errors: OffsetSet,
    pub(crate) damages: Vec<String>,
    /// Whether other engines have changed a table. They may delete and insert any rows.
    pub(crate) is_shared: bool,
    /// The first offset that was found twice.
    pub(crate) repeated: Option<Offset>,
    /// The partition's position in the table of rows.
    pub(crate) end: Offset,
    /// Records up to this time may have lost their rows by expiry.
    expired_through: Option<Timestamp>,
}

/// Offsets, as the starts and ends of ranges.
#[derive(Debug, Default)]
struct OffsetSet(BTreeMap<Offset, Offset>);

impl ListedRows {
    /// The lowest offset. Earlier rows may have been deleted on purpose.
    pub(crate) fn start(&self) -> Option<Offset> {
        [&self.rows, &self.errors]
            .iter()
            .filter_map(|set| set.0.keys().next().copied())
            .min()
    }

    /// Whether each record of a batch is a row or an error, or may have expired. One error stands for an unreadable batch.
    pub(crate) fn has(&self, batch: &RecordBatch) -> bool {
        let range = batch.base_offset()..batch.next_offset();
        match [&self.rows, &self.errors].map(|set| set.count(&range)) {
            [0, 1] => true,
            [rows, errors]
                if rows + errors >= batch.header().record_count().unsigned_abs().into() =>
            {
                true
            }
            [rows, errors] => rows + errors >= self.count_unexpired(batch),
        }
    }

    /// Number of records in a batch whose rows cannot have expired.
    fn count_unexpired(&self, batch: &RecordBatch) -> u64 {
        let Some(expired_through) = self.expired_through else {
            return batch.header().record_count().unsigned_abs().into();
        };
        if batch.header().max_timestamp() <= expired_through {
            return 0;
        }
        // An unreadable batch is one error, which has the batch's latest time.
        batch.records(INFLATED_BYTES_MAX).map_or(1, |records| {
            records
                .flatten()
                .filter(|record| record.timestamp > expired_through)
                .count() as u64
        })
    }

    /// The numbers of rows and errors below an offset.
    pub(crate) fn audit(&self, end: Offset) -> String {
        let [rows, errors] = [&self.rows, &self.errors].map(|set| set.count(&(Offset::ZERO..end)));
        format!("rows={rows} errors={errors}")
    }
}

/// Returns the rows of some partitions. Partition 0 also gets the damage of the current table, if the topic has one.
pub(crate) async fn read(
    lake: &Lake,
    partitions: Vec<PartitionIndex>,
    has_current: bool,
) -> Result<BTreeMap<PartitionIndex, ListedRows>, LakeError> {
    let mut found: BTreeMap<_, _> = partitions
        .into_iter()
        .map(|partition| (partition, ListedRows::default()))
        .collect();
    // A redrive moves records from the errors to the rows. Reading in the same order finds a record that has moved
    // in between.
    for side in [Side::Errors, Side::Rows] {
        let table = lake.table(side);
        let version = table.current().await?;
        for (partition, listed) in &mut found {
            if let Some(progress) = version.progress(*partition).filter(|_| side == Side::Rows) {
                listed.end = progress.end;
            }
            listed.expired_through = listed.expired_through.max(version.expired_through());
            listed.is_shared |= version.is_shared();
            listed
                .damages
                .extend(version.incompleteness().map(|reason| reason.to_string()));
        }
        let files = table.select(&version, |live| {
            !live.lacks_records
                && found
                    .keys()
                    .any(|partition| live.file().may_have(*partition, Offset::ZERO))
        });
        let deletes = table.deletes(&version).await?;
        for file in files.await? {
            let records = match table.records(&version, &deletes, &file).await {
                Err(error @ (LakeError::Damaged { .. } | LakeError::OutsideArchive(_))) => {
                    let concerned = found
                        .iter_mut()
                        .filter(|(partition, _)| file.file().may_have(**partition, Offset::ZERO));
                    concerned.for_each(|(_, rows)| rows.damages.push(error.to_string()));
                    continue;
                }
                read => read?,
            };
            for run in records.chunk_by(|record, next| {
                record.partition == next.partition && next.offset.since(record.offset) == 1
            }) {
                let RecordId {
                    partition,
                    offset: start,
                } = run[0];
                let Some(listed) = found.get_mut(&partition) else {
                    continue;
                };
                let set = if side == Side::Rows {
                    &mut listed.rows
                } else {
                    &mut listed.errors
                };
                if !set.insert(start..start.plus(run.len() as i64)) {
                    listed.repeated.get_or_insert(start);
                }
            }
        }
    }
    if let Some(first) = found.get_mut(&PartitionIndex(0)).filter(|_| has_current) {
        first.damages.extend(
            lake.find_damage_of_current()
                .await?
                .map(|damage| format!("current table: {damage}")),
        );
    }
    Ok(found)
}

impl OffsetSet {
    /// Returns `false` if some of the offsets were in the set.
    fn insert(&mut self, range: Range<Offset>) -> bool {
        let is_new = self.count(&range) == 0;
        let Range { mut start, mut end } = range;
        while let Some((&first, &last)) = self
            .0
            .range(..=end)
            .next_back()
            .filter(|(_, last)| **last >= start)
        {
            self.0.remove(&first);
            start = start.min(first);
            end = end.max(last);
        }
        self.0.insert(start, end);
        is_new
    }

    fn count(&self, range: &Range<Offset>) -> u64 {
        let overlapping = self
            .0
            .range(..range.end)
            .rev()
            .take_while(|(_, end)| **end > range.start);
        overlapping
            .map(|(start, end)| {
                range
                    .end
                    .min(*end)
                    .since(range.start.max(*start))
                    .unsigned_abs()
            })
            .sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_are_joined_and_overlaps_are_noticed() {
        let mut set = OffsetSet::default();
        let range = |start, end| Offset::new(start)..Offset::new(end);
        let inserted = [(0, 2), (5, 8), (2, 5), (10, 12), (7, 9)]
            .map(|(start, end)| set.insert(range(start, end)));
        assert_eq!(inserted, [true, true, true, true, false]);
        assert_eq!((set.0.len(), set.count(&range(1, 11))), (2, 9));
    }
}
