//! Forms one cluster of the brokers that Kafka's settings describe, unless `klamm.seed.brokers` is given.
//!
//! Kafka's controllers become the seeds, and the controller's listener becomes the peer listener. Settings that describe
//! a cluster in another way are refused: each broker would found its own, and look healthy.

use klamm_metadata::Configs;

use crate::listeners::{Endpoint, host_and_port};
use crate::resolve::{is_loopback, machine_name};
use crate::source::entries;

const SEEDS: &str = "klamm.seed.brokers";
const VOTERS: &str = "controller.quorum.voters";
const BOOTSTRAP_SERVERS: &str = "controller.quorum.bootstrap.servers";

const REMEDY: &str = "give each broker process.roles=broker,controller and a controller listener, and list them all \
    in controller.quorum.voters; for a single broker, set klamm.seed.brokers (KLAMM_SEED_BROKERS) to an empty value";

/// Why Kafka's settings do not describe a cluster of Klamm.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QuorumError {
    /// `process.roles` is `controller`.
    #[error("Klamm has no nodes that are only controllers: remove this one, {REMEDY}")]
    OnlyController,
    /// `process.roles` is `broker`.
    #[error("Klamm has no separate controllers that this broker could join: {REMEDY}")]
    OnlyBroker,
    /// The broker seems to be one of several, which this setting does not list.
    #[error("this broker may be one of several, and cannot find the others through {0}: {REMEDY}")]
    UnknownMembers(&'static str),
    /// An entry of the voters is malformed.
    #[error("an entry of controller.quorum.voters must look like 1@host:9093 value={0}")]
    Voter(String),
    /// The voters lack this broker.
    #[error("controller.quorum.voters lacks this broker, add it node.id={0}")]
    NoVoter(i32),
    /// No listener is for controllers.
    #[error(
        "brokers connect to each other's controller listener: name one of listeners in controller.listener.names"
    )]
    NoListener,
}

struct Controller<'a> {
    /// Bootstrap servers have none.
    id: Option<i32>,
    address: &'a str,
}

impl Controller<'_> {
    fn is_on_loopback(&self) -> bool {
        host_and_port(self.address).is_some_and(|(host, _)| is_loopback(host))
    }
}

/// The settings of Klamm that follow from those of Kafka. They apply unless they are given.
pub(crate) fn derived_settings(given: &Configs, is_in_image: bool) -> Result<Configs, QuorumError> {
    if given.contains_key(SEEDS) {
        return Ok(Configs::new());
    }
    let controllers = controllers(given)?;
    check_membership(given, &controllers, is_in_image)?;
    if controllers.len() <= 1 {
        return Ok(Configs::new());
    }
    let seeds: Vec<_> = controllers
        .iter()
        .map(|controller| controller.address)
        .collect();
    let listener = controller_endpoint(given, "listeners").ok_or(QuorumError::NoListener)?;
    let own = controllers
        .iter()
        .find(|controller| controller.id.is_some() && controller.id == node_id(given))
        // In some files, each broker lists itself as localhost, where the others would not find it.
        .filter(|own| !own.is_on_loopback() || controllers.iter().all(Controller::is_on_loopback));
    let advertised = own.map_or_else(
        || advertised_address(given, &listener),
        |own| own.address.to_owned(),
    );
    let is_open = !given.contains_key("klamm.cluster.secret")
        && !is_secured_between_brokers(given, &listener);
    let security = if is_open { "open" } else { "require" };
    Ok(Configs::from([
        (SEEDS.to_owned(), seeds.join(",")),
        ("klamm.peer.listener".to_owned(), listener.address()),
        ("klamm.peer.advertised".to_owned(), advertised),
        ("klamm.peer.security".to_owned(), security.to_owned()),
    ]))
}

fn controllers(given: &Configs) -> Result<Vec<Controller<'_>>, QuorumError> {
    if entries(given, VOTERS).next().is_none() {
        return Ok(entries(given, BOOTSTRAP_SERVERS)
            .map(|address| Controller { id: None, address })
            .collect());
    }
    entries(given, VOTERS)
        .map(|entry| parse_voter(entry).ok_or_else(|| QuorumError::Voter(entry.to_owned())))
        .collect()
}

fn parse_voter(entry: &str) -> Option<Controller<'_>> {
    let (id, address) = entry.split_once('@')?;
    host_and_port(address)?;
    Some(Controller {
        id: Some(id.parse().ok()?),
        address,
    })
}

fn check_membership(
    given: &Configs,
    controllers: &[Controller<'_>],
    is_in_image: bool,
) -> Result<(), QuorumError> {
    match entries(given, "process.roles").collect::<Vec<_>>()[..] {
        ["controller"] => return Err(QuorumError::OnlyController),
        ["broker"] if !controllers.is_empty() => return Err(QuorumError::OnlyBroker),
        _ => {}
    }
    let voters: Vec<_> = controllers
        .iter()
        .filter_map(|controller| controller.id)
        .collect();
    if let Some(id) = node_id(given)
        && !voters.is_empty()
        && !voters.contains(&id)
    {
        return Err(QuorumError::NoVoter(id));
    }
    let meeting_point = match controllers {
        [] if entries(given, "zookeeper.connect").next().is_some() => "zookeeper.connect",
        [Controller { id: None, .. }] => BOOTSTRAP_SERVERS,
        _ => return Ok(()),
    };
    // Neither says how many brokers there are.
    let has_replicas = given.iter().any(|(name, value)| {
        name.ends_with(".replication.factor")
            && value.trim().parse().is_ok_and(|factor: i32| factor > 1)
    });
    // With ZooKeeper, several brokers may all be without an id. A single one has to lower this default of 3.
    // Outside the image, earlier versions have promised that such a file starts.
    let may_be_several = is_in_image
        && controllers.is_empty()
        && !given.contains_key("offsets.topic.replication.factor");
    match has_replicas || may_be_several || node_id(given).is_some_and(|id| id > 1) {
        true => Err(QuorumError::UnknownMembers(meeting_point)),
        false => Ok(()),
    }
}

fn advertised_address(given: &Configs, listener: &Endpoint) -> String {
    let mut advertised =
        controller_endpoint(given, "advertised.listeners").unwrap_or_else(|| listener.clone());
    if matches!(advertised.host.as_str(), "" | "0.0.0.0" | "::") {
        advertised.host = machine_name();
    }
    advertised.address()
}

/// The peer listener carries both metadata and records, so it may be open only if Kafka has both open.
fn is_secured_between_brokers(given: &Configs, controller: &Endpoint) -> bool {
    let is_secured = |listener: &str| {
        let pairs = entries(given, "listener.security.protocol.map")
            .filter_map(|pair| pair.split_once(':'));
        let mapped = pairs
            .filter(|(name, _)| name.trim().eq_ignore_ascii_case(listener))
            .last();
        let protocol = mapped
            .map_or(listener, |(_, protocol)| protocol)
            .to_ascii_uppercase();
        protocol.contains("SSL") || protocol.contains("SASL")
    };
    let mut for_replicas = entries(given, "inter.broker.listener.name")
        .chain(entries(given, "security.inter.broker.protocol"));
    is_secured(&controller.name) || is_secured(for_replicas.next().unwrap_or("PLAINTEXT"))
}

fn controller_endpoint(given: &Configs, setting: &str) -> Option<Endpoint> {
    let name = entries(given, "controller.listener.names").next()?;
    entries(given, setting)
        .filter_map(Endpoint::parse)
        .find(|endpoint| endpoint.name.eq_ignore_ascii_case(name))
}

fn node_id(given: &Configs) -> Option<i32> {
    let text = given.get("node.id").or_else(|| given.get("broker.id"))?;
    text.trim().parse().ok().filter(|id| *id >= 0)
}
