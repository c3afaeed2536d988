//! EndTxn, and the transactions that the coordinator aborts itself.

use super::{
    Answer, Durability, End, Reply, Transaction, TransactionContext, TransactionCoordinator,
    TransactionError, TransactionResult, TransactionState, TransactionVersion, WaitReason,
};
use crate::{AppendId, Notice, TransactionalId};

/// The meaning of an EndTxn request, depending on the state of the transaction.
enum Meaning {
    /// End the transaction.
    End,
    /// A retry. The transaction is ending with this result.
    Ending,
    /// A retry. The transaction has ended with this result.
    Ended,
}

impl TransactionCoordinator {
    /// Commits or aborts a transaction. The client is answered when the result is synced, before
    /// the partitions are marked.
    pub(super) fn end(
        &mut self,
        context: &mut TransactionContext<'_>,
        end: &End,
    ) -> Result<Answer, TransactionError> {
        if end.transactional_id.is_empty() {
            return Err(TransactionError::InvalidRequest);
        }
        let id = TransactionalId::new(&end.transactional_id);
        let (entry, transaction) = self.known(&id)?;
        let reply = Reply::End(Ok(transaction.producer()));
        match meaning(transaction, end)? {
            Meaning::End => {
                let decided = self.end_transaction(context, &id, end.result, end.version);
                Ok(match decided {
                    Some((append_id, reply)) => Answer::After(append_id, reply),
                    None => Answer::Wait(WaitReason::ProducerId),
                })
            }
            Meaning::Ending => match entry.last_append() {
                Some(append_id) => Ok(Answer::After(append_id, reply)),
                // Markers are sent only after the result is synced.
                None if entry.unmarked.is_some() => Ok(Answer::Now(reply)),
                None => Err(TransactionError::ConcurrentTransactions),
            },
            Meaning::Ended => Ok(Answer::Now(reply)),
        }
    }

    /// Aborts the transaction of a producer that was replaced or takes too long. Returns false if
    /// this requires a producer id and there is none yet.
    ///
    /// The client's own version does not matter: the new epoch fences its late requests.
    pub(super) fn fence(
        &mut self,
        context: &mut TransactionContext<'_>,
        id: &TransactionalId,
        why: Notice,
    ) -> bool {
        let result = TransactionResult::Abort;
        let version = TransactionVersion::V2;
        let Some((append_id, _)) = self.end_transaction(context, id, result, version) else {
            return false;
        };
        self.aborts.insert(append_id, why);
        true
    }

    /// Decides the result of a transaction. Returns the append, and the reply that waits for it;
    /// `None` if a producer id is missing.
    fn end_transaction(
        &mut self,
        context: &mut TransactionContext<'_>,
        id: &TransactionalId,
        result: TransactionResult,
        version: TransactionVersion,
    ) -> Option<(AppendId, Reply)> {
        let is_exhausted = self.latest(id.as_str())?.is_exhausted();
        let next_id = match version {
            TransactionVersion::V2 if is_exhausted => Some(self.producer_ids.take()?),
            TransactionVersion::V1 | TransactionVersion::V2 => None,
        };
        let transaction = self.latest(id.as_str())?;
        let ending = transaction.ending(result, version, next_id, context.now.wall);
        let reply = Reply::End(Ok(ending.producer()));
        let append_id = self.decide(context, id, Some(ending), Durability::Synced);
        Some((append_id, reply))
    }
}

/// Checks the producer and the state. In [`TransactionVersion::V1`], a retry has the current epoch
/// and differs from a new request only by the state. In [`TransactionVersion::V2`], a retry has the
/// previous epoch, so that it can never end the next transaction.
fn meaning(transaction: &Transaction, end: &End) -> Result<Meaning, TransactionError> {
    if end.version == TransactionVersion::V2 && transaction.predecessor() == Some(end.producer) {
        return match transaction.state {
            TransactionState::Empty | TransactionState::Ongoing => {
                Err(TransactionError::ProducerFenced)
            }
            _ if transaction.replaced().is_none() => Err(TransactionError::ProducerFenced),
            state => retry(state, end.result),
        };
    }
    transaction.check(end.producer)?;
    match (end.version, transaction.state, end.result) {
        (_, TransactionState::Ongoing, _) => Ok(Meaning::End),
        (TransactionVersion::V1, state, result) => match retry(state, result)? {
            Meaning::Ending => Err(TransactionError::ConcurrentTransactions),
            meaning => Ok(meaning),
        },
        // The client ends its next transaction while the last one is still being marked.
        (_, TransactionState::PrepareCommit | TransactionState::PrepareAbort, _) => {
            Err(TransactionError::ConcurrentTransactions)
        }
        // No partition was enlisted. The client cannot know that if its records were lost, so it
        // may abort, and expects the next epoch as usual.
        (_, _, TransactionResult::Abort) => Ok(Meaning::End),
        (_, _, TransactionResult::Commit) => Err(TransactionError::InvalidTxnState),
    }
}

fn retry(state: TransactionState, result: TransactionResult) -> Result<Meaning, TransactionError> {
    match (state, result) {
        (TransactionState::PrepareCommit, TransactionResult::Commit)
        | (TransactionState::PrepareAbort, TransactionResult::Abort) => Ok(Meaning::Ending),
        (TransactionState::CompleteCommit, TransactionResult::Commit)
        | (TransactionState::CompleteAbort, TransactionResult::Abort) => Ok(Meaning::Ended),
        _ => Err(TransactionError::InvalidTxnState),
    }
}
