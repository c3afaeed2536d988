//! Writes an archived topic's records as a table: Parquet files for query engines.
//!
//! As with the archive, the group first agrees on the content of the next files, which determines
//! their keys and bytes ([`files`]). Records that are no longer on the disk are read from the
//! archive ([`records`]), so a table that is enabled late also contains older records. All
//! partitions of a topic share the columns for typed values ([`columns`]).
//!
//! The files of an [`iceberg`] table are also committed there before a plan is complete. [`maintenance`] merges
//! them, and registers tables in catalogues.

mod columns;
pub mod counts;
pub mod cut_plans;
mod definition;
pub(crate) mod earlier;
mod files;
mod first_file;
pub mod iceberg;
pub(crate) mod maintenance;
mod occupied;
pub mod orphans;
pub(crate) mod places;
mod plans;
pub mod proposing;
mod records;
pub mod redriving;
mod settings;

use std::rc::Rc;
use std::time::Duration;

use klamm_data_plane::partition::Partition;
use klamm_lake::LakeError;
use klamm_model::archive::{ArchiveState, TablePart};
use klamm_model::{Instant, Offset};
use klamm_partition::PartitionDriver;
use klamm_protocol::ErrorCode;
use klamm_storage::{ExportError, ReadError};
use klamm_table::{
    Audit, InvalidJsonSchema, InvalidPartitioning, InvalidPrefix, InvalidTableSchema, NoDefinition,
    TableCounts,
};
use klamm_tiering::{ObjectKey, StoreError};
use tokio::sync::SemaphorePermit;

pub use self::definition::{DefinitionRequest, definition};
pub(super) use self::files::aborted;
use self::files::{PlanOutput, WrittenPlan};
use self::iceberg::rounds;
pub use self::places::record as record_prefixes;
pub(super) use self::plans::plans_of;
pub use self::plans::{Plans, plans};
pub(super) use self::records::batches;
pub use self::settings::TABLE_CHECKS;
use self::settings::table_config;
use crate::agreement::{agree, wait_until_settled};
use crate::local_state::ArchivedPartition;
use crate::opening::OpenError;
pub use crate::registry::Registry;
use crate::registry::RegistryError;
use crate::table_state::OwnPlan;
use crate::task_runner::start_task;
use crate::task_status::TaskStatus;
use crate::{Archiver, OpenArchive, location};

/// Largest file of a table.
pub(super) const FILE_BYTES_MAX: u64 = 4 << 30;

/// Why a table's files were not written. Every failure is retried.
#[derive(Debug, thiserror::Error)]
pub enum TableError {
    /// A new table would have the name of this topic's.
    #[error(
        "the topic {0} has a table of the same name, for its rows or its errors: switch this table on with \
         `klamm config set` and klamm.table.format=iceberg, and both names end with a part of their topic's id"
    )]
    NameTaken(klamm_model::TopicName),
    /// The log could not be read to plan the next files.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The log could not export the records of a plan.
    #[error(transparent)]
    Export(#[from] ExportError),
    /// The archive could not return records. The code is the one that a consumer would receive.
    #[error("archived records cannot be read error={0}")]
    Archived(ErrorCode),
    /// The archive is not open, or its store does not answer. A later attempt may succeed.
    #[error("the archive cannot be read at the moment")]
    ArchiveUnavailable,
    /// A batch at or after this offset cannot be parsed.
    #[error("a batch is damaged from={0}")]
    Damaged(Offset),
    /// The location is not the cluster's archive any more.
    #[error(transparent)]
    Location(#[from] OpenError),
    /// The table has later files than its group knows, and the archive differs from the disks, too.
    #[error("the table is newer than the disks: {0}")]
    Ahead(String),
    /// The store reported an error.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The partition's archived objects or their indexes cannot be read.
    #[error(transparent)]
    Objects(#[from] klamm_tiering::ArchiveError),
    /// An Iceberg table or a catalogue cannot be read or changed.
    #[error(transparent)]
    Lake(#[from] LakeError),
    /// `klamm.table.catalog` names a catalogue that this broker does not have.
    #[error("klamm.table.catalog needs klamm.catalog.rest.uri on all brokers")]
    NoCatalog,
    /// The table cannot be defined in Glue.
    #[error(transparent)]
    Definition(#[from] NoDefinition),
    /// The schema registry did not return a schema that values refer to.
    #[error(transparent)]
    Registry(#[from] RegistryError),
    /// `klamm.table.prefix` or `klamm.table.error.prefix` is invalid.
    #[error(transparent)]
    Prefix(#[from] InvalidPrefix),
    /// `klamm.table.partition.time` or `klamm.table.partition.by` is invalid.
    #[error(transparent)]
    PartitionScheme(#[from] InvalidPartitioning),
    /// A file with the rows of an earlier retry is damaged, so it is unknown which errors are left.
    #[error("an error file cannot be read key={0}")]
    Errors(ObjectKey),
    /// `klamm.table.value.schema` is not a valid JSON schema.
    #[error("klamm.table.value.schema: {0}")]
    ValueSchema(#[from] InvalidJsonSchema),
    /// The object that lists the table's columns cannot be parsed.
    #[error("columns of the table cannot be read key={0} {1}")]
    Columns(ObjectKey, InvalidTableSchema),
    /// The table's prefix contains files of another topic, whose rows would appear in this table.
    #[error(
        "klamm.table.prefix or klamm.table.error.prefix leads to rows of a deleted topic: set another prefix, or remove the rows key={0}"
    )]
    OfAnotherTopic(ObjectKey),
    /// The store has a different object under this key. An operator must investigate: only Klamm
    /// writes there, and always the same bytes for a key.
    #[error("the table has an unexpected file key={0}")]
    UnexpectedObject(ObjectKey),
    /// A file that has to leave its table would get a key that the store does not accept.
    #[error(
        "a file cannot be moved to lost/, because its key would be too long: move it by hand key={0}"
    )]
    Immovable(ObjectKey),
}

fn table_task(partition: &ArchivedPartition) -> &TaskStatus {
    &partition.local().table
}

/// Whether the topic has a table.
pub(crate) fn is_wanted(partition: &Partition) -> bool {
    let config = partition.config();
    config.table.is_enabled && config.remote.is_enabled
}

/// End of the table: every record below is a row, or will never be one.
pub(crate) fn end(driver: &PartitionDriver) -> Offset {
    let state = driver.archive();
    state.map_or(driver.log_start_offset(), |state| state.table_end())
}

/// Starts to write rows if enough records are waiting, or have waited for long enough.
pub(super) fn start_when_due(
    archiver: &Rc<Archiver>,
    archive: &Rc<OpenArchive>,
    partition: &Rc<ArchivedPartition>,
) {
    let now = archiver.shard.clock.now();
    if is_wanted(partition) && partition.config().table.is_iceberg {
        rounds::schedule(archiver, partition);
    }
    if is_due(archiver, partition, now) || iceberg::needs_synchronization(archiver, partition) {
        start_task(archiver, archive, partition, table_task, write_rows);
    } else if is_wanted(partition) && counts::needs_loading(partition) {
        start_task(archiver, archive, partition, table_task, load_counts);
    }
}

/// The size of the records in one plan: `klamm.table.flush.bytes`, if the memory allows it.
fn plan_bytes(archiver: &Archiver, partition: &Partition) -> u64 {
    let affordable = archiver.memory().table_plan_bytes() as u64;
    partition.config().table.flush_bytes.min(affordable)
}

/// Whether some records are ready to become rows.
fn has_backlog(partition: &Partition) -> bool {
    let driver = partition.driver();
    is_wanted(partition) && driver.decided_offset() > end(&driver)
}

fn is_due(archiver: &Archiver, partition: &ArchivedPartition, now: Instant) -> bool {
    let driver = partition.driver();
    let end = end(&driver);
    let is_waiting = has_backlog(partition);
    table_task(partition).note_waiting(now, is_waiting);
    if !is_waiting {
        return false;
    }
    let config = &partition.config().table;
    let mut wait_max = Duration::from_millis(config.flush_ms);
    if config.is_iceberg {
        wait_max += rounds::LEAD_TIME;
    }
    let is_planned = driver
        .archive()
        .and_then(|state| state.table_plan())
        .is_some();
    // Records that are no longer on the disk have waited long enough. Those of earlier leaders may have, too.
    is_planned
        || config.is_iceberg && !counts::has_plans(partition)
        || Some(end) < partition.local().flush_until.get()
        || end < driver.log_start_offset().max(driver.epoch_start())
        || driver.log().size_bytes_after(end) >= plan_bytes(archiver, partition)
        || table_task(partition).waits_for(now) >= wait_max
}

/// Reads the numbers of rows and errors from the store, unless this leader has done so.
async fn load_counts(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
) -> Result<(), TableError> {
    if counts::needs_loading(partition) {
        let _permit = archiver.table_permits.acquire().await;
        counts::load(archive, partition).await?;
    }
    Ok(())
}

/// Writes rows, plan after plan, until the table has caught up.
async fn write_rows(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
) -> Result<(), TableError> {
    load_counts(archiver, archive, partition).await?;
    let wanted = partition.driver().decided_offset();
    table_task(partition).note_planned(archiver.shard.clock.now());
    let is_behind =
        || end(&partition.driver()) < wanted || iceberg::needs_synchronization(archiver, partition);
    while is_wanted(partition) && is_behind() {
        if !advance(archiver, archive, partition).await? {
            return Ok(());
        }
    }
    table_task(partition).note_written();
    Ok(())
}

/// Makes a plan, or carries out the current one. Returns `false` if the caller has to stop for now, for example
/// because this replica is no longer the leader.
async fn advance(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
) -> Result<bool, TableError> {
    // While the archive catches up, a change is almost always pending.
    if !wait_until_settled(partition).await {
        return Ok(false);
    }
    if iceberg::needs_synchronization(archiver, partition) {
        return iceberg::synchronize(archiver, archive, partition).await;
    }
    let permit = archiver.table_permits.acquire().await;
    let permit = permit.expect("nobody closes the semaphore");
    // Another change may have been proposed during the wait for the permit.
    if !wait_until_settled(partition).await {
        return Ok(false);
    }
    let known = partition.driver().archive();
    let planned = known.and_then(|state| Some((state, state.table_plan()?)));
    match planned {
        None => make_plan(archiver, archive, partition).await,
        Some((state, part)) => {
            carry_out_plan(archiver, archive, partition, state, part, permit).await
        }
    }
}

/// Has the group agree on the offsets, time and columns of the next files. This comes before any file is written,
/// so that a later leader knows which files may exist.
async fn make_plan(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
) -> Result<bool, TableError> {
    if !partition.config().table.is_iceberg {
        occupied::check(archive, partition).await?;
        if !orphans::remove(archiver, archive, partition).await? {
            return Ok(false);
        }
    }
    let from = end(&partition.driver());
    let plan_end = records::end_of_plan_from(archiver, partition, from).await?;
    let at = records::time_of(archiver, partition, plan_end).await?;
    let schema = columns::latest(archiver, archive, partition)
        .await?
        .version();
    if !counts::has_plans(partition) {
        let start = end(&partition.driver());
        partition.local().counts.start.set(Some(start));
    }
    let part = |epoch| TablePart {
        end: plan_end,
        epoch,
        at,
        schema,
    };
    Ok(agree_on_plan(archiver, partition, part).await)
}

/// Writes and commits the files of the agreed plan. `permit` covers the memory for its records and files.
async fn carry_out_plan(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
    state: ArchiveState,
    part: TablePart,
    permit: SemaphorePermit<'_>,
) -> Result<bool, TableError> {
    // 1. Write the files.
    location::confirm(archiver, archive).await?;
    let written = match files::write(archiver, archive, partition, state, part).await? {
        PlanOutput::Written(written) => written,
        PlanOutput::Outdated => return Ok(false),
        PlanOutput::NeedsColumns(schema) => {
            let with_columns = |epoch| TablePart {
                epoch,
                schema,
                ..part
            };
            return Ok(agree_on_plan(archiver, partition, with_columns).await);
        }
    };
    let WrittenPlan {
        name,
        audit,
        last_error,
        commit,
    } = written;

    // 2. Release the permit before the commit. A slow catalogue must not hold up other tables, and the commit waits
    //    for other partitions, which need permits, too.
    drop(permit);

    // 3. Count the rows and errors before the commit. A leader that finds the plan committed completes it without
    //    building its files, and could not count them.
    let add = |counts: &mut TableCounts| counts.add_plan(name, audit, last_error.clone());
    counts::change(archive, partition, name.base(), add).await?;

    // 4. Check the location again. If the archive was unmounted meanwhile, the files are not in it.
    location::confirm(archiver, archive).await?;

    // 5. Commit the files, if this is an Iceberg table. Only then may the group complete the plan, because that
    //    allows retention to delete its records.
    let completion = agree_on_completion(archiver, partition, state, part, audit);
    match commit {
        Some(commit) => commit.run(archive, partition, name, completion).await,
        None => Ok(completion.await),
    }
}

/// Has the group agree on a plan.
async fn agree_on_plan(
    archiver: &Rc<Archiver>,
    partition: &Rc<ArchivedPartition>,
    part: impl FnOnce(klamm_model::LeaderEpoch) -> TablePart,
) -> bool {
    agree(archiver, partition, |driver, now, outcomes| {
        let part = part(driver.leader_epoch());
        // The plan's records may have been deleted meanwhile.
        if part.end > end(driver) {
            partition
                .local()
                .table_plan
                .replace(Some(OwnPlan::new(part)));
            driver.plan_table(now, part, outcomes);
        }
    })
    .await
}

/// Has the group agree that a plan is complete, which moves the end of the table.
async fn agree_on_completion(
    archiver: &Rc<Archiver>,
    partition: &Rc<ArchivedPartition>,
    state: ArchiveState,
    part: TablePart,
    audit: Audit,
) -> bool {
    let is_agreed = agree(archiver, partition, |driver, now, outcomes| {
        // The plan's records may have been deleted meanwhile, and the plan with them.
        if driver.archive().and_then(|known| known.table_plan()) == Some(part) {
            driver.table_written(now, outcomes);
        }
    });
    if !is_agreed.await {
        return false;
    }
    let counters = archiver.shard.counters();
    counters.table_rows.add(audit.rows);
    counters.table_errors.add(audit.errors);
    tracing::debug!(partition = %partition.id(), from = %state.table_end(), to = %part.end, %audit, "rows written to the table");
    true
}
