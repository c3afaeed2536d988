//! The state of the whole cluster at a moment, as no broker knows it.

use std::rc::Rc;

use klamm_data_plane::partition::Partition;
use klamm_data_plane::peer::Group;
use klamm_data_plane::shard::hosting;
use klamm_metadata::PartitionImage;
use klamm_metadata::controller::{METADATA_PARTITION, METADATA_TOPIC_ID};

use super::world::World;

/// The group of the metadata.
pub(super) const METADATA: Group = Group {
    topic_id: METADATA_TOPIC_ID,
    partition: METADATA_PARTITION,
};

pub(super) fn leads(partition: &Partition) -> bool {
    let driver = partition.driver();
    driver.is_leader() && driver.offline().is_none()
}

impl World {
    /// The open replicas of all running brokers.
    pub(super) fn replicas(&self) -> impl Iterator<Item = (usize, Rc<Partition>)> {
        self.brokers().flat_map(|(place, broker)| {
            let partitions = broker.shard().all_partitions().into_iter();
            partitions.map(move |partition| (place, partition))
        })
    }

    /// The broker that leads a group in the latest epoch.
    pub(super) fn leader_of(&self, group: Group) -> Option<usize> {
        let leaders = self
            .replicas()
            .filter(|(_, replica)| replica.group() == group && leads(replica));
        let latest = leaders.max_by_key(|(_, replica)| replica.driver().leader_epoch());
        latest.map(|(place, _)| place)
    }

    pub(super) fn led_by(&self, place: usize) -> Vec<Group> {
        let led = self
            .replicas()
            .filter(|(at, replica)| *at == place && leads(replica));
        led.map(|(_, replica)| replica.group()).collect()
    }

    /// The broker with the most leaderships.
    pub(super) fn leads_most(&self) -> usize {
        let most = (0..self.hosts.len()).max_by_key(|place| self.led_by(*place).len());
        most.expect("there are brokers")
    }

    pub(super) fn groups(&self) -> Vec<Group> {
        let image = self.operator.image();
        let groups = image.topics().flat_map(|topic| {
            topic.partition_indexes().map(|partition| Group {
                topic_id: topic.id,
                partition,
            })
        });
        groups.chain([METADATA]).collect()
    }

    /// Whether all topics exist, and all groups have a leader.
    pub(super) fn is_led(&self) -> bool {
        let all = self.groups();
        let topics = 3 + usize::from(self.rules.is_operated);
        self.operator.image().topic_count() >= topics
            && all.iter().all(|group| self.leader_of(*group).is_some())
    }

    /// Whether all transactions have ended, for readers of committed records on any replica.
    pub(super) fn is_decided(&self) -> bool {
        self.replicas().all(|(_, partition)| {
            let driver = partition.driver();
            driver.last_stable_offset() == driver.log_end_offset() || self.is_dismissed(&partition)
        })
    }

    /// A removed replica gets no more records, but stays open until its reassignment ends.
    fn is_dismissed(&self, replica: &Partition) -> bool {
        let id = replica.driver().replica_id();
        self.replicas().any(|(_, other)| {
            other.group() == replica.group()
                && leads(&other)
                && !other.driver().members().contains(id)
        })
    }

    /// Whether each replica is open, and has all records that were ever visible. A broker may wait for a minute before
    /// it tries again to open a replica that did not fit on its disk.
    pub(super) fn have_replicas_caught_up(&self) -> bool {
        let oracle = self.oracle.borrow();
        let mut brokers = self.brokers();
        let mut replicas = self.replicas();
        brokers.all(|(_, broker)| hosting::are_all_open(broker.shard()))
            && replicas.all(|(_, replica)| {
                replica.driver().log_end_offset() >= oracle.end_of(replica.group())
            })
    }

    /// Whether a reassignment is in progress.
    pub(super) fn reassigns(&self) -> bool {
        let image = self.operator.image();
        let mut partitions = image.topics().flat_map(|topic| &topic.partitions);
        partitions.any(PartitionImage::is_reassigning)
    }

    /// Adds the state of all replicas to the trace, to help with analysing a failure.
    pub(super) fn note_standing(&self) {
        for (place, partition) in self.replicas() {
            let driver = partition.driver();
            self.note(format!(
                "{}: {} leads {} in {}, ends at {}, shows {}, stable {}, committed {}, barred {}, \
                 asleep {}, offline {:?}, {}",
                place + 1,
                partition.id(),
                driver.is_leader(),
                driver.leader_epoch().0,
                driver.log_end_offset(),
                driver.high_watermark(),
                driver.last_stable_offset(),
                driver.committed_offset(),
                driver.is_recovering(),
                driver.is_asleep(),
                driver.offline(),
                partition.name(driver.members()),
            ));
        }
    }
}
