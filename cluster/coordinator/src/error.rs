//! Reasons for refusing a request, and for a failed append.

/// A refusal as reported to clients. Each variant is one of Kafka's error codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum GroupError {
    /// UNKNOWN_SERVER_ERROR: the request cannot be stored at all.
    #[error("the request cannot be stored")]
    UnknownServerError,
    /// OFFSET_METADATA_TOO_LARGE: the metadata text of an offset exceeds
    /// `offset.metadata.max.bytes`.
    #[error("the metadata field of the offset request was too large")]
    OffsetMetadataTooLarge,
    /// COORDINATOR_LOAD_IN_PROGRESS: retry soon.
    #[error("the coordinator is loading and hence can't process requests")]
    CoordinatorLoadInProgress,
    /// COORDINATOR_NOT_AVAILABLE: the records could not be committed. Find the coordinator again
    /// and retry.
    #[error("the coordinator is not available")]
    CoordinatorNotAvailable,
    /// NOT_COORDINATOR: another broker coordinates the group.
    #[error("this is not the correct coordinator")]
    NotCoordinator,
    /// ILLEGAL_GENERATION: the request belongs to another generation.
    #[error("specified group generation id is not valid")]
    IllegalGeneration,
    /// INCONSISTENT_GROUP_PROTOCOL: the member has another protocol type, or shares no protocol
    /// with all other members.
    #[error(
        "the group member's supported protocols are incompatible with those of existing members"
    )]
    InconsistentGroupProtocol,
    /// INVALID_GROUP_ID: the group id is empty although one is required, or too long to be stored.
    #[error("the group id is invalid")]
    InvalidGroupId,
    /// UNKNOWN_MEMBER_ID: the member must join again.
    #[error("the coordinator is not aware of this member")]
    UnknownMemberId,
    /// INVALID_SESSION_TIMEOUT: the session timeout is outside the configured range.
    #[error("the session timeout is not within the range allowed by the broker")]
    InvalidSessionTimeout,
    /// REBALANCE_IN_PROGRESS: the member must join again.
    #[error("the group is rebalancing, so a rejoin is needed")]
    RebalanceInProgress,
    /// NON_EMPTY_GROUP: this change is possible only for an empty group.
    #[error("the group is not empty")]
    NonEmptyGroup,
    /// INVALID_PRODUCER_EPOCH: a newer producer has taken over the transaction.
    #[error("the producer attempted to commit offsets with an old epoch")]
    InvalidProducerEpoch,
    /// GROUP_ID_NOT_FOUND: the group does not exist.
    #[error("the group id does not exist")]
    GroupIdNotFound,
    /// MEMBER_ID_REQUIRED: the member must join again, with the member id of this reply (KIP-394).
    #[error(
        "the group member needs to have a valid member id before actually entering a consumer group"
    )]
    MemberIdRequired,
    /// GROUP_MAX_SIZE_REACHED: the group is full (KIP-389).
    #[error("the consumer group has reached its max size")]
    GroupMaxSizeReached,
    /// FENCED_INSTANCE_ID: another member has taken over this instance id (KIP-345).
    #[error(
        "the broker rejected this static consumer since another consumer with the same group.instance.id has registered with a different member.id"
    )]
    FencedInstanceId,
    /// GROUP_SUBSCRIBED_TO_TOPIC: offsets of a subscribed topic cannot be deleted.
    #[error(
        "deleting offsets of a topic is forbidden while the consumer group is actively subscribed to it"
    )]
    GroupSubscribedToTopic,
    /// UNSTABLE_OFFSET_COMMIT: an open transaction may change the offset. Retry soon.
    #[error("there are unstable offsets that need to be cleared")]
    UnstableOffsetCommit,
    /// UNSUPPORTED_VERSION: the request's version is too old for this type of group.
    #[error("the version of the request is too old for this group")]
    UnsupportedVersion,
    /// INVALID_REQUEST: the fields of a heartbeat contradict each other.
    #[error("the request is not valid")]
    InvalidRequest,
    /// FENCED_MEMBER_EPOCH: the member must give up its partitions, and join again.
    #[error("the member's epoch is not valid")]
    FencedMemberEpoch,
    /// UNRELEASED_INSTANCE_ID: another member still has this instance id.
    #[error("another member has the instance id")]
    UnreleasedInstanceId,
    /// UNSUPPORTED_ASSIGNOR: the broker has no assignor with this name.
    #[error("the assignor is unknown")]
    UnsupportedAssignor,
    /// STALE_MEMBER_EPOCH: retry with the epoch of the next heartbeat.
    #[error("the member's epoch is outdated")]
    StaleMemberEpoch,
    /// STREAMS_INVALID_TOPOLOGY: no tasks can be derived from the topology.
    #[error("the topology is not valid")]
    StreamsInvalidTopology,
    /// UNKNOWN_TOPIC_OR_PARTITION: no member of the share group has subscribed to the partition.
    #[error("the share group has not subscribed to the partition")]
    UnknownTopicOrPartition,
    /// FENCED_LEADER_EPOCH: a later leader has loaded the state of the partition.
    #[error("the partition has a later leader")]
    FencedLeaderEpoch,
    /// FENCED_STATE_EPOCH: the state of the partition was loaded again, or replaced.
    #[error("the state of the partition has been replaced")]
    FencedStateEpoch,
}

impl GroupError {
    /// Kafka's error code.
    pub const fn code(self) -> i16 {
        match self {
            Self::UnknownServerError => -1,
            Self::UnknownTopicOrPartition => 3,
            Self::OffsetMetadataTooLarge => 12,
            Self::CoordinatorLoadInProgress => 14,
            Self::CoordinatorNotAvailable => 15,
            Self::NotCoordinator => 16,
            Self::IllegalGeneration => 22,
            Self::InconsistentGroupProtocol => 23,
            Self::InvalidGroupId => 24,
            Self::UnknownMemberId => 25,
            Self::InvalidSessionTimeout => 26,
            Self::RebalanceInProgress => 27,
            Self::UnsupportedVersion => 35,
            Self::InvalidRequest => 42,
            Self::InvalidProducerEpoch => 47,
            Self::NonEmptyGroup => 68,
            Self::GroupIdNotFound => 69,
            Self::FencedLeaderEpoch => 74,
            Self::MemberIdRequired => 79,
            Self::GroupMaxSizeReached => 81,
            Self::FencedInstanceId => 82,
            Self::GroupSubscribedToTopic => 86,
            Self::UnstableOffsetCommit => 88,
            Self::FencedMemberEpoch => 110,
            Self::UnreleasedInstanceId => 111,
            Self::UnsupportedAssignor => 112,
            Self::StaleMemberEpoch => 113,
            Self::FencedStateEpoch => 124,
            Self::StreamsInvalidTopology => 130,
        }
    }
}

/// The reason why records were not appended. After this error, the records must never be committed.
/// If a driver cannot guarantee that, it must end the coordinator ([`crate::Event::Resigned`]) and
/// load a new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AppendError {
    /// Another broker leads the partition.
    #[error("not the leader of the partition")]
    NotLeader,
    /// The disk failed, or refused the records.
    #[error("the partition's storage failed")]
    Storage,
    /// There are too few replicas, there is no such partition, or the append took too long. Another
    /// attempt may succeed.
    #[error("the partition is not available")]
    NotAvailable,
    /// The records exceed the maximum size of a batch.
    #[error("the records are too large")]
    TooLarge,
    /// The producer of the records is outdated.
    #[error("the producer of the records is outdated")]
    Fenced,
}

impl AppendError {
    /// The error for the client, mapped as in Kafka (`CoordinatorOperationExceptionHelper`).
    pub const fn group_error(self) -> GroupError {
        match self {
            Self::NotLeader | Self::Storage => GroupError::NotCoordinator,
            Self::NotAvailable => GroupError::CoordinatorNotAvailable,
            Self::TooLarge => GroupError::UnknownServerError,
            Self::Fenced => GroupError::InvalidProducerEpoch,
        }
    }
}
