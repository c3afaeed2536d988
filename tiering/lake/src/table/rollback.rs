//! Notices that an engine has rolled a table back, and lists the rows again that had arrived since.
//!
//! A rollback makes an earlier snapshot the current one, but leaves the properties. So the table would claim
//! offsets whose rows it lacks.
//!
//! ```text
//! common ancestor ─┬─ DELETE ── append ── append (Klamm's last snapshot)
//!                  └─ the files of both appends
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use klamm_model::{Offset, PartitionIndex};

use super::{Change, Effect, Table};
use crate::current::AppliedHistory;
use crate::error::LakeError;
use crate::folder::Side;
use crate::format::data_file::{DataFile, FileDetails, NewFile};
use crate::format::manifest::Status;
use crate::format::manifest_list::SnapshotNumbers;
use crate::format::metadata::Metadata;
use crate::format::schema::OFFSET_ID;
use crate::format::snapshot::{Operation, Snapshot};
use crate::version::{INCOMPLETE_PROPERTY, LiveFile, Version};

/// The id and the sequence number of Klamm's last snapshot. A rollback is detected by this property.
const LAST_PROPERTY: &str = "klamm.last-snapshot";

/// The partition and offset of the last row that Klamm has appended; empty if Klamm may have removed that row since.
const NEWEST_ROW_PROPERTY: &str = "klamm.newest-row";

/// How the current snapshot relates to Klamm's last one.
#[derive(PartialEq, Eq)]
enum Ancestry {
    /// The current snapshot is Klamm's last one, or descends from it.
    Intact,
    /// An engine has expired the snapshots between them.
    Unknown,
    RolledBack {
        last_id: i64,
    },
}

/// The properties that each commit sets, so that a later rollback can be detected.
pub(super) fn detection_properties(
    snapshot: SnapshotNumbers,
    change: &Change,
) -> BTreeMap<String, String> {
    let last_row = |new: &NewFile| {
        Some(format!(
            "{} {}",
            new.file.partition()?.0,
            new.file.metrics.range(OFFSET_ID)?.end()
        ))
    };
    let newest_row = match &change.removal {
        None => change.added.iter().rev().find_map(last_row),
        Some(removal) => (removal.effect != Effect::Rearrangement).then(String::new),
    };
    let mut properties = BTreeMap::from([(
        LAST_PROPERTY.to_owned(),
        format!("{} {}", snapshot.id, snapshot.sequence),
    )]);
    properties.extend(newest_row.map(|row| (NEWEST_ROW_PROPERTY.to_owned(), row)));
    properties
}

impl Table {
    /// The current version. If an engine has rolled the table back, the repair is committed first.
    pub(crate) async fn current_after_repair(&self) -> Result<Arc<Version>, LakeError> {
        let version = self.current().await?;
        if !self.needs_repair(&version.metadata) {
            return Ok(version);
        }
        // Every commit begins with the repair, even if it has no change of its own.
        self.commit(|_| None).await?;
        self.current().await
    }

    fn needs_repair(&self, metadata: &Metadata) -> bool {
        ancestry(metadata) != Ancestry::Intact
            || self.files.folder.side == Side::Current && has_foreign_change(metadata)
    }

    /// The change that has to precede all others; `None` if the table was certainly not rolled back.
    pub(super) async fn rollback_repair(
        &self,
        base: &Version,
    ) -> Result<Option<Change>, LakeError> {
        let metadata = &base.metadata;
        // Adding the files of a current table again would duplicate its keys. Its rows come from the history instead.
        if self.files.folder.side == Side::Current {
            return Ok(self
                .needs_repair(metadata)
                .then(|| AppliedHistory::of(base).refilling().to_change()));
        }
        let last_id = match ancestry(metadata) {
            Ancestry::Intact => return Ok(None),
            Ancestry::Unknown => return self.check_newest_row(base).await.map(Some),
            Ancestry::RolledBack { last_id } => last_id,
        };
        // Find the snapshot at which the abandoned line and the current line part.
        let mut abandoned = ancestors(metadata, metadata.snapshot_by_id(last_id));
        let mut current = ancestors(metadata, metadata.snapshot());
        let current_ids: BTreeSet<_> = current
            .iter()
            .flat_map(|snapshot| [Some(snapshot.id), snapshot.parent_id])
            .flatten()
            .collect();
        let is_first = |snapshot: &&Snapshot| {
            snapshot
                .parent_id
                .is_some_and(|id| current_ids.contains(&id))
        };
        let Some(first) = abandoned.iter().position(is_first) else {
            let reason = "it was rolled back, and the later snapshots have expired";
            let added = match abandoned.first() {
                Some(last) => self.later_files(base, last).await?,
                None => Vec::new(),
            };
            let change = Change {
                added,
                ..Change::default()
            };
            return Ok(Some(mark_incomplete(change, base, reason)));
        };
        abandoned.truncate(first + 1);
        let common = current
            .iter()
            .position(|snapshot| Some(snapshot.id) == abandoned[first].parent_id);
        current.truncate(common.unwrap_or(current.len()));
        self.restore_appends(base, &abandoned, &current)
            .await
            .map(Some)
    }

    /// The change that lists the files of abandoned appends again. Both lines of snapshots begin after their common
    /// ancestor.
    async fn restore_appends(
        &self,
        base: &Version,
        abandoned: &[&Snapshot],
        current: &[&Snapshot],
    ) -> Result<Change, LakeError> {
        let metadata = &base.metadata;
        // If a rollback is undone, both lines of snapshots have added the same files.
        let present: BTreeSet<_> = self
            .appended_files(metadata, current)
            .await?
            .into_iter()
            .map(|new| new.key)
            .collect();
        let mut added = self.appended_files(metadata, abandoned).await?;
        added.retain(|new| !present.contains(&new.key));
        tracing::warn!(
            table = base.name(),
            files = added.len(),
            "the table was rolled back: listing the later rows again"
        );
        // The repair expires the abandoned appends itself. If Iceberg's Java library 1.9 expired them, it would
        // delete their files, which are live again.
        let expired = abandoned
            .iter()
            .filter(|snapshot| is_own(snapshot, Operation::Append))
            .map(|snapshot| snapshot.id)
            .collect();
        let change = Change {
            added,
            expired,
            ..Change::default()
        };
        let has_undone_overwrite = abandoned
            .iter()
            .any(|snapshot| is_own(snapshot, Operation::Overwrite));
        if has_undone_overwrite {
            let reason = "a rollback has undone a redrive, rebuild, recovery or erasure";
            return Ok(mark_incomplete(change, base, reason));
        }
        Ok(change)
    }

    /// Detects a rollback without the snapshots: any rollback that loses rows also loses the newest row. The change
    /// is committed even if it is empty, so that the check is not repeated.
    async fn check_newest_row(&self, base: &Version) -> Result<Change, LakeError> {
        let Some([partition, offset]) = number_pair(&base.metadata, NEWEST_ROW_PROPERTY) else {
            return Ok(Change::default());
        };
        let may_have_newest_row = |live: &LiveFile| {
            !live.lacks_records
                && live
                    .file()
                    .may_have(PartitionIndex(partition as i32), Offset::new(offset.max(0)))
        };
        if self.select(base, may_have_newest_row).await?.is_empty() {
            let reason = "an engine has deleted its newest rows or rolled it back";
            return Ok(mark_incomplete(Change::default(), base, reason));
        }
        Ok(Change::default())
    }

    /// The files that Klamm has appended in these snapshots.
    async fn appended_files(
        &self,
        metadata: &Metadata,
        snapshots: &[&Snapshot],
    ) -> Result<Vec<NewFile>, LakeError> {
        let mut appended_files = Vec::new();
        for snapshot in snapshots
            .iter()
            .filter(|snapshot| is_own(snapshot, Operation::Append))
        {
            let mut manifests = self.files.manifests(snapshot).await?;
            manifests.retain(|manifest| manifest.snapshot_id == snapshot.id);
            for manifest in manifests {
                let mut entries = self.files.entries(&manifest, metadata).await?;
                entries.retain(|entry| entry.status == Status::Added);
                for entry in entries {
                    appended_files.push(self.to_list_again(entry.file)?);
                }
            }
        }
        Ok(appended_files)
    }

    /// The files of an abandoned snapshot whose records are all later than those in `base`. A merged file that also
    /// has earlier records is left out, because it would duplicate them.
    async fn later_files(
        &self,
        base: &Version,
        abandoned: &Snapshot,
    ) -> Result<Vec<NewFile>, LakeError> {
        // The key is `None` for files with several partitions.
        let mut last_offsets = BTreeMap::new();
        for live in self.select(base, |live| !live.lacks_records).await? {
            let last = live
                .file()
                .metrics
                .range(OFFSET_ID)
                .map_or(i64::MAX, |offsets| *offsets.end());
            let highest = last_offsets.entry(live.file().partition()).or_insert(last);
            *highest = last.max(*highest);
        }
        let is_later = |file: &DataFile| {
            let Some(offsets) = file.metrics.range(OFFSET_ID) else {
                return false;
            };
            let last = last_offsets
                .get(&file.partition())
                .max(last_offsets.get(&None));
            file.partition().is_some() && Some(offsets.start()) > last
        };
        let mut manifests = self.files.manifests(abandoned).await?;
        manifests.retain(|manifest| !manifest.has_deletes);
        let mut later = Vec::new();
        for manifest in manifests {
            for entry in self.files.entries(&manifest, &base.metadata).await? {
                if is_later(&entry.file) {
                    // Klamm cannot list a file outside the archive.
                    later.extend(self.to_list_again(entry.file));
                }
            }
        }
        Ok(later)
    }

    fn to_list_again(&self, file: DataFile) -> Result<NewFile, LakeError> {
        Ok(NewFile {
            key: self.files.folder.key_of(&file.path)?,
            file: DataFile {
                details: FileDetails::default(),
                ..file
            },
            columns: [].into(),
            sequence: None,
        })
    }
}

impl Version {
    /// Whether the current snapshot is that of an earlier version, or may descend from it.
    pub(crate) fn descends_from(&self, earlier: &Self) -> bool {
        earlier.metadata.snapshot().is_none_or(|ancestor| {
            let line = ancestors_while(&self.metadata, self.metadata.snapshot(), |snapshot| {
                snapshot.sequence > ancestor.sequence
            });
            // If the line ends at an expired snapshot before it reaches the ancestor, assume that it would.
            line.last().is_some_and(|oldest| {
                oldest.id == ancestor.id || oldest.sequence > ancestor.sequence
            })
        })
    }
}

/// Marks a table as incomplete. The sequence number makes each mark unique, so that a running rebuild can tell a
/// second rollback from the first.
fn mark_incomplete(change: Change, base: &Version, reason: &str) -> Change {
    let sequence = base.metadata.sequence();
    let mark = format!("{reason} (at sequence number {sequence})");
    change.with_property(INCOMPLETE_PROPERTY, mark)
}

/// Whether an engine has changed rows since Klamm's last commit. Merging files changes none.
fn has_foreign_change(metadata: &Metadata) -> bool {
    let line = ancestors_while(metadata, metadata.snapshot(), |snapshot| !snapshot.is_own());
    line.iter()
        .any(|snapshot| !snapshot.is_own() && !snapshot.summary().has_operation(Operation::Replace))
}

fn is_own(snapshot: &Snapshot, operation: Operation) -> bool {
    snapshot.is_own() && snapshot.summary().has_operation(operation)
}

/// Reads a property with two numbers.
fn number_pair(metadata: &Metadata, property: &str) -> Option<[i64; 2]> {
    let (first, second) = metadata.property(property)?.split_once(' ')?;
    Some([first.parse().ok()?, second.parse().ok()?])
}

fn ancestry(metadata: &Metadata) -> Ancestry {
    let Some([last_id, sequence]) = number_pair(metadata, LAST_PROPERTY) else {
        return Ancestry::Intact;
    };
    let line = ancestors_while(metadata, metadata.snapshot(), |snapshot| {
        snapshot.sequence > sequence
    });
    match line.last() {
        Some(oldest) if oldest.id == last_id || oldest.parent_id == Some(last_id) => {
            Ancestry::Intact
        }
        // pyiceberg removes the id of a parent that has expired.
        Some(oldest)
            if oldest.sequence > sequence
                && (oldest.parent_id.is_some() || metadata.snapshot_by_id(last_id).is_none()) =>
        {
            Ancestry::Unknown
        }
        _ => Ancestry::RolledBack { last_id },
    }
}

/// A snapshot and those before it, as far as they have not expired.
fn ancestors<'a>(metadata: &'a Metadata, newest: Option<&'a Snapshot>) -> Vec<&'a Snapshot> {
    ancestors_while(metadata, newest, |_| true)
}

/// A snapshot and its ancestors, up to the first one for which `continues` is false.
fn ancestors_while<'a>(
    metadata: &'a Metadata,
    newest: Option<&'a Snapshot>,
    continues: impl Fn(&Snapshot) -> bool,
) -> Vec<&'a Snapshot> {
    let parent = |child: &&Snapshot| {
        let id = child.parent_id.filter(|_| continues(child))?;
        // The condition ends a cycle in malformed metadata.
        metadata
            .snapshot_by_id(id)
            .filter(|parent| parent.sequence < child.sequence)
    };
    std::iter::successors(newest, parent).collect()
}
