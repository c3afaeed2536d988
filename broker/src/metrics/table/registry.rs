//! Metrics of the schema registry.

use super::{Metric, counter, gauge};

pub(super) const ROWS: &[Metric] = &[
    counter("klamm_registry_requests_total", |from, to| {
        to.add(&[], from.counters.registry.requests.get());
    })
    .says("Requests to this broker's [schema registry](schemas.md)."),
    counter("klamm_registry_failed_requests_total", |from, to| {
        to.add(&[], from.counters.registry.failed_requests.get());
    })
    .says("Requests to the schema registry that got the status 500, usually because `_schemas` had no leader."),
    gauge("klamm_registry_schemas", |from, to| {
        to.add(&[], from.counters.registry.schemas.get());
    })
    .says("Schemas in this broker's memory, including soft-deleted ones."),
    gauge("klamm_registry_skipped_records", |from, to| {
        to.add(&[], from.counters.registry.skipped_records.get());
    })
    .says("Records of `_schemas` that the schema registry cannot use. The broker's log describes the last one."),
];
