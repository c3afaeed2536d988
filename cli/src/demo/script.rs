//! Decides when a broker is killed and restarted, and whether it has caught up.

use std::time::Duration;

/// The broker that is killed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Victim {
    /// Its description for the output.
    pub(super) name: String,
    /// The partitions that it led.
    pub(super) led: Vec<i32>,
}

/// A step of the script.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ScriptStep {
    Kill,
    Start,
    /// Check whether the broker has caught up.
    CheckInSync,
}

/// The plan, and the times of past events, all relative to the first message.
#[derive(Clone, Debug)]
pub(super) struct Script {
    kill_at: Duration,
    start_at: Duration,
    pub(super) killed: Option<(Duration, Victim)>,
    pub(super) started: Option<Duration>,
    pub(super) caught_up: Option<Duration>,
}

impl Script {
    /// The script for a load of this length. All brokers run during the first third, and again in
    /// the second half.
    pub(super) fn of(load: Duration) -> Self {
        Self {
            kill_at: load / 3,
            start_at: load / 2,
            killed: None,
            started: None,
            caught_up: None,
        }
    }

    /// The step that is due at this time, if any.
    pub(super) fn due(&self, at: Duration) -> Option<ScriptStep> {
        match (&self.killed, self.started, self.caught_up) {
            (None, ..) => (at >= self.kill_at).then_some(ScriptStep::Kill),
            (Some(_), None, _) => (at >= self.start_at).then_some(ScriptStep::Start),
            (Some(_), Some(_), None) => Some(ScriptStep::CheckInSync),
            (Some(_), Some(_), Some(_)) => None,
        }
    }

    pub(super) fn killed(&mut self, at: Duration, victim: Victim) {
        self.killed = Some((at, victim));
    }

    pub(super) fn started(&mut self, at: Duration) {
        self.started = Some(at);
    }

    pub(super) fn caught_up(&mut self, at: Duration) {
        self.caught_up = Some(at);
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::demo) fn victim(led: &[i32]) -> Victim {
        Victim {
            name: "broker 2".to_owned(),
            led: led.to_vec(),
        }
    }

    #[test]
    fn a_broker_is_killed_restarted_and_watched_until_it_has_caught_up() {
        let seconds = Duration::from_secs;
        let mut script = Script::of(seconds(30));
        assert_eq!(script.due(seconds(9)), None);
        assert_eq!(script.due(seconds(10)), Some(ScriptStep::Kill));
        script.killed(seconds(10), victim(&[0]));
        assert_eq!(script.due(seconds(14)), None);
        assert_eq!(script.due(seconds(15)), Some(ScriptStep::Start));
        script.started(seconds(15));
        assert_eq!(script.due(seconds(16)), Some(ScriptStep::CheckInSync));
        script.caught_up(seconds(16));
        assert_eq!(script.due(seconds(29)), None);
    }
}
