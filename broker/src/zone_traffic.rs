//! Measures this broker's traffic between zones, as rates over a recent period.
//!
//! Not here: the counters of clients, which are in the data plane, and prices and advice, which are in
//! `klamm_operations`.

mod history;
mod peers;
mod topics;
mod totals;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use klamm_admin_api::cost::{BrokerRates, RelayUsage};
use klamm_data_plane::shard::Shard;
use klamm_metadata::MetadataImage;
use klamm_metadata::topic_config::RELAY_SETTING;
use klamm_model::BrokerId;

use self::history::History;
pub(crate) use self::history::STEP;
use self::peers::PeerLedger;
pub(crate) use self::peers::RackBytes;
use self::totals::{Period, Totals};

/// Traffic from before a change of these settings says little about the next month.
const DECISIVE_SETTINGS: [&str; 3] = [RELAY_SETTING, "compression.type", "klamm.client.racks"];

/// The traffic of the last hour.
pub(crate) struct ZoneTraffic {
    shard: Rc<Shard>,
    peers: RefCell<PeerLedger>,
    history: RefCell<History<Totals>>,
}

impl ZoneTraffic {
    pub(crate) fn new(shard: Rc<Shard>) -> Self {
        Self {
            history: RefCell::new(History::new(shard.clock.now(), Totals::default())),
            peers: RefCell::default(),
            shard,
        }
    }

    /// Begins to measure, when the broker begins to serve. A long start would otherwise lower the rates.
    pub(crate) fn begin(&self) {
        self.history
            .replace(History::new(self.shard.clock.now(), self.totals()));
    }

    /// Saves the counters. Called every [`STEP`].
    pub(crate) fn sample(&self) {
        self.history
            .borrow_mut()
            .add(self.shard.clock.now(), self.totals());
    }

    /// Starts the default period again if one of these changed settings affects the traffic.
    pub(crate) fn settings_changed<'a>(&self, mut names: impl Iterator<Item = &'a str>) {
        if names.any(|name| DECISIVE_SETTINGS.contains(&name)) {
            self.history
                .borrow_mut()
                .mark_change(self.shard.clock.now(), self.totals());
        }
    }

    /// Counts a part of a log that another broker has copied.
    pub(crate) fn count_copied(&self, to: BrokerId, bytes: usize) {
        let image = self.shard.image();
        let rack = image.broker(to).and_then(|broker| broker.rack.as_deref());
        self.peers.borrow_mut().add_copied(rack, bytes as u64);
    }

    /// Adds the links' new bytes to the racks that their brokers have in `image`. Call it before a link is removed.
    pub(crate) fn read_links(&self, image: &MetadataImage) {
        let mut peers = self.peers.borrow_mut();
        for (id, link) in self.shard.peers.link_states() {
            // The bytes for a broker that is still joining wait until its rack is known.
            if let Some(broker) = image.broker(id) {
                peers.update(id, broker.rack.as_deref(), link);
            }
        }
    }

    /// The bytes sent to the brokers of each rack since the start.
    pub(crate) fn sent_to_racks(&self) -> Vec<RackBytes> {
        self.read_links(&self.shard.image());
        self.peers.borrow().racks(self.shard.rack().as_deref())
    }

    /// The rates over about `period`. The default is the last hour, or the time since settings have changed.
    pub(crate) fn rates(&self, period: Option<Duration>) -> BrokerRates {
        let shard = &self.shard;
        let config = shard.config();
        let now = shard.clock.now();
        let history = self.history.borrow();
        let start = history.start_of(now, period);
        let before = &start.value;
        let after = self.totals();
        let period = Period::of(now.since(start.at));
        let network_racks = BTreeSet::from_iter(config.zones.client_racks.racks());
        BrokerRates {
            broker: shard.node_id.0,
            rack: shard.rack(),
            seconds: period.seconds,
            direct: period.zones(before.direct, after.direct),
            relayed: period.zones(before.relayed, after.relayed),
            copied: period.zones(before.copied, after.copied),
            clients: period.clients(&before.clients, &after.clients),
            topics: topics::rates(shard, period, before, &after),
            relay: RelayUsage {
                has_store: config.relay.place.is_some(),
                is_suspended: !shard.relay_suspensions().is_empty(),
                window_seconds: config.relay.window.as_secs_f64(),
                object_bytes_min: config.relay.object_bytes_min as f64,
                object_bytes_max: shard.relay_limits().object_bytes_max() as f64,
                writes: period.rate(before.store_writes, after.store_writes),
                reads: period.rate(before.store_reads, after.store_reads),
            },
            has_rack_selector: config.fetch.rack_aware,
            unmatched_client_racks: shard.net.unmatched_client_racks(),
            network_racks: network_racks.into_iter().map(str::to_owned).collect(),
        }
    }

    fn totals(&self) -> Totals {
        Totals::read(self.shard.counters(), &self.sent_to_racks())
    }
}
