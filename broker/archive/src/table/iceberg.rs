//! Lists the files of plans in a topic's Iceberg tables.
//!
//! The partition's group agrees on offsets, and the table records the files. A leader carries out a plan only while
//! it knows that the table ends where the plan begins, and only once. After a failure or an election it first has
//! to [synchronize](synchronizing) the two.

pub mod committer;
mod leaders;
pub mod rebuilding;
pub(super) mod rounds;
mod served;
pub(super) mod synchronizing;
pub(crate) mod verifying;

use std::rc::Rc;
use std::sync::Arc;

use futures_util::future::LocalBoxFuture;
use klamm_data_plane::clock::Clock;
use klamm_data_plane::entropy;
use klamm_lake::{Catalog, Glue, Host, Lake, LakeConfig, LakeError, NewFile, Progress, Rest};
use klamm_metadata::TableSettings;
use klamm_model::{Offset, Timestamp, TopicId, TopicName};
use klamm_settings::ArchivePlace;
use klamm_table::TableFile;
use klamm_tiering::ObjectName;

use self::committer::PeerLink;
pub use self::served::{
    ServedTable, load, possible_tables, register, register_if_copied, served_tables,
};
use super::error::TableError;
use super::settings::CatalogName;
use crate::state::table_progress::{has_table, table_end_offset};
use crate::state::table_state::Position;
use crate::state::{ArchivedPartition, Archiver, OpenArchive};
use crate::store::connecting::url_of;

/// The files of a plan, ready to be listed once they exist.
pub(super) struct PendingCommit {
    from: Position,
    files: Vec<NewFile>,
}

impl Archiver {
    /// The Iceberg tables of a topic.
    pub(crate) fn lake(
        &self,
        archive: &OpenArchive,
        topic: &TopicName,
        topic_id: TopicId,
        settings: &TableSettings,
    ) -> Result<Arc<Lake>, TableError> {
        if let Some(known) = self.lakes.known(topic_id, settings) {
            return Ok(known);
        }
        let lake = Arc::new(Lake::new(LakeConfig {
            store: archive.store.clone(),
            archive: match self.place.as_ref().ok_or(TableError::ArchiveUnavailable)? {
                place @ ArchivePlace::Directory(_) => {
                    format!("file://{}", url_of(place))
                }
                place @ ArchivePlace::Bucket(_) => url_of(place),
            },
            topic: topic.clone(),
            topic_id,
            catalog: self.catalog(settings)?,
            has_partition_fields: !settings.partition_by.is_empty(),
            host: Arc::new(BrokerHost(self.shard.clock)),
            committer: Some(Arc::new(PeerLink::start(self.shard.clone(), topic_id))),
        }));
        self.lakes.insert(topic_id, settings, &lake);
        Ok(lake)
    }

    pub(crate) fn lake_of(
        &self,
        archive: &OpenArchive,
        partition: &ArchivedPartition,
    ) -> Result<Arc<Lake>, TableError> {
        self.lake(
            archive,
            &partition.id().topic,
            partition.topic_id(),
            &partition.config().table,
        )
    }

    pub(super) fn catalog(&self, settings: &TableSettings) -> Result<Catalog, TableError> {
        let config = &self.shard.config().archive;
        let connect = || (self.lakes.connect)(config, self.shard.clock);
        let client = || self.lakes.client.get_or_init(connect).clone();
        Ok(
            match CatalogName::of(settings).ok_or(TableError::NoCatalog)? {
                CatalogName::None => Catalog::Store,
                CatalogName::Glue { database } => Catalog::Glue(Glue::new(
                    client(),
                    config.catalogs.glue_endpoint.clone(),
                    database,
                )),
                CatalogName::Rest { namespace } => {
                    let rest = config.catalogs.rest.clone().ok_or(TableError::NoCatalog)?;
                    Catalog::Rest(Rest::new(client(), rest, namespace))
                }
            },
        )
    }
}

/// Removes the rows of partitions that the topic does not have.
///
/// # Errors
/// The archive or the catalogue fails.
pub fn remove_unknown_partitions<'a>(
    archiver: &'a Rc<Archiver>,
    topic: &'a TopicName,
    topic_id: TopicId,
    settings: &'a TableSettings,
) -> LocalBoxFuture<'a, Result<(), TableError>> {
    Box::pin(async move {
        let archive = archiver
            .await_opened()
            .await
            .ok_or(TableError::ArchiveUnavailable)?;
        let lake = archiver.lake(&archive, topic, topic_id, settings)?;
        let queried_lake = lake.clone();
        let version = archive
            .run(async move { queried_lake.rows.current().await })
            .await?;
        // The count is read after the table, so a partition that has just been added keeps its rows.
        let image = archiver.shard.image();
        let count = image
            .topic_by_id(topic_id)
            .map_or(usize::MAX, |topic| topic.partitions.len());
        let removing = async move {
            for (partition, listed) in version.all_progress() {
                if (partition.0.unsigned_abs() as usize) < count || listed.end == Offset::ZERO {
                    continue;
                }
                let empty = Progress {
                    end: Offset::ZERO,
                    ..listed
                };
                if !lake.reset(partition, Some(listed), empty).await? {
                    return Err(LakeError::Contended);
                }
            }
            Ok(())
        };
        Ok(archive.run(removing).await?)
    })
}

/// Whether a partition that is led here has an Iceberg table, and does not know its position there.
pub(super) fn needs_synchronization(archiver: &Archiver, partition: &ArchivedPartition) -> bool {
    let config = partition.config();
    if !config.table.is_iceberg || !has_table(partition) {
        return false;
    }
    let driver = partition.driver();
    let lake = archiver.lakes.known(partition.topic_id(), &config.table);
    let state = &partition.local().lake;
    let is_current = |position: &Position| {
        position.epoch == driver.leader_epoch()
            && state.keys.get().is_setting_text == config.table.has_text_keys
            && position.progress.end == table_end_offset(&driver)
            && lake.is_some_and(|lake| Arc::ptr_eq(&lake, &position.lake))
    };
    !state.position.borrow().as_ref().is_some_and(is_current)
}

impl PendingCommit {
    /// Call this before the first file of a plan is written. `None` if the plan must not be carried out.
    pub(super) fn begin<'a>(
        archiver: &Archiver,
        partition: &ArchivedPartition,
        plan: ObjectName,
        files: impl Iterator<Item = &'a TableFile>,
    ) -> Result<Option<Self>, TableError> {
        let is_synchronized = !needs_synchronization(archiver, partition);
        // The position is taken, and only a complete success puts it back. So after any failure the leader has to
        // read the table, which shows whether the commit has taken effect.
        let from = partition.local().lake.position.take().filter(|from| {
            is_synchronized && from.progress.end == plan.base() && from.progress.plan < plan.plan()
        });
        let files = files.map(|file| NewFile::of(file.key.clone(), &file.content));
        let files = files.collect::<Result<_, _>>()?;
        Ok(from.map(|from| Self { from, files }))
    }

    /// Commits the files, and then awaits `completion`, by which the group agrees that the plan is complete.
    /// Returns whether both have succeeded.
    pub(super) async fn run(
        self,
        archive: &OpenArchive,
        partition: &Rc<ArchivedPartition>,
        plan: ObjectName,
        completion: impl Future<Output = bool>,
    ) -> Result<bool, TableError> {
        let Self { from, files } = self;
        let lake = from.lake.clone();
        let index = partition.id().partition;
        let progress = from.progress;
        let listed = archive.run(async move { lake.list_plan(index, progress, plan, files).await });
        let is_complete = listed.await? && completion.await;
        let progress = Progress::after(plan);
        partition
            .local()
            .lake
            .position
            .replace(is_complete.then_some(Position { progress, ..from }));
        Ok(is_complete)
    }
}

struct BrokerHost(Clock);

impl Host for BrokerHost {
    fn now(&self) -> Timestamp {
        self.0.wall()
    }

    fn random(&self) -> u128 {
        u128::from_le_bytes(entropy::random_bytes())
    }
}
