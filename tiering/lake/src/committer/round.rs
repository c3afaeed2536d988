//! Holds a commit back until all partitions that have announced files have sent them.
//!
//! Leaders begin their plans at the same moment of each flush interval. A partition without records announces
//! nothing, so nobody waits for it.

use std::collections::BTreeMap;
use std::time::Duration;

use klamm_model::PartitionIndex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout_at};

/// A round stays open for this fraction of its first announcement's `wait_max`, because the clocks of brokers
/// differ a little.
const GRACE_DIVISOR: u32 = 25;

#[derive(Default)]
pub(crate) struct Round(watch::Sender<Announcements>);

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
        self.0.send_modify(|round| {
            round.deadlines.retain(|_, deadline| *deadline > now);
            if round.deadlines.is_empty() && round.open_until < Some(now) {
                round.open_until = Some(now + wait_max / GRACE_DIVISOR);
            }
            round.deadlines.insert(partition, now + wait_max);
        });
    }

    /// Notes that the files of a partition are there, and waits for those of the others.
    pub(crate) async fn arrive(&self, partition: PartitionIndex) {
        self.0.send_modify(|round| {
            round.deadlines.remove(&partition);
        });
        let open_until = self.0.borrow().open_until;
        if let Some(end) = open_until.filter(|end| *end > Instant::now()) {
            sleep_until(end).await;
        }
        // The deadline is read once, so the wait ends even if announcements keep arriving.
        let last = self.0.borrow().deadlines.values().max().copied();
        if let Some(deadline) = last {
            let mut changes = self.0.subscribe();
            #[expect(clippy::unused_result_ok, reason = "either event ends the wait")]
            timeout_at(
                deadline,
                changes.wait_for(|round| round.deadlines.is_empty()),
            )
            .await
            .ok();
        }
    }
}
