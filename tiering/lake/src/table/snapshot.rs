//! Writes the manifests and the manifest list of a new snapshot.
//!
//! Each attempt at a commit writes its own manifests, with its sequence number in their names. Once the table has
//! reached that number, no commit can add them any more, so unused ones can be deleted.

use std::collections::{BTreeMap, BTreeSet};

use super::deletes::EntryId;
use super::manifests::ManifestWriter;
use super::{Table, rollback};
use crate::error::LakeError;
use crate::folder::Side;
use crate::format::data_file::{Content, DataFile, NewFile};
use crate::format::manifest_list::{self, ManifestFile};
use crate::format::metadata::{ColumnChanges, NextSpecs, Update};
use crate::format::metrics::MetricsLimits;
use crate::format::snapshot::{NewSnapshot, Operation, Summary};
use crate::revision::REVISION_PROPERTY;
use crate::version::{LiveFile, SHARED_PROPERTY, Version};

/// The id of the spec that the topic's settings give. It becomes the default whenever it changes.
const SPEC_PROPERTY: &str = "klamm.spec-id";

/// The effect of a commit.
#[derive(Clone, Debug, Default)]
pub(crate) struct Change {
    pub(crate) added: Vec<NewFile>,
    /// Whether rows are added below the positions that their partitions have reached, now or later.
    pub(crate) adds_earlier_records: bool,
    pub(crate) columns: ColumnChanges,
    pub(crate) removal: Option<Removal>,
    pub(crate) properties: BTreeMap<String, String>,
    /// Whether all earlier snapshots are expired, except those of tags and other branches. The commit then also
    /// drops the entries of removed files, and the delete files that apply to no data file. It cannot have a
    /// `removal`.
    pub(crate) expires_history: bool,
    /// Snapshots that are removed whatever their age is, unless a tag or another branch has them.
    pub(crate) expired: BTreeSet<i64>,
}

/// The files that the added ones replace.
#[derive(Clone, Debug)]
pub(crate) struct Removal {
    pub(crate) files: Vec<LiveFile>,
    /// The sequence number of the version in which they were found.
    pub(crate) found_in: i64,
    /// The delete files that applied to them in that version.
    pub(crate) deletes: BTreeSet<EntryId>,
    pub(crate) effect: Effect,
}

/// What a [`Removal`] and the added files do to the rows of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    /// The same rows are in other files.
    Rearrangement,
    /// Rows that are older than the table's retention are gone.
    Expiry,
    /// Any row may be gone, or have other values.
    Revision,
}

impl Change {
    /// Whether the commit is a [revision](crate::revision).
    fn revises_rows(&self) -> bool {
        self.adds_earlier_records
            || self
                .removal
                .as_ref()
                .is_some_and(|removal| removal.effect == Effect::Revision)
    }

    #[must_use]
    pub(crate) fn with_property(mut self, property: &str, value: impl ToString) -> Self {
        self.properties
            .insert(property.to_owned(), value.to_string());
        self
    }
}

/// A commit whose manifests are in the store. Only the compare-and-swap is left.
pub(super) struct PreparedCommit {
    pub(super) update: Update,
    /// All manifests of the new snapshot.
    pub(super) manifests: Vec<ManifestFile>,
}

/// Writes the manifests and the manifest list for a change to `base`.
///
/// Returns `None` if the files to remove have changed since they were read. Committing their replacements would
/// then duplicate rows, or bring deleted rows back.
pub(super) async fn write(
    table: &Table,
    base: &Version,
    change: Change,
) -> Result<Option<PreparedCommit>, LakeError> {
    let files = &table.files;
    let metadata = &base.metadata;
    // 1. Check that no engine has deleted or restored rows in the files to remove.
    let Some(removed) = removed_files(table, base, &change).await? else {
        return Ok(None);
    };
    // 2. Note the foreign files among them before they leave the table. An erasure deletes a foreign file only with
    //    proof that it was committed, and the snapshots that prove this will expire.
    let removed_keys = removed.iter().flat_map(|file| table.key_of(file)).collect();
    table.note_foreign_files(&removed_keys).await?;

    // 3. Extend the schema for the new files. The manifests contain it.
    let next = metadata.schema_for(
        change.added.iter().map(|file| &file.columns[..]),
        &change.columns,
    )?;
    let schema = next.schema.as_ref().unwrap_or(&metadata.schema);
    let mut specs = NextSpecs::new(metadata, &next.columns);
    let numbers = metadata.next_snapshot(files.host.random() as u64);

    // 4. Write the manifests. This also checks that all files to remove are still in the table.
    let mut writer = ManifestWriter::new(files, schema, &mut specs, numbers);
    let sources: BTreeSet<_> = removed.iter().map(|file| &*file.manifest).collect();
    let is_changed = |manifest: &ManifestFile| {
        // A later commit may have moved a removed file to one of its manifests.
        let is_later = change
            .removal
            .as_ref()
            .is_some_and(|removal| manifest.sequence > removal.found_in);
        is_later
            || sources.contains(&*manifest.path)
            || change.expires_history && manifest.has_removed_files()
    };
    let removed_ids = removed
        .iter()
        .map(|file| EntryId::of(file.file()))
        .collect();
    if !writer.carry_over(base, removed_ids, is_changed).await? {
        return Ok(None);
    }
    let limits = MetricsLimits::new(metadata, &next.columns);
    for new in &change.added {
        writer.add(new, &limits).await?;
    }
    let mut manifests = writer.finish().await?;

    // 5. Write the manifest list.
    let key = files
        .folder
        .manifest_key(numbers.sequence, files.host.random());
    let now = files.host.now();
    let added_rows = numbers
        .first_row_id
        .map_or(0, |first| assign_row_ids(&mut manifests, first));
    let snapshot = NewSnapshot {
        numbers,
        time: metadata.next_time(now),
        schema_id: schema.id(),
        manifest_list: files.folder.uri(&key),
        summary: summary(base, &change, &removed, &manifests),
        added_rows,
    };
    files
        .put(&key, manifest_list::write(&manifests, numbers))
        .await?;

    // 6. Collect the changes of the metadata.
    let default_spec_id = own_spec(&change.added, &mut specs)
        .filter(|id| metadata.property(SPEC_PROPERTY).unwrap_or("0") != id.to_string());
    let mut properties = rollback::detection_properties(numbers, &change);
    if files.folder.side == Side::Rows && change.revises_rows() {
        properties.insert(REVISION_PROPERTY.to_owned(), numbers.sequence.to_string());
    }
    properties.extend(change.properties);
    properties.extend(default_spec_id.map(|id| (SPEC_PROPERTY.to_owned(), id.to_string())));
    properties.extend(next.properties);
    if base.is_shared() {
        properties.insert(SHARED_PROPERTY.to_owned(), true.to_string());
    }
    let expired = match change.expires_history {
        true => metadata.all_removable(),
        false => &metadata.expired(now) | &metadata.removable(change.expired),
    };
    let update = Update {
        schema: next.schema,
        specs: specs.into_added(),
        default_spec_id,
        snapshot,
        properties,
        expired,
    };
    Ok(Some(PreparedCommit { update, manifests }))
}

/// The data files that a change removes, and the delete files that apply to no others. `None` if other deletes
/// apply to them than when they were read.
async fn removed_files(
    table: &Table,
    base: &Version,
    change: &Change,
) -> Result<Option<Vec<LiveFile>>, LakeError> {
    if change.expires_history {
        assert!(
            change.removal.is_none(),
            "a commit that expires the history replaces no files"
        );
        return table.dangling_deletes(base).await.map(Some);
    }
    let Some(removal) = &change.removal else {
        return Ok(Some(Vec::new()));
    };
    let deletes = table.deletes(base).await?;
    let obsolete = removal.files.iter().flat_map(|file| deletes.only_of(file));
    let is_unchanged = deletes.ids_of(&removal.files) == removal.deletes;
    Ok(is_unchanged.then(|| removal.files.iter().chain(obsolete).cloned().collect()))
}

/// The spec with all partition fields, if there are new files of records. Rewritten files keep older specs.
fn own_spec(added: &[NewFile], specs: &mut NextSpecs) -> Option<i64> {
    let of_records = added
        .iter()
        .filter(|new| !new.columns.is_empty())
        .map(|new| &new.file.partition_values);
    let longest = of_records
        .max_by_key(|values| values.len())
        .filter(|values| !values.is_empty())?;
    Some(specs.find_or_add(&mut longest.clone()))
}

/// Reserves ids for the rows of new manifests, and returns their number.
fn assign_row_ids(manifests: &mut [ManifestFile], first: i64) -> i64 {
    let mut next = first;
    for manifest in manifests
        .iter_mut()
        .filter(|manifest| !manifest.has_deletes && manifest.first_row_id.is_none())
    {
        manifest.first_row_id = Some(next);
        next += manifest.live_rows();
    }
    next - first
}

/// The figures that engines show, and use to plan queries.
fn summary(
    base: &Version,
    change: &Change,
    removed: &[LiveFile],
    manifests: &[ManifestFile],
) -> Summary {
    let operation = match change.removal.as_ref().map(|removal| removal.effect) {
        None if removed.is_empty() => Operation::Append,
        None | Some(Effect::Rearrangement) => Operation::Replace,
        Some(Effect::Expiry) if change.added.is_empty() => Operation::Delete,
        Some(Effect::Expiry | Effect::Revision) => Operation::Overwrite,
    };
    let mut summary = Summary::new(operation);
    let mut set = |name: &str, count: u64| summary.set_count(name, count);
    let added = || change.added.iter().map(|new| &new.file);
    let added_with = |content| added().filter(move |file| file.content == content);
    let removed_with = |content| {
        removed
            .iter()
            .map(LiveFile::file)
            .filter(move |file| file.content == content)
    };
    for (verb, files) in [
        (
            "added",
            added_with(Content::Data).collect::<Vec<&DataFile>>(),
        ),
        ("deleted", removed_with(Content::Data).collect()),
    ] {
        if !files.is_empty() {
            set(&format!("{verb}-data-files"), files.len() as u64);
            set(
                &format!("{verb}-records"),
                files.iter().map(|file| file.rows).sum(),
            );
        }
    }

    let total = |has_deletes: bool, count: fn(&ManifestFile) -> i64| {
        let of_kind = manifests
            .iter()
            .filter(|manifest| manifest.has_deletes == has_deletes);
        of_kind.map(count).sum::<i64>().unsigned_abs()
    };
    set("total-data-files", total(false, ManifestFile::live_files));
    set("total-records", total(false, ManifestFile::live_rows));
    set("total-delete-files", total(true, ManifestFile::live_files));

    let parent = base.metadata.snapshot().map(|parent| parent.summary());
    let mut continue_total = |name: &str, more: u64, less: u64| {
        let before = parent.as_ref().map_or(Some(0), |parent| parent.count(name));
        if let Some(before) = before {
            set(name, before.saturating_add(more).saturating_sub(less));
        }
    };
    continue_total(
        "total-files-size",
        added().map(|file| file.bytes).sum(),
        removed.iter().map(|live| live.file().bytes).sum(),
    );
    continue_total(
        "total-position-deletes",
        added_with(Content::PositionDeletes)
            .map(|file| file.rows)
            .sum(),
        removed_with(Content::PositionDeletes)
            .map(|file| file.rows)
            .sum(),
    );
    continue_total("total-equality-deletes", 0, 0);
    summary
}
