//! Contacts the seed brokers: to find a cluster at the start, and to find the controller whenever
//! it is unknown or unreachable, because addresses can change.

use std::rc::Rc;
use std::time::Duration;

use klamm_data_plane::peer::already_running;
use klamm_data_plane::peer::encryption::Encryption;
use klamm_data_plane::peer::socket::{self, LinkError};
use klamm_data_plane::peer::wire::{Address, Greeting, GreetingAcceptance, Purpose};
use klamm_data_plane::shard::Shard;
use klamm_identity::cluster::Mistrust;
use tokio::task::JoinSet;

use super::ServeError;

/// Pause between two searches while the controller is unknown or unreachable.
const PAUSE_LOST: Duration = Duration::from_millis(200);
/// Pause before the next check whether the controller is reachable.
const PAUSE: Duration = Duration::from_secs(5);

/// Greets every address to which the seed brokers' names resolve now, and returns each response.
pub(super) async fn greet_seeds(
    seeds: &[(String, u16)],
    greeting: &Greeting,
    encryption: &Rc<Encryption>,
) -> Vec<(Address, Result<GreetingAcceptance, LinkError>)> {
    let mut asking = JoinSet::new();
    for (host, port) in seeds {
        let found = match tokio::net::lookup_host((host.as_str(), *port)).await {
            Ok(found) => found,
            Err(error) => {
                tracing::debug!(host, %error, "cannot resolve a seed broker's name");
                continue;
            }
        };
        for address in found {
            let address = Address {
                host: address.ip().to_string(),
                port: address.port(),
            };
            let greeting = greeting.clone();
            let encryption = encryption.clone();
            asking.spawn_local(async move {
                let welcome = socket::connect(&address, &greeting, &encryption).await;
                (address, welcome.map(|(_, welcome)| welcome))
            });
        }
    }
    asking.join_all().await
}

/// Finds a seed broker that refuses this one, or runs with this one's address or a copy of its data, or
/// any known broker that says that this one was removed. Returns the reason with its address. For a broker
/// that has data already.
///
/// Voters that a forced election has given up could elect a controller among themselves, so they must not
/// serve before they have asked the others.
pub(super) async fn refusing_broker(shard: &Rc<Shard>, known: &[Address]) -> Option<ServeError> {
    let config = shard.config();
    let cluster = config.cluster.as_ref()?;
    let greeting = shard.peers.greeting(Purpose::Requests, None);
    let greet = |addresses| greet_seeds(addresses, &greeting, shard.peers.encryption());
    let known = known
        .iter()
        .map(|address| (address.host.clone(), address.port));
    let known: Vec<_> = known
        .filter(|address| !cluster.seeds.contains(address))
        .collect();
    let (mut answers, others) = tokio::join!(biased; greet(&cluster.seeds), greet(&known));
    // Another cluster may have taken over an old address.
    answers.extend(others.into_iter().filter(
        |(_, answer)| matches!(answer, Err(LinkError::Refused(refused)) if refused.is_final()),
    ));
    answers.into_iter().find_map(|(address, answer)| {
        let reported = |reason: &str| format!("{reason} (reported by the broker at {address})");
        let refusal = |reason: &str| ServeError::Registration(reported(reason));
        match answer {
            Err(LinkError::Refused(refused)) if refused.is_final() => {
                Some(ServeError::Removed(reported(&refused.reason)))
            }
            Err(LinkError::Refused(refused)) => Some(refusal(&refused.reason)),
            Err(LinkError::Mistrust(reason @ Mistrust::Cluster)) => {
                Some(refusal(&reason.to_string()))
            }
            Ok(welcome) if shard.peers.is_duplicate(&welcome) => {
                Some(refusal(&already_running(shard.node_id, &welcome.address)))
            }
            Ok(welcome) => {
                let other = welcome.broker.filter(|other| *other != shard.node_id)?;
                let reason = format!(
                    "broker {} already advertises {}: give each broker its own klamm.peer.advertised",
                    other.0, welcome.address
                );
                let own = shard.peers.own();
                let is_taken = welcome.cluster_id == own.cluster_id
                    && own.address.as_ref() == Some(&welcome.address);
                is_taken.then(|| refusal(&reason))
            }
            Err(_) => None,
        }
    })
}

/// Searches for the controller whenever it is lost, as long as the process runs.
pub(super) async fn seek(shard: Rc<Shard>) {
    loop {
        let controller = shard.peers.controller();
        let is_lost = controller.is_none_or(|controller| !shard.peers.is_alive(controller));
        if is_lost {
            search_controller(&shard).await;
        }
        shard
            .peers
            .wait_for_change(if is_lost { PAUSE_LOST } else { PAUSE })
            .await;
    }
}

async fn search_controller(shard: &Rc<Shard>) {
    let config = shard.config();
    let Some(cluster) = &config.cluster else {
        return;
    };
    let greeting = shard.peers.greeting(Purpose::Requests, None);
    let answers = greet_seeds(&cluster.seeds, &greeting, shard.peers.encryption()).await;
    for (_, answer) in answers {
        match answer {
            Ok(welcome) => learn_from(shard, &welcome),
            Err(error) => shard.peers.note_refusal(&error),
        }
    }
}

fn learn_from(shard: &Rc<Shard>, welcome: &GreetingAcceptance) {
    if let Some(broker) = welcome.broker
        && welcome.cluster_id == shard.peers.own().cluster_id
    {
        shard.learn_broker(broker, welcome.address.clone());
        shard.learn_controller(welcome);
    }
}
