//! Verifies a topic's archive: everything that the groups have agreed on must exist and be intact.
//!
//! Every batch is read from the store, and its checksum is checked. For a table, every file is
//! read, and each offset must be accounted for exactly once.

mod error;
mod objects;
mod rows;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use klamm_admin_api::check::LastVerification;
use klamm_admin_api::job::Verification;
use klamm_admin_api::to_json;
use klamm_data_plane::partition::Partition;
use klamm_data_plane::shard::Shard;
use klamm_data_plane::shard::confirmation::{confirm_leadership, confirm_metadata};
use klamm_model::{LeaderEpoch, Offset, PartitionIndex, TopicId};
use klamm_storage::GroupId;
use klamm_tiering::{ArchiveReader, ArchiveReaderConfig, ChunkCacheConfig, ReadAheadLimits};
use serde_json::Value;

use self::error::VerificationError;
use self::objects::{load_objects, read_all};
use self::rows::{PartitionTable, TableFiles, verify_table};
use crate::state::archiver::{led_partitions, report_on_led};
use crate::state::job::{self, JobStartError};
use crate::state::table_progress::{has_table, table_end_offset};
use crate::state::{ArchivedPartition, Archiver, OpenArchive};
use crate::table::iceberg::verifying;
use crate::table::{self, TableError};

/// Maximum number of problems that the report lists for each partition.
const DAMAGES_MAX: usize = 100;

/// How often a topic is read while its archive keeps changing.
const PASSES_MAX: usize = 3;

/// Temporary directory in the first log directory.
pub(crate) const DIRECTORY: &str = "archive-verification";

/// Starts to verify the partitions of a topic that are led here. Fails if a verification is
/// running.
pub fn begin(archiver: &Rc<Archiver>, topic: String) -> Result<Value, JobStartError> {
    archiver.open_when_needed();
    job::begin(
        archiver,
        |archiver| &archiver.verification,
        verify(archiver.clone(), topic),
    )
}

async fn verify(archiver: Rc<Archiver>, topic: String) -> Result<Value, VerificationError> {
    let topic_id = archiver.shard.image().topic(&topic).map(|topic| topic.id);
    let is_only_local = |partition: Rc<ArchivedPartition>| {
        !partition.config().remote.is_enabled && partition.driver().archive().is_none()
    };
    let only_local: Vec<_> = led_partitions(&archiver, &topic)
        .map(is_only_local)
        .collect();
    if !only_local.is_empty() && !only_local.contains(&false) {
        return Err(VerificationError::NotArchived(topic));
    }
    let archive = archiver
        .await_opened()
        .await
        .ok_or(VerificationError::NoArchive)?;
    let reader = Arc::new(reader(&archiver, &archive));
    let states = || {
        Vec::from_iter(
            led_partitions(&archiver, &topic).map(|partition| partition.driver().archive()),
        )
    };
    let mut earlier_damages = Vec::new();
    // Retention, compaction and erasures remove objects during a pass, which looks like damage. Real damage is the same in
    // the next pass.
    for _ in 0..PASSES_MAX {
        let states_before = states();
        let rows = verify_partitions(&archiver, &archive, &reader, &topic).await?;
        let damages = Vec::from_iter(rows.iter().flat_map(|(_, row)| row.damages.clone()));
        let is_confirmed = damages
            .iter()
            .any(|damage| earlier_damages.contains(damage));
        if damages.is_empty() || is_confirmed || states() == states_before {
            remember(&archiver, topic_id, &rows);
            return Ok(to_json(&report_on_led(&archiver, &topic, rows)));
        }
        tracing::debug!(
            topic,
            "a verification is repeated, because the archive has changed meanwhile"
        );
        earlier_damages = damages;
    }
    Err(VerificationError::KeepsChanging(
        earlier_damages.swap_remove(0),
    ))
}

/// Keeps the results, and forgets those of deleted topics.
fn remember(
    archiver: &Archiver,
    topic_id: Option<TopicId>,
    rows: &[(PartitionIndex, Verification)],
) {
    let Some(topic_id) = topic_id else {
        return;
    };
    let mut verifications = archiver.last_verifications.borrow_mut();
    for &(partition, ref result) in rows {
        let verification = LastVerification {
            topic_id: topic_id.to_string(),
            partition: partition.0,
            at: archiver.shard.clock.wall().millis(),
            is_intact: result.damages.is_empty(),
        };
        verifications.insert(
            GroupId {
                topic_id,
                partition,
            },
            verification,
        );
    }
    let image = archiver.shard.image();
    verifications.retain(|group, _| image.topic_by_id(group.topic_id).is_some());
}

/// One pass over the partitions of a topic that are led here.
async fn verify_partitions(
    archiver: &Archiver,
    archive: &OpenArchive,
    reader: &Arc<ArchiveReader>,
    topic: &str,
) -> Result<Vec<(PartitionIndex, Verification)>, VerificationError> {
    let mut tables = tables(archiver, archive, topic).await?;
    let mut rows = Vec::new();
    for partition in led_partitions(archiver, topic) {
        let table = tables.remove(&partition.id().partition);
        let epoch = partition.driver().leader_epoch();
        let result = verify_partition(archive, reader, &partition, table).await?;
        if !result.damages.is_empty() {
            confirm_view(&archiver.shard, &partition, epoch).await?;
        }
        rows.push((partition.id().partition, result));
    }
    Ok(rows)
}

/// Checks that nobody else may have changed the partition's archive, which would look like damage.
async fn confirm_view(
    shard: &Shard,
    partition: &Partition,
    epoch: LeaderEpoch,
) -> Result<(), VerificationError> {
    if !confirm_leadership(shard, partition, epoch).await {
        return Err(VerificationError::NotLeader(partition.id().to_string()));
    }
    // A broker that is cut off still leads its only replica of a topic that was deleted, and perhaps erased.
    let topic_id = partition.group().topic_id;
    if !confirm_metadata(shard).await || shard.image().topic_by_id(topic_id).is_none() {
        tracing::debug!("a verification reports no damage of a topic that may be deleted");
        return Err(VerificationError::MayBeDeleted(partition.id().to_string()));
    }
    Ok(())
}

/// Lists or reads the table's files for each partition that is led here.
async fn tables(
    archiver: &Archiver,
    archive: &OpenArchive,
    topic: &str,
) -> Result<BTreeMap<PartitionIndex, PartitionTable>, VerificationError> {
    let partitions = led_partitions(archiver, topic).filter(|partition| has_table(partition));
    // Take the table ends before listing the files: every file up to a table end then exists when
    // it is listed.
    let ends = partitions.map(|partition| {
        let end = table_end_offset(&partition.driver());
        (partition, end)
    });
    let ends: Vec<_> = ends.collect();
    let first = ends.first().map(|(partition, _)| partition);
    let mut plans = BTreeMap::new();
    let mut listed = BTreeMap::new();
    match first.filter(|first| first.config().table.is_iceberg) {
        Some(first) => {
            let lake = archiver.lake_of(archive, first)?;
            let partitions = ends
                .iter()
                .map(|(partition, _)| partition.id().partition)
                .collect();
            let has_current = first.config().table.has_current;
            let read =
                archive.run(async move { verifying::read(&lake, partitions, has_current).await });
            listed = read.await.map_err(TableError::from)?;
        }
        None => plans = table::plans_of(archive, first).await?,
    }
    let mut tables = BTreeMap::new();
    for (partition, mut end) in ends {
        let index = partition.id().partition;
        let files = match listed.remove(&index) {
            // Its leader has yet to list the files from folders, or to make rows again. Nothing is missing for good.
            Some(rows) if rows.end < end && end > partition.driver().earliest_offset() => {
                if !archiver.shard.config().archive.is_drill() {
                    return Err(VerificationError::TableBehind(partition.id().to_string()));
                }
                // Nobody does that in a drill.
                end = rows.end;
                TableFiles::Iceberg(rows)
            }
            Some(rows) => TableFiles::Iceberg(rows),
            None => TableFiles::Folders(plans.remove(&index).unwrap_or_default()),
        };
        tables.insert(index, PartitionTable { end, files });
    }
    Ok(tables)
}

/// Reads without a cache, because the content of the store is what counts.
fn reader(archiver: &Archiver, archive: &OpenArchive) -> ArchiveReader {
    let config = ArchiveReaderConfig {
        cache: ChunkCacheConfig {
            directory: archiver.shard.config().identity.log_dirs[0].join(DIRECTORY),
            bytes_max: 0,
            chunk_bytes: ChunkCacheConfig::CHUNK_BYTES,
            fetches_max: archiver.memory().archive_downloads(),
        },
        index_bytes_max: 0,
        read_ahead: ReadAheadLimits {
            bytes_min: 0,
            bytes_max: 0,
        },
    };
    ArchiveReader::open(archive.store.clone(), &config, archive.runtime.clone())
}

async fn verify_partition(
    archive: &OpenArchive,
    reader: &Arc<ArchiveReader>,
    partition: &Rc<ArchivedPartition>,
    table: Option<PartitionTable>,
) -> Result<Verification, VerificationError> {
    let state = partition.driver().archive();
    let range = state.map_or(Offset::ZERO..Offset::ZERO, |state| {
        state.start()..state.end()
    });
    let mut found = load_objects(archive, partition, range.clone()).await?;
    let store = archive.store.clone();
    let object_reader = reader.clone();
    let read = archive.run(async move {
        for objects in found.pieces.clone() {
            read_all(&*store, &object_reader, &objects, &mut found).await?;
        }
        Ok::<_, VerificationError>(found)
    });
    let mut found = read.await?;
    let mut audit = None;
    if let Some(table) = table {
        let store = archive.store.clone();
        let reader = reader.clone();
        let group = partition.group();
        let verified = archive.run(async move {
            let table = verify_table(&*store, &reader, group, table, range.start, &found).await;
            (found, table)
        });
        let (objects, table) = verified.await;
        let table = table?;
        found = objects;
        audit = Some(table.audit);
        found.damages.extend(table.damages);
    }
    found.damages.truncate(DAMAGES_MAX);
    Ok(Verification {
        topic: partition.id().topic.to_string(),
        start: range.start.get(),
        end: range.end.get(),
        bytes: found.bytes,
        table: audit,
        damages: found.damages,
    })
}
