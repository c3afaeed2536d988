//! The data plane: the sockets and partitions of one thread.
//!
//! The features built on it (groups, archive, controller, …) are in the layers above, which learn
//! about partitions from [`events`]. Partitions, connections and the requests between them are
//! plain data here, without locks. Blocking work (fsync, deleting files) runs in the background and
//! comes back as a local task.

pub mod clocks;
pub mod confirmation;
mod copy_throttles;
pub mod disk_probes;
pub mod disks;
pub mod electors;
pub mod events;
mod exchange;
mod flow;
pub mod hosting;
pub mod in_sync;
pub mod incomplete;
mod journals;
pub mod leaders;
pub mod leadership;
pub mod lease;
pub mod links;
pub mod log_starts;
pub mod lost_cluster;
mod metadata_log;
mod reading;
pub mod relay;
mod syncing;
mod ticks;
pub mod topics;
mod turns;
pub mod withdrawal;
mod writing;
mod zones;

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use klamm_metadata::record::ListenerAddress;
use klamm_metadata::{MetadataImage, TopicConfig};
use klamm_model::{BrokerId, LeaderEpoch, Offset};
use klamm_partition::Outcome;
use klamm_settings::{AuthorizerConfig, BrokerConfig};
use klamm_storage::log_dir::DeleteLogTicket;
use klamm_storage::{AppendError, DeleteTicket};
use tokio::sync::{Mutex, Notify};

use self::clocks::Clocks;
use self::copy_throttles::CopyThrottles;
use self::disk_probes::DiskProbes;
use self::disks::Disks;
use self::electors::Electors;
use self::events::{Events, PartitionEvent};
use self::flow::Flow;
use self::hosting::HostingState;
use self::journals::Journals;
use self::lease::Lease;
use self::links::Links;
use self::lost_cluster::LostCluster;
use self::relay::{Relay, RelayStore};
use self::syncing::Syncs;
use self::ticks::Ticks;
use self::topics::Topics;
use crate::background::Background;
use crate::clock::Clock;
use crate::counters::Counters;
use crate::health::Health;
use crate::log_dirs::LogDirs;
use crate::log_limit::LogLimit;
use crate::net::connection::NetShared;
use crate::net::quota::ConnectionLimits;
use crate::opening::{self, Opener};
use crate::partition::holders::broker_of_metadata_replica;
use crate::partition::{Leadership, Partition};
use crate::peer::{LeaderAnnouncement, Peers, SUCCESSION_TIME};
use crate::purgatory::Purgatory;
use crate::tasks;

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
    disk_probes: DiskProbes,
    pub(crate) journals: Journals,
    /// The threads for work that may block.
    pub background: Background,
    /// The rate limits for copies of logs.
    pub copy_throttles: CopyThrottles,
    /// Whether the broker is alive and ready.
    pub health: Arc<Health>,
    /// Why this broker lets others lead, as last reviewed.
    withdrawal_causes: RefCell<Vec<withdrawal::Cause>>,
    relay: Relay,
    links: Links,
    lease: Lease,
    flow: Flow,
    /// The brokers with which this one takes part in elections.
    pub electors: RefCell<Electors>,
    clocks: Clocks,
    events: Events,
    listeners: Vec<ListenerAddress>,
    internal_listener: ListenerAddress,
    config: RefCell<Arc<BrokerConfig>>,
    image: RefCell<Arc<MetadataImage>>,
    /// The offset after the last record of the metadata that is in the image.
    image_end: Cell<Offset>,
    /// Limits log lines about metadata that could not be confirmed.
    unconfirmed: LogLimit,
    touched: RefCell<Vec<Rc<Partition>>>,
    /// Notified when a write on another thread has finished.
    written: Notify,
    syncs: Syncs,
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
    /// Whether the broker is alive and ready.
    pub health: Arc<Health>,
    /// The threads for work that may block.
    pub background: Background,
    /// The object store of the relay.
    pub relay_store: Rc<dyn RelayStore>,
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
            syncs: Syncs::of(&parts.log_dirs),
            log_dirs: parts.log_dirs,
            disks: parts.disks,
            disk_probes: DiskProbes::default(),
            background: parts.background,
            copy_throttles: CopyThrottles::new(parts.clock),
            health: parts.health,
            withdrawal_causes: RefCell::default(),
            relay: Relay::new(&parts.config.relay, parts.relay_store),
            links: Links::default(),
            lease: Lease::default(),
            flow: Flow::new(parts.config.memory.unwritten_entry_bytes()),
            electors: RefCell::default(),
            clocks: Clocks::default(),
            events: Events::default(),
            listeners: parts.listeners,
            internal_listener: parts.internal_listener,
            config: RefCell::new(Arc::new(parts.config)),
            image: RefCell::default(),
            image_end: Cell::new(Offset::ZERO),
            unconfirmed: LogLimit::once_per(Duration::from_secs(60)),
            touched: RefCell::default(),
            written: Notify::new(),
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

    /// Replaces the metadata image by one with the records below `end`. References to the previous one remain valid.
    pub fn publish(&self, image: Arc<MetadataImage>, end: Offset) {
        self.image.replace(image);
        self.image_end.set(end);
        self.review_lease();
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
        self.net.forget_client_zones();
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
            wall: self.checked_wall(),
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
                partition.forget_copied_producers();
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
        mut ticket: DeleteTicket,
    ) -> Result<(), AppendError> {
        let deleted = ticket.segment_count() as u64;
        self.counters().segments_deleted.add(deleted);
        let work = partition.begin_work();
        let (ticket, durable) = partition
            .writer()
            .background()
            .run(move || {
                let durable = ticket.make_durable();
                (ticket, durable)
            })
            .await;
        durable?;
        let partition = partition.clone();
        tasks::spawn(async move {
            // A task that takes the partition out of service may be waiting for this one.
            partition.linger(deletion_delay(&partition)).await;
            if let Err(error) = partition
                .writer()
                .background()
                .run(move || ticket.run())
                .await
            {
                tracing::error!(partition = %partition.id(), %error, "files of old segments cannot be removed");
            }
            drop(work);
        });
        Ok(())
    }

    /// Applies the current settings and links of their topics to partitions.
    pub fn reconfigure<'a>(self: &Rc<Self>, partitions: impl Iterator<Item = &'a Rc<Partition>>) {
        let config = self.config();
        let image = self.image();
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
            // With `none`, no later message looks at the routes, so followers have to leave their lanes now.
            self.review_routes(partition, now);
            let link = image.link(partition.topic_id()).cloned();
            if link != partition.link() {
                partition.set_link(link);
            }
            changed.push(partition.clone());
        }
        self.peers.flush();
        // A new `flush.messages` may have made records visible immediately.
        self.settle(&changed);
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
