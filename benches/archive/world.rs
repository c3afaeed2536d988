//! A broker with an archive in a bucket, and functions that run commands against it.

use std::fs::File;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;

use klamm_test_support::s3_server::S3Server;

/// See the [module](self). When dropped, its processes end, but its folder stays.
pub(crate) struct World {
    folder: PathBuf,
    pub(crate) store: S3Server,
    broker: Child,
    address: String,
    admin: String,
}

/// Time limit for starting a broker and for similar operations.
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
        let (address, admin) = (free_address(), free_address());
        let broker = spawn(
            &folder,
            "data",
            (&address, &admin),
            &store,
            interval_seconds,
        )?;
        let world = Self {
            folder,
            store,
            broker,
            address,
            admin,
        };
        world.eventually("the broker serves", |world| {
            world.klamm(&["topic", "list"]).is_ok().then_some(())
        })?;
        Ok(world)
    }

    /// Starts the killed store again.
    pub(crate) fn restart_store(&mut self) -> Result<(), String> {
        self.store.restart();
        give_way(&self.store)
    }

    /// Kills the broker and starts a new one with an empty disk.
    pub(crate) fn lose_the_disk(&mut self) -> Result<(), String> {
        let _ = self.broker.kill().and_then(|()| self.broker.wait());
        let addresses = (&*self.address, &*self.admin);
        self.broker = spawn(&self.folder, "new-data", addresses, &self.store, 1)?;
        self.eventually("the new broker serves", |world| {
            world.klamm(&["topic", "list"]).is_ok().then_some(())
        })
    }

    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    /// Runs `klamm` with these arguments, which must succeed, and returns its output.
    pub(crate) fn klamm(&self, words: &[&str]) -> Result<String, String> {
        run(&mut self.command(words))
    }

    pub(crate) fn command(&self, words: &[&str]) -> Command {
        let mut command = Command::new(program());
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
        Ok(all.filter(|one| one["topic"] == topic).cloned().collect())
    }

    /// Number of bytes of a topic that are not archived yet.
    pub(crate) fn backlog(&self, topic: &str) -> Result<u64, String> {
        let partitions = self.partitions(topic)?;
        let behind = partitions
            .iter()
            .filter(|one| one["log"]["end"] != one["log_end"]);
        let backlogs = behind.map(|one| one["log"]["backlog_bytes"].as_u64().unwrap_or(0));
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

impl Drop for World {
    fn drop(&mut self) {
        let _ = self.broker.kill();
        let _ = self.broker.wait();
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

fn spawn(
    folder: &Path,
    data: &str,
    (address, admin): (&str, &str),
    store: &S3Server,
    interval_seconds: u64,
) -> Result<Child, String> {
    let settings = [
        ("listeners", format!("PLAINTEXT://{address}")),
        ("klamm.admin.listener", admin.to_owned()),
        ("log.dirs", folder.join(data).display().to_string()),
        (
            "klamm.archive.interval.ms",
            format!("{interval_seconds}000"),
        ),
        ("log.retention.check.interval.ms", "1000".to_owned()),
        ("log.initial.task.delay.ms", "0".to_owned()),
        ("log.segment.delete.delay.ms", "0".to_owned()),
    ];
    let mut command = Command::new(program());
    command.arg("serve");
    for (name, value) in settings.into_iter().chain(store.settings()) {
        command.arg("--set").arg(format!("{name}={value}"));
    }
    let log =
        File::create(folder.join(format!("{data}.log"))).map_err(|error| error.to_string())?;
    command
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(log);
    command
        .spawn()
        .map_err(|error| format!("{}: {error}", program().display()))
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

fn free_address() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("some port is free");
    listener.local_addr().expect("it is bound").to_string()
}

pub(crate) fn root() -> PathBuf {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    here.parent().expect("it lies in the workspace").to_owned()
}

fn program() -> PathBuf {
    root().join("target/release/klamm")
}
