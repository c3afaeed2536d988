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
    .says("Groups coordinated here, by state."),
    gauge("klamm_typed_groups", |from, to| {
        for kind in GroupType::ALL {
            let groups = from.survey.groups.iter().filter(|((of, _), _)| *of == kind);
            to.add(&[kind.as_str()], groups.map(|(_, count)| count).sum());
        }
    })
    .labels(&["type"])
    .says("Groups coordinated here, by type."),
    counter("klamm_group_assignments_total", |from, to| {
        to.add(&[], from.counters.group_assignments.get());
    })
    .says("Assignments computed for groups coordinated here, other than classic ones. The log names the groups."),
    gauge("klamm_share_sessions", |from, to| to.add(&[], from.survey.share_sessions))
        .says("Members of share groups that read from this broker. The limit is `group.share.max.share.sessions`."),
    gauge("klamm_share_acquired_records", |from, to| to.add(&[], from.survey.share_acquired))
        .says("Records that members of share groups have received and not yet acknowledged."),
    counter("klamm_share_acknowledged_records_total", |from, to| {
        let types = ["accept", "release", "reject", "renew"];
        for (name, count) in types.into_iter().zip(&from.counters.share_verdicts) {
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
    .says("Failed attempts to write dead letters. Their records wait, and the log names the reason."),
    gauge("klamm_group_lag_records", |from, to| {
        for series in &from.survey.group_lags {
            to.add(&[&series.group, &series.topic], series.lag);
        }
    })
    .labels(&["group", "topic"])
    .says("Records after the committed offsets of a group that this broker coordinates, at most 5 s old. Absent while one of the partitions has no leader. All but the 500 largest share the labels `(others)`."),
    counter("klamm_timed_out_members_total", |from, to| {
        to.add(&[], from.counters.timed_out_members.get());
    })
    .says("Members that were removed from groups coordinated here, because they sent no heartbeat or missed a rebalance. The log names them."),
    counter("klamm_expired_offsets_total", |from, to| {
        to.add(&[], from.counters.expired_offsets.get());
    })
    .says("Committed offsets of groups coordinated here that were deleted after `offsets.retention.minutes`. The log names the groups."),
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
    .says("Age of the oldest transaction coordinated here that has not ended; 0 if there is none. Readers of committed records wait for it."),
    gauge("klamm_late_transaction_partitions", |from, to| {
        to.add(&[], from.survey.transactions.late_partitions);
    })
    .says("Partitions led here with a transaction that should have timed out more than 5 minutes ago (`PartitionsWithLateTransactionsCount`). Should be 0."),
    histogram("klamm_transaction_markers_seconds", |from, to| {
        to.add_histogram(&[], &from.counters.marking_times);
    })
    .unit(Unit::Seconds)
    .says("Time from the result of a transaction until readers see it in all partitions."),
    counter("klamm_timed_out_transactions_total", |from, to| {
        to.add(&[], from.counters.timed_out_transactions.get());
    })
    .says("Transactions coordinated here that were aborted after their producer's `transaction.timeout.ms`. The log names their transactional ids."),
    counter("klamm_unowned_transactions_total", |from, to| {
        to.add(&[], from.counters.unowned_transactions.get());
    })
    .says("Transactions in partitions led here that were aborted because no coordinator knew them. This can happen after a power failure."),
];
