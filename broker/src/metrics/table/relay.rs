//! Metrics of the relay.

use klamm_data_plane::counters::store_requests::Verb;
use klamm_relay::Fallback;

use super::{Metric, Unit, counter, gauge};

pub(super) const ROWS: &[Metric] = &[
    gauge("klamm_relay_suspended", |from, to| {
        to.add(&[], from.survey.cluster.relays_suspended);
    })
    .says("Brokers to which this one sends directly, because the [relay](relay.md) has failed three times in a row. No records are at risk, but the traffic between zones is billed. `klamm cluster status` gives the reason."),
    counter("klamm_relay_fallbacks_total", |from, to| {
        for cause in Fallback::ALL {
            to.add(&[cause.label()], from.counters.relay.fallbacks(cause).sections.get());
        }
    })
    .labels(&["cause"])
    .says("Times that data which was collected for the relay was sent directly. The causes `write_failed`, `read_failed`, `late` and `buffer_full` are failures. `route_changed` and `too_small` are normal."),
    counter("klamm_relay_fallback_bytes_total", |from, to| {
        for cause in Fallback::ALL {
            to.add(&[cause.label()], from.counters.relay.fallbacks(cause).bytes.get());
        }
    })
    .unit(Unit::Bytes)
    .labels(&["cause"])
    .says("Bytes that were collected for the relay, but were sent directly. While the relay is suspended, nothing is collected."),
    counter("klamm_relay_requests_total", |from, to| {
        for verb in Verb::ALL {
            to.add(&[verb.label()], from.counters.relay.requests.asked(verb));
        }
    })
    .labels(&["verb"])
    .says("Requests to the relay's object store."),
    gauge("klamm_relay_memory_bytes", |from, to| {
        to.add(&[], from.survey.cluster.relay_memory_bytes);
    })
    .unit(Unit::Bytes)
    .says("Memory used by records in transit through the relay. It counts towards `queued.max.request.bytes`."),
];
