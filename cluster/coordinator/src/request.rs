//! Requests of clients, independent of protocol versions.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use klamm_model::{LeaderEpoch, Offset, TopicId};

use crate::record::modern::Partition;
use crate::reply::JoinRefused;
use crate::share_partition::SharePartitionState;
use crate::streams::{Endpoint, Task, TaskId, Topology};
use crate::transactions::Producer;
use crate::{ConnectionId, Epoch, GroupError, Reply};

/// A request that may change something. Read-only requests are methods of
/// [`GroupCoordinator`](crate::GroupCoordinator).
#[derive(Clone, Debug)]
pub enum Request {
    /// Joins the group, or stays a member, and waits for the next generation.
    Join(Join),
    /// Submits the assignment of a generation (leader), and receives it (all members).
    Sync(Sync),
    /// Keeps the session of a member alive.
    Heartbeat(Heartbeat),
    /// Leaves the group.
    Leave(Leave),
    /// Joins a consumer group, stays in it, or leaves it.
    ConsumerHeartbeat(Box<ConsumerHeartbeat>),
    /// The same for a share group.
    ShareHeartbeat(Box<ShareHeartbeat>),
    /// The same for a streams group.
    StreamsHeartbeat(Box<StreamsHeartbeat>),
    /// Reads or changes how far a share group has come.
    Share {
        /// The id of the group.
        group_id: String,
        /// The action.
        action: ShareAction,
    },
    /// Commits offsets.
    OffsetCommit(OffsetCommit),
    /// Commits offsets as part of a transaction.
    TxnOffsetCommit(TxnOffsetCommit),
    /// Deletes offsets of topics.
    OffsetDelete(OffsetDelete),
    /// Deletes an empty group with all its offsets.
    DeleteGroup {
        /// The id of the group.
        group_id: String,
    },
}

impl Request {
    /// The group that the request concerns.
    pub fn group_id(&self) -> &str {
        match self {
            Self::Join(request) => &request.group_id,
            Self::Sync(request) => &request.group_id,
            Self::Heartbeat(request) => &request.group_id,
            Self::Leave(request) => &request.group_id,
            Self::ConsumerHeartbeat(request) => &request.member.group_id,
            Self::ShareHeartbeat(request) => &request.member.group_id,
            Self::StreamsHeartbeat(request) => &request.member.group_id,
            Self::OffsetCommit(request) => &request.group_id,
            Self::TxnOffsetCommit(request) => &request.commit.group_id,
            Self::OffsetDelete(request) => &request.group_id,
            Self::DeleteGroup { group_id } | Self::Share { group_id, .. } => group_id,
        }
    }

    /// The reply if the coordinator cannot serve the request, because it is loading or runs on
    /// another broker. A classic heartbeat succeeds during loading, since all sessions start again
    /// afterwards.
    pub fn refused(&self, error: GroupError) -> Reply {
        match self {
            Self::Join(request) => Reply::Join(Err(JoinRefused::new(error, &request.member_id))),
            Self::Sync(_) => Reply::Sync(Err(error)),
            Self::Heartbeat(_) if error == GroupError::CoordinatorLoadInProgress => {
                Reply::Heartbeat(Ok(()))
            }
            Self::Heartbeat(_) => Reply::Heartbeat(Err(error)),
            Self::Leave(_) => Reply::Leave(Err(error)),
            Self::ConsumerHeartbeat(_) | Self::ShareHeartbeat(_) => {
                Reply::MemberHeartbeat(Err(error.into()))
            }
            Self::StreamsHeartbeat(_) => Reply::StreamsHeartbeat(Err(error.into())),
            Self::Share { .. } => Reply::Share(Err(error)),
            Self::OffsetCommit(_) => Reply::OffsetCommit(Err(error)),
            Self::TxnOffsetCommit(_) => Reply::TxnOffsetCommit(Err(error)),
            Self::OffsetDelete(_) => Reply::OffsetDelete(Err(error)),
            Self::DeleteGroup { .. } => Reply::DeleteGroup(Err(error)),
        }
    }
}

/// A JoinGroup request.
#[derive(Clone, Debug, Default)]
pub struct Join {
    /// The id of the group; not empty.
    pub group_id: String,
    /// The member id; empty if the client does not have one yet.
    pub member_id: String,
    /// The instance id of a static member (KIP-345).
    pub instance_id: Option<String>,
    /// The client id. The member ids of dynamic members start with it.
    pub client_id: String,
    /// The address of the client, as shown by tools.
    pub client_host: String,
    /// The session timeout in ms.
    pub session_timeout_ms: i32,
    /// How long a rebalance waits for the member, in ms. If negative (version 0), the session
    /// timeout applies.
    pub rebalance_timeout_ms: i32,
    /// The protocol type: `consumer`, `connect`, …; it must be the same for all members of a group.
    pub protocol_type: String,
    /// The supported protocols, in order of preference.
    pub protocols: Vec<Protocol>,
    /// Whether a new dynamic member must join again with an assigned member id (since version 4,
    /// KIP-394).
    pub requires_member_id: bool,
    /// Whether the reply may tell the leader to skip the assignment (since version 9, KIP-814).
    pub supports_skip_assignment: bool,
}

/// A protocol for assigning partitions that a member supports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Protocol {
    /// The name: `range`, `cooperative-sticky`, …
    pub name: String,
    /// The member's metadata for the leader; for consumers, the subscription.
    pub metadata: Bytes,
}

/// A SyncGroup request.
#[derive(Clone, Debug, Default)]
pub struct Sync {
    /// The id of the group; not empty.
    pub group_id: String,
    /// The generation that the member joined.
    pub generation: i32,
    /// The member id.
    pub member_id: String,
    /// The instance id of a static member.
    pub instance_id: Option<String>,
    /// The protocol type, which is checked if given (KIP-559).
    pub protocol_type: Option<String>,
    /// The selected protocol, which is checked if given (KIP-559).
    pub protocol_name: Option<String>,
    /// The assignments by member id, if the member is the leader; otherwise empty.
    pub assignments: Vec<(String, Bytes)>,
}

/// A Heartbeat request.
#[derive(Clone, Debug, Default)]
pub struct Heartbeat {
    /// The id of the group; not empty.
    pub group_id: String,
    /// The current generation of the member.
    pub generation: i32,
    /// The member id.
    pub member_id: String,
    /// The instance id of a static member.
    pub instance_id: Option<String>,
}

/// A LeaveGroup request, with one member before version 3, and any number since then.
#[derive(Clone, Debug, Default)]
pub struct Leave {
    /// The id of the group; not empty.
    pub group_id: String,
    /// The leaving members.
    pub members: Vec<LeavingMember>,
}

/// One member of a [`Leave`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LeavingMember {
    /// The member id; empty if an administrator removes a static member by its instance id.
    pub member_id: String,
    /// The instance id of a static member.
    pub instance_id: Option<String>,
}

/// The common fields of modern groups' heartbeats. Fields that are `None` have not changed since the
/// last one.
#[derive(Clone, Debug)]
pub struct MemberHeartbeat<U> {
    /// The id of the group.
    pub group_id: String,
    /// The member id.
    pub member_id: String,
    /// Whether the coordinator chooses the id of a member that joins without one (version 0).
    pub may_lack_id: bool,
    /// The member's epoch, or the number for joining or leaving.
    pub epoch: Epoch,
    /// The connection on which the request has arrived.
    pub connection: ConnectionId,
    /// The instance id of a static member.
    pub instance_id: Option<String>,
    /// The member's `client.rack`.
    pub rack: Option<String>,
    /// The client id.
    pub client_id: String,
    /// The address of the client, as shown by tools.
    pub client_host: String,
    /// How long the member may take to give up partitions, in ms.
    pub rebalance_timeout_ms: Option<i32>,
    /// The partitions or tasks that the member has.
    pub owned: Option<BTreeSet<U>>,
}

impl<U> MemberHeartbeat<U> {
    /// A heartbeat that reports no change.
    pub fn new(group_id: &str, member_id: &str, epoch: Epoch) -> Self {
        Self {
            group_id: group_id.to_owned(),
            member_id: member_id.to_owned(),
            may_lack_id: false,
            epoch,
            connection: ConnectionId::default(),
            instance_id: None,
            rack: None,
            client_id: String::new(),
            client_host: String::new(),
            rebalance_timeout_ms: None,
            owned: None,
        }
    }
}

/// A ConsumerGroupHeartbeat request.
#[derive(Clone, Debug)]
pub struct ConsumerHeartbeat {
    /// The member.
    pub member: MemberHeartbeat<Partition>,
    /// The topics that the member subscribes to by name.
    pub topics: Option<BTreeSet<String>>,
    /// The regular expression for further topics; empty to remove it.
    pub pattern: Option<String>,
    /// The result for the expression that
    /// [`pattern_to_resolve`](crate::GroupCoordinator::pattern_to_resolve) has returned.
    pub resolved: Option<ResolvedPattern>,
    /// The assignor that the member prefers.
    pub assignor: Option<String>,
}

/// A ShareGroupHeartbeat request.
#[derive(Clone, Debug)]
pub struct ShareHeartbeat {
    /// The member.
    pub member: MemberHeartbeat<Partition>,
    /// The topics that the member subscribes to.
    pub topics: Option<BTreeSet<String>>,
}

/// A StreamsGroupHeartbeat request.
#[derive(Clone, Debug)]
pub struct StreamsHeartbeat {
    /// The member.
    pub member: MemberHeartbeat<Task>,
    /// The topology of a member that joins.
    pub topology: Option<Topology>,
    /// The id of the member's process.
    pub process_id: Option<String>,
    /// Where the process answers queries.
    pub endpoint: Option<Endpoint>,
    /// The epoch of the endpoints that the member knows.
    pub endpoint_epoch: i32,
    /// The settings that begin with `client.tag.`.
    pub tags: Option<BTreeMap<String, String>>,
    /// How much state the member has of each task.
    pub offsets: Option<BTreeMap<TaskId, i64>>,
    /// How much state each task has in its changelogs.
    pub end_offsets: Option<BTreeMap<TaskId, i64>>,
    /// Whether all instances of the application should stop.
    pub shuts_down: bool,
}

/// A request about the partitions of a share group.
#[derive(Clone, Debug)]
pub enum ShareAction {
    /// The leader of a partition, with this epoch, takes over its state.
    Load(Partition, LeaderEpoch),
    /// The leader of a partition replaces its state.
    Store(Partition, SharePartitionState),
    /// An administrator lets an empty group begin at these offsets; `None` is as for a new group.
    SetStarts(Vec<(Partition, Option<Offset>)>),
    /// An administrator lets an empty group forget these topics.
    DeleteTopics(BTreeSet<TopicId>),
}

/// The topics that a regular expression matches, and that the member may see.
#[derive(Clone, Debug)]
pub struct ResolvedPattern {
    /// The expression.
    pub pattern: String,
    /// The names of the topics.
    pub topics: BTreeSet<String>,
    /// The [version](crate::Catalog::version) of the catalog whose topics were searched.
    pub catalog_version: u64,
}

impl OffsetCommit {
    /// The commit of a client that is not a member.
    pub fn anonymous(group_id: &str, topics: Vec<CommitTopic>) -> Self {
        Self {
            group_id: group_id.to_owned(),
            generation: -1,
            member_id: String::new(),
            instance_id: None,
            retention_time_ms: None,
            only_missing: false,
            knows_member_epochs: true,
            topics,
        }
    }

    /// The request that lets a share group begin at these offsets.
    pub fn for_share_group(&self) -> Request {
        let starts = self.topics.iter().flat_map(|topic| {
            let partitions = topic.partitions.iter();
            partitions.map(|commit| {
                (
                    (topic.topic_id, commit.partition),
                    Offset::checked(commit.offset),
                )
            })
        });
        Request::Share {
            group_id: self.group_id.clone(),
            action: ShareAction::SetStarts(starts.collect()),
        }
    }
}

/// An OffsetCommit request.
#[derive(Clone, Debug, Default)]
pub struct OffsetCommit {
    /// The id of the group; may be empty.
    pub group_id: String,
    /// The generation or member epoch; negative if the client does not use group management.
    pub generation: i32,
    /// The member id; empty if the client is not a member.
    pub member_id: String,
    /// The instance id of a static member.
    pub instance_id: Option<String>,
    /// How long to keep the offsets, in ms, if the client chose it (versions 2 to 4).
    pub retention_time_ms: Option<i64>,
    /// Whether the client supports STALE_MEMBER_EPOCH and GROUP_ID_NOT_FOUND in the reply
    /// (OffsetCommit since version 9, TxnOffsetCommit since version 6). Otherwise it receives
    /// ILLEGAL_GENERATION.
    pub knows_member_epochs: bool,
    /// Whether only partitions without an offset get one. That overwrites no member's progress, and so is allowed
    /// while the group has members. Mirrors use it; clients cannot.
    pub only_missing: bool,
    /// The offsets to store. They contain only existing topics and partitions.
    pub topics: Vec<CommitTopic>,
}

impl OffsetCommit {
    /// Whether the client does not claim to be a member of the group.
    pub(crate) fn is_anonymous(&self) -> bool {
        self.generation < 0 && self.member_id.is_empty() && self.instance_id.is_none()
    }
}

/// A TxnOffsetCommit request. The partition that stores the group is in the transaction already.
#[derive(Clone, Debug)]
pub struct TxnOffsetCommit {
    /// The producer whose transaction the offsets belong to.
    pub producer: Producer,
    /// The offsets, and the member that has read up to them. Clients cannot choose a retention
    /// time.
    pub commit: OffsetCommit,
}

/// One topic of an [`OffsetCommit`].
#[derive(Clone, Debug)]
pub struct CommitTopic {
    /// The topic's name.
    pub name: String,
    /// The topic's id; zero if unknown.
    pub topic_id: TopicId,
    /// The partitions.
    pub partitions: Vec<CommitPartition>,
}

/// One partition of a [`CommitTopic`].
#[derive(Clone, Debug)]
pub struct CommitPartition {
    /// The partition's number.
    pub partition: i32,
    /// The next offset to read. Kafka stores any number that the client sends.
    pub offset: i64,
    /// The leader epoch of the last record read; negative if unknown.
    pub leader_epoch: i32,
    /// A text chosen by the client.
    pub metadata: Option<String>,
}

/// An OffsetDelete request.
#[derive(Clone, Debug, Default)]
pub struct OffsetDelete {
    /// The id of the group.
    pub group_id: String,
    /// Topic names and partition numbers.
    pub topics: Vec<(String, Vec<i32>)>,
}

/// An OffsetFetch request for one group, which is read-only.
#[derive(Clone, Debug, Default)]
pub struct OffsetFetch {
    /// The id of the group.
    pub group_id: String,
    /// The id and epoch of the member that asks (since version 9); `None` for a tool.
    pub member: Option<(String, Epoch)>,
    /// The requested partitions; `None` for all that have an offset.
    pub topics: Option<Vec<FetchTopic>>,
    /// Whether to report UNSTABLE_OFFSET_COMMIT for partitions whose offset may be changed by an
    /// open transaction (since version 7, KIP-447). Otherwise they have their old offset.
    pub require_stable: bool,
}

/// One topic of an [`OffsetFetch`].
#[derive(Clone, Debug)]
pub struct FetchTopic {
    /// The topic's name.
    pub name: String,
    /// The partition numbers.
    pub partitions: Vec<i32>,
}
