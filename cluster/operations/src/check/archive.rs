//! Whether the topics have a backup, and whether that was read recently.

use std::collections::{BTreeMap, BTreeSet};

use klamm_admin_api::check::LastVerification;
use klamm_metadata::TopicImage;

use super::{Facts, Finding, failure, restart_with, unknown, warning};
use crate::words::{self, list};
use crate::{Alarm, Code};

const VERIFICATION_DAYS_MAX: i64 = 31;
const DAY_MS: i64 = 24 * 3_600_000;

/// Kafka's internal topics cannot be archived.
fn user_topics<'a>(facts: &Facts<'a>) -> impl Iterator<Item = &'a TopicImage> + use<'a> {
    let topics = facts.cluster.snapshot.image.topics();
    topics
        .map(|topic| &**topic)
        .filter(|topic| !topic.name.is_internal())
}

pub(super) fn coverage(facts: &Facts<'_>) -> Vec<Finding> {
    if let Some(brokers) = facts.brokers_where(|setup| !setup.has_archive) {
        let reason = format!(
            "there is no archive on {brokers}, so deleted topics and lost disks cannot be restored"
        );
        return vec![warning(
            reason,
            restart_with("klamm.archive.url=s3://BUCKET/PREFIX"),
        )];
    }
    let mut findings = Vec::new();
    // The point `health` has the archive's problems. Its only note is the one about a drill.
    let is_drill = |alarm: &Alarm| alarm.code == Code::Archive && !alarm.is_problem;
    let drilling = facts.cluster.ids(|broker| broker.alarms().any(is_drill));
    if !drilling.is_empty() {
        findings.push(warning(
            format!("a drill on {} archives nothing", words::brokers(&drilling)),
            "a drill is not for production; for a real recovery, start again without `klamm.archive.lost.cluster`",
        ));
    }
    if let Some(brokers) = facts.brokers_where(|setup| setup.has_archive_in_log_dir) {
        let reason =
            format!("the archive of {brokers} is in a log directory, and would be lost with it");
        let fix = "copy it elsewhere before you change `klamm.archive.url`, in the steps of docs/archive.md#move-it";
        findings.push(warning(reason, fix));
    }
    let unarchived = user_topics(facts).filter(|topic| {
        let remote = &facts.config(topic).remote;
        !remote.is_enabled || remote.copy_disabled
    });
    let unarchived = Vec::from_iter(unarchived.map(|topic| &topic.name));
    if let Some(first) = unarchived.first() {
        findings.push(warning(
            format!("topics have no backup: {}", list(&unarchived)),
            format!("for each, run `klamm config set topic {first} remote.storage.enable=true remote.log.copy.disable=false`"),
        ));
    }
    if let Some(brokers) = facts.brokers_where(|setup| !setup.archives_new_topics) {
        findings.push(warning(
            format!("on {brokers}, new topics get no backup"),
            "run `klamm config set broker default klamm.archive.new.topics.enable=true`",
        ));
    }
    findings
}

pub(super) fn verification(facts: &Facts<'_>) -> Vec<Finding> {
    // After a change of leader, several brokers can have verified a partition.
    let mut verifications =
        Vec::from_iter(facts.setups.iter().flat_map(|setup| &setup.verifications));
    verifications.sort_by_key(|verification| verification.at);
    let newest: BTreeMap<_, &LastVerification> = verifications
        .into_iter()
        .map(|verification| {
            (
                (verification.topic_id.clone(), verification.partition),
                verification,
            )
        })
        .collect();

    let oldest_allowed = facts.cluster.snapshot.now.millis() - VERIFICATION_DAYS_MAX * DAY_MS;
    let mut damaged = BTreeSet::new();
    let mut outdated = BTreeSet::new();
    let mut unverified = BTreeSet::new();
    for topic in user_topics(facts).filter(|topic| facts.config(topic).remote.is_enabled) {
        for index in topic.partition_indexes() {
            let topics = match newest.get(&(topic.id.to_string(), index.0)) {
                None => &mut unverified,
                Some(verification) if !verification.is_intact => &mut damaged,
                Some(verification) if verification.at < oldest_allowed => &mut outdated,
                Some(_) => continue,
            };
            topics.insert(topic.name.as_str());
        }
    }

    let mut findings = Vec::new();
    let verify = |topic: &str| format!("for each, run `klamm archive verify {topic}`");
    if let Some(first) = damaged.first() {
        let reason = format!("the last verification has found damage: {}", list(&damaged));
        findings.push(failure(reason, verify(first) + ", which lists it"));
    }
    if let Some(first) = outdated.first() {
        let reason = format!(
            "the last verification is more than {VERIFICATION_DAYS_MAX} days old: {}",
            list(&outdated)
        );
        findings.push(warning(reason, verify(first)));
    }
    if let Some(first) = unverified.first() {
        let reason = format!(
            "topics have not been verified since the brokers started: {}",
            list(&unverified)
        );
        findings.push(unknown(reason, verify(first)));
    }
    findings
}
