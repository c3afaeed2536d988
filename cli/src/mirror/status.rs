//! Shows mirrors, waits for them, and compares their topics with the source.

use std::time::Duration;

use clap::Args;
use klamm_admin_api::job::PartitionResult;
use klamm_admin_api::mirror::{
    GroupStatus, MirrorStatus, MirrorVerification, Mirrors, PartitionStatus, TopicState,
    TopicStatus,
};
use klamm_admin_api::to_json;

use crate::admin::{Admin, BrokerResponse, with_query};
use crate::clock::{self, Deadline};
use crate::error::{CliError, FAILED, PARTLY};
use crate::output::{Printer, TypedColumn, cell, note, printable};

/// How often a command that waits asks for the status.
const PAUSE: Duration = Duration::from_millis(100);

#[derive(Debug, Args)]
pub(super) struct Status {
    /// Name of the mirror
    name: String,
    /// Show the partitions of this topic
    topic: Option<String>,
}

const MIRRORS: &[TypedColumn<MirrorStatus>] = &[
    ("NAME", |mirror| cell(&mirror.name)),
    ("SOURCE", |mirror| cell(&mirror.source)),
    ("TOPICS", |mirror| cell(mirror.topics.len())),
    ("PROMOTED", |mirror| {
        cell(
            mirror
                .topics
                .iter()
                .filter(|topic| topic.state == TopicState::Promoted)
                .count(),
        )
    }),
    ("LAG S", |mirror| {
        seconds(
            mirror
                .topics
                .iter()
                .filter_map(|topic| topic.lag_seconds)
                .reduce(f64::max),
        )
    }),
    ("FORWARD", |mirror| cell(mirror.forward)),
    ("PAUSED", |mirror| cell(mirror.is_paused)),
    ("PROBLEMS", |mirror| {
        cell(
            mirror.problems.len()
                + mirror
                    .topics
                    .iter()
                    .filter(|topic| trouble(topic).is_some())
                    .count(),
        )
    }),
];

const TOPICS: &[TypedColumn<TopicStatus>] = &[
    ("TOPIC", |topic| cell(&topic.name)),
    ("STATE", |topic| cell(&topic.state)),
    ("LAG", |topic| cell(topic.lag_records)),
    ("LAG S", |topic| seconds(topic.lag_seconds)),
    ("FORWARDED", |topic| cell(topic.forwarded_records)),
    ("FOREIGN", |topic| cell(topic.foreign_records)),
    ("FENCE", |topic| cell(&topic.fence)),
    ("NOTE", |topic| {
        cell(trouble(topic).or_else(|| readiness(topic)))
    }),
];

const PARTITIONS: &[TypedColumn<PartitionStatus>] = &[
    ("PARTITION", |status| cell(status.partition)),
    ("END", |status| cell(status.end)),
    ("SOURCE END", |status| cell(status.source_end)),
    ("PROMOTED AT", |status| cell(status.promoted_at)),
    ("LAST COMPLETE", |status| cell(status.complete_at.map(time))),
    ("TROUBLE", |status| cell(&status.reason)),
];

const GROUPS: &[TypedColumn<GroupStatus>] = &[
    ("GROUP", |group| cell(&group.name)),
    ("STATE", |group| cell(&group.state)),
    ("TOPICS", |group| cell(&group.topics)),
    ("OFFSETS AGE S", |group| seconds(group.offsets_age_seconds)),
    ("WAITS BECAUSE", |group| cell(&group.reason)),
];

fn seconds(seconds: Option<f64>) -> serde_json::Value {
    cell(seconds.map(|seconds| (seconds * 10.0).round() / 10.0))
}

pub(super) fn time(millis: i64) -> String {
    humantime::format_rfc3339_millis(
        std::time::UNIX_EPOCH + Duration::from_millis(millis.clamp(0, 1 << 46).unsigned_abs()),
    )
    .to_string()
}

fn trouble(topic: &TopicStatus) -> Option<String> {
    let late = topic.late_records.filter(|late| *late > 0).map(|late| {
        format!("the source has {late} offsets after the promotion, which are not here")
    });
    topic.reason.clone().or(late)
}

fn readiness(topic: &TopicStatus) -> Option<String> {
    (topic.state == TopicState::Following).then(|| {
        if topic.obstacles.is_empty() {
            "ready to promote".to_owned()
        } else {
            topic.obstacles.join("; ")
        }
    })
}

fn fetch(admin: &Admin, path: &str) -> Result<Mirrors, CliError> {
    Ok(BrokerResponse::<Mirrors>::parse(&admin.get_available(path)?)?.into_fields())
}

fn of_mirror(admin: &Admin, name: &str) -> Result<(MirrorStatus, Mirrors), CliError> {
    let mut all = fetch(admin, &with_query("/mirrors", [("name", name)]))?;
    Ok((all.mirrors.pop().unwrap_or_default(), all))
}

fn note_unreachable(all: &Mirrors) {
    for unreachable in &all.unreachable {
        note(&format!(
            "broker {} has not reported: {}",
            unreachable.broker,
            printable(&unreachable.reason)
        ));
    }
}

pub(super) fn list(admin: &Admin) -> Result<(), CliError> {
    let all = fetch(admin, "/mirrors")?;
    note_unreachable(&all);
    Printer::new(admin.options.output).rows(MIRRORS, &all.mirrors, "there are no mirrors")
}

impl Status {
    pub(super) fn run(self, admin: &Admin) -> Result<(), CliError> {
        let (mirror, all) = of_mirror(admin, &self.name)?;
        let mut printer = Printer::new(admin.options.output);
        note_unreachable(&all);
        if let Some(name) = &self.topic {
            return printer.rows(PARTITIONS, &topic_of(&mirror, name)?.partitions, "");
        }
        if printer.is_json() {
            return printer.say(&to_json(&mirror), "");
        }
        printer.rows(TOPICS, &mirror.topics, "the mirror has no topics")?;
        if !mirror.groups.is_empty() {
            printer.raw(b"\n")?;
            printer.rows(GROUPS, &mirror.groups, "")?;
        }
        mirror
            .problems
            .iter()
            .for_each(|problem| note(&printable(problem)));
        Ok(())
    }
}

fn topic_of<'a>(mirror: &'a MirrorStatus, name: &str) -> Result<&'a TopicStatus, CliError> {
    let found = mirror.topics.iter().find(|topic| topic.name == name);
    found.ok_or_else(|| {
        CliError::rejected(
            FAILED,
            format!(
                "the mirror {} has no topic {}",
                mirror.name,
                printable(name)
            ),
        )
    })
}

/// Asks for the status until it is `is_done`. Returns the last one, also after `patience`.
pub(super) fn wait(
    admin: &Admin,
    name: &str,
    patience: Option<Duration>,
    mut is_done: impl FnMut(&MirrorStatus) -> bool,
) -> Result<MirrorStatus, CliError> {
    let deadline = patience.map(Deadline::after);
    loop {
        let (mirror, _) = of_mirror(admin, name)?;
        if is_done(&mirror) || deadline.is_some_and(Deadline::has_passed) {
            return Ok(mirror);
        }
        clock::sleep(PAUSE);
    }
}

/// Waits until a new mirror has created these topics, and their leaders have reached the source.
pub(super) fn await_topics(admin: &Admin, name: &str, topics: &[String]) -> Result<(), CliError> {
    let is_done = |mirror: &MirrorStatus| {
        let begun = mirror
            .topics
            .iter()
            .filter(|topic| topic.lag_records.is_some() || topic.state == TopicState::Stopped);
        begun.count() >= topics.len()
    };
    let mirror = wait(admin, name, Some(admin.options.timeout), is_done)?;
    mirror
        .problems
        .iter()
        .for_each(|problem| note(&printable(problem)));
    let failing = mirror.topics.iter().filter_map(|topic| {
        Some(format!(
            "{}: {}",
            topic.name,
            printable(topic.reason.as_ref()?)
        ))
    });
    match failing.take(10).collect::<Vec<_>>() {
        _ if is_done(&mirror)
            && mirror
                .topics
                .iter()
                .all(|topic| topic.state != TopicState::Stopped) =>
        {
            Ok(())
        }
        lines => Err(CliError::rejected(
            PARTLY,
            [
                vec![format!(
                    "{name} is created, but does not copy all topics yet"
                )],
                lines,
            ]
            .concat()
            .join("\n"),
        )),
    }
}

type ComparedPartition = PartitionResult<MirrorVerification>;

const COMPARED: &[TypedColumn<ComparedPartition>] = &[
    ("TOPIC", |row| cell(&row.result.topic)),
    ("PARTITION", |row| cell(row.partition)),
    ("FROM", |row| cell(row.result.start)),
    ("TO", |row| cell(row.result.end)),
    ("RECORDS", |row| cell(row.result.records)),
    ("RESULT", |row| {
        cell(row.result.difference.as_deref().unwrap_or("equal"))
    }),
];

pub(super) fn verify(admin: &Admin, name: &str, topics: &[String]) -> Result<(), CliError> {
    const PATH: &str = "/mirror-verification";
    let ports = admin.ports()?;
    let (mirror, _) = of_mirror(admin, name)?;
    let topics: Vec<_> = match topics {
        [] => mirror.topics.iter().collect(),
        named => named
            .iter()
            .map(|topic| topic_of(&mirror, topic))
            .collect::<Result<_, _>>()?,
    };
    let mut rows = std::collections::BTreeMap::new();
    for (topic, port) in topics
        .iter()
        .flat_map(|topic| ports.iter().map(move |port| (topic, port)))
    {
        let report = admin.run_job(port, PATH, &format!("{PATH}?topic={}", topic.name), "")?;
        let compared = BrokerResponse::<Vec<BrokerResponse<ComparedPartition>>>::from_json(report)?
            .into_fields();
        rows.extend(
            compared
                .into_iter()
                .map(|row| ((&topic.name, row.partition), row)),
        );
    }
    let rows: Vec<_> = rows.into_values().collect();
    Printer::new(admin.options.output).rows(COMPARED, &rows, "nothing was compared")?;
    let (total, differing) = (
        topics
            .iter()
            .map(|topic| topic.partitions.len())
            .sum::<usize>(),
        rows.iter()
            .filter(|row| row.result.difference.is_some())
            .count(),
    );
    match (differing, total.saturating_sub(rows.len())) {
        (0, 0) => Ok(()),
        (0, missing) => Err(CliError::rejected(
            PARTLY,
            format!(
                "{missing} of {total} partitions were not compared: no broker that was asked leads them"
            ),
        )),
        _ => Err(CliError::rejected(
            FAILED,
            format!("{differing} of {total} partitions are not shown to be equal"),
        )),
    }
}
