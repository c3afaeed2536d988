//! A simulation in which a majority of the brokers loses power at the same moment, and the others are
//! killed. Logs lose visible records that were not synced, among them the markers of transactions.
//!
//! The clients end with the power, because they would notice lost records. Everything that is left must
//! be a valid history: each transaction has the result that its producer knows, or one for all of its
//! partitions.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use klamm_simulation::history::event::{Entry, Event, Value};
use klamm_storage::Crash;
use tokio::time::sleep;

use super::settle::RunResult;
use super::world::World;

/// Time until all topics and leaders exist.
const BEGINNING: Duration = Duration::from_secs(20);
/// How long the clients work at most after that.
const WORKING_MS: u64 = 4_000;

impl World {
    pub(super) async fn run_with_a_power_failure(self: Rc<Self>) -> RunResult {
        // Only the timeout ends a transaction whose producer is gone.
        self.set_clocks_right();
        self.is_healed.set(true);
        self.begin();
        self.wait_for(BEGINNING, Self::is_led).await;
        sleep(self.millis(1_000, WORKING_MS)).await;
        self.note_standing();
        self.abort_clients();
        let first = self.any_broker();
        let brokers = self.hosts.len();
        for nth in 0..brokers {
            let crash = if nth <= brokers / 2 {
                Crash::PowerLoss
            } else {
                Crash::Kill
            };
            self.end((first + nth) % brokers, crash);
        }
        // Other records may take the place of those that were lost.
        self.oracle.borrow_mut().forget_records();
        self.settle().await
    }
}

/// Removes the records from a history that do not exist at its end. Sends without a result get an unknown
/// one.
pub(super) fn without_lost_records(history: Vec<Entry>) -> Vec<Entry> {
    let drained = history.iter().filter_map(|entry| match &entry.event {
        Event::Drained { consumer, .. } => Some(consumer.clone()),
        _ => None,
    });
    let drains: BTreeSet<String> = drained.collect();
    let mut left = BTreeSet::new();
    let mut open = BTreeSet::new();
    for entry in &history {
        match &entry.event {
            Event::Polled {
                consumer,
                value: Some(value),
                ..
            } if drains.contains(consumer) => {
                left.insert(*value);
            }
            Event::Send { value, .. } => {
                open.insert(*value);
            }
            Event::Acknowledged { value, .. }
            | Event::Unknown { value }
            | Event::Failed { value } => {
                open.remove(value);
            }
            _ => {}
        }
    }
    let at_us = history.last().map_or(0, |entry| entry.at_us);
    let open = open.into_iter().map(|value| Entry {
        at_us,
        event: Event::Unknown { value },
    });
    let all = history.into_iter().chain(open);
    all.filter(|entry| value_of(&entry.event).is_none_or(|value| left.contains(&value)))
        .collect()
}

/// The record that an event is about.
fn value_of(event: &Event) -> Option<Value> {
    match event {
        Event::Polled { value, .. } => *value,
        Event::Send { value, .. }
        | Event::Acknowledged { value, .. }
        | Event::Unknown { value }
        | Event::Failed { value } => Some(*value),
        _ => None,
    }
}
