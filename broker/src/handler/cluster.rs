//! Brokers with their addresses, and partitions with their leaders, as clients see them. Shared by
//! the handlers that describe the cluster.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::net::IpAddr;
use std::time::Duration;

use klamm_data_plane::entropy;
use klamm_data_plane::peer::{Group, Leader};
use klamm_data_plane::shard::Shard;
use klamm_metadata::{BrokerImage, ListenerAddress, MetadataImage};
use klamm_model::{BrokerId, PartitionIndex, TopicId};
use klamm_protocol::messages::{LeaderIdAndEpoch, NodeEndpoint, text_of};

/// Where a request comes from, which decides the addresses in the response.
#[derive(Clone, Copy)]
pub(crate) struct Origin {
    /// Index of the listener that the client connected to.
    pub(crate) listener: usize,
    pub(crate) client: IpAddr,
}

/// A broker with its address for the listener that the client uses.
pub(crate) struct BrokerAddress {
    pub(crate) id: BrokerId,
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) rack: Option<String>,
}

/// How long responses still name a broker after it was last reached: as long as Kafka does by
/// default (`broker.session.timeout.ms`). librdkafka (2.10 to 2.16 at least) forgets a broker as
/// soon as a Metadata response omits it. If the same response gives that broker's partitions to
/// another leader, librdkafka may lose track of them for a second. So leaders have to change first.
const NAMED_TIME: Duration = Duration::from_secs(9);

/// Whether responses should list a broker: it is reachable, was until recently, or may be running behind a broken
/// network. A client replaces its list of brokers with each response. If an isolated broker listed only itself, its
/// clients could never switch to another broker.
fn is_named(shard: &Shard, broker: BrokerId) -> bool {
    let now = shard.clock.now();
    shard.peers.was_reached(broker, NAMED_TIME, now) || shard.is_presumed_running(broker)
}

/// All brokers that [clients should know](is_named), with their addresses for the client's
/// listener. Brokers without a listener of that name are left out.
pub(crate) fn brokers(shard: &Shard, image: &MetadataImage, origin: Origin) -> Vec<BrokerAddress> {
    let brokers = image.brokers().filter(|broker| is_named(shard, broker.id));
    brokers
        .filter_map(|broker| address_of(shard, broker, origin))
        .collect()
}

/// The registered brokers that [`brokers`] leaves out because they have not been reached for a
/// while.
pub(crate) fn fenced_brokers(
    shard: &Shard,
    image: &MetadataImage,
    origin: Origin,
) -> Vec<BrokerAddress> {
    let brokers = image.brokers().filter(|broker| !is_named(shard, broker.id));
    brokers
        .filter_map(|broker| address_of(shard, broker, origin))
        .collect()
}

/// The broker to which clients should send requests for the controller. Without a controller it is this broker, as
/// in Kafka. Admin tools would otherwise wait for a controller, even with requests that any broker can answer.
pub(crate) fn controller(shard: &Shard) -> BrokerId {
    shard.peers.controller().unwrap_or(shard.node_id)
}

/// The address of one broker; `None` if it is neither reached nor presumed to be running.
pub(crate) fn broker(
    shard: &Shard,
    image: &MetadataImage,
    origin: Origin,
    id: BrokerId,
) -> Option<BrokerAddress> {
    let may_serve = shard.peers.is_alive(id) || shard.is_presumed_running(id);
    let broker = image.broker(id).filter(|_| may_serve)?;
    address_of(shard, broker, origin)
}

/// The address of a broker for this client.
fn address_of(shard: &Shard, broker: &BrokerImage, origin: Origin) -> Option<BrokerAddress> {
    let used = shard.advertised(origin.listener);
    let (host, port) = match &broker.peer {
        _ if origin.listener != shard.internal_listener() => listener_of(broker, used)?,
        Some(port) => (&port.host, port.port),
        // This broker is the only one in its cluster.
        None => (&used.host, used.port),
    };
    Some(BrokerAddress {
        id: broker.id,
        host: shard
            .config()
            .settings
            .host_for_client(host, origin.client)
            .to_owned(),
        port,
        rack: broker.rack.clone(),
    })
}

/// The broker's listener with the name of `used`. If it has both an IPv4 and an IPv6 address under
/// that name, the client gets the kind that it uses already.
fn listener_of<'a>(broker: &'a BrokerImage, used: &ListenerAddress) -> Option<(&'a String, u16)> {
    let is_ipv6 = |host: &str| host.parse().ok().map(|address: IpAddr| address.is_ipv6());
    let named = || {
        let listeners = broker.listeners.iter();
        listeners.filter(|address| address.name == used.name)
    };
    let alike = named().find(|address| is_ipv6(&address.host) == is_ipv6(&used.host));
    let address = alike.or_else(|| named().next())?;
    Some((&address.host, address.port))
}

/// The leader of a partition, if that broker is reached and has not resigned.
pub(crate) fn leader_of(
    shard: &Shard,
    topic_id: TopicId,
    partition: PartitionIndex,
) -> Option<Leader> {
    let group = Group {
        topic_id,
        partition,
    };
    let leader = shard.peers.leader(group)?;
    let is_serving = shard.peers.is_serving(leader.broker, group);
    (is_serving && !shard.peers.has_resigned(group)).then_some(leader)
}

/// A broker that probably leads a partition, or knows its leader, although this one cannot reach it.
///
/// librdkafka keeps asking the broker that it is connected to, however often that says "no leader". Named
/// as the leader, the other broker gets a connection, and corrects the guess with a newer epoch. An
/// isolated broker of Kafka names outdated leaders, too.
pub(crate) fn presumed_leader(
    shard: &Shard,
    topic_id: TopicId,
    partition: PartitionIndex,
) -> Option<BrokerId> {
    let image = shard.image();
    let replicas = image.topic_by_id(topic_id)?.partition(partition)?;
    let last_leader = shard.peers.leader(Group {
        topic_id,
        partition,
    });
    let last_leader = last_leader.map(|leader| leader.broker);
    let mut candidates = last_leader.into_iter().chain(replicas.broker_ids());
    candidates.find(|broker| shard.is_presumed_running(*broker))
}

/// Like [`presumed_leader`], for a coordinator, but picks a random replica for each request.
///
/// A wrong guess is not corrected here: the other broker only says `NOT_COORDINATOR`, and Java's client
/// closes that connection and asks this broker again. With a fixed guess it would never get further.
pub(crate) fn presumed_coordinator(
    shard: &Shard,
    topic_id: TopicId,
    partition: PartitionIndex,
) -> Option<BrokerId> {
    let image = shard.image();
    let replicas = image.topic_by_id(topic_id)?.partition(partition)?;
    let candidates: Vec<_> = replicas
        .broker_ids()
        .filter(|broker| shard.is_presumed_running(*broker))
        .collect();
    if candidates.is_empty() {
        return None;
    }
    let chosen = entropy::seed() % candidates.len() as u64;
    Some(candidates[chosen as usize])
}

/// The leader to name to a client that this broker has refused. Never this broker itself, unless it
/// leads again: it may not know yet who has replaced it.
fn leader_to_ask(shard: &Shard, group: Group) -> Option<Leader> {
    let leader = leader_of(shard, group.topic_id, group.partition)?;
    (leader.broker != shard.node_id || leads(shard, group)).then_some(leader)
}

/// Whether this broker leads a partition and is not handing over.
pub(crate) fn leads(shard: &Shard, group: Group) -> bool {
    shard.hosted(group).is_some_and(|partition| {
        let driver = partition.driver();
        driver.is_leader() && !driver.is_transferring_leadership()
    })
}

/// The leaders of the partitions that a client wrongly requested from this broker (KIP-951). Each
/// broker is listed once.
#[derive(Default)]
pub(crate) struct LeaderHints {
    brokers: BTreeMap<BrokerId, BrokerAddress>,
}

impl LeaderHints {
    /// Adds and returns the partition's leader, if the client can reach that broker.
    pub(crate) fn add(
        &mut self,
        shard: &Shard,
        origin: Origin,
        topic_id: TopicId,
        partition: PartitionIndex,
    ) -> Option<LeaderIdAndEpoch> {
        let group = Group {
            topic_id,
            partition,
        };
        let leader = leader_to_ask(shard, group)?;
        if let Entry::Vacant(place) = self.brokers.entry(leader.broker) {
            place.insert(broker(shard, &shard.image(), origin, leader.broker)?);
        }
        Some(LeaderIdAndEpoch {
            leader_id: leader.broker.0,
            leader_epoch: leader.epoch.0,
        })
    }

    /// The leaders' addresses, sorted by broker id.
    pub(crate) fn into_endpoints(self) -> Vec<NodeEndpoint> {
        if self.brokers.is_empty() {
            return Vec::new();
        }
        let endpoint = |broker: BrokerAddress| NodeEndpoint {
            node_id: broker.id.0,
            host: text_of(&broker.host),
            port: i32::from(broker.port),
            rack: broker.rack.as_deref().map(text_of),
        };
        self.brokers.into_values().map(endpoint).collect()
    }
}
