//! A partition as the shard sees it: appends, reads, and the requests that wait for them.
//!
//! All of this is plain data that belongs to one thread. [`PartitionDriver`] is the synchronous
//! core. This module adds the producers that wait for their
//! acknowledgement ([`acks`]) and the consumers that wait for records ([`Waiter`]).

pub mod acks;
mod damage;
pub mod errors;
mod flushing;
pub mod holders;
mod in_sync;
mod link;
pub mod load;
mod relaying;
pub(crate) mod replicas;
mod waiters;
mod work;

use std::cell::{Cell, Ref, RefCell, RefMut};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use klamm_metadata::{MirrorLink, TopicConfig};
use klamm_model::{
    BrokerId, Instant, LeaderEpoch, Offset, RecordBatch, Timestamp, TopicId, TopicPartition,
};
use klamm_partition::{AppendOrigin, Outcome, PartitionDriver, StageError, StagedBatch};
use klamm_protocol::ErrorCode;
use klamm_replication::{JournalTicket, Members, ReplicaId};
use klamm_storage::GroupId as Group;
use klamm_storage::{AppendDone, AppendTicket, DiskCalls, LogConfig};
use tokio::sync::Notify;

use self::acks::{AckPoint, AckTarget, Acks};
use self::damage::DamageState;
pub use self::damage::WHOLE_LOG;
use self::flushing::FlushState;
use self::holders::Holders;
use self::in_sync::InSyncTracker;
use self::load::Load;
use self::relaying::RelayState;
use self::waiters::Waiters;
pub use self::waiters::{News, Waiter};
pub use self::work::Work;
use crate::counters::traffic::TopicTraffic;
use crate::writer::{Unwritten, Writer};

/// Condition for acknowledging an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AckWhen {
    /// The leader has written the batch (`acks=1`).
    Written,
    /// The batch is below the high watermark. Used for the broker's own records.
    Visible,
    /// The batch is below the high watermark, and as many replicas have it as the topic requires
    /// (`acks=all`).
    Held,
    /// A majority has synced the batch, which it does immediately. Used for decisions that must
    /// survive a power failure.
    Synced,
}

/// One partition on this broker.
pub struct Partition {
    id: TopicPartition,
    topic_id: TopicId,
    holders: RefCell<Holders>,
    driver: RefCell<PartitionDriver>,
    config: RefCell<Rc<TopicConfig>>,
    link: RefCell<Option<Arc<MirrorLink>>>,
    writer: Rc<Writer>,
    /// This partition's part of the writer's unwritten entries.
    unwritten: Cell<Unwritten>,
    traffic: Arc<TopicTraffic>,
    load: Load,
    acks: Acks,
    damage: DamageState,
    in_sync: RefCell<InSyncTracker>,
    /// Number of truncations that removed acknowledged records since the last call of
    /// `take_losses`.
    losses: Cell<u64>,
    waiters: Waiters,
    /// Whether the partition is closed or its topic deleted.
    is_deleted: Arc<AtomicBool>,
    /// Running work on other threads that uses the partition's files.
    works: Cell<usize>,
    /// Notified when work or a write has ended, the archive state has changed, or the partition was
    /// closed.
    stirred: Notify,
    has_left: Cell<bool>,
    touched: Cell<bool>,
    /// Whether the replica's clock is running.
    ticks: Cell<bool>,
    pub(crate) flushing: FlushState,
    pub(crate) relay: RelayState,
    /// Change of leadership since the last call of `take_leadership`.
    leadership: Cell<Option<Leadership>>,
    /// Whether the replica has caught up after a loss of power since the last call of
    /// `take_recovered`.
    recovered: Cell<bool>,
    /// Whether the group has deleted records since the last call of `take_start_moved`.
    start_moved: Cell<bool>,
    /// Set when this replica needs a copy of that replica's log: the entries it lacks no longer
    /// exist. Cleared when read.
    copy_wanted: Cell<Option<ReplicaId>>,
    /// The log start offsets that other brokers have reported for their replicas, if this replica
    /// is the leader.
    starts_told: RefCell<BTreeMap<BrokerId, Offset>>,
    /// Whether the partition waits for the next fsync of the journal.
    awaits_journal: Cell<bool>,
    /// Whether a running fsync of the journal will report to the driver.
    is_in_journal_sync: Cell<bool>,
    outcomes: RefCell<Vec<Outcome>>,
}

/// Change of a replica's leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Leadership {
    /// The replica became the leader, in this epoch.
    Won(LeaderEpoch),
    /// The replica is no longer the leader.
    Lost,
}

impl Partition {
    pub(crate) fn new(
        id: TopicPartition,
        topic_id: TopicId,
        holders: Holders,
        driver: PartitionDriver,
        config: Rc<TopicConfig>,
        writer: Rc<Writer>,
        (traffic, load): (Arc<TopicTraffic>, Load),
    ) -> Self {
        Self {
            relay: RelayState::new(&id.topic, &config),
            id,
            topic_id,
            holders: RefCell::new(holders),
            driver: RefCell::new(driver),
            config: RefCell::new(config),
            link: RefCell::default(),
            writer,
            unwritten: Cell::default(),
            traffic,
            load,
            acks: Acks::default(),
            damage: DamageState::default(),
            in_sync: RefCell::default(),
            losses: Cell::new(0),
            waiters: Waiters::default(),
            is_deleted: Arc::default(),
            works: Cell::new(0),
            stirred: Notify::new(),
            has_left: Cell::new(false),
            touched: Cell::new(false),
            ticks: Cell::new(false),
            flushing: FlushState::default(),
            leadership: Cell::new(None),
            recovered: Cell::new(false),
            start_moved: Cell::new(false),
            copy_wanted: Cell::default(),
            starts_told: RefCell::default(),
            awaits_journal: Cell::new(false),
            is_in_journal_sync: Cell::new(false),
            outcomes: RefCell::default(),
        }
    }

    /// Name of the topic, and index of the partition.
    pub fn id(&self) -> &TopicPartition {
        &self.id
    }

    /// Id of the topic, which a later topic with the same name does not share.
    pub fn topic_id(&self) -> TopicId {
        self.topic_id
    }

    /// Id of the partition's Raft group.
    pub fn group(&self) -> Group {
        Group {
            topic_id: self.topic_id,
            partition: self.id.partition,
        }
    }

    /// The broker that has this replica; `None` if the metadata does not list the replica.
    pub fn broker_of(&self, replica: ReplicaId) -> Option<BrokerId> {
        self.holders.borrow().broker_of(replica)
    }

    /// Names the members of the partition's group by their broker ids, for log lines.
    pub fn name(&self, members: &Members) -> String {
        self.holders.borrow().name(members)
    }

    /// The replica on this broker; `None` if the metadata lists none.
    pub fn replica_on(&self, broker: BrokerId) -> Option<ReplicaId> {
        self.holders.borrow().replica_on(broker)
    }

    /// Number of brokers that have a replica, according to the metadata. 0 for the metadata's own
    /// partition.
    pub fn holder_count(&self) -> usize {
        match &*self.holders.borrow() {
            Holders::Listed(listed) => listed.len(),
            Holders::ByNumber => 0,
        }
    }

    /// Number of truncations since the last call that removed acknowledged records.
    pub fn take_losses(&self) -> u64 {
        self.losses.take()
    }

    /// Called when replicas have moved to other brokers.
    pub(crate) fn set_holders(&self, holders: Holders) {
        self.holders.replace(holders);
    }

    /// The topic's current settings.
    pub fn config(&self) -> Rc<TopicConfig> {
        self.config.borrow().clone()
    }

    /// The writer for the partition's log directory.
    pub fn writer(&self) -> &Rc<Writer> {
        &self.writer
    }

    /// The running calls to the disk of the partition's log directory.
    pub(crate) fn disk_calls(&self) -> Arc<DiskCalls> {
        self.driver().log().disk_calls().clone()
    }

    /// Traffic counters of the topic.
    pub fn traffic(&self) -> &TopicTraffic {
        &self.traffic
    }

    /// The traffic of this partition alone.
    pub fn load(&self) -> &Load {
        &self.load
    }

    /// The synchronous core, for reading.
    pub fn driver(&self) -> Ref<'_, PartitionDriver> {
        self.driver.borrow()
    }

    /// The synchronous core, for maintenance of its log.
    pub fn driver_mut(&self) -> RefMut<'_, PartitionDriver> {
        self.driver.borrow_mut()
    }

    /// Adds the partition to the next turn. Returns `false` if it was added already.
    pub(crate) fn touch(&self) -> bool {
        !self.touched.replace(true)
    }

    /// When the replica next needs a tick; `None` if it sleeps.
    pub(crate) fn next_tick(&self) -> Option<Instant> {
        let driver = self.driver.borrow();
        driver.next_deadline().filter(|_| !driver.is_asleep())
    }

    /// Marks the replica's clock as running. Returns `false` if it was running already.
    pub(crate) fn begin_ticking(&self) -> bool {
        !self.ticks.replace(true)
    }

    /// Marks the replica's clock as stopped.
    pub(crate) fn end_ticking(&self) {
        self.ticks.set(false);
    }

    /// Changes the topic's settings.
    pub(crate) fn set_config(&self, now: Instant, topic: Rc<TopicConfig>, log: LogConfig) {
        self.relay.configure(&self.id.topic, &topic);
        self.config.replace(topic);
        let mut outcomes = Vec::new();
        self.driver.borrow_mut().set_config(now, log, &mut outcomes);
        self.take_in(&mut outcomes);
    }

    /// Whether a turn has anything to do for the partition.
    pub(crate) fn wants_turn(&self) -> bool {
        if self.waiters.have_news()
            || self.leadership.get().is_some()
            || self.recovered.get()
            || self.start_moved.get()
        {
            return true;
        }
        let driver = self.driver.borrow();
        driver.wants_write()
            || driver.awaits_journal()
            || driver.wants_sync()
            || driver.is_failing()
            || self.may_acknowledge_held(&driver)
            || self.acks.awaits_sync_below(driver.committed_offset())
    }

    /// Change of leadership since the last call.
    pub(crate) fn take_leadership(&self) -> Option<Leadership> {
        self.leadership.take()
    }

    /// Whether the replica has caught up after a loss of power since the last call.
    pub(crate) fn take_recovered(&self) -> bool {
        self.recovered.take()
    }

    /// Whether the group has deleted records since the last call.
    pub(crate) fn take_start_moved(&self) -> bool {
        self.start_moved.take()
    }

    /// Marks the partition as waiting for the next fsync of the journal. Returns `false` if it was
    /// marked already.
    pub(crate) fn queue_for_journal(&self) -> bool {
        !self.awaits_journal.replace(true)
    }

    /// Called when an fsync of the journal starts. Returns what the fsync will make durable.
    pub(crate) fn journal_sync_begins(&self) -> Option<JournalTicket> {
        self.awaits_journal.set(false);
        self.is_in_journal_sync.set(true);
        self.driver.borrow_mut().journal_sync_begins()
    }

    /// Called when the driver has been told the result of that fsync.
    pub(crate) fn journal_sync_ended(&self) {
        self.is_in_journal_sync.set(false);
    }

    /// Stages one batch for the next turn.
    pub(crate) fn stage(
        &self,
        batch: RecordBatch,
        origin: AppendOrigin,
    ) -> Result<StagedBatch, StageError> {
        self.driver.borrow_mut().stage(batch, origin)
    }

    /// Notifies `target` once the staged batch meets the condition.
    pub(crate) fn acknowledge_when(
        &self,
        when: AckWhen,
        staged: &StagedBatch,
        target: Rc<dyn AckTarget>,
        part: usize,
    ) {
        let (StagedBatch::Appended { last_offset, .. }
        | StagedBatch::Duplicate { last_offset, .. }) = staged;
        let end = last_offset.plus(1);
        if when == AckWhen::Synced {
            self.driver.borrow_mut().sync_staged();
        }
        let driver = self.driver.borrow();
        let point = match when {
            AckWhen::Written => AckPoint::Written(end),
            AckWhen::Visible => AckPoint::Visible(end),
            AckWhen::Held if !self.asks_for_more_than_majority(&driver) => AckPoint::Visible(end),
            AckWhen::Held => AckPoint::Held(match staged {
                StagedBatch::Appended { index, .. } => *index,
                // The log index of a duplicate's original is not known, but it is not above this
                // one.
                StagedBatch::Duplicate { .. } => driver.staged_index(),
            }),
            AckWhen::Synced => AckPoint::Synced(end),
        };
        drop(driver);
        self.acks.push(point, target, part);
    }

    /// Proposes the staged batches.
    pub(crate) fn turn(&self, now: Instant, wall: Timestamp) {
        self.touched.set(false);
        self.drive(|driver, outcomes| driver.turn(now, wall, outcomes));
    }

    /// Starts to write what is pending, unless a write is in progress.
    pub(crate) fn begin_write(&self, now: Instant, wall: Timestamp) -> Option<AppendTicket> {
        self.drive(|driver, outcomes| driver.begin_write(now, wall, outcomes))
    }

    /// Completes a write. Returns whether it started a new segment.
    pub(crate) fn write_finished(&self, now: Instant, done: AppendDone) -> bool {
        let rolled = self.drive(|driver, outcomes| driver.write_finished(now, done, outcomes));
        if self.is_deleted() {
            self.stirred.notify_waiters();
        }
        rolled
    }

    /// Passes the time to the replica, which then does everything that is due.
    pub(crate) fn tick(&self, now: Instant) {
        self.drive(|driver, outcomes| driver.tick(now, outcomes));
    }

    /// Runs `work` on the driver and handles the resulting outcomes.
    pub fn drive<T>(&self, work: impl FnOnce(&mut PartitionDriver, &mut Vec<Outcome>) -> T) -> T {
        let mut outcomes = self.outcomes.take();
        let result = work(&mut self.driver.borrow_mut(), &mut outcomes);
        self.take_in(&mut outcomes);
        self.outcomes.replace(outcomes);
        if self.unwritten.get().bytes() > 0 {
            self.count_unwritten();
        }
        result
    }

    /// Call when entries may have to wait for the disk. They are counted again with each step, until all are written.
    pub(crate) fn count_unwritten(&self) {
        let mut now = Unwritten::default();
        if !self.is_deleted() {
            let driver = self.driver();
            match driver.is_leader() {
                true => now.leader_bytes = driver.unwritten_bytes(),
                false => now.follower_bytes = driver.unwritten_bytes(),
            }
        }
        let before = self.unwritten.replace(now);
        self.writer.recount_unwritten(before, now);
    }

    /// Handles outcomes that the driver reports.
    pub(crate) fn take_in(&self, outcomes: &mut Vec<Outcome>) {
        for outcome in outcomes.drain(..) {
            match outcome {
                Outcome::HighWatermarkMoved { bytes, .. } => {
                    self.waiters.tell(News::of_records(bytes));
                }
                Outcome::CommitMoved { .. } => {}
                Outcome::ArchiveMoved { state } => {
                    tracing::debug!(partition = %self.id, %state, "archived");
                    self.stirred.notify_waiters();
                }
                Outcome::LogStartMoved => {
                    self.start_moved.set(true);
                    self.stirred.notify_waiters();
                }
                Outcome::Recovered => self.recovered.set(true),
                Outcome::Truncated {
                    end_offset,
                    lost_visible,
                } => {
                    if lost_visible {
                        self.losses.set(self.losses.get() + 1);
                        tracing::error!(partition = %self.id, %end_offset, "acknowledged records are lost");
                    }
                }
                Outcome::BecameLeader {
                    epoch,
                    start_offset,
                } => {
                    tracing::debug!(partition = %self.id, epoch = epoch.0, %start_offset, "leads");
                    self.starts_told.borrow_mut().clear();
                    self.leadership.set(Some(Leadership::Won(epoch)));
                }
                Outcome::LostLeadership => {
                    tracing::debug!(partition = %self.id, "no longer the leader");
                    self.leadership.set(Some(Leadership::Lost));
                    self.fail_all(ErrorCode::NotLeaderOrFollower);
                }
                Outcome::StagedDropped { .. } => self.fail_all(ErrorCode::NotLeaderOrFollower),
                Outcome::CopyWanted { from } => self.copy_wanted.set(Some(from)),
                Outcome::MembersChanged { members } => {
                    let brokers = self.name(&members);
                    // A drain changes the members of every partition several times.
                    if self.group() == holders::METADATA_GROUP || members.unclean_elections > 0 {
                        tracing::info!(partition = %self.id, brokers, "the group's members have changed");
                    } else {
                        tracing::debug!(partition = %self.id, brokers, "the group's members have changed");
                    }
                }
                // The files of a deleted partition are gone, as expected.
                Outcome::Offline { error } if self.is_deleted() => {
                    tracing::debug!(partition = %self.id, %error, "a deleted partition is offline");
                }
                Outcome::Offline { error } => {
                    tracing::error!(partition = %self.id, %error, "partition is offline");
                    self.leadership.set(Some(Leadership::Lost));
                    self.fail_all(ErrorCode::KafkaStorageError);
                }
            }
        }
    }

    /// Called when the partition is taken out of service although its topic still exists: the
    /// replica was removed or replaced, or its log is moving. Waiting requests fail with an error
    /// that makes clients look for the leader again.
    pub(crate) fn leave(&self) {
        self.has_left.set(true);
        self.go();
        self.fail_all(ErrorCode::NotLeaderOrFollower);
    }

    /// Whether the partition was taken out of service although its topic still exists.
    pub fn has_left(&self) -> bool {
        self.has_left.get()
    }

    /// Called when the topic has been deleted. Waiting requests fail.
    pub(crate) fn delete(&self) {
        self.go();
        self.fail_all(ErrorCode::UnknownTopicOrPartition);
    }

    /// Whether the partition was taken out of service, because its topic was deleted or for another
    /// reason. Earlier requests may still hold the partition.
    pub fn is_deleted(&self) -> bool {
        self.is_deleted.load(Ordering::Relaxed)
    }

    /// A flag that tells other threads when the partition [is deleted](Self::is_deleted).
    pub fn gone(&self) -> Arc<AtomicBool> {
        self.is_deleted.clone()
    }

    fn go(&self) {
        self.is_deleted.store(true, Ordering::Relaxed);
        self.count_unwritten();
        self.stirred.notify_waiters();
    }

    /// Returns the replica whose log this replica has to copy, if that has become necessary since
    /// the last call.
    pub(crate) fn take_copy_wanted(&self) -> Option<ReplicaId> {
        self.copy_wanted.take()
    }

    /// The log start offset that a broker has reported for its replica.
    pub(crate) fn start_told(&self, broker: BrokerId) -> Offset {
        let told = self.starts_told.borrow();
        told.get(&broker).copied().unwrap_or(Offset::ZERO)
    }

    /// Saves the log start offset that a broker has reported for its replica.
    pub(crate) fn note_start_told(&self, broker: BrokerId, offset: Offset) {
        self.starts_told.borrow_mut().insert(broker, offset);
    }

    /// Answers all requests that wait for an acknowledgement with `error`.
    pub(crate) fn fail_all(&self, error: ErrorCode) {
        self.acks.fail_all(error);
        self.waiters.tell(News::Other);
    }

    /// Wakes waiting consumers if there is news for them.
    pub(crate) fn wake_waiters(&self) {
        self.waiters.wake();
    }

    /// Answers the producers whose batches have been written and replicated far enough.
    pub(crate) fn acknowledge(&self) {
        let (written, visible, held, committed) = {
            let driver = self.driver.borrow();
            let is_held_back = self.acks.first_to_be_held().is_some();
            let held = is_held_back.then(|| self.held(&driver));
            let committed = driver.committed_offset();
            (
                driver.log_end_offset(),
                driver.high_watermark(),
                held,
                committed,
            )
        };
        self.acks.complete(AckPoint::Written(written));
        self.acks.complete(AckPoint::Visible(visible));
        if let Some(held) = held {
            self.acks.complete(AckPoint::Held(held));
        }
        self.acks.complete(AckPoint::Synced(committed));
    }

    /// Wakes `waiter` in every turn that has news for consumers, until it is
    /// [removed](Self::remove_waiter).
    pub fn add_waiter(&self, waiter: Rc<dyn Waiter>) {
        self.waiters.add(waiter);
    }

    /// Removes a waiter. Has no effect if it was not added.
    pub fn remove_waiter(&self, waiter: &Rc<dyn Waiter>) {
        self.waiters.remove(waiter);
    }
}
