//! Metrics of mirrors, for the partitions that this broker leads and the groups that it coordinates.

use klamm_admin_api::mirror::{GroupPlace, TopicState};

use super::{Metric, Samples, Sources, Unit, counter, gauge};
use crate::mirrors::survey::Counts;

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
    .says("Time since the partitions of a mirror topic last had everything that the source had. It grows while the source is unreachable."),
    gauge("klamm_mirror_lag_records", |from, to| {
        for mirror in &from.survey.mirrors {
            mirror.lags.iter().for_each(|(topic, (_, records))| to.add(&[&mirror.name, topic], *records));
        }
    })
    .labels(BY_TOPIC)
    .says("Offsets that the source had in its last response, and that are not copied yet."),
    gauge("klamm_mirror_partitions", |from, to| {
        for mirror in &from.survey.mirrors {
            for state in TopicState::KNOWN {
                let count = mirror.partitions.iter().filter(|one| *one == state).count();
                to.add(&[&mirror.name, &state.to_string()], count as u64);
            }
        }
    })
    .labels(BY_STATE)
    .says("Partitions of a mirror, by the states of `klamm mirror status`."),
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
    .says("Failed attempts to copy a partition: `unreachable`, `login`, `refused`, `protocol`, or `local` for a problem of this cluster."),
    counter("klamm_mirror_forwarded_records_total", |from, to| each(from, to, |counts| counts.forwarded_records))
        .labels(BY_NAME)
        .says("Records of this cluster's producers that the source has appended."),
    counter("klamm_mirror_foreign_records_total", |from, to| each(from, to, |counts| counts.foreign_records))
        .labels(BY_NAME)
        .says("New records that producers have written to the source directly."),
    counter("klamm_mirror_skipped_offsets_total", |from, to| each(from, to, |counts| counts.skipped_offsets))
        .labels(BY_NAME)
        .says("Offsets that the source had deleted before they were copied."),
    counter("klamm_mirror_converted_batches_total", |from, to| each(from, to, |counts| counts.converted_batches))
        .labels(BY_NAME)
        .says("Batches of the record formats 0 and 1, which were converted."),
    gauge("klamm_mirror_late_records", |from, to| {
        for mirror in &from.survey.mirrors {
            for (topic, records) in &mirror.late_records {
                to.add(&[&mirror.name, topic], records.unsigned_abs());
            }
        }
    })
    .labels(BY_TOPIC)
    .says("Offsets that the source has beyond those at which a topic was promoted. Only the controller has this metric."),
    gauge("klamm_mirror_groups", |from, to| {
        for mirror in &from.survey.mirrors {
            for place in GroupPlace::KNOWN {
                let count = mirror.groups.iter().filter(|one| *one == place).count();
                to.add(&[&mirror.name, &place.to_string()], count as u64);
            }
        }
    })
    .labels(BY_STATE)
    .says("Groups of a mirror: `at_source`, `idle`, `moved`, or `both` if they have members on both sides."),
    gauge("klamm_mirror_offsets_age_seconds", |from, to| {
        from.survey.mirrors.iter().for_each(|mirror| to.add_real(&[&mirror.name], mirror.offsets_age_seconds));
    })
    .unit(Unit::Seconds)
    .labels(BY_NAME)
    .says("The longest time since the offsets of a group that has not moved were copied."),
];
