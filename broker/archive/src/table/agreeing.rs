//! The two changes that a partition's group agrees on for each plan: the plan itself, and its completion.

use std::rc::Rc;

use klamm_model::archive::{ArchiveState, TablePart};
use klamm_table::Audit;

use crate::objects::agreement::agree;
use crate::state::table_progress::table_end_offset;
use crate::state::table_state::OwnPlan;
use crate::state::{ArchivedPartition, Archiver};

/// Has the group agree on a plan. Returns `false` if that has to be tried again later.
pub(super) async fn agree_on_plan(
    archiver: &Rc<Archiver>,
    partition: &Rc<ArchivedPartition>,
    part: impl FnOnce(klamm_model::LeaderEpoch) -> TablePart,
) -> bool {
    agree(archiver, partition, |driver, now, outcomes| {
        let part = part(driver.leader_epoch());
        // After a restart, a leader may know its group's plan before it knows what is committed.
        if part.end > driver.committed_offset() {
            tracing::debug!(partition = %partition.id(), "a plan waits until its records are known to be committed");
            return;
        }
        // The plan's records may have been deleted meanwhile.
        if part.end > table_end_offset(driver) {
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
pub(super) async fn agree_on_completion(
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
