//! Metrics of the ports for devices. They have no values on a broker without such a port.

use std::sync::atomic::Ordering;

use klamm_data_plane::counters::ingest::{Cause, Protocol, ProtocolCounters};

use super::{Metric, Sources, Unit, counter, gauge, histogram};

fn protocols(from: &Sources) -> impl Iterator<Item = (&'static str, &ProtocolCounters)> {
    let counters = from.counters.ingest.get().into_iter();
    counters.flat_map(|counters| {
        Protocol::ALL.map(|protocol| (protocol.label(), counters.of(protocol)))
    })
}

pub(super) const ROWS: &[Metric] = &[
    counter("klamm_ingest_records_total", |from, to| {
        protocols(from).for_each(|(name, counters)| to.add(&[name], counters.records.get()));
    })
    .labels(&["protocol"])
    .says("Records received from devices and written to topics. The protocol is `http`, `rest_proxy`, `firehose`, `kinesis` or `mqtt`."),
    counter("klamm_ingest_refusals_total", |from, to| {
        for (name, counters) in protocols(from) {
            for (cause, count) in Cause::ALL.into_iter().zip(&counters.refusals) {
                to.add(&[name, cause.label()], count.get());
            }
        }
    })
    .labels(&["protocol", "reason"])
    .says("Device requests, logins and individual records that the broker rejected. The reason is `invalid`, `login`, `denied`, `no_destination`, `quota` or `unavailable`. `unavailable` means that the buffer was full or the partition did not accept writes. The count includes rejected MQTT messages with QoS 0, which are lost."),
    histogram("klamm_ingest_seconds", |from, to| {
        protocols(from).for_each(|(name, counters)| to.add_histogram(&[name], &counters.times));
    })
    .unit(Unit::Seconds)
    .labels(&["protocol"])
    .says("Time from parsing a device's request or MQTT message until the records are written."),
    gauge("klamm_ingest_connections", |from, to| {
        if let Some(counters) = from.counters.ingest.get() {
            to.add(&["http"], counters.http_connections.load(Ordering::Relaxed));
            to.add(&["mqtt"], counters.mqtt_connections.load(Ordering::Relaxed));
        }
    })
    .labels(&["port"])
    .says("Open device connections on the `http` and `mqtt` ports. `klamm.ingest.connections.max` limits the total."),
    counter("klamm_ingest_refused_connections_total", |from, to| {
        if let Some(counters) = from.counters.ingest.get() {
            to.add(&[], counters.refused_connections.get());
        }
    })
    .says("Device connections that were closed because of a limit or a failed TLS handshake. The broker's log gives the reason."),
    gauge("klamm_ingest_buffered_bytes", |from, to| {
        if let Some(counters) = from.counters.ingest.get() {
            to.add(&[], counters.buffered_bytes.load(Ordering::Relaxed));
        }
    })
    .unit(Unit::Bytes)
    .says("Size of the device records that are waiting to be written. The limit is `klamm.ingest.buffer.bytes`."),
];
