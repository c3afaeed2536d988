//! `klamm mirror`: follows the topics of another cluster with the same offsets, and moves them.

mod moving;
mod source;
mod status;
mod unfence;

use clap::{Args, Subcommand};
use klamm_admin_api::mirror::{MirrorChange, MirrorCommand, MirrorOptions};
use klamm_admin_api::to_json;
use serde::Serialize;

pub(crate) use self::source::SourceOptions;
pub(crate) use self::unfence::SourceUnfence;
use crate::admin::{Admin, BrokerResponse, percent_encoded};
use crate::connection::pair;
use crate::error::CliError;
use crate::output::{Printer, note, printable};
use crate::position;

const EXAMPLES: &str = "Examples:\n  \
    klamm mirror create old --from old:9092 --from-config old.properties --topics 'orders.*' --forward\n  \
    klamm mirror status old\n  \
    klamm mirror verify old orders\n  \
    klamm mirror promote old orders payments --dry-run";

/// `klamm mirror`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Mirror {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    admin: Admin,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Starts to copy topics, with their settings, groups and ACLs.
    #[command(after_help = EXAMPLES)]
    Create(Box<Options>),
    /// Changes the options that are given.
    Set(Box<Options>),
    /// Shows all mirrors.
    List,
    /// Shows a mirror's topics and groups, their lag, and anything that prevents a promotion.
    Status(status::Status),
    /// Compares the mirrored records with those of the source.
    Verify(Topics),
    /// Stops copying and forwarding.
    Pause(Name),
    /// Continues a paused mirror, and tries stopped partitions again.
    Resume(Resume),
    /// Lets groups start here although they have members at the source. Records may be read twice.
    Take(Take),
    /// Closes the source's topics to producers, and makes the mirror topics writable.
    Promote(moving::Promote),
    /// Copies the records written since the promotion back to the source, and mirrors the source again.
    Revert(moving::Revert),
    /// Moves the records that the source lacks to TOPIC.unmirrored, and follows the source again.
    Resync(moving::Resync),
    /// Opens the source to its producers again, even while this cluster is down.
    Unfence(unfence::Unfence),
    /// Deletes a mirror whose topics are all promoted. The topics and the source's fences stay.
    Delete(Name),
}

#[derive(Debug, Args)]
struct Name {
    /// Name of the mirror
    name: String,
}

#[derive(Debug, Args)]
struct Topics {
    /// Name of the mirror
    name: String,
    /// Names of topics [default: all of the mirror]
    topics: Vec<String>,
}

#[derive(Debug, Args)]
struct Resume {
    #[command(flatten)]
    target: Topics,
    /// Continue although the source has deleted or compacted records before they were copied
    #[arg(long)]
    accept_gap: bool,
}

#[derive(Debug, Args)]
struct Take {
    /// Name of the mirror
    name: String,
    /// Ids of groups
    #[arg(required = true)]
    groups: Vec<String>,
}

#[derive(Debug, Args)]
struct Options {
    /// Name of the mirror
    name: String,
    /// Copy the topics whose whole name matches this regular expression, such as 'orders.*'; repeatable
    #[arg(long, value_name = "PATTERN")]
    topics: Option<Vec<String>>,
    /// Leave out the topics that match this regular expression; repeatable
    #[arg(long, value_name = "PATTERN")]
    exclude: Option<Vec<String>>,
    /// Copy the offsets of the groups that match this regular expression; repeatable [default: all]
    #[arg(long, value_name = "PATTERN")]
    groups: Option<Vec<String>>,
    /// Copy only the records from a time on, such as 2026-11-25T10:00:00Z or 2h. Compacted topics, and
    /// records that a group has not read, are always copied
    #[arg(long, value_name = "TIME", value_parser = position::time)]
    since: Option<i64>,
    /// Forward writes from this cluster's producers to the source
    #[arg(long, overrides_with = "no_forward")]
    forward: bool,
    /// Refuse writes until the promotion (the default)
    #[arg(long)]
    no_forward: bool,
    /// Copy ACLs (the default)
    #[arg(long, overrides_with = "no_acls")]
    acls: bool,
    /// Copy no ACLs
    #[arg(long)]
    no_acls: bool,
    /// Copy the byte-rate quotas of users and client ids
    #[arg(long, overrides_with = "no_quotas")]
    quotas: bool,
    /// Copy no quotas (the default)
    #[arg(long)]
    no_quotas: bool,
    /// Skip topics that already exist here, instead of failing. A later switch or resync can include them
    #[arg(long)]
    skip_existing: bool,
    /// Override a topic setting of the source; repeatable
    #[arg(long, value_name = "KEY=VALUE", value_parser = pair)]
    set: Vec<(String, String)>,
    /// Remove an override that was made with --set; repeatable
    #[arg(long, value_name = "KEY")]
    unset: Vec<String>,
    #[command(flatten)]
    source: SourceOptions,
}

impl Options {
    fn into_request(self) -> Result<MirrorOptions, CliError> {
        let (source, secrets) = self.source.read()?.unzip();
        // Without either flag, the option keeps its current or default value.
        let flag_pair = |yes: bool, no: bool| (yes || no).then_some(yes);
        let settings = self.set.into_iter().map(|(key, value)| (key, Some(value)));
        Ok(MirrorOptions {
            name: Some(self.name),
            source,
            secrets: secrets.unwrap_or_default(),
            topics: self.topics,
            exclude: self.exclude,
            groups: self.groups,
            since: self.since,
            forward: flag_pair(self.forward, self.no_forward),
            acls: flag_pair(self.acls, self.no_acls),
            quotas: flag_pair(self.quotas, self.no_quotas),
            skip_existing: self.skip_existing,
            settings: self
                .unset
                .into_iter()
                .map(|key| (key, None))
                .chain(settings)
                .collect(),
        })
    }
}

impl Mirror {
    pub(crate) fn run(self, unfence_source: SourceUnfence) -> Result<(), CliError> {
        let admin = &self.admin;
        let defaults = MirrorCommand::default();
        match self.command {
            Command::Create(options) => create(admin, &options.into_request()?),
            Command::Set(options) => send_and_print(
                admin,
                &options.name.clone(),
                "set",
                &options.into_request()?,
                "is changed",
            ),
            Command::List => status::list(admin),
            Command::Status(status) => status.run(admin),
            Command::Verify(Topics { name, topics }) => status::verify(admin, &name, &topics),
            Command::Pause(Name { name }) => {
                send_and_print(admin, &name, "pause", &defaults, "is paused")
            }
            Command::Resume(Resume {
                target: Topics { name, topics },
                accept_gap,
            }) => send_and_print(
                admin,
                &name,
                "resume",
                &MirrorCommand {
                    topics,
                    accept_gap,
                    ..defaults
                },
                "is resumed",
            ),
            Command::Take(Take { name, groups }) => send_and_print(
                admin,
                &name,
                "take",
                &MirrorCommand { groups, ..defaults },
                "admits the groups here",
            ),
            Command::Promote(promote) => promote.run(admin),
            Command::Revert(revert) => revert.run(admin),
            Command::Resync(resync) => resync.run(admin),
            Command::Unfence(unfence) => unfence.run(admin, unfence_source),
            Command::Delete(Name { name }) => {
                send_and_print(admin, &name, "delete", &defaults, "is deleted")
            }
        }
    }
}

fn create(admin: &Admin, options: &MirrorOptions) -> Result<(), CliError> {
    if options.source.is_none() || options.topics.is_none() {
        return Err(CliError::Usage(
            "a mirror needs --from and --topics; '.*' selects all topics".to_owned(),
        ));
    }
    let created = post(admin, "/mirrors", options)?;
    status::await_topics(admin, &created.name, &created.topics)?;
    let sentence = format!(
        "{0} is saved, with new topics: {1}; see `klamm mirror status {0}`",
        created.name,
        created.topics.len()
    );
    Printer::new(admin.options.output).say(&created.json, &sentence)
}

/// Sends an action, and prints the mirror's name followed by `sentence`.
fn send_and_print(
    admin: &Admin,
    name: &str,
    action: &str,
    body: &impl Serialize,
    sentence: &str,
) -> Result<(), CliError> {
    let changed = send_action(admin, name, action, body)?;
    Printer::new(admin.options.output).say(&changed.json, &format!("{} {sentence}", changed.name))
}

fn send_action(
    admin: &Admin,
    name: &str,
    action: &str,
    body: &impl Serialize,
) -> Result<BrokerResponse<MirrorChange>, CliError> {
    post(
        admin,
        &format!("/mirrors/{}/{action}", percent_encoded(name)),
        body,
    )
}

/// Sends a request to the controller, and prints the notes in its response.
fn post(
    admin: &Admin,
    path: &str,
    body: &impl Serialize,
) -> Result<BrokerResponse<MirrorChange>, CliError> {
    let (_, answer) = admin.post_to_controller(path, &to_json(body).to_string())?;
    let changed = BrokerResponse::<MirrorChange>::parse(&answer)?;
    changed.notes.iter().for_each(|text| note(&printable(text)));
    Ok(changed)
}
