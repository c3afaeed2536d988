//! The state of the cluster, as far as this broker knows it.

use std::collections::BTreeMap;
use std::time::Duration;

use klamm_data_plane::partition::Partition;
use klamm_data_plane::partition::holders::METADATA_GROUP;
use klamm_data_plane::peer::LinkState;
use klamm_data_plane::shard::Shard;
use klamm_data_plane::shard::leaders::TopicLeaders;
use klamm_metadata::Duty;
use klamm_model::BrokerId;
use klamm_operations::MoveCounts;

use crate::broker::Broker;
use crate::zone_traffic::RackBytes;

/// The gauges of the cluster. Counts of partitions are about those that this broker leads, except for
/// `leaderless`.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClusterSurvey {
    pub(crate) led: u64,
    /// Partitions with fewer in-sync replicas than replicas.
    pub(crate) under_replicated: u64,
    /// Partitions with fewer in-sync replicas than `min.insync.replicas`.
    pub(crate) under_min_in_sync: u64,
    /// Partitions of the whole cluster that have no leader, or none that is reached.
    pub(crate) leaderless: u64,
    pub(crate) is_controller: bool,
    /// Metadata records that are committed but not applied here.
    pub(crate) metadata_lag: u64,
    pub(crate) has_metadata_majority: bool,
    /// Replicas here with damaged records, whether they lead or not.
    pub(crate) damaged: u64,
    pub(crate) has_withdrawn: bool,
    pub(crate) duty: Duty,
    /// The level of `klamm.version` in force.
    pub(crate) level: u16,
    /// How long all brokers have supported a higher one.
    pub(crate) upgraded_for: Duration,
    pub(crate) moves: MoveCounts,
    /// Brokers to which the relay fails.
    pub(crate) relays_suspended: u64,
    pub(crate) relay_memory_bytes: u64,
    pub(crate) sent_to_racks: Vec<RackBytes>,
    /// The other brokers, by id.
    pub(crate) peers: BTreeMap<BrokerId, PeerSurvey>,
}

/// The connection to another broker, and how far it lags behind.
#[derive(Clone, Debug, Default)]
pub(crate) struct PeerSurvey {
    pub(crate) link: LinkState,
    /// Entries that its followers lack, of partitions that this broker leads.
    pub(crate) lag_entries: u64,
}

impl ClusterSurvey {
    /// Takes everything but the counts of this broker's own partitions, which are added later.
    pub(super) async fn take(broker: &Broker) -> Self {
        let shard = &broker.shard;
        let links = shard.peers.link_states().into_iter();
        let peers = links.map(|(broker, link)| {
            let peer = PeerSurvey {
                link,
                lag_entries: 0,
            };
            (broker, peer)
        });
        let mut survey = Self {
            is_controller: shard.is_controller(),
            metadata_lag: broker.controller.lag(),
            has_metadata_majority: shard.reaches_metadata_majority(),
            has_withdrawn: !shard.withdrawal_causes().is_empty(),
            duty: shard.image().duty(shard.node_id),
            level: shard.image().level(),
            upgraded_for: broker.operations.upgraded_for().unwrap_or_default(),
            moves: broker.operations.moves(),
            relays_suspended: shard.relay_suspensions().len() as u64,
            relay_memory_bytes: shard.relay_memory_bytes() as u64,
            sent_to_racks: broker.zone_traffic.sent_to_racks(),
            peers: peers.collect(),
            ..Self::default()
        };
        for topic in shard.image().topics() {
            let leaders = TopicLeaders::of(shard, topic);
            let indexes = 0..topic.partitions.len();
            let leaderless = indexes.filter(|index| leaders.partition(*index).leader < 0);
            survey.leaderless += leaderless.count() as u64;
            tokio::task::yield_now().await;
        }
        survey
    }

    pub(super) fn add(&mut self, shard: &Shard, partition: &Partition) {
        let driver = partition.driver();
        self.damaged += u64::from(!driver.log().damages().is_empty());
        if !driver.is_leader() || partition.group() == METADATA_GROUP {
            return;
        }
        self.led += 1;
        let end = driver.log().last_index().0;
        for (replica, written) in driver.followers() {
            let peer = partition.broker_of(replica);
            if let Some(peer) = peer.and_then(|broker| self.peers.get_mut(&broker)) {
                peer.lag_entries += end.saturating_sub(written.0);
            }
        }
        let in_sync = shard.peers.in_sync(partition.group());
        let reached = |broker: &&BrokerId| shard.peers.is_alive(**broker);
        let in_sync = in_sync.map_or(1, |all| all.iter().filter(reached).count());
        self.under_replicated += u64::from(in_sync < partition.holder_count());
        self.under_min_in_sync += u64::from(in_sync < partition.replicas_wanted());
    }
}
