//! Replies to clients, independent of protocol versions.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use klamm_model::TopicId;

use crate::record::modern::{MemberProfile, Partition};
use crate::share_partition::SharePartitionState;
use crate::streams::{Endpoint, InternalTopic, Task, TaskOffsets, Topology};
use crate::{Epoch, GroupError, GroupState, GroupType, MemberId};

/// The reply to the [`Request`](crate::Request) of the same name.
#[derive(Clone, Debug, PartialEq)]
pub enum Reply {
    /// The reply to JoinGroup.
    Join(Result<JoinResult, JoinRefused>),
    /// The reply to SyncGroup.
    Sync(Result<SyncResult, GroupError>),
    /// The reply to Heartbeat.
    Heartbeat(Result<(), GroupError>),
    /// The reply to LeaveGroup, with one entry per member in the order of the request.
    Leave(Result<Vec<LeaveResult>, GroupError>),
    /// The reply to ConsumerGroupHeartbeat and ShareGroupHeartbeat.
    MemberHeartbeat(Result<Membership<Partition>, Refusal>),
    /// The reply to StreamsGroupHeartbeat.
    StreamsHeartbeat(Result<StreamsMembership, Refusal>),
    /// The reply to an action on a share group. Only a load has a state.
    Share(Result<Option<SharePartitionState>, GroupError>),
    /// The reply to OffsetCommit, in the order of the request.
    OffsetCommit(Result<Vec<TopicResult>, GroupError>),
    /// The reply to TxnOffsetCommit, in the order of the request.
    TxnOffsetCommit(Result<Vec<TopicResult>, GroupError>),
    /// The reply to OffsetDelete, in the order of the request.
    OffsetDelete(Result<Vec<TopicResult>, GroupError>),
    /// The reply to DeleteGroups.
    DeleteGroup(Result<(), GroupError>),
}

impl Reply {
    /// The member of a modern group that this reply accepts.
    pub(crate) fn member_id(&self) -> Option<&MemberId> {
        match self {
            Self::MemberHeartbeat(Ok(membership)) => Some(&membership.member_id),
            Self::StreamsHeartbeat(Ok(streams)) => Some(&streams.membership.member_id),
            _ => None,
        }
    }

    /// Turns the reply into a refusal, because its records could not be stored.
    #[must_use]
    pub(crate) fn refused(&self, error: GroupError) -> Self {
        match self {
            Self::Join(_) => Self::Join(Err(JoinRefused::new(error, ""))),
            Self::Sync(_) => Self::Sync(Err(error)),
            Self::Heartbeat(_) => Self::Heartbeat(Err(error)),
            Self::Leave(_) => Self::Leave(Err(error)),
            Self::MemberHeartbeat(_) => Self::MemberHeartbeat(Err(error.into())),
            Self::StreamsHeartbeat(_) => Self::StreamsHeartbeat(Err(error.into())),
            Self::Share(_) => Self::Share(Err(error)),
            Self::OffsetCommit(_) => Self::OffsetCommit(Err(error)),
            Self::TxnOffsetCommit(_) => Self::TxnOffsetCommit(Err(error)),
            Self::OffsetDelete(_) => Self::OffsetDelete(Err(error)),
            Self::DeleteGroup(_) => Self::DeleteGroup(Err(error)),
        }
    }
}

/// The successful result of a join.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinResult {
    /// The member id.
    pub member_id: String,
    /// The generation that the member joined.
    pub generation: i32,
    /// The protocol type: `consumer`, `connect`, …
    pub protocol_type: Option<String>,
    /// The selected protocol.
    pub protocol_name: Option<String>,
    /// The member id of the leader, which assigns partitions; empty if there is none.
    pub leader: String,
    /// Whether the leader should keep the existing assignment (KIP-814).
    pub skip_assignment: bool,
    /// All members, in the reply to the leader; otherwise empty.
    pub members: Vec<JoinedMember>,
}

/// The description of a member for the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinedMember {
    /// The member id.
    pub member_id: String,
    /// The instance id of a static member.
    pub instance_id: Option<String>,
    /// The member's metadata for the selected protocol.
    pub metadata: Bytes,
}

/// The refusal of a join.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinRefused {
    /// The error.
    pub error: GroupError,
    /// The member id to use from now on; empty if there is none.
    pub member_id: String,
}

impl JoinRefused {
    pub(crate) fn new(error: GroupError, member_id: &str) -> Self {
        Self {
            error,
            member_id: member_id.to_owned(),
        }
    }
}

/// The assignment of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SyncResult {
    /// The protocol type: `consumer`, `connect`, …
    pub protocol_type: Option<String>,
    /// The selected protocol.
    pub protocol_name: Option<String>,
    /// The assignment made by the leader; empty if it made none for this member.
    pub assignment: Bytes,
}

/// The result for one leaving member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaveResult {
    /// The member id from the request.
    pub member_id: String,
    /// The instance id from the request.
    pub instance_id: Option<String>,
    /// The error, if the member could not leave.
    pub error: Option<GroupError>,
}

/// A member's epoch and assignment in its modern group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Membership<U> {
    /// The member id.
    pub member_id: MemberId,
    /// The member's epoch.
    pub epoch: Epoch,
    /// When to send the next heartbeat.
    pub heartbeat_interval: Duration,
    /// The partitions or tasks that the member may work on; `None` if it knows them.
    pub assignment: Option<BTreeSet<U>>,
}

/// A member's epoch and assignment in its streams group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamsMembership {
    /// The member's epoch and tasks.
    pub membership: Membership<Task>,
    /// The problems that keep the group from working.
    pub status: Vec<StreamsStatus>,
    /// The internal topics that the driver has to create.
    pub missing_topics: Vec<InternalTopic>,
    /// The epoch of the endpoints.
    pub endpoint_epoch: i32,
    /// The partitions of all members with endpoints; `None` if the member knows them.
    pub endpoints: Option<Vec<EndpointPartitions>>,
}

impl StreamsMembership {
    pub(crate) fn new(membership: Membership<Task>) -> Self {
        Self {
            membership,
            status: Vec::new(),
            missing_topics: Vec::new(),
            endpoint_epoch: 0,
            endpoints: None,
        }
    }
}

/// A condition of a streams group that is reported to its members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamsStatus {
    /// The kind.
    pub code: StreamsStatusCode,
    /// The text for the user.
    pub detail: String,
}

/// The kinds of [`StreamsStatus`], with Kafka's numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamsStatusCode {
    /// The member's topology is older than the group's.
    StaleTopology = 0,
    /// Topics of the user are missing.
    MissingSourceTopics = 1,
    /// Topics that need the same number of partitions have different ones.
    IncorrectlyPartitionedTopics = 2,
    /// Topics that the broker creates are missing.
    MissingInternalTopics = 3,
    /// A member has asked all instances to stop.
    ShutdownApplication = 4,
    /// The target is older than the last change.
    AssignmentDelayed = 5,
}

impl StreamsStatusCode {
    pub(crate) fn with(self, detail: impl Into<String>) -> StreamsStatus {
        let code = self;
        let detail = detail.into();
        StreamsStatus { code, detail }
    }
}

/// The partitions whose state one member has, by topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndpointPartitions {
    /// The address of the member.
    pub endpoint: Endpoint,
    /// The partitions of its active tasks.
    pub active: BTreeMap<String, Vec<i32>>,
    /// The partitions of its other tasks.
    pub standby: BTreeMap<String, Vec<i32>>,
}

/// An error with a text for the user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The error.
    pub error: GroupError,
    /// The cause, and advice for the user.
    pub message: String,
}

impl Refusal {
    pub(crate) fn new(error: GroupError, message: impl Into<String>) -> Self {
        let message = message.into();
        Self { error, message }
    }

    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self::new(GroupError::InvalidRequest, message)
    }

    pub(crate) fn unknown_member() -> Self {
        let message =
            "the member is not in the group: it must give up all partitions and join again";
        Self::new(GroupError::UnknownMemberId, message)
    }
}

impl From<GroupError> for Refusal {
    fn from(error: GroupError) -> Self {
        Self::new(error, error.to_string())
    }
}

/// The results for one topic, in a reply about offsets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicResult {
    /// The topic's name.
    pub name: String,
    /// The topic's id, as in the request.
    pub topic_id: TopicId,
    /// The partition numbers, each with its error, if any.
    pub partitions: Vec<(i32, Option<GroupError>)>,
}

/// One topic of an OffsetFetch reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchedTopic {
    /// The topic's name.
    pub name: String,
    /// The partition numbers, each with its committed offset, if any. The only error is
    /// UNSTABLE_OFFSET_COMMIT.
    pub partitions: Vec<(i32, Result<Option<FetchedOffset>, GroupError>)>,
}

/// The committed offset of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchedOffset {
    /// The committed offset.
    pub offset: i64,
    /// The committed leader epoch; -1 if unknown.
    pub leader_epoch: i32,
    /// The committed metadata text.
    pub metadata: String,
}

/// A group in the reply to ListGroups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedGroup {
    /// The id of the group.
    pub group_id: String,
    /// The protocol type: `consumer`, `connect`, …; empty if no member ever joined.
    pub protocol_type: String,
    /// The type of the group.
    pub group_type: GroupType,
    /// The state of the group.
    pub state: GroupState,
}

/// A modern group, whose members have units `U`, and whose type adds the details `D`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedModernGroup<U, D> {
    /// The state of the group.
    pub state: GroupState,
    /// The epoch of the group.
    pub epoch: Epoch,
    /// The epoch of the target assignment.
    pub target_epoch: Epoch,
    /// The members, sorted by member id.
    pub members: Vec<DescribedModernMember<U>>,
    /// The state that only this type has.
    pub details: D,
}

/// A member of a modern group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedModernMember<U> {
    /// The member id.
    pub member_id: MemberId,
    /// The member's epoch.
    pub epoch: Epoch,
    /// The member's client, subscription and settings.
    pub profile: MemberProfile,
    /// The units that the member may work on.
    pub assigned: BTreeSet<U>,
    /// The units that the member is giving up.
    pub revoking: BTreeSet<U>,
    /// The units that the member should have.
    pub target: BTreeSet<U>,
}

/// The details of a streams group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamsDetails {
    /// The topology. If all of its topics are there, the internal ones have their partitions.
    pub topology: Topology,
    /// The offsets that members have reported.
    pub offsets: BTreeMap<MemberId, TaskOffsets>,
}

/// A group in the reply to DescribeGroups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedGroup {
    /// The state of the group.
    pub state: GroupState,
    /// The protocol type: `consumer`, `connect`, …; empty if no member ever joined.
    pub protocol_type: String,
    /// The selected protocol; empty unless the group is stable.
    pub protocol_name: String,
    /// The members, sorted by member id.
    pub members: Vec<DescribedMember>,
}

/// A member in the reply to DescribeGroups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedMember {
    /// The member id.
    pub member_id: String,
    /// The instance id of a static member.
    pub instance_id: Option<String>,
    /// The client id.
    pub client_id: String,
    /// The address of the client.
    pub client_host: String,
    /// The member's metadata for the selected protocol; empty unless the group is stable.
    pub metadata: Bytes,
    /// The assignment; empty unless the group is stable.
    pub assignment: Bytes,
}

/// The committed offsets of one group in one topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupOffsets {
    /// The id of the group.
    pub group: String,
    /// The name of the topic.
    pub topic: String,
    /// The offset of each partition that has one.
    pub offsets: Vec<(i32, i64)>,
}
