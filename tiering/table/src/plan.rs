//! The contents of one plan's files, as agreed by the partition's group.

use klamm_model::record_batch::AbortedRange;
use klamm_model::{PartitionIndex, RecordBatch, Timestamp, TopicId, TopicName};
use klamm_tiering::ObjectName;

use crate::schema::TableSchema;

/// Everything that determines the files of a plan, except the records themselves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TablePlan {
    /// The topic, whose name is part of the keys.
    pub topic: TopicName,
    /// The id that distinguishes the topic from an earlier one of the same name.
    pub topic_id: TopicId,
    /// The partition that contains the records.
    pub partition: PartitionIndex,
    /// The offsets, the leader epoch and the number of the plan.
    pub range: ObjectName,
    /// The time of the plan or, for records that were archived long ago, the approximate time at
    /// which they were written. It replaces implausible times of records.
    pub at: Timestamp,
    /// The columns of typed values. Other formats ignore it.
    pub schema: TableSchema,
    /// The aborted transactions of the range.
    pub aborted: Vec<AbortedRange>,
}

impl TablePlan {
    /// Whether the batch is part of an aborted transaction.
    pub(crate) fn is_aborted(&self, batch: &RecordBatch) -> bool {
        self.aborted
            .iter()
            .any(|aborted| aborted.contains(batch.header()))
    }
}
