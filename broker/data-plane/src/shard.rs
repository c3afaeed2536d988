//! The data plane: the sockets and partitions of one thread.
//!
//! The features built on it (groups, archive, controller, …) are in the layers above, which learn
//! about partitions from [`events`]. Partitions, connections and the requests between them are
//! plain data here, without locks. Blocking work (fsync, deleting files) runs in the background and
//! comes back as a local task.
//!
//! A *turn* handles everything that became ready in one poll of the runtime. First, connections
//! read requests and stage batches. Then [`Shard::turn`] runs once: the first connection woke it,
//! so it is behind all of them in the runtime's queue. Each partition gets one proposal and one
//! write. Then consumers are answered before producers, with one write per socket. No timer is
//! involved.

pub mod clocks;
mod copy_throttles;
pub mod disks;
pub mod events;
mod exchange;
pub mod hosting;
pub mod in_sync;
mod journals;
pub mod leaders;
pub mod leadership;
pub mod log_starts;
pub mod lost_cluster;
mod metadata_log;
mod ticks;
pub mod topics;

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use klamm_metadata::record::ListenerAddress;
use klamm_metadata::{MetadataImage, TopicConfig};
use klamm_model::{BrokerId, Instant, LeaderEpoch, Offset, RecordBatch, Timestamp};
use klamm_partition::{AppendOrigin, Outcome, StageError, StagedBatch};
use klamm_protocol::ErrorCode;
use klamm_settings::{AuthorizerConfig, BrokerConfig};
use klamm_storage::log_dir::DeleteLogTicket;
use klamm_storage::{AppendDone, AppendError, DeleteTicket};
use tokio::sync::{Mutex, Notify, oneshot};

use self::clocks::Clocks;
use self::copy_throttles::CopyThrottles;
use self::disks::Disks;
use self::events::{Events, PartitionEvent};
use self::hosting::HostingState;
use self::journals::Journals;
use self::lost_cluster::LostCluster;
use self::ticks::Ticks;
use self::topics::Topics;
use crate::background::Background;
use crate::clock::Clock;
use crate::counters::Counters;
use crate::counters::meter::Marks;
use crate::log_dirs::LogDirs;
use crate::net::connection::NetShared;
use crate::net::quota::ConnectionLimits;
use crate::opening::{self, Opener};
use crate::partition::acks::AckTarget;
use crate::partition::holders::broker_of_metadata_replica;
use crate::partition::{AckWhen, Leadership, Partition};
use crate::peer::{LeaderAnnouncement, Peers, SUCCESSION_TIME};
use crate::purgatory::Purgatory;
use crate::tasks;
use crate::writer::BULK_BYTES_MIN;

/// The partitions, connections and disks of one data plane thread.
///
/// # Example
///
/// Three requests arrive within one poll: two for the partition `a`, and one for `b`. This broker
/// leads both, and a consumer waits at the end of `a`.
///
/// 1. The connections read their requests and stage the batches. That *touches* `a` and `b`.
/// 2. [`turn`](Self::turn) makes one proposal for each partition, and sends both to each follower's
///    broker with one write.
/// 3. It writes to the logs, once for `a` and once for `b`, while the followers do the same.
/// 4. A follower's answer raises both high watermarks. The consumer gets its records, then the
///    producers get their responses.
/// 5. When `flush.ms` has passed, a background thread syncs the logs. Nobody waits for that.
///
/// The more requests arrive during a turn, the more share each write in the next one.
///
/// # Invariants
///
/// - A shard and everything in it belong to one thread. It is `!Send`, and a borrow of its cells
///   never lasts across an `await`.
/// - A turn has no `await`, so no other task sees it half done.
/// - Staging a batch touches its partition, and a touched partition gets a turn without a timer.
/// - Metadata and settings are immutable snapshots. A change replaces them as a whole.
/// - While the broker serves, partitions are opened, closed and replaced only under the lock of
///   [`HostingState`].
pub struct Shard {
    metadata: Rc<Partition>,
    /// The metadata below this offset was committed before its replica was started.
    metadata_known: Cell<Offset>,
    /// The clock that everything on this thread uses.
    pub clock: Clock,
    /// The ID of this broker.
    pub node_id: BrokerId,
    /// The number of partitions that the system's limits allow. Applies to brokers without a
    /// setting for it.
    pub partitions_affordable: usize,
    /// What all client connections share.
    pub net: Rc<NetShared>,
    /// Which partitions are being opened or replaced.
    pub hosting: HostingState,
    /// Whether clients have to wait until the topics of a lost cluster are recovered.
    pub lost_cluster: LostCluster,
    /// Requests that wait for a deadline.
    pub purgatory: Purgatory,
    /// The open partitions of all topics. The metadata's partition is not among them.
    pub topics: RefCell<Topics>,
    /// The connections to the other brokers.
    pub peers: Peers,
    /// The log directories of this broker.
    pub log_dirs: LogDirs,
    /// The state of the log directories' disks.
    pub disks: Disks,
    pub(crate) journals: Journals,
    /// The threads for work that may block.
    pub background: Background,
    /// The rate limits for copies of logs.
    pub copy_throttles: CopyThrottles,
    clocks: Clocks,
    events: Events,
    listeners: Vec<ListenerAddress>,
    internal_listener: ListenerAddress,
    config: RefCell<Arc<BrokerConfig>>,
    image: RefCell<Arc<MetadataImage>>,
    touched: RefCell<Vec<Rc<Partition>>>,
    /// Notified when a write on another thread has finished.
    written: Notify,
    unsynced: RefCell<Vec<Rc<Partition>>>,
    /// Held while the files of one deleted partition are removed.
    removing_files: Mutex<()>,
    pub(crate) ticks: Ticks,
}

/// The parts of a new [`Shard`].
pub struct ShardParts {
    /// The clock that everything on the thread uses.
    pub clock: Clock,
    /// The number of partitions that the system's limits allow.
    pub partitions_affordable: usize,
    /// The settings of this broker. [`Shard::resolve_config`] adds those from the metadata.
    pub config: BrokerConfig,
    /// The addresses that clients are told to connect to, by index of the listener.
    pub listeners: Vec<ListenerAddress>,
    /// The address for the brokers' own processes.
    pub internal_listener: ListenerAddress,
    /// What all client connections share.
    pub net: Rc<NetShared>,
    /// The partition that holds the metadata.
    pub metadata: Rc<Partition>,
    /// The connections to the other brokers.
    pub peers: Peers,
    /// The log directories of this broker.
    pub log_dirs: LogDirs,
    /// The state of the log directories' disks.
    pub disks: Disks,
    /// The threads for work that may block.
    pub background: Background,
}

impl Shard {
    /// Creates a shard without topics. Its metadata image is empty until
    /// [`publish`](Self::publish).
    pub fn new(parts: ShardParts) -> Self {
        Self {
            metadata_known: Cell::new(metadata_log::checkpointed(&parts.log_dirs, &parts.metadata)),
            clock: parts.clock,
            node_id: parts.peers.own().broker,
            partitions_affordable: parts.partitions_affordable,
            net: parts.net,
            purgatory: Purgatory::default(),
            topics: RefCell::default(),
            metadata: parts.metadata,
            peers: parts.peers,
            journals: Journals::of(&parts.log_dirs),
            log_dirs: parts.log_dirs,
            disks: parts.disks,
            background: parts.background,
            copy_throttles: CopyThrottles::new(parts.clock),
            clocks: Clocks::default(),
            events: Events::default(),
            listeners: parts.listeners,
            internal_listener: parts.internal_listener,
            config: RefCell::new(Arc::new(parts.config)),
            image: RefCell::default(),
            touched: RefCell::default(),
            written: Notify::new(),
            unsynced: RefCell::default(),
            removing_files: Mutex::default(),
            ticks: Ticks::default(),
            hosting: HostingState::default(),
            lost_cluster: LostCluster::default(),
        }
    }

    /// Whether the cluster has no other broker at the moment that could take over.
    pub fn is_only_broker(&self) -> bool {
        self.peers.is_alone() || self.image.borrow().broker_count() <= 1
    }

    /// The current state of the cluster, as far as this broker knows.
    pub fn image(&self) -> Arc<MetadataImage> {
        self.image.borrow().clone()
    }

    /// The ID of the cluster; empty until the metadata has one.
    pub fn cluster_id(&self) -> String {
        self.image().cluster_id().unwrap_or_default().to_owned()
    }

    /// Replaces the metadata image. References to the previous one remain valid.
    pub fn publish(&self, image: Arc<MetadataImage>) {
        self.image.replace(image);
    }

    /// The partitions of all topics at this moment. The list does not change while the caller
    /// waits.
    pub fn partitions(&self) -> Vec<Rc<Partition>> {
        self.topics.borrow().partitions().cloned().collect()
    }

    /// The partition that holds the cluster's metadata.
    pub fn metadata(&self) -> &Rc<Partition> {
        &self.metadata
    }

    /// Whether this broker is the controller.
    pub fn is_controller(&self) -> bool {
        self.metadata.driver().is_leader()
    }

    /// The brokers that vote on the metadata, as far as this one knows.
    pub fn metadata_voters(&self) -> Vec<BrokerId> {
        let driver = self.metadata.driver();
        let voters = driver.members().all_voters();
        let voters: BTreeSet<_> = voters.filter_map(broker_of_metadata_replica).collect();
        voters.into_iter().collect()
    }

    /// Whether a majority of the voters on the metadata is reachable.
    pub fn reaches_metadata_majority(&self) -> bool {
        self.metadata.driver().members().have_majority(|voter| {
            let broker = broker_of_metadata_replica(voter);
            broker.is_some_and(|broker| self.peers.is_reached_both_ways(broker))
        })
    }

    /// The partitions of all topics, and the metadata's.
    pub fn all_partitions(&self) -> Vec<Rc<Partition>> {
        let topics = self.topics.borrow();
        topics
            .partitions()
            .chain([&self.metadata])
            .cloned()
            .collect()
    }

    /// The settings in force.
    pub fn config(&self) -> Arc<BrokerConfig> {
        self.config.borrow().clone()
    }

    /// The authorizer's settings in force; `None` if everybody may do everything.
    pub fn authorizer(&self) -> Option<Arc<AuthorizerConfig>> {
        self.config.borrow().authorizer.clone()
    }

    /// Resolves the settings again after some have changed.
    pub fn resolve_config(&self) {
        let resolved = self.config().under(&self.image());
        let limits = ConnectionLimits::of(&resolved.network);
        self.net.quota.set_limits(limits);
        self.net.workers.resize(resolved.network.workers);
        self.copy_throttles.set_rates(&resolved.throttles);
        self.config.replace(Arc::new(resolved));
    }

    /// The counters of the data plane.
    pub fn counters(&self) -> &Arc<Counters> {
        self.net.meter.counters()
    }

    /// The rack of this broker (`broker.rack`).
    pub fn rack(&self) -> Option<String> {
        self.config().identity.rack.clone()
    }

    /// The addresses that clients are told to connect to, by index of the listener.
    pub fn listeners(&self) -> &[ListenerAddress] {
        &self.listeners
    }

    /// The address that clients of this listener are told to connect to.
    pub fn advertised(&self, listener: usize) -> &ListenerAddress {
        let internal = &self.internal_listener;
        self.listeners.get(listener).unwrap_or(internal)
    }

    /// The index of the listener for the brokers' own processes, which is the port for brokers. It
    /// follows those in the settings.
    pub fn internal_listener(&self) -> usize {
        self.listeners.len()
    }

    /// The index of the listener with this name.
    pub fn listener_named(&self, name: &str) -> Option<usize> {
        let all = self.listeners.iter().chain([&self.internal_listener]);
        all.map(|listener| listener.name.as_str())
            .position(|other| other == name)
    }

    // ---- Partitions ----

    /// Returns an `Opener` that uses these settings.
    pub fn opener<'a>(&'a self, config: &'a BrokerConfig) -> Opener<'a> {
        Opener {
            dirs: &self.log_dirs,
            background: &self.background,
            clock: self.clock,
            config,
            counters: self.counters(),
        }
    }

    /// Tells other brokers and the features if this broker has become the leader of a partition, or
    /// is no longer its leader.
    pub fn report_leadership(self: &Rc<Self>, partition: &Rc<Partition>) {
        match partition.take_leadership() {
            Some(Leadership::Won(epoch)) => {
                self.counters().elections.add(1);
                let led = self.begin_in_sync(partition, epoch);
                self.peers.lead(vec![led]);
                self.report(PartitionEvent::Led(partition.clone()));
            }
            Some(Leadership::Lost) => {
                if partition.driver().offline().is_some() {
                    self.disks.note_offline();
                }
                let now = self.clock.now();
                self.peers.expect_leaders(now, SUCCESSION_TIME);
                self.report(PartitionEvent::Lost(partition.clone()));
            }
            None => {}
        }
        if partition.take_recovered() {
            self.log_dirs.note_recovered(partition.id());
        }
    }

    /// Starts an epoch led by this broker. Reachable replicas that were in sync with the previous
    /// leader count as in sync.
    fn begin_in_sync(&self, partition: &Partition, epoch: LeaderEpoch) -> LeaderAnnouncement {
        let before = self.peers.in_sync(partition.group());
        let was_in = |broker: &BrokerId| {
            let before = before.as_ref();
            before.is_none_or(|before| before.contains(broker))
        };
        let reached = self.peers.alive().into_iter().filter(was_in);
        partition.begin_in_sync(self.clock.now(), self.node_id, epoch, reached)
    }

    /// Removes the files of deleted partitions in the background after `delay`
    /// (`file.delete.delay.ms`). Files that are still there when the process ends are removed after
    /// the next start.
    ///
    /// Only one partition's files are removed at a time: producers may wait for fsyncs, which use
    /// the same threads and the same disk.
    pub fn remove_files(self: &Rc<Self>, delay: Duration, tickets: Vec<DeleteLogTicket>) {
        let shard = self.clone();
        tasks::spawn(async move {
            tokio::time::sleep(delay).await;
            for ticket in tickets {
                let _turn = shard.removing_files.lock().await;
                if let Err(error) = shard.background.run(move || ticket.run()).await {
                    tracing::error!(%error, "files of a deleted partition cannot be removed");
                }
            }
        });
    }

    /// Removes the files of partitions whose deletion the end of the previous process interrupted.
    pub fn remove_leftovers(self: &Rc<Self>) {
        for dir in self.log_dirs.iter() {
            let leftovers = dir.leftovers();
            if !leftovers.is_empty() {
                tracing::info!(path = %dir.path().display(), partitions = leftovers.len(),
                    "removing the remaining files of deleted partitions");
                self.remove_files(Duration::ZERO, leftovers);
            }
        }
    }

    /// Makes the deletion of segments durable. Their files are removed later, like those of a
    /// deleted partition.
    pub async fn drop_segments(
        self: &Rc<Self>,
        partition: &Rc<Partition>,
        ticket: DeleteTicket,
    ) -> Result<(), AppendError> {
        let deleted = ticket.segment_count() as u64;
        self.counters().segments_deleted.add(deleted);
        let work = partition.begin_work();
        let (ticket, durable) = self
            .background
            .run(move || {
                let durable = ticket.make_durable();
                (ticket, durable)
            })
            .await;
        durable?;
        let (shard, partition) = (self.clone(), partition.clone());
        tasks::spawn(async move {
            // A task that takes the partition out of service may be waiting for this one.
            partition.linger(deletion_delay(&partition)).await;
            if let Err(error) = shard.background.run(move || ticket.run()).await {
                tracing::error!(partition = %partition.id(), %error, "files of old segments cannot be removed");
            }
            drop(work);
        });
        Ok(())
    }

    /// Applies the current settings of their topics to partitions.
    pub fn reconfigure<'a>(&self, partitions: impl Iterator<Item = &'a Rc<Partition>>) {
        let (config, image) = (self.config(), self.image());
        let now = self.clock.now();
        let mut known: Option<(&str, Rc<TopicConfig>)> = None;
        let mut changed = Vec::new();
        for partition in partitions {
            let name = partition.id().topic.as_str();
            let settings = match &known {
                Some((last, settings)) if *last == name => settings.clone(),
                _ => opening::topic_config(&config, &image, name),
            };
            known = Some((name, settings.clone()));
            let log_config = opening::log_config(&settings, &config);
            partition.set_config(now, settings, log_config);
            changed.push(partition.clone());
        }
        // A new `flush.messages` may have made records visible immediately.
        self.settle(&changed);
    }

    // ---- Turns ----

    /// Stages a batch. Its outcome is reported to `target`, if there is one, unless this returns an
    /// error.
    pub fn append(
        &self,
        partition: &Rc<Partition>,
        batch: RecordBatch,
        origin: AppendOrigin,
        when: AckWhen,
        target: Option<(Rc<dyn AckTarget>, usize)>,
    ) -> Result<StagedBatch, StageError> {
        let records = batch
            .next_offset()
            .since(batch.base_offset())
            .unsigned_abs();
        let bytes = batch.size_bytes() as u64;
        let staged = partition
            .stage(batch, origin)
            .inspect_err(|error| self.handle_refusal(partition, error))?;
        if let StagedBatch::Appended { .. } = staged {
            partition.traffic().appended.add(records, bytes);
            partition.load().add_in(bytes);
            self.counters().appended.add(records, bytes);
            self.net.meter.staged(records);
        }
        if let Some((target, part)) = target {
            partition.acknowledge_when(when, &staged, target, part);
        }
        self.touch(partition);
        Ok(staged)
    }

    /// Appends one of the broker's own batches, and waits until it is visible.
    pub async fn append_and_wait(
        &self,
        partition: &Rc<Partition>,
        batch: RecordBatch,
        origin: AppendOrigin,
    ) -> Result<Offset, ErrorCode> {
        let (sender, receiver) = oneshot::channel();
        let target = Rc::new(AckSender(Cell::new(Some(sender))));
        let staged = self
            .append(
                partition,
                batch,
                origin,
                AckWhen::Visible,
                Some((target, 0)),
            )
            .map_err(|error| crate::partition::errors::of_stage(&error))?;
        let (StagedBatch::Appended { last_offset, .. }
        | StagedBatch::Duplicate { last_offset, .. }) = staged;
        receiver
            .await
            .unwrap_or(Err(ErrorCode::UnknownServerError))?;
        Ok(last_offset)
    }

    /// Handles the refusal of a batch. If the disk has just failed, the partition has to learn of
    /// it in the next turn: otherwise it would continue to lead and refuse everything, although
    /// others could take over. If the disk is full, other brokers should take over as well.
    fn handle_refusal(&self, partition: &Rc<Partition>, error: &StageError) {
        if let StageError::NoSpace = error
            && let Some(directory) = self.log_dirs.written_by(partition.writer())
        {
            self.disks.note_refused(directory);
        }
        if partition.wants_turn() {
            self.touch(partition);
        }
    }

    /// Includes the partition in the next turn.
    pub(crate) fn touch(&self, partition: &Rc<Partition>) {
        if partition.touch() {
            self.touched.borrow_mut().push(partition.clone());
            self.net.meter.want_turn();
        }
    }

    /// Waits until a turn is needed: a partition was touched, or an event is waiting.
    pub async fn turn_wanted(&self) {
        self.net.meter.turn_wanted().await;
    }

    /// Runs one turn for all partitions that were touched.
    pub fn turn(self: &Rc<Self>) {
        self.turn_touched();
        // Clients that got their response may have appended again.
        if !self.touched.borrow().is_empty() {
            self.net.meter.want_turn();
        }
    }

    fn turn_touched(self: &Rc<Self>) {
        let mut touched = self.touched.take();
        if touched.is_empty() {
            return self.net.meter.end_idle();
        }
        let (staged, wall) = (self.clock.now(), self.clock.wall());
        let mut written = staged;
        // Send first, so that followers write at the same time as this broker.
        for partition in &touched {
            partition.turn(written, wall);
            self.send_outgoing(partition);
        }
        self.peers.flush();
        for partition in &touched {
            written = self.write(partition, written, wall);
            self.send_outgoing(partition);
        }
        self.settle(&touched);
        self.peers.flush();
        let now = self.clock.now();
        self.net.meter.end(Marks { staged, written }, now);
        for partition in &touched {
            self.resume_ticking(partition);
            self.report_leadership(partition);
            self.sync_journal_when_due(partition);
            self.sync_when_due(partition, now);
            self.prepare_when_due(partition);
        }
        // Reuses the allocation.
        touched.clear();
        touched.append(&mut self.touched.borrow_mut());
        self.touched.replace(touched);
    }

    /// Writes the pending entries of the partition's replica, or hands them to another thread.
    /// Returns the time afterwards.
    fn write(
        self: &Rc<Self>,
        partition: &Rc<Partition>,
        mut now: Instant,
        wall: Timestamp,
    ) -> Instant {
        while let Some(ticket) = partition.begin_write(now, wall) {
            let writer = partition.writer();
            let is_bulk = ticket.size_bytes() >= BULK_BYTES_MIN && self.net.workers.exist();
            if writer.is_offloading(now) || (is_bulk && writer.may_offload()) {
                let written = writer.clone().write_offloaded(ticket);
                self.await_offloaded_write(partition.clone(), written);
                break;
            }
            let done;
            (done, now) = writer.write_inline(ticket);
            self.write_finished(partition, now, done);
        }
        now
    }

    fn write_finished(&self, partition: &Partition, now: Instant, done: AppendDone) {
        let rolled = partition.write_finished(now, done);
        self.counters().segments_rolled.add(u64::from(rolled));
    }

    /// Waits for a write on another thread. Requests that depend on it are answered in the next
    /// turn.
    fn await_offloaded_write(
        self: &Rc<Self>,
        partition: Rc<Partition>,
        written: impl Future<Output = AppendDone> + 'static,
    ) {
        let shard = self.clone();
        let work = partition.begin_work();
        tasks::spawn(async move {
            let done = written.await;
            drop(work);
            shard.write_finished(&partition, shard.clock.now(), done);
            shard.touch(&partition);
            shard.written.notify_waiters();
        });
    }

    /// Waits until no write to any of these partitions is in progress.
    pub async fn finish_writes(&self, partitions: &[Rc<Partition>]) {
        while partitions
            .iter()
            .any(|partition| partition.driver().is_writing())
        {
            self.written.notified().await;
        }
    }

    /// Prepares the next segment in the background when the active one is nearly full, so that a
    /// roll on the data plane neither creates, allocates nor maps a file.
    fn prepare_when_due(self: &Rc<Self>, partition: &Rc<Partition>) {
        let Some(ticket) = partition.driver_mut().log_mut().prepare() else {
            return;
        };
        let (shard, partition) = (self.clone(), partition.clone());
        let work = partition.begin_work();
        tasks::spawn(async move {
            let prepared = shard.background.run(move || ticket.run()).await;
            drop(work);
            partition.driver_mut().log_mut().prepared(prepared);
        });
    }

    /// Answers waiting consumers, then producers, with one write per socket.
    pub(crate) fn settle(&self, partitions: &[Rc<Partition>]) {
        self.net.batch(|| {
            for partition in partitions {
                partition.wake_waiters();
            }
            for partition in partitions {
                partition.acknowledge();
            }
        });
    }

    // ---- fsync ----

    /// Starts the partition's fsync if it is due, otherwise leaves it to the flusher.
    fn sync_when_due(self: &Rc<Self>, partition: &Rc<Partition>, now: Instant) {
        let Some(due) = partition.driver_mut().sync_deadline(now) else {
            return;
        };
        if due <= now {
            self.start_sync(partition);
        } else if partition.note_unsynced() {
            self.unsynced.borrow_mut().push(partition.clone());
        }
    }

    /// Starts every fsync that has become due. The flusher calls this at each tick
    /// (`log.flush.scheduler.interval.ms`).
    pub fn flush_due(self: &Rc<Self>) {
        for partition in self.unsynced.take() {
            partition.forget_unsynced();
            self.sync_when_due(&partition, self.clock.now());
        }
    }

    fn start_sync(self: &Rc<Self>, partition: &Rc<Partition>) {
        let mut outcomes = Vec::new();
        let ticket = partition.driver_mut().begin_sync(&mut outcomes);
        self.handle_outcomes(partition, &mut outcomes);
        let Some(ticket) = ticket else {
            if partition.driver().offline().is_some() {
                self.handle_pending(partition);
            }
            // Either the disk is full and has no room for the indexes, or a sync is already
            // running. The flusher tries again later.
            if partition.note_unsynced() {
                self.unsynced.borrow_mut().push(partition.clone());
            }
            return;
        };
        let (shard, partition) = (self.clone(), partition.clone());
        let work = partition.begin_work();
        tasks::spawn(async move {
            let clock = shard.clock;
            let sync = move || clock.timed(|| ticket.run());
            let (done, took) = shard.background.run(sync).await;
            drop(work);
            shard.counters().fsync_times.observe_time(took);
            let now = clock.now();
            partition.drive(|driver, outcomes| driver.sync_finished(now, done, outcomes));
            shard.settle(std::slice::from_ref(&partition));
            shard.handle_pending(&partition);
            shard.peers.flush();
            // Requests may also be waiting for records that were appended in the meantime.
            shard.sync_when_due(&partition, now);
        });
    }

    /// Handles outcomes that a driver reports outside a turn.
    pub(crate) fn handle_outcomes(&self, partition: &Rc<Partition>, outcomes: &mut Vec<Outcome>) {
        if !outcomes.is_empty() {
            partition.take_in(outcomes);
            self.settle(std::slice::from_ref(partition));
        }
    }
}

fn deletion_delay(partition: &Partition) -> Duration {
    Duration::from_millis(partition.config().file_delete_delay_ms)
}

/// Passes the outcome of one append on to the task that waits for it.
struct AckSender(Cell<Option<oneshot::Sender<Result<(), ErrorCode>>>>);

impl AckTarget for AckSender {
    fn acknowledged(self: Rc<Self>, _part: usize, result: Result<(), ErrorCode>) {
        if let Some(sender) = self.0.take() {
            // The task may have stopped waiting; the append is still valid.
            sender.send(result).ok();
        }
    }
}
