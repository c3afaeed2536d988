//! A broker with an archive in a bucket, and functions that run commands against it.

use std::process::Command;
use std::time::{Duration, Instant};

use klamm_test_support::cluster::{Cluster, Program};
use klamm_test_support::s3_server::S3Server;
use klamm_test_support::{release_binary, root};
use serde_json::Value;

/// A broker and its store. When dropped, their processes end, but their folder stays.
pub(crate) struct World {
    pub(crate) store: S3Server,
    broker: Cluster,
    address: String,
    admin: String,
}

/// Time limit for anything that a measurement waits for.
const PATIENCE: Duration = Duration::from_secs(120);

impl World {
    /// Starts an empty store and an empty broker, which archives at this interval.
    pub(crate) fn start(interval_seconds: u64) -> Result<Self, String> {
        let folder = root().join("target/bench/archive");
        let _ = std::fs::remove_dir_all(&folder);
        let bucket = folder.join("store");
        std::fs::create_dir_all(&bucket).map_err(|error| error.to_string())?;
        let store = S3Server::start(&bucket, &[]);
        give_way(&store)?;
        let mut broker = Cluster::new(&Program::Klamm(release_binary()), &folder, 1);
        let admin = format!("127.0.0.1:{}", broker.ports.add());
        broker.set(&store.settings());
        broker.set(&[
            ("klamm.admin.listener", &*admin),
            (
                "klamm.archive.interval.ms",
                &format!("{interval_seconds}000"),
            ),
            ("log.retention.check.interval.ms", "1000"),
            ("log.initial.task.delay.ms", "0"),
            ("log.segment.delete.delay.ms", "0"),
        ]);
        broker.start()?;
        Ok(Self {
            address: format!("127.0.0.1:{}", broker.nodes[0].port),
            store,
            broker,
            admin,
        })
    }

    /// Starts the killed store again.
    pub(crate) fn restart_store(&mut self) -> Result<(), String> {
        self.store.restart();
        give_way(&self.store)
    }

    /// Kills the broker and starts a new one with an empty disk.
    pub(crate) fn lose_the_disk(&mut self) -> Result<(), String> {
        let node = &mut self.broker.nodes[0];
        node.kill();
        std::fs::remove_dir_all(&node.data).map_err(|error| error.to_string())?;
        self.broker.start()
    }

    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    /// Runs `klamm` with these arguments, which must succeed, and returns its output.
    pub(crate) fn klamm(&self, words: &[&str]) -> Result<String, String> {
        run(&mut self.command(words))
    }

    pub(crate) fn command(&self, words: &[&str]) -> Command {
        let mut command = Command::new(release_binary());
        command.args(words).env("KLAMM_BOOTSTRAP", &self.address);
        command.env("KLAMM_ADMIN", &self.admin);
        command
    }

    /// Runs `klamm bench` on a topic and returns its results.
    pub(crate) fn bench(&self, topic: &str, words: &[&str]) -> Result<Value, String> {
        let all = [&["bench", "--topic", topic, "--output", "json"], words].concat();
        let printed = self.klamm(&all)?;
        parse(printed.lines().next_back().unwrap_or_default())
    }

    /// Returns the archive status of a topic's partitions.
    pub(crate) fn partitions(&self, topic: &str) -> Result<Vec<Value>, String> {
        let status = parse(&self.klamm(&["tier", "status", "--output", "json"])?)?;
        let all = status["partitions"].as_array().into_iter().flatten();
        Ok(all
            .filter(|partition| partition["topic"] == topic)
            .cloned()
            .collect())
    }

    /// Number of bytes of a topic that are not archived yet.
    pub(crate) fn backlog(&self, topic: &str) -> Result<u64, String> {
        let partitions = self.partitions(topic)?;
        let behind = partitions
            .iter()
            .filter(|partition| partition["log"]["end"] != partition["log_end"]);
        let backlogs =
            behind.map(|partition| partition["log"]["backlog_bytes"].as_u64().unwrap_or(0));
        Ok(backlogs.sum())
    }

    pub(crate) fn eventually<T>(
        &self,
        what: &str,
        look: impl Fn(&Self) -> Option<T>,
    ) -> Result<T, String> {
        let started = Instant::now();
        while started.elapsed() < PATIENCE {
            if let Some(found) = look(self) {
                return Ok(found);
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        Err(format!("not within {} s: {what}", PATIENCE.as_secs()))
    }
}

/// Gives all threads of the store the lowest priority, because a real store would use another
/// machine.
fn give_way(store: &S3Server) -> Result<(), String> {
    let threads = std::fs::read_dir(format!("/proc/{}/task", store.id()));
    let threads = threads.map_err(|error| error.to_string())?;
    let mut renice = Command::new("renice");
    renice.args(["-n", "19", "-p"]);
    renice.args(
        threads
            .map_while(Result::ok)
            .map(|thread| thread.file_name()),
    );
    run(&mut renice).map(drop)
}

pub(crate) fn run(command: &mut Command) -> Result<String, String> {
    let output = command
        .output()
        .map_err(|error| format!("{command:?}: {error}"))?;
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        false => {
            let errors = String::from_utf8_lossy(&output.stderr);
            Err(format!("{command:?}: {}", errors.trim()))
        }
    }
}

pub(crate) fn parse(text: &str) -> Result<Value, String> {
    serde_json::from_str(text).map_err(|error| format!("{error}: {text}"))
}

/// Returns a percentile of the time until acknowledgement, in milliseconds.
pub(crate) fn acknowledged(result: &Value, percent: &str) -> f64 {
    let latencies = &result["latency_ms"]["due_to_acknowledged"];
    latencies[percent].as_f64().unwrap_or(f64::NAN)
}
