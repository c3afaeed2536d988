//! Adding partitions to a transaction.

use std::collections::BTreeSet;

use bytes::Bytes;
use klamm_model::TopicPartition;

use super::{
    Answer, Durability, Enlist, Reply, TransactionContext, TransactionCoordinator,
    TransactionError, TransactionVersion, WaitReason,
};
use crate::record::transaction::transaction_record;
use crate::{Notice, TransactionalId};

/// The size up to which a record may grow by adding partitions. Much less than a batch can hold,
/// because the records that end the transaction are a little longer and always have to fit.
const RECORD_BYTES_MAX: usize = 512 * 1024;

impl TransactionCoordinator {
    /// Adds partitions to a transaction, or checks that they are in it. The leaders of the
    /// partitions accept records after the reply, so it waits until the partitions are visible in
    /// the log.
    pub(super) fn enlist(
        &mut self,
        context: &mut TransactionContext<'_>,
        enlist: &Enlist,
    ) -> Result<Answer, TransactionError> {
        if enlist.transactional_id.is_empty() {
            return Err(TransactionError::InvalidRequest);
        }
        let id = TransactionalId::new(&enlist.transactional_id);
        let (entry, transaction) = self.known(&id)?;
        transaction.check(enlist.producer)?;
        let mut partitions = enlist.partitions.iter();
        if transaction.result().is_some()
            || partitions.any(|partition| entry.has_lost_marker(partition))
        {
            return Ok(Answer::Wait(WaitReason::Markers(id)));
        }
        let reply = reply(enlist, &transaction.partitions);
        let is_known = |partition| transaction.partitions.contains(partition);
        if enlist.verify_only || enlist.partitions.iter().all(is_known) {
            // The partitions may have been added just now.
            return Ok(match entry.last_append() {
                Some(append_id) => Answer::After(append_id, reply),
                None => Answer::Now(reply),
            });
        }
        let partitions = &enlist.partitions;
        let now = context.now.wall;
        let next = transaction.enlisted(partitions, enlist.version, now);
        let record = transaction_record(id.as_str(), Some(&next));
        let size = record.value.as_ref().map_or(0, Bytes::len);
        if size > RECORD_BYTES_MAX {
            context.notice(&mut self.refusals, Notice::TransactionTooLarge(id));
            return Err(TransactionError::UnknownServerError);
        }
        let durability = match enlist.version {
            // The older protocol has one epoch for many transactions. If a power failure removed this
            // record, the records of this transaction would get the result of the last one.
            TransactionVersion::V1 => Durability::Synced,
            TransactionVersion::V2 => Durability::Visible,
        };
        let append_id = self.stage(context, &id, Some(next), record, durability);
        Ok(Answer::After(append_id, reply))
    }
}

/// The reply if the request succeeds.
fn reply(enlist: &Enlist, known: &BTreeSet<TopicPartition>) -> Reply {
    let partitions = enlist.partitions.iter().map(|partition| {
        let is_missing = enlist.verify_only && !known.contains(partition);
        let error = is_missing.then_some(TransactionError::TransactionAbortable);
        (partition.clone(), error)
    });
    Reply::Enlist(partitions.collect())
}
