//! `klamm demo`: starts three brokers on this machine, puts load on them, and kills one in the
//! middle.
//!
//! It shows what clients notice: whether acknowledged messages are lost, and how long the
//! partitions of the killed broker are unavailable. It is the only command that knows how to start
//! a Klamm broker. [`brokers`] starts them, [`script`] decides what happens when, [`deliveries`]
//! records the outcome of each message, and [`report`] prints the results. `klamm bench` provides
//! the load.

mod brokers;
mod deliveries;
mod ports;
mod progress;
mod report;
mod script;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;

use self::brokers::{BROKERS, Brokers};
use self::deliveries::Deliveries;
use self::progress::Progress;
use self::report::Results;
use self::script::{Script, ScriptStep};
use crate::bench::{self, Totals};
use crate::cluster::Cluster;
use crate::connection::Connection;
use crate::error::CliError;
use crate::interrupt::Interrupt;
use crate::output::{Output, Printer, note};

/// `klamm demo`.
#[derive(Debug, Args)]
#[command(after_help = AFTER)]
pub struct Demo {
    /// Messages per second
    #[arg(long, default_value_t = 2_000, value_parser = clap::value_parser!(u32).range(6..=20_000))]
    rate: u32,
    /// Duration of the load; a broker is killed after a third of it, and restarted after half of it
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u32).range(6..=600))]
    seconds: u32,
    /// Keep the brokers' folders with data and logs, and print their path
    #[arg(long)]
    keep: bool,
    /// The program to start as a broker, instead of this binary
    #[arg(long, hide = true, value_name = "FILE")]
    broker: Option<PathBuf>,
}

const AFTER: &str = "Starts three brokers as separate processes, in a temporary folder and on free ports of\n\
    127.0.0.1. An idempotent producer with acks=all sends messages of 200 bytes to 6 partitions with\n\
    three replicas each, and a consumer reads them. The leader of partition 0 is killed with kill -9.\n\n\
    Ctrl-C ends the load early, and prints the results so far. The brokers always end with the command.\n\
    Their folder is left behind only if you press Ctrl-C twice or the command is killed.\n\n\
    Examples:\n  \
    klamm demo\n  \
    klamm demo --rate 500 --seconds 60\n  \
    klamm demo --keep";

const TOPIC: &str = "demo";
const PARTITIONS: i32 = 6;
/// Longest wait for one answer.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// How long after the last message was due missing messages are given up.
const DRAIN: &str = "20s";

impl Demo {
    pub(crate) fn run(self) -> Result<(), CliError> {
        let interrupt = Interrupt::catch()?;
        let mut brokers = Brokers::start(self.broker.as_deref(), self.keep)?;
        note(&format!(
            "starting {BROKERS} brokers in {}",
            brokers.folder().display()
        ));
        brokers.wait_until_ready(&interrupt)?;
        note(&format!("the brokers are ready at {}", brokers.bootstrap()));
        let results = self.run_load(&mut brokers, &interrupt)?;
        results.print(&mut Printer::new(Output::Table))?;
        if interrupt.is_requested() {
            return Err(CliError::Interrupted(
                "the table covers the time until then".to_owned(),
            ));
        }
        results.verdict()
    }

    /// Puts load on the brokers, while one of them is killed and restarted.
    fn run_load(&self, brokers: &mut Brokers, interrupt: &Interrupt) -> Result<Results, CliError> {
        let cluster = Cluster::connect(&connection(&brokers.bootstrap()))?;
        let mut runner = ScriptRunner {
            script: Script::of(Duration::from_secs(self.seconds.into())),
            cluster: &cluster,
            others: None,
            brokers,
        };
        let deliveries = Arc::new(Deliveries::default());
        let mut progress = Progress::default();
        let mut sent = 0;
        let observer = Arc::clone(&deliveries);
        bench::run_observed(&self.words(), &cluster, observer, interrupt, |totals| {
            progress.show(totals);
            sent = totals.sent;
            if interrupt.is_requested() {
                return Ok(());
            }
            runner.brokers.check()?;
            if let Some(happened) = runner.advance(totals)? {
                progress.note(totals, &happened);
            }
            Ok(())
        })?;
        Ok(Results::of(sent, &runner.script, &deliveries))
    }

    /// The equivalent arguments of `klamm bench`.
    fn words(&self) -> Vec<String> {
        vec![
            format!("--rate={}", self.rate),
            format!("--seconds={}", self.seconds),
            "--warm-up=0".to_owned(),
            format!("--topic={TOPIC}"),
            format!("--partitions={PARTITIONS}"),
            format!("--replication={BROKERS}"),
            format!("--drain={DRAIN}"),
        ]
    }
}

/// The brokers, and the script that they follow.
struct ScriptRunner<'a> {
    script: Script,
    cluster: &'a Cluster,
    /// A client that knows only the brokers that were not killed. The killed broker might return
    /// outdated metadata after its restart.
    others: Option<Cluster>,
    brokers: &'a mut Brokers,
}

impl ScriptRunner<'_> {
    /// Performs the next step of the script if it is due. Returns a description of what happened.
    fn advance(&mut self, totals: &Totals) -> Result<Option<String>, CliError> {
        let script = &mut self.script;
        let brokers = &mut *self.brokers;
        let happened = match script.due(totals.at) {
            None => None,
            Some(ScriptStep::Kill) => brokers.kill_leader(self.cluster, TOPIC)?.map(|victim| {
                let happened = format!("{} was killed", victim.name);
                script.killed(totals.at, victim);
                happened
            }),
            Some(ScriptStep::Start) => {
                self.others = Some(Cluster::connect(&connection(&brokers.bootstrap()))?);
                brokers.start_killed()?;
                script.started(totals.at);
                Some("it was restarted".to_owned())
            }
            Some(ScriptStep::CheckInSync) => {
                let mut others = self.others.iter();
                let in_sync = others.any(|others| brokers.are_in_sync(others, TOPIC));
                in_sync.then(|| {
                    script.caught_up(totals.at);
                    "it has caught up".to_owned()
                })
            }
        };
        Ok(happened)
    }
}

fn connection(bootstrap: &str) -> Connection {
    let properties = [
        ("bootstrap.servers", bootstrap),
        ("client.id", "klamm-demo"),
        // Retried messages are not written twice. This is the default of the Java clients.
        ("enable.idempotence", "true"),
    ];
    let owned = |(key, value): (&str, &str)| (key.to_owned(), value.to_owned());
    Connection::from_properties(properties.map(owned).to_vec(), REQUEST_TIMEOUT)
}
