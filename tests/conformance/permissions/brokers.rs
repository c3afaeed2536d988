//! Klamm and Apache Kafka with the same settings: users with passwords, and permissions.

use std::path::{Path, PathBuf};

use super::users::{self, World};
use crate::args::Target;
use crate::broker::{KAFKA_SETTINGS, await_answers, formatted_kafka};
use crate::client::tail;
use crate::places::RunnerPaths;
use crate::ports::Ports;
use crate::process::{Invocation, Output, Process};
use crate::security::{AUTHORIZER, LISTENER_PROTOCOLS, PLAIN};

/// A running broker, which is killed when this is dropped.
pub(super) struct Broker {
    /// The port for logins.
    pub(super) port: u16,
    plain_port: u16,
    log: PathBuf,
    process: Process,
    _ports: Ports,
}

/// Settings for both. Those about groups and the controller only make Kafka answer sooner.
const SETTINGS: [(&str, &str); 13] = [
    ("listener.security.protocol.map", LISTENER_PROTOCOLS),
    ("sasl.enabled.mechanisms", "PLAIN"),
    ("authorizer.class.name", AUTHORIZER),
    // Kafka's controller and the test runner's first request connect without a login.
    ("super.users", "User:admin;User:ANONYMOUS"),
    ("delegation.token.secret.key", "of both brokers"),
    ("auto.create.topics.enable", "true"),
    ("offsets.topic.num.partitions", "1"),
    ("offsets.topic.replication.factor", "1"),
    ("transaction.state.log.num.partitions", "1"),
    ("log.retention.ms", "-1"),
    ("group.initial.rebalance.delay.ms", "0"),
    ("group.coordinator.append.linger.ms", "0"),
    ("controller.quorum.append.linger.ms", "0"),
];

type Settings = Vec<(&'static str, String)>;

fn settings(world: &World, ports: [u16; 2], data: &Path) -> Settings {
    let [plain, login] = ports;
    let passwords = users::names().map(|name| format!("user_{name}=\"{name}\""));
    let passwords: Vec<_> = passwords.collect();
    let listeners = format!("PLAINTEXT://127.0.0.1:{plain},SASL_PLAINTEXT://127.0.0.1:{login}");
    let own = [
        ("listeners", listeners),
        ("log.dirs", data.display().to_string()),
        ("allow.everyone.if.no.acl.found", world.is_open.to_string()),
        (
            "listener.name.sasl_plaintext.plain.sasl.jaas.config",
            format!("{PLAIN} required {};", passwords.join(" ")),
        ),
    ];
    let shared = SETTINGS.map(|(key, value)| (key, value.to_owned()));
    own.into_iter().chain(shared).collect()
}

impl Broker {
    /// Starts a broker with an empty data directory, but does not wait for it.
    pub(super) fn start(
        target: Target,
        world: &World,
        places: &RunnerPaths,
        dir: &Path,
    ) -> Result<Self, String> {
        std::fs::create_dir_all(dir).map_err(|error| error.to_string())?;
        let mut ports = Ports::default();
        let [plain_port, port] = [(); 2].map(|()| ports.add());
        let log = dir.join("broker.log");
        let settings = settings(world, [plain_port, port], &dir.join("data"));
        let mut start = match target {
            Target::Klamm => klamm(places, dir, settings),
            Target::Kafka => kafka(places, dir, settings, ports.add(), &log)?,
        };
        let process = Process::start(&mut start, &log, Output::Log);
        Ok(Self {
            port,
            plain_port,
            process: process.map_err(|error| format!("the broker does not start error={error}"))?,
            log,
            _ports: ports,
        })
    }

    /// Waits until the broker responds.
    pub(super) fn await_start(&mut self) -> Result<(), String> {
        let ready = await_answers(self.plain_port, &mut self.process);
        ready.map_err(|message| format!("{message}\n{}", tail(&self.log)))
    }
}

fn klamm(places: &RunnerPaths, dir: &Path, settings: Settings) -> Invocation {
    let mut start = Invocation::new(places.binary.to_string_lossy())
        .args(["serve", "--set", "node.id=1"])
        .args(["--set", "klamm.admin.listener="])
        .dir(dir);
    for (key, value) in settings {
        start = start.arg("--set").arg(format!("{key}={value}"));
    }
    start
}

fn kafka(
    places: &RunnerPaths,
    dir: &Path,
    settings: Settings,
    controller: u16,
    log: &Path,
) -> Result<Invocation, String> {
    let controller = format!("127.0.0.1:{controller}");
    let mut properties = format!("controller.quorum.voters=1@{controller}\n");
    for (key, value) in KAFKA_SETTINGS {
        properties.push_str(&format!("{key}={value}\n"));
    }
    for (key, value) in settings {
        let value = match key {
            "listeners" => format!("{value},CONTROLLER://{controller}"),
            _ => value,
        };
        properties.push_str(&format!("{key}={value}\n"));
    }
    let config = dir.join("server.properties");
    std::fs::write(&config, properties).map_err(|error| error.to_string())?;
    let start = formatted_kafka(places, &config, &[], log);
    let start = start.map_err(|message| format!("{message}\n{}", tail(log)))?;
    // By default, Kafka writes a line for each refusal.
    Ok(start.env("LOG4J_LEVEL", "WARN"))
}
