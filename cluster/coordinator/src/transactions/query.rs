//! Answers read-only requests.

use klamm_model::Timestamp;

use super::{Description, Listing, TransactionCoordinator, TransactionState};

impl TransactionCoordinator {
    /// DescribeTransactions for one id; `None` if it does not exist. Like [`list`](Self::list),
    /// this returns what is visible in the log.
    pub fn describe(&self, transactional_id: &str) -> Option<Description> {
        let entry = self.ids.get(transactional_id)?;
        let transaction = entry.logged()?;
        let partitions = entry.unmarked.as_ref();
        let partitions = partitions.unwrap_or(&transaction.partitions);
        Some(Description {
            state: transaction.state,
            producer_id: transaction.producer_id,
            epoch: transaction.epoch,
            timeout_ms: transaction.timeout_ms,
            started: transaction.started,
            partitions: partitions.iter().cloned().collect(),
        })
    }

    /// The state and the start of the last transaction of each id.
    pub fn states(&self) -> impl Iterator<Item = (TransactionState, Option<Timestamp>)> {
        let logged = self.ids.iter().filter_map(|(_, entry)| entry.logged());
        logged.map(|transaction| (transaction.state, transaction.started))
    }

    /// ListTransactions without filters, sorted by id.
    pub fn list(&self) -> impl Iterator<Item = Listing> {
        self.ids.iter().filter_map(|(id, entry)| {
            let transaction = entry.logged()?;
            Some(Listing {
                transactional_id: id.to_string(),
                producer_id: transaction.producer_id,
                state: transaction.state,
                started: transaction.started,
            })
        })
    }
}
