//! How far each partition is listed in a table.
//!
//! This is a property of the table. The summary of a snapshot would not do: other engines add snapshots
//! without it, and remove the last one that has it.

use std::collections::BTreeMap;

use klamm_model::{LeaderEpoch, Offset, PartitionIndex};
use klamm_tiering::ObjectName;

pub(crate) const PROPERTY: &str = "klamm.listed";

/// The position of one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The number of the last plan that is listed, or that can no longer be.
    pub plan: u64,
    /// The leader epoch of that plan.
    pub epoch: LeaderEpoch,
    /// The table has no row at or after this offset.
    pub end: Offset,
}

impl Progress {
    /// The position after a plan is listed.
    pub fn after(plan: ObjectName) -> Self {
        Self {
            plan: plan.plan(),
            epoch: plan.epoch(),
            end: plan.end(),
        }
    }
}

/// Parses `partition:plan:epoch:end` for each partition, separated by commas.
pub(crate) fn parse(text: &str) -> Option<BTreeMap<PartitionIndex, Progress>> {
    let one = |text: &str| {
        let [partition, plan, epoch, end] = text.split(':').collect::<Vec<_>>()[..] else {
            return None;
        };
        let progress = Progress {
            plan: plan.parse().ok()?,
            epoch: LeaderEpoch(epoch.parse().ok()?),
            end: Offset::checked(end.parse().ok()?)?,
        };
        Some((PartitionIndex(partition.parse().ok()?), progress))
    };
    text.split_terminator(',').map(one).collect()
}

pub(crate) fn format(all: &BTreeMap<PartitionIndex, Progress>) -> String {
    let one = |(partition, it): (&PartitionIndex, &Progress)| {
        format!("{}:{}:{}:{}", partition.0, it.plan, it.epoch.0, it.end)
    };
    all.iter().map(one).collect::<Vec<_>>().join(",")
}
