//! Holds a commit back until all partitions that have announced files have sent them.
//!
//! Leaders begin their plans at the same moment of each flush interval. A partition without records announces
//! nothing, so nobody waits for it.

use std::collections::BTreeMap;
use std::time::Duration;

use klamm_model::PartitionIndex;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until, timeout_at};

/// A round stays open for this fraction of its first announcement's `wait_max`, because the clocks of brokers
/// differ a little.
const GRACE_DIVISOR: u32 = 25;

#[derive(Default)]
pub(crate) struct Round {
    announcements: Mutex<Announcements>,
    /// Signals that no partition is awaited any more. A `watch` channel would wake its waiters in a random order, which a
    /// simulation cannot repeat.
    completed: Notify,
}

#[derive(Default)]
struct Announcements {
    /// The time until which each partition is awaited.
    deadlines: BTreeMap<PartitionIndex, Instant>,
    /// The time until which the commit waits for further announcements.
    open_until: Option<Instant>,
}

impl Round {
    pub(crate) fn expect(&self, partition: PartitionIndex, wait_max: Duration) {
        let now = Instant::now();
        let mut round = self.announcements.lock();
        round.deadlines.retain(|_, deadline| *deadline > now);
        if round.deadlines.is_empty() && round.open_until < Some(now) {
            round.open_until = Some(now + wait_max / GRACE_DIVISOR);
        }
        round.deadlines.insert(partition, now + wait_max);
    }

    /// Notes that the files of a partition are there, and waits for those of the others.
    pub(crate) async fn arrive(&self, partition: PartitionIndex) {
        let open_until = self.note_arrival(partition);
        if let Some(end) = open_until.filter(|end| *end > Instant::now()) {
            sleep_until(end).await;
        }
        // This comes before the deadlines are read, so that no signal is missed.
        let completed = self.completed.notified();
        // The deadline is read once, so the wait ends even if announcements keep arriving.
        let last = self.announcements.lock().deadlines.values().max().copied();
        if let Some(deadline) = last {
            #[expect(clippy::unused_result_ok, reason = "either event ends the wait")]
            timeout_at(deadline, completed).await.ok();
        }
    }

    /// Returns the time until which the round is open.
    fn note_arrival(&self, partition: PartitionIndex) -> Option<Instant> {
        let mut round = self.announcements.lock();
        round.deadlines.remove(&partition);
        if round.deadlines.is_empty() {
            self.completed.notify_waiters();
        }
        round.open_until
    }
}
