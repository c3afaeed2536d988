//! Decides from the leaders' reports whether topics can be promoted, reverted or switched.
//!
//! [`Conditions`] are checked once, before a promotion begins. The free functions are checked repeatedly while a
//! command runs; `phases` in `klamm-mirror-service` has their order.
//!
//! A promotion needs no entry in the partitions' logs. Once the source is fenced, its log end cannot move. A
//! majority has synced the log up to there, so every later leader has the same end.

use std::collections::BTreeSet;
use std::time::Duration;

use klamm_metadata::{Fence, GroupHome, MirrorLink, TopicImage};
use klamm_model::{Offset, PartitionIndex, Timestamp};

use crate::first_names;
use crate::report::{GroupReport, PartitionReport, Reports};

/// The largest lag at which a promotion begins.
const LAG_MS_MAX: i64 = 5_000;

/// The default of [`Conditions::quiet`].
pub const QUIET_TIME_DEFAULT: Duration = Duration::from_secs(10);

/// The conditions of a planned promotion.
#[derive(Clone, Copy, Debug)]
pub struct Conditions {
    /// How long the source must have been without producers and consumers.
    pub quiet: Duration,
    /// The fence that the promotion would set.
    pub fence: Fence,
    /// The time of the reports.
    pub now: Timestamp,
}

impl Conditions {
    /// Whether a group still reads at the source. Consumers that assign their own partitions are not members, so
    /// recent commits count, too.
    pub fn is_at_source(&self, group: &GroupReport, home: Option<GroupHome>) -> bool {
        let is_recent =
            |at: i64| u128::try_from(self.now.millis() - at).unwrap_or(0) < self.quiet.as_millis();
        group.is_active_at_source
            || home == Some(GroupHome::Source) && group.changed_at.is_some_and(is_recent)
    }

    /// The reasons why a topic cannot be promoted yet; empty if it is ready.
    pub fn obstacles(
        &self,
        topic: &TopicImage,
        groups_at_source: &[String],
        reports: &Reports,
    ) -> Vec<String> {
        let partitions = match leader_reports(topic, reports) {
            Ok(partitions) => partitions,
            Err(error) => return vec![error.to_string()],
        };
        let copy_problem = partitions
            .iter()
            .find_map(|report| report.problem_with_partition());
        let mut obstacles = Vec::from_iter(copy_problem.or_else(|| self.lag_obstacle(&partitions)));
        // After a switch, the source is a mirror of this cluster, so its clients can stay there.
        if self.fence == Fence::Switch {
            return obstacles;
        }

        if let Some(obstacle) = self.recent_producers_obstacle(&partitions) {
            obstacles.push(obstacle);
        } else if obstacles.is_empty() {
            obstacles.extend(self.short_watch_obstacle(&partitions));
        }
        let producers_in_transactions = BTreeSet::from_iter(
            partitions
                .iter()
                .flat_map(|report| &report.open_transactions),
        );
        if !producers_in_transactions.is_empty() {
            obstacles.push(format!(
                "producers have open transactions at the source: {}",
                first_names(producers_in_transactions)
            ));
        }
        if !groups_at_source.is_empty() {
            obstacles.push(format!(
                "groups still read at the source: {}",
                first_names(groups_at_source)
            ));
        }
        let groups_problem = reports
            .brokers
            .values()
            .find_map(|report| report.groups_problem.as_ref());
        if obstacles.is_empty()
            && let Some(problem) = groups_problem
        {
            obstacles.push(format!("the source's groups are not known: {problem}"));
        }
        obstacles
    }

    fn lag_obstacle(&self, partitions: &[&PartitionReport]) -> Option<String> {
        let is_too_old = |complete_at: i64| self.now.millis() - complete_at > LAG_MS_MAX;
        let lagging: Vec<_> = partitions
            .iter()
            .filter(|report| report.complete_at.is_none_or(is_too_old))
            .map(|report| report.partition)
            .collect();
        if lagging.is_empty() {
            return None;
        }
        Some(format!(
            "partitions are more than {} s behind: {}",
            LAG_MS_MAX / 1_000,
            first_names(lagging)
        ))
    }

    /// Names the *foreign* producers, which still write to the source directly. The fence would lock them out.
    fn recent_producers_obstacle(&self, partitions: &[&PartitionReport]) -> Option<String> {
        let producer_ids: BTreeSet<_> = partitions
            .iter()
            .flat_map(|report| &report.foreign)
            .filter(|(_, age_ms)| *age_ms < self.quiet_ms())
            .map(|(producer_id, _)| *producer_id)
            .collect();
        if producer_ids.is_empty() {
            return None;
        }
        let names = producer_ids.into_iter().map(|id| match id {
            ..0 => "one without an id".to_owned(),
            _ => format!("id {id}"),
        });
        Some(format!(
            "producers have written at the source in the last {:?} (--idle-for): {}",
            self.quiet,
            first_names(names)
        ))
    }

    /// A leader only sees the producers that write after its election, so it has to watch for the whole quiet time.
    fn short_watch_obstacle(&self, partitions: &[&PartitionReport]) -> Option<String> {
        let watched_ms = partitions
            .iter()
            .map(|report| report.watched_ms)
            .min()
            .unwrap_or(0);
        (watched_ms < self.quiet_ms()).then(|| {
            format!(
                "the source has been watched for producers for only {} of {:?}",
                watched_ms / 1_000,
                self.quiet
            )
        })
    }

    fn quiet_ms(&self) -> u64 {
        u64::try_from(self.quiet.as_millis()).unwrap_or(u64::MAX)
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
        first_names(groups)
    ))
}

/// Why an attempt to move topics to their next phase has failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StepError {
    /// The controller tries again, until the command's deadline if it has one.
    #[error("{0}")]
    Retry(String),
    /// Retrying is pointless. The controller cancels the command, in the phases that allow that.
    #[error("{0}")]
    Abort(String),
}

/// The report of each partition's leader, in the order of the partitions. Fails if one is missing.
pub fn leader_reports<'a>(
    topic: &TopicImage,
    reports: &'a Reports,
) -> Result<Vec<&'a PartitionReport>, StepError> {
    let per_partition = topic.partition_indexes().map(|index| {
        let report = reports.leader(topic.name.as_str(), index.0);
        report.ok_or_else(|| {
            StepError::Retry(format!(
                "{}-{} has no leader that answers",
                topic.name, index.0
            ))
        })
    });
    per_partition.collect()
}

/// Each partition's end offset, once it passes `check` and a majority of its replicas has synced the log up to
/// there. Without the sync, a power loss could remove records below the returned offsets.
fn synced_end_offsets(
    topic: &TopicImage,
    reports: &Reports,
    check: impl Fn(&PartitionReport) -> Result<(), StepError>,
) -> Result<Vec<Offset>, StepError> {
    let per_partition = leader_reports(topic, reports)?.into_iter().map(|report| {
        check(report)?;
        let end = Offset::checked(report.end).filter(|_| report.committed >= report.end);
        end.ok_or_else(|| partition_error(report, "is not on the disks of a majority"))
    });
    per_partition.collect()
}

/// An error about one partition. It aborts the command if the partition is stopped, which only an operator can change.
fn partition_error(report: &PartitionReport, description: &str) -> StepError {
    let problem = report
        .problem
        .as_ref()
        .map_or(String::new(), |problem| format!(": {problem}"));
    let text = format!(
        "{}-{} {description}{problem}",
        report.topic, report.partition
    );
    if report.is_stopped {
        StepError::Abort(text)
    } else {
        StepError::Retry(text)
    }
}

fn check_no_open_transactions(report: &PartitionReport) -> Result<(), StepError> {
    match report.open_transactions.is_empty() {
        true => Ok(()),
        false => Err(StepError::Retry(format!(
            "{}-{} has an open transaction",
            report.topic, report.partition
        ))),
    }
}

/// Checks that the source has answered every batch that the leaders have forwarded to it.
pub fn check_no_forwarded_writes(topic: &TopicImage, reports: &Reports) -> Result<(), StepError> {
    let forwarding = leader_reports(topic, reports)?
        .into_iter()
        .find(|report| report.forwarding > 0);
    forwarding.map_or(Ok(()), |report| {
        Err(partition_error(report, "is still forwarding writes"))
    })
}

/// Checks that the source has received no batch small enough to pass the size fence, in the time that has `elapsed`
/// since the promotion began. Its producer could go on writing there after the promotion.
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

/// Each partition's end offset, once the copy has reached the log end of the fenced source.
///
/// No transaction may be open: its marker would be written at the source, and never be copied.
pub fn end_offsets_if_caught_up(
    topic: &TopicImage,
    fence: Fence,
    reports: &Reports,
) -> Result<Vec<Offset>, StepError> {
    synced_end_offsets(topic, reports, |report| {
        if report.source_log_end != Some(report.end) {
            return Err(partition_error(
                report,
                "has not reached the end of the source",
            ));
        }
        check_no_open_transactions(report).map_err(|error| match fence {
            // The transaction's producer still runs at the source, where the size fence refuses its batches.
            // Aborting the promotion lifts the fence at once. With any other fence, the promotion waits until its
            // deadline for the transaction to end.
            Fence::Size => StepError::Abort(error.to_string()),
            _ => error,
        })
    })
}

/// Each partition's end offset for a forced promotion, once its leader has aborted the open transactions.
pub fn end_offsets_if_no_open_transactions(
    topic: &TopicImage,
    reports: &Reports,
) -> Result<Vec<Offset>, StepError> {
    synced_end_offsets(topic, reports, check_no_open_transactions)
}

/// Checks that every broker with a replica has reported, and so knows the current phase. A broker with old metadata
/// could be elected leader, and acknowledge writes.
pub fn check_all_replicas_answer(topic: &TopicImage, reports: &Reports) -> Result<(), StepError> {
    let mut replica_brokers = topic
        .partitions
        .iter()
        .flat_map(|partition| partition.broker_ids());
    if let Some(silent) = replica_brokers.find(|id| reports.missing.contains_key(&id.0)) {
        return Err(StepError::Retry(format!(
            "broker {} has a replica of {}, and does not answer",
            silent.0, topic.name
        )));
    }
    Ok(())
}

/// Checks that a topic cannot get more records, and that `revert` or `resync` has exported all that it has.
pub fn check_fully_exported(topic: &TopicImage, reports: &Reports) -> Result<(), StepError> {
    check_writes_have_stopped(topic, reports)?;
    synced_end_offsets(topic, reports, |report| match report.exported {
        Some(exported) if exported >= report.end => Ok(()),
        _ => Err(partition_error(report, "is not copied to its end")),
    })?;
    Ok(())
}

/// Checks that a topic cannot get more records or transaction markers, so that another cluster may take it over.
pub fn check_ready_to_yield(topic: &TopicImage, reports: &Reports) -> Result<(), StepError> {
    check_writes_have_stopped(topic, reports)?;
    synced_end_offsets(topic, reports, check_no_open_transactions)?;
    Ok(())
}

/// Checks that no election can make a log longer than its leader has reported.
fn check_writes_have_stopped(topic: &TopicImage, reports: &Reports) -> Result<(), StepError> {
    check_all_replicas_answer(topic, reports)?;
    let replica_ends = reports
        .brokers
        .values()
        .flat_map(|report| &report.replica_ends);
    for (name, index, replica_end) in replica_ends {
        if let Some(leader) = reports.leader(name, *index)
            && leader.end < *replica_end
        {
            return Err(partition_error(
                leader,
                "has a replica with more records than its leader",
            ));
        }
    }
    Ok(())
}

/// The number of offsets that `revert` has yet to copy.
pub fn offsets_left_to_export(topic: &TopicImage, reports: &Reports) -> Result<i64, StepError> {
    let mut leaders = leader_reports(topic, reports)?;
    // The sum ends at the first error. Stopped partitions go first, so that a `Retry` cannot hide an `Abort`.
    leaders.sort_by_key(|report| !report.is_stopped);
    let per_partition = leaders.into_iter().map(|report| match report.exported {
        Some(exported) if report.problem.is_none() => Ok(report.end - exported),
        _ => Err(partition_error(report, "is not being copied")),
    });
    per_partition.sum()
}

#[cfg(test)]
mod tests;
