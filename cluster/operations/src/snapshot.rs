//! The input of every decision: what one broker knows about the cluster at one moment.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use klamm_metadata::{BalanceMode, MetadataImage, MetadataRecord, TopicConfig};
use klamm_model::{BrokerId, PartitionIndex, Timestamp, TopicId};

use crate::report::Report;

/// Identifies a partition.
pub type PartitionKey = (TopicId, PartitionIndex);

/// One broker's view of the cluster at one moment.
#[derive(Clone, Debug)]
pub struct Snapshot {
    /// The metadata.
    pub image: Arc<MetadataImage>,
    /// The time on the wall clock.
    pub now: Timestamp,
    /// The settings of the broker that took the snapshot.
    pub rules: Rules,
    /// The controller, if one is reachable.
    pub controller: Option<BrokerId>,
    /// The brokers that vote on the metadata.
    pub voters: Vec<BrokerId>,
    /// The state of each registered broker. One that is missing counts as having just become unreachable.
    pub brokers: BTreeMap<BrokerId, Presence>,
    /// The brokers that are away only for the one that took the snapshot: others reach them.
    pub cut_off: BTreeSet<BrokerId>,
    /// The partitions that have a reachable leader.
    pub leaders: BTreeMap<PartitionKey, Leadership>,
    /// How long all brokers have supported a higher level of `klamm.version` than the cluster's.
    pub upgraded_for: Option<Duration>,
}

/// Whether a broker is reachable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Presence {
    /// There is a connection to the broker.
    Reached {
        /// The age of its process.
        up_for: Duration,
        /// Its report; `None` if it did not answer in time, or is too old to have one.
        report: Option<Report>,
    },
    /// There has been no connection for this long.
    Away(Duration),
}

/// The leader of a partition, and the replicas that keep up with it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leadership {
    /// The broker that leads.
    pub leader: BrokerId,
    /// The reachable brokers whose replicas are in sync, including the leader.
    pub in_sync: Vec<BrokerId>,
}

/// The settings that decisions depend on.
#[derive(Clone, Debug)]
pub struct Rules {
    /// `klamm.balance`.
    pub mode: BalanceMode,
    /// `klamm.balance.delay.ms`.
    pub balance_after: Duration,
    /// `klamm.balance.disk.percent`.
    pub disk_percent: u8,
    /// `klamm.broker.dead.ms`; never if `None`.
    pub dead_after: Option<Duration>,
    /// `klamm.move.bytes.per.second`; no limit if `None`.
    pub move_rate: Option<u64>,
    /// `klamm.leader.restore.delay.ms`: by then, clients have found a broker that has started.
    pub settled_after: Duration,
    /// `klamm.metadata.voters`.
    pub voters_max: usize,
    /// The settings of a topic that has none of its own.
    pub topic_defaults: Arc<TopicConfig>,
}

impl Snapshot {
    /// The snapshot as it would be after these records.
    pub(crate) fn after(&self, records: &[MetadataRecord]) -> Self {
        let mut image = MetadataImage::clone(&self.image);
        for record in records {
            let applied = image.apply(record);
            applied.expect("the records were decided on this image");
        }
        Self {
            image: Arc::new(image),
            ..self.clone()
        }
    }

    /// Whether a record that was decided on this snapshot is still right for a later image.
    ///
    /// Decisions are made without holding up other changes of the metadata, because planning a
    /// large cluster takes a while. They stay valid as long as the brokers, their duties and the
    /// partition in question are the same.
    pub fn is_valid_for(&self, later: &MetadataImage, record: &MetadataRecord) -> bool {
        let is_same_partition = |topic: TopicId, index: PartitionIndex| {
            let [before, now] = [&*self.image, later].map(|image| {
                let topic = image.topic_by_id(topic);
                topic.and_then(|topic| topic.partition(index))
            });
            before == now
        };
        self.image.brokers().eq(later.brokers())
            && self.image.duties().eq(later.duties())
            && match record {
                MetadataRecord::Partition { topic, index, .. } => is_same_partition(*topic, *index),
                _ => self.image.is_balancing() == later.is_balancing(),
            }
    }
}
