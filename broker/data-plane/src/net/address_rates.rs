//! Limits how many connections per second a client address may open (`connection_creation_rate` of
//! KIP-612).
//!
//! As in Kafka, a connection beyond the limit is accepted, held back for the rest of the second, and
//! then closed, so that clients cannot simply try again at once.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use klamm_metadata::ClientQuotas;
use klamm_model::Instant;

/// The recent rate of new connections from each address.
#[derive(Debug, Default)]
pub struct AddressRates {
    quotas: RefCell<ClientQuotas>,
    /// When the current second of each limited address began, and its connections since.
    recent: RefCell<BTreeMap<IpAddr, (Instant, u32)>>,
}

const WINDOW: Duration = Duration::from_secs(1);
/// Addresses to remember before old ones are removed.
const ADDRESSES_MAX: usize = 10_000;

impl AddressRates {
    /// Changes the limits for new connections.
    pub fn set_quotas(&self, quotas: &ClientQuotas) {
        self.quotas.replace(quotas.clone());
    }

    /// Counts a connection. Returns how long to hold it back if it has to be closed.
    pub(crate) fn count(&self, address: IpAddr, now: Instant) -> Option<Duration> {
        let limit = self.quotas.borrow().connection_creation_rate(address)?;
        let mut recent = self.recent.borrow_mut();
        if recent.len() >= ADDRESSES_MAX {
            recent.retain(|_, (begun, _)| now.since(*begun) < WINDOW);
        }
        let (begun, count) = recent.entry(address).or_insert((now, 0));
        if now.since(*begun) >= WINDOW {
            *begun = now;
            *count = 0;
        }
        if f64::from(*count) < limit.get() {
            *count += 1;
            return None;
        }
        Some(WINDOW - now.since(*begun))
    }
}

#[cfg(test)]
mod tests {
    use klamm_metadata::client_quota::QuotaLimit;
    use klamm_metadata::{MetadataImage, MetadataRecord};

    use super::*;

    fn rates(limits: &[(Option<[u8; 4]>, f64)]) -> AddressRates {
        let mut image = MetadataImage::default();
        for (address, limit) in limits {
            let record = MetadataRecord::AddressQuota {
                address: address.map(IpAddr::from),
                limit: QuotaLimit::new(*limit),
            };
            image.apply(&record).expect("it is in place");
        }
        let rates = AddressRates::default();
        rates.set_quotas(image.client_quotas());
        rates
    }

    #[test]
    fn connections_beyond_the_limit_are_held_back_until_the_next_second() {
        let limited = IpAddr::from([10, 0, 0, 7]);
        let other = IpAddr::from([10, 0, 0, 8]);
        let rates = rates(&[(Some([10, 0, 0, 7]), 2.0)]);
        let at = |millis| Instant::START + Duration::from_millis(millis);
        assert_eq!(rates.count(limited, at(0)), None);
        assert_eq!(rates.count(limited, at(100)), None);
        assert_eq!(
            rates.count(limited, at(400)),
            Some(Duration::from_millis(600))
        );
        assert_eq!(rates.count(other, at(400)), None);
        assert_eq!(rates.count(limited, at(1000)), None);
    }

    #[test]
    fn the_default_applies_to_each_address_on_its_own() {
        let rates = rates(&[(None, 1.0)]);
        for last in 0..3 {
            let address = IpAddr::from([10, 0, 0, last]);
            assert_eq!(rates.count(address, Instant::START), None);
            assert_eq!(rates.count(address, Instant::START), Some(WINDOW));
        }
    }
}
