//! Erases rows from the tables of a deleted topic, which outlast it. Nobody leads its partitions, so the controller
//! does this.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use klamm_admin_api::job::{Erasure, ErasureRequest, ErasureStep, PartitionResult};
use klamm_lake::{Lake, LakeError, RowSearch};
use klamm_metadata::TableSettings;
use klamm_model::{PartitionIndex, TopicId, TopicName};
use klamm_tiering::{ObjectKey, ObjectStore, StoreError, layout};

use super::error::ErasureError;
use super::selection::{FOREIGN_ROWS_PARTITION, Selection};
use super::tables::{self, Matches};
use crate::state::{Archiver, OpenArchive};
use crate::table::places;

/// The ids of the deleted topics that had this name, and have left tables in the default folders.
pub(super) async fn ids(
    archiver: &Archiver,
    archive: &OpenArchive,
    topic: &str,
) -> Result<BTreeSet<TopicId>, StoreError> {
    let mut ids = BTreeSet::new();
    for kind in ["iceberg", "tables", "errors"] {
        let store = archive.store.clone();
        let prefix = format!("{kind}/{topic}/");
        ids.extend(
            archive
                .run(async move { ids_within(&*store, &prefix).await })
                .await?,
        );
    }
    ids.retain(|id| archiver.shard.image().topic_by_id(*id).is_none());
    Ok(ids)
}

/// The topic ids that name the folders under a prefix. Needs one request for each folder.
async fn ids_within(store: &dyn ObjectStore, prefix: &str) -> Result<Vec<TopicId>, StoreError> {
    let mut ids = Vec::new();
    let mut after = None;
    while let Some(object) = store.list(prefix, after.as_ref(), 1).await?.pop() {
        let folder = object.key.as_str()[prefix.len()..]
            .split('/')
            .next()
            .unwrap_or_default();
        ids.extend(TopicId::parse(folder));
        // Skip the rest of the folder: `0` is the character after the slash.
        after = Some(ObjectKey::new(&format!("{prefix}{folder}0")).unwrap_or(object.key));
    }
    Ok(ids)
}

/// The deleted topics that a request may mean.
pub(super) async fn candidates(
    archiver: &Rc<Archiver>,
    request: &ErasureRequest,
) -> Result<BTreeSet<TopicId>, ErasureError> {
    if archiver.place.is_none() || TopicName::new(&request.topic).is_err() {
        return Ok(BTreeSet::new());
    }
    let archive = archiver
        .await_opened()
        .await
        .ok_or(ErasureError::NoArchive)?;
    let known = ids(archiver, &archive, &request.topic).await?;
    let Some(named) = &request.deleted_id else {
        return Ok(known);
    };
    let Some(id) =
        TopicId::parse(named).filter(|id| archiver.shard.image().topic_by_id(*id).is_none())
    else {
        return Ok(BTreeSet::new());
    };
    let exists = known.contains(&id) || has_objects(&archive, layout::prefixes_of(id)).await?;
    Ok(exists.then_some(id).into_iter().collect())
}

pub(super) async fn take_step(
    archiver: &Rc<Archiver>,
    request: &ErasureRequest,
    selection: Selection,
) -> Result<Erasure, ErasureError> {
    let mut report = Erasure::default();
    if request.step == ErasureStep::Roll || !archiver.shard.is_controller() {
        return Ok(report);
    }
    let ids = Vec::from_iter(candidates(archiver, request).await?);
    let (&[id], Ok(topic)) = (&ids[..], TopicName::new(&request.topic)) else {
        return Err(ErasureError::Ambiguous(
            Vec::from_iter(ids.iter().map(TopicId::to_string)).join(", "),
        ));
    };
    let archive = archiver.opened().ok_or(ErasureError::NoArchive)?;
    let mut roots = places::roots_of(&archive, topic.clone(), id, TableSettings::default()).await?;
    let folder = klamm_lake::folder_of(&topic, id);
    let lake = match has_objects(&archive, folder.clone()).await? {
        true => Some(lake_of(archiver, &archive, &topic, id).await?),
        false => None,
    };
    roots.push(folder.clone());

    // The number of partitions is no longer known.
    let named = request
        .offsets
        .iter()
        .map(|(partition, _)| PartitionIndex(*partition));
    let mut matches: BTreeMap<_, _> = named
        .chain([FOREIGN_ROWS_PARTITION])
        .map(|partition| (partition, Matches::default()))
        .collect();
    let search = RowSearch::new(archive.store.clone(), id, &roots, lake, Arc::new(selection));
    let taking = async {
        let search = tables::search(&archive, search, request).await?;
        tables::finish_step(&archive, search, request, &mut matches, &mut report).await
    };
    match taking.await {
        Err(LakeError::Dropped) => return Err(ErasureError::TableDropped(folder)),
        taken => taken?,
    }
    report
        .partitions
        .extend(matches.iter().map(|(partition, found)| PartitionResult {
            partition: partition.0,
            partitions: Some(matches.len()),
            result: found.summary(),
        }));
    if has_objects(&archive, format!("manifest/{id}/")).await? {
        report.remains.push(format!(
            "the archive of the deleted topic was not searched: run `klamm undelete {topic}` and erase again, or wait \
             for klamm.archive.deleted.retention.ms"));
    }
    Ok(report)
}

/// The Iceberg tables, in the catalogue that the archive names for them.
async fn lake_of(
    archiver: &Archiver,
    archive: &OpenArchive,
    topic: &TopicName,
    id: TopicId,
) -> Result<Arc<Lake>, ErasureError> {
    let mut settings = TableSettings::default();
    let without_catalog = archiver.lake(archive, topic, id, &settings)?;
    settings.catalog = archive
        .run(async move { without_catalog.rows.noted_catalog().await })
        .await?
        .unwrap_or_default();
    Ok(archiver.lake(archive, topic, id, &settings)?)
}

async fn has_objects(archive: &OpenArchive, prefix: String) -> Result<bool, StoreError> {
    let store = archive.store.clone();
    let first = archive.run(async move { store.list(&prefix, None, 1).await });
    Ok(!first.await?.is_empty())
}
