//! Share groups (KIP-932) on the leaders of partitions: hands out records, and takes acknowledgements.
//!
//! A [`Session`] is one member's list of partitions on this broker. A [`Queue`] is one partition for one
//! group, and exists while it is in use. Its state is kept by the group's coordinator ([`store`]).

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
use klamm_coordinator::record::modern::Partition as PartitionKey;
use klamm_coordinator::share_partition::ShareRules;
use klamm_coordinator::{GroupId, MemberId};
use klamm_data_plane::log_limit::LogLimits;
use klamm_data_plane::partition::Partition;
use klamm_data_plane::peer::{Answer, Group};
use klamm_data_plane::shard::Shard;
use klamm_metadata::{GroupConfig, ResourceKind};
use klamm_model::{BrokerId, TopicId};
use klamm_protocol::ErrorCode;

pub(crate) use self::queue::{Delivery, Queue};
pub(crate) use self::session::{CLOSING_EPOCH, FetchWaiter, OPENING_EPOCH, Session};
use crate::controller::Controller;
use crate::coordinator::Coordinators;

/// An error code, with a message that says what to do.
pub(crate) type Failure = (ErrorCode, Option<String>);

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

    /// The number of sessions, and of the records that their members have.
    pub(crate) fn count(&self) -> (usize, i64) {
        let acquired = self
            .queues
            .borrow()
            .values()
            .map(|queue| queue.acquired())
            .sum();
        (self.sessions.borrow().len(), acquired)
    }

    /// The queue of a partition that this broker leads.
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
        let (image, config) = (self.shard.image(), self.shard.config());
        read(
            config
                .groups
                .defaults
                .with(image.configs(ResourceKind::Group, group.as_str())),
        )
    }

    /// The leader of a partition, if that is another broker.
    fn other_leader(&self, group: Group) -> Option<BrokerId> {
        let leader = self.shard.peers.leader(group).map(|leader| leader.broker);
        leader.filter(|leader| *leader != self.shard.node_id)
    }
}

/// How long another broker may take to write to a log.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// The refusal with which another broker is answered.
fn refusal(code: i16) -> Answer {
    let reason = String::new();
    Answer::Refused { code, reason }
}
