//! Erases records from the disks, the archive and the tables of a topic.
//!
//! The client (`klamm erase`) completes each step on all brokers before it starts the next:
//!
//! 1. `find`: leaders search their partitions. Nothing changes, so the user can still cancel.
//! 2. `roll`: all replicas of the affected partitions close their active segments. Disks are erased by deleting
//!    whole segments, so a follower needs its segment closed before the leader moves the log start offset past it.
//! 3. `erase`: leaders erase the disks, then the archive (both in [`records`]), and then the [`tables`].
//! 4. `check`: leaders search again, and leftover manifests are deleted. Every broker empties its cache of archived
//!    objects, and searches the segments of its replicas. Before step 3 has ended everywhere, a reader could fill
//!    the cache again.
//!
//! ```text
//! disks ── archiving ──► archive ── conversion to rows, rebuilds ──► tables
//! ```
//!
//! Records flow in this direction, so each place is erased after those from which it could be filled again. `find`,
//! `erase` and `check` each run a new search, so an erasure that has failed can simply be repeated. The request is
//! never stored, because a stored key would be another record of the person whose data is erased.
//!
//! Only the results for the merged files of a table are reused: the client passes them from each report to the next
//! request, as [`SearchedFiles`](klamm_admin_api::job::SearchedFiles).

mod abandoned;
mod deleted;
mod encoded_keys;
mod error;
mod records;
mod selection;
mod tables;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_admin_api::job::{Erasure, ErasureRequest, ErasureStep, FoundRecords};
use klamm_admin_api::to_json;
use klamm_lake::RowSearch;
use klamm_metadata::LAKE_LEVEL;
use klamm_model::{Offset, PartitionIndex};
use serde_json::Value;

use self::error::ErasureError;
use self::records::{POLL_INTERVAL, RecordSearch, WAIT_MAX};
pub use self::selection::Selection;
use self::tables::Matches;
use crate::clients::blocking_schemas::RegistrySchemas;
use crate::objects::revising::RevisionError;
use crate::state::archiver::{led_partitions, report_on_led};
use crate::state::job::{self, JobStartError};
use crate::state::{ArchivedPartition, Archiver, OpenArchive};
use crate::table::{in_place, places};

/// How long a follower may take to delete what its leader has deleted.
const FOLLOWER_WAIT_MAX: Duration = Duration::from_secs(15);

/// Starts a step. Fails if one is running, or if there is no such topic and none has left a table.
pub fn begin(
    archiver: &Rc<Archiver>,
    request: ErasureRequest,
    selection: Selection,
) -> LocalBoxFuture<'_, Result<Value, JobStartError>> {
    Box::pin(async move {
        if is_for_deleted_topic(archiver, &request)
            && deleted::candidates(archiver, &request)
                .await
                .is_ok_and(|ids| ids.is_empty())
        {
            return Err(JobStartError::NoTopic(match request.deleted_id {
                Some(id) => format!(
                    "{} that had the id {id} and has left a table",
                    request.topic
                ),
                None => request.topic,
            }));
        }
        archiver.open_when_needed();
        job::begin(
            archiver,
            |archiver| &archiver.erasure,
            run(archiver.clone(), request, selection),
        )
    })
}

fn is_for_deleted_topic(archiver: &Archiver, request: &ErasureRequest) -> bool {
    request.deleted_id.is_some() || archiver.shard.image().topic(&request.topic).is_none()
}

async fn run(
    archiver: Rc<Archiver>,
    request: ErasureRequest,
    selection: Selection,
) -> Result<Value, ErasureError> {
    if archiver.shard.image().level() < LAKE_LEVEL {
        return Err(ErasureError::UpgradeNotFinalized);
    }
    let schemas = RegistrySchemas {
        registry: archiver.registry.clone(),
        clock: archiver.shard.clock,
    };
    let selection = selection.decoding_keys(&request, Arc::new(schemas));
    // A step that is given up is like one that a crash has interrupted, and can be repeated.
    let mut report = tokio::select! {
        biased;
        report = take_step(archiver.clone(), request, selection.clone()) => report?,
        () = archiver.await_hanging_disk() => {
            tracing::debug!("an erasure is given up, because a disk hangs");
            return Err(ErasureError::DiskHangs);
        }
    };
    selection.report_unknown_keys(&mut report);
    Ok(to_json(&report))
}

async fn take_step(
    archiver: Rc<Archiver>,
    request: ErasureRequest,
    selection: Selection,
) -> Result<Erasure, ErasureError> {
    if is_for_deleted_topic(&archiver, &request) {
        if request.step == ErasureStep::Check {
            forget_cached(&archiver, &[]);
        }
        return deleted::take_step(&archiver, &request, selection).await;
    }
    // The last selected offset of each partition, which the client passes on from an earlier step.
    let found: BTreeMap<_, _> = request.found.iter().copied().collect();
    let replicas = archiver
        .shard
        .partitions()
        .into_iter()
        .filter(|replica| replica.id().topic.as_str() == request.topic);
    let replicas: Vec<_> = replicas
        .map(|replica| archiver.partition(&replica))
        .collect();
    // Whole segments are deleted. Without an archive, their unselected records would be lost too.
    if replicas
        .iter()
        .any(|replica| !replica.driver().log().config().keeps_until_archived)
    {
        return Err(ErasureError::NotArchived);
    }
    let mut report = Erasure::default();
    if request.step == ErasureStep::Roll {
        for replica in replicas
            .iter()
            .filter(|replica| found.contains_key(&replica.id().partition.0))
        {
            records::roll(&archiver, replica).await?;
        }
        return Ok(report);
    }
    let led: Vec<_> = led_partitions(&archiver, &request.topic).collect();
    if !led.is_empty() {
        let archive = archiver
            .await_opened()
            .await
            .ok_or(ErasureError::NoArchive)?;
        let results = search_or_erase(
            &archiver,
            &archive,
            &led,
            selection.clone(),
            &request,
            &mut report,
        )
        .await?;
        report.partitions = report_on_led(&archiver, &request.topic, results);
        for id in deleted::ids(&archiver, &archive, &request.topic).await? {
            report.notes.push(format!("a deleted topic with this name has left a table: erase there with --deleted-id {id}"));
        }
    }
    if request.step == ErasureStep::Check {
        forget_cached(&archiver, &replicas);
        report
            .remains
            .extend(check_disks(&archiver, &replicas, &found, selection).await?);
    }
    Ok(report)
}

/// Describes the replicas that still have selected records. `found` has the last erased offset of each partition.
async fn check_disks(
    archiver: &Rc<Archiver>,
    replicas: &[Rc<ArchivedPartition>],
    found: &BTreeMap<i32, i64>,
    selection: Selection,
) -> Result<Vec<String>, ErasureError> {
    let is_stored = |replica: &Rc<ArchivedPartition>| {
        found
            .get(&replica.id().partition.0)
            .is_some_and(|last| replica.driver().log().stored_from().get() <= *last)
    };
    // Followers delete their segments a little later than the leader.
    let deadline = archiver.shard.clock.now() + FOLLOWER_WAIT_MAX;
    while replicas.iter().any(is_stored) && archiver.shard.clock.now() < deadline {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let selection = Arc::new(selection);
    let broker = archiver.shard.node_id.0;
    let mut remains = Vec::new();
    for replica in replicas {
        let archive = archiver
            .await_opened()
            .await
            .ok_or(ErasureError::NoArchive)?;
        // A repeated erasure finds no offsets on the leader. Then only the records below the log start are searched.
        let end = found
            .get(&replica.id().partition.0)
            .and_then(|last| Offset::checked(last.saturating_add(1)));
        let search = RecordSearch::new(archiver, &archive, replica, selection.clone());
        if search.finds_any_below(end.unwrap_or(Offset::ZERO)).await? {
            remains.push(format!(
                "a segment of {} on broker {broker} has them until the local retention deletes it",
                replica.id()
            ));
        }
    }
    Ok(remains)
}

/// Finds the records of partitions that are led here, and erases them if that is the step.
async fn search_or_erase(
    archiver: &Rc<Archiver>,
    archive: &OpenArchive,
    led: &[Rc<ArchivedPartition>],
    selection: Selection,
    request: &ErasureRequest,
    report: &mut Erasure,
) -> Result<Vec<(PartitionIndex, FoundRecords)>, ErasureError> {
    // 1. Fix the end of each partition, so that all places erase the same records while new ones arrive.
    let ends = await_committed_ends(archiver, led).await?;
    let mut row_selection = selection.below(ends);
    let record_selection = Arc::new(row_selection.clone());
    let mut matches: BTreeMap<_, Matches> = BTreeMap::new();

    // 2. The disks and the archive. The offsets that are found there also select rows, because an external query
    //    engine, such as Spark, may have changed the keys in the table.
    for partition in led {
        let mut search = RecordSearch::new(archiver, archive, partition, record_selection.clone());
        search.search().await?;
        if request.step == ErasureStep::Erase {
            search.erase().await?;
        }
        report.remains.append(&mut search.damages);
        row_selection.add(partition.id().partition, &search.offsets);
        let found = matches.entry(partition.id().partition).or_default();
        found.records = search.offsets;
        found.objects = search.objects.len() as u64;
    }

    // 3. The tables. In the step `erase`, they have by this point received all rows of these records that they will
    //    ever get, and a new rebuild cannot read the records any more.
    let first = &led[0];
    let settings = &first.config().table;
    let mut roots = places::all_roots(archive, first).await?;
    roots.push(klamm_lake::folder_of(&first.id().topic, first.topic_id()));
    let lake = settings
        .is_iceberg
        .then(|| archiver.lake_of(archive, first))
        .transpose()?;
    let rows = RowSearch::new(
        archive.store.clone(),
        first.topic_id(),
        &roots,
        lake.clone(),
        Arc::new(row_selection),
    );
    let rows = tables::search(archive, rows, request).await?;
    let rows = abandoned::search(archiver, archive, led, rows).await?;
    let erases = request.step == ErasureStep::Erase;
    if let Some(lake) = lake.filter(|_| erases) {
        tables::check_files_are_listed(archive, lake, led, &rows).await?;
    }
    let finishing = tables::finish_step(archive, rows, request, &mut matches, report);
    match erases && !settings.is_iceberg {
        true => in_place::change_files(led, finishing).await??,
        false => finishing.await?,
    }
    if settings.prefix.contains("partitionKeyFromQuery") {
        let note = "folders of the table are named after fields of records, and keep their names";
        report.notes.push(note.to_owned());
    }
    Ok(matches
        .iter()
        .map(|(partition, found)| (*partition, found.summary()))
        .collect())
}

/// Returns the log end offset of each partition, once a majority has synced the records below it. Only then are
/// they *committed*, and can be searched. The high watermark would not do: records with `acks=1` are acknowledged
/// before it passes them.
async fn await_committed_ends(
    archiver: &Archiver,
    led: &[Rc<ArchivedPartition>],
) -> Result<BTreeMap<PartitionIndex, Offset>, ErasureError> {
    let mut ends = BTreeMap::new();
    let deadline = archiver.shard.clock.now() + WAIT_MAX;
    for partition in led {
        let mut end = partition.driver().log_end_offset();
        while partition.driver().committed_offset() < end {
            // A former leader may be cut off, and never learn what became of its last records.
            if !partition.driver().is_leader() {
                tracing::debug!("an erasure is given up, because another broker leads");
                return Err(RevisionError::NotLeader.into());
            }
            if archiver.shard.clock.now() >= deadline {
                return Err(ErasureError::Behind(partition.id().to_string()));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
            // Another leader may have truncated the log.
            end = end.min(partition.driver().log_end_offset());
        }
        ends.insert(partition.id().partition, end);
    }
    Ok(ends)
}

/// Removes the copies of archived objects from this broker's disk and memory.
fn forget_cached(archiver: &Archiver, replicas: &[Rc<ArchivedPartition>]) {
    for follower in replicas
        .iter()
        .filter(|replica| !replica.driver().is_leader())
    {
        follower.local().forget_objects();
    }
    if let Some(archive) = archiver.opened() {
        // A limit of 0 empties the cache. The second call restores the normal limit.
        archive.reader.set_cache_bytes_max(0);
        archiver.apply_disk_pressure(&archiver.shard.config().archive);
    }
}
