//! The commands that move topics between the two sides. Each waits until the brokers have finished; they also
//! finish if the command is ended.

use std::io::{IsTerminal, stderr, stdin};
use std::time::Duration;

use clap::Args;
use klamm_admin_api::mirror::{MirrorCommand, MirrorStatus, TopicState, TopicStatus};
use klamm_admin_api::to_json;

use super::status::{time, wait};
use super::{Topics, change, send};
use crate::admin::Admin;
use crate::connection::duration;
use crate::error::{CliError, FAILED, PARTLY};
use crate::output::{Printer, ask, note, printable};

#[derive(Debug, Args)]
pub(super) struct Promote {
    #[command(flatten)]
    target: Topics,
    /// Only check whether the topics are ready
    #[arg(long)]
    dry_run: bool,
    /// Do without the source. Records that were not copied yet are left behind, and open transactions are
    /// aborted. If the source answers and is in use, --fence has to be given
    #[arg(long, conflicts_with_all = ["idle_for", "hold"])]
    force: bool,
    /// With --force: do not ask at a terminal
    #[arg(long, requires = "force")]
    yes: bool,
    /// How the source is closed to producers: size lowers max.message.bytes, acl denies Write, and switch
    /// makes a Klamm cluster follow this one [default: size]
    #[arg(long, value_parser = ["size", "acl", "switch", "none"])]
    fence: Option<String>,
    /// How long the source must have had no writes or commits [default: 10s]
    #[arg(long, visible_alias = "quiet", value_name = "TIME", value_parser = humantime::parse_duration)]
    idle_for: Option<Duration>,
    /// How long producers may wait before the promotion is given up [default: 10s]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    hold: Option<Duration>,
}

#[derive(Debug, Args)]
pub(super) struct Revert {
    #[command(flatten)]
    target: Topics,
    /// Instead of topics: commit the offsets of a stopped group at the source; repeatable
    #[arg(long, value_name = "GROUP", conflicts_with_all = ["topics", "translate", "dry_run"])]
    group: Vec<String>,
    /// Give the records new offsets, as is necessary after transactions or compaction. The topics then
    /// stop here
    #[arg(long)]
    translate: bool,
    /// Only check whether the source has the topics
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, Args)]
pub(super) struct Resync {
    /// Name of the mirror
    name: String,
    /// Names of topics
    #[arg(required = true)]
    topics: Vec<String>,
    /// Do it. Without this, the command only checks the topics
    #[arg(long)]
    execute: bool,
}

fn named<'a>(mirror: &'a MirrorStatus, names: &[String]) -> Vec<&'a TopicStatus> {
    let names = std::collections::BTreeSet::from_iter(names);
    mirror
        .topics
        .iter()
        .filter(|topic| names.contains(&topic.name))
        .collect()
}

/// Prints the topics that have reached `goal`, and fails for the others.
fn report(
    admin: &Admin,
    topics: &[&TopicStatus],
    goal: impl Fn(&TopicStatus) -> bool,
    sentence: impl Fn(&TopicStatus) -> String,
) -> Result<(), CliError> {
    let (mut printer, mut failed) = (Printer::new(admin.options.output), Vec::new());
    for topic in topics {
        match goal(topic) {
            true => printer.say(&to_json(topic), &sentence(topic))?,
            false => failed.push(format!(
                "{} is {}: {}",
                topic.name,
                topic.state,
                printable(
                    topic
                        .reason
                        .as_deref()
                        .unwrap_or("see `klamm mirror status`")
                )
            )),
        }
    }
    match failed.len() {
        0 => Ok(()),
        count => Err(CliError::rejected(
            if count < topics.len() { PARTLY } else { FAILED },
            failed.join("\n"),
        )),
    }
}

impl Promote {
    pub(super) fn run(self, admin: &Admin) -> Result<(), CliError> {
        let millis = |time: Option<Duration>| {
            time.map(|time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX))
        };
        let (Topics { name, topics }, force) = (self.target, self.force);
        let command = MirrorCommand {
            topics,
            dry_run: self.dry_run,
            force,
            fence: self.fence,
            quiet_ms: millis(self.idle_for),
            hold_ms: millis(self.hold),
            ..MirrorCommand::default()
        };
        if self.dry_run {
            return change(
                admin,
                (&name, "promote"),
                &command,
                "could promote the topics now; nothing was changed",
            );
        }
        // Scripts are not asked: a failover must not wait for an answer that nobody gives.
        if force && !self.yes && stdin().is_terminal() && stderr().is_terminal() {
            confirm_force(admin, &name, &command)?;
        }
        let begun = send(admin, (&name, "promote"), &command)?;
        // A forced promotion waits for leaders without a limit.
        let patience = force.then_some(admin.options.timeout);
        let mirror = wait(admin, &name, patience, |mirror| {
            named(mirror, &begun.topics)
                .iter()
                .all(|topic| topic.state != TopicState::Promoting)
        })?;
        if !force
            && named(&mirror, &begun.topics)
                .iter()
                .any(|topic| topic.state != TopicState::Promoted)
        {
            note(
                "the brokers lift the fence as soon as they reach the source; if they cannot, use \
                `klamm mirror unfence --from-config`",
            );
        }
        report(
            admin,
            &named(&mirror, &begun.topics),
            |topic| topic.state == TopicState::Promoted,
            |topic| match force {
                true => format!("{} is promoted by force{}", topic.name, losses(topic)),
                false => format!("{} is promoted", topic.name),
            },
        )
    }
}

/// Names the records that are missing, and asks whether to go on.
fn confirm_force(admin: &Admin, name: &str, command: &MirrorCommand) -> Result<(), CliError> {
    let dry_run = MirrorCommand {
        dry_run: true,
        ..command.clone()
    };
    send(admin, (name, "promote"), &dry_run)?;
    if command.fence.as_deref() != Some("none") {
        note("the source will be fenced as soon as it answers");
    }
    ask("Type yes to promote the topics by force")?;
    let mut answer = String::new();
    stdin().read_line(&mut answer)?;
    match answer.trim() {
        "yes" => Ok(()),
        _ => Err(CliError::Usage("nothing was promoted".to_owned())),
    }
}

/// What each partition may lack.
fn losses(topic: &TopicStatus) -> String {
    let lines = topic.partitions.iter().map(|partition| {
        let end = partition.promoted_at.unwrap_or_default();
        let complete = partition
            .complete_at
            .map_or("its leader has never seen it complete".to_owned(), |at| {
                format!("it was last complete at {}", time(at))
            });
        let behind = partition
            .source_end
            .filter(|known| *known > end)
            .map_or(String::new(), |known| {
                format!("; at least {} offsets are missing", known - end)
            });
        let aborted = partition.aborted.iter().map(|(producer, first)| {
            format!("; the transaction of producer {producer} from offset {first} is aborted")
        });
        format!(
            "\n  partition {} continues at offset {end}; {complete}{behind}{}",
            partition.partition,
            aborted.collect::<String>()
        )
    });
    lines.collect()
}

impl Revert {
    pub(super) fn run(self, admin: &Admin) -> Result<(), CliError> {
        let Topics { name, topics } = self.target;
        let command = MirrorCommand {
            topics,
            groups: self.group,
            translate: self.translate,
            dry_run: self.dry_run,
            ..MirrorCommand::default()
        };
        if !command.groups.is_empty() {
            return change(
                admin,
                (&name, "revert"),
                &command,
                "has committed the offsets at the source: start the groups there",
            );
        }
        if self.dry_run {
            return change(
                admin,
                (&name, "revert"),
                &command,
                "could begin to revert the topics; nothing was changed",
            );
        }
        let begun = send(admin, (&name, "revert"), &command)?;
        let mut told = ToldProblems::default();
        let mirror = wait(admin, &name, None, |mirror| {
            told.is_over(&named(mirror, &begun.topics), &TopicState::Reverting)
        })?;
        report(
            admin,
            &named(&mirror, &begun.topics),
            |topic| topic.state != TopicState::Promoted,
            |topic| {
                format!(
                    "{} is reverted{}",
                    topic.name,
                    topic
                        .reason
                        .as_ref()
                        .map_or(String::new(), |reason| format!("; {}", printable(reason)))
                )
            },
        )
    }
}

impl Resync {
    pub(super) fn run(self, admin: &Admin) -> Result<(), CliError> {
        let Self {
            name,
            topics,
            execute,
        } = self;
        let command = MirrorCommand {
            topics,
            dry_run: !execute,
            ..MirrorCommand::default()
        };
        if !execute {
            let sentence = "would save the records that its source lacks in TOPIC.unmirrored, then \
                delete the topics with their groups' offsets, and copy them again; add \
                --execute to do it";
            return change(admin, (&name, "resync"), &command, sentence);
        }
        let begun = send(admin, (&name, "resync"), &command)?;
        let mut told = ToldProblems::default();
        wait(admin, &name, None, |mirror| {
            told.is_over(&named(mirror, &begun.topics), &TopicState::Resyncing)
        })?;
        let is_back = |mirror: &MirrorStatus| {
            named(mirror, &begun.topics)
                .iter()
                .filter(|topic| topic.state == TopicState::Following)
                .count()
                >= begun.topics.len()
        };
        let mirror = wait(admin, &name, Some(admin.options.timeout), is_back)?;
        let topics = named(&mirror, &begun.topics);
        let sentence = |topic: &TopicStatus| {
            format!(
                "{0} is being copied again; if it had records of its own, they are in {0}.unmirrored",
                topic.name
            )
        };
        report(
            admin,
            &topics,
            |topic| topic.state == TopicState::Following,
            sentence,
        )?;
        match topics.len() < begun.topics.len() {
            true => Err(CliError::rejected(
                PARTLY,
                format!("not all topics are created again yet: see `klamm mirror status {name}`"),
            )),
            false => Ok(()),
        }
    }
}

/// The problems that were printed while waiting.
#[derive(Default)]
struct ToldProblems {
    /// How often each was seen.
    seen: std::collections::BTreeMap<String, u32>,
}

impl ToldProblems {
    /// Whether all topics have left a state. Prints the problems that last.
    fn is_over(&mut self, topics: &[&TopicStatus], state: &TopicState) -> bool {
        const LASTING: u32 = 30;
        let busy: Vec<_> = topics
            .iter()
            .filter(|topic| topic.state == *state)
            .collect();
        for line in busy.iter().filter_map(|topic| {
            Some(format!(
                "{} waits: {}",
                topic.name,
                printable(topic.reason.as_ref()?)
            ))
        }) {
            let times = self.seen.entry(line.clone()).or_default();
            *times += 1;
            if *times == LASTING {
                note(&line);
            }
        }
        busy.is_empty()
    }
}
