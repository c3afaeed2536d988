//! The two compared brokers, and the programs and folders that their measurements need.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use klamm_test_support::cluster::Program;
use klamm_test_support::root;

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
/// Number of partitions in each topic, unless a benchmark creates it with another number.
pub(crate) const PARTITIONS: i32 = 6;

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

    /// How long a new broker needs load until it is as fast as it gets. The JVM compiles Kafka meanwhile.
    pub(crate) fn warm_up(self) -> Duration {
        match self {
            Contestant::Klamm => Duration::from_secs(5),
            Contestant::Kafka => Duration::from_secs(120),
        }
    }

    /// Repeats a load of a fixed size for the time of the [warm-up](Self::warm_up). Each round gets the name
    /// of a topic of its own.
    pub(crate) fn warm_up_with(
        self,
        mut round: impl FnMut(&str) -> Result<(), String>,
    ) -> Result<(), String> {
        let end = Instant::now() + self.warm_up();
        let mut rounds = (0..).take_while(|_| Instant::now() < end);
        rounds.try_for_each(|number| round(&format!("warm-up-{number}")))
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

    /// The program of a contestant's brokers. Only Kafka has a heap size.
    pub(crate) fn program(&self, contestant: Contestant, heap_mib: u32) -> Program {
        if contestant == Contestant::Klamm {
            return Program::Klamm(self.klamm.clone());
        }
        let jars = self.kafka_jars.join("*").display().to_string();
        let most = format!("-Xmx{heap_mib}M");
        let least = format!("-Xms{heap_mib}M");
        let options = [JVM_OPTIONS, &[&most, &least, "-cp", &jars]].concat();
        Program::Kafka(options.into_iter().map(str::to_owned).collect())
    }

    /// Prepares one of Kafka's tools, given by its class.
    pub(crate) fn tool(&self, class: &str) -> Command {
        let mut command = Command::new("java");
        command.arg("-cp").arg(self.tool_jars.join("*")).arg(class);
        command
    }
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
    if output.status.success() {
        return Ok(());
    }
    let said = [output.stderr, output.stdout].concat();
    Err(format!(
        "{program} failed: {}",
        String::from_utf8_lossy(&said)
    ))
}
