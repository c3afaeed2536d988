//! Names the clients whose requests the broker cannot serve, in the log and for an alert.
//!
//! Many libraries retry such a request for ever, and tell their application nothing.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::IpAddr;
use std::time::Duration;

use klamm_data_plane::log_limit::LogLimit;
use klamm_data_plane::net::connection::Connection;
use klamm_model::Instant;

/// How long a client is listed after its last refusal.
const LISTED_TIME: Duration = Duration::from_secs(10 * 60);
/// How often the log names the same client and request.
const LOG_INTERVAL: Duration = Duration::from_secs(60);
/// The most clients that are listed. Each is a series of a metric.
const CLIENTS_MAX: usize = 20;
/// The longest name of a library or a request. Clients choose them.
const CHARACTERS_MAX: usize = 100;

/// The recently refused clients.
#[derive(Debug, Default)]
pub(crate) struct RefusedClients {
    listed: RefCell<BTreeMap<RefusedClient, Listing>>,
    /// Limits the log lines about the clients that do not fit into the list.
    unlisted: LogLimit,
}

/// A client, and the request that was refused.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RefusedClient {
    pub(crate) address: IpAddr,
    /// The library's name and version. Old libraries do not tell them, but their default client id is usually their name.
    pub(crate) library: String,
    pub(crate) request: String,
}

#[derive(Debug)]
struct Listing {
    refused_at: Instant,
    log_limit: LogLimit,
}

impl RefusedClient {
    pub(crate) fn new(connection: &Connection, client_id: Option<&str>, request: &str) -> Self {
        let (name, version) = connection.client.software();
        let library = match client_id {
            _ if !name.is_empty() => format!("{name} {version}"),
            Some(id) if !id.is_empty() => id.to_owned(),
            _ => "unknown".to_owned(),
        };
        let shortened = |text: &str| {
            let printable = text.chars().filter(|character| !character.is_control());
            printable.take(CHARACTERS_MAX).collect()
        };
        Self {
            address: connection.peer.ip(),
            library: shortened(&library),
            request: shortened(request),
        }
    }
}

impl RefusedClients {
    /// Lists the client, and logs the refusal unless that was just done.
    pub(crate) fn note(&self, client: &RefusedClient, reason: &dyn Display, now: Instant) {
        if let Some(times) = self.count(client, now) {
            tracing::warn!(client = %client.address, library = client.library, request = client.request, %reason, times,
                "a client is refused");
        }
    }

    /// Returns the number of refusals for the log, if a line is due.
    fn count(&self, client: &RefusedClient, now: Instant) -> Option<u64> {
        self.forget_old(now);
        let mut listed = self.listed.borrow_mut();
        if listed.len() >= CLIENTS_MAX && !listed.contains_key(client) {
            return self.unlisted.count(now);
        }
        let listing = listed.entry(client.clone()).or_insert_with(|| Listing {
            refused_at: now,
            log_limit: LogLimit::once_per(LOG_INTERVAL),
        });
        listing.refused_at = now;
        listing.log_limit.count(now)
    }

    pub(crate) fn list(&self, now: Instant) -> Vec<RefusedClient> {
        self.forget_old(now);
        self.listed.borrow().keys().cloned().collect()
    }

    fn forget_old(&self, now: Instant) {
        let mut listed = self.listed.borrow_mut();
        listed.retain(|_, listing| now.since(listing.refused_at) < LISTED_TIME);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client(number: u8) -> RefusedClient {
        RefusedClient {
            address: IpAddr::from([10, 0, 0, number]),
            library: "sarama".to_owned(),
            request: "OffsetCommit v0".to_owned(),
        }
    }

    #[test]
    fn the_list_is_bounded_and_forgets_clients_that_have_stopped() {
        let refused = RefusedClients::default();
        let start = Instant::default();
        let logged = (0..100).filter_map(|number| refused.count(&client(number), start));
        assert_eq!(logged.count(), CLIENTS_MAX + 1);
        assert_eq!(refused.list(start).len(), CLIENTS_MAX);

        assert_eq!(refused.count(&client(1), start), None);
        assert_eq!(refused.count(&client(1), start + LOG_INTERVAL), Some(2));
        assert_eq!(refused.list(start + LISTED_TIME), [client(1)]);
    }
}
