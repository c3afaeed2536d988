//! Starts and stops Klamm and Kafka, each with its own folder and port.

use std::fs::File;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rdkafka::ClientConfig;

use crate::tls::Tls;

/// Apache Kafka's version, which must match `benches/kafka/pom.xml`.
const KAFKA_VERSION: &str = "4.4.0";
/// The options that Kafka's start script passes to Java.
const JVM_OPTIONS: &[&str] = &[
    "-server",
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
    "-XX:+ExplicitGCInvokesConcurrent",
    "-Djava.awt.headless=true",
];
/// Kafka's default heap size.
const HEAP_MIB: u32 = 1_024;
/// A fixed cluster ID. Kafka requires 16 bytes in URL-safe Base64.
const CLUSTER_ID: &str = "S2xhbW1CZW5jaG1hcmsxMg";
/// Number of partitions in each topic, unless a benchmark creates it with another number.
pub(crate) const PARTITIONS: i32 = 6;
/// Time limit for stopping a broker, after which it is killed.
const STOP_LIMIT: Duration = Duration::from_secs(30);

/// One of the compared brokers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Contestant {
    Klamm,
    Kafka,
}

impl Contestant {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Contestant::Klamm => "Klamm",
            Contestant::Kafka => "Apache Kafka 4.4",
        }
    }
}

/// The folders and programs that benchmarks need.
pub(crate) struct Setting {
    folder: PathBuf,
    klamm: PathBuf,
    kafka_jars: PathBuf,
    tool_jars: PathBuf,
    /// How clients encrypt, if they do.
    tls: Option<Tls>,
}

impl Setting {
    /// Creates the folder, downloads Kafka from Maven Central if necessary, and checks that Klamm's
    /// binary exists.
    pub(crate) fn prepare(
        klamm: &Path,
        contestants: &[Contestant],
        with_tools: bool,
        with_tls: bool,
    ) -> Result<Self, String> {
        let folder = root().join("target/bench");
        std::fs::create_dir_all(&folder).map_err(|error| format!("target/bench: {error}"))?;
        let kafka_jars = folder.join(format!("kafka-{KAFKA_VERSION}"));
        if contestants.contains(&Contestant::Kafka) && !kafka_jars.is_dir() {
            fetch("Apache Kafka", "benches/kafka/pom.xml", &kafka_jars)?;
        }
        let tool_jars = folder.join("kafka-tools");
        if with_tools && !tool_jars.is_dir() {
            fetch("Kafka's tools", "benches/kafka/tools/pom.xml", &tool_jars)?;
        }
        if contestants.contains(&Contestant::Klamm) && !klamm.is_file() {
            let klamm = klamm.display();
            return Err(format!(
                "{klamm} does not exist: run `cargo build --release` first"
            ));
        }
        let tls = with_tls.then(|| Tls::create(&folder)).transpose()?;
        Ok(Self {
            folder,
            klamm: klamm.to_owned(),
            kafka_jars,
            tool_jars,
            tls,
        })
    }

    /// How clients encrypt, if they do.
    pub(crate) fn tls(&self) -> Option<&Tls> {
        self.tls.as_ref()
    }

    /// The folder for reports and logs.
    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    /// Klamm's binary.
    pub(crate) fn klamm(&self) -> &Path {
        &self.klamm
    }

    /// Prepares a broker with an empty, formatted data folder.
    pub(crate) fn fresh(&self, contestant: Contestant) -> Result<PreparedBroker, String> {
        match &self.tls {
            Some(tls) => self.fresh_with(contestant, "SSL", &tls.of_broker()),
            None => self.fresh_with(contestant, "PLAINTEXT", ""),
        }
    }

    /// Like [`fresh`](Self::fresh), with the protocol of the clients' listener and further settings.
    pub(crate) fn fresh_with(
        &self,
        contestant: Contestant,
        protocol: &str,
        settings: &str,
    ) -> Result<PreparedBroker, String> {
        let folder = self.home(contestant);
        match std::fs::remove_dir_all(&folder) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                return Err(format!("{}: {error}", folder.display()));
            }
            _ => {}
        }
        std::fs::create_dir_all(&folder).map_err(|error| error.to_string())?;
        let port = free_port();
        let properties = folder.join("server.properties");
        let data = folder.join("data");
        let mut text = match contestant {
            Contestant::Klamm => klamm_properties(protocol, port, &data),
            Contestant::Kafka => kafka_properties(protocol, port, &data),
        };
        text.push_str(settings);
        std::fs::write(&properties, text).map_err(|error| error.to_string())?;
        if contestant == Contestant::Kafka {
            self.format(&properties)?;
        }
        self.prepared(contestant, &folder, port, HEAP_MIB)
    }

    /// Prepares a broker with the data and port of a killed one.
    pub(crate) fn again(
        &self,
        contestant: Contestant,
        killed: &KilledBroker,
    ) -> Result<PreparedBroker, String> {
        self.prepared(contestant, &self.home(contestant), killed.port, HEAP_MIB)
    }

    fn home(&self, contestant: Contestant) -> PathBuf {
        self.folder.join(format!("run-{contestant:?}"))
    }

    /// The broker's data folder.
    pub(crate) fn data(&self, contestant: Contestant) -> PathBuf {
        self.home(contestant).join("data")
    }

    /// Prepares a broker whose `server.properties` and data are in `folder`.
    pub(crate) fn prepared(
        &self,
        contestant: Contestant,
        folder: &Path,
        port: u16,
        heap_mib: u32,
    ) -> Result<PreparedBroker, String> {
        let properties = folder.join("server.properties");
        let mut command = match contestant {
            Contestant::Klamm => Command::new(&self.klamm),
            Contestant::Kafka => self.java(JVM_OPTIONS, Some(heap_mib)),
        };
        match contestant {
            Contestant::Klamm => command.args(["serve", "--config"]),
            Contestant::Kafka => command.arg("kafka.Kafka"),
        };
        command.arg(&properties);
        let mut log = File::options();
        let log = log
            .create(true)
            .append(true)
            .open(folder.join("output.log"))
            .map_err(|error| error.to_string())?;
        let same_log = log.try_clone().map_err(|error| error.to_string())?;
        command
            .stdin(Stdio::null())
            .stdout(log)
            .stderr(same_log)
            .current_dir(folder);
        Ok(PreparedBroker {
            command,
            port,
            tls: self.tls.clone(),
        })
    }

    /// Formats an empty data folder, which Kafka requires.
    pub(crate) fn format(&self, properties: &Path) -> Result<(), String> {
        let mut command = self.java(&[], None);
        command
            .args(["kafka.tools.StorageTool", "format", "-t", CLUSTER_ID, "-c"])
            .arg(properties);
        succeed(command)
    }

    /// Prepares one of Kafka's tools, given by its class.
    pub(crate) fn tool(&self, class: &str) -> Command {
        let mut command = Command::new("java");
        command.arg("-cp").arg(self.tool_jars.join("*")).arg(class);
        command
    }

    fn java(&self, options: &[&str], heap_mib: Option<u32>) -> Command {
        let mut command = Command::new("java");
        if let Some(mib) = heap_mib {
            command.args([format!("-Xmx{mib}M"), format!("-Xms{mib}M")]);
        }
        command
            .args(options)
            .arg("-cp")
            .arg(self.kafka_jars.join("*"));
        command
    }
}

/// A configured broker that has not been started.
pub(crate) struct PreparedBroker {
    command: Command,
    port: u16,
    tls: Option<Tls>,
}

impl PreparedBroker {
    /// The broker's address as `host:port`.
    pub(crate) fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// The configuration of a client that connects to the broker.
    pub(crate) fn client(&self) -> ClientConfig {
        client(&self.address(), self.tls.as_ref())
    }

    pub(crate) fn start(mut self) -> Result<Broker, String> {
        let address = self.address();
        let program = self.command.get_program().to_string_lossy().into_owned();
        let child = self
            .command
            .spawn()
            .map_err(|error| format!("{program}: {error}"))?;
        Ok(Broker {
            child,
            address,
            port: self.port,
            tls: self.tls,
        })
    }
}

fn client(addresses: &str, tls: Option<&Tls>) -> ClientConfig {
    let mut client = ClientConfig::new();
    client.set("bootstrap.servers", addresses);
    if let Some(tls) = tls {
        tls.configure(&mut client);
    }
    client
}

/// One or more running brokers: their addresses for clients, and their processes for measurements.
pub(crate) trait Brokers {
    /// The addresses of all brokers as `host:port`, separated by commas.
    fn addresses(&self) -> String;
    /// The process IDs of all brokers.
    fn pids(&self) -> Vec<u32>;
    /// The configuration of a client that connects to the brokers.
    fn client(&self) -> ClientConfig {
        client(&self.addresses(), None)
    }
}

impl Brokers for Broker {
    fn addresses(&self) -> String {
        self.address.clone()
    }

    fn pids(&self) -> Vec<u32> {
        vec![self.pid()]
    }

    fn client(&self) -> ClientConfig {
        client(&self.address, self.tls.as_ref())
    }
}

/// A running broker; stopped when dropped.
pub(crate) struct Broker {
    child: Child,
    address: String,
    port: u16,
    tls: Option<Tls>,
}

/// The port of a killed broker, with which it can be started again.
pub(crate) struct KilledBroker {
    port: u16,
}

impl Broker {
    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    /// Kills the broker like `kill -9`.
    pub(crate) fn kill(mut self) -> Result<KilledBroker, String> {
        let killed = self.child.kill().and_then(|()| self.child.wait());
        killed.map_err(|error| error.to_string())?;
        Ok(KilledBroker { port: self.port })
    }

    /// Whether the process has ended, which is an error unless the benchmark has killed it.
    pub(crate) fn has_ended(&mut self) -> bool {
        self.child.try_wait().is_ok_and(|status| status.is_some())
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        if self.has_ended() {
            return;
        }
        let pid = self.child.id().to_string();
        let asked = Command::new("kill").args(["-TERM", &pid]).status();
        let deadline = Instant::now() + STOP_LIMIT;
        while asked.is_ok() && Instant::now() < deadline && !self.has_ended() {
            std::thread::sleep(Duration::from_millis(20));
        }
        // Both calls fail only if the broker has already ended.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// The root of the workspace.
pub(crate) fn root() -> PathBuf {
    let manifest_dir = Path::new(env!("CARGO_MANIFEST_DIR"));
    manifest_dir
        .parent()
        .expect("benches/ lies inside the workspace")
        .to_owned()
}

fn klamm_properties(protocol: &str, port: u16, data: &Path) -> String {
    format!(
        "listeners={protocol}://127.0.0.1:{port}\nlog.dirs={}\nnum.partitions={PARTITIONS}\n",
        data.display()
    )
}

fn kafka_properties(protocol: &str, port: u16, data: &Path) -> String {
    let controller = free_port();
    format!(
        "process.roles=broker,controller\n\
         node.id=1\n\
         controller.quorum.voters=1@127.0.0.1:{controller}\n\
         controller.listener.names=CONTROLLER\n\
         listeners={protocol}://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller}\n\
         advertised.listeners={protocol}://127.0.0.1:{port}\n\
         listener.security.protocol.map={protocol}:{protocol},CONTROLLER:PLAINTEXT\n\
         inter.broker.listener.name={protocol}\n\
         log.dirs={}\n\
         num.partitions={PARTITIONS}\n\
         offsets.topic.replication.factor=1\n\
         transaction.state.log.replication.factor=1\n\
         transaction.state.log.min.isr=1\n",
        data.display()
    )
}

/// Returns a port that is currently free. Another process could still take it, but none is expected
/// to.
pub(crate) fn free_port() -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").expect("loopback has a free port");
    listener
        .local_addr()
        .expect("a bound socket has an address")
        .port()
}

fn fetch(what: &str, pom: &str, jars: &Path) -> Result<(), String> {
    println!("fetching {what} from Maven Central");
    let mut command = Command::new("mvn");
    command
        .args(["--quiet", "--batch-mode", "--file"])
        .arg(root().join(pom));
    command.args(["dependency:copy-dependencies", "-DincludeScope=runtime"]);
    command.arg(format!("-DoutputDirectory={}", jars.display()));
    succeed(command)
}

/// Runs a command to its end. The error contains its output.
pub(crate) fn succeed(mut command: Command) -> Result<(), String> {
    let program = command.get_program().to_string_lossy().into_owned();
    let output = command.stdin(Stdio::null()).output();
    let output = output.map_err(|error| format!("{program} cannot be started: {error}"))?;
    match output.status.success() {
        true => Ok(()),
        false => {
            let said = String::from_utf8_lossy(&output.stderr).into_owned();
            Err(format!(
                "{program} failed: {said}{}",
                String::from_utf8_lossy(&output.stdout)
            ))
        }
    }
}
