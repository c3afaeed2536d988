//! A change of the cluster's metadata. The module `format` describes its encoding.

mod decode;
mod encode;
mod format;

use std::net::IpAddr;
use std::sync::Arc;

use klamm_model::{
    BrokerId, PartitionIndex, ProducerId, ScramCredential, ScramMechanism, TopicId, TopicName,
};

use crate::acl::Acl;
use crate::client_quota::{QuotaEntity, QuotaKey, QuotaLimit};
use crate::delegation_token::DelegationToken;
use crate::image::{
    ConfigResource, DutyOrder, GroupHome, MirrorLink, PartitionImage, PushImage, ReplayImage,
    ReplicaImage, UncleanElection,
};
pub use decode::CorruptRecord;

/// One change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MetadataRecord {
    /// The cluster received its id, once, at the first start.
    Cluster {
        /// The id: 22 characters, as Kafka prints UUIDs.
        id: String,
    },
    /// A broker started, or changed its addresses.
    RegisterBroker {
        /// The id of the broker.
        id: BrokerId,
        /// Identifies this start of the broker. (All UUIDs use the type of topic ids.)
        incarnation: Option<TopicId>,
        /// The ids of its log directories (`directory.id`), sorted.
        disks: Vec<TopicId>,
        /// The address for other brokers.
        peer: Option<PeerAddress>,
        /// The rack of the broker.
        rack: Option<String>,
        /// The addresses for clients.
        listeners: Vec<ListenerAddress>,
        /// The highest level of [`KLAMM_VERSION`](crate::image::KLAMM_VERSION) that the broker
        /// supports.
        version: u16,
    },
    /// A broker was removed permanently. Its id is never reused.
    UnregisterBroker {
        /// The id of the broker.
        id: BrokerId,
    },
    /// An operator has changed the duty of a broker.
    BrokerDuty {
        /// The id of the broker.
        id: BrokerId,
        /// Its new duty.
        order: DutyOrder,
    },
    /// The controller starts or stops evening out the brokers' shares.
    Balancing {
        /// Whether it starts.
        is_active: bool,
    },
    /// A topic was created. Records for its partitions follow.
    Topic {
        /// The name of the topic.
        name: TopicName,
        /// The id of the topic.
        id: TopicId,
    },
    /// A partition was created, or its replicas changed.
    Partition {
        /// The id of the topic.
        topic: TopicId,
        /// The partition number. New partitions are created in order, without gaps.
        index: PartitionIndex,
        /// The replicas, starting with the preferred leader. During a reassignment, those being
        /// removed come last.
        replicas: Vec<ReplicaImage>,
        /// The brokers that the current reassignment adds.
        adding: Vec<BrokerId>,
        /// The brokers that are removed when the reassignment is complete.
        removing: Vec<BrokerId>,
        /// The highest replica id ever assigned in this partition.
        last_replica_id: u64,
        /// The last unclean election, if there was one.
        unclean_election: Option<UncleanElection>,
    },
    /// A topic was deleted, with its partitions and settings.
    RemoveTopic {
        /// The id of the topic.
        id: TopicId,
    },
    /// A broker received an id, but has not registered yet.
    BrokerNumber {
        /// The highest id assigned so far.
        id: BrokerId,
    },
    /// A setting was changed or removed.
    Config {
        /// The resource that has the setting.
        resource: ConfigResource,
        /// The name of the setting.
        key: String,
        /// The new value; `None` removes the setting.
        value: Option<String>,
    },
    /// A broker received a block of producer ids.
    ProducerIds {
        /// The first id after the block.
        next: ProducerId,
    },
    /// A client quota was set or removed.
    ClientQuota {
        /// The entity that the quota applies to.
        entity: QuotaEntity,
        /// The limited quantity.
        key: QuotaKey,
        /// The limit; `None` removes it.
        limit: Option<QuotaLimit>,
    },
    /// The limit for new connections from an address was set or removed.
    AddressQuota {
        /// The address; `None` for all addresses without a limit of their own.
        address: Option<IpAddr>,
        /// Connections per second; `None` removes the limit.
        limit: Option<QuotaLimit>,
    },
    /// The level of a feature changed. All brokers may now use what it provides.
    Feature {
        /// The name of the feature.
        name: String,
        /// The level; 0 disables the feature.
        level: u16,
    },
    /// An access control list has a new entry. Nothing changes if it had the same one already.
    Acl {
        /// The entry.
        acl: Acl,
    },
    /// An entry of an access control list was deleted.
    RemoveAcl {
        /// The entry.
        acl: Acl,
    },
    /// The password of a user was set or removed, for one mechanism.
    ScramCredential {
        /// The name of the user.
        user: String,
        /// The mechanism that the credential belongs to.
        mechanism: ScramMechanism,
        /// The credential; `None` removes it.
        credential: Option<ScramCredential>,
    },
    /// A delegation token was created, renewed or removed.
    DelegationToken {
        /// The id of the token.
        id: String,
        /// The token; `None` removes it.
        token: Option<DelegationToken>,
    },
    /// A replay was created, deleted, or changed its state.
    Replay {
        /// The name of the replay.
        name: String,
        /// The current state; `None` deletes the replay.
        replay: Option<ReplayImage>,
    },
    /// A push subscription was created, changed or deleted.
    Push {
        /// The name of the subscription.
        name: String,
        /// `None` deletes it.
        push: Option<PushImage>,
    },
    /// A mirror was created, changed or deleted.
    Mirror {
        /// The name of the mirror.
        name: String,
        /// A `klamm_mirror::Definition`, in JSON; `None` deletes the mirror with its groups.
        definition: Option<String>,
    },
    /// The link between a topic and a mirror's source has changed.
    MirrorLink {
        /// The id of the topic.
        topic: TopicId,
        /// `None` removes the link.
        link: Option<Arc<MirrorLink>>,
    },
    /// A group of a mirror's source was found, has moved, or is gone.
    MirrorGroup {
        /// The name of the mirror.
        mirror: String,
        /// The id of the group.
        group: String,
        /// `None` forgets the group.
        home: Option<GroupHome>,
    },
    /// A topic is a copy of a topic in another Klamm cluster, and takes its identity.
    TopicIdentity {
        /// The id of the topic in this cluster.
        topic: TopicId,
        /// The id that the topic has in the cluster that created it.
        identity: TopicId,
    },
    /// The cluster has an archive. From now on it refuses locations without the archive's mark.
    ArchiveClaim {
        /// The highest generation that the mark may have. A higher one shows that the disks are older
        /// than the archive.
        generation: u64,
        /// Whether an operator has ordered the archive to follow the disks wherever they differ.
        keeps_disks: bool,
        /// Whether that order includes partitions that lose records by it.
        accepts_loss: bool,
    },
    /// A part of the whole image at this position of the log. It changes nothing, but a reader can
    /// begin here. The parts follow each other directly.
    Snapshot {
        /// The number of this part, from 0.
        part: u32,
        /// The number of parts.
        parts: u32,
        /// Records that build the image from an empty one.
        records: Vec<MetadataRecord>,
    },
}

/// The address at which other brokers reach a broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerAddress {
    /// A host name or an IP address.
    pub host: String,
    /// A TCP port.
    pub port: u16,
}

/// The address at which clients reach a broker, for one of its listeners.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListenerAddress {
    /// The name of the listener, such as `PLAINTEXT`.
    pub name: String,
    /// A host name or an IP address.
    pub host: String,
    /// A TCP port.
    pub port: u16,
}

impl MetadataRecord {
    /// The record that gives a topic this link.
    pub fn link(topic: TopicId, link: Option<&Arc<MirrorLink>>) -> Self {
        let link = link.cloned();
        Self::MirrorLink { topic, link }
    }

    /// The record that gives a partition the assignment in `image`.
    pub fn partition(topic: TopicId, index: PartitionIndex, image: PartitionImage) -> Self {
        Self::Partition {
            topic,
            index,
            replicas: image.replicas,
            adding: image.adding,
            removing: image.removing,
            last_replica_id: image.last_replica_id,
            unclean_election: image.unclean_election,
        }
    }
}

#[cfg(test)]
mod tests;
