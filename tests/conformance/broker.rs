//! The broker under test: starts it with empty data, waits until it responds, and restarts it.

use std::net::{Ipv4Addr, TcpStream};
use std::path::{Path, PathBuf};

use klamm_test_support::cluster::{Cluster, Node, START_LIMIT};
use klamm_test_support::process::tail;

use crate::args::{Args, Target};
use crate::listeners::Listeners;
use crate::places::{KAFKA_LOGS, RunnerPaths};
use crate::process::Invocation;
use crate::security::Security;

/// Settings for both targets. All others have their default values.
const SETTINGS: [(&str, &str); 3] = [
    ("group.initial.rebalance.delay.ms", "0"),
    ("log.cleaner.backoff.ms", "100"),
    ("offsets.topic.num.partitions", "8"),
];

/// How the brokers of a group differ from the usual ones.
#[derive(Clone, Copy)]
pub(crate) struct Setup<'a> {
    /// Whether they check permissions. Users have them, so this takes a protocol with logins.
    pub(crate) authorizer: bool,
    /// Whether the brokers of a cluster advertise the ports of proxies.
    pub(crate) proxied: bool,
    /// Further settings, each as `name=value`. `{number}` is the broker's number, counted from 1.
    pub(crate) settings: &'a [&'a str],
}

impl Setup<'_> {
    pub(crate) const PLAIN: Self = Self {
        authorizer: false,
        proxied: false,
        settings: &[],
    };
}

/// The broker or cluster under test, with its data. Ports stay the same after a restart.
pub(crate) struct Broker {
    target: Target,
    security: Security,
    cluster: Cluster,
    /// The listeners of each node.
    listeners: Vec<Listeners>,
    data: PathBuf,
}

impl Broker {
    /// Starts brokers with an empty data directory in `dir`, and waits until they respond.
    pub(crate) fn start(
        args: &Args,
        places: &RunnerPaths,
        dir: &Path,
        setup: Setup<'_>,
    ) -> Result<Self, String> {
        let security = Security::prepare(args, dir, setup.authorizer)?;
        let size = match args.target {
            Target::Klamm => args.brokers,
            Target::Kafka => 1,
        };
        let options = security.java_options();
        let options: Vec<_> = options.as_deref().into_iter().chain([KAFKA_LOGS]).collect();
        let mut cluster = Cluster::new(&places.program(args.target, &options), dir, size);
        cluster.set(&SETTINGS);
        cluster.set(&security.settings());
        let mut all_listeners = Vec::new();
        for (node, number) in cluster.nodes.iter_mut().zip(1_usize..) {
            let mut listeners = Listeners::add(node.port, &mut cluster.ports, security.protocol);
            if setup.proxied && size > 1 {
                listeners = listeners.behind_proxy(&mut cluster.ports);
            }
            all_listeners.push(listeners);
            let disks = ["disk-1", "disk-2"].map(|disk| node.data.join(disk).display().to_string());
            let settings = &mut node.settings;
            settings.set("listeners", listeners.bound());
            settings.set("advertised.listeners", listeners.advertised());
            settings.set("log.dirs", disks.join(","));
            for setting in setup.settings {
                let (name, value) = setting.split_once('=').expect("it is `name=value`");
                settings.set(name, value.replace("{number}", &number.to_string()));
            }
        }
        cluster.format(&[])?;
        let mut broker = Self {
            target: args.target,
            security,
            cluster,
            listeners: all_listeners,
            data: dir.join("data"),
        };
        broker.launch()?;
        if broker.security.creates_user() {
            broker.create_user(places, dir)?;
        }
        Ok(broker)
    }

    /// Creates the user of the client programs with Kafka's own tool.
    fn create_user(&self, places: &RunnerPaths, dir: &Path) -> Result<(), String> {
        let log = dir.join("user.log");
        let class_path = places.class_path("kafka-tools", "tools");
        let created = Invocation::java(&class_path, 256, "CreateUser")
            .envs(self.variables())
            .run(&log, START_LIMIT);
        created.map_err(|message| format!("{message}\n{}", tail(&log)))
    }

    /// The variables that tell a client program where the brokers are, and how to connect.
    pub(crate) fn variables(&self) -> Vec<(&'static str, String)> {
        let listeners = || self.listeners.iter().copied();
        let addresses: Vec<_> = listeners().map(Listeners::address).collect();
        let mut variables = vec![
            ("KLAMM_BOOTSTRAP", addresses[0].clone()),
            ("KLAMM_BROKERS", addresses.join(",")),
            ("KLAMM_PLAINTEXT", self.listeners[0].plaintext_address()),
        ];
        let proxies: Vec<_> = listeners().filter_map(Listeners::proxy_address).collect();
        if !proxies.is_empty() {
            variables.push(("KLAMM_PROXIES", proxies.join(",")));
        }
        variables.extend(self.security.variables());
        variables
    }

    /// The port of the first broker, without TLS and login.
    pub(crate) fn plaintext_port(&self) -> u16 {
        self.listeners[0].plaintext()
    }

    pub(crate) fn target(&self) -> Target {
        self.target
    }

    pub(crate) fn data(&self) -> &Path {
        &self.data
    }

    /// Kills all brokers with `kill -9`, and restarts them with the same ports and data.
    pub(crate) fn kill_and_restart(&mut self) -> Result<(), String> {
        self.cluster.nodes.iter_mut().for_each(Node::kill);
        self.launch()
    }

    /// Stops all brokers with SIGTERM, and restarts them with the same ports and data.
    pub(crate) fn stop_and_restart(&mut self) -> Result<(), String> {
        self.stop()?;
        self.launch()
    }

    /// Sends SIGTERM, and fails unless all brokers end cleanly.
    pub(crate) fn stop(&mut self) -> Result<(), String> {
        self.cluster.nodes.iter_mut().try_for_each(Node::stop)
    }

    /// Stops the broker with this number, counted from 1.
    pub(crate) fn stop_one(&mut self, number: usize) -> Result<(), String> {
        let node = self.cluster.nodes.get_mut(number.wrapping_sub(1));
        node.ok_or("there is no such broker")?.stop()
    }

    /// Kills the broker with this number, counted from 1, and restarts it.
    pub(crate) fn kill_one(&mut self, number: usize) -> Result<(), String> {
        let node = self.cluster.nodes.get_mut(number.wrapping_sub(1));
        node.ok_or("there is no such broker")?.kill();
        self.launch()
    }

    /// Starts the brokers that are stopped.
    pub(crate) fn launch(&mut self) -> Result<(), String> {
        self.cluster.start()?;
        // A broker opens its listeners one after the other.
        for (node, listeners) in self.cluster.nodes.iter_mut().zip(&self.listeners) {
            let address = (Ipv4Addr::LOCALHOST, listeners.clients());
            node.wait_until(|| TcpStream::connect(address).is_ok())?;
        }
        Ok(())
    }
}
