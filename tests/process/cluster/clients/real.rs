//! Real clients: librdkafka, Kafka's Java client and franz-go, as installed by the conformance
//! tests. Each program runs a producer and two members of a group, and writes an operation log.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Once;
use std::time::{Duration, Instant};

use crate::cluster::bed::Bed;
use crate::cluster::history::event::Entry;
use crate::cluster::history::lines;
use crate::cluster::network;
use crate::cluster::run::{PARTITIONS, TOPIC};
use crate::needs;
use crate::process::{Process, command};
use crate::support::{TempDir, root};

/// Records per second and producer.
const RATE: u32 = 150;
/// Time limit for the start of all clients. Java needs more than 30 s on a busy machine.
const START_LIMIT: Duration = Duration::from_secs(120);
/// Time limit for a stopped client to receive the results of its last sends.
const END_LIMIT: Duration = Duration::from_secs(90);
/// The conformance tests' client groups that install these libraries.
const GROUPS: [&str; 2] = ["java-new", "confluent-kafka"];

/// The installed client programs.
pub(crate) struct Programs {
    cache: PathBuf,
    has_default_timeouts: bool,
}

impl Programs {
    /// Installs missing programs, and compiles the clients.
    pub(crate) fn install() -> Self {
        /// Tests call this at the same time, and must not replace programs that another one runs.
        static BUILT: Once = Once::new();
        // Nothing is installed for a test that will be skipped.
        network::require();
        ["go", "javac", "mvn", "python3"]
            .into_iter()
            .for_each(needs::program);
        let programs = Self {
            cache: cache_home().join("klamm-tests"),
            has_default_timeouts: false,
        };
        BUILT.call_once(|| programs.build());
        programs
    }

    /// Lets the clients keep their libraries' timeouts of up to a minute, and their pauses between
    /// retries. Otherwise these are shortened, so that a fault costs a test only seconds.
    pub(crate) fn with_default_timeouts(self) -> Self {
        Self {
            has_default_timeouts: true,
            ..self
        }
    }

    fn build(&self) {
        if !self.python().is_file() || !self.cache.join("maven/java-new").is_dir() {
            install_with_conformance();
        }
        let mut go = Command::new("go");
        go.args(["build", "-mod=readonly", "-o"]);
        go.arg(self.go()).arg(".");
        run(go.current_dir(sources().join("go")));
        // `java` could run the source, but would compile it again for each test.
        let mut javac = Command::new("javac");
        javac.args(["-cp", &self.jars(), "-d"]).arg(self.classes());
        run(javac.arg(sources().join("java/ClusterClient.java")));
    }

    fn jars(&self) -> String {
        format!("{}/*", self.cache.join("maven/java-new").display())
    }

    fn classes(&self) -> PathBuf {
        self.cache.join("classes/cluster-client")
    }

    fn python(&self) -> PathBuf {
        self.cache.join("python/bin/python")
    }

    fn go(&self) -> PathBuf {
        self.cache.join("cluster-client")
    }

    /// Returns the programs' names and the commands that start them.
    fn commands(&self) -> [(&'static str, Command); 3] {
        let mut python = command(self.python());
        python.arg(sources().join("python/cluster_client.py"));
        let mut java = command("java");
        java.args([
            "-Xmx128m",
            "-XX:+UseSerialGC",
            "-XX:TieredStopAtLevel=1",
            "-cp",
        ]);
        java.arg(format!("{}:{}", self.classes().display(), self.jars()));
        java.arg("ClusterClient");
        let go = command(self.go());
        [("librdkafka", python), ("java", java), ("franz-go", go)]
    }
}

/// Producers of librdkafka that send as fast as the brokers let them.
pub(crate) struct Flood {
    dir: TempDir,
    process: Process,
}

impl Flood {
    pub(crate) fn start(bed: &Bed, programs: &Programs, topic: &str) -> Self {
        let dir = TempDir::new();
        let mut python = command(programs.python());
        python.arg(sources().join("python/flood.py"));
        python
            .arg(bootstrap_list(bed))
            .arg(topic)
            .arg(stop_path(&dir));
        let process = Process::start(python);
        process.says("a record is acknowledged");
        Self { dir, process }
    }

    /// Waits for the last acknowledgements. Panics if a record has failed.
    pub(crate) fn stop(mut self) {
        std::fs::write(stop_path(&self.dir), []).expect("a file can be made");
        let status = self.process.wait(END_LIMIT);
        assert!(status.success(), "{:#?}", self.process.lines());
        println!("{}", self.process.lines().join("\n"));
    }
}

fn bootstrap_list(bed: &Bed) -> String {
    let addresses: Vec<_> = bed.bootstrap().iter().map(SocketAddr::to_string).collect();
    addresses.join(",")
}

/// Running clients.
pub(crate) struct RealClients {
    dir: TempDir,
    running: Vec<(&'static str, Process)>,
}

impl RealClients {
    /// Starts all clients, with producers numbered from `first` on. Returns when each client has
    /// had a record acknowledged and has received one: the time that a Java program takes to start
    /// says nothing about brokers.
    pub(crate) fn start(bed: &Bed, programs: &Programs, first: u32) -> Self {
        let dir = TempDir::new();
        let timeouts = match programs.has_default_timeouts {
            true => "default",
            false => "short",
        };
        let numbered = (first..).zip(programs.commands());
        let running = numbered.map(|(number, (name, mut command))| {
            command
                .arg(bootstrap_list(bed))
                .arg(TOPIC)
                .arg(PARTITIONS.to_string())
                .arg(number.to_string())
                .arg(RATE.to_string())
                .arg(log_path(&dir, name))
                .arg(stop_path(&dir))
                .arg(timeouts);
            (name, Process::start(command))
        });
        let running = running.collect();
        let clients = Self { dir, running };
        let deadline = Instant::now() + START_LIMIT;
        for (name, _) in &clients.running {
            while !clients.is_at_work(name) {
                assert!(Instant::now() < deadline, "{name} does not send and read");
                std::thread::sleep(Duration::from_millis(100));
            }
        }
        clients
    }

    /// Whether the client's log contains an acknowledged and a received record.
    fn is_at_work(&self, name: &str) -> bool {
        let so_far = std::fs::read_to_string(log_path(&self.dir, name)).unwrap_or_default();
        ["\"acked\"", "\"polled\""]
            .iter()
            .all(|done| so_far.contains(done))
    }

    /// Stops the clients and returns the operations of each.
    pub(crate) fn stop(self) -> Vec<Vec<Entry>> {
        std::fs::write(stop_path(&self.dir), []).expect("a file can be made");
        let ended = self.running.into_iter().map(|(name, mut process)| {
            let status = process.wait(END_LIMIT);
            assert!(status.success(), "{name}: {:#?}", process.lines());
            let text = std::fs::read_to_string(log_path(&self.dir, name));
            let text = text.expect("it wrote its operation log");
            lines::parse(&text).unwrap_or_else(|problem| panic!("{name}: {problem}"))
        });
        ended.collect()
    }
}

fn log_path(dir: &TempDir, name: &str) -> PathBuf {
    dir.join(&format!("{name}.jsonl"))
}

fn stop_path(dir: &TempDir) -> PathBuf {
    dir.join("stop")
}

fn sources() -> PathBuf {
    root().join("tests/process/cluster/clients")
}

/// The cache directory, in which the conformance tests install programs.
fn cache_home() -> PathBuf {
    if let Some(cache) = std::env::var_os("XDG_CACHE_HOME") {
        return PathBuf::from(cache);
    }
    let home = std::env::var_os("HOME");
    home.map_or_else(std::env::temp_dir, PathBuf::from)
        .join(".cache")
}

fn install_with_conformance() {
    let mut install = Command::new(env!("CARGO"));
    install.args(["test", "--workspace", "--test", "conformance", "--"]);
    run(install.arg("install").args(GROUPS));
}

fn run(command: &mut Command) {
    let output = command.output().expect("the program can be started");
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?}: {said}");
}
