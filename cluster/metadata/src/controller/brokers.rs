//! Registers brokers when they start, and unregisters brokers that will never return.
//!
//! A broker id belongs to certain disks. If a broker registers with a known id but without its
//! disks, it is either a different broker, or has lost the records that its replicas had
//! acknowledged. In both cases it must not act as these replicas.

use std::collections::BTreeSet;

use klamm_model::{BrokerId, PartitionIndex, TopicId, TopicPartition};

use super::{Controller, Decision};
use crate::image::{BrokerImage, KLAMM_VERSION, Loss};
use crate::record::{ListenerAddress, MetadataRecord, PeerAddress};
use crate::refusal::{NeededReplicas, Refusal};

/// The data that a broker sends when it starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Registration {
    /// The broker's id, either known from earlier or configured; `None` requests a new one.
    pub id: Option<BrokerId>,
    /// Identifies this start of the broker. Each start has a new incarnation.
    pub incarnation: TopicId,
    /// The ids of its log directories (`directory.id`).
    pub disks: Vec<TopicId>,
    /// The address for other brokers; `None` for a broker that runs alone.
    pub peer: Option<PeerAddress>,
    /// The rack of the broker.
    pub rack: Option<String>,
    /// The addresses for clients.
    pub listeners: Vec<ListenerAddress>,
    /// The highest level of [`KLAMM_VERSION`] that the broker supports.
    pub version: u16,
}

impl Controller<'_> {
    /// Admits a broker without data to the cluster, and assigns it an id that no other broker will
    /// get. If the id is configured in the broker's settings, its disks are checked only when it
    /// registers.
    ///
    /// # Errors
    /// The id belongs to a removed broker, or to a registered one that has data.
    pub fn admit_broker(&self, wanted: Option<BrokerId>) -> Result<Decision<BrokerId>, Refusal> {
        let Some(id) = wanted else {
            let id = self.unused_number()?;
            let records = vec![MetadataRecord::BrokerNumber { id }];
            return Ok(Decision { records, reply: id });
        };
        self.check_number(id)?;
        if let Some(disk) = self.image.broker(id).and_then(|known| known.disks.first()) {
            let broker = id.0;
            let disk = *disk;
            return Err(Refusal::OtherDisk { broker, disk });
        }
        // Until the broker registers, its id must not be assigned to another one.
        let is_unused = Some(id) > self.image.last_broker_id();
        let reserved = is_unused.then_some(MetadataRecord::BrokerNumber { id });
        Ok(Decision {
            records: Vec::from_iter(reserved),
            reply: id,
        })
    }

    /// Registers a broker that has started. The reply is its id. There is no record if nothing
    /// about the broker has changed.
    ///
    /// # Errors
    /// The id or one of the disks belongs to another broker, or the broker is too old for the
    /// cluster.
    pub fn register_broker(
        &self,
        registration: Registration,
    ) -> Result<Decision<BrokerId>, Refusal> {
        self.check_level(registration.version)?;
        let id = match registration.id {
            Some(id) => id,
            None => self.unused_number()?,
        };
        self.check_number(id)?;
        self.check_disks(id, &registration.disks)?;
        let mut disks = registration.disks;
        disks.sort_unstable();
        let broker = BrokerImage {
            id,
            // In a record, an incarnation of zeros means none.
            incarnation: Some(registration.incarnation).filter(|id| !id.is_zero()),
            disks,
            peer: registration.peer,
            rack: registration.rack,
            listeners: registration.listeners,
            version: registration.version,
        };
        let is_known = self.image.broker(id) == Some(&broker);
        let record = MetadataRecord::RegisterBroker {
            id,
            incarnation: broker.incarnation,
            disks: broker.disks,
            peer: broker.peer,
            rack: broker.rack,
            listeners: broker.listeners,
            version: broker.version,
        };
        let records = if is_known { vec![] } else { vec![record] };
        Ok(Decision { records, reply: id })
    }

    /// UnregisterBroker: removes a broker permanently, together with its settings.
    ///
    /// As in Kafka, the broker may still be alive and may hold replicas. They remain assigned, as
    /// unreachable replicas, until the planner has rebuilt them on other brokers.
    ///
    /// Unlike in Kafka, the id is never reused, so the broker cannot return even if it did not
    /// notice the removal, and its data is given up. Therefore every partition must keep a majority
    /// of replicas that are alive and in sync, and the last broker cannot be removed. `is_in_sync`
    /// tells whether a broker's replica is in sync, according to its leader.
    ///
    /// # Errors
    /// There is no such broker, it is the only one, or partitions need it.
    pub fn unregister_broker(
        &self,
        id: BrokerId,
        is_in_sync: impl Fn(TopicId, PartitionIndex, BrokerId) -> bool,
    ) -> Result<Decision<()>, Refusal> {
        let removal = self.give_up_broker(id)?;
        let needed = self.replicas_needed(id, is_in_sync);
        if !needed.is_empty() {
            let broker = id.0;
            return Err(Refusal::BrokerIsNeeded { broker, needed });
        }
        Ok(removal)
    }

    /// Removes a broker permanently, even if partitions lose their majority with it.
    ///
    /// # Errors
    /// There is no such broker, or it is the only one.
    pub fn give_up_broker(&self, id: BrokerId) -> Result<Decision<()>, Refusal> {
        self.image
            .broker(id)
            .ok_or(Refusal::BrokerNotRegistered(id.0))?;
        if self.image.broker_count() == 1 {
            return Err(Refusal::OnlyBroker(id.0));
        }
        let records = vec![MetadataRecord::UnregisterBroker { id }];
        Ok(Decision { records, reply: () })
    }

    fn replicas_needed(
        &self,
        id: BrokerId,
        is_in_sync: impl Fn(TopicId, PartitionIndex, BrokerId) -> bool,
    ) -> NeededReplicas {
        let mut needed = NeededReplicas::default();
        for topic in self.image.topics() {
            for (index, partition) in topic.partition_indexes().zip(&topic.partitions) {
                let is_left = |broker| {
                    self.image.broker(broker).is_some()
                        && self.alive.contains(&broker)
                        && is_in_sync(topic.id, index, broker)
                };
                let list = match partition.loss_of(id, is_left) {
                    None => continue,
                    Some(Loss::LastReplica) => &mut needed.last,
                    Some(Loss::Majority) => &mut needed.majority,
                };
                list.push(TopicPartition::new(topic.name.clone(), index));
            }
        }
        needed
    }

    fn check_level(&self, supported: u16) -> Result<(), Refusal> {
        match self.image.feature(KLAMM_VERSION) {
            Some(finalized) if finalized > supported => Err(Refusal::UnsupportedLevel {
                feature: KLAMM_VERSION,
                finalized,
                supported,
            }),
            _ => Ok(()),
        }
    }

    /// The next id above all ids that were ever used.
    fn unused_number(&self) -> Result<BrokerId, Refusal> {
        let last = self.image.last_broker_id().map_or(0, |last| last.0);
        last.checked_add(1)
            .map(BrokerId)
            .ok_or(Refusal::NoBrokerIds)
    }

    fn check_number(&self, id: BrokerId) -> Result<(), Refusal> {
        if id.0 < 0 {
            return Err(Refusal::NegativeBrokerId);
        }
        if self.image.is_removed(id) {
            return Err(Refusal::RemovedBroker(id.0));
        }
        Ok(())
    }

    fn check_disks(&self, id: BrokerId, disks: &[TopicId]) -> Result<(), Refusal> {
        if disks.is_empty() {
            return Err(Refusal::NoDisks);
        }
        if disks.iter().any(TopicId::is_zero) {
            return Err(Refusal::ReservedDisk);
        }
        let distinct: BTreeSet<_> = disks.iter().collect();
        if distinct.len() < disks.len() {
            return Err(Refusal::DuplicateDisk);
        }
        if let Some(known) = self.image.broker(id)
            && let Some(missing) = self.missing_disk(known, &distinct)
        {
            let broker = id.0;
            let disk = missing;
            return Err(Refusal::OtherDisk { broker, disk });
        }
        for other in self.image.brokers().filter(|other| other.id != id) {
            if let Some(disk) = other.disks.iter().find(|disk| distinct.contains(disk)) {
                let broker = other.id.0;
                let disk = *disk;
                return Err(Refusal::DiskOfOtherBroker { broker, disk });
            }
        }
        Ok(())
    }

    /// A disk that the broker must have but lacks. A broker may gain disks. The only broker of a
    /// cluster may also give up some of its disks, since no other replica relies on records
    /// acknowledged there.
    fn missing_disk(&self, known: &BrokerImage, disks: &BTreeSet<&TopicId>) -> Option<TopicId> {
        let mut missing = known.disks.iter().filter(|disk| !disks.contains(disk));
        let keeps_some = known.disks.iter().any(|disk| disks.contains(disk));
        let stands_alone = self.image.broker_count() == 1;
        missing
            .next()
            .copied()
            .filter(|_| !(keeps_some && stands_alone))
    }
}
