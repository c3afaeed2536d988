//! Metrics of mirrors, for the partitions that this broker leads and the groups that it coordinates.

use klamm_admin_api::mirror::{GroupPlace, TopicState};
use klamm_mirror_service::Counts;

use super::{Metric, Samples, Sources, Unit, counter, gauge};

const BY_NAME: &[&str] = &["mirror"];
const BY_TOPIC: &[&str] = &["mirror", "topic"];
const BY_STATE: &[&str] = &["mirror", "state"];

fn each(from: &Sources, to: &mut Samples<'_>, value: fn(&Counts) -> u64) {
    for mirror in &from.survey.mirrors {
        to.add(&[&mirror.name], value(&mirror.counts));
    }
}

pub(super) const ROWS: &[Metric] = &[
    gauge("klamm_mirror_lag_seconds", |from, to| {
        for mirror in &from.survey.mirrors {
            mirror.lags.iter().for_each(|(topic, (seconds, _))| to.add_real(&[&mirror.name, topic], *seconds));
        }
    })
    .unit(Unit::Seconds)
    .labels(BY_TOPIC)
    .says("Time since the mirror topic was last fully caught up with the source cluster. The value grows while the source is unreachable."),
    gauge("klamm_mirror_lag_records", |from, to| {
        for mirror in &from.survey.mirrors {
            mirror.lags.iter().for_each(|(topic, (_, records))| to.add(&[&mirror.name, topic], *records));
        }
    })
    .labels(BY_TOPIC)
    .says("Number of offsets that remain to be copied, based on the source cluster's last response."),
    gauge("klamm_mirror_partitions", |from, to| {
        for mirror in &from.survey.mirrors {
            for state in TopicState::KNOWN {
                let count = mirror.partitions.iter().filter(|current| *current == state).count();
                to.add(&[&mirror.name, &state.to_string()], count as u64);
            }
        }
    })
    .labels(BY_STATE)
    .says("Number of mirrored partitions in each state. The states are the same as in `klamm mirror status`."),
    counter("klamm_mirror_bytes_total", |from, to| each(from, to, |counts| counts.bytes))
        .unit(Unit::Bytes)
        .labels(BY_NAME)
        .says("Size of the records that were fetched from the source."),
    counter("klamm_mirror_errors_total", |from, to| {
        for mirror in &from.survey.mirrors {
            for reason in ["unreachable", "login", "refused", "protocol", "local"] {
                to.add(&[&mirror.name, reason], mirror.counts.errors.get(reason).copied().unwrap_or(0));
            }
        }
    })
    .labels(&["mirror", "reason"])
    .says("Failed attempts to copy a partition from the source cluster. The reason is `unreachable`, `login`, `refused`, `protocol` or `local`. `local` means a problem in this cluster."),
    counter("klamm_mirror_forwarded_records_total", |from, to| each(from, to, |counts| counts.forwarded_records))
        .labels(BY_NAME)
        .says("Records that producers sent to this cluster and that were successfully forwarded to the source cluster."),
    counter("klamm_mirror_foreign_records_total", |from, to| each(from, to, |counts| counts.foreign_records))
        .labels(BY_NAME)
        .says("New records that producers have written to the source directly."),
    counter("klamm_mirror_skipped_offsets_total", |from, to| each(from, to, |counts| counts.skipped_offsets))
        .labels(BY_NAME)
        .says("Offsets that the source had deleted before they were copied."),
    counter("klamm_mirror_converted_batches_total", |from, to| each(from, to, |counts| counts.converted_batches))
        .labels(BY_NAME)
        .says("Batches that the mirror converted from Kafka's old record formats v0 and v1."),
    gauge("klamm_mirror_late_records", |from, to| {
        for mirror in &from.survey.mirrors {
            for (topic, records) in &mirror.late_records {
                to.add(&[&mirror.name, topic], records.unsigned_abs());
            }
        }
    })
    .labels(BY_TOPIC)
    .says("Records that exist only at the source cluster, because they come after the offset at which the topic was promoted. The count is based on offsets. Only the controller reports this metric."),
    gauge("klamm_mirror_removed_fences", |from, to| {
        for mirror in &from.survey.mirrors {
            mirror.removed_fences.iter().for_each(|topic| to.add(&[&mirror.name, topic], 1));
        }
    })
    .labels(BY_TOPIC)
    .says("1 for each promoted topic whose fence another program has removed at the source. Only the controller reports this metric."),
    gauge("klamm_mirror_groups", |from, to| {
        for mirror in &from.survey.mirrors {
            for place in GroupPlace::KNOWN {
                let count = mirror.groups.iter().filter(|current| *current == place).count();
                to.add(&[&mirror.name, &place.to_string()], count as u64);
            }
        }
    })
    .labels(BY_STATE)
    .says("Mirrored consumer groups, by state. `at_source`: the group is active on the source cluster. `idle`: the group is inactive and has not moved yet. `moved`: the group has moved to this cluster. `both`: the group has members on both clusters."),
    gauge("klamm_mirror_offsets_age_seconds", |from, to| {
        from.survey.mirrors.iter().for_each(|mirror| to.add_real(&[&mirror.name], mirror.offsets_age_seconds));
    })
    .unit(Unit::Seconds)
    .labels(BY_NAME)
    .says("Time since the mirror last copied a group's committed offsets. The value is the maximum over all groups that have not yet moved to this cluster."),
];
