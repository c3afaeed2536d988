//! Shows mirrors, waits for them, and compares their topics with the source.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Args;
use klamm_admin_api::job::PartitionResult;
use klamm_admin_api::mirror::{
    GroupStatus, MirrorStatus, MirrorVerification, Mirrors, PartitionStatus, TopicState,
    TopicStatus,
};
use klamm_admin_api::{UnreachableBroker, to_json};
use klamm_model::wording::counted;

use crate::admin::{Admin, BrokerResponse, with_query};
use crate::clock::{self, Deadline};
use crate::error::{CliError, FAILED, PARTLY};
use crate::output::{Printer, TypedColumn, agreeing, cell, note, printable};

/// How often a command that waits asks for the status.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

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
        seconds_cell(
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
                    .filter(|topic| topic_problem(topic).is_some())
                    .count(),
        )
    }),
];

const TOPICS: &[TypedColumn<TopicStatus>] = &[
    ("TOPIC", |topic| cell(&topic.name)),
    ("STATE", |topic| cell(&topic.state)),
    ("LAG", |topic| cell(topic.lag_records)),
    ("LAG S", |topic| seconds_cell(topic.lag_seconds)),
    ("FORWARDED", |topic| cell(topic.forwarded_records)),
    ("FOREIGN", |topic| cell(topic.foreign_records)),
    ("FENCE", |topic| cell(&topic.fence)),
    ("NOTE", |topic| {
        cell(topic_problem(topic).or_else(|| readiness(topic)))
    }),
];

const PARTITIONS: &[TypedColumn<PartitionStatus>] = &[
    ("PARTITION", |status| cell(status.partition)),
    ("END", |status| cell(status.end)),
    ("SOURCE END", |status| cell(status.source_end)),
    ("PROMOTED AT", |status| cell(status.promoted_at)),
    ("LAST COMPLETE", |status| {
        cell(status.complete_at.map(format_time))
    }),
    ("TROUBLE", |status| cell(&status.reason)),
];

const GROUPS: &[TypedColumn<GroupStatus>] = &[
    ("GROUP", |group| cell(&group.name)),
    ("STATE", |group| cell(&group.state)),
    ("TOPICS", |group| cell(&group.topics)),
    ("OFFSETS AGE S", |group| {
        seconds_cell(group.offsets_age_seconds)
    }),
    ("WAITS BECAUSE", |group| cell(&group.reason)),
];

fn seconds_cell(seconds: Option<f64>) -> serde_json::Value {
    cell(seconds.map(|seconds| (seconds * 10.0).round() / 10.0))
}

pub(super) fn format_time(millis: i64) -> String {
    humantime::format_rfc3339_millis(
        std::time::UNIX_EPOCH + Duration::from_millis(millis.clamp(0, 1 << 46).unsigned_abs()),
    )
    .to_string()
}

fn topic_problem(topic: &TopicStatus) -> Option<String> {
    let late = topic.late_records.filter(|late| *late > 0).map(|late| {
        format!(
            "the source has {} after the promotion, which {} not here",
            counted(late, "offset"),
            agreeing(late, "is", "are")
        )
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

/// The status of one mirror, and the brokers whose part of it is missing.
fn fetch_mirror(
    admin: &Admin,
    name: &str,
) -> Result<(MirrorStatus, Vec<UnreachableBroker>), CliError> {
    let mut response = fetch(admin, &with_query("/mirrors", [("name", name)]))?;
    Ok((
        response.mirrors.pop().unwrap_or_default(),
        response.unreachable,
    ))
}

fn note_unreachable(brokers: &[UnreachableBroker]) {
    for UnreachableBroker { broker, reason } in brokers {
        note(&format!(
            "broker {broker} has not reported: {}",
            printable(reason)
        ));
    }
}

fn note_problems(mirror: &MirrorStatus) {
    for problem in &mirror.problems {
        note(&printable(problem));
    }
}

pub(super) fn list(admin: &Admin) -> Result<(), CliError> {
    let response = fetch(admin, "/mirrors")?;
    note_unreachable(&response.unreachable);
    Printer::new(admin.options.output).rows(MIRRORS, &response.mirrors, "there are no mirrors")
}

impl Status {
    pub(super) fn run(self, admin: &Admin) -> Result<(), CliError> {
        let (mirror, unreachable) = fetch_mirror(admin, &self.name)?;
        let mut printer = Printer::new(admin.options.output);
        note_unreachable(&unreachable);
        if let Some(name) = &self.topic {
            return printer.rows(PARTITIONS, &find_topic(&mirror, name)?.partitions, "");
        }
        if printer.is_json() {
            return printer.say(&to_json(&mirror), "");
        }
        printer.rows(TOPICS, &mirror.topics, "the mirror has no topics")?;
        if !mirror.groups.is_empty() {
            printer.raw(b"\n")?;
            printer.rows(GROUPS, &mirror.groups, "")?;
        }
        note_problems(&mirror);
        for line in &mirror.uncopied {
            note(&printable(line));
        }
        Ok(())
    }
}

fn find_topic<'a>(mirror: &'a MirrorStatus, name: &str) -> Result<&'a TopicStatus, CliError> {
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

/// Polls a mirror's status until `is_done` accepts it, or until the timeout. Returns the last status in both cases.
pub(super) fn poll_until(
    admin: &Admin,
    name: &str,
    timeout: Option<Duration>,
    mut is_done: impl FnMut(&MirrorStatus) -> bool,
) -> Result<MirrorStatus, CliError> {
    let deadline = timeout.map(Deadline::after);
    loop {
        let (mirror, _) = fetch_mirror(admin, name)?;
        if is_done(&mirror) || deadline.is_some_and(Deadline::has_passed) {
            return Ok(mirror);
        }
        clock::sleep(POLL_INTERVAL);
    }
}

/// Waits until a new mirror has created these topics, and their leaders have reached the source.
pub(super) fn await_topics(admin: &Admin, name: &str, topics: &[String]) -> Result<(), CliError> {
    const REASONS_SHOWN_MAX: usize = 10;

    let is_stopped = |topic: &TopicStatus| topic.state == TopicState::Stopped;
    let have_all_started = |mirror: &MirrorStatus| {
        let started = mirror
            .topics
            .iter()
            .filter(|topic| topic.lag_records.is_some() || is_stopped(topic));
        started.count() >= topics.len()
    };
    let mirror = poll_until(admin, name, Some(admin.options.timeout), have_all_started)?;
    note_problems(&mirror);
    if have_all_started(&mirror) && !mirror.topics.iter().any(is_stopped) {
        return Ok(());
    }

    let reasons = mirror.topics.iter().filter_map(|topic| {
        let reason = printable(topic.reason.as_ref()?);
        Some(format!("{}: {reason}", topic.name))
    });
    let mut lines = vec![format!(
        "{name} is created, but does not copy all topics yet"
    )];
    lines.extend(reasons.take(REASONS_SHOWN_MAX));
    Err(CliError::rejected(PARTLY, lines.join("\n")))
}

type ComparedPartition = PartitionResult<MirrorVerification>;

const COMPARISONS: &[TypedColumn<ComparedPartition>] = &[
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
    let ports = admin.ports()?;
    let (mirror, _) = fetch_mirror(admin, name)?;
    let topics: Vec<_> = match topics {
        [] => mirror.topics.iter().collect(),
        named => named
            .iter()
            .map(|topic| find_topic(&mirror, topic))
            .collect::<Result<_, _>>()?,
    };
    let rows = compare_partitions(admin, &ports, &topics)?;
    Printer::new(admin.options.output).rows(COMPARISONS, &rows, "nothing was compared")?;

    let total: usize = topics.iter().map(|topic| topic.partitions.len()).sum();
    let differing = rows
        .iter()
        .filter(|row| row.result.difference.is_some())
        .count();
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

/// Has each broker compare the partitions that it leads with the source.
fn compare_partitions(
    admin: &Admin,
    ports: &[String],
    topics: &[&TopicStatus],
) -> Result<Vec<BrokerResponse<ComparedPartition>>, CliError> {
    const PATH: &str = "/mirror-verification";

    // After a change of leader, two brokers may report the same partition. It must count only once.
    let mut rows = BTreeMap::new();
    for topic in topics {
        for port in ports {
            let report = admin.run_job(port, PATH, &format!("{PATH}?topic={}", topic.name), "")?;
            let report =
                BrokerResponse::<Vec<BrokerResponse<ComparedPartition>>>::from_json(report)?;
            for row in report.into_fields() {
                rows.insert((&topic.name, row.partition), row);
            }
        }
    }
    Ok(rows.into_values().collect())
}
