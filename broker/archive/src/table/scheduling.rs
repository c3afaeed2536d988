//! Decides when the leader of a partition writes rows.

use std::rc::Rc;
use std::time::Duration;

use klamm_model::Instant;

use super::counts;
use super::iceberg::{self, rounds};
use super::records::plan_bytes;
use super::writing::{load_counts, table_task, write_rows};
use crate::objects::cutting::GivenUp;
use crate::state::table_progress::{has_backlog, has_table, table_end_offset};
use crate::state::task_runner::start_task;
use crate::state::{ArchivedPartition, Archiver, OpenArchive};

/// Starts to write rows if enough records are waiting, or have waited for long enough.
pub(crate) fn start_when_due(
    archiver: &Rc<Archiver>,
    archive: &Rc<OpenArchive>,
    partition: &Rc<ArchivedPartition>,
) {
    let now = archiver.shard.clock.now();
    if has_table(partition) && partition.config().table.is_iceberg {
        rounds::schedule(archiver, partition);
    }
    let has_cut_rows = has_table(partition) && GivenUp::may_have_rows(archiver, partition);
    if is_due(archiver, partition, now)
        || has_cut_rows
        || iceberg::needs_synchronization(archiver, partition)
    {
        start_task(archiver, archive, partition, table_task, write_rows);
    } else if has_table(partition) && counts::needs_loading(partition) {
        start_task(archiver, archive, partition, table_task, load_counts);
    }
}

fn is_due(archiver: &Archiver, partition: &ArchivedPartition, now: Instant) -> bool {
    let driver = partition.driver();
    let end = table_end_offset(&driver);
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
