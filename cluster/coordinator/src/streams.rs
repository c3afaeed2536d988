//! A streams group (KIP-1071): a [modern](crate::modern) group whose members are threads of Kafka
//! Streams, and own tasks. The first member brings the topology, from which the tasks follow.
//!
//! Invariants: a task has one active owner, and no two members of one process have the same task.

mod heartbeat;
mod layout;
mod reconcile;
mod topology;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use klamm_model::{Instant, TopicId};

pub use topology::{CopartitionGroup, InternalTopic, Subtopology, Topology};

use self::layout::Layout;
use crate::assign::sticky::{self, TaskCount, Thread};
use crate::context::GroupContext;
use crate::modern::{AssignorRun, Kind, Member, ModernGroup, TopicSummary, hash};
use crate::record::modern::{MemberAssignment, MemberProfile, Part, PartValue, Partition};
use crate::reply::StreamsDetails;
use crate::{Catalog, Config, GroupState, GroupType, MemberId};

/// The name of the only assignor.
pub const ASSIGNOR: &str = "sticky";

/// A task, as its subtopology and its partition, without a role.
pub type TaskId = (Arc<str>, i32);

/// A task in one of its roles.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Task {
    /// The id of the subtopology.
    pub subtopology: Arc<str>,
    /// The partition of the subtopology's sources.
    pub partition: i32,
    /// The member's role for the task.
    pub role: Role,
}

/// A set of tasks.
pub type Tasks = BTreeSet<Task>;

/// The role in which a member has a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// The member processes the records.
    Active,
    /// The member keeps a copy of the state.
    Standby,
    /// The member builds the state before it takes over. No assignor of Kafka 4.4 uses this.
    Warmup,
}

impl Role {
    /// All roles, in the order of their lists in requests and records.
    pub const ALL: [Self; 3] = [Self::Active, Self::Standby, Self::Warmup];
}

impl Task {
    /// The task with these fields.
    pub fn new(subtopology: Arc<str>, partition: i32, role: Role) -> Self {
        Self {
            subtopology,
            partition,
            role,
        }
    }

    /// The same task in all roles.
    pub(crate) fn in_all_roles(&self) -> [Self; 3] {
        Role::ALL.map(|role| Self::new(self.subtopology.clone(), self.partition, role))
    }
}

/// The instance of the application that a member belongs to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Instance {
    /// The epoch of the member's topology.
    pub topology_epoch: i32,
    /// The id of the process. Its members share their state stores.
    pub process_id: String,
    /// Where the instance answers queries (`application.server`).
    pub endpoint: Option<Endpoint>,
    /// The settings that begin with `client.tag.`.
    pub tags: BTreeMap<String, String>,
}

/// The address of an instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// The host.
    pub host: String,
    /// The port.
    pub port: u16,
}

/// How much state a member has of each task, and how much there is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskOffsets {
    /// The sums of the offsets in the member's stores.
    pub offsets: Arc<BTreeMap<TaskId, i64>>,
    /// The sums of the end offsets of their changelogs.
    pub end_offsets: Arc<BTreeMap<TaskId, i64>>,
}

pub(crate) type StreamsGroup = ModernGroup<StreamsKind>;

/// The state that only streams groups have. Only the topology is stored.
#[derive(Debug, Default)]
pub(crate) struct StreamsKind {
    topology: Arc<Topology>,
    /// `None` until the topics are first refreshed.
    layout: Option<Layout>,
    standby_replicas: usize,
    offsets: BTreeMap<MemberId, TaskOffsets>,
    /// Rises when the partitions of an endpoint change.
    endpoint_epoch: i32,
    /// The member that has asked all others to stop.
    shutdown_by: Option<MemberId>,
    /// The end of `streams.initial.rebalance.delay.ms`.
    delayed_until: Option<Instant>,
}

impl Kind for StreamsKind {
    const TYPE: GroupType = GroupType::Streams;
    type Unit = Task;

    fn max_size(config: &Config) -> usize {
        config.streams_max_size
    }

    fn refresh_topics(group: &mut StreamsGroup, context: &mut GroupContext<'_>) -> TopicSummary {
        let catalog = &**context.catalog;
        let id = group.id().clone();
        let streams = &mut group.kind;
        streams.layout = Some(Layout::new(&streams.topology, catalog));
        streams.standby_replicas = catalog.standby_replicas(id.as_str());
        let names = streams.topology.required_topics().into_iter();
        let topics = names.filter_map(|name| catalog.topic(name));
        // The number of standbys is hashed like a topic, so that changing it causes a new target.
        let standbys = (TopicId::ZERO, streams.standby_replicas as i32);
        TopicSummary {
            hash: hash(topics.chain([standbys])),
            unit_count: None,
        }
    }

    fn prepare_assignor(group: &StreamsGroup, _: &GroupContext<'_>) -> AssignorRun {
        let streams = &group.kind;
        let tasks: Vec<TaskCount> = streams
            .ready_layout()
            .map_or(Vec::new(), |layout| layout.tasks.clone());
        let threads = group.members.iter().map(|(id, member)| {
            let thread = Thread {
                process_id: process_of(member.profile()).to_owned(),
                target: member.target.clone(),
                offsets: streams.offsets.get(id).cloned().unwrap_or_default().offsets,
            };
            (id.clone(), thread)
        });
        let (ids, threads): (Vec<_>, Vec<_>) = threads.unzip();
        let standbys = streams.standby_replicas;
        let count: usize = tasks.iter().map(|tasks| tasks.count as usize).sum();
        let weight = threads.len() + count * (1 + standbys);
        let run = Box::new(move || {
            let targets = sticky::assign(&tasks, standbys, &threads);
            let members = ids.into_iter().zip(threads).zip(targets);
            let changes = members.filter(|((_, thread), target)| *thread.target != *target);
            changes
                .map(|((id, _), target)| (id, PartValue::TaskTarget(target)))
                .collect()
        });
        AssignorRun { weight, run }
    }

    fn next_assignment(
        group: &StreamsGroup,
        _: &dyn Catalog,
        member_id: &MemberId,
        member: &Member<Task>,
        owned: Option<&Tasks>,
    ) -> MemberAssignment<Task> {
        group.next_assignment(member_id, member, owned)
    }

    fn unit_of(&self, topic: &str, (_, number): Partition) -> Option<Task> {
        let reader = self.topology.reader_of(topic)?;
        Some(Task::new(reader.id.clone(), number, Role::Active))
    }

    fn profile_dropped(group: &mut StreamsGroup, _: &mut GroupContext<'_>, old: &MemberProfile) {
        let streams = &mut group.kind;
        let members = &group.members;
        if old
            .streams
            .as_ref()
            .is_some_and(|instance| instance.endpoint.is_some())
        {
            streams.endpoints_changed();
        }
        streams
            .offsets
            .retain(|id, _| members.id_of(id.as_str()).is_some());
        streams.shutdown_by.take_if(|_| members.is_empty());
    }

    fn state(&self) -> Option<GroupState> {
        let has_problem = self
            .layout
            .as_ref()
            .is_some_and(|layout| layout.problem.is_some());
        has_problem.then_some(GroupState::NotReady)
    }

    fn parts(&self) -> Vec<Part> {
        vec![Part::Topology]
    }

    fn value_of(&self, part: &Part) -> Option<PartValue> {
        (*part == Part::Topology).then(|| PartValue::Topology(self.topology.clone()))
    }

    fn restore(group: &mut StreamsGroup, _: Part, value: PartValue) {
        if let PartValue::Topology(topology) = value {
            group.kind.topology = topology;
        }
    }
}

impl StreamsKind {
    /// The layout, if all topics are there.
    fn ready_layout(&self) -> Option<&Layout> {
        self.layout
            .as_ref()
            .filter(|layout| layout.problem.is_none())
    }

    fn endpoints_changed(&mut self) {
        self.endpoint_epoch = self.endpoint_epoch.wrapping_add(1);
    }
}

impl StreamsGroup {
    /// Whether a member reads the topic.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        !self.members.is_empty() && self.kind.topology.reader_of(topic).is_some()
    }

    /// The topology with the partition counts that it has now, and the members' offsets.
    pub(crate) fn details(&self, catalog: &dyn Catalog) -> StreamsDetails {
        let mut topology = Topology::clone(&self.kind.topology);
        let layout = Layout::new(&topology, catalog);
        for subtopology in topology
            .subtopologies
            .iter_mut()
            .filter(|_| layout.problem.is_none())
        {
            let topics = subtopology.changelogs.iter_mut();
            for topic in topics.chain(&mut subtopology.repartition_sources) {
                topic.partitions = catalog.topic(&topic.name).map_or(0, |(_, count)| count);
            }
        }
        let offsets = self.kind.offsets.clone();
        StreamsDetails { topology, offsets }
    }
}

/// The process of a member.
pub(crate) fn process_of(profile: &MemberProfile) -> &str {
    profile
        .streams
        .as_ref()
        .map_or("", |instance| &instance.process_id)
}
