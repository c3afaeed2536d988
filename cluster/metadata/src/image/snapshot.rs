//! An image as records, so that the metadata log can begin with a snapshot instead of its history.

use klamm_model::{BrokerId, ProducerId};

use super::{BrokerImage, ConfigResource, KLAMM_VERSION, MetadataImage, TopicImage};
use crate::record::MetadataRecord;

impl MetadataImage {
    /// The parts of a [snapshot](MetadataRecord::Snapshot). Each has about `part_bytes`.
    pub fn snapshot(&self, part_bytes: usize) -> Vec<MetadataRecord> {
        let mut all = Vec::new();
        let mut records = Vec::new();
        let mut bytes = 0;
        for record in self.records() {
            if bytes >= part_bytes {
                all.push(std::mem::take(&mut records));
                bytes = 0;
            }
            bytes += record.encode().len();
            records.push(record);
        }
        all.push(records);
        let parts = u32::try_from(all.len()).expect("the image fits into memory");
        let part = |(part, records)| MetadataRecord::Snapshot {
            part,
            parts,
            records,
        };
        (0..).zip(all).map(part).collect()
    }

    /// The records that build this image from an empty one.
    fn records(&self) -> Vec<MetadataRecord> {
        // Without `..`, so that a new field cannot be forgotten.
        let Self {
            cluster_id,
            brokers,
            duties,
            is_balancing,
            removed_brokers,
            last_broker_number,
            topics,
            names: _,
            look_alikes: _,
            configs,
            client_quotas,
            acls,
            users,
            delegation_tokens,
            next_producer_id,
            shared_producer_ids_end,
            features,
            first_level,
            replays,
            pushes,
            mirrors,
            archive_generation,
        } = self;
        let mut all = Vec::new();
        all.extend(
            cluster_id
                .iter()
                .map(|id| MetadataRecord::Cluster { id: id.to_string() }),
        );
        let first = first_level.iter().map(|level| (KLAMM_VERSION, *level));
        let current = features.iter().map(|(name, level)| (name.as_str(), *level));
        all.extend(
            first
                .chain(current)
                .map(|(name, level)| MetadataRecord::Feature {
                    name: name.to_owned(),
                    level,
                }),
        );
        all.extend(removed_brokers.iter().flat_map(|id| removal(*id)));
        all.extend(brokers.values().map(registration));
        all.extend(duties.iter().map(|(id, order)| MetadataRecord::BrokerDuty {
            id: *id,
            order: order.clone(),
        }));
        all.extend(last_broker_number.map(|id| MetadataRecord::BrokerNumber { id }));
        for topic in topics.values() {
            let name = topic.name.clone();
            let id = topic.id;
            all.push(MetadataRecord::Topic { name, id });
            all.extend(partitions(topic, None));
        }
        for (resource, configs) in configs {
            all.extend(configs.keys().map(|key| self.setting(resource, key)));
        }
        all.extend(client_quotas.records());
        all.extend(acls.iter().map(|acl| MetadataRecord::Acl {
            acl: (**acl).clone(),
        }));
        all.extend(users.records());
        all.extend(
            delegation_tokens
                .iter()
                .map(|(id, token)| MetadataRecord::DelegationToken {
                    id: id.clone(),
                    token: Some((**token).clone()),
                }),
        );
        all.extend(replays.iter().map(|(name, replay)| MetadataRecord::Replay {
            name: name.clone(),
            replay: Some((**replay).clone()),
        }));
        all.extend(pushes.iter().map(|(name, push)| MetadataRecord::Push {
            name: name.clone(),
            push: Some((**push).clone()),
        }));
        all.extend(
            archive_generation.map(|generation| MetadataRecord::ArchiveClaim {
                generation,
                keeps_disks: false,
                accepts_loss: false,
            }),
        );
        all.extend(mirrors.records());
        if shared_producer_ids_end != next_producer_id {
            let next = ProducerId(*shared_producer_ids_end);
            all.push(MetadataRecord::ProducerIds { next });
        }
        let next = ProducerId(*next_producer_id);
        let is_active = *is_balancing;
        all.push(MetadataRecord::ProducerIds { next });
        all.push(MetadataRecord::Balancing { is_active });
        all
    }

    /// Describes how brokers, topics, partitions, links and settings differ in a later image, for a broker
    /// that has missed the changes and has to act on them. The records are not meant to be applied.
    pub fn changes_until(&self, later: &Self) -> Vec<MetadataRecord> {
        let mut all = Vec::new();
        let removed = self.brokers().filter(|broker| later.is_removed(broker.id));
        all.extend(removed.map(|broker| MetadataRecord::UnregisterBroker { id: broker.id }));
        let started = later
            .brokers()
            .filter(|broker| self.broker(broker.id) != Some(broker));
        all.extend(started.map(registration));
        let deleted = self
            .topics()
            .filter(|topic| later.topic_by_id(topic.id).is_none());
        all.extend(deleted.map(|topic| MetadataRecord::RemoveTopic { id: topic.id }));
        for topic in later.topics() {
            all.extend(partitions(
                topic,
                self.topic_by_id(topic.id).map(AsRef::as_ref),
            ));
        }
        let relinked = later
            .topics()
            .filter(|topic| self.link(topic.id) != later.link(topic.id));
        all.extend(relinked.map(|topic| MetadataRecord::link(topic.id, later.link(topic.id))));
        for (image, other) in [(self, later), (later, self)] {
            for (resource, configs) in &image.configs {
                let other = other.configs(resource.kind, &resource.name);
                let changed = configs
                    .keys()
                    .filter(|key| configs.get(*key) != other.get(*key));
                all.extend(changed.map(|key| later.setting(resource, key)));
            }
        }
        all
    }

    fn setting(&self, resource: &ConfigResource, key: &str) -> MetadataRecord {
        MetadataRecord::Config {
            resource: resource.clone(),
            key: key.to_owned(),
            value: self
                .configs(resource.kind, &resource.name)
                .get(key)
                .cloned(),
        }
    }
}

/// The records of the partitions that are not the same in `before`.
fn partitions(
    topic: &TopicImage,
    before: Option<&TopicImage>,
) -> impl Iterator<Item = MetadataRecord> {
    let all = topic.partition_indexes().zip(&topic.partitions);
    all.filter(move |(index, now)| {
        before.and_then(|old_topic| old_topic.partition(*index)) != Some(now)
    })
    .map(|(index, now)| MetadataRecord::partition(topic.id, index, now.clone()))
}

fn registration(broker: &BrokerImage) -> MetadataRecord {
    let BrokerImage {
        id,
        incarnation,
        disks,
        peer,
        rack,
        listeners,
        version,
    } = broker.clone();
    MetadataRecord::RegisterBroker {
        id,
        incarnation,
        disks,
        peer,
        rack,
        listeners,
        version,
    }
}

/// Only a registered broker can be removed.
fn removal(id: BrokerId) -> [MetadataRecord; 2] {
    let registered = MetadataRecord::RegisterBroker {
        id,
        incarnation: None,
        disks: Vec::new(),
        peer: None,
        rack: None,
        listeners: Vec::new(),
        version: 0,
    };
    [registered, MetadataRecord::UnregisterBroker { id }]
}
