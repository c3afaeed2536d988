//! Adds up the bytes for other brokers by rack.
//!
//! A sum over the links would fall when a broker leaves or changes its rack. So only their increments are added.

use std::collections::BTreeMap;

use klamm_data_plane::counters::zones::Locality;
use klamm_data_plane::peer::LinkState;
use klamm_model::BrokerId;

#[derive(Default)]
pub(super) struct PeerLedger {
    /// The links at their last update.
    links: BTreeMap<BrokerId, LinkState>,
    racks: BTreeMap<Option<String>, PathBytes>,
}

/// The bytes sent to the brokers of one rack.
#[derive(Clone, Debug)]
pub(crate) struct RackBytes {
    pub(crate) rack: Option<String>,
    pub(crate) locality: Locality,
    pub(crate) bytes: PathBytes,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PathBytes {
    pub(crate) direct: u64,
    pub(crate) relayed: u64,
    pub(crate) copied: u64,
}

impl PeerLedger {
    pub(super) fn update(&mut self, broker: BrokerId, rack: Option<&str>, link: LinkState) {
        let last = self.links.entry(broker).or_default();
        let bytes = self.racks.entry(rack.map(str::to_owned)).or_default();
        bytes.direct += link.sent_bytes.saturating_sub(last.sent_bytes);
        bytes.relayed += link.relayed_bytes.saturating_sub(last.relayed_bytes);
        *last = link;
    }

    pub(super) fn add_copied(&mut self, rack: Option<&str>, bytes: u64) {
        self.racks
            .entry(rack.map(str::to_owned))
            .or_default()
            .copied += bytes;
    }

    pub(super) fn racks(&self, own_rack: Option<&str>) -> Vec<RackBytes> {
        let racks = self.racks.iter().map(|(rack, bytes)| RackBytes {
            rack: rack.clone(),
            locality: Locality::between(own_rack, rack.as_deref()),
            bytes: *bytes,
        });
        racks.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rack_keeps_the_bytes_of_a_broker_that_has_left_it() {
        let mut ledger = PeerLedger::default();
        for (broker, rack, sent_bytes) in
            [(2, "b", 100), (3, "b", 10), (2, "b", 150), (2, "a", 157)]
        {
            let link = LinkState {
                sent_bytes,
                ..LinkState::default()
            };
            ledger.update(BrokerId(broker), Some(rack), link);
        }
        let racks = ledger.racks(Some("a"));
        let found = Vec::from_iter(racks.iter().map(|rack| (rack.locality, rack.bytes.direct)));
        assert_eq!(found, [(Locality::Same, 7), (Locality::Other, 160)]);
    }
}
