//! Findings about topics: permissions, settings and size.

use std::collections::BTreeMap;
use std::time::Duration;

use klamm_admin_api::mirror::Verdict;
use klamm_admin_api::mirror::Verdict::{Blocks, Differs, Unknown};
use klamm_metadata::TOPIC_SETTINGS;
use klamm_metadata::acl::Operation;
use klamm_metadata::image::COPIED_SETTINGS;
use klamm_metadata::setting::SupportLevel;

use super::{Findings, Survey, TopicSurvey};
use crate::copying::{SourceSettings, is_copied_once};

/// The default of `klamm.mirror.bytes.per.second`, for three brokers.
const COPY_BYTES_PER_SECOND: u64 = 3 * (64 << 20);

fn topics_where<'a>(
    survey: &'a Survey,
    matches: impl Fn(&TopicSurvey) -> bool + 'a,
) -> impl Iterator<Item = &'a str> {
    survey
        .topics
        .iter()
        .filter(move |topic| matches(topic))
        .map(|topic| topic.name.as_str())
}

fn setting<'a>(topic: &'a TopicSurvey, name: &str) -> Option<&'a str> {
    topic.settings.as_ref().ok()?.get(name)
}

fn is_compacted(topic: &TopicSurvey) -> bool {
    topic
        .settings
        .as_ref()
        .is_ok_and(SourceSettings::is_compacted)
}

/// Adds one finding for each distinct reason why a part of the topics' surveys could not be read.
fn report_failures<T>(
    survey: &Survey,
    findings: &mut Findings,
    verdict: Verdict,
    subject: &'static str,
    description: &str,
    remedy: &str,
    part: fn(&TopicSurvey) -> &super::Answer<T>,
) {
    let mut by_reason = BTreeMap::<_, Vec<_>>::new();
    for topic in &survey.topics {
        if let Err(reason) = part(topic) {
            by_reason
                .entry(reason)
                .or_default()
                .push(topic.name.as_str());
        }
    }
    for (reason, names) in by_reason {
        findings.add_for_names(
            verdict,
            subject,
            names.into_iter(),
            &format!("{description} could not be read ({reason})"),
            remedy,
        );
    }
}

pub(super) fn access(survey: &Survey, findings: &mut Findings) {
    for (address, answer) in &survey.brokers {
        if let Err(reason) = answer {
            let remedy = "every Klamm broker has to reach every advertised listener of the source";
            findings.add(
                Blocks,
                "access",
                format!("the broker at {address} cannot be used: {reason}"),
                remedy,
            );
        }
    }
    if survey.topics.is_empty() {
        findings.add(
            Blocks,
            "access",
            "no topic that this user may see is selected".to_owned(),
            "check --topics, and allow Describe on the topics",
        );
    }
    report_failures(
        survey,
        findings,
        Blocks,
        "access",
        "records",
        "allow Read on the topics",
        |topic| &topic.has_old_format,
    );
    report_failures(
        survey,
        findings,
        Blocks,
        "access",
        "settings",
        "allow DescribeConfigs on the topics",
        |topic| &topic.settings,
    );
    report_missing_permissions(survey, findings);
    if !survey.can_fence {
        findings.add(
            Differs,
            "access",
            "the source cannot change single settings, as before Kafka 2.3".to_owned(),
            "promote with --fence acl or --fence none",
        );
    }
}

fn report_missing_permissions(survey: &Survey, findings: &mut Findings) {
    let lacks = |operation: Operation| {
        topics_where(survey, move |topic| {
            topic
                .operations
                .is_some_and(|bits| bits & (1 << operation as i32) == 0)
        })
    };
    // Empty partitions are not fetched, so only the authorized operations show this refusal.
    let unreadable = topics_where(survey, |topic| {
        let lacks_read = topic
            .operations
            .is_some_and(|bits| bits & (1 << Operation::Read as i32) == 0);
        lacks_read && topic.has_old_format.is_ok()
    });
    findings.add_for_names(
        Blocks,
        "access",
        unreadable,
        "this user may not read records",
        "allow Read on the topics",
    );
    findings.add_for_names(
        Differs,
        "access",
        lacks(Operation::Write),
        "writes cannot be forwarded or copied back",
        "allow Write on the topics, for --forward and revert",
    );
    findings.add_for_names(
        Differs,
        "access",
        lacks(Operation::AlterConfigs),
        "topics cannot be fenced",
        "allow AlterConfigs on the topics, or promote with another --fence",
    );
    let without_operations = topics_where(survey, |topic| topic.operations.is_none());
    findings.add_for_names(
        Unknown,
        "access",
        without_operations,
        "the source does not tell the permissions",
        "--forward needs Write, and promote needs AlterConfigs",
    );
}

pub(super) fn settings(survey: &Survey, findings: &mut Findings) {
    let with_two_replicas = topics_where(survey, |topic| topic.replicas == 2);
    findings.add_for_names(
        Differs,
        "topics",
        with_two_replicas,
        "with two replicas, Klamm needs both to write",
        "mirror topics get three; change the replication factor in the files of topic managers, too",
    );
    let unclean = topics_where(survey, |topic| {
        setting(topic, "unclean.leader.election.enable") == Some("true")
    });
    findings.add_for_names(
        Differs,
        "topics",
        unclean,
        "Klamm elects uncleanly only on request, and such an election at the source stops the \
        mirror",
        "set unclean.leader.election.enable=false during the move",
    );
    let tiered = topics_where(survey, |topic| {
        setting(topic, "remote.storage.enable") == Some("true")
    });
    findings.add_for_names(
        Differs,
        "topics",
        tiered,
        "tiered storage is not switched on for mirror topics, and all records are copied",
        "use --set remote.storage.enable=true, or --since",
    );
    let with_old_format = topics_where(survey, |topic| topic.has_old_format == Ok(true));
    findings.add_for_names(
        Differs,
        "topics",
        with_old_format,
        "records of format 0 or 1 are converted to format 2, with the same offsets",
        "nothing: old consumers get them in their own format",
    );
    report_own_settings(survey, findings);
    report_hanging_transactions(survey, findings);
}

/// Reports the settings of single topics that Klamm does not copy or apply.
fn report_own_settings(survey: &Survey, findings: &mut Findings) {
    let mut by_difference = BTreeMap::<_, Vec<_>>::new();
    for topic in &survey.topics {
        for (name, value) in topic.settings.iter().flat_map(|settings| {
            settings
                .values
                .iter()
                .filter(|(name, _)| settings.own.contains(*name))
        }) {
            by_difference
                .entry(difference(name, value))
                .or_default()
                .push(topic.name.as_str());
        }
    }
    for ((finding, remedy), names) in by_difference
        .into_iter()
        .filter_map(|(difference, names)| Some((difference?, names)))
    {
        findings.add_for_names(Differs, "topics", names.into_iter(), &finding, remedy);
    }
}

fn report_hanging_transactions(survey: &Survey, findings: &mut Findings) {
    let hanging = topics_where(survey, |topic| {
        topic
            .hanging
            .as_ref()
            .is_ok_and(|partitions| !partitions.is_empty())
    });
    findings.add_for_names(
        Blocks,
        "topics",
        hanging,
        "a transaction has been open for over 15 minutes, and prevents promotion",
        "abort it with klamm transaction abort or kafka-transactions.sh",
    );
    report_failures(
        survey,
        findings,
        Unknown,
        "topics",
        "open transactions",
        "`klamm mirror promote --dry-run` names them",
        |topic| &topic.hanging,
    );
}

/// Describes how Klamm treats a topic's own setting differently, and the remedy; `None` if there is nothing to report.
fn difference(name: &str, value: &str) -> Option<(String, &'static str)> {
    const REPORTED_ABOVE: [&str; 3] = [
        "unclean.leader.election.enable",
        "remote.storage.enable",
        "message.timestamp.difference.max.ms",
    ];
    const MIRROR_REPLICAS: i64 = 3;
    const FLUSH_MS_DEFAULT: i64 = 1_000;
    let number = value.parse::<i64>().ok();
    Some(match TOPIC_SETTINGS.get(name).map(|row| row.support) {
        _ if REPORTED_ABOVE.contains(&name) => return None,
        None => (format!("Klamm has no setting {name}"), "do without it"),
        Some(SupportLevel::Ignored(reason) | SupportLevel::DefaultOnly(reason)) => {
            (format!("{name} has no effect ({reason})"), "do without it")
        }
        Some(_) if TOPIC_SETTINGS.check("topic", name, value).is_err() => (
            format!("Klamm refuses {name}={value}, and uses its default"),
            "choose a value with --set",
        ),
        Some(_) if name == "min.insync.replicas" && number >= Some(MIRROR_REPLICAS) => (
            format!(
                "with {name}={value} and three replicas, each restart of a broker stops producers"
            ),
            "use --set min.insync.replicas=2, and change the files of topic managers",
        ),
        Some(_) if name == "flush.ms" && number > Some(FLUSH_MS_DEFAULT) => (
            format!("{name}={value} is copied, and replaces Klamm's sync to disk every second"),
            "remove the setting at the source",
        ),
        Some(_) if COPIED_SETTINGS.contains(&name) || is_copied_once(name) => return None,
        Some(_) => (
            format!("{name}={value} is not copied"),
            "use --set if it is still needed",
        ),
    })
}

pub(super) fn capacity(survey: &Survey, findings: &mut Findings) {
    report_failures(
        survey,
        findings,
        Unknown,
        "capacity",
        "sizes",
        "allow Describe on the cluster",
        |topic| &topic.bytes,
    );
    report_failures(
        survey,
        findings,
        Unknown,
        "capacity",
        "rates",
        "allow Describe on the topics",
        |topic| &topic.rate,
    );
    let sizes = survey
        .topics
        .iter()
        .map(|topic| topic.bytes.as_ref().ok().copied());
    let Some(bytes) = sizes
        .into_iter()
        .try_fold(0_u64, |sum, bytes| Some(sum.saturating_add(bytes?)))
    else {
        return;
    };
    let rate: f64 = survey
        .topics
        .iter()
        .filter_map(|topic| topic.rate.as_ref().ok())
        .sum();
    let copy_time = Duration::from_secs(bytes.div_ceil(COPY_BYTES_PER_SECOND).max(1));
    let finding = format!(
        "each replica needs {:.1} GiB, about {:.0} records arrive in a second, and three \
            brokers copy the backlog in at least {copy_time:?}",
        bytes as f64 / f64::from(1 << 30),
        rate.max(0.0),
    );
    findings.add(
        Verdict::Ok,
        "capacity",
        finding,
        "choose machines with docs/sizing.md",
    );
    report_short_retention(survey, copy_time, findings);
}

/// Reports the topics whose records or tombstones could expire during the first copy.
fn report_short_retention(survey: &Survey, copy_time: Duration, findings: &mut Findings) {
    let is_shorter = move |topic: &TopicSurvey, name| {
        setting(topic, name)
            .and_then(|ms| ms.parse().ok())
            .is_some_and(|ms| Duration::from_millis(ms) < copy_time)
    };
    let remedy = "raise it during the move, or raise klamm.mirror.bytes.per.second";
    let overtaken = topics_where(survey, move |topic| {
        !is_compacted(topic) && is_shorter(topic, "retention.ms")
    });
    findings.add_for_names(
        Differs,
        "capacity",
        overtaken,
        "retention.ms would delete records before they are copied",
        remedy,
    );
    let overdue = topics_where(survey, move |topic| {
        is_compacted(topic) && is_shorter(topic, "delete.retention.ms")
    });
    findings.add_for_names(
        Blocks,
        "capacity",
        overdue,
        "the copy takes longer than delete.retention.ms",
        remedy,
    );
}
