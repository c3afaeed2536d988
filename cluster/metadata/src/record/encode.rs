//! Encodes records.

mod mirrors;
mod security;

use std::net::IpAddr;

use klamm_model::{BrokerId, Principal, TopicId};

use super::{ListenerAddress, MetadataRecord, PeerAddress, format};
use crate::client_quota::{EntityName, QuotaLimit};
use crate::image::{ReplicaImage, UncleanElection};

impl MetadataRecord {
    /// Encodes the record.
    pub fn encode(&self) -> Vec<u8> {
        let mut output = Output {
            bytes: vec![format::VERSION],
        };
        match self {
            Self::Cluster { id } => {
                output.byte(format::CLUSTER);
                output.text(id);
            }
            Self::RegisterBroker {
                id,
                incarnation,
                disks,
                peer,
                rack,
                listeners,
                version,
            } => {
                output.byte(format::REGISTER_BROKER);
                output.broker(id);
                output.uuid(&incarnation.unwrap_or(TopicId::ZERO));
                output.list(disks, Output::uuid);
                output.peer(peer.as_ref());
                output.optional(rack.as_deref());
                output.list(listeners, Output::listener);
                output.array(version.to_be_bytes());
            }
            Self::UnregisterBroker { id } => {
                output.byte(format::UNREGISTER_BROKER);
                output.broker(id);
            }
            Self::BrokerDuty { id, order } => {
                output.byte(format::BROKER_DUTY);
                output.broker(id);
                output.byte(order.duty as u8);
                output.array(order.since.millis().to_be_bytes());
                output.text(&order.reason);
            }
            Self::Balancing { is_active } => {
                output.byte(format::BALANCING);
                output.byte(u8::from(*is_active));
            }
            Self::ArchiveClaim {
                generation,
                keeps_disks,
                accepts_loss,
            } => {
                output.byte(format::ARCHIVE_CLAIM);
                output.array(generation.to_be_bytes());
                output.byte(u8::from(*keeps_disks));
                output.byte(u8::from(*accepts_loss));
            }
            Self::Snapshot {
                part,
                parts,
                records,
            } => {
                output.byte(format::SNAPSHOT);
                output.array(part.to_be_bytes());
                output.array(parts.to_be_bytes());
                output.list(records, |output, record| output.blob(&record.encode()));
            }
            Self::BrokerNumber { id } => {
                output.byte(format::BROKER_NUMBER);
                output.broker(id);
            }
            Self::Topic { name, id } => {
                output.byte(format::TOPIC);
                output.text(name.as_str());
                output.uuid(id);
            }
            Self::Partition {
                topic,
                index,
                replicas,
                adding,
                removing,
                last_replica_id,
                unclean_election,
            } => {
                output.byte(match unclean_election {
                    None => format::PARTITION,
                    Some(election) if election.cut.is_some() => format::PARTITION_AFTER_CUT,
                    Some(_) => format::PARTITION_AFTER_UNCLEAN_ELECTION,
                });
                output.uuid(topic);
                output.array(index.0.to_be_bytes());
                output.list(replicas, Output::replica);
                output.list(adding, Output::broker);
                output.list(removing, Output::broker);
                output.array(last_replica_id.to_be_bytes());
                if let Some(election) = unclean_election {
                    output.unclean_election(election);
                }
            }
            Self::RemoveTopic { id } => {
                output.byte(format::REMOVE_TOPIC);
                output.uuid(id);
            }
            Self::Config {
                resource,
                key,
                value,
            } => {
                output.byte(format::CONFIG);
                output.byte(resource.kind as u8);
                output.text(&resource.name);
                output.text(key);
                output.optional(value.as_deref());
            }
            Self::ProducerIds { next } => {
                output.byte(format::PRODUCER_IDS);
                output.array(next.0.to_be_bytes());
            }
            Self::ClientQuota { entity, key, limit } => {
                output.byte(format::CLIENT_QUOTA);
                output.entity_name(entity.user.as_ref());
                output.entity_name(entity.client_id.as_ref());
                output.byte(*key as u8);
                output.limit(*limit);
            }
            Self::AddressQuota { address, limit } => {
                output.byte(format::ADDRESS_QUOTA);
                match address {
                    None => output.blob(&[]),
                    Some(IpAddr::V4(address)) => output.blob(&address.octets()),
                    Some(IpAddr::V6(address)) => output.blob(&address.octets()),
                }
                output.limit(*limit);
            }
            Self::Feature { name, level } => {
                output.byte(format::FEATURE);
                output.text(name);
                output.array(level.to_be_bytes());
            }
            Self::Acl { acl } => {
                output.byte(format::ACL);
                output.acl(acl);
            }
            Self::RemoveAcl { acl } => {
                output.byte(format::REMOVE_ACL);
                output.acl(acl);
            }
            Self::ScramCredential {
                user,
                mechanism,
                credential,
            } => {
                output.byte(format::SCRAM_CREDENTIAL);
                output.text(user);
                output.byte(*mechanism as u8);
                output.scram_credential(credential.as_ref());
            }
            Self::DelegationToken { id, token } => {
                output.byte(format::DELEGATION_TOKEN);
                output.text(id);
                output.delegation_token(token.as_ref());
            }
            Self::Push { name, push } => {
                output.byte(format::PUSH);
                output.text(name);
                output.optional(push.as_ref().map(|push| push.definition.as_str()));
                if let Some(push) = push {
                    output.text(&push.user.to_string());
                    let pause = push.pause.as_ref().map(ToString::to_string);
                    output.optional(pause.as_deref());
                }
            }
            Self::Mirror { name, definition } => {
                output.byte(format::MIRROR);
                output.text(name);
                output.optional(definition.as_deref());
            }
            Self::MirrorLink { topic, link } => {
                output.byte(format::MIRROR_LINK);
                output.uuid(topic);
                output.link(link.as_deref());
            }
            Self::TopicIdentity { topic, identity } => {
                output.byte(format::TOPIC_IDENTITY);
                output.uuid(topic);
                output.uuid(identity);
            }
            Self::MirrorGroup {
                mirror,
                group,
                home,
            } => {
                output.byte(format::MIRROR_GROUP);
                output.text(mirror);
                output.text(group);
                output.byte(home.map_or(0, |home| home as u8));
            }
            Self::Replay { name, replay } => {
                let user = replay.as_ref().map(|replay| &replay.user);
                let user = user.filter(|user| **user != Principal::anonymous());
                output.byte(match user {
                    None => format::REPLAY,
                    Some(_) => format::REPLAY_OF_USER,
                });
                output.text(name);
                output.byte(replay.as_ref().map_or(0, |replay| replay.state as u8));
                if let Some(replay) = replay {
                    output.text(&replay.request);
                    output.text(&replay.reason);
                }
                if let Some(user) = user {
                    output.text(&user.to_string());
                }
            }
        }
        output.bytes
    }
}

/// A record that is being written. Each method adds one value.
struct Output {
    bytes: Vec<u8>,
}

impl Output {
    fn byte(&mut self, byte: u8) {
        self.bytes.push(byte);
    }

    fn array<const N: usize>(&mut self, array: [u8; N]) {
        self.bytes.extend(array);
    }

    fn count(&mut self, count: usize) {
        let count = u32::try_from(count);
        let mut rest = count.expect("texts and lists of requests are far below 4 GiB");
        while rest >= 0x80 {
            self.byte((rest & 0x7f) as u8 | 0x80);
            rest >>= 7;
        }
        self.byte(rest as u8);
    }

    fn blob(&mut self, bytes: &[u8]) {
        self.count(bytes.len());
        self.bytes.extend(bytes);
    }

    fn text(&mut self, text: &str) {
        self.blob(text.as_bytes());
    }

    fn optional(&mut self, text: Option<&str>) {
        match text {
            None => self.count(0),
            Some(text) => {
                self.count(text.len() + 1);
                self.bytes.extend(text.as_bytes());
            }
        }
    }

    fn list<T>(&mut self, elements: &[T], element: impl Fn(&mut Self, &T)) {
        self.count(elements.len());
        elements.iter().for_each(|value| element(self, value));
    }

    fn uuid(&mut self, id: &TopicId) {
        self.array(*id.as_bytes());
    }

    fn broker(&mut self, id: &BrokerId) {
        self.array(id.0.to_be_bytes());
    }

    fn peer(&mut self, peer: Option<&PeerAddress>) {
        self.byte(u8::from(peer.is_some()));
        if let Some(peer) = peer {
            self.text(&peer.host);
            self.array(peer.port.to_be_bytes());
        }
    }

    fn listener(&mut self, listener: &ListenerAddress) {
        self.text(&listener.name);
        self.text(&listener.host);
        self.array(listener.port.to_be_bytes());
    }

    fn replica(&mut self, replica: &ReplicaImage) {
        self.broker(&replica.broker);
        self.array(replica.id.to_be_bytes());
    }

    fn unclean_election(&mut self, election: &UncleanElection) {
        self.array(election.number.to_be_bytes());
        self.array(election.survivor.to_be_bytes());
        self.array(election.log_end.term.get().to_be_bytes());
        self.array(election.log_end.index.0.to_be_bytes());
        self.array(election.log_end.offset.get().to_be_bytes());
        self.array(election.leader_epoch.0.to_be_bytes());
        if let Some(cut) = &election.cut {
            self.array(cut.end.get().to_be_bytes());
            self.byte(cut.is_done.into());
            self.blob(&cut.archive.map(|state| state.encode()).unwrap_or_default());
        }
    }

    fn limit(&mut self, limit: Option<QuotaLimit>) {
        self.byte(u8::from(limit.is_some()));
        if let Some(limit) = limit {
            self.array(limit.get().to_be_bytes());
        }
    }

    fn entity_name(&mut self, name: Option<&EntityName>) {
        match name {
            None => self.byte(format::NO_NAME),
            Some(EntityName::Default) => self.byte(format::DEFAULT_NAME),
            Some(EntityName::Named(name)) => {
                self.byte(format::NAMED);
                self.text(name);
            }
        }
    }
}
