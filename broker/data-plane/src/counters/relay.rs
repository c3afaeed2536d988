//! Counts what the relay asks of its store, and what it sends over connections after all.

use std::sync::Arc;

use klamm_relay::Fallback;

use super::count::Count;
use super::store_requests::Requests;

/// The counters of the relay. Each link counts the bytes that were relayed to its broker.
#[derive(Debug, Default)]
pub struct RelayCounters {
    /// Requests to the relay's object store.
    pub requests: Arc<Requests>,
    fallbacks: [FallbackCount; Fallback::ALL.len()],
}

/// Sections that were sent over a connection for one cause.
#[derive(Debug, Default)]
pub struct FallbackCount {
    /// The number of sections.
    pub sections: Count,
    /// Their size.
    pub bytes: Count,
}

impl RelayCounters {
    /// The sections that were sent over a connection for this cause.
    pub fn fallbacks(&self, cause: Fallback) -> &FallbackCount {
        &self.fallbacks[cause as usize]
    }
}
