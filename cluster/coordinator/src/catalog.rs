//! A coordinator's view of the cluster's metadata.

use std::fmt::Debug;
use std::time::Duration;

use klamm_model::TopicId;

use crate::GroupType;

/// The topics and the settings of groups at one moment. A catalog never changes; the driver passes
/// in the next one with [`Event::CatalogChanged`](crate::Event::CatalogChanged).
pub trait Catalog: Debug + Send + Sync {
    /// Higher than that of all earlier catalogs of this process.
    fn version(&self) -> u64;

    /// The id of a topic, and its number of partitions.
    fn topic(&self, name: &str) -> Option<(TopicId, i32)>;

    /// The name of a topic.
    fn topic_name(&self, id: TopicId) -> Option<&str>;

    /// The times that apply to a modern group.
    fn timing(&self, group_type: GroupType, group_id: &str) -> Timing;

    /// The number of standby copies of each task of a streams group.
    fn standby_replicas(&self, group_id: &str) -> usize;
}

/// The times of a group whose coordinator assigns the partitions. The defaults are Kafka's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// How long a member may send no heartbeat.
    pub session_timeout: Duration,
    /// How often members send heartbeats.
    pub heartbeat_interval: Duration,
    /// Whether that interval was set explicitly. Otherwise the coordinator may ask for shorter ones.
    pub is_interval_fixed: bool,
    /// The shortest time between two target assignments.
    pub assignment_interval: Duration,
    /// How long an empty streams group waits for more members.
    pub initial_delay: Duration,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            session_timeout: Duration::from_secs(45),
            heartbeat_interval: Duration::from_secs(5),
            is_interval_fixed: false,
            assignment_interval: Duration::from_secs(1),
            initial_delay: Duration::from_secs(3),
        }
    }
}

impl Timing {
    /// The shortest interval of a member that waits for nothing.
    const STABLE_MIN: Duration = Duration::from_secs(1);
    /// Limits a coordinator to 40 such heartbeats a second, and so 50 coordinators to 2,000.
    const STABLE_PER_MEMBER: Duration = Duration::from_millis(25);
    /// The shortest interval of a member that waits for partitions.
    const WAITING_MIN: Duration = Duration::from_millis(100);
    const WAITING_PER_MEMBER: Duration = Duration::from_millis(1);

    /// When a member should send its next heartbeat, if its coordinator has `members` in all groups.
    ///
    /// A rebalance takes one interval until the old owner hears of it, and another until the new one
    /// does. Holding heartbeats open would be faster still, but responses leave a connection in
    /// order, so commits would wait behind them.
    pub(crate) fn next_heartbeat(self, members: usize, is_waiting: bool) -> Duration {
        if self.is_interval_fixed {
            return self.heartbeat_interval;
        }
        let (least, per_member) = match is_waiting {
            true => (Self::WAITING_MIN, Self::WAITING_PER_MEMBER),
            false => (Self::STABLE_MIN, Self::STABLE_PER_MEMBER),
        };
        let shared = per_member.saturating_mul(u32::try_from(members).unwrap_or(u32::MAX));
        shared.max(least).min(self.heartbeat_interval)
    }
}
