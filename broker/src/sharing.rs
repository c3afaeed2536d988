//! Share groups (KIP-932) on the leaders of partitions: hands out records, and takes acknowledgements.
//!
//! A [`Session`] is one member's list of partitions on this broker. A [`Queue`] is one partition for one group,
//! and exists while it is in use. The group's coordinator keeps the queue's state. One write of that state is
//! called a *store*.
//!
//! An acknowledgement takes this path:
//!
//! 1. `handler::share_acknowledge` checks the request and its session.
//! 2. [`Queue::acknowledge`] changes the records in memory, and requests a store.
//! 3. The queue's task sends the whole state to the coordinator ([`store`]).
//! 4. The coordinator checks the state's generation, appends it to `__consumer_offsets`, and replies when a
//!    majority has written it.
//! 5. The member gets its response. A new leader loads that state, so it repeats no record whose acceptance was
//!    confirmed.
//!
//! A separate task writes the [`dead_letters`] of rejected records, concurrently with steps 3 to 5. The response
//! does not wait for that task.

mod dead_letters;
mod queue;
mod read;
mod session;
pub(crate) mod store;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use klamm_archive::Archiver;
use klamm_control_plane::controller::Controller;
use klamm_control_plane::coordinator::Coordinators;
use klamm_coordinator::record::modern::Partition as PartitionKey;
use klamm_coordinator::share_partition::ShareRules;
use klamm_coordinator::{GroupId, MemberId};
use klamm_data_plane::log_limit::LogLimits;
use klamm_data_plane::partition::Partition;
use klamm_data_plane::peer::Group;
use klamm_data_plane::shard::Shard;
use klamm_metadata::{GroupConfig, ResourceKind};
use klamm_model::{BrokerId, TopicId};
use klamm_protocol::ErrorCode;

pub(crate) use self::queue::{Delivery, Queue, StoreNumber};
pub(crate) use self::session::{CLOSING_EPOCH, FetchWaiter, OPENING_EPOCH, Session};

/// An error for a member.
pub(crate) struct ShareError {
    pub(crate) code: ErrorCode,
    /// Says what to do; `None` for the code's standard message.
    pub(crate) message: Option<String>,
}

impl ShareError {
    pub(crate) fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self {
            code,
            message: Some(message.into()),
        }
    }
}

impl From<ErrorCode> for ShareError {
    fn from(code: ErrorCode) -> Self {
        Self {
            code,
            message: None,
        }
    }
}

/// The sessions and queues of this broker.
pub(crate) struct ShareQueues {
    shard: Rc<Shard>,
    controller: Rc<Controller>,
    coordinators: Rc<Coordinators>,
    archiver: Rc<Archiver>,
    sessions: RefCell<BTreeMap<(GroupId, MemberId), Rc<Session>>>,
    queues: RefCell<BTreeMap<(GroupId, PartitionKey), Rc<Queue>>>,
    /// Limits the log lines about dead letters that cannot be written, for each group and reason.
    dead_letter_errors: LogLimits,
}

/// The settings of a group that each request needs.
#[derive(Clone, Copy)]
pub(crate) struct ShareSettings {
    pub(crate) rules: ShareRules,
    pub(crate) reads_committed: bool,
    pub(crate) allows_renewal: bool,
}

impl ShareQueues {
    pub(crate) fn new(
        controller: Rc<Controller>,
        coordinators: Rc<Coordinators>,
        archiver: Rc<Archiver>,
    ) -> Self {
        Self {
            shard: controller.shard.clone(),
            controller,
            coordinators,
            archiver,
            sessions: RefCell::default(),
            queues: RefCell::default(),
            dead_letter_errors: LogLimits::once_per(Duration::from_secs(60)),
        }
    }

    /// The current settings of a group.
    pub(crate) fn settings(&self, group: &GroupId) -> ShareSettings {
        self.with_group_config(group, |settings| ShareSettings {
            rules: ShareRules {
                lock_duration: settings.millis("share.record.lock.duration.ms"),
                delivery_count_max: settings
                    .number("share.delivery.count.limit")
                    .try_into()
                    .unwrap_or(i16::MAX),
                unfinished_max: settings.number("share.partition.max.record.locks"),
                has_dead_letters: !settings.dead_letter_topic().is_empty(),
            },
            reads_committed: settings.text("share.isolation.level") == "read_committed",
            allows_renewal: settings.flag("share.renew.acknowledge.enable"),
        })
    }

    /// The queue of a partition, if it is in use.
    pub(crate) fn queue(&self, group: &GroupId, key: PartitionKey) -> Option<Rc<Queue>> {
        let queue = self.queues.borrow().get(&(group.clone(), key)).cloned();
        queue.filter(|queue| queue.check().is_ok())
    }

    pub(crate) fn session_count(&self) -> usize {
        self.sessions.borrow().len()
    }

    /// The number of acquired records in all queues.
    pub(crate) fn acquired_count(&self) -> i64 {
        self.queues
            .borrow()
            .values()
            .map(|queue| queue.acquired())
            .sum()
    }

    /// Finds or creates the queue of a partition that this broker leads.
    fn open_queue(self: &Rc<Self>, group: &GroupId, partition: Rc<Partition>) -> Rc<Queue> {
        let key = (partition.topic_id(), partition.id().partition.0);
        self.queue(group, key).unwrap_or_else(|| {
            let queue = Queue::open(self.clone(), group.clone(), partition);
            self.queues
                .borrow_mut()
                .insert((group.clone(), key), queue.clone());
            queue
        })
    }

    fn queues_of(&self, group: &GroupId) -> Vec<Rc<Queue>> {
        let queues = self.queues.borrow();
        let later = queues.range((group.clone(), (TopicId::ZERO, i32::MIN))..);
        later
            .take_while(|((id, _), _)| id == group)
            .map(|(_, queue)| queue.clone())
            .collect()
    }

    fn with_group_config<T>(&self, group: &GroupId, read: impl FnOnce(GroupConfig<'_>) -> T) -> T {
        let image = self.shard.image();
        let config = self.shard.config();
        read(
            config
                .groups
                .defaults
                .with(image.configs(ResourceKind::Group, group.as_str())),
        )
    }

    /// The leader of a partition's replication group, if that is another broker.
    fn other_leader(&self, partition: Group) -> Option<BrokerId> {
        let leader = self
            .shard
            .peers
            .leader(partition)
            .map(|leader| leader.broker);
        leader.filter(|leader| *leader != self.shard.node_id)
    }
}

/// How long another broker may take to write to a log.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
