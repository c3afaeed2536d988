//! Finds the zones of clients and brokers. A client's zone is only for accounting: nothing is routed by it.

use klamm_model::BrokerId;

use super::Shard;
use crate::counters::zones::{Locality, TrafficClass, Transfer};
use crate::net::connection::Connection;
use crate::partition::Partition;

impl Shard {
    /// The class in which the records of a request are counted. `client_rack` is empty if the request names none.
    #[inline]
    pub fn traffic_class(
        &self,
        connection: &Connection,
        transfer: Transfer,
        client_rack: &str,
    ) -> TrafficClass {
        let known = connection.zone.class(transfer);
        known.unwrap_or_else(|| self.locate_client(connection, transfer, client_rack))
    }

    /// Counts record batches from or to a client.
    #[inline]
    pub fn count_client_bytes(&self, partition: &Partition, class: TrafficClass, bytes: u64) {
        partition.traffic().clients.of(class).add(bytes);
        self.counters().client_bytes.of(class).add(bytes);
    }

    /// Where another broker is.
    pub fn locality_of(&self, broker: BrokerId) -> Locality {
        let image = self.image.borrow();
        let rack = image
            .broker(broker)
            .and_then(|broker| broker.rack.as_deref());
        Locality::between(self.config.borrow().identity.rack.as_deref(), rack)
    }

    #[cold]
    fn locate_client(
        &self,
        connection: &Connection,
        transfer: Transfer,
        client_rack: &str,
    ) -> TrafficClass {
        let config = self.config();
        let image = self.image();
        let mut rack = config.zones.client_racks.rack_of(connection.peer.ip());
        // The client's own word comes first, because the address may be that of a proxy. But a rack without a broker
        // is more often a zone's name in place of its id than another zone, so it proves nothing.
        if image
            .brokers()
            .any(|broker| broker.rack.as_deref() == Some(client_rack))
        {
            rack = Some(client_rack);
        } else if !client_rack.is_empty() {
            connection.zone.note_unmatched_rack(client_rack);
        }
        let locality = Locality::between(config.identity.rack.as_deref(), rack);
        let class = TrafficClass { transfer, locality };
        connection.zone.remember(class);
        class
    }
}
