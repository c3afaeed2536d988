//! Klamm and Apache Kafka with the same settings: users with passwords, and permissions.

use std::path::Path;

use klamm_test_support::cluster::{Cluster, LISTENER_PROTOCOLS};

use super::users::{self, World};
use crate::args::Target;
use crate::places::RunnerPaths;
use crate::security::{AUTHORIZER, PLAIN};

/// A broker, which is killed when this is dropped.
pub(super) struct Broker {
    /// The port for logins.
    pub(super) port: u16,
    pub(super) cluster: Cluster,
}

/// Settings for both. Those about groups and the controller only make Kafka answer sooner.
const SETTINGS: [(&str, &str); 18] = [
    ("node.id", "1"),
    ("listener.security.protocol.map", LISTENER_PROTOCOLS),
    ("sasl.enabled.mechanisms", "PLAIN"),
    ("authorizer.class.name", AUTHORIZER),
    // Kafka's controller and the test runner's first request connect without a login.
    ("super.users", "User:admin;User:ANONYMOUS"),
    ("delegation.token.secret.key", "of both brokers"),
    ("auto.create.topics.enable", "true"),
    ("offsets.topic.num.partitions", "1"),
    ("offsets.topic.replication.factor", "1"),
    ("share.coordinator.state.topic.num.partitions", "1"),
    ("share.coordinator.state.topic.replication.factor", "1"),
    ("share.coordinator.state.topic.min.isr", "1"),
    ("transaction.state.log.num.partitions", "1"),
    ("log.retention.ms", "-1"),
    ("group.consumer.heartbeat.interval.ms", "5000"),
    ("group.initial.rebalance.delay.ms", "0"),
    ("group.coordinator.append.linger.ms", "0"),
    ("controller.quorum.append.linger.ms", "0"),
];

impl Broker {
    /// Starts a broker with an empty data directory, but does not wait for it.
    pub(super) fn start(
        target: Target,
        world: &World,
        places: &RunnerPaths,
        dir: &Path,
    ) -> Result<Self, String> {
        // At the level INFO, Kafka writes a line for each refusal.
        let mut cluster = Cluster::new(&places.program(target, &["-Dlog4j2.level=WARN"]), dir, 1);
        let plain = cluster.nodes[0].port;
        let port = cluster.ports.add();
        let passwords = users::names().map(|name| format!("user_{name}=\"{name}\""));
        let passwords: Vec<_> = passwords.collect();
        let listeners = format!("PLAINTEXT://127.0.0.1:{plain},SASL_PLAINTEXT://127.0.0.1:{port}");
        cluster.set(&SETTINGS);
        cluster.set(&[
            ("listeners", listeners),
            ("allow.everyone.if.no.acl.found", world.is_open.to_string()),
            (
                "listener.name.sasl_plaintext.plain.sasl.jaas.config",
                format!("{PLAIN} required {};", passwords.join(" ")),
            ),
        ]);
        cluster.format(&[])?;
        cluster.nodes[0].spawn()?;
        Ok(Self { port, cluster })
    }
}
