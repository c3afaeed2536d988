//! Creates a coordinator from the log.

use std::collections::BTreeMap;

use super::held::HeldRequests;
use super::ids::Ids;
use super::producer_ids::ProducerIds;
use super::promises::Promises;
use super::{Config, Effect, TransactionContext, TransactionCoordinator};
use crate::notice::NoticeLimit;
use crate::record::RecordError;
use crate::record::transaction::TransactionRecord;
use crate::{CurrentTime, TransactionalId};

/// Collects the records of the partition, from its start to its end.
#[derive(Debug, Default)]
pub struct Loader {
    ids: Ids,
}

impl Loader {
    /// A loader that has read nothing yet.
    pub fn new() -> Self {
        Self::default()
    }

    /// Applies the next record. Records of unsupported kinds are skipped, and invalid records
    /// change nothing.
    pub fn replay(&mut self, key: Option<&[u8]>, value: Option<&[u8]>) -> Result<(), RecordError> {
        let record = TransactionRecord::decode(key.ok_or(RecordError::NoKey)?, value)?;
        if let Some(record) = record {
            let id = TransactionalId::new(&record.transactional_id);
            self.ids.replay(id, record.value);
        }
        Ok(())
    }

    /// Creates the coordinator when all records are read, including those that are not visible yet.
    /// `coordinator_epoch` is the leader epoch of the partition. It must be higher than that of any
    /// coordinator on another broker.
    ///
    /// The results of unfinished transactions are written once more. When that is synced, so are
    /// the original records, and the markers can be sent.
    pub fn finish(
        self,
        config: Config,
        coordinator_epoch: i32,
        now: CurrentTime,
        effects: &mut Vec<Effect>,
    ) -> TransactionCoordinator {
        let mut coordinator = TransactionCoordinator {
            config,
            coordinator_epoch,
            is_active: true,
            ids: self.ids,
            marking: BTreeMap::new(),
            promises: Promises::default(),
            held: HeldRequests::default(),
            producer_ids: ProducerIds::default(),
            aborts: BTreeMap::new(),
            warnings: NoticeLimit::default(),
            refusals: NoticeLimit::default(),
        };
        let context = &mut TransactionContext { now, effects };
        coordinator.schedule_all(now);
        coordinator.perform_due(context);
        coordinator.order_producer_ids(context);
        coordinator
    }
}
