//! `klamm archive`: shows the state of the archive, and checks it for damage.

mod status;
mod verify;

use clap::{Args, Subcommand};

use crate::admin::Admin;
use crate::error::CliError;

/// `klamm archive`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Archive {
    #[command(flatten)]
    admin: Admin,
    #[command(subcommand)]
    action: Action,
}

const EXAMPLES: &str = "Examples:\n  \
    klamm archive status\n  \
    klamm archive status orders -b broker1:9092\n  \
    klamm archive verify orders\n\n\
    Each broker covers the partitions that it leads: use -b, or name all ports in --admin.";

#[derive(Debug, Subcommand)]
enum Action {
    /// Shows how far each partition is archived and written to its table, and what delays it. Counts
    /// the rows and errors of tables.
    Status {
        /// Show only these topics
        topics: Vec<String>,
    },
    /// Reads the whole archive of a topic and its table, and reports damaged or missing objects.
    Verify {
        /// The topic
        topic: String,
    },
}

impl Archive {
    pub(crate) fn run(self) -> Result<(), CliError> {
        match &self.action {
            Action::Status { topics } => status::run(&self.admin, topics),
            Action::Verify { topic } => verify::run(&self.admin, topic),
        }
    }
}
