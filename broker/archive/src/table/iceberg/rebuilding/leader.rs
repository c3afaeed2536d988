//! The steps of a rebuild that the leader of a partition takes. It keeps no state between them.

use std::ops::Range;
use std::rc::Rc;

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use klamm_data_plane::peer::Answer;
use klamm_lake::{BuildOrder, BuildOutput, Progress};
use klamm_model::{Offset, RecordBatch};
use klamm_storage::AbortedTransaction;
use klamm_storage::GroupId;
use klamm_table::{TableFile, TablePlan};
use klamm_tiering::ObjectName;
use serde::{Deserialize, Serialize};

use crate::state::table_progress::table_end_offset;
use crate::state::{ArchivedPartition, Archiver, OpenArchive};
use crate::table::error::TableError;
use crate::table::files::{self, Conversion};
use crate::table::iceberg::leaders;
use crate::table::{columns, counts, records, settings};

/// A request for a partition's leader. It is sent as JSON, so the names are part of the protocol between brokers.
#[derive(Serialize, Deserialize)]
pub(super) enum Query {
    /// Asks up to where the partition's group has completed its plans.
    Position,
    Build(BuildOrder),
    /// The tables have the new files.
    Finish {
        more_errors: i64,
    },
}

pub(super) fn encode(message: &impl Serialize) -> Bytes {
    serde_json::to_vec(message)
        .expect("maps have only numbers and texts as keys")
        .into()
}

/// Answers a query of the broker that runs a rebuild.
pub fn answer<'a>(
    archiver: &'a Rc<Archiver>,
    group: GroupId,
    query: &'a [u8],
) -> LocalBoxFuture<'a, Answer> {
    Box::pin(async move {
        let Some(partition) = leaders::led_here(&archiver.shard, group) else {
            return leaders::refusal("its leader is changing");
        };
        let query = match serde_json::from_slice(query) {
            Ok(query) => query,
            Err(error) => return leaders::refusal(error),
        };
        let partition = archiver.partition(&partition);
        tokio::select! {
            biased;
            result = carry_out(archiver, &partition, query) => result.map_or_else(leaders::refusal, Answer::Document),
            () = archiver.await_hanging_disk() => {
                tracing::debug!("a step of a rebuild is given up, because a disk hangs");
                leaders::refusal("a disk of its leader hangs")
            }
        }
    })
}

async fn carry_out(
    archiver: &Rc<Archiver>,
    partition: &Rc<ArchivedPartition>,
    query: Query,
) -> Result<Bytes, TableError> {
    let archive = archiver.opened().ok_or(TableError::ArchiveUnavailable)?;
    match query {
        Query::Position => {
            let driver = partition.driver();
            let plan = driver
                .archive()
                .map_or(0, |state| state.table_plan_number());
            Ok(encode(&Progress {
                plan,
                epoch: driver.leader_epoch(),
                end: table_end_offset(&driver),
            }))
        }
        Query::Build(order) => Ok(encode(&build(archiver, &archive, partition, order).await?)),
        Query::Finish { more_errors } => {
            // A table that had stopped can continue now.
            partition.local().table.retry_now();
            partition.local().maintenance.retry_now();
            let end = table_end_offset(&partition.driver());
            if more_errors != 0 {
                counts::change(&archive, partition, end, |counts| {
                    counts.add_rebuild(more_errors)
                })
                .await?;
            }
            Ok(encode(&()))
        }
    }
}

/// Builds the files for as many records as a plan would have.
async fn build(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
    order: BuildOrder,
) -> Result<BuildOutput, TableError> {
    let _permit = archiver.table_permits.acquire().await;
    let lake = archiver.lake_of(archive, partition)?;
    let start = order
        .offsets()
        .start
        .max(partition.driver().earliest_offset());
    let mut end = order.offsets().end;
    let mut files = Vec::new();
    if start < end {
        // A new leader may not know yet that these records are committed.
        if partition.driver().decided_offset() < end {
            return Err(TableError::ArchiveUnavailable);
        }
        end = records::extent_from(archiver, partition, start).await?.end;
        files = convert(archiver, archive, partition, &order, start..end).await?;
    }
    Ok(archive
        .run(async move { order.write(&lake, files, end).await })
        .await?)
}

/// Converts records with the topic's current settings.
async fn convert(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    partition: &Rc<ArchivedPartition>,
    order: &BuildOrder,
    offsets: Range<Offset>,
) -> Result<Vec<TableFile>, TableError> {
    let config = settings::config_for_new_files(archiver, partition, &partition.config().table)?;
    // The plan number does not matter, because `BuildOrder::write` gives the files other names.
    let range = ObjectName::new(
        offsets.start,
        offsets.end,
        partition.driver().leader_epoch(),
        0,
    )
    .ok_or(TableError::ArchiveUnavailable)?;
    let mut schema = columns::latest(archiver, archive, partition).await?;
    loop {
        let records = records::read(archiver, archive, partition, offsets.clone()).await?;
        let plan = TablePlan {
            topic: partition.id().topic.clone(),
            topic_id: partition.topic_id(),
            partition: partition.id().partition,
            range,
            at: archiver.shard.clock.wall(),
            schema,
            aborted: records
                .aborted
                .iter()
                .map(AbortedTransaction::range)
                .collect(),
        };
        let order = order.clone();
        let bytes_max = config.inflated_batch_bytes_max;
        let is_wanted = move |batch: &RecordBatch| order.may_want(batch, bytes_max);
        match files::build(archiver, archive, plan, config.clone(), records, is_wanted).await? {
            Conversion::Files(files) => return Ok([files.rows, files.errors].concat()),
            // The next plan would need these columns, too, so even a dry run may note them.
            Conversion::NeedsColumns(wanted) => {
                let version = columns::add(archive, partition, wanted).await?;
                schema = columns::of_version(archive, partition, version).await?;
            }
        }
    }
}
