//! What the relay's requests cost, and what the relay would save.

use std::collections::BTreeMap;

use klamm_admin_api::cost::{BrokerRates, ReplicaSpread, TopicRates};

use super::{CostModel, MONTH_SECONDS, share};

/// Prices in dollars per request, for S3 Standard in us-east-1. Deleting is free.
const WRITE_DOLLARS: f64 = 0.005 / 1000.0;
const READ_DOLLARS: f64 = 0.0004 / 1000.0;

/// Selects a number of followers.
pub(super) type Followers = fn(ReplicaSpread) -> f64;

/// The effect of relaying to more followers, in dollars a month.
#[derive(Default)]
pub(super) struct RelayForecast<'a> {
    /// The traffic that each topic saves.
    pub(super) saved: BTreeMap<Option<&'a str>, f64>,
    /// The additional requests.
    pub(super) requests: f64,
}

impl<'a> RelayForecast<'a> {
    pub(super) fn of(model: &'a CostModel, wanted: Followers) -> Self {
        let mut forecast = Self::default();
        for broker in model
            .brokers
            .iter()
            .filter(|broker| !broker.relay.is_suspended)
        {
            let Some(requests) = requests_for(model, broker, wanted) else {
                continue;
            };
            let current: Followers = |spread| spread.relayed;
            forecast.requests += requests - requests_for(model, broker, current).unwrap_or(0.0);
            // No change saves more than was measured, for example while a follower is down.
            let gain = broker_bytes(broker, wanted) - broker_bytes(broker, current);
            let measured_share = share(broker.direct.other, gain);
            for topic in &broker.topics {
                let bytes = topic_bytes(topic, wanted) - topic_bytes(topic, current);
                *forecast.saved.entry(topic.topic.as_deref()).or_default() +=
                    model.dollars(bytes * measured_share);
            }
        }
        forecast
    }

    pub(super) fn net_dollars(&self) -> f64 {
        self.saved.values().sum::<f64>() - self.requests
    }
}

/// The monthly cost of so many requests per second.
pub(super) fn request_dollars(writes: f64, reads: f64) -> f64 {
    (writes * WRITE_DOLLARS + reads * READ_DOLLARS) * MONTH_SECONDS
}

/// The monthly cost of one broker's objects; `None` if it has so little to relay that it would send directly.
fn requests_for(model: &CostModel, broker: &BrokerRates, followers: Followers) -> Option<f64> {
    let bytes = broker_bytes(broker, followers);
    let window = broker.relay.window_seconds;
    if bytes * window <= broker.relay.object_bytes_min {
        return None;
    }
    let objects = (1.0 / window).max(bytes / broker.relay.object_bytes_max);
    let readers = model.brokers.iter().filter(|peer| peer.rack != broker.rack);
    Some(request_dollars(objects, objects * readers.count() as f64))
}

/// The bytes per second that each topic of a broker replicates directly to other zones. Connections do not count by
/// topic, so the measured bytes are divided by what each topic has appended.
pub(super) fn direct_bytes(broker: &BrokerRates) -> impl Iterator<Item = f64> {
    let offered = broker_bytes(broker, |spread| spread.relayed);
    let relayed_share = share(broker.relayed.other, offered);
    let expected = broker.topics.iter().map(move |topic| {
        topic_bytes(topic, |spread| spread.remote)
            - relayed_share * topic_bytes(topic, |spread| spread.relayed)
    });
    let measured_share = share(broker.direct.other, expected.clone().sum());
    expected.map(move |bytes| bytes * measured_share)
}

/// Whether a broker relays less than half of what it should, although it has enough bytes and a working store.
pub(super) fn is_bypassed(broker: &BrokerRates) -> bool {
    let offered = broker_bytes(broker, |spread| spread.relayed);
    let is_enough = offered * broker.relay.window_seconds > broker.relay.object_bytes_min;
    is_enough && !broker.relay.is_suspended && broker.relayed.other < offered / 2.0
}

fn broker_bytes(broker: &BrokerRates, followers: Followers) -> f64 {
    broker
        .topics
        .iter()
        .map(|topic| topic_bytes(topic, followers))
        .sum()
}

fn topic_bytes(topic: &TopicRates, followers: Followers) -> f64 {
    topic.appended * topic.placement.map_or(0.0, followers)
}
