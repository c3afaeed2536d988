//! Running totals of a load, including the warm-up, and the decision when it is over.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Numbers of messages up to a point in time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Totals {
    /// The point in time, since the start.
    #[serde(rename = "at_us", with = "super::team::fields::micros")]
    pub at: Duration,
    /// Number of producers that still send or wait for acknowledgements.
    pub sending: u64,
    /// Accepted by the client.
    pub sent: u64,
    /// Accepted by the cluster.
    pub acknowledged: u64,
    /// Refused by the client or the cluster.
    pub failed: u64,
    /// Received, each counted once.
    pub consumed: u64,
    /// The longest latency from due to consumed since the last call, in microseconds.
    pub worst_us: u64,
}

impl Totals {
    /// Adds the totals of another process of the same load.
    pub(super) fn add(&mut self, other: &Self) {
        self.at = self.at.max(other.at);
        self.sending += other.sending;
        self.sent += other.sent;
        self.acknowledged += other.acknowledged;
        self.failed += other.failed;
        self.consumed += other.consumed;
        self.worst_us = self.worst_us.max(other.worst_us);
    }
}

/// Decides when a load is over: all messages are sent, and either received or given up.
#[derive(Debug)]
pub(super) struct EndDetector {
    /// How long to wait for missing messages.
    drain: Duration,
    sent_all: Option<Duration>,
}

impl EndDetector {
    pub(super) fn new(drain: Duration) -> Self {
        Self {
            drain,
            sent_all: None,
        }
    }

    /// Whether the load is over with these totals.
    pub(super) fn is_over(&mut self, totals: &Totals) -> bool {
        if totals.sending > 0 {
            return false;
        }
        let sent_all = *self.sent_all.get_or_insert(totals.at);
        let waited = totals.at.saturating_sub(sent_all);
        totals.consumed >= totals.acknowledged || waited > self.drain
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_load_ends_when_all_messages_have_arrived_or_the_wait_is_over() {
        let seconds = Duration::from_secs;
        let mut ending = EndDetector::new(seconds(15));
        let mut check = |at, sending, acknowledged, consumed, over| {
            let totals = Totals {
                at: seconds(at),
                sending,
                acknowledged,
                consumed,
                ..Totals::default()
            };
            assert_eq!(ending.is_over(&totals), over, "{totals:?}");
        };
        check(100, 1, 5, 5, false);
        check(110, 0, 5, 4, false);
        check(111, 0, 5, 5, true);
        check(125, 0, 5, 4, false);
        check(126, 0, 5, 4, true);
    }
}
