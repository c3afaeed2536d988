//! The recurring work on the tables of a topic: updates the current table, removes expired rows, merges small files, and
//! deletes those that no snapshot has.
//!
//! The topic's committer does this. If two brokers do it at once, the work of one is wasted, but the tables stay
//! correct.

mod expiry;
mod garbage_collection;
mod merging;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use klamm_model::Timestamp;
use tokio::sync::Semaphore;

use self::expiry::{Expiry, ExpiryOutcome};
use self::garbage_collection::GarbageCollector;
use self::merging::Policy;
use crate::current::{CurrentMaintenance, CurrentSettings, CurrentStatus};
use crate::error::LakeError;
use crate::folder::Side;
use crate::format::data_file::{PARQUET, day_of};
use crate::lake::Lake;
use crate::table::{Deletes, Table};
use crate::version::{LiveFile, Version};

/// Small files of one table that are considered at a time. After a switch to Iceberg there can be millions.
const CANDIDATES_MAX: usize = 20_000;
/// A day is complete when it has ended, and has got no new rows for this long.
const QUIET_MS: i64 = 60 * 60 * 1000;
/// How often a table's sequence number is sampled. The samples tell which files are older than [`QUIET_MS`].
const SAMPLE_INTERVAL_MS: i64 = 60 * 1000;
/// How often a table is searched for rows that have arrived after their day had expired.
const EXPIRY_INTERVAL_MS: i64 = 60 * 60 * 1000;
/// The start of the year 1. No row has an earlier day.
const FIRST_TIME_MS: i64 = -62_135_596_800_000;

/// The settings of a topic and its broker that concern a [`TableMaintenance`].
#[derive(Clone, Debug)]
pub struct MaintenanceSettings {
    /// The size of merged files; `None` if files are not merged.
    pub file_bytes: Option<u64>,
    /// How long rows and errors stay after the end of their day; `None` if they never expire.
    pub retention: Option<Duration>,
    /// `None` unless the topic has a current table.
    pub current: Option<CurrentSettings>,
    /// How long a file stays after the last snapshot that has it, for queries that still run.
    pub delete_delay: Duration,
    /// The key prefixes of files from before the topic had Iceberg tables.
    pub earlier_roots: Vec<String>,
    /// Limits the merges of all topics, each of which needs memory for a whole file.
    pub merge_permits: Arc<Semaphore>,
}

/// The results of one round.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MaintenanceReport {
    /// Whether another round may have work at once.
    pub has_more: bool,
    /// Files that were replaced by merged ones.
    pub merged_files: u64,
    /// Their size in bytes.
    pub merged_bytes: u64,
    /// Files that were deleted from the store.
    pub deleted_files: u64,
    /// The data files in the table of rows, before the round.
    pub live_files: u64,
    /// `None` unless the topic has a current table, and that could be read.
    pub current: Option<CurrentStatus>,
    /// Why a table needs attention: it may lack rows or has a file that cannot be read, or the current table has failed.
    pub damage: Option<LakeError>,
}

/// The state of a topic's maintenance between rounds. Losing it only delays work.
#[derive(Default)]
pub struct TableMaintenance {
    rows: TableState,
    errors: TableState,
    current_rows: TableState,
    current: CurrentMaintenance,
    garbage_collector: GarbageCollector,
}

#[derive(Default)]
struct TableState {
    /// The URI of the last version that was noted as committed.
    noted_location: String,
    /// The small files of each manifest, by its URI.
    small_files: BTreeMap<String, Arc<[LiveFile]>>,
    /// The size of merged files for which they were selected.
    file_bytes: u64,
    /// The oldest sample comes first.
    sequence_samples: VecDeque<SequenceSample>,
    /// The files that cannot be merged, by their URIs.
    excluded: BTreeMap<String, Exclusion>,
    /// The last search that has found no rows to expire.
    last_expiry: Option<ExpirySearch>,
}

#[derive(PartialEq, Eq)]
struct ExpirySearch {
    first_day: i32,
    revision: i64,
    /// The time, in units of [`EXPIRY_INTERVAL_MS`].
    period: i64,
}

/// The sequence number that a table had at some time.
struct SequenceSample {
    at: Timestamp,
    sequence: i64,
}

/// Why a file is left out of merges.
enum Exclusion {
    /// The file's columns cannot be converted exactly to those of the table.
    Inconvertible,
    /// The file, or a delete file that applies to it, cannot be read.
    Damaged(LakeError),
}

impl TableMaintenance {
    /// Commits at most one round of the current table, and one expiry or merge in each table, and deletes unused files if that is due. Creates the tables
    /// if they have never existed.
    ///
    /// # Errors
    /// The catalogue or the store fails.
    pub async fn run(
        &mut self,
        lake: &Lake,
        settings: &MaintenanceSettings,
    ) -> Result<MaintenanceReport, LakeError> {
        // 1. Lock before reading the tables, so that no erasure, redrive or rebuild replaces the files meanwhile.
        //    That would make the merge's commit fail.
        let _rewrites = lake.lock_rewrites().await;
        // 2. Catch up on rollbacks and interrupted redrives. Both leave rows in files that are not live. The current table
        //    is read before its history, so an erasure that the history does not show yet makes the round fail.
        let current_version = match settings.current {
            Some(_) => Some(lake.current_rows.current_after_repair().await),
            None => None,
        };
        let rows = lake.rows.current_after_repair().await?;
        let errors = lake.errors.current_after_repair().await?;
        lake.complete_redrives(&errors).await?;
        let mut report = MaintenanceReport {
            live_files: rows.file_count(),
            damage: rows.incompleteness().or(errors.incompleteness()),
            ..MaintenanceReport::default()
        };
        // 3. Update the current table, while the new rows are still in small files. Its failure must not stop the merges.
        if let Some((version, current)) = current_version.zip(settings.current.as_ref()) {
            let updating = async {
                let version = version?;
                self.current_rows
                    .tidy_metadata(&lake.current_rows, &version)
                    .await?;
                self.current
                    .run(lake, &version, &rows, current, &settings.merge_permits)
                    .await
            };
            match updating.await {
                Ok(outcome) => {
                    report.has_more = outcome.has_more;
                    report.current = Some(outcome.status);
                }
                Err(error) => report.damage = Some(error),
            }
        }
        // 4. Remove expired rows, but only those that the current table has seen. Otherwise merge. The replaced files stay
        //    in the store, because earlier snapshots still have them.
        let may_expire = settings.current.is_none()
            || report
                .current
                .as_ref()
                .is_some_and(|status| status.is_caught_up);
        for (state, table, version) in [
            (&mut self.rows, &lake.rows, &rows),
            (&mut self.errors, &lake.errors, &errors),
        ] {
            state.tidy_metadata(table, version).await?;
            if may_expire
                && state.expire(lake, table, version, settings).await? == ExpiryOutcome::Attempted
            {
                report.has_more = true;
            } else {
                state
                    .merge_when_due(table, version, settings, &mut report)
                    .await?;
            }
        }
        report.has_more |= report.merged_files > 0;
        // 5. Delete the files that no snapshot has any more.
        let collects_current = report.current.is_some();
        report.deleted_files = self
            .garbage_collector
            .collect_when_due(lake, settings, collects_current)
            .await?;
        Ok(report)
    }
}

impl TableState {
    async fn tidy_metadata(&mut self, table: &Table, version: &Version) -> Result<(), LakeError> {
        if self.noted_location != version.location() {
            table.note_committed(version).await?;
            self.noted_location = version.location().to_owned();
        }
        table.delete_superseded(version).await
    }

    /// Removes the rows of expired days. The search reads all manifests, so it is not repeated in each round.
    async fn expire(
        &mut self,
        lake: &Lake,
        table: &Table,
        version: &Version,
        settings: &MaintenanceSettings,
    ) -> Result<ExpiryOutcome, LakeError> {
        let Some(retention) = settings.retention else {
            return Ok(ExpiryOutcome::Nothing);
        };
        let now = table.files.host.now().millis();
        let retention_ms = i64::try_from(retention.as_millis()).unwrap_or(i64::MAX);
        let search = ExpirySearch {
            // A retention of thousands of years means that nothing expires.
            first_day: day_of(Timestamp(
                now.saturating_sub(retention_ms).max(FIRST_TIME_MS),
            )),
            revision: version.revision(),
            period: now / EXPIRY_INTERVAL_MS,
        };
        if self.last_expiry.as_ref() == Some(&search) {
            return Ok(ExpiryOutcome::Nothing);
        }
        let is_history = table.files.folder.side == Side::Rows;
        let current = settings
            .current
            .as_ref()
            .filter(|_| is_history)
            .map(|current| &current.rules);
        let _permit = settings.merge_permits.acquire().await;
        let outcome = Expiry {
            lake,
            table,
            version,
            first_day: search.first_day,
            current,
        }
        .run()
        .await?;
        self.last_expiry = (outcome == ExpiryOutcome::Nothing).then_some(search);
        Ok(outcome)
    }

    async fn merge_when_due(
        &mut self,
        table: &Table,
        version: &Version,
        settings: &MaintenanceSettings,
        report: &mut MaintenanceReport,
    ) -> Result<(), LakeError> {
        let Some(file_bytes) = settings.file_bytes else {
            return Ok(());
        };
        let now = table.files.host.now();
        let policy = Policy {
            file_bytes,
            // A redrive needs files that have the errors of only one partition.
            joins_partitions: table.files.folder.side == Side::Rows,
            today: day_of(now.plus_millis(-QUIET_MS)),
            quiet_through: self.sample_sequence(now, version.metadata.sequence()),
        };
        self.read_small_files(table, version, &policy).await?;
        self.forget_removed_exclusions();
        report.damage = report.damage.take().or(self.first_damage());
        self.merge(table, version, &policy, &settings.merge_permits, report)
            .await
    }

    /// Commits one merge, if the policy finds files for it.
    async fn merge(
        &mut self,
        table: &Table,
        version: &Version,
        policy: &Policy,
        permits: &Semaphore,
        report: &mut MaintenanceReport,
    ) -> Result<(), LakeError> {
        let candidates = || self.small_files.values().flat_map(|files| files.iter());
        // Most rounds end here, without reading the manifests of delete files.
        if policy.choose(candidates()).is_empty() {
            return Ok(());
        }

        let deletes = table.deletes(version).await?;
        let is_readable = |file: &&LiveFile| {
            !deletes.have_equality_for(file) && !self.excluded.contains_key(&file.file().path)
        };
        let bins = policy.choose(candidates().filter(is_readable));
        let _permit = permits.acquire().await;
        match table.merge(version, &deletes, &bins).await {
            Ok(outcome) => {
                report.merged_files += outcome.merged.len() as u64;
                report.merged_bytes += outcome
                    .merged
                    .iter()
                    .map(|live| live.file().bytes)
                    .sum::<u64>();
                for file in outcome.inconvertible {
                    self.excluded
                        .insert(file.entry.file.path, Exclusion::Inconvertible);
                }
            }
            Err(error) => {
                // A damaged file is reported and excluded, so that it does not block all later merges.
                let damaged = unreadable_files(table, &deletes, &bins, &error);
                if damaged.is_empty() {
                    return Err(error);
                }
                for uri in damaged {
                    self.excluded.insert(uri, Exclusion::Damaged(error.clone()));
                }
                report.damage = Some(error);
            }
        }
        Ok(())
    }

    /// Forgets the excluded files that are not among the candidates any more.
    fn forget_removed_exclusions(&mut self) {
        if !self.excluded.is_empty() {
            let candidates = self.small_files.values().flat_map(|files| files.iter());
            let uris: BTreeSet<_> = candidates.map(|file| &file.file().path).collect();
            self.excluded.retain(|uri, _| uris.contains(uri));
        }
    }

    fn first_damage(&self) -> Option<LakeError> {
        self.excluded
            .values()
            .find_map(|exclusion| match exclusion {
                Exclusion::Inconvertible => None,
                Exclusion::Damaged(error) => Some(error.clone()),
            })
    }

    /// Samples the table's sequence number, and returns the latest sample that is at least [`QUIET_MS`] old.
    fn sample_sequence(&mut self, now: Timestamp, sequence: i64) -> Option<i64> {
        let samples = &mut self.sequence_samples;
        if samples
            .back()
            .is_none_or(|last| last.at.plus_millis(SAMPLE_INTERVAL_MS) <= now)
        {
            samples.push_back(SequenceSample { at: now, sequence });
        }
        let is_old = |sample: &SequenceSample| sample.at.plus_millis(QUIET_MS) <= now;
        while samples.get(1).is_some_and(is_old) {
            samples.pop_front();
        }
        let oldest = samples.front()?;
        is_old(oldest).then_some(oldest.sequence)
    }

    /// Reads the manifests that are new since the last round.
    async fn read_small_files(
        &mut self,
        table: &Table,
        version: &Version,
        policy: &Policy,
    ) -> Result<(), LakeError> {
        let mut cached = std::mem::take(&mut self.small_files);
        if std::mem::replace(&mut self.file_bytes, policy.file_bytes) != policy.file_bytes {
            cached.clear();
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
            let files = match cached.remove(&manifest.path) {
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
            self.small_files.insert(manifest.path.clone(), files);
        }
        Ok(())
    }
}

/// The URIs of the files that an error makes unreadable, because it names them or one of their delete files.
fn unreadable_files(
    table: &Table,
    deletes: &Deletes,
    bins: &[Vec<LiveFile>],
    error: &LakeError,
) -> Vec<String> {
    let LakeError::Damaged { key, .. } = error else {
        return Vec::new();
    };
    let is_damaged = |file: &LiveFile| table.key_of(file).as_ref() == Ok(key);
    bins.iter()
        .flatten()
        .filter(|file| is_damaged(file) || deletes.of(file).any(is_damaged))
        .map(|file| file.file().path.clone())
        .collect()
}

/// Whether a file is Parquet, and is in one of the topic's folders. An erasure lists only those folders, so it
/// would not find any other file once a merge had removed it from the table.
fn is_mergeable(table: &Table, file: &LiveFile) -> bool {
    let topic_id = table.files.folder.topic_id.to_string();
    file.file().format == PARQUET
        && table
            .key_of(file)
            .is_ok_and(|key| key.as_str().contains(&topic_id))
}
