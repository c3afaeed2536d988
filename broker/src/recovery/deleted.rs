//! Manages the archives of deleted topics, which are kept for a while so that the topics can be
//! restored.
//!
//! The controller compares the existing topics with those that it listed before
//! ([`snapshot`](super::snapshot)), and writes a marker for each missing one. Tables are never
//! removed.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use klamm_archive::OpenArchive;
use klamm_model::{PartitionIndex, Timestamp, TopicId};
use klamm_storage::GroupId;
use klamm_tiering::{ObjectStore, StoreError, layout, list_keys};
use serde_json::Value;

use super::Recovery;
use super::snapshot::{VERSION, put};

/// Maximum number of bytes to read from a marker.
const MARKER_BYTES_MAX: u64 = 16 << 20;

/// Writes a marker for each of these topics that no longer exists.
pub(super) async fn note(
    recovery: &Rc<Recovery>,
    archive: &OpenArchive,
    known: Vec<Value>,
    now: Timestamp,
) -> Result<(), StoreError> {
    let image = recovery.shard.image();
    let gone = known.into_iter().filter_map(|topic| {
        let id = TopicId::parse(topic["id"].as_str()?)?;
        image.topic_by_id(id).is_none().then_some((id, topic))
    });
    let mut noted = BTreeSet::new();
    for (id, mut topic) in gone.collect::<Vec<_>>() {
        // The first entry for a topic has the correct deletion time.
        if !noted.insert(id) {
            continue;
        }
        topic["version"] = VERSION.into();
        if topic["deleted"].is_null() {
            topic["deleted"] = now.millis().into();
        }
        let store = archive.store.clone();
        let marker = Bytes::from(format!("{topic}\n"));
        // A topic that was restored and deleted again may still have its first marker.
        archive
            .run(async move { put(&*store, &layout::deleted_key(id), marker).await })
            .await?;
    }
    Ok(())
}

/// Removes archives of deleted topics whose retention time is over.
pub(super) async fn sweep(
    recovery: &Rc<Recovery>,
    archive: &OpenArchive,
    now: Timestamp,
) -> Result<(), StoreError> {
    let keeps = recovery.shard.config().archive.deleted_retention;
    let image = recovery.shard.image();
    let there: BTreeSet<TopicId> = image.topics().map(|topic| topic.id).collect();
    let store = archive.store.clone();
    let removed = archive.run(async move { remove_old(&*store, &there, keeps, now).await });
    for name in removed.await? {
        tracing::info!(topic = name, "removed the archive of a deleted topic");
    }
    Ok(())
}

/// Removes the expired archives, and returns the names of their topics.
async fn remove_old(
    store: &dyn ObjectStore,
    there: &BTreeSet<TopicId>,
    keeps: Duration,
    now: Timestamp,
) -> Result<Vec<String>, StoreError> {
    let mut removed = Vec::new();
    for (id, marker) in markers(store).await? {
        let deleted = Timestamp(marker["deleted"].as_i64().unwrap_or(i64::MAX));
        let is_old = now.millis().saturating_sub(deleted.millis()) >= millis(keeps);
        if !there.contains(&id) {
            if !is_old {
                continue;
            }
            remove_objects(store, id, marker["partitions"].as_i64().unwrap_or(0)).await?;
            removed.push(marker["name"].as_str().unwrap_or_default().to_owned());
        }
        store.delete(&layout::deleted_key(id)).await?;
    }
    Ok(removed)
}

/// The markers of deleted topics, by topic id.
pub(super) async fn markers(store: &dyn ObjectStore) -> Result<Vec<(TopicId, Value)>, StoreError> {
    let mut markers = Vec::new();
    for key in list_keys(store, layout::DELETED_PREFIX, |_| true).await? {
        let bytes = store.get_range(&key, 0..MARKER_BYTES_MAX).await?;
        let marker: Value = serde_json::from_slice(&bytes).unwrap_or_default();
        let id = marker["id"].as_str().and_then(TopicId::parse);
        match id {
            Some(id) => markers.push((id, marker)),
            None => tracing::warn!(%key,
                "the marker of a deleted topic is damaged: the topic is neither restored nor removed"),
        }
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
        // Delete the manifest last: if this is interrupted, the next sweep finds the marker and the
        // remaining objects.
        for prefix in [
            layout::objects_prefix(group),
            layout::manifest_prefix(group),
        ] {
            for key in list_keys(store, &prefix, |_| true).await? {
                store.delete(&key).await?;
            }
        }
    }
    Ok(())
}

fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}
