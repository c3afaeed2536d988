//! The transactions that this broker coordinates, and those in partitions that it leads.

use std::time::Duration;

use klamm_coordinator::transactions::TransactionState;
use klamm_data_plane::partition::Partition;
use klamm_data_plane::shard::Shard;
use klamm_model::Timestamp;

use crate::broker::Broker;

/// The gauges of transactions.
#[derive(Clone, Debug, Default)]
pub(crate) struct TransactionSurvey {
    /// Number of transactional ids in each state, in the order of [`TransactionState::ALL`].
    pub(crate) by_state: [u64; TransactionState::ALL.len()],
    /// The age of the oldest transaction that has not ended.
    pub(crate) oldest: Duration,
    /// Partitions with a transaction that should have ended long ago.
    pub(crate) late_partitions: u64,
}

/// How much longer than its timeout a transaction may take before it counts as late, as in Kafka.
const LATE_AFTER: Duration = Duration::from_secs(5 * 60);

impl TransactionSurvey {
    /// Counts the transactions of this broker's coordinators.
    pub(super) async fn count(&mut self, broker: &Broker) {
        let now = broker.shard.clock.wall();
        let transactions = &broker.coordinators.transactions;
        let visit = |state, started: Option<Timestamp>| {
            self.by_state[state as usize] += 1;
            let is_open = matches!(
                state,
                TransactionState::Ongoing
                    | TransactionState::PrepareCommit
                    | TransactionState::PrepareAbort
            );
            if let Some(started) = started.filter(|_| is_open) {
                let millis = now.millis().saturating_sub(started.millis());
                let age = Duration::from_millis(u64::try_from(millis).unwrap_or(0));
                self.oldest = self.oldest.max(age);
            }
        };
        transactions.for_each(visit).await;
    }

    pub(super) fn add(&mut self, shard: &Shard, partition: &Partition) {
        let driver = partition.driver();
        if !driver.is_leader() {
            return;
        }
        let allowed = shard.config().transactions.max_timeout + LATE_AFTER;
        let allowed = i64::try_from(allowed.as_millis()).unwrap_or(i64::MAX);
        let now = shard.clock.wall().millis();
        let producers = driver.log().producers();
        let is_late = producers.open_transactions().any(|(_, id)| {
            let entry = producers.get(id);
            entry.is_some_and(|entry| now - entry.last_timestamp().millis() > allowed)
        });
        self.late_partitions += u64::from(is_late);
    }
}
