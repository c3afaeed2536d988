//! Starts one broker or a cluster on loopback, either of Klamm or of Apache Kafka.
//!
//! [`Cluster::new`] chooses ports, folders and the settings that make the brokers find each other.
//! The caller adds its own settings, and calls [`Cluster::format`] and [`Cluster::start`]. A broker
//! keeps its ports, data and log when it restarts, and is killed when the cluster is dropped.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use crate::ports::Ports;
use crate::process::{POLL, Process, run, supervised, tail};
use crate::settings::{Settings, has_registry};

/// Time limit for a broker to start or to stop.
pub const START_LIMIT: Duration = Duration::from_secs(180);
const STOP_LIMIT: Duration = Duration::from_secs(60);
/// The first brokers are the seeds of Klamm, or the controllers of Kafka.
const FOUNDERS: usize = 3;
/// Kafka requires 16 bytes in URL-safe Base64.
const KAFKA_CLUSTER_ID: &str = "a2xhbW0tY29uZm9ybWFuYw";
/// The security protocol of each listener that tests use.
pub const LISTENER_PROTOCOLS: &str = "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,\
    SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL";

/// The program that a broker runs.
#[derive(Clone)]
pub enum Program {
    /// The path of the binary.
    Klamm(PathBuf),
    /// The options of `java`, including the class path.
    Kafka(Vec<String>),
}

/// Brokers with their ports. Further ports can be reserved in `ports`.
pub struct Cluster {
    pub nodes: Vec<Node>,
    pub ports: Ports,
}

/// One broker, which may be running or not.
pub struct Node {
    pub settings: Settings,
    /// The port of the listener `PLAINTEXT`, unless the caller sets other listeners.
    pub port: u16,
    pub data: PathBuf,
    /// The file with the output of all runs.
    pub log: PathBuf,
    program: Program,
    /// Kafka's listener for the other controllers.
    controller: Option<String>,
    process: Option<Process>,
}

impl Cluster {
    /// Prepares brokers with their files in `dir`. The log of the first one is `broker.log`. Klamm's
    /// admin port and console are off.
    pub fn new(program: &Program, dir: &Path, size: usize) -> Self {
        let mut ports = Ports::default();
        let peers = (0..size).map(|_| format!("127.0.0.1:{}", ports.add()));
        let peers: Vec<_> = peers.collect();
        let nodes = (0..size).map(|index| Node::new(program, dir, index, ports.add(), &peers));
        Self {
            nodes: nodes.collect(),
            ports,
        }
    }

    /// Adds settings to all brokers.
    pub fn set(&mut self, settings: &[(impl AsRef<str>, impl std::fmt::Display)]) {
        for node in &mut self.nodes {
            node.settings.extend(settings);
        }
    }

    /// Creates the files that the first start needs. `options` are for Kafka's storage tool.
    pub fn format(&self, options: &[&str]) -> Result<(), String> {
        // In parallel, because each one starts a JVM.
        std::thread::scope(|scope| {
            let nodes = self.nodes.iter();
            let threads: Vec<_> = nodes
                .map(|node| scope.spawn(|| node.format(options)))
                .collect();
            let mut threads = threads.into_iter();
            threads.try_for_each(|thread| thread.join().expect("it only runs a program"))
        })
    }

    /// Starts the brokers that do not run, and waits until each of them knows all brokers.
    pub fn start(&mut self) -> Result<(), String> {
        self.nodes.iter_mut().try_for_each(Node::spawn)?;
        let size = self.nodes.len();
        self.nodes.iter_mut().try_for_each(|node| {
            let port = node.port;
            // Kafka accepts connections before it has joined its cluster.
            node.wait_until(|| broker_count(port).is_ok_and(|count| count >= size))
        })
    }

    /// Fails if a broker has ended by itself.
    pub fn check(&mut self) -> Result<(), String> {
        self.nodes.iter_mut().try_for_each(Node::check)
    }
}

impl Node {
    fn new(program: &Program, dir: &Path, index: usize, port: u16, peers: &[String]) -> Self {
        let is_alone = peers.len() == 1;
        let founders = &peers[..peers.len().min(FOUNDERS)];
        let mut data = dir.join("data");
        if !is_alone {
            data.push(index.to_string());
        }
        let mut settings = Settings::new(&format!("PLAINTEXT://127.0.0.1:{port}"), &data);
        match program {
            Program::Klamm(binary) => {
                settings.extend(&[("klamm.admin.listener", ""), ("klamm.http.listeners", "")]);
                if has_registry(binary) {
                    settings.set("klamm.registry.listeners", "");
                }
                if !is_alone {
                    settings.join(&peers[index], &founders.join(","));
                }
            }
            Program::Kafka(_) => add_kafka_settings(&mut settings, index, founders),
        }
        let log = match index {
            0 => dir.join("broker.log"),
            _ => dir.join(format!("broker-{index}.log")),
        };
        Self {
            settings,
            port,
            data,
            log,
            program: program.clone(),
            controller: founders.get(index).cloned(),
            process: None,
        }
    }

    fn dir(&self) -> &Path {
        self.log
            .parent()
            .expect("the log is in the cluster's folder")
    }

    fn properties(&self) -> PathBuf {
        self.log.with_extension("properties")
    }

    fn format(&self, options: &[&str]) -> Result<(), String> {
        let failed = |error| format!("{}: {error}", self.dir().display());
        std::fs::create_dir_all(self.dir()).map_err(failed)?;
        let Program::Kafka(java) = &self.program else {
            return Ok(());
        };
        let mut settings = self.settings.clone();
        if let (Some(listeners), Some(own)) = (self.settings.get("listeners"), &self.controller) {
            settings.set("listeners", format!("{listeners},CONTROLLER://{own}"));
        }
        std::fs::write(self.properties(), settings.to_properties()).map_err(failed)?;
        let mut tool = supervised("java");
        tool.args(java).arg("kafka.tools.StorageTool");
        tool.args(["format", "-t", KAFKA_CLUSTER_ID]).args(options);
        tool.arg("-c").arg(self.properties());
        run(tool, &self.log, START_LIMIT).map_err(|message| self.with_log(&message))
    }

    fn command(&self) -> Command {
        let mut command;
        match &self.program {
            Program::Klamm(binary) => {
                command = supervised(binary);
                self.settings.add_to(command.arg("serve"));
            }
            Program::Kafka(java) => {
                command = supervised("java");
                command.args(java).arg("kafka.Kafka").arg(self.properties());
            }
        }
        command.current_dir(self.dir());
        command
    }

    /// Starts the broker unless it runs, and does not wait for it.
    pub fn spawn(&mut self) -> Result<(), String> {
        if self.process.is_none() {
            self.process = Some(Process::logged(self.command(), &self.log)?);
        }
        Ok(())
    }

    /// Waits for a condition that the starting broker makes true.
    pub fn wait_until(&mut self, mut is_ready: impl FnMut() -> bool) -> Result<(), String> {
        let deadline = Instant::now() + START_LIMIT;
        while !is_ready() {
            self.check()?;
            if Instant::now() >= deadline {
                let message = format!("the broker is not ready after {START_LIMIT:?}");
                return Err(self.with_log(&message));
            }
            std::thread::sleep(POLL);
        }
        Ok(())
    }

    /// Fails if the broker has ended by itself.
    pub fn check(&mut self) -> Result<(), String> {
        match self.process.as_mut().and_then(Process::exited) {
            Some(status) => Err(self.with_log(&format!("the broker has ended {status}"))),
            None => Ok(()),
        }
    }

    /// The process ID, if the broker runs.
    pub fn pid(&self) -> Option<u32> {
        self.process.as_ref().map(Process::id)
    }

    /// Kills the broker with SIGKILL, and waits for its end.
    pub fn kill(&mut self) {
        self.process = None;
    }

    /// Stops the broker with SIGTERM, and fails unless it ends cleanly.
    pub fn stop(&mut self) -> Result<(), String> {
        self.check()?;
        let Some(mut process) = self.process.take() else {
            return Ok(());
        };
        let clean = match self.program {
            Program::Klamm(_) => 0,
            Program::Kafka(_) => 143,
        };
        let message = match process.terminate(STOP_LIMIT) {
            Some(status) if status.code() == Some(clean) => return Ok(()),
            Some(status) => format!("the broker stopped with an error {status}"),
            None => format!("the broker still runs {STOP_LIMIT:?} after SIGTERM"),
        };
        Err(self.with_log(&message))
    }

    fn with_log(&self, message: &str) -> String {
        format!("{message} log={}\n{}", self.log.display(), tail(&self.log))
    }
}

fn add_kafka_settings(settings: &mut Settings, index: usize, founders: &[String]) {
    let voters = (1..).zip(founders).map(|(id, at)| format!("{id}@{at}"));
    let is_founder = index < founders.len();
    let roles = if is_founder {
        "broker,controller"
    } else {
        "broker"
    };
    settings.set("process.roles", roles);
    settings.set("node.id", index + 1);
    settings.set(
        "controller.quorum.voters",
        voters.collect::<Vec<_>>().join(","),
    );
    settings.set("controller.listener.names", "CONTROLLER");
    settings.set("listener.security.protocol.map", LISTENER_PROTOCOLS);
    if founders.len() == 1 {
        settings.extend(&[
            ("offsets.topic.replication.factor", 1),
            ("transaction.state.log.replication.factor", 1),
            ("transaction.state.log.min.isr", 1),
            ("share.coordinator.state.topic.replication.factor", 1),
            ("share.coordinator.state.topic.min.isr", 1),
        ]);
    }
}

/// The number of brokers in a Metadata response from a port without TLS and login.
fn broker_count(port: u16) -> std::io::Result<usize> {
    /// Metadata version 1 without topics, with correlation id 7 and client id "probe".
    const REQUEST: &[u8] = b"\0\0\0\x13\0\x03\0\x01\0\0\0\x07\0\x05probe\0\0\0\0";
    let limit = Duration::from_secs(5);
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let mut stream = TcpStream::connect_timeout(&address, limit)?;
    stream.set_read_timeout(Some(limit))?;
    stream.write_all(REQUEST)?;
    let mut head = [0; 12]; // size, correlation id, number of brokers
    stream.read_exact(&mut head)?;
    Ok(u32::from_be_bytes([head[8], head[9], head[10], head[11]]) as usize)
}
