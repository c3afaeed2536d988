//! Shows progress on standard error while the load runs: a progress bar on a terminal, or else a
//! line every ten seconds.

use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};

use super::schedule::Schedule;
use super::totals::Totals;
use crate::output::note;

/// Interval for checking the running totals.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Seconds between lines if the output is not a terminal.
const LINE_EVERY: u64 = 10;

/// Shows the progress of a load until it is dropped.
pub(super) struct Progress {
    schedule: Schedule,
    bar: ProgressBar,
    /// The totals that were shown last.
    shown: Totals,
    worst_us: u64,
}

impl Progress {
    pub(super) fn new(schedule: Schedule) -> Self {
        let bar = ProgressBar::new(schedule.warm_up + schedule.seconds);
        // The bar is only cosmetic, so an invalid template is not an error.
        if let Ok(style) = ProgressStyle::with_template("{bar:20} {pos}/{len} s  {msg}") {
            bar.set_style(style);
        }
        Self {
            schedule,
            bar,
            shown: Totals::default(),
            worst_us: 0,
        }
    }

    /// Updates the display if it is time to.
    pub(super) fn show(&mut self, totals: &Totals) {
        self.worst_us = self.worst_us.max(totals.worst_us);
        let every = if self.bar.is_hidden() { LINE_EVERY } else { 1 };
        let second = totals.at.as_secs();
        if second < self.shown.at.as_secs() + every {
            return;
        }
        let text = self.text(totals);
        if self.bar.is_hidden() {
            note(&format!("{second} s: {text}"));
        } else {
            self.bar.set_position(second);
            self.bar.set_message(text);
        }
        self.shown = *totals;
        self.worst_us = 0;
    }

    fn text(&self, now: &Totals) -> String {
        let before = &self.shown;
        let took = (now.at - before.at).as_secs_f64().max(1e-3);
        let per_second = |now: u64, before: u64| now.saturating_sub(before) as f64 / took;
        let due = self.schedule.due_within(now.at);
        format!(
            "sent {:.0}/s, acknowledged {:.0}/s, received {:.0}/s, {} in flight, {} failed, longest {:.1} ms",
            per_second(now.sent, before.sent),
            per_second(now.acknowledged, before.acknowledged),
            per_second(now.consumed, before.consumed),
            due.saturating_sub(now.consumed),
            now.failed,
            self.worst_us as f64 / 1e3,
        )
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}
