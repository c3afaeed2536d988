//! How far each partition is listed in a table.
//!
//! This is a property of the table. The summary of a snapshot would not do: other engines add snapshots
//! without it, and remove the last one that has it.

use std::collections::BTreeMap;

use klamm_model::{LeaderEpoch, Offset, PartitionIndex};
use klamm_tiering::ObjectName;
use serde::{Deserialize, Serialize};

pub(crate) const PROPERTY: &str = "klamm.listed";

/// The position of one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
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

/// `plan:epoch:end`.
impl From<Progress> for String {
    fn from(progress: Progress) -> Self {
        format!("{}:{}:{}", progress.plan, progress.epoch.0, progress.end)
    }
}

impl TryFrom<String> for Progress {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        parse_progress(&text).ok_or("this is not plan:epoch:end")
    }
}

fn parse_progress(text: &str) -> Option<Progress> {
    let [plan, epoch, end] = text.split(':').collect::<Vec<_>>()[..] else {
        return None;
    };
    Some(Progress {
        plan: plan.parse().ok()?,
        epoch: LeaderEpoch(epoch.parse().ok()?),
        end: Offset::checked(end.parse().ok()?)?,
    })
}

/// Parses `partition:plan:epoch:end` for each partition, separated by commas.
pub(crate) fn parse(text: &str) -> Option<BTreeMap<PartitionIndex, Progress>> {
    let parse_entry = |text: &str| {
        let (partition, progress) = text.split_once(':')?;
        Some((
            PartitionIndex(partition.parse().ok()?),
            parse_progress(progress)?,
        ))
    };
    text.split_terminator(',').map(parse_entry).collect()
}

pub(crate) fn format(positions: &BTreeMap<PartitionIndex, Progress>) -> String {
    let texts = positions
        .iter()
        .map(|(partition, progress)| format!("{}:{}", partition.0, String::from(*progress)));
    Vec::from_iter(texts).join(",")
}
