//! The values of the counters at one moment, and the rates between two such moments.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use klamm_admin_api::cost::{ClientRates, ZoneRates};
use klamm_data_plane::counters::Counters;
use klamm_data_plane::counters::store_requests::Verb;
use klamm_data_plane::counters::traffic::TopicTraffic;
use klamm_data_plane::counters::zones::{ByClass, Locality, Transfer};

use super::peers::RackBytes;

type ByLocality = [u64; Locality::ALL.len()];

#[derive(Default)]
pub(super) struct Totals {
    pub(super) direct: ByLocality,
    pub(super) relayed: ByLocality,
    pub(super) copied: ByLocality,
    pub(super) clients: ByClass<u64>,
    pub(super) store_writes: u64,
    pub(super) store_reads: u64,
    /// Only topics that have had traffic.
    pub(super) topics: BTreeMap<String, TopicCounts>,
}

#[derive(Default)]
pub(super) struct TopicCounts {
    /// A topic that is created again, or returns to this broker, has new counters.
    pub(super) source: Weak<TopicTraffic>,
    pub(super) appended: u64,
    pub(super) compressible: u64,
    pub(super) clients: ByClass<u64>,
}

impl Totals {
    pub(super) fn read(counters: &Counters, racks: &[RackBytes]) -> Self {
        let requests = &counters.relay.requests;
        let mut totals = Self {
            clients: counters.client_bytes.read(),
            store_writes: requests.asked(Verb::Put) + requests.asked(Verb::List),
            store_reads: requests.asked(Verb::Get),
            ..Self::default()
        };
        for rack in racks {
            let locality = rack.locality as usize;
            totals.direct[locality] += rack.bytes.direct;
            totals.relayed[locality] += rack.bytes.relayed;
            totals.copied[locality] += rack.bytes.copied;
        }
        for (name, traffic) in counters.traffic.read() {
            if traffic.appended.bytes.get() > 0 || traffic.fetched.bytes.get() > 0 {
                let counts = TopicCounts {
                    source: Arc::downgrade(&traffic),
                    appended: traffic.appended.bytes.get(),
                    compressible: traffic.compressible_bytes.get(),
                    clients: traffic.clients.read(),
                };
                totals.topics.insert(name, counts);
            }
        }
        totals
    }
}

/// The time between two [`Totals`].
#[derive(Clone, Copy)]
pub(super) struct Period {
    pub(super) seconds: f64,
}

impl Period {
    /// At least a second, so that a single request does not look like a flood.
    pub(super) fn of(length: Duration) -> Self {
        Self {
            seconds: length.as_millis().max(1_000) as f64 / 1_000.0,
        }
    }

    pub(super) fn rate(self, before: u64, after: u64) -> f64 {
        after.saturating_sub(before) as f64 / self.seconds
    }

    pub(super) fn zones(self, before: ByLocality, after: ByLocality) -> ZoneRates {
        let rate =
            |locality: Locality| self.rate(before[locality as usize], after[locality as usize]);
        ZoneRates {
            same: rate(Locality::Same),
            other: rate(Locality::Other),
            unknown: rate(Locality::Unknown),
        }
    }

    pub(super) fn clients(self, before: &ByClass<u64>, after: &ByClass<u64>) -> ClientRates {
        let rates =
            |transfer: Transfer| self.zones(before[transfer as usize], after[transfer as usize]);
        ClientRates {
            produce: rates(Transfer::Produce),
            fetch: rates(Transfer::Fetch),
            share_fetch: rates(Transfer::ShareFetch),
            forwarded: rates(Transfer::Forwarded),
        }
    }
}
