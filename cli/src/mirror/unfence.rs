//! `klamm mirror unfence`: opens a source to its producers, through the cluster or without it.

use clap::Args;
use klamm_admin_api::mirror::{LiftedFence, MirrorCommand, UnfenceError, UnfenceRequest};
use klamm_admin_api::to_json;

use super::{SourceOptions, send_action};
use crate::admin::Admin;
use crate::error::{CliError, FAILED, UNREACHABLE};
use crate::output::{Printer, note};

const EXAMPLES: &str = "Examples:\n  \
    klamm mirror unfence old orders\n  \
    klamm mirror unfence --from-config old.properties --topics 'orders.*'\n\n\
    The second form talks only to the source, and so works while this cluster is down.";

/// Lifts fences at a source directly.
pub(crate) type SourceUnfence = fn(UnfenceRequest) -> Result<Vec<LiftedFence>, UnfenceError>;

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Unfence {
    /// Name of the mirror
    #[arg(conflicts_with_all = ["patterns", "from", "from_config"])]
    name: Option<String>,
    /// Names of topics [default: all of the mirror]
    topics: Vec<String>,
    /// Instead of a mirror: a regular expression for the whole names of the source's topics; repeatable
    #[arg(long = "topics", value_name = "PATTERN")]
    patterns: Vec<String>,
    /// Only show what would be changed
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    source: SourceOptions,
}

impl Unfence {
    pub(super) fn run(self, admin: &Admin, unfence_source: SourceUnfence) -> Result<(), CliError> {
        match &self.name {
            Some(name) => self.through_cluster(admin, name)?,
            None => self.without_cluster(admin, unfence_source)?,
        }
        if self.dry_run {
            note("this was a dry run: nothing was changed");
        }
        Ok(())
    }

    fn through_cluster(&self, admin: &Admin, name: &str) -> Result<(), CliError> {
        let command = MirrorCommand {
            topics: self.topics.clone(),
            dry_run: self.dry_run,
            ..MirrorCommand::default()
        };
        let changed = send_action(admin, name, "unfence", &command).inspect_err(|_| {
            note(
                "without this cluster: `klamm mirror unfence --from-config FILE --topics PATTERN`",
            );
        })?;
        let sentence = match changed.topics.is_empty() {
            true => format!("{name} has no fence to lift"),
            false => format!(
                "{name} leaves no fence of its own on:  {}",
                changed.topics.join(", ")
            ),
        };
        Printer::new(admin.options.output).say(&changed.json, &sentence)
    }

    fn without_cluster(
        &self,
        admin: &Admin,
        unfence_source: SourceUnfence,
    ) -> Result<(), CliError> {
        if self.patterns.is_empty() {
            return Err(CliError::Usage(
                "name a mirror, or the source with --from and --topics; '.*' selects all topics"
                    .to_owned(),
            ));
        }
        let (source, secrets) = self.source.require()?;
        let request = UnfenceRequest {
            source,
            secrets,
            topics: self.patterns.clone(),
            dry_run: self.dry_run,
        };
        let lifted = unfence_source(request).map_err(|error| match error {
            UnfenceError::Request(reason) => CliError::Usage(reason),
            UnfenceError::Unreachable(reason) => CliError::rejected(UNREACHABLE, reason),
            UnfenceError::Refused(reason) => CliError::rejected(FAILED, reason),
        })?;
        if lifted.is_empty() {
            note("no fence was found on these topics");
        }
        let mut printer = Printer::new(admin.options.output);
        lifted.iter().try_for_each(|fence| {
            printer.say(
                &to_json(fence),
                &format!("{}: {}", fence.topic, fence.change),
            )
        })
    }
}
