//! Metrics of consumer groups and transactions.

use klamm_coordinator::transactions::TransactionState;
use klamm_coordinator::{GroupState, GroupType};

use super::{Metric, Unit, counter, gauge, histogram};

pub(super) const ROWS: &[Metric] = &[
    gauge("klamm_groups", |from, to| {
        for state in GroupState::ALL {
            let groups = from.survey.groups.iter().filter(|((_, of), _)| *of == state);
            to.add(&[state.as_str()], groups.map(|(_, count)| count).sum());
        }
    })
    .labels(&["state"])
    .says("Groups that this broker coordinates, by state."),
    gauge("klamm_typed_groups", |from, to| {
        for kind in GroupType::ALL {
            let groups = from.survey.groups.iter().filter(|((of, _), _)| *of == kind);
            to.add(&[kind.as_str()], groups.map(|(_, count)| count).sum());
        }
    })
    .labels(&["type"])
    .says("Groups that this broker coordinates, by type."),
    counter("klamm_group_assignments_total", |from, to| {
        to.add(&[], from.counters.group_assignments.get());
    })
    .says("Assignments that this broker has computed for consumer, share and streams groups. Classic groups are not counted. The broker's log names the groups."),
    gauge("klamm_share_sessions", |from, to| to.add(&[], from.survey.share_sessions))
        .says("Share consumers that are reading from this broker. The limit is `group.share.max.share.sessions`."),
    gauge("klamm_share_acquired_records", |from, to| to.add(&[], from.survey.share_acquired))
        .says("Records that members of share groups have received and not yet acknowledged."),
    counter("klamm_share_acknowledged_records_total", |from, to| {
        let types = ["accept", "release", "reject", "renew"];
        for (name, count) in types.into_iter().zip(&from.counters.share_acknowledgements) {
            to.add(&[name], count.get());
        }
    })
    .labels(&["type"])
    .says("Records that members of share groups have acknowledged."),
    counter("klamm_share_expired_locks_total", |from, to| {
        to.add(&[], from.counters.expired_locks.get());
    })
    .says("Records that a member of a share group did not acknowledge within `share.record.lock.duration.ms`."),
    counter("klamm_dead_letters_total", |from, to| {
        to.add(&[], from.counters.dead_letters.get());
    })
    .says("Records that share groups have written to their dead-letter topics."),
    counter("klamm_dead_letter_failures_total", |from, to| {
        to.add(&[], from.counters.dead_letter_failures.get());
    })
    .says("Failed attempts to write to a share group's dead-letter topic. The affected records wait for a retry. The broker's log gives the reason."),
    gauge("klamm_group_lag_records", |from, to| {
        for series in &from.survey.group_lags {
            to.add(&[&series.group, &series.topic], series.lag.records);
        }
    })
    .labels(&["group", "topic"])
    .says("Consumer lag of the groups that this broker coordinates, based on their committed offsets. Deleted records do not count. The value is at most 5 s old. A series is missing while one of the topic's partitions has no leader. The 500 largest lags have their own series, and the rest are combined under `(others)`."),
    gauge("klamm_group_max_lag_records", |from, to| {
        for series in &from.survey.group_lags {
            to.add(&[&series.group, &series.topic], series.lag.partition_records_max);
        }
    })
    .labels(&["group", "topic"])
    .says("Like `klamm_group_lag_records`, for the partition with the largest lag."),
    gauge("klamm_group_lag_seconds", |from, to| {
        for series in &from.survey.group_lags {
            if let Some(seconds) = series.lag.seconds {
                to.add_real(&[&series.group, &series.topic], seconds as f64);
            }
        }
    })
    .unit(Unit::Seconds)
    .labels(&["group", "topic"])
    .says("Age of the oldest batch that a group has not consumed, by its timestamp. The series are those of `klamm_group_lag_records`. If the batch has to be read from the disk or the archive, the value can be one scrape late."),
    gauge("klamm_group_missed_records", |from, to| {
        for series in &from.survey.group_lags {
            to.add(&[&series.group, &series.topic], series.lag.missed_records);
        }
    })
    .labels(&["group", "topic"])
    .says("Records that were deleted before a group has read them. The value returns to 0 when the group commits again. The series are those of `klamm_group_lag_records`."),
    counter("klamm_timed_out_members_total", |from, to| {
        to.add(&[], from.counters.timed_out_members.get());
    })
    .says("Group members that this broker removed because they sent no heartbeat or missed a rebalance. The broker's log names the members."),
    counter("klamm_expired_offsets_total", |from, to| {
        to.add(&[], from.counters.expired_offsets.get());
    })
    .says("Committed offsets that this broker deleted after `offsets.retention.minutes`. The broker's log names the groups."),
    gauge("klamm_transactions", |from, to| {
        let survey = &from.survey.transactions;
        for (state, count) in TransactionState::ALL.iter().zip(survey.by_state) {
            to.add(&[state.as_str()], count);
        }
    })
    .labels(&["state"])
    .says("Transactional ids that this broker coordinates, by the state of their last transaction."),
    gauge("klamm_oldest_transaction_seconds", |from, to| {
        to.add_real(&[], from.survey.transactions.oldest.as_secs_f64());
    })
    .unit(Unit::Seconds)
    .says("Age of the oldest open transaction that this broker coordinates, or 0 if no transaction is open. An open transaction blocks `read_committed` consumers."),
    gauge("klamm_late_transaction_partitions", |from, to| {
        to.add(&[], from.survey.transactions.late_partitions);
    })
    .says("Partitions with a transaction that should have timed out more than 5 minutes ago (Kafka's `PartitionsWithLateTransactionsCount`). Covers the partitions that this broker leads. The value should be 0."),
    histogram("klamm_transaction_markers_seconds", |from, to| {
        to.add_histogram(&[], &from.counters.marking_times);
    })
    .unit(Unit::Seconds)
    .says("Time from the decision to commit or abort a transaction until consumers can see the result in all partitions."),
    counter("klamm_timed_out_transactions_total", |from, to| {
        to.add(&[], from.counters.timed_out_transactions.get());
    })
    .says("Transactions that this broker aborted because they exceeded the producer's `transaction.timeout.ms`. The broker's log names the transactional ids."),
    counter("klamm_unowned_transactions_total", |from, to| {
        to.add(&[], from.counters.unowned_transactions.get());
    })
    .says("Hanging transactions that were aborted automatically because no coordinator knew about them. This can happen after a power failure. Covers the partitions that this broker leads."),
];
