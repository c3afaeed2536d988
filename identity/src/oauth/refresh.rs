//! When to fetch the keys of an identity provider: regularly, and for tokens with unknown keys. Old
//! keys stay in use until others replace them, so clients can log in while the provider is down.
//!
//! Anybody can send tokens with invented key ids. Fetches therefore start at most every 10 s in
//! total. (Kafka fetches once a minute for each of 16 ids.)

use std::sync::Arc;
use std::time::Duration;

use klamm_model::Instant;

use super::Jwks;

/// The time between the starts of two fetches is at least this long.
const PAUSE_MIN: Duration = Duration::from_secs(10);

/// The current keys, and when to fetch the next ones.
pub struct JwksRefresh {
    interval: Duration,
    keys: Arc<Jwks>,
    last_start: Option<Instant>,
    last_success: Option<Instant>,
    is_fetching: bool,
}

/// What to do for a token with an unknown key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnknownKeyFetch {
    /// Fetch the keys.
    Start,
    /// Wait for the fetch that is running.
    Wait,
    /// Refuse the token: the keys were fetched a moment ago.
    TooSoon,
}

impl JwksRefresh {
    /// Has no keys yet. `interval` is `sasl.oauthbearer.jwks.endpoint.refresh.ms`.
    pub fn new(interval: Duration) -> Self {
        Self {
            interval,
            keys: Arc::default(),
            last_start: None,
            last_success: None,
            is_fetching: false,
        }
    }

    /// The keys of the last successful fetch.
    pub fn keys(&self) -> &Arc<Jwks> {
        &self.keys
    }

    /// Whether the regular fetch starts now. Failed ones are repeated. Each start must be followed
    /// by [`finish`](Self::finish).
    pub fn start_regular(&mut self, now: Instant) -> bool {
        let is_fresh = |last: Instant| now.since(last) < self.interval;
        !self.last_success.is_some_and(is_fresh)
            && self.start_for_unknown_key(now) == UnknownKeyFetch::Start
    }

    /// Whether a token with an unknown key starts a fetch.
    pub fn start_for_unknown_key(&mut self, now: Instant) -> UnknownKeyFetch {
        if self.is_fetching {
            return UnknownKeyFetch::Wait;
        }
        if self
            .last_start
            .is_some_and(|last| now.since(last) < PAUSE_MIN)
        {
            return UnknownKeyFetch::TooSoon;
        }
        self.last_start = Some(now);
        self.is_fetching = true;
        UnknownKeyFetch::Start
    }

    /// Ends a fetch. Without new keys, the old ones stay in use.
    pub fn finish(&mut self, keys: Option<Jwks>, now: Instant) {
        self.is_fetching = false;
        if let Some(keys) = keys {
            self.keys = Arc::new(keys);
            self.last_success = Some(now);
        }
    }
}
