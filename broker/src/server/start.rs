//! Starts the broker: from its settings and disks to the moment when clients can connect.

mod announcing;
mod registering;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use klamm_archive::Archiver;
use klamm_archive::table::TABLE_CHECKS;
use klamm_control_plane::controller::{self, Controller};
use klamm_data_plane::channel::Listener;
use klamm_data_plane::channel::ReceiveBuffers;
use klamm_data_plane::clock::Clock;
use klamm_data_plane::counters::Counters;
use klamm_data_plane::counters::meter::Meter;
use klamm_data_plane::entropy;
use klamm_data_plane::health::{Health, Phase};
use klamm_data_plane::log_dirs::LogDirs;
use klamm_data_plane::net::budget::RequestBudget;
use klamm_data_plane::net::connection::{ConnectionConfig, NetShared};
use klamm_data_plane::net::quota::{ConnectionLimits, ConnectionQuota};
use klamm_data_plane::net::unread::UnreadReplies;
use klamm_data_plane::opening::{Opener, PartitionToOpen};
use klamm_data_plane::partition::Partition;
use klamm_data_plane::partition::holders::{Holders, metadata_replica};
use klamm_data_plane::peer::encryption::Encryption;
use klamm_data_plane::peer::{Address, Introduction, Peers};
use klamm_data_plane::shard::disks::Disks;
use klamm_data_plane::shard::{Shard, ShardParts, clocks, hosting, leadership};
use klamm_data_plane::tasks;
use klamm_data_plane::writer::Writer;
use klamm_identity::cluster::ClusterSecrets;
use klamm_maintenance::cleaner::Cleaner;
use klamm_metadata::controller::{METADATA_PARTITION, METADATA_TOPIC, METADATA_TOPIC_ID};
use klamm_metadata::record::ListenerAddress;
use klamm_metadata::{MetadataRecord, PeerAddress};
use klamm_model::{BrokerId, TopicName, TopicPartition};
use klamm_recovery::{lost_cluster, old_disks};
use klamm_replication::Members;
use klamm_settings::logging::LogControl;
use klamm_settings::{BrokerConfig, PeerSecurity};
use klamm_storage::{FirstLog, LogDirError};
use klamm_supervisor::push::PushSupervisor;
use klamm_supervisor::replays::Replays;

pub(super) use self::announcing::{announce, announce_addresses, announce_obstacle};
pub(super) use self::registering::register_late;
use super::identity::Identity;
use super::listeners::{Bound, PeerPort};
use super::threads::Threads;
use super::{ServeError, identity, limits, listeners, open_files, seeking};
use crate::accounts::Accounts;
use crate::broker::{Broker, events};
use crate::dispatch::{Dispatcher, ForwardedRequests};
use crate::peer_port::{self, ClientHandlers};
use crate::relay_store::RelayObjects;
use crate::upkeep;

/// Stands for "never" where a setting has no limit.
const UNLIMITED: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// State that the data plane shares with the admin port.
pub(super) struct AdminShare {
    pub(super) counters: Arc<Counters>,
    pub(super) health: Arc<Health>,
    pub(super) log: LogControl,
}

/// Finds the cluster, opens the log directories and the metadata, and connects to the other brokers.
/// [`StartedBroker::join`] completes the start.
pub(super) async fn start(
    clock: Clock,
    config: BrokerConfig,
    threads: Threads,
    shared: AdminShare,
    bound: Vec<Bound>,
    peers: Option<PeerPort>,
) -> Result<StartedBroker, ServeError> {
    let AdminShare {
        counters,
        health,
        log,
    } = shared;
    let connections_max = open_files::raise_limit(&config.ingest);
    let Threads {
        background,
        writers,
        cleaner,
        disk,
        archive: (archive_runtime, outside),
        relay: relay_runtime,
        handshakes: _,
        peer_handshakes,
    } = threads;
    let incarnation = entropy::uuid();
    if peers.is_some() {
        health.enter(Phase::SeeksCluster);
    }
    let private_port = match &peers {
        None if config.restricts_clients() => Some(listeners::bind_private_port()?),
        _ => None,
    };
    let security = match &config.cluster {
        Some(cluster) => cluster.security.clone(),
        None if private_port.is_some() => {
            PeerSecurity::Require(ClusterSecrets::random(&entropy::random_bytes()))
        }
        None => PeerSecurity::Open,
    };
    let encryption =
        |cluster_id: &str| Encryption::new(&security, cluster_id, peer_handshakes.clone(), clock);
    let seeking = Rc::new(encryption(""));
    let identity =
        identity::determine(&disk, &config, peers.as_ref(), incarnation, seeking).await?;
    health.enter(Phase::Starting);
    let Identity { owner, is_founder } = identity;
    let config = config.with_node_id(owner.node_id);
    let mode = config.log.writer;
    let writer = |thread| Rc::new(Writer::new(mode, clock, thread, counters.clone()));
    let writers = writers.into_iter().map(writer).collect();
    let first_log = is_founder.then(|| founding_log(owner.node_id));
    let log_dirs = LogDirs::open(
        &disk,
        &config.identity.log_dirs,
        &owner,
        writers,
        first_log.as_ref(),
    )?;
    let opener = Opener {
        dirs: &log_dirs,
        background: &background,
        clock,
        wall: clock.wall(),
        config: &config,
        counters: &counters,
    };
    let metadata = open_metadata(&opener, owner.node_id, is_founder).await?;
    if peers.is_none() {
        check_votes_alone(&metadata, owner.node_id)?;
        // In a cluster, the other brokers supply what is missing.
        if metadata.driver().log().is_incomplete() {
            return Err(ServeError::IncompleteMetadata);
        }
    }
    let (listeners, advertised) = bound
        .into_iter()
        .map(|bound| (bound.listener, bound.advertised))
        .unzip();
    let meter = Meter::new(clock, counters.clone());
    let introduction = Introduction {
        cluster_id: owner.cluster_id.clone(),
        broker: owner.node_id,
        incarnation,
        address: peers.as_ref().map(|port| port.advertised.clone()),
    };
    let relay_store = RelayObjects::new(
        config.relay.clone(),
        &introduction,
        outside.open_bucket,
        relay_runtime,
        counters.relay.requests.clone(),
    );
    let internal_address = peers.as_ref().or(private_port.as_ref());
    let internal_address = internal_address.map(|port| port.advertised.clone());
    let shard = Rc::new(Shard::new(ShardParts {
        clock,
        partitions_affordable: limits::partitions_affordable(config.identity.log_dirs.len()),
        listeners: advertised,
        internal_listener: internal_listener(internal_address),
        net: Rc::new(net_shared(&config, connections_max, meter)),
        metadata,
        peers: Peers::new(introduction, Rc::new(encryption(&owner.cluster_id))),
        disks: Disks::new(config.identity.log_dirs.clone()),
        health: health.clone(),
        relay_store: Rc::new(relay_store),
        log_dirs,
        background,
        config,
    }));
    let controller = Controller::new(shard.clone(), entropy::random_bytes(), TABLE_CHECKS);
    let controller = Rc::new(controller);
    let accounts = Accounts::new(shard.clone(), outside.get, &archive_runtime);
    let replays = Replays::new(
        shard.clone(),
        controller.clone(),
        outside.replay,
        archive_runtime.clone(),
    );
    let pushes = PushSupervisor::new(controller.clone(), outside.push, archive_runtime.clone());
    let broker = Rc::new(Broker::new(
        controller,
        Rc::new(Archiver::new(
            shard.clone(),
            outside.open_bucket,
            (outside.get, outside.connect_catalog),
            archive_runtime,
        )),
        Rc::new(Cleaner::new(shard.clone(), cleaner)),
        (Rc::new(replays), Rc::new(pushes), outside.issue_token),
        accounts,
        log,
    ));
    broker.older_copy.seek()?;
    controller::await_logged_deletions(&shard)?;
    tasks::spawn(events::run_turns(broker.clone()));
    tasks::spawn(expire_delayed(shard.clone()));
    upkeep::start_ticking(&shard);
    shard.report_leadership(shard.metadata());
    shard.handle_pending(shard.metadata());
    let handler = Rc::new(Dispatcher::new(broker.clone()));
    if let Some(port) = peers.or(private_port) {
        let clients = ClientHandlers {
            forwarded: Rc::new(ForwardedRequests(handler.clone())),
            direct: handler.clone(),
        };
        tasks::spawn(peer_port::accept(broker.clone(), port.listener, clients));
    }
    let mut known_peers = Vec::new();
    if !shard.peers.is_alone() {
        known_peers = connect_to_peers(&shard)?;
        health.enter(Phase::SeeksController);
    }
    Ok(StartedBroker {
        broker,
        handler,
        listeners,
        known_peers,
    })
}

/// A broker that takes part in the metadata's group, but serves no clients yet.
pub(super) struct StartedBroker {
    pub(super) broker: Rc<Broker>,
    pub(super) handler: Rc<Dispatcher>,
    pub(super) listeners: Vec<Listener>,
    /// The last known addresses of the other brokers.
    known_peers: Vec<Address>,
}

impl StartedBroker {
    /// Registers with the cluster if it has a controller, reads its metadata, and opens all partitions.
    pub(super) async fn join(&self, health: &Health) -> Result<(), ServeError> {
        tokio::select! {
            biased;
            joined = self.register_and_open(health) => joined,
            never = leadership::resign_if_a_disk_hangs(&self.broker.shard) => match never {},
        }
    }

    async fn register_and_open(&self, health: &Health) -> Result<(), ServeError> {
        let broker = &self.broker;
        registering::join_cluster(broker, &self.known_peers).await?;
        health.enter(Phase::Starting);
        tokio::select! {
            biased;
            opened = self.open_disks() => opened?,
            never = leadership::avoid_being_controller(&broker.shard) => match never {},
        }
        broker.handle_events(&mut Vec::new());
        broker.mover.resume();
        lost_cluster::check(&broker.recovery).await;
        old_disks::check(&broker.recovery).await;
        Ok(())
    }

    /// The steps of the start that wait for the disks.
    async fn open_disks(&self) -> Result<(), LogDirError> {
        let shard = &self.broker.shard;
        if !shard.hosting.is_unregistered() {
            self.broker.older_copy.conclude().await?;
        }
        clocks::compare(shard.clone()).await;
        open_partitions(shard).await;
        Ok(())
    }
}

/// The address for the brokers' own processes. Nobody uses it if there is no such port.
fn internal_listener(address: Option<Address>) -> ListenerAddress {
    let name = "klamm.peer.listener".to_owned();
    let (host, port) =
        address.map_or_else(Default::default, |address| (address.host, address.port));
    ListenerAddress { name, host, port }
}

/// Connects to the other brokers. Returns their addresses.
fn connect_to_peers(shard: &Rc<Shard>) -> Result<Vec<Address>, ServeError> {
    // The last known addresses, from all records in the log, committed or not.
    let mut known = BTreeMap::new();
    controller::visit_all(shard.metadata(), |record| match record {
        MetadataRecord::RegisterBroker {
            id,
            peer: Some(PeerAddress { host, port }),
            ..
        } => drop(known.insert(id, Address { host, port })),
        // A removed broker no longer votes, so its address is not needed.
        MetadataRecord::UnregisterBroker { id } => drop(known.remove(&id)),
        _ => {}
    })?;
    known.remove(&shard.node_id);
    for (other, address) in &known {
        shard.learn_broker(*other, address.clone());
    }
    tasks::spawn(seeking::seek(shard.clone()));
    Ok(known.into_values().collect())
}

fn net_shared(config: &BrokerConfig, connections_max: usize, meter: Meter) -> NetShared {
    let network = &config.network;
    let connection = ConnectionConfig {
        request_bytes_max: network.request_max_bytes,
        in_flight_max: network.requests_in_flight_max,
        idle_max: network.connections_max_idle.unwrap_or(UNLIMITED),
        receive_max: network.request_receive_timeout.unwrap_or(UNLIMITED),
        login_bytes_max: network.login_max_bytes.clone(),
    };
    NetShared::new(
        connection,
        RequestBudget::new(network.queued_max_request_bytes),
        ReceiveBuffers::new(config.memory.receive_buffer_bytes()),
        UnreadReplies::new(network.queued_max_response_bytes),
        ConnectionQuota::new(ConnectionLimits::of(network), connections_max),
        meter,
    )
}

/// The metadata's log of a new cluster.
fn founding_log(founder: BrokerId) -> FirstLog {
    FirstLog {
        topic_partition: metadata_partition(),
        topic_id: METADATA_TOPIC_ID,
        members: founding_members(founder).encode(),
    }
}

pub(super) fn metadata_partition() -> TopicPartition {
    let topic = TopicName::new(METADATA_TOPIC).expect("the name is legal");
    TopicPartition::new(topic, METADATA_PARTITION)
}

fn founding_members(founder: BrokerId) -> Members {
    Members::of_voters([metadata_replica(founder)])
}

async fn open_metadata(
    opener: &Opener<'_>,
    broker: BrokerId,
    is_founder: bool,
) -> Result<Rc<Partition>, ServeError> {
    let wanted = PartitionToOpen {
        id: metadata_partition(),
        topic_id: METADATA_TOPIC_ID,
        config: Rc::new(controller::metadata_topic_config(
            &opener.config.topic_defaults,
        )),
        replica: metadata_replica(broker),
        holders: Holders::ByNumber,
        members: match is_founder {
            true => founding_members(broker),
            false => Members::default(),
        },
        is_preferred: false,
        unclean_election: None,
        cut: None,
        link: None,
    };
    let mut opened = opener.open(vec![wanted]).await;
    opened.pop().ok_or(ServeError::MetadataPartition)
}

/// Fails if a broker without `klamm.seed.brokers` cannot decide alone: it would wait forever.
fn check_votes_alone(metadata: &Partition, own: BrokerId) -> Result<(), ServeError> {
    let driver = metadata.driver();
    let members = driver.members();
    let mut others = members
        .all_voters()
        .filter(|id| *id != metadata_replica(own));
    match others.next() {
        None => Ok(()),
        Some(_) => Err(ServeError::NoSeeds(metadata.name(members))),
    }
}

async fn expire_delayed(shard: Rc<Shard>) {
    let work = |due: Vec<Rc<dyn klamm_data_plane::purgatory::DelayedRequest>>| {
        shard.net.batch(|| {
            due.into_iter()
                .for_each(klamm_data_plane::purgatory::DelayedRequest::expire)
        });
    };
    shard.purgatory.run(shard.clock, work).await;
}

/// Opens all partitions that the metadata assigns to this broker, and sets aside those of topics that
/// were deleted while it was down.
async fn open_partitions(shard: &Rc<Shard>) {
    let wanted = hosting::missing(shard);
    // Old metadata lacks the newest topics.
    if !shard.hosting.is_unregistered() {
        set_strays_aside(shard, &wanted).await;
    }
    for partition in hosting::open(shard, wanted).await {
        shard.host(partition);
    }
}

/// Renames the partitions of unknown topics, as Kafka does, and warns of other directories that belong
/// to no partition. None is deleted: they may be all that is left of lost data.
async fn set_strays_aside(shard: &Shard, wanted: &[PartitionToOpen]) {
    let known: BTreeSet<_> = wanted
        .iter()
        .map(|wanted| (&wanted.id, wanted.topic_id))
        .collect();
    let strays = || {
        let found = shard.log_dirs.partitions().into_iter();
        found.filter(|(partition, topic_id)| {
            *topic_id != METADATA_TOPIC_ID && !known.contains(&(partition, *topic_id))
        })
    };
    let image = shard.image();
    let unknown = strays().filter(|(_, topic_id)| image.topic_by_id(*topic_id).is_none());
    for (partition, topic_id) in unknown {
        if let Err(error) = shard.log_dirs.set_aside(&partition, topic_id) {
            tracing::error!(%partition, %error, "the directory of a deleted topic cannot be renamed");
        }
        // Brokers wait for this one's votes meanwhile.
        tokio::task::yield_now().await;
    }
    for (partition, topic_id) in strays() {
        tracing::warn!(%partition, %topic_id,
            "a partition directory belongs to no replica of this broker; it is left unchanged");
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use klamm_data_plane::background::Background;
    use klamm_data_plane::log_dirs::Owner;
    use klamm_data_plane::writer::DiskThreads;
    use klamm_replication::ReplicaId;
    use klamm_settings::WriterMode;
    use klamm_storage::{Crash, Disk, MemDisk};

    use super::*;

    /// Opens log directories and the metadata as a start does. Returns who votes on the metadata.
    fn voters(
        disk: &MemDisk,
        log_dirs: [&str; 2],
        cluster: &str,
        is_founder: bool,
    ) -> Result<Vec<ReplicaId>, ServeError> {
        let disk: Arc<dyn Disk> = Arc::new(disk.clone());
        let threads = || Background::start("test", 1).unwrap();
        let (runtime, background) = threads();
        let clock = Clock::start();
        let counters = Arc::new(Counters::default());
        let writer = |_| {
            let unused = DiskThreads {
                writing: threads().1,
                background: threads().1,
            };
            let writer = Writer::new(WriterMode::Inline, clock, unused, counters.clone());
            Rc::new(writer)
        };
        let owner = Owner {
            cluster_id: cluster.to_owned(),
            node_id: BrokerId(1),
        };
        let paths = log_dirs.map(PathBuf::from);
        let writers = paths.iter().map(writer).collect();
        let first_log = is_founder.then(|| founding_log(owner.node_id));
        let dirs = LogDirs::open(&disk, &paths, &owner, writers, first_log.as_ref())?;
        let opener = Opener {
            dirs: &dirs,
            background: &background,
            clock,
            wall: clock.wall(),
            config: &BrokerConfig::of_defaults(),
            counters: &counters,
        };
        let metadata = runtime.block_on(open_metadata(&opener, owner.node_id, is_founder))?;
        let driver = metadata.driver();
        Ok(driver.members().voters.clone())
    }

    /// With its cluster's id but without the metadata, a broker would wait for that cluster forever.
    #[test]
    fn a_crash_while_founding_leaves_a_whole_cluster_or_none() {
        let dirs = ["/first", "/second"];
        let reversed = ["/second", "/first"];
        let own = [metadata_replica(BrokerId(1))];
        let undisturbed = MemDisk::new(1);
        assert_eq!(voters(&undisturbed, dirs, "new", true).unwrap(), own);
        let mut kept = 0;
        let mut discarded = 0;
        for operation in 1..=undisturbed.operations() {
            for crash in [Crash::Kill, Crash::PowerLoss] {
                let disk = MemDisk::new(operation);
                disk.crash_at(operation);
                drop(voters(&disk, dirs, "new", true));
                disk.restart(crash);
                let check = |cluster, is_founder, expected: &[ReplicaId]| {
                    let voters = voters(&disk.fork(), reversed, cluster, is_founder);
                    let case = format!("{cluster}, {crash:?} at {operation}");
                    assert_eq!(voters.expect(&case), expected, "{case}");
                };
                match LogDirs::owner_of(&disk, &dirs.map(PathBuf::from)).unwrap() {
                    Some(_) => {
                        check("new", false, &own);
                        kept += 1;
                    }
                    None => {
                        check("founded by another broker", false, &[]);
                        check("founded again", true, &own);
                        discarded += 1;
                    }
                }
            }
        }
        assert!(kept > 0 && discarded > 0);
    }
}
