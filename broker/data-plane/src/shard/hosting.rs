//! The partitions that this broker serves: opened at start and when topics are created, replaced
//! when this broker gets another replica, closed when they are deleted.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_metadata::{MetadataImage, MetadataRecord, PartitionImage, UncleanElection};
use klamm_model::{PartitionIndex, TopicId, TopicName, TopicPartition};
use tokio::sync::{Mutex, MutexGuard};

use super::Shard;
use super::events::PartitionEvent;
use super::topics::Topic;
use crate::opening::{self, PartitionToOpen};
use crate::partition::Partition;
use crate::tasks;

/// Logs that this broker no longer needs, by how long their files are kept
/// (`file.delete.delay.ms`). [`delete_files`] deletes all of them together.
#[derive(Debug, Default)]
#[must_use = "the files stay"]
pub struct RemovedLogs(BTreeMap<Duration, Vec<(TopicPartition, TopicId)>>);

impl RemovedLogs {
    fn add(&mut self, partition: &TopicPartition, topic_id: TopicId, delay: Duration) {
        let logs = self.0.entry(delay).or_default();
        logs.push((partition.clone(), topic_id));
    }
}

/// Which partitions are being opened or replaced.
#[derive(Debug, Default)]
pub struct HostingState {
    opening: Mutex<()>,
    /// Partitions that were closed and will be opened again.
    replacing: RefCell<BTreeSet<TopicPartition>>,
    /// Whether some partitions could not be opened.
    unopened: Cell<bool>,
    /// The logs that could not be deleted. Their names stay taken until another attempt succeeds.
    undeleted: RefCell<Vec<(TopicPartition, TopicId)>>,
    is_unregistered: Cell<bool>,
}

impl HostingState {
    /// Sets whether the broker serves although no controller has registered it. Its metadata may be
    /// older than its logs then. So it creates no log: a deleted partition would come back empty.
    pub fn set_unregistered(&self, is_unregistered: bool) {
        self.is_unregistered.set(is_unregistered);
    }

    /// Whether the broker serves although no controller has registered it.
    pub fn is_unregistered(&self) -> bool {
        self.is_unregistered.get()
    }

    /// Prevents others from opening partitions while the guard is held.
    pub async fn lock(&self) -> MutexGuard<'_, ()> {
        self.opening.lock().await
    }

    /// Whether the partition was closed only to be opened again: nobody else may open it or touch
    /// its files.
    pub fn is_replacing(&self, partition: &TopicPartition) -> bool {
        self.replacing.borrow().contains(partition)
    }

    /// Reserves a partition that is about to be closed and opened again.
    pub fn begin_replacing(&self, partition: &TopicPartition) {
        self.replacing.borrow_mut().insert(partition.clone());
    }

    /// Call when the partition is open again, or stays closed.
    fn end_replacing(&self, partition: &TopicPartition) {
        self.replacing.borrow_mut().remove(partition);
    }

    /// Call with the number of partitions that could not be opened. They are retried.
    pub fn note_unopened(&self, count: usize) {
        self.unopened.set(self.unopened.get() || count > 0);
    }

    /// Whether any partition could not be opened since the last call.
    pub fn take_unopened(&self) -> bool {
        self.unopened.take()
    }
}

impl Shard {
    /// Puts a partition into service.
    pub fn host(self: &Rc<Self>, partition: Rc<Partition>) {
        self.topics.borrow_mut().insert(partition.clone());
        self.report(PartitionEvent::Opened(partition.clone()));
        self.report_leadership(&partition);
        self.handle_pending(&partition);
    }

    /// Tells the features that a partition is out of service.
    pub(crate) fn unhost(self: &Rc<Self>, partition: &Rc<Partition>) {
        self.report(PartitionEvent::Closed(partition.clone()));
    }
}

/// Opens the partitions that `records` assign to this broker. `image` already includes the records.
pub fn open_new<'a>(
    shard: &'a Rc<Shard>,
    image: &'a MetadataImage,
    records: &'a [MetadataRecord],
) -> LocalBoxFuture<'a, Vec<Rc<Partition>>> {
    Box::pin(async move {
        let new = records.iter().filter_map(|record| match record {
            MetadataRecord::Partition { topic, index, .. } => Some((*topic, *index)),
            _ => None,
        });
        let mut wanted = wanted(shard, image, new);
        // These records may also delete an earlier topic with the same name. That has to be closed first.
        let is_name_taken = |partition: &mut PartitionToOpen| {
            let topics = shard.topics.borrow();
            let open = topics.by_name(partition.id.topic.as_str());
            open.is_some_and(|open| open.id != partition.topic_id)
        };
        let postponed = wanted.extract_if(.., is_name_taken).count();
        if postponed > 0 {
            tracing::debug!(
                postponed,
                "partitions are opened after their predecessors are closed"
            );
            shard.hosting.note_unopened(postponed);
        }
        open(shard, wanted).await
    })
}

/// Opens partitions. Those that cannot be opened are retried later.
pub fn open(
    shard: &Shard,
    mut wanted: Vec<PartitionToOpen>,
) -> LocalBoxFuture<'_, Vec<Rc<Partition>>> {
    Box::pin(async move {
        let count = wanted.len();
        if shard.hosting.is_unregistered.get() {
            let present = BTreeSet::from_iter(shard.log_dirs.partitions());
            wanted
                .retain(|partition| present.contains(&(partition.id.clone(), partition.topic_id)));
        }
        let opened = shard.opener(&shard.config()).open(wanted).await;
        shard.hosting.note_unopened(count - opened.len());
        opened
    })
}

/// Retries every partition that could not be opened or deleted, for example because the disk was full. Returns
/// whether none is left.
pub fn open_missing(shard: &Rc<Shard>) -> LocalBoxFuture<'_, bool> {
    Box::pin(async move {
        let _unchanged = shard.hosting.lock().await;
        delete_again(shard).await;
        let wanted = missing(shard);
        let count = wanted.len();
        let opened = open(shard, wanted).await;
        let unopened = count - opened.len();
        for partition in opened {
            tracing::info!(partition = %partition.id(), "partition opened");
            shard.host(partition);
        }
        unopened == 0 && shard.hosting.undeleted.borrow().is_empty()
    })
}

/// Repeats the deletions that have failed. The caller holds the [lock](HostingState::lock).
async fn delete_again(shard: &Rc<Shard>) {
    let mut removed = RemovedLogs::default();
    for (partition, topic_id) in shard.hosting.undeleted.take() {
        // The replica may have returned to this broker, and a log with this name may be that of another topic.
        let is_needed = wanted_now(shard, &partition, topic_id).is_some();
        let on_disk = shard.log_dirs.partitions_of(&partition.topic, topic_id);
        if on_disk.contains(&partition) && !is_needed && !shard.hosting.is_replacing(&partition) {
            tracing::debug!(%partition, "a deletion of files is repeated");
            removed.add(&partition, topic_id, Duration::ZERO);
        }
    }
    delete_files(shard, removed).await;
}

/// Whether all replicas that the metadata assigns to this broker are open.
pub fn are_all_open(shard: &Shard) -> bool {
    let image = shard.image();
    let held = shard.topics.borrow();
    image.topics().all(|topic| {
        let open = held.by_id(topic.id);
        topic.partition_indexes().all(|index| {
            let assigned = topic.partition(index);
            let is_here =
                assigned.is_some_and(|partition| partition.replica_on(shard.node_id).is_some());
            !is_here || open.is_some_and(|open| open.partition(index.0).is_some())
        })
    })
}

/// The partitions that should be open on this broker and are not.
pub fn missing(shard: &Shard) -> Vec<PartitionToOpen> {
    let image = shard.image();
    let all = image.topics().flat_map(|topic| {
        let indexes = topic.partition_indexes();
        indexes.map(|index| (topic.id, index)).collect::<Vec<_>>()
    });
    wanted(shard, &image, all)
}

/// The `partitions` that should have a replica on this broker but are not open.
fn wanted(
    shard: &Shard,
    image: &MetadataImage,
    partitions: impl Iterator<Item = (TopicId, PartitionIndex)>,
) -> Vec<PartitionToOpen> {
    let config = shard.config();
    let held = shard.topics.borrow();
    let mut wanted: Vec<PartitionToOpen> = Vec::new();
    let mut seen = BTreeSet::new();
    for (topic, index) in partitions {
        // Several records may name the same partition.
        if !seen.insert((topic, index)) {
            continue;
        }
        let is_held = held
            .by_id(topic)
            .is_some_and(|topic| topic.partition(index.0).is_some());
        if let (Some(topic), false) = (image.topic_by_id(topic), is_held) {
            let settings = match wanted.last() {
                Some(last) if last.topic_id == topic.id => last.config.clone(),
                _ => opening::topic_config(&config, image, topic.name.as_str()),
            };
            let assigned = opening::wanted(image, topic, index, shard.node_id, &settings);
            wanted.extend(assigned.filter(|partition| !shard.hosting.is_replacing(&partition.id)));
        }
    }
    wanted
}

/// Brings the replica here in line with the metadata, after the partition's replicas have changed.
/// Its log is added to `removed` if this broker no longer holds a replica.
pub fn update_replica(
    shard: &Rc<Shard>,
    topic: TopicId,
    index: PartitionIndex,
    removed: &mut RemovedLogs,
) {
    let image = shard.image();
    let found = image.topic_by_id(topic);
    let (Some(topic), Some(partition)) = (found, found.and_then(|topic| topic.partition(index)))
    else {
        return;
    };
    let held = shard.topics.borrow().by_id(topic.id).cloned();
    let held = held.and_then(|topic| topic.partition(index.0).cloned());
    let Some(held) = held else {
        return;
    };
    held.set_holders(opening::holders(partition));
    match partition.replica_on(shard.node_id) {
        None => remove_partition(shard, &held, removed),
        // A replica that has failed stays offline until the broker restarts.
        Some(_) if held.driver().offline().is_some() => {}
        Some(replica) if !is_up_to_date(&held, replica, partition) => {
            tracing::warn!(partition = %held.id(), "reopening the replica: its assignment has changed in the metadata");
            replace(shard, held);
        }
        Some(_) => {}
    }
}

/// Whether an open partition is the replica in the metadata, and has applied an unclean election
/// that it won.
fn is_up_to_date(held: &Partition, replica: u64, wanted: &PartitionImage) -> bool {
    let driver = held.driver();
    let is_told = |election: UncleanElection| {
        let is_survivor = election.survivor == replica && election.awaits_survivor();
        !is_survivor || driver.members().unclean_elections >= election.number
    };
    driver.replica_id().get() == replica && wanted.unclean_election.is_none_or(is_told)
}

/// Reopens the replicas that hold up an election, because their last entries do not fit on a full disk.
///
/// Such a replica cannot stand, because a candidate needs a durable log, and it votes for no replica with a
/// shorter one. Reopening forgets the entries that were never written, and so never acknowledged.
pub fn forget_unwritten_entries(shard: Rc<Shard>) -> LocalBoxFuture<'static, ()> {
    Box::pin(async move {
        /// Longer than an election among the other replicas takes.
        const PATIENCE: Duration = Duration::from_secs(3);
        let is_stuck = |partition: &Rc<Partition>| {
            let driver = partition.driver();
            !partition.is_deleted() && driver.has_unwritten_entries() && !driver.knows_leader()
        };
        loop {
            let mut stuck = match shard.disks.is_any_full() {
                true => shard.partitions(),
                false => Vec::new(),
            };
            stuck.retain(is_stuck);
            tokio::time::sleep(PATIENCE).await;
            if stuck.is_empty() {
                continue;
            }
            let _unchanged = shard.hosting.lock().await;
            for partition in stuck.into_iter().filter(is_stuck) {
                tracing::warn!(partition = %partition.id(),
                    "reopening the replica: it has no leader, and entries that do not fit on the full disk prevent an election");
                replace(&shard, partition);
            }
        }
    })
}

/// Closes a partition, and opens it again as described in the metadata.
pub(super) fn replace(shard: &Rc<Shard>, held: Rc<Partition>) {
    let closed = close(shard, &held);
    let shard = shard.clone();
    tasks::spawn(async move {
        closed.await;
        reopen(&shard, held.id(), held.topic_id()).await;
    });
}

/// Takes a partition out of service at once, until [`reopen`] is called. The future closes its log.
pub fn close(shard: &Rc<Shard>, partition: &Rc<Partition>) -> impl Future<Output = ()> + use<> {
    shard.hosting.begin_replacing(partition.id());
    retire(shard, partition);
    let partition = partition.clone();
    async move {
        partition.at_rest().await;
        if let Err(error) = partition.driver_mut().close() {
            tracing::error!(partition = %partition.id(), %error, "log cannot be closed");
        }
    }
}

/// Takes a partition out of service. Waiting requests are answered with an error that sends clients
/// elsewhere.
pub fn retire(shard: &Rc<Shard>, partition: &Rc<Partition>) {
    shard.topics.borrow_mut().remove_partition(partition);
    shard.unhost(partition);
    partition.leave();
    shard.settle(std::slice::from_ref(partition));
}

/// Opens a retired partition again, as described in the metadata. The caller must have called
/// [`HostingState::begin_replacing`].
pub fn reopen<'a>(
    shard: &'a Rc<Shard>,
    partition: &'a TopicPartition,
    topic_id: TopicId,
) -> LocalBoxFuture<'a, ()> {
    Box::pin(async move {
        loop {
            let wanted = wanted_now(shard, partition, topic_id);
            let sought = wanted.as_ref().map(PartitionToOpen::identity);
            let wanted = Vec::from_iter(wanted);
            let opened = shard.opener(&shard.config()).open(wanted).await;
            // The metadata may have changed in the meantime.
            let _unchanged = shard.hosting.lock().await;
            let wanted = wanted_now(shard, partition, topic_id);
            if wanted.as_ref().map(PartitionToOpen::identity) != sought {
                for partition in opened {
                    partition.driver_mut().retire();
                }
                continue;
            }
            shard.hosting.end_replacing(partition);
            let Some(wanted) = wanted else {
                // A new topic may have taken the name meanwhile. Its partition was left out.
                shard.hosting.note_unopened(1);
                let mut removed = RemovedLogs::default();
                removed.add(partition, topic_id, Duration::ZERO);
                return delete_files(shard, removed).await;
            };
            shard.hosting.note_unopened(1 - opened.len());
            if let Some(partition) = opened.into_iter().next() {
                // Changes of the metadata reach only the partitions that are in service.
                partition.set_holders(wanted.holders);
                shard.reconfigure(std::iter::once(&partition));
                shard.host(partition);
            }
            return;
        }
    })
}

fn wanted_now(
    shard: &Shard,
    partition: &TopicPartition,
    topic_id: TopicId,
) -> Option<PartitionToOpen> {
    let image = shard.image();
    let topic = image.topic_by_id(topic_id)?;
    let settings = opening::topic_config(&shard.config(), &image, topic.name.as_str());
    opening::wanted(&image, topic, partition.partition, shard.node_id, &settings)
}

/// Takes a partition out of service: this broker no longer holds a replica.
fn remove_partition(shard: &Rc<Shard>, partition: &Rc<Partition>, removed: &mut RemovedLogs) {
    tracing::debug!(partition = %partition.id(), "removing the replica: it is no longer assigned to this broker");
    let delay = Duration::from_millis(partition.config().file_delete_delay_ms);
    let bytes = partition.driver().log().size_bytes();
    shard.disks.note_removed(bytes, shard.clock.now(), delay);
    retire(shard, partition);
    stop_for_good(partition);
    removed.add(partition.id(), partition.topic_id(), delay);
}

/// Call before a partition's files are deleted. Steps that wait behind a slow write would otherwise reach
/// the journal later. If the replica has returned by then, they would replace its entries and its vote.
fn stop_for_good(partition: &Partition) {
    partition.driver_mut().retire();
}

/// Deletes logs that are no longer needed. Their names are free when this returns, their files are
/// removed later. The caller holds the [lock](HostingState::lock).
pub fn delete_files(shard: &Rc<Shard>, removed: RemovedLogs) -> LocalBoxFuture<'_, ()> {
    Box::pin(async move {
        for (delay, logs) in removed.0 {
            let mut tickets = Vec::with_capacity(logs.len());
            for deletion in shard.log_dirs.delete_logs(&shard.background, logs).await {
                let partition = deletion.partition;
                match deletion.result {
                    Ok(ticket) => tickets.push(ticket),
                    Err(error) => {
                        tracing::error!(%partition, %error, "files cannot be deleted");
                        let mut undeleted = shard.hosting.undeleted.borrow_mut();
                        undeleted.push((partition, deletion.topic_id));
                        shard.hosting.note_unopened(1);
                    }
                }
            }
            shard.remove_files(delay, tickets);
        }
    })
}

/// Takes the partitions of a deleted topic out of service, and adds their logs to `removed`. `name`
/// is the name that the topic had.
pub fn remove_topic(
    shard: &Rc<Shard>,
    id: TopicId,
    name: Option<&TopicName>,
    removed: &mut RemovedLogs,
) {
    let topic = shard.topics.borrow_mut().remove(id);
    let mut delay = Duration::ZERO;
    for partition in topic.iter().flat_map(Topic::partitions) {
        shard.unhost(partition);
        delay = Duration::from_millis(partition.config().file_delete_delay_ms);
        // Waiting requests are told that the topic is gone, before its files are.
        partition.delete();
        shard.settle(std::slice::from_ref(partition));
        stop_for_good(partition);
    }
    let Some(name) = name else { return };
    // This includes partitions that could not be opened. A copy that somebody made under another
    // name has the same ID, and is not ours to delete.
    for partition in shard.log_dirs.partitions_of(name, id) {
        // The task that replaces a partition deletes its files.
        if !shard.hosting.is_replacing(&partition) {
            removed.add(&partition, id, delay);
        }
    }
}
