//! Finds the applied rows that have overtaken new ones.
//!
//! Partitions reach the history independently. If a key has moved to another partition, its delete may therefore be applied
//! before an earlier update, which would then bring the key back. So a round also reads the applied rows that are not older than
//! its new ones.

use std::collections::BTreeMap;

use klamm_model::{Offset, PartitionIndex};

use super::keyed::KeyedFiles;
use crate::error::LakeError;
use crate::format::schema::TIMESTAMP_ID;
use crate::version::LiveFile;

/// The time of the oldest row that has a key; `None` if there is no such row.
pub(super) async fn oldest_micros(rows: &KeyedFiles<'_>) -> Result<Option<i64>, LakeError> {
    let scanning = rows.scan(None, |oldest: &mut Option<i64>, row| {
        if let Some(rank) = row.rank.filter(|_| row.identity.is_some()) {
            *oldest = Some(oldest.map_or(rank.micros, |oldest| oldest.min(rank.micros)));
        }
    });
    scanning.await
}

pub(super) fn may_have_rows_since(file: &LiveFile, micros: i64) -> bool {
    let times = file.file().metrics.range(TIMESTAMP_ID);
    times.is_none_or(|times| *times.end() >= micros)
}

/// The first offset in each partition whose row is not older than `micros`. All later offsets have to be read too, whatever
/// their times are, because the higher offset wins within a partition.
pub(super) async fn first_offsets_since(
    rows: &KeyedFiles<'_>,
    micros: i64,
) -> Result<BTreeMap<PartitionIndex, Offset>, LakeError> {
    let scanning = rows.scan(BTreeMap::new(), move |offsets, row| {
        if let Some(rank) = row.rank.filter(|rank| rank.micros >= micros) {
            let record = rank.record;
            let first = offsets.entry(record.partition).or_insert(record.offset);
            *first = record.offset.min(*first);
        }
    });
    scanning.await
}
