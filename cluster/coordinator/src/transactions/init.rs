//! InitProducerId with a transactional id.

use super::{
    Answer, Config, Durability, Init, Producer, Reply, Transaction, TransactionContext,
    TransactionCoordinator, TransactionError, TransactionState, WaitReason,
};
use crate::record::STRING_LENGTH_MAX;
use crate::{Notice, TransactionalId};

impl TransactionCoordinator {
    /// Gives a transactional id to a producer. An unfinished transaction of the previous producer
    /// is aborted first, and the request waits for its markers.
    pub(super) fn init(
        &mut self,
        context: &mut TransactionContext<'_>,
        init: &Init,
    ) -> Result<Answer, TransactionError> {
        let claimed = check(init, &self.config)?;
        let id = TransactionalId::new(&init.transactional_id);
        let Some(transaction) = self.latest(id.as_str()) else {
            return self.create(context, &id, init.timeout_ms);
        };
        // Checked before anything happens: a fenced producer must not abort the transaction of its
        // successor.
        let is_retry = claimed.is_some() && claimed == transaction.replaced();
        if !is_retry && claimed.is_some_and(|claimed| claimed != transaction.producer()) {
            return Err(TransactionError::ProducerFenced);
        }
        match transaction.state {
            TransactionState::Ongoing => {
                if !self.fence(context, &id, Notice::TransactionAbandoned(id.clone())) {
                    return Ok(Answer::Wait(WaitReason::ProducerId));
                }
                Ok(Answer::Wait(WaitReason::Markers(id)))
            }
            TransactionState::PrepareCommit | TransactionState::PrepareAbort => {
                Ok(Answer::Wait(WaitReason::Markers(id)))
            }
            TransactionState::Empty
            | TransactionState::CompleteCommit
            | TransactionState::CompleteAbort => {
                let transaction = transaction.clone();
                let timeout_ms = init.timeout_ms;
                let now = context.now.wall;
                if is_retry {
                    let repeated = transaction.repeated(timeout_ms, now);
                    return Ok(self.hand_out(context, &id, repeated));
                }
                let mut new_id = None;
                if transaction.is_exhausted() {
                    new_id = self.producer_ids.take();
                    if new_id.is_none() {
                        return Ok(Answer::Wait(WaitReason::ProducerId));
                    }
                }
                let next = transaction.initialized(new_id, claimed.is_some(), timeout_ms, now);
                Ok(self.hand_out(context, &id, next))
            }
        }
    }

    fn create(
        &mut self,
        context: &mut TransactionContext<'_>,
        id: &TransactionalId,
        timeout_ms: i32,
    ) -> Result<Answer, TransactionError> {
        let count = self.ids.len() + 1;
        let max = self.config.ids_max;
        if count > max {
            let id = id.clone();
            context.notice(&mut self.refusals, Notice::IdRefused { id, max });
            return Err(TransactionError::CoordinatorNotAvailable);
        }
        let Some(producer_id) = self.producer_ids.take() else {
            return Ok(Answer::Wait(WaitReason::ProducerId));
        };
        if count >= max - max / 5 {
            context.notice(&mut self.warnings, Notice::ManyIds { count, max });
        }
        let created = Transaction::new(producer_id, timeout_ms, context.now.wall);
        Ok(self.hand_out(context, id, created))
    }

    /// Replies with the producer id and epoch once they are synced. Otherwise a power failure could
    /// hand out the same epoch to two producers.
    fn hand_out(
        &mut self,
        context: &mut TransactionContext<'_>,
        id: &TransactionalId,
        next: Transaction,
    ) -> Answer {
        let reply = Reply::Init(Ok(next.producer()));
        let append_id = self.decide(context, id, Some(next), Durability::Synced);
        Answer::After(append_id, reply)
    }
}

/// Checks a request in the same order as Kafka. Returns the producer id and epoch that the client
/// claims to have, if any.
fn check(init: &Init, config: &Config) -> Result<Option<Producer>, TransactionError> {
    let Producer { id, epoch } = init.producer;
    let has_none = init.producer == Producer::NONE;
    if !has_none && (id == Producer::NONE.id || epoch == Producer::NONE.epoch) {
        return Err(TransactionError::InvalidRequest);
    }
    if !(1..=STRING_LENGTH_MAX).contains(&init.transactional_id.len()) {
        return Err(TransactionError::InvalidRequest);
    }
    if !(1..=config.transaction_max_timeout_ms).contains(&init.timeout_ms) {
        return Err(TransactionError::InvalidTransactionTimeout);
    }
    Ok((!has_none).then_some(init.producer))
}
