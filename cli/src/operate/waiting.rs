//! Watches work that the brokers do, until it is done or the wait ends.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use clap::Args;
use indicatif::{DecimalBytes, ProgressBar, ProgressStyle};
use klamm_admin_api::cluster::MovesLeft;
use klamm_model::wording::counted;
use serde::de::DeserializeOwned;

use crate::admin::{Admin, BrokerResponse};
use crate::clock::{self, Deadline};
use crate::connection::duration;
use crate::error::{CliError, PARTLY, UNREACHABLE};
use crate::interrupt::Interrupt;
use crate::output::{Printer, note, printable};

/// Options of commands whose work takes a while.
#[derive(Clone, Debug, Args)]
pub(crate) struct Wait {
    /// Wait at most this long, such as 10m, and exit with 4 if the work is not done. The brokers continue it
    #[arg(long, value_name = "TIME", value_parser = duration)]
    wait: Option<Duration>,
    /// Return as soon as the command is accepted
    #[arg(long, conflicts_with = "wait")]
    no_wait: bool,
}

/// Work that the brokers have accepted.
pub(crate) struct Work {
    /// The request that returns its state.
    pub(crate) path: String,
    /// The sentence to print when the work is done.
    pub(crate) done: String,
    /// The sentence for work that continues without this command.
    pub(crate) in_progress: String,
}

/// The progress of the work, derived from a broker's response.
pub(crate) enum WorkStatus {
    Done,
    /// The work has ended with another result, which this sentence names.
    Ended(String),
    /// The work continues, and its size is unknown.
    Running {
        /// Why partitions wait.
        causes: Vec<String>,
    },
    Left {
        partitions: u64,
        bytes: u64,
        /// Why partitions wait.
        causes: Vec<String>,
    },
}

impl WorkStatus {
    pub(crate) fn of(is_done: bool, left: &MovesLeft) -> Self {
        if is_done {
            return Self::Done;
        }
        Self::Left {
            partitions: left.replicas_left.unwrap_or(0),
            bytes: left.bytes_left,
            causes: left
                .waiting
                .iter()
                .map(|partition| partition.reason.clone())
                .collect(),
        }
    }
}

/// The pause between two requests. A broker that was removed answers for one more second.
const PAUSE: Duration = Duration::from_millis(200);

impl Wait {
    /// Shows the progress of work whose first state is known, and prints its last state.
    pub(crate) fn follow<T: DeserializeOwned>(
        &self,
        admin: &Admin,
        printer: &mut Printer,
        work: &Work,
        mut state: BrokerResponse<T>,
        work_status: impl Fn(&T) -> Result<WorkStatus, CliError>,
    ) -> Result<(), CliError> {
        let interrupt = Interrupt::catch()?;
        let deadline = self.wait.map(Deadline::after);
        let mut progress = Progress::new();
        let mut retry_deadline = Deadline::after(admin.options.timeout);
        loop {
            let status = work_status(&state)?;
            let result = match &status {
                WorkStatus::Done => Some(&work.done),
                WorkStatus::Ended(sentence) => Some(sentence),
                WorkStatus::Running { .. } | WorkStatus::Left { .. } => None,
            };
            if let Some(sentence) = result {
                progress.bar.finish_and_clear();
                return printer.say(&state.json, sentence);
            }
            progress.show(status);
            if self.no_wait {
                return printer.say(&state.json, &work.in_progress);
            }
            if interrupt.is_requested() {
                return Err(CliError::Interrupted(work.in_progress.clone()));
            }
            if deadline.is_some_and(Deadline::has_passed) {
                if printer.is_json() {
                    printer.say(&state.json, "")?;
                }
                return Err(CliError::rejected(PARTLY, work.in_progress.clone()));
            }
            clock::sleep(PAUSE);
            // The work continues after a restart or a change of controller, so keep polling through a short outage.
            match admin.query(&work.path) {
                Ok(newer) => {
                    state = newer;
                    retry_deadline = Deadline::after(admin.options.timeout);
                }
                Err(error) if error.code() != UNREACHABLE => return Err(error),
                Err(error) if retry_deadline.has_passed() => {
                    let text = format!("{error}\n{}", work.in_progress);
                    return Err(CliError::rejected(UNREACHABLE, text));
                }
                Err(_) => {}
            }
        }
    }
}

/// A progress bar, which is shown only on a terminal, and notes about waiting partitions.
struct Progress {
    bar: ProgressBar,
    /// The current causes, and when each is worth a note.
    causes: BTreeMap<String, Deadline>,
    noted: BTreeSet<String>,
}

/// How long a cause must last before it is printed. Shorter waits are only changes of leader.
const NOTE_AFTER: Duration = Duration::from_secs(2);

impl Progress {
    fn new() -> Self {
        let bar = ProgressBar::new(0);
        // The bar is only cosmetic, so an invalid template is not an error.
        if let Ok(style) = ProgressStyle::with_template("{bar:30} {percent}%  {msg}") {
            bar.set_style(style);
        }
        Self {
            bar,
            causes: BTreeMap::new(),
            noted: BTreeSet::new(),
        }
    }

    fn show(&mut self, status: WorkStatus) {
        match status {
            WorkStatus::Done | WorkStatus::Ended(_) => {}
            WorkStatus::Running { causes } => self.show_causes(causes),
            WorkStatus::Left {
                partitions,
                bytes,
                causes,
            } => {
                self.show_left(partitions, bytes);
                self.show_causes(causes);
            }
        }
    }

    fn show_left(&self, partitions: u64, bytes: u64) {
        // Count 1 MiB extra for each partition, because even an empty one takes time to move.
        let left = bytes + (partitions << 20);
        let all = self.bar.length().unwrap_or(0).max(left);
        self.bar.set_length(all);
        self.bar.set_position(all - left);
        let message = format!(
            "left: {}, {}",
            counted(partitions, "partition"),
            DecimalBytes(bytes)
        );
        self.bar.set_message(message);
    }

    fn show_causes(&mut self, causes: Vec<String>) {
        self.causes.retain(|cause, _| causes.contains(cause));
        for cause in causes {
            let due = self.causes.entry(cause.clone());
            let due = due.or_insert_with(|| Deadline::after(NOTE_AFTER));
            if due.has_passed() && self.noted.insert(cause.clone()) {
                let text = format!("partitions wait: {}", printable(&cause));
                self.bar.suspend(|| note(&text));
            }
        }
    }
}
