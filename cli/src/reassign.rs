//! `klamm reassign`: moves a topic to other brokers, or changes replication factors.

mod plan;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use clap::{ArgGroup, Args, Subcommand};
use klamm_admin_api::cluster::{Reassignment, Reassignments};
use serde_json::{Value, json};
use ureq::http::Method;

use self::plan::{Plan, items};
use crate::admin::{Admin, BrokerResponse};
use crate::error::CliError;
use crate::files;
use crate::operate::size;
use crate::operate::waiting::{Wait, Work, WorkStatus};
use crate::output::{Printer, TypedColumn, cell, note};
use crate::topic::TWO_REPLICAS;

/// `klamm reassign`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, group(ArgGroup::new("chosen").args(["topic", "from_factor"])))]
pub struct Reassign {
    /// The topic to move. One that is called `list` or `cancel` goes last, after `--`
    topic: Option<String>,
    /// Spread the topic's replicas evenly over these brokers
    #[arg(
        long,
        value_name = "ID,ID,…",
        value_delimiter = ',',
        requires = "topic"
    )]
    to: Vec<u32>,
    /// Give each partition this many replicas
    #[arg(long, alias = "replication-factor", value_name = "N", requires = "chosen", value_parser = clap::value_parser!(u16).range(1..))]
    factor: Option<u16>,
    /// Instead of one topic, add replicas to all partitions that have this many replicas
    #[arg(long, value_name = "N", requires = "factor", conflicts_with = "to", value_parser = clap::value_parser!(u16).range(1..))]
    from_factor: Option<u16>,
    /// A file in the JSON format of kafka-reassign-partitions.sh, or - for standard input
    #[arg(
        long,
        alias = "reassignment-json-file",
        value_name = "FILE",
        conflicts_with = "chosen"
    )]
    file: Option<PathBuf>,
    #[command(flatten)]
    wait: Wait,
    #[command(flatten)]
    admin: Admin,
    #[command(subcommand)]
    action: Option<Action>,
}

const EXAMPLES: &str = "Examples:\n  \
    klamm reassign orders --factor 3\n  \
    klamm reassign --from-factor 2 --factor 3\n  \
    klamm reassign orders --to 4,5,6\n  \
    klamm reassign --file plan.json --no-wait\n  \
    klamm reassign list\n  \
    klamm reassign cancel orders";

#[derive(Debug, Subcommand)]
enum Action {
    /// Lists the reassignments in progress.
    List,
    /// Cancels reassignments in progress, except those of drains and repairs.
    Cancel {
        /// Cancel only those of this topic
        #[arg(value_parser = topic)]
        topic: Option<String>,
    },
}

/// A topic's name needs no escaping in a URL; anything else is not a name.
fn topic(name: &str) -> Result<String, String> {
    let is_legal = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
    match !name.is_empty() && name.chars().all(is_legal) {
        true => Ok(name.to_owned()),
        false => Err("a topic's name has only letters, digits, `.`, `_` and `-`".to_owned()),
    }
}

const PATH: &str = "/cluster/reassignments";

const COLUMNS: &[TypedColumn<Reassignment>] = &[
    ("TOPIC", |row| cell(&row.topic)),
    ("PARTITION", |row| cell(row.partition)),
    ("FROM", |row| cell(&row.from)),
    ("TO", |row| cell(&row.to)),
    ("LEFT", |row| cell(size(row.bytes_left))),
    ("WAITS BECAUSE", |row| cell(&row.waits_because)),
];

/// The reassignments in progress, each with its JSON.
type State = Reassignments<BrokerResponse<Reassignment>>;

impl Reassign {
    pub(crate) fn run(self) -> Result<(), CliError> {
        let admin = &self.admin;
        let printer = &mut Printer::new(self.admin.options.output);
        let usage = |text: &str| Err(CliError::Usage(text.to_owned()));
        match (&self.action, &self.topic, &self.file) {
            (Some(_), ..) if self.from_factor.is_some() => {
                usage("`list` and `cancel` take no --from-factor")
            }
            (Some(Action::List), None, None) => {
                let running = &admin.query::<State>(PATH)?.reassignments;
                printer.rows(COLUMNS, running, "no reassignment is in progress")
            }
            (Some(Action::Cancel { topic }), None, None) => {
                let query = topic.as_ref().map(|name| format!("?topic={name}"));
                let path = PATH.to_owned() + &query.unwrap_or_default();
                let before = admin.query::<State>(PATH)?;
                let mut topics = before
                    .reassignments
                    .iter()
                    .map(|reassignment| &reassignment.topic);
                let sentence = if topics
                    .any(|moving| topic.as_ref().is_none_or(|name| name == moving))
                {
                    "cancelled: the partitions return to their earlier replicas. Drains and repairs continue"
                } else {
                    "no such reassignment was in progress"
                };
                let state = admin.operate::<State>(Method::DELETE, &path, "")?;
                printer.say(&state.json, sentence)
            }
            (Some(_), ..) => usage("`list` and `cancel` come first, and take no --file"),
            (None, Some(_), _) if self.to.is_empty() && self.factor.is_none() => {
                usage("name the brokers with --to, or the number of replicas with --factor")
            }
            (None, Some(topic), _) => self.start(printer, &self.placement(topic)),
            (None, None, Some(file)) => self.start(printer, &read_plan(file)?),
            (None, None, None) if self.from_factor.is_some() => {
                let request = json!({"from_factor": self.from_factor, "factor": self.factor});
                self.start(printer, &request)
            }
            (None, None, None) => {
                usage("name a topic, --from-factor, a --file, `list` or `cancel`")
            }
        }
    }

    fn placement(&self, topic: &str) -> Value {
        let mut request = json!({"topic": topic});
        if !self.to.is_empty() {
            request["to"] = json!(self.to);
        }
        if let Some(factor) = self.factor {
            request["factor"] = json!(factor);
        }
        request
    }

    /// Starts a reassignment, and waits for the partitions that it concerns.
    fn start(&self, printer: &mut Printer, request: &Value) -> Result<(), CliError> {
        let state = self
            .admin
            .operate(Method::POST, PATH, &request.to_string())?;
        if self.factor == Some(2) {
            note(TWO_REPLICAS);
        }
        let named = items(&request["partitions"]).iter().chain([request]);
        let topics: BTreeSet<_> = named.filter_map(|entry| entry["topic"].as_str()).collect();
        let work_status = |state: &State| {
            let all = state.reassignments.iter();
            let ours = Vec::from_iter(all.filter(|reassignment| match self.from_factor {
                Some(factor) => reassignment.from.len() == usize::from(factor),
                None => topics.contains(reassignment.topic.as_str()),
            }));
            if ours.is_empty() {
                return Ok(WorkStatus::Done);
            }
            let causes = ours
                .iter()
                .filter_map(|reassignment| reassignment.waits_because.clone());
            Ok(WorkStatus::Left {
                partitions: ours.len() as u64,
                bytes: ours
                    .iter()
                    .map(|reassignment| reassignment.bytes_left)
                    .sum(),
                causes: causes.collect(),
            })
        };
        let work = Work {
            path: PATH.to_owned(),
            // Not "succeeded": a cancelled reassignment disappears from the list in the same way.
            done: "the reassignment has ended".to_owned(),
            in_progress: "the reassignment continues: `klamm reassign list` shows it, `klamm reassign cancel` cancels it".to_owned(),
        };
        self.wait
            .follow(&self.admin, printer, &work, state, work_status)
    }
}

/// The request for the plan in a file.
fn read_plan(file: &Path) -> Result<Value, CliError> {
    let refused = |what, why| CliError::Refused {
        what: format!("{} is not {what}", file.display()),
        why,
    };
    let json = serde_json::from_str(&files::read_text(file)?);
    let json = json.map_err(|error| refused("JSON", error.to_string()))?;
    let plan = Plan::read(json).map_err(|why| refused("a valid plan", why))?;
    if plan.has_log_dirs {
        note(
            "the plan's log_dirs are not applied: replicas that stay keep their directories, and \
             brokers choose those of new ones. kafka-reassign-partitions.sh moves them between directories",
        );
    }
    Ok(plan.request)
}
