//! The broker under test: starts it with empty data, waits until it responds, and restarts it.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::process::Signal;

use crate::args::{Args, Target};
use crate::listeners::Listeners;
use crate::places::RunnerPaths;
use crate::ports::Ports;
use crate::process::{Invocation, Output, POLL, Process};
use crate::security::Security;

pub(crate) const START_LIMIT: Duration = Duration::from_secs(60);
const STOP_LIMIT: Duration = Duration::from_secs(60);

/// Settings for both targets. All others have their default values.
const SETTINGS: [(&str, &str); 3] = [
    ("group.initial.rebalance.delay.ms", "0"),
    ("log.cleaner.backoff.ms", "100"),
    ("offsets.topic.num.partitions", "8"),
];

/// Further settings that Apache Kafka needs as a single node.
pub(crate) const KAFKA_SETTINGS: [(&str, &str); 6] = [
    ("process.roles", "broker,controller"),
    ("node.id", "1"),
    ("controller.listener.names", "CONTROLLER"),
    ("offsets.topic.replication.factor", "1"),
    ("transaction.state.log.replication.factor", "1"),
    ("transaction.state.log.min.isr", "1"),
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
    nodes: Vec<Node>,
    data: PathBuf,
    _ports: Ports,
}

struct Node {
    listeners: Listeners,
    start: Invocation,
    log: PathBuf,
    process: Option<Process>,
}

impl Broker {
    /// Starts brokers with an empty data directory in `dir`, and waits until they respond.
    pub(crate) fn start(
        args: &Args,
        places: &RunnerPaths,
        dir: &Path,
        setup: Setup<'_>,
    ) -> Result<Self, String> {
        let data = dir.join("data");
        let security = Security::prepare(args, dir, setup.authorizer)?;
        let mut ports = Ports::default();
        let mut nodes = match (args.target, args.brokers) {
            (Target::Klamm, 1) => {
                let listeners = Listeners::add(&mut ports, security.protocol);
                let start = klamm(places, dir, &data, listeners, &security);
                vec![Node::new(listeners, start, dir.join("broker.log"))]
            }
            (Target::Klamm, count) => klamm_cluster(
                places,
                dir,
                &data,
                count,
                &security,
                setup.proxied,
                &mut ports,
            ),
            (Target::Kafka, _) => {
                let listeners = Listeners::add(&mut ports, security.protocol);
                let start = kafka(places, dir, &data, listeners, &security, ports.add())?;
                vec![Node::new(listeners, start, dir.join("broker.log"))]
            }
        };
        let option = match args.target {
            Target::Klamm => "--set",
            Target::Kafka => "--override",
        };
        for (node, number) in nodes.iter_mut().zip(1_usize..) {
            for setting in setup.settings {
                let setting = setting.replace("{number}", &number.to_string());
                node.start = node.start.clone().arg(option).arg(setting);
            }
        }
        let mut broker = Self {
            target: args.target,
            security,
            nodes,
            data,
            _ports: ports,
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
        created.map_err(|message| format!("{message}\n{}", crate::client::tail(&log)))
    }

    /// The variables that tell a client program where the brokers are, and how to connect.
    pub(crate) fn variables(&self) -> Vec<(&'static str, String)> {
        let listeners = || self.nodes.iter().map(|node| node.listeners);
        let addresses: Vec<_> = listeners().map(Listeners::address).collect();
        let mut variables = vec![
            ("KLAMM_BOOTSTRAP", addresses[0].clone()),
            ("KLAMM_BROKERS", addresses.join(",")),
            (
                "KLAMM_PLAINTEXT",
                self.nodes[0].listeners.plaintext_address(),
            ),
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
        self.nodes[0].listeners.plaintext()
    }

    pub(crate) fn target(&self) -> Target {
        self.target
    }

    pub(crate) fn data(&self) -> &Path {
        &self.data
    }

    /// Kills all brokers with `kill -9`, and restarts them with the same ports and data.
    pub(crate) fn kill_and_restart(&mut self) -> Result<(), String> {
        for node in &mut self.nodes {
            node.process = None; // dropping it is SIGKILL and a wait
        }
        self.launch()
    }

    /// Stops all brokers with SIGTERM, and restarts them with the same ports and data.
    pub(crate) fn stop_and_restart(&mut self) -> Result<(), String> {
        self.stop()?;
        self.launch()
    }

    /// Sends SIGTERM. Fails if the exit code is not 0, or 143 for a JVM.
    pub(crate) fn stop(&mut self) -> Result<(), String> {
        let expected = if self.target == Target::Kafka { 143 } else { 0 };
        self.nodes
            .iter_mut()
            .try_for_each(|node| node.stop(expected))
    }

    /// Stops the Klamm broker with this number, counted from 1.
    pub(crate) fn stop_one(&mut self, number: usize) -> Result<(), String> {
        let node = self.nodes.get_mut(number.wrapping_sub(1));
        node.ok_or("there is no such broker")?.stop(0)
    }

    /// Starts the brokers that are stopped.
    pub(crate) fn launch(&mut self) -> Result<(), String> {
        for node in self.nodes.iter_mut().filter(|node| node.process.is_none()) {
            let process = Process::start(&mut node.start, &node.log, Output::Log)
                .map_err(|error| format!("the broker does not start error={error}"))?;
            node.process = Some(process);
        }
        let count = self.nodes.len();
        self.nodes.iter_mut().try_for_each(|node| {
            let process = node.process.as_mut().expect("it was just started");
            let listeners = node.listeners;
            await_ready(process, || {
                answers(listeners.plaintext(), count) && accepts(listeners.clients())
            })
        })
    }
}

impl Node {
    fn new(listeners: Listeners, start: Invocation, log: PathBuf) -> Self {
        Self {
            listeners,
            start,
            log,
            process: None,
        }
    }

    fn stop(&mut self, expected: i32) -> Result<(), String> {
        let Some(mut process) = self.process.take() else {
            return Ok(());
        };
        if let Some(status) = process.exited() {
            return Err(format!(
                "the broker was gone before it was told to stop {status}"
            ));
        }
        process.signal(Signal::TERM);
        let status = process
            .wait(STOP_LIMIT)
            .ok_or_else(|| format!("the broker still runs {STOP_LIMIT:?} after SIGTERM"))?;
        if status.code() != Some(expected) {
            return Err(format!("the broker stopped with an error {status}"));
        }
        Ok(())
    }
}

/// Waits until a broker responds without TLS and login.
pub(crate) fn await_answers(port: u16, process: &mut Process) -> Result<(), String> {
    await_ready(process, || answers(port, 1))
}

fn await_ready(process: &mut Process, is_ready: impl Fn() -> bool) -> Result<(), String> {
    let deadline = Instant::now() + START_LIMIT;
    while !is_ready() {
        if let Some(status) = process.exited() {
            return Err(format!("the broker ended while starting {status}"));
        }
        if Instant::now() >= deadline {
            return Err(format!("the broker does not answer after {START_LIMIT:?}"));
        }
        std::thread::sleep(POLL);
    }
    Ok(())
}

/// The log directories of a broker below its data directory, as if it had two disks.
fn log_dirs(data: &Path) -> String {
    let disks = ["disk-1", "disk-2"].map(|disk| data.join(disk).display().to_string());
    disks.join(",")
}

/// The settings for both targets, except `listeners`.
fn settings(data: &Path, listeners: Listeners, security: &Security) -> Vec<(String, String)> {
    let mut settings = vec![
        ("advertised.listeners".to_owned(), listeners.advertised()),
        ("log.dirs".to_owned(), log_dirs(data)),
    ];
    settings.extend(SETTINGS.map(|(key, value)| (key.to_owned(), value.to_owned())));
    settings.extend(security.settings());
    settings
}

fn klamm(
    places: &RunnerPaths,
    dir: &Path,
    data: &Path,
    listeners: Listeners,
    security: &Security,
) -> Invocation {
    let mut start = Invocation::new(places.binary.to_string_lossy())
        .args(["serve", "--set"])
        .arg(format!("listeners={}", listeners.bound()))
        .dir(dir);
    for (key, value) in settings(data, listeners, security) {
        start = start.arg("--set").arg(format!("{key}={value}"));
    }
    start
}

/// Starts brokers that form a cluster.
fn klamm_cluster(
    places: &RunnerPaths,
    dir: &Path,
    data: &Path,
    count: usize,
    security: &Security,
    proxied: bool,
    ports: &mut Ports,
) -> Vec<Node> {
    let peers: Vec<_> = (0..count).map(|_| ports.add()).collect();
    let seeds: Vec<_> = peers
        .iter()
        .map(|port| format!("127.0.0.1:{port}"))
        .collect();
    let nodes = peers.iter().enumerate().map(|(number, peer)| {
        let mut listeners = Listeners::add(ports, security.protocol);
        if proxied {
            listeners = listeners.behind_proxy(ports);
        }
        let data = data.join(number.to_string());
        let mut start = klamm(places, dir, &data, listeners, security);
        let settings = [
            format!("klamm.peer.listener=127.0.0.1:{peer}"),
            format!("klamm.seed.brokers={}", seeds.join(",")),
            "klamm.admin.listener=".to_owned(),
            "klamm.http.listeners=".to_owned(),
            "default.replication.factor=3".to_owned(),
        ];
        for setting in settings {
            start = start.arg("--set").arg(setting);
        }
        let log = match number {
            0 => "broker.log".to_owned(),
            _ => format!("broker-{number}.log"),
        };
        Node::new(listeners, start, dir.join(log))
    });
    nodes.collect()
}

/// Writes `server.properties`, and formats the storage.
fn kafka(
    places: &RunnerPaths,
    dir: &Path,
    data: &Path,
    listeners: Listeners,
    security: &Security,
    controller: u16,
) -> Result<Invocation, String> {
    let mut properties = format!(
        "listeners={},CONTROLLER://127.0.0.1:{controller}\n\
         controller.quorum.voters=1@127.0.0.1:{controller}\n",
        listeners.bound()
    );
    for (key, value) in settings(data, listeners, security) {
        properties.push_str(&format!("{key}={value}\n"));
    }
    for (key, value) in KAFKA_SETTINGS {
        properties.push_str(&format!("{key}={value}\n"));
    }
    let config = dir.join("server.properties");
    std::fs::write(&config, properties).map_err(|error| error.to_string())?;
    let start = formatted_kafka(places, &config, &[], &dir.join("broker.log"))?;
    Ok(start.env("JDK_JAVA_OPTIONS", security.java_options()))
}

/// Formats the storage of `config` with these options. Returns the command that starts the broker.
pub(crate) fn formatted_kafka(
    places: &RunnerPaths,
    config: &Path,
    options: &[&str],
    log: &Path,
) -> Result<Invocation, String> {
    let class_path = places.jars("kafka");
    Invocation::java(&class_path, 256, "kafka.tools.StorageTool")
        .args(["format", "-t", "a2xhbW0tY29uZm9ybWFuYw"])
        .args(options)
        .arg("-c")
        .arg(config)
        .run(log, START_LIMIT)?;
    // Without a configuration file, which Kafka's start scripts name, only errors would be logged.
    let start = Invocation::java(&class_path, 512, "kafka.Kafka").env("LOG4J_LEVEL", "INFO");
    Ok(start.arg(config))
}

/// Whether the Metadata response contains this number of brokers. Kafka accepts connections before
/// it has joined its cluster.
fn answers(port: u16, count: usize) -> bool {
    let named = broker_count(port)
        .ok()
        .and_then(|named| usize::try_from(named).ok());
    named.is_some_and(|named| named >= count)
}

/// Whether connections are accepted. A broker opens its listeners one after the other.
fn accepts(port: u16) -> bool {
    TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_ok()
}

fn broker_count(port: u16) -> std::io::Result<i32> {
    /// Metadata version 1 without topics, with correlation id 7 and client id "probe".
    const REQUEST: &[u8] = b"\0\0\0\x13\0\x03\0\x01\0\0\0\x07\0\x05probe\0\0\0\0";
    let limit = Duration::from_secs(5);
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let mut stream = TcpStream::connect_timeout(&address, limit)?;
    stream.set_read_timeout(Some(limit))?;
    stream.write_all(REQUEST)?;
    let mut head = [0; 12]; // size, correlation id, number of brokers
    stream.read_exact(&mut head)?;
    Ok(i32::from_be_bytes([head[8], head[9], head[10], head[11]]))
}
