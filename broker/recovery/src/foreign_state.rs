//! Removes what another cluster has added to an archive while it owned it, apart from records in this cluster's partitions.
//! Their leaders remove those.
//!
//! A later recovery would otherwise give groups the other cluster's offsets, and tables would keep the rows of partitions
//! that only the other cluster had.

use std::sync::Arc;

use klamm_archive::table::{iceberg, orphans, plans};
use klamm_data_plane::opening::topic_config;
use klamm_metadata::TableSettings;
use klamm_model::{PartitionIndex, Timestamp, TopicId, TopicName};
use klamm_storage::GroupId;
use klamm_tiering::{DeletionReason, Document, ObjectStore, StoreError, delete_object, layout};

use super::{Recovery, RecoveryError, deleted, documents};

/// The partitions that the other cluster has added to one of this cluster's topics.
#[derive(Clone)]
pub(super) struct AddedPartitions {
    topic: TopicName,
    topic_id: TopicId,
    table: TableSettings,
    indexes: Vec<PartitionIndex>,
}

/// Compares the topic list in the archive with this cluster's topics.
pub(super) async fn added_partitions(
    recovery: &Recovery,
    store: &Arc<dyn ObjectStore>,
) -> Result<Vec<AddedPartitions>, StoreError> {
    let reading = documents::read_topic_list(store.clone());
    let Document::Found(list) = recovery.archiver.run(reading).await? else {
        return Ok(Vec::new());
    };
    let image = recovery.shard.image();
    let config = recovery.shard.config();
    let listed = list["topics"].as_array().into_iter().flatten();
    let added = listed.filter_map(|listed| {
        let topic = image.topic_by_id(TopicId::parse(listed["id"].as_str()?)?)?;
        let own_count = i32::try_from(topic.partitions.len()).ok()?;
        let listed_count = i32::try_from(listed["partitions"].as_u64()?).ok()?;
        (own_count < listed_count).then(|| AddedPartitions {
            topic: topic.name.clone(),
            topic_id: topic.id,
            table: topic_config(&config, &image, topic.name.as_str())
                .table
                .clone(),
            indexes: (own_count..listed_count).map(PartitionIndex).collect(),
        })
    });
    Ok(added.collect())
}

/// Removes the other cluster's saved offsets and progress, and the added partitions. This is safe to repeat.
pub(super) async fn remove(
    recovery: &Recovery,
    store: &Arc<dyn ObjectStore>,
    added: &[AddedPartitions],
) -> Result<(), RecoveryError> {
    let cluster_id = recovery.shard.cluster_id();
    let mark = recovery.archiver.read_mark(store).await?;
    let Some(taken_at) = mark.and_then(|mark| mark.taken_from_at(&cluster_id)) else {
        return Ok(());
    };
    let store = store.clone();
    let added = added.to_vec();
    let removing = async move {
        remove_snapshots(&*store, &cluster_id, taken_at).await?;
        for partitions in &added {
            remove_partitions(&*store, partitions).await?;
        }
        Ok(())
    };
    recovery.archiver.run(removing).await
}

async fn remove_snapshots(
    store: &dyn ObjectStore,
    own_id: &str,
    taken_at: Timestamp,
) -> Result<(), StoreError> {
    for prefix in [layout::GROUPS_PREFIX, layout::PROGRESS_PREFIX] {
        for (key, object) in documents::read_all(store, prefix).await?.found {
            // Earlier releases did not name their cluster, so the time decides, too.
            let is_later = object["written"].as_i64() >= Some(taken_at.millis());
            if is_later && object["cluster_id"] != own_id {
                delete_object(store, &key, DeletionReason::GivenUp).await?;
            }
        }
    }
    Ok(())
}

async fn remove_partitions(
    store: &dyn ObjectStore,
    added: &AddedPartitions,
) -> Result<(), RecoveryError> {
    let topic_id = added.topic_id;
    let mut table_plans = plans(store, &added.topic, topic_id, &added.table).await?;
    for &partition in &added.indexes {
        let files = table_plans
            .remove(&partition)
            .unwrap_or_default()
            .into_values();
        // An Iceberg table may list files in folders, and then needs them until their rows have left it.
        for file in files
            .flat_map(|files| files.into_all())
            .filter(|_| !added.table.is_iceberg)
        {
            orphans::move_to_lost(store, &file).await?;
        }
        let reason = DeletionReason::GivenUp;
        delete_object(store, &layout::counts_key(topic_id, partition), reason).await?;
        deleted::remove_partition(
            store,
            GroupId {
                topic_id,
                partition,
            },
            reason,
        )
        .await?;
    }
    Ok(())
}

/// Removes the rows of the added partitions from Iceberg tables, once this cluster owns the archive again. A failure does
/// not undo that, so it is only logged.
pub(super) async fn remove_iceberg_rows(recovery: &Recovery, added: &[AddedPartitions]) {
    for AddedPartitions {
        topic,
        topic_id,
        table,
        indexes,
    } in added.iter().filter(|added| added.table.is_iceberg)
    {
        let removing = iceberg::remove_partitions(
            &recovery.archiver,
            topic,
            *topic_id,
            table,
            indexes.clone(),
        );
        if let Err(error) = removing.await {
            tracing::warn!(%topic, first_partition = indexes[0].0, %error,
                "the table keeps the rows of partitions that only the other cluster had: delete them with a query engine");
        }
    }
}
