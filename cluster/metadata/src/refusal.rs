//! Reasons for refusing a request about the cluster. There is one variant for each error text.
//!
//! Codes and texts are Kafka's where it has them (`org.apache.kafka.common.protocol.Errors` and the
//! controller's classes), since tools print the texts and programs check the codes.

use klamm_model::wording::short_list;
use klamm_model::{InvalidTopicName, TopicId, TopicName, TopicPartition};

use crate::acl::{CLUSTER_NAME, InvalidHost};
use crate::setting::ConfigError;

/// The reason for refusing a request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(
    missing_docs,
    reason = "each variant's text says what it is; the fields are named in it"
)]
pub enum Refusal {
    // Missing topics. Each request has its own text.
    #[error("This server does not host this topic-partition.")]
    UnknownTopic,
    #[error("The topic '{0}' does not exist.")]
    NoTopicToConfigure(String),
    #[error("No such topic as {0}")]
    NoTopicToElectIn(String),
    #[error("No such partition as {topic}-{partition}")]
    NoPartitionToElectIn { topic: String, partition: i32 },
    #[error("Unable to find a topic named {0}.")]
    NoTopicToReassign(String),
    #[error("Unable to find partition {topic}:{partition}.")]
    NoPartitionToReassign { topic: String, partition: i32 },
    #[error("This server does not host this topic ID.")]
    UnknownTopicId,

    // Topic names.
    #[error("Topic name is invalid: {0}")]
    InvalidTopicName(#[from] InvalidTopicName),
    #[error("Topic '{name}' collides with existing topic: {existing}")]
    LooksAlike { name: String, existing: TopicName },
    #[error("Topic '{0}' already exists.")]
    TopicExists(String),
    #[error("Creation of internal topic {0} is prohibited.")]
    ReservedTopic(String),
    #[error("Duplicate topic name.")]
    DuplicateTopicName,
    #[error("Duplicate topic id.")]
    DuplicateTopicId,
    #[error("You may not specify both topic name and topic id.")]
    NameAndId,
    #[error("Neither topic name nor id were specified.")]
    NeitherNameNorId,
    #[error("Topic deletion is disabled.")]
    DeletionDisabled,
    #[error("Topic authorization failed.")]
    TopicNotAllowed,

    // Numbers of partitions and replicas.
    #[error("Number of partitions was set to an invalid non-positive value.")]
    PartitionCount,
    #[error("Excessively large number of partitions per request.")]
    TooManyPartitions,
    #[error(
        "The cluster is limited to {0} partition(s), and this would exceed the limit: delete topics, or raise klamm.partitions.max."
    )]
    PartitionsMax(usize),
    #[error(
        "Broker {broker} is limited to {max} replica(s), and this would exceed the limit: add brokers, delete topics, raise its limits for open files and mappings, or set klamm.partitions.max."
    )]
    ReplicasMax { broker: i32, max: usize },
    #[error("Excessively large number of additional partitions per request.")]
    TooManyAdditionalPartitions,
    #[error(
        "The topic {topic} currently has {current} partition(s); {asked} would not be an increase."
    )]
    NotAnIncrease {
        topic: String,
        current: usize,
        asked: i32,
    },
    #[error("Topic already has {0} partition(s).")]
    SamePartitionCount(usize),
    #[error(
        "The number of partitions of the internal topic {0} cannot be changed: it determines where entries are stored, and existing ones would no longer be found."
    )]
    FixedPartitionCount(String),
    #[error("Replication factor must be larger than 0, or -1 to use the default value.")]
    ReplicationFactor,
    #[error(
        "Unable to replicate the partition {asked} time(s): The target replication factor of {asked} cannot be reached because only {brokers} broker(s) are registered."
    )]
    TooFewBrokers { asked: i16, brokers: usize },
    #[error(
        "Unable to replicate the partition {asked} time(s): The target replication factor of {asked} cannot be reached because only {open} broker(s) take new replicas. Add a broker, or see `klamm cluster brokers` for those to undrain."
    )]
    TooFewOpen { asked: i16, open: usize },
    #[error("Unable to replicate the partition {asked} time(s): All brokers are currently fenced.")]
    NoBrokerAlive { asked: i16 },
    #[error(
        "Unable to replicate the partition {asked} time(s): The target replication factor of {asked} cannot be reached because only {alive} of {registered} registered broker(s) are alive, which is not a majority of the replicas."
    )]
    TooFewAlive {
        asked: i16,
        alive: usize,
        registered: usize,
    },
    #[error("The replication factor is changed from {from} to {to}")]
    ReplicationFactorChange { from: usize, to: usize },
    #[error(
        "A partition with two replicas stops while either broker is down. Keep three, or set klamm.reassign.two.replicas.enable=true."
    )]
    ReductionToTwoReplicas,

    // Manual assignments.
    #[error("A manual partition assignment was specified, but numPartitions was not set to -1.")]
    AssignmentAndPartitionCount,
    #[error(
        "A manual partition assignment was specified, but replication factor was not set to -1."
    )]
    AssignmentAndReplicationFactor,
    #[error("partitions should be a consecutive 0-based integer sequence")]
    AssignmentGap,
    #[error("Found multiple manual partition assignments for partition {0}")]
    AssignmentTwice(i32),
    #[error("The manual partition assignment includes an empty replica list.")]
    AssignmentEmpty,
    #[error("The manual partition assignment includes the broker {0} more than once.")]
    AssignmentRepeatsBroker(i32),
    #[error(
        "The manual partition assignment includes broker {0}, but no such broker is registered."
    )]
    AssignmentUnknownBroker(i32),
    #[error(
        "The manual partition assignment includes broker {0}, which takes no new replicas: choose another, or run `klamm cluster undrain {0}`."
    )]
    AssignmentClosedBroker(i32),
    #[error(
        "The manual partition assignment includes a partition with {found} replica(s), but this is not consistent with previous partitions, which have {before} replica(s)."
    )]
    AssignmentUneven { found: usize, before: usize },
    #[error(
        "Attempted to add {added} additional partition(s), but only {assigned} assignment(s) were specified."
    )]
    AssignmentCount { added: usize, assigned: usize },
    #[error(
        "All brokers specified in the manual partition assignment for partition {0} are fenced or in controlled shutdown."
    )]
    AssignmentNotAlive(i32),

    // Registering and unregistering brokers.
    #[error("No directories specified in request")]
    NoDisks,
    #[error("Reserved directory ID in request")]
    ReservedDisk,
    #[error("Duplicate directory ID in request")]
    DuplicateDisk,
    #[error("Broker {broker} is already registered with directory {disk}")]
    DiskOfOtherBroker { broker: i32, disk: TopicId },
    #[error(
        "Broker {broker} is registered with directory {disk}, which this broker does not have. If that disk is lost, start this one with empty disks and another node.id, also in controller.quorum.voters if that is set. Then run `klamm cluster remove {broker} --dead`."
    )]
    OtherDisk { broker: i32, disk: TopicId },
    #[error(
        "Broker {0} was unregistered, and its id is never reused: start this broker with empty disks and another node.id."
    )]
    RemovedBroker(i32),
    #[error(
        "Unable to register because the broker does not support finalized version {finalized} of {feature}. The broker wants a version between 1 and {supported}, inclusive."
    )]
    UnsupportedLevel {
        feature: &'static str,
        finalized: u16,
        supported: u16,
    },
    #[error("Invalid update version {level} for feature {feature}. {reason}")]
    FeatureLevel {
        feature: String,
        level: i16,
        reason: String,
    },
    #[error("there are no broker ids left")]
    NoBrokerIds,
    #[error("Broker ID {0} is not currently registered")]
    BrokerNotRegistered(i32),
    #[error("Broker {0} is the only broker, and cannot be unregistered.")]
    OnlyBroker(i32),
    #[error(
        "Broker {broker} cannot be unregistered, because its replicas would be lost permanently.{} Start the brokers that hold the other replicas and wait until these are in sync, or move the partitions to other brokers with `klamm cluster drain {broker} --remove`. Delete topics whose records are lost or no longer needed.", needed.told()
    )]
    BrokerIsNeeded { broker: i32, needed: NeededReplicas },

    // Settings.
    #[error(transparent)]
    InvalidConfig(#[from] ConfigError),
    #[error("{0}")]
    InvalidBrokerConfig(ConfigError),
    #[error("Cannot update these configs dynamically: [{}]", .0.join(", "))]
    NotDynamic(Vec<String>),
    #[error("Can't {operation} to key {key} because its type is not LIST.")]
    NotAList {
        operation: &'static str,
        key: String,
    },
    #[error("Null value not supported for : {}", .0.join(","))]
    NullValue(Vec<String>),
    #[error("Error due to duplicate config keys")]
    DuplicateKeys,
    #[error("Each resource must appear at most once.")]
    DuplicateResource,
    #[error("Unknown resource type {0}")]
    UnknownResourceType(i8),
    #[error("Unknown operation type {0}")]
    UnknownOperation(i8),
    #[error("Default topic resources are not allowed.")]
    DefaultTopicResource,
    #[error("Default group resources are not allowed.")]
    DefaultGroupResource,
    #[error("Unable to parse broker name as a base 10 number.")]
    BrokerName,
    #[error("Invalid negative broker ID.")]
    NegativeBrokerId,
    #[error("No broker with id {0} found.")]
    NoSuchBroker(i32),
    #[error("Unexpected broker id, expected {expected} or empty string, but received {received}")]
    OtherBroker { expected: i32, received: String },
    #[error("Unexpected broker id, expected {expected}, but received {received}")]
    OtherLoggers { expected: i32, received: String },
    #[error("Subscription name can't be empty")]
    NoSubscriptionName,
    #[error("Unknown client metrics configuration: {0}")]
    UnknownClientMetricsConfig(String),
    #[error("Illegal client matching pattern: {0}")]
    ClientMatchPattern(String),
    #[error("Loggers can only be changed with IncrementalAlterConfigs.")]
    BrokerLogger,

    // Access control lists.
    #[error("The only valid name for the CLUSTER resource is {CLUSTER_NAME}")]
    ClusterName,
    #[error("Invalid empty resource name")]
    NoResourceName,
    #[error("Invalid {field} {value}")]
    AclField {
        field: &'static str,
        value: &'static str,
    },
    #[error(
        "Could not parse principal from `{0}` (no colon is present separating the principal type from the principal name)"
    )]
    AclPrincipal(String),
    #[error(transparent)]
    AclHost(#[from] InvalidHost),
    #[error("Unable to perform excessively large batch operation.")]
    TooManyAcls,
    #[error("Unknown {0}.")]
    UnknownAclFilter(&'static str),
    #[error("Cannot remove more than {0} acls in a single delete operation.")]
    TooManyAclsToRemove(usize),

    // Users.
    #[error("Username must not be empty")]
    NoUserName,
    #[error("Unknown SCRAM mechanism")]
    UnknownScramMechanism,
    #[error("Too few iterations")]
    TooFewIterations,
    #[error("Too many iterations")]
    TooManyIterations,
    #[error("Password must not be empty")]
    NoPassword,
    #[error("A user credential cannot be altered twice in the same request")]
    UserAlteredTwice,
    #[error("Attempt to delete a user credential that does not exist")]
    NoCredentialToDelete,
    #[error("Cannot describe SCRAM credentials for the same user twice in a single request: {0}")]
    UserDescribedTwice(String),
    #[error("Attempt to describe a user credential that does not exist: {0}")]
    NoUserToDescribe(String),

    // Delegation tokens.
    #[error("Delegation Token is not found on server.")]
    NoDelegationToken,
    #[error("Specified Principal is not valid Owner/Renewer.")]
    NotARenewer,
    #[error("Delegation Token is expired.")]
    TokenExpired,
    #[error("Supplied principalType is not supported.")]
    RenewerIsNoUser,

    // Elections and reassignments.
    #[error("Leader election not needed for topic partition.")]
    ElectionNotNeeded,
    #[error("Unable to find any leader for the partition.")]
    NoLeader,
    #[error("No replica that could lead the partition is reachable.")]
    NoReplicaReached,
    #[error(
        "Enough of the partition's replicas are reachable to elect a leader by themselves in a moment, without losing records."
    )]
    CleanElectionPossible,
    #[error(
        "Broker {broker} is reachable, but does not report the state of its replica: {reason}. Wait until it does, or stop the broker if it cannot."
    )]
    ReplicaIsSilent { broker: i32, reason: String },
    #[error(
        "Broker {0} runs a version of Klamm that does not support this: update it, or unregister it if it will never return."
    )]
    BrokerTooOld(i32),
    #[error(
        "{feature} needs klamm.version {needed}, but the cluster is at {level}: upgrade all brokers, then run `klamm cluster version --finalize`."
    )]
    LevelTooLow {
        feature: &'static str,
        needed: u16,
        level: u16,
    },
    #[error("Unknown election type {0}")]
    UnknownElectionType(i8),
    #[error("No partition reassignment is in progress.")]
    NoReassignment,

    // Replays, which Kafka does not have.
    #[error("another replay has this name: choose another name, or cancel that replay")]
    ReplayExists,
    #[error("there is no replay with this name")]
    NoReplay,
    #[error("there are already {0} replays, which is the limit: cancel some that are done")]
    ReplaysMax(usize),
    #[error("the replay is done already")]
    ReplayDone,

    // Push subscriptions, which Kafka does not have either.
    #[error("there are already {0} subscriptions, which is the limit")]
    PushesMax(usize),
    #[error("the subscription was changed at the same time: try again")]
    PushChanged,

    // Mirrors.
    #[error("there are already {0} mirrors, which is the limit")]
    MirrorsMax(usize),
    #[error("the mirror was changed at the same time: try again")]
    MirrorChanged,
    #[error(
        "the mirror's definition cannot be read, so nothing is copied: upgrade this broker, or delete the mirror and create it again ({0})"
    )]
    MirrorUnreadable(String),
    #[error("the topic {0} is not promoted: promote it or delete it first")]
    NotPromoted(TopicName),
    #[error(
        "the topic follows its source in the mirror {0}: change it there, or use `klamm mirror set {0} --set NAME=VALUE`"
    )]
    MirrorTopic(String),

    #[error("there are no producer ids left")]
    NoProducerIds,
}

/// The partitions that prevent the removal of a broker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NeededReplicas {
    /// Partitions that would lose their last replica that is alive and in sync.
    pub last: Vec<TopicPartition>,
    /// Partitions that would lose their majority.
    pub majority: Vec<TopicPartition>,
}

impl NeededReplicas {
    /// Whether there are no such partitions.
    pub fn is_empty(&self) -> bool {
        self.last.is_empty() && self.majority.is_empty()
    }

    fn told(&self) -> String {
        let told = |partitions: &[TopicPartition], what: &str| match partitions {
            [] => String::new(),
            _ => format!(
                " These partitions would lose their {what}: {}.",
                listed(partitions)
            ),
        };
        told(&self.last, "last replica") + &told(&self.majority, "majority")
    }
}

/// Lists the first partitions by name, and the number of others.
fn listed(partitions: &[TopicPartition]) -> String {
    const NAMED_MAX: usize = 20;
    short_list(partitions, NAMED_MAX)
}

impl Refusal {
    /// Kafka's error code (`org.apache.kafka.common.protocol.Errors`).
    pub const fn code(&self) -> i16 {
        match self {
            Self::NoProducerIds | Self::NoBrokerIds => -1,
            Self::UnknownTopic
            | Self::NoTopicToConfigure(_)
            | Self::NoTopicToElectIn(_)
            | Self::NoPartitionToElectIn { .. }
            | Self::NoTopicToReassign(_)
            | Self::NoPartitionToReassign { .. } => 3,
            Self::NoLeader => 5,
            // The code for `CleanElectionPossible` is not ELECTION_NOT_NEEDED, which tools report
            // as success. For `BrokerIsNeeded`, Kafka's own tool shows only the name of the code.
            Self::NoReplicaReached
            | Self::CleanElectionPossible
            | Self::ReplicaIsSilent { .. }
            | Self::BrokerIsNeeded { .. } => 83,
            Self::TopicNotAllowed => 29,
            Self::UnknownScramMechanism => 33,
            Self::UnsupportedLevel { .. } | Self::BrokerTooOld(_) | Self::LevelTooLow { .. } => 35,
            Self::InvalidTopicName(_) | Self::LooksAlike { .. } => 17,
            Self::TopicExists(_) => 36,
            Self::PartitionCount
            | Self::NotAnIncrease { .. }
            | Self::SamePartitionCount(_)
            | Self::FixedPartitionCount(_) => 37,
            Self::ReplicationFactor
            | Self::TooFewBrokers { .. }
            | Self::TooFewOpen { .. }
            | Self::NoBrokerAlive { .. }
            | Self::TooFewAlive { .. }
            | Self::ReductionToTwoReplicas
            | Self::ReplicationFactorChange { .. } => 38,
            Self::AssignmentGap
            | Self::AssignmentTwice(_)
            | Self::AssignmentEmpty
            | Self::AssignmentRepeatsBroker(_)
            | Self::AssignmentUnknownBroker(_)
            | Self::AssignmentClosedBroker(_)
            | Self::AssignmentUneven { .. }
            | Self::AssignmentCount { .. }
            | Self::AssignmentNotAlive(_) => 39,
            Self::InvalidConfig(_)
            | Self::NotAList { .. }
            | Self::BrokerLogger
            | Self::ClientMatchPattern(_) => 40,
            Self::ReservedTopic(_)
            | Self::DuplicateTopicName
            | Self::DuplicateTopicId
            | Self::NameAndId
            | Self::NeitherNameNorId
            | Self::AssignmentAndPartitionCount
            | Self::AssignmentAndReplicationFactor
            | Self::InvalidBrokerConfig(_)
            | Self::NotDynamic(_)
            | Self::NullValue(_)
            | Self::DuplicateKeys
            | Self::DuplicateResource
            | Self::UnknownResourceType(_)
            | Self::UnknownOperation(_)
            | Self::DefaultTopicResource
            | Self::DefaultGroupResource
            | Self::BrokerName
            | Self::NegativeBrokerId
            | Self::OtherBroker { .. }
            | Self::OtherLoggers { .. }
            | Self::OnlyBroker(_)
            | Self::NoSubscriptionName
            | Self::UnknownClientMetricsConfig(_)
            | Self::ClusterName
            | Self::NoResourceName
            | Self::AclField { .. }
            | Self::AclPrincipal(_)
            | Self::AclHost(_)
            | Self::UnknownAclFilter(_)
            | Self::TooManyAclsToRemove(_)
            | Self::ReplayExists
            | Self::NoReplay
            | Self::ReplaysMax(_)
            | Self::ReplayDone
            | Self::PushesMax(_)
            | Self::PushChanged
            | Self::MirrorsMax(_)
            | Self::MirrorChanged
            | Self::MirrorUnreadable(_)
            | Self::NotPromoted(_)
            | Self::UnknownElectionType(_) => 42,
            Self::TooManyPartitions
            | Self::TooManyAdditionalPartitions
            | Self::PartitionsMax(_)
            | Self::ReplicasMax { .. }
            | Self::MirrorTopic(_)
            | Self::TooManyAcls => 44,
            Self::NoDelegationToken => 62,
            Self::NotARenewer => 63,
            Self::TokenExpired => 66,
            Self::RenewerIsNoUser => 67,
            Self::DeletionDisabled => 73,
            Self::ElectionNotNeeded => 84,
            Self::NoReassignment => 85,
            Self::NoCredentialToDelete | Self::NoUserToDescribe(_) => 91,
            Self::UserAlteredTwice | Self::UserDescribedTwice(_) => 92,
            Self::NoUserName
            | Self::TooFewIterations
            | Self::TooManyIterations
            | Self::NoPassword => 93,
            Self::FeatureLevel { .. } => 95,
            Self::UnknownTopicId => 100,
            Self::OtherDisk { .. } | Self::RemovedBroker(_) => 101,
            Self::NoSuchBroker(_) | Self::BrokerNotRegistered(_) => 102,
            Self::NoDisks
            | Self::ReservedDisk
            | Self::DuplicateDisk
            | Self::DiskOfOtherBroker { .. } => 119,
        }
    }
}
