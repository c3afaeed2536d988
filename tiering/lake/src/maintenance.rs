//! Keeps the tables of a topic compact: merges small files, and deletes those that no snapshot has.
//!
//! One broker does this for each topic. If two do, one's work is wasted, and nothing else happens.

mod garbage_collection;
mod merging;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use klamm_model::Timestamp;
use tokio::sync::Semaphore;

use self::garbage_collection::GarbageCollector;
use self::merging::Policy;
use crate::error::LakeError;
use crate::folder::Side;
use crate::format::data_file::{PARQUET, day_of};
use crate::lake::Lake;
use crate::table::Table;
use crate::version::{LiveFile, Version};

/// Small files of one table that are considered at a time. After a switch to Iceberg there can be millions.
const CANDIDATES_MAX: usize = 20_000;
/// A day is complete when it has ended, and has got no new rows for this long.
const QUIET_MS: i64 = 60 * 60 * 1000;
/// How often the sequence number of a table is noted, to tell which files are that old.
const MARK_MS: i64 = 60 * 1000;

/// The settings of a topic and its broker that concern a [`TableMaintenance`].
#[derive(Clone, Debug)]
pub struct MaintenanceSettings {
    /// The size of merged files; `None` if files are not merged.
    pub file_bytes: Option<u64>,
    /// How long a file stays after the last snapshot that has it, for queries that still run.
    pub delete_delay: Duration,
    /// The starts of the keys of files from before the topic had Iceberg tables.
    pub earlier_roots: Vec<String>,
    /// Limits the merges of all topics, each of which needs memory for a whole file.
    pub merge_permits: Arc<Semaphore>,
}

/// The results of one round.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MaintenanceReport {
    /// Files that were replaced by merged ones. There may be more to do unless this is 0.
    pub merged_files: u64,
    /// Their size in bytes.
    pub merged_bytes: u64,
    /// Files that were deleted from the store.
    pub deleted_files: u64,
    /// The data files in the table of rows, before the round.
    pub live_files: u64,
    /// Why a table needs a rebuild: it may lack rows, or has a file that cannot be read.
    pub damage: Option<LakeError>,
}

/// The state of a topic's keeper between rounds. Losing it only delays work.
#[derive(Default)]
pub struct TableMaintenance {
    tables: [TableState; 2],
    garbage_collector: GarbageCollector,
}

#[derive(Default)]
struct TableState {
    /// The URI of the last version that was noted as committed.
    noted: String,
    /// The small files of each manifest, by its URI.
    small: BTreeMap<String, Arc<[LiveFile]>>,
    /// The size of merged files for which they were selected.
    file_bytes: u64,
    /// Earlier sequence numbers of the table, with their times.
    marks: VecDeque<(Timestamp, i64)>,
    /// The URIs of the files that cannot be merged, each with its damage if that is the reason.
    left_out: BTreeMap<String, Option<LakeError>>,
}

impl TableMaintenance {
    /// Commits at most one merge in each table, and deletes unused files if that is due. Creates the tables
    /// if they have never existed.
    ///
    /// # Errors
    /// The catalogue or the store fails.
    pub async fn run(
        &mut self,
        lake: &Lake,
        settings: &MaintenanceSettings,
    ) -> Result<MaintenanceReport, LakeError> {
        let _rewrites = lake.lock_rewrites().await;
        let rows = lake.rows.current_after_repair().await?;
        let errors = lake.errors.current_after_repair().await?;
        lake.complete_redrives(&errors).await?;
        let mut report = MaintenanceReport {
            live_files: rows.file_count(),
            damage: rows.incompleteness().or(errors.incompleteness()),
            ..MaintenanceReport::default()
        };
        for ((side, version), memory) in Side::ALL
            .into_iter()
            .zip([&rows, &errors])
            .zip(&mut self.tables)
        {
            if memory.noted != version.location() {
                lake.table(side).note_committed(version).await?;
                memory.noted = version.location().to_owned();
            }
            lake.table(side).delete_superseded(version).await?;
            if let Some(file_bytes) = settings.file_bytes {
                memory
                    .merge(
                        lake.table(side),
                        side,
                        version,
                        (file_bytes, &settings.merge_permits),
                        &mut report,
                    )
                    .await?;
            }
        }
        report.deleted_files = self
            .garbage_collector
            .collect_when_due(lake, settings)
            .await?;
        Ok(report)
    }
}

impl TableState {
    async fn merge(
        &mut self,
        table: &Table,
        side: Side,
        version: &Version,
        (file_bytes, merge_permits): (u64, &Semaphore),
        report: &mut MaintenanceReport,
    ) -> Result<(), LakeError> {
        let now = table.files.host.now();
        let policy = Policy {
            file_bytes,
            // A redrive takes the errors of one partition.
            joins_partitions: side == Side::Rows,
            today: day_of(now.plus_millis(-QUIET_MS)),
            quiet_through: self.mark(now, version.metadata.sequence()),
        };
        self.read_small_files(table, version, &policy).await?;
        let all = || self.small.values().flat_map(|files| files.iter());
        if !self.left_out.is_empty() {
            let uris: BTreeSet<_> = all().map(|file| &file.file().path).collect();
            self.left_out.retain(|uri, _| uris.contains(uri));
        }
        report.damage = report
            .damage
            .take()
            .or(self.left_out.values().flatten().next().cloned());
        if policy.choose(all()).is_empty() {
            return Ok(());
        }

        let deletes = table.deletes(version).await?;
        let is_readable = |file: &&LiveFile| {
            !deletes.have_equality_for(file) && !self.left_out.contains_key(&file.file().path)
        };
        let bins = policy.choose(all().filter(is_readable));
        let _turn = merge_permits.acquire().await;
        match table.merge(version, &deletes, &bins).await {
            Ok(outcome) => {
                report.merged_files += outcome.merged.len() as u64;
                report.merged_bytes += outcome
                    .merged
                    .iter()
                    .map(|live| live.file().bytes)
                    .sum::<u64>();
                self.left_out.extend(
                    outcome
                        .inconvertible
                        .into_iter()
                        .map(|file| (file.entry.file.path, None)),
                );
            }
            Err(error) => {
                let is_cause = |file: &LiveFile| matches!(&error, LakeError::Damaged { key, .. } if table.key_of(file).as_ref() == Ok(key));
                let concerned: Vec<_> = bins
                    .iter()
                    .flatten()
                    .filter(|file| is_cause(file) || deletes.of(file).any(is_cause))
                    .collect();
                if concerned.is_empty() {
                    return Err(error);
                }
                self.left_out.extend(
                    concerned
                        .iter()
                        .map(|live| (live.file().path.clone(), Some(error.clone()))),
                );
                report.damage = Some(error);
            }
        }
        Ok(())
    }

    /// Notes the sequence number, and returns the highest that the table had when the quiet time began.
    fn mark(&mut self, now: Timestamp, sequence: i64) -> Option<i64> {
        if self
            .marks
            .back()
            .is_none_or(|(at, _)| at.plus_millis(MARK_MS) <= now)
        {
            self.marks.push_back((now, sequence));
        }
        let is_old = |mark: Option<&(Timestamp, i64)>| {
            mark.is_some_and(|(at, _)| at.plus_millis(QUIET_MS) <= now)
        };
        while is_old(self.marks.get(1)) {
            self.marks.pop_front();
        }
        is_old(self.marks.front()).then(|| self.marks[0].1)
    }

    /// Reads the manifests that are new since the last round.
    async fn read_small_files(
        &mut self,
        table: &Table,
        version: &Version,
        policy: &Policy,
    ) -> Result<(), LakeError> {
        let mut before = std::mem::take(&mut self.small);
        if std::mem::replace(&mut self.file_bytes, policy.file_bytes) != policy.file_bytes {
            before.clear();
        }
        // The newest come first, so that a backlog does not hold up the files that queries read most.
        let mut manifests: Vec<_> = version
            .manifests
            .iter()
            .filter(|manifest| !manifest.has_deletes)
            .collect();
        manifests.sort_by_key(|manifest| -manifest.sequence);
        let mut count = 0;
        for manifest in manifests {
            let files = match before.remove(&manifest.path) {
                _ if count >= CANDIDATES_MAX => break,
                Some(files) => files,
                None => {
                    let files = table.live_files(version, manifest).await?.into_iter();
                    files
                        .filter(|file| policy.is_small(file) && is_mergeable(table, file))
                        .collect()
                }
            };
            count += files.len();
            self.small.insert(manifest.path.clone(), files);
        }
        Ok(())
    }
}

/// Files from outside the topic's folders stay where they are. Once they had left the table, no erasure would find
/// them.
fn is_mergeable(table: &Table, file: &LiveFile) -> bool {
    let topic_id = table.files.folder.topic_id.to_string();
    file.file().format == PARQUET
        && table
            .key_of(file)
            .is_ok_and(|key| key.as_str().contains(&topic_id))
}
