//! Options of a replay that apply both to `run` and to `create`: its source, its target, and its
//! selection of records.

use clap::Args;
use klamm_replay::Replay;

use super::selection::SelectionOptions;
use super::target::RateLimits;
use crate::error::CliError;

/// See the [module](self).
#[derive(Debug, Args)]
pub(super) struct Options {
    /// The topic to copy records from
    pub(super) topic: String,
    /// The topic to copy records to; it needs at least as many partitions as the source
    #[arg(long, value_name = "TOPIC")]
    pub(super) to: String,
    /// Name of the replay; another replay with the same name and no wider selection continues where the last one ended
    #[arg(long, value_parser = name)]
    pub(super) name: String,
    #[command(flatten)]
    pub(super) selection: SelectionOptions,
    /// Create the target topic if it does not exist, with as many partitions as the source, and
    /// without a time limit for its records (retention.ms=-1)
    #[arg(long)]
    pub(super) create_target: bool,
    /// Give copies the current time instead of the original timestamp
    #[arg(long)]
    pub(super) timestamps_now: bool,
    /// Allow the source topic as target; copies in it are not copied again
    #[arg(long)]
    pub(super) allow_same_topic: bool,
    #[command(flatten)]
    pub(super) rate_limits: RateLimits,
    /// Bootstrap address of another cluster to write to: HOST:PORT, or several separated by commas
    #[arg(long, value_name = "HOST:PORT")]
    pub(super) target_bootstrap: Option<String>,
}

impl Options {
    /// # Errors
    /// The options contradict each other.
    pub(super) fn check(&self) -> Result<(), CliError> {
        self.selection.check()?;
        let is_same = self.to == self.topic && self.target_bootstrap.is_none();
        match is_same && !self.allow_same_topic {
            true => Err(CliError::Usage(
                "source and target are the same topic: add --allow-same-topic if this is intended"
                    .to_owned(),
            )),
            false => Ok(()),
        }
    }

    pub(super) fn to_replay(&self, is_same_cluster: bool) -> Replay {
        Replay {
            name: self.name.clone(),
            to: self.to.clone(),
            is_within_topic: self.to == self.topic && is_same_cluster,
            creates_target: self.create_target,
            has_new_timestamps: self.timestamps_now,
        }
    }
}

/// Checks the name of a replay. It must be safe in URLs.
fn name(text: &str) -> Result<String, String> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    match !text.is_empty() && text.len() <= 249 && text.chars().all(is_allowed) {
        true => Ok(text.to_owned()),
        false => Err(
            "a name must have 1 to 249 characters: letters, digits, '.', '_' and '-'".to_owned(),
        ),
    }
}
