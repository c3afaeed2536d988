//! `klamm replay create`, `status`, `pause`, `resume` and `cancel`: replays that run on the
//! brokers.

use std::time::Duration;

use clap::Args;
use klamm_admin_api::replay::{Replay, ReplayState};

use super::progress;
use super::request::Request;
use crate::admin::{Admin, BrokerResponse};
use crate::clock::{self, Deadline};
use crate::error::CliError;
use crate::interrupt::Interrupt;
use crate::output::{Printer, TypedColumn, cell};

/// Interval for updating the progress of a replay.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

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

const COLUMNS: &[TypedColumn<Replay>] = &[
    ("NAME", |replay| cell(&replay.name)),
    ("TOPIC", |replay| cell(&replay.request["topic"])),
    ("TO", |replay| cell(&replay.request["to"])),
    ("STATE", |replay| cell(&replay.state)),
    ("LOOKED AT", |replay| cell(percent(replay))),
    ("COPIED", |replay| cell(describe_copies(replay))),
    ("TROUBLE", |replay| cell(&replay.reason)),
];

impl Create {
    pub(super) fn run(self) -> Result<(), CliError> {
        let (_, answer) = self
            .admin
            .post_to_controller("/replays", &self.request.to_string())?;
        let replay = BrokerResponse::<Replay>::parse(&answer)?;
        let Replay { name, state, .. } = &*replay;
        let sentence =
            format!("{name} is {state}: `klamm replay status {name} --follow` shows its progress");
        Printer::new(self.admin.options.output).say(&replay.json, &sentence)
    }
}

impl Change {
    pub(super) fn run(self, action: &str) -> Result<(), CliError> {
        let path = format!("/replays/{}/{action}", self.name);
        let (_, answer) = self.admin.post_to_controller(&path, "")?;
        let replay = BrokerResponse::<Replay>::parse(&answer)?;
        let sentence = format!("{} is {}", self.name, replay.state);
        Printer::new(self.admin.options.output).say(&replay.json, &sentence)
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
        let rows: Vec<_> = self.fetch_replays()?.into_iter().map(row).collect();
        if let Some(name) = &self.name
            && rows.is_empty()
        {
            return Err(CliError::Refused {
                what: format!("replay {name}"),
                why: "there is no such replay".to_owned(),
            });
        }
        Printer::new(self.admin.options.output).rows(COLUMNS, &rows, "there are no replays")
    }

    /// The replay with the name, or all replays. Brokers sort them by name.
    fn fetch_replays(&self) -> Result<Vec<BrokerResponse<Replay>>, CliError> {
        let answer = self.admin.get_available("/replays")?;
        let mut replays =
            BrokerResponse::<Vec<BrokerResponse<Replay>>>::parse(&answer)?.into_fields();
        replays.retain(|replay| self.name.as_ref().is_none_or(|name| replay.name == *name));
        Ok(replays)
    }

    fn follow(&self, name: &str) -> Result<(), CliError> {
        let interrupt = Interrupt::catch()?;
        let bar = progress::bar(0);
        let refused = |why: &str| CliError::Refused {
            what: format!("replay {name}"),
            why: why.to_owned(),
        };
        let mut retry_deadline = Deadline::after(Duration::ZERO);
        while !interrupt.is_requested() {
            // The replay continues after a change of controller, so keep polling through a short outage.
            let mut replays = match self.fetch_replays() {
                Err(CliError::Unreachable { .. }) if !retry_deadline.has_passed() => {
                    clock::sleep(POLL_INTERVAL);
                    continue;
                }
                replays => replays?,
            };
            retry_deadline = Deadline::after(self.admin.options.timeout);
            let replay = replays
                .pop()
                .ok_or_else(|| refused("there is no such replay"))?;
            if let Some((position, end)) = position(&replay) {
                bar.set_length(end);
                bar.set_position(position);
            }
            match &replay.state {
                ReplayState::Running => clock::sleep(POLL_INTERVAL),
                ReplayState::Done => {
                    bar.finish_and_clear();
                    let mut sentence = format!("{name} is done");
                    sentence
                        .extend(describe_copies(&replay).map(|count| format!(": {count} copied")));
                    sentence.extend(replay.reason.as_ref().map(|text| format!("; {text}")));
                    return Printer::new(self.admin.options.output).say(&replay.json, &sentence);
                }
                ReplayState::Failed => {
                    return Err(refused(replay.reason.as_deref().unwrap_or("it failed")));
                }
                state => return Err(refused(&format!("it is {state}"))),
            }
        }
        Err(CliError::Interrupted(format!(
            "{name} continues on the brokers"
        )))
    }
}

/// Adds the columns that the broker's JSON lacks.
fn row(mut replay: BrokerResponse<Replay>) -> BrokerResponse<Replay> {
    for field in ["topic", "to"] {
        replay.json[field] = replay.request[field].clone();
    }
    replay.json["records"] = describe_copies(&replay).into();
    replay.json["done"] = percent(&replay).into();
    replay
}

/// How many offsets the replay has passed, and how many there are.
fn position(replay: &Replay) -> Option<(u64, u64)> {
    let progress = replay.progress.as_ref()?;
    progress.position.zip(progress.end)
}

fn percent(replay: &Replay) -> Option<String> {
    position(replay).map(|(position, end)| format!("{}%", 100 * position / end.max(1)))
}

fn describe_copies(replay: &Replay) -> Option<String> {
    progress::describe_copies(replay.progress.as_ref()?)
}
