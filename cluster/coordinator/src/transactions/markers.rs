//! The markers that end a transaction in its partitions.

use klamm_model::TopicPartition;

use super::{
    Durability, Effect, MarkerId, Markers, Producer, TransactionContext, TransactionCoordinator,
    WaitReason,
};
use crate::{AppendId, TransactionalId};

impl TransactionCoordinator {
    /// Sends the markers of a transaction if its result was recorded by this append. All of its
    /// partitions get one, even those without records, because it also carries the epoch that
    /// fences late records.
    pub(super) fn send_markers(
        &mut self,
        context: &mut TransactionContext<'_>,
        append_id: AppendId,
        id: &TransactionalId,
    ) {
        let entry = self.ids.entry(id);
        let Some(transaction) = entry.latest() else {
            return;
        };
        let Some(result) = transaction.result() else {
            return;
        };
        if transaction.partitions.is_empty() {
            return self.complete(context, id);
        }
        let markers = Markers {
            id: MarkerId(append_id.0),
            result,
            producer: Producer {
                id: transaction.producer_id,
                epoch: transaction.epoch,
            },
            coordinator_epoch: self.coordinator_epoch,
            version: transaction.version,
            partitions: transaction.partitions.iter().cloned().collect(),
        };
        entry.unmarked = Some(transaction.partitions.clone());
        self.marking.insert(markers.id, id.clone());
        context.effects.push(Effect::Mark(markers));
    }

    /// Some partitions have their marker.
    pub(super) fn marked(
        &mut self,
        context: &mut TransactionContext<'_>,
        marker_id: MarkerId,
        partitions: &[TopicPartition],
    ) {
        let Some(id) = self.marking.get(&marker_id).cloned() else {
            return;
        };
        if self.settled(context, marker_id, &id) {
            return;
        }
        let Some(unmarked) = &mut self.ids.entry(&id).unmarked else {
            return;
        };
        for partition in partitions {
            unmarked.remove(partition);
        }
        if unmarked.is_empty() {
            self.marking.remove(&marker_id);
            self.complete(context, &id);
        }
    }

    /// Ends a transaction that is marked everywhere. Nothing waits for the record: if it is lost,
    /// the next coordinator sends the markers again.
    fn complete(&mut self, context: &mut TransactionContext<'_>, id: &TransactionalId) {
        let Some(transaction) = self.latest(id.as_str()) else {
            return;
        };
        let completed = transaction.completed(context.now.wall);
        self.decide(context, id, Some(completed), Durability::Visible);
        self.wake(context, &WaitReason::Markers(id.clone()));
    }
}
