//! `klamm replay`: copies the records of a time range into a topic.
//!
//! [`klamm_replay`] decides what to copy, and where an interrupted replay continues. This module has
//! the options, the output, and the [`client`] and the producer ([`target`]), which are librdkafka's.
//!
//! Either this process copies the records ([`run`]), or the brokers start one that does ([`jobs`]).

mod client;
mod export;
mod heartbeat;
mod jobs;
mod options;
mod progress;
mod reading;
mod request;
mod run;
mod selection;
mod target;

use clap::{Args, Subcommand};

use self::export::Export;
use self::jobs::{Change, Create, Status};
pub use self::request::replay_arguments;
use self::run::Run;
use crate::error::CliError;

/// `klamm replay`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Replay {
    #[command(subcommand)]
    action: Action,
}

const EXAMPLES: &str = "Examples:\n  \
    klamm replay run orders --to orders.again --create-target --name incident-7 \\\n    \
    --from 2026-12-18T18:00:00Z --until 2026-12-18T19:00:00Z --dry-run\n  \
    klamm replay create orders --to orders.again --create-target --name incident-7 \\\n    \
    --from 2026-12-18T18:00:00Z --until 2026-12-18T19:00:00Z\n  \
    klamm replay status incident-7 --follow\n  \
    klamm replay export orders --from 2026-12-18T18:00:00Z --file hour.jsonl\n\n\
    Each copy has the headers klamm.replay (the name), klamm.source (topic:partition:offset),\n\
    klamm.count (the copies in its partition so far) and klamm.scope (what the replay has selected).";

#[derive(Debug, Subcommand)]
enum Action {
    /// Has the brokers copy the records. They continue even if this process or one of the brokers
    /// stops.
    Create(Box<Create>),
    /// Shows the brokers' replays and their progress.
    Status(Status),
    /// Pauses a replay on the brokers.
    Pause(Change),
    /// Resumes a replay on the brokers that was paused or has failed.
    Resume(Change),
    /// Stops a replay on the brokers and deletes it. Records already copied stay.
    Cancel(Change),
    /// Copies the records in this process, between any two clusters. If interrupted, the same
    /// command continues.
    Run(Box<Run>),
    /// Writes records as lines of JSON, which `klamm produce --format json` can read.
    Export(Box<Export>),
}

impl Replay {
    pub(crate) fn run(self) -> Result<(), CliError> {
        match self.action {
            Action::Create(create) => create.run(),
            Action::Status(status) => status.run(),
            Action::Pause(change) => change.run("pause"),
            Action::Resume(change) => change.run("resume"),
            Action::Cancel(change) => change.run("cancel"),
            Action::Run(run) => run.run(),
            Action::Export(export) => export.run(),
        }
    }
}
