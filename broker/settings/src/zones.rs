//! The typed settings for the accounting of traffic between zones.

use klamm_metadata::setting::NetworkRacks;

/// Where clients are, and what traffic between zones costs.
#[derive(Clone, Debug, PartialEq)]
pub struct ZoneConfig {
    /// `klamm.client.racks`.
    pub client_racks: NetworkRacks,
    /// `klamm.zone.price`, in dollars per GiB.
    pub price: f64,
}
