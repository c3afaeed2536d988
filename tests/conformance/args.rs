//! The command line of the conformance tests.

use std::path::PathBuf;

use crate::security::{Mechanism, Protocol};

pub(crate) const USAGE: &str = "\
usage: conformance [run|install|list] [options] [FILTER...]
  FILTER              GROUP or GROUP/PART-OF-A-CHECK; by default, all but other projects' suites
  --target TARGET     klamm (default) or kafka; also KLAMM_CONFORMANCE_TARGET
  --security PROTOCOL how clients connect: plaintext (default), ssl, sasl_ssl or sasl_plaintext
  --mechanism NAME    SCRAM-SHA-512 (default), SCRAM-SHA-256 or PLAIN, for sasl_ssl and sasl_plaintext
  --brokers N         number of klamm brokers in the cluster, default 1
  --jobs N            number of groups that run at the same time, default 4
  --binary FILE       the klamm binary, default target/release/klamm; also KLAMM_BINARY
  --keep              also keep the data and logs of groups that passed
  --list              print all groups and exit";

/// The default for `--jobs`: more than the usual two cores, because clients mostly wait.
const JOBS: usize = 4;

/// The broker under test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    Klamm,
    Kafka,
}

impl Target {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Klamm => "klamm",
            Self::Kafka => "kafka",
        }
    }

    fn parse(text: &str) -> Result<Self, String> {
        match text {
            "klamm" => Ok(Self::Klamm),
            "kafka" => Ok(Self::Kafka),
            other => Err(format!(
                "unknown target, klamm or kafka expected target={other}"
            )),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Command {
    Run,
    Install,
    List,
    Help,
}

/// The options from the command line and the environment.
#[derive(Clone, Debug)]
pub(crate) struct Args {
    pub(crate) command: Command,
    pub(crate) target: Target,
    /// The protocol of the clients' listener.
    pub(crate) security: Protocol,
    /// The mechanism of logins, for the protocols that have them.
    pub(crate) mechanism: Mechanism,
    /// Number of Klamm brokers in the cluster.
    pub(crate) brokers: usize,
    /// Number of groups that run at the same time.
    pub(crate) jobs: usize,
    pub(crate) keep: bool,
    pub(crate) binary: Option<PathBuf>,
    pub(crate) filters: Vec<String>,
}

impl Args {
    /// Parses the command line, which takes precedence over the environment.
    pub(crate) fn parse(args: impl Iterator<Item = String>) -> Result<Self, String> {
        let mut parsed = Self::from_environment()?;
        let mut args = args;
        while let Some(arg) = args.next() {
            let mut value = |name: &str| {
                args.next()
                    .ok_or_else(|| format!("{name} needs a value\n{USAGE}"))
            };
            match arg.as_str() {
                "run" => parsed.command = Command::Run,
                "install" => parsed.command = Command::Install,
                "list" | "--list" => parsed.command = Command::List,
                "help" | "--help" | "-h" => parsed.command = Command::Help,
                "--target" => parsed.target = Target::parse(&value("--target")?)?,
                "--security" => parsed.security = Protocol::parse(&value("--security")?)?,
                "--mechanism" => parsed.mechanism = Mechanism::parse(&value("--mechanism")?)?,
                "--binary" => parsed.binary = Some(PathBuf::from(value("--binary")?)),
                "--brokers" => parsed.brokers = count("--brokers", &value("--brokers")?)?,
                "--jobs" => parsed.jobs = count("--jobs", &value("--jobs")?)?,
                "--keep" => parsed.keep = true,
                option if option.starts_with('-') => {
                    return Err(format!("unknown option option={option}\n{USAGE}"));
                }
                filter => parsed.filters.push(filter.to_owned()),
            }
        }
        Ok(parsed)
    }

    fn from_environment() -> Result<Self, String> {
        let target = match std::env::var("KLAMM_CONFORMANCE_TARGET") {
            Ok(name) => Target::parse(&name)?,
            Err(_) => Target::Klamm,
        };
        Ok(Self {
            command: Command::Run,
            target,
            security: Protocol::Plaintext,
            mechanism: Mechanism::ScramSha512,
            brokers: 1,
            jobs: JOBS,
            keep: false,
            binary: None,
            filters: Vec::new(),
        })
    }

    /// Whether the filters select the group or a part of it.
    pub(crate) fn wants(&self, group: &str) -> bool {
        self.check_filter(group).is_some()
    }

    /// The name of a check that the filters request in this group. Empty for all checks; `None` if
    /// the group is not selected.
    pub(crate) fn check_filter(&self, group: &str) -> Option<String> {
        if self.filters.is_empty() {
            return Some(String::new());
        }
        self.filters.iter().find_map(|filter| {
            let (name, check) = filter.split_once('/').unwrap_or((filter, ""));
            (name == group).then(|| check.to_owned())
        })
    }
}

/// The number after an option, which is at least 1.
fn count(option: &str, value: &str) -> Result<usize, String> {
    let count = value.parse().ok().filter(|count| *count > 0);
    count.ok_or_else(|| format!("{option} needs a number, at least 1"))
}
