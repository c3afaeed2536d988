//! Metrics of push delivery, for the partitions that this broker delivers.

use klamm_admin_api::push::{DELAY_BOUNDS_MS, PushProgress};

use super::{Metric, Samples, Sources, Unit, counter, gauge, histogram};

const BY_NAME: &[&str] = &["subscription"];

fn each(from: &Sources, to: &mut Samples<'_>, value: fn(&PushProgress) -> u64) {
    for (name, _, progress) in &from.survey.pushes {
        to.add(&[name], value(progress));
    }
}

fn seconds(millis: u64) -> f64 {
    millis as f64 / 1_000.0
}

pub(super) const ROWS: &[Metric] = &[
    histogram("klamm_push_delay_seconds", |from, to| {
        for (name, _, PushProgress { delays, .. }) in &from.survey.pushes {
            let buckets: Vec<_> = DELAY_BOUNDS_MS.map(seconds).into_iter().zip(delays.counts).collect();
            to.add_buckets(&[name], &buckets, (seconds(delays.sum_ms), delays.count()));
        }
    })
    .unit(Unit::Seconds)
    .labels(BY_NAME)
    .says("Time from a record's timestamp until the push endpoint accepts the record. The producer sets the timestamp, unless the topic uses `LogAppendTime`. The buckets range from 1 ms to one day."),
    gauge("klamm_push_oldest_seconds", |from, to| {
        for (name, _, progress) in &from.survey.pushes {
            to.add_real(&[name], seconds(progress.oldest_ms));
        }
    })
    .unit(Unit::Seconds)
    .labels(BY_NAME)
    .says("Age of the oldest record that this broker has read for a subscription but has not yet delivered. The value is 0 if no record is waiting."),
    counter("klamm_push_attempts_total", |from, to| {
        for (name, _, progress) in &from.survey.pushes {
            to.add(&[name, "succeeded"], progress.calls_succeeded);
            to.add(&[name, "rejected"], progress.calls_rejected);
            to.add(&[name, "unavailable"], progress.calls_unavailable);
        }
    })
    .labels(&["subscription", "outcome"])
    .says("Calls to the subscription's endpoint. The outcome is `succeeded`, `rejected` (some or all records failed) or `unavailable`."),
    counter("klamm_push_delivered_total", |from, to| each(from, to, |progress| progress.delivered))
        .labels(BY_NAME)
        .says("Records that the subscription's endpoint has accepted."),
    counter("klamm_push_dead_total", |from, to| each(from, to, |progress| progress.dead))
        .labels(BY_NAME)
        .says("Records that were written to the dead-letter topic of a subscription."),
    gauge("klamm_push_in_flight", |from, to| each(from, to, |progress| progress.in_flight))
        .labels(BY_NAME)
        .says("Calls to the subscription's endpoint that are in progress."),
    gauge("klamm_push_failing", |from, to| each(from, to, |progress| progress.is_failing.into()))
        .labels(BY_NAME)
        .says("1 if this broker cannot deliver the subscription's records, for example because the endpoint is down or has returned HTTP status 410. `klamm push status` gives the reason."),
    gauge("klamm_push_paused", |from, to| {
        for (name, is_paused, _) in &from.survey.pushes {
            to.add(&[name], u64::from(*is_paused));
        }
    })
    .labels(BY_NAME)
    .says("1 if the subscription is paused, either by an operator or because the endpoint returned HTTP status 410."),
];
