//! Reports *held* offsets: those that a search of committed records cannot read yet because of an open transaction.

use std::time::Duration;

use klamm_client::Partition;
use klamm_view::search::{Event, HeldOffsets};
use tokio::time::Instant;

use crate::caller::Caller;
use crate::transactions::{self, UnstableOffsets};

/// How often a live view looks for transactions.
const INTERVAL: Duration = Duration::from_secs(3);

/// The number of offsets in all partitions.
pub(super) fn count(held: &UnstableOffsets) -> i64 {
    held.values()
        .map(|range| (range.end - range.start).max(0))
        .sum()
}

/// The event that names the transactions.
pub(super) async fn event(
    caller: &Caller,
    partitions: &[&Partition],
    held: &UnstableOffsets,
) -> Event {
    Event::Held(HeldOffsets {
        offsets: count(held),
        transactions: transactions::describe(caller, partitions, held).await,
    })
}

/// Finds the transactions that hold up a live view. Most transactions end within moments, so only those that are
/// open at two consecutive checks are reported.
pub(super) struct TransactionWatch {
    checked_at: Instant,
    previous: UnstableOffsets,
    /// Whether the last event reported held offsets. If so, the client needs another event when they are released.
    has_reported: bool,
}

impl TransactionWatch {
    /// `held` has the offsets that were reported at the start of the search.
    pub(super) fn new(held: &UnstableOffsets) -> Self {
        Self {
            checked_at: Instant::now(),
            previous: held.clone(),
            has_reported: !held.is_empty(),
        }
    }

    /// The next event, if one is due.
    pub(super) async fn check(
        &mut self,
        caller: &Caller,
        partitions: &[&Partition],
    ) -> Option<Event> {
        let mut held = transactions::unstable(caller, partitions).await;
        held.retain(|_, range| !range.is_empty());
        let before = std::mem::replace(&mut self.previous, held.clone());
        held.retain(|id, range| {
            before
                .get(id)
                .is_some_and(|earlier| earlier.start == range.start)
        });
        self.checked_at = Instant::now();
        let had_reported = std::mem::replace(&mut self.has_reported, !held.is_empty());
        if !had_reported && !self.has_reported {
            return None;
        }
        Some(event(caller, partitions, &held).await)
    }

    pub(super) fn is_due(&self) -> bool {
        self.checked_at.elapsed() >= INTERVAL
    }
}
