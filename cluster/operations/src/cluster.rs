//! A snapshot arranged by broker and by partition, with the facts that several decisions need.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use klamm_metadata::{
    BalanceMode, BrokerImage, Duty, MetadataRecord, PartitionImage, ReplicaImage, Site, TopicImage,
};
use klamm_model::{BrokerId, PartitionIndex, TopicPartition};

use crate::reason::Code;
use crate::report::{Alarm, Condition, ReplicaReport, Report};
use crate::snapshot::{PartitionKey, Presence, Rules, Snapshot};

/// A [`Snapshot`], indexed by broker and by partition.
#[derive(Debug)]
pub(crate) struct Cluster<'a> {
    pub(crate) snapshot: &'a Snapshot,
    pub(crate) brokers: BTreeMap<BrokerId, Broker<'a>>,
    /// Sorted by topic name and number.
    pub(crate) partitions: Vec<Partition<'a>>,
    /// Whether so many brokers are away that the likely cause is the network or a zone. Their disks will be
    /// back, so their replicas are not rebuilt.
    pub(crate) has_outage: bool,
}

/// A registered broker.
#[derive(Debug)]
pub(crate) struct Broker<'a> {
    pub(crate) id: BrokerId,
    pub(crate) image: &'a BrokerImage,
    pub(crate) duty: Duty,
    pub(crate) presence: &'a Presence,
    /// Whether the broker is given up, so that its replicas are rebuilt on other brokers.
    pub(crate) is_lost: bool,
}

/// A partition, with what its replicas have reported.
#[derive(Debug)]
pub(crate) struct Partition<'a> {
    pub(crate) topic: &'a TopicImage,
    pub(crate) index: PartitionIndex,
    pub(crate) image: &'a PartitionImage,
    pub(crate) leader: Option<BrokerId>,
    /// Empty without a leader.
    pub(crate) in_sync: &'a [BrokerId],
    /// The size of the largest replica.
    pub(crate) size_bytes: u64,
    pub(crate) in_rate: u64,
    pub(crate) out_rate: u64,
    reports: Vec<(BrokerId, &'a ReplicaReport)>,
}

static JUST_DISCONNECTED: Presence = Presence::Away(Duration::ZERO);

impl<'a> Cluster<'a> {
    pub(crate) fn of(snapshot: &'a Snapshot) -> Self {
        let image = &snapshot.image;
        let brokers = image.brokers().map(|broker| Broker {
            id: broker.id,
            image: broker,
            duty: image.duty(broker.id),
            presence: snapshot
                .brokers
                .get(&broker.id)
                .unwrap_or(&JUST_DISCONNECTED),
            is_lost: false,
        });
        let mut brokers: BTreeMap<_, _> = brokers.map(|broker| (broker.id, broker)).collect();
        let has_outage = has_outage(&brokers);
        for broker in brokers.values_mut() {
            // The operator has given up a draining broker already: there is nothing to wait for.
            broker.is_lost = (broker.duty.drains() && !broker.is_reachable())
                || (!has_outage && broker.is_dead(&snapshot.rules));
            broker.is_lost &= !snapshot.cut_off.contains(&broker.id);
        }
        Self {
            snapshot,
            partitions: partitions(snapshot, &brokers),
            brokers,
            has_outage,
        }
    }

    pub(crate) fn rules(&self) -> &'a Rules {
        &self.snapshot.rules
    }

    pub(crate) fn is_reachable(&self, broker: BrokerId) -> bool {
        self.brokers.get(&broker).is_some_and(Broker::is_reachable)
    }

    /// Whether a broker is lost, or has been removed.
    pub(crate) fn is_lost(&self, broker: BrokerId) -> bool {
        self.brokers
            .get(&broker)
            .is_none_or(|broker| broker.is_lost)
    }

    /// Whether all replicas have to leave a broker.
    pub(crate) fn must_be_emptied(&self, broker: BrokerId) -> bool {
        self.is_lost(broker) || self.is_draining(broker)
    }

    pub(crate) fn is_draining(&self, broker: BrokerId) -> bool {
        self.snapshot.image.duty(broker).drains()
    }

    /// The rack of a broker. Brokers without one share a rack, as for new partitions.
    pub(crate) fn rack(&self, broker: BrokerId) -> Option<&'a str> {
        self.brokers.get(&broker)?.rack()
    }

    /// The rack and machine of a broker; neither is set if it has been removed.
    pub(crate) fn site(&self, broker: BrokerId) -> Site<'a> {
        let broker = self.brokers.get(&broker);
        broker.map_or_else(Site::default, |broker| broker.image.site())
    }

    /// The number of machines that these brokers are on.
    pub(crate) fn machine_count(&self, brokers: impl IntoIterator<Item = BrokerId>) -> usize {
        let machines = brokers.into_iter().map(|id| self.site(id).machine);
        machines.collect::<BTreeSet<_>>().len()
    }

    pub(crate) fn racks_of(
        &self,
        brokers: impl IntoIterator<Item = BrokerId>,
    ) -> BTreeSet<Option<&'a str>> {
        brokers.into_iter().map(|id| self.rack(id)).collect()
    }

    /// The ids of the brokers for which a condition holds.
    pub(crate) fn ids(&self, predicate: impl Fn(&Broker<'a>) -> bool) -> Vec<BrokerId> {
        let brokers = self.brokers.values().filter(|broker| predicate(broker));
        brokers.map(|broker| broker.id).collect()
    }

    /// Reachable brokers whose replicas and disks are unknown. Nothing is planned without them.
    pub(crate) fn unreported(&self) -> Vec<BrokerId> {
        self.ids(|broker| broker.is_reachable() && broker.inventory().is_none())
    }

    /// Brokers that should hold a share but cannot take replicas now. Balancing waits for them:
    /// shares mean little while their partitions are served by the others.
    pub(crate) fn unavailable_receivers(&self) -> Vec<BrokerId> {
        self.ids(|broker| broker.has_share() && !broker.can_receive())
    }

    pub(crate) fn has_reassignments(&self) -> bool {
        let mut partitions = self.partitions.iter();
        partitions.any(|partition| partition.image.is_reassigning())
    }

    /// The partitions that list a broker among their replicas.
    pub(crate) fn held_by(&self, broker: BrokerId) -> impl Iterator<Item = &Partition<'a>> {
        let partitions = self.partitions.iter();
        partitions.filter(move |partition| partition.is_on(broker))
    }
}

impl<'a> Broker<'a> {
    pub(crate) fn rack(&self) -> Option<&'a str> {
        self.image.rack.as_deref()
    }

    pub(crate) fn is_reachable(&self) -> bool {
        self.away_for().is_none()
    }

    pub(crate) fn away_for(&self) -> Option<Duration> {
        match self.presence {
            Presence::Reached { .. } => None,
            Presence::Away(time) => Some(*time),
        }
    }

    pub(crate) fn report(&self) -> Option<&'a Report> {
        match self.presence {
            Presence::Reached { report, .. } => report.as_ref(),
            Presence::Away(_) => None,
        }
    }

    /// The faults that the broker has reported about itself.
    pub(crate) fn alarms(&self) -> impl Iterator<Item = &'a Alarm> + use<'a> {
        self.report().into_iter().flat_map(|report| &report.alarms)
    }

    pub(crate) fn has_alarm(&self, code: Code) -> bool {
        self.alarms().any(|alarm| alarm.code == code)
    }

    /// The report, if it lists the broker's replicas.
    pub(crate) fn inventory(&self) -> Option<&'a Report> {
        let report = self.report();
        report.filter(|report| report.condition != Condition::Starting)
    }

    /// Whether the broker should hold its share of the replicas, now or when it is back.
    pub(crate) fn has_share(&self) -> bool {
        self.duty.takes_replicas() && !self.is_lost
    }

    /// Whether a replica can move to the broker now.
    pub(crate) fn can_receive(&self) -> bool {
        let works =
            |report: &Report| matches!(report.condition, Condition::Ready | Condition::CatchingUp);
        self.has_share() && self.report().is_some_and(works) && !self.has_alarm(Code::DiskHangs)
    }

    fn is_dead(&self, rules: &Rules) -> bool {
        let times = self.away_for().zip(rules.dead_after);
        rules.mode != BalanceMode::Off && times.is_some_and(|(away, limit)| away >= limit)
    }
}

impl Partition<'_> {
    pub(crate) fn key(&self) -> PartitionKey {
        (self.topic.id, self.index)
    }

    pub(crate) fn name(&self) -> TopicPartition {
        TopicPartition::new(self.topic.name.clone(), self.index)
    }

    pub(crate) fn is_on(&self, broker: BrokerId) -> bool {
        self.image.replica_on(broker).is_some()
    }

    /// The brokers that hold the partition once its reassignment is complete.
    pub(crate) fn target(&self) -> Vec<BrokerId> {
        self.image.target().map(|replica| replica.broker).collect()
    }

    /// The brokers that held the partition before its reassignment.
    pub(crate) fn original(&self) -> Vec<BrokerId> {
        let replicas = self.image.original();
        replicas.map(|replica| replica.broker).collect()
    }

    /// The brokers to which the current reassignment copies the partition.
    pub(crate) fn receivers(&self) -> impl Iterator<Item = BrokerId> {
        let adding = self.image.adding.iter().copied();
        adding.filter(|broker| !self.image.removing.contains(broker))
    }

    /// The record that cancels the current reassignment.
    pub(crate) fn called_off(&self) -> MetadataRecord {
        MetadataRecord::partition(self.topic.id, self.index, self.image.called_off())
    }

    /// The bytes that a broker still has to copy to have the whole partition.
    pub(crate) fn bytes_missing_on(&self, broker: BrokerId) -> u64 {
        let report = self.reports.iter().find(|(holder, _)| *holder == broker);
        match self.in_sync.contains(&broker) {
            true => 0,
            false => self.size_bytes - report.map_or(0, |(_, report)| report.size_bytes),
        }
    }
}

/// Whether more than a third of the brokers are away, or all brokers of a rack that has several.
fn has_outage(brokers: &BTreeMap<BrokerId, Broker<'_>>) -> bool {
    #[derive(Default)]
    struct BrokerCounts {
        total: usize,
        away: usize,
    }

    let mut racks: BTreeMap<_, BrokerCounts> = BTreeMap::new();
    for broker in brokers.values().filter(|broker| !broker.duty.drains()) {
        let rack = racks.entry(broker.rack()).or_default();
        rack.total += 1;
        rack.away += usize::from(!broker.is_reachable());
    }
    let total: usize = racks.values().map(|rack| rack.total).sum();
    let away: usize = racks.values().map(|rack| rack.away).sum();
    3 * away > total
        || racks
            .values()
            .any(|rack| rack.total > 1 && rack.away == rack.total)
}

fn partitions<'a>(
    snapshot: &'a Snapshot,
    brokers: &BTreeMap<BrokerId, Broker<'a>>,
) -> Vec<Partition<'a>> {
    let mut reported: BTreeMap<PartitionKey, Vec<_>> = BTreeMap::new();
    for broker in brokers.values() {
        for replica in broker.report().iter().flat_map(|report| &report.replicas) {
            let reports = reported.entry(replica.key).or_default();
            reports.push((broker.id, replica));
        }
    }
    let mut partitions = Vec::new();
    for topic in snapshot.image.topics() {
        for (index, image) in topic.partition_indexes().zip(&topic.partitions) {
            let reports = reported.remove(&(topic.id, index)).unwrap_or_default();
            let all = || reports.iter().map(|(_, report)| *report);
            let leadership = snapshot.leaders.get(&(topic.id, index));
            let leadership = leadership.filter(|leadership| {
                let leader_report = reports
                    .iter()
                    .find(|(holder, _)| *holder == leadership.leader);
                still_leads(image, brokers, leader_report.map(|(_, report)| *report))
            });
            partitions.push(Partition {
                topic,
                index,
                image,
                leader: leadership.map(|leadership| leadership.leader),
                in_sync: leadership.map_or(&[], |leadership| &leadership.in_sync),
                size_bytes: all().map(|report| report.size_bytes).max().unwrap_or(0),
                // After a change of leader, the old one's average falls as the new one's rises.
                in_rate: all().map(|report| report.in_rate).sum(),
                out_rate: all().map(|report| report.out_rate).sum(),
                reports,
            });
        }
    }
    partitions
}

/// Whether the last known leader of a partition can still lead it. One that loses its majority steps
/// down without telling other brokers. After an unclean election, a group may be smaller than its
/// list of replicas; then only the leader's `report` can tell.
fn still_leads(
    partition: &PartitionImage,
    brokers: &BTreeMap<BrokerId, Broker<'_>>,
    report: Option<&ReplicaReport>,
) -> bool {
    let has_majority = |replicas: &mut dyn Iterator<Item = ReplicaImage>| {
        let is_reachable = |id| brokers.get(&id).is_some_and(Broker::is_reachable);
        let votes = replicas.map(|replica| if is_reachable(replica.broker) { 1 } else { -1 });
        votes.sum::<i32>() > 0
    };
    let may_be_smaller = partition.unclean_election.is_some();
    has_majority(&mut partition.original())
        || has_majority(&mut partition.target())
        || (may_be_smaller && report.is_none_or(|report| report.end_offset.is_some()))
}
