//! Limits the number of connections: in total, per listener, per client address, and new ones per
//! second (`max.connections`, `max.connections.per.ip`, `max.connection.creation.rate`; KIP-402,
//! KIP-612).
//!
//! A listener can use up the limits of the broker, but never those of another listener. In Kafka,
//! the listener for brokers is exempt from the limits of the broker. Here, brokers have a port of
//! their own, whose connections are not counted at all.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use klamm_model::Instant;
use tokio::sync::Notify;

use klamm_settings::{ConnectionLimit, NetworkConfig};

/// Limits on connections.
#[derive(Clone, Debug)]
pub struct ConnectionLimits {
    /// For all listeners together.
    pub(crate) total: ConnectionLimit,
    /// For each listener, by its name.
    pub(crate) per_listener: BTreeMap<String, ConnectionLimit>,
    pub(crate) per_ip_max: usize,
    pub(crate) per_ip_overrides: BTreeMap<IpAddr, usize>,
}

impl ConnectionLimits {
    /// Reads the limits from the settings.
    pub fn of(network: &NetworkConfig) -> Self {
        Self {
            total: network.connections,
            per_listener: network.connections_of_listeners.clone(),
            per_ip_max: network.max_connections_per_ip,
            per_ip_overrides: network.max_connections_per_ip_overrides.clone(),
        }
    }
}

/// Counts connections against their limits.
#[derive(Debug)]
pub struct ConnectionQuota {
    /// Number of connections for which the process has file descriptors. The settings cannot raise
    /// it.
    ceiling: usize,
    limits: RefCell<ConnectionLimits>,
    total: Tally,
    /// By the listener's name.
    per_listener: BTreeMap<String, Tally>,
    per_ip: RefCell<BTreeMap<IpAddr, usize>>,
    /// Notified when a connection has ended or the limits have changed.
    changed: Notify,
}

/// The connections that count against one limit.
#[derive(Debug, Default)]
struct Tally {
    open: Cell<usize>,
    /// When the current second began, and the new connections since.
    window: Cell<(Instant, u32)>,
}

const RATE_WINDOW: Duration = Duration::from_secs(1);

impl ConnectionQuota {
    /// Creates a quota that counts no connections yet. `ceiling` is the number of connections for
    /// which the process has file descriptors, and `limits` cannot raise it.
    pub fn new(limits: ConnectionLimits, ceiling: usize) -> Self {
        let listeners = limits.per_listener.keys();
        Self {
            ceiling,
            total: Tally::default(),
            per_listener: listeners
                .map(|name| (name.clone(), Tally::default()))
                .collect(),
            per_ip: RefCell::default(),
            changed: Notify::new(),
            limits: RefCell::new(limits),
        }
    }

    /// Changes the limits for new connections.
    pub(crate) fn set_limits(&self, limits: ConnectionLimits) {
        self.limits.replace(limits);
        self.changed.notify_waiters();
    }

    /// Waits until the listener may have another connection. Further ones wait in the socket's
    /// backlog.
    pub(crate) async fn vacancy(&self, listener: &str) {
        while !self.has_vacancy(listener) {
            self.changed.notified().await;
        }
    }

    fn has_vacancy(&self, listener: &str) -> bool {
        let tallies = self.tallies(listener);
        let mut open = tallies.iter().map(|(tally, limit)| (&tally.open, limit));
        open.all(|(open, limit)| open.get() < limit.open_max)
    }

    /// Current number of connections.
    pub fn total(&self) -> usize {
        self.total.open.get()
    }

    /// Maximum number of connections.
    pub fn total_max(&self) -> usize {
        self.limits.borrow().total.open_max.min(self.ceiling)
    }

    /// How long the listener waits before it accepts the next connection; `None` if it can accept
    /// one now.
    pub(crate) fn pause_before_next(&self, listener: &str, now: Instant) -> Option<Duration> {
        let tallies = self.tallies(listener).into_iter();
        let pauses = tallies.filter_map(|(tally, limit)| tally.pause_before_next(limit, now));
        pauses.max()
    }

    /// Counts a new connection from `ip`. Returns `false` if it has to be closed at once.
    pub(crate) fn open(&self, listener: &str, ip: IpAddr, now: Instant) -> bool {
        let limits = self.limits.borrow();
        let mut per_ip = self.per_ip.borrow_mut();
        let count = per_ip.get(&ip).copied().unwrap_or(0);
        let max = limits
            .per_ip_overrides
            .get(&ip)
            .copied()
            .unwrap_or(limits.per_ip_max);
        if count >= max {
            return false;
        }
        per_ip.insert(ip, count + 1);
        for (tally, _) in self.tallies(listener) {
            tally.add(now);
        }
        true
    }

    /// Removes a closed connection from the counts.
    pub(crate) fn close(&self, listener: &str, ip: IpAddr) {
        let mut per_ip = self.per_ip.borrow_mut();
        let count = per_ip
            .get_mut(&ip)
            .expect("a connection was counted before it is closed");
        *count -= 1;
        if *count == 0 {
            per_ip.remove(&ip);
        }
        for (tally, _) in self.tallies(listener) {
            tally.open.set(tally.open.get() - 1);
        }
        // Wake all waiting listeners: a single one might have no client that wants to connect.
        self.changed.notify_waiters();
    }

    /// The tallies in which the connections of a listener count, with their limits.
    fn tallies(&self, listener: &str) -> [(&Tally, ConnectionLimit); 2] {
        const KNOWN: &str = "the settings have limits for every listener";
        let limits = self.limits.borrow();
        let total = ConnectionLimit {
            open_max: self.total_max(),
            ..limits.total
        };
        let own = self.per_listener.get(listener).expect(KNOWN);
        let own_limit = limits.per_listener.get(listener).expect(KNOWN);
        [(&self.total, total), (own, *own_limit)]
    }
}

impl Tally {
    fn add(&self, now: Instant) {
        self.open.set(self.open.get() + 1);
        let (window_start, accepted) = self.window.get();
        // The first second starts with the first connection, not with the process.
        let fresh = accepted == 0 || now.since(window_start) >= RATE_WINDOW;
        self.window.set(if fresh {
            (now, 1)
        } else {
            (window_start, accepted + 1)
        });
    }

    fn pause_before_next(&self, limit: ConnectionLimit, now: Instant) -> Option<Duration> {
        let (window_start, accepted) = self.window.get();
        let age = now.since(window_start);
        if age >= RATE_WINDOW || accepted < limit.new_per_second_max {
            return None;
        }
        Some(RATE_WINDOW - age)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const UNLIMITED: ConnectionLimit = ConnectionLimit {
        open_max: usize::MAX,
        new_per_second_max: u32::MAX,
    };
    const CLIENT: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

    /// The limits of a broker with the listeners `IN` and `OUT`, of which only `OUT` has its own.
    fn limits(total: ConnectionLimit, of_out: ConnectionLimit) -> ConnectionLimits {
        ConnectionLimits {
            total,
            per_listener: BTreeMap::from([("IN".into(), UNLIMITED), ("OUT".into(), of_out)]),
            per_ip_max: usize::MAX,
            per_ip_overrides: BTreeMap::new(),
        }
    }

    fn quota(total: ConnectionLimit, of_out: ConnectionLimit) -> ConnectionQuota {
        ConnectionQuota::new(limits(total, of_out), usize::MAX)
    }

    fn open_max(open_max: usize) -> ConnectionLimit {
        ConnectionLimit {
            open_max,
            ..UNLIMITED
        }
    }

    fn new_per_second_max(new_per_second_max: u32) -> ConnectionLimit {
        ConnectionLimit {
            new_per_second_max,
            ..UNLIMITED
        }
    }

    #[test]
    fn an_address_is_refused_beyond_its_own_limit() {
        let ordinary = IpAddr::from([10, 0, 0, 1]);
        let special = IpAddr::from([10, 0, 0, 9]);
        let limits = ConnectionLimits {
            per_ip_max: 2,
            per_ip_overrides: BTreeMap::from([(special, 5)]),
            ..limits(UNLIMITED, UNLIMITED)
        };
        let quota = ConnectionQuota::new(limits, usize::MAX);
        let open = |ip| quota.open("IN", ip, Instant::START);
        assert!(open(ordinary) && open(ordinary) && !open(ordinary));
        assert!((0..5).all(|_| open(special)) && !open(special));
        quota.close("IN", ordinary);
        assert!(open(ordinary));
    }

    #[test]
    fn changed_limits_apply_to_the_next_connection() {
        let quota = quota(UNLIMITED, open_max(1));
        assert!(quota.open("OUT", CLIENT, Instant::START) && !quota.has_vacancy("OUT"));
        quota.set_limits(limits(UNLIMITED, open_max(2)));
        assert!(quota.has_vacancy("OUT"));
        let per_ip_max = 1;
        quota.set_limits(ConnectionLimits {
            per_ip_max,
            ..limits(UNLIMITED, UNLIMITED)
        });
        assert!(!quota.open("OUT", CLIENT, Instant::START));
    }

    #[test]
    fn a_full_listener_waits_while_others_have_room_up_to_the_total() {
        let quota = quota(open_max(3), open_max(1));
        let open = |listener| {
            let has_vacancy = quota.has_vacancy(listener);
            has_vacancy && quota.open(listener, CLIENT, Instant::START)
        };
        assert!(open("OUT") && !open("OUT"));
        assert!(open("IN") && open("IN") && !open("IN"));
        quota.close("OUT", CLIENT);
        assert!(open("IN") && !open("OUT"), "the total applies to both");
        quota.close("IN", CLIENT);
        assert!(open("OUT"));
    }

    #[test]
    fn the_settings_cannot_raise_the_total_above_the_open_files() {
        let quota = ConnectionQuota::new(limits(open_max(3), UNLIMITED), 1);
        assert!(quota.open("IN", CLIENT, Instant::START));
        assert!(!quota.has_vacancy("IN") && !quota.has_vacancy("OUT"));
    }

    #[test]
    fn new_connections_are_spread_over_seconds() {
        let quota = quota(new_per_second_max(3), new_per_second_max(2));
        let open = |listener, now| quota.open(listener, CLIENT, now);
        let first = Instant::START + RATE_WINDOW / 2;
        let second = first + RATE_WINDOW / 4;
        assert!(open("IN", first) && open("OUT", second));
        assert_eq!(quota.pause_before_next("OUT", second), None);
        assert!(open("OUT", second));
        // The second of `OUT` began later than that of the broker, and both limits apply.
        assert_eq!(quota.pause_before_next("OUT", second), Some(RATE_WINDOW));
        assert_eq!(
            quota.pause_before_next("IN", second),
            Some(RATE_WINDOW * 3 / 4)
        );
        assert_eq!(quota.pause_before_next("IN", first + RATE_WINDOW), None);
        assert_eq!(quota.pause_before_next("OUT", second + RATE_WINDOW), None);
    }
}
