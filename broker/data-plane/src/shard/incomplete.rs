//! Keeps the log directories' lists of [incomplete logs](klamm_storage::LogDir::incomplete_logs) up to date.

use std::collections::BTreeMap;
use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use klamm_model::{TopicId, TopicPartition};
use klamm_storage::{DiskError, GroupId as Group};

use super::{Shard, hosting};

/// Marks the logs of all replicas that are assigned to this broker as incomplete, and reopens those that
/// are open.
///
/// # Errors
/// A disk is full, or has failed.
pub fn mark_all(shard: &Rc<Shard>) -> LocalBoxFuture<'_, Result<(), DiskError>> {
    Box::pin(async move {
        // Otherwise an open partition could be taken off the list before it is closed.
        let _checkpointing = shard.log_dirs.checkpointing().await;
        let _unchanged = shard.hosting.lock().await;
        let mut by_directory: BTreeMap<usize, Vec<Group>> = BTreeMap::new();
        let mut add = |id: &TopicPartition, topic_id: TopicId| {
            // A log that does not exist is created in the directory that lists it.
            let directory = shard.log_dirs.find(id).unwrap_or(0);
            by_directory.entry(directory).or_default().push(Group {
                topic_id,
                partition: id.partition,
            });
        };
        for wanted in hosting::missing(shard) {
            add(&wanted.id, wanted.topic_id);
        }
        for partition in shard.partitions() {
            add(partition.id(), partition.topic_id());
        }
        for (directory, groups) in by_directory {
            let dir = shard.log_dirs.shared().swap_remove(directory);
            let mark = move || dir.mark_incomplete(&groups);
            shard.background.run(mark).await?;
        }
        let mut open = shard.partitions();
        // A replica that has failed stays offline until the broker restarts.
        open.retain(|partition| partition.driver().offline().is_none());
        for partition in open {
            hosting::replace(shard, partition);
        }
        Ok(())
    })
}

/// Takes the logs off the lists that have caught up, or are no longer assigned to this broker. The caller
/// holds the lock for [checkpoints](crate::log_dirs::LogDirs::checkpointing), as does a repair that
/// marks a log.
pub fn unmark_complete(shard: &Shard) -> LocalBoxFuture<'_, ()> {
    Box::pin(async move {
        for dir in shard.log_dirs.shared() {
            let mut groups = dir.incomplete_logs();
            groups.retain(|group| is_complete(shard, *group));
            if groups.is_empty() {
                continue;
            }
            let unmark = move || dir.mark_complete(&groups);
            if let Err(error) = shard.background.run(unmark).await {
                tracing::warn!(%error, "the list of incomplete logs cannot be shortened");
            }
        }
    })
}

fn is_complete(shard: &Shard, group: Group) -> bool {
    if let Some(partition) = shard.hosted(group) {
        let driver = partition.driver();
        // An offline partition has no replica that could still be recovering.
        return driver.offline().is_none() && !driver.is_recovering();
    }
    // Without a controller, the metadata here may be too old to know the partition.
    if shard.hosting.is_unregistered() {
        return false;
    }
    let image = shard.image();
    let topic = image.topic_by_id(group.topic_id);
    let assigned = topic.and_then(|topic| topic.partition(group.partition));
    assigned.is_none_or(|partition| partition.replica_on(shard.node_id).is_none())
}
