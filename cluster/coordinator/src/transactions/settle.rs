//! Ends transactions that a partition still considers open although they have ended: the partition
//! has lost the marker in a power failure.

use klamm_model::{ProducerId, TopicPartition};

use super::{
    Answer, Durability, Effect, MarkerId, Markers, Producer, Reply, SettleRequest,
    TransactionContext, TransactionCoordinator, TransactionError, TransactionVersion, WaitReason,
    history,
};
use crate::{AppendId, TransactionalId};

/// A partition that needs another marker. Nobody may add it to a transaction meanwhile, because the
/// marker would end that one, too.
#[derive(Debug)]
pub(super) struct LostMarker {
    /// The append after which the marker is sent. Also determines the marker's id.
    append_id: AppendId,
    partition: TopicPartition,
    /// The producer in the partition's open transaction.
    producer: Producer,
}

impl TransactionCoordinator {
    /// The transactional id to which a producer id belongs, or belonged before its epochs were used
    /// up.
    pub fn owner(&self, producer_id: ProducerId) -> Option<&str> {
        let mut ids = self.ids.iter();
        let (id, _) = ids.find(|(_, entry)| {
            let is_known = entry.latest().is_some_and(|transaction| {
                let ids = [
                    Some(transaction.producer_id),
                    transaction.previous_producer_id,
                ];
                ids.contains(&Some(producer_id))
            });
            is_known || entry.history.has(producer_id)
        })?;
        Some(id.as_str())
    }

    /// Ends a transaction in a partition that has lost the marker. Does nothing if the transaction
    /// will end there anyway. The partition may have joined the next one before the power failure,
    /// whose marker does not end this one.
    ///
    /// The state is recorded once more before the marker is sent. So a coordinator that has been
    /// replaced without knowing it sends none.
    pub(super) fn settle(
        &mut self,
        context: &mut TransactionContext<'_>,
        settle: &SettleRequest,
    ) -> Result<Answer, TransactionError> {
        let id = TransactionalId::new(&settle.transactional_id);
        let (entry, transaction) = self.known(&id)?;
        let reply = Reply::Settle(Ok(()));
        let is_ending = transaction.result().is_some();
        let writer = match is_ending {
            true => history::writer(transaction),
            false => Some(transaction.producer()),
        };
        let is_current = writer == Some(settle.producer);
        let ends_anyway = entry.has_lost_marker(&settle.partition)
            || is_current && (is_ending || transaction.partitions.contains(&settle.partition));
        if ends_anyway {
            return Ok(Answer::Now(reply));
        }
        let unchanged = transaction.clone();
        let append_id = match is_ending {
            // The markers of the current transaction may wait for this one. It can be sent at once,
            // because the epoch is over: a later coordinator knows no other result.
            true => self.promises.skip(),
            false => self.decide(context, &id, Some(unchanged), Durability::Visible),
        };
        self.ids.entry(&id).lost.push(LostMarker {
            append_id,
            partition: settle.partition.clone(),
            producer: settle.producer,
        });
        if is_ending {
            self.send_lost_marker(context, append_id, &id);
            return Ok(Answer::Now(reply));
        }
        Ok(Answer::After(append_id, reply))
    }

    /// Sends the marker that waited for this append, if there is one.
    pub(super) fn send_lost_marker(
        &mut self,
        context: &mut TransactionContext<'_>,
        append_id: AppendId,
        id: &TransactionalId,
    ) {
        let entry = self.ids.entry(id);
        let Some(lost) = entry.lost.iter().find(|lost| lost.append_id == append_id) else {
            return;
        };
        let markers = Markers {
            id: MarkerId(append_id.0),
            result: entry.history.result(lost.producer),
            producer: lost.producer,
            coordinator_epoch: self.coordinator_epoch,
            // The marker has the epoch of the records.
            version: TransactionVersion::V1,
            partitions: vec![lost.partition.clone()],
        };
        self.marking.insert(markers.id, id.clone());
        context.effects.push(Effect::Mark(markers));
    }

    /// A partition has its marker. Returns whether that was one that had been lost.
    pub(super) fn settled(
        &mut self,
        context: &mut TransactionContext<'_>,
        marker_id: MarkerId,
        id: &TransactionalId,
    ) -> bool {
        let lost = &mut self.ids.entry(id).lost;
        let before = lost.len();
        lost.retain(|lost| lost.append_id.0 != marker_id.0);
        if lost.len() == before {
            return false;
        }
        self.marking.remove(&marker_id);
        self.wake(context, &WaitReason::Markers(id.clone()));
        true
    }
}

impl super::ids::Entry {
    /// Whether a partition is about to get a marker that it had lost.
    pub(super) fn has_lost_marker(&self, partition: &TopicPartition) -> bool {
        self.lost.iter().any(|lost| lost.partition == *partition)
    }

    /// The append before a marker has failed, so it is not sent.
    pub(super) fn forget_lost_marker(&mut self, append_id: AppendId) {
        self.lost.retain(|lost| lost.append_id != append_id);
    }
}
