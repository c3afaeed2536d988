//! The work that a topic's table needs as a whole. The leader of partition 0 does it.
//!
//! For an Iceberg table, that is updating its current table, removing expired rows, merging files and deleting unused ones. For a table in folders, it is keeping the
//! definition in Glue up to date.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use klamm_data_plane::partition::Partition;
use klamm_lake::{Catalog, CurrentSettings, MaintenanceSettings, Side, TableMaintenance};
use klamm_model::PartitionIndex;

use super::definition::{self, EmptyLocation};
use super::error::TableError;
use super::settings::table_config;
use super::{columns, places};
use crate::state::table_progress::has_table;
use crate::state::table_state::{CurrentState, GlueDefinition, LakeMaintenance, LastRound};
use crate::state::task_runner::start_task;
use crate::state::task_status::TaskStatus;
use crate::state::{ArchivedPartition, Archiver, OpenArchive};
use crate::store::opening::confirm_location;

/// The pause between two rounds is the table's flush interval, within these limits. A current table has the shortest.
const PAUSE_MIN: Duration = Duration::from_secs(5);
const PAUSE_MAX: Duration = Duration::from_secs(300);
/// How often a definition in Glue is checked although nothing has changed. Someone may have dropped it.
const REDEFINITION_INTERVAL: Duration = Duration::from_secs(3600);

fn maintenance_task(partition: &ArchivedPartition) -> &TaskStatus {
    &partition.local().maintenance
}

/// Starts a round of maintenance if one is due. The partition has to be led here.
pub(crate) fn start_when_due(
    archiver: &Rc<Archiver>,
    archive: &Rc<OpenArchive>,
    partition: &Rc<ArchivedPartition>,
) {
    let config = partition.config();
    let now = archiver.shard.clock.now();
    let settings = &config.table;
    let has_work = settings.is_iceberg || !settings.catalog.is_empty();
    if !has_work || !has_table(partition) || partition.id().partition != PartitionIndex(0) {
        return release_state(archiver, partition);
    }
    let state = &partition.local().lake.maintenance;
    if state
        .last_round
        .borrow_mut()
        .take_if(|last| last.settings != *settings)
        .is_some()
    {
        state.defined.take();
    }
    let pause = match settings.has_current {
        true => PAUSE_MIN,
        false => Duration::from_millis(settings.flush_ms).clamp(PAUSE_MIN, PAUSE_MAX),
    };
    let mut current = partition.local().lake.current.borrow_mut();
    let known = current.take().unwrap_or(CurrentState {
        status: None,
        complete_at: now,
    });
    *current = settings.has_current.then_some(known);
    let is_due = state
        .last_round
        .borrow()
        .as_ref()
        .is_none_or(|last| now.since(last.began) >= pause);
    if is_due {
        start_task(archiver, archive, partition, maintenance_task, run_round);
    }
}

/// Frees the memory of a replica that does not maintain the table.
pub(crate) fn release_state(archiver: &Archiver, partition: &Rc<Partition>) {
    if partition.id().partition == PartitionIndex(0) {
        let partition = archiver.partition(partition);
        partition.local().lake.maintenance.lake.take();
        partition.local().lake.files.take();
        partition.local().lake.current.take();
        maintenance_task(&partition).forget_failure();
    }
}

async fn run_round(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
) -> Result<(), TableError> {
    let config = partition.config();
    let began = archiver.shard.clock.now();
    confirm_location(archiver, archive).await?;
    match config.table.is_iceberg {
        true => maintain_lake(archiver, archive, partition).await?,
        false => define_in_glue(archiver, archive, partition).await?,
    }
    // Report a partition field that names no column. Rows are still written without that field. The check of the
    // settings cannot do this, because it does not know the columns that come from a registry.
    if config.table.has_own_partitioning() {
        let schema = columns::newest(archive, partition.topic_id()).await?;
        table_config(&config.table)?.check_partitioning(Some(&schema))?;
    }
    let state = &partition.local().lake.maintenance;
    state.last_round.replace(Some(LastRound {
        began,
        settings: config.table.clone(),
    }));
    Ok(())
}

/// Runs rounds until none has more to do.
async fn maintain_lake(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
) -> Result<(), TableError> {
    let state = &partition.local().lake;
    let counters = archiver.shard.counters();
    while partition.driver().is_leader() && !partition.is_deleted() && has_table(partition) {
        let lake = archiver.lake_of(archive, partition)?;
        let config = partition.config();
        let rules = table_config(&config.table)?.current;
        let LakeMaintenance {
            mut maintenance,
            roots,
        } = match state.maintenance.lake.take() {
            Some(known) => known,
            None => LakeMaintenance {
                maintenance: TableMaintenance::default(),
                roots: places::all_roots(archive, partition).await?,
            },
        };
        let affordable = archiver.memory().merged_file_bytes() as u64;
        let merge_bytes = config.table.merge_bytes.min(affordable);
        let settings = MaintenanceSettings {
            file_bytes: config.table.merges.then_some(merge_bytes),
            retention: config.table.retention_ms.map(Duration::from_millis),
            current: rules.map(|rules| CurrentSettings {
                rules,
                file_bytes: merge_bytes,
                key_bytes: archiver.memory().current_key_bytes(),
            }),
            delete_delay: archiver.shard.config().archive.delete_delay,
            earlier_roots: roots.clone(),
            merge_permits: archiver.lakes.merge_permits.clone(),
        };
        let began = archiver.shard.clock.now();
        let round =
            archive.run(async move { (maintenance.run(&lake, &settings).await, maintenance) });
        let (report, maintenance) = round.await;
        state
            .maintenance
            .lake
            .replace(Some(LakeMaintenance { maintenance, roots }));
        let report = report?;
        state.files.set(Some(report.live_files));
        if let (Some(current), Some(status)) = (&mut *state.current.borrow_mut(), report.current) {
            if status.is_caught_up {
                current.complete_at = began;
            }
            current.status = Some(status);
        }
        counters.table_merged_files.add(report.merged_files);
        counters.table_merged_bytes.add(report.merged_bytes);
        counters.table_deleted_files.add(report.deleted_files);
        if !report.has_more {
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
    let defined = &partition.local().lake.maintenance.defined;
    let now = archiver.shard.clock.now();
    let topic = &partition.id().topic;
    let topic_id = partition.topic_id();
    let config = partition.config();
    let version = columns::newest(archive, topic_id).await?.version();
    let is_known = defined.get().is_some_and(|last| {
        last.columns_version == version && now.since(last.at) < REDEFINITION_INTERVAL
    });
    let Catalog::Glue(glue) = archiver.catalog(&config.table)? else {
        return Ok(());
    };
    if is_known {
        return Ok(());
    }
    let glue = Arc::new(glue);
    for side in Side::OF_RECORDS {
        let table = definition::of_folders(
            archiver,
            archive,
            topic,
            topic_id,
            &config.table,
            side,
            EmptyLocation::Include,
        );
        let glue = glue.clone();
        let input = table.await?.glue_input()?;
        archive
            .run(async move { glue.define(topic_id, input).await })
            .await?;
    }
    defined.set(Some(GlueDefinition {
        at: now,
        columns_version: version,
    }));
    Ok(())
}
