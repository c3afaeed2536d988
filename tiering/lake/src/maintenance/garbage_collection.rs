//! Deletes the files that no snapshot has: those of expired snapshots, failed commits and abandoned plans.
//!
//! A file is deleted only if
//! 1. Klamm has written it,
//! 2. its name shows that no commit can add it any more ([`FileOrigin`]), and
//! 3. it was unused in two searches that are the delete delay apart, so that queries can finish.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use klamm_model::Timestamp;
use klamm_tiering::{ObjectKey, layout};

use super::MaintenanceSettings;
use crate::error::LakeError;
use crate::folder::{FileOrigin, KeyHash, hash, version_of};
use crate::lake::Lake;
use crate::version::Version;

/// The shortest and the longest time between two searches, which is half the delete delay otherwise.
const INTERVALS: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(30 * 60));
/// How often tables without commits are searched, for the files of brokers that were paused.
const IDLE_INTERVAL_MS: i64 = 24 * 60 * 60 * 1000;
/// Files that are deleted after one search.
const DELETED_MAX: usize = 100_000;

#[derive(Default)]
pub(super) struct GarbageCollector {
    /// The time of the last search, and the metadata files that it has seen.
    last: Option<(Timestamp, [String; 2])>,
    /// When each unused file was first found. If two keys have the same hash, an unused file stays, or is deleted
    /// without the delay.
    unused: BTreeMap<KeyHash, Timestamp>,
}

/// The versions by which a search judges files, in the order in which they were read.
struct Versions {
    /// The table of rows. The errors of its last plans may not be listed yet, but all earlier ones are.
    decided: Arc<Version>,
    errors: Arc<Version>,
    /// The table of rows, with the rows of all redrives in `errors`.
    rows: Arc<Version>,
}

impl GarbageCollector {
    /// Returns the number of deleted files.
    pub(super) async fn collect_when_due(
        &mut self,
        lake: &Lake,
        settings: &MaintenanceSettings,
    ) -> Result<u64, LakeError> {
        let (files, now) = (&lake.rows.files, lake.rows.files.host.now());
        let interval = millis((settings.delete_delay / 2).clamp(INTERVALS.0, INTERVALS.1));
        if self
            .last
            .as_ref()
            .is_some_and(|(at, _)| now < at.plus_millis(interval))
        {
            return Ok(0);
        }
        let versions = Versions::read(lake).await?;
        let both = [
            (&lake.rows, &versions.rows),
            (&lake.errors, &versions.errors),
        ];
        let seen = both.map(|(_, version)| version.location().to_owned());
        let is_idle = self.last.as_ref().is_some_and(|(at, before)| {
            *before == seen && self.unused.is_empty() && now < at.plus_millis(IDLE_INTERVAL_MS)
        });
        if is_idle
            || !both
                .iter()
                .all(|(_, version)| version.metadata.allows_deleting())
        {
            return Ok(0);
        }
        let mut used = BTreeSet::new();
        for (table, version) in both {
            table
                .visit_used(version, |key| used.extend([hash(&key)]))
                .await?;
        }
        let (mut unused, mut due, mut awaits_generation) = (BTreeMap::new(), Vec::new(), false);
        let roots = both.map(|(table, _)| &table.files.folder.root);
        for root in roots.into_iter().chain(&settings.earlier_roots) {
            let listed = files.list(root, |object| {
                let (key, hash) = (&object.key, hash(&object.key));
                let Some((origin, is_final)) =
                    versions.judge(lake, key).filter(|_| !used.contains(&hash))
                else {
                    return;
                };
                let since = self.unused.get(&hash).copied().unwrap_or(now);
                awaits_generation |= !is_final && matches!(origin, FileOrigin::Rewritten { .. });
                match is_final
                    && since.plus_millis(millis(settings.delete_delay)) <= now
                    && due.len() < DELETED_MAX
                {
                    true => due.push(object.key),
                    false => drop(unused.insert(hash, since)),
                }
            });
            listed.await?;
        }
        let count = due.len() as u64;
        files.delete_all(due).await?;
        (self.last, self.unused) = (Some((now, seen)), unused);
        if awaits_generation {
            let next = versions.rows.generation().max(versions.errors.generation()) + 1;
            lake.raise_generation(next).await?;
        }
        Ok(count)
    }
}

impl Versions {
    async fn read(lake: &Lake) -> Result<Self, LakeError> {
        let (decided, errors) = (lake.rows.current().await?, lake.errors.current().await?);
        lake.complete_redrives(&errors).await?;
        let rows = lake.rows.current().await?;
        Ok(Self {
            decided,
            errors,
            rows,
        })
    }

    /// Where a file comes from, and whether it is too late to add it to a table. `None` if it is not Klamm's.
    fn judge(&self, lake: &Lake, key: &ObjectKey) -> Option<(FileOrigin, bool)> {
        let is_of_errors = key.as_str().starts_with(&lake.errors.files.folder.root);
        let (table, version) = match is_of_errors {
            true => (&lake.errors, &self.errors),
            false => (&lake.rows, &self.rows),
        };
        let origin = table
            .files
            .folder
            .origin(key)
            .filter(|_| !layout::is_lost(key))?;
        // After a rollback, an unused file may have the only copy of its rows.
        let has_rows = matches!(origin, FileOrigin::Plan(..) | FileOrigin::Rewritten { .. });
        if has_rows && version.incompleteness().is_some() {
            return None;
        }
        let is_final = match origin {
            FileOrigin::Plan(partition, plan) => {
                let [decided, errors] = [&self.decided, &self.errors]
                    .map(|version| version.progress(partition).map(|listed| listed.plan));
                let plan = Some(plan);
                plan < decided || plan == decided && (!is_of_errors || plan <= errors)
            }
            // The rows of a redrive have the generation of the table of errors.
            FileOrigin::Rewritten { generation } => {
                generation + 1 < self.rows.generation().min(self.errors.generation())
            }
            FileOrigin::Manifest { sequence } => sequence <= version.metadata.sequence(),
            FileOrigin::Metadata { version: number } => {
                Some(number) <= version_of(version.location())
            }
        };
        Some((origin, is_final))
    }
}

fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}
