//! The lines in which a starting broker tells its operator where it listens and whether it is ready.

use std::net::SocketAddr;

use klamm_data_plane::shard::Shard;
use klamm_data_plane::shard::lost_cluster::Obstacle;
use klamm_metadata::record::ListenerAddress;

/// Logs the addresses of the broker and its log directories. `bound` is in the order of the shard's
/// listeners.
pub(crate) fn announce_addresses(shard: &Shard, bound: &[SocketAddr]) {
    for (advertised, bound) in shard.listeners().iter().zip(bound) {
        tracing::info!("listening: {}", listening(advertised, *bound));
    }
    for path in &shard.config().identity.log_dirs {
        tracing::info!("data: {}", path.display());
    }
}

/// Logs why clients have to wait, and what to do.
pub(crate) fn announce_obstacle(shard: &Shard, obstacle: &Obstacle) {
    match obstacle {
        Obstacle::Found(_) => tracing::warn!(
            "klamm {} is ready for `klamm recover`: {obstacle}, and this cluster is new. Clients have to wait until \
             `klamm recover` restores the topics, or `klamm recover --start-fresh` starts without them",
            env!("CARGO_PKG_VERSION"),
        ),
        Obstacle::NewerArchive(_) => {
            tracing::error!(
                "clients have to wait, because {obstacle}: {}",
                obstacle.advice()
            );
        }
        Obstacle::Unknown(_) => tracing::warn!(
            "clients have to wait: this cluster is new, and {obstacle}. `klamm recover \
             --start-fresh` starts without the archive; broker {} keeps trying",
            shard.node_id.0,
        ),
    }
}

/// Logs that the broker is ready, and how to stop it.
pub(crate) fn announce(shard: &Shard) {
    let image = shard.image();
    let config = shard.config();
    tracing::info!(
        "klamm {} is ready: broker {} of cluster {}, {} topics; stop it with Ctrl-C or SIGTERM",
        env!("CARGO_PKG_VERSION"),
        shard.node_id.0,
        image.cluster_id().unwrap_or_default(),
        image.topic_count(),
    );
    for warning in config.warnings() {
        tracing::warn!("{warning}");
    }
}

/// Formats the address of a listener. The advertised address is added only if it differs.
fn listening(advertised: &ListenerAddress, bound: SocketAddr) -> String {
    let ListenerAddress { name, host, port } = advertised;
    let ip = bound.ip().to_string();
    match *host == ip && *port == bound.port() {
        true => format!("{name}://{bound}"),
        false => format!("{name}://{bound}, advertised as {host}:{port}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advertised_address_is_shown_only_if_it_differs_from_the_bound_one() {
        let check = |bound: &str, host: &str, port, expected: &str| {
            let advertised = ListenerAddress {
                name: "OUT".to_owned(),
                host: host.to_owned(),
                port,
            };
            let bound = bound.parse().unwrap();
            assert_eq!(listening(&advertised, bound), expected);
        };
        check("127.0.0.1:9092", "127.0.0.1", 9092, "OUT://127.0.0.1:9092");
        check("[::1]:9092", "::1", 9092, "OUT://[::1]:9092");
        check(
            "0.0.0.0:9092",
            "broker.example",
            1234,
            "OUT://0.0.0.0:9092, advertised as broker.example:1234",
        );
        check(
            "127.0.0.1:9092",
            "127.0.0.1",
            9093,
            "OUT://127.0.0.1:9092, advertised as 127.0.0.1:9093",
        );
    }
}
