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
use klamm_tiering::{DeletionReason, ObjectKey, layout};

use super::MaintenanceSettings;
use crate::error::LakeError;
use crate::folder::{FileOrigin, KeyHash, Side, hash, version_of};
use crate::lake::Lake;
use crate::version::Version;

/// The time between two searches is half the delete delay, within these limits.
const INTERVAL_MIN: Duration = Duration::from_secs(1);
const INTERVAL_MAX: Duration = Duration::from_secs(30 * 60);
/// How often tables without commits are searched, for the files of brokers that were paused.
const IDLE_INTERVAL_MS: i64 = 24 * 60 * 60 * 1000;
/// Files that are deleted after one search.
const DELETED_MAX: usize = 100_000;

#[derive(Default)]
pub(super) struct GarbageCollector {
    last_search: Option<LastSearch>,
    /// When each unused file was first found. If two keys have the same hash, an unused file stays, or is deleted
    /// without the delay.
    unused: BTreeMap<KeyHash, Timestamp>,
}

struct LastSearch {
    at: Timestamp,
    /// The URIs of the tables' metadata at that time.
    locations: Vec<String>,
}

/// The unused files that one search has found.
#[derive(Default)]
struct Garbage {
    deletable: Vec<ObjectKey>,
    /// The files that have to wait, each with the time when it was first found.
    waiting: BTreeMap<KeyHash, Timestamp>,
    /// Whether a rewritten file can be deleted only after the generation has risen.
    needs_next_generation: bool,
}

/// The versions by which a search judges files, in the order in which they were read.
///
/// A plan is committed to the rows first and a redrive to the errors first. So the table of rows is read both
/// before and after the table of errors. Otherwise a file that waits for its second commit could look abandoned.
struct Versions {
    /// The table of rows. `errors` has the errors of all its plans, except perhaps each partition's last plan.
    decided: Arc<Version>,
    errors: Arc<Version>,
    /// The table of rows, with the rows of all redrives in `errors`.
    rows: Arc<Version>,
    /// `None` if the folder of the current table is not searched.
    current: Option<Arc<Version>>,
}

impl GarbageCollector {
    /// Returns the number of deleted files.
    pub(super) async fn collect_when_due(
        &mut self,
        lake: &Lake,
        settings: &MaintenanceSettings,
        includes_current: bool,
    ) -> Result<u64, LakeError> {
        let now = lake.rows.files.host.now();
        let interval = millis((settings.delete_delay / 2).clamp(INTERVAL_MIN, INTERVAL_MAX));
        if self
            .last_search
            .as_ref()
            .is_some_and(|last| now < last.at.plus_millis(interval))
        {
            return Ok(0);
        }
        let versions = Versions::read(lake, includes_current).await?;
        let locations = Vec::from_iter(
            versions
                .all()
                .map(|(_, version)| version.location().to_owned()),
        );
        let is_idle = self.last_search.as_ref().is_some_and(|last| {
            last.locations == locations
                && self.unused.is_empty()
                && now < last.at.plus_millis(IDLE_INTERVAL_MS)
        });
        let allows_deleting = versions
            .all()
            .all(|(_, version)| version.metadata.allows_deleting());
        if is_idle || !allows_deleting {
            return Ok(0);
        }

        let garbage = self.find_garbage(lake, &versions, settings, now).await?;
        let count = garbage.deletable.len() as u64;
        lake.rows
            .files
            .delete_all(garbage.deletable, DeletionReason::Replaced)
            .await?;
        self.last_search = Some(LastSearch { at: now, locations });
        self.unused = garbage.waiting;
        if garbage.needs_next_generation {
            let next = versions.rows.generation().max(versions.errors.generation()) + 1;
            lake.raise_generation(next).await?;
            if let Some(current) = &versions.current {
                lake.current_rows
                    .raise_generation(current.generation() + 1)
                    .await?;
            }
        }
        Ok(count)
    }

    /// Lists the topic's folders for unused files. A file that is committed during the listing looks unused, but it
    /// is safe: by `versions`, it can still be committed.
    async fn find_garbage(
        &self,
        lake: &Lake,
        versions: &Versions,
        settings: &MaintenanceSettings,
        now: Timestamp,
    ) -> Result<Garbage, LakeError> {
        let mut used = BTreeSet::new();
        for (side, version) in versions.all() {
            lake.table(side)
                .visit_used(version, |key| used.extend([hash(&key)]))
                .await?;
        }
        let mut garbage = Garbage::default();
        let roots = Vec::from_iter(
            versions
                .all()
                .map(|(side, _)| &lake.table(side).files.folder.root),
        );
        for root in roots.into_iter().chain(&settings.earlier_roots) {
            let listed = lake.rows.files.list(root, |object| {
                let key = object.key;
                let hash = hash(&key);
                if used.contains(&hash) {
                    return;
                }
                let Some(origin) = versions.origin_if_collectable(lake, &key) else {
                    return;
                };
                let is_fenced = versions.is_fenced(origin, side_of(lake, &key));
                garbage.needs_next_generation |=
                    !is_fenced && matches!(origin, FileOrigin::Rewritten { .. });
                let since = self.unused.get(&hash).copied().unwrap_or(now);
                let has_waited = since.plus_millis(millis(settings.delete_delay)) <= now;
                if is_fenced && has_waited && garbage.deletable.len() < DELETED_MAX {
                    garbage.deletable.push(key);
                } else {
                    garbage.waiting.insert(hash, since);
                }
            });
            listed.await?;
        }
        Ok(garbage)
    }
}

impl Versions {
    async fn read(lake: &Lake, includes_current: bool) -> Result<Self, LakeError> {
        let decided = lake.rows.current().await?;
        let errors = lake.errors.current().await?;
        lake.complete_redrives(&errors).await?;
        let rows = lake.rows.current().await?;
        let current = match includes_current {
            true => Some(lake.current_rows.current().await?),
            false => None,
        };
        Ok(Self {
            decided,
            errors,
            rows,
            current,
        })
    }

    fn latest(&self, side: Side) -> Option<&Version> {
        match side {
            Side::Rows => Some(&self.rows),
            Side::Errors => Some(&self.errors),
            Side::Current => self.current.as_deref(),
        }
    }

    fn all(&self) -> impl Iterator<Item = (Side, &Version)> {
        Side::ALL
            .into_iter()
            .filter_map(|side| Some((side, self.latest(side)?)))
    }

    /// The origin of an unused file; `None` if Klamm has not written the file, or has to keep it.
    fn origin_if_collectable(&self, lake: &Lake, key: &ObjectKey) -> Option<FileOrigin> {
        let side = side_of(lake, key);
        let origin = lake
            .table(side)
            .files
            .folder
            .origin(key)
            .filter(|_| !layout::is_lost(key))?;
        // After a rollback, an unused file may have the only copy of its rows.
        let has_rows = matches!(origin, FileOrigin::Plan(..) | FileOrigin::Rewritten { .. });
        // An earlier prefix can contain the folder of a current table that is not searched.
        let version = self.latest(side)?;
        if has_rows && version.incompleteness().is_some() {
            return None;
        }
        Some(origin)
    }

    /// Whether no commit can add a file any more, not even that of a paused broker.
    fn is_fenced(&self, origin: FileOrigin, side: Side) -> bool {
        let Some(version) = self.latest(side) else {
            return false;
        };
        match origin {
            FileOrigin::Plan(partition, plan) => {
                let [decided, errors] = [&self.decided, &self.errors]
                    .map(|version| version.progress(partition).map(|listed| listed.plan));
                let plan = Some(plan);
                // The errors of the last decided plan may still be waiting for their commit.
                plan < decided || plan == decided && (side == Side::Rows || plan <= errors)
            }
            FileOrigin::Rewritten { generation } if side == Side::Current => {
                !version.accepts_generation(generation)
            }
            // The rows of a redrive have the generation of the table of errors.
            FileOrigin::Rewritten { generation } => {
                generation + 1 < self.rows.generation().min(self.errors.generation())
            }
            FileOrigin::Manifest { sequence } => sequence <= version.metadata.sequence(),
            FileOrigin::Metadata { version: number } => {
                Some(number) <= version_of(version.location())
            }
        }
    }
}

/// The table in whose folder a file is. Files from before the switch to Iceberg count as rows.
fn side_of(lake: &Lake, key: &ObjectKey) -> Side {
    let is_in_folder = |side: &Side| {
        key.as_str()
            .starts_with(&lake.table(*side).files.folder.root)
    };
    Side::ALL
        .into_iter()
        .find(is_in_folder)
        .unwrap_or(Side::Rows)
}

fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}
