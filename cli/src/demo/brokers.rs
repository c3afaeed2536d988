//! Runs three brokers as child processes, in a folder that is removed with them.
//!
//! They have their own process groups, so Ctrl-C in a terminal reaches only this process. They
//! always end when this process does.

use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rdkafka::consumer::Consumer as _;
use rdkafka::metadata::{Metadata, MetadataPartition};

use super::ports;
use super::script::Victim;
use crate::clock::{self, Deadline};
use crate::cluster::Cluster;
use crate::error::{CliError, FAILED};
use crate::files;
use crate::interrupt::Interrupt;
use crate::output::note;

pub(super) const BROKERS: usize = 3;
const HOST: &str = "127.0.0.1";
/// Longest time that the brokers may take to start.
const START_LIMIT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Longest wait for metadata. It is short, since nothing else is checked meanwhile.
const METADATA_TIMEOUT: Duration = Duration::from_millis(500);
/// The text that a broker logs when it is ready.
const READY: &str = "is ready";
/// Number of log lines to show if a broker ends unexpectedly.
const LAST_LINES: usize = 5;

/// The running brokers. Dropping this value ends them and removes their folder.
pub(super) struct Brokers {
    program: PathBuf,
    folder: PathBuf,
    keep: bool,
    nodes: Vec<Node>,
}

struct Node {
    name: String,
    port: u16,
    /// Arguments of the broker.
    arguments: Vec<String>,
    /// Number of times the broker was started. Each run has its own log file.
    start_count: u32,
    child: Option<Child>,
}

impl Brokers {
    /// Starts the brokers. `program` is the broker's binary, by default this one.
    pub(super) fn start(program: Option<&Path>, keep: bool) -> Result<Self, CliError> {
        let program = program.map_or_else(std::env::current_exe, |path| Ok(path.to_owned()))?;
        let folder = std::env::temp_dir().join(format!("klamm-demo-{}", std::process::id()));
        files::make_folder(&folder)?;
        let mut brokers = Self {
            program,
            folder,
            keep,
            nodes: Vec::new(),
        };
        brokers.nodes = nodes(&brokers.folder)?;
        for index in 0..BROKERS {
            brokers.run(index)?;
        }
        Ok(brokers)
    }

    fn run(&mut self, index: usize) -> Result<(), CliError> {
        let node = &mut self.nodes[index];
        node.start_count += 1;
        let log = files::create(&node.log(&self.folder))?;
        let mut command = Command::new(&self.program);
        command
            .arg("serve")
            .arg(format!("--with-parent={}", std::process::id()))
            .args(&node.arguments)
            .current_dir(&self.folder)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .process_group(0);
        // Settings in the environment are meant for another broker that the user runs here.
        for (name, _) in std::env::vars_os() {
            if name.to_string_lossy().starts_with("KLAMM_") {
                command.env_remove(name);
            }
        }
        let child = command.spawn().map_err(|error| CliError::File {
            path: self.program.clone(),
            error,
        })?;
        node.child = Some(child);
        Ok(())
    }

    pub(super) fn folder(&self) -> &Path {
        &self.folder
    }

    /// The addresses of the running brokers.
    pub(super) fn bootstrap(&self) -> String {
        let running = self.nodes.iter().filter(|node| node.child.is_some());
        let addresses = running.map(|node| format!("{HOST}:{}", node.port));
        addresses.collect::<Vec<_>>().join(",")
    }

    /// Waits until all brokers are ready.
    ///
    /// # Errors
    /// A broker ended, starting takes too long, or the user pressed Ctrl-C.
    pub(super) fn wait_until_ready(&mut self, interrupt: &Interrupt) -> Result<(), CliError> {
        let deadline = Deadline::after(START_LIMIT);
        while let Some(waiting) = self.nodes.iter().find(|node| !node.is_ready(&self.folder)) {
            if interrupt.is_requested() {
                return Err(CliError::Interrupted("nothing was sent yet".to_owned()));
            }
            if deadline.has_passed() {
                let seconds = START_LIMIT.as_secs();
                return Err(waiting.failed(&self.folder, &format!("not ready after {seconds} s")));
            }
            self.check()?;
            clock::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    /// # Errors
    /// A broker ended unexpectedly.
    pub(super) fn check(&mut self) -> Result<(), CliError> {
        for node in &mut self.nodes {
            let Some(child) = &mut node.child else {
                continue;
            };
            if let Some(status) = child.try_wait()? {
                return Err(node.failed(&self.folder, &format!("it ended unexpectedly, {status}")));
            }
        }
        Ok(())
    }

    /// Kills the leader of the first partition with SIGKILL. `None` if the cluster does not name
    /// the leader right now, and the caller should try again.
    pub(super) fn kill_leader(
        &mut self,
        cluster: &Cluster,
        topic: &str,
    ) -> Result<Option<Victim>, CliError> {
        let Some((port, victim)) = leader(&metadata(cluster, topic)) else {
            return Ok(None);
        };
        let node = self.nodes.iter_mut().find(|node| node.port == port);
        let Some(mut child) = node.and_then(|node| node.child.take()) else {
            return Ok(None);
        };
        child.kill()?;
        child.wait()?;
        Ok(Some(victim))
    }

    /// Restarts the killed broker.
    pub(super) fn start_killed(&mut self) -> Result<(), CliError> {
        let killed = self.nodes.iter().position(|node| node.child.is_none());
        killed.map_or(Ok(()), |index| self.run(index))
    }

    /// Whether all brokers are ready and all replicas are in sync, according to `cluster`.
    pub(super) fn are_in_sync(&self, cluster: &Cluster, topic: &str) -> bool {
        if !self.nodes.iter().all(|node| node.is_ready(&self.folder)) {
            return false;
        }
        let metadata = metadata(cluster, topic);
        let topics = metadata.iter().flat_map(|metadata| metadata.topics());
        let mut partitions = topics.flat_map(|topic| topic.partitions()).peekable();
        let is_in_sync = |partition: &MetadataPartition| {
            partition.leader() >= 0 && partition.isr().len() == BROKERS
        };
        partitions.peek().is_some() && partitions.all(is_in_sync)
    }
}

impl Node {
    fn log(&self, folder: &Path) -> PathBuf {
        folder.join(format!("{}-{}.log", self.name, self.start_count))
    }

    /// Whether the broker has logged that it is ready since it was last started.
    fn is_ready(&self, folder: &Path) -> bool {
        let log = files::read_text(&self.log(folder));
        self.child.is_some() && log.is_ok_and(|text| text.contains(READY))
    }

    fn failed(&self, folder: &Path, why: &str) -> CliError {
        let log = files::read_text(&self.log(folder)).unwrap_or_default();
        let lines: Vec<_> = log.lines().collect();
        let last = &lines[lines.len().saturating_sub(LAST_LINES)..];
        CliError::Part {
            part: self.name.clone(),
            why: format!("{why}; the end of its log:\n{}", last.join("\n")),
            code: FAILED,
        }
    }
}

impl Drop for Brokers {
    fn drop(&mut self) {
        for node in &mut self.nodes {
            if let Some(mut child) = node.child.take() {
                // Both calls fail only if the process has already ended.
                let _ = child.kill();
                let _ = child.wait();
            }
        }
        if self.keep {
            note(&format!("data and logs are in {}", self.folder.display()));
        } else if let Err(error) = files::remove_folder(&self.folder) {
            note(&error.to_string());
        }
    }
}

fn nodes(folder: &Path) -> Result<Vec<Node>, CliError> {
    let ports = ports::free(2 * BROKERS)?;
    let (ports, peers) = ports.split_at(BROKERS);
    let peers: Vec<_> = peers.iter().map(|port| format!("{HOST}:{port}")).collect();
    let seeds = peers.join(",");
    let node = |(number, (port, peer)): (usize, (&u16, &String))| {
        let name = format!("broker-{number}");
        let data = folder.join(&name);
        let settings = [
            ("log.dirs", data.display().to_string()),
            ("listeners", format!("PLAINTEXT://{HOST}:{port}")),
            ("klamm.admin.listener", String::new()),
            ("klamm.http.listeners", String::new()),
            ("klamm.registry.listeners", String::new()),
            ("klamm.peer.listener", peer.clone()),
            ("klamm.seed.brokers", seeds.clone()),
        ];
        let arguments = settings.map(|(name, value)| format!("--set={name}={value}"));
        Node {
            name,
            port: *port,
            arguments: arguments.to_vec(),
            start_count: 0,
            child: None,
        }
    };
    Ok((1..).zip(ports.iter().zip(&peers)).map(node).collect())
}

/// The metadata of a topic; `None` if the cluster does not answer in time.
fn metadata(cluster: &Cluster, topic: &str) -> Option<Metadata> {
    let asked = cluster
        .consumer()
        .fetch_metadata(Some(topic), METADATA_TIMEOUT);
    asked.ok()
}

/// The leader of the first partition, and the port that it listens on.
fn leader(metadata: &Option<Metadata>) -> Option<(u16, Victim)> {
    let metadata = metadata.as_ref()?;
    let partitions = metadata.topics().first()?.partitions();
    let leader = partitions
        .iter()
        .find(|partition| partition.id() == 0)?
        .leader();
    let broker = metadata
        .brokers()
        .iter()
        .find(|broker| broker.id() == leader)?;
    let led = partitions
        .iter()
        .filter(|partition| partition.leader() == leader);
    let mut led: Vec<_> = led.map(|partition| partition.id()).collect();
    led.sort_unstable();
    let victim = Victim {
        name: format!(
            "broker {leader}, which led {} of the partitions,",
            led.len()
        ),
        led,
    };
    Some((u16::try_from(broker.port()).ok()?, victim))
}
