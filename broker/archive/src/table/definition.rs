//! Creates the definition with which a query engine finds a topic's table.

use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use klamm_data_plane::opening;
use klamm_lake::Side;
use klamm_metadata::{TableSettings, TopicConfig};
use klamm_model::{PartitionIndex, Timestamp, TopicId, TopicName};
use klamm_storage::GroupId;
use klamm_table::{
    AthenaTable, Engine, IcebergDefinition, NoDefinition, TableConfig, TableDefinition,
};
use klamm_tiering::{ArchiveOwner, PartitionArchive};

use super::error::TableError;
use super::first_file::first_file;
use super::places::{self, TablePrefix};
use super::settings::{CatalogName, table_config};
use super::{columns, iceberg, occupied};
use crate::state::table_progress::table_end_offset;
use crate::state::{ArchivedPartition, Archiver, OpenArchive};
use crate::store::connecting::url_of;

/// Why there is no definition.
#[derive(Debug, thiserror::Error)]
pub enum DefinitionError {
    #[error("there is no topic {0}")]
    NoTopic(String),
    #[error(
        "the topic {0} has no table: set klamm.table.enable=true, and remote.storage.enable=true"
    )]
    NoTable(String),
    #[error("the topic {0} has no current table: set klamm.table.current.enable=true")]
    NoCurrentTable(String),
    #[error("the archive is unavailable at the moment")]
    NoArchive,
    #[error(transparent)]
    NoDefinition(#[from] NoDefinition),
    #[error(transparent)]
    Table(#[from] TableError),
}

impl DefinitionError {
    /// Whether the topic itself is the reason, so that waiting does not help.
    pub fn is_of_the_topic(&self) -> bool {
        matches!(
            self,
            Self::NoTopic(_) | Self::NoTable(_) | Self::NoCurrentTable(_) | Self::NoDefinition(_)
        )
    }
}

/// The definition that a user asks for.
#[derive(Clone, Debug)]
pub struct DefinitionRequest {
    /// The engine that has to understand it.
    pub engine: Engine,
    /// One of the topic's tables.
    pub side: Side,
    /// Whether to add a view of each key's latest row.
    pub has_latest: bool,
    /// The URL at which the user reaches this broker's catalogue.
    pub catalog_url: String,
}

/// Returns the SQL statements or the resource that define the table for an engine.
pub fn definition<'a>(
    archiver: &'a Rc<Archiver>,
    topic: &'a str,
    wanted: DefinitionRequest,
) -> LocalBoxFuture<'a, Result<String, DefinitionError>> {
    Box::pin(async move {
        let (name, topic_id, config) = find(archiver, topic)?;
        let DefinitionRequest {
            engine,
            side,
            has_latest,
            catalog_url,
        } = wanted;
        archiver.open_when_needed();
        let served = iceberg::served_tables(archiver);
        let (ddl, latest) = match served
            .into_iter()
            .find(|table| table.topic == name && table.side == side)
        {
            Some(served) => {
                let in_glue = match CatalogName::of(&config.table) {
                    Some(CatalogName::Glue { database }) if engine == Engine::Athena => {
                        let version = iceberg::load(archiver, &served).await?;
                        Some(AthenaTable {
                            database: database.to_owned(),
                            name: version.name().to_owned(),
                            view_columns: version.athena_view_columns(),
                        })
                    }
                    _ => None,
                };
                let table = IcebergDefinition {
                    catalog_url,
                    name: served.name,
                    in_glue,
                };
                (table.ddl(engine), table.latest(engine))
            }
            None if side == Side::Current => {
                return Err(DefinitionError::NoCurrentTable(topic.to_owned()));
            }
            None => {
                let archive = archiver.opened().ok_or(DefinitionError::NoArchive)?;
                // DuckDB cannot read a location without files.
                let empty_location = match engine {
                    Engine::DuckDb => EmptyLocation::Omit,
                    _ => EmptyLocation::Include,
                };
                let table = of_folders(
                    archiver,
                    &archive,
                    &name,
                    topic_id,
                    &config.table,
                    side,
                    empty_location,
                )
                .await?;
                (table.ddl(engine), table.latest(engine))
            }
        };
        Ok(match has_latest {
            true => format!("{}\n{}", ddl?.trim_end(), latest?),
            false => ddl?,
        })
    })
}

/// Whether a definition includes the current prefix while it has no files.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum EmptyLocation {
    Include,
    /// Leaves the prefix out, unless it is the only one.
    Omit,
}

/// The definition of a table that consists of its folders.
pub(super) async fn of_folders(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    name: &TopicName,
    topic_id: TopicId,
    settings: &TableSettings,
    side: Side,
    empty_location: EmptyLocation,
) -> Result<TableDefinition, TableError> {
    let archive_url = url_of(
        archiver
            .place
            .as_ref()
            .ok_or(TableError::ArchiveUnavailable)?,
    );
    let config = table_config(settings)?;
    occupied::check_files(archive, topic_id, &config).await?;
    let current = places::current(side, name, topic_id, &config);
    let mut places = places::earlier(archive, side, name, topic_id, &current).await?;
    let first = first_file(archive, &current, topic_id).await?;
    if first.is_some() || places.is_empty() || empty_location == EmptyLocation::Include {
        let backlog = backlog_since(archiver, archive, name, topic_id).await?;
        let place = TablePrefix {
            prefix: current,
            since: first.map_or(backlog, |first| first.min(backlog)),
        };
        places.insert(0, place);
    }
    let (newest, earlier) = places.split_first().expect("there is one at least");
    let config = TableConfig {
        prefix: Some(newest.prefix.clone()),
        errors_prefix: Some(newest.prefix.clone()),
        ..config
    };
    let mut definition = match side {
        Side::Errors => {
            TableDefinition::of_errors(name, topic_id, &archive_url, newest.since, &config)
        }
        Side::Rows | Side::Current => {
            let schema = columns::newest(archive, topic_id).await?;
            let schema = columns::as_planned(archiver, settings, &schema);
            TableDefinition::of_rows(name, topic_id, &archive_url, newest.since, &config, &schema)
        }
    };
    for place in earlier {
        definition = definition.and_in(&archive_url, &place.prefix, place.since);
    }
    Ok(definition)
}

fn find(
    archiver: &Archiver,
    topic: &str,
) -> Result<(TopicName, TopicId, Rc<TopicConfig>), DefinitionError> {
    let image = archiver.shard.image();
    let found = image.topics().find(|known| known.name.as_str() == topic);
    let found = found.ok_or_else(|| DefinitionError::NoTopic(topic.to_owned()))?;
    let config = opening::topic_config(&archiver.shard.config(), &image, topic);
    match config.table.is_enabled {
        true => Ok((found.name.clone(), found.id, config)),
        false => Err(DefinitionError::NoTable(topic.to_owned())),
    }
}

/// The earliest timestamp among the records that still have to become rows, or now if that is
/// earlier. Rows of records that are no longer on the disk are stored under the time of these
/// records.
async fn backlog_since(
    archiver: &Archiver,
    archive: &OpenArchive,
    topic: &TopicName,
    topic_id: TopicId,
) -> Result<Timestamp, TableError> {
    let now = archiver.shard.clock.wall();
    let image = archiver.shard.image();
    let count = image
        .topic_by_id(topic_id)
        .map_or(0, |topic| topic.partitions.len());
    let hosted = archiver.shard.partitions();
    let mut earliest = now;
    for index in (0..).map(PartitionIndex).take(count) {
        let group = GroupId {
            topic_id,
            partition: index,
        };
        let found = match hosted.iter().find(|partition| partition.group() == group) {
            Some(partition) => backlog_of(archive, &archiver.partition(partition)).await?,
            None => archived_since(archive, topic, group).await?,
        };
        earliest = found.map_or(earliest, |found| found.min(earliest));
    }
    Ok(earliest.max(Timestamp(0)))
}

/// The earliest timestamp in the backlog of a partition that has a replica here; `None` if all of
/// its backlog is still on the disk.
async fn backlog_of(
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
) -> Result<Option<Timestamp>, TableError> {
    let (end, archived, log_start) = {
        let driver = partition.driver();
        let archived = driver.archive().map(|state| state.end());
        (
            table_end_offset(&driver),
            archived,
            driver.log_start_offset(),
        )
    };
    let Some(archived) = archived.filter(|_| end < log_start) else {
        return Ok(None);
    };
    let objects = partition.archived_objects(archive, archived).await?;
    let found = archive.run(async move { objects.earliest_time(end).await });
    Ok(found.await?)
}

/// The earliest timestamp in the archive of a partition without a replica here. It covers the whole
/// archive, because only the partition's replicas know where its table ends.
async fn archived_since(
    archive: &OpenArchive,
    topic: &TopicName,
    group: GroupId,
) -> Result<Option<Timestamp>, TableError> {
    let owner = ArchiveOwner {
        cluster_id: archive.founder.clone(),
        topic: topic.clone(),
        group,
    };
    let store = archive.store.clone();
    let found = archive.run(async move {
        let Some(survivor) = PartitionArchive::survivor(&*store, &owner).await? else {
            return Ok(None);
        };
        let objects = PartitionArchive::load(store, owner, survivor.range.clone()).await?;
        objects.earliest_time(survivor.range.start).await
    });
    Ok(found.await?)
}
