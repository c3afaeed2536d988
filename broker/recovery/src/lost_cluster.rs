//! Makes a new cluster wait for an operator if it finds the archive of another cluster, which may
//! have lost its disks.
//!
//! A recovery needs a cluster without topics, and running producers would create their topics at
//! once. So clients receive errors that they retry until an operator decides: a
//! [recovery](super) continues with the archive, a fresh start leaves it alone.
//! `klamm.archive.lost.cluster` can order the fresh start in advance.
//!
//! After either order the cluster has *begun*: it has topics, or has assigned producer ids. Until
//! then, each broker checks the archive when it starts. So nothing has to be saved for a restart,
//! and brokers that start together come to the same conclusion. They also wait if the archive
//! cannot be reached, because it may belong to a lost cluster.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_archive::opening::{OpenError, described};
use klamm_data_plane::shard::lost_cluster::{ForeignArchive, Obstacle, has_begun, obstacle};
use klamm_model::Backoff;
use klamm_settings::LostClusterPolicy;
use klamm_tiering::{Document, ObjectStore, archive_mark, layout, list_keys};
use serde_json::{Value, json};

use super::{Recovery, documents};

/// Maximum time that clients wait for their first response while the archive is checked.
const FIRST_CHECK_TIMEOUT: Duration = Duration::from_secs(5);

/// Pause before the second check; doubles each time.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// Returns the reason why the cluster waits, for the admin port; null if it does not wait.
pub(super) fn report(recovery: &Recovery) -> Value {
    match obstacle(&recovery.shard) {
        None => Value::Null,
        Some(Obstacle::Unknown(reason)) => json!({ "trouble": reason }),
        Some(newer @ Obstacle::NewerArchive(_)) => json!({ "trouble": newer.to_string() }),
        Some(Obstacle::Found(found)) => json!({
            "archive": recovery.archiver.place.as_ref().map(described),
            "cluster_id": found.cluster_id,
            "written": found.written,
            "topics": found.topics,
            "deleted_topics": found.deleted_topics,
        }),
    }
}

/// Checks the archive, unless the cluster has begun. Waits a few seconds for the result.
pub fn check(recovery: &Rc<Recovery>) -> LocalBoxFuture<'_, ()> {
    Box::pin(async move {
        let policy = recovery.shard.config().archive.lost_cluster;
        if has_begun(&recovery.shard.image()) || policy == LostClusterPolicy::Leave {
            return;
        }
        // Set the obstacle first, so that clients keep waiting if the check times out.
        let unknown = Obstacle::Unknown("it does not answer yet".to_owned());
        recovery.shard.lost_cluster.set_obstacle(Some(unknown));
        #[expect(clippy::unused_result_ok, reason = "`await_order` checks again")]
        tokio::time::timeout(FIRST_CHECK_TIMEOUT, update_obstacle(recovery))
            .await
            .ok();
    })
}

/// Waits until the cluster has begun, or has no reason to wait. Calls `report` whenever the reason
/// changes.
pub fn await_order<'a>(
    recovery: &'a Rc<Recovery>,
    report: &'a dyn Fn(&Obstacle),
) -> LocalBoxFuture<'a, ()> {
    Box::pin(async move {
        let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX);
        let mut reported = None;
        while let Some(obstacle) = obstacle(&recovery.shard) {
            let text = obstacle.to_string();
            if reported.as_ref() != Some(&text) {
                report(&obstacle);
                reported = Some(text);
            }
            let begun = async {
                while !has_begun(&recovery.shard.image()) {
                    recovery.controller.advanced().await;
                }
            };
            let next_check = async {
                tokio::time::sleep(backoff.next_pause()).await;
                update_obstacle(recovery).await;
            };
            tokio::select! {
                biased;
                () = begun => {}
                () = next_check => {}
            }
        }
        recovery.shard.lost_cluster.set_obstacle(None);
    })
}

/// Checks the archive once, and records whether and why clients have to wait.
async fn update_obstacle(recovery: &Rc<Recovery>) {
    let archiver = &recovery.archiver;
    let cluster_id = recovery.shard.cluster_id();
    let found = match archiver.connect().await {
        Ok(Some(store)) => {
            archiver
                .run(async move { find_foreign_archive(store, &cluster_id).await })
                .await
        }
        Ok(None) => Ok(None),
        Err(error) => Err(error),
    };
    recovery.shard.lost_cluster.set_obstacle(match found {
        Ok(found) => found.map(Obstacle::Found),
        Err(error) => Some(Obstacle::Unknown(error.to_string())),
    });
}

/// Finds the archive of another cluster, if it contains anything that can be restored.
async fn find_foreign_archive(
    store: Arc<dyn ObjectStore>,
    cluster_id: &str,
) -> Result<Option<ForeignArchive>, OpenError> {
    let Some(mark) = archive_mark(&*store).await? else {
        return Ok(None);
    };
    let owner = if mark.cluster_id != cluster_id {
        mark.cluster_id
    } else if let Some(previous) = mark.previous {
        // This cluster took the archive over, but its recovery was interrupted before it created the topics.
        previous
    } else {
        return Ok(None);
    };
    let topic_list = match documents::read_topic_list(store.clone()).await? {
        Document::Found(list) => list,
        Document::Absent => return Ok(None),
        // A damaged list does not count as empty, so the cluster waits. The recovery reports the damage.
        Document::Damaged => Value::Null,
    };
    let deleted = list_keys(&*store, layout::DELETED_PREFIX, |_| true).await?;
    let found = ForeignArchive {
        cluster_id: owner,
        written: topic_list["written"].as_i64().unwrap_or(0),
        topics: topic_list["topics"].as_array().map_or(0, Vec::len),
        deleted_topics: deleted.len(),
    };
    let is_empty = topic_list["topics"].is_array() && found.topics + found.deleted_topics == 0;
    Ok((!is_empty).then_some(found))
}
