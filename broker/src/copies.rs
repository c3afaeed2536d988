//! Replaces a replica's log with a copy of another replica's log, when the entries that it lacks no
//! longer exist.
//!
//! The copy is received beside the log. Meanwhile the replica continues to vote, and if a new
//! leader still has the entries, the copy is discarded. The partition is closed only while the
//! files are swapped, and is then opened as after a restart.

pub(crate) mod bulk;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use klamm_data_plane::background;
use klamm_data_plane::partition::Partition;
use klamm_data_plane::partition::holders::METADATA_GROUP;
use klamm_data_plane::peer::wire::Purpose;
use klamm_data_plane::peer::{Address, Group, socket};
use klamm_data_plane::shard::{Shard, hosting};
use klamm_data_plane::tasks;
use klamm_model::TopicPartition;
use klamm_replication::ReplicaId;
use klamm_storage::{CopyError, LogCopy};
use tokio::sync::{Semaphore, oneshot};

use self::bulk::{Pull, PullError, Source, pull};
use crate::controller::snapshots;

/// Limit for large copies that are received at the same time, and for small ones.
const COPIES_MAX: usize = 2;
/// Logs up to this size do not wait for larger ones, whose copies can take hours.
const SMALL_BYTES: u64 = 16 << 20;
/// Pause after a failed copy before the partition can be copied again.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// The copies of logs that this broker receives.
pub(crate) struct Copies {
    shard: Rc<Shard>,
    /// Partitions whose copies are in progress, with the bytes that have arrived.
    in_progress: RefCell<BTreeMap<TopicPartition, (Group, Arc<AtomicU64>)>>,
    small_slots: Semaphore,
    large_slots: Semaphore,
}

/// Why a replica continues without the copy that it needs.
#[derive(Debug, thiserror::Error)]
enum CopyingError {
    #[error("it is unknown which broker has the log")]
    NoSource,
    #[error(transparent)]
    Pull(#[from] PullError),
    #[error("cannot start a thread: {0}")]
    Thread(std::io::Error),
    #[error("the copy cannot replace the log: {0}")]
    Place(#[from] CopyError),
}

impl Copies {
    pub(crate) fn new(shard: Rc<Shard>) -> Self {
        Self {
            shard,
            in_progress: RefCell::default(),
            small_slots: Semaphore::new(COPIES_MAX),
            large_slots: Semaphore::new(COPIES_MAX),
        }
    }

    /// Starts to copy the log of the replica `from` for a partition on this broker, unless a copy
    /// is in progress.
    pub(crate) fn begin(self: &Rc<Self>, partition: Rc<Partition>, from: ReplicaId) {
        let mut in_progress = self.in_progress.borrow_mut();
        if !in_progress.contains_key(partition.id()) {
            in_progress.insert(partition.id().clone(), (partition.group(), Arc::default()));
            tasks::spawn(self.clone().copy(partition, from));
        }
    }

    /// The bytes that have arrived of each copy in progress.
    pub(crate) fn progress(&self) -> BTreeMap<Group, u64> {
        let in_progress = self.in_progress.borrow();
        let copies = in_progress
            .values()
            .filter(|(group, _)| *group != METADATA_GROUP);
        let copies = copies.map(|(group, bytes)| (*group, bytes.load(Ordering::Relaxed)));
        copies.collect()
    }

    async fn copy(self: Rc<Self>, partition: Rc<Partition>, from: ReplicaId) {
        if partition.group() == METADATA_GROUP {
            if let Some(controller) = partition.broker_of(from) {
                snapshots::skip_to_start_of(&self.shard, controller).await;
            }
            self.in_progress.borrow_mut().remove(partition.id());
            return;
        }
        // Only the source knows the size.
        let slot = self.small_slots.acquire().await;
        let mut copied = self.take_copy(&partition, from, SMALL_BYTES).await;
        drop(slot);
        if matches!(copied, Err(CopyingError::Pull(PullError::TooLarge))) {
            let _slot = self.large_slots.acquire().await;
            copied = self.take_copy(&partition, from, u64::MAX).await;
        }
        // A cancelled reassignment is no failure.
        if let Err(error) = copied
            && !partition.is_deleted()
        {
            tracing::warn!(partition = %partition.id(), %error, "the log could not be copied from another broker");
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        self.in_progress.borrow_mut().remove(partition.id());
    }

    async fn take_copy(
        self: &Rc<Self>,
        partition: &Rc<Partition>,
        from: ReplicaId,
        size_bytes_max: u64,
    ) -> Result<(), CopyingError> {
        let broker = partition.broker_of(from);
        let peers = &self.shard.peers;
        let connection = broker.and_then(|id| peers.further_connection(id, Purpose::Bulk));
        let (address, greeting) = connection.ok_or(CopyingError::NoSource)?;
        let encryption = self.shard.peers.encryption();
        let connected = socket::connect(&address, &greeting, encryption).await;
        let source = connected.and_then(|(channel, _)| Source::new(channel, partition.group()));
        let source = source.map_err(PullError::from)?;
        let wanted = self.pull_from(address, partition, size_bytes_max);
        let (sender, receiver) = oneshot::channel();
        let thread = std::thread::Builder::new().name("klamm-copy-in".to_owned());
        let can_give_way = self.shard.is_planned_move(partition);
        let work = move || {
            if can_give_way {
                background::lower_priority();
            }
            // If the process is stopping, nobody may be waiting for the result.
            sender.send(pull(&wanted, source)).ok();
        };
        thread.spawn(work).map_err(CopyingError::Thread)?;
        match receiver.await {
            Ok(copy) => self.replace_log(partition, copy?).await,
            Err(_) => Err(PullError::Cancelled.into()),
        }
    }

    fn pull_from(&self, source: Address, partition: &Partition, size_bytes_max: u64) -> Pull {
        Pull {
            source,
            dir: self.shard.log_dirs.shared_dir_of(partition.id()),
            partition: partition.id().clone(),
            topic_id: partition.topic_id(),
            size_bytes_max,
            throttle: self.shard.follower_throttle(partition),
            move_throttle: self.shard.move_throttle(partition),
            copied_bytes: self.in_progress.borrow()[partition.id()].1.clone(),
            counters: self.shard.counters().clone(),
            cancelled: partition.gone(),
        }
    }

    /// Replaces the log with the copy, unless the log has caught up without it.
    async fn replace_log(
        self: &Rc<Self>,
        partition: &Rc<Partition>,
        mut copy: LogCopy,
    ) -> Result<(), CopyingError> {
        if !self.retire(partition, &copy).await {
            tracing::info!(partition = %partition.id(), "a copy of the log is no longer needed");
            self.shard.background.run(move || bulk::discard(copy)).await;
            return Ok(());
        }
        partition.at_rest().await;
        partition.driver_mut().retire();
        let dir = self.shard.log_dirs.shared_dir_of(partition.id());
        let checkpointing = self.shard.log_dirs.checkpointing().await;
        let install = move || dir.install_copy(&mut copy);
        let installed = self.shard.background.run(install).await;
        drop(checkpointing);
        let placed = installed.map(|old| self.shard.remove_files(Duration::ZERO, vec![old]));
        hosting::reopen(&self.shard, partition.id(), partition.topic_id()).await;
        placed?;
        tracing::info!(partition = %partition.id(), "a copy has replaced the log");
        Ok(())
    }

    /// Closes the partition so that the copy can replace its log. Returns `false` if the partition
    /// no longer needs the copy.
    async fn retire(self: &Rc<Self>, partition: &Rc<Partition>, copy: &LogCopy) -> bool {
        let _unchanged = self.shard.hosting.lock().await;
        let end = copy.manifest().end().index;
        if partition.is_deleted() || !partition.driver().wants_copy(end) {
            return false;
        }
        self.shard.hosting.begin_replacing(partition.id());
        hosting::retire(&self.shard, partition);
        true
    }
}
