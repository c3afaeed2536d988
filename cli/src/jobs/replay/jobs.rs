//! `klamm replay create`, `status`, `pause`, `resume` and `cancel`: replays that run on the
//! brokers.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Args;
use serde_json::{Value, json};

use super::progress;
use super::request::Request;
use crate::admin::{Admin, parse};
use crate::clock::{self, Deadline};
use crate::error::CliError;
use crate::interrupt::Interrupt;
use crate::output::{Column, Printer};

/// Interval for updating the progress of a replay.
const PAUSE: Duration = Duration::from_millis(500);

/// `klamm replay create`.
#[derive(Debug, Args)]
pub(super) struct Create {
    #[command(flatten)]
    request: Request,
    #[command(flatten)]
    admin: Admin,
}

/// `klamm replay status`.
#[derive(Debug, Args)]
pub(super) struct Status {
    /// Show only this replay
    name: Option<String>,
    /// Show the progress until the replay is done
    #[arg(long, requires = "name")]
    follow: bool,
    #[command(flatten)]
    admin: Admin,
}

/// `klamm replay pause`, `resume` and `cancel`, which need only a name.
#[derive(Debug, Args)]
pub(super) struct Change {
    /// Name of the replay
    name: String,
    #[command(flatten)]
    admin: Admin,
}

const COLUMNS: &[Column] = &[
    ("NAME", "name"),
    ("TOPIC", "topic"),
    ("TO", "to"),
    ("STATE", "state"),
    ("LOOKED AT", "done"),
    ("COPIED", "records"),
    ("TROUBLE", "reason"),
];

impl Create {
    pub(super) fn run(self) -> Result<(), CliError> {
        let (_, answer) = self
            .admin
            .post_to_controller("/replays", &self.request.to_string())?;
        let replay = parse(&answer)?;
        let name = replay["name"].as_str().unwrap_or_default();
        let sentence = format!(
            "{name} is {}: `klamm replay status {name} --follow` shows its progress",
            replay["state"].as_str().unwrap_or("known")
        );
        Printer::new(self.admin.options.output).say(&replay, &sentence)
    }
}

impl Change {
    pub(super) fn run(self, what: &str) -> Result<(), CliError> {
        let path = format!("/replays/{}/{what}", self.name);
        let (_, answer) = self.admin.post_to_controller(&path, "")?;
        let replay = parse(&answer)?;
        let state = replay["state"].as_str().unwrap_or_default();
        let sentence = format!("{} is {state}", self.name);
        Printer::new(self.admin.options.output).say(&replay, &sentence)
    }
}

impl Status {
    pub(super) fn run(self) -> Result<(), CliError> {
        match &self.name {
            Some(name) if self.follow => self.follow(name),
            _ => self.show(),
        }
    }

    fn show(&self) -> Result<(), CliError> {
        let known = self.known()?.into_values();
        let is_wanted = |replay: &Value| {
            let name = self.name.as_deref();
            name.is_none_or(|name| replay["name"] == name)
        };
        let rows: Vec<_> = known.filter(is_wanted).map(row).collect();
        if let Some(name) = self.name.as_ref().filter(|_| rows.is_empty()) {
            return Err(CliError::Refused {
                what: format!("replay {name}"),
                why: "there is no such replay".to_owned(),
            });
        }
        Printer::new(self.admin.options.output).rows(COLUMNS, &rows, "there are no replays")
    }

    /// The replays by name.
    fn known(&self) -> Result<BTreeMap<String, Value>, CliError> {
        let answer = parse(&self.admin.get_available("/replays")?)?;
        let replays = answer.as_array().into_iter().flatten();
        let name = |replay: &Value| replay["name"].as_str().unwrap_or_default().to_owned();
        Ok(replays
            .map(|replay| (name(replay), replay.clone()))
            .collect())
    }

    fn follow(&self, name: &str) -> Result<(), CliError> {
        let interrupt = Interrupt::catch()?;
        let bar = progress::bar(0);
        let refused = |why: &str| CliError::Refused {
            what: format!("replay {name}"),
            why: why.to_owned(),
        };
        let mut patience = Deadline::after(Duration::ZERO);
        while !interrupt.asked() {
            // The replay survives a change of controller, and so does this.
            let mut known = match self.known() {
                Err(CliError::Unreachable { .. }) if !patience.has_passed() => {
                    clock::sleep(PAUSE);
                    continue;
                }
                known => known?,
            };
            patience = Deadline::after(self.admin.options.timeout);
            let replay = known
                .remove(name)
                .ok_or_else(|| refused("there is no such replay"))?;
            let progress = &replay["progress"];
            if let (Some(position), Some(end)) =
                (progress["position"].as_u64(), progress["end"].as_u64())
            {
                bar.set_length(end);
                bar.set_position(position);
            }
            match replay["state"].as_str() {
                Some("running") => clock::sleep(PAUSE),
                Some("done") => {
                    bar.finish_and_clear();
                    let printer = &mut Printer::new(self.admin.options.output);
                    let copied = progress::records(progress).map(|all| format!(": {all} copied"));
                    let trouble = replay["reason"].as_str().map(|text| format!("; {text}"));
                    let (copied, trouble) =
                        (copied.unwrap_or_default(), trouble.unwrap_or_default());
                    return printer.say(&replay, &format!("{name} is done{copied}{trouble}"));
                }
                Some("failed") => {
                    return Err(refused(replay["reason"].as_str().unwrap_or("it failed")));
                }
                state => return Err(refused(&format!("it is {}", state.unwrap_or("unknown")))),
            }
        }
        Err(CliError::Interrupted(format!(
            "{name} continues on the brokers"
        )))
    }
}

/// A row of the table, with the progress in percent.
fn row(mut replay: Value) -> Value {
    let request = replay["request"].clone();
    for field in ["topic", "to"] {
        replay[field] = request[field].clone();
    }
    let progress = &replay["progress"];
    let counts = (progress["position"].as_u64(), progress["end"].as_u64());
    replay["records"] = json!(progress::records(progress));
    replay["done"] = match counts {
        (Some(position), Some(end)) => json!(format!("{}%", 100 * position / end.max(1))),
        _ => Value::Null,
    };
    replay
}
