//! Replaces a replica's log with a copy of another replica's log, when the entries that it lacks no
//! longer exist, or its own are damaged.
//!
//! The copy is received beside the log. Meanwhile the replica continues to vote, and if a new
//! leader still has the entries, the copy is discarded. The partition is closed only while the
//! files are swapped, and is then opened as after a restart.

pub mod bulk;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use klamm_control_plane::controller::snapshots;
use klamm_data_plane::partition::Partition;
use klamm_data_plane::partition::holders::METADATA_GROUP;
use klamm_data_plane::peer::wire::Purpose;
use klamm_data_plane::peer::{Address, Group, Request, socket};
use klamm_data_plane::shard::{Shard, hosting};
use klamm_data_plane::tasks;
use klamm_model::{BrokerId, TopicPartition};
use klamm_replication::ReplicaId;
use klamm_storage::{CopyError, DiskError, LogCopy};
use tokio::sync::Semaphore;

use self::bulk::{Pull, PullError, pull};

/// Limit for large copies that are received at the same time, and for small ones.
const COPIES_MAX: usize = 2;
/// Logs up to this size do not wait for larger ones, whose copies can take hours.
const SMALL_BYTES: u64 = 16 << 20;
/// Pause after a failed copy before the partition can be copied again.
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// Timeout for reporting damage to the source. The copy still holds its slot at that point, so a source
/// that hangs must not keep it waiting.
const DAMAGE_REPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// The copies of logs that this broker receives.
pub struct Copies {
    shard: Rc<Shard>,
    in_progress: RefCell<BTreeMap<TopicPartition, CopyProgress>>,
    small_slots: Semaphore,
    large_slots: Semaphore,
}

/// The progress of one copy.
struct CopyProgress {
    group: Group,
    copied_bytes: Rc<Cell<u64>>,
}

/// The outcome of a copy that was received completely.
pub(crate) enum CopyOutcome {
    /// The copy has replaced the log.
    Installed,
    /// The copy was no longer needed, or no longer safe to install. The log is unchanged.
    Discarded,
}

/// Why a log is copied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CopyReason {
    /// The leader no longer has the entries that the replica lacks.
    CatchUp,
    /// The replica's log is damaged.
    Repair,
}

/// Why a replica continues without the copy that it needs.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CopyingError {
    #[error("another copy of the log is in progress")]
    InProgress,
    #[error("the log cannot be marked as incomplete: {0}")]
    Mark(DiskError),
    #[error("it is unknown which broker has the log")]
    NoSource,
    #[error(transparent)]
    Pull(#[from] PullError),
    #[error("the copy cannot replace the log: {0}")]
    Install(#[from] CopyError),
}

impl Copies {
    /// Starts without any copy in progress.
    pub fn new(shard: Rc<Shard>) -> Self {
        Self {
            shard,
            in_progress: RefCell::default(),
            small_slots: Semaphore::new(COPIES_MAX),
            large_slots: Semaphore::new(COPIES_MAX),
        }
    }

    /// Starts to copy the log of the replica `from` for a partition on this broker, unless a copy
    /// is in progress.
    pub fn begin(self: &Rc<Self>, partition: Rc<Partition>, from: ReplicaId) {
        if self.reserve(&partition) {
            tasks::spawn(self.clone().catch_up(partition, from));
        }
    }

    /// Replaces a damaged log with a copy of the leader's, unless `leader` no longer leads when the copy
    /// is complete.
    pub(crate) async fn repair(
        self: &Rc<Self>,
        partition: &Rc<Partition>,
        leader: ReplicaId,
    ) -> Result<CopyOutcome, CopyingError> {
        if !self.reserve(partition) {
            return Err(CopyingError::InProgress);
        }
        let copied = self.copy(partition, leader, CopyReason::Repair).await;
        self.in_progress.borrow_mut().remove(partition.id());
        copied
    }

    /// Returns `false` if a copy of the partition is in progress already.
    fn reserve(&self, partition: &Partition) -> bool {
        let mut in_progress = self.in_progress.borrow_mut();
        let is_free = !in_progress.contains_key(partition.id());
        if is_free {
            let progress = CopyProgress {
                group: partition.group(),
                copied_bytes: Rc::default(),
            };
            in_progress.insert(partition.id().clone(), progress);
        }
        is_free
    }

    /// The number of bytes received so far, for each copy in progress.
    pub(crate) fn progress(&self) -> BTreeMap<Group, u64> {
        let in_progress = self.in_progress.borrow();
        in_progress
            .values()
            .filter(|copy| copy.group != METADATA_GROUP)
            .map(|copy| (copy.group, copy.copied_bytes.get()))
            .collect()
    }

    async fn catch_up(self: Rc<Self>, partition: Rc<Partition>, from: ReplicaId) {
        if partition.group() == METADATA_GROUP {
            if let Some(controller) = partition.broker_of(from) {
                snapshots::skip_to_start_of(&self.shard, controller).await;
            }
            self.in_progress.borrow_mut().remove(partition.id());
            return;
        }
        let copied = self.copy(&partition, from, CopyReason::CatchUp).await;
        // A cancelled reassignment deletes the partition. That does not count as a failure.
        if let Err(error) = copied
            && !partition.is_deleted()
        {
            tracing::warn!(partition = %partition.id(), %error, "the log could not be copied from another broker");
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        self.in_progress.borrow_mut().remove(partition.id());
    }

    /// Receives a copy and installs it. The caller has [reserved](Self::reserve) the partition.
    async fn copy(
        self: &Rc<Self>,
        partition: &Rc<Partition>,
        from: ReplicaId,
        reason: CopyReason,
    ) -> Result<CopyOutcome, CopyingError> {
        // Only the source knows the size of the log, so every copy first tries a slot for small logs.
        let mut _slot = self.small_slots.acquire().await;
        let mut received = self.receive(partition, from, SMALL_BYTES).await;
        if matches!(received, Err(CopyingError::Pull(PullError::TooLarge))) {
            drop(_slot);
            _slot = self.large_slots.acquire().await;
            received = self.receive(partition, from, u64::MAX).await;
        }
        // The source sends its files unchecked, so it may not know of the damage.
        if let Err(CopyingError::Pull(PullError::Copy(CopyError::Unsound { .. }))) = received
            && let Some(source) = partition.broker_of(from)
        {
            let suspicion = Request::SuspectLog(partition.group());
            self.shard
                .peers
                .ask_each([source], &suspicion, DAMAGE_REPORT_TIMEOUT)
                .await;
        }
        self.replace_log(partition, received?, from, reason).await
    }

    async fn receive(
        self: &Rc<Self>,
        partition: &Rc<Partition>,
        from: ReplicaId,
        size_bytes_max: u64,
    ) -> Result<LogCopy, CopyingError> {
        let broker = partition.broker_of(from).ok_or(CopyingError::NoSource)?;
        let connection = self.shard.peers.further_connection(broker, Purpose::Bulk);
        let (address, greeting) = connection.ok_or(CopyingError::NoSource)?;
        let encryption = self.shard.peers.encryption();
        let connected = socket::connect(&address, &greeting, encryption).await;
        let (channel, _) = connected.map_err(PullError::from)?;
        // The partition may have been deleted while the copy waited. Then it has no directory any more.
        if partition.is_deleted() {
            tracing::debug!(partition = %partition.id(), "the partition was deleted before its copy began");
            return Err(PullError::Cancelled.into());
        }
        let request = self.prepare_pull(broker, address, partition, size_bytes_max);
        Ok(pull(&request, channel).await?)
    }

    fn prepare_pull(
        &self,
        broker: BrokerId,
        source: Address,
        partition: &Partition,
        size_bytes_max: u64,
    ) -> Pull {
        let shard = self.shard.clone();
        let group = partition.group();
        let has_other_leader = move || {
            let leader = shard.peers.leader(group);
            leader.is_some_and(|leader| leader.broker != broker)
        };
        Pull {
            source,
            dir: self.shard.log_dirs.shared_dir_of(partition.id()),
            partition: partition.id().clone(),
            group,
            priority: bulk::priority(&self.shard, partition),
            size_bytes_max,
            throttle: self.shard.follower_throttle(partition),
            move_throttle: self.shard.move_throttle(partition),
            copied_bytes: self.in_progress.borrow()[partition.id()]
                .copied_bytes
                .clone(),
            counters: self.shard.counters().clone(),
            cancelled: partition.gone(),
            has_other_leader: Rc::new(has_other_leader),
        }
    }

    /// Replaces the log with the copy, unless the situation has changed while the copy was received.
    async fn replace_log(
        self: &Rc<Self>,
        partition: &Rc<Partition>,
        mut copy: LogCopy,
        from: ReplicaId,
        reason: CopyReason,
    ) -> Result<CopyOutcome, CopyingError> {
        // 1. Check again, and take the partition out of service. The replica has kept voting, so the leader
        //    may have changed. A log that may hold acknowledged records is not replaced for a catch-up if
        //    the current leader can continue it.
        let is_wanted = || match reason {
            CopyReason::CatchUp => partition.driver().wants_copy(copy.manifest().end().index),
            // The copy lacks the last entries. Only the current leader is sure to have them.
            CopyReason::Repair => leader_of(&self.shard, partition) == Some(from),
        };
        if !self.retire_if(partition, is_wanted).await {
            tracing::info!(partition = %partition.id(), "a copy of the log is no longer needed");
            self.shard.background.run(move || bulk::discard(copy)).await;
            return Ok(CopyOutcome::Discarded);
        }

        // 2. Wait for the writes and the background work that still use the old files.
        partition.at_rest().await;
        partition.driver_mut().retire();

        // 3. Swap the files, while no checkpoints are written. One journal record makes the swap atomic.
        let dir = self.shard.log_dirs.shared_dir_of(partition.id());
        let group = partition.group();
        let checkpoint_lock = self.shard.log_dirs.checkpointing().await;
        let install = move || {
            // The replica gives up entries that it has acknowledged, so it must not vote until it has
            // them again, even if the process ends meanwhile.
            if reason == CopyReason::Repair {
                dir.mark_incomplete(&[group]).map_err(CopyingError::Mark)?;
            }
            Ok::<_, CopyingError>(dir.install_copy(&mut copy)?)
        };
        let installed = self.shard.background.run(install).await;
        drop(checkpoint_lock);
        let installed =
            installed.map(|old_files| self.shard.remove_files(Duration::ZERO, vec![old_files]));

        // 4. Reopen the partition even if the swap has failed: step 1 reserved it, so no other task would.
        hosting::reopen(&self.shard, partition.id(), partition.topic_id()).await;
        installed?;
        tracing::info!(partition = %partition.id(), "a copy has replaced the log");
        Ok(CopyOutcome::Installed)
    }

    /// Closes the partition so that the copy can replace its log, if that is still wanted.
    async fn retire_if(&self, partition: &Rc<Partition>, is_wanted: impl Fn() -> bool) -> bool {
        let _hosting_lock = self.shard.hosting.lock().await;
        if partition.is_deleted() || !is_wanted() {
            return false;
        }
        self.shard.hosting.begin_replacing(partition.id());
        hosting::retire(&self.shard, partition);
        true
    }
}

/// The replica on another broker that leads a partition, if the replica here follows it.
pub(crate) fn leader_of(shard: &Shard, partition: &Partition) -> Option<ReplicaId> {
    let group = partition.group();
    let leader = shard.peers.leader(group)?.broker;
    let is_followed = leader != shard.node_id
        && shard.peers.is_serving(leader, group)
        && !shard.peers.has_resigned(group)
        && partition.driver().knows_leader();
    partition.replica_on(leader).filter(|_| is_followed)
}
