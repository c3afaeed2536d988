//! The task that writes a partition's rows: it makes a plan, carries it out, and repeats that until it has caught up.

use std::rc::Rc;

use klamm_model::archive::{ArchiveState, TablePart};
use klamm_table::TableCounts;
use tokio::sync::SemaphorePermit;

use super::agreeing::{agree_on_completion, agree_on_plan};
use super::error::TableError;
use super::files::{self, PlanOutput, WrittenPlan};
use super::iceberg::synchronizing::synchronize;
use super::{columns, counts, iceberg, occupied, orphans, records};
use crate::objects::agreement::wait_until_settled;
use crate::objects::cutting::GivenUp;
use crate::state::table_progress::{has_table, table_end_offset};
use crate::state::task_status::TaskStatus;
use crate::state::{ArchivedPartition, Archiver, OpenArchive};
use crate::store::opening::confirm_location;

pub(super) fn table_task(partition: &ArchivedPartition) -> &TaskStatus {
    &partition.local().table
}

/// Reads the numbers of rows and errors from the store, unless this leader has done so.
pub(super) async fn load_counts(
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
pub(super) async fn write_rows(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
) -> Result<(), TableError> {
    load_counts(archiver, archive, partition).await?;
    let wanted = partition.driver().decided_offset();
    table_task(partition).note_planned(archiver.shard.clock.now());
    let is_behind = || {
        table_end_offset(&partition.driver()) < wanted
            || GivenUp::may_have_rows(archiver, partition)
            || iceberg::needs_synchronization(archiver, partition)
    };
    while has_table(partition) && is_behind() {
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
        return synchronize(archiver, archive, partition).await;
    }
    if GivenUp::may_have_rows(archiver, partition) {
        return orphans::remove_after_cut(archiver, archive, partition).await;
    }
    if !partition.config().table.is_iceberg
        && !orphans::remove_as_ordered(archiver, archive, partition).await?
    {
        return Ok(false);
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
    let from = table_end_offset(&partition.driver());
    let extent = records::extent_from(archiver, partition, from).await?;
    let schema = columns::latest(archiver, archive, partition)
        .await?
        .version();
    if !counts::has_plans(partition) {
        let start = table_end_offset(&partition.driver());
        partition.local().counts.start.set(Some(start));
    }
    let part = |epoch| TablePart {
        end: extent.end,
        epoch,
        at: extent.at,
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
    confirm_location(archiver, archive).await?;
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
    confirm_location(archiver, archive).await?;

    // 5. Commit the files, if this is an Iceberg table. Only then may the group complete the plan, because that
    //    allows retention to delete its records.
    let completion = agree_on_completion(archiver, partition, state, part, audit);
    match commit {
        Some(commit) => commit.run(archive, partition, name, completion).await,
        None => Ok(completion.await),
    }
}
