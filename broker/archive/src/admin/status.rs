//! Status of the partitions led here, for operators: how far each is archived, why it cannot
//! continue, and what the requests cost.

use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_admin_api::archive::{
    ArchiveStatus, Bill, CurrentTable, PartitionStatus, RestField, RowCounts, RowError,
    TableProgress, TaskProgress,
};
use klamm_admin_api::to_json;
use klamm_data_plane::counters::store_requests::Verb;
use klamm_model::wording::counted;
use klamm_model::{Instant, Offset, TopicPartition};
use klamm_table::TableCounts;
use serde_json::Value;

use crate::objects::pressure;
use crate::state::table_progress::{has_table, table_end_offset};
use crate::state::table_state::CurrentState;
use crate::state::task_status::TaskStatus;
use crate::state::{ArchivedPartition, Archiver};
use crate::store::connecting::described;
use crate::table;

/// Partitions to look at before other tasks get a turn.
const STEP: usize = 256;

/// Returns the [`ArchiveStatus`] of this broker.
pub fn take(archiver: &Rc<Archiver>) -> LocalBoxFuture<'_, Value> {
    Box::pin(async move {
        let mut found = Vec::new();
        let partitions = archiver.shard.partitions();
        for step in partitions.chunks(STEP) {
            let archived = step.iter().filter(|partition| {
                let driver = partition.driver();
                driver.is_leader()
                    && (partition.config().remote.is_enabled || driver.archive().is_some())
            });
            found.extend(
                archived
                    .map(|partition| partition_status(archiver, &archiver.partition(partition))),
            );
            tokio::task::yield_now().await;
        }
        let requests = &archiver.shard.counters().archive_requests;
        let image = archiver.shard.image();
        let now = archiver.shard.clock.now();
        let topics = image.topics().filter_map(|topic| {
            let bill = archiver
                .request_samples
                .bill_of_topic(now, requests, topic.id)?;
            let topic = Some(topic.name.to_string());
            Some(Bill { topic, ..bill })
        });
        let failed = Verb::ALL.map(|verb| requests.failed(verb));
        to_json(&ArchiveStatus {
            broker: archiver.shard.node_id.0,
            archive: archiver.place.as_ref().map(described),
            trouble: archiver.trouble.borrow().clone(),
            disk: pressure::highest(archiver).level(),
            requests: Bill {
                failed: Some(failed.iter().sum()),
                ..archiver.request_samples.bill(now, requests)
            },
            topics: topics.collect(),
            partitions: found,
        })
    })
}

/// The partitions led here whose last attempt to archive records has failed, with the reasons.
pub fn failing(archiver: &Archiver) -> Vec<(TopicPartition, String)> {
    let partitions = archiver.partitions.borrow();
    let led = partitions
        .values()
        .filter(|partition| partition.driver().is_leader());
    led.filter_map(|partition| Some((partition.id().clone(), partition.local().log.failure()?)))
        .collect()
}

fn partition_status(archiver: &Archiver, partition: &ArchivedPartition) -> PartitionStatus {
    let driver = partition.driver();
    let now = archiver.shard.clock.now();
    let state = driver.archive();
    let local = partition.local();
    let progress = |task: &TaskStatus, end: Offset| TaskProgress {
        end: end.get(),
        backlog_bytes: driver.log().size_bytes_after(end),
        waits_ms: millis(task.waits_for(now)),
        trouble: task.failure(),
    };
    let end = state.map_or(driver.log_start_offset(), |state| state.end());
    PartitionStatus {
        topic: partition.id().topic.to_string(),
        partition: partition.id().partition.0,
        start: driver.earliest_offset().get(),
        local_start: driver.log_start_offset().get(),
        log_end: driver.high_watermark().get(),
        log: TaskProgress {
            trouble: local.log_failure(),
            ..progress(&local.log, end)
        },
        table: has_table(partition).then(|| TableProgress {
            task: TaskProgress {
                trouble: local.table_failure(),
                ..progress(&local.table, table_end_offset(&driver))
            },
            counts: table::counts::current(partition).map(row_counts),
            rest_fields: rest_fields(partition),
            current: local
                .lake
                .current
                .borrow()
                .as_ref()
                .map(|current| current_table(current, now)),
        }),
        reading: local.unreadable(driver.earliest_offset()),
    }
}

fn rest_fields(partition: &ArchivedPartition) -> Vec<RestField> {
    let fields = partition
        .local()
        .rest_fields
        .since(&partition.config().table.value_schema);
    let most_frequent = fields.by_frequency().into_iter().take(RestField::COUNT_MAX);
    most_frequent
        .map(|(field, values)| RestField {
            field: field.to_owned(),
            values,
        })
        .collect()
}

fn current_table(current: &CurrentState, now: Instant) -> CurrentTable {
    let status = current.status.clone().unwrap_or_default();
    let skipped = (status.skipped_rows > 0).then(|| {
        format!(
            "{} of the history without a key, or from before klamm.table.key.decode, cannot be applied: see `klamm table rebuild`",
            counted(status.skipped_rows, "row")
        )
    });
    let unfilled = (status.unfilled_rows > 0).then(|| {
        format!(
            "Debezium has left out a large value of {}: set REPLICA IDENTITY FULL on the source table, and update the rows in \
             which cdc_unchanged is not null",
            counted(status.unfilled_rows, "row")
        )
    });
    let missed = status.has_missed_rows.then(|| {
        "rows of the history had expired before they were applied, so keys may be missing or outdated: `klamm table rebuild` \
         applies those that the archive still has"
            .to_owned()
    });
    CurrentTable {
        rows: current.status.is_some().then_some(status.rows),
        is_caught_up: status.is_caught_up,
        age_ms: millis(now.since(current.complete_at)),
        warnings: [skipped, unfilled, missed].into_iter().flatten().collect(),
    }
}

fn row_counts(counts: TableCounts) -> RowCounts {
    RowCounts {
        end: counts.end.get(),
        rows: counts.rows,
        errors: counts.errors,
        is_complete: counts.is_complete,
        last_error: counts.last_error.map(|error| RowError {
            offset: error.offset.get(),
            timestamp: error.timestamp.millis(),
            code: error.code,
            message: error.message,
        }),
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
