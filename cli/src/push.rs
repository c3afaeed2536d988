//! `klamm push`: subscriptions that deliver records to web services and functions.

mod credentials;

use std::time::Duration;

use clap::{Args, Subcommand};
use klamm_admin_api::UnreachableBroker;
use klamm_admin_api::push::{Push as Subscription, PushState, Pushes};
use serde_json::{Value, json};

use self::credentials::Credentials;
use crate::admin::{Admin, BrokerResponse, percent_encoded};
use crate::clock::millis;
use crate::error::CliError;
use crate::output::{Printer, TypedColumn, cell, note};
use crate::position;

const EXAMPLES: &str = "Examples:\n  \
    klamm push create billing --topic orders --to https://billing.example.com/orders --dead-letters orders.dead\n  \
    klamm push create resize --topic images --to lambda:eu-central-1:resize --batch 100 --wait 50ms\n  \
    klamm push status";

/// `klamm push`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Push {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Creates a subscription, and prints the secret that signs its calls.
    #[command(after_help = EXAMPLES)]
    Create(Box<Create>),
    /// Shows the subscriptions with their state and delay.
    #[command(visible_alias = "list")]
    Status(Status),
    /// Stops the deliveries of a subscription.
    Pause(Change),
    /// Continues the deliveries where they have stopped.
    Resume(Change),
    /// Delivers the dead letters of a subscription again.
    Redrive(Change),
    /// Creates and prints a new secret. For a day, calls are also signed with the old one.
    Rotate(Change),
    /// Deletes a subscription. Its consumer group and the group's offsets stay.
    Delete(Change),
}

#[derive(Debug, Args)]
struct Create {
    /// Name of the subscription. Its consumer group is klamm.push.NAME
    name: String,
    /// The topic to deliver
    #[arg(long)]
    topic: String,
    /// A URL, lambda:REGION:FUNCTION, or the ARN of a function
    #[arg(long, value_name = "DESTINATION")]
    to: String,
    /// Where to begin: beginning, end, or a time such as 2026-11-25T10:00:00Z or 2h [default: the
    /// offsets of the group if it has any, otherwise end]
    #[arg(long, value_name = "POSITION", value_parser = parse_start, allow_hyphen_values = true)]
    from: Option<Value>,
    /// Limit for concurrent calls in the whole cluster. Each broker can make at least one [default: 16]
    #[arg(long, value_name = "N")]
    concurrency: Option<u32>,
    /// Limit for calls per second in the whole cluster, such as 500 or 500/s [default: no limit]
    #[arg(long, value_name = "N", value_parser = parse_rate)]
    rate: Option<u32>,
    /// Limit for the records in one call [default: 1, and 100 for a function]
    #[arg(long, value_name = "N")]
    batch: Option<u32>,
    /// How long a record may wait for its batch to fill, such as 50ms [default: 0s]
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    wait: Option<Duration>,
    /// The body of a call [default: value for single records, json for batches, lambda for a function]
    #[arg(long, value_parser = ["value", "json", "cloudevents", "lambda"])]
    format: Option<String>,
    /// Which records keep their order: those with the same key, or all of a partition [default: key, and
    /// partition for the format lambda]
    #[arg(long, value_parser = ["key", "partition"])]
    order: Option<String>,
    /// How long a call may take [default: 30s]
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    call_timeout: Option<Duration>,
    /// The topic for records that the endpoint keeps rejecting. Without it, such a record is retried forever, and
    /// blocks later records with the same key
    #[arg(long, value_name = "TOPIC")]
    dead_letters: Option<String>,
    /// How often a record is tried before it becomes a dead letter [default: 5]
    #[arg(long, value_name = "N", requires = "dead_letters")]
    attempts: Option<u32>,
    /// The pauses between the attempts of a record. The last one is repeated [default: 1s,10s,1m,2m]
    #[arg(long, value_name = "TIMES", value_delimiter = ',', value_parser = humantime::parse_duration)]
    retry_pauses: Option<Vec<Duration>>,
    /// While all calls fail, each broker turns only one record into a dead letter per interval of this length
    /// [default: 1h]
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration, requires = "dead_letters")]
    patience: Option<Duration>,
    /// Replace all options of an existing subscription. It keeps its secret, and keeps its position unless --from
    /// is given
    #[arg(long)]
    replace: bool,
    #[command(flatten)]
    credentials: Credentials,
    #[command(flatten)]
    admin: Admin,
}

#[derive(Debug, Args)]
struct Status {
    /// Show only this subscription
    name: Option<String>,
    #[command(flatten)]
    admin: Admin,
}

#[derive(Debug, Args)]
struct Change {
    /// Name of the subscription
    name: String,
    #[command(flatten)]
    admin: Admin,
}

const COLUMNS: &[TypedColumn<Subscription>] = &[
    ("NAME", |push| cell(&push.name)),
    ("TOPIC", |push| cell(&push.options["topic"])),
    ("TO", |push| cell(&push.options["to"])),
    ("STATE", |push| cell(&push.state)),
    ("DELIVERED", |push| cell(push.progress.delivered)),
    ("DEAD", |push| cell(push.progress.dead)),
    ("MEAN MS", |push| cell(push.delay_mean_ms)),
    ("P99 MS", |push| cell(push.delay_p99_ms)),
    ("OLDEST S", |push| cell(push.progress.oldest_ms / 1_000)),
    ("TROUBLE", |push| cell(&push.reason)),
];

impl Push {
    pub(crate) fn run(self) -> Result<(), CliError> {
        match self.command {
            Command::Create(create) => create.run(),
            Command::Status(status) => status.run(),
            Command::Pause(change) => change.run("pause", "is paused"),
            Command::Resume(change) => change.run("resume", "is resumed"),
            Command::Redrive(change) => {
                change.run("redrive", "will deliver its dead letters again")
            }
            Command::Rotate(change) => change.run("rotate", "has a new secret"),
            Command::Delete(change) => change.run(
                "delete",
                "is deleted; its consumer group stays until `klamm group delete`",
            ),
        }
    }
}

impl Create {
    fn run(self) -> Result<(), CliError> {
        let pauses = self
            .retry_pauses
            .map(|pauses| pauses.into_iter().map(millis).collect::<Vec<_>>());
        let request = json!({
            "name": self.name, "topic": self.topic, "to": self.to, "from": self.from, "replace": self.replace,
            "concurrency": self.concurrency, "rate": self.rate, "batch": self.batch, "wait_ms": self.wait.map(millis),
            "format": self.format, "timeout_ms": self.call_timeout.map(millis), "dead_letters": self.dead_letters,
            "attempts": self.attempts, "patience_ms": self.patience.map(millis), "retry_pauses_ms": pauses,
            "order": self.order, "credentials": self.credentials.to_json()?,
        });
        let sentence = format!(
            "is saved: `klamm push status {}` shows whether it delivers",
            self.name
        );
        post_and_print(&self.admin, "/push", &request.to_string(), &sentence)
    }
}

impl Change {
    fn run(self, action: &str, sentence: &str) -> Result<(), CliError> {
        // Valid names need no encoding, but an invalid name must not change the path.
        let path = format!("/push/{}/{action}", percent_encoded(&self.name));
        post_and_print(&self.admin, &path, "", sentence)
    }
}

/// Sends a change to the controller. Prints the subscription's name followed by `sentence`, and any new secret.
fn post_and_print(admin: &Admin, path: &str, body: &str, sentence: &str) -> Result<(), CliError> {
    let (_, answer) = admin.post_to_controller(path, body)?;
    let push = BrokerResponse::<Subscription>::parse(&answer)?;
    let mut printer = Printer::new(admin.options.output);
    printer.say(&push.json, &format!("{} {sentence}", push.name))?;
    if push.state == PushState::Paused && !path.ends_with("/pause") {
        note("it delivers nothing until `klamm push resume`");
    }
    let is_signed = push.options["to"]
        .as_str()
        .is_some_and(|to| to.starts_with("http"));
    // The JSON above already contains the secret.
    if let Some(secret) = &push.secret
        && is_signed
        && !printer.is_json()
    {
        printer.say(&Value::Null, &format!("its calls are signed with {secret}"))?;
    }
    Ok(())
}

impl Status {
    fn run(self) -> Result<(), CliError> {
        let answer = BrokerResponse::<Pushes>::parse(&self.admin.get_available("/push")?)?;
        let mut rows = BrokerResponse::<Vec<BrokerResponse<Subscription>>>::from_json(
            answer.json["subscriptions"].clone(),
        )?
        .into_fields();
        rows.retain(|row| self.name.as_ref().is_none_or(|name| row.name == *name));
        if let Some(name) = &self.name
            && rows.is_empty()
        {
            return Err(CliError::Refused {
                what: format!("subscription {name}"),
                why: "there is no such subscription".to_owned(),
            });
        }
        Printer::new(self.admin.options.output).rows(
            COLUMNS,
            &rows,
            "there are no subscriptions",
        )?;
        note_unreachable(&answer.unreachable);
        Ok(())
    }
}

/// Warns about the brokers that are missing from the counts.
pub(crate) fn note_unreachable(brokers: &[UnreachableBroker]) {
    for UnreachableBroker { broker, reason } in brokers {
        note(&format!(
            "the counts of broker {broker} are missing: {reason}"
        ));
    }
}

fn parse_start(text: &str) -> Result<Value, String> {
    match text {
        "beginning" | "end" => Ok(text.into()),
        _ => position::time(text).map(Value::from),
    }
}

fn parse_rate(text: &str) -> Result<u32, String> {
    text.trim_end_matches("/s")
        .parse()
        .map_err(|_| "write a number of calls per second, such as 500/s".to_owned())
}
