//! `klamm mirror promote`, `revert` and `resync`: move topics between the source and this cluster.
//!
//! The brokers do the work. A command only starts it and polls the mirror's status, so the work continues if the
//! command is interrupted.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{IsTerminal, stderr, stdin};
use std::time::Duration;

use clap::Args;
use klamm_admin_api::mirror::{
    MirrorCommand, MirrorStatus, PartitionStatus, TopicState, TopicStatus,
};
use klamm_admin_api::to_json;
use klamm_model::wording::counted;

use super::status::{format_time, poll_until};
use super::{Topics, send_action, send_and_print};
use crate::admin::Admin;
use crate::clock::millis;
use crate::connection::duration;
use crate::error::{CliError, FAILED, PARTLY};
use crate::output::{Printer, agreeing, confirm, note, printable};

#[derive(Debug, Args)]
pub(super) struct Promote {
    #[command(flatten)]
    target: Topics,
    /// Only check whether the topics are ready
    #[arg(long)]
    dry_run: bool,
    /// Promote without waiting for the source. Records that were not copied yet are left behind, and open
    /// transactions are aborted. If the source is reachable and in use, --fence is required
    #[arg(long, conflicts_with_all = ["idle_for", "hold"])]
    force: bool,
    /// With --force: do not ask for confirmation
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
    /// Let the records get new offsets at the source, which is necessary after transactions or compaction. The
    /// topics in this cluster are stopped afterwards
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
    /// Carry out the resync. Without this option, the command only checks the topics
    #[arg(long)]
    execute: bool,
}

impl Promote {
    pub(super) fn run(self, admin: &Admin) -> Result<(), CliError> {
        let Topics { name, topics } = self.target;
        let command = MirrorCommand {
            topics,
            dry_run: self.dry_run,
            force: self.force,
            fence: self.fence,
            quiet_ms: self.idle_for.map(millis),
            hold_ms: self.hold.map(millis),
            ..MirrorCommand::default()
        };
        if self.dry_run {
            let sentence = "could promote the topics now; nothing was changed";
            return send_and_print(admin, &name, "promote", &command, sentence);
        }
        // Ask only at a terminal: a failover script must not block on a question.
        if self.force && !self.yes && stdin().is_terminal() && stderr().is_terminal() {
            confirm_force(admin, &name, &command)?;
        }

        let started = send_action(admin, &name, "promote", &command)?;
        // The brokers give up a normal promotion after `--hold`. A forced promotion waits for leaders without a
        // limit, so the command needs its own.
        let timeout = self.force.then_some(admin.options.timeout);
        let mirror = poll_until(admin, &name, timeout, |mirror| {
            let topics = select_topics(mirror, &started.topics);
            topics
                .iter()
                .all(|topic| topic.state != TopicState::Promoting)
        })?;

        let topics = select_topics(&mirror, &started.topics);
        let is_promoted = |topic: &TopicStatus| topic.state == TopicState::Promoted;
        if !self.force && !topics.iter().copied().all(is_promoted) {
            note(
                "the brokers lift the fence as soon as they reach the source; if they cannot, use \
                 `klamm mirror unfence --from-config`",
            );
        }
        report(admin, &topics, is_promoted, |topic| {
            if !self.force {
                return format!("{} is promoted", topic.name);
            }
            let losses: String = topic.partitions.iter().map(describe_loss).collect();
            format!("{} is promoted by force{losses}", topic.name)
        })
    }
}

/// Asks whether to go on, after a dry run whose notes say which records would be left behind.
fn confirm_force(admin: &Admin, name: &str, command: &MirrorCommand) -> Result<(), CliError> {
    let dry_run = MirrorCommand {
        dry_run: true,
        ..command.clone()
    };
    send_action(admin, name, "promote", &dry_run)?;
    if command.fence.as_deref() != Some("none") {
        note("the source will be fenced as soon as it answers");
    }
    match confirm("Type yes to promote the topics by force", "yes")? {
        true => Ok(()),
        false => Err(CliError::Usage("nothing was promoted".to_owned())),
    }
}

/// An indented line about the records that a partition may lack after a forced promotion.
fn describe_loss(status: &PartitionStatus) -> String {
    let end = status.promoted_at.unwrap_or_default();
    let mut facts = vec![format!(
        "partition {} continues at offset {end}",
        status.partition
    )];
    facts.push(match status.complete_at {
        Some(time) => format!("it was last complete at {}", format_time(time)),
        None => "its leader has never seen it complete".to_owned(),
    });
    if let Some(source_end) = status.source_end
        && source_end > end
    {
        let missing = source_end - end;
        facts.push(format!(
            "at least {} {} missing",
            counted(missing, "offset"),
            agreeing(missing, "is", "are")
        ));
    }
    for (producer, first_offset) in &status.aborted {
        facts.push(format!(
            "the transaction of producer {producer} from offset {first_offset} is aborted"
        ));
    }
    format!("\n  {}", facts.join("; "))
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
            let sentence = "has committed the offsets at the source: start the groups there";
            return send_and_print(admin, &name, "revert", &command, sentence);
        }
        if self.dry_run {
            let sentence = "could begin to revert the topics; nothing was changed";
            return send_and_print(admin, &name, "revert", &command, sentence);
        }

        let started = send_action(admin, &name, "revert", &command)?;
        let mirror = wait_while_in_state(admin, &name, &started.topics, &TopicState::Reverting)?;
        report(
            admin,
            &select_topics(&mirror, &started.topics),
            |topic| topic.state != TopicState::Promoted,
            |topic| match &topic.reason {
                Some(reason) => format!("{} is reverted; {}", topic.name, printable(reason)),
                None => format!("{} is reverted", topic.name),
            },
        )
    }
}

impl Resync {
    pub(super) fn run(self, admin: &Admin) -> Result<(), CliError> {
        let name = &self.name;
        let command = MirrorCommand {
            topics: self.topics,
            dry_run: !self.execute,
            ..MirrorCommand::default()
        };
        if !self.execute {
            let sentence = "would save the records that its source lacks in TOPIC.unmirrored, then \
                            remove them and the groups' offsets from the topics, and follow the source; add \
                            --execute to do it";
            return send_and_print(admin, name, "resync", &command, sentence);
        }

        // 1. The brokers save the records that the source lacks, and cut or delete the topics.
        let started = send_action(admin, name, "resync", &command)?;
        wait_while_in_state(admin, name, &started.topics, &TopicState::Resyncing)?;

        // 2. The mirror creates deleted topics again. Until then they are missing from its status, so count them.
        let is_following = |topic: &TopicStatus| topic.state == TopicState::Following;
        let mirror = poll_until(admin, name, Some(admin.options.timeout), |mirror| {
            let topics = select_topics(mirror, &started.topics);
            topics.iter().filter(|topic| is_following(topic)).count() >= started.topics.len()
        })?;

        let topics = select_topics(&mirror, &started.topics);
        report(admin, &topics, is_following, |topic| {
            format!(
                "{0} follows its source again; if it had records of its own, they are in {0}.unmirrored",
                topic.name
            )
        })?;
        if topics.len() < started.topics.len() {
            let reason =
                format!("not all topics are created again yet: see `klamm mirror status {name}`");
            return Err(CliError::rejected(PARTLY, reason));
        }
        Ok(())
    }
}

/// A problem is printed once this many polls have shown it, so that brief delays stay quiet.
const POLLS_BEFORE_NOTE: u32 = 30;

/// Waits, without a time limit, until none of the topics is in `state`. Prints each persistent problem once.
fn wait_while_in_state(
    admin: &Admin,
    name: &str,
    topics: &[String],
    state: &TopicState,
) -> Result<MirrorStatus, CliError> {
    let mut polls_by_problem = BTreeMap::<String, u32>::new();
    poll_until(admin, name, None, |mirror| {
        let mut pending = select_topics(mirror, topics);
        pending.retain(|topic| topic.state == *state);
        for topic in &pending {
            let Some(reason) = &topic.reason else {
                continue;
            };
            let problem = format!("{} waits: {}", topic.name, printable(reason));
            let polls = polls_by_problem.entry(problem.clone()).or_default();
            *polls += 1;
            if *polls == POLLS_BEFORE_NOTE {
                note(&problem);
            }
        }
        pending.is_empty()
    })
}

fn select_topics<'a>(mirror: &'a MirrorStatus, names: &[String]) -> Vec<&'a TopicStatus> {
    let names = BTreeSet::from_iter(names);
    mirror
        .topics
        .iter()
        .filter(|topic| names.contains(&topic.name))
        .collect()
}

/// Prints a sentence for each topic that has succeeded. Returns an error that lists the other topics.
fn report(
    admin: &Admin,
    topics: &[&TopicStatus],
    has_succeeded: impl Fn(&TopicStatus) -> bool,
    sentence: impl Fn(&TopicStatus) -> String,
) -> Result<(), CliError> {
    let mut printer = Printer::new(admin.options.output);
    let mut failures = Vec::new();
    for topic in topics {
        if has_succeeded(topic) {
            printer.say(&to_json(topic), &sentence(topic))?;
        } else {
            let reason = topic
                .reason
                .as_deref()
                .unwrap_or("see `klamm mirror status`");
            failures.push(format!(
                "{} is {}: {}",
                topic.name,
                topic.state,
                printable(reason)
            ));
        }
    }
    let exit_code = match failures.len() {
        0 => return Ok(()),
        count if count < topics.len() => PARTLY,
        _ => FAILED,
    };
    Err(CliError::rejected(exit_code, failures.join("\n")))
}
