//! Chooses the followers of one partition that get their appends through the relay.
//!
//! The relay is only for steady replication. A follower is served directly whenever something waits for a quick
//! answer from it: while it is probed, catches up or joins the group, during a handover, and at the start of a term.

#[cfg(test)]
mod tests;

use std::time::Duration;

use klamm_metadata::RelayMode;
use klamm_model::{BrokerId, Instant, LeaderEpoch, LogIndex};
use klamm_replication::ReplicaId;

use crate::Observation;

/// For how long a new leader sends directly. Producers repeat their requests then, and have waited enough.
const TERM_START: Duration = Duration::from_secs(1);
/// A follower keeps up if it writes each entry within this time. A relayed one gets the relay's timeout in addition.
const LAG_MAX: Duration = Duration::from_millis(500);

/// A partition, as its leader sees it.
#[derive(Debug)]
pub struct GroupView<'a> {
    /// The topic's `klamm.relay`.
    pub mode: RelayMode,
    /// The leader's epoch.
    pub epoch: LeaderEpoch,
    /// Whether the leadership is being handed over, or the voters are changing.
    pub is_changing: bool,
    /// The last entry of the leader's log.
    pub end: LogIndex,
    /// The number of followers that an acknowledgement waits for.
    pub followers_needed: usize,
    /// The other voters.
    pub followers: &'a [Follower],
    /// `klamm.relay.timeout.ms`.
    pub timeout: Duration,
}

/// A follower, as its leader sees it.
#[derive(Clone, Copy, Debug)]
pub struct Follower {
    /// The replica.
    pub replica: ReplicaId,
    /// The replica's broker.
    pub broker: BrokerId,
    /// Whether the relay can save anything.
    pub location: Location,
    /// Whether the follower is reachable and in sync, and is not being probed.
    pub is_steady: bool,
    /// The last entry that the follower is known to have written.
    pub written: LogIndex,
}

/// How a follower's broker can be reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Location {
    /// The broker is in the leader's rack, has no rack, or does not understand the relay.
    DirectOnly,
    /// The broker is in another rack, and has a lane.
    OtherRack,
}

/// A follower has left the lane: see [`Event::Flush`](crate::Event::Flush).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Flush {
    /// The follower's broker.
    pub to: BrokerId,
    /// When the follower's last append entered the lane. Sections that began later stay in transit.
    pub through: Instant,
}

/// The way to each follower of a partition.
#[derive(Debug, Default)]
pub struct Routes {
    /// `None` unless this broker leads.
    term: Option<Term>,
    routes: Vec<Route>,
}

#[derive(Clone, Copy, Debug)]
struct Term {
    epoch: LeaderEpoch,
    direct_until: Instant,
}

#[derive(Debug)]
struct Route {
    follower: Follower,
    role: Role,
    is_relayed: bool,
    /// When an append last entered the lane.
    last_relayed: Option<Instant>,
    /// An entry that the follower lacks, by which its lag is measured.
    awaited: Option<AwaitedEntry>,
    keeps_up: bool,
    /// Whether the follower has written entries since the last [`Routes::observe`].
    has_progressed: bool,
}

/// A follower's part in acknowledgements. The first variant is the first choice for that part: each
/// swap costs a flush, so roles stay as long as they work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Role {
    /// Acknowledgements wait for the follower.
    Needed,
    Spare,
    /// The follower was needed, and has made no progress since its broker fell silent.
    Silent,
}

#[derive(Clone, Copy, Debug)]
struct AwaitedEntry {
    index: LogIndex,
    since: Instant,
}

impl Routes {
    /// Decides on the way to each follower. The caller performs the flushes before it sends the next append.
    pub fn review(&mut self, now: Instant, view: &GroupView<'_>) -> Vec<Flush> {
        let mut flushes = Vec::new();
        if self.term.is_some_and(|term| term.epoch != view.epoch) {
            flushes = self.clear();
        }
        let term = *self.term.get_or_insert(Term {
            epoch: view.epoch,
            direct_until: now + TERM_START,
        });
        self.update_followers(now, view, &mut flushes);
        let may_relay = term.direct_until <= now && !view.is_changing;
        self.assign_roles(match view.mode {
            RelayMode::Spare if may_relay => view.followers_needed,
            RelayMode::All if may_relay => 0,
            _ => self.routes.len(),
        });
        for route in &mut self.routes {
            let is_suitable = route.is_reliable() && route.follower.location == Location::OtherRack;
            if is_suitable && route.role != Role::Needed {
                route.is_relayed = true;
            } else if route.is_relayed {
                flushes.extend(route.leave_lane(now));
            }
        }
        flushes
    }

    /// Forgets all followers, because this broker no longer leads, or the topic no longer uses the relay.
    pub fn clear(&mut self) -> Vec<Flush> {
        self.term = None;
        self.routes
            .drain(..)
            .filter_map(|route| route.flush())
            .collect()
    }

    /// Whether appends for this follower are offered to the lane. Such a follower keeps up: it lacks little more than
    /// the lane holds, and a flush would deliver that at once.
    pub fn is_relayed(&self, replica: ReplicaId) -> bool {
        let mut routes = self.routes.iter();
        routes.any(|route| route.follower.replica == replica && route.is_relayed)
    }

    /// Called when an append for this follower has entered the lane.
    pub fn note_relayed(&mut self, now: Instant, replica: ReplicaId) {
        let route = self
            .route_mut(replica)
            .expect("only known followers are relayed");
        route.last_relayed = Some(now);
    }

    /// Whether acknowledgements depend on a direct follower, for which a relayed one could stand in.
    pub fn has_spare(&self) -> bool {
        self.routes.iter().any(|route| route.role == Role::Needed)
            && self.routes.iter().any(|route| route.last_relayed.is_some())
    }

    /// Adds the needed followers to an observation. Returns whether any of them lacks entries up to `end`.
    pub fn observe(&mut self, end: LogIndex, observation: &mut Observation) -> bool {
        let mut is_waiting = false;
        for route in self
            .routes
            .iter_mut()
            .filter(|route| route.role == Role::Needed)
        {
            if std::mem::take(&mut route.has_progressed) {
                observation.progressed.insert(route.follower.broker);
            }
            if route.follower.written < end {
                observation.awaited.insert(route.follower.broker);
                is_waiting = true;
            }
        }
        is_waiting
    }

    /// Lets the next [`review`](Self::review) choose others in place of the needed followers on these brokers.
    pub fn replace(&mut self, silent: &[BrokerId]) {
        for route in &mut self.routes {
            if route.role == Role::Needed && silent.contains(&route.follower.broker) {
                route.role = Role::Silent;
                route.has_progressed = false;
            }
        }
    }

    fn route_mut(&mut self, replica: ReplicaId) -> Option<&mut Route> {
        self.routes
            .iter_mut()
            .find(|route| route.follower.replica == replica)
    }

    fn update_followers(&mut self, now: Instant, view: &GroupView<'_>, flushes: &mut Vec<Flush>) {
        let has_left = |route: &mut Route| {
            let mut followers = view.followers.iter();
            followers.all(|follower| follower.replica != route.follower.replica)
        };
        flushes.extend(
            self.routes
                .extract_if(.., has_left)
                .filter_map(|route| route.flush()),
        );
        for follower in view.followers {
            match self.route_mut(follower.replica) {
                Some(route) => route.update(now, *follower, view),
                None => self.routes.push(Route::new(*follower)),
            }
        }
    }

    fn assign_roles(&mut self, needed: usize) {
        // Among equals, the lowest id stands for election first. The direct follower has the longest log, so it wins.
        self.routes.sort_by_key(|route| {
            let is_silent = route.role == Role::Silent;
            (
                !route.is_reliable(),
                is_silent,
                route.follower.location,
                route.role,
                route.follower.replica,
            )
        });
        for (position, route) in self.routes.iter_mut().enumerate() {
            route.role = match route.role {
                _ if position < needed => Role::Needed,
                Role::Silent if !route.has_progressed => Role::Silent,
                _ => Role::Spare,
            };
        }
    }
}

impl Route {
    fn new(follower: Follower) -> Self {
        Self {
            follower,
            role: Role::Spare,
            is_relayed: false,
            last_relayed: None,
            awaited: None,
            keeps_up: false,
            has_progressed: false,
        }
    }

    fn is_reliable(&self) -> bool {
        self.follower.is_steady && self.keeps_up
    }

    /// Measures the lag. Under load, a follower never has the leader's last entry, so one entry at a time is timed.
    fn update(&mut self, now: Instant, follower: Follower, view: &GroupView<'_>) {
        self.has_progressed |= follower.written > self.follower.written;
        self.follower = follower;
        if follower.written >= view.end {
            self.awaited = None;
            self.keeps_up = true;
            return;
        }
        let newest = AwaitedEntry {
            index: view.end,
            since: now,
        };
        let awaited = self.awaited.get_or_insert(newest);
        let lag_max = if self.is_relayed {
            view.timeout + LAG_MAX
        } else {
            LAG_MAX
        };
        let is_in_time = now <= awaited.since + lag_max;
        if follower.written >= awaited.index {
            self.keeps_up = is_in_time;
            *awaited = newest;
        } else {
            self.keeps_up &= is_in_time;
        }
    }

    fn leave_lane(&mut self, now: Instant) -> Option<Flush> {
        let flush = self.flush();
        self.is_relayed = false;
        self.last_relayed = None;
        // The time in the lane must not count against the shorter limit of a direct follower.
        if let Some(awaited) = &mut self.awaited {
            awaited.since = now;
        }
        flush
    }

    fn flush(&self) -> Option<Flush> {
        let to = self.follower.broker;
        self.last_relayed.map(|through| Flush { to, through })
    }
}
