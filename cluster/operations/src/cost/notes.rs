//! Says what the bill does not know, and which settings look like mistakes.

use std::collections::BTreeSet;

use klamm_admin_api::cost::BrokerRates;
use klamm_model::BrokerId;

use super::{CostModel, relay};
use crate::words;

pub(super) fn all(model: &CostModel) -> Vec<String> {
    if model.racks.is_empty() {
        return vec![
            "no broker has a rack: set broker.rack on each broker to its availability zone"
                .to_owned(),
        ];
    }
    let racks = words::list(&model.racks);
    let notes = [
        brokers_with(model, |broker| broker.rack.is_none())
            .map(|brokers| format!("the zone of {brokers} is unknown: set broker.rack")),
        unknown_clients(model),
        unmatched(model, |broker| &broker.unmatched_client_racks).map(|names| {
            format!(
                "consumers send a client.rack that no broker has: {names}. The brokers are in {racks}; \
                 on AWS, a zone's name and its id differ"
            )
        }),
        unmatched(model, |broker| &broker.network_racks).map(|names| {
            format!(
                "some racks in klamm.client.racks have no broker, so their clients always count as another zone: \
                 {names}. The brokers are in {racks}"
            )
        }),
        brokers_with(model, |broker| broker.relay.is_suspended).map(|brokers| {
            format!("the relay fails on {brokers}, so records cross zones directly: see `klamm cluster status`")
        }),
        brokers_with(model, relay::is_bypassed).map(|brokers| {
            format!(
                "most records bypassed the relay on {brokers}: with klamm.relay=all, check that producers send large \
                 batches, or use spare"
            )
        }),
        brokers_with(model, |broker| broker.copied.other > 0.0).map(|brokers| {
            format!("logs were copied from {brokers}; that cost ends when the replicas are complete")
        }),
    ];
    notes.into_iter().flatten().collect()
}

fn unknown_clients(model: &CostModel) -> Option<String> {
    let rates = model
        .sum(|broker| broker.clients.produce + broker.clients.fetch + broker.clients.share_fetch);
    let assumption = match model.racks.len() {
        1 => "in the brokers' zone".to_owned(),
        racks => format!("spread evenly over {racks} zones"),
    };
    (rates.unknown > 0.0).then(|| {
        format!(
            "the estimate assumes that clients with an unknown zone are {assumption}. To measure them, list their \
             networks in klamm.client.racks"
        )
    })
}

fn brokers_with(model: &CostModel, applies: fn(&BrokerRates) -> bool) -> Option<String> {
    let brokers = model.brokers.iter().filter(|broker| applies(broker));
    let ids: Vec<_> = brokers.map(|broker| BrokerId(broker.broker)).collect();
    (!ids.is_empty()).then(|| words::brokers(&ids))
}

/// The names that are no broker's rack. They are quoted and escaped, because clients choose some of them.
fn unmatched(model: &CostModel, names_of: fn(&BrokerRates) -> &Vec<String>) -> Option<String> {
    let names = model.brokers.iter().flat_map(names_of);
    let names: BTreeSet<_> = names.filter(|name| !model.racks.contains(*name)).collect();
    (!names.is_empty()).then(|| words::list(names.iter().map(|name| format!("{name:?}"))))
}
