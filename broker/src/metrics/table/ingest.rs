//! Metrics of the ports for devices. They have no values on a broker without such a port.

use std::sync::atomic::Ordering;

use klamm_data_plane::counters::ingest::{Cause, Protocol, ProtocolCounters};

use super::{Metric, Sources, Unit, counter, gauge, histogram};

fn protocols(from: &Sources) -> impl Iterator<Item = (&'static str, &ProtocolCounters)> {
    let counters = from.counters.ingest.get().into_iter();
    counters.flat_map(|counters| Protocol::ALL.map(|one| (one.label(), counters.of(one))))
}

pub(super) const ROWS: &[Metric] = &[
    counter("klamm_ingest_records_total", |from, to| {
        protocols(from).for_each(|(name, counters)| to.add(&[name], counters.records.get()));
    })
    .labels(&["protocol"])
    .says("Records of devices that were written, by protocol: `http`, `rest_proxy`, `firehose`, `kinesis`, `mqtt`."),
    counter("klamm_ingest_refusals_total", |from, to| {
        for (name, counters) in protocols(from) {
            for (cause, count) in Cause::ALL.into_iter().zip(&counters.refusals) {
                to.add(&[name, cause.label()], count.get());
            }
        }
    })
    .labels(&["protocol", "reason"])
    .says("Requests, logins and single records of devices that were refused: `invalid`, `login`, `denied`, `no_destination`, `quota`, or `unavailable` (a full buffer, or a partition that takes no records). Includes MQTT messages with QoS 0, which are lost."),
    histogram("klamm_ingest_seconds", |from, to| {
        protocols(from).for_each(|(name, counters)| to.add_histogram(&[name], &counters.times));
    })
    .unit(Unit::Seconds)
    .labels(&["protocol"])
    .says("Time from a parsed request or message of a device until its records are written."),
    gauge("klamm_ingest_connections", |from, to| {
        if let Some(counters) = from.counters.ingest.get() {
            to.add(&["http"], counters.http_connections.load(Ordering::Relaxed));
            to.add(&["mqtt"], counters.mqtt_connections.load(Ordering::Relaxed));
        }
    })
    .labels(&["port"])
    .says("Open connections of devices. The limit of both together is `klamm.ingest.connections.max`."),
    counter("klamm_ingest_refused_connections_total", |from, to| {
        if let Some(counters) = from.counters.ingest.get() {
            to.add(&[], counters.refused_connections.get());
        }
    })
    .says("Connections of devices that were closed because of a limit, or because their TLS handshake failed. The log names the reason."),
    gauge("klamm_ingest_buffered_bytes", |from, to| {
        if let Some(counters) = from.counters.ingest.get() {
            to.add(&[], counters.buffered_bytes.load(Ordering::Relaxed));
        }
    })
    .unit(Unit::Bytes)
    .says("Records of devices that wait to be written. The limit is `klamm.ingest.buffer.bytes`."),
];
