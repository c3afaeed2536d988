//! Turns the brokers' traffic into dollars a month, and finds the changes that would save most.
//!
//! Invariant: traffic with an unknown zone is never reported as measured.

mod advice;
mod notes;
mod relay;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use klamm_admin_api::cost::{BrokerRates, CostItem, TrafficKind, ZoneCost, ZoneRates};

/// A month as AWS bills it: 730 hours.
const MONTH_SECONDS: f64 = 730.0 * 3600.0;
const GIB: f64 = (1 << 30) as f64;

/// Everything that the cost is calculated from.
#[derive(Clone, Debug)]
pub struct CostModel {
    /// Dollars for each GiB between two zones.
    pub price: f64,
    /// The racks of all registered brokers.
    pub racks: BTreeSet<String>,
    /// Whether the cluster's level allows a topic to turn the relay on.
    pub has_relay_level: bool,
    /// The brokers that have answered.
    pub brokers: Vec<BrokerRates>,
}

impl CostModel {
    /// The bill and the advice. The caller adds the brokers that are missing.
    pub fn report(&self) -> ZoneCost {
        let items = self.items();
        let measured: f64 = items.iter().map(|item| item.measured_dollars).sum();
        let estimated: f64 = items.iter().map(|item| item.estimated_dollars).sum();
        let periods = || self.brokers.iter().map(|broker| broker.seconds);
        ZoneCost {
            price: self.price,
            seconds_min: periods().reduce(f64::min).unwrap_or_default(),
            seconds_max: periods().reduce(f64::max).unwrap_or_default(),
            dollars: (!self.racks.is_empty()).then(|| to_cents(measured + estimated)),
            estimated_dollars: to_cents(estimated),
            items,
            advice: advice::best(self),
            notes: notes::all(self),
            unreachable: Vec::new(),
        }
    }

    fn items(&self) -> Vec<CostItem> {
        let mut items = vec![
            self.item(TrafficKind::Replication, |broker| broker.direct),
            self.relay_item(),
            self.item(TrafficKind::Copies, |broker| broker.copied),
            self.item(TrafficKind::Producers, |broker| broker.clients.produce),
            self.item(TrafficKind::Consumers, |broker| {
                broker.clients.fetch + broker.clients.share_fetch
            }),
            self.item(TrafficKind::Forwarded, |broker| broker.clients.forwarded),
        ];
        items.retain(|item| {
            let is_always_shown = matches!(
                item.traffic,
                TrafficKind::Replication | TrafficKind::Producers | TrafficKind::Consumers
            );
            is_always_shown || item.bytes_per_second.total() > 0.0 || item.measured_dollars > 0.0
        });
        items
    }

    fn item(&self, traffic: TrafficKind, rates_of: fn(&BrokerRates) -> ZoneRates) -> CostItem {
        let rates = self.sum(rates_of);
        CostItem {
            traffic,
            bytes_per_second: rates,
            measured_dollars: to_cents(self.dollars(rates.other)),
            estimated_dollars: to_cents(self.dollars(rates.unknown * self.crossing_share())),
        }
    }

    /// Traffic to and from the store is free, but requests are not.
    fn relay_item(&self) -> CostItem {
        let usages = self.brokers.iter().map(|broker| &broker.relay);
        let dollars = usages.map(|usage| relay::request_dollars(usage.writes, usage.reads));
        CostItem {
            traffic: TrafficKind::Relay,
            bytes_per_second: self.sum(|broker| broker.relayed),
            measured_dollars: to_cents(dollars.sum()),
            estimated_dollars: 0.0,
        }
    }

    fn sum(&self, rates_of: fn(&BrokerRates) -> ZoneRates) -> ZoneRates {
        let all = self.brokers.iter().map(rates_of);
        all.fold(ZoneRates::default(), |sum, rates| sum + rates)
    }

    /// The share of traffic that crosses zones if clients are spread evenly over the racks, and ignore them.
    fn crossing_share(&self) -> f64 {
        1.0 - 1.0 / self.racks.len().max(1) as f64
    }

    /// The bytes per second that cross zones, measured or estimated.
    fn crossing(&self, rates: ZoneRates) -> f64 {
        rates.other + rates.unknown * self.crossing_share()
    }

    fn dollars(&self, bytes_per_second: f64) -> f64 {
        bytes_per_second * MONTH_SECONDS / GIB * self.price
    }
}

fn to_cents(dollars: f64) -> f64 {
    (dollars * 100.0).round() / 100.0
}

/// `part / whole`, but at most 1; 0 if there is no whole.
fn share(part: f64, whole: f64) -> f64 {
    if whole > 0.0 {
        (part / whole).min(1.0)
    } else {
        0.0
    }
}
