//! `klamm bench`: a load generator that measures a cluster, for instance before migrating to it.
//!
//! The load is open: messages are due at fixed times whatever the cluster does, and latency is
//! counted from when a message was *due*. If a cluster stalls for a second, every message of that
//! second shows it. In a closed loop, only the one message in flight would.
//!
//! [`plan`] contains the options. [`schedule`] computes when messages are due, [`payload`] their
//! contents, and [`stamp`] the header that identifies them. [`load`] has the threads and clients,
//! [`totals`] their running counts. [`latencies`] has the histograms. [`outcome`] is a result that
//! can be saved, loaded and merged; [`report`] and [`html`] present it. [`team`] runs several
//! processes that create one load together, each with its [`share`]. [`observer`] lets other
//! commands use the load generator, and [`embedded`] other programs.

pub mod embedded;
mod html;
mod latencies;
mod limits;
mod load;
mod observer;
mod outcome;
mod payload;
mod plan;
mod progress;
mod report;
mod schedule;
mod share;
mod stamp;
mod team;
mod topic;
mod totals;

use std::path::PathBuf;

use clap::{Args, Subcommand};
use serde_json::Value;

use self::load::Load;
use self::outcome::Outcome;
use self::plan::Plan;
use self::share::Share;
use self::team::Parts;
use crate::cluster::Cluster;
use crate::connection::Connection;
use crate::error::CliError;
use crate::files;
use crate::interrupt::Interrupt;
use crate::output::{Output, Printer, note};

pub(crate) use self::observer::{AcknowledgedMessage, Observer, run as run_observed};
pub(crate) use self::totals::Totals;

/// `klamm bench`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, args_conflicts_with_subcommands = true)]
pub struct Bench {
    #[command(flatten)]
    plan: Plan,
    #[command(flatten)]
    result: Files,
    #[command(flatten)]
    parts: Parts,
    #[command(flatten)]
    connection: Connection,
    #[command(subcommand)]
    action: Option<Action>,
}

const EXAMPLES: &str = "Examples:\n  \
    klamm bench --bootstrap broker1:9092 --rate 73800 --size 200 --partitions 6 --seconds 60\n  \
    klamm bench --rate 10000 --payload messages.jsonl --payload-key device --report report.html\n  \
    klamm bench --bootstrap broker1:9092 --rate 500000 --on load1,load2,load3\n  \
    klamm bench --rate 50000 --result a.json    # and elsewhere --result b.json, then:\n  \
    klamm bench merge a.json b.json --report both.html\n\n\
    Each message has a header of 20 bytes that identifies it. If \"due to sent\" is high, the generator\n\
    is too slow: use more --producers, --processes, or machines (--on).";

/// Files to write the result to, in addition to standard output.
#[derive(Clone, Debug, Args)]
struct Files {
    /// Write the result as JSON, for `klamm bench merge`
    #[arg(long, value_name = "FILE")]
    result: Option<PathBuf>,
    /// Write a web page with tables and a percentile chart
    #[arg(long, value_name = "FILE.html")]
    report: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Runs one process of a load with several, controlled through its standard input.
    #[command(hide = true)]
    Part,
    /// Merges results that several processes have written with --result.
    Merge {
        /// The files with results
        #[arg(required = true, value_name = "FILE")]
        results: Vec<PathBuf>,
        #[command(flatten)]
        files: Files,
    },
}

impl Bench {
    pub(crate) fn run(self) -> Result<(), CliError> {
        let output = self.connection.output;
        match self.action {
            Some(Action::Merge { results, files }) => {
                let outcome = merge(&results)?;
                files.write(&outcome)?;
                print(&outcome, output)
            }
            Some(Action::Part) => team::part(),
            None => {
                let (outcome, interrupted) = match self.parts.members()? {
                    None => run_in_this_process(&self.plan, &self.connection)?,
                    Some(members) => team::lead(&self.plan, &self.connection, members)?,
                };
                self.result.write(&outcome)?;
                print(&outcome, output)?;
                check_complete(&outcome, interrupted)
            }
        }
    }
}

/// Runs the load in this process. Returns the result, and whether Ctrl-C ended it early.
fn run_in_this_process(plan: &Plan, connection: &Connection) -> Result<(Outcome, bool), CliError> {
    let cluster = Cluster::connect(connection)?;
    let producers = u64::from(plan.producers.unwrap_or(1));
    let consumers = u64::from(plan.consumers.unwrap_or(1));
    limits::raise_open_files(
        producers + consumers,
        cluster.metadata.brokers().len() as u64,
    )?;
    let payload = plan.messages(plan.source()?.as_ref())?;
    let interrupt = Interrupt::catch()?;
    files::ask_for_precise_timers();
    let topic = topic::Topic::prepare(plan, &cluster)?;
    let share = Share::new(0, 1, producers, topic.consumers(consumers));
    let load = Load::prepare(plan, &cluster, &topic, share, stamp::new_run(), None);
    let measured = load.map(|load| load.run_alone(&payload, &interrupt));
    topic.clean_up(&cluster);
    Ok((measured?, interrupt.is_requested()))
}

impl Files {
    fn write(&self, outcome: &Outcome) -> Result<(), CliError> {
        if let Some(path) = &self.result {
            files::write(path, &format!("{}\n", outcome.to_json()))?;
        }
        if let Some(path) = &self.report {
            files::write(path, &html::page(outcome))?;
        }
        Ok(())
    }
}

fn print(outcome: &Outcome, output: Output) -> Result<(), CliError> {
    let mut printer = Printer::new(output);
    match output {
        Output::Json => printer.say(&outcome.to_json(), ""),
        Output::Table => report::print(outcome, &mut printer),
    }
}

fn merge(paths: &[PathBuf]) -> Result<Outcome, CliError> {
    let mut all = paths.iter().map(|path| {
        let text = files::read_text(path)?;
        let wrong = |why: String| CliError::Refused {
            what: path.display().to_string(),
            why,
        };
        let value: Value = serde_json::from_str(&text)
            .map_err(|error| wrong(format!("not a JSON document: {error}")))?;
        Outcome::from_json(&value).map_err(wrong)
    });
    let Some(first) = all.next() else {
        return Err(CliError::Usage("there is nothing to merge".to_owned()));
    };
    let mut merged = first?;
    for outcome in all {
        if !merged.add(&outcome?) {
            note("the results come from different loads: interpret the sum with care");
        }
    }
    Ok(merged)
}

fn check_complete(outcome: &Outcome, interrupted: bool) -> Result<(), CliError> {
    if interrupted {
        return Err(CliError::Interrupted(
            "the result covers the time until then".to_owned(),
        ));
    }
    match outcome.unfinished() {
        0 => Ok(()),
        failed => Err(CliError::Partly {
            failed,
            total: outcome.counts.due,
            what: "messages were not acknowledged or not received",
        }),
    }
}
