//! `klamm topic`: lists, describes and changes topics.

mod elect;
mod records;

use std::path::PathBuf;

use clap::{Args, Subcommand};
use klamm_model::wording::counted;
use rdkafka::metadata::MetadataTopic;
use rdkafka::types::RDKafkaErrorCode;
use serde::Serialize;
use serde_json::{Value, json};

use crate::cluster::{Cluster, Partition};
use crate::config::{self, Resource};
use crate::connection::{Connection, pair};
use crate::error::{CliError, reason};
use crate::native::topics::{self, Answer, NewTopic, Refusal};
use crate::output::{Column, Printer, TypedColumn, agreeing, cell, note};
use crate::properties;
use crate::wire::{ConnectBroker, WireClient};

/// The warning for a command that gives partitions two replicas.
pub(crate) const TWO_REPLICAS: &str =
    "in Klamm, a partition with two replicas stops while either broker is down: use 3";

/// `klamm topic`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Topic {
    #[command(flatten)]
    connection: Connection,
    #[command(subcommand)]
    action: Action,
}

const EXAMPLES: &str = "Examples:\n  \
    klamm topic list\n  \
    klamm topic describe orders --output json\n  \
    klamm topic create orders --partitions 6 --replication 3 -c retention.ms=86400000\n  \
    klamm topic create orders --config-file orders.properties\n  \
    klamm topic partitions orders 12\n  \
    klamm topic delete orders\n\n\
    Sizes on disk are not shown, because librdkafka cannot request them.";

#[derive(Debug, Subcommand)]
enum Action {
    /// Lists all topics.
    List {
        /// Include Kafka's internal topics, such as __consumer_offsets
        #[arg(long)]
        internal: bool,
    },
    /// Shows leaders, replicas, offsets, and settings that differ from their defaults.
    Describe {
        #[command(flatten)]
        topics: Names,
    },
    /// Creates topics.
    Create(Create),
    /// Deletes topics and all their records.
    Delete {
        #[command(flatten)]
        topics: Names,
        /// Do not fail if a topic does not exist
        #[arg(long)]
        if_exists: bool,
    },
    /// Deletes all records of a topic. Its settings and the offsets of groups stay.
    Empty {
        /// The topic to empty
        topic: String,
    },
    /// Adds partitions to a topic. Most keys will then map to a different partition than before.
    Partitions {
        /// The topic that gets more partitions
        topic: String,
        /// The new total number of partitions
        #[arg(value_parser = clap::value_parser!(u32).range(1..=100_000))]
        total: u32,
    },
    /// Deletes the records of a partition before an offset.
    DeleteRecords(records::DeleteRecords),
    /// Moves leadership back to the preferred replicas, or forces an unclean election.
    ElectLeaders(elect::ElectLeaders),
}

/// The topics of a command. Kafka's tools name them with an option.
#[derive(Debug, Args)]
struct Names {
    /// The names of the topics
    #[arg(required_unless_present = "named_topics")]
    topics: Vec<String>,
    #[arg(short = 't', long = "topic", hide = true)]
    named_topics: Vec<String>,
}

impl Names {
    fn all(&self) -> Vec<String> {
        [&self.topics[..], &self.named_topics].concat()
    }
}

#[derive(Debug, Args)]
struct Create {
    #[command(flatten)]
    topics: Names,
    /// Partitions of each topic; by default the cluster's num.partitions
    #[arg(long, value_parser = clap::value_parser!(i32).range(1..=100_000))]
    partitions: Option<i32>,
    /// Replicas of each partition; by default the cluster's default.replication.factor
    #[arg(long, alias = "replication-factor", value_parser = clap::value_parser!(i32).range(1..=1_000))]
    replication: Option<i32>,
    /// A setting of the topic; repeatable, and overrides the file
    #[arg(short, long, value_name = "KEY=VALUE", value_parser = pair)]
    config: Vec<(String, String)>,
    /// A file of settings, one `key=value` per line, or - for standard input
    #[arg(long, value_name = "FILE")]
    config_file: Option<PathBuf>,
    /// Do not fail if a topic already exists
    #[arg(long)]
    if_not_exists: bool,
}

const LIST: &[TypedColumn<Summary>] = &[
    ("TOPIC", |row| cell(&row.topic)),
    ("PARTITIONS", |row| cell(row.partitions)),
    ("REPLICATION", |row| cell(row.replication)),
    ("UNDER-REPLICATED", |row| cell(row.under_replicated)),
    ("WITHOUT LEADER", |row| cell(row.without_leader)),
];
const PARTITIONS: &[Column] = &[
    ("PARTITION", "partition"),
    ("LEADER", "leader"),
    ("REPLICAS", "replicas"),
    ("ISR", "isr"),
    ("BEGIN", "begin"),
    ("END", "end"),
];
const CONFIGS: &[Column] = &[("SETTING", "name"), ("VALUE", "value"), ("FROM", "source")];

impl Topic {
    pub(crate) fn run(self, connect: ConnectBroker) -> Result<(), CliError> {
        let cluster = match self.action {
            Action::Describe { .. } => Cluster::connect_to_describe(&self.connection)?,
            _ => Cluster::connect(&self.connection)?,
        };
        let mut printer = Printer::new(self.connection.output);
        match self.action {
            Action::List { internal } => list(&cluster, internal, &mut printer),
            Action::Describe { topics } => describe(&cluster, &topics.all(), &mut printer),
            Action::Create(create) => create.run(&cluster, &self.connection, connect, &mut printer),
            Action::Delete { topics, if_exists } => {
                delete(&cluster, &topics.all(), if_exists, &mut printer)
            }
            Action::Empty { topic } => records::empty(&cluster, &topic, &mut printer),
            Action::Partitions { topic, total } => grow(&cluster, &topic, total, &mut printer),
            Action::DeleteRecords(deletion) => deletion.run(&cluster, &mut printer),
            Action::ElectLeaders(election) => {
                let mut client = WireClient::new(&cluster, &self.connection, connect)?;
                election.run(&mut client, &mut printer)
            }
        }
    }
}

/// Recognizes internal topics by name, since librdkafka does not pass on the protocol's flag.
fn is_internal(name: &str) -> bool {
    name.starts_with("__")
}

fn list(cluster: &Cluster, internal: bool, printer: &mut Printer) -> Result<(), CliError> {
    let (shown, hidden): (Vec<_>, Vec<_>) = cluster
        .topics()
        .partition(|topic| internal || !is_internal(topic.name()));
    // Consumer groups depend on them, so their problems must not be hidden, too.
    for topic in hidden.into_iter().map(summary) {
        let behind = topic.under_replicated;
        let leaderless = topic.without_leader;
        if behind != 0 || leaderless != 0 {
            let name = topic.topic;
            note(&format!(
                "{name}: {} {} under-replicated, {leaderless} {} no leader (see --internal)",
                counted(behind, "partition"),
                agreeing(behind, "is", "are"),
                agreeing(leaderless, "has", "have")
            ));
        }
    }
    let rows: Vec<_> = shown.into_iter().map(summary).collect();
    printer.rows(LIST, &rows, "there are no topics that this client may see")
}

#[derive(Serialize)]
struct Summary {
    topic: String,
    partitions: usize,
    replication: Option<usize>,
    under_replicated: usize,
    without_leader: usize,
    internal: bool,
}

fn summary(topic: &MetadataTopic) -> Summary {
    let partitions = topic.partitions();
    let behind = partitions
        .iter()
        .filter(|partition| partition.isr().len() < partition.replicas().len());
    Summary {
        topic: topic.name().to_owned(),
        partitions: partitions.len(),
        replication: partitions
            .iter()
            .map(|partition| partition.replicas().len())
            .max(),
        under_replicated: behind.count(),
        without_leader: partitions
            .iter()
            .filter(|partition| partition.leader() < 0)
            .count(),
        internal: is_internal(topic.name()),
    }
}

fn describe(cluster: &Cluster, topics: &[String], printer: &mut Printer) -> Result<(), CliError> {
    for name in topics {
        let topic = cluster.topic(name)?;
        let partitions = partitions(cluster, topic);
        let settings = config::entries(cluster, &Resource::Topic(name.clone()))?;
        let are_hidden = settings.is_empty();
        if are_hidden {
            note(&format!("settings of topic {name}: {}", config::HIDDEN));
        }
        let settings: Vec<_> = settings
            .iter()
            .filter(|entry| !config::is_default(entry))
            .map(config::row)
            .collect();
        if printer.is_json() {
            let mut object = json!(summary(topic));
            object["partitions"] = Value::Array(partitions);
            object["configs"] = json!((!are_hidden).then_some(settings));
            printer.say(&object, "")?;
            continue;
        }
        printer.title(&format!("Topic {name}"))?;
        printer.table(PARTITIONS, &partitions)?;
        match settings.is_empty() {
            true if are_hidden => {}
            true => printer.say(&Value::Null, "All settings are defaults.\n")?,
            false => {
                printer.table(CONFIGS, &settings)?;
                printer.say(&Value::Null, "")?;
            }
        }
    }
    printer.flush()
}

fn partitions(cluster: &Cluster, topic: &MetadataTopic) -> Vec<Value> {
    let mut partitions: Vec<_> = topic.partitions().iter().collect();
    partitions.sort_by_key(|partition| partition.id());
    let named = partitions.iter();
    let named = named.map(|partition| (topic.name().to_owned(), partition.id()));
    let named: Vec<Partition> = named.collect();
    let known = cluster.known_bounds(&named);
    let rows = partitions.into_iter().zip(named).map(|(partition, name)| {
        let bounds = known.get(&name);
        json!({
            "partition": partition.id(),
            "leader": (partition.leader() >= 0).then(|| partition.leader()),
            "replicas": partition.replicas(),
            "isr": partition.isr(),
            "begin": bounds.map(|(begin, _)| begin),
            "end": bounds.map(|(_, end)| end),
        })
    });
    rows.collect()
}

impl Create {
    fn run(
        &self,
        cluster: &Cluster,
        connection: &Connection,
        connect: ConnectBroker,
        printer: &mut Printer,
    ) -> Result<(), CliError> {
        let settings = properties::with(self.config_file.as_deref(), &self.config)?;
        let names = self.topics.all();
        let new = names.iter().map(|name| NewTopic {
            name,
            partitions: self.partitions,
            replicas: self.replication,
            settings: &settings,
        });
        let answers = topics::create(cluster, &new.collect::<Vec<_>>())?;
        if self.replication == Some(2) && answers.iter().any(Result::is_ok) {
            note(TWO_REPLICAS);
        }
        // All topics have the same settings, so one of them is enough.
        if let Some(created) = answers.iter().find_map(|answer| answer.as_ref().ok()) {
            config::note_for_new_topic(cluster, connection, connect, created, settings.clone());
        }
        let tolerated = self
            .if_not_exists
            .then_some((RDKafkaErrorCode::TopicAlreadyExists, "existed already"));
        print_answers(printer, "topic", answers, "created", tolerated)
    }
}

fn delete(
    cluster: &Cluster,
    topics: &[String],
    if_exists: bool,
    printer: &mut Printer,
) -> Result<(), CliError> {
    let names: Vec<_> = topics.iter().map(String::as_str).collect();
    let admin = cluster.admin()?;
    let answers = pollster::block_on(admin.delete_topics(&names, &cluster.admin_options()))
        .map_err(|error| cluster.failed("the topics are not deleted", &error))?;
    let answers = answers
        .into_iter()
        .map(|answer| answer.map_err(Refusal::of_code));
    let answers = answers.collect();
    let tolerated =
        if_exists.then_some((RDKafkaErrorCode::UnknownTopicOrPartition, "did not exist"));
    print_answers(printer, "topic", answers, "deleted", tolerated)
}

fn grow(cluster: &Cluster, topic: &str, total: u32, printer: &mut Printer) -> Result<(), CliError> {
    let before = cluster.topic(topic)?.partitions().len();
    let total = usize::try_from(total).unwrap_or(usize::MAX);
    if total <= before {
        return Err(CliError::Refused {
            what: format!("topic {topic}"),
            why: format!(
                "it has {} already, and their number can only grow",
                counted(before, "partition")
            ),
        });
    }
    let answers = topics::grow(cluster, topic, total)?;
    let done = format!("has {total} partitions");
    print_answers(printer, "topic", answers, &done, None)
}

/// Prints the cluster's answer for each resource: one line or JSON object each, and refusals to
/// standard error, too. A refusal with the code `tolerated` counts as success.
pub(crate) fn print_answers(
    printer: &mut Printer,
    noun: &str,
    answers: Vec<Answer>,
    done: &str,
    tolerated: Option<(RDKafkaErrorCode, &str)>,
) -> Result<(), CliError> {
    let total = answers.len();
    let mut refusals = Vec::new();
    for answer in answers {
        let (name, result) = match answer {
            Ok(name) => (name, done),
            Err(refusal) => match tolerated {
                Some((code, what)) if code == refusal.code => (refusal.name, what),
                _ => {
                    if printer.is_json() {
                        printer.say(&refused(noun, &refusal), "")?;
                    }
                    refusals.push(refusal);
                    continue;
                }
            },
        };
        printer.say(
            &json!({ noun: name, "result": result }),
            &format!("{noun} {name} {result}"),
        )?;
    }
    report_refusals(noun, total, refusals)
}

/// A refusal as a JSON object.
fn refused(noun: &str, refusal: &Refusal) -> Value {
    let why = (!refusal.why.is_empty()).then_some(&refusal.why);
    json!({ noun: refusal.name, "error": reason(refusal.code), "reason": why })
}

/// Returns the refusal itself if there was only one resource. Otherwise prints each refusal, and
/// returns how many there were.
pub(crate) fn report_refusals(
    noun: &str,
    total: usize,
    refusals: Vec<Refusal>,
) -> Result<(), CliError> {
    let failed = refusals.len();
    let mut errors: Vec<_> = refusals
        .into_iter()
        .map(|refusal| refusal.of(noun))
        .collect();
    if failed < total {
        errors.iter().for_each(|error| note(&error.to_string()));
        return match failed {
            0 => Ok(()),
            _ => Err(CliError::Partly {
                failed: failed as u64,
                total: total as u64,
                what: "were refused",
            }),
        };
    }
    let Some(last) = errors.pop() else {
        return Ok(());
    };
    errors.iter().for_each(|error| note(&error.to_string()));
    Err(last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_verdict_distinguishes_success_failure_and_partial_success() {
        let refusal = || Refusal::of_code(("a".to_owned(), RDKafkaErrorCode::InvalidTopic));
        assert!(report_refusals("topic", 2, vec![]).is_ok());
        let partly = report_refusals("topic", 2, vec![refusal()]);
        assert!(matches!(partly, Err(CliError::Partly { failed: 1, .. })));
        let refused = report_refusals("topic", 1, vec![refusal()]).expect_err("refused");
        assert!(refused.to_string().starts_with("topic a: "), "{refused}");
        assert!(matches!(refused, CliError::Refused { .. }));
    }
}
