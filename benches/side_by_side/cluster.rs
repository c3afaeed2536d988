//! The measured brokers: one, or a cluster of three with a replica of each partition on every broker.
//! Further brokers are not founders (Klamm) or controllers (Kafka).

use std::path::Path;

use klamm_test_support::cluster::Node;
use rdkafka::ClientConfig;

use crate::contestant::{Contestant, PARTITIONS, Setting};
use crate::watcher::Watcher;

pub(crate) const BROKERS: usize = 3;
/// Kafka's default heap size, and half of it, so that three heaps fit into the memory.
const HEAP_MIB: u32 = 1_024;
const SHARED_HEAP_MIB: u32 = 512;
/// Klamm's default limit is half of the file limit, which would be less than `idle` needs here.
/// Kafka has no limit.
const PARTITIONS_MAX: u32 = 4_000;

/// Running servers: their addresses for clients, and their processes for measurements.
pub(crate) trait Brokers {
    /// The addresses of all brokers as `host:port`, separated by commas.
    fn addresses(&self) -> String;
    /// The process IDs of all brokers.
    fn pids(&self) -> Vec<u32>;
    /// The configuration of a client that connects to the brokers.
    fn client(&self) -> ClientConfig;
}

/// Brokers of one contestant; they end when this is dropped.
pub(crate) struct Cluster {
    brokers: klamm_test_support::cluster::Cluster,
    /// The properties that clients need besides the addresses.
    pub(crate) security: ClientConfig,
}

impl Cluster {
    /// Prepares one broker with an empty data folder, and does not start it.
    pub(crate) fn single(contestant: Contestant, setting: &Setting) -> Result<Self, String> {
        let Some(tls) = setting.tls() else {
            return Self::single_with(contestant, setting, "PLAINTEXT", &[]);
        };
        let mut cluster = Self::single_with(contestant, setting, "SSL", &tls.of_broker())?;
        tls.configure(&mut cluster.security);
        Ok(cluster)
    }

    /// Like [`single`](Self::single), with the protocol of the clients' listener and further settings.
    pub(crate) fn single_with(
        contestant: Contestant,
        setting: &Setting,
        protocol: &str,
        settings: &[(&str, &str)],
    ) -> Result<Self, String> {
        let mut cluster = Self::new(contestant, setting, 1)?;
        let listener = format!("{protocol}://{}", cluster.address());
        cluster.brokers.set(&[("listeners", listener)]);
        if contestant == Contestant::Kafka {
            cluster
                .brokers
                .set(&[("inter.broker.listener.name", protocol)]);
        }
        cluster.brokers.set(settings);
        cluster.brokers.format(&[])?;
        Ok(cluster)
    }

    /// Starts three brokers with empty data folders, and waits until clients see all of them.
    pub(crate) fn start(contestant: Contestant, setting: &Setting) -> Result<Self, String> {
        Self::start_with(contestant, setting, BROKERS, &[])
    }

    /// Like [`start`](Self::start), with the number of brokers and further settings for Klamm.
    pub(crate) fn start_with(
        contestant: Contestant,
        setting: &Setting,
        brokers: usize,
        klamm_settings: &[(&str, &str)],
    ) -> Result<Self, String> {
        let mut cluster = Self::new(contestant, setting, brokers)?;
        if contestant == Contestant::Klamm {
            cluster
                .brokers
                .set(&[("klamm.partitions.max", PARTITIONS_MAX)]);
            cluster.brokers.set(klamm_settings);
        }
        cluster.brokers.format(&[])?;
        cluster.brokers.start()?;
        Ok(cluster)
    }

    /// Like [`start`](Self::start), with TLS for [clients](Brokers::client) and between the brokers.
    pub(crate) fn start_encrypted(
        contestant: Contestant,
        setting: &Setting,
    ) -> Result<Self, String> {
        let tls = setting.tls().ok_or("this needs --tls")?;
        let mut cluster = Self::new(contestant, setting, BROKERS)?;
        let brokers = &mut cluster.brokers;
        let mut encrypted = Vec::new();
        for node in &mut brokers.nodes {
            let own = format!("127.0.0.1:{}", brokers.ports.add());
            // The first listener shows when the cluster has started.
            let listeners = format!("PLAINTEXT://{},SSL://{own}", address(node));
            node.settings.set("listeners", listeners);
            encrypted.push(own);
        }
        brokers.set(&tls.of_broker());
        brokers.set(&[match contestant {
            Contestant::Klamm => ("klamm.cluster.secret", "5f1d0c9e7b3a48260d9e4c1b7a6f3285"),
            Contestant::Kafka => ("inter.broker.listener.name", "SSL"),
        }]);
        brokers.format(&[])?;
        brokers.start()?;
        tls.configure(&mut cluster.security);
        cluster
            .security
            .set("bootstrap.servers", encrypted.join(","));
        Ok(cluster)
    }

    fn new(contestant: Contestant, setting: &Setting, size: usize) -> Result<Self, String> {
        let (kind, heap_mib) = match size {
            1 => ("run", HEAP_MIB),
            _ => ("cluster", SHARED_HEAP_MIB),
        };
        let home = setting.folder().join(format!("{kind}-{contestant:?}"));
        if home.exists() {
            let removed = std::fs::remove_dir_all(&home);
            removed.map_err(|error| format!("{}: {error}", home.display()))?;
        }
        let program = setting.program(contestant, heap_mib);
        let mut brokers = klamm_test_support::cluster::Cluster::new(&program, &home, size);
        brokers.set(&[("num.partitions", PARTITIONS)]);
        if contestant == Contestant::Klamm {
            // These ports are on by default, so they belong to what is measured. Earlier releases lack the last one.
            for node in &mut brokers.nodes {
                for name in [
                    "klamm.admin.listener",
                    "klamm.http.listeners",
                    "klamm.registry.listeners",
                ] {
                    if node.settings.get(name).is_some() {
                        node.settings
                            .set(name, format!("127.0.0.1:{}", brokers.ports.add()));
                    }
                }
            }
        }
        let security = ClientConfig::new();
        Ok(Self { brokers, security })
    }

    /// Starts the broker of a node, and does not wait for it.
    pub(crate) fn run(&mut self, node: usize) -> Result<(), String> {
        self.brokers.nodes[node].spawn()
    }

    /// Kills the broker of a node like `kill -9`.
    pub(crate) fn kill(&mut self, node: usize) {
        self.brokers.nodes[node].kill();
    }

    /// Stops the broker of a node cleanly, starts it again, and waits until it responds.
    pub(crate) fn restart(&mut self, node: usize) -> Result<(), String> {
        self.brokers.nodes[node].stop()?;
        self.run(node)?;
        self.wait_until_it_answers(node)
    }

    /// Waits until a node's broker responds.
    pub(crate) fn wait_until_it_answers(&mut self, node: usize) -> Result<(), String> {
        let itself = Watcher::new(&address(&self.brokers.nodes[node]))?;
        self.brokers.nodes[node].wait_until(|| !itself.brokers().is_empty())
    }

    /// Returns an error if a broker has ended by itself.
    pub(crate) fn check(&mut self) -> Result<(), String> {
        self.brokers.check()
    }

    /// Creates a client that requests metadata from the running brokers.
    pub(crate) fn watcher(&self) -> Result<Watcher, String> {
        Watcher::new(&self.addresses())
    }

    /// The node whose broker listens on this port.
    pub(crate) fn node_at(&self, port: u16) -> Option<usize> {
        self.brokers.nodes.iter().position(|node| node.port == port)
    }

    /// The port of a node's broker.
    pub(crate) fn port_of(&self, node: usize) -> u16 {
        self.brokers.nodes[node].port
    }

    /// The address of the first broker.
    pub(crate) fn address(&self) -> String {
        address(&self.brokers.nodes[0])
    }

    /// The process ID of the first broker.
    pub(crate) fn pid(&self) -> u32 {
        self.brokers.nodes[0].pid().expect("it was started")
    }

    /// The data folder of the first broker.
    pub(crate) fn data(&self) -> &Path {
        &self.brokers.nodes[0].data
    }

    /// The value of a setting that the first broker was given.
    pub(crate) fn setting(&self, name: &str) -> &str {
        self.brokers.nodes[0].settings.get(name).expect("it is set")
    }
}

fn address(node: &Node) -> String {
    format!("127.0.0.1:{}", node.port)
}

impl Brokers for Cluster {
    fn addresses(&self) -> String {
        let running = self
            .brokers
            .nodes
            .iter()
            .filter(|node| node.pid().is_some());
        running.map(address).collect::<Vec<_>>().join(",")
    }

    fn pids(&self) -> Vec<u32> {
        self.brokers.nodes.iter().filter_map(Node::pid).collect()
    }

    fn client(&self) -> ClientConfig {
        let mut client = self.security.clone();
        if client.get("bootstrap.servers").is_none() {
            client.set("bootstrap.servers", self.addresses());
        }
        client
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        // A clean stop writes a large log to the disk now, and not during the next measurement. If it
        // fails, the broker is killed, as those of a cluster always are.
        if let [single] = &mut self.brokers.nodes[..] {
            let _ = single.stop();
        }
    }
}
