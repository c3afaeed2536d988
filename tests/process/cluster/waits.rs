//! Judges what applications noticed: errors, and how long their sends waited.

use std::time::{Duration, Instant};

use crate::cluster::history::History;
use crate::cluster::history::figures::Figures;
use crate::cluster::run::Clients;
use crate::needs;
use crate::support::LIMIT;

/// Largest CPU pressure (percent of the time in which a process waits for a processor) before the
/// test starts. Above it, measured waits say nothing about the brokers.
const PRESSURE_MAX: f64 = 60.0;
/// Longest wait for a send, with a client that looks for the new leader immediately.
const WAIT_MAX: Duration = Duration::from_secs(1);
/// Longest wait for librdkafka, which looks for the leader again only after a second if its
/// metadata still named the old one.
const REAL_WAIT_MAX: Duration = Duration::from_millis(2_500);

/// The limit for waits during planned changes.
pub(crate) struct Waits {
    wait_max: Duration,
    pressure: f64,
}

impl Waits {
    /// Call this before the brokers start, because it measures how busy others keep the machine.
    pub(crate) fn limited(clients: Clients<'_>) -> Self {
        let wait_max = match clients {
            Clients::Own => WAIT_MAX,
            Clients::AndReal(_) => REAL_WAIT_MAX,
        };
        // The average still contains the load of the previous test.
        let deadline = Instant::now() + LIMIT;
        while pressure() > PRESSURE_MAX && Instant::now() < deadline {
            std::thread::sleep(Duration::from_secs(1));
        }
        let pressure = pressure();
        Self { wait_max, pressure }
    }

    /// Panics if an application has seen an error or waited too long since `begun_us`. Skips the
    /// test if the machine was too busy.
    pub(crate) fn judge(&self, history: &History, begun_us: u64) {
        let figures = assert_no_errors(history, begun_us);
        if self.pressure > PRESSURE_MAX {
            needs::skip("needs an idle machine to judge waits; its other checks have passed");
        }
        let longest = Duration::from_micros(figures.ack_max_us);
        assert!(longest <= self.wait_max, "{figures}");
    }
}

/// Prints the waits since `begun_us`, and panics if an application has seen an error since then.
pub(crate) fn assert_no_errors(history: &History, begun_us: u64) -> Figures {
    let figures = Figures::of(history, begun_us);
    println!("from the first change on: {figures}");
    assert!(figures.errors.is_empty(), "{figures}");
    figures
}

/// The share of the last ten seconds in which a process of this machine waited for a processor, in
/// percent. 0 if the kernel does not report it.
fn pressure() -> f64 {
    let text = std::fs::read_to_string("/proc/pressure/cpu").unwrap_or_default();
    let words = text.lines().next().unwrap_or_default().split(' ');
    let mut shares = words.filter_map(|word| word.strip_prefix("avg10="));
    let share = shares.next().and_then(|share| share.parse().ok());
    share.unwrap_or_default()
}
