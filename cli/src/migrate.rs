//! `klamm migrate check`: what a move from another cluster would change.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use klamm_admin_api::mirror::{CheckRequest, Finding, Verdict};
use klamm_admin_api::to_json;

use crate::error::{CliError, FAILED, PARTLY, UNREACHABLE};
use crate::files;
use crate::mirror::SourceOptions;
use crate::output::{Output, Printer, printable};

const EXAMPLES: &str = "Examples:\n  \
    klamm migrate check --from old:9092\n  \
    klamm migrate check --from-config old.properties --topics 'orders.*'\n\n\
    The exit code is 1 if something blocks the move, and 4 if something could not be checked.";

/// Surveys a cluster. The outer error is about the request, the inner one says why the cluster does not answer.
pub(crate) type SourceCheck = fn(CheckRequest) -> Result<Result<Vec<Finding>, String>, String>;

/// The largest scrape.
const METRICS_BYTES_MAX: u64 = 256 << 20;

/// `klamm migrate`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Migrate {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Reports what Klamm would treat differently. It only reads, and needs no Klamm cluster.
    #[command(after_help = EXAMPLES)]
    Check(Check),
}

#[derive(Debug, Args)]
struct Check {
    /// A regular expression for the whole names of topics; repeatable
    #[arg(long, value_name = "PATTERN", default_value = ".*")]
    topics: Vec<String>,
    /// The same for topics that are left out
    #[arg(long, value_name = "PATTERN")]
    exclude: Vec<String>,
    /// A Prometheus scrape of the source's brokers, in which to look for old clients
    #[arg(long, value_name = "FILE")]
    metrics: Option<PathBuf>,
    /// Output for people (table), or one JSON object per line for programs (json)
    #[arg(short, long, value_enum, default_value = "table")]
    output: Output,
    #[command(flatten)]
    source: SourceOptions,
}

impl Migrate {
    pub(crate) fn run(self, survey: SourceCheck) -> Result<(), CliError> {
        let Command::Check(Check {
            topics,
            exclude,
            metrics,
            output,
            source,
        }) = self.command;
        let (source, secrets) = source.require()?;
        let metrics = metrics
            .map(|path| files::read_bytes(&path, METRICS_BYTES_MAX))
            .transpose()?;
        let metrics = metrics
            .map(|bytes| crate::text::decode(&bytes[..]))
            .transpose()?;
        let surveyed = survey(CheckRequest {
            source,
            secrets,
            topics,
            exclude,
            metrics,
        })
        .map_err(CliError::Usage)?;
        let findings = surveyed.map_err(|why| {
            CliError::rejected(UNREACHABLE, format!("nothing was checked: {why}"))
        })?;
        let mut printer = Printer::new(output);
        for one in &findings {
            let (json, remedy) = (
                to_json(one),
                if one.remedy.is_empty() {
                    String::new()
                } else {
                    format!("\n{:19}{}", "", printable(&one.remedy))
                },
            );
            let verdict = json["verdict"].as_str().unwrap_or_default();
            printer.say(
                &json,
                &format!(
                    "{verdict:8} {:9} {}{remedy}",
                    one.subject,
                    printable(&one.finding)
                ),
            )?;
        }
        let count = |verdict| findings.iter().filter(|one| one.verdict == verdict).count();
        match (count(Verdict::Blocks), count(Verdict::Unknown)) {
            (0, 0) => Ok(()),
            (0, unknown) => Err(CliError::rejected(
                PARTLY,
                format!(
                    "nothing was found that blocks a move, but checks were not possible: {unknown}"
                ),
            )),
            (blocking, _) => Err(CliError::rejected(
                FAILED,
                format!("findings that block a move: {blocking}"),
            )),
        }
    }
}
