//! `GET /cluster/cost`: the cost of traffic between zones. `GET /zone-traffic`: one broker's part of that traffic.
//!
//! Amounts of money are dollars a month.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::UnreachableBroker;

/// How far brokers look back.
pub const PERIOD_MAX: Duration = Duration::from_secs(3600);

/// Parses a price in dollars per GiB. The range is that of the setting `klamm.zone.price`.
pub fn parse_price(text: &str) -> Result<f64, String> {
    match text.parse::<f64>() {
        // `abs` removes the sign of -0.
        Ok(price) if (0.0..=1000.0).contains(&price) => Ok(price.abs()),
        _ => Err("the price must be dollars per GiB, from 0 to 1000, such as 0.02".to_owned()),
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ZoneCost {
    pub price: f64,
    /// The shortest time over which a broker has measured.
    pub seconds_min: f64,
    pub seconds_max: f64,
    /// `None` if no broker has a rack.
    pub dollars: Option<f64>,
    /// The part of `dollars` that is for traffic with an unknown zone.
    pub estimated_dollars: f64,
    pub items: Vec<CostItem>,
    pub advice: Vec<Advice>,
    pub notes: Vec<String>,
    pub unreachable: Vec<UnreachableBroker>,
}

/// One line of the bill.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct CostItem {
    pub traffic: TrafficKind,
    pub bytes_per_second: ZoneRates,
    pub measured_dollars: f64,
    pub estimated_dollars: f64,
}

names! {
    TrafficKind {
        Replication = "replication",
        Relay = "relay",
        Copies = "copies",
        Producers = "producers",
        Consumers = "consumers",
        Forwarded = "forwarded",
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Advice {
    pub change: CostChange,
    pub title: String,
    pub saved_dollars: f64,
    /// Sorted by their saving, the largest first.
    pub topics: Vec<String>,
    pub action: String,
    pub commands: Vec<String>,
    pub caveat: String,
}

names! {
    CostChange {
        Compression = "compression",
        ClientRack = "client_rack",
        RackAwareProducers = "rack_aware_producers",
        Relay = "relay",
    }
}

/// Bytes per second, by the zone of the other end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ZoneRates {
    pub same: f64,
    pub other: f64,
    pub unknown: f64,
}

impl ZoneRates {
    pub fn total(self) -> f64 {
        self.same + self.other + self.unknown
    }
}

impl std::ops::Add for ZoneRates {
    type Output = Self;

    fn add(self, rates: Self) -> Self {
        Self {
            same: self.same + rates.same,
            other: self.other + rates.other,
            unknown: self.unknown + rates.unknown,
        }
    }
}

/// The traffic of one broker per second, and the settings that affect it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct BrokerRates {
    pub broker: i32,
    pub rack: Option<String>,
    pub seconds: f64,
    pub direct: ZoneRates,
    pub relayed: ZoneRates,
    pub copied: ZoneRates,
    pub clients: ClientRates,
    pub topics: Vec<TopicRates>,
    pub relay: RelayUsage,
    pub has_rack_selector: bool,
    /// Some values of `client.rack` of connected consumers that are no broker's rack.
    pub unmatched_client_racks: Vec<String>,
    /// The racks in `klamm.client.racks`.
    pub network_racks: Vec<String>,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ClientRates {
    pub produce: ZoneRates,
    pub fetch: ZoneRates,
    pub share_fetch: ZoneRates,
    pub forwarded: ZoneRates,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RelayUsage {
    pub has_store: bool,
    pub is_suspended: bool,
    pub window_seconds: f64,
    pub object_bytes_min: f64,
    /// At this size, an object is written before its window ends.
    pub object_bytes_max: f64,
    /// Requests that write or list.
    pub writes: f64,
    pub reads: f64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TopicRates {
    /// `None` for the sum of the topics that have no counters of their own.
    pub topic: Option<String>,
    pub appended: f64,
    /// The part of `appended` that compression could shrink.
    pub compressible: f64,
    pub clients: ClientRates,
    pub is_compacted: bool,
    /// `None` if the broker leads no partition of the topic.
    pub placement: Option<ReplicaSpread>,
}

/// Where the replicas are, as averages over the partitions that a broker leads.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ReplicaSpread {
    /// Racks with a replica.
    pub racks: f64,
    /// Followers in other racks.
    pub remote: f64,
    /// Those of them that use the relay with the current setting.
    pub relayed: f64,
    /// Those of them that would use it if the setting were at least `spare`.
    pub spare: f64,
}
