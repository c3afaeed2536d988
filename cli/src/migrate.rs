//! `klamm migrate check`: reports what would change if another cluster moved to Klamm.

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use klamm_admin_api::mirror::{CheckRequest, Finding, IamPolicy, SurveyRequest, Verdict};
use klamm_admin_api::to_json;

use crate::error::{CliError, FAILED, PARTLY, UNREACHABLE};
use crate::files;
use crate::mirror::SourceOptions;
use crate::output::{Output, Printer, printable, quoted};

const EXAMPLES: &str = "Examples:\n  \
    klamm migrate check --from old:9092\n  \
    klamm migrate check --from-config old.properties --topics 'orders.*'\n  \
    klamm migrate check --iam-policy billing=policy.json\n\n\
    The exit code is 1 if something blocks the move, and 4 if something could not be checked.";

/// Runs a part of the check. The outer error means that the request is invalid. The inner error says why the source
/// does not answer.
pub(crate) type SourceCheck = fn(CheckRequest) -> Result<Result<Vec<Finding>, String>, String>;

/// Limit for the file of `--metrics`.
const METRICS_BYTES_MAX: u64 = 256 << 20;
/// The largest policy file. IAM allows about 10 KiB, not counting white space.
const POLICY_BYTES_MAX: u64 = 256 << 10;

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
    /// Check the topics whose whole name matches this regular expression; repeatable
    #[arg(long, value_name = "PATTERN", default_value = ".*")]
    topics: Vec<String>,
    /// Leave out the topics that match this regular expression; repeatable
    #[arg(long, value_name = "PATTERN")]
    exclude: Vec<String>,
    /// A Prometheus scrape of the source's brokers, in which to look for old clients
    #[arg(long, value_name = "FILE")]
    metrics: Option<PathBuf>,
    /// An IAM policy for Amazon MSK, to be printed as `klamm acl add` commands for USER; repeatable,
    /// and needs no source [default USER: the role or user in the file, or the file's name]
    #[arg(long, value_name = "[USER=]FILE")]
    iam_policy: Vec<String>,
    /// The MSK cluster whose permissions are translated [default: the only one in the policies]
    #[arg(long, value_name = "ARN", requires = "iam_policy")]
    iam_cluster: Option<String>,
    /// Output for people (table), or one JSON object per line for programs (json)
    #[arg(short, long, value_enum, default_value = "table")]
    output: Output,
    #[command(flatten)]
    source: SourceOptions,
}

impl Migrate {
    pub(crate) fn run(self, check: SourceCheck) -> Result<(), CliError> {
        let Command::Check(options) = self.command;
        // Policies come first, so that they are translated even if the source does not answer.
        let requests = [options.iam_request()?, options.survey_request()?];
        let mut printer = Printer::new(options.output);
        let mut findings = Vec::new();
        for request in requests.into_iter().flatten() {
            let answer = check(request).map_err(|why| CliError::Usage(printable(&why)))?;
            let unchecked = match findings.is_empty() {
                true => "nothing was checked",
                false => "the source was not checked",
            };
            let found = answer
                .map_err(|why| CliError::rejected(UNREACHABLE, format!("{unchecked}: {why}")))?;
            for finding in &found {
                print_finding(&mut printer, finding)?;
            }
            findings.extend(found);
        }
        let count = |verdict| {
            findings
                .iter()
                .filter(|finding| finding.verdict == verdict)
                .count()
        };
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

impl Check {
    fn iam_request(&self) -> Result<Option<CheckRequest>, CliError> {
        if self.iam_policy.is_empty() {
            return Ok(None);
        }
        let policies = self.iam_policy.iter().map(|argument| read_policy(argument));
        Ok(Some(CheckRequest::Iam {
            policies: policies.collect::<Result<_, _>>()?,
            cluster: self.iam_cluster.clone(),
        }))
    }

    fn survey_request(&self) -> Result<Option<CheckRequest>, CliError> {
        let needs_source = self.iam_policy.is_empty() || self.metrics.is_some();
        let access = match needs_source {
            true => Some(self.source.require()?),
            false => self.source.read()?,
        };
        let Some((source, secrets)) = access else {
            return Ok(None);
        };
        let metrics = match &self.metrics {
            Some(path) => Some(crate::text::decode(
                &files::read_bytes(path, METRICS_BYTES_MAX)?[..],
            )?),
            None => None,
        };
        Ok(Some(CheckRequest::Survey(Box::new(SurveyRequest {
            source,
            secrets,
            topics: self.topics.clone(),
            exclude: self.exclude.clone(),
            metrics,
        }))))
    }
}

/// Reads the file of `[USER=]FILE`.
fn read_policy(argument: &str) -> Result<IamPolicy, CliError> {
    // Both parts can contain `=`, as in `CN=alice=env=prod/a.json`. The longest existing path wins.
    let mut user = None;
    let mut path = argument;
    for (at, _) in argument.match_indices('=') {
        if Path::new(path).exists() {
            break;
        }
        user = Some(&argument[..at]);
        path = &argument[at + 1..];
    }
    if path.is_empty() {
        return Err(CliError::Usage(
            "--iam-policy needs a file, as in billing=policy.json".to_owned(),
        ));
    }
    let bytes = files::read_bytes(Path::new(path), POLICY_BYTES_MAX + 1)?;
    if bytes.len() as u64 > POLICY_BYTES_MAX {
        return Err(CliError::Usage(format!(
            "{}: larger than {} KiB, so it is not an IAM policy",
            printable(path),
            POLICY_BYTES_MAX >> 10
        )));
    }
    Ok(IamPolicy {
        user: user.map(str::to_owned),
        path: path.to_owned(),
        text: crate::text::decode(&bytes[..])?,
    })
}

fn print_finding(printer: &mut Printer, finding: &Finding) -> Result<(), CliError> {
    let mut json = to_json(finding);
    let verdict = json["verdict"].as_str().unwrap_or_default();
    let mut lines = vec![format!(
        "{verdict:8} {:9} {}",
        finding.subject,
        printable(&finding.finding)
    )];
    if !finding.remedy.is_empty() {
        lines.push(format!("{:19}{}", "", printable(&finding.remedy)));
    }
    if !finding.commands.is_empty() {
        let commands: Vec<_> = finding
            .commands
            .iter()
            .map(|words| shell_line(words))
            .collect();
        json["commands"] = to_json(&commands);
        // Only commands begin a line with `klamm`, so `grep` can extract them.
        lines.extend(commands);
    }
    printer.say(&json, &lines.join("\n"))
}

fn shell_line(words: &[String]) -> String {
    let words: Vec<_> = words.iter().map(|word| quoted(word)).collect();
    words.join(" ")
}
