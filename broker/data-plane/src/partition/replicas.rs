//! Tracks a leader's other replicas: which are in sync, and how many have written an entry if a
//! topic requires more than a majority.

use std::time::Duration;

use klamm_model::{BrokerId, Instant, LeaderEpoch, LogIndex};
use klamm_partition::PartitionDriver;
use klamm_storage::GroupId;

use super::Partition;
use super::in_sync::{Change, Follower, View};

/// The in-sync replicas of a partition, as its leader announces them to other brokers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaderAnnouncement {
    pub(crate) group: GroupId,
    pub(crate) epoch: LeaderEpoch,
    /// Brokers whose replicas are in sync, including the leader's. Empty if it has resigned.
    pub(crate) in_sync: Vec<BrokerId>,
}

impl LeaderAnnouncement {
    /// The announcement that the leader of `epoch` no longer leads.
    pub(crate) fn resigned(group: GroupId, epoch: LeaderEpoch) -> Self {
        let in_sync = Vec::new();
        Self {
            group,
            epoch,
            in_sync,
        }
    }
}

impl Partition {
    // ---- In-sync replicas ----

    /// Called when this replica becomes the leader. `reached` are the reachable brokers of the
    /// previous in-sync set. Returns the announcement for other brokers.
    pub(crate) fn begin_in_sync(
        &self,
        now: Instant,
        own: BrokerId,
        epoch: LeaderEpoch,
        reached: impl Iterator<Item = BrokerId>,
    ) -> LeaderAnnouncement {
        let holds = |broker: &BrokerId| *broker != own && self.replica_on(*broker).is_some();
        self.in_sync.borrow_mut().begin(now, reached.filter(holds));
        self.led(own, epoch)
    }

    /// Updates the in-sync set if this replica is the leader. If it has changed, returns the change
    /// and the announcement for other brokers.
    pub(crate) fn review_in_sync(
        &self,
        now: Instant,
        lag_max: Duration,
        own: BrokerId,
        is_reached: impl Fn(BrokerId) -> bool,
    ) -> Option<(Change, LeaderAnnouncement)> {
        let driver = self.driver.borrow();
        if !driver.is_leader() {
            return None;
        }
        let followers = driver.followers().filter_map(|(replica, written)| {
            let broker = self.broker_of(replica)?;
            Some(Follower {
                broker,
                written,
                is_reached: is_reached(broker),
            })
        });
        let followers: Vec<_> = followers.collect();
        let visible = (!driver.is_high_watermark_behind()).then(|| driver.visible_index());
        let view = View {
            end: driver.log().last_index(),
            visible,
            lag_max,
        };
        let change = self.in_sync.borrow_mut().review(now, view, &followers);
        let epoch = driver.leader_epoch();
        change.is_any().then(|| (change, self.led(own, epoch)))
    }

    /// Whether a follower is in sync, if this replica is the leader.
    pub fn is_in_sync(&self, follower: BrokerId) -> bool {
        let in_sync = self.in_sync.borrow();
        in_sync.followers().any(|broker| broker == follower)
    }

    fn led(&self, own: BrokerId, epoch: LeaderEpoch) -> LeaderAnnouncement {
        let followers = self.in_sync.borrow();
        LeaderAnnouncement {
            group: self.group(),
            epoch,
            in_sync: std::iter::once(own).chain(followers.followers()).collect(),
        }
    }

    // ---- More replicas than a majority ----

    /// `min.insync.replicas`, or the number of replicas if that is lower, as in Kafka: a topic with
    /// one replica can be written to whatever its settings say.
    pub fn replicas_wanted(&self) -> usize {
        let setting = self.config.borrow().min_insync_replicas;
        let setting = usize::try_from(setting).unwrap_or(usize::MAX);
        setting.min(self.holder_count()).max(1)
    }

    /// How many of `voters` replicas must have a record before it is acknowledged, including the leader.
    pub fn replicas_needed(&self, voters: usize) -> usize {
        self.replicas_wanted().max(voters / 2 + 1)
    }

    pub(super) fn asks_for_more_than_majority(&self, driver: &PartitionDriver) -> bool {
        let voters = driver.members().voters.len();
        self.replicas_wanted() > voters / 2 + 1
    }

    /// The last entry below the high watermark that has been written by as many replicas as the
    /// topic requires.
    pub(super) fn held(&self, driver: &PartitionDriver) -> LogIndex {
        let written = driver.written_by(self.replicas_wanted());
        written.min(driver.visible_index())
    }

    pub(super) fn may_acknowledge_held(&self, driver: &PartitionDriver) -> bool {
        let first = self.acks.first_to_be_held();
        first.is_some_and(|first| first <= self.held(driver))
    }

    /// Whether enough replicas are in sync for acknowledgements that require more than a majority.
    /// Other acknowledgements do not depend on the in-sync set.
    pub fn has_enough_in_sync(&self) -> bool {
        let driver = self.driver.borrow();
        !self.asks_for_more_than_majority(&driver)
            || self.voters_in_sync(&driver) >= self.replicas_wanted()
    }

    /// Number of voters in sync, including the leader.
    fn voters_in_sync(&self, driver: &PartitionDriver) -> usize {
        let in_sync = self.in_sync.borrow();
        let voters = &driver.members().voters;
        let votes = |broker: &BrokerId| {
            let replica = self.replica_on(*broker);
            replica.is_some_and(|replica| voters.contains(&replica))
        };
        1 + in_sync.followers().filter(votes).count()
    }

    /// Fails appends that require more replicas than are in sync, once they are below the high
    /// watermark. Their records are kept, but are not replicated as often as required.
    pub(crate) fn give_up_on_replicas(&self) {
        if self.acks.first_to_be_held().is_some() && !self.has_enough_in_sync() {
            let visible = self.driver.borrow().visible_index();
            self.acks.give_up_holding(visible);
        }
    }
}
