//! The metadata of the cluster: an immutable image that readers share, changed record by record.
//!
//! The maps are persistent trees, and share their structure with earlier images. While ten thousand
//! topics are created, keeping an old image costs a few tree nodes per change, and never a full
//! copy.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

use klamm_model::{BrokerId, PartitionIndex, Principal, ProducerId, TopicId, TopicName};
use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};

use crate::acl::AclImage;
use crate::client_quota::ClientQuotas;
use crate::delegation_token::DelegationToken;
use crate::record::{ListenerAddress, MetadataRecord, PeerAddress};
use crate::topic_config::Configs;
use crate::user::UserImage;

mod duties;
mod levels;
mod link_note;
mod mirrors;
mod partition;
mod push;
mod snapshot;

pub use duties::{BalanceMode, Duty, DutyOrder};
pub use levels::*;
pub use link_note::{CommandOutcome, LinkNote, OpenSource};
use mirrors::MirrorImage;
pub use mirrors::{
    COPIED_SETTINGS, Fence, FenceState, GroupHome, IDENTITY_SETTING, LinkedPartition, MirrorLink,
    MirrorPhase, ORIGIN_SETTING, OWN_PRODUCER_IDS_FROM, PROMOTION_SETTING_PREFIX, RESYNC_SETTING,
    SUCCESSOR_SETTING,
};
pub use partition::{LogCut, LogEnd, Loss, PartitionImage, ReplicaImage, UncleanElection};
pub use push::{PushImage, PushPause};

/// The metadata at one position of the metadata log. Cloning is cheap, since clones share their
/// data.
#[derive(Clone, Debug, PartialEq, Default)]
pub struct MetadataImage {
    cluster_id: Option<Arc<str>>,
    brokers: RedBlackTreeMapSync<BrokerId, BrokerImage>,
    /// The brokers with another duty than [`Duty::Full`]. A broker's registration at each start does
    /// not change its duty.
    duties: RedBlackTreeMapSync<BrokerId, DutyOrder>,
    is_balancing: bool,
    /// The ids of brokers that were removed permanently.
    removed_brokers: RedBlackTreeSetSync<BrokerId>,
    /// The highest id that was assigned to a broker before it registered.
    last_broker_number: Option<BrokerId>,
    topics: RedBlackTreeMapSync<TopicName, Arc<TopicImage>>,
    names: RedBlackTreeMapSync<TopicId, TopicName>,
    /// Topic names that contain `.` or `_`, grouped by the name with all `.` replaced by `_`.
    /// Topics in the same group would have the same metric names.
    look_alikes: RedBlackTreeMapSync<String, BTreeSet<TopicName>>,
    configs: RedBlackTreeMapSync<ConfigResource, Arc<Configs>>,
    client_quotas: ClientQuotas,
    acls: AclImage,
    users: UserImage,
    delegation_tokens: RedBlackTreeMapSync<String, Arc<DelegationToken>>,
    next_producer_id: i64,
    shared_producer_ids_end: i64,
    features: RedBlackTreeMapSync<String, u16>,
    /// The level of [`KLAMM_VERSION`] with which the cluster started.
    first_level: Option<u16>,
    replays: RedBlackTreeMapSync<String, Arc<ReplayImage>>,
    pushes: RedBlackTreeMapSync<String, Arc<PushImage>>,
    mirrors: MirrorImage,
    archive_generation: Option<u64>,
}

/// A registered broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerImage {
    /// The id of the broker.
    pub id: BrokerId,
    /// Identifies the broker's current start; `None` if it last registered with a version that did
    /// not record it.
    pub incarnation: Option<TopicId>,
    /// The ids of its log directories (`directory.id`); empty if `incarnation` is `None`.
    pub disks: Vec<TopicId>,
    /// The address for other brokers; `None` for a broker that runs alone.
    pub peer: Option<PeerAddress>,
    /// The rack of the broker (`broker.rack`).
    pub rack: Option<String>,
    /// The addresses for clients, one per listener.
    pub listeners: Vec<ListenerAddress>,
    /// The highest level of [`KLAMM_VERSION`] that the broker supports.
    pub version: u16,
}

/// A topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicImage {
    /// The name of the topic.
    pub name: TopicName,
    /// The id of the topic.
    pub id: TopicId,
    /// The partitions, in the order of their numbers.
    pub partitions: Vec<PartitionImage>,
}

/// A current or finished replay of the brokers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplayImage {
    /// The request: a JSON object, as received.
    pub request: String,
    /// The client that created the replay.
    pub user: Principal,
    /// The state of the replay.
    pub state: ReplayState,
    /// The reason of a failure, or the result of a replay that is done; empty otherwise.
    pub reason: String,
}

/// The states of a replay. The numbers are written to its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplayState {
    /// Records are being copied.
    Running = 1,
    /// Copying has stopped until the replay is resumed.
    Paused = 2,
    /// All records were copied.
    Done = 3,
    /// Copying failed.
    Failed = 4,
}

/// A resource that can be configured.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ConfigResource {
    /// The kind of resource.
    pub kind: ResourceKind,
    /// The name of the resource; empty for all brokers.
    pub name: String,
}

/// The kinds of resources that can be configured (`ConfigResource.Type`; the numbers are Kafka's).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ResourceKind {
    /// A topic, by name.
    Topic = 2,
    /// A broker, by id, or all brokers.
    Broker = 4,
    /// A subscription to client metrics.
    ClientMetrics = 16,
    /// A consumer group.
    Group = 32,
}

/// A record that contradicts the image: the metadata log is damaged or belongs to another cluster.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MisplacedRecord {
    /// There is already a topic with this name or id.
    #[error("the topic exists already name={name} id={id}")]
    TopicExists {
        /// The name.
        name: TopicName,
        /// The id.
        id: TopicId,
    },
    /// The record refers to an unknown topic.
    #[error("no such topic id={0}")]
    NoTopic(TopicId),
    /// The partition number would leave a gap.
    #[error("a partition is missing before this one topic={topic} partition={partition}")]
    Gap {
        /// The topic.
        topic: TopicName,
        /// The number in the record.
        partition: i32,
    },
    /// A replica id is reused for another replica.
    #[error("replica ids of a partition are reused topic={topic} partition={partition}")]
    ReplicaIdsAgain {
        /// The topic.
        topic: TopicName,
        /// The partition.
        partition: i32,
    },
    /// The record refers to an unknown broker.
    #[error("no such broker id={}", .0.0)]
    NoBroker(BrokerId),
    /// A broker registers with the id of a removed broker.
    #[error("the broker was removed permanently id={}", .0.0)]
    RemovedBroker(BrokerId),
    /// Producer ids would be assigned twice.
    #[error("producer ids go backwards from={from} to={to}")]
    ProducerIdsGoBack {
        /// The next producer id of the image.
        from: i64,
        /// The next producer id in the record.
        to: i64,
    },
}

static NO_CONFIGS: Configs = Configs::new();

impl MetadataImage {
    /// The cluster id; `None` until the first start is complete.
    pub fn cluster_id(&self) -> Option<&str> {
        self.cluster_id.as_deref()
    }

    /// All brokers, sorted by id.
    pub fn brokers(&self) -> impl Iterator<Item = &BrokerImage> {
        self.brokers.values()
    }

    /// The broker with this id.
    pub fn broker(&self, id: BrokerId) -> Option<&BrokerImage> {
        self.brokers.get(&id)
    }

    /// Whether a broker with this id was removed permanently.
    pub fn is_removed(&self, id: BrokerId) -> bool {
        self.removed_brokers.contains(&id)
    }

    /// The highest id that was ever assigned to a broker.
    pub fn last_broker_id(&self) -> Option<BrokerId> {
        let there = self.brokers.last().map(|(id, _)| *id);
        let removed = self.removed_brokers.last().copied();
        there.max(removed).max(self.last_broker_number)
    }

    /// The level of a feature that all brokers support; `None` if the feature is not enabled.
    pub fn feature(&self, name: &str) -> Option<u16> {
        self.features.get(name).copied()
    }

    /// All features that all brokers support, with their levels.
    pub fn features(&self) -> impl Iterator<Item = (&str, u16)> {
        self.features
            .iter()
            .map(|(name, level)| (name.as_str(), *level))
    }

    /// All replays, sorted by name.
    pub fn replays(&self) -> impl Iterator<Item = (&str, &Arc<ReplayImage>)> {
        let replays = self.replays.iter();
        replays.map(|(name, replay)| (name.as_str(), replay))
    }

    /// The replay with this name.
    pub fn replay(&self, name: &str) -> Option<&Arc<ReplayImage>> {
        self.replays.get(name)
    }

    /// All push subscriptions, sorted by name.
    pub fn pushes(&self) -> impl Iterator<Item = (&str, &Arc<PushImage>)> {
        self.pushes.iter().map(|(name, push)| (name.as_str(), push))
    }

    /// The push subscription with this name.
    pub fn push(&self, name: &str) -> Option<&Arc<PushImage>> {
        self.pushes.get(name)
    }

    /// Number of registered brokers.
    pub fn broker_count(&self) -> usize {
        self.brokers.size()
    }

    /// All topics, sorted by name.
    pub fn topics(&self) -> impl Iterator<Item = &Arc<TopicImage>> {
        self.topics.values()
    }

    /// All topics from `name` on, sorted by name, for listing them page by page.
    pub fn topics_from(&self, name: &str) -> impl Iterator<Item = &Arc<TopicImage>> {
        let from = (Bound::Included(name), Bound::Unbounded);
        self.topics.range::<str, _>(from).map(|(_, topic)| topic)
    }

    /// Number of topics.
    pub fn topic_count(&self) -> usize {
        self.topics.size()
    }

    /// The topic with this name.
    pub fn topic(&self, name: &str) -> Option<&Arc<TopicImage>> {
        self.topics.get(name)
    }

    /// The topic with this id.
    pub fn topic_by_id(&self, id: TopicId) -> Option<&Arc<TopicImage>> {
        self.topics.get(self.names.get(&id)?)
    }

    /// An existing topic with the same name, or with one that differs only in `.` and `_`.
    pub fn look_alike(&self, name: &str) -> Option<&TopicName> {
        let alike = self.look_alikes.get(&unified(name)?)?;
        alike.first()
    }

    /// The dynamic settings of a resource.
    pub fn configs(&self, kind: ResourceKind, name: &str) -> &Configs {
        // The lookup needs an owned key. This is acceptable, since settings are read rarely.
        let resource = ConfigResource {
            kind,
            name: name.to_owned(),
        };
        self.configs
            .get(&resource)
            .map_or(&NO_CONFIGS, |configs| configs)
    }

    /// The resources of a kind that have dynamic settings, sorted by name.
    pub fn configured(&self, kind: ResourceKind) -> impl Iterator<Item = &str> {
        let of_kind = move |resource: &&ConfigResource| resource.kind == kind;
        self.configs
            .keys()
            .filter(of_kind)
            .map(|resource| resource.name.as_str())
    }

    /// The client quotas.
    pub fn client_quotas(&self) -> &ClientQuotas {
        &self.client_quotas
    }

    /// The access control lists.
    pub fn acls(&self) -> &AclImage {
        &self.acls
    }

    /// The users with passwords.
    pub fn users(&self) -> &UserImage {
        &self.users
    }

    /// All delegation tokens with their ids, including expired ones.
    pub fn delegation_tokens(&self) -> impl Iterator<Item = (&str, &Arc<DelegationToken>)> {
        let tokens = self.delegation_tokens.iter();
        tokens.map(|(id, token)| (id.as_str(), token))
    }

    /// The delegation token with this id.
    pub fn delegation_token(&self, id: &str) -> Option<&Arc<DelegationToken>> {
        self.delegation_tokens.get(id)
    }

    /// The first producer id that no broker has received yet.
    pub fn next_producer_id(&self) -> ProducerId {
        ProducerId(self.next_producer_id)
    }

    /// The highest generation that the mark of the cluster's archive may have; `None` if the cluster
    /// has not claimed an archive.
    pub fn archive_generation(&self) -> Option<u64> {
        self.archive_generation
    }

    /// Applies one record.
    ///
    /// # Errors
    /// The record contradicts the image, which remains unchanged. The controller never creates such
    /// a record, so the metadata log is damaged or belongs to another cluster.
    pub fn apply(&mut self, record: &MetadataRecord) -> Result<(), MisplacedRecord> {
        match record {
            MetadataRecord::Cluster { id } => self.cluster_id = Some(id.as_str().into()),
            MetadataRecord::RegisterBroker {
                id,
                incarnation,
                disks,
                peer,
                rack,
                listeners,
                version,
            } => {
                if self.is_removed(*id) {
                    return Err(MisplacedRecord::RemovedBroker(*id));
                }
                let broker = BrokerImage {
                    id: *id,
                    incarnation: *incarnation,
                    disks: disks.clone(),
                    peer: peer.clone(),
                    rack: rack.clone(),
                    listeners: listeners.clone(),
                    version: *version,
                };
                self.brokers.insert_mut(*id, broker);
            }
            MetadataRecord::UnregisterBroker { id } => return self.remove_broker(*id),
            MetadataRecord::BrokerDuty { id, order } => {
                self.broker(*id).ok_or(MisplacedRecord::NoBroker(*id))?;
                match order.duty {
                    Duty::Full => drop(self.duties.remove_mut(id)),
                    _ => self.duties.insert_mut(*id, order.clone()),
                }
            }
            MetadataRecord::Balancing { is_active } => self.is_balancing = *is_active,
            MetadataRecord::BrokerNumber { id } => {
                self.last_broker_number = self.last_broker_number.max(Some(*id));
            }
            MetadataRecord::Topic { name, id } => return self.add_topic(name, *id),
            MetadataRecord::Partition {
                topic,
                index,
                replicas,
                adding,
                removing,
                last_replica_id,
                unclean_election,
            } => {
                let partition = PartitionImage {
                    replicas: replicas.clone(),
                    adding: adding.clone(),
                    removing: removing.clone(),
                    last_replica_id: *last_replica_id,
                    unclean_election: *unclean_election,
                };
                return self.set_partition(*topic, *index, partition);
            }
            MetadataRecord::RemoveTopic { id } => return self.remove_topic(*id),
            MetadataRecord::Config {
                resource,
                key,
                value,
            } => {
                self.set_config(resource, key, value.as_deref());
            }
            MetadataRecord::ClientQuota { entity, key, limit } => {
                self.client_quotas.set(entity, *key, *limit);
            }
            MetadataRecord::AddressQuota { address, limit } => {
                self.client_quotas.set_address(*address, *limit);
            }
            MetadataRecord::ProducerIds { next } => {
                let from = self.next_producer_id;
                let to = next.0;
                if to < from {
                    return Err(MisplacedRecord::ProducerIdsGoBack { from, to });
                }
                self.next_producer_id = to;
                if *next < OWN_PRODUCER_IDS_FROM {
                    self.shared_producer_ids_end = to;
                }
            }
            MetadataRecord::Feature { name, level: 0 } => drop(self.features.remove_mut(name)),
            MetadataRecord::Feature { name, level } => {
                if name == KLAMM_VERSION {
                    self.first_level.get_or_insert(*level);
                }
                self.features.insert_mut(name.clone(), *level);
            }
            MetadataRecord::Acl { acl } => self.acls.insert(acl),
            MetadataRecord::RemoveAcl { acl } => self.acls.remove(acl),
            MetadataRecord::ScramCredential {
                user,
                mechanism,
                credential,
            } => self.users.set(user, *mechanism, credential.clone()),
            MetadataRecord::DelegationToken { id, token } => match token {
                Some(token) => self
                    .delegation_tokens
                    .insert_mut(id.clone(), Arc::new(token.clone())),
                None => drop(self.delegation_tokens.remove_mut(id)),
            },
            MetadataRecord::Replay { name, replay } => match replay {
                Some(replay) => self
                    .replays
                    .insert_mut(name.clone(), Arc::new(replay.clone())),
                None => drop(self.replays.remove_mut(name)),
            },
            MetadataRecord::Push { name, push } => match push {
                Some(push) => self.pushes.insert_mut(name.clone(), Arc::new(push.clone())),
                None => drop(self.pushes.remove_mut(name)),
            },
            MetadataRecord::Mirror { name, definition } => {
                self.mirrors.define(name, definition.as_deref())
            }
            MetadataRecord::MirrorLink { topic, link } => {
                self.topic_by_id(*topic)
                    .ok_or(MisplacedRecord::NoTopic(*topic))?;
                match link {
                    Some(link) => self.mirrors.links.insert_mut(*topic, link.clone()),
                    None => drop(self.mirrors.links.remove_mut(topic)),
                }
            }
            MetadataRecord::TopicIdentity { topic, identity } => {
                self.topic_by_id(*topic)
                    .ok_or(MisplacedRecord::NoTopic(*topic))?;
                self.mirrors.identities.insert_mut(*topic, *identity);
            }
            MetadataRecord::MirrorGroup {
                mirror,
                group,
                home,
            } => self.mirrors.set_home(mirror, group, *home),
            MetadataRecord::ArchiveClaim { generation, .. } => {
                self.archive_generation = Some(*generation);
            }
            MetadataRecord::Snapshot { .. } => {}
        }
        Ok(())
    }

    /// The broker's replicas remain assigned, as in Kafka, until their partitions are reassigned.
    fn remove_broker(&mut self, id: BrokerId) -> Result<(), MisplacedRecord> {
        if !self.brokers.remove_mut(&id) {
            return Err(MisplacedRecord::NoBroker(id));
        }
        self.removed_brokers.insert_mut(id);
        self.duties.remove_mut(&id);
        let resource = ConfigResource::new(ResourceKind::Broker, id.0.to_string());
        self.configs.remove_mut(&resource);
        Ok(())
    }

    fn add_topic(&mut self, name: &TopicName, id: TopicId) -> Result<(), MisplacedRecord> {
        if self.topics.contains_key(name) || self.names.contains_key(&id) || id.is_zero() {
            return Err(MisplacedRecord::TopicExists {
                name: name.clone(),
                id,
            });
        }
        let topic = TopicImage {
            name: name.clone(),
            id,
            partitions: Vec::new(),
        };
        self.topics.insert_mut(name.clone(), Arc::new(topic));
        self.names.insert_mut(id, name.clone());
        if let Some(unified) = unified(name.as_str()) {
            let mut alike = self.look_alikes.get(&unified).cloned().unwrap_or_default();
            alike.insert(name.clone());
            self.look_alikes.insert_mut(unified, alike);
        }
        Ok(())
    }

    fn set_partition(
        &mut self,
        id: TopicId,
        index: PartitionIndex,
        partition: PartitionImage,
    ) -> Result<(), MisplacedRecord> {
        let name = self.names.get(&id).ok_or(MisplacedRecord::NoTopic(id))?;
        let topic = self
            .topics
            .get_mut(name)
            .ok_or(MisplacedRecord::NoTopic(id))?;
        let position = usize::try_from(index.0).ok();
        match position.filter(|position| *position <= topic.partitions.len()) {
            Some(position) if position < topic.partitions.len() => {
                if !partition.follows(&topic.partitions[position]) {
                    let topic = topic.name.clone();
                    let partition = index.0;
                    return Err(MisplacedRecord::ReplicaIdsAgain { topic, partition });
                }
                Arc::make_mut(topic).partitions[position] = partition;
            }
            Some(_) => Arc::make_mut(topic).partitions.push(partition),
            None => {
                let topic = topic.name.clone();
                let partition = index.0;
                return Err(MisplacedRecord::Gap { topic, partition });
            }
        }
        Ok(())
    }

    fn remove_topic(&mut self, id: TopicId) -> Result<(), MisplacedRecord> {
        let name = self
            .names
            .get(&id)
            .cloned()
            .ok_or(MisplacedRecord::NoTopic(id))?;
        self.names.remove_mut(&id);
        self.mirrors.links.remove_mut(&id);
        self.mirrors.identities.remove_mut(&id);
        self.topics.remove_mut(&name);
        let kind = ResourceKind::Topic;
        self.configs.remove_mut(&ConfigResource {
            kind,
            name: name.as_str().to_owned(),
        });
        if let Some(unified) = unified(name.as_str()) {
            let mut alike = self.look_alikes.get(&unified).cloned().unwrap_or_default();
            alike.remove(&name);
            if alike.is_empty() {
                self.look_alikes.remove_mut(&unified);
            } else {
                self.look_alikes.insert_mut(unified, alike);
            }
        }
        Ok(())
    }

    fn set_config(&mut self, resource: &ConfigResource, key: &str, value: Option<&str>) {
        let mut configs = self
            .configs
            .get(resource)
            .map(|c| (**c).clone())
            .unwrap_or_default();
        match value {
            Some(value) => drop(configs.insert(key.to_owned(), value.to_owned())),
            None => drop(configs.remove(key)),
        }
        if configs.is_empty() {
            self.configs.remove_mut(resource);
        } else {
            self.configs.insert_mut(resource.clone(), Arc::new(configs));
        }
    }
}

impl TopicImage {
    /// The partition numbers of the topic.
    pub fn partition_indexes(&self) -> impl Iterator<Item = PartitionIndex> + use<> {
        let count = i32::try_from(self.partitions.len()).expect("a partition's number is an i32");
        (0..count).map(PartitionIndex)
    }

    /// The partition with this number.
    pub fn partition(&self, index: PartitionIndex) -> Option<&PartitionImage> {
        self.partitions.get(usize::try_from(index.0).ok()?)
    }

    /// The number of replicas of the first partition, after any reassignment. Kafka calls this the
    /// topic's replication factor.
    pub fn replication_factor(&self) -> usize {
        self.partitions
            .first()
            .map_or(0, |partition| partition.target().count())
    }
}

impl ConfigResource {
    /// A resource of this kind and name.
    pub fn new(kind: ResourceKind, name: impl Into<String>) -> Self {
        Self {
            kind,
            name: name.into(),
        }
    }
}

impl ResourceKind {
    /// The kind with this number in Kafka; `None` if Klamm does not support it.
    pub fn from_wire(code: i8) -> Option<Self> {
        match code {
            2 => Some(Self::Topic),
            4 => Some(Self::Broker),
            16 => Some(Self::ClientMetrics),
            32 => Some(Self::Group),
            _ => None,
        }
    }
}

/// `name` with all `.` replaced by `_`; `None` if it contains neither
/// (`Topic.unifyCollisionChars`).
fn unified(name: &str) -> Option<String> {
    name.contains(['.', '_']).then(|| name.replace('.', "_"))
}
