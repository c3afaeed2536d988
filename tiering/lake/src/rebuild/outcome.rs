//! The report of a rebuild for the operator, both in a dry run and afterwards.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use klamm_model::PartitionIndex;

/// The effect of a rebuild.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RebuildOutcome {
    /// Its effect on the rows and errors of each partition.
    pub partitions: BTreeMap<PartitionIndex, PartitionOutcome>,
    /// Messages about the rows that are given up: they cannot be read, or a rollback has removed them.
    pub losses: Vec<String>,
    /// Messages about other effects.
    pub notes: Vec<String>,
}

/// The effect of a rebuild on one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartitionOutcome {
    /// Records that were read again.
    pub rebuilt: u64,
    /// The rebuilt records that neither table had.
    pub returning: OffsetSummary,
    /// Rows that stay, because the archive no longer has their records.
    pub kept: OffsetSummary,
    /// Rows that become errors with the current settings.
    pub failing: OffsetSummary,
    /// The change in the number of errors.
    pub more_errors: i64,
}

/// Describes some offsets of a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OffsetSummary {
    /// Their number.
    pub count: u64,
    /// The lowest and the highest.
    pub range: Option<RangeInclusive<u64>>,
}
