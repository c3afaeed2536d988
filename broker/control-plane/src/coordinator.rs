//! Consumer groups and transactions: finds the coordinator among those on this broker.
//!
//! Each partition of `__consumer_offsets` and `__transaction_state` that this broker holds has a
//! [`ServedLog`](served_log::ServedLog), which runs a pure coordinator on the partition's log. The
//! topics are created when the first client looks for its coordinator.

mod catalog;
mod groups;
mod load;
mod machine;
mod notices;
mod served_log;
mod served_topic;
pub mod transactions;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use klamm_coordinator::share_partition::SharePartitionState;
use klamm_coordinator::{
    Event, GroupCoordinator, GroupError, GroupOffsets, GroupState, GroupType, OFFSETS_TOPIC, Reply,
    Request,
};
use klamm_data_plane::partition::Partition;
use klamm_data_plane::shard::Shard;
use klamm_data_plane::shard::lost_cluster;
use klamm_metadata::TopicImage;
use klamm_model::{TopicId, TopicName, TopicPartition};

use self::catalog::Catalogs;
pub use self::catalog::concerns_groups;
use self::machine::Unavailability;
use self::served_topic::ServedTopic;
pub use self::served_topic::place_of;
use self::transactions::Transactions;
use crate::controller::Controller;

/// The partition that stores the offsets of a group; `None` if the topic does not exist.
pub fn offsets_partition(shard: &Shard, group_id: &str) -> Option<TopicPartition> {
    let (_, index) = place_of(shard, OFFSETS_TOPIC, group_id)?;
    let topic = TopicName::new(OFFSETS_TOPIC).expect("the name is legal");
    Some(TopicPartition::new(topic, index))
}

/// Returns the current ids of topics; zero for a topic that does not exist.
pub fn topic_ids(shard: &Shard) -> impl Fn(&str) -> TopicId {
    let image = shard.image();
    move |name| image.topic(name).map_or(TopicId::ZERO, |topic| topic.id)
}

/// The coordinators on this broker.
pub struct Coordinators {
    shard: Rc<Shard>,
    groups: Rc<ServedTopic<GroupCoordinator>>,
    catalogs: Rc<Catalogs>,
    /// The coordinators of transactions.
    pub transactions: Transactions,
}

impl Coordinators {
    /// Starts without coordinators. They are added when their partitions are opened.
    pub fn new(controller: &Rc<Controller>) -> Self {
        let shard = controller.shard.clone();
        let catalogs = Rc::new(Catalogs::default());
        let groups = Rc::new(ServedTopic::new(
            OFFSETS_TOPIC,
            shard.clone(),
            catalogs.clone(),
        ));
        Self {
            transactions: Transactions::new(controller, groups.clone()),
            groups,
            catalogs,
            shard,
        }
    }

    /// A partition was opened.
    pub fn partition_opened(&self, partition: &Rc<Partition>) {
        self.groups.opened(partition);
        self.transactions.served.opened(partition);
    }

    /// A partition was closed.
    pub fn partition_closed(&self, partition: &Partition) {
        self.groups.closed(partition);
        self.transactions.served.closed(partition);
    }

    /// A topic was deleted. Its committed offsets are deleted, too.
    pub fn topic_deleted(&self, topic: &TopicImage) {
        let deleted = topic.partition_indexes();
        let deleted = deleted.map(|index| TopicPartition::new(topic.name.clone(), index));
        let deleted: Vec<_> = deleted.collect();
        for group_partition in self.groups.all() {
            group_partition.handle(Event::PartitionsDeleted(deleted.clone()));
        }
    }

    /// The metadata has a change that [concerns groups](concerns_groups).
    pub fn catalog_changed(&self) {
        let catalog = self.catalogs.next(&self.shard);
        for group_partition in self.groups.all() {
            group_partition.handle(Event::CatalogChanged(catalog.clone()));
        }
    }

    /// The version that coordinators know the current topics by.
    pub fn catalog_version(&self) -> u64 {
        self.catalogs.version()
    }

    /// This broker has become the leader of a partition.
    pub fn partition_led(&self, partition: &Partition) {
        self.groups.led(partition);
        self.transactions.served.led(partition);
    }

    /// This broker no longer leads a partition.
    pub fn partition_lost(&self, partition: &Partition) {
        self.groups.lost(partition);
        self.transactions.served.lost(partition);
    }

    /// Hands a request to the group's coordinator. `respond` is called once, now or later.
    pub fn request(&self, request: Request, respond: impl FnOnce(Reply) + 'static) {
        // An offset for a new topic would be stored for the deleted one with its name, and be removed with that.
        let topics = match &request {
            Request::OffsetCommit(commit) => &commit.topics[..],
            Request::TxnOffsetCommit(transactional) => &transactional.commit.topics[..],
            _ => &[],
        };
        let has_lease = topics
            .iter()
            .all(|topic| self.shard.has_lease_on(topic.topic_id));
        if lost_cluster::is_awaited(&self.shard) || !has_lease {
            return respond(request.refused(GroupError::CoordinatorNotAvailable));
        }
        self.request_always(request, respond);
    }

    /// Like [`request`](Self::request), but also while clients have to wait for a recovery. For the
    /// recovery itself.
    pub fn request_always(&self, request: Request, respond: impl FnOnce(Reply) + 'static) {
        self.hand_over(request, Box::new(respond));
    }

    /// Not generic, because each caller's crate would compile the coordinator's whole `ServedLog` again.
    fn hand_over(&self, request: Request, respond: Box<dyn FnOnce(Reply)>) {
        match self.groups.find(request.group_id()) {
            Some(partition) => partition.request(request, respond),
            None => respond(request.refused(GroupError::NotCoordinator)),
        }
    }

    /// Calls `read` with the group's coordinator.
    pub fn read<T>(
        &self,
        group_id: &str,
        read: impl FnOnce(&GroupCoordinator) -> T,
    ) -> Result<T, GroupError> {
        if lost_cluster::is_awaited(&self.shard) {
            return Err(GroupError::CoordinatorNotAvailable);
        }
        let partition = self
            .groups
            .find(group_id)
            .ok_or(GroupError::NotCoordinator)?;
        partition.read(read).map_err(GroupError::from)
    }

    /// Calls `read` with all coordinators on this broker. Coordinators that are still loading cause
    /// an error; partitions without an active coordinator are left out.
    pub fn read_all<T>(&self, read: impl Fn(&GroupCoordinator) -> T) -> Result<Vec<T>, GroupError> {
        let mut found = Vec::new();
        for partition in self.groups.all() {
            match partition.read(&read) {
                Ok(value) => found.push(value),
                Err(Unavailability::Elsewhere) => {}
                Err(reason) => return Err(reason.into()),
            }
        }
        Ok(found)
    }

    /// The partitions of the offsets topic whose groups [`read_all`](Self::read_all) covers.
    pub fn active_partitions(&self) -> BTreeSet<TopicPartition> {
        let all = self.groups.all().into_iter();
        let active = all.filter(|partition| partition.read(|_| ()).is_ok());
        active
            .map(|partition| partition.partition().id().clone())
            .collect()
    }

    /// The committed offsets of the groups that have their active coordinator here, and the progress of
    /// share groups.
    pub fn committed_offsets(&self) -> LocalBoxFuture<'_, Vec<GroupOffsets>> {
        Box::pin(async move {
            let mut all = Vec::new();
            let id_of = topic_ids(&self.shard);
            for partition in self.groups.all() {
                partition.peek(|groups| {
                    all.extend(groups.committed_offsets(&id_of));
                    all.extend(groups.share_offsets(SharePartitionState::progress));
                });
                tokio::task::yield_now().await;
            }
            all
        })
    }

    /// The number of groups of each type in each state, for each active coordinator.
    pub fn count_groups(&self) -> Vec<BTreeMap<(GroupType, GroupState), usize>> {
        let all = self.groups.all();
        let counted = all
            .iter()
            .map(|partition| partition.peek(GroupCoordinator::count_groups));
        counted.flatten().collect()
    }
}
