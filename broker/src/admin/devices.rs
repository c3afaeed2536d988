//! `GET /devices`: the ports for devices of all brokers, with their counts.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::atomic::Ordering;

use klamm_admin_api::devices::{DevicePort, DevicePorts};
use klamm_admin_api::to_json;
use klamm_data_plane::counters::ingest::{Cause, Protocol};

use super::call::{Call, Outcome, json};
use super::gathering;
use crate::broker::Broker;

pub(super) async fn show(call: Call<'_>) -> Outcome {
    let (others, unreachable) = gathering::of_others::<DevicePorts>(&call, "/devices").await?;
    let mut ports = call.ask(async |broker| own_ports(&broker)).await?;
    ports.extend(others.into_iter().flat_map(|response| response.ports));
    ports.sort_by_key(|port| port.broker);
    Ok(json(&to_json(&DevicePorts { ports, unreachable })))
}

fn own_ports(broker: &Rc<Broker>) -> Vec<DevicePort> {
    let Some(counters) = broker.shard.counters().ingest.get() else {
        return Vec::new();
    };
    let kinds = [
        ("http", &counters.http_connections),
        ("mqtt", &counters.mqtt_connections),
    ];
    let ports = kinds.into_iter().map(|(scheme, connections)| {
        let urls = broker.device_ports.borrow();
        let protocols = Protocol::ALL
            .into_iter()
            .filter(|protocol| (*protocol == Protocol::Mqtt) == (scheme == "mqtt"));
        let protocols = protocols.map(|protocol| counters.of(protocol));
        let refusals = Cause::ALL.into_iter().map(|cause| {
            let counts = protocols
                .clone()
                .map(|counters| counters.refusals[cause as usize].get());
            (cause.label().to_owned(), counts.sum::<u64>())
        });
        DevicePort {
            broker: broker.shard.node_id.0,
            urls: urls
                .iter()
                .filter(|url| url.starts_with(scheme))
                .cloned()
                .collect(),
            connections: connections.load(Ordering::Relaxed),
            records: protocols
                .clone()
                .map(|counters| counters.records.get())
                .sum(),
            refusals: refusals
                .filter(|(_, count)| *count > 0)
                .collect::<BTreeMap<_, _>>(),
        }
    });
    ports.filter(|port| !port.urls.is_empty()).collect()
}
