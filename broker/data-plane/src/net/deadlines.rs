//! Deadlines of a connection: for the start of a request, and for its complete arrival.
//!
//! They are plain points in time, for one [`Alarm`](crate::wakeup::Alarm).

use std::time::Duration;

use klamm_model::Instant;

use super::connection::ConnectionConfig;

/// The deadlines of one connection.
#[derive(Debug)]
pub(crate) struct Deadlines {
    idle_max: Duration,
    receive_max: Duration,
    last_read: Instant,
    /// When the arriving request has to be complete.
    receive_deadline: Option<Instant>,
    /// An earlier deadline for the same request, because memory is short.
    overdraft_deadline: Option<Instant>,
    /// When the client has to be logged in.
    login_deadline: Option<Instant>,
}

impl Deadlines {
    /// Creates the deadlines of a new connection.
    pub(crate) fn new(config: &ConnectionConfig, now: Instant) -> Self {
        Self {
            idle_max: config.idle_max,
            receive_max: config.receive_max,
            last_read: now,
            receive_deadline: None,
            overdraft_deadline: None,
            login_deadline: None,
        }
    }

    /// Sets the time by which the client has to be logged in, or removes it.
    pub(crate) fn set_login_deadline(&mut self, deadline: Option<Instant>) {
        self.login_deadline = deadline;
    }

    /// Called when data has arrived, or when the client is not to blame for its absence.
    pub(crate) fn data_arrived(&mut self, now: Instant) {
        self.last_read = now;
    }

    /// Called while a request is incomplete. Its time starts with the first call.
    pub(crate) fn request_is_arriving(&mut self) {
        // The first bytes of the request were read just now.
        self.receive_deadline
            .get_or_insert(self.last_read + self.receive_max);
    }

    /// Called when no request is incomplete.
    pub(crate) fn request_completed(&mut self) {
        self.receive_deadline = None;
        self.overdraft_deadline = None;
    }

    /// Gives the arriving request `time` from now, if that is less than the time it has left.
    pub(crate) fn set_overdraft_deadline(&mut self, now: Instant, time: Duration) {
        self.overdraft_deadline.get_or_insert(now + time);
    }

    /// Removes the earlier deadline set by `set_overdraft_deadline`.
    pub(crate) fn clear_overdraft_deadline(&mut self) {
        self.overdraft_deadline = None;
    }

    /// The earliest deadline.
    pub(crate) fn next(&self) -> Instant {
        let idle = self.last_read + self.idle_max;
        self.of_requests().fold(idle, Instant::min)
    }

    /// Whether the request, or the login, has taken too long.
    pub(crate) fn is_slow(&self, now: Instant) -> bool {
        self.of_requests().any(|deadline| deadline <= now)
    }

    fn of_requests(&self) -> impl Iterator<Item = Instant> {
        let all = [
            self.receive_deadline,
            self.overdraft_deadline,
            self.login_deadline,
        ];
        all.into_iter().flatten()
    }

    /// Whether nothing has arrived for too long.
    pub(crate) fn is_idle(&self, now: Instant) -> bool {
        self.last_read + self.idle_max <= now
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_has_less_time_to_arrive_when_memory_is_short() {
        const SECOND: Duration = Duration::from_secs(1);
        let begin = Instant::START;
        let at = |seconds: u32| begin + seconds * SECOND;
        let mut deadlines = Deadlines {
            idle_max: 600 * SECOND,
            receive_max: 60 * SECOND,
            last_read: begin,
            receive_deadline: None,
            overdraft_deadline: None,
            login_deadline: None,
        };
        deadlines.request_is_arriving();
        deadlines.data_arrived(at(10));
        deadlines.request_is_arriving();
        assert_eq!(deadlines.next(), at(60), "bytes do not prolong it");
        deadlines.set_overdraft_deadline(at(10), 5 * SECOND);
        deadlines.set_overdraft_deadline(at(13), 5 * SECOND);
        assert_eq!(deadlines.next(), at(15));
        assert!(!deadlines.is_slow(at(14)) && deadlines.is_slow(at(15)));
        deadlines.clear_overdraft_deadline();
        assert!(!deadlines.is_slow(at(59)) && deadlines.is_slow(at(60)));
        deadlines.request_completed();
        assert!(!deadlines.is_slow(at(100)));
        assert_eq!(deadlines.next(), at(610));
        assert!(!deadlines.is_idle(at(609)) && deadlines.is_idle(at(610)));
    }
}
