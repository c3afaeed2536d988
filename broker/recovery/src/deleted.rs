//! Manages the archives of deleted topics, which are kept for a while so that the topics can be
//! restored.
//!
//! The controller compares the existing topics with those that it listed before
//! ([`snapshot`](super::snapshot)), and writes a marker for each missing one. Tables are never
//! removed.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use klamm_archive::OpenArchive;
use klamm_model::{PartitionIndex, Timestamp, TopicId};
use klamm_storage::GroupId;
use klamm_tiering::{
    DeletionReason, ObjectStore, StoreError, delete_object, delete_objects, layout, list_keys,
};
use serde_json::Value;

use super::{Recovery, documents};

/// Writes a deletion marker for each of `candidates` that no longer exists. The candidates have the format
/// of the topic list's entries.
pub(super) async fn write_markers(
    recovery: &Rc<Recovery>,
    archive: &OpenArchive,
    candidates: Vec<Value>,
    now: Timestamp,
) -> Result<(), StoreError> {
    let image = recovery.shard.image();
    let deleted_topics = candidates.into_iter().filter_map(|topic| {
        let id = TopicId::parse(topic["id"].as_str()?)?;
        image.topic_by_id(id).is_none().then_some((id, topic))
    });
    let mut marked = BTreeSet::new();
    for (id, mut topic) in deleted_topics.collect::<Vec<_>>() {
        // A topic may occur twice. The caller puts the entry with the exact deletion time first.
        if !marked.insert(id) {
            continue;
        }
        if topic["deleted"].is_null() {
            topic["deleted"] = now.millis().into();
        }
        // A topic that was restored and deleted again may still have its first marker.
        documents::write(archive, layout::deleted_key(id), topic).await?;
    }
    Ok(())
}

/// Removes archives of deleted topics whose retention time is over.
pub(super) async fn sweep(
    recovery: &Rc<Recovery>,
    archive: &OpenArchive,
    now: Timestamp,
) -> Result<(), StoreError> {
    let retention = recovery.shard.config().archive.deleted_retention;
    let image = recovery.shard.image();
    let existing_topics: BTreeSet<TopicId> = image.topics().map(|topic| topic.id).collect();
    let store = archive.store.clone();
    let removed =
        archive.run(async move { remove_expired(&*store, &existing_topics, retention, now).await });
    for name in removed.await? {
        tracing::info!(topic = name, "removed the archive of a deleted topic");
    }
    Ok(())
}

/// Removes the expired archives, and returns the names of their topics.
async fn remove_expired(
    store: &dyn ObjectStore,
    existing_topics: &BTreeSet<TopicId>,
    retention: Duration,
    now: Timestamp,
) -> Result<Vec<String>, StoreError> {
    let mut removed = Vec::new();
    for (id, marker) in markers(store).await? {
        let deleted_at = Timestamp(marker["deleted"].as_i64().unwrap_or(i64::MAX));
        let is_expired = now.millis().saturating_sub(deleted_at.millis()) >= millis(retention);
        let key = layout::deleted_key(id);
        if existing_topics.contains(&id) {
            delete_object(store, &key, DeletionReason::TopicRestored).await?;
        } else if is_expired {
            remove_objects(store, id, marker["partitions"].as_i64().unwrap_or(0)).await?;
            // The marker goes last, so that the next sweep finishes an interrupted removal.
            delete_object(store, &key, DeletionReason::TopicDeleted).await?;
            removed.push(marker["name"].as_str().unwrap_or_default().to_owned());
        }
    }
    Ok(removed)
}

/// The markers of deleted topics, by topic id.
pub(super) async fn markers(store: &dyn ObjectStore) -> Result<Vec<(TopicId, Value)>, StoreError> {
    let mut markers = Vec::new();
    let mut documents = documents::read_all(store, layout::DELETED_PREFIX).await?;
    for (key, marker) in documents.found {
        match marker["id"].as_str().and_then(TopicId::parse) {
            Some(id) => markers.push((id, marker)),
            None => documents.damaged.push(key),
        }
    }
    for key in documents.damaged {
        tracing::warn!(%key,
            "the marker of a deleted topic is damaged: the topic is neither restored nor removed");
    }
    Ok(markers)
}

async fn remove_objects(
    store: &dyn ObjectStore,
    topic_id: TopicId,
    partitions: i64,
) -> Result<(), StoreError> {
    for partition in 0..i32::try_from(partitions).unwrap_or(i32::MAX) {
        let group = GroupId {
            topic_id,
            partition: PartitionIndex(partition),
        };
        remove_partition(store, group, DeletionReason::TopicDeleted).await?;
    }
    Ok(())
}

/// Deletes the archived records of a partition.
pub(super) async fn remove_partition(
    store: &dyn ObjectStore,
    group: GroupId,
    reason: DeletionReason,
) -> Result<(), StoreError> {
    // Delete the manifest last: if this is interrupted, the next sweep finds the marker and the
    // remaining objects.
    for prefix in [
        layout::objects_prefix(group),
        layout::manifest_prefix(group),
    ] {
        let keys = list_keys(store, &prefix, |_| true).await?;
        delete_objects(store, &keys, reason).await?;
    }
    Ok(())
}

fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}
