//! The job behind `klamm table rebuild`. Any broker can run it; the [`leader`] of each partition builds the files.

mod leader;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::Duration;

use chrono::NaiveDate;
use klamm_admin_api::job::{RebuildReport, RebuildRequest, RebuiltRows, RowRange};
use klamm_admin_api::to_json;
use klamm_data_plane::opening::topic_config;
use klamm_data_plane::peer::{Answer, Request};
use klamm_lake::{LakeError, OffsetSummary, Rebuild, RebuildOptions, RebuildOutcome};
use klamm_metadata::TABLE_PARTITIONS_LEVEL;
use klamm_model::{Offset, PartitionIndex};
use klamm_storage::GroupId;
use serde::de::DeserializeOwned;
use serde_json::Value;

use self::leader::Query;
pub use self::leader::answer;
use super::leaders;
use crate::state::Archiver;
use crate::state::archiver::report_on_led;
use crate::state::job::{self, JobStartError};
use crate::store::opening::confirm_location;
use crate::table::columns;
use crate::table::error::TableError;

/// Attempts at one query, between which a partition can elect another leader.
const ATTEMPTS_MAX: usize = 60;
const PAUSE: Duration = Duration::from_secs(1);

/// Why a rebuild ended early. It can be repeated.
#[derive(Debug, thiserror::Error)]
enum RebuildError {
    #[error("a rebuild needs a finalized upgrade: run `klamm cluster version --finalize`")]
    UpgradeNotFinalized,
    #[error(
        "only an Iceberg table can be rebuilt: the topic needs klamm.table.enable=true and klamm.table.format=iceberg"
    )]
    NoTable,
    #[error("partition {partition} cannot be rebuilt: {reason}")]
    Leader { partition: i32, reason: String },
    #[error(transparent)]
    Table(#[from] TableError),
    #[error(transparent)]
    Lake(#[from] LakeError),
}

/// The days of a request, counted from 1970; `None` for the whole table.
///
/// # Errors
/// A text for the user.
pub fn days_of(request: &RebuildRequest) -> Result<Option<RangeInclusive<i32>>, &'static str> {
    let day = |text: &Option<String>, default: i32| match text {
        Some(text) => text
            .parse::<NaiveDate>()
            .ok()
            .filter(|_| text.len() == "2026-12-01".len())
            .map(|date| date.to_epoch_days()),
        None => Some(default),
    };
    match day(&request.from, i32::MIN).zip(day(&request.to, i32::MAX)) {
        None => Err("from and to must be days such as 2026-12-01"),
        Some((first, last)) if first > last => Err("from must not be after to"),
        Some((i32::MIN, i32::MAX)) => Ok(None),
        Some((first, last)) => Ok(Some(first..=last)),
    }
}

/// Starts a rebuild. Fails if this broker is running one.
pub fn begin(
    archiver: &Rc<Archiver>,
    request: RebuildRequest,
    days: Option<RangeInclusive<i32>>,
) -> Result<Value, JobStartError> {
    if archiver.shard.image().topic(&request.topic).is_none() {
        return Err(JobStartError::NoTopic(request.topic));
    }
    archiver.open_when_needed();
    job::begin(
        archiver,
        |archiver| &archiver.rebuild,
        run(archiver.clone(), request, days),
    )
}

async fn run(
    archiver: Rc<Archiver>,
    request: RebuildRequest,
    days: Option<RangeInclusive<i32>>,
) -> Result<Value, RebuildError> {
    let image = archiver.shard.image();
    let config = topic_config(&archiver.shard.config(), &image, &request.topic);
    let settings = &config.table;
    let topic = image
        .topic(&request.topic)
        .filter(|_| settings.is_enabled && settings.is_iceberg)
        .ok_or(RebuildError::NoTable)?;
    if image.level() < TABLE_PARTITIONS_LEVEL {
        return Err(RebuildError::UpgradeNotFinalized);
    }
    let group = |partition| GroupId {
        topic_id: topic.id,
        partition,
    };

    // 1. Ask the leaders how far their tables reach. Later records get their rows from ordinary plans.
    let partitions = (0..).map(PartitionIndex).take(topic.partitions.len());
    let mut positions = BTreeMap::new();
    for partition in partitions.clone() {
        positions.insert(
            partition,
            ask(&archiver, group(partition), &Query::Position).await?,
        );
    }

    // 2. Lock and fence the tables, before any record is read.
    let archive = archiver
        .await_opened()
        .await
        .ok_or(TableError::ArchiveUnavailable)?;
    confirm_location(&archiver, &archive)
        .await
        .map_err(TableError::from)?;
    let lake = archiver.lake(&archive, &topic.name, topic.id, settings)?;
    let options = RebuildOptions {
        days,
        is_dry_run: request.dry_run,
        accepts_loss: request.accept_loss,
        has_time_column: !settings.partition_time.is_empty(),
        has_binary_keys: !settings.has_text_keys,
        is_compacted: config.cleanup_policy.compact,
        has_current: settings.has_current,
    };
    let mut rebuild = archive
        .run(Rebuild::begin(lake, options, positions))
        .await?;

    // 3. Have the leaders convert their records, one plan's worth at a time. No query sees these files yet.
    for partition in partitions {
        let mut next = Offset::ZERO;
        while let Some(order) = rebuild.order(partition, next) {
            next = rebuild.add(
                partition,
                ask(&archiver, group(partition), &Query::Build(order)).await?,
            );
        }
    }

    // 4. Commit. The columns are read only here, because step 3 may have added some. The location is checked again,
    //    because the archive may have been unmounted since step 2.
    let retyped = columns::newest(&archive, topic.id).await?.retyped_fields();
    confirm_location(&archiver, &archive)
        .await
        .map_err(TableError::from)?;
    let outcome = archive
        .run(async move { rebuild.finish(&retyped).await })
        .await?;

    // 5. Let the leaders correct their counts, and resume a table that had stopped. The query is not retried,
    //    because a repetition would count twice. If it is lost, only the status is wrong.
    for (partition, effect) in outcome.partitions.iter().filter(|_| !request.dry_run) {
        let query = Query::Finish {
            more_errors: effect.more_errors,
        };
        send(&archiver, group(*partition), &query).await;
    }
    Ok(to_json(&report(&archiver, &request.topic, outcome)))
}

/// Repeats a query until the leader of a partition has answered it.
async fn ask<T: DeserializeOwned>(
    archiver: &Rc<Archiver>,
    group: GroupId,
    query: &Query,
) -> Result<T, RebuildError> {
    let failure = |reason| RebuildError::Leader {
        partition: group.partition.0,
        reason,
    };
    let mut last_reason = "it has no leader".to_owned();
    for _ in 0..ATTEMPTS_MAX {
        match send(archiver, group, query).await {
            Some(Answer::Document(json)) => {
                return serde_json::from_slice(&json).map_err(|error| failure(error.to_string()));
            }
            Some(Answer::Refused { reason, .. }) => last_reason = reason,
            _ => {}
        }
        tokio::time::sleep(PAUSE).await;
    }
    Err(failure(last_reason))
}

async fn send(archiver: &Rc<Archiver>, group: GroupId, query: &Query) -> Option<Answer> {
    let query = leader::encode(query);
    match leaders::led_here(&archiver.shard, group) {
        Some(_) => Some(answer(archiver, group, &query).await),
        None => leaders::ask(&archiver.shard, group, &Request::RebuildTable(group, query)).await,
    }
}

fn report(archiver: &Archiver, topic: &str, outcome: RebuildOutcome) -> RebuildReport {
    let rows = |offsets: OffsetSummary| RowRange {
        count: offsets.count,
        first_offset: offsets.range.as_ref().map(|range| *range.start()),
        last_offset: offsets.range.as_ref().map(|range| *range.end()),
    };
    let results = outcome.partitions.into_iter().map(|(partition, effect)| {
        (
            partition,
            RebuiltRows {
                rebuilt: effect.rebuilt,
                returning: rows(effect.returning),
                not_in_archive: rows(effect.kept),
                becoming_errors: rows(effect.failing),
            },
        )
    });
    RebuildReport {
        partitions: report_on_led(archiver, topic, results.collect()),
        losses: outcome.losses,
        notes: outcome.notes,
    }
}
