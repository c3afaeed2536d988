//! Records what clients did to a cluster and which answers they got, and checks whether a log that
//! loses nothing could have given these answers.
//!
//! This module knows no brokers, clocks or processes. A history can come from real clients, as one
//! line of JSON per event ([`lines`]), or from a simulation that fills a [`History`] itself. Start
//! with [`event`], the types of events; [`checker`] contains the rules, and [`figures`] summarizes
//! what the clients experienced.
//!
//! Supports neither transactions, nor topics with deleted or compacted records.

pub mod checker;
pub mod event;
pub mod figures;
pub mod lines;
pub mod payload;

use event::Entry;

/// All events of a run, ordered by time.
#[derive(Clone, Debug, Default)]
pub struct History {
    entries: Vec<Entry>,
}

impl History {
    /// Merges the logs of several clients.
    pub fn of(logs: impl IntoIterator<Item = Vec<Entry>>) -> Self {
        let mut entries: Vec<Entry> = logs.into_iter().flatten().collect();
        // The sort is stable: events of one client within the same microsecond keep their order.
        entries.sort_by_key(|entry| entry.at_us);
        Self { entries }
    }

    /// All events in order.
    pub fn entries(&self) -> &[Entry] {
        &self.entries
    }
}
