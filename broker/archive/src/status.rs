//! Status of the partitions led here, for operators: how far each is archived, why it cannot
//! continue, and what the requests cost.

use std::rc::Rc;
use std::time::Duration;

use klamm_data_plane::counters::store_requests::Verb;
use klamm_model::{Offset, TopicPartition};
use serde_json::{Value, json};

use super::opening::described;
use super::task_status::TaskStatus;
use super::{pressure, table};
use crate::Archiver;
use crate::local_state::ArchivedPartition;

/// Partitions to look at before other tasks get a turn.
const STEP: usize = 256;

/// Returns an object with the broker's status and a list `partitions`.
pub async fn take(archiver: &Rc<Archiver>) -> Value {
    let mut found = Vec::new();
    let partitions = archiver.shard.partitions();
    for step in partitions.chunks(STEP) {
        let archived = step.iter().filter(|partition| {
            let driver = partition.driver();
            driver.is_leader()
                && (partition.config().remote.is_enabled || driver.archive().is_some())
        });
        found.extend(
            archived.map(|partition| of_partition(archiver, &archiver.partition(partition))),
        );
        tokio::task::yield_now().await;
    }
    let archive = &archiver;
    let trouble = archive.trouble.borrow().clone();
    let asked = &archiver.shard.counters().archive_requests;
    let image = archiver.shard.image();
    let now = archiver.shard.clock.now();
    let topics = image.topics().filter_map(|topic| {
        let mut bill = archive.hours.bill_of_topic(now, asked, topic.id)?;
        bill["topic"] = topic.name.as_str().into();
        Some(bill)
    });
    json!({
        "broker": archiver.shard.node_id.0,
        "archive": archive.place.as_ref().map(described),
        "trouble": trouble,
        "disk": pressure::highest(archiver).name(),
        "requests": requests(archiver),
        "topics": topics.collect::<Vec<_>>(),
        "partitions": found,
    })
}

/// The partitions led here whose last attempt to archive records has failed, with the reasons.
pub fn failing(archiver: &Archiver) -> Vec<(TopicPartition, String)> {
    let partitions = archiver.partitions.borrow();
    let led = partitions.values().filter(|one| one.driver().is_leader());
    led.filter_map(|one| Some((one.id().clone(), one.local().log.trouble()?)))
        .collect()
}

/// Requests of this broker to the store.
fn requests(archiver: &Archiver) -> Value {
    let requests = &archiver.shard.counters().archive_requests;
    let mut bill = archiver.hours.bill(archiver.shard.clock.now(), requests);
    let failed = Verb::ALL.map(|verb| requests.failed(verb));
    bill["failed"] = failed.iter().sum::<u64>().into();
    bill
}

fn of_partition(archiver: &Archiver, partition: &ArchivedPartition) -> Value {
    let driver = partition.driver();
    let now = archiver.shard.clock.now();
    let state = driver.archive();
    let known = partition.local();
    let duty = |duty: &TaskStatus, end: Offset| {
        json!({
            "end": end.get(),
            "backlog_bytes": driver.log().size_bytes_after(end),
            "waits_ms": millis(duty.waits_for(now)),
            "trouble": duty.trouble(),
        })
    };
    let end = state.map_or(driver.log_start_offset(), |state| state.end());
    let table = table::is_wanted(partition).then(|| {
        let mut status = duty(&known.table, table::end(&driver));
        status["counts"] = table::counts::current(partition)
            .map(|it| it.to_json())
            .into();
        status
    });
    json!({
        "topic": partition.id().topic.as_str(),
        "partition": partition.id().partition.0,
        "start": driver.earliest_offset().get(),
        "local_start": driver.log_start_offset().get(),
        "log_end": driver.high_watermark().get(),
        "log": duty(&known.log, end),
        "table": table,
        "reading": known.unreadable(driver.earliest_offset()),
    })
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
