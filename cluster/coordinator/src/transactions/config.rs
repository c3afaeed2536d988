//! The settings of the transaction coordinator.

use std::time::Duration;

/// The settings of the transaction coordinator. The defaults are Kafka's, if it has the setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// `transaction.max.timeout.ms`: the longest transaction timeout that a producer may request,
    /// in ms.
    pub transaction_max_timeout_ms: i32,
    /// `transactional.id.expiration.ms`: how long an id is kept after its last change.
    pub id_expiration: Duration,
    /// `add.partitions.to.txn.max.timeout.ms`: how long an [`Enlist`](super::Enlist) request waits
    /// for the end of the previous transaction.
    pub enlist_wait: Duration,
    /// How long an [`Init`](super::Init) request waits for the end of the previous transaction, and
    /// any request for a new producer id.
    pub init_wait: Duration,
    /// `klamm.transactional.ids.max`: the maximum number of transactional ids. New ones are refused
    /// until others expire. There is a warning from four fifths on.
    pub ids_max: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            transaction_max_timeout_ms: 900_000,
            id_expiration: Duration::from_secs(7 * 24 * 60 * 60),
            enlist_wait: Duration::from_millis(100),
            init_wait: Duration::from_secs(1),
            ids_max: 10_000_000,
        }
    }
}
