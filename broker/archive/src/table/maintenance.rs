//! The work that a table needs once, and not for each partition. The leader of partition 0 does it.
//!
//! It merges the files of an Iceberg table and deletes unused ones, or keeps the definition of a table in
//! folders up to date in Glue.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use klamm_data_plane::partition::Partition;
use klamm_lake::{Catalog, MaintenanceSettings, Side, TableMaintenance};
use klamm_metadata::TableSettings;
use klamm_model::{Instant, PartitionIndex};

use super::{TableError, columns, definition, is_wanted, places, table_config};
use crate::local_state::ArchivedPartition;
use crate::task_status::{TaskStatus, start_task};
use crate::{Archiver, OpenArchive, location};

/// The shortest and the longest pause between two rounds, which is the table's flush interval otherwise.
const PAUSES: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(300));
/// How often a definition in Glue is checked although nothing has changed. Someone may have dropped it.
const REDEFINITION_INTERVAL: Duration = Duration::from_secs(3600);

/// The keeper's state between rounds.
#[derive(Default)]
pub(super) struct MaintenanceState {
    /// The time of the last successful round, and the settings that it had.
    last: RefCell<Option<(Instant, TableSettings)>>,
    /// The time of the last definition in Glue, and its version of the columns.
    defined: Cell<Option<(Instant, u32)>>,
    /// `None` during a round, and before the first.
    lake: RefCell<Option<(TableMaintenance, Vec<String>)>>,
}

fn maintenance_task(partition: &ArchivedPartition) -> &TaskStatus {
    &partition.local().maintenance
}

/// Starts a round if a partition that is led here is its table's keeper, and it is time.
pub(crate) fn start_when_due(
    archiver: &Rc<Archiver>,
    archive: &Rc<OpenArchive>,
    partition: &Rc<ArchivedPartition>,
) {
    let (config, now) = (partition.config(), archiver.shard.clock.now());
    let settings = &config.table;
    let has_work = settings.is_iceberg || !settings.catalog.is_empty();
    if !has_work || !is_wanted(partition) || partition.id().partition != PartitionIndex(0) {
        return release_state(archiver, partition);
    }
    let state = &partition.local().lake.maintenance;
    if state
        .last
        .borrow_mut()
        .take_if(|(_, before)| before != settings)
        .is_some()
    {
        state.defined.take();
    }
    let pause = Duration::from_millis(settings.flush_ms).clamp(PAUSES.0, PAUSES.1);
    let is_due = state
        .last
        .borrow()
        .as_ref()
        .is_none_or(|(at, _)| now.since(*at) >= pause);
    if is_due {
        start_task(archiver, archive, partition, maintenance_task, run_round);
    }
}

/// Frees the memory of a replica that is not the keeper.
pub(crate) fn release_state(archiver: &Archiver, partition: &Rc<Partition>) {
    if partition.id().partition == PartitionIndex(0) {
        let partition = archiver.partition(partition);
        partition.local().lake.maintenance.lake.take();
        partition.local().lake.files.take();
        maintenance_task(&partition).forget_failure();
    }
}

async fn run_round(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
) -> Result<(), TableError> {
    let (config, began) = (partition.config(), archiver.shard.clock.now());
    location::confirm(archiver, archive).await?;
    match config.table.is_iceberg {
        true => maintain_lake(archiver, archive, partition).await?,
        false => define_in_glue(archiver, archive, partition).await?,
    }
    // Columns from a registry are unknown when the settings are checked. Rows do without a field that is missing.
    if config.table.has_own_partitioning() {
        let schema = columns::newest(archive, partition.topic_id()).await?;
        table_config(&config.table)?.check_partitioning(Some(&schema))?;
    }
    let state = &partition.local().lake.maintenance;
    state.last.replace(Some((began, config.table.clone())));
    Ok(())
}

/// Merges files until there are no more to merge.
async fn maintain_lake(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
) -> Result<(), TableError> {
    let (state, counters) = (&partition.local().lake, archiver.shard.counters());
    while partition.driver().is_leader() && !partition.is_deleted() && is_wanted(partition) {
        let (lake, config) = (archiver.lake_of(archive, partition)?, partition.config());
        let (mut maintenance, roots) = match state.maintenance.lake.take() {
            Some(known) => known,
            None => (
                TableMaintenance::default(),
                places::all_roots(archive, partition).await?,
            ),
        };
        let affordable = archiver.memory().merged_file_bytes() as u64;
        let merge_bytes = config.table.merge_bytes.min(affordable);
        let settings = MaintenanceSettings {
            file_bytes: config.table.merges.then_some(merge_bytes),
            delete_delay: archiver.shard.config().archive.delete_delay,
            earlier_roots: roots.clone(),
            merge_permits: archiver.lakes.merge_permits.clone(),
        };
        let round =
            archive.run(async move { (maintenance.run(&lake, &settings).await, maintenance) });
        let (report, maintenance) = round.await;
        state.maintenance.lake.replace(Some((maintenance, roots)));
        let report = report?;
        state.files.set(Some(report.live_files));
        counters.table_merged_files.add(report.merged_files);
        counters.table_merged_bytes.add(report.merged_bytes);
        counters.table_deleted_files.add(report.deleted_files);
        if report.merged_files == 0 {
            return report.damage.map_or(Ok(()), |damage| Err(damage.into()));
        }
    }
    Ok(())
}

/// Defines both tables in Glue, unless their settings and columns are the same as last time.
async fn define_in_glue(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
) -> Result<(), TableError> {
    let (defined, now) = (
        &partition.local().lake.maintenance.defined,
        archiver.shard.clock.now(),
    );
    let (topic, topic_id, config) = (
        &partition.id().topic,
        partition.topic_id(),
        partition.config(),
    );
    let version = columns::newest(archive, topic_id).await?.version();
    let is_known = defined
        .get()
        .is_some_and(|(at, known)| known == version && now.since(at) < REDEFINITION_INTERVAL);
    let (Catalog::Glue(glue), false) = (archiver.catalog(&config.table)?, is_known) else {
        return Ok(());
    };
    let glue = Arc::new(glue);
    for side in Side::ALL {
        let table = definition::of_folders(
            archiver,
            archive,
            (topic, topic_id),
            &config.table,
            side,
            false,
        );
        let (glue, input) = (glue.clone(), table.await?.glue_input()?);
        archive
            .run(async move { glue.define(topic_id, input).await })
            .await?;
    }
    defined.set(Some((now, version)));
    Ok(())
}
