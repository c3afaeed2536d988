//! Sets of records. They are compressed, because a table may have billions.

use std::collections::BTreeMap;
use std::ops::Range;

use klamm_model::PartitionIndex;
use roaring::RoaringTreemap;

use crate::format::data_file::DataFile;
use crate::format::schema::OFFSET_ID;
use crate::rebuild::OffsetSummary;
use crate::rewrite::RecordId;

/// The offsets of some records in each partition.
#[derive(Debug, Default)]
pub(crate) struct RecordSet(BTreeMap<PartitionIndex, RoaringTreemap>);

impl RecordSet {
    pub(crate) fn insert(&mut self, record: RecordId) {
        self.0
            .entry(record.partition)
            .or_default()
            .insert(record.offset.get().unsigned_abs());
    }

    pub(crate) fn add_runs(&mut self, partition: PartitionIndex, runs: &[Range<u64>]) {
        let offsets = self.0.entry(partition).or_default();
        for run in runs {
            offsets.insert_range(run.clone());
        }
    }

    pub(crate) fn extend(&mut self, other: Self) {
        for (partition, mut offsets) in other.0 {
            offsets.optimize();
            *self.0.entry(partition).or_default() |= offsets;
        }
    }

    pub(crate) fn len(&self) -> u64 {
        self.0.values().map(RoaringTreemap::len).sum()
    }

    pub(crate) fn contains(&self, record: RecordId) -> bool {
        self.0
            .get(&record.partition)
            .is_some_and(|offsets| offsets.contains(record.offset.get().unsigned_abs()))
    }

    pub(crate) fn of(&self, partition: PartitionIndex) -> RoaringTreemap {
        self.0.get(&partition).cloned().unwrap_or_default()
    }

    /// Whether the bounds of a file allow one of the records.
    pub(crate) fn may_be_in(&self, file: &DataFile) -> bool {
        let bounds = file.metrics.range(OFFSET_ID).unwrap_or(0..=i64::MAX);
        let up_to = |offsets: &RoaringTreemap, last: i64| {
            u64::try_from(last).map_or(0, |last| offsets.rank(last))
        };
        let mut partitions = self
            .0
            .iter()
            .filter(|(partition, _)| file.partition().is_none_or(|only| only == **partition));
        partitions.any(|(_, offsets)| {
            up_to(offsets, *bounds.end()) > up_to(offsets, bounds.start().saturating_sub(1))
        })
    }
}

/// Rising offsets as ranges.
pub(crate) fn runs(offsets: impl IntoIterator<Item = u64>) -> Vec<Range<u64>> {
    let mut runs: Vec<Range<u64>> = Vec::new();
    for offset in offsets {
        match runs.last_mut() {
            Some(run) if run.end == offset => run.end += 1,
            _ => runs.push(offset..offset + 1),
        }
    }
    runs
}

pub(crate) fn summary(offsets: &RoaringTreemap) -> OffsetSummary {
    OffsetSummary {
        count: offsets.len(),
        range: offsets
            .min()
            .zip(offsets.max())
            .map(|(first, last)| first..=last),
    }
}
