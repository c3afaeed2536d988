//! Decides from the leaders' reports whether topics can change sides.
//!
//! A promotion needs no entry in the partitions' logs. Once the source is fenced, its log end cannot move. A
//! majority has synced the log up to there, so every later leader has the same end.

use std::collections::BTreeSet;
use std::time::Duration;

use klamm_metadata::{Fence, GroupHome, MirrorLink, TopicImage};
use klamm_model::{Offset, PartitionIndex, Timestamp};

use crate::report::{GroupReport, PartitionReport, Reports};
use crate::some_of;

/// The largest lag at which a promotion begins.
const LAG_MS_MAX: i64 = 5_000;

/// How long nobody must have used the source before a promotion, by default.
pub const QUIET_TIME_DEFAULT: Duration = Duration::from_secs(10);

/// The conditions of a planned promotion.
#[derive(Clone, Copy, Debug)]
pub struct Conditions {
    /// How long nobody must have used the source.
    pub quiet: Duration,
    /// The fence. After a switch, the source's clients keep working.
    pub fence: Fence,
    /// The time of the reports.
    pub now: Timestamp,
}

impl Conditions {
    /// Whether a group still reads at the source.
    pub fn is_at_source(&self, group: &GroupReport, home: Option<GroupHome>) -> bool {
        let is_recent =
            |at: i64| u128::try_from(self.now.millis() - at).unwrap_or(0) < self.quiet.as_millis();
        group.is_active_at_source
            || home == Some(GroupHome::Source) && group.changed_at.is_some_and(is_recent)
    }

    /// Why a topic is not ready. `groups` still read it at the source.
    pub fn obstacles(
        &self,
        topic: &TopicImage,
        groups: &[String],
        reports: &Reports,
    ) -> Vec<String> {
        let partitions = match leader_reports(topic, reports) {
            Ok(partitions) => partitions,
            Err(delay) => return vec![delay.to_string()],
        };
        let problems = partitions.iter().filter_map(|one| {
            Some(format!(
                "partition {}: {}",
                one.partition,
                one.problem.as_ref()?
            ))
        });
        let mut obstacles = Vec::from_iter(problems.take(1));
        let is_behind = |one: &&&PartitionReport| {
            one.complete_at
                .is_none_or(|at| self.now.millis() - at > LAG_MS_MAX)
        };
        let behind: Vec<_> = partitions
            .iter()
            .filter(is_behind)
            .map(|one| one.partition)
            .collect();
        if obstacles.is_empty() && !behind.is_empty() {
            obstacles.push(format!(
                "partitions are more than {} s behind: {}",
                LAG_MS_MAX / 1_000,
                some_of(behind)
            ));
        }
        if self.fence == Fence::Switch {
            return obstacles;
        }
        let quiet_ms = u64::try_from(self.quiet.as_millis()).unwrap_or(u64::MAX);
        let foreign = partitions
            .iter()
            .flat_map(|one| &one.foreign)
            .filter(|(_, ago)| *ago < quiet_ms);
        let foreign = BTreeSet::from_iter(foreign.map(|(producer, _)| *producer));
        let watched_ms = partitions
            .iter()
            .map(|one| one.watched_ms)
            .min()
            .unwrap_or(0);
        if !foreign.is_empty() {
            let names = foreign.iter().map(|id| {
                if *id < 0 {
                    "one without an id".to_owned()
                } else {
                    format!("id {id}")
                }
            });
            obstacles.push(format!(
                "producers have written at the source in the last {:?} (--quiet): {}",
                self.quiet,
                some_of(names)
            ));
        } else if obstacles.is_empty() && watched_ms < quiet_ms {
            obstacles.push(format!(
                "the source has been watched for producers for only {} of {:?}",
                watched_ms / 1_000,
                self.quiet
            ));
        }
        let open = BTreeSet::from_iter(partitions.iter().flat_map(|one| &one.open_transactions));
        if !open.is_empty() {
            obstacles.push(format!(
                "producers have open transactions at the source: {}",
                some_of(open)
            ));
        }
        if !groups.is_empty() {
            obstacles.push(format!(
                "groups still read at the source: {}",
                some_of(groups)
            ));
        }
        let unlisted = reports
            .brokers
            .values()
            .find_map(|report| report.groups_problem.as_ref());
        if let Some(problem) = unlisted.filter(|_| obstacles.is_empty()) {
            obstacles.push(format!("the source's groups are not known: {problem}"));
        }
        obstacles
    }
}

/// Names the groups with unread records that the source has, and that `--since` has left out.
pub fn unread_before_start(
    topic: &TopicImage,
    link: &MirrorLink,
    reports: &Reports,
) -> Option<String> {
    let is_left_out = |(name, index): &(String, i32)| {
        let source_start = reports
            .leader(name, *index)
            .and_then(|leader| leader.source_start);
        let start = link
            .partition(PartitionIndex(*index))
            .map(|linked| linked.start.get());
        name == topic.name.as_str() && source_start.is_some() && source_start < start
    };
    let groups = reports
        .groups()
        .filter(|group| group.before_start.iter().any(is_left_out));
    let groups = Vec::from_iter(groups.map(|group| &group.group));
    (!groups.is_empty()).then(|| format!(
            "groups have unread records before the start of the copy, which `resync` copies and `take` gives up: {}",
        some_of(groups)
    ))
}

/// Why a step cannot end now.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StepError {
    /// Later reports may allow it.
    #[error("{0}")]
    Retry(String),
    /// The command has failed.
    #[error("{0}")]
    Abort(String),
}

/// The reports of all leaders of a topic.
pub fn leader_reports<'a>(
    topic: &TopicImage,
    reports: &'a Reports,
) -> Result<Vec<&'a PartitionReport>, StepError> {
    let each = topic.partition_indexes().map(|index| {
        let report = reports.leader(topic.name.as_str(), index.0);
        report.ok_or_else(|| {
            StepError::Retry(format!(
                "{}-{} has no leader that answers",
                topic.name, index.0
            ))
        })
    });
    each.collect()
}

/// The end of each partition, if `check` accepts it and a majority has synced it.
fn ends(
    topic: &TopicImage,
    reports: &Reports,
    check: impl Fn(&PartitionReport) -> Result<(), StepError>,
) -> Result<Vec<Offset>, StepError> {
    let each = leader_reports(topic, reports)?.into_iter().map(|report| {
        check(report)?;
        let end = Offset::checked(report.end).filter(|_| report.committed >= report.end);
        end.ok_or_else(|| wait(report, "is not on the disks of a majority"))
    });
    each.collect()
}

fn wait(report: &PartitionReport, what: &str) -> StepError {
    let problem = report
        .problem
        .as_ref()
        .map_or(String::new(), |problem| format!(": {problem}"));
    let text = format!("{}-{} {what}{problem}", report.topic, report.partition);
    if report.is_stopped {
        StepError::Abort(text)
    } else {
        StepError::Retry(text)
    }
}

fn check_transactions(report: &PartitionReport) -> Result<(), StepError> {
    match report.open_transactions.is_empty() {
        true => Ok(()),
        false => Err(StepError::Retry(format!(
            "{}-{} has an open transaction",
            report.topic, report.partition
        ))),
    }
}

/// Checks that no write is on its way to the source.
pub fn check_no_forwarded_writes(topic: &TopicImage, reports: &Reports) -> Result<(), StepError> {
    let busy = leader_reports(topic, reports)?
        .into_iter()
        .find(|one| one.forwarding > 0);
    busy.map_or(Ok(()), |report| {
        Err(wait(report, "is still forwarding writes"))
    })
}

/// Checks that no producer has written a batch that passes the size fence, since the promotion has begun.
pub fn check_no_tiny_batches(
    topic: &TopicImage,
    elapsed: Duration,
    reports: &Reports,
) -> Result<(), StepError> {
    for report in leader_reports(topic, reports)? {
        if report
            .tiny_batch_age_ms
            .is_some_and(|age| Duration::from_millis(age) <= elapsed)
        {
            return Err(StepError::Abort(format!(
                "a producer writes records to {} that are small enough to pass the fence: move it first, \
                or use --fence acl",
                topic.name
            )));
        }
    }
    Ok(())
}

/// The ends of a topic that has everything of its fenced source.
pub fn end_offsets_if_caught_up(
    topic: &TopicImage,
    fence: Fence,
    reports: &Reports,
) -> Result<Vec<Offset>, StepError> {
    ends(topic, reports, |report| {
        if report.source_log_end != Some(report.end) {
            return Err(wait(report, "has not reached the end of the source"));
        }
        check_transactions(report).map_err(|delay| match fence {
            // Its producer still works at the source, and gets errors for as long as the fence stays.
            Fence::Size => StepError::Abort(delay.to_string()),
            _ => delay,
        })
    })
}

/// The ends of a topic that is promoted without its source.
pub fn end_offsets_if_no_open_transactions(
    topic: &TopicImage,
    reports: &Reports,
) -> Result<Vec<Offset>, StepError> {
    ends(topic, reports, check_transactions)
}

/// Checks that all brokers with a replica have reported. One with old metadata could be elected, and acknowledge
/// writes.
pub fn check_all_replicas_answer(topic: &TopicImage, reports: &Reports) -> Result<(), StepError> {
    let mut holders = topic
        .partitions
        .iter()
        .flat_map(|partition| partition.broker_ids());
    if let Some(silent) = holders.find(|id| reports.missing.contains_key(&id.0)) {
        return Err(StepError::Retry(format!(
            "broker {} has a replica of {}, and does not answer",
            silent.0, topic.name
        )));
    }
    Ok(())
}

/// The ends of a topic that takes no more writes. With `is_exported`, its records must have been copied.
pub fn closed(
    topic: &TopicImage,
    is_exported: bool,
    reports: &Reports,
) -> Result<Vec<Offset>, StepError> {
    check_all_replicas_answer(topic, reports)?;
    for (name, index, end) in reports
        .brokers
        .values()
        .flat_map(|report| &report.replica_ends)
    {
        if let Some(leader) = reports
            .leader(name, *index)
            .filter(|leader| leader.end < *end)
        {
            return Err(wait(
                leader,
                "has a replica with more records than its leader",
            ));
        }
    }
    ends(topic, reports, |report| match report.exported {
        _ if !is_exported => check_transactions(report),
        Some(exported) if exported >= report.end => Ok(()),
        _ => Err(wait(report, "is not copied to its end")),
    })
}

/// The number of offsets that `revert` has yet to copy.
pub fn offsets_left_to_export(topic: &TopicImage, reports: &Reports) -> Result<i64, StepError> {
    let mut leaders = leader_reports(topic, reports)?;
    // A partition that has failed for good ends the command, even if another one waits.
    leaders.sort_by_key(|report| !report.is_stopped);
    let each = leaders.into_iter().map(|report| match report.exported {
        Some(exported) if report.problem.is_none() => Ok(report.end - exported),
        _ => Err(wait(report, "is not being copied")),
    });
    each.sum()
}

#[cfg(test)]
mod tests;
