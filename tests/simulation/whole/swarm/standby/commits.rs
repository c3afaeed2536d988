//! The commits of all groups during the last switches, and the check that no group is rewound.
//!
//! Offsets are copied in rounds, so a group that moves may lose its last commits. A fault can delay the rounds for any
//! time, so only the commits after the faults count.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

/// A commit is in both regions after this time. A mirror copies offsets every five seconds, and may first need a round to
/// notice that the group has moved.
pub(super) const COPY_TIME: Duration = Duration::from_secs(12);

#[derive(Default)]
pub(super) struct Commits {
    /// `None` while there may be faults or overrides.
    by_partition: Option<BTreeMap<GroupPartition, Vec<AcknowledgedCommit>>>,
}

/// A partition as one group reads it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct GroupPartition {
    pub(super) group: String,
    pub(super) topic: String,
    pub(super) partition: i32,
}

struct AcknowledgedCommit {
    offset: i64,
    at: Instant,
}

impl Commits {
    /// Call when there are no faults any more, and only planned switches follow.
    pub(super) fn begin(&mut self) {
        self.by_partition = Some(BTreeMap::new());
    }

    pub(super) fn end(&mut self) {
        self.by_partition = None;
    }

    /// Whether there are no faults, and only planned switches.
    pub(super) fn are_checked(&self) -> bool {
        self.by_partition.is_some()
    }

    pub(super) fn note(&mut self, partition: GroupPartition, offset: i64) {
        if let Some(by_partition) = &mut self.by_partition {
            let at = Instant::now();
            by_partition
                .entry(partition)
                .or_default()
                .push(AcknowledgedCommit { offset, at });
        }
    }

    /// Checks the position at which a member continues.
    pub(super) fn check_start(&self, partition: &GroupPartition, position: i64) {
        let commits = self
            .by_partition
            .iter()
            .filter_map(|all| all.get(partition))
            .flatten();
        let copied = commits.filter(|commit| commit.at.elapsed() > COPY_TIME);
        let expected = copied.map(|commit| commit.offset).max().unwrap_or(0);
        assert!(
            position >= expected,
            "a group is rewound without a fault: {partition:?} from {expected} to {position}"
        );
    }
}
