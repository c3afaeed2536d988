//! Carries out decisions: appends the record of each, and sends the waiting replies once the
//! record is safe.

use super::expiry::RETRY;
use super::ids::Entry;
use super::{
    Durability, Effect, Transaction, TransactionContext, TransactionCoordinator, TransactionError,
    WaitReason,
};
use crate::record::transaction::transaction_record;
use crate::{AppendError, AppendId, LogRecord, TransactionalId};

impl TransactionCoordinator {
    /// The state of an id after all decisions.
    pub(super) fn latest(&self, id: &str) -> Option<&Transaction> {
        self.ids.get(id)?.latest()
    }

    /// An id that exists, with its state after all decisions.
    pub(super) fn known(
        &self,
        id: &TransactionalId,
    ) -> Result<(&Entry, &Transaction), TransactionError> {
        let entry = self.ids.get(id.as_str());
        entry
            .and_then(|entry| Some((entry, entry.latest()?)))
            .ok_or(TransactionError::InvalidProducerIdMapping)
    }

    /// Changes the state of an id; `None` deletes it. The append is reported when the record is as
    /// safe as `when` requires.
    pub(super) fn decide(
        &mut self,
        context: &mut TransactionContext<'_>,
        id: &TransactionalId,
        next: Option<Transaction>,
        when: Durability,
    ) -> AppendId {
        let record = transaction_record(id.as_str(), next.as_ref());
        self.stage(context, id, next, record, when)
    }

    /// The same as [`decide`](Self::decide), with an encoded record.
    pub(super) fn stage(
        &mut self,
        context: &mut TransactionContext<'_>,
        id: &TransactionalId,
        next: Option<Transaction>,
        record: LogRecord,
        when: Durability,
    ) -> AppendId {
        let append_id = self.promises.begin(id.clone());
        context.effects.push(Effect::Append {
            append_id,
            records: vec![record],
            when,
        });
        self.ids.entry(id).stage(append_id, next);
        self.schedule(context.now, id, context.now.instant);
        append_id
    }

    /// An append is finished.
    pub(super) fn appended(
        &mut self,
        context: &mut TransactionContext<'_>,
        append_id: AppendId,
        result: Result<(), AppendError>,
    ) {
        let Some((id, replies)) = self.promises.end(append_id) else {
            return;
        };
        let abort = self.aborts.remove(&append_id).filter(|_| result.is_ok());
        context.effects.extend(abort.map(Effect::Notice));
        for (token, reply) in replies {
            let reply = match result {
                Ok(()) => reply,
                Err(error) => reply.refused(error.into()),
            };
            context.reply(token, reply);
        }
        match result {
            Ok(()) => {
                if self.ids.entry(&id).appended(append_id) {
                    self.send_markers(context, append_id, &id);
                }
                self.send_lost_marker(context, append_id, &id);
            }
            Err(error) => self.undo(context, append_id, &id, error),
        }
        self.ids.remove_if_gone(&id);
    }

    /// Undoes a decision. Requests that wait for the end of a transaction are refused, because that
    /// may be what was undone. Our own decisions are made again after a while.
    fn undo(
        &mut self,
        context: &mut TransactionContext<'_>,
        append_id: AppendId,
        id: &TransactionalId,
        error: AppendError,
    ) {
        let entry = self.ids.entry(id);
        entry.undo(append_id);
        entry.forget_lost_marker(append_id);
        for held in self.held.take(&WaitReason::Markers(id.clone())) {
            context.reply(held.token, held.request.refused(error.into()));
        }
        self.schedule(context.now, id, context.now.instant + RETRY);
    }
}
